# SPDX-License-Identifier: Apache-2.0
"""raftd's log and errors name the cause of common operator mistakes."""

import contextlib
import socket
import ssl

import certificates
import h2c
import kv
import members
import pytest
import servers
from conftest import SteppedCluster, refused
from h2c import field
from waiting import wait_until

AUTH = "/etcdserverpb.Auth/"
READ = 0


def lines(node, event):
    return [line for line in node.log_path.read_text().splitlines() if line.endswith(f" event={event}")]


def wait_logged(node, event, text):
    wait_until(lambda: f"{event} with {text}{node.log_tail()}", lambda: any(text in line for line in lines(node, event)))


def test_a_lost_quorum_is_logged_once_a_minute_with_the_unreachable_members(stepped_cluster):
    cluster = stepped_cluster
    left, *lost = cluster
    ids = [members.id_of(node) for node in lost]
    cluster.tick_until("all names are published", lambda: all(member.name for member in members.members(left, False).values()))
    before = len(lines(left, "cluster.no_quorum"))
    for node in lost:
        node.kill9()
    cluster.tick_until("the warning", lambda: len(lines(left, "cluster.no_quorum")) > before)
    cluster.tick(5)  # 20 s
    (line,) = lines(left, "cluster.no_quorum")[before:]
    assert "reachable=1 voters=3" in line and f"{left.name}(" not in line
    assert all(f"{node.name}({member_id:x})" in line for node, member_id in zip(lost, ids, strict=True))
    cluster.tick_until("the second warning", lambda: len(lines(left, "cluster.no_quorum")) > before + 1)
    restored = len(lines(left, "cluster.quorum_restored"))
    lost[0].start(wait=False)
    cluster.tick_until("the quorum is back", lambda: len(lines(left, "cluster.quorum_restored")) > restored)


class ImpatientCluster(SteppedCluster):
    ELECTION_TICKS = 5
    ELECTION_SECONDS = ELECTION_TICKS * SteppedCluster.TICK_SECONDS


def test_connected_members_without_a_leader_are_not_called_unreachable(raftd, tmp_path):
    """Each advance is one tick. The warning takes at most 12 of them, and a silent member stays connected for at least 20."""
    with ImpatientCluster(raftd, 2, tmp_path) as cluster:
        cluster.tick()  # ends the outage of the start
        before = len(lines(cluster[0], "cluster.no_leader"))
        cluster[1].pause()

        def new_warnings():
            cluster.advance(3 * cluster.ELECTION_SECONDS)
            cluster.settle()
            return lines(cluster[0], "cluster.no_leader")[before:]

        assert 'reachable=2 voters=2 unreachable=""' in wait_until("the warning", new_warnings)[0]


def test_a_denial_is_logged_once_with_the_user_and_the_permission(raftd, tmp_path):
    with servers.Node(raftd, tmp_path, flags=["--bcrypt-cost=4"]) as node, node.channel() as channel:
        channel.call("/etcdserverpb.Lease/LeaseGrant", field(1, 3600) + field(2, 0x77))
        channel.call(kv.PUT, kv.put_message(b"/leased", b"") + field(3, 0x77))
        for name in "root", "alice":
            channel.call(AUTH + "UserAdd", field(1, name) + field(2, "secret password"))
            channel.call(AUTH + "RoleAdd", field(1, name))
            channel.call(AUTH + "UserGrantRole", field(1, name) + field(2, name))
        channel.call(AUTH + "RoleGrantPermission", field(1, "alice") + field(2, field(1, READ) + field(2, "/app/") + field(3, "/app0")))
        channel.call(AUTH + "AuthEnable")
        token = h2c.parse(channel.call(AUTH + "Authenticate", field(1, "alice") + field(2, "secret password")))[2][0].decode()
        channel.metadata = {"token": token}
        read_then_write = field(2, field(1, kv.get_message(b"/app/a"))) + field(2, field(2, kv.put_message(b"/app/b", b"secret value")))
        denied = [
            (kv.PUT, kv.put_message(b"/app/a", b"secret value"), "write permission on key /app/a"),
            (kv.RANGE, field(1, "/db/") + field(2, "/db0"), "read permission on keys from /db/ to /db0"),
            (kv.RANGE, kv.get_message(b'" event=x\n', serializable=True), r"read permission on key \042\040event=x\012"),
            (kv.RANGE, kv.get_message(b"k" * 5000), "read permission on key " + "k" * 80 + "..."),
            ("/etcdserverpb.KV/Txn", read_then_write, "write permission on key /app/b"),
            ("/etcdserverpb.Lease/LeaseRevoke", field(1, 0x77), f"write permission on the keys of lease {0x77:016x}, or its ownership"),
            (AUTH + "UserList", b"", "the root role"),
        ]
        with pytest.raises(h2c.CallFailed, match="etcdserver: permission denied$"):
            channel.call(kv.RANGE, kv.get_message(b"", serializable=True))  # a mount's connection probe, which is not logged
        for path, message, _ in denied * 2:
            with pytest.raises(h2c.CallFailed, match="etcdserver: permission denied$"):
                channel.call(path, message)
        for line, (path, _, missing) in zip(lines(node, "api.permission_denied"), denied, strict=True):
            assert " client=alice@127.0.0.1:" in line and f' method={path.rpartition("/")[2]} missing="{missing}" ' in line
        assert not any(secret in node.log_path.read_text() for secret in ("secret", token))


def test_a_client_on_the_wrong_port_or_scheme_is_logged(node):
    def connect(port):
        return socket.create_connection(("127.0.0.1", port), servers.CALL_SECONDS)

    with connect(node.peer_port) as sock:
        sock.sendall(h2c.PREFACE)
        wait_logged(node, "peer.wrong_protocol", "clients need the client URL")
    for port, event in (node.client_port, "tls.client_rejected"), (node.peer_port, "peer.wrong_protocol"):
        with connect(port) as sock, pytest.raises((ssl.SSLError, ConnectionError)):
            certificates.client_context().wrap_socket(sock, server_hostname="localhost")
        wait_logged(node, event, "received TLS on a")


def test_a_member_that_dials_a_client_port_is_logged(node, raftd, tmp_path):
    with contextlib.closing(servers.Node(raftd, tmp_path, "other")) as other:
        other.initial_cluster += f",{node.name}={node.client_url}"
        other.start(wait=False)
        wait_logged(node, "tls.client_rejected", "its peer URL must name the peer port")


def test_an_added_member_that_starts_a_new_cluster_names_the_missing_flag(node):
    with contextlib.closing(members.joiner([node], "added")) as added:
        added.state = "new"
        members.let_in(node, added, learner=True)
        wait_logged(added, "peer.rejected_by_peer", "--initial-cluster-state existing")
        wait_logged(node, "peer.rejected", "--initial-cluster-state existing")


def test_a_swapped_certificate_and_key_are_named(raftd, tmp_path):
    ca = certificates.Authority(tmp_path / "ca")
    pair = ca.issue("server")
    command = servers.Node(raftd, tmp_path, ca=ca).command()
    assert "certificate and key files are swapped" in refused([*command, f"--cert-file={pair.key}", f"--key-file={pair.cert}"], tmp_path)
    assert "contains only certificates" in refused([*command, f"--cert-file={pair.cert}", f"--key-file={pair.cert}"], tmp_path)
