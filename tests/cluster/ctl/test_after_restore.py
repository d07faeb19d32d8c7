# SPDX-License-Identifier: Apache-2.0
"""What holds after a restart also holds after a restore, whichever member made the backup, and whichever release restored it."""

import contextlib

import h2c
import kv
import members
import pytest
import releases
import servers
from ctl.data_commands import run
from releases import ENABLE, ask

LEASE = "/etcdserverpb.Lease/Lease"

LEASE_ID = 7
TTL = 500  # too short for a lease checkpoint


def grant(node):
    """Grants the lease at a higher log index than the restored cluster reaches."""
    with node.channel() as channel:
        for _ in range(100):
            kv.put(channel, b"k", b"")
        channel.call(LEASE + "Grant", h2c.field(1, TTL) + h2c.field(2, LEASE_ID))


def keep_alive(node):
    with node.channel() as channel:
        channel.open(LEASE + "KeepAlive", h2c.field(1, LEASE_ID))
        assert channel.message()[3] == [TTL]


def is_nearly_new(node):
    return TTL * 0.75 < h2c.parse(node.call(LEASE + "TimeToLive", h2c.field(1, LEASE_ID))).get(3, [0])[0] <= TTL


@contextlib.contextmanager
def restored(raftd, raftctl, path, size, clock=None):
    (path.parent / "new").mkdir()
    with contextlib.closing(servers.Cluster(raftd, size, path.parent / "new", clock=clock)) as cluster:
        for node in cluster:
            run(raftctl, "snapshot", "restore", path, *node.command()[1:])
        cluster.start()
        yield cluster


def test_a_lease_outlives_a_backup_by_a_member_that_saw_no_keep_alive(raftd, raftctl, tmp_path, clock):
    """The leader renews it in memory, so by the replica's clock it has long expired."""
    with servers.Cluster(raftd, 1, tmp_path, clock=clock) as old, contextlib.closing(members.joiner(old, "replica")) as replica:
        servers.wait_version_raised(old)
        members.start_replica(old, replica)
        replica.wait_ready()
        grant(old[0])
        servers.wait_idle([old[0], replica])
        for _ in range(2):
            clock.advance(TTL * 0.6)
            keep_alive(old[0])
        run(raftctl, "--endpoints", replica.client_url, "snapshot", "save", tmp_path / "saved")
    with restored(raftd, raftctl, tmp_path / "saved", 1, clock) as (node,):
        assert is_nearly_new(node)


@pytest.mark.full
def test_an_upgrade_heals_the_leases_of_a_cluster_that_release_0_5_restored(raftd, tmp_path, clock):
    old_raftd, old_raftctl = (releases.program(name, "f649e04") for name in ("raftd", "raftctl"))
    with servers.Node(old_raftd, tmp_path, "old") as old:
        grant(old)
        run(old_raftctl, "--endpoints", old.client_url, "snapshot", "save", tmp_path / "saved")
    with restored(old_raftd, old_raftctl, tmp_path / "saved", 3, clock) as cluster:
        keep_alive(cluster.leader())
        cluster.stop()  # that release cannot run beside this one
        for node in cluster:
            node.program = raftd
        cluster.start()
        clock.advance(TTL / 2)
        keep_alive(cluster.leader())
        cluster.leader().stop()
        assert is_nearly_new(cluster.leader())


def test_a_restore_ends_a_hold_below_version_10(raftd, raftctl, tmp_path):
    with servers.Node(releases.program("raftd", releases.PREVIOUS), tmp_path, "old", ["--hold-cluster-version"]) as old:
        ask(old, ENABLE)
        run(raftctl, "--endpoints", old.client_url, "snapshot", "save", tmp_path / "saved")
    with restored(raftd, raftctl, tmp_path / "saved", 1) as cluster:
        servers.wait_version_raised(cluster, servers.LEVEL)
        grant(cluster[0])
