#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Measures how long a change of one file takes to reach many raftctl sync processes on this machine.

    tests/bench/rollout.py build --hosts 100 300 1000

The time runs from the start of raftctl publish --wait until it returns, so it includes all reports. The processes
are spread over three members. The table shows the median round. CPU time and memory are per sync process.

With --waves 1,10%,100%, publish uses these waves without a soak, and each process has a health command. The load on the store grows
linearly if the members' CPU time and the revisions per process stay level.

With --simulated, one Python process plays all hosts (simulated_hosts.py), and the columns of sync are empty.
"""

import argparse
import contextlib
import os
import pathlib
import resource
import statistics
import subprocess
import tempfile
import time

import bench  # noqa: F401 (adds tests/peers to sys.path)
import raftctl
import servers
import syncing
from report import machine
from simulated_hosts import SimulatedHosts
from waiting import wait_until


def arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("build", metavar="BUILD-DIRECTORY")
    parser.add_argument("--hosts", type=int, nargs="+", default=[100, 300, 1000], help="numbers of processes (default: 100 300 1000)")
    parser.add_argument("--files", type=int, default=20, help="files of 1 KiB in the tree (default: 20)")
    parser.add_argument("--rounds", type=int, default=5, help="changes for each number of processes (default: 5)")
    parser.add_argument("--waves", help="publish in these waves")
    parser.add_argument("--simulated", action="store_true", help="play the hosts instead of starting processes")
    parser.add_argument("--dir", default="/dev/shm", help="where the synced directories are (default: /dev/shm)")
    return parser.parse_args()


def cpu_seconds(hosts: list[syncing.Sync]) -> float:
    return sum(int(pathlib.Path(f"/proc/{host.process.pid}/schedstat").read_text().split()[0]) for host in hosts) / 1e9


def proportional_kib(host: syncing.Sync) -> int:
    return int(pathlib.Path(f"/proc/{host.process.pid}/smaps_rollup").read_text().split("Pss:")[1].split()[0])


def measure(options: argparse.Namespace, cluster: servers.Cluster, source: pathlib.Path, hosts: list[syncing.Sync], count: int) -> str:
    wait_until("all have reported", lambda: list(syncing.states(cluster).values()) == ["applied"] * count)
    raftctl.run(cluster, "rollout", "/app", "--wait")  # for the second health check after a reload
    rounds, how = [], [f"--waves={options.waves}", "--soak=0s"] if options.waves else ["--wait"]
    first_revision = raftctl.revision(raftctl.run(cluster, "publish", source, "/app"))
    for number in range(options.rounds):
        (source / "0").write_text(f"{count} {number}")
        members, syncs, start = cluster.cpu_seconds(), cpu_seconds(hosts), time.monotonic()
        subprocess.run(raftctl.command(cluster, "publish", source, "/app", *how), check=True, stdout=subprocess.DEVNULL)
        rounds.append((time.monotonic() - start, cluster.cpu_seconds() - members, cpu_seconds(hosts) - syncs))
        assert all((host.dir / "0").read_text() == (source / "0").read_text() for host in hosts)
    seconds, members, syncs = map(statistics.median, zip(*rounds, strict=True))
    per_host_ms = 1000 / count
    revisions = (raftctl.revision(raftctl.run(cluster, "publish", source, "/app")) - first_revision) / options.rounds / count
    of_sync = f"{syncs * per_host_ms:.2f} | {proportional_kib(hosts[0])}" if hosts else "- | -"
    return f"| {count} | {seconds:.2f} | {members * per_host_ms:.2f} | {of_sync} | {revisions:.1f} |"


def main() -> None:
    options = arguments()
    os.environ["top_builddir"] = options.build  # noqa: SIM112
    resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
    with contextlib.ExitStack() as stack:
        data = pathlib.Path(stack.enter_context(tempfile.TemporaryDirectory()))
        home = pathlib.Path(stack.enter_context(tempfile.TemporaryDirectory(dir=options.dir)))
        cluster = stack.enter_context(servers.Cluster(servers.find_raftd(), 3, data))
        source = syncing.fill(data / "source", {str(i): "x" * 1024 for i in range(options.files)})
        raftctl.run(cluster, "publish", source, "/app")
        print(machine(), "\n\n| processes | seconds | members' CPU ms | sync's CPU ms | sync's PSS KiB | revisions |")
        print("|---" * 6 + "|", flush=True)
        health = ["--health=true"] if options.waves else []
        hosts: list[syncing.Sync] = []
        for count in sorted(options.hosts):
            for i in range(len(hosts), 0 if options.simulated else count):
                host = syncing.Sync(cluster[i % 3], home, f"host{i}", "--ttl=15s", *health, settle=())  # the defaults
                hosts.append(stack.enter_context(contextlib.closing(host)))
            with contextlib.closing(SimulatedHosts(cluster, count)) if options.simulated else contextlib.nullcontext():
                print(measure(options, cluster, source, hosts, count), flush=True)


if __name__ == "__main__":
    main()
