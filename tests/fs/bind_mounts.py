# SPDX-License-Identifier: Apache-2.0
"""Bind mounts, which keep leading to the inode that they were made with."""

import contextlib
import subprocess


@contextlib.contextmanager
def bind_mount(source, target):
    """Mounts a file on another one, which must exist, and yields the path of that one. Needs root."""
    subprocess.run(["mount", "--bind", source, target], check=True)
    try:
        yield target
    finally:
        subprocess.run(["umount", target], check=False)
