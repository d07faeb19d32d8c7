#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Benchmarks random reads and overwrites of a million keys, comparing etcd v3 API servers in one run.

    tests/bench/keys.py KEY-LOAD [--keys 1000000] etcd=~/.cache/raftfs-peers/etcd-3.5.21 raftd=build/raftd/raftd

Each server is filled with all keys before the first measurement, and stores them on disk. All servers run throughout and are loaded in
turn. Each cell shows its median round. CPU is the time per request, summed over a server's processes; a bulk request has 100 keys.

A NAME that ends in +split gets --listen-client-http-urls. etcd then serves gRPC with its gRPC library, and not through Go's HTTP server.
"""

import argparse
import contextlib
import itertools
import multiprocessing
import os
import subprocess
import sys
import tempfile
import time

import bench  # adds tests/peers to sys.path
import certificates
import kv
import servers
from h2c import field
from report import machine, median, pairs, table

WORK = ("get", "put", "mixed", "bulk")
PREFIX = b"/bench/keys/"  # must match key_load.c
USER = "bench"
LARGE_RANGE_KEYS = 200_000  # about 60 MB


def arguments():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--keys", type=int, default=1000000)
    parser.add_argument("--nodes", type=int, choices=(1, 3), default=1, help="members of each server (default: 1)")
    parser.add_argument("--seconds", type=int, default=3, help="of load, each (default: 3)")
    parser.add_argument("--rounds", type=int, default=3, help="of each cell (default: 3)")
    parser.add_argument("--cells", default="1x1,8x32,64x32", help="CONNECTIONSxSTREAMS, with commas")
    parser.add_argument("--flags", default="", help="more flags for every server, with spaces")
    parser.add_argument("--tls", action="store_true", help="with https:// for clients and between members")
    parser.add_argument("--like-init", action="store_true", help="three members, mutual TLS, and a certificate of a user with one prefix")
    parser.add_argument("--markdown", metavar="FILE", help="write the tables there too")
    parser.add_argument("key_load", metavar="KEY-LOAD", help="the program tests/bench/key_load")
    parser.add_argument("servers", nargs="+", metavar="NAME=PROGRAM")
    options = parser.parse_args()
    options.servers = [(name, os.path.expanduser(program)) for name, program in pairs(options.servers)]
    if options.like_init:
        options.nodes = 3
    return options


def enable_authentication(node):
    """Adds root, and USER with access to PREFIX. Both are known by their certificates alone, as after `raftctl init`."""
    auth = "/etcdserverpb.Auth/"
    read_write = field(1, 2) + field(2, PREFIX) + field(3, PREFIX[:-1] + b"0")
    no_password = field(3, field(1, 1))
    node.call(auth + "RoleAdd", field(1, USER))
    node.call(auth + "RoleGrantPermission", field(1, USER) + field(2, read_write))
    for name in ("root", USER):
        node.call(auth + "UserAdd", field(1, name) + no_password)
        node.call(auth + "UserGrantRole", field(1, name) + field(2, name))
    node.call(auth + "AuthEnable")


def start_cluster(stack, options, name, program, place):
    """Returns the running cluster. Its attribute `client` has the variables with which key_load connects."""
    if options.like_init:
        ca = certificates.Authority(os.path.join(place, "ca"))
        cluster = servers.Cluster(program, options.nodes, place, options.flags.split(), ca=ca)
        root, user = certificates.client_context(ca, ca.issue("root")), ca.issue(USER)
        cluster.client = {"ETCDCTL_CERT": user.cert, "ETCDCTL_KEY": user.key}
        for node in cluster:
            node.tls = root
    else:
        cluster = bench.cluster_of(name, program, options.nodes, options, place)
        cluster.client = {}
    if name.endswith("+split"):
        for node in cluster:
            node.flags.append(f"--listen-client-http-urls={node.scheme}://127.0.0.1:{servers.free_port()}")
    stack.enter_context(cluster)
    if options.like_init:
        enable_authentication(cluster.leader())
    return cluster


def run_load(options, cluster, work, *words):
    """Returns the number of requests, the elapsed seconds, and the median and p99 latency in us."""
    command = [options.key_load, cluster.leader().client_url, str(options.keys), work, *map(str, words)]
    done = subprocess.run(command, env=cluster.client, capture_output=True, text=True, check=False)
    if done.returncode:
        raise SystemExit(f"{' '.join(command)}: {done.stderr}")
    return [float(word) for word in done.stdout.split()]


def measure(options, cluster, work, cell):
    before = cluster.cpu_seconds()
    requests, seconds, p50, p99 = run_load(options, cluster, work, *cell, options.seconds)
    return {"per_second": requests / seconds, "p50_us": p50, "p99_us": p99, "cpu_us": (cluster.cpu_seconds() - before) * 1e6 / requests}


def rows_of(options, clusters, work, cell):
    """Returns a row per server with its results and their ratios to those of the first server."""
    rounds = {name: [] for name, _ in clusters}
    for turn in range(options.rounds):
        for name, cluster in clusters[turn % len(clusters) :] + clusters[: turn % len(clusters)]:
            rounds[name].append(measure(options, cluster, work, cell))
    figures = {name: {what: median([r[what] for r in of]) for what in of[0]} for name, of in rounds.items()}
    first = figures[clusters[0][0]]
    rows = []
    for name, of in figures.items():
        row = ["{} {}x{}".format(work, *cell), name]
        for what, value in of.items():
            row += [value, bench.ratio(what, first[what], value)]
        rows.append(row)
    return rows


def request_large_range(node):
    with node.channel(servers.PATIENCE_SECONDS) as channel:
        channel.call(servers.RANGE, field(1, PREFIX) + field(2, PREFIX + b"%010d" % LARGE_RANGE_KEYS))


def measure_large_range(node):
    """Returns the duration of a large range request, and of the slowest get by another client during it, in ms.

    The range request runs in a separate process, because two Python threads would block each other.
    """
    requester = multiprocessing.get_context("fork").Process(target=request_large_range, args=(node,))
    with node.channel(servers.PATIENCE_SECONDS) as channel:
        requester.start()
        moments = [time.monotonic()]
        while requester.is_alive():
            kv.get(channel, PREFIX, serializable=True)
            moments.append(time.monotonic())
    if requester.exitcode:
        raise SystemExit(f"{node.name} gave no long answer")
    return (moments[-1] - moments[0]) * 1e3, max(end - begin for begin, end in itertools.pairwise(moments)) * 1e3


def large_range_row(options, name, cluster):
    took, slowest = zip(*(measure_large_range(cluster.leader()) for _ in range(options.rounds)), strict=True)
    return [name, median(took), median(slowest), max(slowest)]


def measure_restart(cluster):
    """Returns a stopped member's MiB on disk without and with its WAL, and the seconds until it serves again."""
    node = cluster.leader()
    node.stop()
    sizes = {path: path.stat().st_blocks * 512 / 2**20 for path in node.files("**/*")}
    start = time.monotonic()
    node.start()
    kv.get(node, PREFIX)
    return [sum(size for path, size in sizes.items() if path.parent.name != "wal"), sum(sizes.values()), time.monotonic() - start]


def memory_row(moment, name, cluster):
    return [moment, name, max(cluster.rss_bytes()) / 2**20, max(node.own_bytes() for node in cluster) / 2**20]


def run(options, directory, emit):
    with contextlib.ExitStack() as stack:
        clusters, filled, memory = [], [], []
        for name, program in options.servers:
            place = os.path.join(directory, name)
            os.mkdir(place)
            cluster = start_cluster(stack, options, name, program, place)
            clusters.append((name, cluster))
            _, seconds, _, _ = run_load(options, cluster, "fill")
            memory.append(memory_row("after loading", name, cluster))
            filled.append([name, options.keys / seconds, max(cluster.rss_bytes()) / 2**20, *measure_restart(cluster)])
        emit(table(["server", "keys put a second", "MiB then", "store on disk, MiB", "with the WAL", "restart, s"], filled))
        cells = [tuple(map(int, cell.split("x"))) for cell in options.cells.split(",")]
        emit(table(bench.HEADS, [row for work in WORK for cell in cells for row in rows_of(options, clusters, work, cell)]))
        emit(table(["server", "MiB after all of the above"], [[name, max(cluster.rss_bytes()) / 2**20] for name, cluster in clusters]))
        memory += [memory_row("after all workloads", name, cluster) for name, cluster in clusters]
        heads = ["server", f"a range of {min(options.keys, LARGE_RANGE_KEYS)} keys, ms", "the slowest get beside it, ms", "of all rounds"]
        emit(table(heads, [large_range_row(options, name, cluster) for name, cluster in clusters]))
        emit(table(["MiB", "server", "resident", "anonymous"], memory))


def main():
    options = arguments()
    with contextlib.ExitStack() as stack:
        directory = stack.enter_context(tempfile.TemporaryDirectory(prefix="raftfs-bench-"))
        tables = stack.enter_context(open(options.markdown, "w", encoding="utf-8")) if options.markdown else None

        def emit(text):
            print(text, flush=True)
            if tables:
                print(text, file=tables, flush=True)

        names = ", ".join(name for name, _ in options.servers)
        setup = ", with mutual TLS and authentication" if options.like_init else ", over TLS" if options.tls else ""
        emit(f"# {names}: {options.keys} keys at random{setup}\n")
        emit(
            f"{machine()}. Client and servers share it. Median of {options.rounds} rounds of {options.seconds} s; connections x streams.\n"
        )
        run(options, directory, emit)
    return 0


if __name__ == "__main__":
    sys.exit(main())
