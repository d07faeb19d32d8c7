#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Benchmarks raftctl publish, diff and revert of a large tree.

    tests/bench/publish.py [--files N] [--file-bytes N] [--nodes N] [--beside RAFTCTL] BUILD-DIR

Starts its own cluster. Fails if the first publication exceeds --limit, or if the cluster elects another leader. For 1 GiB, use
--files 1024 --file-bytes 1048576 --limit 0.

A second table has the time, the transferred bytes and the peak memory of a publication of one file, also for the raftctl that --beside names.

The members' data is in TMPDIR. The source tree is in --source-parent, a tmpfs, because rewriting it on a disk takes longer than the
benchmark itself.
"""

import argparse
import os
import pathlib
import statistics
import subprocess
import sys
import tempfile
import time

from report import machine, table

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "peers"))
import servers
import traffic

FILES_PER_DIRECTORY = 1000
ONE_FILE_RUNS = 5


def write_tree(top: pathlib.Path, files: int, file_bytes: int) -> None:
    for i in range(files):
        directory = top / f"{i // FILES_PER_DIRECTORY:04}"
        if i % FILES_PER_DIRECTORY == 0:
            directory.mkdir(parents=True, exist_ok=True)
        (directory / f"{i:07}.conf").write_bytes(os.urandom(file_bytes))


def measure(options: argparse.Namespace, endpoints: str, tree: pathlib.Path) -> dict[str, float]:
    seconds = {}

    def run(what: str, *words: object) -> str:
        command = [os.path.join(options.build, "ctl/raftctl"), *map(str, words), "/app", f"--endpoints={endpoints}"]
        begun = time.perf_counter()
        output = subprocess.run(command, stdout=subprocess.PIPE, text=True, errors="replace", check=True).stdout
        seconds[what] = time.perf_counter() - begun
        return output

    write_tree(tree, options.files, options.file_bytes)
    run("publish all files", "publish", tree)
    run("publish without a change", "publish", tree)
    write_tree(tree, 1, options.file_bytes)
    run("diff with one changed file", "diff", tree)
    run("publish one changed file", "publish", tree)
    write_tree(tree, options.files, options.file_bytes)
    output = run("publish new contents of all files, with --confirm", "publish", "--confirm=1h", tree)
    run("confirm", "confirm")
    run("revert all files", "revert", output.removeprefix("revision ").partition(":")[0])
    return seconds


def measure_one_file(raftctl: str, node: servers.Node, tree: pathlib.Path, file_bytes: int) -> list[str]:
    """Returns a row of the table. The bytes are counted in a run of their own, because the relay takes time."""

    def run(endpoint: str) -> tuple[float, int]:
        write_tree(tree, 1, file_bytes)
        begun = time.perf_counter()
        with subprocess.Popen([raftctl, "publish", tree, "/app", f"--endpoints={endpoint}"], stdout=subprocess.PIPE) as process:
            usage = os.wait4(process.pid, 0)[2]
            seconds = time.perf_counter() - begun
            output = process.communicate()[0]
        if not output.endswith(b": 1 change\n"):
            sys.exit(f"{raftctl} did not publish one file: {output!r}")
        return seconds, usage.ru_maxrss

    subprocess.run([raftctl, "publish", tree, "/app", f"--endpoints={node.client_url}"], stdout=subprocess.DEVNULL, check=True)
    seconds, peaks_kib = zip(*(run(node.client_url) for _ in range(ONE_FILE_RUNS)), strict=True)
    with traffic.Meter(node.client_port) as meter:
        run(meter.url)
    return [raftctl, f"{statistics.median(seconds):.2f}", f"{meter.bytes / 1e6:.2f}", f"{max(peaks_kib) / 1024:.0f}"]


def elections(cluster: servers.Cluster) -> int:
    return sum(node.log_path.read_text(errors="replace").count("role changed role=leader") for node in cluster)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--files", type=int, default=100000)
    parser.add_argument("--file-bytes", type=int, default=200)
    parser.add_argument("--nodes", type=int, default=3)
    parser.add_argument("--limit", type=float, default=10, help="seconds for the first publication; 0: no limit")
    parser.add_argument("--source-parent", metavar="DIR", default="/dev/shm", help="holds the source tree (default: %(default)s)")
    parser.add_argument("--beside", metavar="RAFTCTL", help="another raftctl, such as that of release 0.3.0")
    parser.add_argument("build", metavar="BUILD-DIR", help="with raftd/raftd and ctl/raftctl")
    options = parser.parse_args()
    raftd = os.path.abspath(os.path.join(options.build, "raftd/raftd"))
    with (
        tempfile.TemporaryDirectory(prefix="raftfs-bench-", dir=options.source_parent) as source,
        tempfile.TemporaryDirectory(prefix="raftfs-bench-") as directory,
        servers.Cluster(raftd, options.nodes, directory) as cluster,
    ):
        servers.wait_version_raised(cluster)
        before = elections(cluster)
        seconds = measure(options, cluster.endpoints(), pathlib.Path(source, "tree"))
        programs = filter(None, [os.path.join(options.build, "ctl/raftctl"), options.beside])
        one_file = [measure_one_file(program, cluster.leader(), pathlib.Path(source, "tree"), options.file_bytes) for program in programs]
        new_leaders = elections(cluster) - before
    print(f"{machine()}. {options.files} files of {options.file_bytes} bytes, {options.nodes} members, {new_leaders} leader changes.\n")
    print(table(["work", "seconds"], [[what, f"{value:.2f}"] for what, value in seconds.items()]), end="")
    print("\n" + table(["publishing one file", "seconds (median)", "MB transferred", "peak memory, MiB"], one_file), end="")
    return int(new_leaders > 0 or 0 < options.limit < seconds["publish all files"])


if __name__ == "__main__":
    sys.exit(main())
