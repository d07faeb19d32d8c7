# SPDX-License-Identifier: Apache-2.0
"""Helpers for calls that block because the store does not respond."""

import concurrent.futures
import contextlib
import os
import pathlib
import threading

from conftest import read, wait_until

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


def stays_blocked(mount, thread_id):
    """Returns whether the mount has read the thread's FUSE request, and has not replied."""

    def switches():
        return [line for line in read(f"/proc/self/task/{thread_id}/status").splitlines() if b"ctxt_switches" in line]

    before = switches()
    return is_in_fuse_request(thread_id) and mount.counters() and is_in_fuse_request(thread_id) and switches() == before


def start(pool, mount, call, *arguments):
    """Runs the call in the pool's only thread, until it returns or waits."""
    thread_id = pool.submit(threading.get_native_id).result()
    calling = pool.submit(call, *arguments)
    wait_until("the call returns or waits", lambda: calling.done() or stays_blocked(mount, thread_id))
    return calling


def one_thread():
    return concurrent.futures.ThreadPoolExecutor(1)


@contextlib.contextmanager
def blocked_invalidation(mount, proxy, keys):
    """Makes an invalidation wait for the lock of the new directory slow, in which the CountingProxy holds a symlink(2)."""
    keys.put(b"slow/old", b"")
    mount.wait_idle(ignore=["delayed-invalidations"])
    os.stat(mount.at("slow/old"))
    with concurrent.futures.ThreadPoolExecutor(1) as pool, proxy.holding(containing=b"a held target") as wait_held:
        call = pool.submit(os.symlink, "a held target", mount.at("slow/link"))
        wait_held()
        keys.put(b"slow/new", b"")
        wait_until("the invalidation waits", lambda: "invalidations" in mount.pending())
        yield
    call.result()
