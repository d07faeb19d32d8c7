# SPDX-License-Identifier: Apache-2.0
"""Shared locks are granted while other writes fail with NOSPACE, but leave the space that deletes and compactions need."""

import os

import full_disks
import h2c
import h2raw
import kv
import members
import pytest
import servers
from full_disks import MIB, NO_SPACE, is_refused

disk_of = full_disks.disk_of  # a fixture
small = full_disks.small  # a fixture

LOCK_RESERVE_MIB = 128


def grant_session(node):
    return h2c.parse(node.call("/etcdserverpb.Lease/LeaseGrant", h2c.field(1, 3600)))[2][0]


def lock_refusal(node, session):
    """Takes a shared lock as a mount does. Returns the code and the text of the error, or None."""
    put = kv.put_message(b"\0lock:/f\0f%016x%016x%016x" % (session, 1, 1), b"s0-9") + h2c.field(3, session)
    with h2raw.RawConnection(node.client_port, timeout_seconds=servers.CALL_SECONDS) as connection:
        answer = connection.call(kv.TXN, h2c.field(2, h2c.field(2, put)))
    return (answer.code, answer.text) if answer.code else None


def test_shared_locks_leave_half_of_the_disk_reserve(small):
    node, disk = small  # the reserve is 16 MiB
    session = grant_session(node)
    disk.fill(leave=14 * MIB)
    members.wait_until(lambda: is_refused(node), "a refused write")
    assert lock_refusal(node, session) is None
    disk.fill(leave=6 * MIB)
    members.wait_until(lambda: lock_refusal(node, session) == NO_SPACE, "a refused lock")


@pytest.mark.full
def test_shared_locks_exceed_the_quota_by_a_limited_amount(raftd, tmp_path):
    stored_mib = LOCK_RESERVE_MIB + 16
    with servers.Node(raftd, tmp_path) as node:
        session = grant_session(node)
        with node.channel() as channel:
            for i in range(stored_mib):
                kv.put(channel, b"fill/%d" % i, os.urandom(MIB))
        for quota_mib, expected in ((stored_mib // 2, None), (8, NO_SPACE)):
            node.stop()
            node.flags = [f"--quota-backend-bytes={quota_mib * MIB}"]
            node.start()
            members.wait_until(lambda: is_refused(node), "a refused write")
            assert lock_refusal(node, session) == expected
