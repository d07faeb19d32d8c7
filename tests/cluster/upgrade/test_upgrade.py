# SPDX-License-Identifier: Apache-2.0
"""Rolling upgrade from a release to the current version under client load: members of both versions form one cluster."""

import contextlib
import os
import random
import re
import threading

import h2c
import kv
import members
import pytest
import releases
import servers
import tiers
from rpcs import GRANT
from waiting import wait_until
from writers import IS_PACED, Writers

# A member that misses a few hundred writes receives a snapshot.
FLAGS = ["--snapshot-count=100", "--snapshot-catchup-entries=50", "--memtable-bytes=65536", "--strict-reconfig-check=false"]
AWAY_WRITES = 300
COUNTER_CALL_SECONDS = 1  # a call that times out is skipped, so that a member that is being replaced does not stop the counter
COUNTER_PAUSE_SECONDS = tiers.size(0.02, 0)
MOVE_LEADER = "/etcdserverpb.Maintenance/MoveLeader"
HOLD = "--hold-cluster-version"

# 0.8.0 and later can run beside this release.
each_release = pytest.mark.parametrize("release", releases.by_tier(["9b0bbb1", "0abef74", "fa9a11e", releases.PREVIOUS]))


class Counter:
    """A client that increments a counter through each member in turn. Every later read must see an acknowledged write."""

    def __init__(self, nodes):
        self.nodes = nodes
        self.read = 0
        self.wrong = None
        self._random = random.Random(tiers.seed())
        self._stop = threading.Event()
        self._thread = threading.Thread(target=self._run, daemon=True)

    def _run(self):
        number = 0
        key = b"/counter/0"
        while not self._stop.wait(COUNTER_PAUSE_SECONDS) and not self.wrong:
            number += 1
            try:
                with self._random.choice(self.nodes).channel(COUNTER_CALL_SECONDS) as channel:
                    kv.put(channel, key, b"%d" % number)
                with self._random.choice(self.nodes).channel(COUNTER_CALL_SECONDS) as channel:
                    found = kv.get(channel, key)
            except h2c.CallFailed:
                key = b"/counter/%d" % number  # the member is being replaced: the write may be applied later, or never
                continue
            self.read += 1
            if found != b"%d" % number:
                self.wrong = f"{found} was read after {number} had been written"

    def wait_for_read(self):
        before = self.read
        wait_until("the counter is written and read", lambda: self.read > before or self.wrong)

    def __enter__(self):
        self._thread.start()
        return self

    def __exit__(self, *_):
        self._stop.set()
        self._thread.join(servers.PATIENCE_SECONDS)
        assert self.read and not self.wrong, self.wrong


def replace(node, program, writers):
    """Replaces a member as an operator would. Meanwhile the other members truncate the log that it would need."""
    node.stop()
    writers.wait_for_more(AWAY_WRITES)
    node.program = program
    node.start(wait=False)


def check_equal(nodes):
    for node in nodes:
        node.wait_ready()
    assert len(kv.hashes(nodes, servers.PATIENCE_SECONDS)) == 1


def move_leader(cluster, heir):
    def move():
        leader = cluster.leader()
        if leader is not heir:
            leader.call(MOVE_LEADER, h2c.field(1, members.id_of(heir)))

    members.insist(move)


def write_deltas(cluster):
    """Returns the value of /deltas, which is stored as a base and several changes."""
    servers.wait_version_raised(cluster)
    value = b"b" * 100_000
    kv.put(cluster[0], b"/deltas", value)
    for part in (b"first", b"second", b"third"):
        kv.patch(cluster[0], b"/deltas", len(value), len(value), 0, part)
        value += part
    return value


@each_release
def test_members_are_replaced_while_clients_write_and_read(raftd, tmp_path, release):
    old = releases.program("raftd", release)
    with servers.Cluster(old, 3, tmp_path, FLAGS) as cluster, contextlib.ExitStack() as stack:
        deltas = write_deltas(cluster)
        writers, counter = Writers(list(cluster), b"upgrade/", is_paced=IS_PACED), Counter(list(cluster))
        with writers, counter:
            first, *others = cluster.followers() + [cluster.leader()]
            replace(first, raftd, writers)
            check_equal(cluster)
            # The new member leads old members, and sends a snapshot to one that joins.
            move_leader(cluster, first)
            learner = members.joiner(cluster, "n3")
            learner.program = old
            stack.callback(learner.close)
            learner_id = members.let_in(others[0], learner, learner=True)
            writers.wait_for_more(AWAY_WRITES)
            check_equal(cluster)
            for node in (learner, *others):
                replace(node, raftd, writers)
                check_equal(cluster)
            members.insist(members.promote, others[0], learner_id)
            check_equal([learner, *cluster])
            counter.wait_for_read()
        writers.check([learner, *cluster])
        assert all(kv.get(node, b"/deltas") == deltas for node in (learner, *cluster))
        for node in (first, learner):
            assert "snapshot installed" in node.log_path.read_text()


def upgrade_and_return(cluster, raftd):
    old = cluster[0].program
    writers, counter = Writers(list(cluster), b"back/", is_paced=IS_PACED), Counter(list(cluster))
    with writers, counter:
        for program in (raftd, old):
            for node in cluster:
                replace(node, program, writers)
                check_equal(cluster)
                counter.wait_for_read()
    writers.check(cluster)


@each_release
def test_downgraded_members_read_data_from_newer_members(raftd, tmp_path, release):
    with servers.Cluster(releases.program("raftd", release), 3, tmp_path, FLAGS) as cluster:
        upgrade_and_return(cluster, raftd)


def test_a_cluster_that_is_held_at_version_0_is_raised_and_can_still_return(raftd, tmp_path):
    with servers.Cluster(releases.program("raftd", releases.PREVIOUS), 3, tmp_path, [*FLAGS, HOLD]) as cluster:
        releases.ask(cluster[1], releases.ENABLE)
        assert not any(servers.VERSION_RAISED in node.log_path.read_text() for node in cluster)
        upgrade_and_return(cluster, raftd)
        for node in cluster:
            node.call(GRANT, h2c.field(1, 60))


# ---- members of 0.7.0 and earlier ----


def put_keys(node, prefix):
    for i in range(20):
        kv.put(node, b"%s%d" % (prefix, i), b"v")


def restart_as(node, program):
    node.stop()
    node.program = program
    node.start(wait=False)


@contextlib.contextmanager
def three_releases(raftd, directory, release):
    """Yields members of 0.11.0, of this release and of the old one. The first leads, and so sends the second's entries to the third."""
    with servers.Cluster(releases.program("raftd", release), 3, directory, ["--strict-reconfig-check=false"]) as cluster:
        if release != releases.FIRST:
            servers.wait_version_raised(cluster)
        put_keys(cluster[2], b"/before/")
        restart_as(cluster[0], releases.program("raftd", releases.PREVIOUS))
        check_equal(cluster)
        move_leader(cluster, cluster[0])
        restart_as(cluster[1], raftd)
        yield cluster


def wait_logged(node, pattern):
    wait_until(f"{node.name} logs {pattern}", lambda: re.search(pattern, node.log_path.read_text()))


@pytest.mark.full
@pytest.mark.parametrize("step", ["upgrade", "remove"])
def test_the_raise_waits_for_a_member_of_0_1_0_which_would_diverge(raftd, tmp_path, step):
    with three_releases(raftd, tmp_path, releases.FIRST) as cluster:
        previous, new, old = cluster
        old_id = members.id_of(old)
        wait_logged(new, f"upgrade or remove it peer={old_id:x} event=peer.version_too_old")
        # The grant and the put with its lease would be skipped by 0.1.0.
        for path, request in (GRANT, h2c.field(1, 600) + h2c.field(2, 7)), (kv.PUT, kv.put_message(b"/leased", b"v") + h2c.field(3, 7)):
            with pytest.raises(h2c.CallFailed):
                new.call(path, request)
        put_keys(previous, b"/meanwhile/")
        check_equal(cluster)
        assert not any(servers.VERSION_RAISED in node.log_path.read_text() for node in cluster)
        if step == "upgrade":
            restart_as(old, raftd)
        else:
            members.insist(members.remove, new, old_id)
            members.wait_ended(old)
        new.call(GRANT, h2c.field(1, 600))
        check_equal(cluster.running())


@pytest.mark.full
@pytest.mark.parametrize("release", ["7d33b9f", "d41f0b5", "cd66bab", "f649e04", "8b91541", "211a34f"])
def test_a_member_of_0_2_0_to_0_7_0_exits_at_the_raise_with_its_data(raftd, tmp_path, release):
    with three_releases(raftd, tmp_path, release) as cluster:
        previous, new, old = cluster
        assert members.wait_ended(old) != 0
        assert "cluster version 10" in old.log_path.read_text() or "level 10" in old.log_path.read_text()
        put_keys(new, b"/after/")
        for node in previous, new:
            node.stop()
        old.program = raftd
        old.start(wait=False)
        wait_until("it serves its own data", lambda: old.can_connect() and len(kv.scan(old, b"/before/", serializable=True)) == 20)
        for node in previous, new:
            node.start(wait=False)
        check_equal(cluster)
        assert len(kv.scan(old, b"/after/")) == 20


@pytest.mark.full
@pytest.mark.parametrize("release", [releases.FIRST, "211a34f"])
def test_an_old_member_is_refused_until_it_is_removed_and_then_exits(raftd, tmp_path, release):
    with servers.Cluster(releases.program("raftd", release), 3, tmp_path, ["--strict-reconfig-check=false"]) as cluster:
        *upgraded, last = cluster
        last_id = members.id_of(last)
        for node in upgraded:
            restart_as(node, raftd)
        wait_logged(last, "this raftd is too old for the cluster; upgrade the member")
        wait_logged(upgraded[0], f"peer={last_id:x} event=peer.version_too_old")
        members.insist(members.remove, upgraded[0], last_id)
        members.wait_ended(last)
        assert "permanently removed from the cluster" in last.log_path.read_text()
        put_keys(upgraded[0], b"/after/")


@pytest.mark.full
@pytest.mark.parametrize("release", [releases.FIRST, "211a34f"])
def test_one_start_without_a_quorum_closes_the_directory_to_an_old_release(raftd, tmp_path, release):
    old = releases.program("raftd", release)
    with servers.Cluster(old, 3, tmp_path) as cluster:
        put_keys(cluster[0], b"/before/")
        cluster.stop()
        restart_as(cluster[0], raftd)
        wait_until("it listens", cluster[0].can_connect)
        restart_as(cluster[0], old)
        assert members.wait_ended(cluster[0]) != 0
        assert "member/identity" in cluster[0].log_path.read_text().splitlines()[-1]
        for node in cluster:
            node.program = raftd
        cluster.start()
        put_keys(cluster[0], b"/after/")
        check_equal(cluster)
        assert len(kv.scan(cluster[2], b"/before/")) == 20


# ---- mounts ----


def names_in(directory):
    """Returns None if the file does not exist."""
    try:
        return os.listdir(directory)
    except FileNotFoundError:
        return None


def wait_until_seen(mount, name, expected):
    wait_until(f"{mount.at(name)} holds {expected}", lambda: names_in(mount.at(name)) == expected)


def use(mount, others, name):
    """Uses files as programs do. A write on one mount is visible on the other: at once if linearizable, and soon from the cache."""
    os.mkdir(mount.at(name))
    with open(mount.at(name, "new"), "w") as file:
        file.write("first\n")
    with open(mount.at(name, "new"), "a") as file:
        file.write("second\n")
    os.rename(mount.at(name, "new"), mount.at(name, "file"))
    for other in others:
        with open(other.linearizable(name, "file")) as file:
            assert file.read() == "first\nsecond\n"
        wait_until_seen(other, name, ["file"])
    os.unlink(others[0].at(name, "file"))
    os.rmdir(others[0].at(name))
    for each in [mount, *others]:
        wait_until_seen(each, name, None)


@each_release
def test_mounts_of_both_versions_work_on_members_of_both(raftd, tmp_path, release):
    """Members of both versions bootstrap the cluster. The old members are then replaced while the mounts are in use."""
    programs, old = (releases.todays_raftfs(), releases.program("raftfs", release)), releases.program("raftd", release)
    cluster = servers.Cluster(old, 3, tmp_path)
    cluster[0].program = raftd
    with cluster, contextlib.ExitStack() as stack:
        made = [stack.enter_context(releases.patient_mount(program, node.client_url)) for node in cluster[:2] for program in programs]
        for node in cluster:
            if node.program != raftd:
                node.stop()
                node.program = raftd
                node.start()
            for mount in made:
                use(mount, [other for other in made if other is not mount], "directory")
