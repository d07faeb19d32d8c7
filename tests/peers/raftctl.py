# SPDX-License-Identifier: Apache-2.0
"""raftctl as operators call it: against a running cluster, with etcdctl's options."""

import os
import pathlib
import subprocess

import pytest
import servers


def find():
    program = pathlib.Path(os.environ.get("top_builddir", "."), "ctl", "raftctl").resolve()
    if not program.exists():
        pytest.skip("no raftctl: build it first")
    return program


def command(store, *words):
    """store: a node, a cluster, or endpoints."""
    endpoints = store.endpoints() if hasattr(store, "endpoints") else getattr(store, "client_url", store)
    name, *others = map(str, words)
    return [find(), name, f"--endpoints={endpoints}", f"--command-timeout={servers.PATIENCE_SECONDS}s", *others]


def run(store, *words, environment=None):
    """What it prints."""
    done = _run(store, words, environment)
    assert done.returncode == 0, done
    return done.stdout


def refusal(store, *words, environment=None, status=1):
    """The one line in which it says why not. status 2: the command line is to blame."""
    done = _run(store, words, environment)
    assert done.returncode == status and not done.stdout, done
    (line,) = done.stderr.splitlines()
    return line.removeprefix("raftctl: ")


def revision(output):
    """In which something was done: the first line says it."""
    return int(output.removeprefix("revision ").partition(":")[0])


def _run(store, words, environment):
    return subprocess.run(
        command(store, *words),
        env={**os.environ, **(environment or {})},
        capture_output=True,
        text=True,
        timeout=2 * servers.PATIENCE_SECONDS,
        check=False,
    )
