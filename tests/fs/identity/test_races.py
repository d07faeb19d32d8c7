# SPDX-License-Identifier: Apache-2.0
"""Another machine acts after the kernel has checked a call, and before the store receives one of the call's requests."""

import concurrent.futures
import contextlib
import os

import identity_tree as calls
import pytest
from conftest import read, sh
from identity_tree import At, attempt
from test_list import CountingProxy

pytestmark = pytest.mark.skipif(os.geteuid() != 0, reason="needs root, to act as other users")

USER = 2001


@pytest.fixture
def proxy(store, clock):
    with contextlib.closing(CountingProxy(store.leader().client_port, clock)) as found:
        yield found


@pytest.fixture
def held(store, mount_on, proxy, clock):
    """A mount whose requests the proxy can hold."""
    return mount_on(store.leader(), "allow_other", source=f"http://127.0.0.1:{proxy.port}", clock=clock)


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
def test_a_user_does_not_remove_what_root_has_put_under_its_name_in_a_sticky_directory(held, proxy, there, call, names, taken, nth):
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
