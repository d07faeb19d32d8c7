# SPDX-License-Identifier: Apache-2.0
"""Sends random requests to raftd and etcd 3.7.1, and requires equal responses, including errors and their texts.

tests/compat/go/differences.go lists the allowed differences. Set RAFTFS_ROUNDS=100 for a thorough run, and RAFTFS_SEED for other requests.
A failure is reduced to the fewest steps that reproduce it; RAFTFS_STEPS replays those steps.
"""

import contextlib
import os
import re
import subprocess

import programs
import pytest
import tiers
from conftest import raftd_or_skip, reference_or_skip, start_patient
from tolerances import Tolerance

import servers

ROUNDS = int(os.environ.get("RAFTFS_ROUNDS", "2"))  # each round uses fresh servers, and every second one has users
SEED = tiers.seed()
STEPS = os.environ.get("RAFTFS_STEPS")
ROUND_STEPS = 1000
ROUND_SECONDS = 600
FLAGS = ["--bcrypt-cost=4", "--auth-token-ttl=100000"]
# A small memtable makes raftd flush old revisions early and read them from disk.
SMALL = ["--memtable-bytes=65536"]
# How the client reaches raftd: the prefix of its URL (tests/compat/go/gateway.go). etcd is always reached over gRPC.
WAYS = {"grpc": "", "gateway_http1": "http1+", "gateway_http2": "http2+"}


def compare(directory, seed, steps, way):
    """Runs the steps on both servers, and returns (failing steps, client output).

    The failing steps lead up to the first difference and omit earlier read-only steps. They are empty if there is no difference.
    """
    client = programs.peer("compat-client")
    directory.mkdir(exist_ok=True)
    etcd = servers.Node(reference_or_skip(), directory, "etcd", FLAGS)
    raftd = servers.Node(raftd_or_skip(), directory, "raftd", FLAGS + SMALL)
    with contextlib.closing(etcd), contextlib.closing(raftd):
        for node in etcd, raftd:
            start_patient(node)
        command = [client, "compare", etcd.client_url, WAYS[way] + raftd.client_url, str(seed), as_text(steps)]
        done = subprocess.run(command, capture_output=True, text=True, errors="replace", timeout=ROUND_SECONDS, check=False)
    for node in etcd, raftd:
        node.wipe()
    for uses, reason in re.findall(r"^tolerated (\d+) (.*)", done.stdout, re.MULTILINE):
        Tolerance(f"compare: {reason}").count(int(uses))
    output, _, found = done.stdout.partition("different after ")
    assert found or done.returncode == 0, done.stdout + done.stderr
    return found and as_steps(found), output


def as_text(steps):
    return ",".join(map(str, steps))


def as_steps(text):
    return [int(step) for step in text.split(",")]


def reduce(steps, differs):
    """Shrinks a failing list of steps by removing halves, then quarters, down to single steps. The last step fails, so it stays."""
    size = len(steps) // 2
    while size:
        start = 0
        while start < len(steps) - 1:
            fewer = differs(steps[:start] + steps[min(start + size, len(steps) - 1) :])
            steps, start = (fewer, start) if fewer else (steps, start + size)
        size //= 2
    return steps


def test_reduce_keeps_only_the_needed_steps():
    def differs(steps):
        return [step for step in steps if step <= 70] if {3, 41, 70} <= set(steps) else None

    assert reduce(list(range(100)), differs) == [3, 41, 70]
    assert reduce([1], differs) == [1]


@pytest.mark.parametrize("seed", range(SEED, SEED + ROUNDS))
@pytest.mark.parametrize("way", [way if way == "grpc" else pytest.param(way, marks=pytest.mark.full) for way in WAYS])
def test_responses_match_etcd(tmp_path, seed, way):
    steps = as_steps(STEPS) if STEPS else range(ROUND_STEPS)
    found, output = compare(tmp_path, seed, steps, way)
    if not found:
        return
    print(f"seed {seed}: {output}looking for fewer steps that show it ...", flush=True)
    fewer = compare(tmp_path, seed, found, way)[0]
    steps = reduce(fewer or [step for step in steps if step <= found[-1]], lambda fewer: compare(tmp_path, seed, fewer, way)[0])
    again = f"RAFTFS_TIER=full RAFTFS_SEED={seed} RAFTFS_ROUNDS=1 RAFTFS_STEPS={as_text(steps)}"
    again += f" tests/run-pytest -s -k {way} tests/compat/test_compare.py"
    pytest.fail(f"{compare(tmp_path, seed, steps, way)[1]}\nto repeat: {again}", pytrace=False)
