# SPDX-License-Identifier: Apache-2.0
"""Some members reach each other and some do not: there is a leader all the same whenever one of them reaches a quorum, and it stays.

The three graphs are those of the Omni-Paxos paper (EuroSys 2023, section 2); and cuts that let packets through one way only.
"""

import time

import kv
import pytest
import servers
import tiers
from conftest import rounds, terms
from writers import Writers

ROUNDS = rounds(tiers.size(1, 2))


def both_ways(*pairs):
    return {way for a, b in pairs for way in ((a, b), (b, a))}


EVERY_WAY = both_ways(*((a, b) for a in range(5) for b in range(a)))


def connect(net, ways):
    """Packets go the ways (from, to), pairs of numbers of hosts, and no others."""
    net.drop((net.hosts[a], net.hosts[b]) for a, b in EVERY_WAY - ways)


def star(hub, others):
    return both_ways(*((hub, other) for other in others))


def wait_until_it_works(cluster, node, old_id):
    """Waits until the member knows a new leader. Nothing is said of how soon: the simulator measures that."""
    cluster.tick_until(lambda: f"a new leader{node.log_tail(30)}", lambda: node.ids()[1] not in (0, old_id))
    cluster.tick(cluster.ELECTION_TICKS)  # members that lost the election learn the result
    cluster.wait_ready([node])


def check_it_stays(cluster, nodes):
    """The term stays the same for five election timeouts, and writes go on. Returns the writes in the form of kv.scan."""
    written, prefix = {}, b"stays/%d/" % time.monotonic_ns()
    with nodes[0].channel() as channel:
        term = kv.Status(channel).term
        for i in range(5):
            key = prefix + b"%d" % i
            written[key] = key, kv.put(channel, key, key)
            cluster.tick(cluster.ELECTION_TICKS)
        kv.put(channel, b"works", b"v")
    assert set(terms(nodes)) == {term}
    return written


def heal_and_check(cluster, net, written):
    connect(net, EVERY_WAY)
    cluster.wait_ready()
    for node in cluster:
        with node.channel() as channel:
            assert kv.scan(channel, b"stays/").items() >= written.items()
    assert len(kv.hashes(cluster, servers.CALL_SECONDS)) == 1


def numbers(cluster):
    """(of the leader, of the others)"""
    leader = cluster.nodes.index(cluster.leader())
    return leader, [i for i in range(5) if i != leader]


def test_quorum_loss(network_of_five):
    """Everybody reaches the hub and nobody else: the leader lives, and has no quorum any more."""
    cluster, net = network_of_five
    for _ in range(ROUNDS):
        leader, (hub, *others) = numbers(cluster)
        connect(net, star(hub, [leader, *others]))
        wait_until_it_works(cluster, cluster[hub], cluster[leader].ids()[0])
        written = check_it_stays(cluster, [cluster[hub], *(cluster[i] for i in others)])
        heal_and_check(cluster, net, written)


def test_constrained_election(network_of_five):
    """The leader is gone. Who reaches a quorum lacks what was written last; who has that reaches the hub alone."""
    cluster, net = network_of_five
    for _ in range(ROUNDS):
        leader, (hub, *others) = numbers(cluster)
        connect(net, EVERY_WAY - both_ways((leader, hub)))
        with Writers([cluster[leader]], b"behind/%d/" % time.monotonic_ns(), count=2) as behind:
            behind.wait_for_more(200)
        connect(net, star(hub, others))
        wait_until_it_works(cluster, cluster[hub], cluster[leader].ids()[0])
        assert cluster[hub].is_leader()
        written = check_it_stays(cluster, [cluster[hub], *(cluster[i] for i in others)])
        heal_and_check(cluster, net, written)
        behind.check(cluster)


def test_chain(network_of_five):
    """Each reaches its neighbours, and one end leads: the three in the middle reach a quorum."""
    cluster, net = network_of_five
    for _ in range(ROUNDS):
        leader, (second, third, fourth, fifth) = numbers(cluster)
        connect(net, both_ways((leader, second), (second, third), (third, fourth), (fourth, fifth)))
        wait_until_it_works(cluster, cluster[third], cluster[leader].ids()[0])
        written = check_it_stays(cluster, [cluster[third], cluster[second], cluster[fourth]])
        heal_and_check(cluster, net, written)


@pytest.mark.parametrize("direction", ["deaf", "mute"])
def test_one_way(network_of_five, direction):
    """A leader that hears nobody, or that nobody hears: another leads, and the old one does not disturb."""
    cluster, net = network_of_five
    leader, others = numbers(cluster)
    cut = {(i, leader) for i in others} if direction == "deaf" else {(leader, i) for i in others}
    connect(net, EVERY_WAY - cut)
    wait_until_it_works(cluster, cluster[others[0]], cluster[leader].ids()[0])
    written = check_it_stays(cluster, [cluster[i] for i in others])
    assert not cluster[leader].is_leader()
    heal_and_check(cluster, net, written)
