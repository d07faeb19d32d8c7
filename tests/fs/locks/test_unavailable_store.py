# SPDX-License-Identifier: Apache-2.0
"""A blocking lock outlasts elections, lost responses and the loss of the quorum, and has exactly one queue entry meanwhile."""

import concurrent.futures
import errno
import fcntl
import os
import subprocess

import gateway
import h2c
import kv
import pytest
import servers
from conftest import WAIT_SECONDS, refusal, wait_until, write

UNAVAILABLE = 14  # a gRPC code
LEADER_FAILED = "etcdserver: request timed out, possibly due to previous leader failure"
TIMEOUT = 0.5
LOCKS = {"flock": fcntl.flock, "fcntl": fcntl.lockf}


@pytest.fixture
def proxy(alone):
    with gateway.Gateway(alone.client_port) as made:
        yield made


@pytest.fixture
def mount(alone, proxy, mount_on):
    """A mount with the file "lock", whose requests pass the proxy."""
    made = mount_on(alone, source=proxy.url)
    write(made.at("lock"), b"x")
    return made


@pytest.fixture
def entries(alone):
    """entries() returns {key: (value, revision)} of all wait queues."""
    with alone.channel(WAIT_SECONDS) as channel:
        yield lambda: kv.scan(channel, b"\0lock:")


def count_txns(proxy):
    return sum(path.endswith("KV/Txn") for path in proxy.calls)


@pytest.mark.parametrize("kind", LOCKS)
def test_a_lock_is_granted_once_after_any_failed_request(mount, proxy, entries, kind):
    with open(mount.at("lock"), "r+b") as file:
        proxy.refuse("Lease/LeaseGrant", UNAVAILABLE, text=LEADER_FAILED)
        proxy.refuse("KV/Txn", UNAVAILABLE, text=LEADER_FAILED)
        proxy.lose_answer("KV/Txn")
        LOCKS[kind](file, fcntl.LOCK_EX)
        assert len(entries()) == 1
        os.write(file.fileno(), b"the write is fenced by that entry")
    wait_until("the queue is empty", lambda: not entries())


def test_a_waiter_whose_response_was_lost_keeps_its_place(alone, mount, proxy, entries, mount_on):
    with concurrent.futures.ThreadPoolExecutor() as pool, open(mount.at("lock"), "rb") as file:
        with open(mount_on(alone).at("lock"), "rb") as held:
            fcntl.flock(held, fcntl.LOCK_EX)
            before = count_txns(proxy)
            proxy.lose_answer("KV/Txn")
            waiting = pool.submit(fcntl.flock, file, fcntl.LOCK_EX)
            wait_until("it has an entry", lambda: len(entries()) == 2)
            queue = entries()
            wait_until("the request is repeated", lambda: waiting.done() or count_txns(proxy) > before + 1)
            mount.wait_idle()
            assert not waiting.done() and entries() == queue
        waiting.result(WAIT_SECONDS)


def test_another_range_is_granted_after_a_lost_response(mount, proxy, entries):
    with open(mount.at("lock"), "r+b") as file:
        fcntl.lockf(file, fcntl.LOCK_EX, 1, 0)
        proxy.lose_answer("KV/Txn")
        fcntl.lockf(file, fcntl.LOCK_EX, 1, 7)
        ((value, _),) = entries().values()
        assert b"0-0" in value and b"7-7" in value
    wait_until("the queue is empty", lambda: not entries())


def test_a_signal_ends_the_wait_and_removes_the_entry(mount, proxy, entries):
    os.stat(mount.at("lock"))
    script = "exec 9< lock; echo ready; read _; exec flock 9"
    with subprocess.Popen(["sh", "-c", script], cwd=mount.path, stdin=subprocess.PIPE, stdout=subprocess.PIPE, bufsize=0) as waiting:
        assert waiting.stdout.readline() == b"ready\n"
        before = count_txns(proxy)
        proxy.lose_answer("KV/Txn")
        with proxy.refusing("KV/Txn", UNAVAILABLE, LEADER_FAILED):
            waiting.stdin.write(b"\n")
            wait_until("the request is repeated", lambda: waiting.poll() is not None or count_txns(proxy) > before + 1)
            assert waiting.poll() is None and len(entries()) == 1
            waiting.terminate()
            waiting.wait(WAIT_SECONDS)
            wait_until("the queue is empty", lambda: not entries())


def test_an_entry_from_a_delayed_request_is_removed(alone, mount, proxy, entries):
    """The test writes the entry again after its release, as a stalled member would. Another lock keeps the session alive."""
    with open(mount.at("other"), "wb") as other, open(mount.at("lock"), "rb") as file:
        fcntl.flock(other, fcntl.LOCK_EX)
        others = entries()
        proxy.lose_answer("KV/Txn")
        fcntl.flock(file, fcntl.LOCK_EX)
        ((key, (value, _)),) = (item for item in entries().items() if item[0] not in others)
        session = h2c.parse(h2c.parse(alone.call(servers.RANGE, kv.get_message(key)))[2][0])[6][0]  # KeyValue.lease
        fcntl.flock(file, fcntl.LOCK_UN)
        wait_until("the entry is deleted", lambda: entries() == others)
        alone.call(kv.PUT, kv.put_message(key, value) + h2c.field(3, session))
        wait_until("the entry is deleted again", lambda: entries() == others)


def test_only_a_blocking_lock_waits_for_the_quorum(raftd, tmp_path, virtual_clock, mount_on):
    with servers.Cluster(raftd, 2, tmp_path, clock=virtual_clock) as cluster:
        write(mount_on(cluster[0]).at("lock"), b"")
        mount = mount_on(cluster[0], f"timeout={TIMEOUT}", f"wait={WAIT_SECONDS}")
        with concurrent.futures.ThreadPoolExecutor() as pool, open(mount.at("lock"), "rb") as file, open(mount.at("lock"), "rb") as other:
            cluster[1].kill9()
            waiting = pool.submit(fcntl.flock, file, fcntl.LOCK_EX)
            assert refusal(lambda: fcntl.flock(other, fcntl.LOCK_EX | fcntl.LOCK_NB)) == errno.ETIMEDOUT
            virtual_clock.sleep(3 * TIMEOUT)
            has_ended = waiting.done()
            cluster[1].start(wait=False)
            waiting.result(WAIT_SECONDS)
            assert not has_ended
        with cluster[0].channel(WAIT_SECONDS) as channel:
            wait_until("the queue is empty", lambda: not kv.scan(channel, b"\0lock:"))


def test_a_lock_outlasts_a_rate_limit(raftd, tmp_path, mount_on, virtual_clock):
    with servers.Cluster(raftd, 1, tmp_path, ["--max-client-bytes-per-second=10000"], clock=virtual_clock) as cluster:
        mount = mount_on(cluster[0], "timeout=1")
        write(mount.at("lock"), b"x")
        with open(mount.at("lock"), "rb") as file:
            write(mount.at("large"), b"x" * 60_001)  # uses up the next seconds
            assert refusal(lambda: fcntl.flock(file, fcntl.LOCK_EX)) is None
        mount.close()
