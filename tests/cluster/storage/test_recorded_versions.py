# SPDX-License-Identifier: Apache-2.0
"""A member that was killed at any cluster version opens whole, and so does its backup. The last release reads what is written then."""

import contextlib
import pathlib

import kv
import pytest
import releases
import servers
from ctl.data_commands import run
from damage import flip
from storage import samples
from storage.store_space import compact
from waiting import wait_until

MEMTABLE_BYTES = 65536
LOG = b"/part2/log"  # is stored in a segment; with deltas from version 4 on
CASES = [(version, source) for version in samples.VERSIONS for source in ("directory", "backup")]
QUICK_CASES = [*((version, "directory") for version in samples.VERSIONS), (0, "backup"), (8, "backup")]
QUICK_RETURNS = [(0, "directory"), (4, "directory"), (8, "backup")]


def cases(quick):
    return pytest.mark.parametrize(("version", "source"), [pytest.param(*c, marks=() if c in quick else pytest.mark.full) for c in CASES])


@contextlib.contextmanager
def upgraded(raftd, raftctl, directory, version, source):
    node = samples.killed_at(version, raftd, directory)
    if source == "backup":
        node.wipe()
        run(raftctl, "snapshot", "restore", directory / "backup", *node.command()[1:])
    node.flags += [f"--memtable-bytes={MEMTABLE_BYTES}"]
    run(raftctl, "check", node.data_dir)
    with contextlib.closing(node):
        node.start()
        assert samples.describe(node) == samples.expected(node)
        if version < servers.LEVEL:
            servers.wait_version_raised([node], servers.LEVEL)
        yield node


def append(node):
    value = kv.get(node, LOG)
    kv.patch(node, LOG, len(value), len(value), 0, b"new\n")
    assert kv.get(node, LOG) == value + b"new\n"


def flush(node):
    kv.put(node, b"/filling", bytes(MEMTABLE_BYTES))
    node.wait_idle()


def restart_with(node, raftd, raftctl):
    before = samples.describe(node)
    node.kill9()
    run(raftctl, "check", node.data_dir)
    node.program = raftd
    node.start()
    assert samples.describe(node) == before


@pytest.mark.parametrize(("version", "formats"), [(0, {1}), (4, {2})])
def test_the_samples_have_the_old_segment_formats(raftd, tmp_path, version, formats):
    assert samples.segment_formats(samples.killed_at(version, raftd, tmp_path)) >= formats


@cases(QUICK_CASES)
def test_a_store_of_each_version_opens_whole_and_is_migrated(raftd, raftctl, tmp_path, version, source):
    with upgraded(raftd, raftctl, tmp_path, version, source) as node:
        append(node)
        flush(node)
        wait_until("the older segments are rewritten", lambda: samples.segment_formats(node) == {4})
        assert samples.expected(node)["hash"] == kv.hash_of(node, samples.expected(node)["revision"])[0]
        restart_with(node, raftd, raftctl)


@pytest.mark.parametrize("version", [0, 4])
@pytest.mark.parametrize("damage", [pathlib.Path.unlink, lambda path: flip(path, 40)], ids=["missing", "corrupt"])
def test_old_segments_open_without_their_key_files(raftd, tmp_path, version, damage):
    node = samples.killed_at(version, raftd, tmp_path)
    key_files = node.files("member/store/*.keys")
    assert key_files
    for path in key_files:
        damage(path)
    with node:
        assert samples.describe(node) == samples.expected(node)


@cases(QUICK_RETURNS)
def test_the_last_release_reopens_what_this_one_has_written(raftd, raftctl, tmp_path, version, source):
    previous = [releases.program(name, releases.PREVIOUS) for name in ("raftd", "raftctl")]
    with upgraded(raftd, raftctl, tmp_path, version, source) as node:
        for programs in previous, (raftd, raftctl):
            append(node)
            flush(node)
            compact(node, kv.revision(node) - 1, physical=True)
            append(node)  # only in the log
            restart_with(node, *programs)


@pytest.mark.parametrize("version", [0, 8])
def test_the_last_release_starts_a_member_that_this_one_has_restored(raftctl, tmp_path, version):
    node = samples.killed_at(version, releases.program("raftd", releases.PREVIOUS), tmp_path)
    node.wipe()
    run(raftctl, "snapshot", "restore", tmp_path / "backup", *node.command()[1:])
    with node:
        assert samples.describe(node) == samples.expected(node)
        kv.put(node, b"/new", b"1")
