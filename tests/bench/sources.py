#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Measures the memory of raftctl publish and diff for a large source, and the CPU time of diff for many changed files.

    tests/bench/sources.py build --beside ~/.cache/raftfs-peers/raftctl-e79a464

The CPU time includes that of diff(1) and git, and the memory is the peak of the largest process. It needs GNU time (Debian: time).
"""

import argparse
import itertools
import os
import pathlib
import resource
import subprocess
import tempfile
import time
import typing
from collections.abc import Iterator

import bench  # noqa: F401 (adds tests/peers to sys.path)
import raftctl
import servers
from reload import make_key
from report import machine, median, table

FILE_BYTES = 500_000
FILES_PER_DIRECTORY = 100
LINES_PER_FILE = 20
Row = list[str | float]


class Usage(typing.NamedTuple):
    seconds: float
    cpu_seconds: float
    peak_mb: float


def arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("build", metavar="BUILD-DIRECTORY")
    parser.add_argument("--beside", metavar="RAFTCTL", help="also measure this program")
    parser.add_argument("--mb", type=int, nargs="*", default=[15, 150], help="sizes of the large source (default: 15 150)")
    parser.add_argument("--files", type=int, nargs="*", default=[200, 2000], help="numbers of changed files (default: 200 2000)")
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--dir", default="/dev/shm", help="where all files and the store are (default: /dev/shm)")
    return parser.parse_args()


def children_cpu_seconds() -> float:
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return usage.ru_utime + usage.ru_stime


def run(*command: object) -> Usage:
    """A direct child would inherit this script's peak memory."""
    begun, used = time.perf_counter(), children_cpu_seconds()
    words = ["time", "--quiet", "--format=%M", *map(str, command)]
    done = subprocess.run(words, stdout=subprocess.DEVNULL, stderr=subprocess.PIPE, text=True, check=False)
    assert done.returncode == (command[0] == "diff"), done
    return Usage(time.perf_counter() - begun, children_cpu_seconds() - used, int(done.stderr.split()[-1]) * 1024 / 1e6)


def medians(samples: list[Usage]) -> Usage:
    return Usage(*map(median, zip(*samples, strict=True)))


def file_path(source: pathlib.Path, number: int) -> pathlib.Path:
    path = source / f"dir{number // FILES_PER_DIRECTORY}" / f"file{number}"
    path.parent.mkdir(parents=True, exist_ok=True)
    return path


def commit(source: pathlib.Path) -> None:
    git = ["git", "-C", str(source), "-c", "user.name=bench", "-c", "user.email=bench@example.com", "-c", "core.bigFileThreshold=1k"]
    for words in ["init", "--quiet"], ["-c", "core.compression=0", "add", "."], ["commit", "--quiet", "--message=change"]:
        subprocess.run([*git, *words], check=True)


def measure_large(options: argparse.Namespace, programs: list[str], home: pathlib.Path, endpoints: str, mb: int) -> Iterator[Row]:
    source = home / "source"
    for number in range(mb * 1_000_000 // FILE_BYTES):
        file_path(source, number).write_bytes(os.urandom(FILE_BYTES))
    commit(source)
    paths = (f"/app{number}" for number in itertools.count())
    first = [run(program, "publish", source, next(paths), "--exclude=.git", endpoints) for program in programs]
    yield [f"first `publish` of {mb} MB", *itertools.chain(*first)]
    jobs = {
        "publish": ["publish"],
        "publish --git": ["publish", "--git=HEAD"],
        "publish --dry-run": ["publish", "--dry-run"],
        "diff": ["diff"],
        "publish --sign": ["publish", f"--sign={make_key(home)}"],
    }
    for job, words in jobs.items():
        samples: list[list[Usage]] = [[] for _ in programs]
        for _, (at, program) in itertools.product(range(options.rounds), enumerate(programs)):
            file_path(source, 0).write_bytes(os.urandom(FILE_BYTES))
            commit(source)
            samples[at].append(run(program, *words, source, "/app0", "--exclude=.git", endpoints))
        yield [f"`{job}` of one change in {mb} MB", *itertools.chain(*map(medians, samples))]


def measure_diff(options: argparse.Namespace, programs: list[str], home: pathlib.Path, endpoints: str, files: int) -> Iterator[Row]:
    for side, number in itertools.product(("old", "new"), range(files)):
        lines = (f"key{line} = {side if line == number % LINES_PER_FILE else number}\n" for line in range(LINES_PER_FILE))
        file_path(home / side, number).write_text("".join(lines))
    run(programs[0], "publish", home / "old", "/app", endpoints)
    commands = [[program, "diff", home / "new", "/app", endpoints] for program in programs] + [["diff", "-ru", home / "old", home / "new"]]
    rounds = [[run(*command) for command in commands] for _ in range(options.rounds)]
    *own, plain = (medians(list(samples)) for samples in zip(*rounds, strict=True))
    yield [f"`diff` of {files:,} changed files", *itertools.chain(*own)]
    yield [f"`diff -ru` of {files:,} changed files", *plain]


def main() -> None:
    options = arguments()
    os.environ["top_builddir"] = options.build  # noqa: SIM112
    programs = [str(raftctl.find()), *([options.beside] if options.beside else [])]
    rows: list[Row] = []
    for measure, size in [(measure_large, mb) for mb in options.mb] + [(measure_diff, files) for files in options.files]:
        with tempfile.TemporaryDirectory(dir=options.dir) as home, servers.Node(servers.find_raftd(), pathlib.Path(home)) as node:
            servers.wait_version_raised([node])
            rows += measure(options, programs, pathlib.Path(home), f"--endpoints={node.client_url}", size)
    heads = ["job", "s", "CPU s", "MB", *(["beside: s", "CPU s", "MB"] if options.beside else [])]
    print(f"{machine()}\n\n{table(heads, [row + ['-'] * (len(heads) - len(row)) for row in rows])}", end="")


if __name__ == "__main__":
    main()
