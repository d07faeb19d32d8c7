# SPDX-License-Identifier: Apache-2.0
"""Replicas: non-voting members that serve all requests, and whose failures affect no other member."""

import contextlib
import shutil
import subprocess
import urllib.error
import urllib.request

import disks
import h2c
import kv
import members
import pytest
import servers
from conftest import SteppedCluster, terms
from divergence import CORRUPT, KEY, REFUSED, alarms, alter, refusal, write
from h2c import field
from rpcs import GRANT
from storage.store_space import QUOTA_BYTES, QUOTA_FLAG, USED_UP, VALUE, accepts, has_logged

FLAGS = ["--snapshot-count=20", "--snapshot-catchup-entries=10", "--memtable-bytes=65536", "--corrupt-check-time=1s"]
NOSPACE = 1
STATUS_IS_REPLICA = 1010


@contextlib.contextmanager
def started(raftd, directory, voters, flags=FLAGS):
    with disks.small_logs(directory), SteppedCluster(raftd, voters, directory, flags) as cluster, contextlib.ExitStack() as stack:
        stack.callback(lambda: [node.close() for node in cluster.joiners])
        with cluster.ticking():
            servers.wait_version_raised(cluster, servers.LEVEL)
        yield cluster


@pytest.fixture
def single(raftd, tmp_path):
    with started(raftd, tmp_path, 1) as cluster:
        yield cluster


def joiner(cluster):
    cluster.joiners.append(members.joiner(cluster, f"r{len(cluster.joiners)}"))
    return cluster.joiners[-1]


def add_replicas(cluster, count, flags=()):
    nodes = [joiner(cluster) for _ in range(count)]
    for node in nodes:
        node.flags.extend(flags)
        members.start_replica(cluster, node)
    cluster.wait_ready(nodes)
    cluster.tick_until("they know their role", lambda: all(is_replica(node) for node in nodes))
    return nodes


def is_replica(node):
    return STATUS_IS_REPLICA in h2c.parse(node.call(kv.STATUS))


def get_page(node, path):
    """Returns the HTTP status and the body."""
    try:
        with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(node.client_url + path) as response:
            return response.status, response.read().decode()
    except urllib.error.HTTPError as error:
        return error.code, error.read().decode()


def test_replicas_serve_all_requests_and_plain_learners_do_not(single):
    first, second = add_replicas(single, 2)  # --max-learners is 1
    revision = kv.put(first, b"a", b"1")
    assert kv.get(second, b"a") == b"1"
    with second.channel() as channel:
        assert list(kv.events(channel, b"a", revision, revision)) == [(revision, b"a", b"1")]
    first.call(GRANT, field(1, 1000) + field(2, 7))
    assert h2c.parse(second.call("/etcdserverpb.Lease/LeaseTimeToLive", field(1, 7)))[4] == [1000]
    assert h2c.parse(second.call("/v3lockpb.Lock/Lock", field(1, b"lock") + field(2, 7)))[2] == [b"lock/7"]
    assert get_page(first, "/readyz")[0] == 200
    connected = [line for line in get_page(first, "/metrics")[1].splitlines() if line.startswith("etcd_network_active_peers")]
    assert len(connected) == 1 and f"{members.id_of(single[0]):x}" in connected[0]
    assert "cannot be promoted" in refusal(first, members.SERVICE + "MemberPromote", field(1, members.id_of(second)))[1]

    learner = joiner(single)
    members.let_in(first, learner, learner=True, pause=single.tick)
    with single.ticking():
        members.wait_learner(learner)
    assert "not supported for learner" in refusal(learner, kv.PUT, kv.put_message(b"a", b"2"))[1]
    assert not is_replica(learner)


def test_raftctl_and_logins_work_at_a_replica(single, raftctl, tmp_path):
    (replica,) = add_replicas(single, 1)
    (tmp_path / "tree").mkdir()
    (tmp_path / "tree" / "a").write_bytes(b"1")
    for words in (["publish", tmp_path / "tree", "/app"], ["snapshot", "save", tmp_path / "backup"]):
        subprocess.run([raftctl, *words, f"--endpoints={replica.client_url}"], check=True, timeout=servers.CALL_SECONDS)
    assert kv.get(single[0], b"/app/a") == b"1"
    auth = "/etcdserverpb.Auth/"
    replica.call(auth + "UserAdd", field(1, "root") + field(2, "secret"))
    replica.call(auth + "UserGrantRole", field(1, "root") + field(2, "root"))
    replica.call(auth + "AuthEnable")
    assert not accepts(replica, b"a")
    replica.metadata["token"] = h2c.parse(replica.call(auth + "Authenticate", field(1, "root") + field(2, "secret")))[2][0].decode()
    assert accepts(replica, b"a")


def test_a_dead_replica_holds_nothing_back_and_returns_through_a_snapshot(single):
    (replica,) = add_replicas(single, 1)
    replica.kill9()
    single.tick(single.ELECTION_TICKS + 2)
    unstarted = members.add_replica(single[0], joiner(single).peer_url)
    members.remove(single[0], members.add(single[0], joiner(single).peer_url, learner=True))
    write(single[0], 0, 300)
    single.tick()
    single.wait_idle()
    for node in (single[0], replica, replica):  # the second start reads the flags from the snapshot
        node.kill9()
        node.start(wait=False)
        single.wait_ready([node])
        assert members.members(node)[unstarted].is_replica
    assert is_replica(replica) and accepts(replica, b"a")
    assert has_logged(single[0], "event=snapshot.sent")
    assert len(set(kv.hashes([single[0], replica], servers.CALL_SECONDS))) == 1


def test_a_full_replica_raises_no_alarm_and_compacts_nothing(single):
    (replica,) = add_replicas(single, 1, [QUOTA_FLAG])
    for i in range(QUOTA_BYTES * 5 // 4 // len(VALUE)):
        kv.put(single[0], b"data/%d" % i, VALUE)
    first = kv.put(single[0], b"old", b"1")
    single.wait_idle()
    single.tick(2)
    single[0].call(kv.COMPACT, field(1, first))  # a member checks its quota after each compaction
    single.tick_until("the replica is full", lambda: has_logged(replica, USED_UP))
    kv.put(single[0], b"old", b"2")
    single.tick(2)
    assert not accepts(replica, b"a") and accepts(single[0], b"a")
    assert alarms(replica) == [(members.id_of(replica), NOSPACE)] and alarms(single[0]) == []
    assert [get_page(node, "/health")[0] for node in (replica, single[0])] == [503, 200]
    assert kv.get(single[0], b"old", revision=first) == b"1"


def test_a_diverged_replica_stops_only_itself(single):
    (replica,) = add_replicas(single, 1)
    replica_id = members.id_of(replica)
    write(single[0], 0, 300)
    single.wait_idle()
    replica.stop()
    alter(replica)
    replica.flags.append("--initial-corrupt-check=false")
    replica.start(wait=False)
    # Small steps: a member drops a request for its hash after 2 s, which is less than one tick.
    members.wait_until(lambda: alarms(single[0]) == [(replica_id, CORRUPT)] or single.advance(0.1), "the alarm")
    single.tick_until("the replica knows", lambda: refusal(replica, kv.RANGE, kv.get_message(KEY, serializable=True)) == REFUSED)
    assert refusal(replica, kv.PUT, kv.put_message(b"a", b"1")) == REFUSED
    assert accepts(single[0], b"a") and get_page(single[0], "/health")[0] == 200


def test_a_replica_can_be_forced_to_continue_alone(single):
    survivor, other = add_replicas(single, 2)
    kv.put(survivor, b"a", b"1")
    for node in (survivor, other, single[0]):
        node.stop()
    survivor.flags.append("--force-new-cluster")
    survivor.start(wait=False)
    single.wait_ready([survivor])
    assert kv.get(survivor, b"a") == b"1" and accepts(survivor, b"b")
    assert [member.is_learner or member.is_replica for member in members.members(survivor).values()] == [False]
    assert not survivor.files("member/replica")
    survivor.kill9()  # its checkpoint is still that of a replica
    survivor.flags.remove("--force-new-cluster")
    survivor.start(wait=False)
    single.wait_ready([survivor])
    assert not survivor.files("member/replica")


def test_a_replica_that_is_forced_to_continue_alone_does_not_end_the_voters(single):
    (replica,) = add_replicas(single, 1)
    replica.stop()
    replica.flags.append("--force-new-cluster")
    replica.start(wait=False)
    single.tick_until("the replica expels the voter", lambda: has_logged(single[0], "event=peer.expelled_by_peer"))
    single.tick(2)
    assert single[0].is_running() and accepts(single[0], b"a")


def lose_log(node):
    for path in node.files("member/wal/0*.wal"):
        path.unlink()


def lose_store(node):
    for path in node.files("member/store*"):
        shutil.rmtree(path)
    (node.data_dir / "member" / "current").write_bytes(b"corrupt")


def test_a_replica_repairs_itself_without_an_election(raftd, tmp_path):
    with started(raftd, tmp_path, 3) as cluster:
        (replica,) = add_replicas(cluster, 1)
        cluster.tick()
        before = terms(cluster)
        for count, damage in (3, lose_log), (100, lose_log), (3, lose_store):  # 100 writes make it need a snapshot
            write(cluster[0], 0, count)
            revision = kv.put(replica, b"a", b"1")
            replica.kill9()
            damage(replica)
            replica.start(wait=False)
            cluster.wait_ready([replica])
            assert kv.revision(replica) == revision and terms(cluster) == before
        assert replica.log_path.read_text().count("was quarantined") == 3
        assert len(set(kv.hashes([*cluster, replica], servers.CALL_SECONDS))) == 1


@pytest.mark.full
def test_45_replicas_follow_a_new_voter_that_leads(raftd, tmp_path):
    """The new voter lists all members, and at first knows none of the replicas that connect to it."""
    with started(raftd, tmp_path, 4, FLAGS[:3]) as cluster:
        replicas = [node for _ in range(9) for node in add_replicas(cluster, 5)]
        late, voter = replicas[0], joiner(cluster)
        late.kill9()
        voter_id = members.let_in(cluster.leader(), voter, pause=cluster.tick)
        cluster.wait_ready([voter])
        with cluster.ticking():
            cluster.leader().call("/etcdserverpb.Maintenance/MoveLeader", field(1, voter_id))
        late.start(wait=False)
        cluster.wait_ready(cluster.running())
        for node in replicas:
            kv.put(node, b"last", node.name.encode())
            assert kv.get(late, b"last") == node.name.encode()
        assert len(set(kv.hashes(cluster.running(), servers.CALL_SECONDS))) == 1
