# SPDX-License-Identifier: Apache-2.0
# ruff: noqa: F811
"""Calls that meet a change whose event is late or lost. The mount's simulator has found these cases."""

import contextlib
import fcntl
import os
import stat
import time

import pytest
from access.half_watch import HalfWatch
from call_counts import CountingProxy
from conftest import read, refusal, sh, wait_until, write
from file_calls import exchange
from late_events import compact, keys, opened, other, proxy  # noqa: F401
from stalls import one_thread


@pytest.fixture
def mount(proxy, mount_on, clock):
    made = mount_on(proxy, "allow_other", source=proxy.url, clock=clock)
    made.wait_idle()
    return made


def mode_of(path):
    return stat.S_IMODE(os.stat(path).st_mode)


def test_a_chmod_reaches_a_file_that_was_replaced_before_its_event(mount, proxy, other):
    write(other.at("f"), b"old")
    mount.wait_idle()
    sh("ls -l", cwd=mount.path)
    with proxy.without_watch():
        sh("echo new >new; mv new f", cwd=other.path)
        os.chmod(mount.at("f"), 0o600)
    assert mode_of(other.linearizable("f")) == 0o600


@pytest.mark.parametrize("where", ["here", "there"])
def test_a_chmod_after_missed_events_leaves_no_old_time(mount, proxy, other, keys, where):
    os.mkdir(other.at("d"))
    mount.wait_idle()
    with opened(mount.at("d")) as fd:
        with proxy.without_watch():
            write(other.at("d/f"), b"")
            other.wait_idle()
            compact(keys)
        mount.wait_idle()
        os.chmod(fd if where == "here" else other.at("d"), 0o700)
        mount.wait_idle()
        assert os.fstat(fd).st_mtime_ns == os.stat(other.at("d")).st_mtime_ns


@pytest.fixture
def half(alone):
    with HalfWatch(alone.client_port) as made:
        yield made


def test_a_reconnection_after_an_exchange_is_no_restore(half, mount_on, other, keys):
    """The exchange of directories without markers writes their stamps twice."""
    keys.put_all([b"a/f", b"b/f"])
    sh("touch a/g b/g", cwd=other.path)
    mount = mount_on(half, "allow_other", source=half.url)
    with open(mount.at("log"), "wb", buffering=0) as log:
        log.write(b"1")
        mount.wait_idle()
        half.passes = "attributes"
        exchange(other, "a", "b")
        wait_until("the events of the stamps have passed", lambda: half.passed_events)
        mount.counters()
        half.passes = None
        half.cut()
        mount.wait_idle()
        log.write(b"2")
    assert read(mount.linearizable("log")) == b"12"


def test_a_moved_file_keeps_its_mode_in_an_outage(half, other, mount_on, tmp_path):
    sh("mkdir a b; umask 077; echo secret >a/f; echo other >b/f", cwd=other.path)
    mount = mount_on(half, "allow_other", f"keep={tmp_path}/kept", "timeout=1", source=half.url)
    mount.wait_idle()
    sh("cat a/f b/f", cwd=mount.path)
    half.passes = "nothing"
    exchange(mount, "a", "b")
    half.is_refusing = True
    half.cut()
    for name in ("a/f", "b/f"):
        assert refusal(lambda name=name: os.stat(mount.at(name))) or mode_of(mount.at(name)) == 0o600


@pytest.mark.full
def test_on_etcd_the_last_holders_write_has_a_new_time(etcd_cluster, mount_on, clock):
    """etcd stores no times, so a revision gets the time at which the mount has learned of it."""
    with HalfWatch(etcd_cluster.leader().client_port) as link, one_thread() as waiter:
        here, there = mount_on(None, source=link.url, clock=clock), mount_on(etcd_cluster.leader())
        sh("echo 1 >f; touch lock", cwd=there.path)
        here.wait_idle()
        with clock.slowed(10), open(here.at("lock"), "a") as mine, open(there.at("lock"), "a") as theirs:
            fcntl.flock(theirs, fcntl.LOCK_EX)
            link.passes = "nothing"
            locking = waiter.submit(fcntl.flock, mine, fcntl.LOCK_EX)
            wait_until("it waits in the queue", lambda: sum(call.endswith("Watch/Watch") for call in link.calls) == 2)
            write(there.at("f"), b"2")
            before = time.time_ns()
            dropped = link.dropped_progress
            fcntl.flock(theirs, fcntl.LOCK_UN)
            wait_until("the granted lock waits for the watch", lambda: link.dropped_progress > dropped)
            link.passes = None
            link.cut()
            locking.result()
            assert os.stat(here.at("f")).st_mtime_ns > before
            fcntl.flock(mine, fcntl.LOCK_UN)
        here.stop()


@pytest.mark.full
def test_on_etcd_a_holder_sees_the_last_holders_chmod_after_a_reconnection(etcd_cluster, mount_on):
    """Only the watch of the attributes reports a chmod, and it can catch up later than that of the files."""
    with HalfWatch(etcd_cluster.leader().client_port) as link, one_thread() as waiter:
        here, there = mount_on(None, "allow_other", source=link.url), mount_on(etcd_cluster.leader())
        sh("echo 1 >f; touch lock", cwd=there.path)
        here.wait_idle()

        def mode_under_lock():
            fcntl.flock(mine, fcntl.LOCK_EX)
            return mode_of(here.at("f"))

        with open(here.at("lock"), "a") as mine:
            assert mode_of(here.at("f")) != 0o600
            link.resume_with("content")
            sh("flock lock chmod 600 f", cwd=there.path)
            mode = waiter.submit(mode_under_lock)
            wait_until("the granted lock waits for the watch", lambda: link.dropped_progress > 20)
            write(there.at("later"), b"x")
            wait_until("the watch of the files has passed the grant", lambda: os.path.exists(here.at("later")) and link.passed_events)
            dropped = link.dropped_progress
            wait_until("the lock is held, or still waits", lambda: mode.done() or link.dropped_progress > dropped + 20)
            link.passes = None
            link.cut()
            assert mode.result() == 0o600
            fcntl.flock(mine, fcntl.LOCK_UN)
        here.stop()


def test_a_file_that_is_overwritten_during_its_rename_has_the_new_size(alone, other, mount_on, clock):
    sh("echo first >old; touch new", cwd=other.path)
    with contextlib.closing(CountingProxy(alone.client_port, clock)) as link, one_thread() as mover:
        mount = mount_on(None, "allow_other", source=link.url, clock=clock)
        mount.wait_idle()
        with opened(mount.at("old")):
            with link.holding(containing=b"new/") as wait_held:
                moving = mover.submit(os.rename, mount.at("old"), mount.at("new"))
                wait_held()
                write(other.at("old"), b"the second content")
                wait_until("the event has arrived", lambda: "watch" not in mount.pending())
            moving.result()
            mount.wait_idle()
            assert os.path.getsize(mount.at("new")) == len(b"the second content")
