#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Benchmarks scans of past revisions, renames and writes to a removed file, at two sizes, for several raftfs programs.

    tests/bench/views.py build/raftd/raftd 0.11.0=~/.cache/raftfs-peers/raftfs-e79a464 now=build/fsd/raftfs

Each job runs on a new mount. Its CPU time is that of the event loop of raftfs.
"""

import argparse
import dataclasses
import os
import pathlib
import subprocess
import sys
import tempfile
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "peers"))
import h2c
import kv
import mounts
import servers
from report import machine, pairs, table

TXN_PUTS = 100


@dataclasses.dataclass
class Job:
    name: str
    command: str  # $OLD and $NEW are revisions that differ in one key outside the tree
    sizes: tuple[int, int]  # the number of files in the tree, and $SIZE
    files_per_directory: int = 100
    setup: str = ":"
    repeats: int = 1


DIFF = "diff -r .revisions/$OLD/tree .revisions/$NEW/tree"
JOBS = [
    Job("diff -r of two revisions", DIFF, (200, 2000)),
    Job("diff -r of two revisions, 5 files in each directory", DIFF, (200, 2000), files_per_directory=5),
    Job("mv of an empty directory", "mv empty$((i - 1)) empty$i", (1000, 100_000), setup="ls -lR tree; mkdir empty0", repeats=20),
    Job("writes of 1 kB to a removed file", "exec 3>tmp; rm tmp; dd if=/dev/zero bs=1000 count=$SIZE status=none >&3", (50, 5000)),
]


def arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("raftd", metavar="RAFTD")
    parser.add_argument("programs", nargs="+", metavar="NAME=RAFTFS")
    return parser.parse_args()


def fill(channel: h2c.Channel, prefix: bytes, count: int, per_directory: int) -> None:
    puts = [kv.put_message(b"%stree/d%d/f%d" % (prefix, n // per_directory, n), b"value %d\n" % n) for n in range(count)]
    for at in range(0, count, TXN_PUTS):
        channel.call(kv.TXN, b"".join(h2c.field(2, h2c.field(2, put)) for put in puts[at : at + TXN_PUTS]))


def totals(mount: mounts.Mount) -> list[float]:
    """Returns the time, the CPU time, the requests and the received kilobytes so far. The times are in milliseconds."""
    counters = mount.counters()
    cpu_ns = int(pathlib.Path(f"/proc/{mount.process.pid}/schedstat").read_text().split()[0])
    return [time.monotonic() * 1e3, cpu_ns / 1e6, counters["store_requests"], counters["store_received_bytes"] / 1e3]


def measure(node: servers.Node, program: str, prefix: str, job: Job, count: int) -> list[float]:
    with node.channel() as channel:
        fill(channel, prefix.encode(), count, job.files_per_directory)
        old, new = (kv.put(channel, prefix.encode() + b"other", b"") for _ in range(2))
    with mounts.Mount(program, node.client_url, [f"prefix={prefix}"]) as mount:

        def run(command: str) -> None:
            subprocess.run(
                ["bash", "-ec", f"OLD={old} NEW={new} SIZE={count}; {command}"], cwd=mount.path, stdout=subprocess.DEVNULL, check=True
            )

        run(job.setup)
        mount.wait_idle()
        before = totals(mount)
        run(f"for i in {{1..{job.repeats}}}; do {job.command}; done")
        return [(last - first) / job.repeats for first, last in zip(before, totals(mount), strict=True)]


def main() -> None:
    options = arguments()
    rows: list[list[object]] = []
    with tempfile.TemporaryDirectory(prefix="raftfs-bench-") as directory:
        with servers.Node(os.path.abspath(os.path.expanduser(options.raftd)), pathlib.Path(directory)) as node:
            servers.wait_version_raised([node])
            for job in JOBS:
                for count in job.sizes:
                    for name, program in pairs(options.programs):
                        costs = measure(node, os.path.expanduser(program), f"/{len(rows)}/", job, count)
                        rows.append([f"{job.name}, {name}", count, *costs])
    print(f"{machine()}\n")
    print(table(["job", "size", "ms", "CPU ms", "requests", "kB received"], rows))


if __name__ == "__main__":
    main()
