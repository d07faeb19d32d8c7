// SPDX-License-Identifier: Apache-2.0
// Searches key names. A query that starts with "/" is a prefix, which the member looks up. For any other, the page scans the names.
import { PAGE_KEYS, keyTable, pager } from "./directory.js";
import { h, replace } from "./dom.js";
import { formatCount } from "./format.js";
import { linkTo } from "./route.js";
import { readPage, readableRanges } from "./store.js";
import { retry } from "./tasks.js";
import { card, empty, failure, loading, muted } from "./widgets.js";

const BATCH_KEYS = 5000;
const SCAN_KEYS_MAX = 200_000; // per page, so that a search does not keep the member busy
const OPTIONS = { keys_only: true, attributes: true, authors: true };

const lowerCase = (bytes) => bytes.replace(/[A-Z]+/g, (letters) => letters.toLowerCase());

async function scan(query, from, read, onProgress) {
  const wanted = lowerCase(query);
  const matches = [];
  let next = from;
  let scanned = 0;
  do {
    const page = await read(readableRanges("", next), BATCH_KEYS);
    matches.push(...page.records.filter((record) => lowerCase(record.key).includes(wanted)));
    next = matches[PAGE_KEYS]?.key ?? page.next;
    onProgress((scanned += page.records.length));
  } while (next && matches.length < PAGE_KEYS && scanned < SCAN_KEYS_MAX);
  return { records: matches.slice(0, PAGE_KEYS), next };
}

export async function searchPane(container, query, from, signal) {
  const isPrefix = query.startsWith("/");
  const onProgress = (scanned) => replace(container, card("Searching", muted(formatCount(scanned, "key"), " scanned"), loading()));
  const onError = (error) => replace(container, h("section", { class: "card" }, failure(error)));
  const read = (ranges, limit) => retry(signal, () => readPage(ranges, limit, signal, OPTIONS), onError);
  replace(container, loading());
  try {
    const { records, next } = await (isPrefix ? read(readableRanges(query, from), PAGE_KEYS) : scan(query, from, read, onProgress));
    const nothing = empty(
      next ? `No match in ${formatCount(SCAN_KEYS_MAX, "key")}` : "No matching keys",
      "The search covers names, not values.",
    );
    const pages = pager(from, next, (key) => linkTo("keys", { q: query, from: key }), isPrefix ? "Next page" : "Continue the search");
    const rule = muted(isPrefix ? "Names that start with the query" : "Names that contain the query");
    replace(
      container,
      card(`${formatCount(records.length, "result")}${next ? " so far" : ""}`, rule, records.length ? keyTable(records) : nothing, pages),
    );
  } catch (error) {
    if (!signal.aborted) onError(error);
  }
}
