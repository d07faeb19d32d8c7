// SPDX-License-Identifier: Apache-2.0
// The Services view: one row for each published directory, the worst first.
import { Catalog } from "./catalog.js";
import { h, update } from "./dom.js";
import { formatCount, formatNumber, formatRelative } from "./format.js";
import { entryAt, isInWaves } from "./ledger.js";
import { clusterTime } from "./monitor.js";
import { HEALTH, withReport } from "./problems.js";
import {
  COMMIT_DIGITS,
  OUTCOMES,
  deadlineView,
  entryLink,
  healthBadge,
  healthOf,
  hostSummary,
  isEdited,
  outcomeBadge,
  wavesView,
} from "./rollouts.js";
import { helpLink, serviceLink } from "./route.js";
import { badge, empty, failure, loading, muted, name, none, note, safeText, table } from "./widgets.js";

const TONES = ["notice", "warning", "critical"];

const weightOf = (tone) => TONES.indexOf(tone);
const rolloutTone = ({ source }) => source && OUTCOMES[source.entries.at(-1).outcome][0];
const worstFirst = (a, b) =>
  weightOf(healthOf(b.verdict)) - weightOf(healthOf(a.verdict)) || weightOf(rolloutTone(b)) - weightOf(rolloutTone(a));

export function versionView({ directory, verdict, origin, edits }) {
  const live = origin && entryAt(origin, origin.live);
  if (!live) return verdict?.revision ? `Revision ${verdict.revision}` : none();
  const details = [
    live.message && `revision ${live.revision}`,
    live.commit && safeText(live.commit.slice(0, COMMIT_DIGITS)),
    live.time && formatRelative(Math.min(live.time, clusterTime()), clusterTime()),
    origin.directory !== directory && ["part of ", name(origin.directory)],
    isEdited(edits) && edits.changed > live.revision && `changed in revision ${edits.changed}`,
    (edits?.error || edits?.uncompared > 0) && "not checked for all edits",
  ];
  const line = details.filter(Boolean).map((detail, i) => [i > 0 && " · ", detail]);
  const edited = isEdited(edits) && [h("a", { href: serviceLink(directory) }, badge("warning", "edited")), " "];
  return [h("div", { class: "clamp" }, edited, entryLink(origin, live)), h("small", {}, line)];
}

export function rolloutView({ ledger, source }) {
  const newest = source?.entries.at(-1);
  const rollout = newest && isInWaves(source, newest) ? newest : null;
  if (ledger?.waves) return wavesView(ledger.waves, rollout, rollout && entryLink(source, rollout));
  if (!newest) return none();
  return [
    deadlineView(newest) ?? h("div", {}, outcomeBadge(newest), newest !== entryAt(source, source.live) && [" ", entryLink(source, newest)]),
    newest.error && h("small", { class: "reason" }, safeText(newest.error)),
  ];
}

function row(service, _, all) {
  const { directory, verdict } = service;
  const isParent = () => all.some((other) => other.verdict && other.directory.startsWith(directory));
  return [
    h("a", { href: serviceLink(directory) }, h("strong", {}, name(directory))),
    verdict ? healthBadge(verdict) : none(),
    verdict ? hostSummary(verdict) : muted(isParent() ? "hosts in subdirectories" : "no hosts reported"),
    versionView(service),
    rolloutView(service),
  ];
}

function summary(verdicts) {
  const hosts = verdicts.reduce((sum, verdict) => sum + (verdict.host_count ?? 0), 0);
  const total = ([tone, label]) => {
    const count = verdicts.filter((verdict) => healthOf(verdict) === tone).length;
    return count > 0 && badge(tone, `${formatNumber(count)} ${label.toLowerCase()}`);
  };
  return h("div", { class: "counts" }, Object.entries(HEALTH).reverse().map(total), hosts > 0 && muted(formatCount(hosts, "host")));
}

function listView(catalog, report) {
  const services = catalog.services().sort(worstFirst);
  const columns = ["Directory", "Health", "Hosts", "Version", "Last rollout"];
  const keys = services.map((service) => service.directory);
  const guide = h("a", { href: helpLink("distributing") }, "Your first rollout");
  const nothing = empty("No services", "Each directory that you publish, or that a host syncs, appears here. See ", guide, ".");
  const isPartial = catalog.isPartial || report.omitted_directories || report.problems?.some(({ code }) => code === "hosts_unknown");
  return [
    h("div", { class: "heading" }, h("h1", {}, "Services"), summary(report.directories ?? [])),
    h(
      "section",
      { id: "services", class: "card" },
      services.length ? table(columns, services.map(row), keys) : catalog.isLoaded && nothing,
      catalog.error ? failure(catalog.error) : !catalog.isLoaded && loading(),
      isPartial && note("This list is incomplete. Run raftctl rollout PATH for any other directory."),
    ),
  ];
}

export function servicesView(container, signal) {
  const view = (report) => listView(catalog, report);
  const catalog = new Catalog(null, () => update(container, withReport(view)), signal);
  return () => (document.title = "Services – raftfs");
}
