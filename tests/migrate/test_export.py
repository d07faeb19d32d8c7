# SPDX-License-Identifier: Apache-2.0
"""raftctl snapshot export. These tests read the result with raftctl; test_real_etcd.py reads it with etcd."""

import resource
import shutil
import signal

import contents
import moves
import programs
import pytest
import servers
from contents import LONG_BYTES, write_deltas
from moves import CORRUPT, REFUSED, USAGE_ERROR, snapshot


@pytest.fixture(scope="module")
def backup(tmp_path_factory):
    """A backup with deltas, and the history that it holds."""
    with servers.Node(programs.raftd_or_skip(), tmp_path_factory.mktemp("deltas")) as node:
        write_deltas(node)
        return moves.save(node, node.directory / "backup"), contents.history(node)


def test_an_imported_snapshot_is_exported_with_the_same_content(tmp_path):
    path, expected = moves.sample("3.7", tmp_path)
    with moves.raftd_from(path) as node:
        contents.log_in(node)
        exported = moves.export(node, tmp_path / "exported.db")
    with moves.raftd_from(exported) as node:
        assert contents.describe(node) == expected


def test_deltas_become_whole_values(backup, tmp_path):
    (path, history), exported = backup, tmp_path / "exported.db"
    output = snapshot("export", path, exported)
    assert output.startswith(f"{exported}: exported at revision {max(history)};") and "no authors or commit times" in output
    assert path.stat().st_size < 10 * LONG_BYTES and exported.stat().st_size > len(history) * LONG_BYTES
    assert exported.stat().st_mode & 0o777 == 0o600
    with moves.raftd_from(exported) as node:
        assert contents.history(node) == history


def test_a_failed_export_keeps_the_old_file(backup, tmp_path):
    def allow_small_files():
        signal.signal(signal.SIGXFSZ, signal.SIG_IGN)
        resource.setrlimit(resource.RLIMIT_FSIZE, (50000, 50000))

    old, cut = tmp_path / "old", tmp_path / "cut"
    old.write_bytes(b"old")
    cut.write_bytes(backup[0].read_bytes()[:-1])
    assert "corrupt or truncated" in snapshot("export", cut, old, status=CORRUPT)
    assert f"{old}: cannot write the file" in snapshot("export", backup[0], old, status=REFUSED, preexec_fn=allow_small_files)
    assert old.read_bytes() == b"old" and set(tmp_path.iterdir()) == {old, cut}


def test_wrong_arguments_change_nothing(backup, tmp_path):
    data = backup[0].read_bytes()
    shutil.copy(backup[0], tmp_path / "a.part")
    moves.sample("3.4", tmp_path)[0].rename(tmp_path / "etcd.db")
    for words, status, message in (
        (["a.part"], USAGE_ERROR, "too few arguments"),
        (["a.part", "b", "c"], USAGE_ERROR, "too many arguments"),
        (["a.part", "./a.part"], REFUSED, "would overwrite the backup"),
        (["a.part", "a"], REFUSED, "would overwrite the backup"),
        (["a.part", "."], REFUSED, "this is a directory"),
        (["etcd.db", "b"], REFUSED, "already an etcd snapshot"),
        (["/dev/stdin", "b"], REFUSED, "cannot export from a pipe"),
        (["--help"], moves.DONE, "usage: raftctl snapshot export BACKUP FILE"),
    ):
        assert message in snapshot("export", *words, status=status, cwd=tmp_path, input=b"")
    assert {path.name for path in tmp_path.iterdir()} == {"a.part", "etcd.db"} and (tmp_path / "a.part").read_bytes() == data
