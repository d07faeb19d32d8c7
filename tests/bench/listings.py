#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Benchmarks directory listings, and the delay until a change is visible on another mount.

    tests/bench/listings.py [--quick] [--million] [--markdown FILE] BUILD-DIR

Starts its own raftd. Each measurement uses a new mount, so nothing is cached at first. The commands run as processes, so the times include
starting ls. --million adds a directory of a million files, which takes minutes to fill.
"""

import argparse
import contextlib
import os
import pathlib
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterable

from report import machine, median, percentile, table

HERE = pathlib.Path(__file__).resolve().parent
sys.path.insert(0, str(HERE.parent / "peers"))
import bulk  # noqa: E402
import mounts  # noqa: E402
import servers  # noqa: E402

SMALL, LARGE, MILLION = 1000, 20000, 1000000
CHANGES = 1000


def fill(node: servers.Node, directory: str, files: int) -> None:
    bulk.load(node, ((f"/{directory}/{i:07}".encode(), b"x" * (i % 256)) for i in range(files)))


def run(command: str, directory: str) -> float:
    """Runs the command and returns its duration in ms."""
    begun = time.perf_counter()
    subprocess.run(command.split(), cwd=directory, stdout=subprocess.DEVNULL, check=True)
    return (time.perf_counter() - begun) * 1000


def work(million: bool) -> Iterable[tuple[str, str, str]]:
    """Yields (label, preparing command, measured command)."""
    yield f"ls -l of {SMALL}, cold", "", "ls -l small"
    yield f"ls -l of {SMALL} below .linearizable/", "", "ls -l .linearizable/small"
    yield f"ls of {LARGE}, cold", "", "ls large"
    yield f"ls -l of {LARGE}, after an ls", "ls large", "ls -l large"
    yield f"find -size of {LARGE}, after an ls", "ls large", "find large -size +9k"
    yield f"grep -r in {LARGE}, after an ls", "ls large", "grep -rc x large"
    if million:
        yield f"ls of {MILLION}, cold", "", "ls -U million"
        yield f"ls -l of {MILLION}, after an ls", "ls -U million", "ls -lU million"


# A separate process that polls the file and prints the time at which it sees each new size. It sleeps between polls to leave CPU time for
# the processes that deliver the change.
WATCH = """
import os, sys, time
for size in range(2, int(sys.argv[2]) + 2):
    while os.stat(sys.argv[1]).st_size != size:
        time.sleep(0.0001)
    print(time.monotonic_ns(), flush=True)
"""


def until_seen(here: mounts.Mount, there: mounts.Mount, changes: int) -> list[float]:
    """Milliseconds from the end of a write(2) on one mount until a stat on the other one shows it."""
    name, times = "changing", []
    pathlib.Path(here.at(name)).write_bytes(b"x")
    while not os.path.exists(there.at(name)):
        time.sleep(0.01)
    with subprocess.Popen([sys.executable, "-c", WATCH, there.at(name), str(changes)], stdout=subprocess.PIPE, text=True) as watch:
        assert watch.stdout
        for size in range(2, changes + 2):
            fd = os.open(here.at(name), os.O_WRONLY | os.O_TRUNC)
            os.write(fd, b"x" * size)
            written = time.monotonic_ns()
            os.close(fd)
            times.append(max(0, int(watch.stdout.readline()) - written) / 1e6)
    return times


def measure(million: bool, rounds: int, changes: int, mount: Callable[[], mounts.Mount]) -> list[list[object]]:
    rows: list[list[object]] = []
    for what, before, command in work(million):
        times = []
        for _ in range(rounds):
            with mount() as m:
                if before:
                    run(before, m.path)
                times.append(run(command, m.path))
        rows.append([what, median(sorted(times)), max(times)])
    with mount() as here, mount() as there:
        times = sorted(until_seen(here, there, changes))
    rows.append(["a change is seen on another mount (the slowest: p99)", median(times), percentile(times, 0.99)])
    return rows


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--quick", action="store_true", help="a first look")
    parser.add_argument("--million", action="store_true", help="with a directory of a million files")
    parser.add_argument("--markdown", metavar="FILE", help="write the table there, too")
    parser.add_argument("build", metavar="BUILD-DIR", help="with raftd/raftd and fsd/raftfs")
    options = parser.parse_args()
    raftd, raftfs = (os.path.abspath(os.path.join(options.build, p)) for p in ("raftd/raftd", "fsd/raftfs"))
    if mounts.why_not():
        print(mounts.why_not(), file=sys.stderr)
        return 77
    with contextlib.ExitStack() as stack:
        directory = stack.enter_context(tempfile.TemporaryDirectory(prefix="raftfs-bench-"))
        node = stack.enter_context(servers.Node(raftd, directory))
        fill(node, "small", SMALL)
        fill(node, "large", LARGE)
        if options.million:
            fill(node, "million", MILLION)
        rows = measure(
            options.million,
            2 if options.quick else 7,
            CHANGES // 5 if options.quick else CHANGES,
            lambda: mounts.Mount(raftfs, node.client_url),
        )
    text = f"{machine()}. Milliseconds.\n\n" + table(["work", "median ms", "slowest ms"], rows)
    print(text, end="")
    if options.markdown:
        pathlib.Path(options.markdown).write_text(text)
    return 0


if __name__ == "__main__":
    sys.exit(main())
