// SPDX-License-Identifier: Apache-2.0
// The cluster's health and problems, at the top of every view.
import { h } from "./dom.js";
import { formatTime } from "./format.js";
import { monitor } from "./monitor.js";
import { helpLink } from "./route.js";
import { failure, loading, safeText } from "./widgets.js";

export const HEALTH = { ok: "Healthy", warning: "Degraded", critical: "Critical" };

// Returns [tone, label].
export function health() {
  if (monitor.error) return ["critical", "No report"];
  const tone = monitor.report?.overall_health ?? monitor.report?.health; // members before 0.7.0 report no hosts
  return tone ? [tone, HEALTH[tone] ?? "Unknown"] : ["plain", "Connecting"];
}

// Returns the content of a view that shows the report. It is gray while the report is outdated.
export function withReport(view) {
  const { report, error } = monitor;
  if (report) return h("div", { class: error ? "stack outdated" : "stack" }, view(report));
  return error ? failure(error) : loading();
}

export function problemView({ code, severity, message = "", remedy }) {
  const text = h("div", {}, h("strong", {}, safeText(message)), h("p", {}, safeText(remedy)));
  const help = code && h("a", { href: helpLink("status", code) }, "What to do");
  return h("div", { class: `problem ${severity}` }, h("span", { class: "severity" }, severity), text, help);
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
