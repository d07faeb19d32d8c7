#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Measures the members' peak memory during one large publication and the flush after it.

    tests/bench/publish_memory.py [--mib N] [--member-mib N] BUILD-DIR

Samples each member's anonymous memory, which the kernel cannot reclaim, every 10 ms. The members' data is in TMPDIR, which must be a disk.
"""

import argparse
import os
import pathlib
import subprocess
import sys
import tempfile
import threading
import time

from report import machine, table

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "peers"))
import cgroups
import servers

MIB = 1 << 20
SAMPLE_SECONDS = 0.01


def measure(cluster: servers.Cluster, command: list[str]) -> tuple[float, int, int]:
    """Returns the command's seconds, and the memory of the largest member before it and at the peak."""
    samples = [max(node.own_bytes() for node in cluster)]
    done = threading.Event()

    def sample() -> None:
        while not done.wait(SAMPLE_SECONDS):
            samples.append(max(node.own_bytes() for node in cluster))

    sampler = threading.Thread(target=sample)
    sampler.start()
    try:
        begun = time.perf_counter()
        subprocess.run(command, stdout=subprocess.DEVNULL, check=True)
        seconds = time.perf_counter() - begun
        servers.wait_idle(list(cluster))
    finally:
        done.set()
        sampler.join()
    return seconds, samples[0], max(samples)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--mib", type=int, default=1024, help="the number of files of 1 MiB")
    parser.add_argument("--member-mib", type=int, help="limits each member's memory with a cgroup; needs root")
    parser.add_argument("--nodes", type=int, default=3)
    parser.add_argument("build", metavar="BUILD-DIR", help="with raftd/raftd and ctl/raftctl")
    options = parser.parse_args()
    kind = cgroups.limited_node(options.member_mib * MIB) if options.member_mib else servers.Node
    with (
        tempfile.TemporaryDirectory(prefix="raftfs-bench-", dir="/dev/shm") as source,
        tempfile.TemporaryDirectory(prefix="raftfs-bench-") as directory,
        servers.Cluster(os.path.abspath(f"{options.build}/raftd/raftd"), options.nodes, directory, kind=kind) as cluster,
    ):
        for i in range(options.mib):
            pathlib.Path(source, str(i)).write_bytes(os.urandom(MIB))
        servers.wait_version_raised(cluster)
        command = [f"{options.build}/ctl/raftctl", "publish", source, "/app", f"--endpoints={cluster.endpoints()}"]
        seconds, idle, peak = measure(cluster, command)
    print(f"{machine()}. {options.mib} MiB, {options.nodes} members.\n")
    print(table(["seconds", "idle, MiB", "peak, MiB"], [[f"{seconds:.1f}", str(idle // MIB), str(peak // MIB)]]), end="")


if __name__ == "__main__":
    main()
