# SPDX-License-Identifier: Apache-2.0
"""Random calls: what mounts answer beside tmpfs, call by call, also while members die, and what two mounts end with after four threads. By their
seeds: a failure names its own, and RAFTFS_SEED=N tries that one alone. In the full tier, RAFTFS_ROUNDS=250 is a million calls while
members die."""

import os
import random
import re
import threading

import pytest
import servers
import tiers
from conftest import wait_until
from random_calls import READS, Tree, brief, differences, draw, names_that_stay, seeds, short

CALLS = 2000
CHAOS_CALLS = tiers.size(600, 2000)
THREAD_CALLS = 400
STEP_CALLS = 50  # then all mounts are to show the same
KILL_CALLS = CHAOS_CALLS // 2  # then a member is killed, or started again
CHANGES = 0.1  # how often another mount goes on
TOLD = 12


@pytest.fixture
def tmpfs(xattr_path):
    return Tree(str(xattr_path))


class Beside:
    """Mounts of one store, and tmpfs, which is to answer the same. A mount that may not have heard yet what was done through another one is
    asked linearizably."""

    def __init__(self, mounts, tmpfs, waits_for_truncation=True):
        self._tmpfs, self._mounts = tmpfs, mounts
        self._waits_for_truncation = waits_for_truncation
        self._behind = [False] * len(mounts)
        self._done = []

    def do(self, i, call):
        if self._behind[i] and call[0] == "list":
            return  # the first stats after it would belong to it, whatever is done meanwhile
        tree = Tree(self._mounts[i].linearizable() if self._behind[i] else self._mounts[i].path)
        want, got = self._tmpfs.do(*call), tree.do(*call)
        if call[0] == "truncate" and not want:
            os.utime(self._tmpfs.at(call[1]))  # on a disk it is a change, also to the size that it has
        self._done.append((i, "behind" if self._behind[i] else "", short(call), brief(want)))
        assert got == want, f"mount {i}: {short(call)}: {brief(got)}, not {brief(want)} after {self._done[-TOLD:-1]}"
        if call[0] not in READS:
            self._behind = [behind or other != i for other, behind in enumerate(self._behind)]
        if self._waits_for_truncation and call[0] == "write" and not call[2] and not got:
            # Who closes a file that he has only emptied does not wait for the cluster, and who asks the cluster does not wait for him.
            others = Tree(self._mounts[i - 1].linearizable())
            wait_until("it is empty everywhere", lambda: others.do("read", call[1]) == b"")

    def settle(self):
        """Until all show the same."""
        trees = [Tree(mount.path) for mount in self._mounts]

        def others():
            return differences(self._tmpfs, trees) + names_that_stay(self._tmpfs, trees)

        wait_until(lambda: f"nothing differs from tmpfs: {others()} after {self._done[-TOLD:]}", lambda: not others())
        self._behind = [False] * len(self._mounts)


@pytest.mark.parametrize("seed", seeds(tiers.size(1, 2)))
def test_random_calls_are_answered_as_on_tmpfs(store, mount_on, there, clock, tmpfs, seed):
    rnd = random.Random(seed)
    beside = Beside([mount_on(store.followers()[0], clock=clock)], tmpfs, waits_for_truncation=False)
    with clock.slowed(20):  # a read waits for the commit of a closed, truncated file for half a second only
        for _ in range(CALLS):
            beside.do(0, draw(rnd))
    beside.settle()
    for tree in (Tree(there.path), Tree(there.linearizable())):
        wait_until("the same content on another node", lambda tree=tree: not differences(tmpfs, [tree]))


class Chaos:
    """One member of three is down, now and then."""

    def __init__(self, cluster, rnd):
        self._cluster, self._rnd, self._down = cluster, rnd, None

    def step(self, mounts):
        """No call is under way. One that comes next may find that there is no leader, but a connection that broke is not its fault."""
        if self._down:
            self._down.start(wait=False)
            self._down = None
            return
        self._cluster.wait_ready()
        self._down = self._rnd.choice(self._cluster.nodes)
        bereft = [mount for mount in mounts if endpoint_of(mount) == self._down.client_url]
        self._down.kill9()
        for mount in bereft:
            with pytest.raises(FileNotFoundError):
                os.stat(mount.linearizable("nothing"))

    def end(self):
        if self._down:
            self.step([])
        self._cluster.wait_ready()


def endpoint_of(mount):
    return re.findall(r"connected to the store endpoint=(\S+)", mount.log())[-1]


@pytest.fixture(scope="module")
def mortal(raftd, tmp_path_factory):
    """A cluster whose members die."""
    with servers.Cluster(raftd, 3, tmp_path_factory.mktemp("mortal")) as cluster:
        yield cluster


@pytest.mark.parametrize("count", [1, 2], ids=["one mount", "two mounts"])
@pytest.mark.parametrize("seed", seeds(1))
def test_random_calls_are_answered_as_on_tmpfs_while_members_die(mortal, mount_on, tmpfs, seed, count):
    rnd = random.Random(seed)
    nodes = rnd.sample(mortal.nodes, len(mortal.nodes))
    mounts = [mount_on(None, source=",".join(node.client_url for node in nodes[i:] + nodes[:i])) for i in range(count)]
    beside, chaos, i = Beside(mounts, tmpfs), Chaos(mortal, rnd), 0
    for number in range(1, CHAOS_CALLS + 1):
        i = rnd.randrange(count) if rnd.random() < CHANGES else i
        beside.do(i, draw(rnd))
        if number % STEP_CALLS == 0:
            beside.settle()
        if number % KILL_CALLS == 0:
            chaos.step(mounts)
    chaos.end()
    beside.settle()


@pytest.mark.parametrize("seed", seeds(tiers.size(1, 2)))
def test_two_mounts_end_with_what_the_store_has(two, mount_on, store, seed):
    def work(path, rnd):
        tree = Tree(path)
        for _ in range(THREAD_CALLS):
            tree.do(*draw(rnd))

    threads = [threading.Thread(target=work, args=(two[i % 2].path, random.Random(seed * 10 + i))) for i in range(4)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    store_has = Tree(two[0].linearizable())
    trees = [Tree(two[0].path), Tree(two[1].path), Tree(mount_on(store.leader()).path)]
    wait_until(lambda: f"nothing differs from the store: {differences(store_has, trees)}", lambda: not differences(store_has, trees))
