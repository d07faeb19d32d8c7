# SPDX-License-Identifier: Apache-2.0
"""What shells and tools do is one revision, in the store when it returned, and never seen half."""

import concurrent.futures
import contextlib
import errno
import os
import signal
import stat

import pytest
import tiers
from call_counts import counting
from conftest import WAIT_SECONDS, read, sh, wait_until, write
from rust_tools import DD, is_rust_tool

PAGE = 4096


@pytest.fixture
def mount(store, mount_on, clock):
    return mount_on(store.followers()[0], clock=clock)


@pytest.fixture
def slowed(mount):
    """Keeps the timer that commits held writes after a second from firing."""
    with mount.clock.slowed():
        yield


@pytest.mark.parametrize("shell", ["bash", "dash"])
@pytest.mark.parametrize("before", [None, b"a longer value from before\n"], ids=["new", "old"])
def test_echo_is_one_revision(keys, mount, shell, before):
    if before:
        write(mount.at("f"), before)
    revision, version = keys.revision(), keys.version(b"f")
    sh("echo v > f", shell, cwd=mount.path)
    assert keys.get(b"f") == b"v\n"
    assert keys.version(b"f") == version + 1
    assert keys.revision() == revision + 1


COMMANDS = {
    "printf": ("printf %s v > f", b"v"),
    "cp": ("cp {small} f", b"s" * 100),
    "cp a page": ("cp {page} f", b"p" * PAGE),
    "cat big": ("cat {big} > f", b"b" * 1000000),
    "cp big": ("cp {big} f", b"b" * 1000000),
    "dd": (DD + " if={pages} of=f bs=4096 status=none", b"q" * 3 * PAGE),
    "dd with fsync": (DD + " if={pages} of=f bs=4096 conv=fsync status=none", b"q" * 3 * PAGE),
    "tee": ("echo v | tee f", b"v\n"),
    "stdio": ("seq 1 5000 | sed -n p > f", b"".join(b"%d\n" % i for i in range(1, 5001))),
    "a here document": ("cat > f <<END\none\ntwo\nEND", b"one\ntwo\n"),
    "a command list": ("{{ cat {small}; }} > f", b"s" * 100),
}


@pytest.mark.parametrize("what", COMMANDS)
@pytest.mark.parametrize("before", [None, b"the value from before"], ids=["new", "old"])
def test_tools_make_one_revision(keys, mount, slowed, tmp_path, what, before):
    files = {"small": b"s" * 100, "page": b"p" * PAGE, "pages": b"q" * 3 * PAGE, "big": b"b" * 1000000}
    for name, data in files.items():
        (tmp_path / name).write_bytes(data)
    command, expected = COMMANDS[what]
    if before:
        write(mount.at("f"), before)
    first = keys.revision() + 1
    sh(command.format(**{name: tmp_path / name for name in files}), cwd=mount.path)
    last = keys.revision()
    assert keys.get(b"f") == expected == read(mount.at("f"))
    seen = [keys.get(b"f", revision) for revision in range(first, last + 1)]
    if what.startswith("cp") and not before and seen[:1] == [b""]:
        del seen[0]  # GNU cp makes a new file with O_EXCL, and who wins that must be known before there is a value
    if what.startswith("cp") and not before and is_rust_tool("cp"):
        assert keys.history(b"f") == [expected]
        del seen[1:2]  # the Rust cp creates a file with mode 0600, and then changes the mode
    assert seen == [expected], f"{len(seen)} revisions of {[len(value) if value is not None else None for value in seen]} bytes"


def test_jq(keys, mount, slowed):
    sh("command -v jq >/dev/null && jq -n '[range(3000)]' > f", cwd=mount.path, check=False)
    if keys.get(b"f") is None:
        pytest.skip("no jq")
    assert keys.version(b"f") == 1
    assert keys.get(b"f").endswith(b"]\n")


def test_truncation_alone_is_a_revision_at_the_end(keys, mount):
    write(mount.at("f"), b"value")
    version = keys.version(b"f")
    fd = os.open(mount.at("f"), os.O_WRONLY | os.O_TRUNC)
    assert keys.get(b"f") == b"value", "the truncation waits for the first write"
    assert os.fstat(fd).st_size == 0, "whoever writes it finds it empty at once"
    assert read(mount.at("f")) == b"value", "the others see what is committed"
    os.close(fd)
    wait_until("it is empty", lambda: keys.get(b"f") == b"")
    assert keys.version(b"f") == version + 1


def test_a_file_is_made_by_touch_and_by_colon(keys, mount):
    sh("touch a; : > b; > c", cwd=mount.path)
    wait_until("all are there", lambda: keys.all() == {b"a": b"", b"b": b"", b"c": b""})


def test_append_is_a_revision_a_write(keys, mount):
    for i in range(5):
        sh(f"echo line {i} >> log", cwd=mount.path)
    assert keys.get(b"log") == b"".join(b"line %d\n" % i for i in range(5))
    assert keys.version(b"log") == 1 + 5, "it is made, empty, and written five times"


def test_writes_in_place_merge(keys, mount):
    write(mount.at("f"), b"0123456789")
    fd = os.open(mount.at("f"), os.O_RDWR)
    assert os.pwrite(fd, b"AB", 2) == 2
    assert keys.get(b"f") == b"01AB456789"
    keys.put(b"f", b"abcdefghij")
    assert os.pwrite(fd, b"Z", 9) == 1
    assert keys.get(b"f") == b"abcdefghiZ"
    assert os.pwrite(fd, b"!", 12) == 1
    assert keys.get(b"f") == b"abcdefghiZ\0\0!"
    os.close(fd)


def test_truncate(keys, mount):
    write(mount.at("f"), b"0123456789")
    os.truncate(mount.at("f"), 4)
    assert keys.get(b"f") == b"0123" == read(mount.at("f"))
    os.truncate(mount.at("f"), 6)
    assert keys.get(b"f") == b"0123\0\0" == read(mount.at("f"))
    fd = os.open(mount.at("f"), os.O_RDWR)
    os.ftruncate(fd, 0)
    os.close(fd)
    wait_until("it is empty", lambda: keys.get(b"f") == b"")


@pytest.mark.parametrize("flags", [os.O_RDONLY, os.O_WRONLY], ids=["by reading", "by writing"])
def test_who_empties_a_file_finds_it_empty(keys, mount, slowed, flags):
    """A read waits for the commit for up to half a second, and looks again after a pause of 10 ms."""
    with concurrent.futures.ThreadPoolExecutor(1) as pool:

        def empty_and_read():
            os.close(os.open(mount.at("f"), flags | os.O_TRUNC))  # it does not wait for the commit
            return read(mount.at("f")), read(mount.linearizable("f"))

        for _ in range(tiers.size(8, 30)):
            write(mount.at("f"), b"old")
            found = pool.submit(empty_and_read)
            wait_until("it is committed", lambda: keys.get(b"f") == b"")
            mount.wait_idle(ignore=["delayed-invalidations", "requests"])
            mount.clock.advance(0.1)
            assert found.result() == (b"", b"")


def test_sync_writes_commit_at_once(keys, mount):
    fd = os.open(mount.at("f"), os.O_WRONLY | os.O_CREAT | os.O_SYNC)
    os.write(fd, b"p" * PAGE)
    assert keys.get(b"f") == b"p" * PAGE
    os.close(fd)


def test_a_held_page_is_committed_by_fsync(keys, mount, slowed):
    fd = os.open(mount.at("f"), os.O_WRONLY | os.O_CREAT | os.O_TRUNC)
    os.write(fd, b"p" * PAGE)
    assert keys.get(b"f") in (None, b"")
    os.fsync(fd)
    assert keys.get(b"f") == b"p" * PAGE
    os.write(fd, b"q" * PAGE)
    assert os.fstat(fd).st_size == 2 * PAGE
    os.close(fd)
    assert keys.get(b"f") == b"p" * PAGE + b"q" * PAGE


@pytest.mark.parametrize("mode, writes, versions", [("write", 3, 3), ("close", 3, 1)])
def test_commit_modes(keys, store, mount_on, mode, writes, versions):
    mount = mount_on(store[0], f"commit={mode}")
    fd = os.open(mount.at("f"), os.O_WRONLY | os.O_CREAT | os.O_TRUNC)
    for i in range(writes):
        os.write(fd, b"%d" % i)
    os.close(fd)
    assert keys.get(b"f") == b"012"
    assert keys.version(b"f") == versions


def test_a_value_too_large_leaves_the_old_one(keys, mount, slowed, tmp_path):
    write(mount.at("f"), b"old")
    (tmp_path / "large").write_bytes(b"x" * (2 << 20))
    with pytest.raises(OSError) as caught:
        with open(mount.at("f"), "wb", buffering=0) as file:
            for _ in range(32):
                file.write(b"x" * (128 << 10))
            os.fsync(file.fileno())
    assert caught.value.errno == errno.EFBIG
    assert keys.get(b"f") == b"old"
    assert sh(f"cat {tmp_path / 'large'} > f", cwd=mount.path, check=False).returncode != 0
    assert keys.get(b"f") == b"old"
    mount.clock.set_slowdown(1)
    wait_until("it reads as before", lambda: read(mount.at("f")) == b"old")
    with pytest.raises(OSError) as caught:
        os.truncate(mount.at("f"), 1 << 40)
    assert caught.value.errno == errno.EFBIG
    assert keys.get(b"f") == b"old"
    write(mount.at("f"), b"new")
    assert keys.get(b"f") == b"new"


TOO_LARGE = {
    "cp": "cp {large} f",
    "cp of holes": "cp --sparse=always {holes} f",
    "cat": "cat {large} > f",
    "noclobber": "set -C; cat {large} > f",
    "dd": DD + " if={large} of=f bs=64K",
    "dd, at the end": "dd if={large} of=f bs=1M seek=100 count=1 conv=notrunc",
    "install": "install {large} f",
    "python": "python3 -c 'open(\"f\", \"xb\").write(bytes(3 << 20))'",
}


@pytest.fixture(scope="session")
def too_large(tmp_path_factory):
    """Files with more than a server takes."""
    directory = tmp_path_factory.mktemp("large")
    large, holes = directory / "large", directory / "holes"
    large.write_bytes(b"x" * (2 << 20))
    with open(holes, "wb") as file:
        file.truncate(100 << 20)
    return {"large": large, "holes": holes}


@pytest.mark.parametrize("tool", TOO_LARGE)
def test_a_file_that_is_too_large_leaves_nothing_behind(keys, mount, slowed, too_large, tool):
    keys.put(b"d/other", b"x")
    mount.wait_idle(ignore=["delayed-invalidations"])
    done = sh(TOO_LARGE[tool].format(**too_large), cwd=mount.at("d"), check=False)
    assert done.returncode != 0 and "too large" in done.stderr, done
    assert keys.all() == {b"d/other": b"x"}
    assert os.listdir(mount.at("d")) == ["other"]
    mount.clock.set_slowdown(1)
    wait_until("the kernel has heard of it", lambda: not os.path.exists(mount.at("d", "f")))


@pytest.mark.parametrize("tool", [tool for tool in TOO_LARGE if tool not in ("noclobber", "install")])
def test_a_file_that_is_too_large_leaves_the_old_one(keys, mount, slowed, too_large, tool):
    write(mount.at("f"), b"old")
    assert sh(TOO_LARGE[tool].replace('"xb"', '"wb"').format(**too_large), cwd=mount.path, check=False).returncode != 0
    os.mkdir(mount.at("after"))  # what the end of the handle had to commit is there before
    assert keys.history(b"f") == [b"old"]
    assert read(mount.at("f")) == b"old"


def test_a_long_write_is_one_revision(keys, mount, slowed):
    """The kernel cuts it; where, depends on where in a page the data begins."""
    data = bytearray(b"x" * (1300 << 10))
    for begin in (0, 1, 2048, 4095):
        fd = os.open(mount.at("f"), os.O_WRONLY | os.O_CREAT | os.O_TRUNC)
        assert os.write(fd, memoryview(data)[begin:]) == len(data) - begin
        os.close(fd)
        assert keys.get(b"f") == data[begin:]
    assert keys.version(b"f") == 4


def test_an_empty_file_stays_when_what_was_to_replace_it_is_too_large(keys, mount, slowed, too_large):
    """Somebody wanted it to be there, or has changed it meanwhile."""
    sh("touch f", cwd=mount.path)
    assert sh(f"cp {too_large['large']} f", cwd=mount.path, check=False).returncode != 0
    assert keys.all() == {b"f": b""}
    fd = os.open(mount.at("g"), os.O_WRONLY | os.O_CREAT | os.O_EXCL)
    with pytest.raises(OSError) as caught:
        os.pwrite(fd, b"x", 1 << 30)
    assert caught.value.errno == errno.EFBIG
    keys.put(b"g", b"")
    os.close(fd)
    assert keys.all() == {b"f": b"", b"g": b""}


@pytest.mark.parametrize("command", ["truncate -s 60M $f", "echo x | dd of=$f bs=1M seek=60 conv=notrunc", "cp $sparse $f"])
def test_a_hole_that_no_store_takes_is_refused_without_an_upload(keys, mount, tmp_path, command):
    sh("head -c 4096 /dev/urandom >sparse; truncate -s 60M sparse", cwd=tmp_path)
    write(mount.at("old"), b"content")
    with counting(mount) as cost:
        for name in ("old", "new"):
            assert "File too large" in sh(f"f={name} sparse={tmp_path}/sparse; {command}", cwd=mount.path, check=False).stderr
    assert cost["store_sent_bytes"] < 10_000
    assert "size limit" in mount.last_error()["cause"]
    assert keys.all() == {b"old": b"content"}


def test_a_removed_file_takes_a_large_hole(mount):
    with open(mount.at("f"), "w+b", buffering=0) as file:
        os.unlink(mount.at("f"))
        file.truncate(16 << 20)
        assert os.pread(file.fileno(), 2, (16 << 20) - 1) == b"\0"


def test_as_large_as_can_be(keys, mount):
    write(mount.at("f"), b"")
    with open(mount.at("f"), "wb", buffering=0) as file:
        for _ in range(10):
            file.write(b"x" * (140 << 10))
    assert keys.get(b"f") == b"x" * (1400 << 10) == read(mount.at("f"))


def test_rename(keys, mount):
    write(mount.at("a"), b"of a")
    write(mount.at("b"), b"of b")
    revision = keys.revision()
    os.rename(mount.at("a"), mount.at("b"))
    assert keys.revision() == revision + 1
    assert keys.all() == {b"b": b"of a"}
    assert os.listdir(mount.path) == ["b"]
    os.mkdir(mount.at("d"))
    os.rename(mount.at("b"), mount.at("d", "c"))
    assert keys.all() == {b"d/": b"", b"d/c": b"of a"}
    with pytest.raises(FileNotFoundError):
        os.rename(mount.at("gone"), mount.at("x"))
    os.mkdir(mount.at("e"))
    with pytest.raises(IsADirectoryError):
        os.rename(mount.at("d", "c"), mount.at("e"))


def test_sed_in_place_and_editors(keys, mount):
    write(mount.at("f"), b"color = red\n")
    sh("sed -i s/red/blue/ f", cwd=mount.path)
    assert keys.all() == {b"f": b"color = blue\n"}
    sh("cp f f.new && mv f.new f", cwd=mount.path)
    assert keys.all() == {b"f": b"color = blue\n"}


def test_an_unlinked_file_lives_on_in_its_handles(keys, mount):
    write(mount.at("f"), b"value")
    fd = os.open(mount.at("f"), os.O_RDWR)
    os.unlink(mount.at("f"))
    assert keys.all() == {} and os.listdir(mount.path) == []
    assert os.pread(fd, 100, 0) == b"value"
    assert os.pwrite(fd, b"VAL", 0) == 3
    assert os.pread(fd, 100, 0) == b"VALue"
    assert os.fstat(fd).st_nlink == 0
    os.close(fd)
    assert keys.all() == {}


def test_removed_elsewhere_while_open(keys, mount):
    write(mount.at("f"), b"value")
    fd = os.open(mount.at("f"), os.O_RDWR)
    assert os.pread(fd, 100, 0) == b"value"
    keys.delete(b"f")
    wait_until("it is gone", lambda: not os.path.exists(mount.at("f")))
    with pytest.raises(OSError) as caught:
        os.pwrite(fd, b"x", 0)
    assert caught.value.errno == errno.ESTALE
    os.close(fd)
    assert keys.all() == {}


def test_refusals(mount):
    os.mkdir(mount.at("d"))
    write(mount.at("d", "f"), b"x")
    cases = [
        (errno.ENOTEMPTY, lambda: os.rmdir(mount.at("d"))),
        (errno.EEXIST, lambda: os.mkdir(mount.at("d"))),
        (errno.EEXIST, lambda: os.mkdir(mount.at("d", "f"))),
        (errno.EISDIR, lambda: os.open(mount.at("d"), os.O_WRONLY)),
        (errno.EISDIR, lambda: os.unlink(mount.at("d"))),
        (errno.ENOTDIR, lambda: os.rmdir(mount.at("d", "f"))),
        (errno.ENOTDIR, lambda: os.stat(mount.at("d", "f", "g"))),
        (errno.ENOTDIR, lambda: write(mount.at("d", "f", "g"), b"x")),
        (errno.ENOENT, lambda: os.unlink(mount.at("gone"))),
        (errno.ENOENT, lambda: os.rmdir(mount.at("gone"))),
        (errno.ENOENT, lambda: write(mount.at("gone", "f"), b"x")),
        (errno.EPERM, lambda: os.link(mount.at("d", "f"), mount.at("l"))),
        (errno.EPERM, lambda: os.mkfifo(mount.at("fifo"))),
        (errno.EPERM, lambda: os.mknod(mount.at("dev"), stat.S_IFCHR | 0o600, os.makedev(1, 3))),
    ]
    for expected, call in cases:
        with pytest.raises(OSError) as caught:
            call()
        got = caught.value.errno
        assert got == expected, f"{errno.errorcode[got]}, not {errno.errorcode[expected]}: {caught.value}"


def test_a_read_only_mount(keys, store, mount_on):
    keys.put(b"f", b"value")
    mount = mount_on(store[0], "ro")
    wait_until("it is there", lambda: read(mount.at("f")) == b"value")
    for call in (lambda: write(mount.at("g"), b"x"), lambda: os.unlink(mount.at("f")), lambda: os.mkdir(mount.at("d"))):
        with pytest.raises(OSError) as caught:
            call()
        assert caught.value.errno == errno.EROFS


def test_attributes(mount):
    write(mount.at("f"), b"12345")
    os.mkdir(mount.at("d"))
    file, directory = os.stat(mount.at("f")), os.stat(mount.at("d"))
    assert stat.S_IFMT(file.st_mode) == stat.S_IFREG and file.st_mode & 0o777 == 0o644
    assert stat.S_IFMT(directory.st_mode) == stat.S_IFDIR and directory.st_mode & 0o777 == 0o755
    assert file.st_size == 5 and directory.st_nlink == 1
    assert (file.st_uid, file.st_gid) == (os.geteuid(), os.getegid())
    assert file.st_ino not in (0, directory.st_ino, os.stat(mount.linearizable("f")).st_ino)


def test_df_tells_how_many_files_there_are_and_that_there_is_room_for_more(mount, keys):
    for name in (b"a", b"b", b"c"):
        keys.put(name, b"x")
    wait_until("it has heard of them", lambda: os.path.exists(mount.at("c")))
    room = os.statvfs(mount.path)
    assert room.f_files - room.f_ffree == 3
    assert 0 < room.f_favail < room.f_files and 0 < room.f_bavail <= room.f_blocks
    assert " 1% " in sh("df -i .", cwd=mount.path).stdout


@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGINT, signal.SIGHUP])
def test_what_handles_hold_is_committed_when_raftfs_is_told_to_end(mount, keys, slowed, number):
    fd = os.open(mount.at("f"), os.O_WRONLY | os.O_CREAT | os.O_TRUNC)
    try:
        os.write(fd, b"x" * 4096)  # may be the middle of a stream: held
        assert keys.version(b"f") == 0
        mount.process.send_signal(number)
        assert mount.process.wait(WAIT_SECONDS) == 0
        assert keys.get(b"f") == b"x" * 4096
        assert not os.path.ismount(mount.path)
    finally:
        with contextlib.suppress(OSError):  # nobody answers any more
            os.close(fd)


def test_a_close_does_not_commit_the_truncation_of_another(keys, mount):
    """Two write one after the other, each in one revision; the first closes when the second has opened and not written yet."""
    first = os.open(mount.at("f"), os.O_WRONLY | os.O_CREAT | os.O_TRUNC)
    os.write(first, b"one")
    second = os.open(mount.at("f"), os.O_WRONLY | os.O_CREAT | os.O_TRUNC)
    os.close(first)
    os.write(second, b"two")
    os.close(second)
    assert keys.get(b"f") == b"two" == read(mount.at("f"))
    assert keys.version(b"f") == 2, "it was empty in between"
