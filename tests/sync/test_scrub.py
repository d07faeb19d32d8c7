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
