# SPDX-License-Identifier: Apache-2.0
"""Members that respond but do not advance: reverted voters, a clone, and a path that drops large packets."""

import contextlib
import json
import os
import shutil
import subprocess

import h2c
import kv
import members
import network
import pytest
import raftctl
import releases
import servers
from conftest import SteppedCluster, leader_id_of, refused, terms
from waiting import wait_until

RELEASE_0_8 = "9b0bbb1"
STATUS_ERRORS = 8  # the field of StatusResponse


def report_of(node):
    report = json.loads(subprocess.run(raftctl.command(node, "status", "--json"), capture_output=True, check=False).stdout)
    return report | {"problems": {problem["code"]: problem["message"] for problem in report.get("problems", [])}}


def wait_problem(cluster, node, code, text):
    with cluster.ticking():
        return wait_until(f"{code}: {text}", lambda: text in (report := report_of(node))["problems"].get(code, "") and report)


def settle(cluster):
    """Returns when the leader has received every member's acknowledgement of its whole log."""
    with cluster.ticking():
        servers.wait_version_raised(cluster)
    cluster.wait_idle()
    for node in cluster:
        kv.get(node, b"key")


def copy_data(node, target):
    """The log's spare file may be renamed during the copy, so the member is paused."""
    node.pause()
    os.waitid(os.P_PID, node.pid, os.WSTOPPED)
    shutil.copytree(node.data_dir, target)
    node.resume()


def put_back(node):
    node.kill9()
    node.wipe()
    node.data_dir.with_suffix(".old").rename(node.data_dir)


def revert(cluster, count):
    """Returns the leader, and stopped followers whose data lacks the last write."""
    settle(cluster)
    leader, victims = cluster.leader(), cluster.followers()[:count]
    kv.put(leader, b"key", b"old")
    settle(cluster)
    for node in cluster:
        copy_data(node, node.data_dir.with_suffix(".old"))
    kv.put(leader, b"key", b"new")
    settle(cluster)
    for node in victims:
        put_back(node)
    return leader, victims


def assert_stop_for_good(victims):
    """The next tick comes by real time. Stepping the clock could start an election before the members have connected."""
    for node in victims:
        node.start(wait=False)
    for node in victims:
        assert members.wait_ended(node) == 1
        assert "event=cluster.member_reverted" in node.log_path.read_text()
        line = refused(node.command(), node.directory)
        assert "member replace" in line and "--force-new-cluster" in line


def force_new_cluster(node):
    node.kill9()
    node.flags.append("--force-new-cluster")
    node.start()
    node.stop()
    node.flags.pop()
    node.start()


def test_a_reverted_voter_stops_and_starts_again_only_alone(stepped_cluster):
    leader, (victim,) = revert(stepped_cluster, 1)
    assert_stop_for_good([victim])
    assert wait_problem(stepped_cluster, leader, "member_down", victim.name)["failures_tolerated"] == 0
    assert kv.get(leader, b"key") == b"new"
    for node in stepped_cluster:
        node.kill9()
    force_new_cluster(victim)
    assert kv.get(victim, b"key") == b"old"


def test_two_reverted_voters_stop_after_the_leader_has_stepped_down(stepped_cluster):
    leader, victims = revert(stepped_cluster, 2)
    stepped_cluster.tick_until("the leader steps down", lambda: not leader.is_leader())
    assert_stop_for_good(victims)
    wait_problem(stepped_cluster, leader, "no_quorum", "1 of 3")
    force_new_cluster(leader)
    assert kv.get(leader, b"key") == b"new"


def test_voters_that_return_to_one_moment_in_turn_are_told_how_to_start(stepped_cluster):
    leader, victims = revert(stepped_cluster, 2)
    assert_stop_for_good(victims)
    put_back(leader)
    leader.start(wait=False)
    wait_until("it listens", leader.can_connect)
    assert b"member/reverted" in subprocess.run(raftctl.command(leader, "status"), capture_output=True, check=False).stdout
    for node in victims:
        check = subprocess.run([raftctl.find(), "check", node.data_dir], capture_output=True, text=True, check=False)
        assert check.returncode == 1 and "member    reverted" in check.stdout
        for text in check.stderr, refused(node.command(), node.directory):
            assert "member/reverted" in text and "delete that file" in text
        (node.data_dir / "member/reverted").unlink()
    restart(stepped_cluster, stepped_cluster.nodes)
    assert [kv.get(node, b"key") for node in stepped_cluster] == [b"old"] * 3


def restart(cluster, nodes):
    for node in cluster:
        node.kill9()
    for node in nodes:
        node.start(wait=False)
    cluster.wait_ready(nodes)


def restore_uneven_copies(cluster, elections):
    """Returns a stopped member with the newest copy. The others run on copies from before that many elections, and have written."""
    newest, *others = cluster
    settle(cluster)
    for node in others:
        copy_data(node, node.data_dir.with_suffix(".old"))
    for _ in range(elections):
        restart(cluster, cluster.nodes)
    for _ in range(20):
        kv.put(newest, b"key", b"only copy")
    for node in others:
        put_back(node)
    restart(cluster, others)
    kv.put(others[0], b"key", b"current")
    return newest


def assert_exits_as_ahead(cluster, node):
    def has_exited():
        with contextlib.suppress(OSError, h2c.CallFailed):
            pytest.fail(f"a linearizable read returns {kv.get(node, b'key')}")
        return not node.is_running()

    node.start(wait=False)
    with cluster.ticking():
        wait_until("it exits", has_exited)
    assert members.wait_ended(node) == 1
    assert "event=cluster.leader_reverted" in node.log_path.read_text()
    assert not (node.data_dir / "member/reverted").exists()


@pytest.mark.parametrize("elections", [0, 1, 2], ids=["earlier term", "same term", "later term"])
@pytest.mark.parametrize("writes", [0, 300], ids=["shorter log", "compacted log"])
def test_a_member_ahead_of_its_leader_serves_nothing_and_keeps_its_data(raftd, tmp_path, elections, writes):
    with SteppedCluster(raftd, 3, tmp_path, ["--snapshot-count=50", "--snapshot-catchup-entries=5"]) as cluster:
        newest = restore_uneven_copies(cluster, elections)
        leader = cluster.leader()
        for _ in range(writes):
            kv.put(leader, b"other", b"value")
        cluster.wait_idle()
        for _ in range(2):
            assert_exits_as_ahead(cluster, newest)
        wait_problem(cluster, cluster.followers()[0], "member_ahead", newest.name)
        assert leader.is_leader() and kv.get(leader, b"key") == b"current"
        for node in cluster:
            node.kill9()
        force_new_cluster(newest)
        assert kv.get(newest, b"key") == b"only copy"


@pytest.mark.parametrize("writes", [2, 300], ids=["longer log", "compacted log"])
def test_a_member_that_was_ahead_rejoins_once_it_has_returned_to_the_same_moment(raftd, tmp_path, writes):
    with SteppedCluster(raftd, 3, tmp_path, ["--snapshot-count=50", "--snapshot-catchup-entries=5"]) as cluster:
        last, others = revert(cluster, 2)
        restart(cluster, others)
        assert_exits_as_ahead(cluster, last)
        for _ in range(writes):
            kv.put(others[0], b"key", b"current")
        cluster.wait_idle()
        put_back(last)
        last.start(wait=False)
        cluster.wait_ready([last])
        with cluster.ticking():
            assert kv.get(last, b"key") == b"current"
            wait_until("status forgets it", lambda: "member_ahead" not in report_of(last)["problems"])


@pytest.mark.full
@pytest.mark.parametrize("elections", [0, 1])
def test_a_member_ahead_of_a_leader_of_the_last_release_serves_nothing(raftd, tmp_path, elections):
    with SteppedCluster(releases.program("raftd", RELEASE_0_8), 3, tmp_path) as cluster:
        newest = restore_uneven_copies(cluster, elections)
        newest.program = raftd
        assert_exits_as_ahead(cluster, newest)


@pytest.mark.full
def test_a_member_of_the_last_release_that_is_ahead_is_named_and_gets_no_read_index(stepped_cluster):
    newest = restore_uneven_copies(stepped_cluster, 0)
    newest.program = releases.program("raftd", RELEASE_0_8)
    newest.start(wait=False)
    assert wait_problem(stepped_cluster, stepped_cluster[1], "member_ahead", newest.name)["failures_tolerated"] == 0
    stepped_cluster.assert_time_out(newest, (kv.RANGE, kv.get_message(b"key")))


def test_a_clone_is_refused_and_named(stepped_cluster, raftd, tmp_path):
    settle(stepped_cluster)
    original, before = stepped_cluster.leader(), terms(stepped_cluster)
    (tmp_path / "clone").mkdir()
    with contextlib.closing(servers.Node(raftd, tmp_path / "clone", original.name, original.flags, clock=original.clock)) as clone:
        copy_data(original, clone.data_dir)
        logged = len(original.log_path.read_text())
        clone.start(wait=False)
        places = f"at 127.0.0.1 (refused) or at {original.peer_url} (connected)"
        wait_problem(stepped_cluster, original, "stray_peer", f"a clone of {original.name} {places}")
        stepped_cluster.tick_until("the clone logs why", lambda: places in clone.log_path.read_text())
        logs = "".join(node.log_path.read_text() for node in stepped_cluster.followers())
        assert places in logs and "delete" not in logs
        kv.put(original, b"key", b"value")
        assert "peer.unreachable" not in original.log_path.read_text()[logged:] and terms(stepped_cluster) == before
    with stepped_cluster.ticking():
        wait_until("the warning ends", lambda: "stray_peer" not in report_of(original)["problems"])


@pytest.fixture
def narrow(raftd, tmp_path):
    """Yields a cluster, and its leader, whose links pass only small packets."""
    if reason := network.why_not_one_way():
        pytest.skip(reason)
    with network.Network(3) as net, SteppedCluster(raftd, 3, tmp_path, hosts=net.hosts) as cluster:
        settle(cluster)
        leader = cluster.leader()
        for node in cluster:
            node.host.drop_large(net.hosts if node is leader else [leader.host])
        yield cluster, leader


def test_a_leader_whose_large_packets_are_dropped_makes_way(narrow):
    cluster, old = narrow
    others, old_id = cluster.followers(), members.id_of(old)
    with old.channel() as channel:
        channel.send(kv.PUT, kv.put_message(b"large", bytes(4000)))
        cluster.tick_until("another member leads", lambda: leader_id_of(others) not in (0, old_id))
    assert "event=cluster.leader_stuck" in old.log_path.read_text()
    kv.put(others[0], b"large", bytes(4000))
    assert wait_problem(cluster, others[0], "member_lagging", f"{old.name} (no progress)")["failures_tolerated"] == 0


def test_a_leader_that_the_others_need_stays_and_reports_that_writes_fail(narrow):
    cluster, leader = narrow
    down, follower = cluster.followers()
    down.kill9()
    with leader.channel() as channel:
        channel.send(kv.PUT, kv.put_message(b"large", bytes(4000)))
        for node in leader, follower:
            assert wait_problem(cluster, node, "no_quorum", "the voters respond")["health"] == "critical"
            cluster.tick_until("Status has it", lambda node=node: h2c.parse(node.call(kv.STATUS)).get(STATUS_ERRORS) == [b"no quorum"])
    assert "event=cluster.leader_stuck" not in leader.log_path.read_text()
    follower.host.drop_large([])
    cluster.tick_until("the write arrives", lambda: kv.get(follower, b"large", serializable=True))
