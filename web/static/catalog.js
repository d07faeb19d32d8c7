// SPDX-License-Identifier: Apache-2.0
// Follows the services. A service is a directory that was published or has hosts, as {directory, verdict, ledger, source, origin, edits}:
// - `verdict` is raftd's DirectoryReport (proto/report.proto), if the directory has hosts. The page never judges a host itself.
// - `ledger` is the result of readLedger, once it has arrived, and if the viewer may read the directory.
// - `source` is the ledger with the newest record, among those of the directory and its parents.
// - `origin` is the one of those ledgers whose live publication has the directory's files, with the highest `last` of them all.
// - `edits` is the result of readEdits, or {error}, once it has arrived.
import { fromBase64 } from "./bytes.js";
import { readEdits } from "./edits.js";
import { entryAt } from "./ledger.js";
import { readLedger } from "./ledger_store.js";
import { monitor, onReport } from "./monitor.js";
import { pathsTo, prefixRange } from "./ranges.js";
import { STAGING } from "./records.js";
import { parseRevision } from "./route.js";
import { readMany, readRevision, readableFamily, readsDirectory, viewer } from "./store.js";
import { coalesce, repeat } from "./tasks.js";

const POLL_MILLISECONDS = 2000;
const TICK_MILLISECONDS = 1000;
const STAGED_KEYS_MAX = 50_000;
const LEDGERS_MAX = 1000;
const READERS = 4;
const EDITS_MILLISECONDS = 30_000; // between the checks of a listed directory without hosts, whose changes are in no report

const verdicts = () => new Map((monitor.report?.directories ?? []).map((verdict) => [fromBase64(verdict.prefix), verdict]));
const newestId = (ledger) => Number(ledger.entries.at(-1).id);

// A rollout that has failed or was undone does not count. A revert does, although it can make an old publication live.
function originOf(ledgers) {
  const reverts = (ledger) => ledger.entries.filter((entry) => entry.action === "revert" && !entry.undone);
  const liveSince = (ledger) => Math.max(Number(ledger.live), ...reverts(ledger).map((entry) => Number(entry.revision)));
  const [origin] = ledgers.toSorted((a, b) => liveSince(b) - liveSince(a));
  return origin && { ...origin, last: ledgers.reduce((highest, { last }) => (last > highest ? last : highest), 0n) };
}

// Returns a text for each directory that changes whenever its ledger may have changed.
async function readFingerprints(focus, revision, signal) {
  const ranges = !focus ? readableFamily(STAGING) : readsDirectory(focus) ? [prefixRange(STAGING + focus)] : [];
  const { records, next } = await readMany(ranges, STAGED_KEYS_MAX, signal, { keys_only: true, revision: String(revision) });
  const fingerprints = new Map(
    focus
      ? pathsTo(focus).map((directory) => [directory, String(revision)])
      : Array.from(verdicts(), ([directory, verdict]) => [directory, `${verdict.revision} ${verdict.key_count}`]),
  );
  for (const record of records) {
    const [, directory, part] = record.key.slice(STAGING.length).match(/^(\/(?:[^]*\/)?)\0[0]{23}([1-6])$/) ?? [];
    if (directory) fingerprints.set(directory, `${fingerprints.get(directory)} ${part}:${record.revision}`);
  }
  return { fingerprints, isPartial: next !== null };
}

export class Catalog {
  error = null;
  isLoaded = false;
  isPartial = false;
  #followEdits = null;
  #ledgers = new Map();
  #edits = new Map();
  #polled = null;
  #revision = null; // of the ledgers

  // Calls `render` after each change, and every second for the countdowns. With `focus`, it reads only at, above and below that directory.
  constructor(focus, render, signal) {
    const onError = (error) => (this.error = error);
    const poll = () => this.#poll().finally(this.renderSoon);
    let isStarted = false;
    Object.assign(this, { focus, signal, renderSoon: coalesce(() => signal.aborted || render(), 0) });
    repeat(signal, TICK_MILLISECONDS, this.renderSoon, onError);
    onReport(() => {
      if (monitor.report && !isStarted) repeat(signal, POLL_MILLISECONDS, poll, onError);
      isStarted = Boolean(monitor.report);
      this.renderSoon();
    }, signal);
  }

  async #poll() {
    const revision = await readRevision(this.signal);
    const state = `${revision} ${Array.from(verdicts().values(), (verdict) => verdict.revision)} ${JSON.stringify(viewer.ranges)}`;
    if (state !== this.#polled) await this.#readLedgers(revision);
    [this.#polled, this.isLoaded, this.error] = [state, true, null];
    this.#revision = revision;
    this.#followEdits ??= repeat(this.signal, TICK_MILLISECONDS, this.#readEdits.bind(this), (error) => (this.error = error));
  }

  // It runs beside the polls, because a comparison can take long.
  async #readEdits() {
    const [revision, all, known] = [this.#revision, this.ledgers(), verdicts()];
    for (const { directory } of all.filter((ledger) => !this.focus || ledger.directory === this.focus)) {
      const ledgers = all.filter((other) => other.directory.startsWith(directory) || directory.startsWith(other.directory));
      const fingerprint = ledgers.map((ledger) => `${ledger.fingerprint} ${ledger.live}`).join();
      const last = this.#edits.get(directory);
      const mayBeStale = last?.edits.error || (!known.has(directory) && last?.revision !== revision);
      const pause = last?.edits.error?.isTransient ? POLL_MILLISECONDS : EDITS_MILLISECONDS;
      if (last?.fingerprint === fingerprint && !(mayBeStale && performance.now() - last.time > pause)) continue;
      if (ledgers.some((ledger) => ledger.readAt > revision)) continue; // a poll is under way
      const edits = await readEdits(directory, ledgers, revision, last?.edits, this.signal).catch((error) => ({ error }));
      this.#edits.set(directory, { edits, fingerprint, revision, time: performance.now() });
    }
    if (this.focus) this.renderSoon();
  }

  async #readLedgers(revision) {
    const { fingerprints, isPartial } = await readFingerprints(this.focus, revision, this.signal);
    const wanted = [...fingerprints.keys()].filter(readsDirectory);
    const known = verdicts();
    const isCurrent = (ledger) =>
      ledger && ledger.fingerprint === fingerprints.get(ledger.directory) && !entryAt(ledger, ledger.live)?.confirm;
    const queue = wanted.slice(0, LEDGERS_MAX).filter((directory) => !isCurrent(this.#ledgers.get(directory)));
    const work = async () => {
      for (let directory; (directory = queue.shift());) {
        const changed = this.focus ? null : parseRevision(known.get(directory)?.revision);
        const ledger = await readLedger(directory, revision, changed, this.signal);
        this.#ledgers.set(directory, { ...ledger, readAt: revision, fingerprint: fingerprints.get(directory) });
      }
    };
    for (const directory of this.#ledgers.keys()) if (!wanted.includes(directory)) this.#ledgers.delete(directory);
    this.isPartial = isPartial || wanted.length > LEDGERS_MAX;
    const failed = (await Promise.allSettled(Array.from({ length: READERS }, work))).find((result) => result.reason);
    if (failed) throw failed.reason;
  }

  service(directory, known = verdicts()) {
    const ledgers = pathsTo(directory).map((path) => this.#ledgers.get(path));
    const recorded = ledgers.filter((ledger) => ledger?.entries.length);
    const [source] = recorded.toSorted((a, b) => newestId(b) - newestId(a));
    const edits = ledgers.at(-1) && this.#edits.get(directory)?.edits;
    return { directory, verdict: known.get(directory), ledger: ledgers.at(-1), source, origin: originOf(recorded), edits };
  }

  ledgers() {
    return [...this.#ledgers.values()];
  }

  // Those with hosts come first, in raftd's order.
  services() {
    const known = verdicts();
    const published = [...this.#ledgers.values()].filter((ledger) => ledger.entries.length).map((ledger) => ledger.directory);
    return Array.from(new Set([...known.keys(), ...published.sort()]), (directory) => this.service(directory, known));
  }
}
