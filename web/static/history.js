// SPDX-License-Identifier: Apache-2.0
// The history of one key. Older versions are read one by one, back to the key's creation. Only a watch from the oldest revision finds a
// deleted key, and it makes the member scan its whole history, so it runs only for a missing key or on request. For a missing key that
// had many versions, the watch starts near the deletion.
import { h, update } from "./dom.js";
import { formatSize } from "./format.js";
import { keyRange, parentOf, pathsTo, prefixRange } from "./ranges.js";
import { PENDING, noteOf, pendingDirectoryOf, stampKeyOf } from "./records.js";
import { keyLink } from "./route.js";
import { readKey, readPage, readsDirectory } from "./store.js";
import { coalesce, retry, successiveSignals } from "./tasks.js";
import { follow } from "./watch.js";
import { card, changeBadge, empty, failure, form, none, origin, table, time } from "./widgets.js";

const PENDING_KEYS_MAX = 100; // the range of a directory also has the keys of subdirectories whose names start with a NUL
const PAGE_VERSIONS = 15;
const VERSIONS_MAX = 500; // of those that a watch adds
const PROBE_FACTOR = 4n; // between the distances at which a missing key is looked for
// For each state of the list's end: the text, and the label of the button.
const ENDS = {
  loading: ["Loading…"],
  more: ["", "Show older versions"],
  created: ["The key was created here.", "Look for earlier keys with this name"],
  compacted: ["Older versions were compacted."],
  replayed: ["Earlier changes appear above as the member finds them in its history."],
};

// Returns the result of a read, or that of `fallback` if its revision is compacted.
const unlessCompacted = (read, fallback) => read.catch((error) => (error.kind === "compacted" ? fallback() : Promise.reject(error)));

// Returns {isByRollback, rollbackOf} for a version of a key. The evidence is in the keys of the directories above it, at that revision.
async function readRollback({ key, revision, author, isByRollback }, signal) {
  const directories = pathsTo(parentOf(key)).filter(readsDirectory);
  for (const directory of directories.reverse()) {
    const readStamp = (options) => readKey(stampKeyOf(directory), signal, options);
    const readPending = async (at) => {
      const options = { keys_only: true, revision: String(at) };
      const page = await readPage([prefixRange(`${PENDING}${directory}\0`)], PENDING_KEYS_MAX, signal, options);
      return page.records.filter((record) => pendingDirectoryOf(record.key) === directory);
    };
    const readDeletedPending = async () => {
      const [before, after] = [await readPending(revision - 1n), await readPending(revision)];
      return before.find((pending) => !after.some((other) => other.key === pending.key));
    };
    const { record } = await unlessCompacted(readStamp({ revision }), readStamp);
    const rollbackOf = record?.revision === revision && noteOf(record)?.rollbackOf;
    if (rollbackOf) return { isByRollback, rollbackOf };
    // Before cluster version 6, a rollback has no author.
    const pending = (isByRollback || !author) && (await unlessCompacted(readDeletedPending(), () => null));
    if (pending) return { isByRollback: true, rollbackOf: pending.revision };
  }
  return { isByRollback };
}

// Returns a late version of a missing key that had too many versions to list, with a revision at which it was current. Otherwise null.
async function findBusyVersion(key, storeRevision, signal) {
  const probe = async (revision) => ({ ...(await readKey(key, signal, { revision, keysOnly: true })), revision });
  const probes = [];
  for (let distance = 1n; storeRevision - distance > VERSIONS_MAX; distance *= PROBE_FACTOR)
    probes.push(probe(storeRevision - distance).catch(() => null)); // without it, the watch starts earlier
  return (await Promise.all(probes)).find((found) => found?.record?.version > VERSIONS_MAX) ?? null;
}

export class History {
  #versions = []; // newest first, without values
  #rollbacks = new Map(); // the results of readRollback, by revision
  #isMarking = false;
  #end = "loading";
  #errors = new Map(); // by the task that has failed, because each one recovers by itself
  #selected = [];
  #list = h("div", { id: "history" });
  #endText = h("span");
  #button = h("button", { type: "button", click: () => (this.#end === "more" ? this.#readOlder() : this.#replay()) });
  #inputs = ["From", "To"].map((label) =>
    h("input", {
      name: label.toLowerCase(),
      "aria-label": `${label} revision`,
      placeholder: label,
      inputmode: "numeric",
      pattern: "\\s*[1-9][0-9]{0,17}\\s*",
      required: true,
    }),
  );

  // `current` is the result of readKey. `onChange` is called when the key has changed since.
  constructor(key, current, onChange, signal) {
    const compare = () => (location.hash = keyLink(key, { base: this.#inputs[0].value.trim(), rev: this.#inputs[1].value.trim() }));
    const tools = form({ class: "compare" }, compare, this.#inputs[0], "→", this.#inputs[1], h("button", {}, "Compare"));
    Object.assign(this, { key, signal, storeRevision: current.storeRevision, nextSignal: successiveSignals(signal) });
    this.onChange = coalesce(onChange, 300);
    this.renderSoon = coalesce(() => this.#render());
    this.element = card("History", tools, this.#list, h("footer", {}, this.#endText, this.#button));
    if (current.record) {
      this.#add([current.record]);
      this.#follow(current.storeRevision + 1n);
      this.#readOlder();
    } else {
      this.#findDeleted();
    }
  }

  async #findDeleted() {
    const found = await findBusyVersion(this.key, this.storeRevision, this.signal);
    if (this.signal.aborted) return;
    if (!found) return this.#replay();
    this.#add([found.record]);
    this.#follow(found.revision + 1n);
    this.#readOlder();
  }

  // Marks the revisions that the page shows.
  select(base, revision) {
    this.#selected = [base, revision];
    this.#selected.forEach((value, i) => (this.#inputs[i].value = value ?? ""));
    this.#render();
  }

  #add(records) {
    const all = new Map([...this.#versions, ...records].map((record) => [record.revision, { ...record, value: "" }]));
    this.#versions = [...all.values()].sort((a, b) => Number(b.revision - a.revision));
    if (!this.#isMarking) this.#markRollbacks();
  }

  #setError(task, error) {
    if (error) this.#errors.set(task, error);
    else this.#errors.delete(task);
    this.renderSoon();
  }

  async #read(task, work) {
    try {
      return await retry(this.signal, work, (error) => this.#setError(task, error));
    } finally {
      this.#setError(task, null);
    }
  }

  // Sends one request at a time, for the newest version first.
  async #markRollbacks() {
    this.#isMarking = true;
    try {
      for (let record; (record = this.#versions.find(({ revision }) => !this.#rollbacks.has(revision))); this.renderSoon())
        this.#rollbacks.set(record.revision, await this.#read("rollbacks", () => readRollback(record, this.signal)));
    } catch (error) {
      this.#setError("rollbacks", error);
    }
    this.#isMarking = false;
  }

  #follow(firstRevision) {
    const onRecords = (records) => {
      const limit = Math.max(this.#versions.length, VERSIONS_MAX);
      this.#add(records);
      if (this.#versions.splice(limit).length) this.#end = "more";
      if (records.at(-1)?.revision > this.storeRevision) this.onChange();
      this.#setError("watch", null);
    };
    const onError = (error) => this.#setError("watch", error);
    const onSkip = () => {
      this.hasGaps = true;
      this.onChange();
    };
    follow([{ ...keyRange(this.key), options: { keys_only: true } }], firstRevision, { onRecords, onError, onSkip }, this.nextSignal());
  }

  #replay() {
    this.#end = "replayed";
    this.#follow(1n);
    this.#render();
  }

  async #readOlder() {
    let end = "more";
    this.#end = "loading";
    this.#render();
    const readPrevious = () => readKey(this.key, this.signal, { revision: this.#versions.at(-1).revision - 1n, keysOnly: true });
    try {
      for (let i = 0; i < PAGE_VERSIONS && end === "more"; i++) {
        const { record } = await this.#read("older", readPrevious);
        if (record) this.#add([record]);
        else end = "created";
      }
    } catch (error) {
      if (error.kind === "compacted") end = "compacted";
      else this.#setError("older", error);
    }
    this.#end = end;
    this.#render();
  }

  #row(record, i, undoneBy) {
    const rev = record.revision;
    const diff = keyLink(this.key, { base: this.#versions[i + 1]?.revision ?? rev - 1n, rev });
    return [
      h("a", { href: keyLink(this.key, { rev }), class: "figure" }, String(rev)),
      changeBadge(record),
      time(record.time),
      origin(record.author, this.#rollbacks.get(rev) ?? record, undoneBy),
      record.isDeleted ? none() : formatSize(record.size),
      h("a", { href: diff, "aria-label": `Diff of revision ${rev}`, "data-key": "diff" }, "Diff"),
    ];
  }

  #render() {
    const [text, label] = ENDS[this.#end];
    const undoneBy = new Map(Array.from(this.#rollbacks, ([revision, { rollbackOf }]) => [rollbackOf, revision]));
    const rows = this.#versions.map((record, i) => this.#row(record, i, undoneBy.get(record.revision)));
    const keys = this.#versions.map((record) => record.revision);
    const isCurrent = (i) => this.#selected.includes(keys[i]);
    const list = rows.length
      ? table(["Revision", "Change", "Time", "Author", ">Size", ">"], rows, keys, isCurrent)
      : empty("No changes found so far");
    const [error] = this.#errors.values();
    update(this.#list, list, error && failure(error));
    this.#endText.textContent = this.hasGaps ? `${text} Some versions were too large to list; use raftctl log.` : text;
    this.#button.textContent = label ?? "";
    this.#button.hidden = !label;
  }
}
