# SPDX-License-Identifier: Apache-2.0
"""Listing a directory costs its children, not the keys below them: requests are counted, not time."""

import ctypes
import os
import pathlib
import random
import struct
import subprocess
import threading

import bulk
import mounts
import pytest
import tiers
from call_counts import CountingProxy, counting
from conftest import PATIENT, WAIT_SECONDS, read, rounds, sh, wait_until, write
from timers import catch_up

CHILDREN = 10
KEYS = int(os.environ.get("RAFTFS_KEYS", tiers.size(3000, 20000)))
SYS_GETDENTS64 = 217  # x86_64


@pytest.fixture
def counted(store, mount_on, clock):
    """A mount for counting()."""
    return mount_on(store[0], clock=clock)


def fill(store, prefix, count):
    root = prefix.encode()
    bulk.load(store.leader(), ((root + b"big/%d/sub/%07d" % (i % CHILDREN, i), b"v" * 32) for i in range(count)))


def test_ls_above_many_keys(store, prefix, counted):
    fill(store, prefix, KEYS)
    mount = counted
    assert len(os.listdir(mount.linearizable("big"))) == CHILDREN
    with counting(mount) as cost:
        assert sorted(os.listdir(mount.at("big"))) == [str(i) for i in range(CHILDREN)]
    # By lookup of the directory and one call where the server groups (raftd), else a step or two a child.
    assert cost["store_requests"] <= (2 * CHILDREN + 4 if "etcd" in store[0].program else 4)
    with counting(mount) as cost:
        assert sh("ls -l big | wc -l", cwd=mount.path).stdout.strip() == str(CHILDREN + 1)
    assert cost["store_requests"] <= 2 * CHILDREN + 4


def test_a_large_directory_is_listed_whole(store, prefix, counted):
    root, count = prefix.encode(), 3000
    bulk.load(store.leader(), ((root + b"d/%05d" % i, b"x" * (i % 7)) for i in range(count)))
    mount = counted
    assert len(os.listdir(mount.linearizable("d"))) == count
    with counting(mount) as cost:
        assert sorted(os.listdir(mount.at("d"))) == ["%05d" % i for i in range(count)]
    assert cost["store_requests"] <= 2 + count // 100
    with os.scandir(mount.at("d")) as entries:
        assert all(entry.stat().st_size == int(entry.name) % 7 for entry in entries)


def test_what_is_cached_costs_at_most_a_call(store, prefix, counted):
    mount = counted
    bulk.load(store.leader(), [(prefix.encode() + b"f", b"value")])
    assert read(mount.linearizable("f")) == b"value"
    assert read(mount.at("f")) == b"value"
    with counting(mount) as cost:
        for _ in range(100):
            assert read(mount.at("f")) == b"value"
            os.stat(mount.at("f"))
    assert cost["store_requests"] <= 100


# ---- a listing that takes long ----

NAMES = 6000  # five pages; the first four have more names than LONG_LISTING
LISTING_CALLS = 5  # the pages


@pytest.fixture
def slow(store, prefix, mount_on, clock):
    """slow(*options) returns a mount with the large directory d, and the proxy that can delay its calls."""
    bulk.load(store.leader(), ((prefix.encode() + b"d/%05d" % i, b"x") for i in range(NAMES)))
    proxy = CountingProxy(store[0].client_port, clock)

    def start(*options):
        mount = mount_on(store[0], *options, source=f"http://127.0.0.1:{proxy.port}", clock=clock)
        write(mount.at("other"), b"x")
        catch_up(mount)
        assert os.path.isdir(mount.at("d"))
        return mount, proxy

    yield start
    proxy.close()


def start_listing(mount):
    return subprocess.Popen(["ls", "-U", mount.at("d")], stdout=subprocess.PIPE)


def is_reading_a_directory(process):
    return pathlib.Path(f"/proc/{process.pid}/syscall").read_text().split()[0] == str(SYS_GETDENTS64)


def test_a_listing_may_take_longer_than_the_timeout(slow, clock):
    with clock.slowed():
        mount, proxy = slow("timeout=3")
        begun, proxy.seconds_a_page = clock.now(), 1
        with proxy.holding(2) as wait_for_call:
            listing = start_listing(mount)
            wait_for_call()
            assert os.stat(mount.at("other")).st_size == 1
            assert listing.poll() is None  # nobody else waited for it
        assert len(listing.communicate()[0].split()) == NAMES
        assert listing.returncode == 0
        assert clock.now() - begun > 3


def test_a_long_listing_is_fetched_once_for_all_who_read_it(store, slow, clock):
    mount, proxy = slow()
    before = proxy.calls
    with clock.slowed(10), proxy.holding(5) as wait_for_call:  # the mount's probes of a silent store would count as calls
        listings = [start_listing(mount)]
        wait_for_call()
        listings += [start_listing(mount) for _ in range(4)]
        wait_until("all wait for the listing", lambda: all(map(is_reading_a_directory, listings)))
        waits = listings.pop()
        waits.terminate()
    waits.communicate()  # not before: it may wait for the kernel's lock on the directory, which no signal interrupts
    assert waits.returncode != 0
    for listing in listings:
        assert len(listing.communicate()[0].split()) == NAMES
        assert listing.returncode == 0
    # etcd lists no sizes, so each reader also fetches the values of its first entries.
    size_calls = len([*listings, waits]) if "etcd" in store[0].program else 0
    assert proxy.calls - before - size_calls < 2 * LISTING_CALLS


def test_a_long_listing_can_be_interrupted(slow):
    mount, proxy = slow(f"timeout={2 * WAIT_SECONDS}")  # so that it is not the timeout that ends the listing
    with proxy.holding(2) as wait_for_call:
        listing = start_listing(mount)
        wait_for_call()
        listing.terminate()  # not SIGINT: what runs in the background ignores that
        listing.communicate(timeout=WAIT_SECONDS)  # it ends while the listing is still held
        assert listing.returncode != 0
    os.statvfs(mount.path)  # the mount ends soon: by now it has heard that the directory is closed


# ---- what a listing has brought is not asked for again, name by name ----

FILES = 600
STEPS = 16  # a store without sizes tells them with the values, of so many files at least in a call


@pytest.fixture
def listed(store, prefix, counted):
    """A mount that has listed the directory d, with FILES files."""
    bulk.load(store.leader(), ((prefix.encode() + b"d/%05d" % i, b"%d" % i) for i in range(FILES)))
    catch_up(counted)
    assert len(os.listdir(counted.at("d"))) == FILES
    return counted


@pytest.mark.parametrize("command", ["ls -l d", "find d -size -9 -printf '%s\n'", "du -a d", "rsync -a --dry-run d elsewhere"])
def test_what_was_listed_is_not_looked_up(store, listed, command):
    with counting(listed) as cost:
        sh(command, cwd=listed.path)
    assert cost["store_requests"] <= (FILES // STEPS if "etcd" in store[0].program else 4)


@pytest.mark.parametrize("command", ["grep -rc 5 d", "cat d/*", "cp -r d {}", "tar cf {}.tar d"])
def test_the_files_of_a_directory_are_read_many_at_once(listed, command, tmp_path):
    with counting(listed) as cost:
        sh(command.format(tmp_path / "copy"), cwd=listed.path)
    assert cost["store_requests"] <= FILES // STEPS


def test_one_file_of_a_directory_is_read_alone(store, prefix, counted):
    mount = counted
    bulk.load(store.leader(), ((prefix.encode() + b"d/%d" % i, b"x" * 10000) for i in range(50)))
    catch_up(mount)
    assert len(os.listdir(mount.at("d"))) == 50
    with counting(mount) as cost:
        assert read(mount.at("d", "7")) == b"x" * 10000
    assert cost["store_received_bytes"] < 20000


def test_links_are_read_many_at_once(listed):
    mount = listed
    os.mkdir(mount.at("links"))
    for i in range(200):
        os.symlink(f"../d/{i:05}", mount.at("links", f"{i}"))
    names = os.listdir(mount.at("links"))
    assert {os.readlink(mount.at("links", name)) for name in names} == {f"../d/{i:05}" for i in range(200)}


def test_a_listing_hides_nothing_that_was_written_since(listed, keys):
    mount = listed
    for i in range(0, tiers.size(50, 100), 5):
        longer, private, gone, put, deleted = (f"{i + n:05}" for n in range(5))
        write(mount.at("d", longer), b"longer than it was")
        assert os.stat(mount.at("d", longer)).st_size == 18
        os.chmod(mount.at("d", private), 0o600)
        assert os.stat(mount.at("d", private)).st_mode & 0o777 == 0o600
        os.unlink(mount.at("d", gone))
        assert not os.path.exists(mount.at("d", gone))
        keys.put(b"d/" + put.encode(), b"by another client")
        keys.delete(b"d/" + deleted.encode())
        wait_until("what was put is seen", lambda: os.stat(mount.at("d", put)).st_size == 17)
        wait_until("what was deleted is gone", lambda: not os.path.exists(mount.at("d", deleted)))
        assert read(mount.at("d", put)) == b"by another client"


def test_a_listing_hides_nothing_that_was_done_below_linearizable(listed):
    """And it stays so."""
    mount = listed
    for i in range(0, tiers.size(30, 100), 3):
        longer, private, gone = (f"{i + n:05}" for n in range(3))
        write(mount.linearizable("d", longer), b"longer than it was")
        os.chmod(mount.linearizable("d", private), 0o600)
        os.unlink(mount.linearizable("d", gone))
        wait_until("it is longer", lambda: os.stat(mount.at("d", longer)).st_size == 18)
        wait_until("it is private", lambda: os.stat(mount.at("d", private)).st_mode & 0o777 == 0o600)
        wait_until("it is gone", lambda: not os.path.exists(mount.at("d", gone)))


# ---- while names come and go ----


class Directory:
    """An open directory, read a few names a system call: as many places as can be for something to change in between."""

    def __init__(self, path, size=120):
        self.fd = os.open(path, os.O_RDONLY | os.O_DIRECTORY)
        self._libc = ctypes.CDLL(None, use_errno=True)
        self._buffer = ctypes.create_string_buffer(size)

    def some(self):
        """The next few names; none: the end."""
        got = self._libc.syscall(SYS_GETDENTS64, self.fd, self._buffer, len(self._buffer))
        assert got >= 0, os.strerror(ctypes.get_errno())
        names, at = [], 0
        while at < got:
            (length,) = struct.unpack_from("<H", self._buffer, at + 16)
            names.append(self._buffer.raw[at + 19 : at + length].split(b"\0")[0].decode())
            at += length
        return names

    def rest(self):
        names = []
        while some := self.some():
            names += some
        return [name for name in names if name not in (".", "..")]

    def rewind(self):
        os.lseek(self.fd, 0, os.SEEK_SET)

    def close(self):
        os.close(self.fd)


def remove_while_reading(path):
    """As busybox rm -r: each name is removed as it is read."""
    with os.scandir(path) as entries:
        for entry in entries:
            os.unlink(entry.path)


@pytest.mark.parametrize("warm", [False, True], ids=["cold", "warm"])
def test_removing_what_is_being_listed_leaves_nothing(store, prefix, mount, warm):
    count, digits = tiers.size((200, 200), (1200, 5))  # more than getdents(2) tells at once
    bulk.load(store.leader(), ((prefix.encode() + b"d/%0*d" % (digits, i), b"x") for i in range(count)))
    assert len(os.listdir(mount.linearizable("d"))) == count
    if warm:
        wait_until("all are there", lambda: len(os.listdir(mount.at("d"))) == count)
    remove_while_reading(mount.at("d"))
    assert os.listdir(mount.linearizable("d")) == []


def test_a_listing_is_of_one_moment_until_it_is_rewound(mount):
    os.mkdir(mount.at("d"))
    names = [f"{i:03}" for i in range(100)]
    for name in names:
        write(mount.at("d", name), b"x")
    assert sorted(os.listdir(mount.at("d"))) == names
    one, other = Directory(mount.at("d")), Directory(mount.at("d"))
    seen = one.some() + one.some()
    for name in names[::2]:
        os.unlink(mount.at("d", name))
        write(mount.at("d", "new" + name), b"x")
    now = sorted(names[1::2] + ["new" + name for name in names[::2]])
    assert sorted(other.rest()) in (names, now)  # it may have begun when it was opened
    seen += one.rest()
    assert sorted(name for name in seen if name not in (".", "..")) == names
    one.rewind()
    other.rewind()
    assert sorted(one.rest()) == sorted(other.rest()) == now
    one.close()
    other.close()


def test_a_listing_has_what_was_done_here_before(mount):
    """Also while others list the same directory, and what they were told may be older."""
    os.mkdir(mount.at("d"))
    stop = threading.Event()

    def look():
        while not stop.is_set():
            os.listdir(mount.at("d"))

    readers = [threading.Thread(target=look) for _ in range(3)]
    for reader in readers:
        reader.start()
    there, draw = set(), random.Random(1)
    for _ in range(rounds(tiers.size(80, 300))):
        name = str(draw.randrange(20))
        path = mount.at("d", name) if draw.random() < 0.5 else mount.linearizable("d", name)
        if name in there:
            os.unlink(path)
        else:
            write(path, b"x")
        there ^= {name}
        found = set(os.listdir(mount.at("d")))
        if found != there:
            break
    stop.set()
    for reader in readers:
        reader.join()
    assert found == there


def test_a_listing_has_what_became_of_the_directorys_own_keys(mount, keys):
    """%empty and %value have the keys /d/ and /d."""
    for i in range(rounds(tiers.size(15, 100))):
        name = f"d{i}"
        os.mkdir(mount.at(name))
        write(mount.at(name, "other"), b"x")
        write(mount.at(name, "%empty"), b"x")
        assert sorted(os.listdir(mount.at(name))) == ["%empty", "other"]
        os.unlink(mount.at(name, "%empty"))
        assert os.listdir(mount.at(name)) == ["other"]
        keys.put(name.encode(), b"value")
        wait_until("the value is there", lambda: sorted(os.listdir(mount.at(name))) == ["%value", "other"])
        os.unlink(mount.at(name, "%value"))
        assert os.listdir(mount.at(name)) == ["other"]


def test_every_name_that_stays_is_seen_once(two):
    """Readers with many handles, slow ones and quick ones, while names come and go on both mounts."""
    os.mkdir(two[0].at("d"))
    staying = {f"stays{i:03}" for i in range(150)}
    for name in staying:
        write(two[0].at("d", name), b"x")
    wait_until("the other mount has them", lambda: staying <= set(os.listdir(two[1].at("d"))))
    stop, wrong, listings, changes = threading.Event(), [], [0], [0]

    def change(mount, mine):
        draw = random.Random(mine)
        there = set()
        while not stop.is_set():
            name = f"{draw.choice('az')}{mine}{draw.randrange(50)}"  # before and behind those that stay
            if name in there:
                os.unlink(mount.at("d", name))
            else:
                write(mount.at("d", name), b"x")
            there ^= {name}
            changes[0] += 1

    def look(mount, mine):
        draw = random.Random(mine)
        while not stop.is_set():
            directory = Directory(mount.at("d"), draw.choice([60, 120, 4096, 65536]))
            for _ in range(draw.randrange(1, 4)):
                if draw.random() < 0.3:
                    directory.some()  # and leaves it there
                    directory.rewind()
                names = directory.rest()
                if len(set(names)) != len(names) or not staying <= set(names):
                    wrong.append(sorted(staying - set(names)) or sorted(names))
                listings[0] += 1
                directory.rewind()
            directory.close()

    threads = [threading.Thread(target=change, args=(mount, n)) for n, mount in enumerate(two)]
    threads += [threading.Thread(target=look, args=(mount, n)) for n, mount in enumerate(two * 3)]
    for thread in threads:
        thread.start()
    try:
        stop.wait(rounds(tiers.size(0, 5)))
        wait_until("enough listings and changes", lambda: listings[0] > 50 and changes[0] > 50)
    finally:
        stop.set()
    for thread in threads:
        thread.join()
    assert not wrong, f"{len(wrong)} of {listings[0]} listings, such as {wrong[0]}"


def test_mounts_are_said_to_be_ours(store, raftfs, prefix):
    with mounts.Mount(raftfs, store[0].client_url, [f"prefix={prefix}", PATIENT]) as mount:
        with open("/proc/self/mounts") as file:
            (line,) = [line for line in file if mount.path in line]
        assert "fuse.raftfs" in line
        assert mount.stop() == 0


def test_a_mount_ends_while_directories_are_open(store, raftfs, prefix):
    with mounts.Mount(raftfs, store[0].client_url, [f"prefix={prefix}", PATIENT]) as mount:
        write(mount.at("f"), b"")
        with os.scandir(mount.path) as plain, os.scandir(mount.at(".status")) as made:
            assert next(plain) and next(made)
            mount.process.terminate()
            assert mount.process.wait(mounts.MOUNT_SECONDS) == 0
