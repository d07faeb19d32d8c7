# SPDX-License-Identifier: Apache-2.0
"""Another machine acts after the kernel has checked a call, and before the store receives one of the call's requests."""

import concurrent.futures
import os
import threading

import identity_tree as calls
import pytest
from call_counts import CountingProxy
from conftest import read, sh, wait_until
from identity_tree import At, attempt
from stalls import is_in_fuse_request

pytestmark = pytest.mark.skipif(os.geteuid() != 0, reason="needs root, to act as other users")

USER = 2001


@pytest.fixture
def proxy(store, clock):
    with CountingProxy(store.leader().client_port, clock) as found:
        yield found


@pytest.fixture
def held(store, mount_on, proxy, clock):
    """A mount whose requests the proxy can hold."""
    return mount_on(store.leader(), "allow_other", source=proxy.url, clock=clock)


def race(mount, holding, meanwhile, user, call, *arguments):
    """Runs a shell command while a request of the call is held, and returns the call's result."""
    with concurrent.futures.ThreadPoolExecutor(1) as pool, mount.clock.slowed():
        with holding() as wait_for_request:
            result = pool.submit(attempt, user, call, *arguments)
            wait_for_request()
            meanwhile()
        return result.result()


def test_a_rename_does_not_move_a_file_into_the_successor_of_its_target_directory(held, proxy, there):
    sh("mkdir app app.new; echo -n payload > f", cwd=held.path)
    directory = os.open(held.at("app"), os.O_DIRECTORY)
    assert read(held.at("f")) == b"payload"
    result = race(
        held,
        lambda: proxy.holding(containing=b"payload"),
        lambda: sh("mv app app.old; mv app.new app", cwd=there.linearizable()),
        0,
        calls.rename,
        At(held.at("f")),
        At("f", directory),
    )
    os.close(directory)
    assert (result, os.listdir(there.linearizable("app"))) == ("ESTALE", [])


def test_a_write_is_not_acknowledged_and_dropped_if_a_wider_file_takes_its_name(held, proxy, there):
    sh("umask 077; echo > f", cwd=held.path)
    with concurrent.futures.ThreadPoolExecutor(2) as pool, held.clock.slowed():
        fd = os.open(held.at("f"), os.O_WRONLY | os.O_APPEND)
        os.unlink(there.linearizable("f"))
        held.wait_idle(ignore=["delayed-invalidations"])
        assert not os.path.exists(held.at("f"))  # so that the creation needs no lookup
        with proxy.holding(1) as wait_for_request:
            creation = pool.submit(os.open, held.at("f"), os.O_WRONLY | os.O_CREAT | os.O_TRUNC, 0o644)
            wait_for_request()
            thread_id = pool.submit(threading.get_native_id).result()
            result = pool.submit(attempt, 0, os.write, fd, b"secret")
            wait_until("write(2) waits", lambda: result.done() or is_in_fuse_request(thread_id))
            held.counters()  # the mount has received the write
        is_lost = result.result() != "ESTALE" and attempt(0, read, there.linearizable("f")) != b"secret"
        for descriptor in (fd, creation.result()):
            attempt(0, os.close, descriptor)
    assert not is_lost


STICKY_CALLS = {
    "unlink": (calls.unlink, ["f"], "f"),
    "rmdir": (calls.rmdir, ["d"], "d"),
    "move a file": (calls.rename, ["f", "free"], "f"),
    "move a directory": (calls.rename, ["d", "free"], "d"),
    "replace a file": (calls.rename, ["f", "g"], "g"),
    "replace a directory": (calls.rename, ["d", "e"], "e"),
}


@pytest.mark.parametrize("nth", [pytest.param(1, id="before the read", marks=pytest.mark.full), pytest.param(2, id="before the write")])
@pytest.mark.parametrize(("call", "names", "taken"), STICKY_CALLS.values(), ids=STICKY_CALLS)
def test_a_user_cannot_remove_the_new_entry_of_root_from_a_sticky_directory(store, held, proxy, there, call, names, taken, nth):
    if nth == 2 and call is calls.rename and taken in "de" and "etcd" in os.path.basename(store[0].program):
        nth = 4  # etcd rejects the move request by its headers, and the mount reads the tree for a transaction
    sh(f"mkdir -m 1777 drop; cd drop; mkdir d e; echo > f; echo > g; chown {USER} *", cwd=held.path)
    sh("mkdir roots" if taken in "de" else "echo > roots", cwd=there.path)
    held.wait_idle(ignore=["delayed-invalidations"])
    paths = [At(held.at("drop", name)) for name in names]
    for at in paths:  # so that the call needs no lookup
        attempt(0, os.stat, at.path)

    def replace():
        os.rename(there.linearizable("roots"), there.linearizable("drop", taken))

    assert race(held, lambda: proxy.holding(nth), replace, USER, call, *paths) == "EPERM"
    assert os.stat(there.linearizable("drop", taken)).st_uid == 0
    assert sorted(os.listdir(there.linearizable("drop"))) == ["d", "e", "f", "g"]
