# SPDX-License-Identifier: Apache-2.0
"""What is new is used when all members know it, and not while an operator wants to be able to go back."""

import h2c
import kv
import members
import releases
import servers
from waiting import wait_until
from writers import IS_PACED, Writers

DOWNGRADE = "/etcdserverpb.Maintenance/Downgrade"
VALIDATE, ENABLE, CANCEL = 0, 1, 2
RAISED = "all members know what is new"
MORE_WRITES = 20


def ask(node, action, version="3.6"):
    """The cluster version in the answer."""
    return h2c.parse(node.call(DOWNGRADE, h2c.field(1, action) + h2c.field(2, version)))[2][0]


def cluster_version(node):
    """As etcdctl endpoint status shows it: the storage version."""
    return h2c.parse(node.call(kv.STATUS))[11][0]


def replace(cluster, node, program, writers):
    node.stop()
    writers.wait_for_more(MORE_WRITES)
    node.program = program
    node.start()
    for each in cluster:
        each.wait_ready()


def refuses(node, action):
    """In etcd's words, as tests/compat holds them."""
    try:
        ask(node, action)
    except h2c.CallFailed:
        return True
    return False


def test_a_cluster_that_is_held_can_go_back_and_go_on(raftd, tmp_path):
    old = releases.program("raftd")
    with servers.Cluster(old, 3, tmp_path) as cluster:
        with Writers(list(cluster), b"level/", is_paced=IS_PACED) as writers:
            replace(cluster, cluster[0], raftd, writers)
            assert ask(cluster[0], VALIDATE) == b"3.7"
            assert ask(cluster[0], ENABLE) == b"3.7"
            assert refuses(cluster[0], ENABLE)
            for node in cluster.nodes[1:]:
                replace(cluster, node, raftd, writers)
            members.wait_until(lambda: {cluster_version(node) for node in cluster} == {b"3.6.0"}, "all know that the version is held")
            assert all("an operator keeps the way back" in node.log_path.read_text() for node in cluster)
            for program in old, raftd:
                for node in cluster:
                    replace(cluster, node, program, writers)
                    assert program == raftd or RAISED not in node.log_path.read_text()
            ask(cluster[1], CANCEL)
            members.wait_until(lambda: all(RAISED in node.log_path.read_text() for node in cluster), "all use what is new")
            assert refuses(cluster[2], VALIDATE)
        writers.check(cluster)
        assert len(kv.hashes(cluster, servers.PATIENCE_SECONDS)) == 1
        # There is no way back any more: the first release says so, and leaves everything as it is.
        node = cluster[0]
        node.stop()
        node.program = old
        node.start(wait=False)
        members.wait_ended(node)
        assert "format 3 is not known to this version" in node.log_path.read_text()
        node.program = raftd
        node.start()
        assert len(kv.hashes(cluster, servers.PATIENCE_SECONDS)) == 1


def test_the_log_says_what_the_flag_does_and_when_it_comes_too_late(raftd, tmp_path):
    with servers.Cluster(raftd, 1, tmp_path, ["--hold-cluster-version"]) as (node,):
        assert "takes up nothing that the version before does not know" in node.log_path.read_text()
        assert RAISED not in node.log_path.read_text()
        node.stop()
        node.flags = []
        node.start()
        members.wait_until(lambda: RAISED in node.log_path.read_text(), "what is new is used")
        node.stop()
        node.flags = ["--hold-cluster-version"]
        node.start()
        assert "--hold-cluster-version comes too late" in node.log_path.read_text()


def test_an_older_copy_of_the_identity_is_closed_again(raftd, tmp_path):
    """As raftd(8) has it for one that is damaged; the level is in the store alone, not in the log any more."""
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
