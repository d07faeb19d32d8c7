// SPDX-License-Identifier: Apache-2.0
// The Activity view: recent changes, rollouts, unconfirmed publications, locks and leases.
import { fromText, toText } from "./bytes.js";
import { showChanges } from "./changes.js";
import { h, replace, update } from "./dom.js";
import { leasesReader, readLocksView } from "./holders.js";
import { monitor, onReport } from "./monitor.js";
import { pendingView, readRolloutsView } from "./rollouts.js";
import { linkTo } from "./route.js";
import { readRevision } from "./store.js";
import { repeat, successiveSignals } from "./tasks.js";
import { card, failure, form, loading } from "./widgets.js";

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
  const filter = form({ role: "search" }, () => (location.hash = linkTo("activity", { prefix: fromText(prefix.value) || null })), prefix);
  const pause = h("button", { type: "button", click: () => setPaused(pause.textContent === "Pause") });
  let pauseChanges = null;

  function setPaused(isPaused) {
    pause.textContent = isPaused ? "Resume" : "Pause";
    pauseChanges(isPaused);
  }

  const cards = [
    card(["Recent changes", status], [filter, pause], changes),
    revisionCard("rollouts", "Rollouts", readRolloutsView, signal),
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
