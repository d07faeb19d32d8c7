# SPDX-License-Identifier: Apache-2.0
"""Data that is not in the page cache, as after a boot or when it exceeds memory, must not stall other requests."""

import concurrent.futures
import random

import disks
import kv
import pytest
import servers
import tiers
from pacing import paced

KEYS = tiers.size(600, 3000)
SAMPLE = KEYS // tiers.size(2, 6)
LONG = 40_000  # bytes of a value
FLAGS = ["--memtable-bytes=1048576", "--scrub-time=0s", *servers.LOOKED_INTO]
FEW_WAITS = tiers.size(25, 100)  # the store is about twice as many times the 512 KiB that the kernel may read around a page


def key(number):
    return b"key/%06d" % number


def value(number):
    return b"%d." % number * (LONG // len(b"%d." % number))


def waits_of_loop(node):
    """Returns how often the member's thread has waited for a page."""
    with open(f"/proc/{node.pid}/task/{node.pid}/stat") as f:
        return int(f.read().rsplit(")", 1)[1].split()[9])


def read_from_disk(node):
    return disks.read_bytes(node.pid)


def grow_cold(nodes, leader, disk_path):
    """Evicts all data of the members from the page cache."""
    if reason := disks.why_not_cold(disk_path):
        pytest.skip(reason)
    with leader.channel() as channel:
        for i in range(KEYS):
            kv.put(channel, key(i), value(i))
    servers.wait_idle(nodes)
    for node in nodes:
        node.stop()
    for node in nodes:
        disks.make_cold(node, disk_path)


@pytest.fixture
def cold(raftd, tmp_path, disk_path):
    """Its clock is not slowed: raftd checks for page faults once a millisecond, so a slow clock lets more of them happen."""
    with servers.Node(raftd, tmp_path, flags=[*FLAGS, "--election-timeout=50000"]) as node:
        grow_cold([node], node, disk_path)
        node.start()
        node.wait_idle()
        yield node


def test_the_loop_waits_for_no_value(cold):
    before, read_before = waits_of_loop(cold), read_from_disk(cold)
    numbers = random.Random(1).sample(range(KEYS), SAMPLE)
    with cold.channel() as channel:
        for i in numbers:
            assert kv.get(channel, key(i), serializable=i % 2) == value(i)
    assert read_from_disk(cold) - read_before >= len(numbers) * LONG // 2
    assert waits_of_loop(cold) - before < FEW_WAITS


def test_the_loop_waits_for_no_range_of_a_transaction(cold):
    """Some ranges are in a nested transaction, and each is longer than one batch."""
    before, read_before = waits_of_loop(cold), read_from_disk(cold)
    field = kv.h2c.field
    span = SAMPLE // 5
    ops = [field(2, field(1, field(1, key(i)) + field(2, key(i + span)))) for i in range(0, 10 * span, span)]
    with cold.channel(servers.PATIENCE_SECONDS) as channel:
        answer = channel.call(kv.TXN, b"".join(ops[:5]) + field(2, field(4, b"".join(ops[5:]))))
    assert len(answer) > 10 * span * (LONG - 10)
    assert read_from_disk(cold) - read_before >= 10 * span * LONG // 2
    assert waits_of_loop(cold) - before < FEW_WAITS


@pytest.mark.parametrize("count", [pytest.param(1, marks=pytest.mark.full), 3])
def test_the_loop_waits_for_no_overwritten_value(raftd, tmp_path, disk_path, count):
    """A put needs the create revision, which is stored with the old value."""
    with paced(servers.Cluster(raftd, count, tmp_path, flags=FLAGS)) as cluster:
        grow_cold(cluster, cluster.leader(), disk_path)
        cluster.start()
        cluster.wait_idle()
        before = sum(map(waits_of_loop, cluster))
        with cluster.leader().channel() as channel:
            for i in random.Random(2).sample(range(KEYS), SAMPLE):
                kv.put(channel, key(i), b"new")
        cluster.wait_idle()
        assert sum(map(waits_of_loop, cluster)) - before < FEW_WAITS


def test_a_listing_reads_no_values(cold):
    before = read_from_disk(cold)
    with cold.channel() as channel:
        answer = channel.call(servers.RANGE, kv.h2c.field(1, b"key/") + kv.h2c.field(2, b"key0") + kv.h2c.field(8, 1))
    found = [kv.h2c.parse(row)[1][0] for row in kv.h2c.parse(answer)[2]]
    assert found == [key(i) for i in range(KEYS)]
    assert read_from_disk(cold) - before < KEYS * LONG // 4


def test_the_loop_waits_for_no_history(cold):
    before, read_before = waits_of_loop(cold), read_from_disk(cold)
    with cold.channel(servers.PATIENCE_SECONDS) as channel:
        channel.open(kv.WATCH, kv.h2c.field(1, kv.h2c.field(1, b"key/") + kv.h2c.field(2, b"key0") + kv.h2c.field(3, 2)))
        found = []
        while len(found) < KEYS:
            found += [kv.h2c.parse(event) for event in channel.message().get(11, [])]
    assert [kv.h2c.parse(event[2][0])[1][0] for event in found] == [key(i) for i in range(KEYS)]
    assert read_from_disk(cold) - read_before >= KEYS * LONG // 2
    assert waits_of_loop(cold) - before < FEW_WAITS


OVERWRITTEN = SAMPLE


def overwrite(channel):
    """Returns the first revision of the changes."""
    return min(kv.put(channel, key(i), b"new") for i in random.Random(3).sample(range(KEYS), OVERWRITTEN))


def append(channel):
    """Returns the first revision of the changes."""
    numbers = random.Random(3).sample(range(KEYS), OVERWRITTEN)
    return min(kv.patch(channel, key(i), len(value(i)), len(value(i)), 0, b"new") for i in numbers)


def events_of(cold, change, is_late, options=b""):
    """Returns the events of a watch, either live or from uncached history. The event loop must not wait for the disk."""
    first = 0
    if is_late:
        with cold.channel(servers.PATIENCE_SECONDS) as channel:
            first = change(channel)
            for i in range(100):  # into a segment, with what was overwritten
                kv.put(channel, b"other", value(i))
        cold.wait_idle()
        cold.stop()
        disks.make_cold(cold, cold.directory)
        cold.start()
        cold.wait_idle()
    before, read_before = waits_of_loop(cold), read_from_disk(cold)
    field = kv.h2c.field
    watch = field(1, b"key/") + field(2, b"key0") + field(3, first) + options
    with cold.channel(servers.PATIENCE_SECONDS) as channel, cold.channel(servers.PATIENCE_SECONDS) as other:
        channel.open(kv.WATCH, field(1, watch))
        assert channel.message()[3] == [1]  # created
        found = []
        with concurrent.futures.ThreadPoolExecutor(1) as pool:  # raftd drops a client that reads nothing for 20 s
            changing = None if is_late else pool.submit(change, other)
            while len(found) < OVERWRITTEN:
                found += [kv.h2c.parse(event) for event in channel.message().get(11, [])]
        assert is_late or changing.result()
    assert read_from_disk(cold) - read_before >= OVERWRITTEN * LONG // 2
    assert waits_of_loop(cold) - before < FEW_WAITS
    return found


@pytest.mark.parametrize("is_late", [False, True])
def test_the_loop_waits_for_no_previous_value(cold, is_late):
    for event in events_of(cold, overwrite, is_late, kv.h2c.field(6, 1)):
        old = kv.h2c.parse(event[3][0])
        assert old[5][0] == value(int(old[1][0].split(b"/")[1]))


@pytest.mark.parametrize("is_late", [False, True])
def test_the_loop_waits_for_no_base_of_an_append(cold, is_late):
    """An etcd client receives the full value, whose base is in a different file than the delta."""
    for event in events_of(cold, append, is_late):
        new = kv.h2c.parse(event[2][0])
        assert new[5][0] == value(int(new[1][0].split(b"/")[1])) + b"new"
