# SPDX-License-Identifier: Apache-2.0
"""A file that sync changes gets the current time before the reload, and an unchanged file keeps its time."""

import os
import pathlib
import shutil
import subprocess
import tempfile
import time

import programs
import pytest
import raftctl
import tiers
from conftest import NOBODY, needs_root, once, refusal, wait_states
from loader import Loader, snapshot
from syncing import fill, texts
from waiting import wait_until

NS_PER_S = 10**9
DAY_NS = 86400 * NS_PER_S
MODES = {"exchange": [], "in-place": ["--in-place"], "render": ['--render=cp -R . "$RAFTFS_OUTPUT"']}
GOOD = {"limit": "old", "same.conf": "same", "edited": "1", "deleted.conf": "1", "kind/file": "1"}
BAD = {"limit": "new", "same.conf": "same", "edited": "1", "kind": "2"}


def set_time(path, time_ns):
    os.utime(path, ns=(time_ns, time_ns), follow_symlinks=False)


def time_of(path):
    return path.lstat().st_mtime_ns


def with_links(directory, files):
    fill(directory, files)
    (directory / "link").symlink_to(files["limit"])
    (directory / "same-link").symlink_to("nowhere")
    return directory


def assert_returned(before, displaced, now):
    """Compares snapshots of the earlier version, of the one that was undone, and of the result."""
    assert {name: text for name, (_, text) in now.items()} == {name: text for name, (_, text) in before.items()}
    for name, (time_ns, text) in now.items():
        if name in displaced and displaced[name][1] == text:
            assert time_ns == displaced[name][0], name
        else:
            assert displaced["limit"][0] < time_ns < time.time_ns() + DAY_NS / 2, name


@pytest.mark.parametrize("mode", MODES)
def test_the_files_that_return_after_a_failed_reload_are_new(node, tmp_path, mode):
    app, seen = tmp_path / "app", tmp_path / "seen"
    raftctl.run(node, "publish", with_links(tmp_path / "source", GOOD), "/app")
    once(node, app, *MODES[mode])
    (app / "edited").write_text("2")
    set_time(app / "limit", time.time_ns() + DAY_NS)
    before = snapshot(app)
    raftctl.run(node, "publish", with_links(tmp_path / "source", BAD), "/app")
    reload = f"--reload=mkdir -p {seen} && cp -a {app} {seen}/$(cat {app}/limit) && ! grep new {app}/limit"
    done = subprocess.run(raftctl.command(node, "sync", "/app", app, "--once", *MODES[mode], reload), capture_output=True, text=True, check=False)
    assert done.returncode == 1 and "reload failed" in done.stderr.splitlines()[-1]
    assert_returned(before, snapshot(seen / "new"), snapshot(seen / "old"))
    assert snapshot(app) == snapshot(seen / "old") and time_of(app / "same.conf") == before["same.conf"][0]


@pytest.mark.parametrize("is_first", [True, False], ids=["first", "later"])
@pytest.mark.parametrize("mode", tiers.variants(MODES, ["exchange", "in-place"]))
def test_the_files_that_return_after_a_rollback_are_new(node, start, begin, tmp_path, mode, is_first):
    """A first version displaces the originals of --force. Later updates take their unchanged files from previous/."""
    app, options = with_links(tmp_path / "app", GOOD), [*MODES[mode], "--force"]
    if not is_first:
        raftctl.run(node, "publish", app, "/app")
        shutil.rmtree(app)
        once(node, app, *options)
    before = snapshot(app)
    os.mkfifo(gate := tmp_path / "gate")
    start(node, "judge", f"--check=! grep new limit || ! cat {gate}")
    wait_states(node, {"judge": "rejected" if is_first else "applied"})
    publisher = begin("publish", with_links(tmp_path / "source", BAD), "/app", "--wait")
    with gate.open("w"):
        once(node, app, *options)
    displaced = snapshot(app)
    assert "rolled back" in publisher.stderr.read()
    subprocess.run(raftctl.command(node, "sync", "/app", app, "--once", *options), check=not is_first)
    assert_returned(before, displaced, returned := snapshot(app))
    for text in [] if is_first else "34":
        raftctl.run(node, "publish", with_links(tmp_path / "source", GOOD | {"other": text}), "/app")
        once(node, app, *options)
        assert snapshot(app) == returned | {"other": (time_of(app / "other"), text)}


@pytest.mark.parametrize("mode", MODES)
def test_a_file_that_is_edited_during_the_check_is_replaced_by_a_newer_one(node, publish, begin, tmp_path, mode):
    publish(GOOD)
    once(node, app := tmp_path / "app", *MODES[mode])
    service = Loader(app, tmp_path / "journal")
    publish(BAD)
    os.mkfifo(gate := tmp_path / "gate")
    sync = begin("sync", "/app", app, "--once", *MODES[mode], f"--check=cat {gate}", f"--reload={service.command}")
    with gate.open("w"):
        (app / "edited").write_text("2")
        service.reload()
    assert sync.wait() == 0
    assert service.files() == texts(app) == BAD


@pytest.mark.parametrize("mode", ["exchange", "in-place"])
def test_a_change_in_the_same_tick_is_newer_but_a_wrong_time_is_not_inherited(node, publish, tmp_path, mode):
    """A time that is a second ahead stands for a tick that has not ended."""
    publish({"tick": "1", "wrong": "1"})
    once(node, app := tmp_path / "app", *MODES[mode])
    publish({"tick": "2", "wrong": "2"})
    set_time(app / "tick", tick_ns := time.time_ns() + NS_PER_S)
    set_time(app / "wrong", wrong_ns := tick_ns + DAY_NS)
    once(node, app, *MODES[mode])
    assert time_of(app / "tick") > tick_ns and time_of(app / "wrong") < wrong_ns


def test_a_changed_file_is_new_even_if_it_is_a_hard_link_to_an_unchanged_one(node, publish, tmp_path):
    """One of the two pairs is visited in each order."""
    app = fill(tmp_path / "app", {"limit": "old"})
    for directory in "ab":
        fill(app / directory, {"1": "same"})
        os.link(app / directory / "1", app / directory / "2")
    service = Loader(app, tmp_path / "journal")
    publish({"limit": "new", "a/1": "same", "a/2": "else", "b/1": "else", "b/2": "same"})
    assert "reload failed" in refusal(node, app, "--force", f"--reload={service.command}; ! grep new {app}/limit")
    assert service.files() == texts(app)


@pytest.fixture
def unprivileged(node):
    """(A directory of NOBODY, a function that returns the command and the Popen options to sync /app to app there as that user)"""
    with tempfile.TemporaryDirectory() as name:
        os.chown(home := pathlib.Path(name), NOBODY, NOBODY)
        program = programs.copy_for_all(raftctl.find(), home)

        def command(*options):
            words = [program, *raftctl.command(node, "sync", "/app", home / "app", *options)[1:]]
            return {"args": words, "cwd": home, "user": NOBODY, "group": NOBODY, "extra_groups": [], "stderr": subprocess.PIPE, "text": True}

        yield home, command


@needs_root
def test_a_file_whose_time_sync_may_not_set_still_returns(publish, unprivileged):
    home, command = unprivileged
    os.chown(app := fill(home / "app", {"limit": "root's"}), NOBODY, NOBODY)
    publish({"limit": "new"})
    done = subprocess.run(**command("--once", "--force", "--reload=! grep new app/limit"), check=False)
    assert done.returncode == 1 and "sync.time_not_set" in done.stderr and texts(app) == {"limit": "root's"}


@needs_root
@pytest.mark.parametrize("mode", ["exchange", "in-place"])
def test_a_returned_file_that_sync_may_not_read_is_no_local_change(node, publish, unprivileged, mode):
    home, command = unprivileged
    publish({"limit": "old"})
    options = [*MODES[mode], "--name=a", "--settle=0s", "--chmod=F200", "--reload=echo >> reloads; test $(stat -c %s app/limit) = 3"]
    with subprocess.Popen(**command(*options)) as sync:
        try:
            assert any("sync.applied" in line for line in sync.stderr)
            with pytest.raises(AssertionError, match="reload failed.*rolled back"):
                publish({"limit": "longer"}, "--wait")
            wait_states(node, {"a": "applied"})
            assert (home / "reloads").read_text() == "\n" * 3
        finally:
            sync.kill()


@pytest.mark.parametrize("mode", ["exchange", "in-place"])
def test_a_changed_file_is_not_older_than_what_was_derived_during_the_check(node, publish, begin, tmp_path, mode):
    """make would otherwise keep what a cron job has derived from the old file."""
    publish({"limit": "old"})
    once(node, app := tmp_path / "app", *MODES[mode])
    publish({"limit": "new"})
    os.mkfifo(gate := tmp_path / "gate")
    sync = begin("sync", "/app", app, "--once", *MODES[mode], f"--check=cat {gate}")
    with gate.open("w"):
        (derived := tmp_path / "limit.db").touch()
        begun_ns = time_of(derived)
        wait_until("the clock for file times has ticked", lambda: derived.touch() or time_of(derived) > begun_ns)
    assert sync.wait() == 0
    assert time_of(app / "limit") >= time_of(derived)


def test_a_return_does_not_read_the_unchanged_files(node, publish, tmp_path):
    files = {f"f{number}": "x" * 100_000 for number in range(50)}
    publish(files | {"limit": "old"})
    once(node, app := tmp_path / "app")
    publish(files | {"limit": "new"})
    refusal(node, app, f"--reload=grep rchar /proc/$PPID/io >>{tmp_path}/read; ! grep new {app}/limit")
    before, after = (int(line.split()[1]) for line in (tmp_path / "read").read_text().splitlines())
    assert after - before < 1_000_000
