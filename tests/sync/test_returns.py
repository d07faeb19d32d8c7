# SPDX-License-Identifier: Apache-2.0
"""After a failed rollout, a host has what it had before: also the files that --force replaced, and also after a first rollout."""

import contextlib
import itertools
import os
import shutil
import subprocess

import clocks
import preload
import pytest
import raftctl
import tiers
from conftest import once, wait_states
from syncing import describe, fill
from waiting import wait_until

PACKAGE = {"limit": "package", "kind/file": "package", "other": "package"}
GOOD = {"own": "1"}
BAD = {"own": "2", "limit": "sick", "kind": "a file for a directory", "new/file": "2"}
MODES = {"in-place": ["--in-place"], "exchange": [], "file": [], "render": ["--in-place", '--render=cp -R . "$RAFTFS_OUTPUT"']}
ENDS = {"wait": ["--wait"], "waves": ["--waves=1", "--soak=0s"], "promoted": ["--waves=1", "--soak=0s"]}


class Host:
    """Its directory has the files of a package. The reload records the file `limit`."""

    def __init__(self, home, mode):
        self.home, self.dir = home, home / "app"
        self.path, self.target = ("/app/limit", self.dir / "limit") if mode == "file" else ("/app", self.dir)
        self.options = [*MODES[mode], "--force", f"--reload=cat {self.dir}/limit > {home}/loaded"]

    def install(self):
        fill(fill(self.home, {}) / "app", PACKAGE)
        (self.dir / "limit").chmod(0o640)
        return self

    def files(self):
        return {name: found for name, found in describe(self.dir).items() if not name.startswith(".") or name == "."}

    def loaded(self):
        return (self.home / "loaded").read_text()


def fail_to_publish(node, tmp_path, *options):
    command = raftctl.command(node, "publish", fill(tmp_path / "bad", BAD), "/app", *options)
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    assert done.returncode == 1 and "back on the proven version" in done.stderr, done


CASES = [(mode, is_first) for mode in MODES for is_first in (True, False) if is_first or mode in ("in-place", "render")]


@pytest.mark.parametrize(
    ("mode", "is_first", "end"),
    tiers.variants(
        [(*case, end) for case in CASES for end in ENDS],
        [("in-place", False, "wait"), ("in-place", True, "waves"), ("exchange", True, "wait"), ("file", True, "wait")],
    ),
)
def test_a_failed_rollout_leaves_the_disk_as_it_was(node, publish, start, tmp_path, mode, is_first, end):
    host = Host(tmp_path / "a", mode).install()
    if not is_first:
        publish(GOOD)
    health = [] if end == "promoted" else [f"--health=! grep sick {host.dir}/limit"]
    start(node, "a", *host.options, *health, "--health-interval=50ms", path=host.path, target=host.target)
    states = {"a": "rejected" if is_first else "applied"}
    if end == "promoted":  # a host of a parent directory is not in the waves, and rejects the publication
        raftctl.run(node, "put", "/top", "1")
        start(node, "top", "--check=test ! -e app/limit", path="/")
        wait_until("it has reported", lambda: "applied" in raftctl.run(node, "rollout", "/"))
    wait_states(node, states)
    before = host.files()
    for _ in range(tiers.size(1, 2)):
        fail_to_publish(node, tmp_path, *ENDS[end])
        assert (host.files(), host.loaded()) == (before, "package")
    wait_states(node, states)


@pytest.mark.parametrize(("mode", "is_first"), tiers.variants(CASES, [("exchange", True)]))
@pytest.mark.parametrize("has_store", tiers.variants([False, True], [False]))
def test_an_unconfirmed_version_leaves_the_disk_as_it_was(node, publish, start, tmp_path, mode, is_first, has_store):
    host = Host(tmp_path / "a", mode).install()
    with contextlib.closing(clocks.Clock()) as host_clock:
        if not is_first:
            publish(GOOD)
        sync = start(node, "a", *host.options, "--ttl=1d", path=host.path, target=host.target, clock=host_clock)
        wait_states(node, {"a": "rejected" if is_first else "applied"})
        before = host.files()
        revision = publish(BAD, "--confirm=1h", "--wait")
        if has_store:
            raftctl.run(node, "revert", revision, "/app")
            wait_until("it has returned", lambda: host.loaded() == "package")
        else:
            node.kill9()
            host_clock.advance(3601)
            sync.wait_logged("event=sync.returned")
        assert (host.files(), host.loaded()) == (before, "package")


def test_a_publication_that_deletes_a_file_does_not_bring_its_original_back(node, publish, tmp_path):
    host = Host(tmp_path / "a", "in-place").install()
    for files in BAD, GOOD:
        publish(files)
        once(node, host.dir, "--in-place", "--force")
    assert not (host.dir / "limit").exists()


@pytest.mark.parametrize("mode", tiers.variants(["in-place", "exchange", "file"], ["in-place", "exchange"]))
@pytest.mark.parametrize("fault", tiers.variants(["kill", "enospc"], ["kill"]))
def test_a_first_version_is_undone_after_a_fault_at_any_step(node, start, library, tmp_path, mode, fault):
    def run(environment=None):
        command = raftctl.command(node, "sync", host.path, host.target, "--once", *host.options)
        return subprocess.run(command, env=os.environ | (environment or {}), capture_output=True, text=True, check=False)

    host = Host(tmp_path / "a", mode).install()
    before = host.files()
    judge = start(node, "judge", f"--check=cat {tmp_path}/judge/gate; false")
    os.mkfifo(judge.home / "gate")
    wait_states(node, {"judge": "rejected"})
    with subprocess.Popen(raftctl.command(node, "publish", fill(tmp_path / "bad", BAD), "/app", "--wait")), (judge.home / "gate").open("w"):
        assert run().returncode == 0
    shutil.copytree(host.home, tmp_path / "saved", symlinks=True)
    for number in itertools.count(1, tiers.size(3, 1)):
        shutil.rmtree(host.home)
        shutil.copytree(tmp_path / "saved", host.home, symlinks=True)
        is_injected = "injected" in run(preload.add(library, {"SYNC_FAULT": fault, "SYNC_FAULT_AT": str(number)})).stderr
        run()
        assert (number, host.files(), host.loaded()) == (number, before, "package")
        if not is_injected:
            assert number > 5
            break
