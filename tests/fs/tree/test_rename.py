# SPDX-License-Identifier: Apache-2.0
"""Renaming and exchanging directories: one call publishes a tree, and another rolls it back."""

import concurrent.futures
import contextlib
import errno
import os
import time

import bulk
import kv
import programs
import pytest
import servers
import tiers
from conftest import WAIT_SECONDS, meanwhile, read, sh, wait_until
from file_calls import RENAME_EXCHANGE, RENAME_NOREPLACE, exchange, renameat2

MANY = tiers.size(1500, 5000)  # more than a transaction holds, and several pages of a listing


def content(*path):
    return {name: read(os.path.join(*path, name)) for name in os.listdir(os.path.join(*path))}


def output_of(mount, command):
    """Returns the words that the command prints, even if it fails partway: the mount may not have received all changes yet."""
    return sh(command, cwd=mount.path, check=False).stdout.split()


# ---- on any store ----


@pytest.mark.parametrize(
    ("old", "new", "flags"), [("x", "%00x", 0), ("%00x", "y", 0), ("y", "%00x", 0), ("%00x", "x", 0), ("x", "%00x", RENAME_EXCHANGE)]
)
def test_a_name_with_a_leading_nul_shares_no_attributes_with_its_twin(mount, old, new, flags):
    """The attribute key of x/ is the prefix of the attribute keys below %00x/."""
    modes = {name: mode for name, mode in (("x", 0o700), ("%00x", 0o710), ("y", 0o750)) if name != new or flags}
    for name, mode in modes.items():
        for path in name, f"{name}/\1", f"{name}/\1/sub":
            os.mkdir(mount.at(path), mode)
    renameat2(mount.at(old), mount.at(new), flags)
    modes[old], modes[new] = modes.get(new), modes[old]
    for name in filter(modes.get, modes):
        for path in name, f"{name}/\1", f"{name}/\1/sub":
            assert os.stat(mount.linearizable(path)).st_mode & 0o777 == modes[name], path


def test_a_tree_is_published_by_an_exchange_and_rolled_back_by_another(keys, two):
    here, there = two
    sh("mkdir -p live next/sub; echo 1 > live/version; echo old > live/gone; echo 2 > next/version; echo new > next/sub/f", cwd=here.path)
    sh("chmod 700 live; chmod 600 next/version; chmod +x next/sub/f; ln -s version next/link", cwd=here.path)
    revision = keys.revision()
    exchange(here, "live", "next")
    assert keys.revision() == revision + 1
    published = "cd live && cat version sub/f link && ! test -e gone && stat -c %a . version sub/f && readlink link"
    rolled_back = "cd live && cat version gone && ! test -e sub && stat -c %a . version"
    for mount in two:
        wait_until("it is published", lambda m=mount: output_of(m, published) == ["2", "new", "2", "755", "600", "755", "version"])
        wait_until("what was live is next", lambda m=mount: content(m.path, "next") == {"version": b"1\n", "gone": b"old\n"})
    exchange(there, "next", "live")
    for mount in two:
        wait_until("it is rolled back", lambda m=mount: content(m.path, "live") == {"version": b"1\n", "gone": b"old\n"})
        wait_until("as it was", lambda m=mount: output_of(m, rolled_back) == ["1", "old", "700", "644"])
    assert keys.revision() == revision + 2


def test_a_directory_and_a_file_are_exchanged(keys, mount):
    sh("mkdir d; echo inside > d/f; echo plain > p; chmod 640 p", cwd=mount.path)
    exchange(mount, "d", "p")
    assert keys.all() == {b"d": b"plain\n", b"p/": b"", b"p/f": b"inside\n"}
    assert sh("cat d p/f; stat -c %a d p", cwd=mount.path).stdout.split() == ["plain", "inside", "640", "755"]
    exchange(mount, "d", "p")
    assert keys.all() == {b"p": b"plain\n", b"d/": b"", b"d/f": b"inside\n"}


def test_open_files_and_directories_move_with_their_tree(keys, mount):
    sh("mkdir a b; echo of a > a/f; echo of b > b/f", cwd=mount.path)
    for moved, move in (("a", lambda: exchange(mount, "a", "b")), ("b", lambda: os.rename(mount.at("b"), mount.at("c")))):
        with contextlib.ExitStack() as opened:
            file = opened.enter_context(open(mount.at(moved, "f"), "ab", buffering=0))
            inside = os.open(mount.at(moved), os.O_RDONLY | os.O_DIRECTORY)
            opened.callback(os.close, inside)
            move()
            file.write(b"more\n")
            assert os.listdir(inside) == ["f"]
            with open(os.open("f", os.O_RDONLY, dir_fd=inside), "rb") as again:
                assert again.read().startswith(b"of a") and again.seek(-5, os.SEEK_END) and again.read() == b"more\n"
    assert keys.all() == {b"a/": b"", b"a/f": b"of b\n", b"c/": b"", b"c/f": b"of a\nmore\nmore\n"}


@pytest.mark.parametrize(
    "old, new, flags, error",
    [
        ("d", "empty", RENAME_NOREPLACE, errno.EEXIST),
        ("d", "f", RENAME_NOREPLACE, errno.EEXIST),
        ("d", "full", 0, errno.ENOTEMPTY),
        ("d", "f", 0, errno.ENOTDIR),
        ("f", "empty", 0, errno.EISDIR),
        ("d", "gone", RENAME_EXCHANGE, errno.ENOENT),
        ("gone", "d", RENAME_EXCHANGE, errno.ENOENT),
        ("d", "d/x", 0, errno.EINVAL),
        ("full", "full/f", RENAME_EXCHANGE, errno.EINVAL),
    ],
)
def test_invalid_renames_fail_as_on_a_disk(keys, mount, old, new, flags, error):
    sh("mkdir d empty full; echo x > d/x; echo f > full/f; echo f > f", cwd=mount.path)
    before = keys.all()
    with pytest.raises(OSError) as caught:
        renameat2(mount.at(old), mount.at(new), flags)
    assert caught.value.errno == error
    assert keys.all() == before


def test_a_directory_replaces_an_empty_one(keys, mount):
    sh("mkdir d empty; echo x > d/x; chmod 700 empty; mv -T d empty", cwd=mount.path)
    assert keys.all() == {b"empty/": b"", b"empty/x": b"x\n"}
    assert sh("stat -c %a empty", cwd=mount.path).stdout == "755\n"
    renameat2(mount.at("empty"), mount.at("new"), RENAME_NOREPLACE)
    assert keys.all() == {b"new/": b"", b"new/x": b"x\n"}


# ---- large trees ----


def fill(node, prefix, directory, value, count=MANY):
    """Creates files quickly through a separate client. Returns their names."""
    names = [f"{value.decode()}-{n}" for n in range(count)]
    bulk.load(node, ((f"{prefix}{directory}/{name}".encode(), value) for name in names))
    return names


def listing(*path):
    try:
        return sorted(os.listdir(os.path.join(*path)))
    except FileNotFoundError:
        return None


def test_readers_elsewhere_see_a_large_tree_whole_or_not_at_all(raftd_cluster, prefix, mount_on):
    leader, follower = raftd_cluster.leader(), raftd_cluster.followers()[0]
    here, there = mount_on(follower), mount_on(leader)
    old, new = (sorted(fill(leader, prefix, directory, value)) for directory, value in (("old", b"1"), ("new", b"2")))
    for mount in (here, there):
        mount.wait_idle()
    moves = [
        (old, lambda: os.rename(here.at("old"), here.at("live"))),
        (new, lambda: exchange(here, "live", "new")),
        (old, lambda: exchange(here, "new", "live")),
    ]
    with meanwhile(lambda: listing(there.path, "live"), lambda: listing(there.linearizable("live"))) as seen:
        wait_until("they read", lambda: all(seen))
        for names, move in moves:
            move()
            wait_until("they see it", lambda expected=names: all(found[-1] == expected for found in seen))
    assert listing(here.path, "live") == old and listing(here.path, "new") == new
    for found in seen:
        order = [names for at, names in enumerate(found) if not at or names != found[at - 1]]
        assert order == [None, old, new, old]
    assert {read(here.at("live", name)) for name in old[::500]} == {b"1"}


def test_killing_the_leader_loses_no_move(raftd, tmp_path, prefix, mount_on):
    with servers.Cluster(raftd, 3, tmp_path) as cluster:
        endpoints = ",".join(node.client_url for node in cluster)
        mount = mount_on(cluster.followers()[0], source=endpoints)
        old, new = (sorted(fill(cluster.leader(), prefix, directory, value)) for directory, value in (("a", b"1"), ("b", b"2")))
        mount.wait_idle()
        for killed in range(3):
            leader = cluster.leader()
            with concurrent.futures.ThreadPoolExecutor() as pool:
                move = pool.submit(exchange, mount, "a", "b")
                time.sleep(killed * 0.01)  # varies the point at which the move is interrupted
                leader.kill9()
                try:
                    move.result()
                    done = True
                except OSError as error:
                    assert error.errno == errno.ETIMEDOUT  # the outcome is unknown
                    done = listing(mount.linearizable("a")) == new
            leader.start()
            assert listing(mount.linearizable("a")) == (new if done else old)
            assert listing(mount.linearizable("b")) == (old if done else new)
            old, new = (new, old) if done else (old, new)
        kv.hashes(cluster, WAIT_SECONDS)


def test_an_older_cluster_moves_only_what_fits_in_a_transaction(tmp_path, prefix, mount_on):
    """Release 0.11.0 can stay at cluster version 0, which has no moves."""
    with servers.Cluster(programs.peer("raftd-e79a464"), 1, tmp_path, ["--hold-cluster-version"]) as (node,):
        mount = mount_on(node)
        fill(node, prefix, "small", b"1", 20)
        fill(node, prefix, "large", b"2", 200)
        os.rename(mount.at("small"), mount.at("moved"))
        with pytest.raises(OSError) as caught:
            os.rename(mount.at("large"), mount.at("other"))
        assert caught.value.errno == errno.EXDEV
        assert len(os.listdir(mount.at("moved"))) == 20


def test_mv_copies_a_tree_that_exceeds_an_etcd_transaction(etcd_cluster, prefix, mount_on):
    mount = mount_on(etcd_cluster.leader())
    fill(etcd_cluster.leader(), prefix, "large", b"v", 200)
    for flags in (0, RENAME_EXCHANGE):
        os.makedirs(mount.at("other"), exist_ok=True)
        with pytest.raises(OSError) as caught:
            renameat2(mount.at("large"), mount.at("other"), flags)
        assert caught.value.errno == errno.EXDEV
    sh("rmdir other; mv large other; test ! -e large", cwd=mount.path)
    assert sum(len(files) for _, _, files in os.walk(mount.at("other"))) == 200
