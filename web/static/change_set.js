// SPDX-License-Identifier: Apache-2.0
// Reads which files a revision, or the candidate of a rollout in waves, changes in a directory.
//
// A change set is {files, base, revision, isFirst}. `base` is the revision of the old files, and `revision` is null for a candidate. A file
// is {key, before, after, isWritten}; each side is a record with a `mode`, or null. Only a candidate's own records have their values.
import { ApiError } from "./api.js";
import { toText } from "./bytes.js";
import { keyRange, prefixRange } from "./ranges.js";
import { PARTS, attributeRangesBelow, attributesKeyOf, attributesOf, isMarker, stagingKeyOf, writesOf } from "./records.js";
import { readKey, readMany } from "./store.js";
import { findEvent } from "./watch.js";

const KEYS_MAX = 200_000;
const CHUNKS_MAX = 256; // 64 MiB

// Returns the records of the files and of their attributes, by key.
export async function readTree(directory, revision, signal) {
  const options = { revision: String(revision), attributes: true };
  const parts = await Promise.all([
    readMany([prefixRange(directory)], KEYS_MAX, signal, { ...options, keys_only: true }),
    readMany(attributeRangesBelow(directory), KEYS_MAX, signal, options),
    readKey(attributesKeyOf(directory), signal, { revision }).then(({ record }) => ({ records: record ? [record] : [] })),
  ]);
  if (parts.some((part) => part.next)) throw new ApiError(`the directory has more than ${KEYS_MAX} keys`, "large");
  return new Map(parts.flatMap((part) => part.records).map((record) => [record.key, record]));
}

function fileOf(tree, key) {
  const [record, stored] = [tree.get(key), tree.get(attributesKeyOf(key))];
  let attributes = null;
  try {
    attributes = record && stored && attributesOf(stored, record);
  } catch {
    // A mount ignores malformed attributes too.
  }
  const mode = attributes?.isLink ? "symbolic link" : (attributes?.mode ?? (key.endsWith("/") ? "0755" : "0644"));
  return record ? { ...record, mode } : null;
}

// The result also has the unchanged files whose old record `includes` accepts.
export function compareTrees(directory, oldTree, newTree, includes) {
  const keys = [...new Set([...oldTree.keys(), ...newTree.keys()])].filter((key) => key.startsWith(directory)).sort();
  const files = keys.flatMap((key) => {
    const [before, after] = [fileOf(oldTree, key), fileOf(newTree, key)];
    const isWritten = before?.revision !== after?.revision;
    return isWritten || before.mode !== after.mode || includes?.(before) ? { key, before, after, isWritten } : [];
  });
  return { files, isFirst: !keys.some((key) => oldTree.has(key) && !isMarker(oldTree.get(key))) };
}

export async function readRevisionChanges(directory, revision, signal) {
  const base = revision > 1n ? revision - 1n : revision; // revision 0 would mean the current one
  const trees = await Promise.all([base, revision].map((each) => readTree(directory, each, signal)));
  return { ...compareTrees(directory, ...trees), base, revision };
}

// Returns the plan, and a revision at which it exists. A publisher writes it after its record, and before it releases its lock.
async function findPlan(directory, id, isInWaves, signal) {
  const [planKey, lockKey] = [PARTS.plan, PARTS.lock].map((part) => stagingKeyOf(directory, 0n, part));
  const current = isInWaves && (await readKey(planKey, signal));
  if (current?.record) return { plan: current.record, base: current.storeRevision };
  const range = { from: planKey, end: keyRange(lockKey).end };
  const event = await findEvent(range, id, ({ key, isDeleted }) => key === (isDeleted ? lockKey : planKey), signal);
  return { plan: event.isDeleted ? null : event, base: event.revision };
}

async function readWrites(directory, plan, revision, signal) {
  const { chunks } = JSON.parse(toText(plan.value));
  let candidate = "";
  if (chunks > CHUNKS_MAX) throw new ApiError(`the candidate has more than ${CHUNKS_MAX} parts`, "large");
  for (let i = 0; i < chunks; i++) {
    const { record } = await readKey(stagingKeyOf(directory, plan.lease, i), signal, { revision });
    if (!record) throw new Error("a part of the candidate is missing");
    candidate += record.value;
  }
  return writesOf(candidate);
}

// `id` is that of the rollout's record. The candidate of an ended rollout is in the store's history.
export async function readCandidateChanges(directory, id, isInWaves, signal) {
  const { plan, base } = await findPlan(directory, id, isInWaves, signal);
  const oldTree = await readTree(directory, base, signal);
  const newTree = new Map(oldTree);
  const revision = base + 1n;
  for (const { key, value, isDeleted } of plan ? await readWrites(directory, plan, base, signal) : []) {
    if (isDeleted) newTree.delete(key);
    else newTree.set(key, { key, value, size: value.length, revision, createRevision: oldTree.get(key)?.createRevision ?? revision });
  }
  return { ...compareTrees(directory, oldTree, newTree), base, revision: null };
}
