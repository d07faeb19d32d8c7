# SPDX-License-Identifier: Apache-2.0
"""After a failed sync, Linux keeps the pages that it could not write, and marks them clean."""

import disks
import h2c
import kv
import pytest
import servers
from waiting import wait_until

LARGE = bytes(range(1, 256)) * 400


def test_a_restart_does_not_build_on_records_that_never_reached_the_disk(raftd, tmp_path):
    node = servers.Node(raftd, tmp_path)
    try:
        disk = disks.ThinDisk(tmp_path, node.data_dir, 100)
    except disks.NoDisk as reason:
        pytest.skip(str(reason))
    with disk, node:
        with node.channel() as channel:
            servers.wait_version_raised([node])
            kv.put(channel, b"padding", LARGE)
            kv.put(channel, b"before", b"1")
            (log,) = node.files("member/wal/*.wal")
            with disk.exhausted_for(log):
                with pytest.raises((h2c.CallFailed, OSError)):
                    kv.put(channel, b"failed", LARGE)
                wait_until("the member ends", lambda: not node.is_running())
        node.start()
        with node.channel() as channel:
            kv.put(channel, b"after", b"2")
        node.stop()
        disk.unmount()
        disk.mount()
        node.start()
        with node.channel() as channel:
            assert [kv.scan(channel, key)[key][0] for key in (b"before", b"after")] == [b"1", b"2"]
