# SPDX-License-Identifier: Apache-2.0
"""Keeps files open on one mount while another mount changes them."""

import contextlib
import os
import subprocess

import pytest
from conftest import WAIT_SECONDS, refusal

IDLE_SECONDS = 2  # a descriptor counts as just opened for one second
REPLACE = os.O_WRONLY | os.O_CREAT | os.O_TRUNC


@contextlib.contextmanager
def opened(path, flags, mode=0o644):
    fd = os.open(path, flags, mode)
    try:
        yield fd
    finally:
        refusal(lambda: os.close(fd))


@contextlib.contextmanager
def waiting_shell(script, cwd, user=None):
    """Runs the script up to `pause`, and the rest when the block ends. Afterwards the process has its exit status and `errors`."""
    command = ["bash", "-ec", "pause() { echo; read -r; }; " + script]
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "stderr": subprocess.PIPE}
    with subprocess.Popen(command, cwd=cwd, user=user, group=user, text=True, env={**os.environ, "LC_ALL": "C"}, **pipes) as shell:
        assert shell.stdout.readline() == "\n", shell.stderr.read()
        try:
            yield shell
        finally:
            shell.errors = shell.communicate("\n", timeout=WAIT_SECONDS)[1]


@pytest.fixture
def pair(store, mount_on, clock):
    """The first mount holds the descriptors, and has the test's clock."""
    return mount_on(store.followers()[0], "allow_other" if os.geteuid() == 0 else "rw", clock=clock), mount_on(store.followers()[1])
