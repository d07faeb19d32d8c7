# SPDX-License-Identifier: Apache-2.0
"""kill -9 at any moment loses nothing that was acknowledged, and a leader is found soon."""

import random
import time

import tiers
from conftest import rounds
from waiting import wait_until
from writers import IS_PACED, Writers

ELECTION_SECONDS = 1.0  # --election-timeout's default
LEADER_SECONDS_MAX = 3 * ELECTION_SECONDS


def wait_new_leader(nodes):
    """Waits until one of the nodes leads, and returns the seconds that this took."""
    begin = time.monotonic()
    wait_until(lambda: "a new leader" + "".join(node.log_tail() for node in nodes), lambda: any(node.is_leader() for node in nodes))
    return time.monotonic() - begin


def test_kill_the_leader_under_writes(cluster, speed):
    took = []
    for i in range(rounds(tiers.size(2, 4))):
        with Writers(list(cluster), b"leader/%d/" % i) as writers:
            writers.wait_for_more(50)
            leader = cluster.leader()
            leader.kill9()
            took.append(wait_new_leader([node for node in cluster if node is not leader]))
            writers.wait_for_more(50)
        for node in cluster:
            node.kill9()
        cluster.start()
        writers.check(cluster)
    took.sort()
    print(f"new leader after: median {took[len(took) // 2]:.2f} s, longest {took[-1]:.2f} s, of {len(took)}: {[round(t, 2) for t in took]}")
    speed.at_most("seconds without a leader", took[-1], LEADER_SECONDS_MAX)


def test_kill_all_under_writes(cluster):
    for i in range(rounds(tiers.size(2, 4))):
        with Writers(list(cluster), b"all/%d/" % i) as writers:
            writers.wait_for_more(100 + random.randrange(200))
            for node in cluster:
                node.process.kill()
            for node in cluster:
                node.kill9()
            cluster.start()
            writers.wait_for_more(10)
        writers.check(cluster)


def test_kill_a_lone_member_under_writes(node):
    for i in range(rounds(tiers.size(4, 8))):
        with Writers([node], b"lone/%d/" % i) as writers:
            writers.wait_for_more(1)
            time.sleep(random.random() * 0.2)
            node.kill9()
            node.start()
            writers.wait_for_more(1)
        writers.check([node])


def test_kill_while_starting(node):
    """Whatever a start had done when it was killed, the next one goes on from it."""
    with Writers([node], b"start/") as writers:
        writers.wait_for_more(300)
    node.kill9()
    for _ in range(rounds(tiers.size(10, 20))):
        node.start(wait=False)
        time.sleep(random.random() * 0.06)
        node.kill9()
    node.start()
    writers.check([node])


def test_kill_a_follower_under_writes(cluster):
    for i in range(rounds(2)):
        with Writers(list(cluster), b"follower/%d/" % i, is_paced=IS_PACED) as writers:
            writers.wait_for_more(50)
            follower = cluster.followers()[i % 2]
            follower.kill9()
            writers.wait_for_more(50)
            follower.start()
            writers.wait_for_more(50)
        writers.check(cluster)


def test_restart_each_in_turn_under_writes(cluster):
    """As an upgrade does: SIGTERM, status 0 although clients are at it, start again, the next."""
    with Writers(list(cluster), b"rolling/", is_paced=IS_PACED) as writers:
        for node in cluster:
            writers.wait_for_more(50)
            assert node.stop() == 0
            node.start()
    writers.check(cluster)
