# SPDX-License-Identifier: Apache-2.0
"""A time that a wrong clock gave to a file does not survive the next write."""

import pathlib
import time

import servers

DAY = 86400


def test_a_write_corrects_a_time_that_is_far_ahead(raftd, tmp_path, mount_on, clock):
    with servers.Node(raftd, tmp_path, clock=clock) as node:
        servers.wait_version_raised([node], servers.LEVEL)
        root = pathlib.Path(mount_on(node).path)

        def write(ahead):
            clock.set_wall_ahead(ahead)
            (root / "file").write_text(str(ahead))
            return (root / ".linearizable/file").stat().st_mtime_ns

        wrong = write(30 * DAY)
        (root / "file").chmod(0o600)
        assert wrong / 1e9 > time.time() + 29 * DAY
        assert write(30 * DAY - 30) > wrong
        assert write(0) / 1e9 < time.time() + DAY
        assert (root / "file").stat().st_mtime < time.time() + DAY
        assert (root / "file").stat().st_ctime < time.time() + DAY
