# SPDX-License-Identifier: Apache-2.0
"""
How fast a script, inotifywait and a systemd path unit react to a change on another node. The time runs from the return of write(2) on
that node until the new content has been read on this one.

The benchmark run enforces the limit.
"""

import ctypes
import os
import select
import shutil
import subprocess
import time

import pytest
import tiers
from conftest import WAIT_SECONDS, read, rounds, write
from inotify.inotify_events import CLOSE_WRITE, CREATE, DELETE, DELETE_SELF, LIBC, MOVED_FROM, MOVED_TO
from timers import catch_up

SOON_SECONDS = 0.05  # limit for the 99th percentile

ATTRIB, MOVE_SELF = 0x4, 0x800
ANCESTOR_EVENTS = MOVE_SELF | DELETE_SELF | ATTRIB | CREATE | MOVED_TO
CHANGED = DELETE_SELF | MOVE_SELF | ATTRIB | CLOSE_WRITE | CREATE | DELETE | MOVED_FROM | MOVED_TO


class PathUnit:
    """
    Emulates PathChanged= of systemd 252, because systemd itself runs only on a machine that it has booted.

    One inotify(7) instance watches the file and each directory above it. The service runs when the file gets an event, appears or
    disappears. Then the watches are set up again.
    """

    def __init__(self, path):
        self._path = path
        self._watch()

    def _watch(self):
        self._fd = LIBC.inotify_init1(os.O_NONBLOCK | os.O_CLOEXEC)
        self._file, at = -1, ""
        for name in self._path.split("/")[1:]:
            at = f"{at}/{name}"
            self._file = LIBC.inotify_add_watch(self._fd, os.fsencode(at), CHANGED if at == self._path else ANCESTOR_EVENTS)
            if self._file < 0:
                assert ctypes.get_errno() == 2, os.strerror(ctypes.get_errno())
                break
        self._exists = os.path.exists(self._path)

    def close(self):
        os.close(self._fd)

    def wait(self):
        """Waits until the unit would run its service."""
        triggered = False
        while not triggered:
            assert select.select([self._fd], [], [], WAIT_SECONDS)[0], "nothing is heard"
            data = os.read(self._fd, 65536)
            while data:
                triggered = triggered or int.from_bytes(data[:4], "little") == self._file
                data = data[16 + int.from_bytes(data[12:16], "little") :]
            triggered = triggered or os.path.exists(self._path) != self._exists

    def rearm(self):
        """Sets up the watches again, as systemd does after the service has run."""
        self.close()
        self._watch()


class Printer:
    """A command that prints a line for each change."""

    def __init__(self, mount, words, ready):
        self._process = subprocess.Popen(words, cwd=mount.path, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
        while ready not in self._process.stdout.readline():
            assert self._process.poll() is None

    def wait(self):
        assert self._process.stdout.readline()

    def rearm(self):
        pass

    def close(self):
        self._process.kill()
        self._process.communicate()


def script(mount):
    return Printer(mount, ["bash", "-c", 'exec 3< .watch/f; echo ready; while read -r rev what path <&3; do cat "$path"; done'], "ready")


def inotifywait(mount):
    if not shutil.which("inotifywait"):
        pytest.skip("inotifywait is missing: scripts/install-deps --tests")
    return Printer(mount, ["inotifywait", "-m", "-e", "close_write", "f"], "established")


def path_unit(mount):
    return PathUnit(mount.at("f"))


@pytest.mark.parametrize("program", [script, inotifywait, path_unit])
def test_a_remote_change_triggers_a_prompt_reaction(store, mount_on, there, program, clock, speed):
    here = mount_on(store.followers()[0], "inotify", clock=None if speed.is_enforced else clock)
    clock.set_slowdown()  # a reaction that waits for a timer of a second would outlast the mount's watchdog
    write(there.at("f"), b"0\n")
    catch_up(here)  # else the program could see the events of this write
    reactor, times = program(here), []
    try:
        for i in range(rounds(1000 if speed.is_enforced else tiers.size(10, 50))):
            value = b"%d\n" % (i + 1)
            write(there.at("f"), value)
            begin = time.monotonic()
            reactor.wait()
            assert read(here.at("f")) == value
            times.append(time.monotonic() - begin)
            reactor.rearm()
    finally:
        reactor.close()
    times.sort()
    p50, p99 = times[len(times) // 2], times[len(times) * 99 // 100]
    print(f"{program.__name__}: p50 {p50 * 1000:.1f} ms, p99 {p99 * 1000:.1f} ms of {len(times)}; load {os.getloadavg()[0]:.0f}")
    speed.at_most(f"{program.__name__}: seconds until the reaction, p99", p99, SOON_SECONDS)


def test_a_path_unit_sees_its_file_appear_change_and_disappear(here, there):
    """At the start, neither the file nor its directory exists."""
    unit = PathUnit(here.at("app", "limit"))
    try:
        os.mkdir(there.at("app"))
        catch_up(here)
        unit.rearm()  # it watches the directory from now on
        for act in (
            lambda: write(there.at("app", "limit"), b"made"),
            lambda: write(there.at("app", "limit"), b"written"),
            lambda: (write(there.at("new"), b"replaced"), os.rename(there.at("new"), there.at("app", "limit"))),
            lambda: os.unlink(there.at("app", "limit")),
        ):
            act()
            unit.wait()
            catch_up(here)  # so that no event of this step is attributed to the next
            unit.rearm()
            assert os.path.exists(here.at("app", "limit")) == os.path.exists(there.at("app", "limit"))
    finally:
        unit.close()
