# SPDX-License-Identifier: Apache-2.0
"""raftfs is killed while everybody writes: what was acknowledged is in the store, whoever was in a call is told, and the same directory is
mounted again. RAFTFS_ROUNDS=100 for earnest."""

import os
import random
import subprocess
import time

import pytest
import tiers
from conftest import SHELL_SECONDS, read, rounds, wait_until

KILLS = tiers.size(2, 5)
MOMENTS_SECONDS = tiers.size(0.3, 2.5)  # the kill comes at any of them
HELD_SECONDS = 1  # what a handle may hold back
LATE_SECONDS = 2  # a busy machine may be late with that
PAGE, PAGES = 4096, 50
ENDED = 3  # the exit status of who was told

# Each writes the number i again and again, and tells on its standard output, outside of the mount, which have succeeded.
LOOPS = {
    "echo": "echo $i > echo",
    "append": "echo $i >> append",
    "cp": "echo $i > $out/source; cp $out/source cp",
    "mv": "echo $i > new && mv new mv",
    "dd": f"printf '%{PAGE}d%{PAGE}d' $i $i | dd of=dd bs={PAGE} iflag=fullblock status=none",
}
WRITE = f"for ((i = 1; ; i++)); do {{ %s; }} || exit {ENDED}; echo $i; done"
LOOK = f"while cat echo append cp .linearizable/mv; do ls -l; done; exit {ENDED}"
# Whole pages through one handle, one after the other round and round: each waits for what comes after it, for a second at most.
HOLD = f"""
import os, sys, time
fd = os.open("held", os.O_WRONLY | os.O_CREAT)
for i in range(1 << 30):
    try:
        os.pwrite(fd, b"%{PAGE}d" % (i + 1), i % {PAGES} * {PAGE})
    except OSError:
        sys.exit({ENDED})
    print(time.monotonic(), flush=True)
    time.sleep(0.01)
"""


class Load:
    """All of them at once, each with a file outside that says how far it is."""

    def __init__(self, mount, directory):
        self._directory, self._cwd = directory, mount.path
        self._running = {name: self._start(name, ["bash", "-c", WRITE % loop]) for name, loop in LOOPS.items()}
        self._running["held"] = self._start("held", ["python3", "-c", HOLD])
        wait_until("all write", lambda: all(self.acknowledged(name) for name in self._running))
        self._running["reader"] = self._start("reader", ["bash", "-c", LOOK], subprocess.DEVNULL)

    def _start(self, name, command, out=None):
        with open(self._directory / name, "wb") as told, open(self._directory / f"{name}.errors", "wb") as errors:
            environment = {"out": str(self._directory), "PATH": "/usr/bin:/bin"}
            return subprocess.Popen(command, cwd=self._cwd, stdout=out or told, stderr=errors, env=environment)

    def acknowledged(self, name):
        return (self._directory / name).read_text().splitlines()

    def wait(self):
        """Everybody has been told, and nobody stays in a call."""
        for name, process in self._running.items():
            status = process.wait(SHELL_SECONDS)
            assert status == ENDED, f"{name}: {status}, {(self._directory / f'{name}.errors').read_text()}"


def judge(name, acknowledged, value):
    """The last one may have been done, though nobody was told so."""
    found = [int(number) for number in value.split()]
    if name == "append":
        assert found in (list(range(1, acknowledged + 1)), list(range(1, acknowledged + 2))), f"append: {acknowledged}, not {found}"
    else:
        assert set(found) in ({acknowledged}, {acknowledged + 1}), f"{name}: {acknowledged}, not {found}"


def lost_seconds(times, value, killed):
    """How old the oldest is that was acknowledged and is not there."""
    found = sorted(int(value[at : at + PAGE]) for at in range(0, len(value), PAGE))
    newest = found[-1] if found else 0
    assert found == list(range(max(1, newest - PAGES + 1), newest + 1)), f"a page between others is lost: {found}"
    return killed - float(times[newest]) if newest < len(times) else 0


@pytest.mark.parametrize("store", ["raftd"], indirect=True)
def test_what_was_acknowledged_outlives_raftfs(store, mount_on, keys, tmp_path, speed):
    rnd = random.Random(tiers.seed())
    mount, lost = mount_on(store[0]), []
    for number in range(rounds(KILLS)):
        directory = tmp_path / str(number)
        directory.mkdir()
        load = Load(mount, directory)
        if not number:
            wait_until("held pages are committed while the file is open", lambda: keys.get(b"held"))
        time.sleep(rnd.uniform(0, MOMENTS_SECONDS))
        killed = time.monotonic()
        mount.kill9()
        load.wait()
        mount.source = rnd.choice(store.nodes).client_url
        store.wait_idle()
        mount.start()
        for name in LOOPS:
            # What the killed one had sent may be done only now.
            wait_until(f"{name} is the same in both", lambda name=name: read(mount.linearizable(name)) == keys.get(name.encode()))
            judge(name, len(load.acknowledged(name)), keys.get(name.encode()))
        lost.append(lost_seconds(load.acknowledged("held"), keys.get(b"held") or b"", killed))
        for name in keys.all():
            keys.delete(name)
        wait_until("the next begin anew", lambda: not os.listdir(mount.path))
    print(f"{len(lost)} kills; what handles held back was {max(lost):.3f} s old at most, {sorted(lost)[len(lost) // 2]:.3f} s at the median")
    speed.at_most("median age of the oldest lost page, in s", sorted(lost)[len(lost) // 2], HELD_SECONDS + LATE_SECONDS)
