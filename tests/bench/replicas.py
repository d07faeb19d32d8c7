#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Benchmarks a cluster of 5 voters and 45 replicas on this machine, with one mount on each member.

    tests/bench/replicas.py build/raftd/raftd build/fsd/raftfs

Each mount in turn writes a file, which is then read through all mounts: first plainly until all show it, then below .linearizable/.
A stale linearizable read, or a member whose store differs at the end, fails the run. All processes share this machine's cores and disk.
"""

import argparse
import contextlib
import os
import pathlib
import sys
import tempfile
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "peers"))
import kv
import members
import mounts
import servers
from report import machine, median, percentile, table

FLAGS = ["--election-timeout=5000"]  # the members compete for the cores
MOUNT_SECONDS = 3600
IDLE_SECONDS = 5
POLL_SECONDS = 0.001
MIB = 1 << 20


def arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--voters", type=int, default=5, help="default: %(default)s")
    parser.add_argument("--replicas", type=int, default=45, help="default: %(default)s")
    parser.add_argument("--writes", type=int, default=200, help="default: %(default)s")
    parser.add_argument("raftd", metavar="RAFTD")
    parser.add_argument("raftfs", metavar="RAFTFS")
    return parser.parse_args()


def start_replicas(stack: contextlib.ExitStack, cluster: servers.Cluster, count: int) -> list[servers.Node]:
    servers.wait_version_raised(cluster, servers.LEVEL)
    replicas = [stack.enter_context(contextlib.closing(members.joiner(cluster, f"r{i}"))) for i in range(count)]
    for node in replicas:
        members.start_replica(cluster, node)
    cluster.wait_ready(replicas)
    return replicas


def wait_visible(places: list[mounts.Mount], value: bytes) -> None:
    deadline = time.monotonic() + servers.PATIENCE_SECONDS
    for mount in places:
        while pathlib.Path(mount.at("file")).read_bytes() != value:
            if time.monotonic() > deadline:
                raise SystemExit(f"a mount does not show the write{mount.log_tail()}")
            time.sleep(POLL_SECONDS)


def measure(places: list[mounts.Mount], writes: int) -> dict[str, list[float]]:
    """Returns the latencies in seconds."""
    written, visible, linearizable = [], [], []
    for turn in range(writes):
        value, start = b"%d\n" % turn, time.monotonic()
        pathlib.Path(places[turn % len(places)].at("file")).write_bytes(value)
        written.append(time.monotonic() - start)
        wait_visible(places, value)
        visible.append(time.monotonic() - start)
        for mount in places:
            start = time.monotonic()
            if pathlib.Path(mount.linearizable("file")).read_bytes() != value:
                raise SystemExit(f"a linearizable read is stale{mount.log_tail()}")
            linearizable.append(time.monotonic() - start)
    return {"write": written, "write until all mounts have been read": visible, "linearizable read": linearizable}


def idle_costs(roles: dict[str, servers.Node]) -> list[list[str | float]]:
    before = {role: node.cpu_seconds() for role, node in roles.items()}
    time.sleep(IDLE_SECONDS)
    return [
        [role, 100 * (node.cpu_seconds() - before[role]) / IDLE_SECONDS, node.own_bytes() / MIB] for role, node in roles.items()
    ]


def main() -> None:
    options = arguments()
    with tempfile.TemporaryDirectory(prefix="raftfs-bench-") as directory, contextlib.ExitStack() as stack:
        cluster = stack.enter_context(servers.Cluster(os.path.abspath(options.raftd), options.voters, directory, FLAGS))
        start = time.monotonic()
        nodes = [*cluster, *start_replicas(stack, cluster, options.replicas)]
        join_seconds = time.monotonic() - start
        kv.put(nodes[-1], b"/file", b"")
        servers.wait_idle(nodes)
        places = [stack.enter_context(mounts.Mount(options.raftfs, node.client_url, life_seconds=MOUNT_SECONDS)) for node in nodes]
        latencies = measure(places, options.writes)
        if len(set(kv.hashes(nodes, servers.CALL_SECONDS))) != 1:
            raise SystemExit("the members' stores differ")
        costs = idle_costs({"leader": cluster.leader(), "last member": nodes[-1]})
    print(f"# {options.voters} voters and {options.replicas} replicas serve {len(places)} mounts\n")
    print(f"{machine()}. {options.writes} writes. The replicas joined in {join_seconds:.1f} s.\n")
    rows = [[name, 1000 * median(values), 1000 * percentile(sorted(values), 0.99)] for name, values in latencies.items()]
    print(table(["operation", "p50 ms", "p99 ms"], rows), end="\n\n")
    print(table(["member", "idle CPU %", "private MiB"], costs))


if __name__ == "__main__":
    main()
