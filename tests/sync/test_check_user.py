# SPDX-License-Identifier: Apache-2.0
"""A check that runs as the service's user can read the new version, and no process outside the check can."""

import os
import pathlib
import subprocess
import tempfile

import pytest
import raftctl
from conftest import NOBODY, mounted, needs_mounts, needs_root, once
from syncing import fill
from waiting import wait_until

pytestmark = [needs_root, needs_mounts]

AS_USER = f"setpriv --reuid={NOBODY} --regid={NOBODY} --clear-groups"
NO_NAMESPACE = ["setpriv", "--bounding-set=-sys_admin"]


@pytest.fixture
def home():
    """Other users cannot enter tmp_path."""
    with tempfile.TemporaryDirectory() as name:
        os.chmod(name, 0o755)
        (pathlib.Path(name) / "common").write_text("common")
        yield pathlib.Path(name)


@pytest.mark.parametrize("is_apart", [False, True], ids=["beside", "state-dir"])
@pytest.mark.parametrize("mode", ["exchange", "in-place", "volume", "file"])
def test_the_user_reads_the_new_version_under_each_name(node, publish, home, mounts, mode, is_apart):
    app = home / "app"
    names = f"limit ../app/limit {app}/limit $RAFTFS_DIR/limit $(pwd -P)/limit $RAFTFS_FILE"
    options = ["--in-place"] * (mode in ("in-place", "volume")) + [f"--state-dir={home}/state"] * is_apart
    path, target = ("/app/limit", app / "limit") if mode == "file" else ("/app", app)
    if mode != "exchange":
        fill(app, {"theirs": "package"})
    if mode == "volume":
        mounts.enter_context(mounted("--bind", app, app))
    for text in "12":
        publish({"limit": text})
        script = f"set -e; for name in {names}; do grep {text} $name; done; cat ../common" + " theirs" * (mode != "exchange")
        command = raftctl.command(node, "sync", path, target, "--once", *options, f"--check={AS_USER} sh -c '{script}'")
        subprocess.run(command, umask=0o077, check=True)


@pytest.mark.parametrize("is_apart", [False, True], ids=["beside", "state-dir"])
def test_nothing_else_opens(node, publish, begin, home, is_apart):
    options = [f"--state-dir={home}/state"] * is_apart
    for text in "12":
        publish({"limit": text})
        once(node, home / "app", *options)
    (state,) = home.glob("state/*" if is_apart else ".app.sync")
    publish({"limit": "3"})
    hold = f"ln -s $RAFTFS_DIR {home}/dir; while test -L {home}/dir; do sleep 0.02; done"
    sync = begin("sync", "/app", home / "app", "--once", *options, f"--check={AS_USER} ls -A {state} >{home}/listed; {hold}")
    wait_until("the check runs", (home / "dir").is_symlink)
    try:
        assert (home / "listed").read_text() == "view\n"
        assert (home / "dir/limit").read_text() == "3"  # as a daemon of root would read it
        outsider = subprocess.run([*AS_USER.split(), "cat", home / "dir/limit"], capture_output=True, text=True, check=False)
        assert "Permission denied" in outsider.stderr
    finally:
        (home / "dir").unlink()
    assert sync.wait() == 0


def test_other_files_in_the_state_dir_stay_visible_and_private(node, publish, home):
    fill(home / "state", {"script": "true"}).chmod(0o700)
    publish({"limit": "1"})
    check = f"--check=sh {home}/state/script && ! {AS_USER} cat {home}/state/script && {AS_USER} cat limit {home}/app/limit"
    once(node, home / "app", f"--state-dir={home}/state", check)


def test_relative_paths_work_without_a_namespace(node, publish, home):
    publish({"sub/limit": "1"})
    check = f"--check={AS_USER} cat sub/limit ../common && ! {AS_USER} cat $RAFTFS_DIR/sub/limit"
    subprocess.run([*NO_NAMESPACE, *raftctl.command(node, "sync", "/app", home / "app", "--once", check)], umask=0o077, check=True)
