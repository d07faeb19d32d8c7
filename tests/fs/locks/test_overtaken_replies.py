# SPDX-License-Identifier: Apache-2.0
"""
The kernel stores a reply only when its caller runs again, so an invalidation can overtake it. The next holder of a lock must not find the
removed name. Real-time priorities keep the caller from running. The stage kernels runs this on Linux 7.0, which loses the most cases.
"""

import contextlib
import fcntl
import os
import subprocess
import sys

import kv
import pytest
import servers
from call_counts import CountingProxy
from conftest import read, refusal, sh, wait_until
from stalls import has_stuck_thread
from timers import catch_up, paused

pytestmark = pytest.mark.full

CALLER, SPINNER, OTHERS = 1, 2, 3  # real-time priorities
SPIN = "import time; end = time.monotonic() + 20\nwhile time.monotonic() < end: pass"
KINDS = {"file": "echo content >{}", "directory": "mkdir {}"}


def prioritize(pid, priority):
    """Threads and processes that are started later inherit the priority."""
    os.sched_setscheduler(pid, os.SCHED_FIFO if priority else os.SCHED_OTHER, os.sched_param(priority))


def state_of(process):
    return read(f"/proc/{process.pid}/stat").rsplit(b") ", 1)[1][:1]


@contextlib.contextmanager
def waiting_program(code, priority, *arguments):
    """Yields a process on the last processor, which runs the code when its input ends."""
    command = [sys.executable, "-c", f"import os, sys; print(flush=True); sys.stdin.read()\n{code}", *arguments]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as process:
        try:
            process.stdout.readline()
            os.sched_setaffinity(process.pid, {max(os.sched_getaffinity(0))})
            prioritize(process.pid, priority)
            yield process
        finally:
            process.kill()


@pytest.fixture
def node(raftd, tmp_path):
    """A member with the test's new priority."""
    if refusal(lambda: prioritize(0, OTHERS)):
        pytest.skip("real-time priorities are not permitted")
    try:
        with servers.Node(raftd, tmp_path) as made:
            yield made
    finally:
        prioritize(0, 0)


@pytest.fixture
def site(node, mount_on, clock):
    """The clock is slowed, so that the invalidation is not repeated before the holder looks."""
    with contextlib.closing(CountingProxy(node.client_port, clock)) as proxy:
        here, there = mount_on(None, "allow_other", source=proxy.url, clock=clock), mount_on(node)
        sh("mkdir jobs; touch lock", cwd=there.path)
        catch_up(here)
        with clock.slowed(20):
            yield here, there, proxy


def remove_during(site, code, request=None):
    """
    Lets a holder on the other mount remove jobs/name between the reply to the code's call and its return. `request` has bytes of the store
    request that precedes that reply. Without it, the reply is that to the code's first FUSE request.
    """
    here, there, proxy = site
    catch_up(here)
    with waiting_program(code, CALLER, here.at("jobs")) as caller, waiting_program(SPIN, SPINNER) as spinner:
        with proxy.holding(containing=request) if request else paused(here) as wait_held:
            caller.stdin.close()
            if request:
                wait_held()
            wait_until("the call waits", lambda: read(f"/proc/{caller.pid}/wchan").startswith((b"request_wait_answer", b"fuse")))
            spinner.stdin.close()
            wait_until("the spinner runs", lambda: state_of(spinner) == b"R")
        wait_until("the caller has its reply", lambda: state_of(caller) == b"R")
        with locked(there):
            (os.rmdir if os.path.isdir(there.at("jobs/name")) else os.unlink)(there.at("jobs/name"))
        wait_until("the invalidation is sent", lambda: here.pending() <= {"delayed-invalidations"} or has_stuck_thread(here.process.pid))
        spinner.kill()
        assert caller.wait() == 0


@contextlib.contextmanager
def locked(mount):
    with open(mount.at("lock"), "a") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        yield


def prepare(site, command):
    here, there, _ = site
    sh(command, cwd=there.at("jobs"))
    catch_up(here)
    for _ in range(3):
        os.stat(here.at("jobs"))
    return here


def holder_finds_name(mount):
    with locked(mount):
        return os.access(mount.at("jobs/name"), os.F_OK) or os.path.lexists(mount.at("jobs/name"))


LOOK_UP = "os.access(sys.argv[1] + '/name', os.F_OK)"


@pytest.mark.parametrize("kind", KINDS)
def test_the_first_lookup(site, kind):
    here = prepare(site, KINDS[kind].format("name"))
    remove_during(site, LOOK_UP, b"jobs/name")
    assert not holder_finds_name(here)


@pytest.mark.parametrize("kind", KINDS)
def test_a_listing(site, kind):
    here = prepare(site, KINDS[kind].format("name"))
    remove_during(site, "os.listdir(sys.argv[1])", b"jobs/")
    assert not holder_finds_name(here)


@pytest.mark.parametrize("kind", KINDS)
def test_a_rename(site, kind):
    here = prepare(site, KINDS[kind].format("old") + ("; touch name" if kind == "file" else ""))
    for _ in range(3):
        os.stat(here.at("jobs/old"))
    request = b"content" if kind == "file" else b"jobs/old\x12"  # as in a move request
    remove_during(site, "os.rename(sys.argv[1] + '/old', sys.argv[1] + '/name')", request)
    assert not holder_finds_name(here)


def test_an_exchange_between_two_directories(site):
    here = prepare(site, "touch name; mkdir sub; echo content >sub/old")
    for _ in range(3):
        os.stat(here.at("jobs/sub/old"))
    code = "import ctypes; os.chdir(sys.argv[1]); assert ctypes.CDLL(None).renameat2(-100, b'sub/old', -100, b'name', 2) == 0"
    remove_during(site, code, b"content")
    assert not holder_finds_name(here)


@pytest.mark.parametrize("kind", KINDS)
def test_the_lookup_of_an_expired_name(node, site, prefix, kind):
    """No kernel holds the directory's lock for it. A short-lived key of the other kind makes the name expire."""
    here = prepare(site, KINDS[kind].format("name"))
    for _ in range(3):
        os.stat(here.at("jobs/name"))
    key = (prefix + ("jobs/name/key" if kind == "file" else "jobs/name")).encode()
    kv.put(node, key, b"")
    kv.delete(node, key)
    catch_up(here)
    os.stat(here.at("jobs"))
    remove_during(site, LOOK_UP)
    assert not holder_finds_name(here)
