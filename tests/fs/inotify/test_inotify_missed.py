# SPDX-License-Identifier: Apache-2.0
"""-o inotify reports the net effect of changes that the watch has missed: after a compaction, a restore, or a start without the store."""

import contextlib
import os
import shutil

import pytest
import servers
from conftest import Keys, read, sh, wait_until, write
from gateway import Gateway
from inotify.inotify_events import END, WITH_ATTRIB, WRITTEN, watching

UNAVAILABLE = 14
CREATED = ["create", *WRITTEN]


@pytest.fixture
def node(program, tmp_path):
    with servers.Node(program, tmp_path) as node:
        yield node


@pytest.fixture
def client(node, prefix):
    """client() accesses the mount's keys through a new connection."""
    return lambda: contextlib.closing(Keys(node, prefix.encode()))


def settle(mount):
    mount.wait_idle(ignore=["delayed-invalidations"])


def events_by_name(watcher, mount, client):
    """Returns all events until now. The end is marked after the mount has caught up."""
    settle(mount)
    with client() as keys:
        keys.put(f"d/{END}/".encode(), b"")
    found = {}
    for what, name in watcher.until(("create", f"{END}/"))[:-1]:
        found.setdefault(name, []).append(what)
    return found


def fill(keys):
    for name in (b"same", b"written", b"removed", b"recreated", b"emptied/f", b"stays/f"):
        keys.put(b"d/" + name, b"old")


def change(keys):
    """Returns the last revision."""
    for name in (b"removed", b"recreated", b"emptied/f", b"stays/f"):
        keys.delete(b"d/" + name)
    for name in (b"written", b"recreated", b"created", b"new/deep/f", b"stays/g", b"brief"):
        keys.put(b"d/" + name, b"new")
    keys.delete(b"d/brief")
    return keys.put(b"elsewhere", b"x")


CHANGES = {
    "written": WRITTEN,
    "removed": ["delete"],
    "recreated": ["delete", *CREATED],
    "created": CREATED,
    "emptied/": ["delete"],
    "new/": ["create"],
}


@contextlib.contextmanager
def disconnected(gateway):
    with gateway.refusing("Watch/Watch", UNAVAILABLE, "not now"):
        calls = len(gateway.calls)
        gateway.cut()
        yield
        wait_until("a watch is refused", lambda: any(path.endswith("Watch/Watch") for path in gateway.calls[calls:]))


def test_after_a_compaction(node, client, mount_on):
    """The mount has never looked up or listed these files."""
    with client() as keys, Gateway(node.client_port) as gateway:
        fill(keys)
        mount = mount_on(None, "inotify", source=gateway.url)
        settle(mount)
        with watching(mount.at("d")) as watcher:
            with disconnected(gateway):
                keys.compact(change(keys))
            assert events_by_name(watcher, mount, client) == CHANGES
            assert read(mount.at("d", "written")) == b"new"


def test_attribute_changes_after_a_compaction(node, client, mount_on):
    there = mount_on(node)
    sh("mkdir d d/sub; cd d; for f in same changed first reset removed; do echo 1 > $f; done; chmod 600 s?me ch* re*", cwd=there.path)
    with client() as keys, Gateway(node.client_port) as gateway:
        mount = mount_on(None, "inotify", source=gateway.url)
        settle(mount)
        with watching(mount.at("d"), names=WITH_ATTRIB) as watcher:
            with disconnected(gateway):
                sh("chmod 700 changed first sub; rm removed; echo 1 > new; chmod 600 new", cwd=there.at("d"))
                keys.delete_attributes(b"d/", b"reset")
                keys.compact(keys.put(b"elsewhere", b"x"))
            expected = {name: ["attrib"] for name in ("changed", "first", "reset", "sub/")}
            assert events_by_name(watcher, mount, client) == {**expected, "removed": ["delete"], "new": CREATED}


def test_watches_on_single_files_after_a_compaction(node, client, mount_on):
    with client() as keys, Gateway(node.client_port) as gateway:
        mount = mount_on(None, "inotify", source=gateway.url)
        fill(keys)
        settle(mount)
        with watching(mount.at("d", "written")) as written, watching(mount.at("d", "removed")) as removed:
            with disconnected(gateway):
                keys.compact(change(keys))
            assert written.until(("close", "")) == [("modify", ""), ("close", "")]
            assert removed.until(("gone", "")) == [("gone", "")]


def test_after_a_restore(node, client, mount_on, tmp_path):
    """The store returns to an earlier state, and then reuses revisions that this mount had written."""
    with client() as keys:
        fill(keys)
    node.stop()
    shutil.copytree(node.data_dir, tmp_path / "backup")
    node.start()
    mount = mount_on(node, "inotify")
    for i in range(10):
        write(mount.at("d", "written"), b"lost %d" % i)
    write(mount.at("d", "created"), b"lost")
    os.unlink(mount.at("d", "removed"))
    settle(mount)
    with watching(mount.at("d")) as watcher, watching(mount.at("d", "written")) as single:
        node.stop()
        shutil.rmtree(node.data_dir)
        shutil.copytree(tmp_path / "backup", node.data_dir)
        node.start()
        single.until(("close", ""))
        assert read(mount.at("d", "written")) == b"old"
        found = events_by_name(watcher, mount, client)
        if "etcd" in os.path.basename(node.program):  # it has no commit times, so every file counts as written
            assert found.pop("same") == found.pop("recreated") == WRITTEN
        assert found == {"written": WRITTEN, "created": ["delete"], "removed": CREATED}
        with client() as keys:
            keys.put(b"d/written", b"later")
        single.until(("close", ""))
        assert read(mount.at("d", "written")) == b"later"


def test_after_a_start_from_the_offline_cache(node, client, mount_on, tmp_path):
    options = ("inotify", f"keep={tmp_path}/kept")
    with client() as keys:
        fill(keys)
        mount = mount_on(node, *options)
        settle(mount)
        mount.close()
        change(keys)
    node.stop()
    mount = mount_on(node, *options)
    with watching(mount.at("d")) as watcher:
        node.start()
        wait_until("the mount shows the store", lambda: read(mount.at("d", "written")) == b"new")
        assert events_by_name(watcher, mount, client) == CHANGES
