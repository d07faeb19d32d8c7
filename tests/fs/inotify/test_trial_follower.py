# SPDX-License-Identifier: Apache-2.0
"""A follower that knows only inotify's events ends with a copy of the store. A local disk shows that the follower itself is right.

RAFTFS_SEED=N runs one seed, and RAFTFS_ROUNDS=COUNT that many. Every fifth seed uses etcd.
"""

import contextlib
import random

import h2c
import kv
import programs
import pytest
import servers
import tiers
from conftest import ETCD, WAIT_SECONDS, wait_until
from gateway import Gateway
from inotify.follower import Follower
from inotify.follower_changes import Changes, tree_of_directory, tree_of_keys
from random_calls import seeds
from timers import paused

UNAVAILABLE = 14  # a gRPC code
ROUNDS = tiers.size(40, 100)
CHANGES_MAX = 6  # of a round


def uses_etcd(seed):
    return seed % 5 == 0


def check_copy(follower, tree, history):
    wrong = {
        "/".join(path): (str(follower.copy.get(path))[:20], str(tree.get(path))[:20])
        for path in follower.copy | tree
        if follower.copy.get(path) != tree.get(path)
    }
    assert not wrong, "\n".join([*history[-40:], "events: " + ", ".join(follower.log), f"(copy, truth): {wrong}"])
    history.append("events: " + ", ".join(follower.log))
    follower.log.clear()


@pytest.mark.parametrize("seed", seeds(tiers.size(4, 15)))
def test_the_follower_copies_a_local_disk(tmp_path, seed):
    rng, history = random.Random(seed), []
    changes = Changes(rng)
    with contextlib.closing(Follower(str(tmp_path.resolve()))) as follower:
        for _ in range(ROUNDS):
            eagerness = rng.choice([0, 0.5])
            for _ in range(rng.randint(1, CHANGES_MAX)):
                # A disk reports an exchange as two moves, which no follower can repeat.
                history.append(changes.in_directory(tmp_path, tree_of_directory(tmp_path), exchanges=False))
                if rng.random() < eagerness:
                    follower.step()
            follower.catch_up()
            check_copy(follower, tree_of_directory(tmp_path), history)


class Trial:
    def __init__(self, seed, node, channel, gateway, mount_on, prefix, tmp_path):
        self.rng, self.history = random.Random(seed), []
        self.node, self.channel, self.gateway, self.prefix, self.source = node, channel, gateway, prefix.encode(), tmp_path / "source"
        self.changes = Changes(self.rng, fills_markers=not uses_etcd(seed))  # see %empty in design/races.md
        self.here = mount_on(None, self.rng.choice(["inotify", "inotify", "inotify,default_permissions"]), source=gateway.url)
        self.there = mount_on(node).linearizable()
        self.followed = self.rng.choice([self.here.path, self.here.path, self.here.linearizable()])

    def keys(self):
        return {key[len(self.prefix) :]: value for key, (value, _) in kv.scan(self.channel, self.prefix).items()}

    def change(self):
        keys, draw = self.keys(), self.rng.random()
        if draw < 0.6:
            self.history.append(self.changes.in_directory(self.there, tree_of_keys(keys)))
        elif draw < 0.9:
            self.history.append(self.changes.as_etcd_client(self.channel, self.prefix, keys))
        else:
            self.history.append(self.changes.as_publication(self.node, self.prefix, tree_of_keys(keys), self.there, self.source))

    def paused(self):
        """The mount gets all events at once, so each replay finds a later state."""
        return paused(self.here)

    @contextlib.contextmanager
    def without_watch(self):
        """The follower's reads are ahead of the events."""
        with self.gateway.refusing("Watch/Watch", UNAVAILABLE, "no watch"):
            self.gateway.cut()
            wait_until("the watch is down", lambda: "watch" in self.here.pending())
            yield

    @contextlib.contextmanager
    def compacted(self):
        """The mount never gets the events."""
        with self.without_watch():
            yield
            kv.put(self.channel, b"elsewhere", b"")
            self.channel.call(kv.COMPACT, h2c.field(1, kv.put(self.channel, b"elsewhere", b"")))

    def run_round(self, follower):
        condition = self.rng.choices([contextlib.nullcontext, self.paused, self.without_watch, self.compacted], [12, 12, 1, 1])[0]
        eagerness = 0 if condition == self.paused else self.rng.choice([0, 0.5])
        self.history.append(f"-- {condition.__name__}, eagerness {eagerness}")
        with condition():
            for _ in range(self.rng.randint(1, CHANGES_MAX)):
                self.change()
                if self.rng.random() < eagerness:
                    follower.step()
        self.settle(follower)
        check_copy(follower, tree_of_keys(self.keys()), self.history)

    def settle(self, follower):
        """The follower's own lookups can show the mount that a directory was replaced, which raises more events."""
        count = None
        while count != len(follower.log):
            count = len(follower.log)
            self.here.wait_idle(ignore=["delayed-invalidations"])
            follower.step()
        follower.catch_up()


@pytest.mark.parametrize("seed", seeds(tiers.size(2, 15)))
def test_the_follower_copies_the_mount(raftd, mount_on, prefix, tmp_path, seed):
    with contextlib.ExitStack() as stack:
        node = stack.enter_context(servers.Node(programs.peer(ETCD) if uses_etcd(seed) else raftd, tmp_path))
        channel, gateway = stack.enter_context(node.channel(WAIT_SECONDS)), stack.enter_context(Gateway(node.client_port))
        trial = Trial(seed, node, channel, gateway, mount_on, prefix, tmp_path)
        follower = stack.enter_context(contextlib.closing(Follower(trial.followed)))
        for _ in range(ROUNDS):
            trial.run_round(follower)
