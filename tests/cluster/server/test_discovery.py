# SPDX-License-Identifier: Apache-2.0
"""--discovery-srv, with a mock name server on the loopback interface of the test's own network namespace."""

import os
import socketserver
import threading

import h2c
import kv
import pytest
import servers
from conftest import refused
from name_server import SERVER_FAILURE, WITH_RESOLVER, NameServer, is_isolated
from waiting import wait_until

PLAIN, SECURE = "_etcd-server._tcp.raftfs.test", "_etcd-server-ssl._tcp.raftfs.test"


@pytest.fixture
def records(tmp_path):
    if os.geteuid() != 0 or not is_isolated():
        pytest.skip("needs the namespaces of tests/isolate")
    (tmp_path / "resolv.conf").write_text("nameserver 127.0.0.1\nsearch .\noptions timeout:30 attempts:1\n")
    (tmp_path / "nsswitch.conf").write_text("hosts: dns\n")
    with socketserver.UDPServer(("127.0.0.1", 53), NameServer) as server:
        server.records = {}
        thread = threading.Thread(target=server.serve_forever, args=(0.02,))
        thread.start()
        yield server.records
        server.shutdown()
        thread.join()


class Discovering(servers.Node):
    def command(self):
        words = super().command()
        at = words.index("--initial-cluster")
        words[at : at + 2] = ["--discovery-srv", "raftfs.test"]
        return ["unshare", "--mount", "sh", "-c", WITH_RESOLVER, str(self.directory), *words]

    @property
    def record(self):
        return f"host-{self.name}.raftfs.test", self.peer_port


def names(node):
    return sorted(h2c.parse(member)[2][0].decode() for member in h2c.parse(node.call("/etcdserverpb.Cluster/MemberList"))[2])


def test_members_find_each_other_and_restart_without_the_records(raftd, tmp_path, records):
    cluster = servers.Cluster(raftd, 3, tmp_path, kind=Discovering)
    records[PLAIN] = [node.record for node in cluster]
    with cluster:
        kv.put(cluster[0], b"k", b"v")
        wait_until("all members publish their names", lambda: all(names(node) == ["n0", "n1", "n2"] for node in cluster))
        records[PLAIN] = records[SECURE] = SERVER_FAILURE
        cluster[2].kill9()
        cluster[2].start()
        assert kv.get(cluster[2], b"k") == b"v" and "initial_flags_ignored" not in cluster[2].log_path.read_text()


@pytest.mark.full
def test_an_added_member_joins(raftd, tmp_path, records):
    first, second = (Discovering(raftd, tmp_path, name) for name in ("n0", "n1"))
    records[PLAIN] = [first.record]
    with first:
        first.call("/etcdserverpb.Cluster/MemberAdd", h2c.field(1, "http://{}:{}".format(*second.record)))
        records[PLAIN] = [second.record, first.record]
        second.state = "existing"
        with second:
            kv.put(second, b"k", b"v")


def test_the_service_name_selects_the_records_and_ssl_means_https(raftd, tmp_path, records):
    node = Discovering(raftd, tmp_path, flags=["--discovery-srv-name=blue", "--peer-auto-tls"])
    node.flags += [f"--{flag}=https://127.0.0.1:{node.peer_port}" for flag in ("listen-peer-urls", "initial-advertise-peer-urls")]
    records.update({"_etcd-server-ssl-blue._tcp.raftfs.test": [node.record], "_etcd-server-blue._tcp.raftfs.test": [(".", 0)]})
    records[PLAIN] = [("host-other.raftfs.test", 1)]
    with node:
        assert "members=n0=https://{}:{} ".format(*node.record) in node.log_path.read_text()


def test_doubtful_records_stop_the_start(raftd, tmp_path, records):
    node = Discovering(raftd, tmp_path)
    for found, message in [
        ({}, "raftfs.test has no SRV records"),
        ({PLAIN: [node.record], SECURE: SERVER_FAILURE}, f"cannot look up {SECURE}"),
        ({PLAIN: [("host-other.raftfs.test", 1)]}, "no SRV record matches"),
        ({SECURE: [node.record]}, "no SRV record matches"),
        ({PLAIN: [node.record, ("a,b=c", 1)]}, "is not a valid host and port"),
    ]:
        records.clear()
        records.update(found)
        assert message in refused(node.command(), tmp_path)
        assert not node.data_dir.exists()


def test_conflicting_options_are_rejected(raftd, tmp_path):
    assert "remove one of them" in refused(servers.Node(raftd, tmp_path, flags=["--discovery-srv=raftfs.test"]).command(), tmp_path)
    assert "needs --discovery-srv" in refused([raftd, "--discovery-srv-name=a"], tmp_path)
