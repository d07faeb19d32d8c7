#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Benchmarks single file operations on three members, comparing builds and GlusterFS in one run.

    tests/isolate tests/bench/calls.py --glusterfs old=OLD-BUILD now=build

A build directory has raftd/raftd and fsd/raftfs. The file systems take turns in each round. Ratios are to the first one. The second table
has the context switches and the CPU time that one operation costs each process.
"""

import argparse
import collections
import contextlib
import fcntl
import itertools
import os
import pathlib
import re
import subprocess
import sys
import tempfile
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "peers"))
import glusterfs
import mounts
import servers
from report import machine, median, pairs, table

FILES = 1000
VALUE = b"x" * 255 + b"\n"
ROLES = ("raftfs", "leader", "follower")
numbers = itertools.count()


def write(path: str) -> None:
    fd = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_TRUNC, 0o644)
    assert os.write(fd, VALUE) == len(VALUE)
    os.close(fd)


def read(top: str) -> None:
    fd = os.open(f"{top}/many/0", os.O_RDONLY)
    assert os.read(fd, 4096) == VALUE
    os.close(fd)


def grep(top: str) -> None:
    assert subprocess.run(["grep", "-r", "no such text", f"{top}/many"], check=False).returncode == 1


def overwrite(top: str) -> None:
    write(f"{top}/work/overwritten")


def save(top: str) -> None:
    temporary = f"{top}/work/tmp{next(numbers)}"
    write(temporary)
    os.rename(temporary, f"{top}/work/saved")


def make_and_remove(top: str) -> None:
    os.mkdir(f"{top}/work/d")
    os.rmdir(f"{top}/work/d")


def lock(top: str) -> None:
    fd = os.open(f"{top}/many/1", os.O_RDONLY)
    fcntl.flock(fd, fcntl.LOCK_EX)
    os.close(fd)


# The name of each row, its function, the calls in a round, and the operations in a call.
ROWS = [
    ("open, read, close", read, 1000, 1),
    (f"grep -r, for each of {FILES} files", grep, 1, FILES),
    ("overwrite", overwrite, 60, 1),
    ("write a temporary file, and rename it", save, 30, 1),
    ("mkdir and rmdir", make_and_remove, 30, 1),
    ("open, flock, close", lock, 60, 1),
]


def usage(pids: list[int]) -> list[float]:
    """Returns the context switches and the CPU microseconds of each process so far."""
    totals: list[float] = []
    for pid in pids:
        threads = [path.read_text().split() for path in pathlib.Path(f"/proc/{pid}/task").glob("*/schedstat")]
        totals += [sum(int(fields[2]) for fields in threads), sum(int(fields[0]) for fields in threads) / 1000]
    return totals


def start(stack: contextlib.ExitStack, build: str, directory: pathlib.Path, on_follower: bool) -> tuple[str, list[int]]:
    """Returns the mount point, and the process of each role."""
    directory.mkdir()
    cluster = stack.enter_context(servers.Cluster(os.path.abspath(f"{build}/raftd/raftd"), glusterfs.COPIES, directory))
    servers.wait_version_raised(cluster)
    leader, follower = cluster.leader(), cluster.followers()[0]
    mount = stack.enter_context(mounts.Mount(f"{build}/fsd/raftfs", (follower if on_follower else leader).client_url))
    return mount.path, [part.process.pid for part in (mount, leader, follower)]


def fill(top: str) -> None:
    os.mkdir(f"{top}/work")
    os.mkdir(f"{top}/many")
    for n in range(FILES):
        write(f"{top}/many/{n}")


def microseconds(function, top: str) -> float:
    begin = time.perf_counter_ns()
    function(top)
    return (time.perf_counter_ns() - begin) / 1000


def compare(systems: dict[str, tuple[str, list[int]]], rounds: int, only: str) -> None:
    time_rows, usage_rows = [], []
    for row, function, calls, operations in ROWS:
        if not re.search(only, row):
            continue
        times, usages = collections.defaultdict(list), collections.defaultdict(list)
        for _, (name, (top, pids)) in itertools.product(range(rounds), systems.items()):
            function(top)  # fills the caches
            before = usage(pids)
            times[name] += [microseconds(function, top) / operations for _ in range(calls)]
            usages[name].append([(b - a) / calls / operations for a, b in zip(before, usage(pids), strict=True)])
        medians = [median(values) for values in times.values()]
        time_rows.append([row, *medians, *(value / medians[0] for value in medians[1:])])
        usage_rows += [[f"{row}, {name}", *map(median, zip(*values, strict=True))] for name, values in usages.items() if values[0]]
    print(table(["median, µs", *systems, *(f"ratio of {name}" for name in list(systems)[1:])], time_rows))
    print(table(["for one operation", *(f"{role}, {unit}" for role in ROLES for unit in ("switches", "µs"))], usage_rows))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--rounds", type=int, default=9, help="default: %(default)s")
    parser.add_argument("--data", default="/var/tmp", help="where the servers keep their data (default: %(default)s)")
    parser.add_argument("--only", default="", metavar="REGEX", help="selects the rows")
    parser.add_argument("--follower", action="store_true", help="mount a follower instead of the leader")
    parser.add_argument("--glusterfs", action="store_true", help=f"also measure GlusterFS (Debian: {glusterfs.PACKAGES})")
    parser.add_argument("builds", nargs="+", metavar="NAME=BUILD-DIR")
    options = parser.parse_args()
    with tempfile.TemporaryDirectory(prefix="raftfs-bench-", dir=options.data) as directory, contextlib.ExitStack() as stack:
        systems = {name: start(stack, build, pathlib.Path(directory, name), options.follower) for name, build in pairs(options.builds)}
        if options.glusterfs:
            new_mount = stack.enter_context(glusterfs.serving(pathlib.Path(directory, "glusterfs")))
            systems["GlusterFS"] = stack.enter_context(new_mount()).path, []
        for top, _ in systems.values():
            fill(top)
        print(f"{machine()}. Rounds: {options.rounds}.\n")
        compare(systems, options.rounds, options.only)


if __name__ == "__main__":
    main()
