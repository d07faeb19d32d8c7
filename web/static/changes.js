// SPDX-License-Identifier: Apache-2.0
// The list of recent changes, by revision. It has the same changes, rollbacks and messages as raftctl log.
import { trimEnd } from "./bytes.js";
import { h, update } from "./dom.js";
import { formatCount } from "./format.js";
import { commonDirectory, keyRange, merge, pathsTo, prefixRange } from "./ranges.js";
import { PENDING, attributeRanges, isMarker, noteOf, ownerOf, stampKeyOf } from "./records.js";
import { COMMIT_DIGITS } from "./rollouts.js";
import { publicationLink } from "./route.js";
import { readRevision, readableRanges, readsDirectory } from "./store.js";
import { coalesce, repeat, retry, successiveSignals } from "./tasks.js";
import { follow } from "./watch.js";
import {
  badge,
  bytesText,
  changeBadge,
  directoryName,
  empty,
  failure,
  keyName,
  loading,
  muted,
  name,
  note,
  origin,
  table,
  time,
} from "./widgets.js";

const FIRST_DEPTH = 1000n; // revisions
const DEPTH_FACTOR = 10n;
const FIRST_ROWS = 100;
const ROWS_FACTOR = 4;
const KEYS_PER_ROW = 4;
const KEYS_COUNTED = 10_000; // per revision
const POLL_MILLISECONDS = 500;
const FILE_OPTIONS = { keys_only: true, owned: true }; // `owned` adds the modes for a viewer who may not read the whole directory

// Returns the ranges of the keys that have the modes, messages and rollbacks of a range of files, as far as the viewer may read them.
function hiddenRanges(range) {
  const directory = [commonDirectory([range]), `${range.from}/`].find(readsDirectory);
  if (directory === undefined) return [];
  const ofOne = (path) => [keyRange(stampKeyOf(path)), prefixRange(`${PENDING}${path}\0`)];
  const parents = pathsTo(directory).slice(0, -1).filter(readsDirectory);
  return [...attributeRanges(directory), prefixRange(PENDING + directory), ...parents.flatMap(ofOne)];
}

// The records of a revision come from several watches, in any order, and again when the list reaches further back.
function addRecord(revisions, record, prefixes) {
  const entry = revisions.get(record.revision) ?? { revision: record.revision, keys: new Set(), shown: new Map() };
  const owner = ownerOf(record.key);
  const key = owner ?? record.key;
  const message = noteOf(record);
  entry.isByRollback ||= record.isByRollback;
  entry.rollbackOf ??= message?.rollbackOf;
  const isOutermost = !entry.message || message?.directory.length < entry.message.directory.length;
  if ((message?.text || message?.commit) && isOutermost) entry.message = message;
  if (record.key.startsWith(PENDING)) entry[record.isDeleted ? "deletedPending" : "writtenPending"] = record.key;
  if (record.key.startsWith(PENDING) && record.isDeleted && !record.author) entry.isByRollback = true; // before cluster version 6
  if (!message && prefixes.some((prefix) => (prefix ? key.startsWith(prefix) : !key.startsWith("\0")))) {
    if (entry.keys.size <= KEYS_COUNTED) entry.keys.add(key);
    if (entry.shown.has(key) ? !owner : entry.shown.size < KEYS_PER_ROW)
      entry.shown.set(key, { ...record, key, value: "", isMode: !!owner });
  }
  if (entry.shown.size || message || entry.isByRollback || entry.writtenPending) revisions.set(record.revision, entry);
}

// Connects each rollback and the revision that it undoes. The cluster's rollback deletes the pending key that this revision wrote.
function linkRollbacks(newestFirst) {
  for (const [i, entry] of newestFirst.entries()) {
    if (entry.isByRollback && entry.deletedPending)
      entry.rollbackOf ??= newestFirst.slice(i).find((older) => older.writtenPending === entry.deletedPending)?.revision;
    const undone = entry.rollbackOf && newestFirst.find((older) => older.revision === entry.rollbackOf);
    if (undone) undone.undoneBy = entry.revision;
  }
  return newestFirst;
}

function row({ revision, keys, shown, message, undoneBy, ...rollback }) {
  const records = [...shown.values()];
  const change = (record) => {
    const params = record.isMode || record.version === 1n ? { rev: revision } : { base: revision - 1n, rev: revision };
    const isDirectory = record.isMode ? record.key.endsWith("/") : isMarker(record);
    const link = isDirectory ? directoryName(record.key) : keyName(record.key, params);
    return h("div", { class: "change", "data-key": record.key }, record.isMode ? badge("notice", "mode") : changeBadge(record), link);
  };
  const others = keys.size - records.length;
  const rest = others > 0 && muted(`and ${keys.size > KEYS_COUNTED ? "at least " : ""}${formatCount(others, "other key")}`);
  const commit = message?.commit && [muted(name(message.commit.slice(0, COMMIT_DIGITS))), " "];
  const reason = message && h("div", { class: "message" }, commit, h("bdi", {}, bytesText(trimEnd(message.text, "\r\n"), "\n")));
  const number = message ? h("a", { href: publicationLink(message.directory, revision) }, String(revision)) : String(revision);
  return [[reason, records.map(change), rest], origin(records[0].author, rollback, undoneBy), time(records[0].time), number];
}

// Follows the keys with a prefix in `container`, and shows the state of the watch in `status`. Returns a function that pauses the display.
export function showChanges(container, status, prefix, signal) {
  const prefixes = /^[^/\0]/.test(prefix) ? [`/${prefix}`, prefix] : [prefix]; // the keys of an etcd client may lack the slash
  const files = prefixes.flatMap((each) => readableRanges(each));
  const ranges = [...files.map((range) => ({ ...range, options: FILE_OPTIONS })), ...merge(files.flatMap(hiddenRanges))];
  const revisions = new Map();
  const nextSignal = successiveSignals(signal);
  let [error, hasGaps, isPaused, isFull, isQuiet] = [null, false, false, false, true];
  let [rowsMax, depth, firstRevision] = [FIRST_ROWS, FIRST_DEPTH, null];

  const render = coalesce(() => {
    const entries = linkRollbacks([...revisions.values()].sort((a, b) => Number(b.revision - a.revision)))
      .filter((entry) => entry.shown.size)
      .slice(0, rowsMax);
    isFull = entries.length === rowsMax;
    if (isFull) for (const revision of revisions.keys()) if (revision < entries.at(-1).revision) revisions.delete(revision);
    if (signal.aborted) return;
    update(status, error ? badge("critical", "reconnecting") : badge(isPaused ? "plain" : "ok", isPaused ? "paused" : "live"));
    if (isPaused) return;
    const nothing = error ? failure(error) : empty("No changes found so far", "Changes appear here as they happen.");
    const gaps = hasGaps && note("Some changes were too large or too frequent to list. raftctl log shows all of them.");
    const older = isFull && h("p", { class: "note", "data-key": "older" }, h("button", { type: "button" }, "Show older changes"));
    const keys = entries.map((entry) => entry.revision);
    update(container, entries.length ? table(["Keys", "Author", "Time", ">Revision"], entries.map(row), keys) : nothing, gaps, older);
  }, 250);
  const listener = {
    onRecords(records) {
      for (const record of records) addRecord(revisions, record, prefixes);
      if (records.at(-1)?.revision < firstRevision + depth) isQuiet = false;
      error = null;
      render();
    },
    onError(newError) {
      error = newError;
      render();
    },
    onSkip: () => (hasGaps = true),
  };
  // A watch cannot go backward. So while the list has room and no more past changes arrive, a new watch starts further back.
  const deepen = async () => {
    if (firstRevision === null || (isQuiet && !isFull && !hasGaps && !error && firstRevision > 1n)) {
      const revision = await retry(signal, () => readRevision(signal), listener.onError);
      if (firstRevision !== null) depth *= DEPTH_FACTOR;
      if (depth >= revision) depth = revision - 1n;
      firstRevision = revision - depth;
      follow(ranges, firstRevision, listener, nextSignal());
    }
    isQuiet = true;
  };
  const showOlder = (event) => {
    if (!event.target.closest("button")) return;
    [rowsMax, depth, firstRevision, isFull] = [rowsMax * ROWS_FACTOR, depth + FIRST_DEPTH, null, false];
  };

  container.addEventListener("click", showOlder, { signal }); // update() keeps no listeners
  update(status);
  update(container, files.length ? loading() : empty("No permission", "Your roles allow no key with this prefix."));
  if (files.length) repeat(signal, POLL_MILLISECONDS, deepen, listener.onError);
  return (pauses) => {
    isPaused = pauses;
    if (files.length) render();
  };
}
