# SPDX-License-Identifier: Apache-2.0
"""
Below .linearizable/, a listing and the first stat of each listed name by the same process count as one read. Every other call is a
separate read.
"""

import concurrent.futures
import errno
import os
import shutil

import pytest
import tiers
from call_counts import counting
from conftest import read, rounds, sh, write

FILES = 300
LS = "ls -s" if b"llistxattr" in read(shutil.which("ls")) else "ls -l"  # raftfs(8): listxattr is a read of its own


@pytest.fixture
def somebody():
    """somebody(call, ...) runs the call on another thread, which the kernel reports as a different process."""
    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        yield lambda *call: pool.submit(*call).result()


def size(path):
    return os.stat(path).st_size


def test_ls_needs_few_requests(store, mount_on, keys, clock):
    mount = mount_on(store[0], clock=clock)
    for i in range(FILES):
        keys.put(b"d/%03d" % i, b"x" * (i % 9))

    def calls(command):
        with counting(mount, slowdown=1000) as cost:  # a listing serves stats only for the next 100 ms
            sh(command, cwd=mount.path)
        return cost["store_requests"]

    if "etcd" in store[0].program:
        sh("ls -l .linearizable/d", cwd=mount.path)  # etcd lists no sizes, so the first ls looks up many names one by one
    assert calls(f"{LS} .linearizable/d") < 30
    if "etcd" not in store[0].program:  # etcd reports sizes only by sending the values, on request
        assert calls("find .linearizable/d -size -9") < 30


def test_a_listing_shows_all_earlier_writes(mount, keys):
    for i in range(rounds(tiers.size(25, 100))):
        keys.put(b"d/f", b"x" * i)
        keys.put(b"d/%d" % i, b"")
        with os.scandir(mount.linearizable("d")) as entries:
            sizes = {entry.name: entry.stat().st_size for entry in entries}
        assert sizes["f"] == i
        assert len(sizes) == i + 2


def test_a_second_stat_is_another_read(mount, keys):
    path = mount.linearizable("d", "f")
    for i in range(rounds(tiers.size(25, 100))):
        keys.put(b"d/f", b"x" * i)
        os.listdir(mount.linearizable("d"))
        assert size(path) == i
        keys.put(b"d/f", b"x" * (i + 1))
        assert size(path) == i + 1


def test_another_process_does_not_use_the_listing(mount, keys, somebody):
    path = mount.linearizable("d", "f")
    for i in range(rounds(tiers.size(25, 100))):
        keys.put(b"d/f", b"x" * i)
        os.listdir(mount.linearizable("d"))
        keys.put(b"d/f", b"x" * (i + 1))
        assert somebody(size, path) == i + 1
        assert somebody(read, path) == b"x" * (i + 1)


def fails_with(error, call, *args):
    with pytest.raises(OSError) as caught:
        call(*args)
    assert caught.value.errno == error


def test_a_removed_file_is_gone_for_other_processes(mount, keys, somebody):
    path = mount.linearizable("d", "f")
    keys.put(b"d/stays", b"")
    for _ in range(rounds(tiers.size(6, 20))):
        for call in (os.stat, os.listdir, os.readlink, read):
            keys.put(b"d/f", b"x")
            os.listdir(mount.linearizable("d"))
            keys.delete(b"d/f")
            somebody(fails_with, errno.ENOENT, call, path)
        keys.put(b"d/f", b"x")
        os.listdir(mount.linearizable("d"))
        keys.delete(b"d/f")
        assert not somebody(os.access, path, os.F_OK)
        somebody(os.mkdir, path)
        os.rmdir(path)


def test_a_directory_that_was_removed_is_gone(mount, keys, somebody):
    path = mount.linearizable("d", "sub")
    for _ in range(rounds(tiers.size(6, 20))):
        for call in (os.stat, os.listdir, os.chdir, lambda path: os.mkdir(path + "/x")):
            keys.put(b"d/sub/f", b"x")
            os.listdir(mount.linearizable("d"))
            os.listdir(path)
            keys.delete(b"d/sub/f")
            somebody(fails_with, errno.ENOENT, call, path)
            fails_with(errno.ENOENT, os.listdir, path)


def test_a_directory_that_became_a_link_is_followed(two, somebody):
    here, there = two
    for name in (".", "other"):
        os.makedirs(there.at(name, "tree"), exist_ok=True)
    write(there.at("other", "f"), b"the other one")
    path = here.linearizable("now", "f")
    for _ in range(rounds(tiers.size(4, 10))):
        os.mkdir(there.at("now"))
        write(there.at("now", "f"), b"one")
        for call in (lambda call, *args: call(*args), somebody):
            assert call(read, path) == b"one"
        os.unlink(there.at("now", "f"))
        os.rmdir(there.at("now"))
        os.symlink("other", there.at("now"))
        for call in (lambda call, *args: call(*args), somebody):
            assert call(read, path) == b"the other one"
            assert call(size, path) == 13
        os.unlink(there.at("now"))


def test_the_call_after_a_listing_sees_the_current_directory(store, mount_on, there, clock):
    """The next call is a separate read, even if the same process makes it at once, and whatever happened to the directory."""
    here = mount_on(store.followers()[0], clock=clock)
    clock.set_slowdown()  # a listing serves lookups only for the next 100 ms
    path, names = here.linearizable("d"), [f"{i:02}" for i in range(tiers.size(16, 40))]  # more than READ_REUSE_STREAK

    def stat_all():
        for name in os.listdir(path):
            os.stat(os.path.join(path, name))

    def fill():
        os.mkdir(there.at("d"))
        for name in names:
            write(there.at("d", name), b"x")

    def only_new_is_missing(_call, name, _why):
        assert os.path.basename(name) == "new", "only a plain listing made before its removal may still have it"

    os.mkdir(there.at("other"))
    for _ in range(rounds(tiers.size(1, 3))):
        for make in (lambda: None, lambda: write(there.at("d"), b"file"), lambda: os.symlink("other", there.at("d"))):
            fill()
            stat_all()
            os.mkdir(path + "/new")
            fails_with(errno.ENOENT, os.stat, path + "/nothing")
            os.rmdir(path + "/new")
            stat_all()
            shutil.rmtree(there.at("d"), onerror=only_new_is_missing)
            make()
            if os.path.islink(there.at("d")):
                write(there.at("other", "f"), b"1234")
                assert size(path + "/f") == 4
                assert os.listdir(path) == ["f"]
            else:
                error = errno.ENOTDIR if os.path.exists(there.at("d")) else errno.ENOENT
                fails_with(error, os.mkdir, path + "/new")
                fails_with(error, os.stat, path + "/new")
                fails_with(error, os.listdir, path)
            if os.path.lexists(there.at("d")):
                os.unlink(there.at("d"))


def test_calls_relative_to_an_open_directory_see_its_current_entries(mount, keys, somebody):
    """With a directory descriptor, the kernel has no path that it could look up again."""
    keys.put(b"d/f", b"x")
    directory = os.open(mount.linearizable("d"), os.O_RDONLY | os.O_DIRECTORY)
    try:
        for _ in range(rounds(tiers.size(6, 20))):
            os.listdir(mount.linearizable("d"))
            fails_with(errno.ENOENT, lambda: os.stat("nothing", dir_fd=directory))
            os.close(os.open(".", os.O_RDONLY | os.O_DIRECTORY, dir_fd=directory))
            assert os.stat("f", dir_fd=directory).st_size == 1
            os.close(os.open("new", os.O_CREAT | os.O_EXCL | os.O_WRONLY, dir_fd=directory))
            os.unlink("new", dir_fd=directory)
    finally:
        os.close(directory)
