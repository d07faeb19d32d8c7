// SPDX-License-Identifier: Apache-2.0
// File locks and leases, with their holders.
import { call } from "./api.js";
import { fromText } from "./bytes.js";
import { h } from "./dom.js";
import { formatCount, formatDuration, formatLease } from "./format.js";
import { prefixRange } from "./ranges.js";
import { LEASE_NAMES, LOCKS, ROLLOUTS, STAGING, locksOf } from "./records.js";
import { readKey, readLease, readMany, readPage, readableFamily, viewer } from "./store.js";
import { author, badge, bytesText, empty, keyName, muted, name, none, note, table, time } from "./widgets.js";

const LOCKS_MAX = 500;
const NAMES_MAX = 1000;
const RESERVED_KEYS_MAX = 50_000; // of each family
const LEASES_SHOWN = 20; // each costs up to two requests
const RELISTED_LEASES_MAX = 10_000; // LeaseLeases has no limit, so a longer list is read only once

const processOf = (who) => (who?.pid ? [bytesText(who.command), muted(` PID ${who.pid}`)] : none());

function lockRow(lock) {
  const mode = lock.ranges.some((range) => range.isExclusive) ? "exclusive" : "shared";
  const state = lock.isWaiting ? badge("warning", "waiting") : badge("ok", "held");
  return [keyName(lock.file), state, [mode, muted(` ${lock.call}`)], author(lock.author), processOf(lock.author), time(lock.createTime)];
}

export async function readLocksView(signal) {
  const { records, next } = await readPage(readableFamily(LOCKS), LOCKS_MAX, signal);
  const locks = locksOf(records);
  const scope = viewer.readsAll ? "on the mounts" : "in the directories that you may read";
  if (!locks.length) return empty("No locks", `flock and fcntl locks ${scope} appear here.`);
  const keys = locks.map((lock) => lock.key);
  return [
    table(["File", "State", "Type", "Holder", "Process", "Since"], locks.map(lockRow), keys),
    next && note("There are more. Use raftctl locks."),
  ];
}

// The holder of a lease is the author of its name, or else of its first key.
async function readLeaseRow(id, nameRecord, signal) {
  const lease = await readLease(id, signal, { withKeys: viewer.readsAll });
  if (!lease) return null;
  const holder = nameRecord ?? (lease.keys.length ? (await readKey(lease.keys[0], signal, { keysOnly: true })).record : null);
  const keys = lease.keys.filter((key) => !key.startsWith("\0"));
  const unnamed = lease.keys.some((key) => key.startsWith(LOCKS)) ? muted("lock session") : none();
  return [
    name(formatLease(id)),
    nameRecord ? name(nameRecord.key.slice(LEASE_NAMES.length)) : unnamed,
    [formatDuration(lease.seconds), muted(` of ${formatDuration(lease.grantedSeconds)}`)],
    holder ? author(holder.author) : none(),
    keys.length ? [keyName(keys[0]), keys.length > 1 && muted(` and ${keys.length - 1} more`)] : none(),
  ];
}

async function readLeasesOf(prefix, signal) {
  const { records } = await readMany([prefixRange(prefix)], RESERVED_KEYS_MAX, signal, { keys_only: true, attributes: true });
  return new Set(records.map((record) => record.lease));
}

// Leaves out the leases of hosts, rollouts and records. The lock sessions of mounts come last.
async function listLeases(signal) {
  const { leases = [] } = await call("leases", {}, signal, { needsLeader: true });
  if (!leases.length) return [];
  const [hosts, staged, sessions] = await Promise.all([ROLLOUTS, STAGING, LOCKS].map((prefix) => readLeasesOf(prefix, signal)));
  return leases
    .map((lease) => BigInt(lease.ID))
    .filter((id) => !hosts.has(id) && !staged.has(id))
    .sort((a, b) => sessions.has(a) - sessions.has(b) || (a < b ? -1 : 1));
}

// Returns the function that reads the leases. A viewer that may not read all keys sees only the leases that it has named.
export function leasesReader(signal) {
  let listed = [];
  return async () => {
    const { records } = await readPage([prefixRange(LEASE_NAMES)], NAMES_MAX, signal);
    const visible = records.filter((record) => record.lease && (viewer.readsAll || record.author?.name === fromText(viewer.user)));
    const names = new Map(visible.map((record) => [record.lease, record]));
    if (viewer.readsAll && listed.length <= RELISTED_LEASES_MAX) listed = await listLeases(signal);
    const ids = [...new Set([...names.keys(), ...listed])];
    const rows = new Map();
    for (const id of ids.slice(0, LEASES_SHOWN)) {
      const row = await readLeaseRow(id, names.get(id), signal);
      if (row) rows.set(id, row);
    }
    const scope = viewer.readsAll
      ? "Leases appear here with their keys."
      : ["Your roles show only the leases that you create in ", h("code", {}, ".leases"), "."];
    if (!rows.size) return empty("No leases", scope);
    const others =
      ids.length > LEASES_SHOWN && note(`raftctl leases also lists the ${formatCount(ids.length - LEASES_SHOWN, "other lease")}.`);
    return [table(["ID", "Name", "Time left", "Holder", "Keys"], [...rows.values()], [...rows.keys()]), others];
  };
}
