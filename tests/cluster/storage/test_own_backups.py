# SPDX-License-Identifier: Apache-2.0
"""Periodic backups: a file with its final name is complete, only the newest ones are kept, and failures are reported."""

import itertools
import os
import pathlib
import re
import subprocess

import h2c
import kv
import members
import preload
import pytest
import servers

MAGIC_OFFSET, RECORD_OFFSET = "0", "30"
INTERVAL_SECONDS = 100
PERIODIC = [f"--backup-interval={INTERVAL_SECONDS}s", "--backup-count=3"]


def backups(directory):
    return sorted(directory.glob("*.backup"))


@pytest.fixture
def saving(raftd, tmp_path, clock):
    """A member that is not started yet, and its backup directory."""
    node = servers.Node(raftd, tmp_path, flags=[f"--backup-dir={tmp_path}/backups", "--memtable-bytes=65536"], clock=clock)
    yield node, tmp_path / "backups"
    node.close()


def errors(node):
    """Returns the errors in the Status response."""
    return b" ".join(h2c.parse(node.call(kv.STATUS)).get(8, []))


@pytest.fixture
def pass_interval(clock):
    """A function that makes the next backup due. raftd reads the wall clock ten times per interval."""
    ahead = itertools.count(INTERVAL_SECONDS, INTERVAL_SECONDS)

    def advance():
        clock.set_wall_ahead(next(ahead))
        clock.advance(INTERVAL_SECONDS / 10)

    return advance


def completed(node):
    return node.log_path.read_text().count("event=backup.completed")


def make_next(node, pass_interval):
    before = completed(node)
    pass_interval()
    members.wait_until(lambda: completed(node) > before, "the next backup")


def test_the_newest_backups_are_kept_and_each_is_complete(saving, raftctl, raftd, tmp_path, pass_interval):
    node, directory = saving
    node.flags += PERIODIC
    node.start()
    members.wait_until(lambda: completed(node), "the first backup")
    with node.channel(servers.PATIENCE_SECONDS) as channel:
        for i in range(400):
            kv.put(channel, b"key/%d" % i, b"value of %03d " % i * 50)
        other = directory / "raftd-0000000000000001-20200101T000000Z.backup"
        left = directory / f"raftd-{kv.Status(channel).member_id:016x}-20200101T000000Z.backup.part"
        other.write_text("of another member")
        left.write_text("of a member that was killed")
    for _ in range(5):
        newest = backups(directory)[-1]
        make_next(node, pass_interval)
        assert backups(directory)[-1] != newest
        assert len(backups(directory)) <= 1 + 3 + 1  # plus the other member's, and one that is about to be deleted
    members.wait_until(lambda: len(backups(directory)) == 1 + 3, "older ones go")
    assert other.exists() and not left.exists() and not errors(node)
    node.stop()
    for path in backups(directory)[1:]:
        subprocess.run([raftctl, "snapshot", "status", path], check=True, timeout=servers.PATIENCE_SECONDS)
    (tmp_path / "new").mkdir()
    with servers.Node(raftd, tmp_path / "new") as new:
        new.stop()
        new.wipe()
        command = [raftctl, "snapshot", "restore", backups(directory)[-1], *new.command()[1:]]
        subprocess.run(command, check=True, timeout=servers.PATIENCE_SECONDS)
        new.start()
        with new.channel() as channel:
            assert kv.get(channel, b"key/399") == b"value of 399 " * 50


def test_a_restart_does_not_trigger_a_backup(saving):
    node, directory = saving
    node.start()
    members.wait_until(lambda: completed(node), "the first backup")
    for _ in range(2):
        node.stop()
        node.start()
        with node.channel() as channel:
            kv.put(channel, b"key", b"value")
    node.stop()
    assert len(list(directory.iterdir())) == 1 and completed(node) == 1


def test_failed_backups_are_reported(saving, pass_interval):
    node, directory = saving
    node.flags += PERIODIC
    node.start()
    members.wait_until(lambda: completed(node), "the first backup")
    directory.chmod(0o500)
    pass_interval()
    members.wait_until(lambda: b"last backup: 20" in errors(node), "the status tells of it")
    assert b"Permission denied" in errors(node) and "WARN" in node.log_path.read_text().upper()
    newest = backups(directory)[-1].stem.split("-")[-1].encode()
    directory.chmod(0)
    pass_interval()
    members.wait_until(lambda: b"cannot list the backup directory" in errors(node), "another try")
    assert newest in re.sub(b"[-:]", b"", errors(node)) and b"restart raftd" in errors(node)
    directory.chmod(0o700)
    make_next(node, pass_interval)
    members.wait_until(lambda: not errors(node), "all is well again")


@pytest.fixture
def spoiling(tmp_path):
    """The environment of a program that can corrupt its backups."""
    return preload.environment(pathlib.Path(__file__).with_name("spoil_backup.c"), tmp_path)


def test_a_backup_that_cannot_be_read_back_replaces_no_older_one(saving, pass_interval, spoiling):
    node, directory = saving
    node.flags += [f"--backup-interval={INTERVAL_SECONDS}s", "--backup-count=1"]
    node.start()
    members.wait_until(lambda: completed(node), "the first backup")
    node.call(kv.PUT, kv.put_message(b"key", b"value"))
    node.stop()
    intact = backups(directory)
    node.environment = spoiling | {"SPOIL_WRITE": RECORD_OFFSET}
    node.start()
    pass_interval()
    members.wait_until(lambda: errors(node) or completed(node) > 1, "the second backup ends")
    assert b"corrupt when it is read back" in errors(node)
    assert list(directory.iterdir()) == intact


def test_raftctl_reports_no_backup_as_saved_that_it_cannot_read(saving, raftctl, tmp_path, spoiling):
    node, _ = saving
    node.start()
    node.call(kv.PUT, kv.put_message(b"key", b"value"))

    def check_not_saved(path, environment):
        command = [raftctl, "--endpoints", node.client_url, "snapshot", "save", path]
        done = subprocess.run(command, env=environment, capture_output=True, timeout=servers.PATIENCE_SECONDS, check=False)
        assert done.returncode and b"not saved" in done.stderr
        assert not list(tmp_path.glob("saved*"))

    for offset in (MAGIC_OFFSET, RECORD_OFFSET):
        check_not_saved(tmp_path / "saved", os.environ | spoiling | {"SPOIL_WRITE": offset})
    node.stop()
    node.environment = spoiling | {"SPOIL_DIGEST": RECORD_OFFSET}
    node.start()
    check_not_saved("-", os.environ)
