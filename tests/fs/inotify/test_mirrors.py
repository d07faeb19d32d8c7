# SPDX-License-Identifier: Apache-2.0
"""-o inotify reports enough for a program that mirrors the tree, and no write for a real rename, on raftd and on etcd."""

import contextlib
import os
import shutil
import subprocess

import pytest
import raftctl
import servers
from call_counts import counting
from conftest import Keys, sh, wait_until, write
from inotify.follower import DIRECTORY, Follower
from inotify.inotify_events import WITH_ATTRIB, WRITTEN, watching
from random_calls import RENAME_EXCHANGE, renameat2
from timers import paused

LONG = 100_000  # bytes; the event of such a file has only its size
LSYNCD_SETTINGS = 'settings {{ nodaemon = true }}\nsync {{ default.direct, source = "{source}", target = "{target}", delay = 0 }}\n'


def settle(mount):
    mount.wait_idle(ignore=["delayed-invalidations"])


def events_of(mount, watcher):
    """Returns the events of all changes so far."""
    settle(mount)
    os.mkdir(mount.at("end"))
    found = watcher.until(("create", "end/"))[:-1]
    os.rmdir(mount.at("end"))
    watcher.until(("delete", "end/"))
    return found


def written(name):
    return [(kind, name) for kind in WRITTEN]


@pytest.mark.parametrize("size", [10, LONG])
@pytest.mark.parametrize("has_seen_the_files", [False, True])
def test_a_move_has_a_write_only_if_the_content_differs(store, mount_on, there, prefix, tmp_path, size, has_seen_the_files):
    def publish(**files):
        shutil.rmtree(tmp_path / "site", ignore_errors=True)
        (tmp_path / "site").mkdir()
        for name, byte in files.items():
            write(tmp_path / "site" / name, size * byte)
        raftctl.run(store, "publish", tmp_path / "site", f"{prefix}site")

    if not has_seen_the_files:
        publish(blog=b"b", shop=b"s", wiki=b"w")
    settle(here := mount_on(store.followers()[0], "inotify"))
    publish(blog=b"b", shop=b"s", wiki=b"w")
    settle(here)
    with watching(here.path, here.at("site")) as watcher:
        publish(shop=b"S", wiki=b"w")
        assert events_of(here, watcher) == [("from", "blog"), ("to", "shop"), *written("shop")]
        os.rename(there.linearizable("site/wiki"), there.linearizable("site/docs"))
        assert events_of(here, watcher) == [("from", "wiki"), ("to", "docs")]


@pytest.mark.parametrize("store", ["raftd"], indirect=True)
def test_only_the_renames_of_other_authors_are_downloaded(store, mount_on, there, prefix, tmp_path, clock):
    def publish(commands):
        sh(f"mkdir -p site && cd site && {commands}", cwd=tmp_path)
        raftctl.run(store, "publish", tmp_path / "site", f"{prefix}site")

    publish(f"head -c {LONG} /dev/urandom >a")
    write(there.at("tmp"), LONG * b"x")
    settle(here := mount_on(store.followers()[0], "inotify", clock=clock))
    with watching(here.path, here.at("site")) as watcher:
        with counting(here) as cost:
            os.rename(there.at("tmp"), there.at("f"))
            assert watcher.until(("to", "f")) == [("from", "tmp"), ("to", "f")]
            settle(here)
        assert cost["store_received_bytes"] < LONG and events_of(here, watcher) == []
        publish("mv a b")
        assert events_of(here, watcher) == [("from", "a"), ("to", "b")]


LATER_CHANGES = {
    "echo 2 >d/f; mv d/f g": [*written("f"), ("from", "f"), ("to", "g")],
    "echo 2 >d/f; mv d/f g; rmdir d": [*written("f"), ("from", "f"), ("to", "g"), ("gone", ""), ("delete", "d/")],
    "mv unseen/f g; rmdir unseen": [("to", "g"), ("delete", "unseen/")],
}


@pytest.mark.parametrize("changes", LATER_CHANGES)
def test_a_change_is_reported_although_its_path_is_gone(here, there, changes):
    sh("mkdir d unseen; echo 1 >d/f; echo 1 >unseen/f", cwd=there.path)
    settle(here)
    with watching(here.path, here.at("d")) as watcher:
        with paused(here):
            sh(changes, cwd=there.path)
        assert events_of(here, watcher) == LATER_CHANGES[changes]


def test_a_published_change_of_a_link_is_reported(store, here, prefix, tmp_path):
    def publish(target):
        sh(f"mkdir -p site && ln -sfn {target} site/current", cwd=tmp_path)
        raftctl.run(store, "publish", tmp_path / "site", f"{prefix}site")

    publish("v1")
    settle(here)
    with watching(here.path, here.at("site")) as watcher:
        publish("v2")
        assert events_of(here, watcher) == written("current")
    assert os.readlink(here.at("site/current")) == "v2"


@pytest.mark.parametrize("is_listed", [False, True])
def test_the_watchers_of_a_moved_directory_learn_that_they_need_new_watches(here, there, is_listed):
    sh("mkdir old", cwd=there.path)
    settle(here)
    if is_listed:
        os.listdir(here.at("old"))
    with watching(here.path, here.at("old")) as watcher:
        sh("mv old new", cwd=there.path)
        assert events_of(here, watcher) == [("from", "old/"), ("to", "new/"), ("gone", ""), ("create", "new/")]
        assert (watcher.cookies[0] == watcher.cookies[1]) != is_listed


INTO_PLACE = {
    "mv staging/shop sites": [("to", "shop/")],
    "mv -T staging/shop sites/empty": [("to", "empty/")],
    "mv sites/blog old; mv staging/shop sites/blog": [("from", "blog/"), ("to", "blog/")],
    "rm -r sites/blog; mv staging/shop sites/blog": [("delete", "blog/"), ("to", "blog/")],
}


@pytest.mark.parametrize("visit", ["stat staging/shop sites/*", "ls -R"])
@pytest.mark.parametrize("command", INTO_PLACE)
def test_a_directory_that_is_renamed_into_place_is_not_reported_as_deleted(here, there, command, visit):
    sh("mkdir -p staging/shop sites/empty sites/blog; echo 1 >staging/shop/f; echo 2 >sites/blog/f", cwd=there.path)
    settle(here)
    sh(visit, cwd=here.path)
    with watching(here.path, here.at("sites")) as watcher:
        sh(command, cwd=there.path)
        found = [event for event in events_of(here, watcher) if event[1] != "old/"]
    assert found == [*INTO_PLACE[command], ("create", INTO_PLACE[command][-1][1])]


def test_a_mirror_drops_what_is_deleted_just_after_a_move(here, there):
    sh("mkdir old; echo 1 >old/f; echo 2 >old/g", cwd=there.path)
    settle(here)
    with contextlib.closing(Follower(here.path)) as mirror:
        sh("mv old new; rm new/f", cwd=there.path)
        settle(here)
        mirror.catch_up()
        assert mirror.copy == {(): DIRECTORY, ("new",): DIRECTORY, ("new", "g"): b"2\n"}


@pytest.mark.parametrize("store", ["raftd"], indirect=True)
def test_the_watchers_of_exchanged_directories_learn_that_too(here, there):
    sh("mkdir a b", cwd=there.path)
    settle(here)
    with watching(here.path) as watcher, watching(here.at("a"), here.at("b")):
        renameat2(there.at("a"), there.at("b"), RENAME_EXCHANGE)
        assert sorted(events_of(here, watcher)) == [("create", "a/"), ("create", "b/"), ("delete", "a/"), ("delete", "b/")]


@pytest.mark.parametrize("store", ["raftd"], indirect=True)
@pytest.mark.parametrize("flags", [0, RENAME_EXCHANGE], ids=["move", "exchange"])
def test_a_watch_below_such_a_directory_ends(here, there, flags):
    sh("mkdir -p a/sub b", cwd=there.path)
    settle(here)
    with watching(here.at("a/sub")) as watcher:
        renameat2(there.at("a"), there.at("b"), flags)
        assert watcher.some() == [("gone", "")]


def test_a_directory_that_is_opened_before_its_events_keeps_its_path(here, there):
    sh("mkdir 0", cwd=there.path)
    for number in range(10):
        settle(here)
        with watching(here.path, here.at(f"{number}")) as watcher:
            os.rename(there.at(f"{number}"), there.at(name := f"{number + 1}"))
            watcher.until(("to", f"{name}/"))
            directory = os.open(here.at(name), os.O_RDONLY)
        try:
            settle(here)
            assert os.readlink(f"/proc/self/fd/{directory}") == here.at(name)
        finally:
            os.close(directory)


def test_a_publication_that_looks_like_a_move_reports_the_modes_of_other_files(store, here, prefix, tmp_path):
    def publish(commands):
        sh(f"mkdir -p site && cd site && {commands}", cwd=tmp_path)
        raftctl.run(store, "publish", tmp_path / "site", f"{prefix}site")

    publish("echo 1 >blog && echo secret >key")
    settle(here)
    with watching(here.path, here.at("site"), names=WITH_ATTRIB) as watcher:
        publish("mv blog news && chmod 600 key")
        assert sorted(events_of(here, watcher)) == [("attrib", "key"), ("from", "blog"), ("to", "news")]


@pytest.mark.full
def test_a_large_move_logs_no_overflow(raftd, mount_on, prefix, tmp_path):
    with servers.Node(raftd, tmp_path) as node, contextlib.closing(Keys(node, prefix.encode())) as keys:
        there = mount_on(node)
        os.mkdir(there.at("old"))
        keys.put_all([b"old/%d" % number for number in range(33_000)])
        settle(here := mount_on(node, "inotify"))
        with watching(here.path, here.at("old")) as watcher:
            os.rename(there.at("old"), there.at("new"))
            assert ("create", "new/") in events_of(here, watcher)
        assert "mount.inotify_overflow" not in here.log()


def test_many_directories_without_markers_are_reported(keys, here):
    names = [f"{number:02}/" for number in range(100)]
    settle(here)
    with watching(here.path) as watcher:
        keys.put_all([f"{name}f".encode() for name in names])
        assert events_of(here, watcher) == [("create", name) for name in names]


def test_a_key_with_the_name_of_a_directory_is_reported_as_its_value(keys, here):
    keys.put(b"app/db", b"1")
    settle(here)
    with watching(here.path, here.at("app")) as watcher:
        keys.put(b"app", b"1")
        assert events_of(here, watcher) == [("create", "%value"), *written("%value")]
        keys.delete(b"app/db")
        assert events_of(here, watcher) == [("delete", "db"), ("gone", ""), ("delete", "app/"), ("create", "app"), *written("app")]


def test_a_new_file_costs_the_member_the_same_in_a_large_tree(raftd, mount_on, prefix, tmp_path):
    def visits_for_new_file(directory):
        settle(here)
        os.stat(here.at(directory))
        before = node.counters()["index_visits"]
        with watching(here.at(directory)) as watcher:
            keys.put(f"{directory}/new".encode(), b"1")
            watcher.until(("close", "new"))
        return node.counters()["index_visits"] - before

    with servers.Node(raftd, tmp_path) as node, contextlib.closing(Keys(node, prefix.encode())) as keys:
        keys.put_all([b"small/d/f", *(b"large/d/%d" % number for number in range(2000))])
        here = mount_on(node, "inotify")
        assert visits_for_new_file("large/d") < visits_for_new_file("small/d") + 100


@pytest.mark.full
@pytest.mark.skipif(not shutil.which("lsyncd"), reason="no lsyncd: run scripts/install-deps --full-tests")
def test_lsyncd_keeps_a_mirror(store, here, there, prefix, tmp_path):
    (mirror := tmp_path / "mirror").mkdir()
    (tmp_path / "settings").write_text(LSYNCD_SETTINGS.format(source=here.at("site"), target=mirror))

    def publish(commands):
        sh(f"mkdir -p source && cd source && {commands}", cwd=tmp_path)
        raftctl.run(store, "publish", tmp_path / "source", f"{prefix}site")

    def wait_for_mirror(step):
        wait_until(f"the mirror follows: {step}", lambda: not sh(f"diff -r {there.linearizable('site')} {mirror}", check=False).returncode)

    publish("mkdir d && echo blog >blog && echo shop >shop && echo 1 >d/f")
    settle(here)
    with subprocess.Popen(["lsyncd", tmp_path / "settings"]) as lsyncd:
        try:
            wait_for_mirror("the start")
            publish("rm blog && echo new >shop")
            wait_for_mirror("the publication")
            for commands in "mv d e", "echo 2 >e/f", "mkdir e/sub; echo 3 >e/sub/g", "mv e/sub sub; rm sub/g; echo 4 >sub/h":
                sh(commands, cwd=there.linearizable("site"))
                wait_for_mirror(commands)
        finally:
            lsyncd.terminate()
