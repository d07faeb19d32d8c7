#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Repeats everyday steps, and reports the anonymous memory of raftfs after a tenth of the repetitions and after all of them.

    tests/isolate tests/bench/mount_memory.py build

Each step gets a new member and a new mount with an offline cache. The history is compacted after every 100 repetitions, and the mount's
clock advances as if there were at most ten in a second. The run fails if the memory grows by more than 100 bytes for each repetition.
"""

import argparse
import contextlib
import fcntl
import os
import pathlib
import re
import sys
import tempfile

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "peers"))
import clocks
import h2c
import kv
import mounts
import servers
from calls import VALUE, write
from report import machine, table

FILES = 10
GROWTH_BYTES_MAX = 100
SOON = ["delayed-invalidations", "offline-cache"]


def save(mount, _store, n):
    write(mount.at(f"work/{n}"))
    os.rename(mount.at(f"work/{n}"), mount.at("work/saved"))


def make_and_remove(mount, _store, n):
    os.mkdir(mount.at(f"work/{n}"))
    os.rmdir(mount.at(f"work/{n}"))


def lock(mount, _store, _n):
    with open(mount.at("app/0"), "rb") as file:
        fcntl.flock(file, fcntl.LOCK_EX)


def read_revision(mount, store, _n):
    kv.put(store, b"/app/0", VALUE)
    for path in pathlib.Path(mount.at(".revisions/current/app")).resolve().iterdir():
        path.read_bytes()


def resume_watch(mount, store, _n):
    revision = kv.put(store, b"/app/0", VALUE)
    with open(mount.at(f".watch/%since/{revision - 1}/app/%events"), "rb", buffering=0) as events:
        assert events.read(100)


def use_lease(mount, store, n):
    os.mkdir(mount.at(f".leases/{n}"))
    write(mount.at(f".leases/{n}/keys/work/{n}"))
    lease = int(pathlib.Path(mount.at(f".leases/{n}/id")).read_text(), 16)
    store.call("/etcdserverpb.Lease/LeaseRevoke", h2c.field(1, lease))


def read_and_lose(pattern):
    def step(mount, store, n):
        name = pattern.format(n)
        kv.put(store, f"/{name}".encode(), VALUE)
        for path in (mount.linearizable(name), mount.at(name)):
            pathlib.Path(path).read_bytes()
        kv.delete(store, f"/{name}".encode())

    return step


STEPS = {
    "overwrite": lambda mount, _store, _n: write(mount.at("app/0")),
    "save by rename": save,
    "mkdir and rmdir": make_and_remove,
    "flock": lock,
    f"read {FILES} files of `.revisions/current`": read_revision,
    "read `.watch/%since/N`": resume_watch,
    "a lease with a file ends": use_lease,
    "another client removes a file": read_and_lose("work/{}"),
    "another client removes a directory": read_and_lose("work/{}/f"),
}


def anonymous_kib(mount):
    return int(re.search(r"RssAnon:\s+(\d+)", pathlib.Path(f"/proc/{mount.process.pid}/status").read_text())[1])


def measure(options, step):
    with contextlib.ExitStack() as stack:
        directory = pathlib.Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="raftfs-bench-", dir="/dev/shm")))
        clock = stack.enter_context(contextlib.closing(clocks.Clock()))
        node = stack.enter_context(servers.Node(os.path.abspath(f"{options.build}/raftd/raftd"), directory))
        store = stack.enter_context(node.channel(servers.PATIENCE_SECONDS))
        words = [f"keep={directory}/kept", "timeout=3600", *options.option]
        mount = stack.enter_context(mounts.Mount(f"{options.build}/fsd/raftfs", node.client_url, words, life_seconds=3600, clock=clock))
        os.mkdir(mount.at("work"))
        os.mkdir(mount.at("app"))
        for n in range(FILES):
            write(mount.at(f"app/{n}"))
        found = []
        for n in range(1, options.count + 1):
            step(mount, store, n)
            if n % 50 == 0:
                mount.wait_idle(ignore=SOON)  # a jump of the clock during an unlock would look like a silent member
                clock.advance(5)
                mount.wait_idle(ignore=SOON)
            if n % 100 == 0:
                store.call(kv.COMPACT, h2c.field(1, kv.revision(store) - 10))
            if n in (options.count // 10, options.count):
                found.append(anonymous_kib(mount))
        return found


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--count", type=int, default=10_000, help="repetitions of each step (default: %(default)s)")
    parser.add_argument("--only", default="", metavar="REGEX", help="selects the steps")
    parser.add_argument("-o", "--option", action="append", default=[], help="another mount option, such as inotify")
    parser.add_argument("build", metavar="BUILD-DIR")
    options = parser.parse_args()
    first = options.count // 10
    rows = [[name, *measure(options, step)] for name, step in STEPS.items() if re.search(options.only, name)]
    print(f"{machine()}.\n")
    print(table(["anonymous memory, KiB", f"after {first:,}", f"after {options.count:,}"], rows))
    if growing := [name for name, early, late in rows if (late - early) * 1024 > GROWTH_BYTES_MAX * (options.count - first)]:
        raise SystemExit(f"the memory keeps growing: {', '.join(growing)}")


if __name__ == "__main__":
    main()
