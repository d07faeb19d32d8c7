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

RELEASE = os.environ.get("RAFTFS_BASELINE", "9b0bbb1")
FILE_COUNTS = 30, 30 * rules.SCALE
FILE_SIZES = 20, 5000


def print_rows(operation, before, today):
    for count, old, new in zip(FILE_COUNTS, before, today, strict=True):
        print(f"{operation:34}{count:5}", *(f"{old[counter]:9} ->{new[counter]:8}" for counter in costs.METRICS))


def test_costs_beside_the_last_release(tmp_path, clock):
    if reason := mounts.why_not():
        pytest.skip(reason)
    current = {"raftd": servers.find_raftd(), "raftfs": mounts.find_raftfs(), "raftctl": raftctl.find()}
    released = {name: programs.peer(f"{name}-{RELEASE}") for name in current}
    found = []
    for size in FILE_SIZES:
        old = [costs.measure(released, tmp_path / f"old-{size}-{count}", clock, count, size) for count in FILE_COUNTS]
        new = [costs.measure(current, tmp_path / f"new-{size}-{count}", clock, count, size) for count in FILE_COUNTS]
        print(f"\n{f'{RELEASE} -> today, {size} bytes each':34}files", *(f"{counter:>20}" for counter in costs.METRICS))
        for operation, cost in new[0].items():
            before, today = ([costs.median(run[operation].samples) for run in runs] for runs in (old, new))
            print_rows(operation, before, today)
            found += rules.excesses(operation, before, today, rules.SCALE if cost.is_per_file else 1)
    exceptions = [exception for exception in rules.read_exceptions()[1] if RELEASE in exception.releases]
    if faults := list(rules.cost_faults(found, exceptions)):
        pytest.fail("\n".join(faults), pytrace=False)
