#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Benchmarks linearizable reads on a follower of three members, with and without a delay between the members. It needs root.

    tests/isolate tests/bench/follower_reads.py build/fsd/raftfs raftd=build/raftd/raftd etcd=ETCD

The client is on the follower's machine. The servers take turns in each round.
"""

import argparse
import collections
import contextlib
import os
import pathlib
import sys
import tempfile
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "peers"))
import kv
import mounts
import network
import servers
from report import machine, median, pairs, table

VALUE = b"x" * 256
CALLS = 20  # in a round
DELAYS_PER_ROUND_TRIP = 4  # each way, a packet passes the links of two hosts


def start(stack: contextlib.ExitStack, raftfs: str, program: str, net: network.Network) -> dict:
    """Returns the function of each kind of read."""
    directory = stack.enter_context(tempfile.TemporaryDirectory(prefix="raftfs-bench-"))
    cluster = stack.enter_context(servers.Cluster(os.path.abspath(program), 3, directory, hosts=net.hosts))
    follower = cluster.followers()[0]
    kv.put(follower, b"/file", VALUE)
    channel = stack.enter_context(follower.channel())
    mount = stack.enter_context(mounts.Mount(raftfs, follower.client_url))

    def cat() -> bytes:
        fd = os.open(mount.at(".linearizable/file"), os.O_RDONLY)
        os.fstat(fd)
        content = b"".join(iter(lambda: os.read(fd, 1 << 17), b""))
        os.close(fd)
        return content

    return {"get": lambda: kv.get(channel, b"/file"), "cat": cat}


def milliseconds(read) -> float:
    begin = time.perf_counter()
    assert read() == VALUE
    return (time.perf_counter() - begin) * 1000


def measure(options: argparse.Namespace, round_trip_ms: int) -> list[list]:
    with network.Network(3) as net, contextlib.ExitStack() as stack:
        for host in net.hosts if round_trip_ms else ():
            host.delay(round_trip_ms / DELAYS_PER_ROUND_TRIP)
        systems = {name: start(stack, options.raftfs, program, net) for name, program in pairs(options.servers)}
        times = collections.defaultdict(list)
        for _ in range(options.rounds):
            for name, reads in systems.items():
                for kind, read in reads.items():
                    times[kind, name] += [milliseconds(read) for _ in range(CALLS)]
    return [[f"{kind}, round trip of {round_trip_ms} ms", *(median(times[kind, name]) for name in systems)] for kind in ("get", "cat")]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--rounds", type=int, default=7, help="default: %(default)s")
    parser.add_argument("raftfs")
    parser.add_argument("servers", nargs="+", metavar="NAME=PROGRAM")
    options = parser.parse_args()
    print(f"{machine()}. Rounds: {options.rounds}.\n")
    print(table(["median, ms", *(name for name, _ in pairs(options.servers))], measure(options, 0) + measure(options, 10)))


if __name__ == "__main__":
    main()
