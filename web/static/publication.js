// SPDX-License-Identifier: Apache-2.0
// One publication: who and when, its outcome, the command that undoes it, and its whole diff.
import { ApiError } from "./api.js";
import { printable } from "./bytes.js";
import { Catalog } from "./catalog.js";
import { readCandidateChanges, readRevisionChanges } from "./change_set.js";
import { h, replace, update } from "./dom.js";
import { fileDiffsCard } from "./file_diffs.js";
import { entryAt, isInWaves, unrecordedEntry } from "./ledger.js";
import { withReport } from "./problems.js";
import { noteOf, stampKeyOf } from "./records.js";
import {
  OUTCOMES,
  deadlineView,
  entryLink,
  fateBadges,
  hostSummary,
  isEdited,
  outcomeBadge,
  publisherOf,
  servicesCrumb,
  titleOf,
  wavesView,
} from "./rollouts.js";
import { parseDirectory, parseRevision, serviceLink } from "./route.js";
import { readSave } from "./save.js";
import { readKey, readsDirectory } from "./store.js";
import { sleep, successiveSignals } from "./tasks.js";
import { editsAdvice, undoAdvice } from "./undo.js";
import { card, empty, facts, failure, loading, name, note, safeText, time } from "./widgets.js";

const RETRY_MILLISECONDS = 2000;

function outcomeView(ledger, entry) {
  if (entry.isUnrecorded) return note("This change has no record, so its outcome is unknown.");
  return h(
    "div",
    { id: "outcome", class: "section" },
    isInWaves(ledger, entry) && ledger.waves && wavesView(ledger.waves, entry, ""),
    h("p", {}, entry.host && ["It failed on ", h("strong", { class: "name" }, safeText(entry.host)), ". "], OUTCOMES[entry.outcome][2]),
    entry.error && h("pre", { class: "critical" }, safeText(entry.error)),
    deadlineView(entry),
  );
}

function recordCard({ ledger, verdict }, entry) {
  const isOnHosts = entry.revision ? entry.revision === ledger.live : isInWaves(ledger, entry);
  const link = (revision) => {
    const other = entryAt(ledger, revision);
    return other ? entryLink(ledger, other) : `Revision ${revision}`;
  };
  return card(
    h("bdi", {}, safeText(entry.message || titleOf(entry))),
    h("div", {}, !entry.isUnrecorded && outcomeBadge(entry), fateBadges(ledger, entry)),
    facts([
      ["By", publisherOf(entry)],
      ["Started", time(entry.time)],
      entry.commit && ["Commit", h("span", { class: "name" }, safeText(entry.commit))],
      entry.before && ["Previous version", link(entry.before)],
      entry.undone && ["Undone by", link(entry.undone)],
      verdict && isOnHosts && ["Hosts now", hostSummary(verdict)],
    ]),
    outcomeView(ledger, entry),
  );
}

function undoCard({ ledger, edits }, entry, overlapping, history) {
  const advice = history && undoAdvice(ledger, entry, overlapping, history);
  // The edits arrive late, so their command comes last, where it moves no other.
  if (entry.revision === ledger.live && isEdited(edits) && !edits.unrecorded) advice?.push(editsAdvice(ledger));
  const step = ({ text, command }) => [h("p", {}, text), command && h("pre", { class: "command", "data-key": command }, command)];
  return card("Undo", null, h("div", { id: "undo", class: "section" }, advice?.map(step) ?? loading()));
}

// An older release writes no record, and a directory keeps only its newest ones. The revision itself then has the facts.
async function readUnrecorded(directory, { files, revision }, signal) {
  const read = async (key) => (await readKey(key, signal, { revision })).record;
  const stamp = await read(stampKeyOf(directory));
  if (stamp?.revision === revision) return unrecordedEntry(stamp, noteOf(stamp));
  const written = files.find((file) => file.after?.revision === revision);
  return files.length ? unrecordedEntry(written ? await read(written.key) : { revision }) : null;
}

class Publication {
  #summary = h("div", { id: "publication" });
  #diff = h("div", { id: "diff" });
  #diffRevision = null; // that the diff was read for; 0 for a candidate
  #history = null; // for undoAdvice
  #unrecorded = null;

  // `id` is the ID of a record, or a revision.
  constructor(container, directory, id, signal) {
    Object.assign(this, { directory, id, nextSignal: successiveSignals(signal) });
    const render = () => update(this.#summary, withReport(this.#view.bind(this)));
    this.catalog = new Catalog(directory, render, signal);
    replace(container, h("div", { class: "stack" }, this.#summary, this.#diff));
  }

  #view() {
    const { catalog, directory, id } = this;
    const service = catalog.service(directory);
    const { ledger } = service;
    const error = readsDirectory(directory) ? catalog.error : new ApiError("permission denied");
    if (error || !ledger || !catalog.isLoaded) return h("section", { class: "card" }, error ? failure(error) : loading());
    const recorded = ledger.entries.find((each) => each.id === id || each.revision === id);
    const entry = recorded ?? this.#unrecorded;
    const crumb = h("a", { href: serviceLink(directory), class: "top" }, name(directory));
    if ((recorded?.revision ?? id) !== this.#diffRevision) this.#showDiff(ledger, recorded);
    return [
      h("h1", { class: "crumbs" }, servicesCrumb(), crumb, entry ? titleOf(entry) : `Revision ${id}`),
      entry && [recordCard(service, entry), undoCard(service, entry, catalog.ledgers(), entry.revision ? this.#history : {})],
    ];
  }

  async #showDiff(ledger, entry) {
    const { directory, id } = this;
    const signal = this.nextSignal();
    const revision = (this.#diffRevision = entry?.revision ?? id);
    replace(this.#diff, card("Changes", null, loading()));
    try {
      const changes = await (revision
        ? readRevisionChanges(directory, revision, signal)
        : readCandidateChanges(directory, id, isInWaves(ledger, entry), signal));
      if (!entry) this.#unrecorded = await readUnrecorded(directory, changes, signal);
      const mayBeEdit = !entry && this.#unrecorded && !changes.isFirst;
      this.#history = { isFirst: changes.isFirst, save: mayBeEdit ? await readSave(directory, revision, signal) : null };
      replace(this.#diff, fileDiffsCard(directory, changes, signal));
    } catch (error) {
      if (signal.aborted) return;
      const isCompacted = error.kind === "compacted";
      const gone = empty("The changes were compacted", "The store no longer has the files of that time.");
      this.#history = { isCompacted };
      replace(this.#diff, card("Changes", null, isCompacted ? gone : failure(error)));
      if (error.isTransient) sleep(RETRY_MILLISECONDS, signal).then(() => (this.#diffRevision = null));
    }
    this.catalog.renderSoon();
  }
}

export function publicationView(container, viewSignal) {
  const nextSignal = successiveSignals(viewSignal);
  return (params) => {
    const [directory, id, signal] = [parseDirectory(params.dir), parseRevision(params.id), nextSignal()];
    document.title = `Publication of ${printable(directory)} – raftfs`;
    if (id) new Publication(container, directory, id, signal);
    else replace(container, h("section", { class: "card" }, empty("No such publication", "Check the URL, or choose one under Services.")));
  };
}
