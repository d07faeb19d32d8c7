#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Measures raftd's CPU time for each type of request, in a store with few and with many keys of every reserved family.

    tests/bench/growth.py build

The leased keys of a family share one lease, which the requests use too. The run fails if a request takes 5 times as long in the large store,
unless it reports on all keys of a family.
"""

import argparse
import functools
import itertools
import os
import pathlib
import statistics
import sys
import tempfile
import time
from collections.abc import Callable

import bench  # noqa: F401 (adds tests/peers to sys.path)
import h2c
import heavy
import kv
import servers
from fairness import AUTH, token_of
from h2c import field

LEASE, LOCK, ELECTION = "/etcdserverpb.Lease/", "/v3lockpb.Lock/", "/v3electionpb.Election/"
READ, READ_WRITE = 0, 2
SHARED, EXCLUSIVE, NAMES, CHUNKS, REPORTS, FILES, EMPTY = range(1, 8)  # leases
FACTOR_MAX = 5
BATCH, REPEATS, SECONDS = 1000, 100, 1
WHOLE_FAMILY = "cluster report"


def put(key: bytes, value: bytes = b"", lease: int = 0) -> bytes:
    return bytes(kv.put_message(key, value) + field(3, lease))


def put_op(key: bytes, value: bytes = b"", lease: int = 0) -> bytes:
    return bytes(field(2, field(2, put(key, value, lease))))


def lock(lease: int, i: int) -> bytes:
    return put_op(b"\0lock:/app/%d\0f%016x%016x%016x" % (i, lease, 1, 1), b"s0-9" if lease == SHARED else b"x0-9", lease)


def lease_name(i: int) -> bytes:
    return bytes(field(1, field(2, 1) + field(3, b"\0lease:%d" % i)) + put_op(b"\0lease:%d" % i, lease=NAMES))


# Each key, with its author. root has no limits.
FAMILIES: list[tuple[str, Callable[[int], bytes]]] = [
    ("reader", functools.partial(lock, SHARED)),
    ("owner", functools.partial(lock, EXCLUSIVE)),
    ("owner", lease_name),
    ("owner", lambda i: put_op(heavy.chunk_key(b"/app/", CHUNKS, i), lease=CHUNKS)),
    ("reader", lambda i: put_op(b"rollout:/app//host%d" % i, lease=REPORTS)),
    ("owner", lambda i: put_op(b"\0attr:/app/\0%d" % i, lease=FILES)),
    ("root", lambda i: put_op(b"\0pending:/app/%d/\0%d" % (i, 3600))),
    ("root", lambda i: put_op(b"\0cert:%s/%016x" % (b"machine" if i % 2 else b"denied", i))),
]


def permit(root: h2c.Channel, role: str, right: int, prefix: bytes) -> None:
    root.call(AUTH + "RoleGrantPermission", field(1, role) + field(2, field(1, right) + field(2, prefix) + field(3, kv.prefix_end(prefix))))


def populate(node: servers.Node, keys: int) -> dict[str, h2c.Channel]:
    """Returns a channel for each user. The reader may write meanwhile, so that one transaction can take many locks."""
    users = {name: node.channel(10 * servers.PATIENCE_SECONDS) for name in ("root", "owner", "reader")}
    root = users["root"]
    for name in users:
        root.call(AUTH + "UserAdd", field(1, name) + field(2, name))
        root.call(AUTH + "RoleAdd", field(1, name))
        root.call(AUTH + "UserGrantRole", field(1, name) + field(2, name))
        for prefix in b"/app/", b"rollout:/app/":
            permit(root, name, READ_WRITE, prefix)
    root.call(AUTH + "AuthEnable")
    for name, channel in users.items():
        channel.metadata = {"token": token_of(node, name)}
    for lease in range(SHARED, EMPTY + 1):
        users["reader" if lease in (SHARED, REPORTS) else "owner"].call(heavy.GRANT, field(1, 3600) + field(2, lease))
    for (name, key), first in itertools.product(FAMILIES, range(0, keys, BATCH)):
        users[name].call(kv.TXN, b"".join(key(i) for i in range(first, min(first + BATCH, keys))))
    permit(root, "reader", READ, b"/app/")
    kv.put(users["owner"], b"/app/small/file", b"value")
    node.wait_idle()
    return users


def requests(users: dict[str, h2c.Channel]) -> dict[str, Callable[[int], object]]:
    """The argument counts from 0. The writes replace keys, so they stay within the limits of their users."""
    root, owner, reader = users["root"], users["owner"], users["reader"]

    def denied(channel: h2c.Channel, path: str, message: bytes) -> None:
        try:
            channel.call(path, message)
        except h2c.CallFailed as error:
            if "permission denied" in str(error):
                return
        sys.exit(f"{path} was not denied")

    def commit(_: int) -> None:
        lease = heavy.grant(root)
        root.call(kv.PUT, put(heavy.chunk_key(b"/app/small/", lease), lease=lease))
        owner.call(heavy.COMMIT, field(1, b"/app/small/") + field(2, field(1, lease) + field(3, 1)))

    def watch(_: int) -> None:
        reader.open(kv.WATCH, field(1, heavy.span(b"/app/quiet/")))
        reader.message()

    def take_lock(_: int) -> None:
        owner.call(LOCK + "Unlock", field(1, h2c.parse(owner.call(LOCK + "Lock", field(1, "/app/mutex") + field(2, EMPTY)))[2][0]))

    return {
        "get": lambda _: kv.get(reader, b"/app/small/file"),
        "page of a directory": lambda _: reader.call(kv.RANGE, heavy.span(b"\0lock:/app/") + field(3, 10)),
        "digests": lambda _: reader.call("/raftfs.Tree/Digests", heavy.span(b"/app/small/")),
        "put": lambda _: kv.put(owner, b"/app/key", b"value"),
        "delete": lambda _: owner.call(*heavy.range_delete(b"/app/none/")),
        "move": lambda _: owner.call(*heavy.exchange(b"/app/small/", b"/app/other/")),
        "staged commit": commit,
        "shared lock": lambda i: reader.call(kv.TXN, lock(SHARED, i)),
        "exclusive lock": lambda i: owner.call(kv.TXN, lock(EXCLUSIVE, i)),
        "lease name": lambda i: owner.call(kv.TXN, lease_name(i)),
        "chunk": lambda i: owner.call(kv.PUT, put(heavy.chunk_key(b"/app/", CHUNKS, i), lease=CHUNKS)),
        "rollout report": lambda i: reader.call(kv.PUT, put(b"rollout:/app//host%d" % i, lease=REPORTS)),
        "attributes": lambda i: owner.call(kv.PUT, put(b"\0attr:/app/\0%d" % i, lease=FILES)),
        "pending key": lambda _: owner.call(kv.PUT, put(b"\0pending:/app/own/\0%d" % 3600)),
        "machine record": lambda _: root.call(kv.PUT, put(b"\0cert:machine/own")),
        "keep-alive of shared locks": lambda _: reader.call(LEASE + "LeaseKeepAlive", field(1, SHARED)),
        "keep-alive of exclusive locks": lambda _: owner.call(LEASE + "LeaseKeepAlive", field(1, EXCLUSIVE)),
        "time to live": lambda _: reader.call(LEASE + "LeaseTimeToLive", field(1, SHARED)),
        "grant and revoke": lambda _: owner.call(*heavy.revocation(heavy.grant(owner))),
        "denied revocation": lambda _: denied(owner, *heavy.revocation(SHARED)),
        "list of leases": lambda _: reader.call(LEASE + "LeaseLeases"),
        "Lock and Unlock": take_lock,
        "campaign": lambda _: owner.call(ELECTION + "Campaign", field(1, "/app/election") + field(2, EMPTY)),
        "leader": lambda _: reader.call(ELECTION + "Leader", field(1, "/app/election")),
        "status": lambda _: reader.call(kv.STATUS),
        "member list": lambda _: reader.call("/etcdserverpb.Cluster/MemberList"),
        "login": lambda _: reader.call(AUTH + "Authenticate", field(1, "reader") + field(2, "reader")),
        "watch": watch,
        "change of a role": lambda _: permit(root, "reader", READ, b"/app/"),
        "cluster report": lambda _: reader.call("/raftfs.Cluster/Report"),
        "idle, for each second": lambda _: time.sleep(1),
    }


def cpu_ns(node: servers.Node) -> int:
    return sum(int(path.read_text().split()[0]) for path in pathlib.Path(f"/proc/{node.pid}/task").glob("*/schedstat"))


def measure(keys: int) -> dict[str, float]:
    """Returns the median microseconds of each request. The first of each type is not counted, because it may build a table."""
    times_us = {}
    flags = ["--bcrypt-cost=4", f"--max-txn-ops={BATCH}", "--auth-token-ttl=3600"]
    with tempfile.TemporaryDirectory() as data, servers.Node(servers.find_raftd(), pathlib.Path(data), flags=flags) as node:
        servers.wait_version_raised([node])
        for name, request in requests(populate(node, keys)).items():
            request(0)
            until, samples_ns = time.monotonic() + SECONDS, [cpu_ns(node)]
            while len(samples_ns) <= REPEATS and time.monotonic() < until:
                request(len(samples_ns))
                samples_ns.append(cpu_ns(node))
            times_us[name] = statistics.median(b - a for a, b in itertools.pairwise(samples_ns)) / 1000
    return times_us


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("build", metavar="BUILD-DIRECTORY")
    parser.add_argument("--keys", type=int, default=100_000, help="keys of each family in the large store (default: 100000)")
    options = parser.parse_args()
    os.environ["top_builddir"] = options.build  # noqa: SIM112
    few, many = measure(1000), measure(options.keys)
    print(f"| request | µs with 1000 keys | µs with {options.keys} keys |\n|---|---:|---:|")
    for name in few:
        print(f"| {name} | {few[name]:.0f} | {many[name]:.0f} |")
    if grown := [name for name in few if many[name] >= FACTOR_MAX * few[name] and name != WHOLE_FAMILY]:
        sys.exit(f"these requests take {FACTOR_MAX} times as long in the large store: {', '.join(grown)}")


if __name__ == "__main__":
    main()
