# SPDX-License-Identifier: Apache-2.0
"""Members on small disks, and how they reject writes when the disk is full."""

import disks
import h2c
import h2raw
import kv
import pytest
import servers
from pacing import paced
from rpcs import ALARM

NO_SPACE = (8, "etcdserver: mvcc: database space exceeded")  # RESOURCE_EXHAUSTED
MIB = 1 << 20
FLAGS = ["--memtable-bytes", str(4 * MIB)]  # so on a disk of 200 MB it is short of space below 2 * (4 + 4) MiB


def refusal(node):
    """Tries a write. Returns the code and the message of its error, or None."""
    with h2raw.RawConnection(node.client_port, timeout_seconds=servers.CALL_SECONDS) as connection:
        answer = connection.call(kv.PUT, kv.put_message(b"refused?", b"v"))
    return None if answer.code == 0 else (answer.code, answer.text)


def is_refused(node):
    return refusal(node) == NO_SPACE


def alarms(node):
    """The ids of the members for which there is an alarm."""
    with node.channel() as channel:
        answer = h2c.parse(channel.call(ALARM))
    found = map(h2c.parse, answer.get(2, []))
    return [alarm[1][0] for alarm in found if alarm[2][0] == 1]


@pytest.fixture
def disk_of(tmp_path):
    """Gives a node, before its start, a disk of that size."""
    made = []

    def make(node, mib=200):
        try:
            made.append(disks.Disk(tmp_path, node.data_dir, mib))
        except disks.NoDisk as why:
            pytest.skip(str(why))
        return made[-1]

    yield make
    for disk in made:
        disk.unmount()


@pytest.fixture
def small(request, raftd, tmp_path, disk_of):
    """One member and its disk, of 200 MiB unless the test gives a size."""
    node = servers.Node(raftd, tmp_path, flags=FLAGS)
    disk = disk_of(node, getattr(request, "param", 200))
    with paced(node):
        yield node, disk
