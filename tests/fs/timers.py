# SPDX-License-Identifier: Apache-2.0
"""Control of leases, lock sessions and timeouts, so that tests neither wait for them nor lose them on a slow machine."""

import contextlib
import signal
import time

import clocks
import h2c
import kv
import pytest
import servers
import slow_follower
from waiting import PATIENCE_SECONDS, wait_until

LEASE = "/etcdserverpb.Lease/Lease"
# A lock session lasts 100 s, and the 2 ms pause between two watch responses stays short.
SLOWDOWN = 10
SESSION_SECONDS = 10


@pytest.fixture(scope="module")
def raftd_cluster(raftd, tmp_path_factory):
    """A cluster on a slowed clock of its own. A test file imports this fixture to replace the one of conftest.py."""
    clock = clocks.Clock()
    with slow_follower.cluster_of_three(raftd, tmp_path_factory.mktemp("raftd"), clock) as cluster, clock.slowed(SLOWDOWN):
        yield cluster


def catch_up(mount):
    """Waits until the mount is idle, except for the invalidations that it repeats a second later."""
    mount.wait_idle(ignore=["delayed-invalidations"])


def wait_blocked(mount, count):
    """Waits until `count` calls are blocked on a lock or an event, and checks that the mount has no pending work that would wake one."""
    wait_until(f"{count} calls are blocked", lambda: mount.counters()["blocked_calls"] == count)
    catch_up(mount)
    assert mount.counters()["blocked_calls"] == count


def outlast_timeout(mount, clock):
    """Makes the requests of a patient mount time out. A read of the counters is served after earlier calls and after due timers."""
    for _ in range(2):
        mount.counters()
        clock.advance(PATIENCE_SECONDS + 1)
    mount.counters()


@contextlib.contextmanager
def paused(mount):
    mount.process.send_signal(signal.SIGSTOP)
    try:
        yield
    finally:
        mount.process.send_signal(signal.SIGCONT)


def restart(store, member):
    """Starts a member of the slowed cluster. It needs heartbeats to catch up, so the clock runs at normal speed meanwhile."""
    with member.clock.slowed(1):
        member.start()
        store.wait_idle()


def store_time(store):
    return store[0].clock.now() if store[0].clock else time.monotonic()


def elapse(store, seconds):
    """Lets time pass in the store. etcd runs on the real clock."""
    if store[0].clock:
        store.wait_idle()  # each member starts a TTL when it applies the entry
        store[0].clock.advance(seconds)
    else:
        time.sleep(seconds)


def time_to_live(store, lease):
    """Returns the whole seconds that are left and those that were granted, or None if the lease has ended."""
    found = h2c.parse(store.leader().call(LEASE + "TimeToLive", h2c.field(1, lease)))
    return (found.get(3, [0])[0], found[4][0]) if 4 in found else None


def expire(store, lease):
    """Lets time pass until the lease has expired. A renewal that was already in flight only adds a step."""
    while times := time_to_live(store, lease):
        elapse(store, min(times) + 1)  # etcd's negative remainder is parsed as a large number


def revoke(store, lease):
    store.leader().call(LEASE + "Revoke", h2c.field(1, lease))


def session_of_holder(store, prefix, name):
    """Returns the lease of the mount that holds the exclusive lock of this file."""
    queue = f"\0lock:{prefix}{name}\0".encode()
    response = store.leader().call(servers.RANGE, h2c.field(1, queue) + h2c.field(2, kv.prefix_end(queue)))
    return min(map(h2c.parse, h2c.parse(response)[2]), key=lambda key: key[2])[6][0]  # KeyValue: create_revision = 2, lease = 6


@contextlib.contextmanager
def cut_off(store, mount, prefix, name):
    """Pauses the mount that holds the lock of this file, and ends its session. The sessions of other mounts go on."""
    with paused(mount):
        revoke(store, session_of_holder(store, prefix, name))
        yield
