# SPDX-License-Identifier: Apache-2.0
"""The mount's watch carries a large value only for a file that is open or cached."""

import os
import random
import signal

import pytest
import tiers
from conftest import read, wait_until, write

LARGE = random.Random(1).randbytes(200_000)


@pytest.fixture
def store(raftd_cluster):
    return raftd_cluster


def received(mount):
    mount.wait_idle(ignore=["delayed-invalidations"])
    return mount.counters()["store_received_bytes"]


def test_values_that_the_mount_does_not_use_are_not_downloaded(two, keys):
    writer, other = two
    keys.put(b"listed", LARGE)
    wait_until("the file is listed", lambda: "listed" in os.listdir(other.path))
    keys.put(b"listed", LARGE + b"more")
    os.mkdir(writer.at("unused"))
    write(writer.at("unused/f"), LARGE)
    with open(writer.at("unused/f"), "ab") as file:
        file.write(LARGE)
    assert received(other) < len(LARGE)
    assert read(other.at("unused/f")) == 2 * LARGE and read(other.at("listed")) == LARGE + b"more"


def test_a_cached_value_is_not_read_again_with_its_name(mount, keys):
    keys.put(b"f", LARGE)
    wait_until("the file is there", lambda: os.path.exists(mount.at("f")))
    with open(mount.at("f"), "rb"):
        keys.put(b"f", LARGE[::-1])  # the name gets a new inode, and needs a lookup
        before = received(mount)
        assert read(mount.at("f")) == LARGE[::-1] and received(mount) - before < len(LARGE)


def test_cached_files_stay_cached(mount, keys):
    names = [f"f{n}" for n in range(40)]  # more than are fetched at a time
    for name in names:
        write(mount.at(name), b"old")
    for name in names:
        keys.put(name.encode(), LARGE[:20_000] + name.encode())
    before = received(mount)
    assert all(read(mount.at(name)) == LARGE[:20_000] + name.encode() for name in names)
    assert received(mount) - before < 20_000


@pytest.mark.parametrize("options", [(), ("inotify",)])
def test_a_reader_follows_appends_of_any_size_as_deltas(store, mount_on, there, options):
    rng = random.Random(tiers.seed())
    write(there.at("log"), LARGE)
    here = mount_on(store.leader(), *options)
    with open(here.at("log"), "rb", buffering=0) as reader, open(there.at("log"), "ab", buffering=0) as writer:
        assert reader.read() == LARGE
        before = received(here)
        pieces = [rng.randbytes(rng.choice([10, 4096, 4097, 9000])) for _ in range(20)]
        for piece in pieces:
            writer.write(piece)
            os.fsync(writer.fileno())
        assert received(here) - before < 2 * len(LARGE)
        assert reader.read() == b"".join(pieces)


def test_a_value_that_is_compacted_before_its_fetch(store, mount_on, keys):
    mount = mount_on(store.leader())
    write(mount.at("f"), b"old")
    with open(mount.at("f"), "rb", buffering=0) as reader:
        mount.process.send_signal(signal.SIGSTOP)
        try:
            keys.put(b"f", LARGE)
            keys.compact(keys.put(b"later", b""))
        finally:
            mount.process.send_signal(signal.SIGCONT)
        mount.wait_idle()
        assert read(mount.at("f")) == LARGE and reader.read() == b"old"
