# SPDX-License-Identifier: Apache-2.0
"""Helpers for calls that block because the store does not respond."""

import pathlib

from conftest import read

TIMEOUT = 1.5  # in seconds, for the mounts whose calls must time out
LATE_SECONDS = 20  # on the virtual clock; the kernel may repeat a request that has timed out


def prefix_of(mount):
    return mount.options[0].removeprefix("prefix=").encode()


def has_stuck_thread(pid):
    """Returns whether a thread is in uninterruptible sleep."""
    stats = pathlib.Path(f"/proc/{pid}/task").glob("*/stat")
    return any(stat.read_text().rsplit(")", 1)[1].split()[0] == "D" for stat in stats)


def is_in_fuse_request(thread_id):
    function = read(f"/proc/self/task/{thread_id}/wchan")
    if b"set_signals" in function:  # User-Mode Linux names it for every waiting thread
        return b"request_wait_answer" in read(f"/proc/self/task/{thread_id}/stack")
    return function.startswith((b"request_wait_answer", b"fuse"))
