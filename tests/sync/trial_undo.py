# SPDX-License-Identifier: Apache-2.0
"""Judges the way back in the rollout trial (trial.py). Each finding starts with the name of the promise that it breaks.

Disk:     After a failed change, each host has the directory that it had before, byte for byte.
Way back: If a host could not return, publish says so before any host switches.
Revert:   A revert is never undone. It heals the hosts that can take it, and reports the others.
Offline:  A host that has lost the store leaves an unproven version by itself.
Rights:   Signatures and narrow rights weaken no other check, or publish names the check that they weaken.
"""

import re

from trial_draw import CHECK_ONLY, CRASH, LATE, LOSE, MISSING, NUDGE, RIVAL, SECOND_PUBLISHER, SIGNALS, is_below
from trial_fleet import PACKAGE, has_flaw
from trial_oracle import HOST, Excuses

PROMISES = "Disk", "Way back", "Revert", "Offline", "Rights"

OTHER_DISK = Excuses("a host's directory is not as before", "other_write stranded repair_at_restart repair_by_other_write")
STAYS_OFFLINE = Excuses("a host that is cut off keeps the change", "stranded")
REVERT_FAILS = Excuses("a host fails a revert", "missing lost obstructed distrusts cannot_load")
NOT_HEALED = Excuses("a revert does not heal a host", "obstructed distrusts edited")


def difference(before, now):
    names = sorted(name for name in before | now if before.get(name) != now.get(name))

    def show(entry):
        return f"{entry[0]:o} {entry[1]!r}" if entry else "nothing"

    return "; ".join(f"{name}: {show(now.get(name))} instead of {show(before.get(name))}" for name in names)


def is_comparable(p, host):
    """Another writer's file stays. A sync that restarts or gets SIGHUP repairs edits, whatever the rollout does."""
    foreign = [*p.written, *[RIVAL] * (p.fault == SECOND_PUBLISHER)]
    repairs = [CRASH, NUDGE]
    if p.has_recovered:
        repairs += [LOSE]
    return not OTHER_DISK(
        other_write=any(map(host.plan.uses, foreign)),
        stranded=p.is_stranded(host),
        repair_at_restart=host.is_edited and host is p.victim and p.fault in repairs,
        repair_by_other_write=host.is_edited and any(is_below(name, host.plan.path) for name in foreign),  # that revision renders again
    )


def judge_disks(p, hosts, trees=None):
    for host in hosts:
        now = trees[host] if trees else host.tree()
        if now != p.trees_before[host] and is_comparable(p, host):
            yield f"Disk: {host} has {difference(p.trees_before[host], now)}"


def judge_way_back(p):
    """A host is known to be unable to return if its key was withdrawn, or if it has turned out so."""
    if p.said_before_switch is None:
        return
    for host in p.users:
        has_stayed = p.is_rolled_back and p.has_any(p.disks[host], host) and host.is_reachable and p.waits_for_returns
        if has_stayed and not p.is_forewarned(host):
            yield f"Way back: {host} cannot return, but before the first switch publish said only {p.said_before_switch!r}"


def names_parent(p):
    """Returns whether publish has named the directory whose hosts it cannot judge, and the grant that it lacks."""
    return re.search(rf"the hosts of the parent directory {p.fleet.root}, .* read rollout:{p.fleet.root}//$", p.earlier_err + p.err, re.MULTILINE)


def judge_refusal(p):
    """All hosts sync the root, so they can take no part in the change."""
    if p.status != 1 or p.stored != p.before or f"parent directory {p.fleet.root}" not in p.error:
        yield "Rights: only the hosts of a parent sync the directory, so publish must say that, and change nothing"
    elif p.must_name_parent and not p.hidden and p.change.mode != CHECK_ONLY:
        yield "Rights: publish does not name the grant that --wait needs"


def judge_rights(p):
    if not p.must_name_parent and "this user may not read" in p.err:
        yield "Rights: publish says that hosts are hidden, although none is"
    if p.must_name_parent and not p.hidden and (p.status == 0 or p.is_rolled_back):
        yield "Rights: publish does not name the parent whose hosts it cannot judge"
    if "no running host syncs" in p.err and (running := [host for host in p.users if host.is_reachable]):
        yield f"Rights: {running} sync the directory, but publish says that no host does"


def judge_expired_certificate(done, before, stored):
    if done.returncode != 1 or "expired" not in done.stderr or stored != before:
        yield f"Rights: publish must refuse a certificate that has expired, and say so: {done}"


def judge_exit(p):
    yield from judge_rights(p)
    yield from judge_way_back(p)
    if p.is_rolled_back or p.change.mode == CHECK_ONLY:
        unnamed = [host for host in p.fleet.hosts if host not in p.named("not returned") + p.hidden]
        yield from judge_disks(p, unnamed, p.trees)


# ---- without the store ----


def judge_sick_canary(p, host):
    """Must come true before any deadline."""
    would_fail = not host.service.is_healthy() or has_flaw(host.service.files, LATE)
    if host.plan.has_health and host in p.healthy_before and would_fail and p.has_any(host.disk(), host) and not p.is_stranded(host):
        yield f"Offline: {host} is cut off, and stays on a candidate that makes it unhealthy"


def judge_deadline(p, host):
    """Must come true once the host's deadline has passed."""
    if (now := host.tree()) != p.trees_before[host] and not STAYS_OFFLINE(stranded=p.is_stranded(host)):
        promise = "Offline" if p.has_any(host.disk(), host) else "Disk"
        yield f"{promise}: {host} is cut off, and after its deadline it has {difference(p.trees_before[host], now)}"


# ---- reverts ----


def may_fail_revert(p, host):
    return REVERT_FAILS(
        missing=host.plan.condition == MISSING,
        lost=host is p.victim and p.fault == LOSE,
        obstructed=host.is_obstructed,
        distrusts=host.plan.verifies and p.change.key_event,
        cannot_load=host.service.has_failed_to_load,
    )


def judge_revert(p):
    """Judges the moment at which revert --wait has exited. `before` is the broken version, and `wanted` the good one."""
    if p.stored != p.wanted:
        yield f"Revert: the store has {p.stored} instead of {p.wanted}"
    broken = [host for host in p.users if not p.has_all(p.disks[host], host)]
    if p.status not in (0, 1):
        yield f"Truth: revert exited with {p.status}"
    if p.fault in SIGNALS and p.status:
        return
    if unhealed := [host for host in broken if not may_fail_revert(p, host)]:
        yield f"Revert: {unhealed} could have taken the revert, but are not healed"
    if unnamed := [host for host in broken if host.name not in re.findall(HOST, p.err)]:
        yield f"Revert: {unnamed} are not healed, but revert does not name them"
    if p.status == 0 and (running := [host for host in broken if host.plan.condition != MISSING]):
        yield f"Revert: exit status 0, but {running} are not healed"
    if p.status and not any(may_fail_revert(p, host) for host in p.fleet.hosts):
        yield "Revert: it failed, although no host did"


def judge_healing(p, good_trees):
    """Must come true in the end. A revert is an ordinary publication, so what the broken one displaced can stay in the state directory."""

    def published(tree):
        return {name: entry for name, entry in tree.items() if entry[1] != PACKAGE.encode()}

    for host in p.users:
        if (now := published(host.tree())) != published(good_trees[host]) and not NOT_HEALED(
            obstructed=host.is_obstructed,
            distrusts=host.plan.verifies and p.change.key_event,
            edited=host.is_edited,
        ):
            yield f"Revert: {host} has {difference(published(good_trees[host]), now)}"
