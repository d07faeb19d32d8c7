# SPDX-License-Identifier: Apache-2.0
# ruff: noqa: F811
"""A call inside a directory stays there, although this mount renames or exchanges that directory during the call."""

import contextlib
import os
import stat

import pytest
from call_counts import CountingProxy
from conftest import read, refusal, sh, wait_until, write
from file_calls import exchange
from late_events import keys, opened, other, proxy  # noqa: F401
from stalls import one_thread, start


def exchange_d(mount):
    exchange(mount, "d", "e")


def rename_d(mount):
    os.rename(mount.at("d"), mount.at("z"))


def overtake(proxy, mount, call, move=exchange_d):
    """Runs call(descriptor of d) while the move's request is on its way. The store gets the call's requests after the move."""
    with opened(mount.at("d")) as fd, one_thread() as mover, one_thread() as caller, contextlib.ExitStack() as held_call:
        with proxy.holding("Tree/Move"):
            moving = mover.submit(move, mount)
            wait_until("the move is held", lambda: proxy.calls[-1].endswith("Tree/Move"))
            held_call.enter_context(proxy.holding("KV/Txn"))
            calling = start(caller, mount, call, fd)
            proxy.calls.clear()
        wait_until("the store has responded", lambda: moving.done() or any(path.endswith("KV/Txn") for path in proxy.calls))
        held_call.close()
        moving.result()
        return calling.result()


@pytest.fixture
def mount(proxy, mount_on, other, clock):
    sh("mkdir d e; echo 1 >d/one; echo 2 >e/two", cwd=other.path)
    made = mount_on(proxy, clock=clock)
    made.wait_idle()
    with clock.slowed():
        yield made


def test_a_lookup_finds_no_file_of_the_other_directory(proxy, mount):
    assert not overtake(proxy, mount, lambda fd: os.access("two", os.F_OK, dir_fd=fd))
    assert not os.path.exists(mount.at("e/two"))


def test_a_removal_takes_no_file_of_the_other_directory(proxy, mount, other):
    sh("echo 3 >e/one", cwd=other.path)
    mount.wait_idle()
    os.stat(mount.at("d/one"))
    overtake(proxy, mount, lambda fd: os.unlink("one", dir_fd=fd))
    assert sh("find d e -type f | sort", cwd=other.linearizable("")).stdout.split() == ["d/one", "d/two"]


def test_a_listing_has_no_name_of_the_other_directory(proxy, mount):
    assert overtake(proxy, mount, os.listdir) == ["one"]


def test_a_file_gets_no_content_of_the_other_directory(proxy, mount, other):
    """A listing brings only the size of a long file, so the open has to read it."""
    for name in "de":
        write(other.at(name, "long"), name.encode() * 100_000)
    mount.wait_idle()
    assert "long" in os.listdir(mount.at("d"))
    overtake(proxy, mount, lambda fd: os.close(os.open("long", os.O_RDONLY, dir_fd=fd)))
    assert set(read(mount.at("e/long"))) == set(b"d")


def append(fd):
    with open(os.open("one", os.O_WRONLY | os.O_APPEND, dir_fd=fd), "wb") as file:
        file.write(b"more\n")


def test_an_append_takes_no_content_of_the_other_directory(proxy, mount, other):
    sh("echo 3 >e/one", cwd=other.path)
    mount.wait_idle()
    read(mount.at("d/one"))
    overtake(proxy, mount, append)
    assert (read(other.linearizable("e/one")), read(other.linearizable("d/one"))) == (b"1\nmore\n", b"3\n")


def test_the_removal_of_an_open_file_takes_no_file_of_the_other_directory(proxy, mount, other):
    sh("echo 3 >e/one", cwd=other.path)
    mount.wait_idle()
    with open(mount.at("d/one"), "r+b"):
        overtake(proxy, mount, lambda fd: os.unlink("one", dir_fd=fd))
    assert sh("find d e -type f | sort", cwd=other.linearizable("")).stdout.split() == ["d/one", "d/two"]


@pytest.mark.parametrize(("move", "new_name"), [(exchange_d, "e"), (rename_d, "z")], ids=["exchange", "rename"])
@pytest.mark.parametrize(
    ("call", "names"),
    [
        (lambda fd: os.mkdir("new", dir_fd=fd), ["empty", "new", "one"]),
        (lambda fd: os.symlink("one", "new", dir_fd=fd), ["empty", "new", "one"]),
        (lambda fd: os.rename("one", "new", src_dir_fd=fd, dst_dir_fd=fd), ["empty", "new"]),
        (lambda fd: os.rmdir("empty", dir_fd=fd), ["one"]),
    ],
    ids=["mkdir", "symlink", "rename", "rmdir"],
)
def test_a_change_of_names_follows_its_directory(proxy, mount, other, move, new_name, call, names):
    sh("mkdir d/empty; ls -l d; ! test -e d/new", cwd=mount.path)
    overtake(proxy, mount, call, move)
    assert sorted(os.listdir(other.linearizable(new_name))) == names


def test_a_chmod_follows_its_directory(proxy, mount, other):
    overtake(proxy, mount, lambda fd: os.fchmod(fd, 0o700))
    assert stat.S_IMODE(os.stat(other.linearizable("e")).st_mode) == 0o700


def read_one(fd):
    with open(os.open("one", os.O_RDONLY, dir_fd=fd), "rb") as file:
        return file.read()


@pytest.mark.parametrize("move", [exchange_d, rename_d], ids=["exchange", "rename"])
@pytest.mark.parametrize(("call", "result"), [(read_one, b"1\n"), (os.listdir, ["one", "sub"])], ids=["read", "list"])
def test_a_read_that_sees_the_move_first_keeps_its_directory(alone, other, mount_on, clock, move, call, result):
    """A file is open, so the mount reads its old key after the move, and only then moves the inodes."""
    sh("mkdir -p d/sub e; echo 1 >d/one; echo 2 >e/one; touch d/sub/in-use", cwd=other.path)
    with contextlib.closing(CountingProxy(alone.client_port, clock)) as proxy, one_thread() as mover, one_thread() as caller:
        mount = mount_on(None, source=proxy.url, clock=clock)
        mount.wait_idle()
        with clock.slowed(), opened(mount.at("d")) as fd, opened(mount.at("d/sub/in-use")):
            with proxy.holding(containing=b"in-use") as wait_held:
                moving = mover.submit(move, mount)
                wait_held()
                calling = start(caller, mount, call, fd)
                read(mount.at(".status", "revision"))  # its response follows that of the call
            moving.result()
            assert calling.result() == result
            assert read_one(fd) == b"1\n"


def test_a_read_does_not_wait_for_the_next_attempt_of_a_move(proxy, mount, keys):
    with opened(mount.at("d")) as fd, one_thread() as mover, one_thread() as caller:
        with proxy.holding("Tree/Move"):
            moving = mover.submit(refusal, lambda: rename_d(mount))
            wait_until("the move is held", lambda: proxy.calls[-1].endswith("Tree/Move"))
            proxy.drop("Tree/Move")
            keys.put(b"d/", b"")  # the first attempt fails on this
            calling = start(caller, mount, read_one, fd)
            read(mount.at(".status", "revision"))  # its response follows that of the call
        try:
            wait_until("the read returns", calling.done)
            assert not moving.done()
        finally:
            wait_until("the second attempt is sent", lambda: sum(path.endswith("Tree/Move") for path in proxy.calls) == 2)
            proxy.cut()
        assert calling.result() == b"1\n"
