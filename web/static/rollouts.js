// SPDX-License-Identifier: Apache-2.0
// The reports of raftctl sync (ctl/rollout/report.h), and the publications that await confirmation.
import { toText } from "./bytes.js";
import { h } from "./dom.js";
import { formatCount, formatRelative } from "./format.js";
import { parseReport, rolloutOf, stateOf } from "./host_state.js";
import { keyRange, prefixRange } from "./ranges.js";
import { ROLLOUTS, attributeRangesBelow, attributesKeyOf } from "./records.js";
import { directoryLink } from "./route.js";
import { readKey, readPage, readVersion, readableRanges } from "./store.js";
import { badge, empty, muted, name, none, note, safeText, table, time } from "./widgets.js";

const KEYS_MAX = 4000;
const HOSTS_SHOWN = 20; // per directory, the worst first
const TONES = {
  rejected: "critical",
  modified: "warning",
  missing: "warning",
  candidate: "notice",
  pending: "notice",
  unknown: "notice",
  applied: "ok",
};
const STATES = Object.keys(TONES);

// `next` is the first key after the records, or null.
function hostsByDirectory(records, next) {
  const keys = new Set(records.map((record) => record.key)).add(next);
  const directories = new Map();
  for (const record of records) {
    const [, directory, host] = record.key.slice(ROLLOUTS.length - 1).match(/^([^]*?\/)\/([^/]+)$/) ?? [];
    if (!host) continue;
    if (!directories.has(directory)) directories.set(directory, []);
    const isAlive = keys.has(`${record.key}/alive`);
    directories.get(directory).push({ ...parseReport(toText(record.value)), host, time: record.time, isAlive });
  }
  return directories;
}

// Without permission to read the files, the page cannot tell which hosts are up to date.
async function readTree(directory, signal) {
  const files = readableRanges(directory);
  if (files[0]?.from !== directory || files[0].end !== prefixRange(directory).end) return null;
  const own = attributesKeyOf(directory);
  return readVersion([...files, ...attributeRangesBelow(directory), keyRange(own), keyRange(`${own}\x01`)], signal);
}

async function readRollout(directory, tree, signal) {
  const read = async (part) => (await readKey(`\0stage:${directory}\0${String(part).padStart(24, "0")}`, signal)).record;
  const plan = await read(1);
  const rollout = plan && rolloutOf(toText(plan.value), toText((await read(3))?.value ?? ""), tree);
  return rollout && { ...rollout, id: plan.revision };
}

function rolloutView({ by, what, isCheckOnly, wave, waves, admitted, hosts, soakEnd }) {
  const left = Math.ceil(soakEnd - Date.now() / 1000);
  const soak = left > 0 ? `, soaking, ${formatCount(left, "second")} left` : "";
  const progress = wave
    ? [badge("notice", `wave ${wave} of ${waves}`), ` ${admitted} of ${hosts} hosts${soak}: `]
    : [badge("notice", "checking the candidate"), " "];
  return h("p", { class: "waves" }, progress, safeText(by), isCheckOnly ? " is only checking " : " is rolling out ", safeText(what));
}

// The answer to a check of the candidate says nothing about the host's files, and counts only while that rollout lasts.
function errorsOf(host, rollout) {
  const rejectsCandidate = host.prepared === rollout?.id && host.answer === "rejected";
  const errors = [
    host.error,
    host.isAlive && host.health === "failing" && host.healthError,
    rejectsCandidate && `would reject the candidate: ${host.answerError}`,
  ].filter(Boolean);
  return errors.length ? errors.map((error) => h("div", {}, safeText(error))) : none();
}

async function directoryView(directory, hosts, signal) {
  const tree = await readTree(directory, signal);
  const rollout = tree && (await readRollout(directory, tree, signal));
  const isFailing = (host) => host.isAlive && host.health === "failing";
  const states = hosts
    .map((host) => ({ ...host, state: tree ? stateOf(host, host.isAlive, tree) : host.isAlive ? "unknown" : "missing" }))
    .sort((a, b) => isFailing(b) - isFailing(a) || STATES.indexOf(a.state) - STATES.indexOf(b.state));
  const total = (state) => states.filter((host) => host.state === state).length;
  const totals = STATES.filter(total).map((state) => badge(TONES[state], `${total(state)} ${state}`));
  const row = (host) => [
    name(host.host),
    badge(TONES[host.state], host.state),
    host.isAlive && host.health ? badge(isFailing(host) ? "critical" : "ok", host.health) : none(),
    String(host.revision),
    time(host.time),
    errorsOf(host, rollout),
  ];
  return [
    h("h3", {}, h("a", { href: directoryLink(directory) }, name(directory)), tree && muted(`revision ${tree.changed}`), totals),
    rollout && rolloutView(rollout),
    table(["Host", "State", "Health", ">Revision", "Reported", "Error"], states.slice(0, HOSTS_SHOWN).map(row)),
    hosts.length > HOSTS_SHOWN && note(`raftctl rollout also lists the ${formatCount(hosts.length - HOSTS_SHOWN, "other host")}.`),
  ];
}

export async function readRolloutsView(signal) {
  const { records, next } = await readPage(readableRanges(ROLLOUTS), KEYS_MAX, signal);
  const views = [];
  for (const [directory, hosts] of hostsByDirectory(records, next)) views.push(await directoryView(directory, hosts, signal));
  if (!views.length) return empty("No rollouts", "Each host that runs ", h("code", {}, "raftctl sync"), " reports its revision here.");
  return [views, next && note("There are more reports than the page reads. Use raftctl rollout.")];
}

export function pendingView(report) {
  if (!report.pending)
    return empty("Nothing awaits confirmation", h("code", {}, "raftctl publish --confirm"), " is listed here until it is confirmed.");
  const row = ({ path, revision, rollback_time: deadline }) => [
    h("span", { class: "name" }, safeText(path)),
    revision,
    badge("warning", Number(deadline) > report.time ? formatRelative(1000 * deadline, 1000 * report.time) : "now"),
    time(1000 * deadline),
  ];
  return [
    table(["Directory", ">Revision", "Rolls back", "Deadline"], report.pending.map(row)),
    note("Keep a publication with ", h("code", {}, "raftctl confirm PATH"), "."),
  ];
}
