# SPDX-License-Identifier: Apache-2.0
"""More data than memory keeps: sealed into segments while it comes in, found again at a start, never taken for whole when it is not."""

import contextlib
import shutil
import struct
import subprocess

import bulk
import h2c
import kv
import members
import packed
import pytest
import releases
import servers
import tiers
from conftest import refused, rounds
from damage import flip
from writers import Writers

VALUE_BYTES = 32 << 10
MEMTABLE_BYTES = tiers.size(4 << 20, 64 << 20)
FLAGS = [f"--memtable-bytes={MEMTABLE_BYTES}"]
SEALED = MEMTABLE_BYTES // VALUE_BYTES + 100  # so many writes seal a segment
# One segment that holds more than the first file of the log (16 MiB), so that the log cannot replace it.
SEGMENT_BYTES, KEY_COUNT = tiers.size((17 << 20, 2300), (64 << 20, 9000))


def segments(node):
    return node.files("member/store/*.tdb")


def test_kill_while_sealing(raftd, tmp_path):
    with servers.Node(raftd, tmp_path, flags=FLAGS) as node:
        with Writers([node], b"seal/", value_bytes=VALUE_BYTES, is_paced=True) as writers:
            for i in range(rounds(3)):
                # Just before, during or just after a segment is made: it begins when the memtable is full.
                writers.wait_for_more(SEALED - 110 + 5 * (i % 5))
                node.kill9()
                node.start()
            writers.wait_for_more(1)
        writers.check([node])
        node.wait_idle()
        assert segments(node)


def test_members_that_seal(raftd, tmp_path):
    with servers.Cluster(raftd, 3, tmp_path, FLAGS) as cluster:
        with Writers(list(cluster), b"seal/", value_bytes=VALUE_BYTES, is_paced=True) as writers:
            writers.wait_for_more(SEALED + SEALED // 2)
        for node in cluster:
            node.kill9()
        cluster.start()
        writers.check(cluster)
        members.wait_until(lambda: all(node.files("member/store*/*.tdb") for node in cluster), "all have a segment")


@contextlib.contextmanager
def sealed_member(raftd, tmp_path, *flags):
    """A member that was stopped, with a segment or two; the keys b"k/%d" with values that begin with their number."""
    with servers.Node(raftd, tmp_path, flags=[f"--memtable-bytes={SEGMENT_BYTES}", *flags]) as node:
        bulk.load(node, ((b"k/%d" % i, (b"number %06d " % i).ljust(8 << 10, b"v")) for i in range(KEY_COUNT)), connections=1)
        node.wait_idle()
        assert node.stop() == 0  # removes the released files of the log, which a running member keeps for reuse
        assert not node.files("member/wal/0000000000000001-*"), "the log is not released behind a segment"
        assert segments(node)
        yield node


@pytest.fixture
def sealed(raftd, tmp_path):
    with sealed_member(raftd, tmp_path) as node:
        yield node


@pytest.fixture
def sealed_as_before(raftd, tmp_path):
    """With the segments that 0.11.0 writes at cluster version 0. Their keys are in a file beside them once more."""
    with sealed_member(releases.program("raftd", releases.PREVIOUS), tmp_path, "--hold-cluster-version") as node:
        node.program = raftd
        node.flags.remove("--hold-cluster-version")
        yield node


def test_the_tdb_tools_read_a_segment(sealed):
    for segment in segments(sealed):
        checked = subprocess.run(["tdbtool", segment, "check"], capture_output=True, text=True, check=True)
        assert "Database integrity is OK" in checked.stdout, checked
    records = packed.dump(segments(sealed)[0])
    assert struct.unpack_from("<I", records[b"meta\0"], 4) == (4,)
    assert any(b"number 000007 " in value for value in records.values())


def test_older_segments_are_rewritten_without_a_compaction(sealed_as_before):
    node = sealed_as_before
    old = segments(node)[0]
    node.start()
    bulk.load(node, ((b"more/%d" % i, bytes(8 << 10)) for i in range(KEY_COUNT)), connections=1)  # the newest segment always stays
    members.wait_until(lambda: not old.exists(), "the old segment is rewritten")
    assert kv.get(node, b"k/7").startswith(b"number 000007 ")


def test_damage_in_a_value_is_no_value(sealed):
    segment = segments(sealed)[0]
    data = segment.read_bytes()
    flip(segment, data.index(b"number 000007 ") + 100)
    sealed.start()
    with sealed.channel() as channel:
        with pytest.raises(h2c.CallFailed):
            kv.get(channel, b"k/7")
        assert kv.get(channel, b"k/8").startswith(b"number 000008 ")
    assert sealed.is_running()


def test_a_segment_without_its_side_file(sealed_as_before):
    for path in segments(sealed_as_before):
        path.with_suffix(".keys").unlink()
    sealed_as_before.start()
    with sealed_as_before.channel() as channel:
        assert kv.get(channel, b"k/0").startswith(b"number 000000 ")
        assert kv.get(channel, b"k/%d" % (KEY_COUNT - 1)).startswith(b"number %06d " % (KEY_COUNT - 1))


def test_a_segment_with_a_damaged_side_file(sealed_as_before):
    flip(segments(sealed_as_before)[0].with_suffix(".keys"), 5000)
    sealed_as_before.start()
    with sealed_as_before.channel() as channel:
        assert kv.get(channel, b"k/0").startswith(b"number 000000 ")


@pytest.mark.parametrize("how", ["cut", "emptied", "gone"])
def test_a_segment_that_is_not_whole_is_refused(sealed, tmp_path, how):
    segment = segments(sealed)[0]
    if how == "gone":
        segment.unlink()
    else:
        with open(segment, "r+b") as file:
            file.truncate(0 if how == "emptied" else segment.stat().st_size // 2)
    line = refused(sealed.command(), tmp_path)
    assert "store" in line or "log" in line, line


def test_a_log_that_is_gone_is_refused(sealed, tmp_path):
    shutil.rmtree(sealed.data_dir / "member" / "wal")
    line = refused(sealed.command(), tmp_path)
    assert "member/wal" in line and "missing" in line
