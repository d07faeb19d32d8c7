# SPDX-License-Identifier: Apache-2.0
"""Whole rollouts with raftctl publish --wait: while processes are killed, and to the real web servers of examples/nginx."""

import concurrent.futures
import contextlib
import http.client
import os
import pathlib
import random
import shutil
import subprocess
import threading

import pytest
import raftctl
import servers
import syncing
import tiers
from syncing import fill, texts
from waiting import PATIENCE_SECONDS, POLL_SECONDS, wait_until

EXAMPLE = pathlib.Path(__file__).resolve().parents[2] / "examples" / "nginx"
KILL_WITHIN_SECONDS = 0.08  # about as long as a rollout takes


@contextlib.contextmanager
def observing(look):
    """Calls look() again and again on a thread during the block, and raises its first failure afterwards."""
    done = threading.Event()

    def run():
        while not done.wait(POLL_SECONDS / 5):
            look()

    with concurrent.futures.ThreadPoolExecutor() as pool:
        observer = pool.submit(run)
        try:
            yield
        finally:
            done.set()
        observer.result()


def version(number):
    """Each version changes, adds and removes files."""
    return {"number": str(number), "same": "same", f"only/{number}": "", **{f"dir{i % 3}/{i}": str(number) for i in range(10)}}


def assert_one_version(directory):
    fd = os.open(directory, os.O_RDONLY | os.O_DIRECTORY)  # fails if the directory is missing
    try:
        found = {}
        with contextlib.suppress(FileNotFoundError):
            found = texts(pathlib.Path(f"/proc/self/fd/{fd}"))
        if os.path.samestat(os.fstat(fd), directory.stat()):  # an earlier version is removed in the end
            assert found == version(int(found["number"]))
    finally:
        os.close(fd)


@pytest.mark.full
def test_every_directory_is_whole_and_converges_while_processes_are_killed(cluster, tmp_path):
    rng = random.Random(tiers.seed())

    def publish(number):
        return raftctl.command(cluster, "publish", fill(tmp_path / "source", version(number)), "/app", "--wait")

    with contextlib.ExitStack() as stack:
        raftctl.run(cluster, "publish", fill(tmp_path / "source", version(0)), "/app")
        hooks = ["--check=test -e only/$(cat number)", "--reload=cat app/number > loaded"]
        endpoints = [",".join(node.client_url for node in cluster.nodes[i:] + cluster.nodes[:i]) for i in range(3)]
        hosts = [stack.enter_context(contextlib.closing(syncing.Sync(endpoints[i], tmp_path, f"host{i}", *hooks))) for i in range(3)]
        wait_until("all have reported", lambda: list(syncing.states(cluster).values()) == ["applied"] * 3)
        stack.enter_context(observing(lambda: [assert_one_version(host.dir) for host in hosts]))
        for number in range(1, 1 + int(os.environ.get("RAFTFS_ROUNDS", "200"))):
            victims = rng.sample(hosts, rng.randrange(3)) + rng.sample(cluster.nodes, rng.random() < 0.3)
            command = publish(number)
            with subprocess.Popen(command) as publisher:
                for victim in victims:
                    with contextlib.suppress(subprocess.TimeoutExpired):
                        publisher.wait(rng.uniform(0, KILL_WITHIN_SECONDS / len(victims)))
                    victim.kill9()
                if rng.random() < 0.3:
                    publisher.kill()
                for victim in victims:
                    victim.start()
            if publisher.returncode != 0:  # it was killed, or lost its member in the middle of the commit
                wait_until("a repeated publish succeeds", lambda command=command: subprocess.run(command, check=False).returncode == 0)
            for host in hosts:
                assert texts(host.dir) == version(number), host.log()
                wait_until("it has reloaded", lambda host=host, number=number: (host.home / "loaded").read_text() == str(number))
        assert not any("event=sync.rejected" in host.log() for host in hosts)


@pytest.fixture
def example(raftd, tmp_path):
    """Starts examples/nginx. Yields a function that runs one of its scripts, and the ports of the web servers."""
    if not shutil.which("nginx", path=f"{os.environ['PATH']}:/usr/sbin"):
        pytest.skip("no nginx (Debian: nginx-light)")
    base = 24100
    for offset in (1, 2, 3, 11, 12, 13, 21, 22, 23):
        servers.take_port(base + offset)
    variables = {"DEMO_DIR": tmp_path / "demo dir", "DEMO_PORT": base, "RAFTD": raftd, "RAFTCTL": raftctl.find()}
    environment = os.environ | {name: str(value) for name, value in variables.items()}
    environment["ETCDCTL_COMMAND_TIMEOUT"] = f"{PATIENCE_SECONDS}s"

    def run(script, *words, status=0):
        done = subprocess.run([EXAMPLE / script, *words], env=environment, capture_output=True, text=True, check=False)
        assert done.returncode == status, done
        return done.stdout + done.stderr

    try:
        run("start")
        yield run, [base + 21, base + 22, base + 23]
    finally:
        run("stop", "--clean")
    assert not (tmp_path / "demo dir").exists()


def get(port):
    with contextlib.closing(http.client.HTTPConnection("127.0.0.1", port, timeout=PATIENCE_SECONDS)) as connection:
        connection.request("GET", "/")
        response = connection.getresponse()
        assert response.status == 200
        return response.read().decode()


@pytest.mark.full
def test_nginx_gets_good_configurations_and_never_a_broken_one(example, tmp_path):
    run, ports = example
    original = (EXAMPLE / "site/hello.conf").read_text()
    with observing(lambda: [get(port) for port in ports]):
        for number in range(2, 6):
            good = original.replace("version 1", f"version {number}")
            assert "applied on 3 hosts" in run("ctl", "publish", fill(tmp_path / "site", {"hello.conf": good}), "/nginx", "--wait")
            assert [get(port) for port in ports] == [f"version {number}\n"] * 3

            told = run("ctl", "publish", fill(tmp_path / "site", {"hello.conf": good + "retrun 200;\n"}), "/nginx", "--wait", status=1)
            assert 'unknown directive "retrun"' in told and "rolled back" in told
            assert "nothing to change" in run("ctl", "publish", fill(tmp_path / "site", {"hello.conf": good}), "/nginx", "--wait")
            assert [get(port) for port in ports] == [f"version {number}\n"] * 3
    assert run("stop") == "a stopped\nb stopped\nc stopped\n"
    run("start")
    assert [get(port) for port in ports] == ["version 5\n"] * 3
