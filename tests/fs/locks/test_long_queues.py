# SPDX-License-Identifier: Apache-2.0
"""A waiter for an exclusive lock reads only an excerpt of the queue. That bounds its traffic, and must never grant the lock twice."""

import concurrent.futures
import contextlib
import errno
import fcntl
import os
import signal
import struct
import subprocess
import sys

import gateway
import h2c
import kv
import mounts
import programs
import pytest
import servers
import tiers
from call_counts import counting
from conftest import PATIENT, SHELL_SECONDS, WAIT_SECONDS, refusal, sh, wait_until, write
from file_calls import is_taken, locked
from timers import LEASE, wait_blocked

WAITERS = tiers.size(100, 400)
WAITER_BYTES_MAX = 10_000
BLOCKED_CALLS_MAX = 16384
ALL_BYTES = b"0-%d" % (2**63 - 1)
EXCERPT_ENTRIES = 4
PACED_REQUESTS_MAX = 16

CROWD = """
import _thread, fcntl, os, signal, sys
_thread.stack_size(64 * 1024)
fd = os.open(sys.argv[1], os.O_RDONLY)
for _ in range(int(sys.argv[2])):
    _thread.start_new_thread(fcntl.flock, (fd, fcntl.LOCK_EX))
signal.pause()
"""


def take_flock(file):
    fcntl.flock(file, fcntl.LOCK_EX)


def take_fcntl(file):
    """The lock belongs to the open file, so threads exclude each other."""
    fcntl.fcntl(file, fcntl.F_OFD_SETLKW, struct.pack("hhqqi4x", fcntl.F_WRLCK, os.SEEK_SET, 0, 0, 0))


def take_turns(holder, waiters, take):
    """Queues one waiter for each entry of `waiters`, which are mounts. Each increments a counter under the lock."""

    def increment(mount):
        with open(mount.at("lock"), "r+b", buffering=0) as file:
            take(file)
            os.pwrite(file.fileno(), b"%d" % (int(os.pread(file.fileno(), 20, 0)) + 1), 0)

    write(holder.at("lock"), b"0")
    for mount in set(waiters):
        wait_until("the file exists", lambda mount=mount: os.path.exists(mount.at("lock")))
    with concurrent.futures.ThreadPoolExecutor(len(waiters)) as pool:
        with open(holder.at("lock"), "r+b") as file:
            take(file)
            turns = [pool.submit(increment, mount) for mount in waiters]
            for mount in set(waiters):
                wait_blocked(mount, waiters.count(mount))
        for turn in turns:
            turn.result(WAIT_SECONDS)
    with open(holder.linearizable("lock"), "rb") as file:
        assert int(file.read()) == len(waiters)


@pytest.mark.parametrize("take", [take_flock, take_fcntl])
def test_the_traffic_of_a_waiter_is_bounded(two, take):
    take_turns(two[1], [two[0]] * WAITERS, take)
    counters = two[0].counters()
    assert counters["store_received_bytes"] + counters["store_sent_bytes"] <= WAITERS * WAITER_BYTES_MAX


@pytest.mark.full
@pytest.mark.parametrize("take", [take_flock, take_fcntl])
def test_the_last_release_shares_the_queue(store, mount, prefix, take):
    with mounts.Mount(programs.peer("raftfs-e79a464"), store.leader().client_url, [f"prefix={prefix}", PATIENT]) as old:
        take_turns(mount, [old, mount] * 20, take)


class Queue:
    """The flock queue of the file "lock", as another mount writes it."""

    def __init__(self, node, prefix):
        self._node, self._prefix = node, f"\0lock:{prefix}lock\0f".encode()
        self._lease = h2c.parse(node.call(LEASE + "Grant", h2c.field(1, 3600)))[2][0]

    def _key(self, owner, infix=b""):
        return self._prefix + infix + b"%016x%016x%016x" % (self._lease, owner, 1)

    def put(self, owner, kind, infix=b""):
        self._node.call(kv.PUT, kv.put_message(self._key(owner, infix), kind + ALL_BYTES) + h2c.field(3, self._lease))

    def delete(self, owner):
        kv.delete(self._node, self._key(owner))

    def all(self):
        return kv.scan(self._node, self._prefix)


@pytest.fixture
def queue(store, prefix):
    return Queue(store.leader(), prefix)


def waiting_job(mount):
    return subprocess.Popen(["flock", "-w", str(SHELL_SECONDS), "lock", "true"], cwd=mount.path)


def test_a_later_entry_that_is_held_blocks_a_waiter(mount, queue):
    """A mount registers such an entry for a shared lock that it has granted from its offline cache."""
    queue.put(1, b"x")
    with waiting_job(mount) as job:
        wait_blocked(mount, 1)
        queue.put(2, b"held s")
        requests = mount.counters()["store_requests"]
        queue.delete(1)
        wait_until("the waiter has read the queue", lambda: mount.counters()["store_requests"] >= requests + 2)
        wait_blocked(mount, 1)
        queue.delete(2)
        assert job.wait(WAIT_SECONDS) == 0


def test_the_queue_of_another_file_does_not_hide_the_holder(mount, queue):
    """The entries of the file "lock%00f" have the same prefix, and fill the excerpt."""
    queue.put(1, b"x")
    for owner in range(2 * EXCERPT_ENTRIES):
        queue.put(owner, b"x", infix=b"\0f")
    assert is_taken(mount.at("lock"))
    with waiting_job(mount) as job:
        wait_blocked(mount, 1)
        queue.delete(1)
        assert job.wait(WAIT_SECONDS) == 0
    wait_until("the lock is free", lambda: not is_taken(mount.at("lock")))


def test_an_exclusive_waiter_outlasts_all_shared_holders(two):
    with contextlib.ExitStack() as stack:
        holders = [stack.enter_context(os.fdopen(locked(two[0].at("lock"), fcntl.LOCK_SH))) for _ in range(2 * EXCERPT_ENTRIES)]
        job = waiting_job(two[1])
        for holder in reversed(holders):
            wait_blocked(two[1], 1)
            holder.close()
    assert job.wait(WAIT_SECONDS) == 0


@contextlib.contextmanager
def crowded(mount, count):
    """Blocks that many calls. They share one descriptor, and so one entry of the queue."""
    with os.fdopen(locked(mount.at("other"), fcntl.LOCK_EX)):
        with subprocess.Popen([sys.executable, "-c", CROWD, mount.at("other"), str(count)]) as crowd:
            try:
                wait_blocked(mount, count)
                yield
            finally:
                crowd.kill()


def test_a_job_runs_beside_more_than_a_thousand_waiters(mount):
    with crowded(mount, 1025):
        assert sh("flock lock echo done", cwd=mount.path).stdout == "done\n"


def test_a_crowded_mount_sends_few_requests_at_once(raftd, tmp_path, mount_on, clock):
    """The member keeps a copy of the queue for each request. The waiters that give up meanwhile must not hold up the others."""
    with servers.Node(raftd, tmp_path) as node:
        mount = mount_on(node, clock=clock)
        with crowded(mount, 1025), contextlib.ExitStack() as stack:
            files = [stack.enter_context(open(mount.at("lock"), "ab")) for _ in range(3 * PACED_REQUESTS_MAX)]
            jobs = []
            with counting(mount) as cost:
                node.pause()
                for file in files:
                    jobs.append(subprocess.Popen(["sh", "-c", "flock 0 && flock -u 0"], stdin=file, start_new_session=True))
                wait_until("all jobs wait", lambda: mount.counters()["blocked_calls"] == 1025 + len(jobs))
            for job in jobs[::2]:
                os.killpg(job.pid, signal.SIGKILL)
            node.resume()
            assert [job.wait(WAIT_SECONDS) for job in jobs] == [-signal.SIGKILL, 0] * (len(jobs) // 2)
        assert cost["store_requests"] < 2 * PACED_REQUESTS_MAX
        mount.close()


@pytest.mark.full
@pytest.mark.parametrize("store", ["raftd"], indirect=True)
def test_calls_beyond_the_limit_fail_with_a_message(mount, queue):
    with crowded(mount, BLOCKED_CALLS_MAX):
        for command in "flock lock true", "flock -n lock true":
            assert os.strerror(errno.ENOLCK) in sh(command, cwd=mount.path, check=False).stderr
        assert "too many calls" in mount.last_error()["cause"]
        with open(mount.at("lock"), "r+b") as file, open(mount.at(".watch/lock"), "rb", buffering=0) as events:
            assert refusal(lambda: take_fcntl(file)) == errno.ENOLCK
            assert refusal(lambda: events.read(1)) == errno.ENFILE
        assert not queue.all()
    assert mount.log().count("event=mount.too_many_blocked_calls") == 1
    sh("flock lock true", cwd=mount.path)


@pytest.mark.parametrize("method", ["Lease/LeaseGrant", "KV/Txn"])
def test_an_overloaded_store_is_not_reported_as_a_holder(alone, mount_on, method):
    """With EAGAIN, flock -n would skip its job without a message."""
    with gateway.Gateway(alone.client_port) as proxy:
        mount = mount_on(None, "timeout=1.5", source=proxy.url)
        with open(mount.at("lock"), "wb") as file, proxy.refusing(method, 2, "etcdserver: too many requests"):
            assert refusal(lambda: fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)) == errno.ENOLCK
        mount.close()
