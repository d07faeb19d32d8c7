# SPDX-License-Identifier: Apache-2.0
"""Starting and stopping: what raftd refuses, in one line that says what and where, and that it stops cleanly."""

import contextlib
import os
import re
import shutil
import signal
import socket

import h2c
import kv
import pytest
import servers
from conftest import START_SECONDS, refused
from damage import flip
from waiting import wait_until

PEER = "http://127.0.0.1:2380"

BAD_FLAGS = [
    (["--frobnicate", "1"], "--frobnicate"),
    (["word"], '"word"'),
    (["--data-dir"], "--data-dir needs a value"),
    (["--heartbeat-interval", "soon"], '--heartbeat-interval: "soon"'),
    (["--heartbeat-interval", "0"], "--heartbeat-interval: 0 "),
    (["--election-timeout", "100"], "--election-timeout: 100 "),
    (["--election-timeout", "60000"], "--election-timeout: 60000 "),
    (["--pre-vote", "--pre-vote=perhaps"], '--pre-vote: "perhaps"'),
    (["--log-level", "loud"], '--log-level: "loud" is not valid'),
    (["--name", "a,b"], '--name: "a,b"'),
    (["--name", "a\nb"], "--name: the member name has a control character at byte 1"),
    (["--listen-client-urls", "http://127.0.0.1:1"], "--advertise-client-urls"),
    (["--listen-client-urls", "ftp://h:1", "--advertise-client-urls", "http://h:1"], '--listen-client-urls: "ftp://h:1"'),
    (["--listen-client-urls", "http://example.com:1", "--advertise-client-urls", "http://h:1"], "--listen-client-urls: example.com"),
    (["--listen-client-urls", "https://127.0.0.1:1", "--advertise-client-urls", "http://h:1"], "(--cert-file, --key-file) must be provided for client url https://127.0.0.1:1"),
    (["--listen-client-urls", "", "--advertise-client-urls", "http://h:1"], "--listen-client-urls: no URL"),
    (["--advertise-client-urls", "http://h"], '--advertise-client-urls: "http://h"'),
    (["--listen-peer-urls", "http://127.0.0.1:99999"], '--listen-peer-urls: "http://127.0.0.1:99999"'),
    (["--listen-peer-urls", "http://localhost.example:2380"], "--listen-peer-urls: localhost.example"),
    (["--listen-peer-urls", "https://127.0.0.1:1"], "(--peer-cert-file, --peer-key-file) must be provided for peer url https://127.0.0.1:1"),
    (["--initial-cluster", "n1"], '--initial-cluster: "n1"'),
    (["--initial-cluster", "n1=nonsense"], '--initial-cluster: n1: "nonsense"'),
    (["--initial-cluster", f"n1={PEER}"], "--initial-cluster: there is no member named default"),
    (["--initial-cluster", "default=http://127.0.0.1:1"], "--initial-advertise-peer-urls"),
    (["--corrupt-check-time", "5"], '--corrupt-check-time: "5" is not a duration; use a unit'),
    (["--corrupt-check-time", "-1s"], "--corrupt-check-time: -1s is too short"),
    (["--scrub-time", "2000000h"], "--scrub-time: 2000000h is too long; the maximum is 1281023h"),
    (["--backup-interval", "0s"], "--backup-interval: 0s is too short; the minimum is 1s"),
    (["--feature-gates", "PriorityRequest=true,Frobnicate=true"], '--feature-gates: unknown feature gate "Frobnicate"'),
    (["--feature-gates", "InitialCorruptCheck"], '--feature-gates: "InitialCorruptCheck" is not NAME=true'),
    (["--feature-gates", "LeaseCheckpoint=perhaps"], '--feature-gates: "LeaseCheckpoint=perhaps" is not NAME=true'),
    (["--initial-cluster-state", "old"], '--initial-cluster-state: "old"'),
]


@pytest.mark.parametrize("flags, words", BAD_FLAGS, ids=[" ".join(flags)[:40] for flags, _ in BAD_FLAGS])
def test_bad_flags(raftd, tmp_path, flags, words):
    assert words in refused([raftd, *flags], tmp_path)
    assert not list(tmp_path.iterdir()), "it left something behind"


def test_bad_environment(raftd, tmp_path):
    assert '--heartbeat-interval: "x"' in refused([raftd], tmp_path, {"ETCD_HEARTBEAT_INTERVAL": "x"})
    assert "--name" in refused([raftd, "--name", "b"], tmp_path, {"ETCD_NAME": "a"})


def test_environment_is_heard(raftd, tmp_path):
    line = refused([raftd], tmp_path, {"ETCD_INITIAL_CLUSTER": f"n1={PEER}", "ETCD_NAME": "n2"})
    assert "there is no member named n2" in line


def test_gates_of_etcd_that_mean_nothing_here_are_told(raftd, tmp_path):
    """Flags of a cluster that is to be replaced."""
    gates = "StopGRPCServiceOnDefrag=false,CompactHashCheck=true,TxnModeWriteWithSharedBuffer=T,LeaseCheckpoint=1,LeaseCheckpointPersist=TRUE"
    gates += ",SetMemberLocalAddr=0,FastLeaseKeepAlive=true,InitialCorruptCheck=true,PriorityRequest=true,CompactHashCheck=true"
    with servers.Node(raftd, tmp_path, flags=["--feature-gates", gates, "--corrupt-check-time=1.5h2.5m"]) as node:
        node.stop()
        told = re.findall(r"--feature-gates: (\w+) is ignored", node.log_path.read_text())
    assert sorted(told) == sorted(set(re.findall(r"(\w+)=", gates)) - {"InitialCorruptCheck"})


def test_several_peer_urls_of_a_lone_member(raftd, tmp_path):
    node = servers.Node(raftd, tmp_path)
    urls = f"{node.peer_url},http://127.0.0.1:{servers.free_port()}"
    node.flags = ["--listen-peer-urls", urls, "--initial-advertise-peer-urls", urls, "--initial-cluster", ""]
    with node:
        assert kv.Status(node.channel()).leader


@pytest.mark.parametrize("is_abstract", [False, True], ids=["path", "abstract"])
def test_the_service_manager_hears_when_a_member_serves(raftd, tmp_path, clock, is_abstract):
    """As of etcd: with a quorum, and not before."""
    name = f"@raftfs-test-{os.getpid()}" if is_abstract else str(tmp_path / "notify")
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as manager:
        manager.bind(name.replace("@", "\0"))
        manager.setblocking(False)
        cluster = servers.Cluster(raftd, 3, tmp_path, clock=clock)
        with contextlib.closing(cluster):
            cluster[0].environment = {"NOTIFY_SOCKET": name}
            cluster[0].start(wait=False)
            logged(cluster[0], "started node=")
            clock.advance(2)
            logged(cluster[0], "role=pre-candidate")  # it has tried to find a quorum
            cluster[0].counters()  # and has finished that loop iteration
            with pytest.raises(BlockingIOError):
                manager.recv(100)
            cluster[1].start(wait=False)
            manager.settimeout(START_SECONDS)
            assert manager.recv(100) == b"READY=1"
            assert kv.revision(cluster[0]) == 1


def test_a_service_manager_that_is_gone_is_no_matter(raftd, tmp_path):
    node = servers.Node(raftd, tmp_path)
    node.environment = {"NOTIFY_SOCKET": str(tmp_path / "nobody")}
    with node:
        logged(node, f"NOTIFY_SOCKET={tmp_path}/nobody: No such file")
        assert kv.revision(node) == 1


def spelled(url, host):
    return url.replace("127.0.0.1", host)


def test_a_name_and_its_address_are_one_peer_url(raftd, tmp_path):
    """As etcd: names in --initial-cluster, addresses in the others."""
    node = servers.Node(raftd, tmp_path)
    node.initial_cluster = f"{node.name}={spelled(node.peer_url, 'localhost')}"
    with node:
        assert kv.Status(node.channel()).leader


def test_blanks_around_commas_are_nothing(raftd, tmp_path):
    cluster = servers.Cluster(raftd, 3, tmp_path, ["--feature-gates", "AllBeta=true, PriorityRequest = false"])
    for node in cluster:
        node.initial_cluster = node.initial_cluster.replace(",", " ,\n ") + ","
    with cluster:
        assert cluster.leader()


def test_who_joins_may_spell_the_members_in_another_way(node, raftd, tmp_path):
    with node.channel() as channel:
        port = servers.free_port()
        channel.call("/etcdserverpb.Cluster/MemberAdd", h2c.field(1, f"http://localhost:{port}".encode()))
    joiner = servers.Node(raftd, tmp_path, "n1", peer_port=port)
    joiner.state = "existing"
    joiner.initial_cluster = f"n0={spelled(node.peer_url, 'localhost')},n1={joiner.peer_url}"
    with joiner:
        assert kv.Status(joiner.channel()).leader


@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGINT])
def test_a_signal_stops_cleanly(node, number):
    with node.channel() as channel:
        kv.put(channel, b"k", b"v")
        node.process.send_signal(number)
        assert node.process.wait(START_SECONDS) == 0
    node.start()
    with node.channel() as channel:
        assert kv.get(channel, b"k") == b"v"


def test_a_cluster_stops_cleanly(cluster):
    with cluster[0].channel() as channel:
        kv.put(channel, b"k", b"v")
    assert [node.stop() for node in cluster] == [0, 0, 0]


def test_a_lone_survivor_stops_cleanly(cluster):
    """Requests wait that will never be answered; it does not wait for them."""
    cluster[0].kill9()
    cluster[1].kill9()
    with cluster[2].channel() as channel:
        channel.send(kv.PUT, kv.put_message(b"k", b"v"))
        assert cluster[2].stop() == 0


def test_two_on_one_directory(node, raftd, tmp_path):
    second = servers.Node(raftd, tmp_path)  # other ports, the same directory
    line = refused(second.command(), tmp_path)
    assert str(node.data_dir) in line and "in use" in line
    assert kv.revision(node) == 1


def test_a_port_that_is_taken(node, raftd, tmp_path):
    second = servers.Node(raftd, tmp_path, name="n1")
    second.client_port = node.client_port
    assert node.client_url in refused(second.command(), tmp_path)
    assert kv.revision(node) == 1


def mode_of(path):
    return path.stat().st_mode & 0o777


def test_an_empty_directory_is_closed_to_others(raftd, tmp_path):
    """mkdir and go, or a new file system."""
    node = servers.Node(raftd, tmp_path)
    (node.data_dir / "lost+found").mkdir(parents=True)
    node.data_dir.chmod(0o755)
    with node:
        assert mode_of(node.data_dir) == 0o700
        assert f"removed their permissions path={node.data_dir}" in node.log_path.read_text()


def test_a_directory_with_files_stays_as_it_is(raftd, tmp_path):
    """It may be meant for others."""
    node = servers.Node(raftd, tmp_path)
    node.data_dir.mkdir()
    node.data_dir.chmod(0o755)
    (node.data_dir / ".profile").touch()
    node.flags = ["--auto-tls"]
    with node:
        kv.put(node, b"k", b"v")
        node.stop()
        node.start()
        assert kv.get(node, b"k") == b"v"
    assert mode_of(node.data_dir) == 0o755
    assert [path.name for path in node.data_dir.iterdir() if mode_of(path) & 0o077] == [".profile"]


def test_a_link_to_a_directory_is_called_so(raftd, tmp_path):
    node = servers.Node(raftd, tmp_path)
    (tmp_path / "disk").mkdir()
    node.data_dir.symlink_to(tmp_path / "disk")
    assert f"{node.data_dir}: the data directory is a symbolic link" in refused(node.command(), tmp_path)


def test_the_data_of_an_etcd_are_called_so(raftd, tmp_path):
    """Whoever changes the program in a unit and nothing else has them there."""
    node = servers.Node(raftd, tmp_path)
    for name in ("snap/db", "wal/0000000000000000-0000000000000000.wal"):
        (node.data_dir / "member" / name).parent.mkdir(parents=True)
        (node.data_dir / "member" / name).touch()
    node.data_dir.chmod(0o700)
    (node.data_dir / "member").chmod(0o700)
    line = refused(node.command(), tmp_path)
    assert f"{node.data_dir}: the directory contains etcd data" in line and "another --data-dir" in line


def test_a_directory_of_another_member(cluster, tmp_path):
    """Copied from a neighbour: two processes with one identity could vote twice."""
    victim = cluster[1]
    victim.stop()
    cluster[0].stop()
    victim.wipe()
    shutil.copytree(cluster[0].data_dir, victim.data_dir)
    line = refused(victim.command(), tmp_path)
    assert str(victim.data_dir) in line and "n0" in line and "n1" in line


def test_a_member_that_sends_clients_home_is_told(raftd, tmp_path):
    """Three machines that all advertise 127.0.0.1: etcdctl --cluster asks one of them three times."""
    node = servers.Node(raftd, tmp_path)
    words = f"--advertise-client-urls: other machines cannot reach {node.client_url}"
    with node:
        assert words not in node.log_path.read_text()
        node.stop()
        node.initial_cluster += ",b=http://192.0.2.1:2380"  # the data directory knows of nobody there
        node.start()
        assert words in node.log_path.read_text()


def logged(node, words):
    wait_until(lambda: f"the log says {words}{node.log_tail()}", lambda: words in node.log_path.read_text())


def test_a_corrected_cluster_that_comes_too_late_is_told(raftd, tmp_path):
    """The URL of another member was wrong at the first start, which the data directory keeps."""
    cluster = servers.Cluster(raftd, 3, tmp_path)
    with contextlib.closing(cluster):
        first = cluster[0]
        right = first.initial_cluster
        first.initial_cluster = right.replace(cluster[1].peer_url, f"http://127.0.0.1:{servers.free_port()}")
        first.start(wait=False)
        logged(first, "started node=")
        first.stop()
        assert "are ignored" not in first.log_path.read_text()
        first.initial_cluster = right
        first.start(wait=False)
        logged(first, f"an empty directory for a new member path={first.data_dir}")
        # and the others say what is to be done
        cluster[1].start(wait=False)
        logged(cluster[1], "need the same --initial-cluster and --initial-cluster-token")


@pytest.mark.parametrize("initial", [None, "n0={}", "nonsense"], ids=["nothing", "the old name", "nonsense"])
def test_a_member_with_a_data_directory_gets_another_name(node, initial):
    """As with etcd, --initial-cluster is no matter then, and need not be given."""
    node.stop()
    node.log_path.write_text("")
    command = node.command()
    command[command.index("--name") + 1] = "renamed"
    at = command.index("--initial-cluster")
    command[at : at + 2] = ["--initial-cluster", initial.format(node.peer_url)] if initial else []
    node.command = lambda: command
    node.start()
    assert ("event=server.initial_flags_ignored" in node.log_path.read_text()) == (initial is not None)
    assert "name=renamed" in node.log_path.read_text()


@pytest.mark.parametrize("where", ["name", "initial-cluster"])
def test_a_name_that_no_client_could_read_is_refused(raftd, tmp_path, where):
    """member list would fail for all of them."""
    name = os.fsdecode(b"caf\xe9")
    words = ["--name", name] if where == "name" else ["--initial-cluster", f"default={PEER},{name}=http://127.0.0.1:1"]
    line = refused([raftd, *words], tmp_path)
    assert f"--{where}: " in line and "UTF-8" in line


def wal_segments(node):
    return node.files("member/wal/*-*.wal")


def filled(node):
    with node.channel() as channel:
        for i in range(50):
            kv.put(channel, b"key/%d" % i, b"value of number %04d" % i)


def test_damage_in_the_log_is_refused_with_its_place(node, tmp_path):
    filled(node)
    node.stop()
    segment = wal_segments(node)[0]
    place = segment.read_bytes().index(b"value of number 0010")
    flip(segment, place)
    before = [path.read_bytes() for path in wal_segments(node)]
    line = refused(node.command(), tmp_path)
    found = re.search(r"wal/(\S+): offset (\d+)", line)
    assert found and found[1] == segment.name and place - 512 < int(found[2]) <= place, line
    assert [path.read_bytes() for path in wal_segments(node)] == before, "it changed a damaged log"
    flip(segment, place)
    node.start()
    with node.channel() as channel:
        assert len(kv.scan(channel, b"key/")) == 50


def test_a_missing_identity_is_refused(node, tmp_path):
    filled(node)
    node.stop()
    shutil.move(node.data_dir / "member" / "identity", tmp_path / "identity")
    assert "member/identity" in refused(node.command(), tmp_path)


@pytest.mark.parametrize("what", ["directory", "segments"])
def test_a_missing_log_is_refused(node, tmp_path, what):
    """Also where the store holds nothing yet: it would be a member that forgot its votes."""
    filled(node)
    node.stop()
    directory = node.data_dir / "member" / "wal"
    if what == "directory":
        shutil.rmtree(directory)
    else:
        for segment in wal_segments(node):
            segment.unlink()
    line = refused(node.command(), tmp_path)
    assert "member/wal" in line and "missing" in line
    assert "missing" in refused(node.command(), tmp_path), "the second attempt took it for a new one"


def test_a_birth_that_was_cut_short_goes_on(raftd, tmp_path):
    """Killed when the identity was there and the log was not: nothing was voted yet."""
    node = servers.Node(raftd, tmp_path)
    with node:
        node.stop()
        shutil.rmtree(node.data_dir / "member" / "wal")
        (node.data_dir / "member" / "begun").unlink()
        node.start()


def test_a_damaged_identity_is_refused(node, tmp_path):
    node.stop()
    flip(node.data_dir / "member" / "identity", 20)
    line = refused(node.command(), tmp_path)
    assert "member/identity" in line and str(node.data_dir) in line and "doc/guide/backup.md" in line
