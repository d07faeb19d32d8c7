# SPDX-License-Identifier: Apache-2.0
"""raftctl check reports whether a data directory is intact, names the corrupt files, and modifies nothing."""

import contextlib
import os
import pathlib
import re
import shutil
import subprocess
import tempfile

import kv
import packed
import pytest
import servers
from ctl.data_commands import DAMAGED, INTACT, REFUSED, check
from damage import flip
from pacing import paced
from storage import samples


@contextlib.contextmanager
def killed_member(raftd, tmp_path):
    """Yields a killed member that has several segments and a log."""
    with paced(servers.Node(raftd, tmp_path, flags=["--memtable-bytes=65536"])) as node:
        with node.channel() as channel:
            for i in range(400):
                kv.put(channel, b"key/%d" % (i % 50), b"value of %03d " % i * 50)
                if i % 100 == 99:
                    node.wait_idle()  # otherwise one late checkpoint could put everything in one segment
        assert len(node.files("member/store/*.tdb")) > 1
        node.kill9()
        yield node


@pytest.fixture(scope="module")
def written(raftd, tmp_path_factory):
    with killed_member(raftd, tmp_path_factory.mktemp("written")) as node:
        yield node


@pytest.fixture
def directory(written, tmp_path):
    shutil.copytree(written.data_dir, tmp_path / "data")
    return tmp_path / "data"


def test_an_intact_directory_passes(raftctl, directory):
    (directory / "member" / "store" / "0000000000000fff.tdb.tmp").write_bytes(b"of a seal that never ended")
    status, said = check(raftctl, directory)
    assert (
        status == INTACT
        and re.search(r"store     whole: revision \d+, 50 keys", said)
        and re.search("log       whole: entries [0-9]+ to 4..", said)
    ), said


def test_entries_that_are_only_in_the_log_are_counted(raftctl, node):
    with node.channel() as channel:
        kv.put(channel, b"key", b"value")
    node.kill9()
    status, said = check(raftctl, node.data_dir)
    assert status == INTACT and re.search("0 keys.*; [1-9][0-9]* newer entries are only in the log", said), said


def record_in(directory):
    """Corrupts a value, which raftd does not read at startup."""
    path = sorted((directory / "member" / "store").glob("*.tdb"))[0]
    flip(path, path.read_bytes().index(b"value of 003 ") + 3)
    return f"{path}: cannot read revision 5, change 0"


def key_in(directory):
    path = sorted((directory / "member" / "store").glob("*.tdb"))[0]
    flip(path, path.read_bytes().index(b"key/", packed.offset_of(path, 0, packed.PART_BLOCK)))
    return f"{path}: cannot read revision "


def first_byte_of_log(directory):
    path = sorted((directory / "member" / "wal").glob("*.wal"))[0]
    flip(path, 0)
    return f"log       damaged: wal/{path.name}"


def segment(directory):
    path = sorted((directory / "member" / "store").glob("*.tdb"))[0]
    path.unlink()
    return "store     damaged: "


def log(directory):
    shutil.rmtree(directory / "member" / "wal")
    return "the log is missing"


def identity(directory):
    flip(directory / "member" / "identity", 30)
    return "identity  damaged: member/identity"


@pytest.mark.parametrize("damage", [record_in, key_in, first_byte_of_log, segment, log, identity])
def test_corruption_is_reported_with_advice(raftctl, directory, damage):
    expected = damage(directory)
    status, said = check(raftctl, directory)
    assert status == DAMAGED and expected in said and "To recover, " in said, said


def test_a_corrupt_keys_file_loses_no_data(raftd, raftctl, tmp_path):
    node = samples.killed_at(0, raftd, tmp_path)
    flip(sorted(node.files("member/store/*.keys"))[0], 100)
    status, said = check(raftctl, node.data_dir)
    assert status == INTACT and "no data is lost" in said, said


def test_the_repair_data_of_a_segment_is_checked(raftctl, directory):
    path = sorted((directory / "member" / "store").glob("*.tdb"))[0]
    flip(path, packed.offset_of(path, 0, packed.PART_PARITY))
    status, said = check(raftctl, directory)
    assert status == INTACT and f"{path}: the parity data is corrupt; no data is lost" in said, said


def test_a_directory_in_use_or_without_a_member_is_rejected(raftctl, written, tmp_path):
    """The check does not disturb a running member."""
    written.start()
    done = subprocess.run(
        [raftctl, "check", written.data_dir], capture_output=True, text=True, timeout=servers.PATIENCE_SECONDS, check=False
    )
    assert done.returncode == REFUSED and "in use" in done.stderr, done
    assert written.is_ready()
    written.kill9()
    assert check(raftctl, tmp_path)[0] == REFUSED
    assert check(raftctl, tmp_path / "none")[0] == REFUSED


@pytest.mark.skipif(os.geteuid() != 0, reason="only root looks for others")
def test_root_can_check_the_directory_of_another_user(raftctl, directory):
    with tempfile.TemporaryDirectory() as reached:
        os.chmod(reached, 0o755)
        theirs = directory.rename(pathlib.Path(reached, "data"))
        for path in [theirs, *theirs.rglob("*")]:
            os.chown(path, 12345, 12345)
        status, said = check(raftctl, theirs)
        assert status == INTACT, said
