#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Benchmarks writes and failover of three members with slow disks, little CPU time or packet loss. It needs root and iptables(8).

    tests/bench/degraded.py raftd=build/raftd/raftd etcd=$PEERS/etcd-3.7.1

A condition hits the leader ("one"), or all members. Clients then start writes at a fixed rate through each member in turn, with etcdctl's
deadline of 5 s. Then the leader fails. If it is still the one member that was hit, the condition first moves to a follower, whose vote the
election needs. All settings are the defaults, and the data is in memory.

sync=SECONDS       Every fsync and fdatasync takes that long.
cpu=SHARE          The process runs for that share of every 100 ms.
loss=SHARE         That share of the packets from and to the other members is lost.
partition=SECONDS  The member was cut off for that long, and is healthy again.

The clusters mostly sleep, so several run at once.
"""

import argparse
import concurrent.futures
import contextlib
import dataclasses
import itertools
import math
import pathlib
import sys
import tempfile
import threading
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "peers"))
import h2c
import kv
import network
import servers
from report import machine, median, pairs, table
from slow_syncs import SlowNode

CONDITIONS = [*(f"sync={seconds}" for seconds in (0.1, 0.4, 1, 1.7, 2)), "cpu=0.1", "loss=0.1"]
DEADLINE_SECONDS = 5
CPU_PERIOD_SECONDS = 0.1
POLL_SECONDS = 0.02
SETTLE_SECONDS = 2


def write(node: SlowNode) -> bool:
    start = time.monotonic()
    try:
        node.call(kv.PUT, kv.put_message(b"key", bytes(100)), DEADLINE_SECONDS)
    except h2c.CallFailed:
        return False
    return time.monotonic() - start < DEADLINE_SECONDS


@contextlib.contextmanager
def slow_disks(_cluster: servers.Cluster, victims: list[SlowNode], seconds: float):
    for node in victims:
        node.sync_seconds = seconds
    yield
    for node in victims:
        node.sync_seconds = 0


@contextlib.contextmanager
def throttle(_cluster: servers.Cluster, victims: list[SlowNode], share: float):
    done = threading.Event()

    def run() -> None:
        for node in itertools.cycle(victims):  # in turn, as on one overloaded host
            node.resume()
            time.sleep(share * CPU_PERIOD_SECONDS)
            node.pause()
            if done.wait((1 / len(victims) - share) * CPU_PERIOD_SECONDS):
                break

    thread = threading.Thread(target=run, daemon=True)
    thread.start()
    yield
    done.set()
    thread.join()
    for node in victims:
        node.resume()


@contextlib.contextmanager
def lose_packets(cluster: servers.Cluster, victims: list[SlowNode], share: float):
    for node in cluster:
        node.host.lose([other.host for other in (cluster if node in victims else victims)], share)
    yield
    for node in cluster:
        node.host.lose([], 0)


@contextlib.contextmanager
def after_partition(cluster: servers.Cluster, victims: list[SlowNode], seconds: float):
    for node in victims:
        node.host.cut()
    time.sleep(seconds)
    for node in victims:
        node.host.heal()
    cluster.wait_ready()
    yield


KINDS = {"sync": slow_disks, "cpu": throttle, "loss": lose_packets, "partition": after_partition}


@dataclasses.dataclass
class Result:
    percent: float  # of the writes that succeeded
    leader_seconds: float = math.inf  # from the failure until a member claims to lead
    write_seconds: float = math.inf  # until a write has succeeded


@dataclasses.dataclass
class Run:
    options: argparse.Namespace
    program: str
    condition: str
    scope: str

    def measure(self) -> Result:
        kind, _, amount = self.condition.partition("=")
        with (
            tempfile.TemporaryDirectory(prefix="raftfs-bench-", dir="/dev/shm") as directory,
            network.Network(3) as net,
            servers.Cluster(self.program, 3, directory, hosts=net.hosts, kind=SlowNode) as cluster,
            contextlib.ExitStack() as condition,
        ):
            time.sleep(SETTLE_SECONDS)
            first = cluster.leader()
            victims = cluster.nodes if self.scope == "all" else [first]
            condition.enter_context(KINDS[kind](cluster, victims, float(amount)))
            result = Result(self.write_at_rate(cluster))
            leader = next(filter(SlowNode.is_leader, cluster), first)
            survivors = [node for node in cluster if node is not leader]
            if victims == [leader]:
                condition.close()
                condition.enter_context(KINDS[kind](cluster, survivors[:1], float(amount)))
            self.fail_over(leader, survivors, result)
            return result

    def write_at_rate(self, cluster: servers.Cluster) -> float:
        rate, writes = self.options.rate, []
        with concurrent.futures.ThreadPoolExecutor(2 * DEADLINE_SECONDS * rate) as pool:
            for node in itertools.islice(itertools.cycle(cluster), self.options.seconds * rate):
                writes.append(pool.submit(write, node))
                time.sleep(1 / rate)
        return 100 * sum(future.result() for future in writes) / len(writes)

    def fail_over(self, leader: SlowNode, survivors: list[SlowNode], result: Result) -> None:
        if self.options.silent:
            leader.host.cut()
        start = time.monotonic()
        leader.kill9()
        while (seconds := time.monotonic() - start) < self.options.patience:
            if successor := next(filter(SlowNode.is_leader, survivors), None):
                result.leader_seconds = min(result.leader_seconds, time.monotonic() - start)
                if write(successor):
                    result.write_seconds = time.monotonic() - start
                    return
            time.sleep(POLL_SECONDS * max(1, seconds))


def cells(rounds: list[Result]) -> list[str | float]:
    times = median(r.leader_seconds for r in rounds), median(r.write_seconds for r in rounds)
    percent = sum(r.percent for r in rounds) / len(rounds)
    return [str(math.floor(percent)), *("none" if math.isinf(seconds) else seconds for seconds in times)]


def arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("servers", nargs="+", metavar="NAME=PROGRAM")
    parser.add_argument("--conditions", nargs="+", default=CONDITIONS, help="default: %(default)s")
    parser.add_argument("--scopes", nargs="+", choices=["one", "all"], default=["one", "all"])
    parser.add_argument("--seconds", type=int, default=15, help="of writes; default: %(default)s")
    parser.add_argument("--rate", type=int, default=5, help="writes per second; default: %(default)s")
    parser.add_argument("--silent", action="store_true", help="the leader's machine fails, and not only its process")
    parser.add_argument("--patience", type=float, default=30, help="seconds to wait for a new leader; default: %(default)s")
    parser.add_argument("--rounds", type=int, default=1, help="the times are their medians; default: %(default)s")
    parser.add_argument("--jobs", type=int, default=14, help="clusters at once; default: %(default)s")
    return parser.parse_args()


def main() -> None:
    options = arguments()
    if reason := network.why_not_one_way():
        raise SystemExit(reason)
    programs = dict(pairs(options.servers))
    cases = list(itertools.product(options.scopes, options.conditions))
    runs = [Run(options, program, condition, scope) for scope, condition in cases for program in programs.values()]
    with concurrent.futures.ProcessPoolExecutor(options.jobs) as pool:
        results = list(pool.map(Run.measure, runs * options.rounds))
    figures = (cells(results[i :: len(runs)]) for i in range(len(runs)))
    rows = [[f"{condition}, {scope}", *itertools.chain(*itertools.islice(figures, len(programs)))] for scope, condition in cases]
    heads = [f"{name}: {figure}" for name in programs for figure in ("writes %", "leader s", "write s")]
    print(f"# Degraded members\n\n{machine()}.\n\n{table(['condition', *heads], rows)}")


if __name__ == "__main__":
    main()
