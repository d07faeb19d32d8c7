# SPDX-License-Identifier: Apache-2.0
"""Many mounts that change one file at the same time all succeed, with a few requests each."""

import concurrent.futures
import contextlib
import os
import threading

import kv
import mounts
import pytest
import tiers
from call_counts import CountingProxy
from conftest import read, sh, wait_until, write

MOUNTS = tiers.size(40, 100)
CALLS = 2
# Without pauses, a call takes about MOUNTS / 2 requests. A pause has an upper limit, so a slow machine needs more than the usual 5.
REQUESTS_MAX = MOUNTS / 4


@pytest.fixture(scope="module")
def crowd(raftfs, raftd_cluster):
    """The mounts have the default timeout, which a conflict restarts."""
    url = raftd_cluster.leader().client_url
    with contextlib.ExitStack() as stack:
        yield [stack.enter_context(mounts.Mount(raftfs, url, ["prefix=/crowd/"])) for _ in range(MOUNTS)]


def requests_for_each_call(crowd, name, call):
    """Lets all mounts run call(path, number) together, with the numbers from 0 on."""
    start = threading.Barrier(MOUNTS)

    def run(index):
        mount = crowd[index]
        read(mount.at(name))
        before = mount.counters()["store_requests"]
        start.wait()
        for number in range(index * CALLS, (index + 1) * CALLS):
            call(mount.at(name), number)
        return mount.counters()["store_requests"] - before

    with concurrent.futures.ThreadPoolExecutor(MOUNTS) as pool:
        return sum(pool.map(run, range(MOUNTS))) / (MOUNTS * CALLS)


@pytest.mark.parametrize("old_bytes", [1, pytest.param(10_000, marks=pytest.mark.full)])  # a long file is changed by deltas
def test_appends(crowd, old_bytes):
    def append(path, number):
        with open(path, "ab") as file:
            file.write(b"%d\n" % number)

    name = f"log{old_bytes}"
    write(crowd[0].at(name), b"\n" * old_bytes)
    assert requests_for_each_call(crowd, name, append) < REQUESTS_MAX
    assert sorted(map(int, read(crowd[0].linearizable(name)).split())) == list(range(MOUNTS * CALLS))


def test_attribute_changes(crowd):
    write(crowd[0].at("tagged"), b"x")
    assert requests_for_each_call(crowd, "tagged", lambda path, number: os.setxattr(path, f"user.{number}", b"x")) < 1.5 * REQUESTS_MAX
    assert {f"user.{n}" for n in range(MOUNTS * CALLS)} <= set(os.listxattr(crowd[0].linearizable("tagged")))


def test_renames_over_one_file(crowd):
    def save(path, number):
        write(f"{path}.{number}", b"%d" % number)
        os.rename(f"{path}.{number}", path)

    write(crowd[0].at("saved"), b"x")
    assert requests_for_each_call(crowd, "saved", save) < REQUESTS_MAX
    assert int(read(crowd[0].linearizable("saved"))) % CALLS == CALLS - 1


@pytest.mark.full
def test_truncations(crowd):
    write(crowd[0].at("resized"), b"x")
    assert requests_for_each_call(crowd, "resized", os.truncate) < REQUESTS_MAX
    assert len(read(crowd[0].linearizable("resized"))) % CALLS == CALLS - 1


@pytest.mark.full
def test_removals_from_a_directory_without_a_marker(crowd, raftd_cluster):
    with raftd_cluster.leader().channel() as channel:
        for number in range(MOUNTS * CALLS):
            kv.put(channel, b"/crowd/jobs.d/%d" % number, b"x")
    write(crowd[0].at("jobs"), b"x")
    assert requests_for_each_call(crowd, "jobs", lambda path, number: os.unlink(f"{path}.d/{number}")) < REQUESTS_MAX
    assert os.listdir(crowd[0].linearizable("jobs.d")) == []


def overtaking_proxy(store, keys, clock, rivals, seconds):
    """Before each request that writes "appended", the proxy puts one of the rivals into the file log, and advances the clock."""

    class OvertakingProxy(CountingProxy):
        def _pass_frame(self, server, frame, kind, stream):
            if b"appended" in frame and rivals:
                keys.put(b"log", rivals.pop())
                clock.advance(seconds)
            super()._pass_frame(server, frame, kind, stream)

    keys.put(b"log", b"")
    return OvertakingProxy(store.leader().client_port, clock)


def test_lost_races_do_not_make_another_writer_stale(store, mount_on, keys, clock):
    with overtaking_proxy(store, keys, clock, [b"rival"] * 6, 0.05) as proxy:
        mount = mount_on(store.leader(), source=proxy.url, clock=clock)
        with clock.slowed(30), open(mount.at("log"), "ab", 0) as first, open(mount.at("log"), "ab", 0) as second:
            first.write(b"appended")
            keys.delete(b"log")
            keys.put(b"log", b"new ")
            second.write(b"line")
        assert read(mount.linearizable("log")) == b"new line"


@pytest.mark.full
def test_lost_races_do_not_count_against_the_default_timeout(raftfs, store, keys, prefix, clock):
    rivals = [b"%d\n" % n for n in range(7)]
    with (
        overtaking_proxy(store, keys, clock, rivals, 0.9) as proxy,
        mounts.Mount(raftfs, proxy.url, [f"prefix={prefix}"], clock=clock) as mount,
        concurrent.futures.ThreadPoolExecutor(1) as pool,
    ):
        appending = pool.submit(sh, "printf appended >>log", cwd=mount.path)
        wait_until("the first conflict", lambda: len(rivals) < 7)
        os.close(os.open(mount.at("log"), os.O_WRONLY))  # waits for the append
        appending.result()
        assert read(mount.linearizable("log")) == b"0\nappended"


@pytest.mark.full
def test_a_removal_outlasts_those_of_its_neighbors(raftfs, store, keys, prefix, clock):
    """Without a marker, a removal relies on another file of the directory. The proxy removes that file first, again and again."""
    neighbors = [b"d/%d" % n for n in range(7)]

    class OvertakingProxy(CountingProxy):
        def _pass_frame(self, server, frame, kind, stream):
            if b"d/mine" in frame and neighbors and neighbors[0] in frame:
                keys.delete(neighbors.pop(0))
                clock.advance(0.9)
            super()._pass_frame(server, frame, kind, stream)

    keys.put_all([*neighbors, b"d/mine"])
    with (
        OvertakingProxy(store.leader().client_port, clock) as proxy,
        mounts.Mount(raftfs, proxy.url, [f"prefix={prefix}"], clock=clock) as mount,
    ):
        os.unlink(mount.at("d", "mine"))
    assert keys.all() == {b"d/": b""}
