# SPDX-License-Identifier: Apache-2.0
"""The history of a file whose name is gone is closed to other users after a minute, on raftd and on etcd."""

import os
import tempfile

import pytest
from access.local_users import GROUP, UNIT_OPTIONS, USER, run_as_user
from bind_mounts import bind_mount
from conftest import read, sh, wait_until
from relays import Relay

pytestmark = pytest.mark.skipif(os.geteuid() != 0, reason="needs root, to act as other users")

DENIED = "Permission denied"
GRACE_SECONDS = 60
SOON = ["delayed-invalidations"]

GONE = [
    "mv d/k d/key; chmod 600 d/key",
    "touch d/key; mv d/k d/key; chmod 600 d/key",
    "mkdir -m 700 private; mv d/k private/",
    "mkdir -m 700 private; mv d private/",
    "mv d e; chmod 700 e",
    "rm d/k",
    "rm -r d",
    "rm d/k; echo public >d/k",
    "rm -r d; mkdir -m 777 d; echo public >d/k",
    "sed -i s/secret/other/ d/k; rm d/k",
    "chmod 1777 d; rm d/k",
    "chmod 777 d; rm d/k",
]
LASTING = [":", "echo new >d/k", "echo new >t; mv t d/k", "ln -s target t; mv t d/k"]


@pytest.fixture
def shared(store, mount_on, clock):
    return mount_on(store.leader(), *UNIT_OPTIONS, clock=clock)


def current(mount):
    return ".revisions/" + os.readlink(mount.at(".revisions", "current"))


def pass_time(mount, clock, seconds):
    mount.wait_idle(ignore=SOON)
    clock.advance(seconds)
    mount.wait_idle(ignore=SOON)


def test_other_users_lose_a_file_a_minute_after_its_name_is_gone(shared, there, clock):
    changes = dict(enumerate(GONE + LASTING))
    for number in changes:
        sh(f"mkdir -p {number}/d; echo secret >{number}/d/k", cwd=there.path)
    old = current(there)
    with clock.slowed():
        for number, change in changes.items():
            sh(change, cwd=there.at(str(number)))
        pass_time(shared, clock, GRACE_SECONDS - 5)
        assert run_as_user(shared, f"cat {old}/*/d/k") == "secret\n" * len(changes)  # this also fills the kernel's caches
    pass_time(shared, clock, 6)
    for number, change in changes.items():
        assert (DENIED if change in GONE else "secret") in run_as_user(shared, f"cat {old}/{number}/d/k"), change
        assert read(shared.at(f"{old}/{number}/d/k")) == b"secret\n"


@pytest.mark.parametrize(
    ("before", "after", "is_readable"),
    [
        (f"chown {USER} d/k", ":", True),
        (f"chown {USER} d", ":", True),
        (f"chown {USER} d", "rmdir d", True),
        (f"chgrp {GROUP} d; chmod 775 d", ":", True),
        ("chmod 777 d", ":", True),
        (f"chown {USER} d; chmod 1777 d", ":", True),
        ("chmod 1777 d", ":", False),
        ("chmod 777 d", "chmod 755 d", False),
        ("chmod 777 .", ":", False),
        (f"chgrp {GROUP} d/k; chmod 664 d/k", ":", False),
        (f"chown {USER} d; chmod 600 d/k", ":", False),
    ],
)
def test_the_owner_and_the_writers_of_the_directory_keep_it(shared, clock, before, after, is_readable):
    sh(f"mkdir -p top/d; cd top; echo secret >d/k; {before}", cwd=shared.path)
    old = current(shared)
    sh(f"rm d/k; {after}", cwd=shared.at("top"))
    pass_time(shared, clock, GRACE_SECONDS + 1)
    assert ("secret" if is_readable else DENIED) in run_as_user(shared, f"cat {old}/top/d/k", groups=[GROUP])


def test_no_other_way_leads_to_its_content(shared, keys, clock):
    sh("echo secret >k; setfattr -n user.a -v secret k; ln -s k link; cp /bin/sh run", cwd=shared.path)
    old = current(shared)
    with tempfile.NamedTemporaryFile() as covered, bind_mount(shared.at(old, "k"), covered.name) as target:
        assert run_as_user(shared, f"cat {target}") == "secret\n"
        keys.delete(b"k")
        keys.delete(b"run")
        pass_time(shared, clock, GRACE_SECONDS + 1)
        for command in f"cat {old}/link", f"getfattr -n user.a {old}/k", f"{old}/run -c :", f"cat {target}":
            assert DENIED in run_as_user(shared, command), command
    assert "removed or moved" in run_as_user(shared, "cat .status/last_error")
    assert run_as_user(shared, f"ls {old}") == "k\nlink\nrun\n"



def test_a_mount_that_starts_after_the_removal_gives_no_minute(store, mount_on, there):
    sh("echo secret >key.new", cwd=there.path)
    old = current(there)
    sh("mv key.new key; chmod 600 key", cwd=there.path)
    assert DENIED in run_as_user(mount_on(store.followers()[1], *UNIT_OPTIONS), f"cat {old}/key.new")


def test_a_mount_that_was_cut_off_for_longer_gives_no_minute(store, mount_on, there, clock):
    sh("echo secret >k", cwd=there.path)
    old = current(there)
    with Relay(store.leader().client_port) as relay:
        mount = mount_on(None, *UNIT_OPTIONS, source=relay.url, clock=clock)
        mount.wait_idle(ignore=SOON)
        relay.is_refusing = True
        relay.cut()
        wait_until("the mount tries to reconnect", lambda: relay.refusals)
        os.unlink(there.at("k"))
        clock.advance(GRACE_SECONDS + 1)
        relay.is_refusing = False
        mount.wait_idle(ignore=SOON)
        assert DENIED in run_as_user(mount, f"cat {old}/k")


def test_the_minute_depends_on_neither_later_writes_nor_the_wall_clock(shared, keys, clock):
    keys.put(b"k", b"secret")
    old = current(shared)
    with clock.slowed():
        keys.delete(b"k")
        for number in range(100):
            keys.put(b"busy", b"%d" % number)
        clock.set_wall_ahead(3600)
        pass_time(shared, clock, 1)
        assert run_as_user(shared, f"cat {old}/k") == "secret"
    clock.set_wall_ahead(-3600)
    pass_time(shared, clock, GRACE_SECONDS)
    keys.put(b"busy", b"again")
    assert DENIED in run_as_user(shared, f"cat {old}/k")
