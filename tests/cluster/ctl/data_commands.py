# SPDX-License-Identifier: Apache-2.0
"""Runs the raftctl commands that work on backups and data directories."""

import hashlib
import subprocess

import servers

INTACT, REFUSED, DAMAGED = 0, 1, 3


def check(raftctl, directory):
    """Returns the exit status and the output, after asserting that no file was modified."""
    before = contents(directory)
    done = subprocess.run([raftctl, "check", directory], capture_output=True, text=True, timeout=servers.PATIENCE_SECONDS, check=False)
    assert contents(directory) == before
    return done.returncode, done.stdout + done.stderr


def contents(directory):
    """Returns the mode, owner and timestamps of each path, and a digest of each file."""
    found = {}
    for path in directory.rglob("*"):
        status = path.lstat()
        found[path] = (status.st_mode, status.st_uid, status.st_mtime_ns, status.st_ctime_ns)
        if path.is_file():
            found[path] += (hashlib.sha256(path.read_bytes()).digest(),)
    return found


def run(*command, ok=True):
    done = subprocess.run(command, capture_output=True, text=True, timeout=servers.PATIENCE_SECONDS, check=False)
    assert (done.returncode == 0) == ok, done
    return done.stdout if ok else done.stderr
