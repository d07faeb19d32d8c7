# SPDX-License-Identifier: Apache-2.0
"""A reader gets one whole value, in every view, whichever system calls it uses."""

import concurrent.futures
import contextlib
import ctypes
import errno
import fcntl
import itertools
import mmap
import os
import select
import shutil
import subprocess
import tempfile

import mounts
import pytest
import tiers
from conftest import PATIENT, WAIT_SECONDS, meanwhile, read, rounds, sh, wait_until, write
from gateway import Gateway
from rust_tools import is_rust_tool

UNAVAILABLE = 14
CHUNK = 1 << 20
SIZES = [9, 4096, 30, 10, 150000, 5000, 9, 8192, 12]
# Programs fall back to read(2) after these, if nothing has been copied yet.
FALL_BACK = (errno.EINVAL, errno.EXDEV, errno.ESPIPE)
# These kernels replace the error of a page read. busybox and Python fall back after this one too.
REPORTS_EIO = os.uname().release.startswith(("6.19.", "7.0.", "7.1.", "7.2."))
SPLICE_FALL_BACK = FALL_BACK + ((errno.EIO,) if REPORTS_EIO else ())
IS_LINUX_7_2 = os.uname().release.startswith("7.2.")
READERS = ["defaults", "default_permissions", "inotify", "inotify,default_permissions"]

pytestmark = pytest.mark.skipif(not shutil.which("busybox"), reason="needs busybox")
# The costliest tests run with two of the readers in the quick tier. The stage kernels runs that tier on Linux 7.2, with all four.
QUICK_READERS = READERS if IS_LINUX_7_2 else ["defaults", "inotify,default_permissions"]
fewer_readers = pytest.mark.parametrize("reader", tiers.variants(READERS, QUICK_READERS), indirect=True)


def value(number):
    """No value starts like another, and no mix of two values is a value."""
    unit = b"%08d," % number
    return (unit * SIZES[number % len(SIZES)])[: SIZES[number % len(SIZES)]]


def number_of(content):
    assert content[:8].isdigit() and content == value(int(content[:8])), f"{len(content)} bytes: {content[:40]} ... {content[-40:]}"
    return int(content[:8])


# ---- the ways: each takes a descriptor, and returns what a program would copy ----


def by_read(fd):
    return b"".join(iter(lambda: os.read(fd, CHUNK), b""))


def by_pread(fd):
    content = b""
    while more := os.pread(fd, 3000, len(content)):
        content += more
    return content


def in_kernel(fd, target, copy, fall_back=SPLICE_FALL_BACK):
    try:
        first = copy()
    except OSError as error:
        if error.errno not in fall_back:
            raise
        return by_read(fd)
    while first and copy():
        pass
    return os.pread(target.fileno(), CHUNK, 0)


def by_sendfile(fd):
    with tempfile.TemporaryFile() as target:
        return in_kernel(fd, target, lambda: os.sendfile(target.fileno(), fd, None, CHUNK))


def by_copy_file_range(fd):
    with tempfile.TemporaryFile() as target:
        return in_kernel(fd, target, lambda: os.copy_file_range(fd, target.fileno(), CHUNK), FALL_BACK)


def by_splice(fd):
    out, into = os.pipe()
    with tempfile.TemporaryFile() as target, open(out, "rb"), open(into, "wb"):
        return in_kernel(fd, target, lambda: (moved := os.splice(fd, into, CHUNK)) and os.write(target.fileno(), os.read(out, moved)))


def by_mmap(fd):
    if not os.fstat(fd).st_size:
        return b""
    with mmap.mmap(fd, 0, flags=mmap.MAP_PRIVATE, prot=mmap.PROT_READ) as mapping:
        return mapping[:]


def with_descriptor(way, stats):
    def read_path(path):
        fd = os.open(path, os.O_RDONLY)
        try:
            if stats:
                os.fstat(fd)
            return way(fd)
        finally:
            os.close(fd)

    return read_path


def by_program(*words):
    return lambda path: subprocess.run([*words, path], stdout=subprocess.PIPE, check=True).stdout


def by_copyfile(path):
    with tempfile.NamedTemporaryFile() as target:
        return read(shutil.copyfile(path, target.name))


WAYS = {
    way.__name__ + (" after fstat" if stats else ""): with_descriptor(way, stats)
    for way in (by_read, by_pread, by_sendfile, by_splice, by_copy_file_range, by_mmap)
    for stats in (False, True)
} | {"busybox cat": by_program("busybox", "cat"), "cat": by_program("cat"), "shutil.copyfile": by_copyfile}


@pytest.fixture
def there(store, mount_on):
    """The writer is on the leader, because the slow follower would give the readers few changes to race with."""
    return mount_on(store.leader())


@pytest.fixture(params=READERS)
def reader(request, store, mount_on):
    return mount_on(store.followers()[0], *([] if request.param == "defaults" else [request.param]))


@pytest.fixture
def leased(reader, there):
    """The paths of the file f in the views that show its newest content."""
    os.mkdir(there.at(".leases", lease := os.path.basename(reader.path)))
    write(there.at(".leases", lease, "ttl"), b"3600")
    write(there.at(".leases", lease, "keys", "f"), value(0))
    reader.wait_idle(ignore=["delayed-invalidations"])
    return {"plain": reader.at("f"), "linearizable": reader.linearizable("f"), "leases": reader.at(".leases", lease, "keys", "f")}


def test_every_way_gets_a_change_of_another_mount(reader, there, leased):
    numbers = itertools.count(1)
    for (name, way), (view, path) in itertools.product(WAYS.items(), leased.items()):
        for content in value(next(numbers)), b"", value(next(numbers)), value(next(numbers)):
            if content:
                write(there.at("f"), content)
            else:
                os.truncate(there.at("f"), 0)
            if view == "plain":
                reader.wait_idle(ignore=["delayed-invalidations"])
            assert way(path) == content, (name, view)
            assert way(path) == content, (name, view, "again")
    past = reader.at(".revisions", os.readlink(reader.at(".revisions", "current")), "f")
    write(there.at("f"), b"later")
    assert {name: way(past) for name, way in WAYS.items()} == dict.fromkeys(WAYS, content)


class Writer:
    def __init__(self, path, replaces=False):
        self.path, self.replaces, self.committed = path, replaces, 0

    def __call__(self):
        write(self.path + ".new" if self.replaces else self.path, value(self.committed + 1))
        if self.replaces:
            os.rename(self.path + ".new", self.path)
        self.committed += 1


def read_beside(writer, name, view, path):
    """Reads until the file has changed several times."""
    last = writer.committed + rounds(tiers.size(4, 8, soak=100))
    while True:
        committed = writer.committed
        try:
            number = number_of(WAYS[name](path))
        except AssertionError as error:
            raise AssertionError(f"{name} in the view {view}") from error
        assert view != "linearizable" or number >= committed, f"{name} has read stale content"
        if committed >= last:
            return


@fewer_readers
def test_every_way_gets_a_whole_value_beside_a_busy_writer(there, leased):
    writer = Writer(there.at("f"))
    with meanwhile(writer):
        for name, (view, path) in itertools.product(WAYS, leased.items()):
            read_beside(writer, name, view, path)


@pytest.mark.parametrize("options", [[], ["inotify"]], ids=["defaults", "inotify"])
def test_a_writer_on_the_same_mount_shows_no_empty_file(store, mount_on, clock, options):
    """The kernel believes an O_TRUNC at once."""
    mount = mount_on(store.followers()[0], *options, clock=clock)
    write(mount.at("f"), value(0))
    writer = Writer(mount.at("f"))
    with clock.slowed(), meanwhile(writer):
        for name in 2 * list(WAYS):
            read_beside(writer, name, "plain", mount.at("f"))


CROWDS = list(itertools.product(["rw", "inotify", "inotify,default_permissions"], ["plain", "linearizable"], [False, True]))
# Each pair of two values occurs once.
PAIRWISE_CROWDS = [("rw", "plain", False), ("rw", "linearizable", True), ("inotify", "plain", True), ("inotify", "linearizable", False)]
QUICK_CROWDS = [crowd for crowd in CROWDS if crowd[0] in ("rw", "inotify")] if IS_LINUX_7_2 else PAIRWISE_CROWDS


@pytest.mark.parametrize(("options", "view", "replaces"), tiers.variants(CROWDS, QUICK_CROWDS))
def test_readers_of_all_ways_do_not_disturb_each_other(store, mount_on, there, options, view, replaces):
    mount = mount_on(store.followers()[0], options)
    path = mount.at("f") if view == "plain" else mount.linearizable("f")
    write(mount.at("f"), value(0))
    writer = Writer(there.at("f"), replaces)
    with meanwhile(writer), concurrent.futures.ThreadPoolExecutor(4) as pool:
        list(pool.map(lambda name: read_beside(writer, name, view, path), 4 * list(WAYS)))


@pytest.mark.parametrize("options", ["rw", "inotify"])
def test_many_readers_of_one_busy_file_get_no_estale(store, mount_on, there, clock, options):
    write(there.at("f"), value(0))
    path = mount_on(store.followers()[0], options, clock=clock).linearizable("f")
    with clock.slowed(), meanwhile(Writer(there.at("f"))), concurrent.futures.ThreadPoolExecutor(24) as pool:
        for content in pool.map(WAYS["by_read"], [path] * 300):
            number_of(content)


@pytest.mark.parametrize("way", [by_sendfile, by_splice])
@pytest.mark.parametrize("view", ["", ".linearizable"])
@fewer_readers
def test_a_slow_reader_keeps_its_value_while_others_read_newer_ones(reader, there, view, way):
    for old, new in (2, 1), (4, 3), (0, 6):
        write(there.at(name := f"f{old}"), value(old))
        reader.wait_idle(ignore=["delayed-invalidations"])
        with open(path := reader.at(view, name), "rb") as file:
            write(there.at(name), value(new))
            reader.wait_idle(ignore=["delayed-invalidations"])
            others = sh(f"ls -l > /dev/null; stat -c %s {name}; busybox cat {name}", cwd=os.path.dirname(path)).stdout
            assert others == f"{len(value(new))}\n{value(new).decode()}"
            with concurrent.futures.ThreadPoolExecutor(1) as pool:
                assert pool.submit(WAYS["by_mmap"], path).result() == value(new)
            assert way(file.fileno()) == value(old)


STALE_CALLS = {
    "fchmod": lambda mount, removed: os.fchmod(removed, 0o600),
    "ftruncate": lambda mount, removed: os.ftruncate(removed, 1),
    "open": lambda mount, removed: os.open(mount.at(".watch/%since", str(1 << 40), "f"), os.O_RDONLY),
}


@pytest.mark.parametrize("call", STALE_CALLS)
@pytest.mark.parametrize("options", tiers.variants(["inotify", "inotify,default_permissions"], ["inotify"]))
def test_an_earlier_estale_does_not_make_two_readers_share_pages(store, mount_on, there, options, call):
    """The open that follows the failed call is not the kernel's retry, so it can get an inode of its own."""
    mount = mount_on(store.followers()[0], options)
    write(path := mount.at("f"), b"removed")
    there.wait_idle()
    with open(path, "r+b") as removed, concurrent.futures.ThreadPoolExecutor(1) as other:
        os.unlink(there.at("f"))
        write(there.at("f"), value(2))
        mount.wait_idle()
        with other.submit(open, path, "rb").result() as old:
            write(there.at("f"), value(1))
            mount.wait_idle(ignore=["delayed-invalidations"])
            with pytest.raises(OSError) as failure:
                STALE_CALLS[call](mount, removed.fileno())
            assert failure.value.errno == errno.ESTALE
            with open(path, "rb") as new:
                assert by_mmap(new.fileno()) == value(1)
                assert other.submit(by_sendfile, old.fileno()).result() == value(2)


@pytest.mark.parametrize("view", ["", ".linearizable"])
def test_a_splice_after_a_lock_gets_the_whole_new_value(reader, there, view):
    changes = [(value(2), value(5)), (value(5), value(2)), (value(0), value(6)), (b"1\n", b"1\n2\n")]
    for number, ((old, new), has_read) in enumerate(itertools.product(changes, [False, True])):
        write(there.at(name := f"f{number}"), old)
        reader.wait_idle(ignore=["delayed-invalidations"])
        with open(reader.at(view, name), "rb", buffering=0) as file, open(reader.at(view, name), "rb") as other:
            if has_read:
                assert by_sendfile(file.fileno()) == old
                file.seek(0)
            write(there.at(name), new)
            fcntl.flock(file, fcntl.LOCK_SH)
            assert by_sendfile(file.fileno()) == new, number
            assert by_sendfile(other.fileno()) in (old, new), number


@pytest.mark.parametrize("has_watch", [True, False])
@pytest.mark.parametrize("view", ["", ".linearizable"])
def test_tail_follows_in_every_view(store, mount_on, there, tmp_path, view, has_watch):
    """Other readers give the name a new inode while tail keeps the old one."""
    write(there.at("log"), b"0\n")
    with Gateway(store.leader().client_port) as gateway, contextlib.ExitStack() as stack:
        if not has_watch:
            stack.enter_context(gateway.refusing("Watch/Watch", UNAVAILABLE, "not now"))
        path = mount_on(None, source=gateway.url).at(view, "log")
        outputs = {tmp_path / "gnu": ["tail", "-s", "0.01", *["--use-polling"] * is_rust_tool("tail")], tmp_path / "busybox": ["busybox", "tail", "-s", "0"]}
        for output, words in outputs.items():
            tail = stack.enter_context(subprocess.Popen([*words, "-f", path], stdout=stack.enter_context(open(output, "wb"))))
            stack.callback(tail.kill)
        expected = b"0\n"
        for number in range(1, 7):
            wait_until(f"line {number - 1}", lambda expected=expected: all(read(output) == expected for output in outputs))
            with open(path if number == 3 else there.at("log"), "ab") as log:
                log.write(b"%d\n" % number)
            expected += b"%d\n" % number
            if number % 2 == 0:
                read(path)


def test_a_reader_sees_the_size_of_a_newer_value_by_name(reader, there, leased):
    for number, path in enumerate(leased.values(), 1):
        with open(path, "rb"):
            write(there.at("f"), value(number))
            reader.wait_idle(ignore=["delayed-invalidations"])
            assert os.stat(path).st_size == len(value(number))


def test_a_change_does_not_reach_what_waits_in_a_pipe(reader, there, leased):
    """The pipe holds the pages of the kernel's cache, and no copy."""
    for path in leased.values():
        write(there.at("f"), value(2))
        reader.wait_idle(ignore=["delayed-invalidations"])
        out, into = os.pipe()
        with open(path, "rb") as file:
            os.splice(file.fileno(), into, CHUNK)
        os.close(into)
        reader.wait_idle(ignore=["delayed-invalidations"])
        write(there.at("f"), value(0))
        wait_until("the file is shorter", lambda path=path: os.stat(path).st_size == len(value(0)))
        with open(out, "rb") as pipe:
            assert pipe.read() == value(2)


@fewer_readers
def test_every_way_reads_the_generated_files(reader):
    os.mkdir(lease := reader.at(".leases", os.path.basename(reader.path)))
    write(f"{lease}/ttl", b"3600")
    paths = [reader.at(".status", name) for name in ("health", "members", "version", "endpoint", "user")]
    for path in paths + [f"{lease}/{name}" for name in ("ttl", "id", "keepalive", "hold")]:
        assert {name: way(path) for name, way in WAYS.items()} == dict.fromkeys(WAYS, read(path)), path
    for name, way in WAYS.items():
        assert way(reader.at(".status", "metrics.prom")).startswith(b"# HELP"), name
        assert 3000 < int(way(f"{lease}/remaining")) <= 3600, name


def test_a_second_reader_does_not_change_what_a_generated_file_shows(mount):
    first = os.open(mount.at(".status", "counters"), os.O_RDONLY)
    expected = by_pread(first)
    os.mkdir(mount.at("d"))
    assert WAYS["shutil.copyfile"](mount.at(".status", "counters")) != expected
    assert by_sendfile(first) == expected
    os.close(first)


@pytest.mark.parametrize("target", ["| cat", ""])
def test_busybox_cat_follows_a_watch(keys, mount, tmp_path, target):
    since = keys.revision()
    with open(tmp_path / "lines", "wb") as lines:
        command = f"busybox cat .watch/%since/{since}/f {target}"
        cat = subprocess.Popen(["sh", "-c", command], cwd=mount.path, stdout=lines, start_new_session=True)
    try:
        expected = "".join(f"{keys.put(b'f', b'x')} put f\n" for _ in range(3))
        wait_until("cat prints each change", lambda: (tmp_path / "lines").read_text() == expected or cat.poll() is not None)
        assert (tmp_path / "lines").read_text() == expected and cat.poll() is None
    finally:
        os.killpg(cat.pid, 9)
        cat.wait()
        wait_until("the read has ended", lambda: mount.counters()["blocked_calls"] == 0)


def test_a_pipe_gets_each_line_of_a_watch_at_once(keys, mount):
    """On some kernels, a blocked sendfile(2) holds the lock of its pipe. The reader comes only when cat is blocked again."""
    path = mount.at(".watch/%since", str(keys.revision()), "f")
    with subprocess.Popen(["busybox", "cat", path], stdout=subprocess.PIPE) as cat, concurrent.futures.ThreadPoolExecutor(1) as pool:
        try:
            for _ in range(3):
                revision = keys.put(b"f", b"x")
                wait_until("the line is in the pipe", lambda: select.select([cat.stdout], [], [], 0)[0])
                wait_until("cat waits for the next one", lambda: mount.counters()["blocked_calls"] == 1)
                assert pool.submit(cat.stdout.readline).result(WAIT_SECONDS) == b"%d put f\n" % revision
        finally:
            cat.kill()


def test_tools_that_believe_a_size_work_on_the_generated_files(mount, tmp_path):
    for tool in "", "busybox ":
        script = f"{tool}wc -c < health; {tool}tail -n 1 health; {tool}tail -c 2 health; {tool}cp health {tmp_path}; cat {tmp_path}/health"
        assert sh(f"rm -f {tmp_path}/health; {script}", cwd=mount.at(".status")).stdout == "3\nok\nk\nok\n", tool


def test_cp_and_cat_copy_a_generated_file_within_the_mount(mount):
    """They use copy_file_range(2) there, and give up after EIO."""
    assert sh("cp .status/health a && cat .status/health >b && cat a b", cwd=mount.path).stdout == "ok\nok\n"


def test_copy_file_range_copies_within_the_mount(reader, there):
    for number in range(len(SIZES)):
        write(there.at("f"), value(number))
        reader.wait_idle(ignore=["delayed-invalidations"])
        for path in reader.at("f"), reader.linearizable("f"):
            with open(path, "rb") as file, open(reader.at("copy"), "wb") as target:
                while os.copy_file_range(file.fileno(), target.fileno(), CHUNK):
                    pass
            assert read(there.linearizable("copy")) == value(number)


def test_a_server_that_cannot_fall_back_is_served(reader, there):
    """nginx calls fstat(2), and then sendfile(2) for that size."""
    for number in range(len(SIZES)):
        write(there.at("f"), value(number))
        reader.wait_idle(ignore=["delayed-invalidations"])
        for path in reader.at("f"), reader.linearizable("f"):
            with open(path, "rb") as file, tempfile.TemporaryFile() as target:
                os.sendfile(target.fileno(), file.fileno(), 0, os.fstat(file.fileno()).st_size)
                assert os.pread(target.fileno(), CHUNK, 0) == value(number)


def test_a_file_is_mapped_with_the_size_from_before_the_open(reader, there):
    """git calls lstat(2), opens the file and maps it."""
    write(there.at("f"), b"old")
    reader.wait_idle(ignore=["delayed-invalidations"])
    with open(reader.at("f"), "ab"):
        write(there.at("f"), value(4))
        reader.wait_idle(ignore=["delayed-invalidations"])
        script = "git -c safe.directory='*' init -q --bare $D && git --git-dir=$D --work-tree=. add f && git --git-dir=$D show :f"
        assert sh(f"D=$(mktemp -d) && {script}", cwd=reader.path).stdout.encode() == value(4)


@pytest.mark.skipif(os.geteuid() != 0, reason="needs root")
@pytest.mark.parametrize("view", ["", ".linearizable"])
def test_a_bind_mount_of_a_file_shows_each_change(mount, there, tmp_path, view):
    write(mount.at("f"), value(0))
    (bound := tmp_path / "bound").touch()
    subprocess.run(["mount", "--bind", mount.at(view, "f"), bound], check=True)
    try:
        for number, (name, way) in enumerate(2 * list(WAYS.items()), 1):
            with open(bound, "rb") if number == len(WAYS) else contextlib.nullcontext():  # which gives the name another inode
                write(there.at("f"), value(number))
                mount.wait_idle(ignore=["delayed-invalidations"])
            assert way(bound) == value(number), name
    finally:
        subprocess.run(["umount", bound], check=True)


@fewer_readers
def test_a_program_is_started_by_several_processes_at_once(reader, there):
    """execve(2) maps the file without an fstat(2), and a page fault cannot fall back."""
    shutil.copy("/bin/sh", there.at("sh"))  # the true of the Rust coreutils is too large
    reader.wait_idle(ignore=["delayed-invalidations"])
    script = f"for n in $(seq {rounds(150)}); do ./sh -c : || echo failed; done"
    with concurrent.futures.ThreadPoolExecutor(6) as pool:
        assert set(pool.map(lambda _: sh(script, cwd=reader.path).stdout, range(6))) == {""}


def test_a_page_that_is_read_during_an_append_gets_no_zeros(store, mount_on):
    """The kernel raises the size when the write returns, and a splice may be using the page by then."""
    with Gateway(store.leader().client_port) as gateway, concurrent.futures.ThreadPoolExecutor(1) as pool:
        mount = mount_on(None, source=gateway.url)
        write(mount.at("log"), b"1\n")
        with open(mount.at("log"), "ab", buffering=0) as log, open(mount.at("log"), "rb") as file:
            log.write(b"2\n")
            with mmap.mmap(file.fileno(), 0, flags=mmap.MAP_PRIVATE) as mapping, gateway.holding("KV/Txn"):
                calls = len(gateway.calls)
                appended = pool.submit(log.write, b"3\n")
                wait_until("the append is sent", lambda: any(call.endswith("KV/Txn") for call in gateway.calls[calls:]))
                assert mapping[:] == b"1\n2\n"
                page = ctypes.string_at(ctypes.addressof(ctypes.c_char.from_buffer(mapping)), 6)
            assert (appended.result(), page) == (2, b"1\n2\n3\n")


def test_a_ttl_is_not_read_as_empty_beside_its_writer(store, mount_on, clock):
    mount = mount_on(store.followers()[0], clock=clock)
    os.mkdir(lease := mount.at(".leases", os.path.basename(mount.path)))
    write(f"{lease}/ttl", b"3600")
    with clock.slowed(), meanwhile(lambda: write(f"{lease}/ttl", b"3600")):
        assert {WAYS["busybox cat"](f"{lease}/ttl") for _ in range(rounds(40))} == {b"3600\n"}


@pytest.fixture
def contained(raftfs, store, prefix, there, tmp_path):
    """A mount with the file f. raftfs runs in a container, and the readers outside of it."""
    if os.geteuid() != 0:
        pytest.skip("needs root")
    (apart := tmp_path / "apart").write_text(f'#!/bin/sh\nexec unshare --pid --fork --kill-child {raftfs} "$@"\n')
    apart.chmod(0o755)
    write(there.at("f"), value(0))
    with mounts.Mount(str(apart), store.leader().client_url, [f"prefix={prefix}", PATIENT]) as mount:
        mount.wait_idle()
        yield mount


def test_readers_without_a_process_id_do_not_cut_each_other(contained, there):
    paths = rounds(500) * [contained.at("f"), contained.linearizable("f")]
    with meanwhile(Writer(there.at("f"))), concurrent.futures.ThreadPoolExecutor(4) as pool:
        list(pool.map(lambda path: number_of(WAYS["by_read after fstat"](path)), paths))


def test_a_reader_without_a_process_id_maps_the_revision_of_its_size(contained, there):
    """The link leads to the inode that has lost its name, as does a path walk just before the change."""
    write(there.at("f"), value(2))
    contained.wait_idle()
    with open(contained.at("f"), "rb") as first:
        write(there.at("f"), value(3))
        contained.wait_idle()
        with open(f"/proc/self/fd/{first.fileno()}", "rb") as second, mmap.mmap(second.fileno(), 0, flags=mmap.MAP_PRIVATE) as mapping:
            first.close()
            contained.wait_idle()
            number_of(mapping[:])


def test_a_second_reader_does_not_leave_the_kernel_with_too_large_a_size(contained, there):
    """With that size, the first reader could get the zeros at the end of its last page."""

    def change(number):
        write(there.at("f"), value(number))
        contained.wait_idle()

    change(4)
    assert read(contained.at("f")) == value(4)
    change(5)
    with contextlib.ExitStack() as stack:
        stack.callback(os.close, first := os.open(contained.at("f"), os.O_RDONLY))
        change(6)
        stack.callback(os.close, os.open(link := f"/proc/{os.getpid()}/fd/{first}", os.O_RDONLY))
        contained.wait_idle()
        assert os.fstat(first).st_size == len(value(5))
        assert int(sh(f"stat --cached=always -Lc %s {link}").stdout) == len(value(5))
        assert by_sendfile(first) == value(5)
