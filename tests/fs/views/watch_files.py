# SPDX-License-Identifier: Apache-2.0
"""Reads the files below a mount's .watch directory."""

import contextlib
import os
import select

import pytest
from conftest import WAIT_SECONDS


@contextlib.contextmanager
def opened(mount, name, flags=os.O_NONBLOCK):
    fd = os.open(mount.at(".watch", name), os.O_RDONLY | flags)
    try:
        yield fd
    finally:
        os.close(fd)


def read_lines(fd, count, seconds=WAIT_SECONDS):
    """Reads `count` lines from a nonblocking descriptor."""
    text, poll = b"", select.poll()
    poll.register(fd, select.POLLIN)
    while text.count(b"\n") < count:
        assert poll.poll(seconds * 1000), f"only {text.count(10)} lines"
        text += os.read(fd, 4096)
    return text.decode().splitlines()


def is_quiet(fd):
    with pytest.raises(BlockingIOError):
        os.read(fd, 1)
    return True
