# SPDX-License-Identifier: Apache-2.0
"""Fixtures and helpers for the tests of raftctl sync."""

import contextlib
import json
import os
import pathlib
import shutil
import signal
import subprocess
import tempfile

import h2c
import kv
import network
import preload
import programs
import pytest
import raftctl
import servers
import syncing
import tiers
from waiting import wait_until

pytest.register_assert_rewrite("injection")

CHECK = "--check=! grep broken limit"
COUNT_RELOADS = "--reload=echo $RAFTFS_REVISION >> reloads"
NOBODY = 65534
# Between them, a file is kept, replaced, removed and added, and a directory becomes a file.
OLD = {"limit": "old", "same.conf": "same", "kind/gone": "old"}
NEW = {"limit": "new", "same.conf": "same", "kind": "new", "new/added.conf": "new"}

needs_root = pytest.mark.skipif(os.geteuid() != 0, reason="needs root")
needs_mounts = pytest.mark.skipif(
    subprocess.run(["unshare", "--mount", "true"], capture_output=True, check=False).returncode != 0, reason="needs mount namespaces"
)


@pytest.fixture
def node(raftd, tmp_path):
    with servers.Node(raftd, tmp_path) as node:
        yield node


@pytest.fixture
def cluster(raftd, tmp_path):
    with servers.Cluster(raftd, 3, tmp_path) as cluster:
        yield cluster


@pytest.fixture
def split_cluster(raftd, tmp_path):
    if reason := network.why_not():
        pytest.skip(reason)
    with network.Network(3) as net, servers.Cluster(raftd, 3, tmp_path, hosts=net.hosts) as cluster:
        yield cluster


@pytest.fixture
def publish(node, tmp_path):
    """publish({path: text}) makes that the contents of /app, and returns the revision."""

    def run(files, *options, path="/app"):
        return raftctl.revision(raftctl.run(node, "publish", syncing.fill(tmp_path / "source", files), path, *options))

    return run


@pytest.fixture
def start(tmp_path):
    """Starts a syncing.Sync that runs until the test ends."""
    with contextlib.ExitStack() as stack:
        yield lambda store, name, *options, **how: stack.enter_context(
            contextlib.closing(syncing.Sync(store, tmp_path, name, *options, **how))
        )


@pytest.fixture(scope="module")
def stores(raftd, tmp_path_factory):
    """A store with OLD and one with NEW, so that no round has to publish."""
    with contextlib.ExitStack() as stack:
        nodes = [stack.enter_context(servers.Node(raftd, tmp_path_factory.mktemp("store"))) for _ in range(2)]
        put(nodes[1], b"/later", b"")
        for node, files in zip(nodes, (OLD, NEW), strict=True):
            raftctl.run(node, "publish", syncing.fill(tmp_path_factory.mktemp("source"), files), "/app")
        yield nodes


@pytest.fixture(scope="module")
def library(tmp_path_factory):
    """The preloaded library that injects faults."""
    return preload.build(pathlib.Path(__file__).with_name("failing_writes.c"), tmp_path_factory.mktemp("preload"))


@pytest.fixture(params=tiers.variants(["installed", "8.4"], ["installed"]))
def openssh(request, monkeypatch):
    """Runs a test with this machine's ssh-keygen, and with that of Debian 11. Every user may run both."""
    with tempfile.TemporaryDirectory() as name:
        if request.param == "8.4":
            program = pathlib.Path(programs.peer("openssh-debian-11/root/usr/bin/ssh-keygen"))
            (tools := pathlib.Path(name)).chmod(0o755)
            shutil.copy(next(program.parents[1].glob("lib/*/libcrypto.so.1.1")), tools)
            shutil.copy(program, tools / "program")
            (tools / "ssh-keygen").write_text(f'#!/bin/sh\nLD_LIBRARY_PATH={tools} exec {tools}/program "$@"\n')
            (tools / "ssh-keygen").chmod(0o755)
            monkeypatch.setenv("PATH", f"{tools}:{os.environ['PATH']}")
        yield request.param


@pytest.fixture
def mounts():
    with contextlib.ExitStack() as stack:
        yield stack


@pytest.fixture
def begin(node):
    """begin(*words) starts raftctl with pipes, and kills it when the test ends."""
    with contextlib.ExitStack() as stack:

        def run(*words, **how):
            command = raftctl.command(node, *words)
            process = stack.enter_context(subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True, **how))
            stack.callback(process.kill)
            return process

        yield run


@pytest.fixture
def rolled_back(node, start, begin):
    """with rolled_back(source): /app has those files meanwhile, and is then rolled back, because a host rejects the limit "new"."""
    check = "--check=! grep new limit || { touch $HOLD; while test -e $HOLD; do sleep 0.02; done; false; }"
    hold = node.directory / "hold"
    start(node, "gate", check.replace("$HOLD", str(hold)), "--exec-timeout=1h")

    @contextlib.contextmanager
    def run(source):
        wait_until("the host is ready", lambda: hold.unlink(missing_ok=True) or syncing.states(node) == {"gate": "applied"})
        publisher = begin("publish", source, "/app", "--wait")
        wait_until("the host checks the publication", hold.exists)
        yield
        wait_until("the publisher has ended", lambda: hold.unlink(missing_ok=True) or publisher.poll() is not None)
        assert "rolled back" in publisher.stderr.read()

    return run


@contextlib.contextmanager
def paused(host):
    host.process.send_signal(signal.SIGSTOP)
    try:
        yield
    finally:
        host.process.send_signal(signal.SIGCONT)


def records(store, *options, path="/app"):
    """Returns the rows of raftctl rollout --history, the newest first."""
    return json.loads(raftctl.run(store, "rollout", path, "--history", "--json", *options))


def wait_soaking(publisher):
    assert any("soaking, " in line for line in publisher.stderr)


def visible(directory):
    """Returns {path: text} without the state directories."""
    found = syncing.describe(directory).items()
    return {name: data.decode() for name, (_, data) in found if isinstance(data, bytes) and not name.startswith(".")}


def once(store, directory, *options, path="/app"):
    return raftctl.run(store, "sync", path, directory, "--once", *options)


def refusal(store, directory, *options, path="/app", **how):
    return raftctl.refusal(store, "sync", path, directory, "--once", *options, **how)


def put(node, key, value):
    with node.channel() as channel:
        return kv.put(channel, key, value)


def compact(node):
    with node.channel() as channel:
        channel.call(kv.COMPACT, h2c.field(1, kv.put(channel, b"/elsewhere", b"")))


def restore(node, backup, wait=True):
    """Starts a stopped node from a backup."""
    node.wipe()
    member = [f"--name={node.name}", f"--data-dir={node.data_dir}", f"--initial-cluster={node.initial_cluster}"]
    subprocess.run([raftctl.find(), "snapshot", "restore", backup, *member, f"--initial-advertise-peer-urls={node.peer_url}"], check=True)
    node.start(wait)


def wait_states(store, expected, *options):
    wait_until(lambda: f"{expected}: {syncing.hosts(store, *options)}", lambda: syncing.states(store, *options) == expected)


@contextlib.contextmanager
def mounted(*arguments):
    """Runs mount(8), whose last argument is the mount point, and unmounts afterwards."""
    subprocess.run(["mount", *arguments], check=True)
    try:
        yield
    finally:
        subprocess.run(["umount", "--lazy", arguments[-1]], check=True)
