# SPDX-License-Identifier: Apache-2.0
"""NOSPACE does not flap when the data of a cluster at its quota is deleted."""

import contextlib

import clocks
import h2raw
import kv
import pytest
import servers
from h2c import field, grpc_frame
from rpcs import GRANT, REVOKE
from storage.store_space import QUOTA_BYTES, QUOTA_FLAG, USED_UP, VALUE, accepts, has_logged, stored_bytes
from waiting import wait_until

LEASE = 7
NEARLY_STOPPED = 100_000  # raftd measures its space every 10 ms, which then takes longer than any wait of a test


@pytest.mark.parametrize("has_reclaimed", [False, True])
def test_a_member_that_frees_its_space_last_does_not_refuse_writes(raftd, tmp_path, has_reclaimed):
    with contextlib.ExitStack() as stack:
        cluster = servers.Cluster(raftd, 3, tmp_path)
        for node in cluster:
            node.clock = stack.enter_context(contextlib.closing(clocks.Clock()))
        stack.enter_context(cluster)
        for i in range(QUOTA_BYTES * 5 // 4 // len(VALUE)):
            kv.put(cluster[0], b"data/%d" % i, VALUE)
        cluster.wait_idle()
        cluster.stop()
        for node in cluster:  # under a quota, writes would stop as soon as two members are full
            node.flags = [QUOTA_FLAG]
        cluster.start()
        wait_until("all members are full", lambda: all(has_logged(node, USED_UP) for node in cluster))
        cluster.wait_idle()
        other, slow = cluster.followers()
        with h2raw.RawConnection(slow.client_port) as connection:
            with slow.clock.slowed(NEARLY_STOPPED):
                slow.clock.advance(0.02)  # the next measurement happens now
                assert connection.ping() and connection.ping()
                other.call(kv.DELETE, field(1, b"data/") + field(2, kv.prefix_end(b"data/")))
                wait_until("the other members accept a write", lambda: accepts(other, b"first"))
                applied = other.counters()["applied_index"]
                wait_until("the slow member applies it", lambda: slow.counters()["applied_index"] >= applied)
                if has_reclaimed:  # the whole compaction then lies between two measurements
                    with slow.clock.slowed(500):  # its pauses of 1 ms must end
                        wait_until("the slow member reclaims the space", lambda: stored_bytes(slow) < QUOTA_BYTES // 2)
                put = connection.open(kv.PUT, grpc_frame(kv.put_message(b"second", b"1")))
                assert connection.ping() and connection.ping()
            assert connection.answer(put).text == ""
        assert all(accepts(node, b"third") for node in cluster)


def test_data_that_is_deleted_while_a_member_measures_it_raises_no_alarm(raftd, tmp_path, clock):
    with servers.Node(raftd, tmp_path, flags=[QUOTA_FLAG, "--election-timeout=50000"], clock=clock) as node, node.channel() as channel:
        servers.wait_version_raised([node])
        channel.call(GRANT, field(1, 100000) + field(2, LEASE))
        with clock.slowed(NEARLY_STOPPED):
            clock.advance(0.02)  # the next measurement happens now: among the last puts, it would make them wait for timers
            for i in range(QUOTA_BYTES * 5 // 4 // len(VALUE)):
                channel.call(kv.PUT, kv.put_message(b"data/%d" % i, VALUE) + field(3, LEASE))
            clock.advance(0.2)
            wait_until("the member compacts to measure its data", lambda: has_logged(node, "event=storage.compacted_for_space"))
            channel.call(REVOKE, field(1, LEASE))  # unlike a delete, it does not wait for the measurement
        assert kv.put(channel, b"small", b"1")
        assert not has_logged(node, USED_UP)
