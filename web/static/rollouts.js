// SPDX-License-Identifier: Apache-2.0
// The reports of raftctl sync (ctl/rollout/report.h), and the publications that await confirmation.
import { toText } from "./bytes.js";
import { h } from "./dom.js";
import { formatCount, formatRelative } from "./format.js";
import { prefixRange } from "./ranges.js";
import { ATTRIBUTES, ROLLOUTS } from "./records.js";
import { directoryLink } from "./route.js";
import { readNewestRevision, readPage, readableRanges } from "./store.js";
import { badge, empty, muted, name, none, note, safeText, table, time } from "./widgets.js";

const KEYS_MAX = 4000;
const HOSTS_SHOWN = 20; // per directory, the worst first
const TONES = { rejected: "critical", modified: "warning", missing: "warning", pending: "notice", applied: "ok" };
const STATES = Object.keys(TONES);

// Any user with the permission can write a report, so every field is checked.
function parseReport(value) {
  const whole = (number) => (Number.isSafeInteger(number) ? BigInt(number) : 0n);
  try {
    const { revision, seen, modified, error } = JSON.parse(toText(value));
    return { revision: whole(revision), seen: whole(seen), modified: whole(modified), error: typeof error === "string" ? error : null };
  } catch {
    return { revision: 0n, seen: 0n, modified: 0n, error: "the report is malformed" };
  }
}

function hostsByDirectory(records) {
  const keys = new Set(records.map((record) => record.key));
  const directories = new Map();
  for (const record of records) {
    const [, directory, host] = record.key.slice(ROLLOUTS.length).match(/^([^]*?\/)\/([^/]+)$/) ?? [];
    if (!host) continue;
    if (!directories.has(directory)) directories.set(directory, []);
    directories.get(directory).push({ ...parseReport(record.value), host, time: record.time, isAlive: keys.has(`${record.key}/alive`) });
  }
  return directories;
}

function stateOf(host, newest) {
  if (host.modified > 0n) return host.isAlive ? "modified" : "missing";
  if (host.error !== null && host.seen >= newest) return "rejected";
  if (!host.isAlive) return "missing";
  return host.seen >= newest ? "applied" : "pending";
}

async function directoryView(directory, hosts, signal) {
  const files = readableRanges(directory);
  const isReadable = files[0]?.from === directory && files[0].end === prefixRange(directory).end;
  const changed = isReadable ? await readNewestRevision([...files, prefixRange(ATTRIBUTES + directory)], signal) : 0n;
  // A deletion leaves no key with its revision, but the first host that applies it reports one.
  const newest = hosts.reduce((most, host) => (host.isAlive && host.revision > most ? host.revision : most), changed);
  const states = hosts
    .map((host) => ({ ...host, state: stateOf(host, newest) }))
    .sort((a, b) => STATES.indexOf(a.state) - STATES.indexOf(b.state));
  const total = (state) => states.filter((host) => host.state === state).length;
  const totals = STATES.filter(total).map((state) => badge(TONES[state], `${total(state)} ${state}`));
  const row = (host) => [
    name(host.host),
    badge(TONES[host.state], host.state),
    String(host.revision),
    time(host.time),
    host.error ? safeText(host.error) : none(),
  ];
  return [
    h("h3", {}, h("a", { href: directoryLink(directory) }, name(directory)), muted(`revision ${newest}`), totals),
    table(["Host", "State", ">Revision", "Reported", "Error"], states.slice(0, HOSTS_SHOWN).map(row)),
    hosts.length > HOSTS_SHOWN && note(`raftctl rollout also lists the ${formatCount(hosts.length - HOSTS_SHOWN, "other host")}.`),
  ];
}

export async function readRolloutsView(signal) {
  const { records, next } = await readPage(readableRanges(ROLLOUTS), KEYS_MAX, signal);
  const views = [];
  for (const [directory, hosts] of hostsByDirectory(records)) views.push(await directoryView(directory, hosts, signal));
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
