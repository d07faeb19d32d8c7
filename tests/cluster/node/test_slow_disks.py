# SPDX-License-Identifier: Apache-2.0
"""Slow disks on several members at once: the cluster elects a leader, keeps it, and expires only the leases that are not renewed."""

import h2c
import kv
import pytest
import tiers
from auth.logins import enable_auth, log_in
from conftest import terms
from node.leasing import TTL, grant, put
from node.slow_disks import HUNG_SECONDS, set_sync_time, ticks, with_slow_disks
from rpcs import KEEP_ALIVE
from waiting import wait_until
from writers import Writers

RENEWED_TTL = 3  # the field of LeaseKeepAliveResponse


@pytest.fixture
def cluster(raftd, tmp_path):
    with with_slow_disks(raftd, tmp_path) as cluster:
        yield cluster


@pytest.mark.parametrize("seconds", tiers.variants([0.4, 2], [0.4]))
def test_members_on_slow_disks_elect_a_leader(cluster, seconds):
    old, survivors = cluster.leader(), cluster.followers()
    set_sync_time(cluster, seconds)
    old.kill9()
    with Writers(survivors, b"after/", 1) as writers:
        writers.wait_for_more(1)


def test_a_leader_stays_if_the_others_are_as_slow(cluster):
    leader, before = cluster.leader(), terms(cluster)
    set_sync_time(cluster, 1.7)
    with Writers(cluster.nodes, b"slow/", 3) as writers:
        writers.wait_for_more(6)
    assert leader.is_leader() and terms(cluster) == before


def test_leases_age_while_a_write_waits_and_keep_alives_are_served(cluster):
    leader = cluster.leader()
    with cluster.pacer.held(), leader.channel() as channel, leader.channel() as writer:
        kept, abandoned = grant(channel), grant(channel)
        put(channel, b"kept", b"1", kept)
        put(channel, b"abandoned", b"1", abandoned)
        cluster.wait_idle()
        set_sync_time(cluster.followers(), HUNG_SECONDS)
        writer.send(kv.PUT, kv.put_message(b"waiting", b"1"))
        for _ in ticks(cluster, 2 * TTL):
            assert h2c.parse(channel.call(KEEP_ALIVE, h2c.field(1, kept)))[RENEWED_TTL] == [TTL]
        set_sync_time(cluster, 0)
        assert (kv.get(channel, b"kept"), kv.get(channel, b"abandoned")) == (b"1", None)


def test_a_lease_outlasts_hung_disks_that_block_logins(cluster):
    leader, ttl = cluster.leader(), 3 * TTL
    with cluster.pacer.held():
        enable_auth(leader)
        leader.metadata["token"] = log_in(leader)
        put(leader, b"kept", b"1", grant(leader, ttl))
        cluster.wait_idle()
        set_sync_time(cluster, HUNG_SECONDS)
        with leader.channel() as writer:
            writer.send(kv.PUT, kv.put_message(b"waiting", b"1"))
            wait_until("the write waits", lambda: "log" in leader.counters()["pending"])
            list(ticks(cluster, 2 * ttl))
        set_sync_time(cluster, 0)
        assert kv.get(leader, b"kept") == b"1"


def test_a_lease_outlasts_hung_disks_if_an_expiry_blocks_reads(cluster):
    leader, ttl = cluster.leader(), 4 * TTL
    with cluster.pacer.held(), leader.channel() as writer:
        put(leader, b"kept", b"1", grant(leader, ttl))
        put(leader, b"abandoned", b"1", grant(leader))
        cluster.wait_idle()
        set_sync_time(cluster.followers(), HUNG_SECONDS)
        writer.send(kv.PUT, kv.put_message(b"waiting", b"1"))
        list(ticks(cluster, ttl + TTL))
        set_sync_time(cluster, 0)
        assert kv.get(leader, b"kept") == b"1"


def test_a_hung_leader_makes_way_promptly_long_after_the_others_were_slow(cluster):
    leader, followers = cluster.leader(), cluster.followers()
    with cluster.pacer.held(), leader.channel() as writer:
        before = terms(followers)
        set_sync_time(followers, HUNG_SECONDS)
        writer.send(kv.PUT, kv.put_message(b"slow", b"1"))
        list(ticks(cluster, 2))
        set_sync_time(cluster, 0)
        cluster.wait_idle()
        list(ticks(cluster, 10))
        set_sync_time([leader], HUNG_SECONDS)
        cluster.pacer.stalled = {leader}
        writer.send(kv.PUT, kv.put_message(b"waiting", b"1"))
        wait_until("the write waits", lambda: "log" in leader.counters()["pending"])
        list(ticks(cluster, 3))
        after = terms(followers)
        set_sync_time(cluster, 0)
        assert after != before
