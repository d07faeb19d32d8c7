# SPDX-License-Identifier: Apache-2.0
"""Fills a store with known records, and corrupts them on disk."""

import h2c
import kv
import pytest

FLAGS = ["--memtable-bytes", "65536", "--snapshot-count", "50", "--snapshot-catchup-entries", "20"]
REPEATS = 20  # of its text in a value


def flip(path, offset, mask=0x40):
    with open(path, "r+b") as file:
        file.seek(offset)
        byte = file.read(1)[0]
        file.seek(offset)
        file.write(bytes([byte ^ mask]))


def store_of(node):
    """The directory with the newest segments."""
    return max(node.files("member/store*/*.tdb"), key=lambda path: path.stat().st_mtime).parent


def write(cluster, first, count):
    write_to(cluster.leader(), first, count)


def write_to(node, first, count):
    with node.channel() as channel:
        for i in range(first, first + count):
            kv.put(channel, b"key/%06d" % i, b"value of %06d " % i * REPEATS)


def holds(node, count):
    """Checks the member's own copy, with a serializable read."""
    try:
        with node.channel() as channel:
            counted = channel.call(kv.RANGE, kv.get_message(b"key/", serializable=True) + h2c.field(2, b"key0") + h2c.field(9, 1))
            return h2c.parse(counted).get(4) == [count] and len(kv.scan(channel, b"key/", serializable=True)) == count
    except h2c.CallFailed:
        return False


def log_text(node):
    return node.log_path.read_text(errors="replace")


def segment_with(node, text):
    """The first segment need not have the first key: a periodic checkpoint can precede it."""
    return min(path for path in store_of(node).glob("*.tdb") if text in path.read_bytes())


def damage_record(node):
    path = segment_with(node, b"value of 000003 ")
    flip(path, path.read_bytes().index(b"value of 000003 ") + 3)
    return path


def read_damaged(node):
    with node.channel() as channel, pytest.raises(h2c.CallFailed):
        kv.get(channel, b"key/000003", serializable=True)
