# SPDX-License-Identifier: Apache-2.0
"""Manual and automatic compaction: disk space is freed while clients write, and the members stay identical."""

import time

import bulk
import h2c
import kv
import pytest
import servers
import tiers
from rpcs import SNAPSHOT
from storage.store_space import compact, stored_bytes
from waiting import wait_until
from writers import Writers

VALUE = b"v" * (100 << 10)
WRITES = tiers.size(80, 200)
MEMTABLE_FLAG = "--memtable-bytes=1048576"
# A write waits while history is compacted. Its timeout is five seconds plus two election timeouts.
PATIENT_FLAG = "--election-timeout=50000"


def segments(nodes):
    return {path for node in nodes for path in node.files("member/store*/*.tdb")}


def hashes_match(nodes):
    hashes = set()
    for node in nodes:
        with node.channel() as channel:
            hashes.add(kv.hash_of(channel, 0))
    return len(hashes) == 1


@pytest.fixture
def cluster(raftd, tmp_path):
    with servers.Cluster(raftd, 3, tmp_path, flags=[MEMTABLE_FLAG, "--snapshot-count=50", "--snapshot-catchup-entries=20"]) as cluster:
        yield cluster


def test_space_is_freed_while_clients_write(cluster):
    leader = cluster.leader()
    with leader.channel() as channel:
        for _ in range(WRITES):
            last = kv.put(channel, b"big", VALUE)
    wait_until("all members store the values", lambda: all(stored_bytes(node) > WRITES * len(VALUE) // 2 for node in cluster))
    cluster.wait_idle()
    mostly_dead = {path for path in segments(cluster) if path.stat().st_size > 4 * len(VALUE)}  # a snapshot also leaves small ones
    assert mostly_dead
    with Writers(list(cluster), b"w/", is_paced=True) as writers:
        compact(cluster.followers()[0], last, physical=True)
        writers.wait_for_more(50)
        wait_until("the space is freed", lambda: not mostly_dead & segments(cluster))
    writers.check(cluster)
    wait_until("the members agree", lambda: hashes_match(cluster))
    for node in cluster:
        node.kill9()
    cluster.start()
    writers.check(cluster)
    for node in cluster:
        with node.channel() as channel:
            assert kv.get(channel, b"big") == VALUE
            assert kv.get(channel, b"big", revision=last) == VALUE
            with pytest.raises(h2c.CallFailed):
                kv.get(channel, b"big", revision=last - 1)
    assert hashes_match(cluster)


def test_a_member_that_missed_a_compaction_catches_up(cluster):
    away = cluster.followers()[0]
    with cluster.leader().channel() as channel:
        for i in range(30):
            kv.put(channel, b"gone/%d" % i, b"1")
            kv.put(channel, b"stays/%d" % i, b"%d" % i)
        away.kill9()
        for i in range(30):
            kv.delete(channel, b"gone/%d" % i)
        for _ in range(WRITES):
            last = kv.put(channel, b"big", VALUE)
        compact(cluster.leader(), last, physical=True)
        kv.put(channel, b"after", b"1")
    away.start()
    cluster.wait_ready()
    wait_until("the members agree", lambda: hashes_match(cluster))
    with away.channel() as channel:
        assert kv.get(channel, b"gone/7", serializable=True) is None
        assert kv.get(channel, b"stays/7", serializable=True) == b"7"
    wait_until("compacted values take no space", lambda: stored_bytes(away) < 30 * len(VALUE))


def test_auto_compaction_frees_space(raftd, tmp_path):
    with servers.Node(raftd, tmp_path, flags=[MEMTABLE_FLAG, "--auto-compaction-retention=2s"]) as node, node.channel() as channel:
        for _ in range(WRITES):
            kv.put(channel, b"big", VALUE)

        def is_small():
            kv.put(channel, b"small", b"1")
            return stored_bytes(node) < 10 * len(VALUE)

        wait_until("the history is compacted", is_small)
        assert kv.get(channel, b"big") == VALUE


def accepts_write(channel):
    try:
        return kv.put(channel, b"again", VALUE)
    except h2c.CallFailed:
        return False


def with_quota(raftd, directory, quota):
    return servers.Node(raftd, directory, flags=[MEMTABLE_FLAG, PATIENT_FLAG, f"--quota-backend-bytes={quota}"])


def test_the_quota_limits_only_live_data(raftd, tmp_path):
    quota = 12 << 20
    with with_quota(raftd, tmp_path, quota) as node, node.channel() as channel:
        for _ in range(tiers.size(2, 5) * quota // len(VALUE)):
            kv.put(channel, b"big", VALUE)
        written = 0
        with pytest.raises(h2c.CallFailed):
            while written < 3 * quota // len(VALUE):
                kv.put(channel, b"alive/%d" % written, VALUE)
                written += 1
        assert written * len(VALUE) > quota // 2
        for i in range(written):
            kv.delete(channel, b"alive/%d" % i)
        wait_until("the alarm is cleared", lambda: accepts_write(channel))


def test_a_small_quota_holds_what_fits_into_its_segments(raftd, tmp_path):
    """In memory these records take more than the quota."""
    with servers.Node(raftd, tmp_path, flags=[PATIENT_FLAG, "--quota-backend-bytes=4000000"]) as node, node.channel() as channel:
        bulk.load(node, ((b"%030d" % i, b"v" * 20) for i in range(40000)), connections=1)
        compact(node, kv.put(channel, b"last", b"1"), physical=True)
        assert kv.put(channel, b"more", b"1")
        node.wait_idle()
        assert segments([node])


def test_a_stalled_backup_is_aborted_when_writes_need_the_space(raftd, tmp_path):
    quota = 24 << 20
    with with_quota(raftd, tmp_path, quota) as node, node.channel() as channel:
        for i in range(quota // 2 // len(VALUE)):
            kv.put(channel, b"alive/%d" % i, VALUE)
        with h2c.Channel("127.0.0.1", node.client_port, servers.PATIENCE_SECONDS, h2c.WINDOW_BYTES) as saving:
            saving.send(SNAPSHOT)
            assert saving.message()
            for _ in range(2 * quota // len(VALUE)):
                kv.put(channel, b"big", VALUE)
            wait_until("the backup releases the history", lambda: stored_bytes(node) < quota)
            with pytest.raises(h2c.CallFailed, match="the stream has ended"):
                while saving.message().get(2):  # remaining_bytes, which is absent from the last message
                    pass


def test_deleting_all_keys_and_compacting_frees_all_space(raftd, tmp_path):
    """This is etcd's documented recovery from NOSPACE. A watch from the compaction revision still receives the delete events."""
    with with_quota(raftd, tmp_path, 12000000) as node, node.channel() as channel:
        with pytest.raises(h2c.CallFailed):
            for i in range(600):
                kv.put(channel, b"k/%d" % i, VALUE)
        deletion = h2c.field(1, b"k/") + h2c.field(2, b"k0")
        last = kv.revision_of(h2c.parse(channel.call("/etcdserverpb.KV/DeleteRange", deletion)))
        try:
            compact(node, last, physical=True)
        except h2c.CallFailed as error:  # a member over its quota may have compacted at that revision by itself
            assert "required revision has been compacted" in str(error)
            node.wait_idle()
        assert stored_bytes(node) < len(VALUE)
        node.kill9()
        node.start()
        with Watcher(node, b"k/1", last).channel as watch:
            assert not watch.message().get(4)
            assert len(watch.message()[11]) == 1
        with node.channel() as again:
            wait_until("the alarm is cleared", lambda: accepts_write(again))


def is_readable(channel, revision):
    try:
        return bool(kv.get(channel, b"big", revision=revision, serializable=True))
    except h2c.CallFailed:
        return False


def test_space_pressure_compacts_history_in_small_steps(raftd, tmp_path):
    quota, value = 24 << 20, VALUE[: 32 << 10]
    with with_quota(raftd, tmp_path, quota) as node, node.channel() as channel:
        first = kv.put(channel, b"big", value)
        for _ in range(quota * 3 // 4 // len(value)):
            kv.put(channel, b"big", value)
        node.wait_idle()
        assert is_readable(channel, first), "history goes though there is room"
        oldest, left = first, []
        while len(left) < 3:
            last = kv.put(channel, b"big", value)
            node.wait_idle()  # writes that outrun the compaction make it take larger steps
            if not is_readable(channel, oldest):
                oldest = next(revision for revision in range(oldest, last + 1) if is_readable(channel, revision))
                left.append((last - oldest) * len(value))
            assert (last - first) * len(value) < 2 * quota, f"history stays: {left}"
            time.sleep(0.03)
        assert min(left) > quota // 3


class Watcher:
    """One watch on a stream of its own. WatchResponse: canceled = 4, compact_revision = 5, events = 11."""

    def __init__(self, node, key, revision):
        self.channel = node.channel(servers.PATIENCE_SECONDS)
        self.channel.open(kv.WATCH, h2c.field(1, h2c.field(1, key) + h2c.field(3, revision)))

    def response(self):
        return self.channel.message()


def test_a_watch_on_a_compacted_revision_gets_the_compact_revision(cluster):
    node = cluster.leader()
    with node.channel() as channel:
        revisions = [kv.put(channel, b"k", b"%d" % i) for i in range(10)]
    compact(node, revisions[5])
    late, in_time = Watcher(node, b"k", revisions[4]), Watcher(node, b"k", revisions[5])
    with late.channel, in_time.channel:
        assert not late.response().get(4)
        answer = late.response()
        assert answer[4] == [1] and answer[5] == [revisions[5]]
        assert not in_time.response().get(4)
        assert len(in_time.response()[11]) == 5
