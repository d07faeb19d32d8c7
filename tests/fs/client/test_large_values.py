# SPDX-License-Identifier: Apache-2.0
"""The mount's watch carries a large value only for a file that is open or cached."""

import os
import random
import tempfile

import pytest
import raftctl
import tiers
from conftest import read, wait_until, write
from gateway import Gateway
from timers import paused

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


@pytest.mark.parametrize("is_last", [False, True])
def test_a_value_that_is_compacted_before_its_fetch(store, mount_on, keys, is_last):
    mount = mount_on(store.leader())
    write(mount.at("f"), b"old")
    with open(mount.at("f"), "rb", buffering=0) as reader:
        with paused(mount):
            revision = keys.put(b"f", LARGE)
            keys.compact(revision if is_last else keys.put(b"later", b""))
        mount.wait_idle()
        assert read(mount.at("f")) == LARGE and reader.read() == b"old"


def test_the_fetches_of_several_changes_share_a_round_trip(store, mount_on, keys):
    names = [f"f{n}" for n in range(8)]
    with Gateway(store.leader().client_port) as gateway:
        mount = mount_on(None, source=gateway.url)
        for name in names:
            write(mount.at(name), b"old")
        with gateway.holding("Watch/Watch"):
            gateway.refuse("Watch/Watch", grpc_code=14)  # ends the first fetch, which is sent alone
            with paused(mount):
                for name in names:
                    keys.put(name.encode(), LARGE[:5000])
            wait_until("two more fetches wait", lambda: sum(path.endswith("/Watch") for path in gateway.calls) >= 4)
        gateway.cut()  # it releases the calls in any order
        wait_until("the new values", lambda: all(read(mount.at(name)) == LARGE[:5000] for name in names))


@pytest.mark.parametrize("fault", ["compaction", "rejection"])
def test_a_reader_follows_an_append_whose_fetch_fails(store, mount_on, keys, fault):
    keys.put(b"log", b"old")
    with Gateway(store.leader().client_port) as gateway:
        mount = mount_on(None, source=gateway.url)
        with open(mount.at("log"), "rb", buffering=0) as reader:
            assert reader.read() == b"old"
            if fault == "rejection":
                gateway.refuse("Watch/Watch", grpc_code=14)
            with paused(mount):
                keys.put(b"log", b"old" + LARGE)
                if fault == "compaction":
                    keys.compact(keys.put(b"later", b""))
            mount.wait_idle()
            assert reader.read() == LARGE


def test_a_reader_follows_the_appends_of_its_own_mount_and_another(two):
    here, there = two
    write(here.at("log"), b"")
    there.wait_idle()
    with open(here.at("log"), "rb", buffering=0) as reader:
        for n in range(20):
            with open((here.at, there.at, here.linearizable)[n % 3]("log"), "ab") as writer:
                writer.write(LARGE[n * 10_000 :][:10_000])
        here.wait_idle()
        assert reader.read() == LARGE


MANY = [b"f%d" % n for n in range(100)]


def change_many(store, keys, value):
    """Gives each of MANY the value and its own name, in one revision."""
    with tempfile.TemporaryDirectory() as directory:
        for name in MANY:
            write(os.path.join(directory, name.decode()), value + name)
        raftctl.run(store.leader(), "publish", directory, f"{keys.prefix.decode()}app", "--chmod=D700")


def all_have(mount, value):
    return all(read(mount.at("app", name.decode())) == value + name for name in MANY)


@pytest.mark.parametrize(("size", "is_compacted"), [(5000, False), (5000, True), (70_000, False)])
def test_many_changed_files_take_few_requests_and_stay_cached(store, mount_on, keys, size, is_compacted):
    change_many(store, keys, b"old")
    with Gateway(store.leader().client_port) as gateway:
        mount = mount_on(None, source=gateway.url)
        mount.wait_idle()
        assert all_have(mount, b"old")
        gateway.calls.clear()
        with paused(mount):
            change_many(store, keys, LARGE[:size])
            if is_compacted:
                keys.compact(keys.put(b"later", b""))
        before = received(mount)
        assert sum(path.endswith(("/Watch", "/Txn")) for path in gateway.calls) <= 12
        assert all_have(mount, LARGE[:size]) and received(mount) - before < 10 * size


def test_a_mount_that_cannot_fetch_keeps_the_old_files_and_says_that_it_is_behind(store, mount_on, keys, clock):
    change_many(store, keys, b"old")
    with Gateway(store.leader().client_port) as gateway:
        mount = mount_on(None, source=gateway.url, clock=clock)
        mount.wait_idle()
        assert all_have(mount, b"old") and read(mount.at(".status", "health")) == b"ok\n"
        with gateway.refusing("KV/Txn", 8, "etcdserver: too many requests"):
            change_many(store, keys, LARGE[:5000])
            clock.advance_wall(60)
            wait_until("the mount is behind", lambda: read(mount.at(".status", "health")) == b"behind\n")
            assert all_have(mount, b"old")
        mount.wait_idle()
        assert all_have(mount, LARGE[:5000]) and read(mount.at(".status", "health")) == b"ok\n"


def test_fetched_values_outlast_the_connection(store, mount_on, keys):
    change_many(store, keys, b"old")
    with Gateway(store.leader().client_port) as gateway:
        mount = mount_on(None, source=gateway.url)
        mount.wait_idle()
        assert all_have(mount, b"old")
        before = received(mount)
        gateway.lose_answer("KV/Txn", after=18)  # the last but one of the batches
        change_many(store, keys, LARGE)
        assert received(mount) - before < 1.5 * len(MANY) * len(LARGE)
        assert gateway.connections > 1 and all_have(mount, LARGE)
