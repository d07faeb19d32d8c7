# SPDX-License-Identifier: Apache-2.0
"""Whoever gets a lock sees what the last holder wrote, however it locks and however far its watch lags."""

import concurrent.futures
import contextlib
import ctypes
import fcntl
import os

import gateway
import kv
import pytest
from conftest import WAIT_SECONDS, read, wait_until, write

AT_FDCWD, RENAME_NOREPLACE = -100, 1
UNAVAILABLE = 14  # a gRPC code


def rename_noreplace(path):
    libc = ctypes.CDLL(None, use_errno=True)
    assert libc.renameat2(AT_FDCWD, f"{path}.file".encode(), AT_FDCWD, path.encode(), RENAME_NOREPLACE) == 0, ctypes.get_errno()


def lock_with(function):
    def lock(path):
        with open(f"{path}.file", "r+b") as file:
            function(file, fcntl.LOCK_EX)

    return lock


WINS = {
    "mkdir": os.mkdir,
    "O_EXCL": lambda path: os.close(os.open(path, os.O_CREAT | os.O_EXCL | os.O_WRONLY)),
    "mknod": os.mknod,
    "symlink": lambda path: os.symlink("owner", path),
    "rename": rename_noreplace,
    "lease": lambda path: os.mkdir(os.path.join(os.path.dirname(path), ".leases", "lock")),
}
LOCKS = WINS | {"flock": lock_with(fcntl.flock), "fcntl": lock_with(fcntl.lockf)}


@pytest.fixture
def proxy(alone):
    with gateway.Gateway(alone.client_port) as made:
        yield made


@pytest.fixture
def holder(alone, mount_on):
    made = mount_on(alone)
    for name in "written", "replaced", "removed", "lock.file":
        write(made.at(name), b"1")
    return made


@pytest.fixture
def winner(alone, proxy, holder, mount_on):
    """A mount that has cached the holder's files, and whose requests pass the proxy."""
    made = mount_on(alone, source=proxy.url)
    assert [read(made.at(name)) for name in ("written", "replaced", "removed")] == [b"1"] * 3 and len(os.listdir(made.path)) == 4
    return made


@contextlib.contextmanager
def without_watch(proxy, mount):
    with proxy.refusing("Watch/Watch", UNAVAILABLE, "no watch"):
        proxy.cut()
        wait_until("the mount has reconnected", lambda: os.path.exists(mount.linearizable("written")))
        yield


def change_files(mount):
    write(mount.at("written"), b"longer")
    write(mount.at("new"), b"another")
    os.rename(mount.at("new"), mount.at("replaced"))
    os.unlink(mount.at("removed"))


def look(mount):
    sizes = [os.stat(mount.at(name)).st_size for name in ("written", "replaced")]
    return sizes, read(mount.at("written")), read(mount.at("replaced")), os.path.exists(mount.at("removed"))


CHANGED = [6, 7], b"longer", b"another", False


@pytest.mark.parametrize("kind", LOCKS)
def test_the_winner_waits_for_its_watch(alone, proxy, holder, winner, kind):
    def lock_and_look():
        LOCKS[kind](winner.at("lock"))
        return look(winner)

    with concurrent.futures.ThreadPoolExecutor() as pool:
        with without_watch(proxy, winner):
            change_files(holder)
            before = kv.revision(alone)
            seen = pool.submit(lock_and_look)
            wait_until("the lock is committed", lambda: seen.done() or kv.revision(alone) > before)
        assert seen.result(WAIT_SECONDS) == CHANGED


@pytest.mark.parametrize("kind", WINS)
def test_a_winner_without_a_watch_drops_its_caches(proxy, holder, winner, kind):
    with without_watch(proxy, winner):
        change_files(holder)
        LOCKS[kind](winner.at("lock"))
        assert look(winner) == CHANGED


def test_only_the_first_winner_waits_for_a_watch_that_stays_away(proxy, winner, virtual_clock):
    with without_watch(proxy, winner):
        os.mkdir(winner.at("first"))
        os.mkdir(winner.at("second"))
        begin = virtual_clock.now()
        for n in range(10):
            os.mkdir(winner.at(str(n)))
        assert virtual_clock.now() - begin < 10


def test_the_watch_resumes_together_with_the_writes(alone, proxy, mount_on, clock):
    mount = mount_on(alone, source=proxy.url, clock=clock)
    mount.wait_idle()
    with clock.slowed(10):
        clock.advance(1)  # past any pause before a new connection
        before = len(proxy.calls)
        proxy.cut()
        wait_until("the mount has reconnected", lambda: len(proxy.calls) > before)
        for n in range(2):
            write(mount.at(str(n)), b"x")
        assert any(path.endswith("Watch/Watch") for path in proxy.calls[before:])
