# SPDX-License-Identifier: Apache-2.0
"""What a program shows on a terminal."""

import contextlib


def read_to_end(screen):
    """Once every writer has closed the terminal. One read is not enough: the kernel passes on what was written when it finds the time."""
    text = b""
    with contextlib.suppress(OSError):  # that is how a terminal ends
        while more := screen.read(4096):
            text += more
    return text
