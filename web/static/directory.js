// SPDX-License-Identifier: Apache-2.0
// One page of a directory, kept up to date.
import { h, replace, update } from "./dom.js";
import { formatCount, formatSize } from "./format.js";
import { isMarker } from "./records.js";
import { directoryLink, keyLink, linkTo } from "./route.js";
import { countKeys, listDirectory, readRevision, readableRanges } from "./store.js";
import { repeat } from "./tasks.js";
import { author, card, empty, failure, icon, loading, muted, name, table, time } from "./widgets.js";

export const PAGE_KEYS = 100;
const POLL_MILLISECONDS = 2000;

// Lists keys and subdirectories by their names below `directory`.
export function keyTable(records, directory = "") {
  const row = (record) => {
    const isDirectory = record.isDirectory || isMarker(record);
    const href = isDirectory ? directoryLink(record.key) : keyLink(record.key);
    const link = h(
      "a",
      { href, class: "entry" },
      icon(isDirectory ? "directory" : "key"),
      name(record.key.slice(directory.length) || "%empty"),
    );
    return isDirectory
      ? [link, "", "", "", ""]
      : [link, formatSize(record.size), String(record.revision), time(record.time), author(record.author)];
  };
  const keys = records.map((record) => record.key);
  return table(["Name", ">Size", ">Revision", "Modified", "Author"], records.map(row), keys);
}

// The browser's Back button leads to the previous page. `linkFrom(key)` returns the URL of the page that starts at a key.
export function pager(from, next, linkFrom, nextLabel = "Next page") {
  const first = from && h("a", { class: "button", href: linkFrom(null) }, "First page");
  const following = next && h("a", { class: "button", href: linkFrom(next), "data-key": "next" }, nextLabel);
  return Boolean(from || next) && h("footer", { class: "pager" }, first, following);
}

function emptyView(directory) {
  if (!readableRanges(directory).length)
    return empty("No permission", "Your roles allow no key here. Ask an administrator for read permission.");
  return empty(
    "No keys here",
    "Write a file on a mount, or run ",
    h("code", {}, "raftctl put PATH VALUE"),
    ". New keys appear at once.",
  );
}

export function directoryPane(container, directory, from, signal) {
  let shownRevision = null;
  const poll = async () => {
    const revision = await readRevision(signal);
    if (revision === shownRevision) return;
    const [{ records, next }, count] = await Promise.all([listDirectory(directory, from, PAGE_KEYS, signal), countKeys(directory, signal)]);
    const list = records.length ? keyTable(records, directory) : emptyView(directory);
    const activity = h("a", { href: linkTo("activity", { prefix: directory || null }) }, "Recent changes");
    update(
      container,
      card(
        [formatCount(count, "key"), records.some((record) => record.isDirectory) && muted(" including subdirectories")],
        activity,
        list,
        pager(from, next, (key) => directoryLink(directory, { from: key })),
      ),
    );
    shownRevision = revision;
  };
  replace(container, loading());
  repeat(signal, POLL_MILLISECONDS, poll, (error) => {
    shownRevision = null;
    update(container, h("section", { class: "card" }, failure(error)));
  });
}
