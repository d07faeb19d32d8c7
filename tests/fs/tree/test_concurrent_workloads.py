# SPDX-License-Identifier: Apache-2.0
"""
Scripts that work on a local disk work when three machines run them at once (workloads.py). The same scripts and the same verdict also run
in a local directory, so the rules are those of a disk and not of the product.
"""

import contextlib
import itertools
import os

import kv
import pytest
import servers
import tiers
from conftest import sh, wait_until
from tree.workloads import WORKLOADS, Run

DESCRIBE = "find . -printf '%p %y %m\\n' | sort; find . -type f | sort | xargs -r md5sum"
QUICK_SHARE = 16  # the quick tier runs one in so many rounds
FULL_SHARE = 8
REVISIONS_PER_RESTART = 30
ORIGINS = ["mkdir", "etcd client"]
QUICK_RESTARTS = ["mkdir-lock", "flock"]
QUICK_CASES = [(name, "etcd client") for name in WORKLOADS if name not in QUICK_RESTARTS]
ENDLESS = [name for name in WORKLOADS if name != "rm"]  # those that can run for any number of rounds
SLOWDOWN = 10
WRITERS_OF_REPLACED_FILES = ["rotate", "replace+echo"]  # such a write must follow its open within a second on the mount's clock


@pytest.fixture
def mount_clock(request, name):
    """The clock of the workload's mounts. It is slowed if a busy machine could otherwise make a write too late."""
    if name not in WRITERS_OF_REPLACED_FILES:
        yield None
        return
    clock = request.getfixturevalue("clock")
    with clock.slowed(SLOWDOWN):
        yield clock


def rounds_of(workload):
    return tiers.size(max(workload.rounds // QUICK_SHARE, 1), max(workload.rounds // FULL_SHARE, 1), soak=workload.rounds)


def describe(directory):
    return sh(DESCRIBE, cwd=directory, check=False).stdout


def wait_equal(run):
    wait_until("all machines show the same files", lambda: len(set(map(describe, run.directories))) == 1)


def prepare(name, mounts, scratch, put=None):
    """With put(key, value), an etcd client makes the directory and all that it can of the workload's files."""
    run = Run(name, [mount.at(name) for mount in mounts], scratch / name)
    model = scratch / name / "model"
    model.mkdir(parents=True)
    if put:
        put(f"{name}/seed", b"")
        run.set_up(model)
        for path in model.rglob("*"):
            if path.is_file() and not path.is_symlink():
                put(f"{name}/{path.relative_to(model)}", path.read_bytes())
        sh(f"rsync -rl --ignore-existing {model}/ {mounts[0].linearizable(name)}/")  # links and empty directories
    else:
        os.mkdir(run.directories[0])
        run.set_up(run.directories[0])
    expected = describe(mounts[0].linearizable(name))
    wait_until("all machines have the files", lambda: all(os.path.isdir(each) and describe(each) == expected for each in run.directories))
    return run


def judge(run):
    assert not run.foreign_errors()
    wait_equal(run)
    run.check()


@pytest.mark.full
@pytest.mark.parametrize("name", WORKLOADS)
def test_on_a_local_disk(disk_path, tmp_path, name):
    run = Run(name, [disk_path] * 3, tmp_path)
    run.set_up(disk_path)
    with run.running(rounds_of(run.workload)):
        pass
    judge(run)


@pytest.mark.parametrize(("name", "origin"), tiers.variants(itertools.product(WORKLOADS, ORIGINS), QUICK_CASES))
def test_on_three_machines(store, mount_on, mount_clock, keys, tmp_path, name, origin):
    put = None if origin == "mkdir" else lambda key, value: keys.put(key.encode(), value)
    run = prepare(name, [mount_on(node, clock=mount_clock) for node in store], tmp_path, put)
    with run.running(rounds_of(run.workload)):
        pass
    judge(run)


@pytest.mark.parametrize("name", tiers.variants(ENDLESS, QUICK_RESTARTS))
def test_during_a_rolling_restart(raftd, mount_on, mount_clock, tmp_path, name):
    with servers.Cluster(raftd, 3, tmp_path) as cluster, contextlib.ExitStack() as mounted:
        urls = [node.client_url for node in cluster]
        mounts = [mount_on(node, source=",".join(urls[n:] + urls[:n]), clock=mount_clock) for n, node in enumerate(cluster)]
        for mount in mounts:
            mounted.callback(mount.close)
        run = prepare(name, mounts, tmp_path)
        with run.running(None):
            for node in cluster.nodes * tiers.size(1, 1, soak=3):
                goal = kv.revision(node) + REVISIONS_PER_RESTART
                wait_until("the workload makes progress", lambda node=node, goal=goal: kv.revision(node) >= goal)
                node.stop()
                node.start()
        judge(run)
