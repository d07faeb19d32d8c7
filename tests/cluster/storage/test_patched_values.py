# SPDX-License-Identifier: Apache-2.0
"""A value whose deltas are spread over many segments stays intact through every operation on a member's files."""

import random

import h2c
import kv
import members
import pytest
import releases
import servers
import tiers
from ctl.data_commands import run
from damage import flip, log_text, store_of
from rpcs import SNAPSHOT
from storage.store_space import compact, stored_bytes

MEMTABLE = 256 << 10
FLAGS = [f"--memtable-bytes={MEMTABLE}", "--snapshot-count=50", "--snapshot-catchup-entries=20"]
LONG = 100000
KEYS = [b"long/%d" % i for i in range(3)]
ROUNDS = tiers.size(3, 6)  # each fills a memtable
CHANGES = tiers.size(30, 60)  # per round; all rounds together exceed the 70 entries that the log keeps


class Values:
    """Patches long values and tracks their expected contents."""

    def __init__(self, cluster):
        self.cluster, self.random = cluster, random.Random(1)
        self.first = {key: self.random.randbytes(LONG) for key in KEYS}
        self.now = dict(self.first)
        with cluster.leader().channel() as channel:
            for key, value in self.now.items():
                self.revision = kv.put(channel, key, value)

    def patch(self, channel, key):
        """Appends a line, or changes some bytes in the middle."""
        old, part = self.now[key], self.random.randbytes(40)
        offset, replaced = self.random.choice([(len(old), 0), (self.random.randrange(LONG // 2), len(part))])
        self.revision = kv.patch(channel, key, len(old), offset, replaced, part)
        self.now[key] = old[:offset] + part + old[offset + replaced :]

    def change(self, rounds=ROUNDS):
        with self.cluster.leader().channel() as channel:
            for _ in range(rounds):
                kv.put(channel, b"filling", bytes(MEMTABLE))
                for _ in range(CHANGES):
                    self.patch(channel, self.random.choice(KEYS))

    def are_on(self, node):
        try:
            with node.channel() as channel:
                return all(kv.get(channel, key, serializable=True) == value for key, value in self.now.items())
        except (h2c.CallFailed, OSError):
            return False

    def check(self, nodes):
        for node in nodes:
            members.wait_until(lambda node=node: self.are_on(node), f"the values on {node.name}")
        assert len(kv.hashes(list(nodes), servers.PATIENCE_SECONDS)) == 1


@pytest.fixture
def trio(raftd, tmp_path):
    with servers.Cluster(raftd, 3, tmp_path, flags=FLAGS) as cluster:
        servers.wait_version_raised(cluster)
        yield cluster


@pytest.fixture
def values(trio):
    made = Values(trio)
    made.change()
    made.check(trio)
    trio.wait_idle()  # the first values are in segments
    return made


def compact_and_wait(trio, values):
    values.change(rounds=1)  # flushes the older data
    trio.wait_idle()
    compact(trio.leader(), values.revision - 1, physical=True)  # only members that were running keep the hash of exactly that revision
    for node in trio:
        # Less than the filling values alone took. Some dead data stays, because a segment is rewritten only when half of it is dead.
        members.wait_until(lambda node=node: stored_bytes(node) < (ROUNDS + 1) * MEMTABLE, f"space back on {node.name}")


def test_compaction_keeps_the_base_of_a_value(raftctl, trio, values):
    compact_and_wait(trio, values)
    for node in trio:
        node.kill9()
    for node in trio:
        assert "store     whole" in run(raftctl, "check", node.data_dir)
    trio.start()
    values.check(trio)
    values.change()
    values.check(trio)


def test_the_base_is_removed_with_its_value(trio, values):
    with trio.leader().channel() as channel:
        for key in KEYS:
            values.now[key] = values.random.randbytes(LONG)
            kv.put(channel, key, values.now[key])
    values.change()
    compact_and_wait(trio, values)

    def is_gone(node):
        try:
            stored = b"".join(path.read_bytes() for path in node.files("member/store*/*.tdb"))
        except FileNotFoundError:
            return False
        return not any(value[-100:] in stored for value in values.first.values())

    for node in trio:
        members.wait_until(lambda node=node: is_gone(node), f"the first values to go from {node.name}")
    values.check(trio)


@pytest.mark.parametrize("compacts", [pytest.param(False, marks=pytest.mark.full), True])
def test_a_lagging_member_gets_the_value_by_snapshot(trio, values, compacts):
    away = trio.followers()[0]
    away.kill9()
    with servers.truncating_log(trio.running()):
        values.change()
    if compacts:
        compact(trio.leader(), values.revision - CHANGES // 2, physical=True)
    away.start(wait=False)
    values.change(rounds=2)
    values.check(trio)
    assert "snapshot installed" in log_text(away)
    compact_and_wait(trio, values)
    away.kill9()
    away.start()
    values.check(trio)


@pytest.mark.parametrize("leads", [False, True])
def test_a_member_with_a_corrupt_base_is_repaired(trio, values, leads):
    victim = trio.leader() if leads else trio.followers()[0]
    mark = values.first[KEYS[0]][-100:]
    (path,) = (path for path in store_of(victim).glob("*.tdb") if mark in path.read_bytes())  # no later segment has the full value
    flip(path, path.read_bytes().index(mark))
    with victim.channel() as channel, pytest.raises(h2c.CallFailed):
        kv.get(channel, KEYS[0], serializable=True)
    members.wait_until(lambda: "event=storage.repair_restart" in log_text(victim), "finding it")
    values.check(trio)
    values.change()
    values.check(trio)


def test_a_backup_contains_the_value(raftd, raftctl, trio, values, tmp_path):
    compact(trio.leader(), values.revision - 2 * CHANGES, physical=True)
    with trio.leader().channel(servers.PATIENCE_SECONDS) as channel, open(tmp_path / "saved", "wb") as file:
        channel.send(SNAPSHOT)
        with pytest.raises(h2c.CallFailed, match="the stream has ended"):
            while True:
                file.write(channel.message()[3][0])
    (tmp_path / "new").mkdir()
    with servers.Cluster(raftd, 1, tmp_path / "new", flags=FLAGS) as new:
        new.stop()
        new[0].wipe()
        run(raftctl, "snapshot", "restore", tmp_path / "saved", *new[0].command()[1:])
        new.start()
        values.cluster = new
        values.check(new)
        values.change()
        values.check(new)


@pytest.mark.full
def test_delta_chains_survive_an_upgrade_from_format_3(raftd, tmp_path):
    """Release 0.2.0 writes format 3, which today's raftd cannot write. Its compactions must keep the bases of those deltas."""
    with servers.Cluster(releases.program("raftd", "7d33b9f"), 1, tmp_path, flags=FLAGS) as cluster:
        node = cluster[0]
        servers.wait_version_raised(cluster)
        values = Values(cluster)
        values.change()
        for _ in range(2):
            node.stop()
            node.program = raftd
            node.start()
            values.check(cluster)
            with node.channel() as channel:
                for _ in range(3):
                    revision = kv.put(channel, b"filling", bytes(MEMTABLE))
                    values.patch(channel, KEYS[0])  # the other keys keep their old chains
            compact(node, revision, physical=True)
            node.wait_idle()
            values.check(cluster)
