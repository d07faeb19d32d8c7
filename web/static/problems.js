// SPDX-License-Identifier: Apache-2.0
// The cluster's health and problems, at the top of every view.
import { h } from "./dom.js";
import { formatTime } from "./format.js";
import { monitor } from "./monitor.js";
import { helpLink } from "./route.js";
import { badge, failure, loading, safeText } from "./widgets.js";

export const HEALTH = { ok: "Healthy", warning: "Degraded", critical: "Critical" };
const SEVERITIES = ["ok", "notice", "warning", "critical"];
const MISSING_HOSTS = ["hosts_missing", "hosts_outdated"]; // see problem_is_of_missing_hosts in proto/problems.h

const weightOf = (severity) => SEVERITIES.indexOf(severity);

// Returns the problems of all directories, the worst first.
export const hostProblems = (report) =>
  (report.directories ?? []).flatMap((verdict) => verdict.problems ?? []).sort((a, b) => weightOf(b.severity) - weightOf(a.severity));

// Returns the severity of the running hosts, if they are worse than the cluster.
export function hostsTone(report) {
  const worst = hostProblems(report).find(({ code }) => !MISSING_HOSTS.includes(code))?.severity;
  return weightOf(worst) > Math.max(weightOf(report.health), weightOf("notice")) ? worst : null;
}

// Shows the verdict of the first line of raftctl status (ctl/status/screen.c).
export function healthView() {
  const { report, error } = monitor;
  if (error) return badge("critical", "No report");
  if (!report?.health) return badge("plain", "Connecting");
  const [hosts, cluster] = [hostsTone(report), HEALTH[report.health] ?? "Unknown"];
  if (!hosts) return badge(report.health, cluster);
  return [badge(hosts, `${HEALTH[hosts]} on hosts`), " ", badge(report.health, `Cluster ${cluster.toLowerCase()}`)];
}

// Returns the content of a view that shows the report. It is gray while the report is outdated.
export function withReport(view) {
  const { report, error } = monitor;
  if (report) return h("div", { class: error ? "stack outdated" : "stack" }, view(report));
  return error ? failure(error) : loading();
}

export function problemView({ code, path, severity, message = "", remedy }) {
  const text = h("div", {}, h("strong", {}, safeText(message)), h("p", {}, safeText(remedy)));
  const help = code && h("a", { href: helpLink("status", code) }, "What to do");
  const attributes = { class: `problem ${severity}`, "data-key": `${code} ${path}` };
  return h("div", attributes, h("span", { class: "severity" }, severity), text, help);
}

// Returns the warnings and critical problems. The problems of an outdated report are left out.
export function alerts() {
  const { report, reportTime, error } = monitor;
  if (!error) return (report?.problems ?? []).filter((problem) => problem.severity !== "notice").map(problemView);
  const age = report ? ` The page shows the state of ${formatTime(reportTime)}.` : "";
  const others =
    report?.members?.filter((member) => member.id !== report.reporter).flatMap((member) => member.client_urls?.[0] ?? []) ?? [];
  const advice = others.length && error.kind === "unreachable" ? ` Other members: ${others.slice(0, 4).join(", ")}.` : "";
  const remedy = `The page keeps trying.${age}${advice}`;
  return [problemView({ code: "unreachable", severity: "critical", message: `No cluster report: ${error.message}`, remedy })];
}
