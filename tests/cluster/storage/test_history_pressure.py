# SPDX-License-Identifier: Apache-2.0
"""History gives way when it fills the index or the disk, and only then. The retention holds across restarts."""

import contextlib

import disks
import h2c
import heavy
import kv
import pytest
import servers
from full_disks import FLAGS, alarms
from h2c import field
from memory_use import MIB, SMALL, gauge
from pacing import paced
from waiting import wait_until

INDEX_LIMIT = 16 * MIB  # with SMALL
NAME_BYTES = 10000
DAY = 24 * 3600


def is_compacted(node, revision):
    try:
        kv.get(node, b"any", serializable=True, revision=revision)
    except h2c.CallFailed as failure:
        assert "compacted" in str(failure)
        return True
    return False


def name(prefix, number):
    return prefix + (b"%08d" % number).ljust(NAME_BYTES, b"n")


def churn(channel, prefix, index_bytes):
    for i in range(index_bytes // NAME_BYTES):
        kv.put(channel, name(prefix, i), b"")
        kv.delete(channel, name(prefix, i))


@pytest.fixture
def small(raftd, tmp_path):
    with servers.Node(raftd, tmp_path, flags=[SMALL]) as node, node.channel() as channel:
        servers.wait_version_raised([node])
        yield node, channel


def test_deleted_keys_never_fill_the_index(small):
    node, channel = small
    churn(channel, b"/tmp/", 2 * INDEX_LIMIT)
    assert gauge(node, "raftd_store_index_bytes") < 1.4 * INDEX_LIMIT


def test_a_large_write_is_not_rejected_for_history_that_is_under_no_pressure_yet(small):
    node, channel = small
    churn(channel, b"/tmp/", INDEX_LIMIT // 10 * 7)
    assert not is_compacted(node, 2)
    lease = heavy.grant(channel)
    for i in range(6):
        step = field(1, field(2, field(1, b"/app/%d" % i + b"n" * 1000000)))
        channel.call(kv.PUT, kv.put_message(heavy.chunk_key(b"/app/", lease, i), step) + field(3, lease))
    assert channel.call(heavy.COMMIT, field(1, b"/app/") + field(2, field(1, lease) + field(3, 6)))


def test_live_keys_that_fill_the_index_do_not_cost_a_small_history(small):
    node, channel = small
    first = kv.put(channel, b"config", b"good")
    kv.put(channel, b"config", b"bad")
    heavy.fill_index(channel)
    node.wait_idle()
    assert kv.get(channel, b"config", revision=first) == b"good"


def has_alarm_on_full_disk(node, disk):
    """Fills the disk again first, because an idle member still deletes the log files that it has kept for reuse."""
    disk.fill(leave=14 * MIB)
    node.wait_idle()
    return alarms(node)


@pytest.mark.parametrize(("history_mib", "helps"), [(0, False), (20, True)])
def test_a_disk_that_other_files_fill_costs_history_only_if_that_frees_enough(raftd, tmp_path, history_mib, helps):
    node = servers.Node(raftd, tmp_path, flags=FLAGS)
    with contextlib.ExitStack() as stack:
        try:
            disk = stack.enter_context(disks.Disk(tmp_path, node.data_dir, 200))
        except disks.NoDisk as why:
            pytest.skip(str(why))
        stack.enter_context(paced(node))
        servers.wait_version_raised([node])
        first = kv.put(node, b"config", b"good")
        for i in range(20):
            kv.put(node, b"live/%d" % i, bytes(MIB))
        for _ in range(history_mib):
            kv.put(node, b"status", bytes(MIB))
        kv.put(node, b"config", b"bad")
        node.wait_idle()
        disk.fill(leave=14 * MIB)
        if helps:
            wait_until("it has space again", lambda: is_compacted(node, first) and not alarms(node))
        else:
            wait_until("the member raises its alarm", lambda: has_alarm_on_full_disk(node, disk))
            node.wait_idle()
            assert not is_compacted(node, first)


def test_the_retention_acts_on_members_that_restart_more_often(raftd, tmp_path, clock):
    def restart_after(days):
        node.stop()
        clock.advance_wall(days * DAY)
        node.start()
        return kv.put(node, b"started", b"1")

    def is_expired(revision):
        clock.advance_wall(3600)
        clock.advance(3600)
        node.wait_idle()
        return is_compacted(node, revision)

    with servers.Node(raftd, tmp_path, flags=["--auto-compaction-retention=7d"], clock=clock) as node:
        servers.wait_version_raised([node])
        secret = kv.put(node, b"secret", b"1")
        kv.delete(node, b"secret")
        recent = restart_after(4)
        restart_after(4)
        assert any(is_expired(secret) for _ in range(48))
        assert not is_compacted(node, recent)
