// SPDX-License-Identifier: Apache-2.0
// A copy of the rules in ctl/rollout/report.c. tests/sync/host_states.json tests both. Pure.

// Any user with the permission can write these keys, so every field is checked.
const whole = (number) => (Number.isSafeInteger(number) ? BigInt(number) : 0n);
const words = (value) => (typeof value === "string" ? value : "");

function fieldsOf(text) {
  try {
    return JSON.parse(text) ?? {};
  } catch {
    return {};
  }
}

// A malformed report counts as that of a host that has seen nothing.
export function parseReport(text) {
  const fields = fieldsOf(text);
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
    prepared: whole(fields.prepared),
    answer: ["unchanged", "ready", "rejected"].includes(fields.answer) ? fields.answer : null,
    answerError: words(fields.answer_error),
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

// Returns the rollout that the values of its plan and progress keys describe (doc/formats/rollouts.md), or null if it is over.
export function rolloutOf(planText, progressText, tree) {
  const [plan, progress] = [fieldsOf(planText), fieldsOf(progressText)];
  if (!whole(plan.chunks) || whole(plan.changed) !== tree.changed || whole(plan.keys) !== tree.keys) return null;
  const count = (name) => Number(whole(progress[name]));
  const [wave, waves, admitted, hosts, soakEnd] = ["wave", "waves", "admitted", "hosts", "soak_end"].map(count);
  return { by: words(plan.by), what: words(plan.what), isCheckOnly: whole(plan.check_only) > 0n, wave, waves, admitted, hosts, soakEnd };
}
