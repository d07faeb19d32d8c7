// SPDX-License-Identifier: Apache-2.0
// The Activity view: recent changes, unconfirmed publications, locks and leases.
import { fromText, toText } from "./bytes.js";
import { showChanges } from "./changes.js";
import { h, replace, update } from "./dom.js";
import { formatRelative } from "./format.js";
import { leasesReader, readLocksView } from "./holders.js";
import { monitor, onReport } from "./monitor.js";
import { linkTo } from "./route.js";
import { readRevision } from "./store.js";
import { repeat, successiveSignals } from "./tasks.js";
import { badge, card, empty, failure, form, loading, note, safeText, table, time } from "./widgets.js";

const POLL_MILLISECONDS = 2000;
const LEASE_POLL_MILLISECONDS = 10_000;

// Shows the result of `read`, and reads again whenever the store's revision has changed.
function revisionCard(id, title, read, signal) {
  const body = h("div", { id }, loading());
  let shownRevision = null;
  const poll = async () => {
    const revision = await readRevision(signal);
    if (revision !== shownRevision) update(body, await read(signal));
    shownRevision = revision;
  };
  repeat(signal, POLL_MILLISECONDS, poll, (error) => {
    shownRevision = null;
    update(body, failure(error));
  });
  return card(title, null, body);
}

function leasesCard(signal) {
  const body = h("div", { id: "leases" }, loading());
  const read = leasesReader(signal);
  repeat(
    signal,
    LEASE_POLL_MILLISECONDS,
    async () => update(body, await read()),
    (error) => update(body, failure(error)),
  );
  return card("Leases", null, body);
}

function pendingView(report) {
  if (!report.pending)
    return empty("Nothing awaits confirmation", h("code", {}, "raftctl publish --confirm"), " is listed here until it is confirmed.");
  const row = ({ path, revision, rollback_time: deadline }) => [
    h("span", { class: "name" }, safeText(path)),
    revision,
    badge("warning", Number(deadline) > report.time ? formatRelative(1000 * deadline, 1000 * report.time) : "now"),
    time(1000 * deadline),
  ];
  const keys = report.pending.map(({ revision }) => revision);
  return [
    table(["Directory", ">Revision", "Rolls back", "Deadline"], report.pending.map(row), keys),
    note("Keep a publication with ", h("code", {}, "raftctl confirm PATH"), "."),
  ];
}

function pendingCard(signal) {
  const body = h("div", { id: "pending" });
  onReport(() => update(body, monitor.error ? failure(monitor.error) : monitor.report ? pendingView(monitor.report) : loading()), signal);
  return card("Unconfirmed publications", null, body);
}

export function activityView(container, signal) {
  const nextSignal = successiveSignals(signal);
  const changes = h("div", { id: "changes" });
  const status = h("span", { role: "status" });
  const prefix = h("input", {
    type: "search",
    id: "search",
    placeholder: "Filter by prefix",
    "aria-label": "Filter by prefix",
    spellcheck: "false",
  });
  const apply = () => (location.hash = linkTo("activity", { prefix: fromText(prefix.value.trim()) || null }));
  const filter = form({ role: "search" }, apply, prefix);
  const pause = h("button", { type: "button", click: () => setPaused(pause.textContent === "Pause") });
  let pauseChanges = null;

  function setPaused(isPaused) {
    pause.textContent = isPaused ? "Resume" : "Pause";
    pauseChanges(isPaused);
  }

  const cards = [
    card(["Recent changes", status], [filter, pause], changes),
    pendingCard(signal),
    revisionCard("locks", "Locks", readLocksView, signal),
    leasesCard(signal),
  ];
  replace(container, h("div", { class: "stack" }, h("h1", {}, "Activity"), cards));
  return (params) => {
    document.title = "Activity – raftfs";
    prefix.value = toText(params.prefix ?? "");
    pauseChanges = showChanges(changes, status, params.prefix ?? "", nextSignal());
    setPaused(false);
  };
}
