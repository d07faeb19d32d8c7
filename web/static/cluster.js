// SPDX-License-Identifier: Apache-2.0
// The Cluster view: the report of raftctl status (proto/report.proto), and the plots.
import { h, update } from "./dom.js";
import { formatCount, formatDuration, formatNumber, formatRelative, formatSize } from "./format.js";
import { monitor, onReport } from "./monitor.js";
import { plot } from "./plot.js";
import { hostProblems, problemView, withReport } from "./problems.js";
import { linkTo } from "./route.js";
import { badge, card, muted, none, note, safeText, table } from "./widgets.js";

const HOST_PROBLEMS_MAX = 10;

const nameOf = (report, id) => safeText(report.members?.find((member) => member.id === id)?.name ?? id);
const tile = (label, value, ...detail) =>
  h("div", { class: "tile" }, h("dt", {}, label), h("dd", {}, h("strong", {}, value), h("small", {}, detail)));

function tiles(report) {
  const relative = (seconds) => (seconds ? formatRelative(1000 * seconds, 1000 * report.time) : muted("none"));
  const { last_backup_time: backup, certificate_expiry_time: expiry } = report;
  const tolerance = report.has_quorum ? `survives ${formatCount(report.failures_tolerated ?? 0, "failure")}` : "no quorum";
  const pending = report.pending && h("a", { href: linkTo("activity") }, `${report.pending.length} unconfirmed`);
  return h(
    "dl",
    { class: "tiles" },
    tile("Voters up", `${report.voters_up ?? 0} of ${report.voters ?? 0}`, tolerance),
    tile("Leader", report.leader ? nameOf(report, report.leader) : muted("none"), `term ${report.term ?? 0}`),
    tile("Revision", report.revision ?? "0", pending ?? "no unconfirmed publication"),
    tile("Last backup", relative(backup), backup ? "newest of all members" : "no member reports one"),
    tile("Certificate expiry", relative(expiry), expiry ? "earliest of all members" : "no member reports a certificate"),
  );
}

function memberRow(member, report) {
  const { summary, client_urls: urls = [], alarms = [] } = member;
  const known = (value, format) => (value === undefined ? none() : format(value));
  const flags = [summary?.is_disk_stalled && "disk stalled", summary?.is_recovering && "recovering", member.is_indirect && "indirect"];
  return [
    [h("strong", {}, safeText(member.name ?? member.id)), h("small", { class: "name" }, safeText(urls[0] ?? member.peer_urls?.[0]))],
    member.role === "leader" ? badge("notice", "leader") : safeText(member.role),
    [
      badge(member.severity ?? (member.state === "up" ? "ok" : "plain"), safeText(member.state)),
      alarms.map((alarm) => badge("critical", safeText(alarm))),
      flags.map((flag) => flag && badge("warning", flag)),
    ],
    known(summary?.version, safeText),
    member.state === "up" ? formatNumber(BigInt(member.lag ?? 0)) : none(),
    known(summary?.store_bytes, formatSize),
    known(summary?.available_bytes, formatSize),
    known(summary?.start_time, (start) => formatDuration(Math.max(0, report.time - start))),
    h("span", { class: "name muted" }, safeText(member.id)),
  ];
}

function plots(report) {
  const { samples } = monitor;
  const figures = [
    plot("Key requests", samples, "rate", (rate) => `${formatNumber(rate)}/s`),
    plot("Mean latency", samples, "latency", (milliseconds) => `${formatNumber(milliseconds)} ms`),
    plot("Store size", samples, "size", formatSize),
  ];
  return card(["Load of member ", nameOf(report, report.reporter)], null, h("div", { class: "plots" }, figures));
}

function reportView(report) {
  const columns = ["Member", "Role", "State", "Version", ">Lag", ">Size", ">Available", ">Uptime", "ID"];
  const members = report.members ?? [];
  const ofHosts = hostProblems(report);
  const shown = ofHosts.slice(0, HOST_PROBLEMS_MAX);
  const notices = [...(report.problems ?? []), ...shown].filter((problem) => problem.severity === "notice");
  const services = h("a", { href: linkTo("services") }, "Services");
  const identity = muted(
    "ID ",
    h("span", { class: "name" }, safeText(report.cluster_id)),
    ` · cluster version ${report.cluster_version ?? 0}`,
  );
  return [
    h("div", { class: "heading" }, h("h1", {}, "Cluster"), identity),
    shown.filter((problem) => problem.severity !== "notice").map(problemView),
    tiles(report),
    card(
      "Members",
      null,
      h(
        "div",
        { id: "members" },
        table(
          columns,
          members.map((member) => memberRow(member, report)),
          members.map((member) => member.id),
        ),
      ),
    ),
    plots(report),
    notices.map(problemView),
    ofHosts.length > shown.length && note(`Hosts have ${formatCount(ofHosts.length - shown.length, "more problem")}. See `, services, "."),
  ];
}

export function clusterView(container, signal) {
  onReport(() => update(container, withReport(reportView)), signal);
  return () => (document.title = "Cluster – raftfs");
}
