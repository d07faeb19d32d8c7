# SPDX-License-Identifier: Apache-2.0
"""The cluster version is raised when all members support it, unless an operator holds it to allow a downgrade."""

import re

import h2c
import kv
import members
import pytest
import releases
import servers
from releases import CANCEL, ENABLE, VALIDATE, ask, cluster_version
from waiting import wait_until
from writers import IS_PACED, Writers

RAISED = "event=cluster.version_raised"
MORE_WRITES = 20


def replace(cluster, node, program, writers):
    node.stop()
    writers.wait_for_more(MORE_WRITES)
    node.program = program
    node.start()
    for each in cluster:
        each.wait_ready()


def refuses(node, action):
    """Returns whether the call fails. tests/compat checks that the error messages are etcd's."""
    try:
        ask(node, action)
    except h2c.CallFailed:
        return True
    return False


@pytest.mark.parametrize("release", releases.by_tier([releases.FIRST, releases.LOWER_VERSION]))
def test_a_held_cluster_can_be_downgraded_and_upgraded(raftd, tmp_path, release):
    old = releases.program("raftd", release)
    with servers.Cluster(old, 3, tmp_path) as cluster:
        if release != releases.FIRST:
            servers.wait_version_raised(cluster)
        with Writers(list(cluster), b"level/", is_paced=IS_PACED) as writers:
            replace(cluster, cluster[0], raftd, writers)
            assert ask(cluster[0], VALIDATE) == b"3.7"
            assert ask(cluster[0], ENABLE) == b"3.7"
            assert refuses(cluster[0], ENABLE)
            for node in cluster.nodes[1:]:
                replace(cluster, node, raftd, writers)
            members.wait_until(lambda: {cluster_version(node) for node in cluster} == {b"3.6.0"}, "all know that the version is held")
            assert all("event=cluster.version_held\n" in node.log_path.read_text() for node in cluster)
            for program in old, raftd:
                for node in cluster:
                    replace(cluster, node, program, writers)
                    assert not re.search(f"{servers.VERSION_RAISED}.*={servers.LEVEL} ", node.log_path.read_text())
            ask(cluster[1], CANCEL)
            servers.wait_version_raised(cluster, servers.LEVEL)
            assert refuses(cluster[2], VALIDATE)
        writers.check(cluster)
        assert len(kv.hashes(cluster, servers.PATIENCE_SECONDS)) == 1
        # A downgrade is no longer possible: the release reports that and changes nothing.
        node = cluster[0]
        node.stop()
        node.program = old
        node.start(wait=False)
        members.wait_ended(node)
        refusal = "format 3 is not known to this version" if release == releases.FIRST else "the cluster version is too new"
        assert refusal in node.log_path.read_text().splitlines()[-1]
        node.program = raftd
        node.start()
        assert len(kv.hashes(cluster, servers.PATIENCE_SECONDS)) == 1


def test_the_log_reports_whether_the_hold_flag_took_effect(raftd, tmp_path):
    with servers.Cluster(raftd, 1, tmp_path, ["--hold-cluster-version"]) as (node,):
        assert "event=cluster.version_held_by_flag" in node.log_path.read_text()
        assert RAISED not in node.log_path.read_text()
        node.stop()
        node.flags = []
        node.start()
        members.wait_until(lambda: RAISED in node.log_path.read_text(), "what is new is used")
        node.stop()
        node.flags = ["--hold-cluster-version"]
        node.start()
        assert "event=cluster.hold_too_late" in node.log_path.read_text()


def test_a_restored_identity_file_is_closed_to_old_versions_again(raftd, tmp_path):
    """Follows raftd(8) for a corrupt identity file. The cluster version is only in the store, and no longer in the log."""
    flags = ["--memtable-bytes=65536"]
    with servers.Cluster(raftd, 1, tmp_path, [*flags, "--hold-cluster-version"]) as (node,):
        identity = node.data_dir / "member" / "identity"
        copy = identity.read_bytes()
        node.stop()
        node.flags = flags
        node.start()
        servers.wait_version_raised([node])
        wait_until("the directory is closed to older versions", lambda: identity.read_bytes() != copy)
        closed = identity.read_bytes()
        with node.channel() as channel:
            for _ in range(10):
                kv.put(channel, b"/k", b"x" * 30000)
        node.wait_idle()  # the checkpoint is written
        node.stop()
        identity.write_bytes(copy)
        node.start()
        members.wait_until(lambda: identity.read_bytes() == closed, "the directory is closed to older versions again")
