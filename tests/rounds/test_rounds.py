# SPDX-License-Identifier: Apache-2.0
"""Faults under load, round after round: nothing acknowledged is lost, every history is linearizable, all members end up equal, and
writes go on soon after the leader is gone. RAFTFS_ROUNDS=200 for earnest, RAFTFS_SEED for another order, RAFTFS_FAULTS="kill all,star" for
these alone."""

import os
import random
import sys

import faults
import pytest
import tiers
from conftest import ROUNDS_ASKED
from nemesis import ELECTION_SECONDS, Rounds

SEED = tiers.seed(4)
FAULTS_ASKED = [name for name in os.environ.get("RAFTFS_FAULTS", "").split(",") if name]
# One of each kind; the quick tier leaves out those that are most like another.
SHORT = ["kill leader", "pause leader", "deafen leader", "kill all", "star", "replace leader"]
SHORT += tiers.size([], ["isolate leader and one", "bridge", "terminate leader"])
# Those that leave three members a quorum, or restart them all.
OF_THREE = [f"{act} {victim}" for act in ("kill", "terminate", "pause", "isolate", "deafen", "silence") for victim in ("leader", "a follower")]
OF_THREE += ["kill all", "terminate all", "replace leader", "replace a follower"]
SHORT_OF_THREE = ["kill leader", "deafen leader", "kill all"]


def say(text):
    """At once and not at the end: long runs are watched."""
    print(text, file=sys.__stderr__, flush=True)


def percentile(sorted_numbers, share):
    return sorted_numbers[min(len(sorted_numbers) - 1, int(share * len(sorted_numbers)))]


def failovers(rows):
    """(99th percentile, a line that says more) of what it took until writes worked elsewhere, in election timeouts."""
    took = sorted(row.failover_seconds / ELECTION_SECONDS for row in rows)
    figures = [f"{name} {percentile(took, share):.2f}" for name, share in (("p50", 0.5), ("p99", 0.99), ("max", 1.0))]
    return percentile(took, 0.99), f"{len(took)} times, writes elsewhere after {', '.join(figures)} election timeouts"


def say_operations(operations):
    for way in sorted({way for way, _, _ in operations}):
        for op in sorted({op for w, op, _ in operations if w == way}):
            say(f"  {way} {op}: " + ", ".join(f"{operations[way, op, result]} {result}" for result in ("ok", "unknown", "refused")))


def say_failovers(rows):
    """Whether the promise was kept: of all faults that took a leader or cut links, by what is allowed for them."""
    kept = True
    for allowed in sorted({row.fault.elections_max for row in rows if row.fault.elections_max}):
        of_them = [row for row in rows if row.fault.elections_max == allowed]
        p99, line = failovers(of_them)
        say(f"leader lost, or links cut, {line} of {allowed}")
        kept = kept and p99 <= allowed
        for name in sorted({row.fault.name for row in of_them}):
            say(f"  {name}: {failovers([row for row in of_them if row.fault.name == name])[1]}")
    return kept


def test_rounds(program, raftd, raftfs, cuttable, tmp_path):
    with Rounds(program, raftd, raftfs, tmp_path, SEED) as rounds:
        drawn = rounds.plan(ROUNDS_ASKED) if ROUNDS_ASKED and not FAULTS_ASKED else list(map(faults.named, FAULTS_ASKED or SHORT))
        say(f"seed {SEED}: {len(drawn)} rounds")
        for fault in drawn:
            row = rounds.run(fault)
            failover = f", writes after {row.failover_seconds:.2f} s" if row.failover_seconds is not None else ""
            counts = ", ".join(f"{count} {result}" for result, count in row.operations.most_common())
            say(f"{row.number:4} {fault.name}: {counts}; all well after {row.health_seconds:.2f} s{failover}; {row.seconds:.1f} s")
        say(rounds.finish())
        say_operations(rounds.operations)
        kept = say_failovers(rounds.rows)
        # A loaded machine steals time from elections; the promise itself is checked when it was asked for.
        assert kept or not ROUNDS_ASKED, "writes work again later than promised"


def test_rounds_of_three(program, raftd, raftfs, cuttable, tmp_path):
    """Five voters make neither direct reads nor direct commits."""
    with Rounds(program, raftd, raftfs, tmp_path, SEED, size=3) as rounds:
        for name in random.Random(SEED).choices(OF_THREE, k=ROUNDS_ASKED) or SHORT_OF_THREE:
            rounds.run(faults.named(name))
        say(rounds.finish())
        say_failovers(rounds.rows)


def test_stale_reads_are_noticed(program, raftd, raftfs, cuttable, tmp_path):
    """The rounds can fail: clients that do not ask the cluster read old values of a member that is cut off."""
    with Rounds(program, raftd, raftfs, tmp_path, SEED) as rounds, pytest.raises(AssertionError, match="NOT LINEARIZABLE"):
        rounds.run_with_stale_reads()
