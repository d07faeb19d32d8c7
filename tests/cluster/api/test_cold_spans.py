# SPDX-License-Identifier: Apache-2.0
"""Requests that read many uncached values at once: worker threads read them, and read no more than is needed."""

import os

import disks
import kv
import pytest
import servers
import tiers
from h2c import field, parse
from pacing import paced

KEYS = 200
LONG = 100_000  # bytes of a value
ALL = KEYS * LONG
FLAGS = ["--memtable-bytes=1048576", "--scrub-time=0s", *servers.LOOKED_INTO]
WARM = 1100  # consecutive cache hits after which a member assumes that the next read hits too

SPAN = field(1, b"/b/") + field(2, b"/b0")
PUT = field(2, field(2, kv.put_message(b"other", b"new")))


def put_and_range(options=b""):
    return PUT + field(2, field(1, SPAN + options))


def put_if_all_differ(target):
    """Compares against an empty value, or against revision 0."""
    return field(1, field(1, 3) + field(2, target) + field(3, b"/b/") + field(64, b"/b0")) + PUT


BY_MOD, BY_VALUE = 2, 3
WRITES = {
    "range": (kv.TXN, put_and_range()),
    "compare": (kv.TXN, put_if_all_differ(BY_VALUE)),
    "delete": (kv.DELETE, SPAN + field(3, 1)),
}


def reads_of(node):
    """Returns the bytes read from disk by the event loop, and by all threads."""
    return disks.read_bytes(f"{node.pid}/task/{node.pid}"), disks.read_bytes(node.pid)


def stored_bytes(node):
    """Estimates the data in the segments, which are sparse files with a TDB header for each chunk."""
    return sum(path.stat().st_blocks * 512 for path in node.files("member/store*/*.tdb")) / 1.02


def grow_cold(cluster, disk_path):
    if reason := disks.why_not_cold(disk_path):
        pytest.skip(reason)
    with cluster.leader().channel(servers.PATIENCE_SECONDS) as channel:
        for i in range(KEYS):
            kv.put(channel, b"/b/%04d" % i, os.urandom(LONG))
        cluster.wait_idle()
        while any(stored_bytes(node) <= ALL + LONG * 10 for node in cluster):
            kv.put(channel, b"/c", os.urandom(LONG * 10))
            cluster.wait_idle()
    cluster.stop()
    for node in cluster:
        disks.make_cold(node, disk_path)
    cluster.start()
    cluster.wait_idle()


def grow_warm(cluster):
    """Each member has recently served only reads and writes that needed no disk access."""
    for node in cluster:
        with node.channel(servers.PATIENCE_SECONDS) as channel:
            for i in range(WARM // len(cluster.running()) + 1):
                kv.put(channel, b"/new/%d" % i, b"")
            for _ in range(WARM):
                kv.get(channel, b"/none", serializable=True)


def ask(cluster, path, message):
    """Sends the request to the first member. Returns the response and what each member has read for it."""
    before = [reads_of(node) for node in cluster]
    answer = cluster[0].call(path, message, servers.PATIENCE_SECONDS)
    for node in cluster:
        node.call(kv.RANGE, kv.get_message(b"applied?"), servers.PATIENCE_SECONDS)
    return answer, [(loop - was[0], total - was[1]) for was, (loop, total) in zip(before, map(reads_of, cluster), strict=True)]


@pytest.mark.parametrize(
    ("kind", "count", "is_warm"),
    tiers.variants(
        [*((kind, count, False) for kind in WRITES for count in (1, 3)), ("range", 1, True), ("compare", 3, True)],
        [("compare", 3, False), ("delete", 3, False), ("range", 1, True)],
    ),
)
def test_the_loop_reads_no_span_of_a_write(raftd, tmp_path, disk_path, kind, count, is_warm):
    with paced(servers.Cluster(raftd, count, tmp_path, flags=FLAGS)) as cluster:
        grow_cold(cluster, disk_path)
        if is_warm:
            grow_warm(cluster)
        answer, reads = ask(cluster, *WRITES[kind])
    assert (parse(answer)[2] == [1]) if kind == "compare" else (len(answer) > ALL)
    assert reads[0][1] >= ALL // 2
    assert all(loop < ALL // 4 for loop, _ in reads), reads
    if kind != "compare":
        assert all(total < ALL // 4 for _, total in reads[1:]), "only the member that answers needs them"


@pytest.mark.parametrize(
    "message",
    [put_and_range(field(8, 1)), put_and_range(field(9, 1)), put_and_range(field(3, 2)), put_if_all_differ(BY_MOD)],
    ids=["keys_only", "count_only", "limit", "revisions"],
)
def test_a_write_fetches_no_values_that_it_does_not_read(raftd, tmp_path, disk_path, message):
    with paced(servers.Cluster(raftd, 1, tmp_path, flags=FLAGS)) as cluster:
        grow_cold(cluster, disk_path)
        answer, [(_, total)] = ask(cluster, kv.TXN, message)
    assert parse(answer)[2] == [1]
    assert total < ALL // 2


def test_a_long_range_detects_uncached_data(raftd, tmp_path, disk_path):
    """The first batches are read on the event loop, in file order."""
    # The clock is not slowed, because the loop checks for disk reads once a millisecond. This election timeout gives a request 105 s.
    flags = ["--memtable-bytes=8388608", "--scrub-time=0s", "--election-timeout=50000", *servers.LOOKED_INTO]
    with servers.Cluster(raftd, 1, tmp_path, flags=flags) as cluster:
        grow_cold(cluster, disk_path)
        grow_warm(cluster)
        answer, [(loop, total)] = ask(cluster, kv.RANGE, SPAN)
    assert len(answer) > ALL
    assert total >= ALL // 2
    assert loop < ALL // 2
