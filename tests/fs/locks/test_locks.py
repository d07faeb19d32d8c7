# SPDX-License-Identifier: Apache-2.0
"""
Cluster-wide flock(2): one exclusive holder at a time, waiters in FIFO order, and a holder that was cut off cannot overwrite its
successor.
"""

import concurrent.futures
import contextlib
import errno
import fcntl
import os
import signal
import subprocess
import sys

import kv
import pytest
import tiers
import timers
from conftest import SHELL_SECONDS, WAIT_SECONDS, read, refusal, rounds, sh, wait_until, write
from file_calls import is_taken, locked
from timers import SESSION_SECONDS, cut_off, raftd_cluster, wait_blocked  # noqa: F401


@pytest.fixture
def wait_in_line(store, prefix):
    """wait_in_line(count) waits until the lock queue has that many entries, including the holder."""
    with store.leader().channel(WAIT_SECONDS) as channel:
        yield lambda count: wait_until("they stand in line", lambda: len(kv.scan(channel, b"\0lock:" + prefix.encode())) == count)


def test_one_node_at_a_time(two):
    """An exclusive lock excludes all others, and a shared lock excludes exclusive ones. Closing the last descriptor releases a lock."""
    one, other = two[0].at("lock"), two[1].at("lock")
    fd = locked(one, fcntl.LOCK_EX)
    assert is_taken(other) and is_taken(other, fcntl.LOCK_SH) and is_taken(one)
    copy = os.dup(fd)
    os.close(fd)
    assert is_taken(other)
    os.close(copy)
    wait_until("it is free", lambda: not is_taken(other))
    with open(one, "rb") as a, open(other, "rb") as b:
        fcntl.flock(a, fcntl.LOCK_SH)
        fcntl.flock(b, fcntl.LOCK_SH | fcntl.LOCK_NB)
        assert is_taken(one)
        fcntl.flock(a, fcntl.LOCK_UN)
        fcntl.flock(b, fcntl.LOCK_EX)
        assert is_taken(one, fcntl.LOCK_SH)


def test_waiters_get_the_lock_in_order(two, wait_in_line):
    fd = locked(two[0].at("lock"), fcntl.LOCK_EX)
    got = []

    def take(n):
        mine = locked(two[n % 2].at("lock"), fcntl.LOCK_EX)
        got.append(n)
        os.close(mine)

    with concurrent.futures.ThreadPoolExecutor() as pool:
        for n in range(4):
            pool.submit(take, n)
            wait_in_line(n + 2)
        assert not got
        os.close(fd)
    assert got == [0, 1, 2, 3]


def test_an_interrupted_waiter_leaves_the_queue(two):
    fd = locked(two[0].at("lock"), fcntl.LOCK_EX)
    with subprocess.Popen(["flock", "lock", "true"], cwd=two[1].path) as waiting:
        wait_blocked(two[1], 1)
        assert waiting.poll() is None
        waiting.terminate()  # SIGINT may be ignored here, because a shell disables it for background jobs
        waiting.wait(WAIT_SECONDS)
    os.close(fd)
    wait_until("nobody has it", lambda: not is_taken(two[0].at("lock")))


def test_locking_again_keeps_the_lock(two):
    """A repeated flock(2) by the holder changes nothing, even while others wait."""
    fd = locked(two[0].at("lock"), fcntl.LOCK_EX)
    with subprocess.Popen(["flock", "lock", "true"], cwd=two[1].path) as waiting:
        wait_blocked(two[1], 1)
        fcntl.flock(fd, fcntl.LOCK_EX | fcntl.LOCK_NB)
        assert waiting.poll() is None
        os.close(fd)
        assert waiting.wait(WAIT_SECONDS) == 0


def test_users_of_one_descriptor_share_its_lock(two):
    """Two threads, or a script and its child, request the lock at the same time."""
    held = locked(two[0].at("lock"), fcntl.LOCK_EX)
    wait_until("the other node has it", lambda: os.path.exists(two[1].at("lock")))
    shared = os.open(two[1].at("lock"), os.O_RDONLY)
    with concurrent.futures.ThreadPoolExecutor() as pool:
        both = [pool.submit(fcntl.flock, shared, fcntl.LOCK_EX) for _ in range(2)]
        wait_blocked(two[1], 2)
        assert not any(one.done() for one in both)
        os.close(held)
        for one in both:
            one.result(WAIT_SECONDS)
    assert is_taken(two[0].at("lock"))
    os.close(shared)
    wait_until("it is free", lambda: not is_taken(two[0].at("lock")))


@pytest.mark.parametrize("store", ["raftd"], indirect=True)
def test_a_waiter_survives_a_restart_of_its_member(store, mount_on, wait_in_line):
    member, other = store.followers()[:2]
    fd = locked(mount_on(other).at("lock"), fcntl.LOCK_EX)
    mount = mount_on(member)
    with subprocess.Popen(["flock", "lock", "true"], cwd=mount.path) as waiting:
        wait_in_line(2)
        write(mount.at("later"), b"")  # ensures that the enqueue was acknowledged; like any write, it fails if its response is lost
        member.kill9()
        os.close(fd)
        timers.restart(store, member)
        assert waiting.wait(WAIT_SECONDS) == 0


@pytest.mark.parametrize("store", ["raftd"], indirect=True)
def test_an_unlock_survives_a_member_failure(store, mount_on, clock):
    """The session continues when the member is back, so a leftover lock key must not stay attached to it."""
    member, other = store.followers()[:2]
    mount = mount_on(member, clock=clock)
    fd = locked(mount.at("lock"), fcntl.LOCK_EX)
    path = mount_on(other).at("lock")
    member.kill9()
    os.close(fd)
    timers.outlast_timeout(mount, clock)
    timers.restart(store, member)
    wait_until("it is free", lambda: not is_taken(path))


def test_no_lock_outlives_its_mount(store, two, prefix, wait_in_line):
    """The mount also removes its queue entries, so that other nodes need not wait for its session to expire."""
    held = locked(two[0].at("lock"), fcntl.LOCK_EX)
    with (
        subprocess.Popen(["flock", "lock", "true"], cwd=two[0].path, stderr=subprocess.DEVNULL) as waiting,
        store.leader().channel(WAIT_SECONDS) as channel,
    ):
        wait_in_line(2)
        two[0].process.send_signal(signal.SIGTERM)
        two[0].process.wait(WAIT_SECONDS)
        assert not kv.scan(channel, b"\0lock:" + prefix.encode())
        assert waiting.wait(WAIT_SECONDS)
    assert refusal(lambda: os.close(held)) == errno.ENOTCONN


def test_no_increment_is_lost(two):
    """Each holder sees what the previous holder wrote."""
    write(two[0].at("counter"), b"0")
    count = rounds(tiers.size(8, 25))
    line = f"for i in $(seq {count}); do flock lock sh -c 'read n < counter; echo $((n + 1)) > counter'; done"
    with concurrent.futures.ThreadPoolExecutor() as pool:
        for done in [pool.submit(sh, line, cwd=two[n % 2].path) for n in range(4)]:
            done.result(SHELL_SECONDS)
    assert int(read(two[0].linearizable("counter"))) == 4 * count


@pytest.mark.parametrize("store", ["raftd"], indirect=True)
def test_a_held_lock_outlasts_the_ttl_of_its_session(store, mount, mount_on, prefix, clock):
    fd = locked(mount_on(store.leader(), clock=clock).at("lock"), fcntl.LOCK_EX)
    session = timers.session_of_holder(store, prefix, "lock")
    for _ in range(3):
        timers.elapse(store, SESSION_SECONDS / 2)
        clock.advance(SESSION_SECONDS / 2)
        wait_until("the session is renewed", lambda: timers.time_to_live(store, session)[0] >= SESSION_SECONDS - 1)
    assert is_taken(mount.at("lock"))
    os.close(fd)


def test_a_holder_that_was_cut_off_overwrites_nothing(store, two, prefix):
    """The holder's mount is paused for longer than its session lasts, and another node takes the lock."""
    script = "exec 9< lock; flock 9; echo first > f; echo ready; read _; sh -c 'echo late > f' || echo refused; mv f g || echo refused; sh -c 'echo 1 > .leases/next/ttl' || echo refused; rmdir .leases/next || echo refused; mkdir .leases/late || echo refused; exec 9<&-; echo after > g; echo done"
    write(two[0].at("lock"), b"")
    wait_until("the other node has it", lambda: os.path.exists(two[1].at("lock")))
    with subprocess.Popen(
        ["bash", "-c", script], cwd=two[0].path, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.PIPE
    ) as holder:
        assert holder.stdout.readline() == b"ready\n"
        session = timers.session_of_holder(store, prefix, "lock")
        assert timers.time_to_live(store, session)[1] == SESSION_SECONDS
        with timers.paused(two[0]):
            timers.expire(store, session)
            fd = locked(two[1].at("lock"), fcntl.LOCK_EX)
            write(two[1].at("f"), b"second\n")
            os.mkdir(two[1].at(".leases", "next"))
            leases = set(os.listdir(two[1].at(".leases")))
        out, err = holder.communicate(b"go on\n", WAIT_SECONDS)
    os.rmdir(two[1].at(".leases", "next"))
    assert out == b"refused\n" * 5 + b"done\n"

    def more():
        return set(os.listdir(two[1].at(".leases"))) - leases

    wait_until("no lease without a name stays", lambda: b"60\n" not in [read(two[1].at(".leases", name, "ttl")) for name in more()])
    assert os.strerror(errno.ENOLCK).encode() in err
    assert read(two[1].at("f")) == b"second\n"
    os.close(fd)


# Each script inherits a lock from a process that is gone: flock(1) after kill -9, or a script that left a background job. It writes each
# word from its input to a file.
WRITES = 'echo ready; while read -r word; do (echo "$word" > "$0") && echo written || echo refused; done'
HEIRS = {
    "killed": f"exec flock killed.lock bash -c '{WRITES}' killed",
    "left": f"exec 3<&0 9<left.lock; flock 9; bash -c '{WRITES}' left <&3 3<&- &",
}


def test_a_process_that_inherited_a_lock_loses_it_too(store, two, prefix):
    """Other processes on that mount are unaffected, whether they wait for the lock or use no lock."""
    with contextlib.ExitStack() as stack:
        heirs = {}
        for name, script in HEIRS.items():
            write(two[0].at(f"{name}.lock"), b"")
            heirs[name] = subprocess.Popen(
                ["bash", "-c", script], cwd=two[0].path, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, bufsize=0
            )
            stack.enter_context(heirs[name])
            stack.callback(heirs[name].stdin.close)
            assert heirs[name].stdout.readline() == b"ready\n"
        heirs["killed"].kill()
        for name, heir in heirs.items():
            heir.wait(WAIT_SECONDS)
            heir.stdin.write(b"first\n")
            assert heir.stdout.readline() == b"written\n"
            assert is_taken(two[1].at(f"{name}.lock"))
        with cut_off(store, two[0], prefix, "left.lock"):
            for name in heirs:
                fd = locked(two[1].at(f"{name}.lock"), fcntl.LOCK_EX)
                write(two[1].at(name), b"second\n")
                os.close(fd)
        for name, heir in heirs.items():
            heir.stdin.write(b"late\n")
            assert heir.stdout.readline() == b"refused\n"
            assert read(two[1].linearizable(name)) == b"second\n"
            sh(f"echo free > others; flock {name}.lock sh -c 'echo third > {name}'", cwd=two[0].path)
            heir.stdin.write(b"later\n")
            assert heir.stdout.readline() == b"refused\n"
            assert read(two[1].linearizable(name)) == b"third\n"


# After losing its lock, this script commits buffered data, truncates a file from a child that exits, and writes under another lock. The
# thread that took the lock has exited.
LATE = """
import fcntl, os, subprocess, threading

def take():
    global lock
    lock = os.open("lock", os.O_RDONLY)
    fcntl.flock(lock, fcntl.LOCK_EX)

taker = threading.Thread(target=take)
taker.start()
taker.join()
stream = os.open("stream", os.O_WRONLY)
os.write(stream, b"x" * 4096)
print("ready", flush=True)
input()
subprocess.run(["flock", "free", "sh", "-c", "echo late > nested"])
subprocess.run(["sh", "-c", ": > emptied"])
for file in os.open("written", os.O_WRONLY | os.O_TRUNC), stream:
    try:
        os.write(file, b"late")
    except OSError as error:
        print(error.strerror)
"""


def test_every_kind_of_late_write_is_rejected(store, mount_on, prefix, clock, wait_in_line):
    """A process that was only waiting for a lock on that mount still gets it."""
    two = [mount_on(store.followers()[0], clock=clock), mount_on(store.followers()[1])]
    names = ("stream", "nested", "emptied", "written")
    for name in ("lock", "free", *names):
        write(two[0].at(name), b"first")
    wait_until("the other node has them", lambda: read(two[1].at("written")) == b"first")
    turn = locked(two[1].at("turn"), fcntl.LOCK_EX)
    waiting = subprocess.Popen(["flock", "turn", "true"], cwd=two[0].path)
    clock.set_slowdown(timers.SLOWDOWN)  # the write to the stream stays uncommitted
    with subprocess.Popen([sys.executable, "-c", LATE], cwd=two[0].path, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as holder:
        assert holder.stdout.readline() == b"ready\n"
        wait_in_line(3)
        timers.catch_up(two[0])
        with cut_off(store, two[0], prefix, "lock"):
            os.close(locked(two[1].at("lock"), fcntl.LOCK_EX))
            for name in names:
                write(two[1].at(name), b"second")
            clock.set_slowdown(1)
            clock.advance(SESSION_SECONDS)
        sh("flock free true", cwd=two[0].path)  # other processes on that mount are unaffected
        out, _ = holder.communicate(b"\n", WAIT_SECONDS)
    os.close(turn)
    assert waiting.wait(WAIT_SECONDS) == 0
    assert out.decode().splitlines() == [os.strerror(errno.ENOLCK)] * 2
    sh("echo after > later", cwd=two[0].path)
    assert {name: read(two[1].linearizable(name)) for name in names} == dict.fromkeys(names, b"second")


def test_a_holder_is_not_blocked_by_its_own_lock(two):
    sh("flock lock sh -c 'mkdir -p d/e; echo 1 > d/e/f; mv d m; echo 2 >> m/e/f; chmod 600 m/e/f; rm -r m; echo end > f'", cwd=two[0].path)
    assert read(two[0].at("f")) == b"end\n"


@pytest.mark.parametrize("has_marker", [True, False])
def test_the_next_holder_sees_that_a_directory_is_gone(two, keys, has_marker):
    here, there = two
    if has_marker:
        os.mkdir(there.at("d"))
    keys.put(b"d/f", b"x")
    with open(there.at("lock"), "w") as first, open(here.at("lock"), "w") as second:
        fcntl.flock(first, fcntl.LOCK_EX)
        here.wait_idle()
        assert os.path.isdir(here.at("d"))
        keys.delete_below(b"d/")
        fcntl.flock(first, fcntl.LOCK_UN)
        fcntl.flock(second, fcntl.LOCK_EX)
        assert not os.path.exists(here.at("d"))
        os.mkdir(here.at("d"))
