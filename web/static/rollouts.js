// SPDX-License-Identifier: Apache-2.0
// The parts that the views of services and publications share.
import { h } from "./dom.js";
import { formatCount, formatCountdown, formatNumber } from "./format.js";
import { clusterTime, monitor } from "./monitor.js";
import { HEALTH } from "./problems.js";
import { linkTo, publicationLink } from "./route.js";
import { badge, muted, safeText } from "./widgets.js";

export const COMMIT_DIGITS = 12;
// For each outcome of a record: the tone, the label and the meaning. None is green, because the hosts may have failed since.
export const OUTCOMES = {
  published: ["plain", "published", "The command did not wait for the hosts."],
  running: ["notice", "running", "The rollout is in progress."],
  applied: ["plain", "applied", "The hosts have applied it."],
  failed: ["critical", "failed", "The rollout has failed, and was not rolled back."],
  stopped: ["critical", "stopped", "The waves have failed, so nothing was published."],
  aborted: ["warning", "aborted", "An operator has ended the rollout."],
  "rolled-back": ["critical", "rolled back", "The previous files were restored."],
  superseded: ["plain", "superseded", "A later change has replaced it before it ended."],
  abandoned: ["warning", "abandoned", "The publisher has died or lost the cluster."],
};
const ACTIONS = { publish: "Revision", undo: "Undo in revision", revert: "Revert in revision" };

export const outcomeBadge = ({ action, outcome }) =>
  badge(OUTCOMES[outcome][0], outcome === "published" && action !== "publish" ? action : OUTCOMES[outcome][1]);
// A verdict's own `health` leaves out hosts_outdated.
export const healthOf = (verdict) => verdict?.problems?.find(({ severity }) => severity !== "notice")?.severity ?? verdict?.health;
export const healthBadge = (verdict) => badge(healthOf(verdict), HEALTH[healthOf(verdict)] ?? "Unknown");
export const isEdited = (edits) => edits?.files?.length > 0;
export const titleOf = (entry) => (entry.revision ? `${ACTIONS[entry.action]} ${entry.revision}` : "Rollout in waves");
export const publisherOf = ({ by, user }) => (by || user ? safeText([by, user].filter(Boolean).join(" as ")) : muted("not recorded"));
export const servicesCrumb = () => h("a", { href: linkTo("services"), class: "top" }, "Services");

export const entryLink = (ledger, entry) =>
  h("a", { href: publicationLink(ledger.directory, entry.id) }, h("bdi", {}, safeText(entry.message || titleOf(entry))));

export const hostCounts = ({ states = [] }) =>
  h(
    "div",
    { class: "counts" },
    states.map(({ state, severity, count }) => badge(severity, `${formatNumber(count)} ${state}`)),
  );

// Shows the counts, and the error of the worst host.
export function hostSummary(verdict) {
  const [worst] = verdict.hosts ?? [];
  const error = worst?.severity !== "ok" && (worst?.health_error ?? worst?.error);
  return [hostCounts(verdict), error && h("small", { class: "reason" }, safeText(`${worst.name}: ${error}`))];
}

// Returns the badges that say what has become of an entry's files.
export function fateBadges(ledger, entry) {
  const isLive = entry.revision > 0n && entry.revision === ledger.live;
  return [isLive && badge("notice", "live"), entry.undone > 0n && entry.outcome !== "rolled-back" && badge("warning", "undone")];
}

// `entry` is the record of the waves, if they have one. No wave follows the soak of an abandoned rollout, so it has no countdown.
export function wavesView({ by, what, isCheckOnly, wave, count, admitted, hosts, soakEnd }, entry, subject) {
  const isAbandoned = entry?.outcome === "abandoned";
  const step = wave ? `wave ${wave} of ${count}` : "checking the candidate";
  const left = Math.ceil(soakEnd - clusterTime() / 1000);
  const soak = !isAbandoned && left > 0 && [", soaking, ", h("span", { class: "countdown" }, formatCountdown(left)), " left"];
  const title = isCheckOnly ? [safeText(by), " is only checking ", safeText(what)] : (subject ?? safeText(what));
  return h(
    "div",
    { class: "waves" },
    h("div", {}, isAbandoned ? badge("warning", wave ? `abandoned in ${step}` : "abandoned") : badge("notice", step), " ", title),
    wave > 0 && h("progress", { value: admitted, max: hosts, "aria-label": "Hosts with the candidate" }),
    wave > 0 && h("small", {}, `${formatNumber(admitted)} of ${formatCount(hosts, "host")}`, soak),
  );
}

// Returns the countdown of a publication that awaits confirmation, or nothing.
export function deadlineView(entry) {
  const pending = monitor.report?.pending?.find(({ revision }) => revision === String(entry.revision));
  const left = pending && formatCountdown(Math.max(0, Math.ceil(pending.rollback_time - clusterTime() / 1000)));
  return pending && h("div", {}, badge("warning", "unconfirmed"), " rolls back in ", h("span", { class: "countdown" }, left));
}
