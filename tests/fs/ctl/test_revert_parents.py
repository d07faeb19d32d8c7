# SPDX-License-Identifier: Apache-2.0
"""A revert that brings a file back into removed directories restores their modes and owners too, on raftd and on etcd."""

import os
import stat

import pytest
import raftctl
import servers
from access.local_users import GROUP
from conftest import read, sh

pytestmark = pytest.mark.skipif(os.geteuid() != 0, reason="needs root, to give a directory away")

SHARED, PRIVATE = (0o2770, GROUP), (0o2700, GROUP)


def rights(mount, *names):
    found = [os.stat(mount.linearizable(name)) for name in names]
    return [(stat.S_IMODE(s.st_mode), s.st_gid) for s in found]


def change(mount, script):
    """Returns the revision after the script."""
    sh(script, cwd=mount.path)
    return int(os.readlink(mount.at(".revisions", "current")))


def make_team(mount):
    return change(mount, f"install -d -g {GROUP} -m 2770 team; mkdir -m 700 team/own; mkdir team/own/sub; echo secret >team/own/sub/key")


@pytest.mark.parametrize("path", ["team/own/sub/key", "team/own/sub", "team/own"])
def test_a_part_of_a_removed_directory_returns_as_private_as_it_was(store, mount, prefix, path):
    before = make_team(mount)
    change(mount, "rm -r team")
    raftctl.run(store, "revert", "--dry-run", "--to", before, prefix + path)
    assert not os.path.exists(mount.linearizable("team"))
    raftctl.run(store, "revert", "--to", before, prefix + path)
    assert read(mount.linearizable("team/own/sub/key")) == b"secret\n"
    assert rights(mount, "team", "team/own") == [SHARED, PRIVATE]


def test_the_revert_of_one_removal_restores_the_directories_that_went_later(store, mount, prefix):
    make_team(mount)
    removal = change(mount, "rm team/own/sub/key")
    change(mount, "rm -r team")
    raftctl.run(store, "revert", removal, prefix)
    assert rights(mount, "team", "team/own") == [SHARED, PRIVATE]


def test_a_directory_that_is_in_use_again_keeps_its_mode(store, mount, prefix):
    before = make_team(mount)
    change(mount, "rm -r team")
    raftctl.run(store, "put", f"{prefix}team/public", "1")
    raftctl.run(store, "revert", "--to", before, f"{prefix}team/own/sub/key")
    assert rights(mount, "team", "team/own") == [(0o755, 0), PRIVATE]


def test_a_store_user_restores_the_directories_that_it_may_write(raftd, mount_on, prefix, tmp_path):
    for name in "root", "alice":
        (tmp_path / name).write_text(name)
    with servers.Cluster(raftd, 1, tmp_path, flags=["--bcrypt-cost=4"]) as cluster:
        member = cluster.leader()
        mount = mount_on(member)
        before = make_team(mount)
        change(mount, "rm -r team")
        raftctl.run(cluster, "user", "add", "root", "--admin", "--password-file", tmp_path / "root")
        raftctl.run(cluster, "user", "add", "alice", f"{prefix}team", "--password-file", tmp_path / "alice")
        member.call("/etcdserverpb.Auth/AuthEnable")
        raftctl.run(cluster, "revert", "--to", before, f"{prefix}team/own/sub/key", "--user=alice:alice")
        (tmp_path / "root").chmod(0o600)
        mount = mount_on(member, "user=root", f"credentials={tmp_path}/root")
        assert rights(mount, "team", "team/own") == [SHARED, PRIVATE]
