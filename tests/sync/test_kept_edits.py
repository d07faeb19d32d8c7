# SPDX-License-Identifier: Apache-2.0
"""Whenever sync replaces an edit, it keeps the last one of each file for 30 days, privately, and logs where."""

import itertools
import os
import pathlib
import re
import shutil
import signal
import stat
import subprocess

import preload
import programs
import pytest
import raftctl
import tiers
from conftest import mounted, needs_mounts, visible, wait_states
from syncing import describe, fill
from waiting import wait_until

MODES = {"exchange": [], "in-place": ["--in-place"], "file": [], "render": ['--render=cp -R . "$RAFTFS_OUTPUT"']}
OLD = {"app.conf": "published", "sub/other": "same"}
NEW = OLD | {"app.conf": "published again"}
DAY = 86400


def each_mode(*quick):
    return pytest.mark.parametrize("mode", tiers.variants(MODES, quick))


class Host:
    """Each update is a new process, which does not wait for the next second."""

    def __init__(self, node, home, library, mode="exchange"):
        self.node, self.library, self.home, self.options = node, library, home, MODES[mode]
        self.dir, self.file = home / "app", home / "app/app.conf"
        self.path, self.target = ("/app/app.conf", self.file) if mode == "file" else ("/app", self.dir)
        self.dir.mkdir(parents=True)

    def command(self, *options):
        return raftctl.command(self.node, "sync", self.path, self.target, "--once", *self.options, *options)

    def run(self, *options, **variables):
        return subprocess.run(self.command(*options), env=preload.add(self.library, variables), capture_output=True, text=True, check=False)

    def update(self, *options, status=0):
        """Returns the contents of the copies that sync has logged."""
        done = self.run(*options)
        assert done.returncode == status, done
        return logged(done.stderr)

    def kept(self):
        return kept(self.home)


def logged(log):
    return [pathlib.Path(copy).read_text() for copy in re.findall(r'path=".*" copy="(.*)"', log)]


def kept(home):
    return sorted(file.read_text() for file in home.glob("**/edits/**/*") if file.is_file())


@pytest.fixture
def synced(node, publish, library, tmp_path):
    """synced(mode) returns a Host that has OLD."""

    def run(mode="exchange", home=tmp_path / "host"):
        host = Host(node, home, library, mode)
        publish(OLD)
        assert host.update() == []
        return host

    return run


@each_mode("exchange", "in-place")
def test_a_restart_restores_the_file_and_keeps_the_hotfix(node, publish, start, tmp_path, mode):
    publish(OLD)
    file = fill(fill(tmp_path / "a", {}) / "app", {}) / "app.conf"
    how = {"path": "/app/app.conf", "target": file} if mode == "file" else {}
    host = start(node, "a", *MODES[mode], **how)
    host.wait_logged("sync.applied")
    host.close()
    file.write_text("hotfix")
    host.start()
    host.wait_logged("sync.applied", 2)
    assert file.read_text() == "published" and logged(host.log()) == ["hotfix"]
    for text in "1", "22":
        publish(OLD | {"app.conf": text}, "--wait")
    assert logged(host.log()) == ["hotfix"]


@each_mode("exchange", "in-place", "file")
def test_only_the_last_edit_of_a_file_stays_and_only_sync_can_read_it(publish, synced, mode):
    host = synced(mode)
    for text in "old password", "new password":
        host.file.write_text(text)
        host.file.chmod(0o666)
        assert host.update() == [text]
    host.file.chmod(0o600)
    assert host.update() == []
    host.file.unlink()
    assert host.update() == []
    host.file.write_text(NEW["app.conf"])
    publish(NEW)
    assert host.update() == [] and host.kept() == ["new password"]
    assert b"old password" not in [data for _, data in describe(host.home).values()]
    (edits,) = host.home.glob("**/edits")
    assert all(not mode & (stat.S_IRWXG | stat.S_IRWXO) for mode, _ in describe(edits).values())
    assert not list(edits.rglob("*.conf"))


@pytest.mark.parametrize("mode", ["exchange", "in-place"])
def test_an_edit_of_a_file_that_is_deleted_or_becomes_a_directory(publish, synced, mode):
    host = synced(mode)
    (host.dir / "sub/other").write_text("first")
    host.file.unlink()
    host.file.symlink_to("/dev/null")
    publish({"sub/other/inner": "1"})
    assert host.run().returncode == 0
    (host.dir / "sub/other/inner").write_text("second")
    assert host.update() == ["second"] and host.kept() == ["first", "second"]
    assert [os.readlink(link) for link in host.home.glob("*/edits/app.conf*")] == ["/dev/null"]


def test_force_keeps_each_added_file(synced):
    host = synced()
    for name in "first.conf", "new/second.conf":
        (host.dir / name).parent.mkdir(exist_ok=True)
        (host.dir / name).write_text(name)
        assert host.update("--force") == [name] and visible(host.dir) == OLD
    assert host.kept() == ["first.conf", "new/second.conf"]


def test_many_edits_take_few_lines(publish, synced):
    host = synced()
    publish(files := {f"file{number}": "1" for number in range(100)})
    host.update()
    for name in files:
        (host.dir / name).write_text(name)
    log = host.run().stderr
    assert log.count("sync.edit_kept") == log.count("Z raftctl warning sync: ") == 11 and host.kept() == sorted(files)


@each_mode("exchange", "in-place")
def test_an_edit_during_a_reload_that_fails(publish, synced, mode):
    host = synced(mode)
    publish(NEW)
    assert host.update(f"--reload=! grep again {host.file}", status=1) == []
    assert host.update(f"--reload=! grep again {host.file} || {{ printf hotfix >{host.file}; false; }}", status=1) == ["hotfix"]
    assert host.file.read_text() == "published"


@each_mode("exchange", "in-place")
@pytest.mark.parametrize("is_first", tiers.variants([False, True], [False]))
def test_an_edit_of_a_version_that_is_rolled_back(node, publish, rolled_back, library, tmp_path, mode, is_first):
    host = Host(node, tmp_path / "host", library, mode)
    publish(OLD)
    if not is_first:
        host.update()
    with rolled_back(fill(tmp_path / "source", NEW | {"limit": "new"})):
        host.update()
        host.file.write_text("hotfix")
    assert host.update() == ["hotfix"] and host.file.read_text() == "published"


def test_a_rollback_takes_no_new_rendering_for_an_edit(node, publish, rolled_back, library, tmp_path):
    host = Host(node, tmp_path / "host", library)
    host.options = ['--render=echo $$ >"$RAFTFS_OUTPUT/app.conf"']
    publish(OLD)
    host.update()
    before = host.file.read_text()
    with rolled_back(fill(tmp_path / "source", {"limit": "new"})):
        host.update()
        host.update()
    assert host.update() == [] and host.file.read_text() == before


@pytest.mark.parametrize("mode", ["exchange", "in-place"])
def test_an_edit_after_the_last_scan(publish, synced, library, mode):
    host = synced(mode)
    publish(NEW)
    with subprocess.Popen(host.command(), env=preload.add(library, {"SYNC_FAULT": "stop"})) as process:
        while os.waitid(os.P_PID, process.pid, os.WSTOPPED | os.WEXITED | os.WNOWAIT).si_code == os.CLD_STOPPED:
            if list(host.home.glob("*/build")) and host.file.read_text() == "published":
                host.file.write_text("hotfix")
            process.send_signal(signal.SIGCONT)
    assert visible(host.dir) == NEW
    publish(OLD)
    host.update()
    assert host.kept() == ["hotfix"]


@pytest.mark.parametrize("is_apart", [False, True])
def test_an_edit_while_a_new_rendering_is_built(node, publish, library, tmp_path, is_apart):
    host = Host(node, tmp_path / "host", library)
    host.options = ['--render=cp -R . "$RAFTFS_OUTPUT"; echo $$ >"$RAFTFS_OUTPUT/pid"']
    host.options += [f"--state-dir={fill(host.home / 'state', {})}"] * is_apart
    for files in NEW, OLD:
        publish(files)
        host.update()
    before = (host.dir / "pid").read_text()
    with subprocess.Popen(host.command(), env=preload.add(library, {"SYNC_FAULT": "stop"})) as process:
        while os.waitid(os.P_PID, process.pid, os.WSTOPPED | os.WEXITED | os.WNOWAIT).si_code == os.CLD_STOPPED:
            if list(host.home.glob("**/build/pid")) and (host.dir / "pid").read_text() == before:
                host.file.write_text("hotfix")
            process.send_signal(signal.SIGCONT)
    assert host.file.read_text() == "published" and host.kept() == ["hotfix"]


def test_a_running_sync_removes_each_copy_after_30_days_even_without_the_store(node, publish, start, clock):
    publish(OLD)
    host = start(node, "a", clock=clock)
    wait_states(node, {"a": "applied"})
    for count, name in enumerate(OLD):
        clock.set_wall_ahead(29 * DAY * count)
        (host.dir / name).write_text(name)
        os.utime(host.dir / name, (1, 1))  # the age of the edit itself does not count
        host.process.send_signal(signal.SIGHUP)
        host.wait_logged("sync.applied", count + 2)
    assert kept(host.home) == list(OLD)
    node.kill9()
    clock.set_wall_ahead(31 * DAY)
    wait_until("the first copy has expired", lambda: not (host.state / "edits/app.conf.sync~").exists())
    assert kept(host.home) == ["sub/other"]
    clock.set_wall_ahead(60 * DAY)
    wait_until("both have expired", lambda: not (host.state / "edits").exists())


def test_once_removes_an_expired_copy_for_good(publish, synced, clock):
    host = synced()
    host.file.write_text("hotfix")
    host.update()
    clock.set_wall_ahead(31 * DAY)
    publish(NEW)
    subprocess.run(host.command(), env=clock.add_to(dict(os.environ)), check=True)
    assert b"hotfix" not in [data for _, data in describe(host.home).values()]


@needs_mounts
@pytest.mark.parametrize("mode", ["exchange", "in-place"])
def test_a_full_disk_stops_no_update(publish, synced, tmp_path, mode):
    large = "x" * 700_000
    with mounted("-t", "tmpfs", "-o", "size=1m", "tmpfs", disk := fill(tmp_path / "disk", {})):
        host = synced(mode, disk)
        host.file.write_text(large)
        (host.dir / "sub/other").write_text("hotfix")
        assert sorted(host.update()) == ["hotfix", large] and visible(host.dir) == OLD
        publish(NEW)
        assert host.update() == [] and host.kept() == ["hotfix", large]
        publish(files := OLD | {"large": large})
        assert "sync.edits_dropped" in host.run().stderr and visible(host.dir) == files and host.kept() == ["hotfix"]


@each_mode("exchange", "in-place")
@pytest.mark.parametrize("fault", ["kill", "enospc"])
def test_no_fault_loses_an_edit(node, publish, synced, tmp_path, mode, fault):
    host = synced(mode)
    host.file.write_text("earlier")
    host.update()
    host.file.write_text("hotfix")
    publish(NEW)
    subprocess.run(["cp", "-a", host.home, tmp_path / "saved"], check=True)
    for number in itertools.count(1):
        shutil.rmtree(host.home)
        subprocess.run(["cp", "-a", tmp_path / "saved", host.home], check=True)
        if "injected" not in host.run(SYNC_FAULT=fault, SYNC_FAULT_AT=str(number)).stderr:
            break
        assert host.file.read_text() == "hotfix" or "hotfix" in host.kept(), number
        host.update()
        assert (number, host.file.read_text(), host.kept()) == (number, NEW["app.conf"], ["hotfix"])
    assert number > 15


@pytest.mark.parametrize("mode", ["exchange", "in-place"])
def test_the_last_release_opens_the_state_directory(publish, synced, mode):
    host = synced(mode)
    host.file.write_text("hotfix")
    host.update()
    publish(NEW)
    subprocess.run([programs.peer("raftctl-e79a464"), *host.command()[1:]], check=True)
    assert visible(host.dir) == NEW and host.update() == [] and host.kept() == ["hotfix"]
