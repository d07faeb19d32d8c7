#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Benchmarks raftctl publish, diff and revert of a large tree.

    tests/bench/publish.py [--files N] [--file-bytes N] [--nodes N] BUILD-DIR

Starts its own cluster. Fails if the first publication exceeds --limit, or if the cluster elects another leader. For 1 GiB, use
--files 1024 --file-bytes 1048576 --limit 0.

The members' data is in TMPDIR. The source tree is in --source-parent, a tmpfs, because rewriting it on a disk takes longer than the
benchmark itself.
"""

import argparse
import os
import pathlib
import subprocess
import sys
import tempfile
import time

from report import machine, table

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "peers"))
import servers

FILES_PER_DIRECTORY = 1000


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


def elections(cluster: servers.Cluster) -> int:
    return sum(node.log_path.read_text(errors="replace").count("role changed role=leader") for node in cluster)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--files", type=int, default=100000)
    parser.add_argument("--file-bytes", type=int, default=200)
    parser.add_argument("--nodes", type=int, default=3)
    parser.add_argument("--limit", type=float, default=10, help="seconds for the first publication; 0: no limit")
    parser.add_argument("--source-parent", metavar="DIR", default="/dev/shm", help="holds the source tree (default: %(default)s)")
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
        new_leaders = elections(cluster) - before
    print(f"{machine()}. {options.files} files of {options.file_bytes} bytes, {options.nodes} members, {new_leaders} leader changes.\n")
    print(table(["work", "seconds"], [[what, f"{value:.2f}"] for what, value in seconds.items()]), end="")
    return int(new_leaders > 0 or 0 < options.limit < seconds["publish all files"])


if __name__ == "__main__":
    sys.exit(main())
