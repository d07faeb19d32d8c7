#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Benchmarks many watches on one directory, some of which are never read, on each etcd v3 API server in turn.

    tests/bench/watches.py WATCH-LOAD etcd=~/.cache/raftfs-peers/etcd-3.5.21 raftd=build/raftd/raftd

WATCH-LOAD (tests/bench/watch_load) fails if an event is lost, duplicated or out of order; the server's row then shows the error. CPU is the
server's time per event delivered to one watch.
"""

import argparse
import os
import subprocess
import sys
import tempfile

import bench
from report import machine, pairs, table


def measure(options, name, program, rate, directory):
    place = os.path.join(directory, f"{name}-{rate}")
    os.mkdir(place)
    with bench.cluster_of(name, program, 1, options, place) as cluster:
        numbers = (options.watches - options.deaf, options.deaf, rate, options.seconds)
        command = [options.watch_load, cluster[0].client_url, *map(str, numbers)]
        before = cluster.cpu_seconds()
        done = subprocess.run(command, capture_output=True, text=True, check=False)
        if done.returncode:
            return [rate, name, done.stderr.strip() or "failed", None, None, None, None]
        events, seconds, p50, p99, _ = map(float, done.stdout.split())
        cpu_us = (cluster.cpu_seconds() - before) * 1e6 / events
        return [rate, name, events / seconds, p50 / 1000, p99 / 1000, cpu_us, cluster[0].rss_bytes() / 2**20]


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--watches", type=int, default=10000, help="in all (default: 10000)")
    parser.add_argument("--deaf", type=int, default=1000, help="of them that nobody reads (default: 1000)")
    parser.add_argument("--rate", default="20,1000", help="puts a second, with commas (default: 20,1000)")
    parser.add_argument("--seconds", type=int, default=5)
    parser.add_argument("watch_load", metavar="WATCH-LOAD", help="the program tests/bench/watch_load")
    parser.add_argument("servers", nargs="+", metavar="NAME=PROGRAM")
    options = parser.parse_args()
    options.tls, options.flags = False, ""
    with tempfile.TemporaryDirectory(prefix="raftfs-bench-") as directory:
        print(f"# {options.watches} watches of one directory, {options.deaf} deaf\n\n{machine()}.\n", flush=True)
        rows = [
            measure(options, name, os.path.expanduser(program), rate, directory) for rate in options.rate.split(",") for name, program in pairs(options.servers)
        ]
        print(table(["puts a second", "server", "events/s", "p50 ms", "p99 ms", "CPU us an event", "MiB"], rows))
    return 0


if __name__ == "__main__":
    sys.exit(main())
