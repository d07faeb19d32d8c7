#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Benchmarks many leases with one key each on three members: grant, renewal, full restart and catch-up by snapshot.

    tests/bench/leases.py LEASE-LOAD [--count 1000000] [--seconds 20] [--seconds-max 10] NAME=PROGRAM...

Memory is a member's growth since before the first lease; CPU is the total of all three members. Exits with status 1 if the last program
takes longer than --seconds-max for the full restart, or needs more than half the CPU or memory of the program before it.
"""

import argparse
import pathlib
import re
import subprocess
import sys
import tempfile
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "peers"))
import h2c  # noqa: E402
import kv  # noqa: E402
import members  # noqa: E402
import servers  # noqa: E402

FIRST = 1000000
TTL = 3600
START_SECONDS = 600
ENTRIES = 40000  # more than the log retains for a lagging follower


def load(program, node, what, *numbers):
    """Runs lease_load. Returns the number of operations and the elapsed seconds."""
    command = [program, node.client_url, what, *map(str, numbers)]
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    if done.returncode:
        raise SystemExit(f"{' '.join(command)}: {done.stderr}")
    count, seconds = done.stdout.split()
    return int(count), float(seconds)


def print_result(what, value, unit):
    print(f"    {what:<44} {value:12.2f} {unit}", flush=True)
    return value


def keys(node):
    """Counts the keys with a linearizable read."""
    return h2c.parse(node.call(kv.RANGE, h2c.field(1, b"/services/") + h2c.field(2, b"/services0") + h2c.field(9, 1), 120)).get(4, [0])[0]


def expect_all(node, count):
    if keys(node) != count:
        raise SystemExit(f"{keys(node)} keys of {count} are there")


def longest_iteration(cluster):
    """Returns the longest event loop iteration of any member, in ms. raftd logs it once a minute."""
    lines = (line for node in cluster for line in node.log_path.read_text(errors="replace").splitlines())
    return max((float(found[1] or 0) / 1000 + float(found[2] or 0) for line in lines if (found := re.search(r"longest (?:round|loop iteration) us=(\d+)|(?:without a pause|event loop was blocked).* ms=(\d+)", line))), default=0.0)


def send_snapshot(cluster, args):
    """Makes a follower fall behind the retained log. Returns the seconds from its restart until it has all keys."""
    node = cluster.followers()[0]
    node.kill9()
    load(args.lease_load, cluster.leader(), "grant", FIRST + args.count, ENTRIES // 2, TTL)
    begin = time.monotonic()
    node.start(wait=False)
    node.wait_ready(START_SECONDS)
    members.wait_until(lambda: keys(node) == args.count + ENTRIES // 2, "all keys")
    return time.monotonic() - begin


def measure(program, args):
    figures = {}
    flags = ["--log-level", "debug"] if "raftd" in program else []
    with tempfile.TemporaryDirectory(prefix="raftfs-leases.") as directory, servers.Cluster(program, 3, pathlib.Path(directory), flags) as cluster:
        leader, before = cluster.leader(), cluster.rss_bytes()
        _, seconds = load(args.lease_load, leader, "grant", FIRST, args.count, TTL)
        print_result("granted, and a key put", args.count / seconds, "a second")
        cpu = cluster.cpu_seconds()
        renewed, seconds = load(args.lease_load, cluster.leader(), "keep", FIRST, args.count, args.seconds)
        print_result("renewed", renewed / seconds, "a second")
        figures["cpu"] = print_result("CPU of a renewal", (cluster.cpu_seconds() - cpu) * 1e6 / renewed, "us")
        grown = sum(cluster.rss_bytes()) - sum(before)
        figures["memory"] = print_result("memory of a lease with its key, a member", grown / 3 / args.count, "bytes")
        for node in cluster:
            node.kill9()
        begin = time.monotonic()
        for node in cluster:
            node.start(wait=False)
        cluster.wait_ready(seconds=START_SECONDS)
        figures["start"] = print_result("all three killed, until they serve", time.monotonic() - begin, "s")
        print_result("CPU that each of them used for that", cluster.cpu_seconds() / 3, "s")
        expect_all(cluster[0], args.count)
        print_result("a member brought up to date by a snapshot", send_snapshot(cluster, args), "s")
        print_result("longest turn of a loop", longest_iteration(cluster), "ms")
    return figures


def main():
    options = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    options.add_argument("lease_load")
    options.add_argument("--count", type=int, default=1000000)
    options.add_argument("--seconds", type=int, default=20)
    options.add_argument("--seconds-max", type=float, default=10)
    options.add_argument("programs", nargs="+")
    args = options.parse_args()
    all_figures = []
    for named in args.programs:
        name, program = named.split("=", 1)
        print(f"{name}, {args.count} leases", flush=True)
        all_figures.append(measure(program, args))
    last, failed = all_figures[-1], []
    if last["start"] > args.seconds_max:
        failed.append(f"a start took {last['start']:.1f} s")
    for what in ("cpu", "memory"):
        if len(all_figures) > 1 and last[what] > all_figures[-2][what] / 2:
            failed.append(f"{what}: {last[what]:.1f}, more than half of {all_figures[-2][what]:.1f}")
    if failed:
        raise SystemExit("; ".join(failed))


if __name__ == "__main__":
    main()
