# SPDX-License-Identifier: Apache-2.0
"""Injects a fault into each call of sync that changes a file. Each kind of fault has its own test program, because it is slow."""

import contextlib
import itertools
import os
import signal
import subprocess

import preload
import pytest
import raftctl
import syncing
import tiers
from conftest import NEW, OLD, mounted, needs_mounts, once, visible
from loader import Loader
from syncing import describe, fill
from waiting import wait_until

PACKAGE = {"limit": "package's limit", "other": "package's other"}
MODES = {"exchange": [], "in-place": ["--in-place"], "file": [], "render": ['--render=cp -R . "$RAFTFS_OUTPUT"']}
MODES["reuse"] = []  # an exchange that takes the unchanged file from previous/
MODES["apart"] = ["--in-place"]  # with a state directory on another mount, so that each move is a copy
MODES["image"] = []  # an exchange of a directory that overlayfs cannot rename
STRIDE = tiers.size(23, 11, soak=1)
REPORT_STRIDE = 8
HOST_NUMBERS = itertools.count()


class Host:
    """A service that loads the newer files of its directory at each reload, even at one that fails."""

    def __init__(self, home, mode, is_first, is_bad, mounts):
        self.home, self.dir = home, home / "app"
        self.path, self.target = ("/app/limit", self.dir / "limit") if mode == "file" else ("/app", self.dir)
        mounts.close()
        fill(fill(home, {}) / "app", PACKAGE)
        self.loader = Loader(self.dir, home.with_name("journal"))
        reload = self.loader.command
        if is_bad:
            reload += f"; read -r limit < {self.dir}/limit; [ \"$limit\" != new ]"
        self.options = [*MODES[mode], "--force", "--check=test -s limit", f"--reload={reload}"]
        self.before = PACKAGE if is_first else self.installed(mode, OLD)
        self.after = self.installed(mode, NEW)
        if mode == "apart":
            mounts.enter_context(mounted("-t", "tmpfs", "state", fill(home / "state", {})))
            self.options.append(f"--state-dir={home}/state")
        if mode == "image":
            layers = f"lowerdir={home},upperdir={fill(home.with_name('upper'), {})},workdir={fill(home.with_name('work'), {})}"
            mounts.enter_context(mounted("-t", "overlay", "-o", layers, "overlay", home))

    @staticmethod
    def installed(mode, files):
        return {"in-place": PACKAGE | files, "apart": PACKAGE | files, "file": PACKAGE | {"limit": files["limit"]}}.get(mode, files)

    def run(self, store, *options, environment=None):
        command = raftctl.command(store, "sync", self.path, self.target, "--once", *self.options, *options)
        return subprocess.run(command, env={**os.environ, **(environment or {})}, capture_output=True, text=True, check=False)

    def files(self):
        return visible(self.dir)

    def assert_runs(self, *versions):
        assert self.files() in versions and self.loader.files() == self.files()
        assert {text.encode() for text in PACKAGE.values()} <= {data for _, data in describe(self.home).values()}, "a file of the package is lost"


def assert_reports(store, host, state):
    name = f"host{next(HOST_NUMBERS)}"  # the reports of earlier rounds are still in the store
    with contextlib.closing(syncing.Sync(store, host.home, name, "--ephemeral", *host.options, path=host.path, target=host.target)):
        wait_until("it has reported", lambda: name in syncing.states(store))
        assert syncing.states(store)[name] == state


def each_mode(*quick):
    """Gives a test each mode, with and without an earlier version. The quick tier runs only the cases in `quick`."""
    cases = [*itertools.product(["exchange", "in-place", "file"], [True, False]), ("render", True), ("reuse", False)]
    mounted = [pytest.param(*case, marks=[needs_mounts, pytest.mark.full]) for case in [("apart", True), ("apart", False), ("image", True)]]
    return pytest.mark.parametrize(("mode", "is_first"), tiers.variants(cases, quick) + mounted, ids=str)


def check_each_step(stores, library, tmp_path, mounts, request, mode, is_first, is_bad, fault):
    """Injects the fault at each step of this tier in turn. The last good version must run afterwards."""
    old_store, new_store = stores
    sleepless = preload.add(library, {})
    stride = STRIDE * (3 if mode in ("render", "apart", "image") else 1)  # most of their steps are those of another mode
    if tiers.TIER == tiers.FULL and (mode, is_first, is_bad) == ("exchange", False, True):  # an update and its reversal
        stride = 1
    for number in itertools.count(1 + sum(request.node.name.encode()) % min(stride, STRIDE), stride):
        host = Host(tmp_path / "host", mode, is_first, is_bad, mounts)
        if mode == "reuse":
            once(new_store, host.target, "--force")
        if not is_first:
            once(old_store, host.target, *host.options, path=host.path)
        done = host.run(new_store, environment=preload.add(library, {"SYNC_FAULT": fault, "SYNC_FAULT_AT": str(number)}))
        print(number, done)
        if "injected" not in done.stderr:
            assert number > 15 and done.returncode == is_bad
            return
        if fault == "kill":
            assert done.returncode == -signal.SIGKILL
            if mode not in ("in-place", "apart", "image"):
                assert host.files() in (host.before, host.after)
            host.run(f"unix://{tmp_path}/no-store", "--command-timeout=1ms", environment=sleepless)
        else:
            assert done.returncode in (1, is_bad)
        if done.returncode == 0:
            host.assert_runs(host.after)
        host.assert_runs(host.before, *([] if is_bad else [host.after]))
        if number % REPORT_STRIDE == 0:
            assert_reports(new_store, host, "rejected" if is_bad else "applied")
        else:
            assert host.run(new_store, environment=sleepless).returncode == is_bad
        host.assert_runs(host.before if is_bad else host.after)
