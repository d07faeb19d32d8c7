// SPDX-License-Identifier: Apache-2.0
// Finds where the save of a file began. A save is several revisions: vim renames the file, creates an empty one, and then writes it. The
// store does not mark them, so changes of a directory count as one save while they follow each other closely.
import { compareTrees, readTree } from "./change_set.js";
import { isEditorFile } from "./editor_files.js";
import { noteOf, stampKeyOf } from "./records.js";
import { readKey } from "./store.js";

const GAP_MILLISECONDS = 2000;
const REVISIONS_MAX = 30;

const isScratch = (tree, key) => key.endsWith("~") || isEditorFile(tree, key);
const lastWrite = (tree) => [...tree.values()].reduce((last, record) => (last?.revision > record.revision ? last : record), null);

// A publication, a rollback and a revert each leave a note, and a whole version.
function hasNote(tree, directory, revision) {
  const record = tree.get(stampKeyOf(directory));
  return record?.revision === revision && Boolean(noteOf(record));
}

async function readState(directory, revision, signal) {
  const tree = await readTree(directory, revision, signal);
  const { record } = await readKey(stampKeyOf(directory), signal, { revision });
  if (record) tree.set(record.key, record);
  return { tree, write: lastWrite(tree) };
}

async function findStart(directory, revision, signal) {
  const saved = await readState(directory, revision, signal);
  if (hasNote(saved.tree, directory, revision)) return null;
  let next = saved.write?.revision === revision ? saved.write : { revision, time: Infinity }; // an etcd client's deletion leaves no time
  for (let i = 0; i < REVISIONS_MAX; i++) {
    const { tree, write } = await readState(directory, next.revision - 1n, signal);
    if (!write || next.time - write.time > GAP_MILLISECONDS || hasNote(tree, directory, write.revision)) {
      const files = compareTrees(directory, tree, saved.tree).files.filter(({ key }) => !isScratch(tree, key));
      const isOneFile = files.length === 1 && files[0].before && !files[0].key.endsWith("/");
      return { before: write && next.revision - 1n, key: isOneFile ? files[0].key : null };
    }
    next = write;
  }
  return { before: null };
}

// Returns {before, key}, or null if the revision is no edit. `before` is the last revision before the save, or null if that is unknown.
// `key` is set if the save has changed only one file, and that existed before.
export function readSave(directory, revision, signal) {
  return findStart(directory, revision, signal).catch((error) => (error.kind === "compacted" ? { before: null } : Promise.reject(error)));
}
