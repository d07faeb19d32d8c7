# SPDX-License-Identifier: Apache-2.0
"""A cluster raises itself to version 10 at once. tests/unit/node/test_cluster_version.c tests holds, with a pretended later version."""

import contextlib

import h2c
import kv
import programs
import pytest
import releases
import servers
from h2c import field
from releases import ENABLE, VALIDATE, ask
from rpcs import AUTH, GRANT, LOCK

HOLD = "--hold-cluster-version"
LEASE_ID = 7


@pytest.mark.parametrize("peer", [None, pytest.param("etcd-3.7.1", marks=pytest.mark.full)])
def test_two_of_three_founders_serve_leases_locks_and_users(raftd, tmp_path, peer):
    with contextlib.closing(servers.Cluster(programs.peer(peer) if peer else raftd, 3, tmp_path, ["--bcrypt-cost=4"])) as cluster:
        first, second, late = cluster
        for node in first, second:
            node.start(wait=False)
        cluster.wait_ready([first, second])
        first.call(GRANT, field(1, 600) + field(2, LEASE_ID))
        key = h2c.parse(second.call(LOCK, field(1, "job") + field(2, LEASE_ID)))[2][0]
        first.call(AUTH + "UserAdd", field(1, "alice") + field(2, "wonderland"))
        late.start()
        assert list(kv.scan(late, b"job")) == [key]
        assert h2c.parse(late.call(AUTH + "UserList"))[2] == [b"alice"]


def test_a_hold_cannot_keep_a_new_cluster_below_version_10(raftd, tmp_path):
    with servers.Node(raftd, tmp_path, flags=[HOLD]) as node:
        node.call(GRANT, field(1, 600))
        assert "event=cluster.hold_too_late" in node.log_path.read_text()
        for action in VALIDATE, ENABLE:  # tests/compat checks that the error messages are etcd's
            with pytest.raises(h2c.CallFailed):
                ask(node, action)


def test_a_restored_identity_file_is_closed_to_old_versions_again(raftd, tmp_path):
    """Follows raftd(8) for a corrupt identity file, with a copy from cluster version 0."""
    with servers.Node(releases.program("raftd", releases.PREVIOUS), tmp_path, flags=[HOLD]) as node:
        identity = node.data_dir / "member" / "identity"
        copy = identity.read_bytes()
        node.program = raftd
        for _ in range(2):
            node.stop()
            identity.write_bytes(copy)
            node.start()
            assert identity.read_bytes() != copy
