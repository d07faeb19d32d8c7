# SPDX-License-Identifier: Apache-2.0
"""A disk that stops doing anything: its member does not lead, nobody else notices, and all is as before when it goes on."""

import concurrent.futures
import contextlib
import subprocess
import time

import h2c
import kv
import members
import pytest
import servers
from conftest import leader_stays, rounds
from disks import Disk, NoDisk
from test_leases import TTL, grant, keep_alive, put
from writers import Writers

DISK_MIB = 300
CALL_SECONDS = 20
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
    cluster = servers.Cluster(raftd, 3, tmp_path)
    with contextlib.ExitStack() as stack:
        try:
            disks = {node: stack.enter_context(StallingDisk(tmp_path, node.data_dir, DISK_MIB)) for node in cluster}
            disks[cluster[0]].freeze()
            disks[cluster[0]].thaw()
        except (NoDisk, FileNotFoundError) as reason:
            pytest.skip(str(reason))
        stack.callback(lambda: [disk.thaw() for disk in disks.values()])
        stack.enter_context(_closing(cluster, disks))
        cluster.start()
        yield cluster, disks


@contextlib.contextmanager
def _closing(cluster, disks):
    """Before the disks go: nobody who waits for a frozen one can be ended."""
    try:
        yield
    finally:
        for disk in disks.values():
            disk.thaw()
        cluster.close()


def log_of(node, since=0):
    return node.log_path.read_text(errors="replace")[since:]


def wait_for(condition, what):
    deadline = time.monotonic() + servers.PATIENCE_SECONDS
    while not condition():
        assert time.monotonic() < deadline, f"{what} did not happen within {servers.PATIENCE_SECONDS} s"
        time.sleep(0.005)


def test_a_leader_whose_disk_stalls_is_followed_by_another(stalling):
    cluster, disks = stalling
    for i in range(rounds(2)):
        old = cluster.leader()
        others = [node for node in cluster if node is not old]
        with Writers(others, b"leader/%d/" % i) as writers:
            writers.wait_for_more(50)
            mark = len(log_of(old))
            disks[old].freeze()
            # It gives up within two election timeouts (the simulator and test_node_leader hold it to that); an election may follow,
            # should nobody take what it hands over.
            wait_for(lambda: any(node.is_leader() for node in others), "another leader")
            writers.wait_for_more(50)
            assert "the disk of the log stalls" in log_of(old, mark)
            # It stays like that as long as the disk does: nobody is disturbed.
            leader_stays(others)
            assert "candidate" not in log_of(old, mark), log_of(old, mark)
            writers.wait_for_more(50)
            disks[old].thaw()
            wait_for(lambda: "the disk of the log goes on" in log_of(old, mark), "news of the disk")
            cluster.wait_ready()
        writers.check(cluster)
        assert len(kv.hashes(cluster, CALL_SECONDS)) == 1


def test_a_leader_whose_disk_stalls_ends_no_lease(stalling):
    """It knows nothing of renewals that the next one has answered, and counts on."""
    cluster, disks = stalling
    old = cluster.leader()
    others = [node for node in cluster if node is not old]
    channel = others[0].channel(CALL_SECONDS)
    lease = grant(channel)
    put(channel, b"k", b"1", lease)
    renewed = time.monotonic()

    def renew_until(condition):
        nonlocal renewed
        begin = time.monotonic()
        while not condition():
            asked = time.monotonic()
            assert asked - begin < servers.PATIENCE_SECONDS
            if asked - renewed > TTL:
                pytest.skip("this machine is too busy to renew in time")
            with contextlib.suppress(h2c.CallFailed):  # between two leaders
                left = keep_alive(channel, lease)
                if left != TTL and time.monotonic() - renewed > TTL:
                    pytest.skip("this machine is too busy to renew in time")
                assert left == TTL
                renewed = asked
            time.sleep(TTL / 8)

    with Writers(others, b"lease/"):  # who writes nothing notices nothing
        disks[old].freeze()
        renew_until(lambda: any(node.is_leader() for node in others))
        end = time.monotonic() + 2 * TTL
        renew_until(lambda: time.monotonic() > end)
        disks[old].thaw()
        renew_until(lambda: "the disk of the log goes on" in log_of(old))
        end = time.monotonic() + TTL
        renew_until(lambda: time.monotonic() > end)
        assert kv.get(channel, b"k") == b"1"


def test_a_leader_on_a_slow_disk_tells_of_its_own_removal(stalling):
    """The others do without its disk, and know that it has gone before it does."""
    cluster, disks = stalling
    leader, other = cluster.leader(), cluster.followers()[0]
    leader_id = members.id_of(leader)
    members.insist(members.add, other, "http://127.0.0.1:1", True)  # refused until all have met
    with concurrent.futures.ThreadPoolExecutor() as pool:
        disks[leader].freeze()
        removed = pool.submit(members.remove, leader, leader_id)
        wait_for(lambda: removed.done() or leader_id not in members.members(other, linearizable=False), "the removal")
        time.sleep(SLOW_SECONDS)
        disks[leader].thaw()
        removed.result()
    assert members.wait_ended(leader) == 0


def test_a_follower_whose_disk_stalls_hurts_nobody(stalling):
    cluster, disks = stalling
    leader, (slow, other) = cluster.leader(), cluster.followers()
    with Writers([leader, other], b"follower/") as writers:
        writers.wait_for_more(50)
        disks[slow].freeze()
        wait_for(lambda: "the disk of the log stalls" in log_of(slow), "news of the disk")
        leader_stays([leader, other])
        writers.wait_for_more(1)
        assert writers.failures == []
        disks[slow].thaw()
        cluster.wait_ready()
    writers.check(cluster)
