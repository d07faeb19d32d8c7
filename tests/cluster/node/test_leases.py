# SPDX-License-Identifier: Apache-2.0
"""Leases on three members expire neither early nor late, across leader changes, pauses and restarts."""

import h2c
import kv
import pytest
import tiers
from conftest import SteppedCluster, leader_id_of
from node.leasing import grant, put
from rpcs import KEEP_ALIVE, LEFT, REVOKE
from waiting import wait_until

LOCK = "/v3lockpb.Lock/Lock"
STEPPED_TTL = 2 * SteppedCluster.ELECTION_SECONDS  # what TTL is at the default election timeout
LONG_TTL = 300 * STEPPED_TTL


@pytest.fixture
def cluster(stepped_cluster):
    return stepped_cluster


def remaining_ttl(channel, lease):
    """Returns the remaining seconds, or None if the lease does not exist."""
    seconds = h2c.parse(channel.call(LEFT, h2c.field(1, lease))).get(3, [0])[0]
    return None if seconds >= 1 << 63 else seconds


def keep_alive(channel, lease):
    """Renews the lease. Returns its TTL, or 0 if it does not exist."""
    return h2c.parse(channel.call(KEEP_ALIVE, h2c.field(1, lease))).get(3, [0])[0]


def gone_after(cluster, channel, key, since, ttl):
    """Ticks until the key is gone, and returns the seconds that passed on the cluster's clock."""
    while kv.get(channel, key) is not None:
        assert cluster.clock.now() - since < ttl + 5 * STEPPED_TTL, "the key outlives its lease"
        cluster.tick()
    return cluster.clock.now() - since


def test_keys_expire_with_their_lease_on_every_member(cluster):
    channels, ttl = [node.channel() for node in cluster], 2 * STEPPED_TTL
    lease = grant(channels[0], ttl)
    put(channels[1], b"a", b"1", lease)
    put(channels[2], b"b", b"1", lease)
    revision = kv.revision(channels[0])
    cluster.tick(cluster.ELECTION_TICKS)
    renewed = cluster.clock.now()
    assert keep_alive(channels[1], lease) == ttl
    assert gone_after(cluster, channels[2], b"a", renewed, ttl) >= ttl
    assert kv.get(channels[0], b"b") is None
    assert kv.revision(channels[1]) == revision + 1  # one revision deletes both keys
    assert remaining_ttl(channels[2], lease) is None and keep_alive(channels[0], lease) == 0
    with pytest.raises(h2c.CallFailed):
        put(channels[0], b"a", b"2", lease)


def test_a_lease_survives_a_restart_of_all_members(cluster):
    """Every member is killed and restarted. The leases are recovered from the log and the checkpoints."""
    channel = cluster[0].channel()
    long, short = grant(channel, LONG_TTL), grant(channel, 2 * STEPPED_TTL)
    put(channel, b"short", b"1", short)
    put(channel, b"long", b"1", long)
    since = cluster.clock.now()
    for node in cluster:
        node.kill9()
    for node in cluster:
        node.start(wait=False)
    cluster.wait_ready(cluster.running())
    channel = cluster[1].channel()
    assert gone_after(cluster, channel, b"short", since, 2 * STEPPED_TTL) >= STEPPED_TTL
    assert kv.get(channel, b"long") == b"1"
    assert 0 < remaining_ttl(channel, long) <= LONG_TTL


def test_a_resumed_old_leader_expires_no_lease_early(cluster):
    """The old leader's clock kept running during the pause, and it missed the renewals that the new leader handled."""
    leader = cluster.leader()
    others = [node for node in cluster if node is not leader]
    channel = others[0].channel()
    ttl = 3 * STEPPED_TTL  # an election fits in between two renewals
    lease = grant(channel, ttl)
    put(channel, b"k", b"1", lease)
    leader.pause()
    end = cluster.clock.now() + tiers.size(1.5, 3) * ttl
    cluster.tick_until("another leader", lambda: any(node.is_leader() for node in others))
    while cluster.clock.now() < end:
        assert keep_alive(channel, lease) == ttl
        cluster.tick(cluster.ELECTION_TICKS)
    leader.resume()
    cluster.tick_until("the old leader follows", lambda: leader_id_of(cluster))
    asked = cluster.clock.now()
    assert keep_alive(channel, lease) == ttl
    assert gone_after(cluster, channel, b"k", asked, ttl) >= ttl * 0.99


def test_a_lock_waiter_that_disconnects_without_a_quorum_is_removed_later(cluster):
    """The waiting client closes its connection but keeps its lease."""
    member = cluster.followers()[0]
    others = [node for node in cluster if node is not member]
    channel = member.channel()
    first, gone, last = (grant(channel, LONG_TTL) for _ in range(3))
    key = h2c.parse(channel.call(LOCK, h2c.field(1, b"line") + h2c.field(2, first)))[2][0]
    waiting = member.channel()
    waiting.send(LOCK, h2c.field(1, b"line") + h2c.field(2, gone))
    wait_until("the second client is in the queue", lambda: kv.get(channel, b"line/%x" % gone) is not None)
    for node in others:
        node.kill9()
    waiting.close()
    cluster.assert_time_out(member, (kv.PUT, kv.put_message(b"k", b"v")))  # the member's deletion of the waiter's key times out too
    for node in others:
        node.start(wait=False)
    cluster.wait_ready(cluster.running())
    kv.delete(channel, key)
    assert h2c.parse(channel.call(LOCK, h2c.field(1, b"line") + h2c.field(2, last)))[2][0] == b"line/%x" % last


def test_invalid_lease_requests_are_rejected(cluster):
    """tests/compat/test_etcdctl.py compares the error messages with etcd's."""
    channel = cluster[0].channel()
    assert grant(channel, 10, 77) == 77
    for call in (lambda: grant(channel, 10, 77), lambda: grant(channel, 9000000001), lambda: channel.call(REVOKE, h2c.field(1, 78))):
        with pytest.raises(h2c.CallFailed):
            call()
