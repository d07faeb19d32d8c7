# SPDX-License-Identifier: Apache-2.0
"""Everyday operations cost about what they did in the last release, and no cost grows faster than its job. -s shows the table."""

import os

import costs
import mounts
import programs
import pytest
import raftctl
import rules
import servers
import tiers

RELEASE = os.environ.get("RAFTFS_BASELINE", "e79a464")
FILE_COUNTS = 30, 30 * rules.SCALE
SMALL_BYTES, LARGE_BYTES = 20, 5000
UNRELATED = 50  # keys and revisions, added before each group of operations and after each edit


def print_heading(title):
    print(f"\n{title:34}files", *(f"{counter:>20}" for counter in costs.COUNTERS))


def print_row(operation, count, old, new):
    print(f"{operation:34}{count:5}", *(f"{old[counter]:9} ->{new[counter]:8}" for counter in costs.COUNTERS))


def compare_ages(usual, aged):
    print_heading(f"today -> {rules.SCALE} times the other keys")
    for operation in usual:
        counts = [costs.median(run[operation].samples) for run in (usual, aged)]
        print_row(operation, FILE_COUNTS[0], *counts)
        yield from rules.age_excesses(operation, *counts)


def test_costs_beside_the_last_release(tmp_path, clock):
    if reason := mounts.why_not():
        pytest.skip(reason)
    current = {"raftd": servers.find_raftd(), "raftfs": mounts.find_raftfs(), "raftctl": raftctl.find()}
    released = {name: programs.peer(f"{name}-{RELEASE}") for name in current}
    found = []
    for size, parts in (LARGE_BYTES, tiers.size(costs.MAIN_PARTS, costs.ALL_PARTS)), (SMALL_BYTES, costs.ALL_PARTS):
        old = [costs.measure(released, tmp_path / f"old-{size}-{count}", clock, count, size, UNRELATED, parts) for count in FILE_COUNTS]
        new = [costs.measure(current, tmp_path / f"new-{size}-{count}", clock, count, size, UNRELATED, parts) for count in FILE_COUNTS]
        print_heading(f"{RELEASE} -> today, {size} bytes each")
        for operation, cost in new[0].items():
            before, today = ([costs.median(run[operation].samples) for run in runs] for runs in (old, new))
            for row in zip(FILE_COUNTS, before, today, strict=True):
                print_row(operation, *row)
            found += rules.excesses(operation, before, today, rules.SCALE if cost.is_per_file else 1)
    aged = costs.measure(current, tmp_path / "aged", clock, FILE_COUNTS[0], SMALL_BYTES, UNRELATED * rules.SCALE, costs.ALL_PARTS)
    found += compare_ages(new[0], aged)
    _, exceptions, _ = rules.read_exceptions()
    if faults := list(rules.cost_faults(found, exceptions)):
        pytest.fail("\n".join(faults), pytrace=False)
