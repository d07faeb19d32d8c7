# SPDX-License-Identifier: Apache-2.0
"""Runs a program with exactly the given arguments, and checks its exit status."""

import subprocess

import raftctl
import servers

TIMEOUT = f"--command-timeout={servers.PATIENCE_SECONDS}s"


def run(*words, program=None, cwd=None, status=0):
    command = [program or raftctl.find(), *map(str, words)]
    done = subprocess.run(command, cwd=cwd, capture_output=True, text=True, timeout=2 * servers.PATIENCE_SECONDS, check=False)
    assert done.returncode == status, done
    return done
