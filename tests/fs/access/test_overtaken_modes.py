# SPDX-License-Identifier: Apache-2.0
"""A file has its own mode, in whatever order the mount gets responses and events."""

import concurrent.futures
import contextlib
import os
import pathlib
import subprocess

import gateway
import preload
import pytest
from access.half_watch import HalfWatch
from access.local_users import GROUP, USER, run_as_user
from call_counts import CountingProxy
from conftest import WAIT_SECONDS, Keys, read, sh, wait_until, write
from late_events import LateResponse, opened

pytestmark = pytest.mark.skipif(os.geteuid() != 0, reason="needs root")


class LateHalfWatch(LateResponse, HalfWatch):
    pass


def test_a_new_private_file_is_not_public_between_its_event_and_its_response(store, mount_on):
    with LateHalfWatch(store.leader().client_port) as link, concurrent.futures.ThreadPoolExecutor(1) as pool:
        mount = mount_on(None, "allow_other", source=link.url)
        mount.wait_idle()
        link.passes = "content"
        writing = pool.submit(sh, "umask 77; echo late secret >f", cwd=mount.path)
        wait_until("the event has passed", lambda: link.passed_events)
        mount.counters()  # its reply follows the event
        found = run_as_user(mount, "stat -c %a f")
        link.passes = None
        link.cut()
        writing.exception()
    assert found == "600\n"


def test_a_new_file_gets_a_later_overwrite_before_the_response_to_its_creation(store, keys, mount_on, clock):
    with LateResponse(store.leader().client_port) as link, concurrent.futures.ThreadPoolExecutor(2) as pool:
        mount = mount_on(None, source=link.url, clock=clock)
        mount.wait_idle()
        with clock.slowed(), open(mount.at(".watch/f"), "rb") as events:
            writing = pool.submit(write, mount.at("f"), b"late")
            events.readline()
            keys.put(b"f", b"overwritten")
            events.readline()
            calls = len(link.calls)
            stat = pool.submit(os.path.getsize, mount.at("f"))
            wait_until("the stat has ended, or waits for the store", lambda: stat.done() or len(link.calls) > calls)
            link.is_released.set()
            keys.put(b"g", b"")  # its event makes the proxy send the responses
            writing.result()
    assert stat.result() == len(b"overwritten")


def test_a_write_shows_that_another_machine_has_restored_the_default_mode(store, there, keys, mount_on):
    sh("echo old >f; chmod 600 f", cwd=there.path)
    with HalfWatch(store.leader().client_port) as link:
        mount = mount_on(None, source=link.url)
        mount.wait_idle()
        assert read(mount.at("f")) == b"old\n"
        link.passes = "nothing"
        keys.delete_attributes(b"", b"f")
        write(mount.at("f"), b"longer")
        found = os.stat(mount.at("f"))
    assert (found.st_size, found.st_mode) == (6, os.stat(there.linearizable("f")).st_mode)


def test_an_open_is_refused_if_the_new_mode_equals_one_that_a_deleted_file_has_left(store, there, keys, mount_on):
    """An etcd client's deletion leaves the attribute key. The kernel admits the user by the default mode of the next file."""
    sh("echo first >f; chmod 600 f", cwd=there.path)
    keys.delete(b"f")
    keys.put(b"f", b"public")
    with HalfWatch(store.leader().client_port) as link:
        mount = mount_on(None, "allow_other", source=link.url)
        mount.wait_idle()
        keys.put(b"f", b"public" * 20_000)  # a listing brings only the size, so the open has to read the file
        mount.wait_idle()
        assert os.listdir(mount.path) == ["f"]
        there.wait_idle()
        link.passes = "nothing"
        sh("chmod 600 f; echo secret >f", cwd=there.path)
        assert "secret" not in run_as_user(mount, "cat f")


@pytest.fixture
def read_during_write(store, there, keys, mount_on, clock):
    """
    Yields a function that changes the mode of a path, and returns what another user then reads from d/f. That file is written while the
    kernel checks the mode. The kernel ignores attributes that an invalidation has overtaken, and checks those that it had before.
    """

    def run(setup, directory, name, mode):
        sh(setup, cwd=there.path)
        mount.wait_idle()
        os.stat(mount.at(directory + name))
        keys.delete_attributes(directory.encode(), name.encode())  # the mount then has to ask the store for the mode
        if mode:
            os.chmod(there.linearizable(directory + name), mode)
        mount.wait_idle()
        with link.holding(containing=b"/d/") as wait_held:
            reading = pool.submit(run_as_user, mount, "cat d/f")
            wait_held()
            sh("echo secret >d/f", cwd=there.path)
            wait_until("the kernel has the invalidation", lambda: not mount.pending() & {"watch", "invalidations"})
        return reading.result()

    with contextlib.closing(CountingProxy(store.leader().client_port, clock)) as link, concurrent.futures.ThreadPoolExecutor(1) as pool:
        mount = mount_on(None, "allow_other", source=link.url)
        yield run


def test_a_directory_stays_private_although_it_changes_during_the_check(read_during_write):
    assert read_during_write("mkdir -m 775 d", "", "d/", 0o700) == "cat: d/f: Permission denied\n"


def test_a_directory_stays_public_although_it_changes_during_the_check(read_during_write):
    assert read_during_write("mkdir -m 700 d", "", "d/", None) == "secret\n"


def test_a_file_stays_public_although_it_changes_during_the_check(read_during_write):
    assert read_during_write("mkdir d; umask 77; touch d/f", "d/", "f", None) == "secret\n"


@contextlib.contextmanager
def waiting_reader(directory):
    """Yields another user's shell in that directory. It reads f when its input is closed."""
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "stderr": subprocess.STDOUT, "text": True}
    with subprocess.Popen(["sh", "-c", "echo; read _; exec cat f"], user=USER, group=USER, cwd=directory, **pipes) as shell:
        shell.stdout.readline()
        yield shell


def pending_in(status_fd):
    return set(read(f"/proc/self/fd/{status_fd}/pending").split())


class BusyDirectory(gateway.Gateway):
    """Once `directory` is set, creates a file there before each request for attributes, and lets its event pass first."""

    directory, _name, _has_passed = None, b"new-0", False

    def create_file(self):
        self._name, self._has_passed = self._name + b"0", False
        write(os.path.join(self.directory, self._name.decode()), b"x")
        wait_until("the event has passed", lambda: self._has_passed)

    def _frames(self, sock):
        is_response = sock.getpeername()[1] == self.server_port
        for head, payload in super()._frames(sock):
            if not is_response and self.directory and b"\0attr:" in payload:
                self.create_file()
            is_event = is_response and self._name in payload
            yield head, payload
            if is_event:
                self._has_passed = True


def test_a_busy_working_directory_below_linearizable_stays_usable_after_a_chmod(store, there, mount_on):
    sh("mkdir d; echo text >d/f", cwd=there.path)
    with BusyDirectory(store.leader().client_port) as link:
        mount = mount_on(None, "allow_other", source=link.url)
        mount.wait_idle()
        with waiting_reader(mount.linearizable("d")) as shell:
            os.chmod(there.at("d"), 0o775)
            link.directory = there.at("d")
            assert shell.communicate(timeout=WAIT_SECONDS)[0] == "text\n"


def test_the_root_stays_private_although_it_changes_during_the_check(store, there, mount_on, prefix):
    sh("chmod 775 .; echo secret >f", cwd=there.path)
    with BusyDirectory(store.leader().client_port) as link, contextlib.closing(Keys(store.leader(), b"/")) as above:
        mount = mount_on(None, "allow_other", source=link.url)
        mount.wait_idle()
        with waiting_reader(mount.path) as shell, opened(mount.at(".status")) as status:  # a path from the root would fetch its mode
            above.delete_attributes(b"", prefix[1:].encode())  # the mount then has to ask the store for the mode
            os.chmod(there.linearizable(), 0o700)
            wait_until("the kernel has the invalidation", lambda: not pending_in(status) & {b"watch", b"invalidations"})
            link.directory = there.path
            assert shell.communicate(timeout=WAIT_SECONDS)[0] == "cat: f: Permission denied\n"


@pytest.fixture
def overtaken(store, there, mount_on, tmp_path):
    """A mount that has cached d/sub/f. Its kernel ignores the attributes that other users fetch, and raftfs cannot tell."""
    library = preload.environment(pathlib.Path(__file__).with_name("early_invalidation_preload.c"), tmp_path)
    sh("mkdir -p d/sub; echo text >d/sub/f", cwd=there.path)
    mount = mount_on(store.leader(), "allow_other", environment=library)
    mount.wait_idle()
    assert read(mount.at("d/sub/f")) == b"text\n"
    return mount


@pytest.mark.parametrize("mode", [0o700, 0o711, 0o744], ids=oct)
@pytest.mark.parametrize("command", ["cat d/sub/f", "cat d/sub/missing", "echo d/sub/*", "echo d/*"])
def test_a_new_mode_of_a_directory_holds_although_the_kernel_ignores_it(overtaken, there, mode, command):
    """Root's stat(2) lets the kernel store the mode, so the second answer is the kernel's own."""
    os.chmod(there.at("d"), mode)
    overtaken.wait_idle()
    found = run_as_user(overtaken, command)
    os.stat(overtaken.at("d"))
    assert found == run_as_user(overtaken, command)


def test_a_working_directory_stays_usable_below_a_directory_that_refuses_others(overtaken, there):
    with waiting_reader(overtaken.at("d/sub")) as shell:
        os.chmod(there.at("d"), 0o700)
        overtaken.wait_idle()
        assert run_as_user(overtaken, "cat d/sub/f") == "cat: d/sub/f: Permission denied\n"
        assert shell.communicate(timeout=WAIT_SECONDS)[0] == "text\n"


def test_a_member_of_a_new_group_is_admitted_although_raftfs_cannot_read_its_groups(store, there, mount_on, tmp_path):
    library = preload.environment(pathlib.Path(__file__).with_name("hidden_groups_preload.c"), tmp_path)
    sh("mkdir d; echo text >d/f", cwd=there.path)
    mount = mount_on(store.leader(), "allow_other", environment=library)
    mount.wait_idle()
    assert read(mount.at("d/f")) == b"text\n"
    sh(f"chgrp {GROUP} d; chmod 750 d", cwd=there.path)
    mount.wait_idle()
    assert run_as_user(mount, "cat d/f", groups=[GROUP]) == "text\n"
