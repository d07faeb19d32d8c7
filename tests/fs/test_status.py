# SPDX-License-Identifier: Apache-2.0
""".status has one value a file, for scripts and monitoring."""

import errno
import os
import time

import kv
import pytest
import servers
from conftest import insist, read, sh, wait_until, write

FILES = ["age", "applied", "counters", "endpoint", "health", "leader", "members", "pending", "revision", "term", "user", "version"]


def test_each_file_tells_one_value(store, mount):
    told = {name: read(mount.at(".status", name)).decode() for name in FILES}
    assert os.listdir(mount.at(".status")) == FILES and ".status" not in os.listdir(mount.path)
    assert told["leader"] == store.leader().name + "\n" and told["health"] == "ok\n" and told["user"] == "" and told["age"] == "0\n"
    assert sorted(told["members"].split()) == sorted(node.name for node in store)
    assert told["endpoint"].strip() == mount.source
    assert all(int(told[name]) > 0 for name in ("applied", "revision", "term"))
    assert told["version"].count(".") == 2


def test_a_script_waits_for_a_revision(two):
    """What one node has written, and which revision that was, another one has once its .status/revision says so."""
    write(two[0].at("f"), b"new")
    revision = int(os.getxattr(two[0].at("f"), "raftfs.mod_revision"))
    sh(f'while [ "$(cat .status/revision)" -lt {revision} ]; do sleep 0.01; done', cwd=two[1].path)
    assert read(two[1].at("f")) == b"new"


def test_it_is_only_read(mount):
    for refused in (
        lambda: write(mount.at(".status/health"), b"ok"),
        lambda: os.unlink(mount.at(".status/health")),
        lambda: os.mkdir(mount.at(".status/d")),
    ):
        with pytest.raises(OSError) as error:
            refused()
        assert error.value.errno == errno.EROFS
    assert not os.path.exists(mount.at(".status/nothing"))


def test_health_tells_of_a_lost_quorum_and_of_a_lost_store(raftfs, raftd, mount_on, tmp_path):
    with servers.Cluster(raftd, 3, tmp_path) as cluster:
        mount = mount_on(cluster[0], "timeout=1")
        for node in cluster[1:]:
            node.kill9()
        wait_until("it knows that there is no quorum", lambda: read(mount.at(".status/health")) == b"no quorum\n")
        wait_until("there is no leader", lambda: read(mount.at(".status/leader")) == b"")
        cluster[0].kill9()
        wait_until("it knows that nobody answers", lambda: read(mount.at(".status/health")) == b"unreachable\n")
        with pytest.raises(OSError):
            read(mount.at(".status/leader"))
        cluster.start()
        wait_until("all is well", lambda: read(mount.at(".status/health")) == b"ok\n")


def test_age_tells_of_a_member_that_is_behind_and_alone(raftd, mount_on, prefix, tmp_path):
    """It answers, and knows nothing of what the others did before they went."""
    with servers.Cluster(raftd, 3, tmp_path) as cluster:
        mount = mount_on(cluster[0], "timeout=1")
        insist(lambda: write(mount.at("f"), b"old"))
        cluster[0].stop()
        with cluster[1].channel() as channel:
            kv.put(channel, f"{prefix}f".encode(), b"new")
        behind = time.monotonic()
        for node in cluster[1:]:
            node.kill9()
        cluster[0].start(wait=False)
        wait_until("it answers", lambda: read(mount.at(".status/health")) == b"no quorum\n")
        for _ in range(2):
            assert read(mount.at("f")) == b"old"
            least = int(time.monotonic() - behind)
            assert int(read(mount.at(".status/age"))) >= least > 0
        for node in cluster[1:]:
            node.start(wait=False)
        wait_until("it has what it lacked", lambda: read(mount.at(".status/age")) == b"0\n")
        assert read(mount.at("f")) == b"new"


def test_views_are_listed_if_that_is_wanted(store, mount_on):
    mount = mount_on(store[0], "views")
    names = [".leases", ".linearizable", ".revisions", ".status", ".watch"]
    assert sorted(os.listdir(mount.path)) == names
    write(mount.at("f"), b"value")
    os.mkdir(mount.at("d"))
    assert sorted(os.listdir(mount.path)) == [*names, "d", "f"]
    for view in names:
        assert os.stat(mount.at(view)).st_ino == next(entry.inode() for entry in os.scandir(mount.path) if entry.name == view)
    assert sorted(os.listdir(mount.linearizable())) == ["d", "f"] and not os.listdir(mount.at("d"))
    assert sh("ls -la", cwd=mount.path).stdout.count("\n") == len([".", "..", *names, "d", "f"]) + 1
