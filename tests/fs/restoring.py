# SPDX-License-Identifier: Apache-2.0
"""A store of one member that a test backs up, loses and restores, while its mounts cannot see the steps in between."""

import contextlib
import os
import pathlib
import shutil
import subprocess

import kv
import programs
import pytest
import servers
from conftest import ETCD, WAIT_SECONDS, Keys

# How the store is restored. A copy of the data directory keeps the cluster ID, as does etcd's restore with the same flags.
BACKUP, BUMPED, COPY, ETCD_COPY = "backup", "bumped", "copy", "etcd"
BUMP = ["--bump-revision=1000000000", "--mark-compacted"]


def methods(*quick):
    """Returns the ways to restore as parameters, of which only `quick` run in the quick tier."""
    return [pytest.param(how, marks=() if how in quick else pytest.mark.full) for how in (BACKUP, BUMPED, COPY, ETCD_COPY)]


class Store:
    def __init__(self, node, how, prefix, directory):
        self.node, self.how, self._prefix, self._backup = node, how, prefix.encode(), directory / "backup"

    def keys(self):
        return contextlib.closing(Keys(self.node, self._prefix))

    def revision(self):
        with self.keys() as keys:
            return keys.revision()

    def advance_to(self, revision):
        """Writes outside of the mount until the store has that revision."""
        with self.node.channel(WAIT_SECONDS) as channel:
            while kv.revision(channel) < revision:
                kv.put(channel, b"/elsewhere", b"")

    def lock_values(self):
        """Returns the values of all lock entries, sorted."""
        with self.node.channel(WAIT_SECONDS) as channel:
            return sorted(value for value, _ in kv.scan(channel, b"\0lock:").values())

    def _raftctl(self, *arguments):
        raftctl = pathlib.Path(os.environ.get("top_builddir", "."), "ctl", "raftctl").resolve()
        subprocess.run([raftctl, "snapshot", *arguments], check=True, timeout=servers.PATIENCE_SECONDS)

    def save(self):
        if self.how in (BACKUP, BUMPED):
            self._raftctl("save", self._backup, "--endpoints", self.node.client_url)
        else:
            self.node.pause()
            shutil.copytree(self.node.data_dir, self._backup)
            self.node.resume()

    def lose(self):
        self.node.kill9()
        self.node.wipe()

    @contextlib.contextmanager
    def restoring(self):
        """Restores the lost store. During the block it runs on another port, where no mount finds it."""
        if self.how in (BACKUP, BUMPED):
            self._raftctl("restore", self._backup, *(BUMP if self.how == BUMPED else []), *self.node.command()[1:])
        else:
            shutil.copytree(self._backup, self.node.data_dir, dirs_exist_ok=True)
        port, self.node.client_port = self.node.client_port, servers.free_port()
        self.node.start()
        yield
        self.node.kill9()
        self.node.client_port = port
        self.node.start()


@pytest.fixture
def lossy(virtual_clock, how, raftd, prefix, tmp_path):
    """The Store for the test's parameter `how`."""
    program = programs.peer(ETCD) if how == ETCD_COPY else raftd
    with servers.Node(program, tmp_path, clock=None if how == ETCD_COPY else virtual_clock) as node:
        yield Store(node, how, prefix, tmp_path)
