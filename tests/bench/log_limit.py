#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Measures raftctl log --limit 10 on histories of several shapes and sizes, and fails if the programs' outputs differ.

    tests/bench/log_limit.py build/raftd/raftd old=$PEERS/raftctl-e79a464 new=build/ctl/raftctl

The server may also be etcd. The loader is h2load (Debian: nghttp2-client).
"""

import argparse
import os
import pathlib
import subprocess
import sys
import tempfile
import time

import bench  # noqa: F401 (adds tests/peers to sys.path)
import h2c
import kv
import servers
import traffic
from report import machine, median, pairs, table

SHAPES = {
    "busy directory": "/busy",
    "busy file": "/busy/file",
    "busy long ago": "/old",
    "rarely changed directory": "/rare",
    "rarely changed file": "/rare/file",
}
HEADS = ["path", "revisions", "raftctl", "kB", "round trips", "ms"]


class TurnMeter(traffic.Meter):
    """`turns` counts how often a response follows a request."""

    turns, _is_waiting = 0, False

    def _observe(self, data: bytes, is_response: bool) -> None:
        super()._observe(data, is_response)
        self.turns += is_response and self._is_waiting
        self._is_waiting = not is_response


def arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("server", help="raftd or etcd")
    parser.add_argument("programs", nargs="+", metavar="NAME=RAFTCTL")
    parser.add_argument("--revisions", type=int, nargs="+", default=[1000, 100_000], help="of each busy path (default: 1000 100000)")
    parser.add_argument("--rounds", type=int, default=3, help="of each timing (default: 3)")
    parser.add_argument("--dir", default="/dev/shm", help="where the store is (default: /dev/shm)")
    return parser.parse_args()


def put_often(node: servers.Node, key: bytes, count: int) -> None:
    body = node.directory / "request"
    body.write_bytes(h2c.grpc_frame(kv.put_message(key, b"value")))
    load = ["h2load", f"-n{count}", "-m64", f"--data={body}", "--header=content-type: application/grpc", node.client_url + kv.PUT]
    subprocess.run(load, stdout=subprocess.DEVNULL, check=True)


def fill(node: servers.Node, revisions: int) -> None:
    for key in b"/old/file", b"/busy/file":
        for _ in range(2):
            kv.put(node, b"/rare/file", b"value")
            put_often(node, key, revisions // 2)
    assert kv.revision(node) > 2 * revisions


def measure(node: servers.Node, program: str, path: str, rounds: int) -> tuple[bytes, list[float]]:
    """Returns the output and the figures. The time is taken without the relay."""

    def run(url: str) -> tuple[float, bytes]:
        start = time.monotonic()
        output = subprocess.check_output([program, "log", path, "--limit=10", f"--endpoints={url}", "--command-timeout=5m"])
        return 1000 * (time.monotonic() - start), output

    with TurnMeter(node.client_port) as meter:
        _, output = run(meter.url)
    return output, [meter.bytes / 1000, meter.turns, median(run(node.client_url)[0] for _ in range(rounds))]


def main() -> None:
    options = arguments()
    rows = []
    for revisions in options.revisions:
        with tempfile.TemporaryDirectory(dir=options.dir) as top, servers.Node(os.path.abspath(options.server), pathlib.Path(top)) as node:
            fill(node, revisions)
            for shape, path in SHAPES.items():
                results = {name: measure(node, program, path, options.rounds) for name, program in pairs(options.programs)}
                if len({output for output, _ in results.values()}) > 1:
                    sys.exit(f"the outputs for {path} differ")
                rows += [[shape, f"{revisions:,}", name, *figures] for name, (_, figures) in results.items()]
    print(f"{machine()}\n\n{table(HEADS, rows)}", end="")


if __name__ == "__main__":
    main()
