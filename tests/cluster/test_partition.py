# SPDX-License-Identifier: Apache-2.0
"""A member that is cut off, or stopped for a while, answers old or not at all, never stale as new."""

import os
import pathlib
import time

import h2c
import kv
import network
import pytest
import tiers
from conftest import SteppedCluster, rounds
from waiting import wait_until
from writers import Writers

ESTABLISHED, SYN_SENT = "01", "02"  # states in /proc/net/tcp


@pytest.fixture
def stepped_split_cluster(raftd, tmp_path):
    if reason := network.why_not():
        pytest.skip(reason)
    with network.Network(3) as net, SteppedCluster(raftd, 3, tmp_path, hosts=net.hosts) as cluster:
        yield cluster


@pytest.mark.parametrize("who", ["leader", "follower"])
def test_cut_off_member(stepped_split_cluster, who):
    cluster = stepped_split_cluster
    with cluster[0].channel() as channel:
        kv.put(channel, b"k", b"old")
    for node in cluster:
        with node.channel() as channel:
            assert kv.get(channel, b"k") == b"old"
    victim = cluster.leader() if who == "leader" else cluster.followers()[0]
    others = [node for node in cluster if node is not victim]
    victim.host.cut()
    cluster.wait_ready(others)
    with others[0].channel() as channel:
        kv.put(channel, b"k", b"new")
    with victim.channel() as channel:
        assert kv.get(channel, b"k", serializable=True) == b"old"
    # A follower forwards the write, and TCP can deliver it after the cut. Only an old leader's write is certain to be lost.
    key = b"k" if who == "leader" else b"undecided"
    took = cluster.assert_time_out(victim, (kv.RANGE, kv.get_message(b"k")), (kv.PUT, kv.put_message(key, b"lost")))
    assert took >= 0.5 * cluster.REQUEST_SECONDS, "it gave up before its time"
    victim.host.heal()
    cluster.wait_ready()
    for node in cluster:
        with node.channel() as channel:
            assert kv.get(channel, b"k") == b"new"
    assert victim.is_running()


def test_cuts_under_writes(stepped_split_cluster):
    cluster = stepped_split_cluster
    with Writers(list(cluster), b"cuts/") as writers:
        for i in range(rounds(tiers.size(2, 3))):
            writers.wait_for_more(50)
            victim = cluster.leader() if i % 2 == 0 else cluster.followers()[0]
            victim.host.cut()
            cluster.wait_ready([node for node in cluster if node is not victim])
            with cluster.ticking():  # a write that waits at the victim has to time out
                writers.wait_for_more(20)
            victim.host.heal()
            cluster.wait_ready()
    cluster.wait_idle()
    writers.check(cluster)


def sockets_of(node, state):
    """Returns the (local, remote) addresses of the TCP sockets in that state on the member's host."""
    rows = [line.split() for line in pathlib.Path(f"/proc/{node.pid}/net/tcp").read_text().splitlines()]
    return {(row[1], row[2]) for row in rows if row[3] == state}


def wait_for_failed_dial(node):
    """Waits until the member has noticed the cut and has dialled one of its two peers twice."""
    dials = set()

    def has_dialled_again():
        time.sleep(0.1)  # reading the table is expensive
        dials.update(sockets_of(node, SYN_SENT))
        return len(dials) > 2

    wait_until(lambda: f"{node} dials again: {dials}", has_dialled_again)


def test_cuts_do_not_pile_up_connections(split_cluster):
    """The kernel detects dead connections in real time, so this cluster is not stepped."""
    cluster = split_cluster

    def descriptors():
        return [len(os.listdir(f"/proc/{node.pid}/fd")) for node in cluster]

    wait_until("each member has two connections to each other one", lambda: all(len(sockets_of(n, ESTABLISHED)) == 4 for n in cluster))
    cluster.wait_idle()
    before = descriptors()
    for victim in cluster.nodes[: tiers.size(2, 3)]:
        victim.host.cut()
        wait_for_failed_dial(victim)
        victim.host.heal()
        cluster.wait_ready()
    wait_until(
        lambda: f"descriptors before {before}, after the cuts {descriptors()}",
        lambda: all(now <= was + 1 for now, was in zip(descriptors(), before, strict=True)),
    )


def test_a_stopped_leader_never_answers_stale(stepped_cluster):
    """Reads wait in its sockets when it wakes up: it believes to lead, and must not believe itself."""
    cluster = stepped_cluster
    for i in range(rounds(tiers.size(2, 3))):
        old = cluster.leader()
        waiting = [old.channel() for _ in range(8)]
        for channel in waiting:
            kv.put(channel, b"k", b"old %d" % i)
        old.pause()
        for channel in waiting:
            channel.send(kv.RANGE, kv.get_message(b"k"))
        others = [node for node in cluster if node is not old]
        cluster.wait_ready(others)
        with others[0].channel() as channel:
            kv.put(channel, b"k", b"new %d" % i)
        old.resume()
        for channel in waiting:
            try:
                answer = kv.value_in(channel.receive())
            except h2c.CallFailed as error:
                assert "timed out" not in str(error)
            else:
                assert answer == b"new %d" % i
            channel.close()
        cluster.wait_ready()
