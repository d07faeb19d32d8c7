# SPDX-License-Identifier: Apache-2.0
"""Synced directories stay whole while syncs, members and the publisher are killed."""

import contextlib
import os
import pathlib
import random
import subprocess

import pytest
import raftctl
import syncing
import tiers
from conftest import wait_states
from observer import observing
from syncing import fill, texts
from waiting import wait_until

KILL_WITHIN_SECONDS = 0.08  # about as long as a change takes to reach the hosts


def version(number):
    """Each version changes, adds and removes files."""
    return {"number": str(number), "same": "same", f"only/{number}": "", **{f"dir{i % 3}/{i}": str(number) for i in range(10)}}


def assert_one_version(directory):
    fd = os.open(directory, os.O_RDONLY | os.O_DIRECTORY)  # fails if the directory is missing
    try:
        found = {}
        with contextlib.suppress(FileNotFoundError):
            found = texts(pathlib.Path(f"/proc/self/fd/{fd}"))
        if os.path.samestat(os.fstat(fd), directory.stat()):  # an earlier version is removed in the end
            assert found == version(int(found["number"]))
    finally:
        os.close(fd)


@pytest.mark.full
def test_every_directory_is_whole_and_converges_while_processes_are_killed(cluster, tmp_path):
    rng = random.Random(tiers.seed())
    with contextlib.ExitStack() as stack:
        raftctl.run(cluster, "publish", fill(tmp_path / "source", version(0)), "/app")
        hooks = ["--check=test -e only/$(cat number)", "--reload=cat app/number > loaded"]
        endpoints = [",".join(node.client_url for node in cluster.nodes[i:] + cluster.nodes[:i]) for i in range(3)]
        hosts = [stack.enter_context(contextlib.closing(syncing.Sync(endpoints[i], tmp_path, f"host{i}", *hooks))) for i in range(3)]
        wait_until("all have reported", lambda: list(syncing.states(cluster).values()) == ["applied"] * 3)
        stack.enter_context(observing(lambda: [assert_one_version(host.dir) for host in hosts]))
        for number in range(1, 1 + int(os.environ.get("RAFTFS_ROUNDS", "200"))):
            victims = rng.sample(hosts, rng.randrange(3)) + rng.sample(cluster.nodes, rng.random() < 0.3)
            command = raftctl.command(cluster, "publish", fill(tmp_path / "source", version(number)), "/app")
            with subprocess.Popen(command) as publisher:
                for victim in victims:
                    with contextlib.suppress(subprocess.TimeoutExpired):
                        victim.process.wait(rng.uniform(0, KILL_WITHIN_SECONDS / len(victims)))
                    victim.kill9()
                if rng.random() < 0.3:
                    publisher.kill()
                for victim in victims:
                    victim.start()
            if publisher.returncode != 0:  # it was killed, or lost its member in the middle of the commit
                wait_until("a repeated publish succeeds", lambda command=command: subprocess.run(command, check=False).returncode == 0)
            wait_states(cluster, {host.home.name: "applied" for host in hosts})
            for host in hosts:
                assert texts(host.dir) == version(number), host.log()
                wait_until("it has reloaded", lambda host=host, number=number: (host.home / "loaded").read_text() == str(number))
        assert not any("event=sync.rejected" in host.log() for host in hosts)
