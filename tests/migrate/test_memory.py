# SPDX-License-Identifier: Apache-2.0
"""An import and an export stream the history. The peak memory of a child includes that of pytest at the fork."""

import os

import bulk
import kv
import moves
import programs
import pytest
import servers

VALUE_BYTES = 12 << 10
KEY_COUNT = 32 << 10  # 384 MiB in all


@pytest.mark.full
def test_the_memory_is_a_fraction_of_the_snapshot(disk_path, memory):
    value, exported = os.urandom(VALUE_BYTES), disk_path / "exported.db"
    with servers.Node(programs.raftd_or_skip(), disk_path) as node:
        bulk.load(node, ((b"/%08d" % i, value) for i in range(KEY_COUNT)))
        backup = moves.save(node, disk_path / "backup")
    node.wipe()
    memory.at_most("MiB for an export", moves.measure("export", backup, exported).ru_maxrss >> 10, 96)
    backup.unlink()
    assert exported.stat().st_size > VALUE_BYTES * KEY_COUNT
    memory.at_most("MiB for a check", moves.measure("status", exported).ru_maxrss >> 10, 96)
    memory.at_most("MiB for an import", moves.measure("restore", exported, *node.command()[1:]).ru_maxrss >> 10, 192)
    with node:
        assert kv.get(node, b"/%08d" % (KEY_COUNT - 1)) == value
