# SPDX-License-Identifier: Apache-2.0
"""Authentication: the same commands on raftd and on etcd 3.7.1, and clients that keep working while members restart."""

import concurrent.futures
import re
import subprocess

import programs
import pytest
from conftest import PATIENT, etcdctl_environment, raftd_or_skip, reference_or_skip

import certificates
import h2c
import servers

AUTHENTICATE = "/etcdserverpb.Auth/Authenticate"
CHEAP = "--bcrypt-cost=4"
ROOT = "--user root:secret"
SET_UP = ["user add root:secret", "user grant-role root root", "auth enable"]
SCRIPT = [
    *("user add root:secret", "user add root:again", "user add bob --no-password", f"user add long:{'x' * 73}", "user add empty:"),
    *("role add reader", "role grant-permission reader read a", "user add alice:wonderland", "user grant-role alice reader"),
    *("auth enable", "user grant-role root root", f"{ROOT} get a", "auth enable", "auth enable"),
    *("get a", "put a 0", "--user root:wrong get a", "--user nobody:secret get a", "--user bob:any get a"),
    *(f"{ROOT} put a 1", "--user alice:wonderland get a", "--user alice:wonderland put a 2", "--user alice --password wonderland get a"),
    *("--user alice:wonderland user get alice", "--user alice:wonderland user list"),
    *(f"{ROOT} user passwd alice --interactive=false <changed", "--user alice:wonderland get a", "--user alice:changed get a"),
    *("--auth-jwt-token nonsense get a", "--auth-jwt-token abcdefghijklmnop.1 get a"),
    *(f"{ROOT} user delete alice", "--user alice:changed get a", f"{ROOT} user list", f"{ROOT} auth disable", "get a", f"{ROOT} get a"),
]


@pytest.fixture(autouse=True)
def _find_clients():
    """Skips before any server is started."""
    for name in "etcdctl-3.7.1", "compat-client":
        programs.peer(name)


def etcdctl(endpoints, line):
    """Returns (exit code, stdout, stderr) without the client library's log lines. Text after " <" in the line is standard input."""
    line, _, typed = line.partition(" <")
    command = [programs.peer("etcdctl-3.7.1"), "--endpoints", endpoints, *line.split()]
    done = subprocess.run(command, input=typed, capture_output=True, text=True, env=etcdctl_environment(), check=False)
    return done.returncode, done.stdout, re.sub(r"^\{.*\n", "", done.stderr, flags=re.M)


def must_succeed(node, *lines):
    for line in lines:
        assert etcdctl(node.client_url, line)[0] == 0, line


def token_of(node, name, password):
    return h2c.parse(node.call(AUTHENTICATE, h2c.field(1, name) + h2c.field(2, password)))[2][0].decode()


def test_etcdctl_with_passwords(start_node):
    program = reference_or_skip()
    nodes = [start_node(program, "passwords-etcd", flags=[CHEAP]), start_node(raftd_or_skip(), "passwords-raftd", flags=[CHEAP])]
    with concurrent.futures.ThreadPoolExecutor() as pool:
        expected, ours = pool.map(lambda node: [(line, *etcdctl(node.client_url, line)) for line in SCRIPT], nodes)
    assert expected[0][1:] == (0, "User root created\n", "")
    assert ours == expected


def test_jwt_tokens_work_on_both_servers(start_node, tmp_path):
    private, public = tmp_path / "private", tmp_path / "public"
    certificates.make_key(private)
    certificates.openssl("pkey", "-in", private, "-pubout", "-out", public)
    both = f"--auth-token=jwt,pub-key={public},priv-key={private},sign-method=ES256,ttl=1h"
    alone = f"--auth-token=jwt,pub-key={public},sign-method=ES256"
    etcd = start_node(reference_or_skip(), "signed-etcd", flags=[CHEAP, both])
    raftd = start_node(raftd_or_skip(), "signed-raftd", flags=[CHEAP, both])
    for node in etcd, raftd:
        must_succeed(node, *SET_UP)
    for token in token_of(etcd, "root", "secret"), token_of(raftd, "root", "secret"):
        for node in etcd, raftd:
            must_succeed(node, f"--auth-jwt-token {token} put a 1")
            assert etcdctl(node.client_url, f"--auth-jwt-token {token}x get a")[0] != 0
    tokens = [token_of(node, "root", "secret") for node in (etcd, raftd)]
    with LoggedIn(raftd.client_url, "", tokens[0]) as client:
        assert client.ask("signed") == "all is well"
    answers = []
    for node in etcd, raftd:
        node.stop()
        node.flags[-1] = alone
        node.flags.remove(PATIENT)  # etcd would wait for this long election timeout before it elects itself
        node.start(wait=False)
        node.metadata["token"] = tokens[0]
        node.wait_ready()
        must_succeed(node, f"--auth-jwt-token {tokens[1]} get a")
        answers.append(etcdctl(node.client_url, f"{ROOT} get a"))
        must_succeed(node, f"--auth-jwt-token {tokens[0]} auth disable", "auth enable")  # this invalidates older tokens
        answers.append(etcdctl(node.client_url, f"--auth-jwt-token {tokens[0]} get a"))
    assert answers[:2] == answers[2:]


def test_the_name_in_a_certificate_is_a_user(start_node, tmp_path):
    ca = certificates.Authority(tmp_path / "ca")
    shown = {
        name: f"--cacert {ca.cert} --cert {pair.cert} --key {pair.key}" for name in ("root", "alice", "eve") for pair in [ca.issue(name)]
    }
    script = [f"{shown['root']} {line}" for line in ["user add root --no-password", *SET_UP[1:2], *SCRIPT[5:9], "auth enable", "put a 1"]]
    script += [f"{shown['alice']} {line}" for line in ("get a", "put a 2", "--user alice:wonderland get a", "--user root:any get a")]
    script += [f"{shown['eve']} {line}" for line in ("get a", "--user alice:wonderland get a", "user list")]
    nodes = [start_node(program, "certified", flags=[CHEAP], ca=ca) for program in (reference_or_skip(), raftd_or_skip())]
    with concurrent.futures.ThreadPoolExecutor() as pool:
        expected, ours = pool.map(lambda node: [(line.split(" ", 6)[6], *etcdctl(node.client_url, line)) for line in script], nodes)
    assert [code for _, code, *_ in expected[-7:-5]] == [0, 1]
    assert ours == expected


class LoggedIn:
    """A long-lived compat-client. Each ask() makes it do a lease grant, put, get, keepalive and watch."""

    def __init__(self, endpoints, user, password):
        command = [programs.peer("compat-client"), endpoints, "login", user, password]
        self.process = subprocess.Popen(
            command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, bufsize=1, preexec_fn=servers.die_with_parent
        )
        assert self.process.stdout.readline() == "here\n"

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.process.kill()
        self.process.wait()

    def ask(self, word):
        self.process.stdin.write(word + "\n")
        return self.process.stdout.readline().strip()


def test_clients_stay_authenticated_while_members_restart(tmp_path, clock):
    """Runs only on raftd: with etcd, a keepalive through a restarted member fails with an invalid token."""
    with servers.Cluster(raftd_or_skip(), 3, tmp_path, flags=[CHEAP], clock=clock) as cluster:
        with clock.slowed(10):  # etcdctl does not repeat a write that an election interrupts
            must_succeed(cluster[0], *SET_UP)
        with LoggedIn(cluster.endpoints(), "root", "secret") as client:
            for n in range(6):
                assert client.ask(f"again-{n}") == "all is well"
            with LoggedIn(cluster.endpoints(), "", token_of(cluster[1], "root", "secret")) as bearer:
                assert [bearer.ask(f"token-{n}") for n in range(3)] == 3 * ["all is well"]
                cluster[1].stop()
                assert bearer.ask("its giver is gone") == "all is well"
            assert client.ask("one is gone") == "all is well"
            cluster[1].start(wait=False)
            assert client.ask("it comes back") == "all is well"
            for node in cluster:
                node.stop()
            for node in cluster:
                node.start(wait=False)
            assert client.ask("all were gone") == "all is well"
            with clock.slowed(10):
                must_succeed(cluster[2], f"{ROOT} user add alice:any")
            assert client.ask("users have changed") == "all is well"
