# SPDX-License-Identifier: Apache-2.0
"""Reads a program's output from a pseudo-terminal."""

import contextlib


def read_to_end(screen):
    """Returns all output, once every writer has closed the terminal. One read is not enough: the kernel delivers it asynchronously."""
    text = b""
    with contextlib.suppress(OSError):  # a closed terminal reports EIO instead of end of file
        while more := screen.read(4096):
            text += more
    return text
