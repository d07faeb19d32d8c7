# SPDX-License-Identifier: Apache-2.0
"""Finds the programs that tests run. A missing one skips the test."""

import os
import shutil
import subprocess

import pytest
import servers

# scripts/summary groups these skips, and harness.py lists their tests for a second run.
MISSING_PEER = "missing peer: "


def raftd_or_skip():
    return servers.find_raftd() or pytest.skip("no raftd: set RAFTD, or build it first")


def peer(name):
    """Returns the path of a program that tests/peers/build makes, such as etcd-3.7.1."""
    return servers.find_peer(name) or pytest.skip(MISSING_PEER + name)


def any_etcdctl():
    """Returns the path of an etcdctl, for a test that works with every version from 3.4 on."""
    return shutil.which("etcdctl") or servers.find_peer("etcdctl-3.7.1") or pytest.skip("no etcdctl (Debian: etcd-client)")


def busybox_programs(directory):
    """Creates a directory with a link for each program of busybox, and returns it. At the front of PATH, it gives Alpine's tools."""
    busybox = shutil.which("busybox") or pytest.skip("no busybox (Debian: busybox-static)")
    os.mkdir(directory)
    for name in subprocess.check_output([busybox, "--list"], text=True).split():
        os.symlink(busybox, os.path.join(directory, name))
    return directory


def copy_for_all(program, target):
    """Copies a program so that every user can run it, whatever the umask of its build. Returns the path of the copy."""
    copy = shutil.copy(program, target)
    os.chmod(copy, 0o755)
    return copy
