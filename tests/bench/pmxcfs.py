#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Benchmarks everyday file operations on three machines, beside Proxmox's pmxcfs, with several round trips between the machines.

    make -C build tests/bench/delay_hub
    tests/isolate tests/bench/pmxcfs.py build/tests/bench/delay_hub PMXCFS raftfs=build

It needs root, corosync, and a pmxcfs program that runs on this system. A build directory has raftd/raftd and fsd/raftfs. Each machine is a
set of namespaces, and mounts its own member. The file systems take turns on each machine in each round. A figure is the mean of the three
machines' medians, so the leader and the followers count alike.
"""

import argparse
import collections
import contextlib
import ctypes
import itertools
import os
import pathlib
import shutil
import statistics
import subprocess
import sys
import tempfile
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "peers"))
import calls
import mounts
import network
import servers
from report import machine, median, pairs, table
from waiting import wait_until

NUMBERS = (1, 2, 3)
SUBNET = "10.77.0"
LONG_FILE_LINES = 2000
COROSYNC_CONF = """
totem {{
    version: 2
    cluster_name: bench
    config_version: 1
    crypto_cipher: none
    crypto_hash: none
}}
quorum {{
    provider: corosync_votequorum
}}
system {{
    sched_rr: no
    move_to_root_cgroup: no
}}
logging {{
    to_syslog: no
}}
nodelist {{
{nodes}
}}
""".format(nodes="\n".join(f"node {{\nname: n{n}\nnodeid: {n}\nring0_addr: {SUBNET}.{n}\n}}" for n in NUMBERS))

# corosync and pmxcfs have fixed paths, so each machine covers those. Its arguments are its name, its address and its data directory.
MACHINE_SCRIPT = """
cd "$3"
for path in /run /var/lib /dev/shm; do mount -t tmpfs machine $path; done
mkdir /run/upper /run/work /var/lib/corosync /var/lib/pve-cluster
mount -t overlay -o lowerdir=/etc,upperdir=/run/upper,workdir=/run/work machine /etc
mount --no-canonicalize --bind . /var/lib/pve-cluster
mkdir -p /etc/corosync
cp corosync.conf /etc/corosync/
hostname "$1"
rm -f /etc/hosts
echo "$2 $1" >/etc/hosts
ip link set lo up
echo ready
exec sleep infinity
"""


def ip(*words) -> None:
    subprocess.run(["ip", *map(str, words)], check=True)


def spawn(stack: contextlib.ExitStack, words: list, **options) -> subprocess.Popen:
    process = stack.enter_context(subprocess.Popen(list(map(str, words)), **options))
    stack.callback(process.kill)
    return process


def spawn_until_ready(stack: contextlib.ExitStack, words: list) -> subprocess.Popen:
    process = spawn(stack, words, stdout=subprocess.PIPE)
    if not process.stdout.readline():
        raise SystemExit(f"{words[0]} did not start")
    return process


class Machine:
    """Network, mount, host name and IPC namespaces. It can be the host of a servers.Node."""

    def __init__(self, stack: contextlib.ExitStack, number: int, directory: pathlib.Path):
        self.address = f"{SUBNET}.{number}"
        self.port = f"port{number}"
        self.directory = directory / f"machine{number}"
        self.directory.mkdir()
        (self.directory / "corosync.conf").write_text(COROSYNC_CONF)
        script = ["sh", "-ec", MACHINE_SCRIPT, "machine", f"n{number}", self.address, self.directory]
        self.pid = spawn_until_ready(stack, ["unshare", "--net", "--mount", "--uts", "--ipc", *script]).pid

    def command(self, *words) -> list:
        return ["nsenter", f"--target={self.pid}", "--net", "--mount", "--uts", "--ipc", *words]

    def enter(self) -> None:
        """Moves the calling process into this machine's network."""
        with open(f"/proc/{self.pid}/ns/net") as namespace:
            if ctypes.CDLL(None, use_errno=True).setns(namespace.fileno(), network.CLONE_NEWNET) < 0:
                raise OSError(ctypes.get_errno(), "setns")


def connect(stack: contextlib.ExitStack, machines: list[Machine], delay_hub: str, round_trip_ms: float) -> None:
    if round_trip_ms:
        spawn_until_ready(stack, [delay_hub, round(round_trip_ms * 1000 / 2), *(m.port for m in machines)])
        for m in machines:
            ip("link", "set", m.port, "netns", m.pid, "name", "eth0")
    else:
        ip("link", "add", "lan", "up", "type", "bridge")
        stack.callback(ip, "link", "delete", "lan")
        for m in machines:
            ip("link", "add", m.port, "master", "lan", "up", "type", "veth", "peer", "name", "eth0", "netns", m.pid)
            stack.callback(ip, "link", "delete", m.port)
    for m in machines:
        subprocess.run(m.command("sh", "-ec", f"ip address add {m.address}/24 dev eth0; ip link set eth0 up"), check=True)


def has_quorum(m: Machine) -> bool:
    return subprocess.run(m.command("corosync-quorumtool", "-s"), capture_output=True, check=False).returncode == 0


def accepts_writes(top: str) -> bool:
    """Before pmxcfs has mounted, its mount point is a plain directory without .version."""
    try:
        os.stat(f"{top}/.version")
        calls.write(f"{top}/ready")
    except OSError:
        return False
    return True


def start_pmxcfs(stack: contextlib.ExitStack, program: str, machines: list[Machine]) -> list[str]:
    """Returns the mount point on each machine."""
    log_path = machines[0].directory.parent / "pmxcfs.log"
    log = stack.enter_context(open(log_path, "ab"))
    for m in machines:
        spawn(stack, m.command("corosync", "-f"), stdout=log, stderr=log)
    wait_until(lambda: f"corosync has a quorum:\n{log_path.read_text()}", lambda: all(map(has_quorum, machines)))
    for m in machines:
        spawn(stack, m.command(os.path.abspath(program), "-f"), stdout=log, stderr=log)
    tops = [f"/proc/{m.pid}/root/etc/pve" for m in machines]
    wait_until(lambda: f"pmxcfs accepts writes:\n{log_path.read_text()}", lambda: all(map(accepts_writes, tops)))
    return tops


def start_raftfs(stack: contextlib.ExitStack, build: str, directory: pathlib.Path, machines: list[Machine]) -> list[str]:
    """Returns the mount point on each machine."""
    directory.mkdir()
    cluster = stack.enter_context(servers.Cluster(os.path.abspath(f"{build}/raftd/raftd"), len(machines), directory, hosts=machines))
    servers.wait_version_raised(cluster)
    return [stack.enter_context(mounts.Mount(f"{build}/fsd/raftfs", node.client_url, life_seconds=3600)).path for node in cluster]


def append_line(top: str) -> None:
    fd = os.open(f"{top}/work/long", os.O_WRONLY | os.O_APPEND)
    os.write(fd, b"a line\n")
    os.close(fd)


def write_until_read(other: str) -> None:
    value = b"%20d" % time.monotonic_ns()
    pathlib.Path("work/flag").write_bytes(value)
    while pathlib.Path(other, "work/flag").read_bytes() != value:
        pass


def rows(other: str) -> list[tuple]:
    """Returns rows like those of calls.py. `other` is another machine's mount."""
    return [
        *(row for row in calls.ROWS if row[1] is not calls.lock),  # a lock of pmxcfs is a directory
        ("append a line to 500 kB", append_line, 20, 1),
        ("write until another machine reads it", lambda _: write_until_read(other), 30, 1),
    ]


def measure(systems: dict[str, list[str]], rounds: int) -> list[list]:
    """Works in the current directory, because the path to a mount of pmxcfs is longer than the others."""
    for tops in systems.values():
        calls.fill(tops[0])
        pathlib.Path(tops[0], "work/long").write_bytes(calls.VALUE * LONG_FILE_LINES)
        pathlib.Path(tops[0], "work/flag").touch()
        wait_until("all machines have the files", lambda tops=tops: all(os.path.exists(f"{top}/work/flag") for top in tops))
    times = collections.defaultdict(list)
    places = range(len(NUMBERS))
    for _, place, (name, tops) in itertools.product(range(rounds), places, systems.items()):
        with contextlib.chdir(tops[place]):
            for row, function, count, operations in rows(tops[place - 1]):
                function(".")  # fills the caches
                times[row, name, place] += [calls.microseconds(function, ".") / operations for _ in range(count)]
    return [[row, *(statistics.mean(median(times[row, name, place]) for place in places) for name in systems)] for row, *_ in rows("")]


def compare(options: argparse.Namespace, round_trip_ms: float) -> None:
    with tempfile.TemporaryDirectory(prefix="raftfs-bench-", dir=options.data) as name, contextlib.ExitStack() as stack:
        directory = pathlib.Path(name)
        machines = [Machine(stack, number, directory) for number in NUMBERS]
        connect(stack, machines, options.delay_hub, round_trip_ms)
        systems = {"pmxcfs": start_pmxcfs(stack, options.pmxcfs, machines)}
        systems |= {name: start_raftfs(stack, build, directory / name, machines) for name, build in pairs(options.builds)}
        figures = [[*row, *(value / row[1] for value in row[2:])] for row in measure(systems, options.rounds)]
    ratios = [f"ratio of {name}" for name in list(systems)[1:]]
    print(table([f"round trip of {round_trip_ms:g} ms, µs", *systems, *ratios], figures), flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--rounds", type=int, default=5, help="default: %(default)s")
    parser.add_argument("--round-trip-ms", type=float, action="append", help="may be repeated (default: 0, 0.3, 1 and 2)")
    parser.add_argument("--data", default="/var/tmp", help="where the servers keep their data (default: %(default)s)")
    parser.add_argument("delay_hub", metavar="DELAY-HUB")
    parser.add_argument("pmxcfs", metavar="PMXCFS")
    parser.add_argument("builds", nargs="+", metavar="NAME=BUILD-DIR")
    options = parser.parse_args()
    if not os.environ.get("RAFTFS_PID_NAMESPACE"):
        raise SystemExit("the machines need namespaces of their own; run the benchmark as root under tests/isolate")
    if not shutil.which("corosync"):
        raise SystemExit("corosync is not in PATH; install the package corosync")
    print(f"{machine()}. Rounds: {options.rounds}.\n")
    for round_trip_ms in options.round_trip_ms or (0, 0.3, 1, 2):
        compare(options, round_trip_ms)


if __name__ == "__main__":
    main()
