# SPDX-License-Identifier: Apache-2.0
# ruff: noqa: F811
"""A call inside a directory stays there, although this mount exchanges that directory while the call's request is on its way."""

import concurrent.futures
import contextlib
import os

import pytest
from conftest import read, sh, wait_until, write
from file_calls import exchange
from late_events import other, proxy  # noqa: F401


def overtake(proxy, mount, call):
    """Runs call(descriptor of d). The store gets its first request after the exchange of d and e."""
    fd = os.open(mount.at("d"), os.O_RDONLY)
    with contextlib.ExitStack() as stack, concurrent.futures.ThreadPoolExecutor(2) as pool, contextlib.ExitStack() as held_call:
        stack.callback(os.close, fd)
        with proxy.holding("Tree/Move"):
            moving = pool.submit(exchange, mount, "d", "e")
            wait_until("the move is held", lambda: proxy.calls[-1].endswith("Tree/Move"))
            held_call.enter_context(proxy.holding("KV/Txn"))
            calling = pool.submit(call, fd)
            wait_until("the call's request is held", lambda: proxy.calls[-1].endswith("KV/Txn"))
        moving.result()
        held_call.close()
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
