# SPDX-License-Identifier: Apache-2.0
"""Maintenance.HashKV: replicas have one hash for one revision, however each of them keeps it; and it holds up nobody."""

import os
import random
import re

import h2c
import kv
import pytest
import servers
import tiers
from conftest import rounds
from h2raw import RawConnection
from pacing import paced
from traced import Traced, whole_calls, why_not
from waiting import wait_until
from writers import Writers

SMALL = ["--snapshot-count=100", "--snapshot-catchup-entries=50", "--memtable-bytes=1048576"]
COMPACT = "/etcdserverpb.KV/Compact"
OUT_OF_RANGE = 11
CALL_SECONDS = servers.CALL_SECONDS
SLICES = tiers.size(16, 64)  # of the hash of a large store, 1 MiB each
LARGE_READ = 4096  # bytes: of a file that is opened only its head is read


@pytest.fixture
def cluster(raftd, tmp_path):
    """Three members that seal and forget early."""
    with paced(servers.Cluster(raftd, 3, tmp_path, SMALL)) as cluster:
        yield cluster


@pytest.fixture
def node(raftd, tmp_path):
    with paced(servers.Node(raftd, tmp_path)) as node:
        yield node


def ask_at_once(node, raw, calls):
    """Returns the streams of the calls, (path, message), which all are in the member's socket before it reads the first."""
    assert raw.ping()
    node.pause()
    os.waitid(os.P_PID, node.pid, os.WSTOPPED)
    streams = [raw.open(path, h2c.grpc_frame(message)) for path, message in calls]
    node.resume()
    return streams


def hashes(nodes, revision):
    """Of each member, once it is at that revision."""
    found = []
    for node in nodes:
        with node.channel(CALL_SECONDS) as channel:
            kv.get(channel, b"up to date?")
            found.append(kv.hash_of(channel, revision))
    return found


def check_equal(nodes, revision):
    first, *others = hashes(nodes, revision)
    assert first[1] == revision
    assert all(other == first for other in others), f"revision {revision}: {[first, *others]}"
    return first[0]


def newest(node):
    with node.channel(CALL_SECONDS) as channel:
        return kv.revision(channel)


def test_members_are_equal_under_load_and_at_every_revision(cluster):
    chance = random.Random(tiers.seed())
    with Writers(list(cluster), b"hash/", value_bytes=4096) as writers:
        seen = {}
        for _ in range(rounds(4)):
            writers.wait_for_more(100)
            revision = newest(chance.choice(list(cluster)))
            seen[revision] = check_equal(cluster, revision)
    assert len(set(seen.values())) == len(seen), f"revisions of one hash: {seen}"
    for node in cluster:
        with node.channel(CALL_SECONDS) as channel:
            kv.get(channel, b"up to date?")
            assert kv.hash_of(channel) == kv.hash_of(channel, newest(node))
    # What a revision saw stays, over restarts too.
    cluster[0].stop()
    cluster[0].start(wait=False)
    cluster.wait_ready()
    for revision, value in seen.items():
        assert check_equal(cluster, revision) == value
    check_equal(cluster, 1)


def test_a_member_that_was_sent_a_snapshot_is_equal(cluster):
    away = cluster.followers()[0]
    away.kill9()
    with Writers([node for node in cluster if node is not away], b"away/") as writers:
        with servers.truncating_log(cluster.running()):
            writers.wait_for_more(tiers.size(300, 600))
        away.start(wait=False)
        writers.wait_for_more(100)
    cluster.wait_ready()
    cluster.wait_idle()
    wait_until("the snapshot is logged", lambda: "snapshot installed" in away.log_path.read_text())
    last = newest(cluster[0])
    for revision in sorted({2, last, last // 2, random.Random(tiers.seed()).randrange(2, last)}):
        check_equal(cluster, revision)


def test_compacted_revisions_keep_their_hash_for_a_while(cluster):
    """Of the last ten compactions: what it was before, and the same on all members."""
    expected = {}
    for i in range(12):
        with cluster.leader().channel(CALL_SECONDS) as channel:
            for _ in range(3):
                revision = kv.put(channel, b"k%d" % (i % 2), b"v")
        expected[revision] = check_equal(cluster, revision)
        cluster[i % 3].call(COMPACT, h2c.field(1, revision))
        cluster.wait_idle()
    *forgotten, first = list(expected)[:3]
    for revision in list(expected)[2:]:
        assert check_equal(cluster, revision) == expected[revision]
    for node in cluster:
        with RawConnection(node.client_port, timeout_seconds=CALL_SECONDS) as raw:
            for revision in (*forgotten, first + 1):
                answer = raw.call(kv.HASH_KV, h2c.field(1, revision))
                assert (answer.code, answer.text) == (OUT_OF_RANGE, "etcdserver: mvcc: required revision has been compacted")


def test_a_revision_to_come_is_refused(node):
    with node.channel() as channel:
        kv.put(channel, b"k", b"v")
    with RawConnection(node.client_port, timeout_seconds=CALL_SECONDS) as raw:
        answer = raw.call(kv.HASH_KV, h2c.field(1, 3))
        assert (answer.code, answer.text) == (OUT_OF_RANGE, "etcdserver: mvcc: required revision is a future revision")
        assert raw.call(kv.HASH_KV, h2c.field(1, 2)).code == 0


def test_a_large_store_is_hashed_beside_everything_else(node):
    """In many slices: whoever asks for a key just after is answered long before."""
    with node.channel(CALL_SECONDS) as channel:
        for i in range(SLICES):
            kv.put(channel, b"large/%03d" % i, random.randbytes(1 << 20))
    node.wait_idle()
    small = (kv.RANGE, kv.get_message(b"small", serializable=True))
    with node.pacer.held(), RawConnection(node.client_port, timeout_seconds=CALL_SECONDS) as raw:
        hashing, *asking = ask_at_once(node, raw, [(kv.HASH_KV, b""), *[small] * 4])
        assert all(raw.answer(stream).code == 0 for stream in asking)
        assert hashing not in raw.answers
        assert raw.answer(hashing).code == 0


def test_segments_are_read_before_a_hash_walks_over_them(raftd, tmp_path):
    """By another thread: the one that answers everybody must not wait for the disk. It finds them in memory, through their maps."""
    if reason := why_not():
        pytest.skip(reason)
    node = Traced(raftd, tmp_path, flags=SMALL)
    node.watched = ("read", "pread64")
    ahead = set()
    with paced(node):
        with node.channel(CALL_SECONDS) as channel:
            written = 0
            while len(node.files("member/store*/*.tdb")) < 3:  # of those that were written, all but the last are surely read from
                kv.put(channel, b"large/%03d" % written, random.randbytes(100000))
                written += 1
                node.wait_idle()
            kv.hash_of(channel)
        loop = node.pid
        node.stop()
    for thread, text, *_ in whole_calls(node.whole_trace()):
        call = re.match(r"(p?read)(?:64)?\(\d+<([^>]*\.tdb)>.* = (\d+)$", text)
        if call and int(call[3]) >= LARGE_READ:
            assert int(thread) != loop, f"the loop read {call[2]} from the disk"
            ahead.add(call[2])
    assert len(ahead) >= 2, ahead


def test_clients_that_leave_before_their_hash_is_there(node):
    with node.channel(CALL_SECONDS) as channel:
        for i in range(SLICES):
            kv.put(channel, b"large/%03d" % i, random.randbytes(1 << 20))
        leaving = [node.channel() for _ in range(20)]
        for other in leaving:
            other.send(kv.HASH_KV, b"")
        kv.get(channel, b"x")
        for other in leaving:
            other.close()
        assert kv.hash_of(channel)[1] == SLICES + 1


def test_no_more_hashes_at_once_than_there_may_be(node):
    """The limit is 64 (HASHES_MAX): those beyond it are told, those within it get theirs."""
    with node.channel(CALL_SECONDS) as channel:
        for i in range(SLICES // 2):
            kv.put(channel, b"large/%03d" % i, random.randbytes(1 << 20))
        expected = kv.hash_of(channel)[0]
    with node.pacer.held(), RawConnection(node.client_port, timeout_seconds=CALL_SECONDS) as raw:
        answers = [raw.answer(stream) for stream in ask_at_once(node, raw, [(kv.HASH_KV, b"")] * 80)]
    assert [answer.text for answer in answers if answer.code] == ["etcdserver: too many requests"] * 16
    assert all(h2c.parse(answer.body[5:])[2] == [expected] for answer in answers if not answer.code)
