#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Measures the CPU time of each type of request in a new store, and again after a million keys have come and gone.

    tests/bench/dead_keys.py etcd=~/.cache/raftfs-peers/etcd-3.7.1 raftd=build/raftd/raftd

The deleted keys are not compacted. Half of them lie between the 100 files of one directory, as temporary names do, and the others in the
queue of one lock. The run fails if a request takes the last server more than twice as long afterwards.
"""

import argparse
import contextlib
import itertools
import os
import pathlib
import sys
import tempfile
import time
from collections.abc import Callable

import bench  # noqa: F401 (adds tests/peers to sys.path)
import bulk
import h2c
import heavy
import kv
import servers
from h2c import field
from report import machine, median, pairs, table

FILES, FACTOR_MAX = 100, 2
PADDING_MIB = 70  # more than a memtable, so that both stores read the files from a segment
ROUNDS, REQUESTS, SECONDS = 5, 300, 0.5  # a round ends at either limit
LOCK = "/v3lockpb.Lock/"
DIRECTORY, MUTEX = b"/app/", b"/mutex"
ALL = heavy.span(DIRECTORY)


def add_dead_keys(node: servers.Node, count: int) -> None:
    bulk.load(node, ((b"%s%03d.tmp%07d" % (DIRECTORY, i % FILES, i), b"") for i in range(count // 2)))
    bulk.load(node, ((b"%s/%03d%07d" % (MUTEX, i % FILES, i), b"") for i in range(count // 2)))
    with node.channel() as channel:
        for i in range(FILES):
            for prefix in b"%s%03d.tmp" % (DIRECTORY, i), b"%s/%03d" % (MUTEX, i):
                channel.call(kv.DELETE, heavy.span(prefix))


def requests(channel: h2c.Channel) -> dict[str, Callable[[], object]]:
    lease, names = heavy.grant(channel), itertools.count()
    revision = kv.put(channel, b"/status", b"")

    def lock() -> None:
        channel.call(LOCK + "Unlock", field(1, h2c.parse(channel.call(LOCK + "Lock", field(1, MUTEX) + field(2, lease)))[2][0]))

    def create_and_delete() -> None:
        key = b"%s050.new%d" % (DIRECTORY, next(names))
        kv.put(channel, key, b"value")
        kv.delete(channel, key)

    def watch() -> None:
        channel.open(kv.WATCH, field(1, heavy.span(MUTEX + b"/none/")))
        channel.message()

    return {
        "get": lambda: kv.get(channel, DIRECTORY + b"050"),
        "put": lambda: kv.put(channel, b"/status", b"value"),
        "list the directory": lambda: channel.call(kv.RANGE, ALL),
        "list it at an earlier revision": lambda: channel.call(kv.RANGE, ALL + field(4, revision)),
        "its first 10 keys": lambda: channel.call(kv.RANGE, ALL + field(3, 10)),
        "its last 10 keys": lambda: channel.call(kv.RANGE, ALL + field(3, 10) + field(5, 2)),
        "count it": lambda: channel.call(kv.RANGE, ALL + field(9, 1)),
        "compare it in a transaction": lambda: channel.call(*heavy.range_compare(DIRECTORY)),
        "delete an empty range": lambda: channel.call(*heavy.range_delete(MUTEX + b"/")),
        "create and delete a key": create_and_delete,
        "Lock and Unlock": lock,
        "grant and revoke a lease": lambda: channel.call(*heavy.revocation(heavy.grant(channel))),
        "start a watch": watch,
    }


def cpu_ns(node: servers.Node) -> int:
    return sum(int(path.read_text().split()[0]) for path in pathlib.Path(f"/proc/{node.pid}/task").glob("*/schedstat"))


def one_round_us(node: servers.Node, request: Callable[[], object]) -> float:
    before, until, count = cpu_ns(node), time.monotonic() + SECONDS, 0
    while count < REQUESTS and time.monotonic() < until:
        request()
        count += 1
    return (cpu_ns(node) - before) / count / 1000


def measure(program: str, dead_keys: int) -> list[dict[str, float]]:
    """Returns the microseconds of each request in the median round, for a new store and an old one. Their rounds alternate."""
    with contextlib.ExitStack() as stack:
        stores = []
        for count in 0, dead_keys:
            node = stack.enter_context(servers.Node(program, pathlib.Path(stack.enter_context(tempfile.TemporaryDirectory()))))
            bulk.load(node, ((b"%s%03d" % (DIRECTORY, i), b"value") for i in range(FILES)))
            for i in range(PADDING_MIB):
                kv.put(node, b"/padding/%d" % i, bytes(1 << 20))
            if count:
                add_dead_keys(node, count)
            stores.append((node, requests(stack.enter_context(node.channel()))))
        columns: list[dict[str, float]] = [{}, {}]
        for name in [*stores[0][1]] * 2:  # the second pass counts: the first overlaps with background work after the loading
            rounds = [[one_round_us(node, calls[name]) for node, calls in stores] for _ in range(ROUNDS)]
            for column, samples in zip(columns, zip(*rounds, strict=True), strict=True):
                column[name] = median(samples)
        return columns


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--keys", type=int, default=1_000_000, help="deleted keys (default: 1000000)")
    parser.add_argument("servers", nargs="+", metavar="NAME=PROGRAM")
    options = parser.parse_args()
    heads, columns = ["request"], []
    for name, program in pairs(options.servers):
        heads += [f"{name}, new", f"{name}, afterwards"]
        columns += measure(os.path.expanduser(program), options.keys)
    print(f"{machine()}. Microseconds of CPU time, in a new store and after {options.keys} deleted keys.\n")
    print(table(heads, [[name, *(column[name] for column in columns)] for name in columns[0]]), end="")
    if grown := [name for name, us in columns[-1].items() if us > FACTOR_MAX * columns[-2][name]]:
        sys.exit(f"these requests take more than {FACTOR_MAX} times as long: {', '.join(grown)}")


if __name__ == "__main__":
    main()
