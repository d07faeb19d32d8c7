# SPDX-License-Identifier: Apache-2.0
"""A call that waits for the watch or for an invalidation continues when that arrives, and not after a fixed pause."""

import fcntl
import os
import statistics
import time

import kv
import pytest
import servers
from conftest import read, write

SLOWDOWN = 200  # of the mount's clock, so that its shortest pause takes 0.2 s


@pytest.mark.parametrize("call", ["flock", "end a lease", "age", "watch"])
def test_a_call_needs_no_timer(raftd, tmp_path, mount_on, clock, speed, call):
    def lock():
        with open(mount.at("f"), "rb") as file:
            fcntl.flock(file, fcntl.LOCK_EX)

    calls = {
        "flock": lock,
        "end a lease": lambda: os.rmdir(mount.at(f".leases/{len(seconds)}")),
        "age": lambda: read(mount.at(".status/age")),
        "watch": lambda: os.close(os.open(mount.at(".watch/f"), os.O_RDONLY)),
    }
    with servers.Node(raftd, tmp_path) as node:
        mount, seconds = mount_on(node, clock=clock), []
        write(mount.at("f"), b"1")
        for n in range(3):
            os.mkdir(mount.at(f".leases/{n}"))
            kv.put(node, b"outside of the watch", b"")
            with clock.slowed(SLOWDOWN):
                begin = time.monotonic()
                calls[call]()
                seconds.append(time.monotonic() - begin)
        mount.close()
    speed.at_most("milliseconds on the mount's clock", statistics.median(seconds) * 1000 / SLOWDOWN, 1)
