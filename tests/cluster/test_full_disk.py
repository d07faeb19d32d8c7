# SPDX-License-Identifier: Apache-2.0
"""A disk that runs full: reads go on, writes are refused in etcd's words before it is, nothing ends, and all goes on when there is space."""

import concurrent.futures
import contextlib
import http.client
import random
import re
import shutil

import bulk
import full_disks
import h2c
import kv
import members
import pytest
import servers
import tiers
from full_disks import FLAGS, MIB, alarms, is_refused, refusal
from pacing import paced
from peer_frames import GREETING, Dialler, Ids, greeting
from rpcs import ALARM

disk_of = full_disks.disk_of  # a fixture
small = full_disks.small  # a fixture

WRITERS, WRITES = tiers.size((40, 6), (100, 8))  # 120 or 400 MiB
# For tests that race the member's timers, and so cannot slow its clock: a request may take 25 s.
PATIENT = ["--election-timeout=10000"]


def health(node, target):
    """What a load balancer is told: status and body."""
    connection = http.client.HTTPConnection("127.0.0.1", node.client_port, timeout=servers.CALL_SECONDS)
    with contextlib.closing(connection):
        connection.request("GET", target)
        response = connection.getresponse()
        return response.status, response.read()


def fill_by_writing(node, value, most):
    """Keys until writes are refused: how many. For a moment they are, too, while a checkpoint holds two copies."""
    with node.channel() as channel:
        i = 0
        while i < most:
            try:
                kv.put(channel, b"fill/%06d" % i, value)
                i += 1
            except h2c.CallFailed:
                if is_refused(node):
                    return i
    raise AssertionError("no write was refused")


def test_writes_are_refused_before_it_is_full_and_go_on_by_themselves(small):
    node, disk = small
    with node.channel() as channel:
        first = kv.put(channel, b"key/0", b"first")
        for i in range(100):
            kv.put(channel, b"key/%d" % i, b"value %d" % i)
        member_id = kv.Status(channel).member_id
    disk.fill(leave=14 * MIB)
    members.wait_until(lambda: is_refused(node), "a refusal")
    assert members.wait_until(lambda: alarms(node), "an alarm") == [member_id]
    assert health(node, "/health") == (503, b'{"health":"false","reason":"ALARM NOSPACE"}\n')
    assert health(node, "/health?exclude=NOSPACE")[0] == health(node, "/readyz")[0] == 200
    disk.fill(leave=0)
    with node.channel() as channel:
        assert len(kv.scan(channel, b"key/")) == 100
        for i in range(50):
            kv.delete(channel, b"key/%d" % i)
        assert len(kv.scan(channel, b"key/")) == 50
    for _ in range(3):
        node.kill9()
        node.start()  # it waits until a linearizable read is answered
        assert is_refused(node)
    node.stop()
    node.start()
    disk.empty()
    members.wait_until(lambda: refusal(node) is None, "a write")
    members.wait_until(lambda: not alarms(node), "the end of the alarm")
    with node.channel() as channel:
        assert len(kv.scan(channel, b"key/")) == 50
        assert kv.get(channel, b"key/0", revision=first) == b"first", "history went, and could not help"


def test_most_of_a_small_disk_can_be_written(raftd, tmp_path, disk_of):
    """With the flags that everybody has. What is missing then, and where, the log says."""
    node = servers.Node(raftd, tmp_path, flags=PATIENT)
    disk_of(node, 100)
    with node:
        value = bytes(range(256)) * 256

        def is_most_written():
            fill_by_writing(node, value, 2000)
            return shutil.disk_usage(node.data_dir).free < 20 * MIB

        members.wait_until(is_most_written, "a disk that is nearly full")
        found = re.search(r"writes are rejected until you free (\d+) MiB path=(\S+)", node.log_path.read_text())
        assert 0 < int(found[1]) < 20 and found[2] == str(node.data_dir)
        node.kill9()
        node.start()  # the log may have let go of a file
        fill_by_writing(node, value, 2000)  # more than the disk holds: compaction makes room for keys that are only overwritten


def test_no_write_is_refused_for_history(raftd, tmp_path, disk_of):
    """However fast the same keys are written again: who is faster than history goes waits for it."""
    node = servers.Node(raftd, tmp_path, flags=FLAGS + PATIENT)
    mib, keys, writes = tiers.size((80, 20, 280), (400, 100, 1400))
    disk_of(node, mib)
    value = random.randbytes(MIB // 2)
    with node, node.channel(servers.PATIENCE_SECONDS) as channel:
        for i in range(writes):
            kv.put(channel, b"key/%d" % (i % keys), value)
    assert "writes are rejected" not in node.log_path.read_text()


@pytest.mark.parametrize("count", tiers.variants([1, 3], [1]))
def test_many_who_write_at_once_wait_for_history(raftd, tmp_path, disk_of, count):
    """What all of them have under way is more than a disk keeps free, and comes faster than checkpoints are written."""
    cluster = servers.Cluster(raftd, count, tmp_path, flags=PATIENT)
    mib, keys = tiers.size((80, 16), (200, 40))
    for node in cluster:
        disk_of(node, mib)
    value = random.randbytes(MIB // 2)

    def write(writer):
        with cluster[writer % count].channel(servers.PATIENCE_SECONDS) as channel:
            for _ in range(WRITES):
                kv.put(channel, b"key/%d" % (writer % keys), value)

    with paced(cluster), concurrent.futures.ThreadPoolExecutor(WRITERS) as pool:
        cluster.pacer.stop()  # it was for the first election
        for done in [pool.submit(write, writer) for writer in range(WRITERS)]:
            done.result()
    assert not any("writes are rejected" in node.log_path.read_text() for node in cluster)


def test_an_alarm_that_is_disarmed_comes_again_while_the_disk_is_full(small):
    node, disk = small
    disk.fill(leave=0)
    member_id = members.wait_until(lambda: alarms(node), "an alarm")[0]
    with node.channel() as channel:
        answer = h2c.parse(channel.call(ALARM, h2c.field(1, 2) + h2c.field(2, member_id) + h2c.field(3, 1)))
    assert h2c.parse(answer[2][0]) == {1: [member_id], 2: [1]}
    assert is_refused(node)
    assert members.wait_until(lambda: alarms(node), "the alarm again") == [member_id]


@pytest.mark.parametrize("small", [tiers.size(100, 200)], indirect=True)
def test_writes_fill_the_disk_themselves(small):
    node, disk = small
    value = bytes(range(256)) * 1024
    written = fill_by_writing(node, value, 1000)
    assert written > 100
    disk.fill(leave=0)
    node.kill9()
    node.start()
    with node.channel() as channel:
        for i in range(written):
            assert kv.get(channel, b"fill/%06d" % i) == value
    disk.fill(leave=0)  # a checkpoint may have let go of a file of the log
    members.wait_until(lambda: is_refused(node), "a refusal")
    disk.empty()
    usage = shutil.disk_usage(node.data_dir)
    assert usage.free < usage.total // 2


def test_a_checkpoint_without_space_waits_for_it(small):
    """The disk fills up from outside within less than the log's look at it, and writes go on meanwhile."""
    node, disk = small
    value = bytes(64 * 1024)
    with node.channel() as channel:
        kv.put(channel, b"k", b"v")
        disk.fill(leave=0)
        written = 0
        try:
            for written in range(1000):
                kv.put(channel, b"fill/%06d" % written, value)
        except h2c.CallFailed:
            pass
    assert node.is_running()
    node.kill9()
    node.start()
    disk.empty()
    members.wait_until(lambda: refusal(node) is None, "a write")
    with node.channel() as channel:
        assert len(kv.scan(channel, b"fill/", page=50)) >= written
        for i in range(100):
            kv.put(channel, b"more/%d" % i, value)
    members.wait_until(lambda: node.files("member/store/*.tdb"), "a checkpoint")


def test_a_follower_with_a_full_disk_stops_nobody(raftd, tmp_path, disk_of):
    cluster = servers.Cluster(raftd, 3, tmp_path, flags=FLAGS)
    disk = disk_of(cluster[0])
    value = bytes(range(256)) * 256
    count = tiers.size(300, 800)  # 19 or 50 MiB, more than the follower's log has room for
    with paced(cluster):
        if cluster.leader() is cluster[0]:  # its neighbours choose another
            cluster[0].pause()
            members.wait_until(lambda: cluster.leader(), "another leader")
            cluster[0].resume()
        disk.fill(leave=0)
        members.wait_until(lambda: alarms(cluster[1]), "an alarm")
        leader = cluster.leader()
        with leader.channel() as channel:
            for i in range(count):
                kv.put(channel, b"key/%06d" % i, value)
        assert cluster[0].is_running() and is_refused(cluster[0])
        with cluster[0].channel() as channel:
            kv.get(channel, b"key/000000", serializable=True)
        disk.empty()
        with cluster[0].channel() as channel:
            last = b"key/%06d" % (count - 1)
            members.wait_until(lambda: kv.get(channel, last, serializable=True) == value, "the follower's catching up")
        members.wait_until(lambda: not alarms(leader), "the end of the alarm")
        assert refusal(cluster[0]) is None


def test_who_is_new_waits_until_it_can_be_written_down(raftd, tmp_path, disk_of):
    """A member is remembered before it is heard; one that finds no space for that goes on, and hears it later."""
    cluster = servers.Cluster(raftd, 3, tmp_path, flags=FLAGS)
    disk = disk_of(cluster[0])
    with paced(cluster):
        ids = Ids(cluster)
        disk.fill(leave=0)
        members.wait_until(lambda: alarms(cluster[1]), "an alarm")
        members.wait_until(lambda: disk.free() == 0 or disk.fill(leave=0), "a disk without a block")
        stranger = greeting(ids.cluster, 4711, ids.members[0], urls=["http://127.0.0.1:1"])
        with Dialler(cluster[0]) as dialler:
            dialler.send(stranger)
            members.wait_until(lambda: "event=peer.record_failed" in cluster[0].log_path.read_text(), "the reason")
        assert cluster[0].is_running()
        disk.empty()
        with Dialler(cluster[0]) as dialler:
            dialler.send(stranger)
            assert dialler.answer()[0] == GREETING


def test_a_leader_with_a_full_disk_gives_the_lead_away(raftd, tmp_path, disk_of):
    cluster = servers.Cluster(raftd, 3, tmp_path, flags=FLAGS)
    full = [disk_of(node) for node in cluster]
    with paced(cluster):
        leader = cluster.leader()
        full[list(cluster).index(leader)].fill(leave=0)
        others = [node for node in cluster if node is not leader]
        members.wait_until(lambda: any(node.is_leader() for node in others), "another leader")
        members.wait_until(lambda: all(refusal(node) is None for node in others), "writes")
        assert is_refused(leader)
        second = cluster.leader()
        full[list(cluster).index(second)].fill(leave=0)
        members.wait_until(lambda: all(is_refused(node) for node in cluster), "a refusal where no quorum has space")
        full[list(cluster).index(leader)].empty()
        members.wait_until(lambda: refusal(leader) is None, "writes where a quorum has")


def segments(directory):
    """{name: inode}"""
    return {path.name: path.stat().st_ino for path in directory.glob("*.tdb")}


def test_a_snapshot_that_finds_no_space_is_gone_on_with_when_there_is_some(raftd, tmp_path, disk_of):
    """The disk is full to the last byte in the middle of it: what was received stays, nothing more is taken, nothing is sent twice."""
    flags = ["--memtable-bytes", str(MIB), "--snapshot-count", "100", "--snapshot-catchup-entries", "50"]
    cluster = servers.Cluster(raftd, 3, tmp_path, flags=flags)
    mib, free_mib, keys = tiers.size((100, 16, 6144), (300, 36, 16384))  # 24 or 64 MiB of values
    disk = disk_of(cluster[0], mib)
    partial = cluster[0].data_dir / "member" / "store.1"
    noise = random.randbytes(MIB)
    with paced(cluster):
        cluster.wait_idle()
        cluster[0].kill9()
        leader = members.wait_until(cluster.leader, "a leader")
        bulk.load(leader, ((b"fill/%06d" % i, noise[i * 7 : i * 7 + 4096]) for i in range(keys)))
        with leader.channel() as channel:
            for _ in range(200):  # the load alone has too few entries to push the first ones out of the log
                kv.put(channel, b"entry", b"")
        cluster.wait_idle()
        disk.fill(leave=free_mib * MIB)  # for the member's reserve and a part of the snapshot
        cluster[0].start(wait=False)
        members.wait_until(lambda: "low on disk space" in cluster[0].log_path.read_text(), "a refusal in words")
        members.wait_until(lambda: "storage" not in cluster[0].counters()["pending"], "the end of what was being written")
        disk.fill(leave=0)
        held = segments(partial)
        assert len(held) > 3 and not (partial.parent / "current").exists()
        cluster.pacer.wait(5)
        assert segments(partial) == held
        disk.empty()
        members.wait_until((partial.parent / "current").exists, "the rest of the snapshot")
        cluster[0].wait_ready()
        assert held.items() <= segments(partial).items()
        with cluster[0].channel() as channel:
            assert kv.get(channel, b"fill/%06d" % (keys - 1)) == noise[(keys - 1) * 7 :][:4096]
