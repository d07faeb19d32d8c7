#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Measures whether a large fleet can join with one invitation, and what its agents cost the voters when idle. Needs root.

    tests/bench/fleet.py build --fleet 10000 --hosts 200

Real: three voters from raftctl init and join with their signers, in network namespaces of this machine; and --hosts hosts, each of which
runs raftctl join and then the agent, with its own keys. They share one address, and run no mount and no sync.

Simulated: the rest of --fleet, before the real hosts join. These hosts have a user and a record like the real ones, but no key, no
process and no connection. The last column scales the cost of the real hosts linearly to the fleet.
"""

import argparse
import base64
import collections
import contextlib
import dataclasses
import json
import os
import pathlib
import re
import sys
import tempfile
import time

import bench  # noqa: F401 (adds tests/peers to sys.path)
import machines
import mounts
import pages
import raftctl
import servers
import walkthrough
from h2c import field
from report import machine

CURL = ["cacert=/etc/raftfs/ca.pem", "cert=/etc/raftfs/root.pem", "key=/etc/raftfs/root.key"]
CURL_OPTIONS = " ".join("--" + option.replace("=", " ") for option in CURL)
LOCAL = "https://127.0.0.1:2379"
ROLE = "group:web:r:/app/"
BATCH = 500  # hosts; a shell command must end within the patience of the tests
HOST = """#!/bin/sh -e
mkdir -p hosts/$1
mount --bind hosts/$1 /etc/raftfs
mount -t tmpfs tmpfs /etc/systemd/system
PATH=$PWD/stand-ins:$PATH raftctl join invitation >/dev/null
raftctl renew --watch >>agents.log 2>&1 &
echo $! >>agents
"""


def arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("build", metavar="BUILD-DIRECTORY")
    parser.add_argument("--fleet", type=int, default=10000, help="real and simulated hosts (default: 10000)")
    parser.add_argument("--hosts", type=int, default=200, help="real hosts (default: 200)")
    parser.add_argument("--idle", type=int, default=61, help="seconds of the idle measurement (default: 61, one keep-alive)")
    return parser.parse_args()


def encoded(data: bytes) -> str:
    return base64.b64encode(data).decode()


def requests_of_join(number: int) -> list[tuple[str, object]]:
    """Returns the writes that remain when a signer admits a host of raftctl invite web --mount-only --prefix /app."""
    name, now = f"web-{number:08x}", int(time.time())
    user = f"mount-{name}"
    record = field(1, 3) + field(3, f"{number:08x}{0:08x}".encode()) + field(4, now + 10**7) + field(5, now + 10**6) + field(8, now)
    return [
        ("auth/user/add", {"name": user, "options": {"no_password": True}}),
        ("auth/user/grant", {"user": user, "role": ROLE}),
        ("kv/put", {"key": encoded(b"\0cert:machine/" + name.encode()), "value": encoded(record)}),
    ]


def simulate(voter: pages.Shell, count: int) -> None:
    voter.run(f"curl -fsS {CURL_OPTIONS} {LOCAL}/v3/auth/role/add -d '{json.dumps({'name': ROLE})}'")
    for first in range(0, count, BATCH):
        for step in zip(*map(requests_of_join, range(first, min(first + BATCH, count))), strict=True):
            blocks = ["\n".join([*CURL, f"url={LOCAL}/v3/{path}", f"data={json.dumps(json.dumps(body))}"]) for path, body in step]
            (voter.directory / "home/requests").write_text("\nnext\n".join(blocks))
            if refusal := re.search('"message": *"[^"]*"', voter.run("curl --no-progress-meter --parallel --parallel-max 32 -K requests")):
                sys.exit(f"the cluster holds between {first} and {first + BATCH} hosts: {refusal[0]}")


def cpu_seconds(shell: pages.Shell, pid_file: str) -> float:
    lines = shell.run(f"for pid in $(cat {pid_file}); do cat /proc/$pid/task/*/schedstat; done").splitlines()
    return sum(int(line.split()[0]) for line in lines) / 1e9


def memory_kib(shell: pages.Shell, pid_file: str, kind: str) -> int:
    text = shell.run(f"for pid in $(cat {pid_file}); do cat /proc/$pid/smaps_rollup; done")
    return sum(map(int, re.findall(rf"^{kind}: +(\d+)", text, re.M)))


@dataclasses.dataclass
class Sample:
    """Totals of all voters."""

    time: float
    raftd_seconds: float
    signer_seconds: float
    raftd_kib: int
    requests: collections.Counter[str]

    @classmethod
    def take(cls, voters: list[pages.Shell]) -> "Sample":
        requests: collections.Counter[str] = collections.Counter()
        for voter in voters:
            text = voter.run(f"curl -fsS {CURL_OPTIONS} {LOCAL}/metrics")
            for method, count in re.findall(r'^grpc_server_started_total\{.*grpc_method="(\w+)".*\} (\d+)', text, re.M):
                requests[method] += int(count)
        raftd, signer = (sum(cpu_seconds(voter, f"/run/{unit}.pid") for voter in voters) for unit in ("raftd", "raftfs-signer"))
        return cls(time.monotonic(), raftd, signer, sum(memory_kib(voter, "/run/raftd.pid", "Anonymous") for voter in voters), requests)


def idle(voters: list[pages.Shell], seconds: float) -> dict[str, float]:
    before = Sample.take(voters)
    time.sleep(seconds)
    after = Sample.take(voters)
    elapsed, requests = after.time - before.time, after.requests - before.requests
    del requests["Next"]  # the signers' polls
    keep_alives = requests.pop("Range", 0)
    return {
        "requests per minute": requests.total() * 60 / elapsed,
        "keep-alives per minute": keep_alives * 60 / elapsed,
        "raftd's CPU ms per second": (after.raftd_seconds - before.raftd_seconds) * 1000 / elapsed,
        "signers' CPU ms per second": (after.signer_seconds - before.signer_seconds) * 1000 / elapsed,
        "raftd's anonymous MiB": after.raftd_kib / 1024,
    }


def join_hosts(voters: list[pages.Shell], admin: pages.Shell, options: argparse.Namespace) -> None:
    (admin.directory / "home/host").write_text(HOST)
    admin.run("mkdir stand-ins /etc/raftfs")
    admin.run("printf '#!/bin/sh\\necho LoadState=loaded\\n' >stand-ins/systemctl\nchmod +x stand-ins/systemctl")
    admin.run(f"ssh a raftctl invite web --mount-only --prefix /app --uses {options.hosts} >invitation")
    before = Sample.take(voters)
    for first in range(0, options.hosts, 20):
        admin.run(f"seq {first} {min(first + 20, options.hosts) - 1} | xargs -n 1 -P 4 unshare --mount sh -e host")
    after = Sample.take(voters)
    raftd, signer = after.raftd_seconds - before.raftd_seconds, after.signer_seconds - before.signer_seconds
    print(f"{options.hosts} hosts joined, 4 at a time: {options.hosts / (after.time - before.time):.1f} per second")
    print(f"CPU ms per join and first report: raftd {raftd * 1000 / options.hosts:.1f}, signers {signer * 1000 / options.hosts:.1f}")


def measure(made: machines.Machines, options: argparse.Namespace) -> None:
    walkthrough.init_cluster(made)
    voters, admin, start = [made[name] for name in "abc"], made["admin"], time.monotonic()
    simulate(voters[0], options.fleet - options.hosts)
    print(f"{options.fleet - options.hosts} simulated hosts were added in {time.monotonic() - start:.0f} s", flush=True)
    base_mib = Sample.take(voters).raftd_kib / 1024
    join_hosts(voters, admin, options)
    time.sleep(3)  # the last agents start
    agents_seconds, start = cpu_seconds(admin, "agents"), time.monotonic()
    loaded = idle(voters, options.idle)
    agent_ms = (cpu_seconds(admin, "agents") - agents_seconds) * 1000 / (time.monotonic() - start) / options.hosts
    print(f"an idle agent: {agent_ms:.3f} ms of CPU per second, {memory_kib(admin, 'agents', 'Pss') / options.hosts:.0f} KiB PSS")
    admin.run("kill $(cat agents)")
    time.sleep(1)  # the voters close the connections
    base = idle(voters, options.idle / 4) | {"raftd's anonymous MiB": base_mib}
    print(f"\n| all voters, idle | no agent | {options.hosts} agents | {options.fleet} agents, scaled |\n" + "|---" * 4 + "|")
    for name, value in loaded.items():
        scaled = f"{base[name] + (value - base[name]) * options.fleet / options.hosts:.0f}" if value >= base[name] else "lost in noise"
        print(f"| {name} | {base[name]:.1f} | {value:.1f} | {scaled} |")


def main() -> None:
    options = arguments()
    os.environ["top_builddir"] = os.path.abspath(options.build)  # noqa: SIM112
    programs = [pathlib.Path(path) for path in (servers.find_raftd(), mounts.find_raftfs(), raftctl.find())]
    print(machine(), flush=True)
    with tempfile.TemporaryDirectory() as directory, contextlib.closing(machines.Machines(pathlib.Path(directory), programs)) as made:
        measure(made, options)


if __name__ == "__main__":
    main()
