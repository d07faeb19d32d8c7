# SPDX-License-Identifier: Apache-2.0
"""Uses a mount as another Unix user."""

import contextlib
import os
import select
import subprocess

from conftest import WAIT_SECONDS

USER, GROUP = 2001, 3000
UNIT_OPTIONS = "_netdev", "nofail", "allow_other", "wait=86400"  # of mnt-raftfs.mount


def run_as_user(mount, command, groups=()):
    """Returns what the command prints, with its errors."""
    return subprocess.run(
        ["sh", "-c", command],
        user=USER,
        group=USER,
        extra_groups=groups,
        cwd=mount.path,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        timeout=WAIT_SECONDS,
        check=False,
    ).stdout


@contextlib.contextmanager
def follow(path, uid=USER):
    """Opens a file below .watch as that user. Yields until(last), which returns the paths of the lines before the one about last."""
    os.seteuid(uid)
    try:
        fd = os.open(path, os.O_RDONLY | os.O_NONBLOCK)
    finally:
        os.seteuid(0)

    def until(last):
        text = ""
        while not text.endswith(f" {last}\n"):
            assert select.select([fd], [], [], WAIT_SECONDS)[0], text
            text += os.read(fd, 1 << 16).decode()
        return [line.split()[2] for line in text.splitlines()[:-1]]

    try:
        yield until
    finally:
        os.close(fd)
