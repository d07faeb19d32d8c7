# SPDX-License-Identifier: Apache-2.0
"""
After ESTALE, the kernel repeats a system call only once. On a disk these calls succeed, so the retry must too, although it waits in the
kernel for another call, and another machine replaces the file a second time.
"""

import concurrent.futures
import contextlib
import ctypes
import errno
import os
import pathlib
import threading

import pytest
from access.local_users import USER
from call_counts import CountingProxy
from conftest import read, refusal, sh, wait_until, write
from stalls import is_in_fuse_request
from tree.descriptors import IDLE_SECONDS, REPLACE, opened

SLOWDOWN = 10

needs_root = pytest.mark.skipif(os.geteuid() != 0, reason="needs root")


class Caller:
    """A thread that makes one system call at a time."""

    def __init__(self, pool):
        self._pool, self._future = pool, None
        self._thread_id = self.run(threading.get_native_id)

    def run(self, function, *arguments):
        return self._pool.submit(function, *arguments).result()

    def start(self, function, *arguments):
        self._future = self._pool.submit(refusal, lambda: function(*arguments))

    def has_ended(self):
        return self._future.done()

    def is_in_request(self):
        return self._future.done() or is_in_fuse_request(self._thread_id)

    def waits_for_a_lock(self):
        state = pathlib.Path(f"/proc/self/task/{self._thread_id}/stat").read_text().rsplit(")", 1)[1].split()[0]
        return self._future.done() or (state == "D" and not is_in_fuse_request(self._thread_id))

    def error(self):
        return self._future.result()


class Race:
    """The mount `here` has the file f, and can have two slow calls at a time."""

    def __init__(self, stack, store, mount_on, clock, options):
        self._stack, self._holds = stack, []
        inner = stack.enter_context(CountingProxy(store.leader().client_port, clock))
        self._proxies = [stack.enter_context(CountingProxy(inner.port, clock)), inner]
        self.here, self.there = mount_on(store.leader(), *options, source=self._proxies[0].url, clock=clock), mount_on(store.leader())
        sh("umask 077; echo old > f", cwd=self.there.path)
        self.here.wait_idle()
        self.path = self.here.at("f")
        os.stat(self.path)
        stack.enter_context(clock.slowed(SLOWDOWN))

    def new_caller(self):
        return Caller(self._stack.enter_context(concurrent.futures.ThreadPoolExecutor(1)))

    def start(self, function, *arguments, caller=None):
        caller = caller or self.new_caller()
        caller.start(function, *arguments)
        wait_until("the call has sent its request", caller.is_in_request)
        self.here.counters()  # the mount has received it
        return caller

    def hold(self, text):
        hold = contextlib.ExitStack()
        wait_held = hold.enter_context(self._proxies[0].holding(containing=text))
        self._proxies.reverse()
        self._holds.append(hold)
        return wait_held

    def start_slow(self, function, text):
        """Holds the request of function(text) until release(). Returns a function that waits for that request."""
        wait_held = self.hold(text)
        self.start(function, text)
        return wait_held

    def start_slow_change(self, path, text):
        """Other changes and opens of f wait for it in raftfs. Changes of the same inode wait in the kernel."""
        return self.start_slow(lambda value: os.setxattr(path, "user.slow", value), text)

    def replace_before_each_request(self, function, path):
        """Replaces f whenever function(path) sends a request about it. Returns the errno of the call."""
        caller = self.new_caller()
        self.hold(b"/f")
        caller.start(function, path)
        while True:
            wait_until("the call has ended or is held", lambda: caller.has_ended() or self._proxies[1].is_holding())
            if caller.has_ended():
                return caller.error()
            self.replace()
            self.hold(b"/f")
            self.release()

    def overtake_twice(self, caller, modes=(0o644, 0o644), meanwhile=lambda: None):
        """The call waits behind a slow change. Replaces f now, and again after meanwhile(), while the retry waits for its inode."""
        self.replace(modes[0])
        wait_until("the name has a new inode", lambda: os.stat(self.path).st_mode & 0o777 == modes[0])
        with opened(self.path, os.O_PATH) as fd:  # spares a lookup, so the call has the inode's lock when it sends a request
            wait_held = self.start_slow_change(f"/proc/self/fd/{fd}", b"the second slow change")
            self.release()
            wait_held()
            wait_until("the retry waits for the inode", caller.waits_for_a_lock)
            meanwhile()
            self.replace(modes[1])
            self.release()

    def release(self):
        self._holds.pop(0).close()

    def release_all(self):
        while self._holds:
            self.release()

    def replace(self, mode=0o644):
        """Starts no process: its exec would flush the open files, and older kernels lock the inode for that."""
        write(self.there.linearizable("new"), b"new\n")
        os.chmod(self.there.linearizable("new"), mode)
        os.rename(self.there.linearizable("new"), self.there.linearizable("f"))
        self.here.wait_idle(ignore=["requests", "invalidations", "delayed-invalidations"])


@pytest.fixture
def race(request, store, mount_on, clock):
    """An indirect parameter gives the options of the mount `here`."""
    with contextlib.ExitStack() as stack:
        found = Race(stack, store, mount_on, clock, getattr(request, "param", ()))
        yield found
        found.release_all()


def chmod_during_two_replacements(race, clock, seconds):
    race.start_slow_change(race.here.linearizable("f"), b"the first slow change")()
    chmod = race.start(os.chmod, race.path, 0o664)
    race.overtake_twice(chmod, meanwhile=lambda: clock.advance(seconds))
    return chmod.error()


def test_chmod_succeeds_if_its_retry_has_waited_for_the_file(race, clock):
    assert chmod_during_two_replacements(race, clock, IDLE_SECONDS) is None
    assert os.stat(race.there.linearizable("f")).st_mode & 0o777 == 0o664


def test_a_redirection_succeeds_if_its_retry_has_waited_for_the_directory(race, clock):
    race.start_slow_change(race.here.linearizable("f"), b"the first slow change")()
    redirection = race.start(write, race.path, b"mine")
    race.start_slow(lambda target: os.symlink(target, race.here.at("link")), b"a slow target")()
    race.replace()
    race.release()
    wait_until("the retry waits for the directory", redirection.waits_for_a_lock)
    clock.advance(IDLE_SECONDS)
    race.start_slow_change(race.here.linearizable("f"), b"the second slow change")()
    race.release()
    wait_until("the retry has sent its open", redirection.is_in_request)
    race.replace()
    race.release()
    assert redirection.error() is None
    assert read(race.there.linearizable("f")) == b"mine"


def test_fchmod_of_a_second_replaced_file_is_not_taken_for_a_retry(race):
    """Another thread has opened the files, so the mount cannot tell that the calls are for descriptors."""
    with opened(race.path, os.O_RDONLY) as first:
        race.replace()
        wait_until("the name has a new inode", lambda: os.stat(race.path).st_mode & 0o777 == 0o644)
        with opened(race.path, os.O_RDONLY) as second:
            race.replace()
            caller = race.new_caller()
            for fd in first, second:
                caller.start(os.fchmod, fd, 0o666)
                assert caller.error() == errno.ESTALE
    assert os.stat(race.there.linearizable("f")).st_mode & 0o777 == 0o644


def test_chmod_succeeds_if_it_commits_the_lost_truncation_of_another_program(race, clock):
    with opened(race.path, REPLACE):
        assert chmod_during_two_replacements(race, clock, 0) is None
    assert sh("stat -c %a f; cat f", cwd=race.there.linearizable()).stdout == "664\nnew\n"


def test_touch_succeeds_if_it_commits_the_lost_truncation_of_another_program(race):
    touch = race.new_caller()
    with opened(race.path, REPLACE):
        fd = touch.run(os.open, race.path, os.O_WRONLY)
        race.start_slow_change(race.here.linearizable("f"), b"the slow change")()
        race.start(os.utime, fd, (1, 1), caller=touch)
        race.replace()
        race.release()
        error = touch.error()
        os.close(fd)
    assert error is None
    assert read(race.there.linearizable("f")) == b"new\n"
    assert os.stat(race.there.linearizable("f")).st_mtime != 1


@pytest.mark.parametrize("seconds", [0, IDLE_SECONDS])
def test_a_later_fchmod_is_not_taken_for_a_retry_after_a_stat(race, clock, seconds):
    caller, path = race.new_caller(), race.here.linearizable("f")
    for _ in range(2):
        with opened(path, os.O_RDONLY) as fd:
            caller.run(os.stat, path)
            race.replace()
            caller.start(os.fchmod, fd, 0o666)
            assert caller.error() == errno.ESTALE
        clock.advance(seconds)
    assert os.stat(race.there.linearizable("f")).st_mode & 0o777 == 0o644


def test_a_second_reopening_of_a_replaced_file_is_not_taken_for_a_retry(race):
    caller = race.new_caller()
    for _ in range(2):
        with opened(race.path, os.O_RDONLY) as fd:
            caller.run(os.stat, race.here.linearizable("f"))
            race.replace()
            wait_until("the name has a new inode", lambda: os.stat(race.path).st_ino != os.fstat(fd).st_ino)
            caller.start(write, f"/proc/self/fd/{fd}", b"mine")
            assert caller.error() == errno.ESTALE
    assert read(race.there.linearizable("f")) == b"new\n"


@needs_root
@pytest.mark.parametrize("race", [["allow_other"]], indirect=True)
@pytest.mark.parametrize("mode,error", [(0o600, errno.EACCES), (0o666, None)])
@pytest.mark.parametrize("change", [os.utime, lambda path: os.setxattr(path, "user.mine", b"")], ids=["touch", "setxattr"])
def test_a_retry_needs_write_access_to_the_file_that_it_changes(race, change, mode, error):
    user = race.new_caller()
    user.run(ctypes.CDLL(None).setfsuid, USER)
    os.chmod(race.path, 0o666)
    race.start_slow_change(race.here.linearizable("f"), b"the first slow change")()
    race.start(change, race.path, caller=user)
    race.overtake_twice(user, modes=(0o766, mode))
    assert user.error() == error


def test_listxattr_succeeds_if_the_file_is_replaced_after_each_lookup(race):
    assert race.replace_before_each_request(os.listxattr, race.here.linearizable("f")) is None


@needs_root
@pytest.mark.parametrize("race", [["allow_other"]], indirect=True)
def test_setxattr_succeeds_if_its_permission_check_has_caused_the_retry(race, clock):
    """While the directory is locked, the old name cannot be invalidated, so raftfs rejects the getattr."""
    caller = race.new_caller()
    caller.run(ctypes.CDLL(None).setfsuid, USER)
    os.chmod(race.path, 0o666)
    race.start_slow(lambda target: os.symlink(target, race.here.at("link")), b"a slow target")()
    race.replace(0o666)
    for _ in range(2):  # an invalidation counts as blocked when two checks have found it waiting
        clock.advance(IDLE_SECONDS)
        race.here.counters()
    wait_held = race.hold(b"my value")
    caller.start(os.setxattr, race.path, "user.mine", b"my value")
    wait_until("the retry waits for the directory", caller.waits_for_a_lock)
    race.release()
    wait_held()
    race.replace(0o666)
    race.release()
    assert caller.error() is None
    assert os.getxattr(race.there.linearizable("f"), "user.mine") == b"my value"
