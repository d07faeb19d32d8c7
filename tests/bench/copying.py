#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Benchmarks `cp -a` of a tree of small files into a mount, comparing raftfs programs and commit modes in one run.

    tests/bench/copying.py build/raftd/raftd 0.2.0=~/.cache/raftfs-peers/raftfs-7d33b9f now=build/fsd/raftfs

All mounts use one cluster and take turns in each round. Each copy is compared with the source. The speedup is relative to the first
program in the same commit mode. Programs that know -o batch_copies are measured with and without it.
"""

import argparse
import contextlib
import os
import pathlib
import subprocess
import sys
import tempfile
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "peers"))
import kv
import mounts
import servers
from report import machine, median, pairs, table

MODES = ("auto", "close")
MOUNT_SECONDS = 3600


def arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--source", default="/usr/share/zoneinfo", help="the tree to copy (default: %(default)s)")
    parser.add_argument("--nodes", type=int, default=1, help="members of the cluster (default: %(default)s)")
    parser.add_argument("--rounds", type=int, default=5, help="copies per mount; the median counts (default: %(default)s)")
    parser.add_argument("raftd", metavar="RAFTD")
    parser.add_argument("programs", nargs="+", metavar="NAME=RAFTFS")
    return parser.parse_args()


def variants(programs: list[str]) -> list[tuple[str, str, list[str]]]:
    """Returns the name, the path and the extra mount options of everything that is measured."""
    found: list[tuple[str, str, list[str]]] = []
    for name, program in pairs(programs):
        path = os.path.expanduser(program)
        found.append((name, path, []))
        if "batch_copies" in subprocess.run([path, "--help"], capture_output=True, text=True, check=False).stdout:
            found.append((f"{name}, batch_copies", path, ["batch_copies"]))
    return found


def copy(source: str, target: str, node: servers.Node) -> tuple[float, int]:
    """Returns the seconds and the revisions that one copy takes."""
    before, start = kv.revision(node), time.monotonic()
    subprocess.run(["cp", "-a", source, target], check=True)
    seconds, revisions = time.monotonic() - start, kv.revision(node) - before
    subprocess.run(["diff", "-r", "--no-dereference", source, target], check=True)
    return seconds, revisions


def main() -> None:
    options = arguments()
    os.umask(0o022)
    with tempfile.TemporaryDirectory(prefix="raftfs-bench-") as directory, contextlib.ExitStack() as stack:
        cluster = stack.enter_context(servers.Cluster(os.path.abspath(options.raftd), options.nodes, directory))
        servers.wait_version_raised(cluster)
        places = {}
        for mode in MODES:
            for name, program, extra in variants(options.programs):
                words = [f"commit={mode}", f"prefix=/{len(places)}/", *extra]
                mount = mounts.Mount(program, cluster.leader().client_url, words, life_seconds=MOUNT_SECONDS)
                places[name, mode] = stack.enter_context(mount)
        results: dict[tuple[str, str], list[tuple[float, int]]] = {place: [] for place in places}
        for turn in range(options.rounds):
            for place, mount in places.items():
                results[place].append(copy(options.source, mount.at(str(turn)), cluster.leader()))
    seconds = {place: median([result[0] for result in rounds]) for place, rounds in results.items()}
    first = pairs(options.programs)[0][0]
    rows = [
        [f"{name}, commit={mode}", results[name, mode][0][1], took, seconds[first, mode] / took] for (name, mode), took in seconds.items()
    ]
    print(f"# cp -a {options.source}\n\n{machine()}. Members: {options.nodes}. Rounds: {options.rounds}.\n")
    print(table(["raftfs", "revisions", "seconds", "speedup"], rows))


if __name__ == "__main__":
    main()
