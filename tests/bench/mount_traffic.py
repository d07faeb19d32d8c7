#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Measures the traffic of a mount while many waiters take one exclusive flock in turn, and while it starts with an offline cache.

    tests/bench/mount_traffic.py build/raftd/raftd 0.11.0=$PEERS/raftfs-e79a464 today=build/fsd/raftfs

The figures are the mount's own counters, without the requests with which this script waits.
"""

import argparse
import concurrent.futures
import contextlib
import fcntl
import os
import pathlib
import resource
import sys
import tempfile
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "peers"))
import h2c
import kv
import mounts
import servers
from report import machine, pairs, table
from waiting import wait_until

FILE_BYTES = 200
TXN_PUTS = 125
CHANGED_FILES = 10
SOON = ["delayed-invalidations"]
HEADS = ["job", "size", "raftfs", "requests", "kB", "bytes for each", "seconds"]


def arguments():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("server", help="raftd or etcd")
    parser.add_argument("programs", nargs="+", metavar="NAME=RAFTFS")
    parser.add_argument("--waiters", type=int, nargs="*", default=[100, 1000], help="queue lengths (default: 100 1000)")
    parser.add_argument("--files", type=int, nargs="*", default=[20_000, 200_000], help="tree sizes (default: 20000 200000)")
    return parser.parse_args()


def figures(mount, size, began):
    """Waits until the mount is idle, and returns the figures since its start."""
    seconds, polls = 0.0, 0

    def is_idle():
        nonlocal seconds, polls
        polls += 1
        seconds = time.monotonic() - began
        return mount.pending() <= set(SOON)

    def totals():
        counters = mount.counters()
        return counters["store_requests"], counters["store_sent_bytes"] + counters["store_received_bytes"]

    wait_until("the mount is idle", is_idle)
    before = totals()
    mount.pending()
    requests, traffic = (total - polls * (later - total) for total, later in zip(before, totals(), strict=True))
    return [requests, traffic / 1000, traffic / size, seconds]


def queue_length(node):
    request = h2c.field(1, b"\0lock:") + h2c.field(2, b"\0lock;") + h2c.field(9, 1)  # count_only
    return h2c.parse(node.call(kv.RANGE, request)).get(4, [0])[0]


def measure_waiters(node, program, count):
    def take():
        with open(mount.at("lock"), "rb") as file:
            fcntl.flock(file, fcntl.LOCK_EX)

    kv.put(node, b"/locks/lock", b"")
    with mounts.Mount(program, node.client_url, ["prefix=/locks"]) as mount, concurrent.futures.ThreadPoolExecutor(count) as pool:
        began = time.monotonic()
        with open(mount.at("lock"), "rb") as holder:
            fcntl.flock(holder, fcntl.LOCK_EX)
            waiters = [pool.submit(take) for _ in range(count)]
            wait_until("all are queued", lambda: queue_length(node) > count or any(waiter.done() for waiter in waiters))
        for waiter in waiters:
            waiter.result()
        return figures(mount, count, began)


def put_files(node, numbers):
    keys = [b"/tree/dir%04d/file%06d" % (n // 100, n) for n in numbers]
    with node.channel() as channel:
        for at in range(0, len(keys), TXN_PUTS):
            puts = (h2c.field(2, kv.put_message(key, os.urandom(FILE_BYTES))) for key in keys[at : at + TXN_PUTS])
            channel.call(kv.TXN, b"".join(h2c.field(2, put) for put in puts))


def measure_starts(node, program, count):
    """Yields the name and the figures of each start."""
    changes = {
        "first start": [],
        "restart, nothing changed": [],
        f"restart, {CHANGED_FILES} files changed": range(0, count, max(count // CHANGED_FILES, 1)),
        "restart, all files changed": range(count),
    }
    with tempfile.TemporaryDirectory() as cache:
        for job, numbers in changes.items():
            put_files(node, numbers)
            began = time.monotonic()
            with mounts.Mount(program, node.client_url, ["prefix=/tree", f"keep={cache}"]) as mount:
                yield f"`keep=`: {job}", figures(mount, count, began)


@contextlib.contextmanager
def new_store(server):
    with tempfile.TemporaryDirectory() as directory, servers.Node(server, pathlib.Path(directory)) as node:
        yield node


def main():
    options = arguments()
    resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
    rows = []
    for name, program in pairs(options.programs):
        for count in options.waiters:
            with new_store(options.server) as node:
                rows.append(["waiters for one flock", count, name, *measure_waiters(node, program, count)])
        for count in options.files:
            with new_store(options.server) as node:
                put_files(node, range(count))
                rows += ([job, count, name, *row] for job, row in measure_starts(node, program, count))
    print(f"{machine()}\n\n{table(HEADS, sorted(rows, key=lambda row: row[:2]))}", end="")


if __name__ == "__main__":
    main()
