#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Benchmarks partial writes to a large file, through a mount of a three-member cluster.

    tests/bench/parts.py RAFTFS RAFTD [--appends 10000] [--file-bytes 1000000]

A reader on a second mount follows the file. In the output, "wrote" is the bytes that a member without clients wrote to its log and store,
from /proc/PID/io. "received" is the bytes that the second mount read from its connection.
"""

import argparse
import os
import pathlib
import sys
import tempfile
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "peers"))
import mounts  # noqa: E402
import servers  # noqa: E402

BLOCK = 512
BLOCKS = 2048
LINE = b"x" * 49 + b"\n"
MB = 1000000


def counter(pid, name):
    with open(f"/proc/{pid}/io", encoding="ascii") as file:
        return next(int(line.split()[1]) for line in file if line.startswith(name + ":"))


def in_blocks(path, count):
    """Writes block by block to one open file, like dd."""
    with open(path, "wb", buffering=0) as file:
        for _ in range(count):
            file.write(os.urandom(BLOCK))


def by_lines(path, count):
    """Reopens the file to append each line, like >> in a shell."""
    for _ in range(count):
        with open(path, "ab", buffering=0) as file:
            file.write(LINE)


def await_size(path, size):
    while os.stat(path).st_size != size:
        time.sleep(0.01)


def measure(what, work, idle, there, path, size):
    before = counter(idle.pid, "wchar"), counter(there.process.pid, "rchar")
    begin = time.monotonic()
    work()
    seconds = time.monotonic() - begin
    await_size(there.at(path), size)
    wrote = counter(idle.pid, "wchar") - before[0]
    received = counter(there.process.pid, "rchar") - before[1]
    print(f"{what:<44} {seconds:7.1f} s   a member wrote {wrote / MB:8.1f} MB   received {received / MB:8.1f} MB", flush=True)


def main():
    options = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    options.add_argument("raftfs")
    options.add_argument("raftd")
    options.add_argument("--appends", type=int, default=10000)
    options.add_argument("--file-bytes", type=int, default=MB)
    args = options.parse_args()
    with tempfile.TemporaryDirectory(prefix="raftfs-parts.") as directory, servers.Cluster(args.raftd, 3, directory) as cluster:
        *followers, idle = cluster.followers()
        here, there = (mounts.Mount(args.raftfs, node.client_url) for node in (cluster.leader(), *followers))
        try:
            here.start()
            there.start()
            measure(f"{BLOCKS} blocks of {BLOCK} bytes, one by one", lambda: in_blocks(here.at("dd"), BLOCKS), idle, there, "dd", BLOCKS * BLOCK)
            pathlib.Path(here.at("log")).write_bytes(bytes(args.file_bytes))
            await_size(there.at("log"), args.file_bytes)
            with open(there.at("log"), "rb") as follower:
                follower.read()
                size = args.file_bytes + args.appends * len(LINE)
                measure(f"{args.appends} lines to {args.file_bytes} bytes", lambda: by_lines(here.at("log"), args.appends), idle, there, "log", size)
            print(f"{'the store of a member':<44} {servers.bytes_in(idle.data_dir / 'member/store') / MB:7.1f} MB")
        finally:
            here.close()
            there.close()


main()
