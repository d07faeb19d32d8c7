// SPDX-License-Identifier: Apache-2.0
// Finds the files that differ from their live publication, by the rules of ctl/rollout/records/edits.h.
//
// The result is {parts, files, uncompared, unrecorded}. Each part is a change set (change_set.js) against one publication, and `files` has
// the files of all parts. `uncompared` counts the rewritten files beyond the limit. `unrecorded` is the revision of a later publication
// that has no record, if one has written such a file.
import { compareTrees, readTree } from "./change_set.js";
import { isEditorFile } from "./editor_files.js";
import { readLedger } from "./ledger_store.js";
import { keyRange, pathsTo, prefixRange } from "./ranges.js";
import { attributesKeyOf, isMarker, noteOf, stampKeyOf, treeRanges } from "./records.js";
import { readKey, readVersion } from "./store.js";
import { findEvent, readOldestRevision } from "./watch.js";

const COMPARISONS_MAX = 200;
const NOTES_MAX = 10;

// Returns the ledger with the newest live publication that contains the key.
const baseOf = (ledgers, key) =>
  ledgers.filter((ledger) => ledger.live && key.startsWith(ledger.directory)).sort((a, b) => Number(b.live - a.live))[0];
const isRecorded = (ledgers, revision) =>
  ledgers.some(({ entries }) => entries.some((entry) => entry.revision === revision || entry.undone === revision));
const directoriesOf = (tree) => new Set([...tree.keys()].flatMap((key) => pathsTo(key.slice(0, key.lastIndexOf("/") + 1))));
const newestFirst = (a, b) => Number((b.after?.revision ?? 0n) - (a.after?.revision ?? 0n));

// Returns the tree of the publication or, if that is compacted, the oldest one at which it was live.
async function readBase(directory, source, signal) {
  const { live, entries } = source;
  try {
    return { base: live, oldTree: await readTree(directory, live, signal) };
  } catch (error) {
    if (error.kind !== "compacted") throw error;
    const oldest = await readOldestRevision(prefixRange(directory), live, signal);
    const returned = entries.reduce((last, { undone }) => (undone > last ? undone : last), 0n);
    const wasLive = returned <= oldest || (await readLedger(source.directory, oldest, null, signal)).live === live;
    const base = wasLive ? oldest : returned;
    return { base, oldTree: await readTree(directory, base, signal) };
  }
}

async function hasSameValue({ key }, revisions, signal) {
  const [old, now] = await Promise.all(revisions.map((revision) => readKey(key, signal, { revision })));
  return old.record.value === now.record.value;
}

// Returns the files that may differ. `isLost`: the file was written after the publication, whose content is compacted.
function candidatesOf(directory, ledgers, source, oldTree, newTree) {
  const isLost = (old) => old && !isMarker(old) && old.revision > source.live && !isRecorded(ledgers, old.revision);
  const directories = [oldTree, newTree].map(directoriesOf);
  const isPlainMarker = (side) => !side || (isMarker(side) && side.mode === "0755");
  const counts = ({ key, before, after }) =>
    baseOf(ledgers, key) === source &&
    !(isEditorFile(newTree, key) && (!before || isLost(before))) &&
    !(isPlainMarker(before) && isPlainMarker(after) && directories.every((set) => set.has(key)));
  const { files } = compareTrees(directory, oldTree, newTree, isLost);
  return files.filter(counts).map((file) => ({ ...file, isLost: isLost(file.before) }));
}

async function readPart(directory, ledgers, revision, signal) {
  const source = baseOf(ledgers, directory);
  const [{ base, oldTree }, newTree] = await Promise.all([readBase(directory, source, signal), readTree(directory, revision, signal)]);
  const existed = [...oldTree.keys()].some((key) => key.startsWith(directory));
  const candidates = existed ? candidatesOf(directory, ledgers, source, oldTree, newTree) : [];
  const doubtful = candidates.filter(({ before, after, isLost }) => !isLost && before?.size === after?.size && before.mode === after.mode);
  const same = new Set(doubtful.sort(newestFirst));
  for (const file of doubtful.slice(0, COMPARISONS_MAX)) if (!(await hasSameValue(file, [base, revision], signal))) same.delete(file);
  const files = candidates.filter((file) => !same.has(file));
  return { files, base, revision, source, ledgers, uncompared: Math.max(0, doubtful.length - COMPARISONS_MAX) };
}

async function findUnrecorded({ files, base, source, ledgers }, signal) {
  const written = new Set(files.toSorted(newestFirst).map((file) => file.after?.revision));
  for (const revision of [...written].filter((each) => each > base && !isRecorded(ledgers, each)).slice(0, NOTES_MAX)) {
    const { record } = await readKey(stampKeyOf(source.directory), signal, { revision });
    const note = record?.revision === revision && noteOf(record);
    if (note && !note.rollbackOf && !note.revertOf) return revision;
  }
  return null;
}

// Most directories are as published, and need no listing.
async function isUntouched(directory, { live }, version, signal) {
  try {
    return version.changed <= live && (await readVersion(treeRanges(directory), live, signal)).keys === version.keys;
  } catch (error) {
    if (error.kind !== "compacted") throw error;
    return false;
  }
}

// `ledgers` are those at, above and below the directory. Returns `previous` if it still holds.
export async function readEdits(directory, ledgers, revision, previous, signal) {
  const version = await readVersion(treeRanges(directory), revision, signal);
  const state = `${version.changed} ${version.keys} ${ledgers.map((ledger) => ledger.live)}`;
  if (previous?.state === state) return previous;
  const edits = { state, changed: version.changed, parts: [], uncompared: 0, unrecorded: null };
  const own = baseOf(ledgers, directory);
  const below = ledgers.filter((ledger) => ledger.directory.length > directory.length && baseOf(ledgers, ledger.directory) === ledger);
  const tops = below.map((ledger) => ledger.directory);
  if (own && !(await isUntouched(directory, own, version, signal))) tops.unshift(directory);
  for (const top of tops) {
    const part = await readPart(top, ledgers, revision, signal);
    edits.uncompared += part.uncompared;
    edits.unrecorded ??= await findUnrecorded(part, signal);
    if (part.files.length) edits.parts.push(part);
  }
  return { ...edits, files: edits.parts.flatMap((part) => part.files) };
}

// Returns the record of the write, deletion or change of the mode that has made a file differ, with its author and time.
export async function readEdit({ key, after, isWritten, isLost }, { base, revision, ledgers }, signal) {
  if (!after) return findEvent(keyRange(key), base + 1n, (event) => event.isDeleted, signal);
  const written = isWritten || isLost ? key : attributesKeyOf(key);
  const read = async (at) => (await readKey(written, signal, { revision: at, keysOnly: true })).record;
  let edit = await read(revision);
  while (edit?.revision > base) {
    const undone = ledgers.flatMap(({ entries }) => entries).find((entry) => entry.undone === edit.revision);
    if (!(undone?.revision > base && undone.revision < edit.revision)) break;
    edit = await read(undone.revision - 1n); // an undo or a rollback has only brought the edit back
  }
  return edit;
}
