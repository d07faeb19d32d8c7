# SPDX-License-Identifier: Apache-2.0
"""Rolling upgrade from a release to the current version under client load: members of both versions form one cluster."""

import contextlib
import os
import random
import threading

import bulk
import h2c
import kv
import members
import pytest
import releases
import servers
import tiers
from waiting import wait_until
from writers import IS_PACED, Writers

# A member that misses a few hundred writes receives a snapshot.
FLAGS = ["--snapshot-count=100", "--snapshot-catchup-entries=50", "--memtable-bytes=65536", "--strict-reconfig-check=false"]
AWAY_WRITES = 300
COUNTER_CALL_SECONDS = 1  # a call that times out is skipped, so that a member that is being replaced does not stop the counter
COUNTER_PAUSE_SECONDS = tiers.size(0.02, 0)
MOVE_LEADER = "/etcdserverpb.Maintenance/MoveLeader"

each_release = pytest.mark.parametrize("release", releases.by_tier(releases.ALL))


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
        deltas = None if release == releases.FIRST else write_deltas(cluster)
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
        servers.wait_version_raised(cluster, servers.LEVEL)


def put(key):
    """A RequestOp with request_put = 2."""
    return h2c.field(2, kv.put_message(key, b"v"))


def delete(key):
    return h2c.field(3, h2c.field(1, key))


def txn(*ops):
    """TxnRequest: success = 2."""
    return b"".join(h2c.field(2, op) for op in ops)


def inside(request):
    return h2c.field(4, request)


def nested(depth):
    return txn(inside(nested(depth - 1)) if depth else put(b"/deep"))


# (service, request, whether a cluster of newer members accepts it). The first release accepts at most the first one.
REQUESTS = {
    "large": (kv.PUT, kv.put_message(b"/large", b"x" * (4 << 20)), True),
    "many": (bulk.TXN, txn(*(put(b"/many/%d" % i) for i in range(600))), True),
    "deep": (bulk.TXN, nested(12), True),
    "put, then delete": (bulk.TXN, txn(inside(txn(put(b"/k"))), inside(txn(delete(b"/k")))), True),
    "delete, then put": (bulk.TXN, txn(inside(txn(delete(b"/k"))), inside(txn(put(b"/k")))), False),
}


def content(node):
    """Returns (revision, hash), including all writes acknowledged so far."""
    with node.channel() as channel:
        revision = kv.revision(channel)
        return revision, kv.hash_of(channel)


def ask_all(cluster):
    """Sends the requests to the first member. Each must be applied by all members or by none. Returns the names of the accepted ones."""
    taken = set()
    for name, (path, request, _) in REQUESTS.items():
        with contextlib.suppress(h2c.CallFailed):
            cluster[0].call(path, request)
            taken.add(name)
        contents = [content(node) for node in cluster]
        assert len(set(contents)) == 1, f"{name}: {contents}"
    return taken


@pytest.mark.full
def test_new_requests_are_rejected_until_the_last_member_is_upgraded(raftd, tmp_path, clock):
    cluster = servers.Cluster(releases.program("raftd"), 3, tmp_path, clock=clock)
    cluster[0].program = raftd
    cluster[0].flags = ["--max-txn-ops=1000", "--max-request-bytes=8000000"]
    with cluster:
        with clock.slowed(10):  # a request that times out would count as refused
            assert ask_all(cluster) <= {"large"}
        for node in cluster.nodes[1:]:
            node.stop()
            node.program = raftd
            node.start()
        servers.wait_version_raised(cluster)
        with clock.slowed(10):
            assert ask_all(cluster) == {name for name, (_, _, is_taken) in REQUESTS.items() if is_taken}


@pytest.mark.parametrize("release", releases.by_tier([releases.FIRST, releases.LOWER_VERSION]))
def test_a_removed_member_of_an_older_version_exits(raftd, tmp_path, release):
    """The member was down when it was removed, and the others now use features that it lacks."""
    cluster = servers.Cluster(releases.program("raftd", release), 3, tmp_path, ["--strict-reconfig-check=false"])
    with cluster:
        last = cluster[2]
        last_id = members.id_of(last)
        last.stop()
        for node in cluster.nodes[:2]:
            node.stop()
            node.program = raftd
            node.start(wait=False)
        members.insist(members.remove, cluster[0], last_id)
        servers.wait_version_raised(cluster.nodes[:2], servers.LEVEL)
        last.start(wait=False)
        members.wait_ended(last)
        assert "permanently removed from the cluster" in last.log_path.read_text()


@each_release
def test_downgraded_members_read_data_from_newer_members(raftd, tmp_path, release):
    """One member holds the cluster version with its flag (test_cluster_version.py uses etcdctl). All run the current version for a while and
    write."""
    old = releases.program("raftd", release)
    with servers.Cluster(old, 3, tmp_path, FLAGS) as cluster:
        with Writers(list(cluster), b"back/", is_paced=IS_PACED) as writers:
            for program in (raftd, old):
                for node in cluster:
                    node.flags = FLAGS + (["--hold-cluster-version"] if program == raftd and node is cluster[0] else [])
                    replace(node, program, writers)
                    check_equal(cluster)
        writers.check(cluster)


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
