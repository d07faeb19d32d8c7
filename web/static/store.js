// SPDX-License-Identifier: Apache-2.0
// Reads keys as the viewer. Reads are serializable, so that they work without a quorum. A range is cut to the viewer's permissions
// before it is sent, because raftd rejects the whole request otherwise.
import { call } from "./api.js";
import { fromBase64, toBase64 } from "./bytes.js";
import { ALL_KEYS, intersect, merge, prefixRange, rangeOf } from "./ranges.js";
import { ROLLOUTS, isMarker, recordOf } from "./records.js";

// All keys but those that start with NUL, and the reports of hosts (doc/formats/reserved-keys.md).
const ORDINARY_KEYS = [
  { from: "\x01", end: ROLLOUTS },
  { from: prefixRange(ROLLOUTS).end, end: null },
];
const BATCH_KEYS = 5000;
const DETAILS = { attributes: true, authors: true };

export const viewer = { user: "", readsAll: false, ranges: [] };

// Returns the store's revision, and updates `viewer`, so that the views follow changes of its roles.
export async function readRevision(signal) {
  const response = await call("viewer", {}, signal);
  const granted = (response.readable ?? []).map((p) => rangeOf(fromBase64(p.key), fromBase64(p.range_end)));
  viewer.user = response.user ?? "";
  viewer.ranges = response.reads_all ? [ALL_KEYS] : merge(granted);
  viewer.readsAll = viewer.ranges[0]?.from === ALL_KEYS.from && viewer.ranges[0].end === null;
  return BigInt(response.header.revision);
}

export const rangeFields = ({ from, end }) => ({ key: toBase64(from), range_end: toBase64(end ?? "\0") });

// Returns the ranges of the keys that the viewer may read, that have this prefix, and that do not sort before `from`. Reserved keys
// are included only if the prefix itself is reserved.
export function readableRanges(prefix, from = "") {
  const ranges = intersect(intersect(viewer.ranges, prefixRange(prefix)), { from, end: null });
  return prefix.startsWith("\0") || prefix.startsWith(ROLLOUTS) ? ranges : ORDINARY_KEYS.flatMap((part) => intersect(ranges, part));
}

// Returns the readable ranges of a family of reserved keys. A permission on a prefix covers those about the files with that prefix.
export function readableFamily(family) {
  if (viewer.readsAll) return [prefixRange(family)];
  const prefixes = viewer.ranges.filter(({ from, end }) => !from.includes("\0") && (end === null || prefixRange(from).end <= end));
  return prefixes.map(({ from }) => prefixRange(family + from));
}

// The directory "" is the top of the tree.
export function readsDirectory(directory) {
  const whole = prefixRange(directory);
  return intersect(viewer.ranges, whole).some(({ from, end }) => from === whole.from && end === whole.end);
}

const range = (request, signal) => call("range", { serializable: true, ...request }, signal);

// Returns {record, storeRevision}. The record is null if the key does not exist at that revision (default: now).
export async function readKey(key, signal, { revision, keysOnly = false } = {}) {
  const { header, kvs } = await range({ key: toBase64(key), revision: revision?.toString(), keys_only: keysOnly, ...DETAILS }, signal);
  return { record: kvs ? recordOf(kvs[0]) : null, storeRevision: BigInt(header.revision) };
}

// Returns {records, next}, where `next` is the key at which the following page starts, or null.
export async function readPage(ranges, limit, signal, options = DETAILS) {
  const records = [];
  for (const part of ranges) {
    if (records.length > limit) break;
    const { kvs = [] } = await range({ ...rangeFields(part), limit: limit + 2 - records.length, ...options }, signal);
    for (const record of kvs.map((kv) => recordOf(kv))) {
      if (record.key !== records.at(-1)?.key) records.push(record); // two ranges can start in the same directory
    }
  }
  return { records: records.slice(0, limit), next: records[limit]?.key ?? null };
}

// Works like readPage for sorted ranges with more keys than one response should have.
export async function readMany(ranges, limit, signal, options) {
  const records = [];
  let next = "";
  while (next !== null && records.length < limit) {
    const page = await readPage(intersect(ranges, { from: next, end: null }), BATCH_KEYS, signal, options);
    records.push(...page.records);
    next = page.next;
  }
  return { records, next };
}

// Lists the keys and subdirectories of a directory. The member skips the contents of the subdirectories.
export async function listDirectory(directory, from, limit, signal) {
  const options = { ...DETAILS, keys_only: true, delimiter: toBase64("/"), group_offset: directory.length };
  const { records, next } = await readPage(readableRanges(directory, from), limit, signal, options);
  return { records: records.filter((record) => !isMarker(record)), next };
}

// The directory's own marker does not count.
export async function countKeys(directory, signal) {
  const ranges = readableRanges(directory);
  const own = ranges[0]?.from === directory && (await readKey(directory, signal, { keysOnly: true })).record;
  let count = own && isMarker(own) ? -1 : 0;
  for (const part of ranges) count += Number((await range({ ...rangeFields(part), count_only: true }, signal)).count ?? 0);
  return count;
}

// Returns the highest mod revision and the number of the keys in the ranges at a revision, and the cluster's ID.
export async function readVersion(ranges, revision, signal) {
  const tree = { changed: 0n, keys: 0n, cluster: 0 };
  for (const part of ranges) {
    const newestFirst = { keys_only: true, limit: 1, sort_target: "MOD", sort_order: "DESCEND" };
    const keys = part.end === `${part.from}\0` ? { key: toBase64(part.from) } : rangeFields(part);
    const { header, kvs, count } = await range({ ...keys, ...newestFirst, revision: String(revision) }, signal);
    tree.cluster = Number(header.cluster_id);
    tree.keys += BigInt(count ?? 0);
    if (kvs && BigInt(kvs[0].mod_revision) > tree.changed) tree.changed = BigInt(kvs[0].mod_revision);
  }
  return tree;
}

// Returns null if the lease has expired.
export async function readLease(id, signal, { withKeys = false } = {}) {
  const { TTL = "0", grantedTTL, keys = [] } = await call("lease", { ID: id.toString(), keys: withKeys }, signal, { needsLeader: true });
  return TTL === "-1" ? null : { id, seconds: Number(TTL), grantedSeconds: Number(grantedTTL), keys: keys.map(fromBase64).sort() };
}
