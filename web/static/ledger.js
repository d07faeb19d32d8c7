// SPDX-License-Identifier: Apache-2.0
// Decodes the records and the waves of a directory (doc/formats/rollouts.md). Pure.
//
// A ledger is {entries, live, last}, with one entry for each record, the oldest first. Any writer of the directory can write these keys, so
// every field is checked.
import { toText } from "./bytes.js";

const ENTRIES_MAX = 32;
const LINE_BYTES_MAX = 16384;
const ACTIONS = ["publish", "undo", "revert"];
const OUTCOMES = ["published", "running", "applied", "failed", "stopped", "aborted", "rolled-back", "superseded", "abandoned"];

const whole = (number) => (Number.isSafeInteger(number) && number > 0 ? number : 0);
const words = (value) => (typeof value === "string" ? value : "");
const oneOf = (names, value) => (names.includes(value) ? value : names[0]);
const userOf = ({ author }) => (author?.kind === "user" ? toText(author.name) : "");
const revisionOf = (value, stored) => (value === -1 ? stored.revision : whole(value) <= stored.revision ? BigInt(whole(value)) : 0n);

function fieldsOf(bytes) {
  try {
    return JSON.parse(toText(bytes.slice(0, LINE_BYTES_MAX))) ?? {};
  } catch {
    return {};
  }
}

function entryOf(line, stored) {
  const fields = fieldsOf(line);
  const each = (names, decode) => Object.fromEntries(names.map((name) => [name, decode(fields[name], stored)]));
  return {
    ...each(["id", "revision", "before", "undone"], revisionOf),
    ...each(["by", "message", "commit", "host", "error"], words),
    user: whole(fields.new) ? userOf(stored) : words(fields.user),
    action: oneOf(ACTIONS, fields.action),
    outcome: oneOf(OUTCOMES, fields.outcome),
    time: 1000 * whole(fields.time),
    confirm: whole(fields.confirm),
    acceptsEdits: fields.accepts === 1,
    lease: BigInt(line.match(/"lease": *(-?\d{1,19})/)?.[1] ?? 0), // JSON.parse would round it
  };
}

// `stored` is the key of the records, if it exists.
export function ledgerOf(stored = { value: "", revision: 0n }) {
  if (stored.lease === 0n) return { entries: [], live: 0n, last: stored.revision }; // a mirror has copied another cluster's records
  const [head, ...lines] = stored.value.split("\n", ENTRIES_MAX + 1);
  const { live, last } = fieldsOf(head);
  const entries = lines.map((line) => entryOf(line, stored)).filter((entry) => entry.id);
  return { entries: entries.sort((a, b) => Number(a.id - b.id)), live: revisionOf(live, stored), last: revisionOf(last, stored) };
}

export const entryAt = (ledger, revision) => ledger.entries.find((entry) => revision && entry.revision === revision);

// Returns the entry for a change that has no record, from a key that it wrote and from its note.
export function unrecordedEntry(written, note) {
  const { revision, time } = written;
  const [message, commit] = [note?.text.trim().split("\n")[0], note?.commit].map((bytes) => toText(bytes ?? ""));
  return { ...entryOf("", written), id: revision, revision, time, user: userOf(written), message, commit, isUnrecorded: true };
}

// Returns the live publication or, if that has only accepted edits, the one that was edited.
function liveChange(ledger) {
  const live = entryAt(ledger, ledger.live);
  return live?.acceptsEdits ? entryAt(ledger, live.before) : live;
}

// Notes that a revision has left the live publication for the publication `live`.
export function returnTo(ledger, live, revision) {
  const [left, restored] = [entryAt(ledger, ledger.live), entryAt(ledger, live)];
  if (liveChange(ledger)?.revision > live) liveChange(ledger).undone = revision;
  if (left) left.undone = revision;
  if (restored) restored.undone = 0n;
  Object.assign(ledger, { live, last: revision });
  if (liveChange(ledger)) liveChange(ledger).undone = 0n;
}

// Adds a change that has only the note in the directory's stamp, as one by a release before 0.7.0 does.
export function adoptNote(ledger, stamp, note) {
  const undone = note.rollbackOf ?? note.revertOf;
  if (stamp.revision <= ledger.last) return;
  if (!undone) {
    ledger.entries = [...ledger.entries, unrecordedEntry(stamp, note)].sort((a, b) => Number(a.id - b.id));
    ledger.live = ledger.last = stamp.revision;
  } else if (undone <= ledger.live) {
    returnTo(ledger, entryAt(ledger, undone)?.before ?? 0n, stamp.revision);
  }
}

// Returns the version of the tree that a plan was made for, or null if the files of an editor end that plan, as before release 0.8.0.
export function plannedVersionOf(planValue) {
  const { tree, changed, keys } = fieldsOf(planValue);
  return tree ? { changed: BigInt(whole(changed)), keys: BigInt(whole(keys)) } : null;
}

// Returns the waves that the values of the plan and progress keys describe, or null if a change of the tree has ended them.
export function wavesOf(planValue, progressValue, tree) {
  const [plan, progress] = [fieldsOf(planValue), fieldsOf(progressValue)];
  if (!whole(plan.chunks) || BigInt(whole(plan.changed)) !== tree.changed || BigInt(whole(plan.keys)) !== tree.keys) return null;
  if (plan.cluster !== tree.cluster) return null; // both are rounded alike
  const [wave, count, admitted, hosts, soakEnd] = ["wave", "waves", "admitted", "hosts", "soak_end"].map((name) => whole(progress[name]));
  return { by: words(plan.by), what: words(plan.what), isCheckOnly: whole(plan.check_only) > 0, wave, count, admitted, hosts, soakEnd };
}

// Returns whether the entry is a rollout that has no revision yet, and has not ended. Waves outlast a publisher that has died.
export function isInWaves(ledger, entry) {
  const isHeld = entry.outcome === "abandoned" && ledger.waves?.isCheckOnly === false && entry === ledger.entries.at(-1);
  return !entry.revision && (entry.outcome === "running" || isHeld);
}
