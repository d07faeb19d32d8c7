# SPDX-License-Identifier: Apache-2.0
"""Leases during a NOSPACE alarm, on raftd and on etcd 3.7.1: grants fail, but existing leases are renewed, revoked and expire."""

import contextlib
import time

import disks
import h2c
import h2raw
import kv
import pytest
import servers
from conftest import PATIENT, raftd_or_skip, reference_or_skip
from waiting import wait_until

GRANT, REVOKE, KEEP_ALIVE = (f"/etcdserverpb.Lease/Lease{name}" for name in ("Grant", "Revoke", "KeepAlive"))
ALARM = "/etcdserverpb.Maintenance/Alarm"
ACTIVATE, NOSPACE = 1, 1
NO_SPACE = (8, "etcdserver: mvcc: database space exceeded")  # RESOURCE_EXHAUSTED


def error_of(node, method, message):
    """Returns the gRPC code and message of the error, or None if the call succeeds."""
    with h2raw.RawConnection(node.client_port) as connection:
        answer = connection.call(method, message)
    return None if answer.code == 0 else (answer.code, answer.text)


def raise_alarm(node, disk):
    """raftd raises the alarm when its disk is full; etcd raises it when a client requests it."""
    if disk:
        disk.fill(leave=0)
    else:
        with node.channel() as channel:
            member = h2c.parse(h2c.parse(channel.call("/etcdserverpb.Cluster/MemberList"))[2][0])[1][0]
            channel.call(ALARM, h2c.field(1, ACTIVATE) + h2c.field(2, member) + h2c.field(3, NOSPACE))


@pytest.fixture(params=["raftd", pytest.param("etcd", marks=pytest.mark.real_clock)])
def node_and_disk(request, tmp_path, clock):
    with contextlib.ExitStack() as stack:
        if request.param == "etcd":
            yield stack.enter_context(servers.Node(reference_or_skip(), tmp_path)), None
            return
        node = servers.Node(raftd_or_skip(), tmp_path, flags=[PATIENT, "--memtable-bytes", str(4 << 20)], clock=clock)
        try:
            disk = disks.Disk(tmp_path, node.data_dir, 200)
        except disks.NoDisk as why:
            pytest.skip(str(why))
        stack.callback(disk.unmount)
        yield stack.enter_context(node), disk


def test_leases_expire_and_grants_fail(node_and_disk, clock):
    node, disk = node_and_disk
    ttl, now = (200, clock.now) if disk else (6, time.monotonic)  # etcd ignores the test's clock

    def has_expired():
        clock.advance(ttl / 50)
        return kv.get(channel, b"short") is None

    with node.channel() as channel:
        long, short, revoked = (h2c.parse(channel.call(GRANT, h2c.field(1, seconds)))[2][0] for seconds in (10**6, ttl, 10**6))
        for key, lease in ((b"long", long), (b"short", short), (b"revoked", revoked)):
            channel.call(kv.PUT, kv.put_message(key, b"v") + h2c.field(3, lease))
        raise_alarm(node, disk)
        wait_until("a refusal", lambda: error_of(node, GRANT, h2c.field(1, 600)) == NO_SPACE)
        assert error_of(node, kv.PUT, kv.put_message(b"k", b"v")) == NO_SPACE
        clock.advance(ttl / 4)
        renewed = now()
        assert h2c.parse(channel.call(KEEP_ALIVE, h2c.field(1, short)))[3][0] == ttl
        channel.call(REVOKE, h2c.field(1, revoked))
        assert kv.get(channel, b"revoked") is None
        wait_until("the end of a lease", has_expired)
        assert now() - renewed >= ttl * 0.99
        assert kv.get(channel, b"long") == b"v"
