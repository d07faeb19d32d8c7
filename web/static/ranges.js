// SPDX-License-Identifier: Apache-2.0
// Key ranges as {from, end}, with byte strings. `end` is exclusive, or null for no end. Pure.

import { trimEnd } from "./bytes.js";

// The views send requests and build links for each directory above a key, which would be quadratic in its size.
const LEVELS_MAX = 128;
const LEVELS_BYTES_MAX = 1 << 20;

export const ALL_KEYS = { from: "\0", end: null };

const compare = (a, b) => (a < b ? -1 : Number(a > b));
const endsBefore = (a, b) => a !== null && (b === null || a < b);

export function prefixRange(prefix) {
  const stem = trimEnd(prefix, "\xff");
  return { from: prefix || "\0", end: stem ? stem.slice(0, -1) + String.fromCharCode(stem.charCodeAt(stem.length - 1) + 1) : null };
}

export const keyRange = (key) => ({ from: key, end: `${key}\0` });

// Converts etcd's convention, in which an empty end means one key and a NUL means no end.
export function rangeOf(key, rangeEnd) {
  return rangeEnd ? { from: key || "\0", end: rangeEnd === "\0" ? null : rangeEnd } : keyRange(key);
}

// Returns the same keys as sorted ranges that do not overlap.
export function merge(ranges) {
  const merged = [];
  for (const range of ranges.toSorted((a, b) => compare(a.from, b.from))) {
    const last = merged.at(-1);
    if (!last || (last.end !== null && last.end <= range.from)) merged.push({ ...range });
    else if (endsBefore(last.end, range.end)) last.end = range.end;
  }
  return merged;
}

export function intersect(ranges, bound) {
  return ranges
    .map(({ from, end }) => ({ from: from > bound.from ? from : bound.from, end: endsBefore(end, bound.end) ? end : bound.end }))
    .filter(({ from, end }) => endsBefore(from, end));
}

// Returns the directory of a key or directory, with its slash; "" is the top of the tree.
export const parentOf = (path) => path.slice(0, path.slice(0, -1).lastIndexOf("/") + 1);

// Returns the directories that lead to a path, outermost first, and the path itself. Directories beyond the limits are left out.
export function pathsTo(path) {
  const paths = [];
  for (let end = path.indexOf("/") + 1; end && end < path.length; end = path.indexOf("/", end) + 1) {
    if (paths.length === LEVELS_MAX || (paths.length + 1) * end > LEVELS_BYTES_MAX) break;
    paths.push(path.slice(0, end));
  }
  return path ? [...paths, path] : [];
}

// Returns the deepest directory that contains all of the sorted ranges.
export function commonDirectory(ranges) {
  const containsAll = (path) => path.endsWith("/") && !endsBefore(prefixRange(path).end, ranges.at(-1).end);
  return pathsTo(ranges[0]?.from ?? "").findLast(containsAll) ?? "";
}
