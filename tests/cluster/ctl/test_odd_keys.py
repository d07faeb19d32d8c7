# SPDX-License-Identifier: Apache-2.0
"""A store of release 0.5.0 can hold keys that raftd no longer accepts. It still opens, and raftctl names them."""

import subprocess

import kv
import pytest
import releases
import servers
from ctl.data_commands import INTACT, check
from h2c import field
from storage.store_space import compact

MOVE = "/raftfs.Tree/Move"
MIB = 1 << 20
FLAGS = [f"--max-request-bytes={15 * MIB}", f"--memory-bytes={16 << 30}"]


@pytest.fixture
def released(tmp_path):
    with servers.Node(releases.program("raftd", "f649e04"), tmp_path, flags=FLAGS) as node:
        servers.wait_version_raised([node], 7)
        yield node


def grow_key(node, moves, name_bytes):
    """Each move puts the directory below another long name. Returns the prefix of the key."""
    kv.put(node, b"/0/file", b"1")
    for i in range(moves):
        node.call(MOVE, field(1, b"/%d" % i) + field(2, b"/%d/" % (i + 1) + b"x" * name_bytes), servers.PATIENCE_SECONDS)
    return b"/%d/" % moves


def upgrade(node, raftd):
    node.kill9()
    node.program = raftd
    node.start()


def key_lines(raftctl, node):
    node.kill9()
    status, output = check(raftctl, node.data_dir)
    assert status == INTACT
    return [line.removeprefix("key       ") for line in output.splitlines() if line.startswith("key ")]


def delete_and_compact(node, prefix):
    node.call(kv.DELETE, field(1, prefix) + field(2, kv.prefix_end(prefix)), servers.PATIENCE_SECONDS)
    compact(node, kv.put(node, b"/later", b""), physical=True)


@pytest.mark.full
def test_check_names_an_oversized_key_until_it_is_compacted(raftd, raftctl, released):
    prefix = grow_key(released, 2, 8 * MIB)
    (line,) = key_lines(raftctl, released)
    assert line.startswith("oversized: /2/xxx") and "at revision 4," in line and len(line) < 500
    upgrade(released, raftd)
    delete_and_compact(released, prefix)
    assert key_lines(raftctl, released) == []


@pytest.mark.full
def test_check_names_a_malformed_reserved_key_until_it_is_deleted(raftd, raftctl, released):
    """That release moves the stamp of /app/x/ along with /app/\\0x/, to a key that is neither a stamp nor an attribute key."""
    kv.put(released, b"/app/x/", b"")
    kv.put(released, b"\0attr:/app/\0x/\1", b"")
    kv.put(released, b"/app/\0x/file", b"")
    released.call(MOVE, field(1, b"/app/\0x") + field(2, b"/app/y"))
    assert key_lines(raftctl, released) == ["malformed: \\000attr:/app/y/\\001: its prefix is reserved for attributes; delete the key"]
    upgrade(released, raftd)
    kv.delete(released, b"\0attr:/app/y/\1")
    assert key_lines(raftctl, released) == []


@pytest.mark.full
def test_a_backup_that_cannot_be_read_is_not_saved(raftd, raftctl, released, tmp_path):
    def save():
        words = ["snapshot", "save", backup, f"--endpoints={released.client_url}", f"--command-timeout={servers.PATIENCE_SECONDS}s"]
        return subprocess.run([raftctl, *words], capture_output=True, text=True, check=False)

    backup = tmp_path / "backup"
    backup.write_text("older")
    prefix = grow_key(released, 5, 13 * MIB)
    for _ in "released", "upgraded":
        done = save()
        assert done.returncode and not done.stdout and "raftctl check" in done.stderr, done
        assert [path.read_text() for path in tmp_path.glob("backup*")] == ["older"]
        upgrade(released, raftd)
    delete_and_compact(released, prefix)
    assert "saved" in save().stdout
