# SPDX-License-Identifier: Apache-2.0
"""Members with a hard memory limit, each in a cgroup of its own below the one of this process. Needs root."""

import contextlib
import os
import pathlib

import pytest
import servers

ROOT = pathlib.Path("/sys/fs/cgroup")


class NoCgroup(Exception):
    """This machine cannot limit the memory of a process; says why."""


def _own_cgroup():
    """Returns the directory of this process's memory cgroup, and the name of the limit's file in it."""
    rows = [line.split(":", 2) for line in pathlib.Path("/proc/self/cgroup").read_text().splitlines()]
    paths = {controllers: path.lstrip("/") for _, controllers, path in rows}
    if "memory" in paths:
        return ROOT / "memory" / paths["memory"], "memory.limit_in_bytes"
    return ROOT / paths[""], "memory.max"


def limited_node(memory_bytes):
    """Returns a kind of servers.Node whose processes have that much memory, including their page cache."""

    class LimitedNode(servers.Node):
        cgroup = None

        def start(self, wait=True):
            if not self.cgroup:
                self._make_cgroup()
            super().start(wait)

        def _make_cgroup(self):
            parent, limit = _own_cgroup()
            path = parent / f"raftfs-test-{os.urandom(6).hex()}"
            try:
                path.mkdir()
                self.cgroup = path
                (path / limit).write_text(str(memory_bytes))
            except OSError as error:
                self.close()
                raise NoCgroup(f"cannot make a cgroup with a memory limit: {error.strerror}") from error

        def _needs_fork(self):
            return True

        def _before_exec(self):
            super()._before_exec()
            (self.cgroup / "cgroup.procs").write_text("0")

        def close(self):
            try:
                super().close()
            finally:
                if self.cgroup:
                    servers.wait_until("the cgroup is empty", lambda: not (self.cgroup / "cgroup.procs").read_text())
                    self.cgroup.rmdir()
                self.cgroup = None

    return LimitedNode


@contextlib.contextmanager
def limited_cluster(program, count, directory, memory_bytes, flags=()):
    """Yields a running cluster whose members have that much memory each. Skips the test if this machine cannot limit memory."""
    with contextlib.closing(servers.Cluster(program, count, directory, flags, kind=limited_node(memory_bytes))) as cluster:
        try:
            cluster.start()
        except NoCgroup as why:
            pytest.skip(str(why))
        servers.wait_version_raised(cluster)
        yield cluster
