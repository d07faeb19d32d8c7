# SPDX-License-Identifier: Apache-2.0
"""Members on slow lines, and behind a proxy that stops forwarding. The simulator checks the timers; these tests check the real transport."""

import concurrent.futures
import contextlib
import json
import os
import subprocess

import h2c
import kv
import members
import network
import pytest
import raftctl
import servers
import transfers
from conftest import SteppedCluster, terms
from waiting import wait_until

LEASE = "/etcdserverpb.Lease/"
VALUE = os.urandom(1_400_000)
OVERHEAD = 1.6  # headers, heartbeats and TCP's own retransmissions; a second copy exceeds it


@pytest.fixture
def hosts():
    if reason := network.why_not_limited():
        pytest.skip(reason)
    with network.Network(3) as net:
        yield net.hosts


class TlsPeer(servers.Node):
    """A member that uses TLS with its peers. It needs a host, so that clients use its Unix socket."""

    scheme = "https"

    def command(self):
        return [*super().command(), "--peer-auto-tls"]


each_transport = pytest.mark.parametrize("kind", [servers.Node, TlsPeer])


def slow_members(node):
    report = json.loads(subprocess.run(raftctl.command(node, "status", "--json"), capture_output=True, check=False).stdout)
    return [name for problem in report.get("problems", []) if problem["code"] == "slow_link" for name in problem["members"]]


@each_transport
def test_a_learner_gets_each_byte_once(raftd, tmp_path, hosts, kind):
    node = kind(raftd, tmp_path, "far", host=hosts[1])
    with kind(raftd, tmp_path, host=hosts[0]) as leader, contextlib.closing(node):
        with servers.truncating_log([leader], in_flight=1):
            kv.put(leader, b"large", VALUE)
        hosts[1].limit(1)
        node.state = "existing"
        members.let_in(leader, node, learner=True)
        wait_until("the learner is ready", lambda: "ready to serve" in node.log_path.read_text())
        assert kv.get(node, b"large", serializable=True) == VALUE
        assert hosts[1].traffic()[0] < OVERHEAD * len(VALUE)


def test_status_names_a_member_while_its_link_holds_it_back(raftd, tmp_path, hosts):
    node = servers.Node(raftd, tmp_path, "far", host=hosts[1])
    with servers.Node(raftd, tmp_path, host=hosts[0]) as leader, contextlib.closing(node):
        for _ in range(12):  # at 1 Mbit/s, the backlog outlasts wait_until
            kv.put(leader, b"large", VALUE)
        hosts[1].limit(1)
        node.state = "existing"
        new_id = members.let_in(leader, node, learner=True)
        wait_until("raftctl status names the learner", lambda: slow_members(leader) == [f"{new_id:x}"])
        hosts[1].limit(1000)
        wait_until("the warning ends", lambda: not slow_members(leader))


def test_a_staged_publication_crosses_each_link_once(raftd, tmp_path, hosts):
    (source := tmp_path / "source").mkdir()
    (source / "large").write_bytes(VALUE)
    (source / "other").write_bytes(VALUE[:200_000])
    with SteppedCluster(raftd, 3, tmp_path, hosts=hosts) as cluster:
        with cluster.ticking():
            servers.wait_version_raised(cluster, servers.LEVEL)
        follower = cluster.followers()[0]
        before = follower.host.traffic()[0]
        raftctl.run(follower, "publish", source, "/app")
        assert follower.host.traffic()[0] - before < 2 * len(VALUE)
        assert kv.get(follower, b"/app/large") == VALUE


@each_transport
def test_keep_alives_and_reads_overtake_a_large_write(raftd, tmp_path, hosts, kind):
    with SteppedCluster(raftd, 3, tmp_path, hosts=hosts, kind=kind) as cluster:
        follower = cluster.followers()[0]
        with cluster.ticking():
            servers.wait_version_raised(cluster, servers.LEVEL)
        lease = h2c.parse(follower.call(LEASE + "LeaseGrant", h2c.field(1, 3600)))[2][0]
        follower.host.limit(0.1)
        before = follower.host.traffic()[1]
        with follower.channel() as writer:
            writer.send(kv.PUT, kv.put_message(b"large", VALUE))
            wait_until("the follower forwards the write", lambda: follower.host.traffic()[1] > before + 10_000)
            assert h2c.parse(follower.call(LEASE + "LeaseKeepAlive", h2c.field(1, lease)))[3] == [3600]
            assert kv.get(follower, b"large") is None
            follower.host.limit(100)
            writer.receive()
        assert kv.get(follower, b"large") == VALUE


@each_transport
@pytest.mark.real_clock
@pytest.mark.parametrize(("mbit_per_s", "copies"), [(10, 3), (1, 1)])
def test_large_writes_cost_no_election(raftd, tmp_path, hosts, mbit_per_s, copies, kind):
    with servers.Cluster(raftd, 3, tmp_path, hosts=hosts, kind=kind) as cluster, concurrent.futures.ThreadPoolExecutor() as pool:
        servers.wait_version_raised(cluster, servers.LEVEL)
        followers, before = cluster.followers(), terms(cluster)
        for host in hosts:
            host.limit(mbit_per_s)
        list(pool.map(lambda node: kv.put(node, node.name.encode(), VALUE), [*followers, cluster.leader()][:copies]))
        cluster.wait_idle()
        assert terms(cluster) == before
        assert all(node.host.traffic()[0] < OVERHEAD * copies * len(VALUE) for node in followers)


def test_a_half_open_connection_is_replaced(raftd, tmp_path):
    with SteppedCluster(raftd, 3, tmp_path, kind=transfers.last_is_receiver) as cluster:
        cluster.tick_until("all members are connected", lambda: cluster[2].connection_count() == 2)
        cluster.tick(cluster.ELECTION_TICKS)
        cluster[2].go_half_open()
        cluster.tick_until("both peers notice", lambda: all("no response to pings" in node.log_path.read_text() for node in cluster[:2]))
        cluster.wait_ready()
        with cluster.ticking():
            members.insist(kv.put, cluster[0], b"key", b"value")
            wait_until("the write arrives", lambda: kv.get(cluster[2], b"key", serializable=True))


def test_a_snapshot_continues_on_the_next_connection(raftd, tmp_path):
    flags = ["--snapshot-count=5", "--snapshot-catchup-entries=5"]
    with SteppedCluster(raftd, 3, tmp_path, flags, kind=transfers.last_is_receiver) as cluster:
        node = cluster[2]
        node.kill9()
        cluster.wait_ready(cluster[:2])
        leader = cluster.leader()
        last = leader.counters()["applied_index"]
        for i in range(40):
            kv.put(leader, b"%d" % i, VALUE[:50_000])
        cluster.tick_until("the log is truncated", lambda: leader.counters()["first_index"] > last + 10)
        node.hold_after(1)
        node.start(wait=False)
        cluster.tick_until("the transfer starts", lambda: "snapshot receiving" in node.log_path.read_text())
        node.wait_held()
        node.release()
        cluster.wait_ready()
        assert node.log_path.read_text().count("snapshot receiving") == 1
