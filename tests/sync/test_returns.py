# SPDX-License-Identifier: Apache-2.0
"""After a failed rollout, a host has what it had before: also the files that --force replaced, and also after a first rollout."""

import contextlib
import itertools
import os
import shutil
import signal
import subprocess

import clocks
import preload
import pytest
import raftctl
import tiers
from conftest import NOBODY, once, wait_states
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
        """Returns the mode, the owner and the contents of everything but the state directory."""
        paths = [self.dir, *self.dir.glob("[!.]*"), *self.dir.glob("[!.]*/**/*")]
        return {path: (path.lstat().st_mode, path.lstat().st_uid, path.is_file() and path.read_bytes()) for path in paths}

    def loaded(self):
        return (self.home / "loaded").read_text()


def fail_to_publish(node, tmp_path, *options):
    command = raftctl.command(node, "publish", fill(tmp_path / "bad", BAD), "/app", *options)
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    assert done.returncode == 1 and "back on the proven version" in done.stderr and "still reports" not in done.stderr, done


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


EDITED = {"limit": "good", "edited": "1", "deleted": "1", "private": "1", "old/key": "1"}
LOCAL_MODES = ["exchange", "in-place", "file", "render", "exchange-render"]
MODES["exchange-render"] = ['--render=cp -R . "$RAFTFS_OUTPUT" && date +%N > "$RAFTFS_OUTPUT/time"']


def edit(host):
    """Makes every kind of local change."""
    (host.dir / "limit").write_text("edited")
    (host.dir / "limit").chmod(0o604)
    if host.target != host.dir:
        return
    (host.dir / "edited").write_text("edited")
    (host.dir / "deleted").unlink()
    (host.dir / "private").chmod(0o600)
    (host.dir / "old").chmod(0o750)
    fill(host.dir / "new", {"file": "local", "notes.txt": "local"})
    if os.geteuid() == 0:
        os.chown(host.dir / "old" / "key", NOBODY, NOBODY)


@pytest.mark.parametrize(
    ("mode", "end"),
    tiers.variants(
        list(itertools.product(LOCAL_MODES, ["wait", "waves", "promoted", "rejected", "revert", "offline"])),
        [("exchange", "wait"), ("in-place", "waves"), ("exchange-render", "promoted"), ("file", "rejected"), ("render", "offline")],
    ),
)
def test_local_changes_come_back(node, publish, start, tmp_path, mode, end):
    host = Host(tmp_path / "a", mode)
    publish(EDITED)
    judge = {"rejected": "--check=! grep -r sick .", "wait": f"--health=! grep sick {host.dir}/limit"}
    judge["waves"] = judge["wait"]
    host.dir.mkdir(parents=True)
    with contextlib.closing(clocks.Clock()) as host_clock:
        options = [*host.options, judge.get(end, "--check=true"), "--health-interval=50ms", "--ttl=1d"]
        sync = start(node, "a", *options, path=host.path, target=host.target, clock=host_clock)
        if end == "promoted":
            start(node, "top", "--check=! grep sick app/limit", path="/")
            wait_until("it has reported", lambda: "applied" in raftctl.run(node, "rollout", "/"))
        wait_states(node, {"a": "applied"})
        edit(host)
        before = host.files()
        if end in ("revert", "offline"):
            revision = publish(BAD, "--confirm=1h", "--wait")
            if end == "offline":
                node.kill9()
                host_clock.advance(3601)
                sync.wait_logged("event=sync.returned")
                node.start()
            raftctl.run(node, "revert", revision, "/app")
        else:
            fail_to_publish(node, tmp_path, *ENDS.get(end, ["--wait"]))
        host_clock.advance(10)
        wait_states(node, {"a": "modified"})
        assert host.files() == before
        assert end == "rejected" or host.loaded() == "edited"
        sync.process.send_signal(signal.SIGHUP)
        wait_until("SIGHUP has restored the published files", lambda: host.loaded() == "good")


@pytest.mark.parametrize("mode", tiers.variants(LOCAL_MODES, ["in-place"]))
def test_local_changes_outlast_a_repaired_candidate_and_a_lost_publisher(node, publish, start, tmp_path, mode):
    hosts = [Host(tmp_path / name, mode) for name in "ab"]
    publish(EDITED)
    with contextlib.closing(clocks.Clock()) as host_clock:
        syncs = []
        for host in hosts:
            host.dir.mkdir(parents=True)
            syncs.append(start(node, host.home.name, *host.options, "--ttl=1d", path=host.path, target=host.target, clock=host_clock))
        wait_states(node, {"a": "applied", "b": "applied"})
        for host in hosts:
            edit(host)
        before = [host.files() for host in hosts]
        command = raftctl.command(node, "publish", fill(tmp_path / "bad", BAD), "/app", "--waves=1,2", "--canary=a", "--soak=1d", "--hold=1h")
        with subprocess.Popen(command, stderr=subprocess.PIPE, text=True) as publisher:
            assert any("soaking" in line for line in publisher.stderr)
            publisher.kill()
        (hosts[0].dir / "limit").write_text("edited again")
        syncs[0].process.send_signal(signal.SIGHUP)
        syncs[0].wait_logged("event=sync.applied", 3)
        assert hosts[1].files() == before[1]
        node.kill9()
        host_clock.advance(3601)
        syncs[0].wait_logged("event=sync.returned")
        assert [host.files() for host in hosts] == before


@pytest.mark.parametrize("mode", tiers.variants(LOCAL_MODES, ["exchange"]))
@pytest.mark.parametrize("end", tiers.variants(["--wait", "--confirm=1h"], ["--wait"]))
def test_a_host_that_had_rejected_the_current_version_returns_to_its_own(node, publish, start, tmp_path, mode, end):
    host = Host(tmp_path / "a", mode).install()
    publish(EDITED)
    start(node, "a", *host.options, "--check=! grep broken limit", f"--health=! grep sick {host.dir}/limit", path=host.path, target=host.target)
    wait_states(node, {"a": "applied"})
    publish(EDITED | {"limit": "broken"})
    wait_states(node, {"a": "rejected"})
    before = host.files()
    if end == "--wait":
        fail_to_publish(node, tmp_path, end)
    else:
        revision = publish(BAD, end)
        wait_states(node, {"a": "applied"})
        raftctl.run(node, "revert", revision, "/app")
    wait_states(node, {"a": "rejected"})
    assert (host.files(), host.loaded()) == (before, "good")


@pytest.mark.parametrize("mode", ["exchange", "in-place"])
@pytest.mark.parametrize(("exists", "judge"), tiers.variants(list(itertools.product([False, True], ["health", "check"])), [(False, "health")]))
def test_a_failed_first_rollout_leaves_no_directory_of_its_own(node, start, tmp_path, mode, exists, judge):
    target = tmp_path / "etc"
    if exists:
        target.mkdir(0o700)
    start(node, "a", *MODES[mode], f"--{judge}=! grep sick limit {target}/limit -q", target=target)
    wait_states(node, {"a": "rejected"})
    fail_to_publish(node, tmp_path, "--wait")
    assert describe(target) == {".": (0o40700, None)} if exists else not target.exists()


@pytest.mark.parametrize("mode", tiers.variants(["exchange", "in-place"], ["exchange"]))
def test_a_host_outside_a_failed_wave_keeps_its_local_changes(node, publish, start, tmp_path, clock, mode):
    host = Host(tmp_path / "b", mode).install()
    publish(EDITED)
    start(node, "a", f"--health=! grep sick {tmp_path}/a/app/limit")
    start(node, "b", *host.options, "--ttl=1d", clock=clock)
    wait_states(node, {"a": "applied", "b": "applied"})
    edit(host)
    before = host.files()
    fail_to_publish(node, tmp_path, "--waves=1,2", "--canary=a", "--soak=0s")
    clock.advance(10)
    wait_states(node, {"a": "applied", "b": "modified"})
    assert host.files() == before


@pytest.mark.parametrize(
    ("mode", "end"),
    tiers.variants(list(itertools.product(LOCAL_MODES[:4], ["wait", "waves"])), [("exchange", "wait"), ("file", "waves")]),
)
def test_a_host_whose_only_file_was_deleted_returns_without_it(node, publish, start, tmp_path, mode, end):
    host = Host(tmp_path / "a", mode)
    host.dir.mkdir(parents=True)
    publish({"limit": "good"})
    start(node, "a", *MODES[mode], f"--health=! grep sick {host.dir}/limit", path=host.path, target=host.target)
    wait_states(node, {"a": "applied"})
    (host.dir / "limit").unlink()
    before = host.files()
    fail_to_publish(node, tmp_path, *ENDS[end])
    assert host.files() == before


@pytest.mark.parametrize("end", tiers.variants(["wait", "waves", "promoted"], ["wait", "waves"]))
def test_hosts_whose_files_a_failed_rollout_does_not_change_keep_their_local_changes(node, publish, start, tmp_path, end):
    hosts = [Host(tmp_path / name, "file") for name in "ab"]
    for host in hosts:
        host.dir.mkdir(parents=True)
    publish(GOOD | {"limit": "good", "kind": BAD["kind"]})
    start(node, "a", path="/app/kind", target=hosts[0].dir / "kind")
    start(node, "b", '--render=cp kind "$RAFTFS_OUTPUT"', "--health=true")
    start(node, "c", *[f"--health=! grep sick {tmp_path}/c/app/limit"] * (end != "promoted"))
    if end == "promoted":
        start(node, "top", "--check=! grep sick app/limit", path="/")
        wait_until("it has reported", lambda: "applied" in raftctl.run(node, "rollout", "/"))
    wait_states(node, dict.fromkeys("abc", "applied"))
    for host in hosts:
        (host.dir / "kind").write_text("edited")
    before = [host.files() for host in hosts]
    fail_to_publish(node, tmp_path, *ENDS[end])
    assert [host.files() for host in hosts] == before
    wait_states(node, {"a": "modified", "b": "modified", "c": "applied"})
    assert [host.files() for host in hosts] == before
    publish(GOOD | {"limit": "good", "kind": "new"}, "--wait")
    assert [(host.dir / "kind").read_text() for host in hosts] == ["new", "new"]


def test_a_publication_that_deletes_a_file_does_not_bring_its_original_back(node, publish, tmp_path):
    host = Host(tmp_path / "a", "in-place").install()
    for files in BAD, GOOD:
        publish(files)
        once(node, host.dir, "--in-place", "--force")
    assert not (host.dir / "limit").exists()


@pytest.mark.parametrize("mode", tiers.variants(["in-place", "exchange", "file"], ["in-place", "exchange"]))
@pytest.mark.parametrize("is_first", [True, False])
@pytest.mark.parametrize("fault", tiers.variants(["kill", "enospc"], ["kill"]))
def test_a_return_survives_a_fault_at_any_step(node, publish, start, library, tmp_path, mode, is_first, fault):
    def run(environment=None):
        command = raftctl.command(node, "sync", host.path, host.target, "--once", *host.options)
        return subprocess.run(command, env=os.environ | (environment or {}), capture_output=True, text=True, check=False)

    host = Host(tmp_path / "a", mode).install()
    if not is_first:
        publish(EDITED)
        assert run().returncode == 0
        edit(host)
    before, limit = host.files(), (host.dir / "limit").read_text()
    judge = start(node, "judge", f"--check=! grep sick limit || ! cat {tmp_path}/judge/gate")
    os.mkfifo(judge.home / "gate")
    wait_states(node, {"judge": "rejected" if is_first else "applied"})
    with subprocess.Popen(raftctl.command(node, "publish", fill(tmp_path / "bad", BAD), "/app", "--wait")), (judge.home / "gate").open("w"):
        assert run().returncode == 0
    subprocess.run(["cp", "-a", host.home, tmp_path / "saved"], check=True)
    displaced_ns = (host.dir / "limit").stat().st_mtime_ns
    for number in itertools.count(1, tiers.size(3, 1)):
        shutil.rmtree(host.home)
        subprocess.run(["cp", "-a", tmp_path / "saved", host.home], check=True)
        is_injected = "injected" in run(preload.add(library, {"SYNC_FAULT": fault, "SYNC_FAULT_AT": str(number)})).stderr
        if (host.files(), host.loaded()) != (before, limit):  # after a complete return, the next run repairs local changes
            run(preload.add(library, {}))
        assert (number, host.files(), host.loaded()) == (number, before, limit)
        assert (host.dir / "limit").stat().st_mtime_ns > displaced_ns, number
        if not is_injected:
            assert number > 5
            break
