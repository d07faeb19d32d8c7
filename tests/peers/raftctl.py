# SPDX-License-Identifier: Apache-2.0
"""Runs raftctl as an operator would: against a running cluster, with etcdctl's options."""

import os
import pathlib
import subprocess
import sys

import pytest
import servers


def find():
    program = pathlib.Path(os.environ.get("top_builddir", "."), "ctl", "raftctl").resolve()
    if not program.exists():
        pytest.skip("no raftctl: build it first")
    return program


def command(store, *words):
    """Returns the command line. store: a node, a cluster, or a string of endpoints."""
    endpoints = store.endpoints() if hasattr(store, "endpoints") else getattr(store, "client_url", store)
    name, *others = map(str, words)
    has_timeout = any(word.startswith("--command-timeout") for word in others)  # raftctl warns of a second one
    return [find(), name, f"--endpoints={endpoints}", *[f"--command-timeout={servers.PATIENCE_SECONDS}s"] * (not has_timeout), *others]


def run(store, *words, environment=None):
    """Runs a command that must succeed, and returns its standard output."""
    done = _run(store, words, environment)
    assert done.returncode == 0, done
    sys.stderr.write(done.stderr)  # a warning can explain a later failure
    return done.stdout


def refusal(store, *words, environment=None, status=1):
    """Runs a command that must fail, and returns its one-line error message. Exit status 2 means a usage error."""
    done = _run(store, words, environment)
    assert done.returncode == status and not done.stdout, done
    (line,) = done.stderr.splitlines()
    return line.removeprefix("raftctl: ")


def remarks(store, *words):
    """Runs a command that must succeed, and returns the few lines that it prints on standard error if that is a terminal."""
    screen, terminal = os.openpty()
    with open(screen, "rb") as lines, open(terminal, "wb", buffering=0) as errors:
        subprocess.run(command(store, *words), stdout=subprocess.DEVNULL, stderr=errors, check=True)
        errors.write(b"\nEND\n")
        return b"".join(iter(lines.readline, b"END\r\n")).decode().replace("\r\n", "\n")[:-1]


def revision(output):
    """Returns the revision of a change, from the first line of raftctl's output."""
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
