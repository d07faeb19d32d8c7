# SPDX-License-Identifier: Apache-2.0
"""A cluster whose second follower has a slow disk. A test fails at once if it expects a plain read there to see another member's write."""

import contextlib
import pathlib

import preload
import servers
import tiers


@contextlib.contextmanager
def cluster_of_three(raftd, directory, clock=None):
    """The disk is slow only in the quick tier. The longer tiers look for races in raftfs, which need fast writers."""
    with contextlib.closing(servers.Cluster(raftd, 3, directory, clock=clock)) as cluster:
        *fast, slow = cluster
        if tiers.TIER == tiers.QUICK:
            slow.environment = preload.environment(pathlib.Path(preload.__file__).with_name("slow_disk_preload.c"), directory)
        for node in fast:
            node.start(wait=False)
        cluster.wait_ready(fast)
        slow.start()  # only after the election, which it must not win
        servers.wait_version_raised(cluster)
        yield cluster
