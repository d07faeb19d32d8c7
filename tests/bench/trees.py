#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Benchmarks commands on a tree of small files, comparing raftfs programs, GlusterFS and MooseFS in one run.

    tests/isolate tests/bench/trees.py --glusterfs build/raftd/raftd raftfs=build/fsd/raftfs
    tests/isolate tests/bench/trees.py --moosefs build/raftd/raftd raftfs=build/fsd/raftfs
    tests/bench/trees.py --round-trip-ms 3 build/raftd/raftd 0.3.0=~/.cache/raftfs-peers/raftfs-d41f0b5 now=build/fsd/raftfs

Each command runs on a new mount, and the file systems take turns in each round. Each result is checked. A name such as
now+batch_copies adds that mount option.
"""

import argparse
import collections
import contextlib
import functools
import os
import pathlib
import subprocess
import sys
import tempfile
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "peers"))
import glusterfs
import latency
import moosefs
import mounts
import servers
from report import machine, median, pairs, table

# The name of each step, its command, and the command that checks the result. Neither may print anything.
STEPS = [
    ("cp -a", 'cp -a "$source" copy', 'diff -r --no-dereference "$source" copy'),
    ("tar x", 'mkdir unpacked && tar -C unpacked -xf "$archive"', 'tar -C unpacked --compare -f "$archive"'),
    ("idle rsync -a", 'rsync -a --itemize-changes "$source"/ copy', "true"),
    ("ls -lR", "ls -lR copy >/dev/null", "true"),
    ("grep -r", 'grep -r "no such text" copy; test $? = 1', "true"),
    ("200 times echo >", "for i in $(seq 200); do echo $i >limit; done", "grep -qx 200 limit"),
    ("100 times sed -i", 'for i in $(seq 100); do sed -i "s/.*/$i/" limit; done', "grep -qx 100 limit"),
    ("rm -r", "rm -r copy", "test ! -e copy"),
]


def arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--source", default="/usr/share/zoneinfo", help="the tree (default: %(default)s)")
    parser.add_argument("--rounds", type=int, default=3, help="the median counts (default: %(default)s)")
    parser.add_argument("--data", default="/var/tmp", help="where the servers keep their data (default: %(default)s)")
    either = parser.add_mutually_exclusive_group()
    either.add_argument("--round-trip-ms", type=float, default=0, help="the delay that a relay adds between raftfs and raftd")
    either.add_argument("--moosefs", action="store_true", help=f"also measure MooseFS (Debian: {moosefs.PACKAGES})")
    either.add_argument("--glusterfs", action="store_true", help=f"three members, beside GlusterFS (Debian: {glusterfs.PACKAGES})")
    parser.add_argument("raftd", metavar="RAFTD")
    parser.add_argument("programs", nargs="+", metavar="NAME=RAFTFS")
    return parser.parse_args()


def run(command: str, directory: str, variables: dict[str, str]) -> float:
    """Returns the seconds that the command takes."""
    start = time.monotonic()
    done = subprocess.run(command, shell=True, cwd=directory, env=os.environ | variables, capture_output=True, text=True, check=False)
    if done.returncode or done.stdout:
        raise SystemExit(f"{command}: {done.stdout}{done.stderr}")
    return time.monotonic() - start


def counts(mount) -> list[int]:
    """Returns the requests and revisions so far. Reading the revision is a request itself."""
    if not isinstance(mount, mounts.Mount):
        return []
    return [mount.counters()["store_requests"], int(pathlib.Path(mount.at(".status", "revision")).read_text())]


def measure(mount, name: str, command: str, check: str, variables: dict[str, str]) -> tuple[float, str, str]:
    """Returns the seconds and, for raftfs, the requests and revisions that the command takes in the directory of this name."""
    directory = os.path.join(mount.path, name)
    os.makedirs(directory, exist_ok=True)
    before = counts(mount)
    seconds = run(command, directory, variables)
    after = counts(mount)
    run(check, directory, variables)
    return (seconds, str(after[0] - before[0] - 1), str(after[1] - before[1])) if before else (seconds, "-", "-")


def main() -> None:
    options = arguments()
    os.umask(0o022)
    results = collections.defaultdict(list)
    with tempfile.TemporaryDirectory(prefix="raftfs-bench-", dir=options.data) as directory, contextlib.ExitStack() as stack:
        variables = {"source": os.path.abspath(options.source), "archive": os.path.join(directory, "tree.tar")}
        run('tar -C "$source" -cf "$archive" .', directory, variables)
        members = glusterfs.COPIES if options.glusterfs else 1
        cluster = stack.enter_context(servers.Cluster(os.path.abspath(options.raftd), members, directory))
        servers.wait_version_raised(cluster)
        url = cluster.leader().client_url
        if options.round_trip_ms:
            url = stack.enter_context(latency.DelayingRelay(cluster.leader().client_port, options.round_trip_ms / 1000)).url
        systems = {
            name: functools.partial(mounts.Mount, os.path.expanduser(program), url, name.split("+")[1:])
            for name, program in pairs(options.programs)
        }
        if options.moosefs:
            systems["MooseFS"] = stack.enter_context(moosefs.serving(pathlib.Path(directory, "moosefs")))
        if options.glusterfs:
            systems["GlusterFS"] = stack.enter_context(glusterfs.serving(pathlib.Path(directory, "glusterfs")))
        for turn in range(options.rounds):
            for step, command, check in STEPS:
                for name, new_mount in systems.items():
                    with new_mount() as mount:
                        results[step, name].append(measure(mount, f"{name}-{turn}", command, check, variables))
    rows = [[f"{step}, {name}", *median(rounds)] for (step, name), rounds in results.items()]
    print(f"# {options.source}\n\n{machine()}. Added round trip: {options.round_trip_ms} ms. Rounds: {options.rounds}.\n")
    print(table(["command", "seconds", "requests", "revisions"], rows))


if __name__ == "__main__":
    main()
