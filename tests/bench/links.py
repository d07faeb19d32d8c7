#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Benchmarks a join, a publication and a sync on shaped links, beside etcd 3.7.1. It needs root, and the kernel's tbf.

    tests/bench/links.py build

join         A learner behind the link starts, until it has the leader's revision. Both servers keep a short log, so it gets a
             snapshot, as in a cluster that has run for a while.
publication  Three sites have one such link each. raftctl publish runs at the leader's, whose link carries two copies. It ends when all
             members have the files. etcd gets one etcdctl put for each file.
sync         raftctl sync --once behind the link. etcd gets one etcdctl get --prefix.

All other settings of raftfs are the defaults. Each run has its own network namespaces and is bound by its link, so several run at once.
"""

import argparse
import concurrent.futures
import contextlib
import dataclasses
import itertools
import os
import pathlib
import subprocess
import sys
import tempfile
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "peers"))
import h2c
import kv
import members
import network
import servers
from report import machine, table

BYTES_PER_MBIT = 125_000
PATIENCE = 3  # times the line's time; then a run has failed
POLL_SECONDS = 0.1
SHORT_LOG = ("--snapshot-count=10", "--snapshot-catchup-entries=10")
TRUNCATING_WRITES = 120  # etcd truncates its log every 100 entries


class Site(servers.Node):
    """A member that also serves the clients on other hosts."""

    @property
    def remote_url(self) -> str:
        return f"http://{self.host.address}:{self.client_port}"

    def command(self) -> list[str]:
        words = super().command()
        words[words.index("--listen-client-urls") + 1] += f",{self.remote_url}"
        words[words.index("--advertise-client-urls") + 1] = self.remote_url
        return words


def revision_of(node: Site) -> int:
    try:
        return kv.revision_of(h2c.parse(node.call(kv.STATUS, timeout_seconds=1)))
    except h2c.CallFailed:
        return 0


@dataclasses.dataclass
class Run:
    options: argparse.Namespace
    task: str
    mbit_per_s: float
    round_trip_ms: float
    is_etcd: bool

    def measure(self) -> float | None:
        """Returns the seconds, or None if the task failed."""
        with contextlib.ExitStack() as self.stack:
            self.directory = pathlib.Path(self.stack.enter_context(tempfile.TemporaryDirectory(prefix="raftfs-bench-")))
            self.hosts = self.stack.enter_context(network.Network(3)).hosts
            try:
                return getattr(self, self.task)()
            except (subprocess.SubprocessError, TimeoutError) as error:
                print(f"{self.task}, {self.mbit_per_s} Mbit/s: {error} {getattr(error, 'stderr', '')}", file=sys.stderr)
                return None

    def start_cluster(self, size: int, flags: tuple[str, ...] = ()) -> servers.Cluster:
        program = servers.find_peer("etcd-3.7.1") if self.is_etcd else self.options.build / "raftd/raftd"
        cluster = self.stack.enter_context(servers.Cluster(str(program), size, self.directory, flags, hosts=self.hosts, kind=Site))
        if not self.is_etcd:
            servers.wait_version_raised(cluster, servers.LEVEL)
        return cluster

    def shape(self, host: network.Host, round_trip_share: float) -> None:
        host.limit(self.mbit_per_s, self.options.queue_ms)
        if self.round_trip_ms:
            host.delay(self.round_trip_ms * round_trip_share / 2)

    def client(self, host: network.Host, node: Site, *words: object, data: bytes = b"") -> None:
        seconds = PATIENCE * self.options.seconds
        etcdctl = [servers.find_peer("etcdctl-3.7.1"), f"--command-timeout={seconds}s"]
        command = [*(etcdctl if self.is_etcd else [self.options.build / "ctl/raftctl"]), *words, f"--endpoints={node.remote_url}"]
        subprocess.run(command, input=data, capture_output=True, check=True, timeout=seconds, preexec_fn=host.enter)

    def make_files(self, copies: int = 1) -> pathlib.Path:
        source = self.directory / "source"
        source.mkdir()
        total = int(self.options.seconds * self.mbit_per_s * BYTES_PER_MBIT / copies)
        for offset in range(0, total, self.options.file_bytes):
            (source / str(offset)).write_bytes(os.urandom(min(self.options.file_bytes, total - offset)))
        return source

    def publish(self, node: Site, source: pathlib.Path) -> None:
        if not self.is_etcd:
            self.client(node.host, node, "publish", source, "/app")
            return
        for path in source.iterdir():
            self.client(node.host, node, "put", f"/app/{path.name}", data=path.read_bytes())

    def seconds_until_current(self, start: float, leader: Site, nodes: list[Site]) -> float:
        revision = kv.revision_of(h2c.parse(leader.call(kv.STATUS)))
        while any(revision_of(node) < revision for node in nodes):
            if time.monotonic() - start > PATIENCE * self.options.seconds:
                raise TimeoutError(f"{nodes} did not catch up")
            time.sleep(POLL_SECONDS)
        return time.monotonic() - start

    def join(self) -> float:
        self.shape(self.hosts[1], 1)
        (leader,) = self.start_cluster(1, SHORT_LOG)
        for path in self.make_files().iterdir():  # after raftctl publish, the history would also hold the uploaded chunks
            kv.put(leader, f"/app/{path.name}".encode(), path.read_bytes())
        for _ in range(TRUNCATING_WRITES):
            kv.put(leader, b"small", b"")
        node = self.stack.enter_context(contextlib.closing(Site(leader.program, self.directory, "new", host=self.hosts[1])))
        node.state = "existing"
        members.let_in(leader, node, learner=True)
        return self.seconds_until_current(time.monotonic(), leader, [node])

    def publication(self) -> float:
        for host in self.hosts:
            self.shape(host, 0.5)
        cluster = self.start_cluster(3)
        leader, source = cluster.leader(), self.make_files(copies=2)
        start = time.monotonic()
        self.publish(leader, source)
        return self.seconds_until_current(start, leader, cluster.nodes)

    def sync(self) -> float:
        self.shape(self.hosts[1], 1)
        (node,) = self.start_cluster(1)
        self.publish(node, self.make_files())
        words = ["get", "--prefix", "/app/"] if self.is_etcd else ["sync", "--once", "/app", self.directory / "copy"]
        start = time.monotonic()
        self.client(self.hosts[1], node, *words)
        return time.monotonic() - start


def arguments() -> argparse.Namespace:
    tasks = ["join", "publication", "sync"]
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("build", metavar="BUILD", type=lambda text: pathlib.Path(text).resolve())
    parser.add_argument("--tasks", nargs="+", choices=tasks, default=tasks)
    parser.add_argument("--mbit", nargs="+", type=float, default=[1, 4, 20], help="default: %(default)s")
    parser.add_argument("--round-trip-ms", nargs="+", type=float, default=[0, 100], help="default: %(default)s")
    parser.add_argument("--queue-ms", type=int, default=200, help="of each link; default: %(default)s")
    parser.add_argument("--seconds", type=float, default=16, help="that the files need on the line; default: %(default)s")
    parser.add_argument("--file-bytes", type=int, default=1_400_000, help="default: %(default)s")
    parser.add_argument("--jobs", type=int, default=8, help="runs at once; default: %(default)s")
    return parser.parse_args()


def main() -> None:
    options = arguments()
    if reason := network.why_not_limited():
        raise SystemExit(reason)
    if not (servers.find_peer("etcd-3.7.1") and servers.find_peer("etcdctl-3.7.1")):
        raise SystemExit("no etcd 3.7.1; run tests/peers/build")
    cases = list(itertools.product(options.tasks, options.round_trip_ms, options.mbit))
    runs = [Run(options, task, rate, trip, is_etcd) for task, trip, rate in cases for is_etcd in (False, True)]
    with concurrent.futures.ProcessPoolExecutor(options.jobs) as pool:
        seconds = list(pool.map(Run.measure, runs))
    rows = [
        [task, f"{rate:g}", f"{trip:g}", ours or "failed", etcd or "failed", ours and ours / options.seconds]
        for (task, trip, rate), ours, etcd in zip(cases, seconds[::2], seconds[1::2], strict=True)
    ]
    print(f"# Shaped links\n\n{machine()}. The files need {options.seconds:g} s on the line, and have up to {options.file_bytes} bytes.\n")
    print(table(["task", "Mbit/s", "round trip ms", "raftfs s", "etcd s", "raftfs / line"], rows))
    if not all(seconds[::2]):
        raise SystemExit("a task of raftfs failed")


if __name__ == "__main__":
    main()
