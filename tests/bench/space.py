#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Measures disk usage and put latency while all keys are overwritten repeatedly and old revisions are compacted.

    tests/bench/space.py SET-LOAD RAFTD [--keys 1000000] [--rounds 3] [--rate 20000] [--directory DIR]

Keys have 30 bytes and values 200. They are written in transactions of 100 puts, while a second client measures the latency of occasional
single puts. Exits with status 1 if the store ends up larger than 1.5 times the keys and values, if compaction more than doubles the p99
latency of the single puts, or if an event loop iteration that was not preempted uses more than 5 ms of CPU time.
"""

import argparse
import pathlib
import re
import subprocess
import sys
import tempfile
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "peers"))
import h2c  # noqa: E402
import kv  # noqa: E402
import servers  # noqa: E402

SPACE_MAX = 1.5
P99_MAX = 2
TURN_US_MAX = 5000
LIVE_BYTES = 230  # a key and its value
BATCH = 100
PUTS_A_SECOND = 200  # by the second client
PUTS = 1000  # by the second client, between two compactions
QUIET_SECONDS = 10  # space reclamation counts as finished when the store size is constant for this long
START_SECONDS = 600


def set_load(args, node, puts, batch, rate):
    command = [args.set_load, node.client_url, str(args.keys), str(puts), str(batch), str(rate)]
    return subprocess.Popen(command, stdout=subprocess.PIPE, text=True)


def figures_of(load, node):
    """Returns the elapsed seconds, and the median, p99 and maximum latency in ms."""
    output, _ = load.communicate()
    if load.returncode:
        raise SystemExit(f"it was not served{node.log_tail()}")
    return list(map(float, output.split()))


def stored_mb(node):
    return sum(servers.bytes_in(path) for path in node.files("member/store*")) / 1e6


def compact(node):
    with node.channel(servers.PATIENCE_SECONDS) as channel:
        revision = kv.put(channel, b"compacted", b"")
        channel.call(kv.COMPACT, h2c.field(1, revision))


def write_all(args, node, compacts):
    """Writes every key once. Returns the median of the second client's p99 latencies, in ms."""
    load, p99s = set_load(args, node, args.keys, BATCH, args.rate), []
    while load.poll() is None:
        if compacts:
            compact(node)
        p99s.append(figures_of(set_load(args, node, PUTS, 1, PUTS_A_SECOND), node)[2])
    p99 = sorted(p99s)[len(p99s) // 2]
    print(f"{figures_of(load, node)[0]:8.1f} s, p99 of a put {p99:.1f} ms, at the worst {max(p99s):.1f}; {stored_mb(node):.0f} MB stored", flush=True)
    return p99


def wait_until_quiet(node):
    since, before = time.monotonic(), stored_mb(node)
    while time.monotonic() - since < QUIET_SECONDS:
        time.sleep(0.2)
        if stored_mb(node) != before:
            since, before = time.monotonic(), stored_mb(node)
    return before


def restart(node):
    node.kill9()
    begin = time.monotonic()
    node.start(wait=False)
    node.wait_ready(START_SECONDS)
    print(f"start after kill -9: {time.monotonic() - begin:.1f} s, memory {node.rss_bytes() / 1e6:.0f} MB", flush=True)


def measure(args, node):
    idle_p99 = write_all(args, node, False)
    once = wait_until_quiet(node)
    p99 = max([write_all(args, node, True) for _ in range(args.rounds)])
    compact(node)
    begin = time.monotonic()
    stored = wait_until_quiet(node)
    print(f"quiet after {time.monotonic() - begin - QUIET_SECONDS:.0f} s; memory {node.rss_bytes() / 1e6:.0f} MB", flush=True)
    print(f"{stored:.0f} MB stored: {stored * 1e6 / args.keys / LIVE_BYTES:.2f} times the keys and values, {stored / once:.2f} times what they took at first")
    node.stop()
    turns = re.findall(r".*turns: longest us=.*", node.log_path.read_text(errors="replace"))
    turn_us = int(re.search(r"us=(\d+)", turns[0])[1])
    print("\n".join(turns))
    node.start()
    restart(node)
    return stored * 1e6 / args.keys / LIVE_BYTES, p99 / idle_p99, turn_us


def build_turn_cpu(directory):
    library = pathlib.Path(directory, "turn_cpu.so")
    source = pathlib.Path(__file__).resolve().parent / "turn_cpu.c"
    subprocess.run(["cc", "-D_GNU_SOURCE", "-Wall", "-Wextra", "-O2", "-shared", "-fPIC", "-o", library, source, "-ldl"], check=True)
    return str(library)


def main():
    options = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    options.add_argument("set_load")
    options.add_argument("raftd")
    options.add_argument("--keys", type=int, default=1000000)
    options.add_argument("--rounds", type=int, default=3)
    options.add_argument("--rate", type=int, default=20000)
    options.add_argument("--directory")
    args = options.parse_args()
    with tempfile.TemporaryDirectory(prefix="raftfs-space.", dir=args.directory) as directory:
        node = servers.Node(args.raftd, directory)
        node.environment["LD_PRELOAD"] = build_turn_cpu(directory)
        with node:
            space, p99, turn_us = measure(args, node)
    print(f"on disk {space:.2f} times the keys and values; p99 of a put {p99:.2f} times that before; longest turn {turn_us / 1000:.1f} ms")
    if space > SPACE_MAX or p99 > P99_MAX or turn_us > TURN_US_MAX:
        raise SystemExit(f"no more than {SPACE_MAX}, {P99_MAX} and {TURN_US_MAX / 1000} ms are allowed")


if __name__ == "__main__":
    main()
