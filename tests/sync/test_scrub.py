# SPDX-License-Identifier: Apache-2.0
"""A file changes while its inode, size and times stay the same, as on a faulty disk."""

import pathlib
import signal

import disks
import pytest
import tiers
from conftest import once, wait_states
from syncing import fill, texts

FILES = {"limit": "1", "dir/same.conf": "precious"}
MODES = {"exchange": [], "in-place": ["--in-place"], "render": ['--render=cp -R . "$RAFTFS_OUTPUT"']}


@pytest.fixture
def disk(tmp_path):
    with disks.disk_or_skip(tmp_path, tmp_path / "disk", "ext4", 16) as made:
        yield made


def zero_copies(disk, below):
    paths = list(below.rglob("same.conf*"))
    assert paths
    for path in paths:
        disk.zero_first_block(path)


@pytest.mark.parametrize("mode", tiers.variants(MODES, ["exchange"]))
def test_the_first_run_after_a_boot_restores_a_zeroed_file(node, publish, disk, mode):
    publish(FILES)
    once(node, app := disk.where / "app", *MODES[mode])
    zero_copies(disk, disk.where)
    (record,) = disk.where.glob(".app.sync*/scrubbed")
    assert record.read_text() == pathlib.Path("/proc/sys/kernel/random/boot_id").read_text().strip()
    record.write_text("an earlier boot")
    once(node, app, *MODES[mode])
    assert texts(app) == FILES


def test_a_restart_and_sighup_restore_a_zeroed_file(node, publish, disk, start):
    publish(FILES)
    once(node, app := disk.where / "app")
    zero_copies(disk, app)
    host = start(node, "host", target=app)
    host.wait_logged("sync.applied")
    assert texts(app) == FILES
    wait_states(node, {"host": "applied"})
    zero_copies(disk, app)
    host.process.send_signal(signal.SIGHUP)
    host.wait_for(FILES)
    assert "sync.corrupt" in host.log()


def test_a_failed_repair_is_not_forgotten(node, publish, disk):
    publish(FILES)
    once(node, app := disk.where / "app")
    zero_copies(disk, app)
    with pytest.raises(AssertionError, match="check failed"):
        once(node, app, "--repair", "--check=false")
    once(node, app)
    assert texts(app) == FILES


def test_a_zeroed_file_of_the_previous_version_is_not_reused(node, publish, disk):
    for limit in "23":
        publish(FILES | {"limit": limit})
        once(node, app := disk.where / "app")
    zero_copies(disk, disk.where / ".app.sync/previous")
    publish(FILES)
    once(node, app, "--repair")
    assert texts(app) == FILES


def test_a_rollback_does_not_bring_back_a_zeroed_file(node, publish, rolled_back, disk, tmp_path):
    publish(FILES)
    once(node, app := disk.where / "app")
    with rolled_back(fill(tmp_path / "new", FILES | {"limit": "new"})):
        once(node, app)
    zero_copies(disk, disk.where / ".app.sync/previous")
    once(node, app, "--repair")
    assert texts(app) == FILES


@pytest.mark.parametrize("tree", tiers.variants(["added", "displaced"], ["added"]))
@pytest.mark.parametrize("name", tiers.variants(["limit", "dir/same.conf"], ["limit"]))
def test_a_zeroed_file_does_not_count_as_applied_after_a_rollback(node, publish, rolled_back, disk, tmp_path, tree, name):
    option = "--force" if tree == "added" else "--in-place"
    publish(FILES)
    once(node, app := disk.where / "app", option)
    (app / "foreign").touch()
    with rolled_back(fill(tmp_path / "new", dict.fromkeys(FILES, "new"))):
        once(node, app, option)
    (copy,) = (path for path in disk.where.glob(f".app.sync*/{tree}/**/*") if path.is_file() and path.read_text() == FILES[name])
    disk.zero_first_block(copy)
    once(node, app, option, "--repair")
    (app / "foreign").unlink(missing_ok=True)
    once(node, app, option)  # a rollback keeps what looks like a local change
    assert texts(app) == FILES


@pytest.mark.parametrize("mode", tiers.variants(MODES, ["exchange"]))
def test_the_comparison_keeps_intact_files_and_the_local_change_for_a_rollback(node, publish, rolled_back, tmp_path, mode):
    options = [*MODES[mode], "--repair"]
    publish(FILES)
    once(node, app := tmp_path / "app", *options)
    (app / "dir/same.conf").write_text("PRECIOUS")
    with rolled_back(fill(tmp_path / "new", FILES | {"limit": "new"})):
        assert "applied" in once(node, app, *options)
        assert "nothing to change" in once(node, app, *options, "--reload=false")
    once(node, app, *options)
    assert texts(app) == FILES | {"dir/same.conf": "PRECIOUS"}
