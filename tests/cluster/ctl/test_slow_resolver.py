# SPDX-License-Identifier: Apache-2.0
"""Long-running clients whose lookups take longer than their timeouts. The name server is a mock in the test's network namespace."""

import contextlib
import json
import os
import socket
import socketserver
import subprocess
import threading

import kv
import mounts
import pytest
import raftctl
import servers
from name_server import WITH_RESOLVER, NameServer, is_isolated
from waiting import wait_until


class SlowServer(socketserver.UDPServer):
    """Holds the queries of the newest lookup until the next lookup begins, or until release() is called."""

    def __init__(self):
        super().__init__(("127.0.0.1", 53), NameServer)
        self.records, self.held, self.is_released, self.lock = {}, [], False, threading.Lock()

    def process_request(self, request, client_address):
        with self.lock:
            self.held.append((request, client_address))
            self.respond(but=None if self.is_released else client_address)

    def release(self):
        with self.lock:
            self.is_released = True
            self.respond(but=None)

    def respond(self, but):
        for query in [query for query in self.held if query[1] != but]:
            self.held.remove(query)
            self.finish_request(*query)


@pytest.fixture
def name_server(tmp_path):
    if os.geteuid() != 0 or not is_isolated():
        pytest.skip("needs the namespaces of tests/isolate")
    (tmp_path / "resolv.conf").write_text("nameserver 127.0.0.1\nsearch .\noptions timeout:30 attempts:5\n")
    (tmp_path / "nsswitch.conf").write_text("hosts: dns\n")
    with SlowServer() as server:
        thread = threading.Thread(target=server.serve_forever, args=(0.02,))
        thread.start()
        yield server
        server.shutdown()
        thread.join()


@pytest.fixture
def url(raftd, tmp_path):
    with servers.Node(raftd, tmp_path) as node:
        kv.put(node, b"/app/f", b"value")
        yield f"http://host.raftfs.test:{node.client_port}"


@contextlib.contextmanager
def running(tmp_path, command, clock):
    """Runs a client in its own mount namespace, which has the resolver's files."""
    words = ["unshare", "--mount", "sh", "-c", WITH_RESOLVER, tmp_path, *command]
    with subprocess.Popen(words, env=clock.add_to(dict(os.environ)), stdout=subprocess.PIPE, text=True) as process:
        try:
            yield process
        finally:
            process.terminate()


@pytest.fixture
def decoy():
    """A second endpoint, which closes every connection. Each connection shows that the client's timers have run."""
    with socket.create_server(("127.0.0.1", 0)) as listener:
        listener.setblocking(False)
        yield listener


def with_decoy(url, decoy):
    return f"{url},http://127.0.0.1:{decoy.getsockname()[1]}"


def respond_after_all_timeouts(name_server, clock, decoy, process):
    def has_connected():
        assert process.poll() is None, "the client gave up"
        with contextlib.suppress(BlockingIOError), decoy.accept()[0]:
            return True
        return False

    wait_until("the client looks up the name", lambda: name_server.held)
    clock.advance(2 * servers.PATIENCE_SECONDS)
    for _ in range(3):
        wait_until("the client tries the other endpoint", has_connected)
    name_server.release()


def test_sync_uses_a_lookup_that_outlasted_its_last_connection_attempt(name_server, url, tmp_path, clock):
    with running(tmp_path, raftctl.command(url, "sync", "/app", tmp_path / "app", "--command-timeout=1s"), clock):
        wait_until("the file is synced", (tmp_path / "app/f").exists)


def test_ui_waits_for_the_lookup(name_server, url, decoy, tmp_path, clock):
    with running(tmp_path, raftctl.command(with_decoy(url, decoy), "ui"), clock) as process:
        respond_after_all_timeouts(name_server, clock, decoy, process)
        assert process.stdout.readline().startswith("http://127.0.0.1:")


def test_a_watching_status_waits_for_the_lookup(name_server, url, decoy, tmp_path, clock):
    with running(tmp_path, raftctl.command(with_decoy(url, decoy), "status", "--watch", "--json"), clock) as process:
        respond_after_all_timeouts(name_server, clock, decoy, process)
        assert json.loads(process.stdout.readline()).get("has_quorum")


def test_mounting_waits_for_the_lookup(name_server, url, decoy, tmp_path, clock):
    if reason := mounts.why_not():
        pytest.skip(reason)
    (tmp_path / "mnt").mkdir()
    command = [mounts.find_raftfs(), "-f", "-o", f"timeout={servers.PATIENCE_SECONDS}", with_decoy(url, decoy), tmp_path / "mnt"]
    with running(tmp_path, command, clock) as process:
        respond_after_all_timeouts(name_server, clock, decoy, process)
        path = f"/proc/{process.pid}/root{tmp_path}/mnt/app/f"
        wait_until("the store is mounted", lambda: process.poll() is not None or os.path.exists(path))
        with open(path, "rb") as file:
            assert file.read() == b"value"
