# SPDX-License-Identifier: Apache-2.0
"""Small requests that cause much work in a large directory, as (method, message). `directory` ends with a slash."""

import h2c
import kv
from h2c import field

COMMIT, MOVE = "/raftfs.Tree/Commit", "/raftfs.Tree/Move"
GRANT, REVOKE = "/etcdserverpb.Lease/LeaseGrant", "/etcdserverpb.Lease/LeaseRevoke"
TXN_OPS = 128
ANY_REVISION = 1 << 62

Request = tuple[str, bytes]


def span(directory: bytes) -> bytes:
    return bytes(field(1, directory) + field(2, kv.prefix_end(directory)))


def grant(channel: h2c.Channel, seconds: int = 3600) -> int:
    return int(h2c.parse(channel.call(GRANT, field(1, seconds)))[2][0])


def fill(channel: h2c.Channel, directory: bytes, count: int, lease: int = 0) -> None:
    for first in range(0, count, TXN_OPS):
        puts = (field(1, directory + b"%07d" % i) + field(3, lease) for i in range(first, min(first + TXN_OPS, count)))
        channel.call(kv.TXN, b"".join(field(2, field(2, put)) for put in puts))


def compact(channel: h2c.Channel, revision: int, physical: bool = True) -> None:
    """A member whose index is nearly full compacts by itself, and may be faster."""
    try:
        channel.call(kv.COMPACT, field(1, revision) + field(2, int(physical)))
    except h2c.CallFailed as error:
        if "has been compacted" not in str(error):
            raise


def fill_index(channel: h2c.Channel, prefix: bytes = b"/full/") -> None:
    """Adds ever shorter keys until the index has no space even for a short one."""
    for length in 500_000, 20_000, 1000, 0:
        try:
            for i in range(1000):
                kv.put(channel, prefix + b"%d" % i + b"n" * length, b"")
        except h2c.CallFailed as error:
            assert "the index of keys and leases" in str(error)
        else:
            raise AssertionError("the index has no limit")


def chunk_key(directory: bytes, lease: int, number: int = 0) -> bytes:
    return b"\0stage:%s\0%016x%08x" % (directory, lease, number)


def failing_commit(channel: h2c.Channel, directory: bytes, scans: int) -> Request:
    """Stages a chunk that scans the directory `scans` times, and then requires a key that does not exist."""
    lease = grant(channel)
    conditions = [span(directory) + field(4, ANY_REVISION)] * scans + [field(1, directory + b"missing") + field(5, 1)]
    chunk = field(1, b"".join(field(1, condition) for condition in conditions) + field(4, 1))
    channel.call(kv.PUT, kv.put_message(chunk_key(directory, lease), chunk) + field(3, lease))
    return COMMIT, field(1, directory) + field(2, field(1, lease) + field(3, 1))


def exchange(directory: bytes, other: bytes) -> Request:
    return MOVE, field(1, directory[:-1]) + field(2, other[:-1]) + field(3, 1)


def range_delete(directory: bytes) -> Request:
    return kv.DELETE, span(directory)


def range_compare(directory: bytes) -> Request:
    """A transaction that checks the version of every key, and then writes one."""
    greater_than_zero = field(1, 1) + field(3, directory) + field(64, kv.prefix_end(directory))
    return kv.TXN, field(1, greater_than_zero) + field(2, field(2, kv.put_message(directory + b"compared", b"")))


def value_compare(key: bytes) -> Request:
    """A transaction that compares one value many times, and then writes another key."""
    differs = field(1, 3) + field(2, 3) + field(3, key) + field(7, b"other")
    return kv.TXN, field(1, differs) * TXN_OPS + field(2, field(2, kv.put_message(key + b".compared", b"")))


def scan(directory: bytes) -> Request:
    """A serializable range that reads every key and returns none."""
    return kv.RANGE, span(directory) + field(7, 1) + field(12, ANY_REVISION)


def revocation(lease: int) -> Request:
    return REVOKE, field(1, lease)
