#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Benchmarks the delay of a watch event while other clients read large ranges, comparing etcd v3 API servers in one run.

    tests/bench/watch_delay.py WATCH-LOAD etcd=~/.cache/raftfs-peers/etcd-3.7.1 raftd=build/raftd/raftd

The delay is the time from sending a put to receiving its event, so it includes the sync of the WAL. The writer, the watch and each reader
have their own connection. Puts follow a fixed schedule. All servers run throughout and are loaded in turn. The table shows the median
round of each figure, except for the worst delay, which is that of all rounds.
"""

import argparse
import concurrent.futures
import contextlib
import os
import subprocess
import sys
import tempfile
import time
from typing import NamedTuple

import bench  # adds tests/peers to sys.path
import kv
import load
import servers
from h2c import field
from report import machine, median, pairs, table

PREFIX = b"bench/range/"
MARGIN_SECONDS = 1  # the readers start this long before the first put, and stop this long after the last


class Round(NamedTuple):
    p50_ms: float
    p99_ms: float
    worst_ms: float
    ranges_per_second: float


def arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--readers", type=int, default=10, help="clients that read the range in a loop (default: 10)")
    parser.add_argument("--keys", type=int, default=5000, help="keys in the range (default: 5000)")
    parser.add_argument("--value-bytes", type=int, default=1000, help="size of each value (default: 1000)")
    parser.add_argument("--rate", type=int, default=100, help="puts per second (default: 100)")
    parser.add_argument("--seconds", type=int, default=5, help="duration of the puts in each round (default: 5)")
    parser.add_argument("--rounds", type=int, default=3, help="rounds per server (default: 3)")
    parser.add_argument("watch_load", metavar="WATCH-LOAD", help="the program tests/bench/watch_load")
    parser.add_argument("servers", nargs="+", metavar="NAME=PROGRAM")
    options = parser.parse_args()
    for name in ("readers", "keys", "value_bytes", "rate", "seconds", "rounds"):
        if getattr(options, name) < 1:
            parser.error(f"--{name.replace('_', '-')} must be at least 1")
    options.tls, options.flags = False, ""
    return options


def fill(options: argparse.Namespace, node: servers.Node) -> None:
    value = b"x" * options.value_bytes
    batch = max(1, min(load.LOAD_BATCH, 2**20 // len(value)))  # stays below the default request size limit
    with node.channel() as channel:
        for start in range(0, options.keys, batch):
            puts = (kv.put_message(PREFIX + b"%010d" % i, value) for i in range(start, min(start + batch, options.keys)))
            channel.call(kv.TXN, b"".join(field(2, field(2, put)) for put in puts))


def measure(options: argparse.Namespace, name: str, node: servers.Node, directory: str) -> Round:
    request = load.grpc_request(node, kv.RANGE, field(1, PREFIX) + field(2, kv.prefix_end(PREFIX)), options.keys * options.value_bytes)
    command = [options.watch_load, node.client_url, "1", "0", str(options.rate), str(options.seconds)]
    with concurrent.futures.ThreadPoolExecutor() as pool:
        readers = pool.submit(load.repeat, request, options.readers, 1, options.seconds + 2 * MARGIN_SECONDS, directory)
        time.sleep(MARGIN_SECONDS)
        done = subprocess.run(command, capture_output=True, text=True, check=False)
        ranges = readers.result()
    if done.returncode:
        raise SystemExit(f"{name}: {done.stderr.strip()}")
    if ranges.failed or not ranges.requests:
        raise SystemExit(f"{name}: only {ranges.requests - ranges.failed} of {ranges.requests} range requests succeeded{node.log_tail()}")
    _, _, p50_us, p99_us, worst_us = map(float, done.stdout.split())
    return Round(p50_us / 1000, p99_us / 1000, worst_us / 1000, ranges.per_second)


def run(options: argparse.Namespace, directory: str) -> dict[str, list[Round]]:
    with contextlib.ExitStack() as stack:
        nodes = []
        for name, program in pairs(options.servers):
            place = os.path.join(directory, name)
            os.mkdir(place)
            node = stack.enter_context(bench.cluster_of(name, os.path.expanduser(program), 1, options, place))[0]
            fill(options, node)
            nodes.append((name, node))
        rounds: dict[str, list[Round]] = {name: [] for name, _ in nodes}
        for turn in range(options.rounds):
            for name, node in nodes[turn % len(nodes) :] + nodes[: turn % len(nodes)]:
                rounds[name].append(measure(options, name, node, directory))
        return rounds


def row_of(name: str, rounds: list[Round]) -> list[str | float]:
    p50, p99, worst, ranges = zip(*rounds, strict=True)
    return [name, median(p50), median(p99), max(worst), median(ranges)]


def main() -> int:
    options = arguments()
    if not load.available():
        print("h2load is missing; Debian's package nghttp2-client has it", file=sys.stderr)
        return 77
    print(f"# Watch event delay while {options.readers} clients read {options.keys} values of {options.value_bytes} bytes in a loop\n")
    print(f"{machine()}. {options.rounds} rounds of {options.seconds} s at {options.rate} puts per second.\n", flush=True)
    with tempfile.TemporaryDirectory(prefix="raftfs-bench-") as directory:
        rows = [row_of(name, rounds) for name, rounds in run(options, directory).items()]
    print(table(["server", "p50 ms", "p99 ms", "worst ms", "ranges/s"], rows))
    return 0


if __name__ == "__main__":
    sys.exit(main())
