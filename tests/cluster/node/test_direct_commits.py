# SPDX-License-Identifier: Apache-2.0
"""Direct commits between real members. tests/unit/node/test_direct_commits.c counts their messages."""

import contextlib

import h2c
import kv
import pytest
from auth.families import FLAGS, OTHER, Store, put_request
from node.slow_disks import HUNG_SECONDS, set_sync_time, ticks, with_slow_disks
from pacing import TICK_SECONDS
from rpcs import KEEP_ALIVE
from waiting import wait_until

KEY = OTHER + b"key"
TTL = 1000
SLOWDOWN = 100_000  # any real sync counts as prompt
RENEWED_TTL = 3  # the field of LeaseKeepAliveResponse


@pytest.fixture
def cluster(raftd, tmp_path):
    with with_slow_disks(raftd, tmp_path, FLAGS) as cluster, cluster.pacer.held(), cluster.pacer.clock.slowed(SLOWDOWN):
        yield cluster


@contextlib.contextmanager
def offered(cluster, writer, path, message):
    """Sends a write through a follower's channel. In the block it is offered, and no follower has stored it."""
    leader, followers = cluster.leader(), cluster.followers()
    kv.put(writer, b"prompt", b"sync")  # the followers want offers from their next tick on
    cluster.wait_idle()
    list(ticks(cluster, 3 * TICK_SECONDS))
    cluster.wait_idle()
    set_sync_time(followers, HUNG_SECONDS)
    writer.send(path, message)
    wait_until("the followers have the entry", lambda: all("log" in node.counters()["pending"] for node in followers))
    wait_until("the leader has stored it", lambda: "log" not in leader.counters()["pending"])
    leader.counters()  # its loop has seen that sync by now
    yield
    set_sync_time(cluster, 0)


def test_a_write_that_only_its_follower_has_committed_outlives_the_leader(cluster):
    leader, (follower, other) = cluster.leader(), cluster.followers()
    with follower.channel() as writer, offered(cluster, writer, kv.PUT, kv.put_message(KEY, b"1")):
        leader.pause()
        set_sync_time([follower], 0)
        writer.receive()
        leader.kill9()
    with cluster.pacer:
        cluster.wait_ready([follower, other])
        assert kv.get(other, KEY) == b"1"


@pytest.mark.parametrize(("path", "is_permitted"), [(kv.DELETE, True), (kv.PUT, False)], ids=["key deleted", "key stays"])
def test_the_leader_denies_a_keep_alive_only_after_it_has_applied_its_offer(cluster, path, is_permitted):
    leader, follower = cluster.leader(), cluster.followers()[0]
    with Store(leader) as store, follower.channel() as writer:
        writer.metadata = leader.metadata = store["root"].metadata
        lease, holder = store.grant("owner", TTL), store["owner"]
        writer.call(kv.PUT, put_request(KEY, lease=lease))  # the holder may not write it
        with offered(cluster, writer, path, h2c.field(1, KEY) if is_permitted else put_request(KEY, lease=lease)):
            holder.send(KEEP_ALIVE, h2c.field(1, lease))
            leader.counters()
        writer.receive()
        if is_permitted:
            assert h2c.parse(holder.receive())[RENEWED_TTL] == [TTL]
        else:
            with pytest.raises(h2c.CallFailed, match="permission denied"):
                holder.receive()
