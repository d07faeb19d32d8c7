# SPDX-License-Identifier: Apache-2.0
"""A truncation without a write is committed after close(2) has returned. Later calls on the same mount wait for that commit."""

import concurrent.futures
import os
import threading

import pytest
from conftest import WAIT_SECONDS, read, sh, wait_until, write
from gateway import Gateway
from stalls import is_in_fuse_request

CLOSING_WAIT_SECONDS = 0.5


@pytest.fixture
def gateway(store):
    with Gateway(store.followers()[0].client_port) as gateway:
        yield gateway


def truncate(path):
    os.close(os.open(path, os.O_WRONLY | os.O_CREAT | os.O_TRUNC, 0o644))


@pytest.mark.parametrize("shell", ["bash", "dash"])
def test_a_script_sees_its_own_truncation(store, mount_on, clock, shell):
    """The clock is slowed, so that the wait for the commit does not expire."""
    mount = mount_on(store.followers()[0], clock=clock)
    script = """
        for i in 1 2 3 4 5; do
            echo old >out; grep nothing /dev/null >out; [ -s out ] && echo grep
            echo old >out; : >out; [ -s out ] && echo colon
            echo old >out; >out; [ -s .linearizable/out ] && echo linearizable
            echo old >out; [ -s out ]; : >.linearizable/out; [ -s out ] && echo cached
            echo old >out; : >out; [ -s .revisions/current/out ] && echo revisions
            echo old >out; : >out; cat out
            : >new$i; [ -e .linearizable/new$i ] || echo missing
        done; true
    """
    with clock.slowed():
        assert sh(script, shell, cwd=mount.path).stdout == ""


def test_listings_and_attributes_show_a_truncation(store, mount_on, clock):
    mount = mount_on(store.followers()[0], clock=clock)
    with clock.slowed():
        for i in range(10):
            truncate(mount.at(f"new{i}"))
            assert f"new{i}" in os.listdir(mount.linearizable())
            write(mount.at(f"old{i}"), b"old")
            truncate(mount.at(f"old{i}"))
            assert os.getxattr(mount.at(f"old{i}"), "raftfs.version") == b"2"


def test_a_commit_that_hangs_delays_only_that_file_and_not_for_long(store, gateway, mount_on, clock):
    mount = mount_on(None, source=gateway.url, clock=clock)
    write(mount.at("f"), b"old")
    write(mount.at("other"), b"other")
    mount.wait_idle(ignore=["delayed-invalidations"])
    assert (read(mount.at("f")), read(mount.at("other"))) == (b"old", b"other")
    with concurrent.futures.ThreadPoolExecutor(1) as pool, clock.slowed(), gateway.holding("KV/Txn"):
        thread_id = pool.submit(threading.get_native_id).result()
        truncate(mount.at("f"))
        size = pool.submit(os.path.getsize, mount.at("f"))
        wait_until("stat(2) waits", lambda: size.done() or is_in_fuse_request(thread_id))
        assert read(mount.at("other")) == b"other"
        assert not size.done()
        clock.advance(CLOSING_WAIT_SECONDS)
        assert size.result(WAIT_SECONDS) == len(b"old")
    wait_until("the truncation is committed", lambda: read(mount.at("f")) == b"")


@pytest.mark.parametrize("command", [": >flag; sync flag", "truncate -s 0 flag", "rm -f flag; touch flag"])
def test_the_documented_commands_wait_for_the_cluster(two, command):
    for exists in (False, True, False, True):
        prepare = "echo old >flag" if exists else "rm -f flag"
        there = two[1].linearizable("flag")
        sh(f"set -e; {prepare}; {command}; [ -e {there} ]; [ ! -s {there} ]", cwd=two[0].path)


def test_a_redirection_with_output_is_still_one_revision(mount, keys):
    sh("echo 1 >f; echo 2 >f; /bin/echo 3 >f; (echo 4 | cat) >f; { [ -e f ]; stat f >/dev/null; echo 5; } >f", cwd=mount.path)
    assert keys.history(b"f") == [b"%d\n" % i for i in range(1, 6)]


def test_the_views_show_that_closing_hold_has_ended_a_lease(store, mount_on, clock):
    """The lease is revoked after the last close(2), like a truncation."""
    mount = mount_on(store.followers()[0], clock=clock)
    script = """
        for i in $(seq 10); do
            lease=$(mktemp -d .leases/held.XXXXXX)
            exec 8<$lease/hold; echo x >$lease/keys/f$i; exec 8<&-
            [ -e .linearizable/f$i ] && echo file
            [ -e $lease ] && echo lease
        done; true
    """
    with clock.slowed():
        assert sh(script, cwd=mount.path).stdout == ""
