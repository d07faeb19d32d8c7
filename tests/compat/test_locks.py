# SPDX-License-Identifier: Apache-2.0
"""The Lock and Election services. Every test runs on both raftd and etcd 3.7.1."""

import concurrent.futures
import time

import pytest
from conftest import raftd_or_skip, reference_or_skip

import h2c
import kv
from h2raw import RawConnection
from waiting import PATIENCE_SECONDS, wait_until

LOCK, UNLOCK = "/v3lockpb.Lock/Lock", "/v3lockpb.Lock/Unlock"
CAMPAIGN, PROCLAIM, RESIGN, LEADER, OBSERVE = (f"/v3electionpb.Election/{name}" for name in ("Campaign", "Proclaim", "Resign", "Leader", "Observe"))
GRANT, REVOKE = "/etcdserverpb.Lease/LeaseGrant", "/etcdserverpb.Lease/LeaseRevoke"


@pytest.fixture(scope="module", params=["raftd", pytest.param("etcd", marks=pytest.mark.full)])
def node(request, start_node):
    return start_node(raftd_or_skip() if request.param == "raftd" else reference_or_skip(), f"locks-{request.param}")


@pytest.fixture
def channel(node):
    with node.channel() as channel:
        yield channel


def grant(channel, seconds=3600):
    return h2c.parse(channel.call(GRANT, h2c.field(1, seconds)))[2][0]


def lock(node, name, lease=0):
    """Acquires the lock and returns its key."""
    with node.channel() as channel:
        return h2c.parse(channel.call(LOCK, h2c.field(1, name) + h2c.field(2, lease)))[2][0]


def campaign(node, name, value, lease):
    """Waits to be elected, and returns the encoded LeaderKey."""
    with node.channel() as channel:
        return h2c.parse(channel.call(CAMPAIGN, h2c.field(1, name) + h2c.field(2, lease) + h2c.field(3, value)))[2][0]


def leader(channel, name):
    """Returns the value of the current leader."""
    return h2c.parse(h2c.parse(channel.call(LEADER, h2c.field(1, name)))[2][0]).get(5, [b""])[0]


def test_the_lock_is_granted_in_request_order(node, channel):
    leases = [grant(channel) for _ in range(4)]
    first = lock(node, b"turns", leases[0])
    assert first == b"turns/%x" % leases[0]
    assert lock(node, b"turns", leases[0]) == first  # this lease already holds the lock
    with RawConnection(node.client_port) as raw:

        def are_waiting(streams):
            """A response that was due would arrive before that of a later write on the same connection."""
            assert raw.call(kv.PUT, kv.put_message(b"barrier", b"")).code == 0 and raw.ping()
            return not any(stream in raw.answers and raw.answers[stream].ended for stream in streams)

        def key_of(stream):
            return h2c.parse(bytes(raw.answer(stream).body[5:]))[2][0]

        waiting = []
        for lease in leases[1:]:
            waiting.append(raw.open(LOCK, h2c.grpc_frame(h2c.field(1, b"turns") + h2c.field(2, lease))))
            wait_until("the waiter has its key", lambda lease=lease: kv.get(channel, b"turns/%x" % lease) is not None)
        assert are_waiting(waiting)
        channel.call(UNLOCK, h2c.field(1, first))
        assert key_of(waiting[0]) == b"turns/%x" % leases[1]
        channel.call(REVOKE, h2c.field(1, leases[2]))  # this waiter will never get the lock
        assert are_waiting(waiting[2:])
        channel.call(REVOKE, h2c.field(1, leases[1]))
        assert key_of(waiting[2]) == b"turns/%x" % leases[3]
        assert raw.answer(waiting[1]).code


def test_locking_without_a_lease_creates_one(node, channel):
    key = lock(node, b"own")
    assert kv.get(channel, key) == b""
    channel.call(UNLOCK, h2c.field(1, key))
    assert kv.get(channel, key) is None


def test_a_disconnected_waiter_leaves_the_queue(node, channel):
    first = lock(node, b"leaving")
    lease = grant(channel)
    with node.channel() as impatient:
        impatient.send(LOCK, h2c.field(1, b"leaving") + h2c.field(2, lease))
        wait_until("the waiter has its key", lambda: kv.get(channel, b"leaving/%x" % lease) is not None)
    wait_until("its key is removed", lambda: kv.get(channel, b"leaving/%x" % lease) is None)
    channel.call(UNLOCK, h2c.field(1, first))


def test_an_election(node, channel):
    one, other = grant(channel), grant(channel)
    with pytest.raises(h2c.CallFailed):
        leader(channel, b"e")
    key = campaign(node, b"e", b"one", one)
    parsed = h2c.parse(key)
    assert (parsed[1], parsed[2], parsed[4]) == ([b"e"], [b"e/%x" % one], [one])
    assert leader(channel, b"e") == b"one"
    with node.channel() as observer, concurrent.futures.ThreadPoolExecutor() as pool:
        observer.send(OBSERVE, h2c.field(1, b"e"))
        next_value = lambda: h2c.parse(observer.message()[2][0])[5][0]  # noqa: E731
        assert next_value() == b"one"
        next_one = pool.submit(campaign, node, b"e", b"other", other)
        channel.call(PROCLAIM, h2c.field(1, key) + h2c.field(2, b"one says"))
        assert next_value() == b"one says" == leader(channel, b"e")
        assert not next_one.done()
        channel.call(RESIGN, h2c.field(1, key))
        assert h2c.parse(next_one.result(PATIENCE_SECONDS))[4] == [other]
        assert next_value() == b"other"
        with pytest.raises(h2c.CallFailed):
            channel.call(PROCLAIM, h2c.field(1, key) + h2c.field(2, b"one again"))
    campaign(node, b"e", b"other says", other)
    assert leader(channel, b"e") == b"other says"
    for call in (PROCLAIM, RESIGN):
        with pytest.raises(h2c.CallFailed):
            channel.call(call, h2c.field(2, b"without a leader"))


def test_a_successful_campaign_has_written_its_value(node, channel):
    """If a candidate resigns while it campaigns again, the campaign either succeeds before the resignation or fails."""
    lease = grant(channel)
    with node.channel() as again, concurrent.futures.ThreadPoolExecutor() as pool:
        message = h2c.field(1, b"said") + h2c.field(2, lease) + h2c.field(3, b"new")
        for n in range(40):
            since = kv.revision(channel)
            key = campaign(node, b"said", b"old", lease)
            elected = pool.submit(again.call, CAMPAIGN, message)
            time.sleep(n % 20 / 10000)
            channel.call(RESIGN, h2c.field(1, key))
            if not elected.exception(PATIENCE_SECONDS):
                with node.channel() as watch:
                    assert b"new" in [value for _, _, value in kv.events(watch, b"said/", since + 1, kv.revision(channel))]


def test_mutual_exclusion_with_a_hundred_contenders(node):
    """No two contenders hold the lock at the same time."""
    holders = []

    def hold(_):
        key = lock(node, b"many")
        holders.append(key)
        alone = len(holders) == 1
        holders.remove(key)
        with node.channel() as channel:
            channel.call(UNLOCK, h2c.field(1, key))
        return alone

    with concurrent.futures.ThreadPoolExecutor(20) as pool:
        assert all(pool.map(hold, range(100)))
