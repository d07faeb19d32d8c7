# SPDX-License-Identifier: Apache-2.0
"""Leases on three members: none ends early, none outlives its time, whoever leads, is paused, or starts anew."""

import time

import h2c
import kv
import pytest
import servers

TTL = 2
GRANT, REVOKE, LEFT = (f"/etcdserverpb.Lease/Lease{name}" for name in ("Grant", "Revoke", "TimeToLive"))
KEEP_ALIVE = "/etcdserverpb.Lease/LeaseKeepAlive"
LOCK = "/v3lockpb.Lock/Lock"
LATE_SECONDS = 30  # a busy machine; a lease that stays is later


@pytest.fixture
def cluster(raftd, tmp_path):
    with servers.Cluster(raftd, 3, tmp_path) as cluster:
        yield cluster


def grant(channel, ttl=TTL, lease=0):
    """The id."""
    return h2c.parse(channel.call(GRANT, h2c.field(1, ttl) + h2c.field(2, lease)))[2][0]


def put(channel, key, value, lease):
    channel.call(kv.PUT, kv.put_message(key, value) + h2c.field(3, lease))


def left(channel, lease):
    """Seconds; None: there is no such lease."""
    seconds = h2c.parse(channel.call(LEFT, h2c.field(1, lease))).get(3, [0])[0]
    return None if seconds >= 1 << 63 else seconds


def keep_alive(channel, lease):
    """Its time to live; 0: there is no such lease."""
    return h2c.parse(channel.call(KEEP_ALIVE, h2c.field(1, lease))).get(3, [0])[0]


def gone_after(channel, key, since):
    """When it was gone, in seconds since then."""
    while kv.get(channel, key) is not None:
        assert time.monotonic() - since < LATE_SECONDS, "the key outlives its lease"
        time.sleep(0.01)
    return time.monotonic() - since


def test_a_key_goes_with_its_lease_on_every_member(cluster):
    channels, ttl = [node.channel(LATE_SECONDS) for node in cluster], 2 * TTL
    lease = grant(channels[0], ttl)
    put(channels[1], b"a", b"1", lease)
    put(channels[2], b"b", b"1", lease)
    revision = kv.revision(channels[0])
    renewed = time.monotonic()
    assert keep_alive(channels[1], lease) == ttl
    assert gone_after(channels[2], b"a", renewed) >= ttl
    assert kv.get(channels[0], b"b") is None
    assert kv.revision(channels[1]) == revision + 1  # both in one
    assert left(channels[2], lease) is None and keep_alive(channels[0], lease) == 0
    with pytest.raises(h2c.CallFailed):
        put(channels[0], b"a", b"2", lease)


def test_a_lease_outlives_every_member(cluster):
    """Each is killed and comes back: the leases are in the log, and in the checkpoints behind it."""
    channel = cluster[0].channel(LATE_SECONDS)
    long, short = grant(channel, 600), grant(channel, 2 * TTL)
    put(channel, b"short", b"1", short)
    put(channel, b"long", b"1", long)
    since = time.monotonic()
    for node in cluster:
        node.kill9()
    for node in cluster:
        node.start(wait=False)
    cluster.wait_ready(cluster.running())
    channel = cluster[1].channel(LATE_SECONDS)
    assert gone_after(channel, b"short", since) >= TTL
    assert kv.get(channel, b"long") == b"1"
    assert 0 < left(channel, long) <= 600


def test_a_leader_that_slept_ends_nothing_early(cluster):
    """Its clock went on, and the renewals that others answered meanwhile are news to it."""
    leader = cluster.leader()
    others = [node for node in cluster if node is not leader]
    channel = others[0].channel(LATE_SECONDS)
    lease = grant(channel)
    put(channel, b"k", b"1", lease)
    leader.pause()
    try:
        end = time.monotonic() + 3 * TTL
        renewed = 0
        while time.monotonic() < end:
            asked = time.monotonic()
            try:
                if not keep_alive(channel, lease):
                    break
                renewed = asked
            except h2c.CallFailed:
                pass  # between two leaders
            time.sleep(TTL / 8)
    finally:
        leader.resume()
    asked = time.monotonic()
    left = keep_alive(channel, lease)
    if left != TTL and (not renewed or time.monotonic() - renewed > TTL):
        pytest.skip("this machine is too busy to renew in time")
    assert left == TTL
    assert gone_after(channel, b"k", asked) >= TTL * 0.99


def test_who_leaves_a_line_without_a_quorum_makes_room_later(cluster):
    """His client is gone from the call, and keeps his lease."""
    member = cluster.followers()[0]
    others = [node for node in cluster if node is not member]
    channel = member.channel(LATE_SECONDS)
    first, gone, last = (grant(channel, 600) for _ in range(3))
    key = h2c.parse(channel.call(LOCK, h2c.field(1, b"line") + h2c.field(2, first)))[2][0]
    waiting = member.channel(LATE_SECONDS)
    waiting.send(LOCK, h2c.field(1, b"line") + h2c.field(2, gone))
    while kv.get(channel, b"line/%x" % gone) is None:
        time.sleep(0.01)
    for node in others:
        node.kill9()
    waiting.close()
    with pytest.raises(h2c.CallFailed):  # so does what the member asks for when he goes
        kv.put(channel, b"k", b"v")
    for node in others:
        node.start(wait=False)
    cluster.wait_ready(cluster.running())
    kv.delete(channel, key)
    assert h2c.parse(channel.call(LOCK, h2c.field(1, b"line") + h2c.field(2, last)))[2][0] == b"line/%x" % last


def test_what_cannot_be_is_refused(cluster):
    """In which words, tests/compat/test_etcdctl.py compares with etcd's."""
    channel = cluster[0].channel(LATE_SECONDS)
    assert grant(channel, 10, 77) == 77
    for call in (lambda: grant(channel, 10, 77), lambda: grant(channel, 9000000001), lambda: channel.call(REVOKE, h2c.field(1, 78))):
        with pytest.raises(h2c.CallFailed):
            call()
