# SPDX-License-Identifier: Apache-2.0
"""A service that compares whole seconds sees each return, the change that follows it, and each change of equal size. No other one waits."""

import os
import subprocess
import sys
import time

import preload
import pytest
import raftctl
import tiers
from conftest import once, refusal, wait_states
from syncing import fill
from waiting import wait_until

MODES = {"exchange": [], "in-place": ["--in-place"], "render": ['--render=cp -R . "$RAFTFS_OUTPUT"'], "check": ["--in-place", "--check=true"]}
MODES["file"] = []


class Host:
    """Each update is a new process. Its reload records the second and the text of the file limit, and fails for the text "bad"."""

    def __init__(self, node, home, mode):
        self.node, self.journal = node, home / "journal"
        file = home / "app/limit"
        self.path, self.target = ("/app/limit", file) if mode == "file" else ("/app", file.parent)
        file.parent.mkdir()
        reload = f"test ! -e {file} || {{ echo $(stat -c %Y {file}) $(cat {file}) >>{self.journal}; ! grep -q bad {file}; }}"
        self.options = [*MODES[mode], f"--reload={reload}"]

    def update(self, run=once):
        run(self.node, self.target, *self.options, path=self.path)

    def assert_ends_with(self, *texts):
        """Each of those loads must have a later second than the one before it."""
        loads = [line.split() for line in self.journal.read_text().splitlines()][-len(texts) :]
        assert tuple(text for _, text in loads) == texts
        seconds = [int(second) for second, _ in loads]
        assert seconds == sorted(set(seconds)), loads


def test_python_runs_the_version_that_returns_after_a_failed_health_command(node, publish, start, tmp_path):
    """A .pyc is valid while its source has the same size and the same second."""
    publish({"settings.py": "PORT = 8080\n"})
    (port := tmp_path / "port").touch()
    python = f"{sys.executable} -S -X pycache_prefix={tmp_path}/cache -c 'import settings; print(settings.PORT)'"
    host = start(node, "a", f"--reload=cd $RAFTFS_DIR && {python} >{port}", f"--health=grep 8080 {port}")
    wait_states(node, {"a": "applied"})
    first_second = int((host.dir / "settings.py").stat().st_mtime)
    wait_until("an ordinary change would get a later second", lambda: port.touch() or int(port.stat().st_mtime) > first_second)
    with pytest.raises(AssertionError, match="health"):
        publish({"settings.py": "PORT = 8008\n"}, "--waves=1", "--soak=0s")
    host.wait_logged("sync.returned")
    assert port.read_text() == "8080\n"
    host.kill9()
    host.start()
    publish({"settings.py": "PORT = 8081\n"})
    wait_until(lambda: f"Python runs the next version: {port.read_text()}", lambda: port.read_text() == "8081\n")


@pytest.mark.parametrize("mode", tiers.variants(MODES, ["in-place"]))
def test_a_failed_reload(node, publish, tmp_path, mode):
    host = Host(node, tmp_path, mode)
    for text, run in ("old", once), ("bad", refusal), ("fix", once):
        publish({"limit": text})
        host.update(run)
    host.assert_ends_with("bad", "old", "fix")


@pytest.mark.full
@pytest.mark.parametrize("mode", MODES)
def test_a_rollback(node, publish, rolled_back, tmp_path, mode):
    host = Host(node, tmp_path, mode)
    publish({"limit": "old"})
    host.update()
    with rolled_back(fill(tmp_path / "source", {"limit": "new"})):
        host.update()
    host.update()
    publish({"limit": "fix"})
    host.update()
    host.assert_ends_with("new", "old", "fix")


@pytest.mark.full
@pytest.mark.parametrize("is_edit", [False, True], ids=["publication", "edit"])
@pytest.mark.parametrize("mode", MODES)
def test_undo(node, publish, tmp_path, mode, is_edit):
    host = Host(node, tmp_path, mode)
    publish({"limit": "old"})
    host.update()
    raftctl.run(node, "put", "/app/limit", "new") if is_edit else publish({"limit": "new"})
    host.update()
    raftctl.run(node, "undo", "/app", *["--edits"] * is_edit)
    host.update()
    publish({"limit": "fix"})
    host.update()
    host.assert_ends_with("new", "old", "fix")


@pytest.mark.full
def test_an_undo_that_the_host_has_missed(node, publish, tmp_path):
    """The note of the last revert names a revision that the host has never had."""
    host = Host(node, tmp_path, "exchange")
    for text in "old", "new":
        publish({"limit": text})
        host.update()
    raftctl.run(node, "undo", "/app")
    raftctl.run(node, "revert", publish({"limit": "other"}), "/app")
    host.update()
    host.assert_ends_with("new", "old")


@pytest.mark.parametrize("mode", tiers.variants(["exchange", "in-place"], ["exchange"]))
def test_a_file_that_returns_after_its_deletion(node, publish, tmp_path, mode):
    host = Host(node, tmp_path, mode)
    revision = publish({"limit": "old", "other": "1"})
    for files in {"limit": "new"}, {}:
        publish(files | {"other": "1"})
        host.update()
    raftctl.run(node, "revert", f"--to={revision}", "/app")
    host.update()
    host.assert_ends_with("new", "old")


@pytest.mark.parametrize("is_first", tiers.variants([True, False], [True]))
@pytest.mark.parametrize("mode", tiers.variants(["exchange", "in-place"], ["exchange"]))
def test_a_file_that_is_added_again_after_a_return_has_removed_it(node, publish, start, begin, tmp_path, mode, is_first):
    host = Host(node, tmp_path, mode)
    if not is_first:
        publish({"other": "1"})
        host.update()
    hold = tmp_path / "hold"
    start(node, "judge", f"--check=! grep new limit || {{ touch {hold}; while test -e {hold}; do sleep 0.02; done; false; }}")
    wait_states(node, {"judge": "rejected" if is_first else "applied"})
    publisher = begin("publish", fill(tmp_path / "source", {"limit": "new", "other": "1"}), "/app", "--wait")
    wait_until("the judge checks the publication", hold.exists)
    host.update()
    hold.unlink()
    assert "rolled back" in publisher.stderr.read()
    host.update(refusal if is_first else once)
    assert not (host.target / "limit").exists()
    publish({"limit": "fix", "other": "1"})
    host.update()
    host.assert_ends_with("new", "fix")


def set_next_second(*files):
    """The time is ahead, so that a change that does not wait falls into its second."""
    second = int(time.time()) + 1
    for file in files:
        os.utime(file, (second, second))
    return second


@pytest.mark.parametrize("mode", tiers.variants(["exchange", "in-place"], ["in-place"]))
def test_python_runs_the_second_of_two_changes_of_equal_size(node, publish, tmp_path, mode):
    app, ports = tmp_path / "app", tmp_path / "ports"
    python = f"cd {app} && {sys.executable} -S -X pycache_prefix={tmp_path}/cache -c 'import settings; print(settings.PORT)' >>{ports}"
    publish({"settings.py": "PORT = 8080\n"})
    once(node, app, *MODES[mode])
    publish({"settings.py": "PORT = 8081\n"})
    set_next_second(app / "settings.py")
    subprocess.run(python, shell=True, check=True)
    once(node, app, *MODES[mode], f"--reload={python}")
    assert ports.read_text().split() == ["8080", "8081"]


def test_the_check_finds_a_change_of_equal_size_in_a_later_second(node, publish, tmp_path):
    publish({"limit": "1"})
    once(node, tmp_path / "app")
    publish({"limit": "2"})
    once(node, tmp_path / "app", f"--check=test $(stat -c %Y limit) -gt {set_next_second(tmp_path / 'app/limit')}")


@pytest.mark.parametrize("mode", tiers.variants(["exchange", "in-place", "render"], ["exchange"]))
def test_many_changes_of_equal_size_share_one_wait(node, publish, tmp_path, mode):
    """A wait for each file would give each its own second."""
    names = [f"file{number}" for number in range(tiers.size(100, 1000))]
    publish(dict.fromkeys(names, "1"))
    once(node, app := tmp_path / "app", *MODES[mode])
    publish(dict.fromkeys(names, "2"))
    second = set_next_second(*app.iterdir())
    once(node, app, *MODES[mode])
    seconds = {int(file.stat().st_mtime) for file in app.iterdir()}
    assert min(seconds) > second and len(seconds) < len(names) / 2


@pytest.mark.parametrize("mode", tiers.variants(MODES, ["exchange", "check"]))
def test_no_other_change_waits(node, publish, library, tmp_path, mode):
    def update(text, *options):
        publish({"limit": text, f"added{len(text)}": ""}, *options)
        done = subprocess.run(command, env=preload.add(library, {}), capture_output=True, text=True, check=True)
        assert "applied" in done.stdout and "sleep" not in done.stderr

    host = Host(node, tmp_path, mode)
    command = raftctl.command(node, "sync", host.path, host.target, "--once", "--repair", *host.options)
    for size in range(1, 5):
        update("1" * size)
    update("1111", "--chmod=F755")
    os.utime(tmp_path / "app/limit", (int(time.time()) - 2,) * 2)
    update("2222")
