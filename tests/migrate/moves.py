# SPDX-License-Identifier: Apache-2.0
"""The steps of a migration: saving, restoring, exporting and starting."""

import ast
import contextlib
import lzma
import os
import pathlib
import shutil
import subprocess

import contents
import h2c
import programs
import pytest
import raftctl
import servers
from waiting import wait_until

DONE, REFUSED, USAGE_ERROR, CORRUPT = range(4)
VERSIONS = ("3.4", "3.5", "3.6", "3.7")
SAMPLES = pathlib.Path(__file__).resolve().parent / "samples"
FLAGS = ["--bcrypt-cost=4", "--auth-token-ttl=3600"]
RESTORE_FLAGS = ("--name", "--data-dir", "--initial-advertise-peer-urls", "--initial-cluster", "--initial-cluster-token")


def run(*command, status=DONE, **how):
    done = subprocess.run(command, capture_output=True, timeout=servers.PATIENCE_SECONDS, check=False, **how)
    assert done.returncode == status, done
    return (done.stdout + done.stderr).decode()


def snapshot(*words, **how):
    """Runs raftctl snapshot, and returns its output."""
    return run(raftctl.find(), "snapshot", *words, **how)


def measure(*words):
    """Runs raftctl snapshot, and returns its resource usage."""
    process = subprocess.Popen([raftctl.find(), "snapshot", *words])
    _, status, usage = os.wait4(process.pid, 0)
    process.returncode = os.waitstatus_to_exitcode(status)
    assert process.returncode == DONE
    return usage


def find_etcd(version):
    if version != "3.4":
        return programs.peer({"3.5": "etcd-3.5.21", "3.6": "etcd-3.6.18", "3.7": "etcd-3.7.1"}[version])
    program = shutil.which("etcd")
    if not program or "etcd Version: 3.4." not in run(program, "--version"):
        pytest.skip("no etcd 3.4 (Debian 12: etcd-server)")
    return program


def find_etcdutl(version):
    """In 3.4, etcdctl has the commands of etcdutl. Restoring for 3.5 with a newer etcdutl saves building another one."""
    if version == "3.4":
        return shutil.which("etcdctl") or pytest.skip("no etcdctl (Debian: etcd-client)")
    return programs.peer("etcdutl-3.7.1" if version == "3.7" else "etcdutl-3.6.18")


def sample(version, directory):
    """Unpacks a snapshot that make-samples saved. Returns its path, and what contents.describe() found in that etcd."""
    path = directory / f"etcd-{version}.db"
    path.write_bytes(lzma.decompress((SAMPLES / f"{path.name}.xz").read_bytes()))
    return path, ast.literal_eval(lzma.decompress((SAMPLES / "expected.xz").read_bytes()).decode())


def client_options(node):
    return [f"--endpoints={node.client_url}", f"--command-timeout={servers.PATIENCE_SECONDS}s"]


def save(node, path):
    """Saves a snapshot of etcd or a backup of raftd."""
    login = [f"--user=root:{contents.PASSWORDS['root']}"] if node.metadata else []
    snapshot("save", path, *client_options(node), *login)
    return path


def export(node, path):
    snapshot("export", save(node, path.with_suffix(".backup")), path)
    return path


def start(node):
    """Like Node.start, but also for a member that rejects anonymous requests."""

    def responds():
        assert node.is_running(), node.log_tail()
        try:
            node.call(servers.RANGE, h2c.field(1, "ready?"), servers.POLL_SECONDS)
        except h2c.CallFailed as error:
            return "user name is empty" in str(error)
        return True

    node.metadata = {}  # etcd forgets its tokens
    if not node.is_running():
        node.start(wait=False)
    wait_until(lambda: f"{node} responds{node.log_tail()}", responds)


def restore(tool, path, node, *options):
    command = node.command()
    run(tool, "snapshot", "restore", path, *options, *(f"{flag}={command[command.index(flag) + 1]}" for flag in RESTORE_FLAGS))


@contextlib.contextmanager
def _restored(program, tool, path, name, options):
    with contextlib.closing(servers.Node(program, path.parent, name, FLAGS)) as node:
        restore(tool, path, node, *options)
        start(node)
        yield node


def raftd_from(path, *options):
    """Yields a running raftd that was restored from the file."""
    return _restored(programs.raftd_or_skip(), raftctl.find(), path, f"raftd-from-{path.stem}", options)


def etcd_from(version, path, *options):
    """Yields a running etcd that was restored from the file."""
    return _restored(find_etcd(version), find_etcdutl(version), path, f"etcd-from-{path.stem}", options)
