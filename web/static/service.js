// SPDX-License-Identifier: Apache-2.0
// One service: its problems, its hosts, its edits and its publications.
import { printable } from "./bytes.js";
import { Catalog } from "./catalog.js";
import { h, rebuild, replace, update } from "./dom.js";
import { editsView } from "./edits_view.js";
import { formatCount } from "./format.js";
import { monitor } from "./monitor.js";
import { problemView, withReport } from "./problems.js";
import { entryLink, fateBadges, healthBadge, hostCounts, outcomeBadge, publisherOf, servicesCrumb } from "./rollouts.js";
import { directoryLink, linkTo, parseDirectory } from "./route.js";
import { rolloutView, versionView } from "./services.js";
import { shellPath } from "./shell.js";
import { readsDirectory } from "./store.js";
import { successiveSignals } from "./tasks.js";
import { badge, card, empty, facts, failure, loading, muted, name, none, note, safeText, table, time } from "./widgets.js";

// The answer to a check of the candidate says nothing about the host's files, and counts only while that rollout lasts.
function hostRow(host, ledger) {
  const rejectsCandidate = ledger?.waves && host.rejected_plan === String(ledger.plan);
  const errors = [host.error, host.health_error, rejectsCandidate && `would reject the candidate: ${host.plan_error}`].filter(Boolean);
  return [
    h("bdi", { class: "name" }, safeText(host.name)),
    badge(host.severity, safeText(host.state)),
    host.health ? safeText(host.health) : none(),
    host.revision ?? none(),
    time(1000 * host.time),
    errors.length ? errors.map((error) => h("div", {}, safeText(error))) : none(),
  ];
}

function hostsCard({ directory, verdict, ledger }) {
  const command = h("code", {}, `raftctl rollout ${shellPath(directory)}`);
  if (!verdict)
    return card("Hosts", null, empty("No hosts reported", "A host appears under the directory that it syncs. See also ", command, "."));
  const rows = (verdict.hosts ?? []).map((host) => hostRow(host, ledger));
  const keys = verdict.hosts?.map((host) => host.name);
  return card(
    "Hosts",
    hostCounts(verdict),
    rows.length > 0 && table(["Host", "State", "Health check", ">Revision", "Reported", "Error"], rows, keys),
    verdict.host_count > rows.length && note(command, ` lists all ${formatCount(verdict.host_count, "host")}.`),
  );
}

function publicationsCard(ledger, directory) {
  const row = (entry) => [
    [entryLink(ledger, entry), entry.message && entry.action !== "publish" && muted(` (${entry.action})`)],
    [outcomeBadge(entry), fateBadges(ledger, entry)],
    entry.revision ? String(entry.revision) : none(),
    publisherOf(entry),
    time(entry.time),
  ];
  const title = ledger.directory === directory ? "Publications" : ["Publications of ", name(ledger.directory)];
  const entries = ledger.entries.toReversed();
  const keys = entries.map((entry) => entry.id);
  const list = table(["Publication", "Outcome", ">Revision", "By", "Started"], entries.map(row), keys);
  return h("div", { "data-key": ledger.directory }, card(title, null, list));
}

function publicationsView(catalog, { directory, ledger, source }) {
  const instead = (content) => card("Publications", null, content);
  if (!readsDirectory(directory)) return instead(empty("No permission", "The records need read permission on the whole directory."));
  if (catalog.error || !catalog.isLoaded) return instead(catalog.error ? failure(catalog.error) : loading());
  if (!source) return instead(empty("No records", "Edits, and publications by releases before 0.7.0, are under Recent changes."));
  return [...new Set([source, ledger])].filter((each) => each?.entries.length).map((each) => publicationsCard(each, directory));
}

function detailView(catalog, service) {
  const { directory, verdict } = service;
  const files = h("a", { class: "button", href: directoryLink(directory) }, "Files");
  const changes = h("a", { class: "button", href: linkTo("activity", { prefix: directory }) }, "Recent changes");
  const state = [verdict && ["Health", healthBadge(verdict)], ["Version", versionView(service)], ["Last rollout", rolloutView(service)]];
  return [
    h(
      "div",
      { class: "heading" },
      h("h1", { class: "crumbs" }, servicesCrumb(), name(directory)),
      h("div", { class: "tools" }, files, changes),
    ),
    verdict?.problems?.map(problemView),
    h("section", { class: "card" }, facts(state)),
    h("div", { id: "hosts" }, hostsCard(service)),
  ];
}

export function serviceView(container, viewSignal) {
  const nextSignal = successiveSignals(viewSignal);
  return (params) => {
    const directory = parseDirectory(params.dir);
    const signal = nextSignal();
    const nextEditsSignal = successiveSignals(signal);
    const [details, edits, publications] = ["details", "edits", "publications"].map((id) => h("div", { id, class: "stack" }));
    let shownEdits;
    const render = () => {
      const service = catalog.service(directory);
      const show = (element, view) => update(element, withReport(view.bind(null, catalog, service)));
      show(details, detailView);
      if (monitor.report) show(publications, publicationsView);
      if (service.edits !== shownEdits) rebuild(edits, editsView(directory, service.edits, nextEditsSignal()));
      shownEdits = service.edits;
    };
    const catalog = new Catalog(directory, render, signal);
    replace(container, h("div", { class: "stack" }, details, edits, publications));
    document.title = `${printable(directory)} – raftfs`;
  };
}
