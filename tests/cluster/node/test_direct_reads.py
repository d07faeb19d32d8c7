# SPDX-License-Identifier: Apache-2.0
"""A follower's linearizable read needs no round of heartbeats. tests/scenarios/direct_read*.txt test the conditions."""

import contextlib

import kv
import pytest
import releases
import scraping
import servers
from conftest import SteppedCluster

READS = 200
HEARTBEAT_BYTES = 80


def bytes_from_peers(node):
    return sum(value for name, _, value in scraping.scrape(node.client_port).samples if name == "etcd_network_peer_received_bytes_total")


@pytest.mark.parametrize("release", [None, releases.PREVIOUS])
def test_reads_on_a_follower_are_current_and_do_not_involve_the_third_member(raftd, tmp_path, release):
    cluster = SteppedCluster(raftd, 3, tmp_path)
    reader, *others = cluster
    reader.program = releases.program("raftd", release) if release else raftd
    with contextlib.closing(cluster):
        for nodes in others, [reader]:
            for node in nodes:
                node.start(wait=False)
            cluster.wait_ready(nodes)
        leader = cluster.leader()
        (third,) = (node for node in others if node is not leader)
        for n in range(20):
            kv.put(leader, b"key", b"%d" % n)
            assert kv.get(reader, b"key") == b"%d" % n
        before = bytes_from_peers(third)
        with reader.channel(servers.PATIENCE_SECONDS) as channel:
            for _ in range(READS):
                kv.get(channel, b"key")
        assert before and bytes_from_peers(third) - before < READS * HEARTBEAT_BYTES / 2
