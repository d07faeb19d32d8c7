# SPDX-License-Identifier: Apache-2.0
"""The power is cut before each call with which sync flushes something, and after sync has ended."""

import contextlib
import itertools
import os
import random
import shutil
import signal
import subprocess

import conftest
import disks
import preload
import pytest
import raftctl
import servers
import tiers
from conftest import OLD, once, put
from injection import MODES, PACKAGE, Host
from loader import Loader
from syncing import describe, fill

pytestmark = pytest.mark.full
STRIDE = tiers.size(1, 8, soak=1)
NEW = conftest.NEW | {"links/link": "../limit", "other": "new"}  # a symbolic link, which no call flushes, and a package's file
UPDATES = [*itertools.product(["exchange", "in-place", "file", "apart"], ["first", "later", "bad"]), ("reuse", "later"), ("render", "later")]
UPDATES += [("in-place", "unchecked"), ("file", "unchecked")]


def fill_new(directory):
    source = fill(directory / "new", NEW)
    (source / "links/link").unlink()
    (source / "links/link").symlink_to(NEW["links/link"])
    return source


@pytest.fixture(scope="module")
def new_store(raftd, tmp_path_factory):
    with servers.Node(raftd, directory := tmp_path_factory.mktemp("store")) as node:
        put(node, b"/later", b"")
        raftctl.run(node, "publish", fill_new(directory), "/app")
        yield node


@pytest.fixture(params=disks.KINDS, scope="module")
def drives(request, tmp_path_factory):
    """One disk for DIR, and one for a --state-dir."""
    with contextlib.ExitStack() as stack:
        directory = tmp_path_factory.mktemp("disks")
        yield [stack.enter_context(disks.disk_or_skip(directory, directory / name, request.param)) for name in ("etc", "var")]


class PoweredHost:
    def __init__(self, drives, mode, update="later"):
        self.mode, self.drives = mode, drives[: 1 + (mode == "apart")]
        self.dir = drives[0].where / "host/app"
        self.path, self.target = ("/app/limit", self.dir / "limit") if mode == "file" else ("/app", self.dir)
        self.options = [*MODES[mode], "--force", *["--check=test -s limit"] * (update != "unchecked")]
        self.journal = drives[0].where.with_name("journal")  # it survives the cut, as what a service has compiled from its files would
        self.loader = Loader(self.dir, self.journal)
        self.options += [f"--reload={self.loader.command}; ! grep new {self.dir}/limit"] * (update == "bad")
        self.options += [f"--state-dir={drives[1].where}/host"] * (mode == "apart")

    def reset(self):
        for drive in self.drives:
            shutil.rmtree(drive.where / "host", ignore_errors=True)
            (drive.where / "host").mkdir()
        fill(self.dir, PACKAGE)
        self.loader = Loader(self.dir, self.journal)
        self.settle()

    def settle(self):
        for drive in self.drives:
            drive.sync()

    def install(self, store):
        once(store, self.target, *self.options, path=self.path)
        self.loader.reload()

    def run(self, store, *options, environment=None):
        command = raftctl.command(store, "sync", self.path, self.target, "--once", *self.options, *options)
        print(done := subprocess.run(command, env=os.environ | (environment or {}), capture_output=True, text=True, check=False))
        return done.returncode

    def assert_has(self, *versions):
        assert {name: os.fsdecode(data) for name, (_, data) in describe(self.dir).items() if data is not None and name[0] != "."} in versions
        kept = {data for drive in self.drives for _, data in describe(drive.where / "host").values()}
        assert {text.encode() for text in PACKAGE.values()} <= kept, "a file of the package is lost"
        self.loader.reload()

    def cut_update(self, store, library, number, is_busy, before, after):
        """Cuts the power before that flush, and checks the recovery. Returns False if the update had ended by then."""
        status = self.run(store, environment=preload.add(library, {"SYNC_FAULT": "cut", "SYNC_FAULT_AT": str(number)}))
        is_cut = status == -signal.SIGKILL
        if is_busy:
            self.drives[number % len(self.drives)].commit_journal()
        for drive in self.drives:
            drive.power_cycle()
        if not is_cut:
            self.assert_has(after)
        elif "--in-place" not in self.options:
            self.assert_has(before, after, Host.installed(self.mode, NEW))
        sleepless = preload.add(library, {})
        self.run(f"unix://{self.dir}/no-store", "--command-timeout=1ms", environment=sleepless)  # the service starts before the network
        self.assert_has(after, *[before] * is_cut)
        assert self.run(store, environment=sleepless) == (before == after)
        self.assert_has(after)
        return is_cut


def each_flush(request, host, cut):
    """Calls cut(number, is_busy) until the update ends. A busy machine has other programs that sync files."""
    stride = 1 if "btrfs-in-place-first" in request.node.name else STRIDE  # single steps of this case have failed
    draw = random.Random(f"{tiers.seed()} {request.node.name}")
    for is_busy in [False, True] if stride == 1 else [draw.choice([False, True])]:
        for number in itertools.count(draw.randint(1, stride), stride):
            print(f"{number=} {is_busy=}")
            host.reset()
            if not cut(number, is_busy):
                break
        assert number > 3


@pytest.mark.parametrize(("mode", "update"), UPDATES)
def test_an_update_leaves_one_whole_version(stores, new_store, library, drives, request, mode, update):
    host = PoweredHost(drives, mode, update)
    before = PACKAGE if update == "first" else Host.installed(mode, OLD)

    def cut(number, is_busy):
        if mode == "reuse":
            host.install(new_store)
        if update != "first":
            host.install(stores[0])
        if not is_busy:
            host.settle()
        return host.cut_update(new_store, library, number, is_busy, before, before if update == "bad" else Host.installed(mode, NEW))

    each_flush(request, host, cut)


@pytest.mark.parametrize("mode", ["exchange", "in-place", "apart"])
def test_a_rollback_leaves_one_whole_version(node, publish, rolled_back, tmp_path, library, drives, request, mode):
    host = PoweredHost(drives, mode)
    publish(OLD)

    def cut(number, is_busy):
        host.install(node)
        with rolled_back(fill_new(tmp_path)):
            host.install(node)
        if not is_busy:
            host.settle()
        return host.cut_update(node, library, number, is_busy, Host.installed(mode, NEW), Host.installed(mode, OLD))

    each_flush(request, host, cut)
