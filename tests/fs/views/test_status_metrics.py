# SPDX-License-Identifier: Apache-2.0
""".status/metrics.prom has the mount's metrics in Prometheus's text format."""

import os

import pytest
import scraping
import servers
from conftest import read, wait_until, write


def metrics_of(mount):
    return scraping.Metrics(read(mount.at(".status/metrics.prom")).decode())


def test_the_metrics_follow_operations_and_the_loss_of_the_store(raftd, mount_on, tmp_path, virtual_clock):
    with servers.Node(raftd, tmp_path, clock=virtual_clock) as node:
        mount = mount_on(node, "timeout=1")
        before = metrics_of(mount)
        write(mount.at("file"), b"value")
        now = metrics_of(mount)
        assert {labels["mountpoint"] for _, labels, _ in now.samples} == {os.path.realpath(mount.path)}
        assert (now("raftfs_connected"), now("raftfs_up_to_date"), now("raftfs_staleness_seconds")) == (1, 1, 0)
        assert all(now(name) > before(name) for name in ("raftfs_revision", "raftfs_operations_total", "raftfs_store_requests_total"))
        assert now("raftfs_operation_errors_total", errno="EHOSTUNREACH") == 0
        assert scraping.names_in(scraping.RULES, ["raftfs"]) | scraping.names_in(scraping.DASHBOARD, ["raftfs"]) <= now.types.keys()
        assert scraping.names_in(scraping.SOURCE / "doc/reference/metrics.md", ["raftfs"]) == now.types.keys()

        node.kill9()
        wait_until("the mount notices", lambda: metrics_of(mount)("raftfs_connected") == 0)
        with pytest.raises(OSError):
            read(mount.linearizable("file"))
        now = metrics_of(mount)
        assert now("raftfs_up_to_date") == 0 and now("raftfs_operation_errors_total", errno="EHOSTUNREACH") > 0
