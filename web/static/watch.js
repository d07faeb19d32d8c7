// SPDX-License-Identifier: Apache-2.0
// Follows key ranges on one stream, and resumes after failures and compactions. A browser allows six HTTP/1.1 connections per host for all
// of its tabs, so a view has at most one stream, and a hidden tab closes it.
import { ApiError, stream } from "./api.js";
import { recordOf } from "./records.js";
import { rangeFields, readRevision } from "./store.js";
import { repeat } from "./tasks.js";

const RETRY_MILLISECONDS = 1000;
// Events carry whole values. A stream that exceeds this length within the window skips ahead to the newest revisions.
const WINDOW_LENGTH_MAX = 32 << 20;
const WINDOW_MILLISECONDS = 10_000;
const REVISIONS_AFTER_SKIP = 10n;

function createRequest({ range, next }, i) {
  const options = { watch_id: i + 1, start_revision: next.toString(), fragment: true, attributes: true, authors: true };
  return { create_request: { ...rangeFields(range), ...options, ...range.options } };
}

// Returns true if the stream must be opened again at once.
async function readStream(watches, listener, signal) {
  let recent = { start: 0, length: 0 };
  for await (const [response, length] of stream("watch", watches.map(createRequest), signal)) {
    const watch = watches[Number(response.watch_id) - 1];
    const records = (response.events ?? []).map((event) => recordOf(event.kv, event.type));
    if (response.compact_revision) {
      for (const each of watches) if (each.next < BigInt(response.compact_revision)) each.next = BigInt(response.compact_revision);
      return true;
    }
    if (response.canceled) throw new ApiError(response.cancel_reason ?? "the member canceled the watch");
    if (records.length) watch.next = records.at(-1).revision + 1n;
    listener.onRecords(records);
    if (performance.now() - recent.start > WINDOW_MILLISECONDS) recent = { start: performance.now(), length: 0 };
    if ((recent.length += length) > WINDOW_LENGTH_MAX) {
      const first = (await readRevision(signal)) - REVISIONS_AFTER_SKIP;
      for (const each of watches) if (each.next < first) each.next = first;
      listener.onSkip();
      return false;
    }
  }
  return false;
}

// Returns the first event from a revision on that `matches` accepts, and waits for it if necessary.
export async function findEvent(range, firstRevision, matches, signal) {
  const closer = new AbortController();
  const request = createRequest({ range, next: firstRevision }, 0);
  try {
    for await (const [response] of stream("watch", [request], AbortSignal.any([signal, closer.signal]))) {
      const oldest = BigInt(response.compact_revision ?? 0);
      if (oldest) throw Object.assign(new ApiError("required revision has been compacted"), { oldest });
      if (response.canceled) throw new ApiError(response.cancel_reason ?? "the member canceled the watch");
      const found = (response.events ?? []).map((event) => recordOf(event.kv, event.type)).find(matches);
      if (found) return found;
    }
    throw new ApiError("the member ended the watch");
  } finally {
    closer.abort();
  }
}

// Returns the oldest revision that can be read. `compacted` is one that cannot.
export function readOldestRevision(range, compacted, signal) {
  return findEvent(range, compacted, () => false, signal).catch((error) => error.oldest ?? Promise.reject(error));
}

// Calls listener.onRecords(records) for each response, even an empty one; listener.onError(error); and listener.onSkip().
// A range may have `options`, with more fields for its watch request.
export function follow(ranges, firstRevision, listener, signal) {
  const watches = ranges.map((range) => ({ range, next: firstRevision }));
  const connect = async () => {
    const closer = new AbortController();
    document.addEventListener("visibilitychange", () => closer.abort(), { signal: closer.signal });
    try {
      return await readStream(watches, listener, AbortSignal.any([signal, closer.signal]));
    } catch (error) {
      if (!closer.signal.aborted) throw error;
      return false;
    } finally {
      closer.abort();
    }
  };
  repeat(signal, RETRY_MILLISECONDS, async () => (await connect()) && connect(), listener.onError);
}
