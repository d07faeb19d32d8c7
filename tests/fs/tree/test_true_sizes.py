# SPDX-License-Identifier: Apache-2.0
"""The size that stat(2) reports, and the one at which the kernel ends reads and mappings, are those of a revision."""

import concurrent.futures
import contextlib
import ctypes
import mmap
import os
import subprocess
import sys
import threading

import mounts
import pytest
import tiers
from call_counts import CountingProxy
from conftest import PATIENT, meanwhile, read, rounds, sh, wait_until, write
from stalls import blocked_invalidation
from tree.containers import in_container
from tree.descriptors import opened

LOG, LINE = b"an old line..\n" * 1000, b"new line\n"
NEW_READER_SECONDS = 1  # FRESH_NS in fsd/inode/fh.h
VALUE_CACHE_MIB = 64  # VALUE_CACHE_BYTES_MAX in fsd/fs.h
READERS_LIFE_SECONDS = 5 * mounts.LIFE_SECONDS  # run_readers() keeps two cores busy for 30 s in the full tier, and other tests run beside it
BUSY = ["requests", "invalidations", "delayed-invalidations"]

MAP_AFTER_PAUSE = """
import mmap, os, sys
fd = os.open(sys.argv[1], os.O_RDONLY)
input("open\\n")
print(mmap.mmap(fd, 0, prot=mmap.PROT_READ)[-1:])
"""
MAP_OFTEN = """
import mmap, sys
for _ in range(int(sys.argv[2])):
    with open(sys.argv[1], "rb") as file, mmap.mmap(file.fileno(), 0, flags=mmap.MAP_PRIVATE) as data:
        assert data[-1:] == b"\\n"
"""
READ_OFTEN = """
import sys
for _ in range(int(sys.argv[2])):
    with open(sys.argv[1], "rb") as file:
        assert (data := file.read()) in (b"one\\n", b"one\\ntwo\\n"), data
"""


def append(path, data):
    with open(path, "ab", buffering=0) as file:
        file.write(data)


def overwrite(path, data):
    with open(path, "r+b", buffering=0) as file:
        file.write(data)


@pytest.mark.parametrize("change", [append, overwrite])
def test_a_delta_gives_a_file_that_was_only_listed_its_whole_size(mount, there, change):
    write(there.at("log"), LOG)
    mount.wait_idle()
    assert os.listdir(mount.path) == ["log"]
    change(there.at("log"), LINE)
    mount.wait_idle()
    assert os.lstat(mount.at("log")).st_size == len(read(there.at("log")))


@pytest.fixture
def proxy(store, clock):
    with CountingProxy(store.leader().client_port, clock) as proxy:
        yield proxy


@pytest.mark.parametrize("mode", ["rb", "ab"])
def test_a_linearizable_stat_shows_an_append_to_an_open_file(mount_on, proxy, keys, mode):
    keys.put(b"log", LINE)
    mount = mount_on(None, source=proxy.url)
    with open(mount.linearizable("log"), mode), blocked_invalidation(mount, proxy, keys):
        keys.put(b"log", 2 * LINE)
        mount.wait_idle(ignore=BUSY)
        assert os.stat(mount.linearizable("log")).st_size == 2 * len(LINE)


def test_an_append_that_overtakes_an_fstat_can_be_mapped(mount_on, proxy, keys):
    keys.put(b"log", 400 * LINE)
    mount = mount_on(None, source=proxy.url)
    mount.wait_idle()
    command = [sys.executable, "-c", MAP_AFTER_PAUSE, mount.linearizable("log")]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, bufsize=0) as program:
        program.stdout.readline()
        with proxy.holding(containing=b"\0log") as wait_held:
            program.stdin.write(b"\n")
            wait_held()
            keys.put(b"log", 500 * LINE)
            mount.wait_idle(ignore=["requests", "delayed-invalidations"])
        assert (program.stdout.read(), program.wait()) == (b"b'\\n'\n", 0)


def map_without_fstat(fd, size, offset=0):
    """The kernel copies the mapping, so a page that would raise SIGBUS gives no data."""
    libc = ctypes.CDLL(None)
    libc.mmap.restype = ctypes.c_void_p
    address = ctypes.c_void_p(libc.mmap(None, ctypes.c_size_t(size), mmap.PROT_READ, mmap.MAP_PRIVATE, fd, ctypes.c_long(offset)))
    with open(os.memfd_create("copy"), "rb") as copy:
        libc.write(copy.fileno(), address, ctypes.c_size_t(size))
        libc.munmap(address, ctypes.c_size_t(size))
        return os.pread(copy.fileno(), size, 0)


@pytest.fixture
def postponed(store, mount_on, keys, clock):
    """Yields a mount and one of two new readers of a log that has just grown. The kernel still has the size from before it shrank."""
    keys.put(b"log", LOG[:100])
    mount = mount_on(store.leader(), clock=clock)
    mount.wait_idle()
    os.stat(mount.at("log"))
    keys.put(b"log", LINE)
    mount.wait_idle()
    with contextlib.ExitStack() as stack, clock.slowed():
        for _ in range(2):
            stack.callback(os.close, fd := os.open(mount.at("log"), os.O_RDONLY))
        keys.put(b"log", LINE + LOG)
        wait_until("the append has arrived", lambda: "watch" not in mount.pending())
        yield mount, fd


def let_readers_age(clock):
    clock.set_slowdown(1)
    clock.advance(NEW_READER_SECONDS)


@pytest.mark.parametrize("later", ["true", "rm log", "mv log log.1", "echo other >log", "cmp log {link}"])
def test_an_append_reaches_the_new_readers_of_a_shortened_file(there, postponed, clock, later):
    mount, fd = postponed
    assert map_without_fstat(fd, len(LINE)) == LINE
    let_readers_age(clock)
    there.wait_idle()
    sh(later.format(link=f"/proc/{os.getpid()}/fd/{fd}"), cwd=there.path)
    mount.wait_idle()
    assert os.pread(fd, 2 * len(LOG), 0) == LINE + LOG


@pytest.mark.parametrize("later", ["rm log", "mv log log.1", "echo other >log"])
def test_a_postponed_append_outlasts_its_file(there, postponed, clock, later):
    mount, fd = postponed
    sh(later, cwd=there.linearizable())
    wait_until("the later change has arrived", lambda: "watch" not in mount.pending())
    let_readers_age(clock)
    mount.wait_idle()
    assert os.pread(fd, 2 * len(LOG), 0) == LINE + LOG


def test_a_sendfile_beyond_the_end_cuts_no_later_append(store, mount_on, keys, clock):
    """The kernel takes the offset of an empty READ for the size, which is then still too large."""
    keys.put(b"log", 2 * LOG)
    mount = mount_on(store.leader(), clock=clock)
    mount.wait_idle()
    os.stat(mount.at("log"))
    keys.put(b"log", LINE)
    mount.wait_idle()
    with contextlib.ExitStack() as stack, clock.slowed(), open(os.memfd_create("copy"), "rb") as copy:
        for _ in range(2):
            stack.callback(os.close, fd := os.open(mount.at("log"), os.O_RDONLY))
        with contextlib.suppress(OSError):  # raftfs may refuse the page read
            os.sendfile(copy.fileno(), fd, 2 * mmap.PAGESIZE, 1)
        keys.put(b"log", LINE + LOG)
        mount.wait_idle(ignore=["delayed-invalidations"])
        try:
            sent = os.sendfile(copy.fileno(), fd, 0, 2 * len(LOG))
        except OSError:  # a program then falls back to read(2)
            sent = len(os.pread(fd, 2 * len(LOG), 0))
        assert sent in (len(LINE), len(LINE + LOG))


def send_or_read(fd, offset):
    """Returns the number of bytes."""
    with open(os.memfd_create("copy"), "rb") as copy:
        try:
            return os.sendfile(copy.fileno(), fd, offset, len(LOG))
        except OSError:  # a program then falls back to read(2)
            return len(os.pread(fd, len(LOG), offset))


def test_the_size_from_before_a_file_shrank_cuts_no_append(postponed):
    """After a page fault, raftfs no longer refuses the descriptor's sendfile(2)."""
    _, fd = postponed
    assert map_without_fstat(fd, len(LINE)) == LINE
    assert send_or_read(fd, 0) in (len(LINE), len(LOG))


def test_a_sendfile_beyond_the_end_gives_a_concurrent_one_no_zeros(mount, keys):
    """Of two READs in flight, the kernel takes only the first reply for a new size."""
    start = threading.Barrier(2)

    def send(path, offset):
        with opened(path, os.O_RDONLY) as fd:
            start.wait()
            return send_or_read(fd, offset)

    with concurrent.futures.ThreadPoolExecutor(2) as pool:
        for number in range(rounds(20)):
            name = f"log{number}"
            keys.put(name.encode(), LOG)
            mount.wait_idle(ignore=["delayed-invalidations"])
            os.stat(mount.at(name))
            keys.put(name.encode(), LINE)
            mount.wait_idle(ignore=["delayed-invalidations"])
            assert list(pool.map(send, 2 * [mount.at(name)], [0, 2 * mmap.PAGESIZE])) == [len(LINE), 0]


@pytest.mark.parametrize("has_read", [False, True])
def test_a_fault_beyond_the_end_gives_a_concurrent_sendfile_no_zeros(mount, keys, has_read):
    """Each fault is further from the last one than the kernel reads around it."""
    start, step = threading.Barrier(2), 128 << 10

    def fault(fd):
        if has_read:
            assert map_without_fstat(fd, 1) == b"x"
        for offset in range(7 * step, 2 * step, -step):
            assert map_without_fstat(fd, 1, offset) == b""
            if offset == 7 * step:
                start.wait()

    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        for number in range(rounds(20)):
            name = f"log{number}"
            keys.put(name.encode(), bytes(8 * step))
            mount.wait_idle(ignore=["delayed-invalidations"])
            os.stat(mount.at(name))
            keys.put(name.encode(), 2 * step * b"x" + LINE)
            mount.wait_idle(ignore=["delayed-invalidations"])
            with opened(mount.at(name), os.O_RDONLY) as mapped, opened(mount.at(name), os.O_RDONLY) as fd:
                faulting = pool.submit(fault, mapped)
                start.wait()
                sent = send_or_read(fd, 2 * step)
                faulting.result()
            assert sent == len(LINE)


def read_ahead_of(mount, fd):
    """Reads in a thread that preempts raftfs, so that each reply wakes it before raftfs sends the next one."""

    def run():
        cpus = {min(os.sched_getaffinity(0))}
        for pid in mount.process.pid, 0:
            os.sched_setaffinity(pid, cpus)
        with contextlib.suppress(PermissionError):  # the order is then left to the scheduler
            os.sched_setscheduler(0, os.SCHED_FIFO, os.sched_param(1))
        return os.pread(fd, 2 * len(LOG), 0)

    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        return pool.submit(run).result()


def test_a_read_after_an_extension_ends_within_its_page(store, mount_on, keys, clock):
    """The kernel's size is pages too large, but after a local writer raftfs must also expect it to be too small."""
    keys.put(b"log", 2 * LOG)
    mount = mount_on(store.leader(), clock=clock)
    mount.wait_idle()
    open(mount.at("log"), "r+b").close()
    mount.wait_idle()
    keys.put(b"log", LINE)
    mount.wait_idle()
    with contextlib.ExitStack() as stack:
        with clock.slowed():
            for _ in range(2):
                stack.callback(os.close, fd := os.open(mount.at("log"), os.O_RDONLY))
            keys.put(b"log", LINE + LOG[:5000])
            wait_until("the append has arrived", lambda: "watch" not in mount.pending())
        clock.advance(NEW_READER_SECONDS)
        mount.wait_idle()
        assert read_ahead_of(mount, fd) == LINE + LOG[:5000]


def test_overlapping_opens_do_not_postpone_an_append_for_ever(postponed, clock):
    mount, fd = postponed
    with contextlib.ExitStack() as stack:
        for _ in range(10):
            clock.advance(0.3)
            mount.pending()  # raftfs reads the clock once per loop iteration, and this request ends one
            stack.callback(os.close, again := os.open(f"/proc/self/fd/{fd}", os.O_RDONLY))
        assert [os.pread(reader, 2 * len(LOG), 0) for reader in (fd, again)] == [LINE + LOG] * 2


@pytest.mark.parametrize("view", ["", ".linearizable/"])
@pytest.mark.parametrize("later", ["true", "rm log", "mv log log.1"])
def test_a_local_append_reaches_new_readers_before_their_next_read(mount, view, later):
    script = f"echo one >log; exec 3<log 4<log; echo two >>{view}log; {later}; cat <&3; wc -c <&4"
    assert subprocess.check_output(["sh", "-ec", script], cwd=mount.path) == b"one\ntwo\n8\n"


def test_a_read_gets_a_local_append_that_was_evicted_while_it_waited(store, mount_on, keys, clock):
    others = [f"others/{number}" for number in range(VALUE_CACHE_MIB + 2)]
    for name in others:
        keys.put(name.encode(), bytes(1 << 20))
    mount = mount_on(store.leader(), clock=clock)
    mount.wait_idle()
    with contextlib.ExitStack() as stack, concurrent.futures.ThreadPoolExecutor(1) as pool, clock.slowed():
        write(mount.at("log"), LINE)
        for _ in range(2):
            fd = stack.enter_context(opened(mount.at("log"), os.O_RDONLY))
        append(mount.at("log"), LINE)
        reading = pool.submit(os.pread, fd, len(LOG), 0)
        for name in others:
            read(mount.at(name))
        let_readers_age(clock)
        assert reading.result() == 2 * LINE


def mount_for_readers(program, store, *options):
    return mounts.Mount(program, store.leader().client_url, [*options, PATIENT], life_seconds=READERS_LIFE_SECONDS)


def run_readers(script, path, count):
    command = [sys.executable, "-c", script, path, str(rounds(count))]
    with concurrent.futures.ThreadPoolExecutor() as pool:
        assert list(pool.map(subprocess.call, 3 * [command])) == 3 * [0]


@pytest.mark.full
@pytest.mark.parametrize("options", ["rw", "inotify"])
def test_a_growing_file_is_mapped(raftfs, store, prefix, options):
    def grow():
        for _ in range(50):
            append(there.at("log"), 400 * LINE)
        sh("echo >new; mv new log", cwd=there.path)

    with mount_for_readers(raftfs, store, f"prefix={prefix}") as there:
        write(there.at("log"), LINE)
        with mount_for_readers(raftfs, store, f"prefix={prefix}", options) as mount, meanwhile(grow):
            run_readers(MAP_OFTEN, mount.at("log"), tiers.size(1000, 10000))


@pytest.mark.parametrize("has_pids", [True, pytest.param(False, marks=pytest.mark.skipif(os.geteuid() != 0, reason="needs root"))])
def test_a_file_that_shrinks_and_grows_never_ends_in_zeros(raftfs, store, prefix, keys, tmp_path, has_pids):
    def rewrite():
        keys.put(b"f", b"one\n")
        keys.put(b"f", b"one\ntwo\n")

    rewrite()
    program = raftfs if has_pids else in_container(raftfs, tmp_path)
    with mount_for_readers(program, store, f"prefix={prefix}") as mount, meanwhile(rewrite):
        run_readers(READ_OFTEN, mount.at("f"), tiers.size(3000, 30000))


@pytest.mark.skipif(os.geteuid() != 0, reason="needs root")
def test_a_late_open_without_a_process_id_gets_one_revision(raftfs, store, prefix, there, tmp_path, clock):
    """The link in /proc leads to the inode that has lost its name, as does a path walk just before the change."""
    write(there.at("f"), b"old")
    with mounts.Mount(in_container(raftfs, tmp_path), store.leader().client_url, [f"prefix={prefix}", PATIENT], clock=clock) as mount:
        mount.wait_idle()
        with contextlib.ExitStack() as stack, clock.slowed():
            stack.callback(os.close, name := os.open(mount.at("f"), os.O_PATH))
            sh("umask 77; printf secret >new; mv new f", cwd=there.path)
            wait_until("the events have arrived", lambda: "watch" not in mount.pending())
            with open(f"/proc/self/fd/{name}", "rb") as file:
                assert (file.read(), os.fstat(file.fileno()).st_mode & 0o777) in ((b"old", 0o644), (b"secret", 0o600))


@pytest.mark.skipif(os.geteuid() != 0, reason="needs root")
def test_a_late_open_beside_a_reader_that_stays_gets_the_size_of_its_content(raftfs, store, prefix, keys, tmp_path, clock):
    keys.put(b"f", b"old")
    with mounts.Mount(in_container(raftfs, tmp_path), store.leader().client_url, [f"prefix={prefix}", PATIENT], clock=clock) as mount:
        mount.wait_idle()
        with open(mount.at("f"), "rb") as staying, open(mount.linearizable("f"), "rb"):
            clock.advance(NEW_READER_SECONDS)
            with clock.slowed():
                keys.put(b"f", b"new and longer")
                wait_until("the event has arrived", lambda: "watch" not in mount.pending())
                with open(f"/proc/self/fd/{staying.fileno()}", "rb") as file:
                    assert os.fstat(file.fileno()).st_size == len(file.read())


@pytest.mark.skipif(os.geteuid() != 0, reason="needs root")
def test_a_late_open_reads_no_link_as_a_file(raftfs, store, prefix, there, tmp_path):
    write(there.at("f"), b"old")
    with mounts.Mount(in_container(raftfs, tmp_path), store.leader().client_url, [f"prefix={prefix}", PATIENT]) as mount:
        mount.wait_idle()
        with contextlib.ExitStack() as stack:
            stack.callback(os.close, name := os.open(mount.at("f"), os.O_PATH))
            sh("ln -s target new; mv new f", cwd=there.path)
            mount.wait_idle()
            assert read(f"/proc/self/fd/{name}") == b"old"


def test_a_splice_goes_on_after_the_pages_of_another_reader(store, mount_on, keys, tmp_path):
    mount = mount_on(store.leader())

    def put(value):
        keys.put(b"f", value)
        mount.wait_idle(ignore=["delayed-invalidations"])

    put(b"a much longer first version")
    assert read(mount.at("f")) == b"a much longer first version"
    put(b"one")
    with contextlib.ExitStack() as stack:
        copy = stack.enter_context(open(tmp_path / "copy", "wb")).fileno()
        other, fd = (os.open(mount.at("f"), os.O_RDONLY) for _ in range(2))  # open() would call fstat(2)
        stack.callback(os.close, other)
        stack.callback(os.close, fd)
        assert os.read(other, 100) == b"one"
        assert os.sendfile(copy, fd, None, 100) == 3
        put(b"one two")
        sh("stat f", cwd=mount.path)  # another process makes the kernel raise the size
        os.sendfile(copy, fd, None, 100)
    assert read(tmp_path / "copy") == b"one two"
