# SPDX-License-Identifier: Apache-2.0
"""A paced cluster whose syncs take as long as the test says."""

import contextlib
import os
import pathlib

import preload
import servers
from pacing import TICK_SECONDS, paced
from waiting import wait_until

HUNG_SECONDS = 3600


@contextlib.contextmanager
def with_slow_disks(raftd, tmp_path, flags=()):
    environment = preload.environment(pathlib.Path(__file__).with_name("slow_syncs.c"), tmp_path)
    cluster = servers.Cluster(raftd, 3, tmp_path, flags)
    for node in cluster:
        path = tmp_path / f"{node.name}.delay"
        path.touch()
        node.environment = environment | {"SYNC_DELAY_FILE": str(path)}
    with paced(cluster):
        servers.wait_version_raised(cluster, servers.LEVEL)
        cluster.wait_idle()
        cluster.pacer.stalled = set(cluster)
        yield cluster


def set_sync_time(nodes, seconds):
    for node in nodes:
        os.truncate(node.environment["SYNC_DELAY_FILE"], round(seconds * 1000))


def ticks(cluster, seconds):
    """Yields after each tick of a held clock."""
    for _ in range(round(seconds / TICK_SECONDS)):
        wait_until("a tick", cluster.pacer.tick)
        yield
