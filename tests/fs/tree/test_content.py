# SPDX-License-Identifier: Apache-2.0
"""Guarantees for readers and writers of a file under concurrent writes: values are complete and committed, and no call fails."""

import contextlib
import errno
import fcntl
import functools
import itertools
import logging.handlers
import os
import subprocess
import sys
import tarfile
import threading
import time

import mounts
import pytest
import servers
import tiers
from conftest import PATIENT, SHELL_SECONDS, WAIT_SECONDS, meanwhile, read, sh, wait_until, write
from rust_tools import is_rust_tool

LOAD_SECONDS = tiers.size(0, 2)
LOAD_CALLS = 30
COPIES = 3  # copies made of a directory while it changes
FILES = 12
LARGE = 1 << 20  # larger than the kernel's readahead
# The mounts send different requests to each store but otherwise behave alike, so one store is enough for load tests.
on_raftd = pytest.mark.parametrize("store", ["raftd"], indirect=True)
here_and_there = pytest.mark.parametrize("reader", [0, 1], ids=["read-here", "read-there"])
both_views = pytest.mark.parametrize("view", ["at", "linearizable"])
VIEWS_AND_READERS = list(itertools.product(["at", "linearizable"], [0, 1]))  # tar and cp each take two of these in the quick tier


def read_all(fd):
    """Reads from the current offset to the end of the file."""
    data = b""
    while chunk := os.read(fd, 1 << 16):
        data += chunk
    return data


def write_over(mount, name, value):
    write(mount.at(name), value)


def replace(mount, name, value):
    """Replaces a file as configuration tools do: writes a temporary file and renames it."""
    write(mount.at(f".{name}.new"), value)
    os.rename(mount.at(f".{name}.new"), mount.at(name))


def append(path, data):
    fd = os.open(path, os.O_WRONLY | os.O_APPEND)
    try:
        assert os.write(fd, data) == len(data)
    finally:
        os.close(fd)


def repeat_under_load(call, calls=LOAD_CALLS):
    """Runs call(0), call(1), ... at least `calls` times and for at least LOAD_SECONDS. Returns the number of calls."""
    count, end = 0, time.monotonic() + LOAD_SECONDS
    while count < calls or time.monotonic() < end:
        call(count)
        count += 1
    return count


@pytest.fixture
def two(store, mount_on, clock):
    return [mount_on(node, clock=clock) for node in store.followers()]


@pytest.fixture
def slowed(clock):
    """
    raftfs gives a process one second to repeat an open after ESTALE, and to write to a file that was replaced since its open.
    The slowdown is moderate because calls that conflict pause for 10 ms.
    """
    with clock.slowed(20):
        yield


@pytest.fixture
def handle(mount_on):
    """handle(path, flags) opens a file that is closed however the test ends. An open file would keep its mount busy."""
    with contextlib.ExitStack() as stack:

        def start(path, flags=os.O_RDONLY):
            fd = os.open(path, flags, 0o644)
            stack.callback(os.close, fd)
            return fd

        yield start


@pytest.fixture
def readable(two):
    """Two mounts that both show the file f."""
    write(two[0].at("f"), b"first")
    wait_until("f is there", lambda: read(two[1].at("f")) == b"first")
    return two


@on_raftd
@here_and_there
def test_concurrent_reads_fail_no_write(keys, readable, slowed, reader):
    with meanwhile(*[lambda: read(readable[reader].at("f"))] * 3):
        count = repeat_under_load(lambda i: write(readable[0].at("f"), b"%d" % i))
    assert keys.history(b"f") == [b"first"] + [b"%d" % i for i in range(count)], "none is lost, and none is two revisions"


@on_raftd
def test_no_write_fails_when_the_kernel_reports_no_caller_pid(keys, store, raftfs, prefix, tmp_path, clock, slowed):
    """When raftfs runs in a container and its mount is used from outside, all callers have pid 0."""
    if os.geteuid() != 0:
        pytest.skip("another PID namespace needs root")
    apart = tmp_path / "raftfs"
    apart.write_text(f'#!/bin/sh\nexec unshare --pid --fork --kill-child {raftfs} "$@"\n')
    apart.chmod(0o755)
    with mounts.Mount(str(apart), store.followers()[0].client_url, [f"prefix={prefix}", PATIENT], clock=clock) as mount:
        write(mount.at("f"), b"first")
        with meanwhile(*[lambda: read(mount.at("f"))] * 3):
            count = repeat_under_load(lambda i: write(mount.at("f"), b"%d" % i))
    assert keys.history(b"f") == [b"first"] + [b"%d" % i for i in range(count)]


@on_raftd
@here_and_there
@pytest.mark.parametrize("flags", [os.O_TRUNC, os.O_APPEND], ids=["over", "append"])
@pytest.mark.parametrize("change", [replace, lambda mount, name, value: os.unlink(mount.at(name))], ids=["moves", "removes"])
def test_concurrent_renames_and_removals_fail_no_write(readable, slowed, reader, flags, change):
    def interfere():
        with contextlib.suppress(FileNotFoundError):
            change(readable[reader], "f", b"another")

    def write_it(i):
        fd = os.open(readable[0].at("f"), os.O_WRONLY | os.O_CREAT | flags)
        try:
            os.write(fd, b"%d" % i)
        finally:
            os.close(fd)

    with meanwhile(interfere):
        repeat_under_load(write_it)


@on_raftd
def test_no_call_fails_while_the_file_is_repeatedly_removed(readable, slowed):
    """One mount has two writers and a reader, while the other replaces and removes the file. It can disappear between any two calls."""
    here, there = readable[0].at("f"), readable[1]

    def write_it(flags):
        fd = os.open(here, os.O_WRONLY | os.O_CREAT | flags, 0o666)  # a write does not go on to a file with a wider mode
        try:
            os.write(fd, b"line\n")
        finally:
            os.close(fd)

    def read_it():
        with contextlib.suppress(FileNotFoundError):
            read(here)

    def remove():
        with contextlib.suppress(FileNotFoundError):
            os.unlink(there.at("f"))

    with meanwhile(lambda: replace(there, "f", b"moved"), remove, read_it, lambda: write_it(os.O_APPEND)):
        repeat_under_load(lambda _: write_it(os.O_TRUNC))


@on_raftd
@here_and_there
def test_shells_write_what_other_shells_read(keys, readable, slowed, reader):
    count = tiers.size(60, 300)
    loop = "while :; do read -r x < f; done"
    readers = [subprocess.Popen(["bash", "-c", loop], cwd=readable[reader].path, stderr=subprocess.PIPE) for _ in range(3)]
    try:
        sh(f"for i in $(seq {count}); do echo $i > f || exit 1; done", cwd=readable[0].path)
    finally:
        for process in readers:
            process.kill()
        said = [process.communicate(timeout=SHELL_SECONDS)[1] for process in readers]
    assert said == [b""] * 3, "nor does a reader fail"
    assert keys.version(b"f") == 1 + count


@on_raftd
@here_and_there
def test_a_value_is_never_cut_or_padded_to_the_length_of_another(readable, slowed, reader):
    values = [b"first", b"short\n", b"long " * 60 + b"\n", b"x" * 5000 + b"\n"]
    with meanwhile(*[lambda: read(readable[reader].at("f"))] * 3) as found:
        repeat_under_load(lambda i: write(readable[0].at("f"), values[1 + i % 3]))
    seen = {value for reads in found for value in reads}
    assert seen <= set(values), f"{[len(value) for value in seen]} bytes, of {[len(value) for value in values]}"


def write_at_offsets(path, i):
    fd = os.open(path, os.O_WRONLY)
    try:
        os.pwrite(fd, b"%04d" % (i % 10000), i * 7 % 90)
    finally:
        os.close(fd)


@on_raftd
@here_and_there
@pytest.mark.parametrize("change", [lambda path, i: append(path, b"%d\n" % i), write_at_offsets], ids=["appends", "offsets"])
def test_plain_reads_show_committed_revisions_only(keys, readable, slowed, reader, change):
    write(readable[0].at("f"), b"." * 100)
    writers = [functools.partial(change, mount.at("f")) for mount in readable for _ in range(3)]
    with meanwhile(lambda: read(readable[reader].at("f"))) as found:
        threads = [threading.Thread(target=repeat_under_load, args=[writer, LOAD_CALLS // 4]) for writer in writers]
        for thread in threads:
            thread.start()
        for thread in threads:
            thread.join(SHELL_SECONDS)
    history = keys.history(b"f")
    strange = [value for value in found[0] if value not in history]
    assert not strange, f"{len(strange)} of {len(found[0])} reads are no revision: {strange[0][-60:]}"


@pytest.mark.parametrize("change", ["echo new > f", "echo new >> f", "printf new | dd of=f bs=3 conv=notrunc", "truncate -s 1 f"])
def test_an_uncommitted_change_is_never_visible(raftd, tmp_path, mount_on, clock, change):
    with servers.Cluster(raftd, 3, tmp_path) as cluster:
        mount = mount_on(cluster[0], clock=clock)
        write(mount.at("f"), b"value")
        cluster.wait_idle()
        mount.wait_idle(ignore=["delayed-invalidations"])
        cluster[1].kill9()
        cluster[2].kill9()
        assert read(mount.at("f")) == b"value"
        sent = mount.counters()["store_requests"]
        with subprocess.Popen(["bash", "-c", change], cwd=mount.path, stderr=subprocess.DEVNULL) as changing:
            wait_until("the change is sent", lambda: mount.counters()["store_requests"] > sent)
            while changing.poll() is None:
                for _ in range(10):
                    assert (read(mount.at("f")), os.stat(mount.at("f")).st_size) == (b"value", 5)
                clock.advance(WAIT_SECONDS / 4)  # towards the timeout of the change, while no read is in progress
        assert changing.returncode != 0
        assert read(mount.at("f")) == b"value"
        mount.close()


def test_buffered_writes_are_invisible_to_other_handles(store, mount_on, handle):
    here = mount_on(store.followers()[0], PATIENT, "commit=close")  # by default, writes are buffered for only one second
    write(here.at("f"), b"first")
    fd = handle(here.at("f"), os.O_WRONLY | os.O_TRUNC)
    assert os.fstat(fd).st_size == 0, "who writes goes by what he wrote"
    assert read(here.at("f")) == b"first"
    assert os.write(fd, b"x" * 4096) == 4096
    assert read(here.at("f")) == b"first"
    os.fsync(fd)
    assert read(here.at("f")) == b"x" * 4096


def test_a_stream_that_pauses_is_committed_after_a_second(keys, store, mount_on, clock, handle):
    mount = mount_on(store.followers()[0], clock=clock)
    fd = handle(mount.at("f"), os.O_WRONLY | os.O_CREAT | os.O_TRUNC)
    os.write(fd, b"x" * 4096)
    clock.advance(1)
    wait_until("it is in the store", lambda: keys.get(b"f") == b"x" * 4096)
    os.write(fd, b"y" * 4096)
    clock.advance(1)
    wait_until("the next piece, too", lambda: keys.get(b"f") == b"x" * 4096 + b"y" * 4096)


@here_and_there
@pytest.mark.parametrize("flags", [0, os.O_TRUNC, os.O_APPEND], ids=["inside", "over", "append"])
def test_a_write_never_lands_in_the_file_that_replaced_its_own(keys, readable, reader, flags, handle):
    """After a replacement on the same mount, the old file lives on in its handles. After one on another mount, their writes fail."""
    mount = readable[reader]
    fd = handle(mount.at("f"), os.O_WRONLY | flags)
    if flags:
        mount.clock.advance(1.1)  # during the first second, the open may be treated as coming after the replacement
    replace(readable[0], "f", b"another file")
    wait_until("it is seen", lambda: read(mount.at("f")) == b"another file")
    if reader == 0:
        assert os.write(fd, b"old") == 3
    else:
        with pytest.raises(OSError) as caught:
            os.write(fd, b"old")
        assert caught.value.errno == errno.ESTALE
    assert keys.get(b"f") == b"another file"


def test_an_unlinked_open_file_has_no_links(readable, handle):
    fds = [handle(mount.at("f")) for mount in readable for _ in range(2)]
    write(readable[0].at("f"), b"changed under its readers")
    os.unlink(readable[0].at("f"))
    wait_until("all have heard", lambda: [os.fstat(fd).st_nlink for fd in fds] == [0] * 4)


@both_views
@here_and_there
@pytest.mark.parametrize("value", [b"new", b"a longer one than before"], ids=["shorter", "longer"])
def test_an_open_file_that_is_replaced_keeps_its_size_and_value(readable, view, reader, value, handle):
    path = getattr(readable[reader], view)("f")
    fd = handle(path)
    replace(readable[0], "f", value)
    wait_until("the new one is seen", lambda: read(path) == value)
    assert os.fstat(fd).st_size == 5
    assert read_all(fd) == b"first"
    assert os.fstat(fd).st_size == 5


@here_and_there
def test_an_open_file_and_its_replacement_are_different_inodes(readable, reader, handle):
    mount = readable[reader]
    fds = [handle(mount.at("f"))]
    for i in range(3):
        replace(readable[0], "f", b"%d" % i)
        wait_until("the new one is seen", lambda i=i: read(mount.at("f")) == b"%d" % i)
        fds.append(handle(mount.at("f")))
    assert len({os.fstat(fd).st_ino for fd in fds}) == len(fds)
    assert os.path.samestat(os.fstat(fds[-1]), os.stat(mount.at("f")))


@here_and_there
def test_a_file_that_is_written_in_place_stays_the_same_file(readable, reader, handle):
    """Without the lock, a reader that is left behind for a second would end that (test_renumbering.py)."""
    mount = readable[reader]
    fds = [handle(mount.at("f"))]
    fcntl.flock(fds[0], fcntl.LOCK_SH)
    for i in range(5):
        write(readable[0].at("f"), b"%d" % i * 3)
        wait_until("the new value is seen", lambda i=i: read(mount.at("f")) == b"%d" % i * 3)
        assert os.path.samestat(os.fstat(fds[0]), os.stat(mount.at("f")))
        fds.append(handle(mount.at("f")))
        os.read(fds[-1], 1)
    assert len({os.fstat(fd).st_ino for fd in fds}) == 1


def test_a_new_file_keeps_its_inode_number_when_it_is_committed(two, handle):
    for flags in (os.O_APPEND, os.O_EXCL, 0):  # with O_TRUNC, the first write creates the file and assigns the number
        name = f"new{flags}"
        fd = handle(two[0].at(name), os.O_WRONLY | os.O_CREAT | flags)
        number = os.fstat(fd).st_ino
        for i in range(3):
            os.write(fd, b"line\n")
            assert [os.fstat(fd).st_ino, os.stat(two[0].at(name)).st_ino] == [number] * 2, f"{flags:o}, write {i}"
        assert os.stat(two[0].at(name)).st_ino == number
        wait_until("it is seen", lambda name=name: read(two[1].at(name)) == b"line\n" * 3)
        assert os.stat(two[1].at(name)).st_ino == number


def test_python_does_not_reopen_its_log(mount):
    handler = logging.handlers.WatchedFileHandler(mount.at("log"))
    stream = handler.stream
    for i in range(5):
        handler.emit(logging.makeLogRecord({"msg": f"line {i}"}))
        assert handler.stream is stream
    handler.close()
    assert read(mount.at("log")) == b"".join(b"line %d\n" % i for i in range(5))


@pytest.fixture
def tail(tmp_path):
    """tail(mount, *options) runs tail(1) on the file "log", and returns a function that reads its output so far."""
    running = []
    polling = ["--use-polling"] if is_rust_tool("tail") else []  # GNU's tail polls on FUSE by itself

    def start(mount, *options):
        out = tmp_path / f"out{len(running)}"
        with open(out, "wb") as file:
            command = ["tail", *polling, "-s", "0.05", "-n", "+1", *options, mount.at("log")]
            running.append(subprocess.Popen(command, stdout=file, stderr=subprocess.DEVNULL))
        return out.read_bytes

    yield start
    for process in running:
        process.terminate()
        process.wait(SHELL_SECONDS)


def wait_for_output(outputs, text):
    wait_until(f"{text} everywhere", lambda: all(said() == text for said in outputs))


@pytest.mark.parametrize("option", ["-f", "-F"])
def test_tail_shows_lines_appended_on_any_mount(two, tail, option):
    write(two[0].at("log"), b"0\n")
    wait_until("it is there", lambda: read(two[1].at("log")) == b"0\n")
    outputs = [tail(mount, option) for mount in two]
    lines = [b"%d\n" % i for i in range(5)]
    for i in range(1, len(lines)):
        wait_for_output(outputs, b"".join(lines[:i]))
        append(two[i % 2].at("log"), lines[i])
    wait_for_output(outputs, b"".join(lines))


def test_tail_follows_a_name_to_the_next_file(two, tail):
    write(two[0].at("log"), b"old\n")
    wait_until("it is there", lambda: read(two[1].at("log")) == b"old\n")
    outputs = [tail(mount, "-F") for mount in two]
    wait_for_output(outputs, b"old\n")
    os.rename(two[0].at("log"), two[0].at("log.1"))
    write(two[0].at("log"), b"next\n")
    wait_for_output(outputs, b"old\nnext\n")
    replace(two[0], "log", b"last\n")
    wait_for_output(outputs, b"old\nnext\nlast\n")


def test_an_open_reader_sees_what_is_appended_and_only_that(readable, handle):
    fds = [handle(mount.at("f")) for mount in readable]
    assert [os.read(fd, 100) for fd in fds] == [b"first"] * 2
    append(readable[0].at("f"), b", second")
    for fd in fds:
        wait_until("it grows", lambda fd=fd: os.pread(fd, 100, 0) == b"first, second" and os.fstat(fd).st_size == 13)
        assert os.read(fd, 100) == b", second"


@here_and_there
@pytest.mark.parametrize("change", [write_over, replace])
def test_an_open_file_is_one_revision_however_slowly_it_is_read(readable, reader, change, handle):
    mount = readable[reader]
    write(readable[0].at("f"), b"a" * LARGE)
    wait_until("it is there", lambda: read(mount.at("f")) == b"a" * LARGE)
    write(readable[0].at("f"), b"b" * LARGE)  # so that no page of it is cached
    wait_until("it changed", lambda: os.stat(mount.at("f")).st_size == LARGE and sh("head -c 1 f", cwd=mount.path).stdout == "b")
    fd = handle(mount.at("f"))
    assert os.read(fd, 10) == b"b" * 10
    change(readable[0], "f", b"c" * (LARGE - 1000))
    wait_until("the new value is seen", lambda: read(mount.at("f")) == b"c" * (LARGE - 1000))
    rest = read_all(fd)
    assert (set(rest), len(rest)) == ({ord("b")}, LARGE - 10)


# Runs in a separate process, because touching a missing page raises SIGBUS.
MAP = """
import mmap, sys
with open(sys.argv[1], "rb") as file, mmap.mmap(file.fileno(), 0, access=mmap.ACCESS_READ) as data:
    print(data[:1].decode(), flush=True)
    input()
    print(len(data), bytes(sorted(set(data[:]))).decode(), flush=True)
"""


@here_and_there
@pytest.mark.parametrize("change", [write_over, replace])
def test_a_mapped_file_is_one_revision(readable, reader, change, handle):
    mount = readable[reader]
    handle(mount.at("f"))  # mapping works even though the file changes while it is open
    write(readable[0].at("f"), b"b" * LARGE)
    wait_until("it is there", lambda: os.stat(mount.at("f")).st_size == LARGE)
    with subprocess.Popen([sys.executable, "-c", MAP, mount.at("f")], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as process:
        assert process.stdout.readline() == "b\n"
        change(readable[0], "f", b"c" * LARGE)
        wait_until("the new value is seen", lambda: read(mount.at("f"))[:1] == b"c")
        said, _ = process.communicate("\n", timeout=SHELL_SECONDS)
        assert process.returncode == 0, "a signal"
        assert said in (f"{LARGE} b\n", f"{LARGE} c\n")


def numbered(i):
    """
    Returns value number i, which is 17 to about 15,000 bytes long. The number determines the length, so a truncated value is detected.
    """
    return b"%016d\n" % i * (1 + i * 7919 % 900)


def is_whole(value):
    return len(value) > 0 and value == numbered(int(value[:16]))


@pytest.fixture
def tree(two):
    """Two mounts that both show a directory of files."""
    os.mkdir(two[0].at("d"))
    for i in range(FILES):
        write(two[0].at("d", f"f{i}"), numbered(i))
    wait_until("they are there", lambda: all(is_whole(read(two[1].at("d", f"f{i}"))) for i in range(FILES)))
    return two


@on_raftd
@pytest.mark.parametrize(("view", "reader"), tiers.variants(VIEWS_AND_READERS, [("at", 1), ("linearizable", 0)]))
def test_tar_stores_whole_values_of_files_that_are_replaced(tree, slowed, tmp_path, view, reader):
    numbers = itertools.count()

    def change():
        i = next(numbers)
        write(tree[0].at("new"), numbered(i))
        os.rename(tree[0].at("new"), tree[0].at("d", f"f{i % FILES}"))

    archive = tmp_path / "archive.tar"

    def store_all(_):
        done = sh(f"tar cf {archive} d", cwd=getattr(tree[reader], view)(), check=False)
        assert done.returncode <= 1, done.stderr  # 1 means that a file changed during the read, which is allowed
        with tarfile.open(archive) as stored:
            files = [file for file in stored if file.isfile()]
            assert len(files) == FILES
            cut = [f"{file.name}: {file.size} bytes" for file in files if not is_whole(stored.extractfile(file).read())]
        assert not cut, f"{cut}; {done.stderr}"

    with meanwhile(change):
        repeat_under_load(store_all, COPIES)


@on_raftd
@pytest.mark.parametrize("change", [replace, lambda mount, name, value: os.unlink(mount.at(name))], ids=["replaced", "removed"])
def test_a_listed_file_keeps_its_size_when_it_loses_its_name(two, slowed, handle, change):
    """O_PATH holds the inode as stat(2) does between its lookup and its getattr. A listing returns the size, but not the value."""
    write(two[1].at("f"), b"first")
    assert "f" in os.listdir(two[0].linearizable())
    fd = handle(two[0].linearizable("f"), os.O_PATH)
    change(two[0], "f", b"second")
    assert os.fstat(fd).st_size == len(b"first")


@on_raftd
def test_stat_after_a_listing_shows_a_change_to_a_file_that_was_open(readable, slowed):
    with open(readable[0].linearizable("f"), "rb"):
        write(readable[1].at("f"), b"second")
        assert "f" in os.listdir(readable[0].linearizable())
    assert os.stat(readable[0].linearizable("f")).st_size == len(b"second")


@on_raftd
@pytest.mark.parametrize(("view", "reader"), tiers.variants(VIEWS_AND_READERS, [("at", 0), ("linearizable", 1)]))
def test_cp_copies_whole_values_of_files_that_are_written(tree, slowed, tmp_path, view, reader):
    target, numbers = tmp_path / "copy", itertools.count()

    def change():
        i = next(numbers)
        write(tree[0].at("d", f"f{i % FILES}"), numbered(i))

    def copy_all(_):
        done = sh(f"rm -rf {target}; cp -r d {target}", cwd=getattr(tree[reader], view)())
        assert not done.stderr
        cut = [path.name for path in target.iterdir() if not is_whole(path.read_bytes())]
        assert not cut

    with meanwhile(change):
        repeat_under_load(copy_all, COPIES)
