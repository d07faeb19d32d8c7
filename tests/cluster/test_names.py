# SPDX-License-Identifier: Apache-2.0
"""Members that know each other by name: no name server answers any more, or a name has several addresses."""

import contextlib
import os
import shutil
import socket
import subprocess

import kv
import pytest
import servers
from conftest import SteppedCluster

SERVER = "127.0.0.9"  # of names: it hears, and says nothing
RESOLVER_OPTIONS = "timeout:30 attempts:5"  # the maximum: a lookup without a response takes longer than a call may
NXDOMAIN = b"\x81\x83"  # the flags of a DNS response


class Named(servers.Node):
    """Its peers have names, in a hosts file that all of them share."""

    etc = None  # directory of what stands in the place of /etc/hosts, resolv.conf and nsswitch.conf

    @property
    def peer_name(self):
        return f"{self.name}.raftfs.example"

    @property
    def peer_url(self):
        return f"http://{self.peer_name}:{self.peer_port}"

    def command(self):
        command = super().command()
        command[command.index("--listen-peer-urls") + 1] = f"http://127.0.0.1:{self.peer_port}"
        mounts = "".join(f"mount --bind {self.etc}/{name} /etc/{name} && " for name in ("hosts", "resolv.conf", "nsswitch.conf"))
        return ["unshare", "--mount", "sh", "-c", f'{mounts} exec "$@"', "sh", *command]


@pytest.fixture
def silent_server():
    try:
        with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as server:
            server.bind((SERVER, 53))
            yield server
    except OSError as error:
        pytest.skip(f"no name server can be imitated at {SERVER}: {error}")


@pytest.fixture
def cluster(raftd, tmp_path, silent_server):
    if os.geteuid() != 0 or not shutil.which("unshare"):
        pytest.skip("hosts files of one's own need root and unshare")
    if subprocess.run(["unshare", "--mount", "mount", "--bind", "/etc/hosts", "/etc/hosts"], check=False).returncode:
        pytest.skip("files cannot be mounted here")
    if not all(os.path.exists(f"/etc/{name}") for name in ("hosts", "resolv.conf", "nsswitch.conf")):
        pytest.skip("no /etc/nsswitch.conf or resolv.conf to stand in for")
    etc = tmp_path / "etc"
    etc.mkdir()
    cluster = SteppedCluster(raftd, 3, tmp_path, kind=Named)
    for node in cluster:
        node.etc = etc
    (etc / "resolv.conf").write_text(f"nameserver {SERVER}\noptions {RESOLVER_OPTIONS}\n")
    (etc / "nsswitch.conf").write_text("hosts: files dns\n")
    know_names(cluster)
    with cluster:
        yield cluster


def know_names(cluster, *addresses):
    """In place: what was mounted is the file, not its name."""
    lines = (f"{address} {node.peer_name}\n" for node in cluster for address in addresses or ["127.0.0.1"])
    (cluster[0].etc / "hosts").write_text("".join(lines))


def forget_names(cluster):
    (cluster[0].etc / "hosts").write_text("# nothing\n")


def test_who_is_connected_goes_on(cluster, silent_server):
    leader, gone = cluster.leader(), cluster.followers()[0]
    forget_names(cluster)
    gone.kill9()
    queries = []
    silent_server.settimeout(servers.PATIENCE_SECONDS)
    while len({source for _, source in queries}) < 2:  # both members look up the name
        queries.append(silent_server.recvfrom(2000))
    with leader.channel() as channel:
        for _ in range(3 * cluster.ELECTION_TICKS):
            kv.put(channel, b"key", b"value")
            cluster.tick()
    assert cluster.leader() is leader, "it was lost"

    def fail_lookups():
        with contextlib.suppress(BlockingIOError):
            while True:
                query, source = queries.pop() if queries else silent_server.recvfrom(2000)
                silent_server.sendto(query[:2] + NXDOMAIN + query[4:], source)

    know_names(cluster)
    silent_server.setblocking(False)
    gone.start(wait=False)
    cluster.tick_until("the member is back", lambda: fail_lookups() or (gone.can_connect() and gone.ids()[1]))
    cluster.wait_ready()


def test_any_address_of_a_name_will_do(cluster):
    """Most names that have an address of IPv6 lead there first; the members listen at the other one."""
    know_names(cluster, "::1", "127.0.0.2", "127.0.0.1")
    for node in cluster:
        node.kill9()
    for node in cluster:
        node.start(wait=False)
    cluster.wait_ready()


def test_members_reconnect_while_lookups_hang(cluster):
    """The member that restarts has no earlier result, so it gets a hosts file of its own."""
    node = cluster.followers()[0]
    own = shutil.copytree(node.etc, node.directory / "own")
    forget_names(cluster)
    node.kill9()
    node.etc = own
    node.start(wait=False)
    cluster.wait_ready()
