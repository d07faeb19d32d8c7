// SPDX-License-Identifier: Apache-2.0
// A copy of the rules in ctl/rollout/report.c and verdict.c. tests/sync/host_states.json tests both. Pure.

// Any user with the permission can write a report, so every field is checked.
export function parseReport(text) {
  const whole = (number) => (Number.isSafeInteger(number) ? BigInt(number) : 0n);
  const words = (value) => (typeof value === "string" ? value : "");
  let fields = {};
  try {
    fields = JSON.parse(text) ?? {};
  } catch {
    // It counts as a host that has seen nothing.
  }
  const isModified = whole(fields.modified) > 0n;
  return {
    revision: whole(fields.revision),
    seen: whole(isModified ? fields.modified : fields.seen),
    keys: whole(fields.keys),
    rejected: whole(fields.rejected),
    cluster: typeof fields.cluster === "number" ? fields.cluster : 0, // rounded, like the ID that it is compared with
    isModified,
    error: words(fields.error),
    isCandidate: whole(fields.candidate) !== 0n,
    health: ["ok", "failing"].includes(fields.health) ? fields.health : null,
    healthError: words(fields.health_error),
  };
}

// `tree` is {read, changed, keys, cluster}: the revision of the read, the highest mod revision, the number of keys and the cluster's ID.
export function stateOf(report, isAlive, tree) {
  const isFromBackup = report.cluster !== 0 && report.cluster !== tree.cluster;
  const isSameTree = report.seen >= tree.changed && report.keys === tree.keys;
  const hasSeen = !isFromBackup && !report.isCandidate && (report.seen >= tree.read || isSameTree);
  const isErrorLater = report.rejected > tree.read && report.revision >= tree.changed && report.revision < report.rejected;
  if (hasSeen && !report.isModified && report.error && !isErrorLater) return "rejected";
  if (!isAlive) return "missing";
  if (report.isCandidate) return report.isModified ? "modified" : report.error ? "rejected" : "candidate";
  if (!hasSeen) return "pending";
  return report.isModified ? "modified" : "applied";
}

// Returns the rollout in waves that the values of its plan and progress keys describe (doc/formats/rollouts.md), or null if it is over.
export function rolloutOf(planText, progressText, tree) {
  try {
    const [plan, progress] = [JSON.parse(planText), JSON.parse(progressText)];
    if (BigInt(plan.changed) !== tree.changed || BigInt(plan.keys) !== tree.keys) return null;
    const [wave, waves, admitted, hosts, soakEnd] = ["wave", "waves", "admitted", "hosts", "soak_end"].map((name) => Number(progress[name]));
    return { by: String(plan.by), what: String(plan.what), wave, waves, admitted, hosts, soakEnd };
  } catch {
    return null;
  }
}
