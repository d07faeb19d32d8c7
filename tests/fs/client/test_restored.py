# SPDX-License-Identifier: Apache-2.0
"""After its cluster is lost and restored from a backup, a mount keeps working, and shows and writes nothing of the lost history."""

import concurrent.futures
import contextlib
import errno
import fcntl
import os
import shutil
import subprocess

import mounts
import programs
import pytest
from conftest import PATIENT, read, refusal, wait_until, write
from restoring import BACKUP, BUMPED, COPY, ETCD_COPY, lossy, methods  # noqa: F401

SOON = ["delayed-invalidations"]
LOST_WRITES = 3
NAMES_OF_SEVERAL_READS = 1000


def lose_some_writes(store, mount):
    """Saves a backup, and changes every file afterwards. Returns the last revision."""
    for name in "f", "same", "removed":
        write(mount.at(name), b"backup")
    os.chmod(mount.at("f"), 0o640)
    store.save()
    os.chmod(mount.at("f"), 0o600)
    os.unlink(mount.at("removed"))
    write(mount.at("created"), b"lost")
    for i in range(LOST_WRITES):
        write(mount.at("f"), b"lost %d" % i)
    mount.wait_idle(ignore=SOON)
    return store.revision()


def contents(path):
    return {name: read(os.path.join(path, name)) for name in os.listdir(path) if not name.startswith(".")}


def assert_shows_backup(mount, f=b"backup"):
    assert contents(mount.path) == contents(mount.linearizable()) == {"f": f, "same": b"backup", "removed": b"backup"}
    assert os.stat(mount.at("f")).st_mode & 0o777 == 0o640


def reuse_revision(store, revision, value):
    """Gives f another value at a revision at which the lost history wrote it, unless the store is beyond that."""
    store.advance_to(revision - 1)
    with store.keys() as keys:
        keys.put(b"f", value)


@pytest.mark.parametrize("ahead", [-1, 0, 5], ids=["lower", "equal", "higher"])
@pytest.mark.parametrize("how", methods(COPY))
def test_a_mount_continues_with_the_restored_cluster(lossy, mount_on, ahead):  # noqa: F811
    mount = mount_on(lossy.node)
    last = lose_some_writes(lossy, mount)
    assert contents(mount.path) == contents(mount.linearizable()) and read(mount.at("f")) == b"lost 2"
    lossy.lose()
    with lossy.restoring():
        lossy.advance_to(last + ahead)
    wait_until("the mount has noticed", lambda: "mount.store_replaced" in mount.log())
    mount.wait_idle(ignore=SOON)
    assert_shows_backup(mount)
    write(mount.at("f"), b"after")
    assert read(mount.linearizable("f")) == b"after" and mount.log().count("mount.store_replaced") == 1


@pytest.mark.parametrize("how", methods(BACKUP))
def test_a_restore_during_a_listing_of_the_root_leaves_the_mount_usable(lossy, mount_on):  # noqa: F811
    lose_some_writes(lossy, mount_on(lossy.node))
    mount = mount_on(lossy.node)
    with os.scandir(mount.path) as root, concurrent.futures.ThreadPoolExecutor() as pool:
        lossy.lose()
        pool.submit(list, root)
        wait_until("the listing waits for the store", lambda: "requests" in mount.pending())
        with lossy.restoring():
            pass
    mount.wait_idle(ignore=SOON)
    assert_shows_backup(mount)


@pytest.mark.parametrize("how", methods(BACKUP))
def test_a_listing_that_continues_after_a_restore_brings_back_no_lost_mode(lossy, mount_on):  # noqa: F811
    writer = mount_on(lossy.node)
    with lossy.keys() as keys:
        keys.put_all([b"a%03d" % i for i in range(NAMES_OF_SEVERAL_READS)])
    os.mkdir(writer.at("dir"), 0o700)
    write(writer.at("f"), b"secret")
    os.chmod(writer.at("f"), 0o600)
    lossy.save()
    write(writer.at("f"), b"lost value")
    os.chmod(writer.at("f"), 0o644)
    os.chmod(writer.at("dir"), 0o755)
    mount = mount_on(lossy.node)
    with os.scandir(mount.path) as root:
        next(root)
        lossy.lose()
        with lossy.restoring():
            pass
        wait_until("the mount has noticed", lambda: "mount.store_replaced" in mount.log())
        mount.wait_idle(ignore=SOON)
        assert {"dir", "f"} <= {entry.name for entry in root}
    file, directory = os.stat(mount.at("f")), os.stat(mount.at("dir"))
    assert (file.st_mode & 0o777, file.st_size, directory.st_mode & 0o777) == (0o600, len(b"secret"), 0o700)
    assert read(mount.at("f")) == b"secret"


@pytest.mark.parametrize("how", methods(BACKUP))
def test_a_descriptor_does_not_write_into_a_reused_revision(lossy, mount_on):  # noqa: F811
    """The write begins during the outage, so it is the first request that the restored store could get."""
    mount = mount_on(lossy.node)
    write(mount.at("f"), b"backup")
    lossy.save()
    write(mount.at("f"), b"lost")
    mount.wait_idle(ignore=SOON)
    last = lossy.revision()
    # The writer is a process, because each child of this one would wait for the pending write when it closes the descriptor.
    script = 'exec 3<>"$0"; echo open; read -r _; printf L >&3; printf L >&3'
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "stderr": subprocess.STDOUT}
    with subprocess.Popen(["bash", "-c", script, mount.at("f")], env={"LC_ALL": "C"}, **pipes) as writer:
        assert writer.stdout.readline() == b"open\n"
        lossy.lose()
        wait_until("the connection is lost", lambda: "mount.connection_lost" in mount.log())
        before = mount.counters()["store_requests"]
        writer.stdin.close()
        wait_until("the write waits", lambda: mount.counters()["store_requests"] > before)
        with lossy.restoring():
            reuse_revision(lossy, last, b"reused")
        assert writer.stdout.read().count(b"Stale file handle") == 2
    with lossy.keys() as keys:
        assert keys.get(b"f") == b"reused"


@pytest.mark.parametrize("how", methods())
def test_a_fresh_descriptor_does_not_append_to_a_lost_value(lossy, mount_on):  # noqa: F811
    mount = mount_on(lossy.node)
    write(mount.at("f"), b"backup")
    lossy.save()
    write(mount.at("f"), b"lost")
    mount.wait_idle(ignore=SOON)
    last = lossy.revision()
    with open(mount.at("f"), "ab", buffering=0) as file:
        lossy.lose()
        with lossy.restoring():
            reuse_revision(lossy, last, b"reused")
        assert refusal(lambda: file.write(b"+")) == errno.ESTALE
        assert "restored from a backup" in mount.last_error()["cause"]
    assert read(mount.linearizable("f")) == b"reused"


@pytest.mark.parametrize("how", methods(BACKUP))
def test_the_views_forget_the_lost_history(lossy, mount_on):  # noqa: F811
    mount = mount_on(lossy.node)
    last = lose_some_writes(lossy, mount)
    past = mount.at(".revisions", str(last))
    assert contents(past)["f"] == b"lost 2" and not os.path.exists(f"{past}/removed")
    with open(mount.at(".watch", "f"), "rb", buffering=0) as reader:
        lossy.lose()
        with lossy.restoring():
            reuse_revision(lossy, last, b"reused")
        assert refusal(lambda: reader.read(100)) == errno.ESTALE
    mount.wait_idle(ignore=SOON)
    if lossy.how == BUMPED:
        assert not os.path.exists(past)
    else:
        assert not os.path.exists(f"{past}/created") and read(f"{past}/removed") == b"backup"
        assert contents(past) == {"f": b"reused", "same": b"backup", "removed": b"backup"}


@pytest.mark.parametrize("how", [COPY, pytest.param(ETCD_COPY, marks=pytest.mark.full)])
def test_a_restore_that_keeps_the_cluster_id_and_compacts_leaves_no_lost_value(lossy, mount_on):  # noqa: F811
    """The last change creates a file, so the restored store could also have deleted it later."""
    mount = mount_on(lossy.node)
    write(mount.at("f"), b"backup")
    lossy.save()
    write(mount.at("f"), b"lost")
    with lossy.keys() as keys:
        last = keys.put(b"created", b"lost")
    mount.wait_idle(ignore=SOON)
    assert contents(mount.path) == contents(mount.linearizable()) == {"f": b"lost", "created": b"lost"}
    lossy.lose()
    with lossy.restoring(), lossy.keys() as keys:
        lossy.advance_to(last + 5)
        keys.compact(last + 5)
    wait_until("the watch has a gap", lambda: "mount.events_missed" in mount.log())
    mount.wait_idle(ignore=SOON)
    assert read(mount.at("f")) == read(mount.linearizable("f")) == b"backup" and not os.path.exists(mount.at("created"))


# ---- the offline cache ----


def boot_and_restore(store, mount_on, keep, last, value):
    """Mounts during the outage, and restores the store with this value of f. Returns the mount."""
    store.lose()
    mount = mount_on(store.node, keep)
    assert read(mount.at("f")) == b"lost 2" and "removed" not in os.listdir(mount.path)
    with store.restoring():
        if value != b"backup":
            reuse_revision(store, last, value)
        store.advance_to(last + 5)
    return mount


@pytest.mark.parametrize("value", [b"backup", pytest.param(b"reused", marks=pytest.mark.full)])
@pytest.mark.parametrize("how", methods(BUMPED, COPY))
def test_a_mount_that_boots_from_its_offline_cache_notices_the_restore(lossy, mount_on, tmp_path, value):  # noqa: F811
    keep = f"keep={tmp_path}/kept"
    with contextlib.closing(mount_on(lossy.node, keep)) as mount:
        last = lose_some_writes(lossy, mount)
    mount = boot_and_restore(lossy, mount_on, keep, last, value)
    wait_until("the mount has noticed", lambda: "mount.store_replaced" in mount.log())
    with open(mount.at("same"), "rb") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        assert_shows_backup(mount, value)
    mount.wait_idle(ignore=SOON)
    mount.close()
    lossy.node.kill9()
    assert read(mount_on(lossy.node, keep).at("f")) == value


@pytest.mark.parametrize("how", methods())
def test_a_mount_that_starts_after_the_restore_replaces_its_offline_cache(lossy, mount_on, tmp_path):  # noqa: F811
    keep = f"keep={tmp_path}/kept"
    with contextlib.closing(mount_on(lossy.node, keep)) as mount:
        last = lose_some_writes(lossy, mount)
    lossy.lose()
    with lossy.restoring():
        lossy.advance_to(last + 5)
    with contextlib.closing(mount_on(lossy.node, keep)) as mount:
        wait_until("the mount has noticed", lambda: "mount.store_replaced" in mount.log())
        mount.wait_idle(ignore=SOON)
        assert_shows_backup(mount)
    lossy.node.kill9()
    assert read(mount_on(lossy.node, keep).at("f")) == b"backup"


@pytest.mark.full
@pytest.mark.parametrize("how", methods())
def test_the_offline_cache_of_release_0_5_0_has_no_cluster_id(lossy, mount_on, prefix, tmp_path, virtual_clock):  # noqa: F811
    """It is served, and it reveals the restore by its newest key."""
    keep = f"keep={tmp_path}/kept"
    release = shutil.copy(programs.peer("raftfs-f649e04"), tmp_path / "raftfs")
    with mounts.Mount(release, lossy.node.client_url, [f"prefix={prefix}", keep, PATIENT], clock=virtual_clock) as mount:
        last = lose_some_writes(lossy, mount)
    with contextlib.closing(boot_and_restore(lossy, mount_on, keep, last, b"backup")) as mount:
        wait_until("the mount has noticed", lambda: "mount.store_replaced" in mount.log())
        mount.wait_idle(ignore=SOON)
        assert_shows_backup(mount)
