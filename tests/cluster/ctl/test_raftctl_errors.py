# SPDX-License-Identifier: Apache-2.0
"""The errors of raftctl name the cause and the remedy."""

import re
import subprocess

import certificates
import clocks
import gateway
import kv
import network
import programs
import pytest
import raftctl
import servers
from command_lines import TIMEOUT, run
from publish.publishing import fill, let_in
from waiting import wait_until


def timed_out(store, *words):
    """Returns the error of a command that waits in vain. It runs on the test clock, so that a stall does not use up the timeout."""
    return raftctl.refusal(store, *words, "--command-timeout=1s", environment=clocks.environment(None, {}))


@pytest.mark.parametrize(
    "line, message",
    [
        ("pubish dir /app", 'unknown command "pubish"; did you mean "publish"?'),
        ("snapshot restor file", 'unknown command "snapshot restor"; did you mean "snapshot restore"?'),
        ("cat /app/limit", 'unknown command "cat"; to print a file, use raftctl get'),
        ("history /app", 'unknown command "history"; use raftctl log'),
        ("rollback /app", 'unknown command "rollback"; use raftctl undo'),
        ("backup", 'unknown command "backup"; use raftctl snapshot save'),
        ("defrag", 'unknown command "defrag"; for anything that is not listed by raftctl help, use etcdctl'),
        ("member update", 'unknown command "member update"; for anything that is not listed by raftctl help member, use etcdctl'),
        ("log -n 3 /app", "raftctl: -n: use --limit N"),
        ("log /app -n 3", "raftctl: -n: use --limit N"),
    ],
)
def test_a_typo_gets_one_line_with_a_suggestion(line, message):
    (error,) = run(*line.split(), status=2).stderr.splitlines()
    assert message in error


def test_a_command_of_etcdctl_is_referred_to_etcdctl():
    assert run("alarm", "list", status=2).stderr.endswith("use etcdctl\n")


def test_put_warns_on_a_terminal_if_the_value_names_a_local_file(raftd, tmp_path):
    file = fill(tmp_path / "home", {"db 1.conf": "host = db1"}) / "db 1.conf"
    with servers.Node(raftd, tmp_path) as node:
        assert raftctl.remarks(node, "put", "/db.conf", file).endswith(f"run raftctl put /db.conf < '{file}'\n")
        assert kv.get(node, b"/db.conf") == bytes(file)
        for words in [f"{file}.absent"], [file.parent], [file, "--link"]:
            assert raftctl.remarks(node, "put", "/other", *words) == ""
        assert subprocess.run(raftctl.command(node, "put", "/db.conf", file), capture_output=True, check=True).stderr == b""


def test_an_empty_log_explains_what_a_path_is(raftd, tmp_path):
    with servers.Node(raftd, tmp_path) as node:
        kv.put(node, b"/app/limit", b"1")
        empty, found = (run("log", TIMEOUT, "--endpoints", node.client_url, path) for path in ("/mnt/app", "/app"))
    assert not empty.stdout and "no changes found at or below /mnt/app" in empty.stderr and "not a path in a mount" in empty.stderr
    assert found.stdout and not found.stderr


def test_a_denial_names_the_user_the_key_and_the_permission(raftd, tmp_path):
    with servers.Node(raftd, tmp_path, flags=["--bcrypt-cost=4"]) as node:
        let_in(node, alice=b"/app/")
        source = fill(tmp_path / "source", {"limit": "1"})
        error = raftctl.refusal(node, "publish", source, "/other", "--user=alice:alice")
        assert 'permission denied: user "alice" needs read permission on the keys with prefix /other/;' in error
        assert error.endswith("raftctl user grant alice /other/")
        assert "--user" in raftctl.refusal(node, "log", "/app")


def test_a_missing_cacert_is_named(raftd, tmp_path):
    with servers.Node(raftd, tmp_path, ca=certificates.Authority(tmp_path / "ca")) as node:
        error = timed_out(node, "log", "/app")
    assert "give the cluster's CA with --cacert FILE" in error


@pytest.mark.parametrize("store", ["raftd", pytest.param("etcd", marks=pytest.mark.full)])
def test_a_lost_quorum_is_reported_with_the_missing_members(raftd, tmp_path, store):
    with servers.Cluster(raftd if store == "raftd" else programs.peer("etcd-3.7.1"), 3, tmp_path) as cluster:
        for node in cluster.nodes[1:]:
            node.kill9()
        wait_until("the member has no leader", lambda: not cluster[0].ids()[1])
        error = timed_out(cluster[0], "log", "/app")
        assert f"no quorum: member {cluster[0].name} has no leader, and an election needs 2 of 3 voting members" in error
        assert all(f"{node.name} ({node.client_url}: Connection refused)" in error for node in cluster.nodes[1:]), error
        assert re.search('start the missing members.*lost for good, see "Lost quorum"', error)
        status = subprocess.run(raftctl.command(cluster[0], "status"), capture_output=True, text=True, check=False).stdout
        assert re.search('Start the missing voters.*lost for good, see "Lost quorum"', status)
        assert "member replace" not in status and "force" not in status + error


def test_a_deadline_that_the_server_reports_as_a_cancellation_is_a_timeout(raftd, tmp_path):
    with servers.Node(raftd, tmp_path) as node, gateway.Gateway(node.client_port) as relay:
        with relay.refusing("KV/Range", 1, "context canceled"):
            canceled = raftctl.refusal(relay.url, "log", "/app")
        with relay.resetting("KV/Range"):
            assert canceled == raftctl.refusal(relay.url, "log", "/app")
        with relay.refusing("KV/Range", 4, "context deadline exceeded"):
            assert canceled == raftctl.refusal(relay.url, "log", "/app")


def test_a_login_without_a_quorum_tells_running_endpoints_from_missing_ones(raftd, tmp_path):
    """The member list needs a token, and a token needs a quorum."""
    with servers.Cluster(raftd, 4, tmp_path, flags=["--bcrypt-cost=4"]) as cluster:
        let_in(cluster[0])
        running, missing = cluster.nodes[:2], cluster.nodes[2:]
        for node in missing:
            node.kill9()
        wait_until("no member has a leader", lambda: all("event=cluster.no_quorum" in node.log_path.read_text() for node in running))
        error = timed_out(cluster, "log", "/app", "--user=root:root")
        unreachable = ", ".join(f"{node.client_url}: Connection refused" for node in missing)
        assert "no quorum: " in error and f"unreachable from this client: {unreachable}; responding: " in error


def test_a_failure_at_the_default_endpoint_says_how_to_choose_another():
    if reason := network.why_not():
        pytest.skip(reason)
    alone = ["unshare", "--net", "sh", "-c", 'ip link set lo up && exec "$@"', "sh", raftctl.find(), "get", "/x", "--command-timeout=1s"]
    for options, is_default in (["--endpoints=127.0.0.1:2380"], False), ([], True):
        error = subprocess.run([*alone, *options], capture_output=True, text=True, check=False).stderr
        assert "Connection refused" in error and ("set ETCDCTL_ENDPOINTS or run raftctl join" in error) == is_default
