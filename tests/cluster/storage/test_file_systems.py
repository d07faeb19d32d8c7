# SPDX-License-Identifier: Apache-2.0
"""raftd keeps its data on file systems that behave unlike ext4, and in segments that are too large for one file."""

import contextlib
import os
import pathlib

import bulk
import h2c
import kv
import preload
import pytest
import releases
import servers
from divergence import alarms
from h2c import field
from storage.store_space import accepts
from waiting import wait_until

VALUES = {b"/key/%d" % i: b"%d " % i * 4000 for i in range(40)}


@pytest.fixture(scope="module")
def library(tmp_path_factory):
    return preload.build(pathlib.Path(__file__).with_name("odd_file_system.c"), tmp_path_factory.mktemp("preload"))


@pytest.mark.parametrize("behaviour", ["false-holes", "no-preallocation", "no-size"])
def test_flushed_values_survive_a_restart(raftd, tmp_path, library, behaviour):
    """GlusterFS and older ZFS report recent data as holes. POSIX allows posix_fallocate to be unsupported, and statvfs to report 0."""
    node = servers.Node(raftd, tmp_path, flags=["--memtable-bytes=65536"])
    node.environment = preload.add(library, {**node.environment, "ODD_FILE_SYSTEM": behaviour})
    with node:
        for key, value in VALUES.items():
            kv.put(node, key, value)
        node.wait_idle()
        assert node.files("member/store/*.tdb")
        node.kill9()
        node.start()
        assert {key: kv.get(node, key) for key in VALUES} == VALUES


def touch_all(groups):
    """Returns a transaction of nested transactions, whose puts have ignore_value = 5."""
    nested = (b"".join(field(2, field(2, field(1, key) + field(5, 1))) for key in keys) for keys in groups)
    return b"".join(field(2, field(4, request)) for request in nested)


def has_overflowed_segment(node):
    return any(path.with_suffix(".tdb").exists() for path in node.files("member/store/*.overflow0"))


@pytest.mark.full
@pytest.mark.skipif(not os.environ.get("RAFTFS_HUGE"), reason="takes minutes and gigabytes: set RAFTFS_HUGE=1")
def test_a_revision_that_release_0_3_0_could_not_flush_is_flushed(raftd, disk_path):
    """One transaction writes 3.6 GiB, which needs a second TDB file."""
    groups = [[b"/big/%d/%d" % (group, i) for i in range(64)] for group in range(39)]
    value = b"v" * 1_550_000
    patience_seconds = 10 * servers.PATIENCE_SECONDS  # for each step that handles all of it
    with servers.Node(releases.program("raftd", "d41f0b5"), disk_path, flags=[f"--quota-backend-bytes={32 << 30}"]) as node:
        servers.wait_version_raised([node])
        with node.channel() as channel:
            for keys in groups:
                for key in keys:
                    kv.put(channel, key, value)
        revision = kv.revision(node) + 1
        with contextlib.suppress(h2c.CallFailed):  # applying it can take longer than the request timeout
            node.call(bulk.TXN, touch_all(groups))
        wait_until("the flush fails", lambda: alarms(node), patience_seconds)
        node.kill9()
        node.program = raftd
        node.start(wait=False)
        node.wait_ready(patience_seconds)
        wait_until("the revision is flushed", lambda: has_overflowed_segment(node), patience_seconds)
        wait_until("the member accepts writes", lambda: accepts(node, b"/next"))
        assert kv.revision(node) == revision + 1
        node.kill9()
        node.start()
        assert kv.get(node, groups[0][0]) == kv.get(node, groups[-1][-1]) == value
