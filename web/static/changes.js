// SPDX-License-Identifier: Apache-2.0
// The list of recent changes, by revision.
import { h, update } from "./dom.js";
import { formatCount } from "./format.js";
import { ROLLOUTS } from "./records.js";
import { readRevision, readableRanges } from "./store.js";
import { coalesce, repeat } from "./tasks.js";
import { follow } from "./watch.js";
import { author, badge, changeBadge, empty, failure, keyName, loading, muted, note, table, time } from "./widgets.js";

const PAST_REVISIONS = 1000n;
const ROWS_MAX = 100;
const KEYS_PER_ROW = 4;
const RETRY_MILLISECONDS = 2000;

function row({ revision, records, count }) {
  const change = (record) => {
    const params = record.version === 1n ? { rev: revision } : { base: revision - 1n, rev: revision };
    return h("div", { class: "change" }, changeBadge(record), keyName(record.key, params));
  };
  const others = count > records.length && muted(`and ${formatCount(count - records.length, "other key")}`);
  return [[records.map(change), others], author(records[0].author), time(records[0].time), String(revision)];
}

function addRecord(revisions, record) {
  const entry = revisions.get(record.revision) ?? { revision: record.revision, records: [], count: 0 };
  if (entry.count++ < KEYS_PER_ROW) entry.records.push({ ...record, value: "" });
  revisions.set(record.revision, entry);
}

// Follows the keys with a prefix in `container`, and shows the state of the watch in `status`. Returns a function that pauses the display.
export function showChanges(container, status, prefix, signal) {
  const ranges = readableRanges(prefix);
  const started = new AbortController();
  let revisions = new Map();
  let [error, hasGaps, isPaused] = [null, false, false];

  const render = coalesce(() => {
    const entries = [...revisions.values()].sort((a, b) => Number(b.revision - a.revision)).slice(0, ROWS_MAX);
    revisions = new Map(entries.map((entry) => [entry.revision, entry]));
    if (signal.aborted) return;
    update(status, error ? badge("critical", "reconnecting") : badge(isPaused ? "plain" : "ok", isPaused ? "paused" : "live"));
    if (isPaused) return;
    const nothing = error ? failure(error) : empty("No recent changes", "Changes appear here as they happen.");
    const gaps = hasGaps && note("Some changes were too large or too frequent to list. raftctl log shows all of them.");
    update(container, entries.length ? table(["Keys", "Author", "Time", ">Revision"], entries.map(row)) : nothing, gaps);
  }, 250);
  const listener = {
    onRecords(records) {
      for (const record of records) if (prefix || !record.key.startsWith(ROLLOUTS)) addRecord(revisions, record);
      error = null;
      render();
    },
    onError(newError) {
      error = newError;
      render();
    },
    onSkip: () => (hasGaps = true),
  };
  const start = async () => {
    const revision = await readRevision(signal);
    follow(ranges, revision > PAST_REVISIONS ? revision - PAST_REVISIONS : 1n, listener, signal);
    started.abort();
  };

  update(status);
  update(container, ranges.length ? loading() : empty("No permission", "Your roles allow no key with this prefix."));
  if (ranges.length) repeat(AbortSignal.any([signal, started.signal]), RETRY_MILLISECONDS, start, listener.onError);
  return (pauses) => {
    isPaused = pauses;
    if (ranges.length) render();
  };
}
