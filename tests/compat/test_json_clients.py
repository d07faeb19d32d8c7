# SPDX-License-Identifier: Apache-2.0
"""Debian's etcd3gw and Patroni, unchanged, on the JSON gateway. scripts/install-deps --full-tests installs them."""

import contextlib
import glob
import json
import os
import pathlib
import pwd
import shutil
import signal
import subprocess
import tempfile

import programs
import pytest
import raftctl
import servers
import web
from conftest import raftd_or_skip
from waiting import PATIENCE_SECONDS, wait_until

pytestmark = pytest.mark.full


def test_etcd3gw(start_node, monkeypatch):
    etcd3gw = pytest.importorskip("etcd3gw.client", reason="python3-etcd3gw is not installed")
    monkeypatch.setenv("no_proxy", "*")
    node = start_node(raftd_or_skip(), "etcd3gw")
    client = etcd3gw.Etcd3Client("127.0.0.1", node.client_port, api_path="/v3/")
    assert client.status()["version"] and client.members()[0]["clientURLs"] == [node.client_url]
    assert [client.create("/a", "1"), client.create("/a", "2")] == [True, False]
    events, cancel = client.watch_prefix("/", start_revision=3)
    assert [client.replace("/a", "1", "3"), client.replace("/a", "1", "4")] == [True, False]
    lease = client.lease(600)
    client.put("/b", "leased", lease)
    assert lease.refresh() == 600 and lease.ttl() > 0 and lease.keys() == [b"/b"]
    assert [value for value, _ in client.get_prefix("/", sort_order="descend", sort_target="key")] == [b"leased", b"3"]
    lease.revoke()
    assert [next(events)["kv"].get("value") for _ in range(3)] == [b"3", b"leased", None]
    cancel()
    with client.lock("lock", 600) as lock:
        assert lock.is_acquired() and not client.lock("lock", 600).acquire()
    assert client.delete("/a") and client.get("/a") == []


class Patroni:
    """A Patroni with its PostgreSQL, which refuses to run as root."""

    def __init__(self, name, directory, node, bin_dir):
        self.name, self.directory = name, directory
        self.client_port = servers.free_port()  # of the REST API
        rest, postgres = f"127.0.0.1:{self.client_port}", f"127.0.0.1:{servers.free_port()}"
        config = {
            "scope": "test",
            "name": name,
            "restapi": {"listen": rest, "connect_address": rest},
            "etcd3": {"host": f"127.0.0.1:{node.client_port}"},
            "bootstrap": {"dcs": {"ttl": 20, "loop_wait": 1, "retry_timeout": 9}, "initdb": ["no-sync"]},
            "watchdog": {"mode": "off"},
            "postgresql": {
                "listen": postgres,
                "connect_address": postgres,
                "data_dir": str(directory / name),
                "bin_dir": bin_dir,
                "pgpass": str(directory / f"{name}.pgpass"),
                "authentication": {"superuser": {"username": "postgres"}, "replication": {"username": "replicator"}},
                "parameters": {"unix_socket_directories": str(directory), "fsync": "off", "shared_buffers": "1MB"},
            },
        }
        (directory / f"{name}.yml").write_text(json.dumps(config))
        with open(directory / f"{name}.log", "wb") as log:
            self.process = subprocess.Popen(["patroni", f"{name}.yml"], cwd=directory, stdout=log, stderr=log, user="postgres")

    def wait_for(self, role):
        def has_role():
            assert self.process.poll() is None, self.log()
            with contextlib.suppress(OSError):
                return web.http1(self, "GET", f"/{role}").status == 200

        wait_until(lambda: f"{self.name} is the {role}: {self.log()}", has_role)

    def log(self):
        return (self.directory / f"{self.name}.log").read_text()[-3000:]

    def kill(self):
        """Ends Patroni without letting it release the leader key, and then its PostgreSQL."""
        if self.process.poll() is None:
            self.process.kill()
            self.process.wait(PATIENCE_SECONDS)
            with contextlib.suppress(FileNotFoundError, ProcessLookupError):
                os.kill(int((self.directory / self.name / "postmaster.pid").read_text().split()[0]), signal.SIGQUIT)


@contextlib.contextmanager
def primary_and_replica(node):
    servers_found = sorted(glob.glob("/usr/lib/postgresql/*/bin/postgres"))
    if not shutil.which("patroni") or not servers_found or os.geteuid():
        pytest.skip("needs root, patroni and postgresql")
    with contextlib.ExitStack() as stack:
        directory = pathlib.Path(stack.enter_context(tempfile.TemporaryDirectory(ignore_cleanup_errors=True)))
        os.chown(directory, pwd.getpwnam("postgres").pw_uid, -1)

        def start(name, role):
            patroni = Patroni(name, directory, node, os.path.dirname(servers_found[-1]))
            stack.callback(patroni.kill)
            patroni.wait_for(role)
            return patroni

        yield start("first", "primary"), start("second", "replica")


def switch_over(primary, replica):
    switch = json.dumps({"leader": primary.name, "candidate": replica.name})
    wait_until("the switchover is accepted", lambda: web.http1(primary, "POST", "/switchover", switch).status != 412)
    replica.wait_for("primary")
    primary.wait_for("replica")


def run(*command):
    done = subprocess.run(command, capture_output=True, text=True, timeout=PATIENCE_SECONDS, check=False)
    assert done.returncode == 0, done
    return done.stdout


@pytest.mark.real_clock
def test_patroni_through_a_switchover_and_a_failover(start_node):
    """Patroni and PostgreSQL have timeouts of their own, and the failover waits for the leader's lease to expire."""
    with primary_and_replica(start_node(raftd_or_skip(), "patroni", is_patient=False)) as (first, second):
        switch_over(first, second)
        second.kill()
        first.wait_for("primary")


@pytest.mark.real_clock
def test_a_paused_patroni_moves_from_etcd_without_restarting_postgresql(tmp_path):
    """The steps of doc/etcd/patroni.md."""
    raftd, snapshot = raftd_or_skip(), tmp_path / "etcd.db"
    with servers.Node(programs.peer("etcd-3.5.21"), tmp_path) as node, primary_and_replica(node) as (first, second):
        patronictl = ("patronictl", "-c", first.directory / "first.yml")
        started = web.http1(first, "GET", "/primary").json["postmaster_start_time"]
        assert "Success" in run(*patronictl, "pause", "--wait")
        run(raftctl.find(), "snapshot", "save", snapshot, f"--endpoints={node.client_url}", f"--command-timeout={PATIENCE_SECONDS}s")
        node.kill9()
        wait_until("the primary has lost etcd", lambda: "DCS is not accessible" in (first.directory / "first.log").read_text())
        node.wipe()
        member = [f"--name={node.name}", f"--initial-cluster={node.initial_cluster}", f"--initial-advertise-peer-urls={node.peer_url}"]
        run(raftctl.find(), "snapshot", "restore", snapshot, f"--data-dir={node.data_dir}", *member)
        node.program = raftd
        node.start()
        assert "Success" in run(*patronictl, "resume", "--wait")
        first.wait_for("primary")
        assert web.http1(first, "GET", "/primary").json["postmaster_start_time"] == started
        switch_over(first, second)
