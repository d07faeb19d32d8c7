// SPDX-License-Identifier: Apache-2.0
// Reads the ledger of a directory (ledger.js), and completes it as raftctl rollout --history does.
import { compareTrees, readTree } from "./change_set.js";
import { isEditorFile } from "./editor_files.js";
import { adoptNote, entryAt, ledgerOf, plannedVersionOf, returnTo, wavesOf } from "./ledger.js";
import { prefixRange } from "./ranges.js";
import { PARTS, PENDING, attributeRangesBelow, noteOf, stagingKeyOf, stampKeyOf, treeRanges } from "./records.js";
import { readKey, readMany, readPage, readVersion } from "./store.js";

const WRITES_EXAMINED = 5000;

// A stamp with a note does not count, because it can outlast a rollback.
async function hasWrite(directory, written, revision, signal) {
  const filter = { min_mod_revision: String(written), max_mod_revision: String(written), revision: String(revision) };
  const ranges = [prefixRange(directory), ...attributeRangesBelow(directory)];
  const { records } = await readMany(ranges, WRITES_EXAMINED, signal, { ...filter, keys_only: true, attributes: true });
  return records.some((record) => record.key.startsWith(directory) || !record.key.endsWith("/\x01") || !record.size);
}

// The cluster's rollback at the deadline of --confirm writes no record.
async function settleDeadline(ledger, entry, revision, signal) {
  const { directory } = ledger;
  const pending = (await readKey(`${PENDING}${directory}\0${entry.confirm}`, signal, { revision, keysOnly: true })).record;
  if (pending?.revision === entry.revision) return;
  entry.confirm = 0;
  const { changed } = await readVersion(treeRanges(directory), revision, signal);
  if (changed === entry.revision || (await hasWrite(directory, entry.revision, revision, signal))) return;
  Object.assign(entry, { outcome: "rolled-back", host: "", error: "it was not confirmed in time" });
  returnTo(ledger, entry.before, changed > entry.revision ? changed : revision);
}

// Returns the version of the tree, or the planned one if only an editor's files have changed since. Without the history, it cannot tell.
async function readVersionFor(plan, directory, revision, signal) {
  const version = await readVersion(treeRanges(directory), revision, signal);
  const planned = plannedVersionOf(plan.value);
  if (!planned || (planned.changed === version.changed && planned.keys === version.keys)) return version;
  try {
    const [oldTree, newTree] = await Promise.all([plan.revision, revision].map((each) => readTree(directory, each, signal)));
    const { files } = compareTrees(directory, oldTree, newTree);
    return files.every(({ key }) => isEditorFile(newTree, key)) ? { ...version, ...planned } : version;
  } catch (error) {
    if (error.kind !== "compacted" && error.kind !== "large") throw error;
    return version;
  }
}

// The result also has `directory`, `plan` (its ID) and `waves`. `changed` is the highest mod revision in the directory, if that is known.
export async function readLedger(directory, revision, changed, signal) {
  const keyOf = (part) => stagingKeyOf(directory, 0n, part);
  const range = { from: keyOf(PARTS.plan), end: keyOf(PARTS.records + 1) };
  const { records } = await readPage([range], PARTS.records, signal, { revision: String(revision), attributes: true, authors: true });
  const find = (part) => records.find((record) => record.key === keyOf(part));
  const plan = find(PARTS.plan);
  const ledger = { ...ledgerOf(find(PARTS.records)), directory, plan: plan?.revision };

  const stamp = changed !== ledger.last && (await readKey(stampKeyOf(directory), signal, { revision })).record;
  const note = stamp && noteOf(stamp);
  if (note) adoptNote(ledger, stamp, note);
  for (const entry of ledger.entries)
    if (entry.outcome === "running" && find(PARTS.lock)?.lease !== entry.lease) entry.outcome = "abandoned";
  const live = entryAt(ledger, ledger.live);
  if (live?.confirm) await settleDeadline(ledger, live, revision, signal);
  if (plan) ledger.waves = wavesOf(plan.value, find(PARTS.progress)?.value ?? "", await readVersionFor(plan, directory, revision, signal));
  return ledger;
}
