# SPDX-License-Identifier: Apache-2.0
"""Random requests to raftd and to etcd 3.7.1: every answer is equal, errors and their texts included, but for what tests/compat/go/differences.go lists.

RAFTFS_ROUNDS=100 for earnest, RAFTFS_SEED for another order. What differs is reduced to the fewest steps that show it; RAFTFS_STEPS repeats those.
"""

import contextlib
import os
import subprocess

import programs
import pytest
import tiers
from conftest import raftd_or_skip, reference_or_skip, start_patient

import servers

ROUNDS = int(os.environ.get("RAFTFS_ROUNDS", "2"))  # each on new servers, every other one with users
SEED = tiers.seed()
STEPS = os.environ.get("RAFTFS_STEPS")
ROUND_STEPS = 1000
ROUND_SECONDS = 600
FLAGS = ["--bcrypt-cost=4", "--auth-token-ttl=100000"]
# Old revisions go to the disk soon, and are read from there.
SMALL = ["--memtable-bytes=65536"]


def compare(directory, seed, steps):
    """Asks both: (the steps up to a difference, without those that only read; nothing if there is none), and what the client says."""
    client = programs.peer("compat-client")
    directory.mkdir(exist_ok=True)
    etcd = servers.Node(reference_or_skip(), directory, "etcd", FLAGS)
    raftd = servers.Node(raftd_or_skip(), directory, "raftd", FLAGS + SMALL)
    with contextlib.closing(etcd), contextlib.closing(raftd):
        for node in etcd, raftd:
            start_patient(node)
        command = [client, "compare", etcd.client_url, raftd.client_url, str(seed), as_text(steps)]
        done = subprocess.run(command, capture_output=True, text=True, errors="replace", timeout=ROUND_SECONDS, check=False)
    for node in etcd, raftd:
        node.wipe()
    said, _, found = done.stdout.partition("different after ")
    assert found or done.returncode == 0, done.stdout + done.stderr
    return found and as_steps(found), said


def as_text(steps):
    return ",".join(map(str, steps))


def as_steps(text):
    return [int(step) for step in text.split(",")]


def reduce(steps, differs):
    """Fewer of them that still differ: without one half, then without quarters, ..., then without single ones. It shows at the last, which stays."""
    size = len(steps) // 2
    while size:
        start = 0
        while start < len(steps) - 1:
            fewer = differs(steps[:start] + steps[min(start + size, len(steps) - 1) :])
            steps, start = (fewer, start) if fewer else (steps, start + size)
        size //= 2
    return steps


def test_reduces_to_what_matters():
    def differs(steps):
        return [step for step in steps if step <= 70] if {3, 41, 70} <= set(steps) else None

    assert reduce(list(range(100)), differs) == [3, 41, 70]
    assert reduce([1], differs) == [1]


@pytest.mark.parametrize("seed", range(SEED, SEED + ROUNDS))
def test_equal_answers(tmp_path, seed):
    steps = as_steps(STEPS) if STEPS else range(ROUND_STEPS)
    found, said = compare(tmp_path, seed, steps)
    if not found:
        return
    print(f"seed {seed}: {said}looking for fewer steps that show it ...", flush=True)
    fewer = compare(tmp_path, seed, found)[0]
    steps = reduce(fewer or [step for step in steps if step <= found[-1]], lambda fewer: compare(tmp_path, seed, fewer)[0])
    again = f"RAFTFS_SEED={seed} RAFTFS_ROUNDS=1 RAFTFS_STEPS={as_text(steps)} tests/run-pytest -s tests/compat/test_compare.py"
    pytest.fail(f"{compare(tmp_path, seed, steps)[1]}\nto repeat: {again}", pytrace=False)
