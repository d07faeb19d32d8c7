# SPDX-License-Identifier: Apache-2.0
"""A disk that stops doing anything: its member does not lead, nobody else notices, and all is as before when it goes on."""

import concurrent.futures
import contextlib
import subprocess

import h2c
import kv
import members
import pytest
import servers
import tiers
from conftest import rounds, terms
from disks import Disk, NoDisk
from h2raw import RawConnection
from node.leasing import grant, put
from pacing import TICK_SECONDS, paced
from rpcs import KEEP_ALIVE
from waiting import wait_until
from writers import Writers

DISK_MIB = tiers.size(60, 300)
CALL_SECONDS = servers.CALL_SECONDS
TTL = 2
WRITERS = tiers.size(1, 4)
SLOW_SECONDS = 0.3  # less than an election timeout: it leads on


class StallingDisk(Disk):
    """Frozen, a file system lets every write wait until it thaws; whoever writes cannot even be killed."""

    frozen = False

    def freeze(self):
        done = subprocess.run(["fsfreeze", "-f", str(self.where)], capture_output=True, text=True, check=False)
        if done.returncode:
            raise NoDisk(f"fsfreeze: {done.stderr.strip()}")
        self.frozen = True

    def thaw(self):
        if self.frozen:
            subprocess.run(["fsfreeze", "-u", str(self.where)], check=True)
        self.frozen = False

    def __exit__(self, *_):
        self.thaw()
        self.unmount()


@pytest.fixture
def stalling(raftd, tmp_path):
    """(three members, {member: its disk})"""
    cluster = servers.Cluster(raftd, 3, tmp_path, flags=["--strict-reconfig-check=false"])
    with contextlib.ExitStack() as stack:
        try:
            disks = {node: stack.enter_context(StallingDisk(tmp_path, node.data_dir, DISK_MIB)) for node in cluster}
            disks[cluster[0]].freeze()
            disks[cluster[0]].thaw()
        except (NoDisk, FileNotFoundError) as reason:
            pytest.skip(str(reason))
        stack.enter_context(paced(cluster))
        stack.callback(lambda: [disk.thaw() for disk in disks.values()])  # first: a member that waits for a frozen disk cannot be killed
        cluster.wait_idle()
        yield cluster, disks


def stall(cluster, disks, node):
    """Freezes the member's disk. The clock goes on without it."""
    cluster.pacer.stalled = {node}
    disks[node].freeze()


def resume(cluster, disks, node):
    cluster.pacer.stalled = set()
    disks[node].thaw()


def leader_stays(cluster, nodes):
    """No election takes place for five election timeouts."""
    before = terms(nodes)
    cluster.pacer.wait(5)
    assert terms(nodes) == before and len(set(before)) == 1


def log_of(node, since=0):
    return node.log_path.read_text(errors="replace")[since:]


def test_a_leader_whose_disk_stalls_is_followed_by_another(stalling):
    cluster, disks = stalling
    for i in range(rounds(tiers.size(1, 2))):
        old = cluster.leader()
        others = [node for node in cluster if node is not old]
        with Writers(others, b"leader/%d/" % i, WRITERS) as writers:
            writers.wait_for_more(50)
            mark = len(log_of(old))
            stall(cluster, disks, old)
            # It gives up within two election timeouts (the simulator and test_node_leader hold it to that); an election may follow,
            # should nobody take what it hands over.
            wait_until("another leader", lambda others=others: any(node.is_leader() for node in others))
            writers.wait_for_more(50)
            wait_until("news of the stall", lambda old=old, mark=mark: "event=storage.disk_stalled" in log_of(old, mark))
            # It stays like that as long as the disk does: nobody is disturbed.
            leader_stays(cluster, others)
            assert "candidate" not in log_of(old, mark), log_of(old, mark)
            writers.wait_for_more(50)
            resume(cluster, disks, old)
            wait_until("news of the disk", lambda old=old, mark=mark: "event=storage.disk_recovered" in log_of(old, mark))
            cluster.wait_ready()
        writers.check(cluster)
        assert len(kv.hashes(cluster, CALL_SECONDS)) == 1


def test_a_leader_whose_disk_stalls_ends_no_lease(stalling):
    """It knows nothing of renewals that the next one has answered, and counts on."""
    cluster, disks = stalling
    old = cluster.leader()
    others = [node for node in cluster if node is not old]
    pacer, renewals = cluster.pacer, []

    def renew_until(what, condition):
        """The clock ticks only here, once for each renewal. A renewal between two leaders waits for ticks, so it is not waited for."""

        def renew():
            if pacer.tick():
                renewals.append(raw.open(KEEP_ALIVE, h2c.grpc_frame(h2c.field(1, lease))))
            return condition()

        wait_until(what, renew)

    def renew_for(seconds):
        end = len(renewals) + seconds / TICK_SECONDS
        renew_until(f"{seconds} s have passed", lambda: len(renewals) >= end)

    channel, raw = others[0].channel(), RawConnection(others[0].client_port, timeout_seconds=CALL_SECONDS)
    with channel, raw, Writers(others, b"lease/", WRITERS), contextlib.ExitStack() as holding:  # who writes nothing notices nothing
        holding.enter_context(pacer.held())
        lease = grant(channel, TTL)
        put(channel, b"k", b"1", lease)
        stall(cluster, disks, old)
        renew_until("another leader", lambda: any(node.is_leader() for node in others))
        renew_for(2 * TTL)
        resume(cluster, disks, old)
        renew_until("the disk goes on", lambda: "event=storage.disk_recovered" in log_of(old))
        renew_for(TTL)
        assert kv.get(channel, b"k") == b"1"
        holding.close()  # a renewal that was lost is repeated by a timer
        answers = [raw.answer(stream) for stream in renewals]
    assert answers[-1].code == 0
    assert all(h2c.parse(answer.body[5:]).get(3) == [TTL] for answer in answers if answer.code == 0)


def test_a_leader_on_a_slow_disk_tells_of_its_own_removal(stalling):
    """The others do without its disk, and know that it has gone before it does."""
    cluster, disks = stalling
    leader, other = cluster.leader(), cluster.followers()[0]
    leader_id = members.id_of(leader)
    members.add(other, "http://127.0.0.1:1", True)
    cluster.wait_idle()
    with cluster.pacer.held(), concurrent.futures.ThreadPoolExecutor() as pool:
        stall(cluster, disks, leader)
        try:
            removed = pool.submit(members.remove, leader, leader_id)
            wait_until("the removal", lambda: removed.done() or leader_id not in members.members(other, linearizable=False))
            for _ in range(round(SLOW_SECONDS / TICK_SECONDS)):
                wait_until("a tick", cluster.pacer.tick)
            leader.counters()  # it has seen the last tick
        finally:
            resume(cluster, disks, leader)
        removed.result()
    assert members.wait_ended(leader) == 0


def test_a_follower_whose_disk_stalls_hurts_nobody(stalling):
    cluster, disks = stalling
    leader, (slow, other) = cluster.leader(), cluster.followers()
    with Writers([leader, other], b"follower/", WRITERS) as writers:
        writers.wait_for_more(50)
        stall(cluster, disks, slow)
        wait_until("news of the disk", lambda: "event=storage.disk_stalled" in log_of(slow))
        leader_stays(cluster, [leader, other])
        writers.wait_for_more(1)
        assert writers.failures == []
        resume(cluster, disks, slow)
        cluster.wait_ready()
    writers.check(cluster)


def test_debug_vars_name_the_log_while_its_disk_stalls(stalling):
    cluster, disks = stalling
    slow = cluster.followers()[0]
    before = slow.counters()
    stall(cluster, disks, slow)
    cluster.leader().call(kv.PUT, kv.put_message(b"k", bytes(1000)))
    wait_until("the log is pending", lambda: "log" in slow.counters()["pending"])
    cluster.pacer.wait(1)
    assert "log" in slow.counters()["pending"]
    resume(cluster, disks, slow)
    cluster.wait_idle()
    after = slow.counters()
    assert after["applied_index"] > before["applied_index"] and after["wal_syncs"] > before["wal_syncs"]
    assert after["wal_written_bytes"] >= before["wal_written_bytes"] + 1000
