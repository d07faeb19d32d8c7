# SPDX-License-Identifier: Apache-2.0
""".revisions/N is a read-only view of the whole tree at revision N. It exists until the store compacts that revision."""

import errno
import os
import random
import shutil

import h2c
import pytest
import tiers
from call_counts import counting
from conftest import read, rounds, sh, wait_until, write

COMPACT = "/etcdserverpb.KV/Compact"
NAMES = ("a", "b", "d/a", "d/b", "d/e/c", "%25", "f.txt")


@pytest.fixture
def rng():
    return random.Random(tiers.seed())


def now(mount):
    """Returns the directory of the newest revision."""
    return mount.at(".revisions", os.readlink(mount.at(".revisions/current")))


def tree(top):
    """Returns {path: (mode, content or link target)}."""
    found = {}
    for path, directories, files in os.walk(top):
        for name in directories + files:
            at = os.path.join(path, name)
            mode = os.lstat(at).st_mode
            what = os.readlink(at) if os.path.islink(at) else None if os.path.isdir(at) else read(at)
            found[os.path.relpath(at, top)] = (mode, what)
    return found


def change(mount, rng):
    """Attempts a random change. Ignores the errors that the current state of the tree can cause."""
    name = mount.at(rng.choice(NAMES))
    what = rng.randrange(7)
    try:
        if what < 3:
            os.makedirs(os.path.dirname(name), exist_ok=True)
            write(name, b"%d" % rng.randrange(1000) * rng.randrange(50))
        elif what == 3:
            os.unlink(name)
        elif what == 4:
            os.symlink("target%d" % rng.randrange(9), name)
        elif what == 5:
            os.chmod(name, rng.choice((0o600, 0o640, 0o755)))
        else:
            os.rename(name, mount.at(rng.choice(NAMES)))
    except OSError as error:
        assert error.errno in (errno.ENOENT, errno.EEXIST, errno.ENOTDIR, errno.EISDIR, errno.ENOTEMPTY), error


def test_past_revisions_never_change(mount, rng):
    seen = {}
    for _ in range(rounds(tiers.size(30, 60))):
        change(mount, rng)
        seen[now(mount)] = tree(mount.path)
    for top, was in rng.sample(sorted(seen.items()), len(seen)):
        assert tree(top) == was, top


def test_diff_shows_what_changed_and_cp_restores_it(mount):
    os.makedirs(mount.at("app/d"))
    write(mount.at("app/limit"), b"10\n")
    write(mount.at("app/d/gone"), b"old\n")
    before = os.path.relpath(now(mount), mount.path)
    write(mount.at("app/limit"), b"11\n")
    shutil.rmtree(mount.at("app/d"))
    diff = sh(f"diff -r {before}/app app", cwd=mount.path, check=False)
    assert diff.returncode == 1 and diff.stdout == f"Only in {before}/app: d\ndiff -r {before}/app/limit app/limit\n1c1\n< 10\n---\n> 11\n"
    sh(f"cp -a {before}/app/d app/; cp -a {before}/app/limit app/", cwd=mount.path)
    assert sh(f"diff -r {before}/app app", cwd=mount.path).stdout == ""


def test_another_node_shows_the_same(two):
    """This holds even for a revision that was committed a moment ago."""
    for n in range(rounds(20)):
        write(two[0].at("f"), b"%d" % n)
        assert read(os.path.join(now(two[0]).replace(two[0].path, two[1].path), "f")) == b"%d" % n


def test_it_is_read_only(mount):
    write(mount.at("f"), b"1")
    top = now(mount)
    at = os.path.join(top, "f")
    for refused in (
        lambda: write(at, b"2"),
        lambda: write(os.path.join(top, "new"), b"2"),
        lambda: os.unlink(at),
        lambda: os.mkdir(os.path.join(top, "d")),
        lambda: os.rename(at, mount.at("g")),
        lambda: os.chmod(at, 0o600),
        lambda: os.truncate(at, 0),
        lambda: os.setxattr(at, "user.a", b""),
        lambda: os.mkdir(mount.at(".revisions/new")),
    ):
        with pytest.raises(OSError) as error:
            refused()
        assert error.value.errno == errno.EROFS
    assert read(at) == read(mount.at("f")) == b"1"


def test_invalid_revision_names_do_not_exist(mount):
    newest = int(os.readlink(mount.at(".revisions/current")))
    for name in ("0", "01", "-1", "x", str(newest + 1000), "9" * 30, "current/.revisions"):
        assert not os.path.exists(mount.at(".revisions", name)), name
    assert sorted(os.listdir(mount.at(".revisions"))) == ["current", "oldest"] and ".revisions" not in os.listdir(mount.path)


def test_a_compacted_revision_is_gone(store, mount):
    write(mount.at("f"), b"1")
    old = now(mount)
    assert read(os.path.join(old, "f")) == b"1"
    write(mount.at("f"), b"2")
    kept = now(mount)
    with store.leader().channel() as channel:
        channel.call(COMPACT, h2c.field(1, int(os.path.basename(kept))))
    wait_until("this member has heard of it", lambda: not os.path.exists(old))
    assert os.readlink(mount.at(".revisions/oldest")) == os.path.basename(kept)
    assert read(os.path.join(kept, "f")) == b"2"


@pytest.mark.parametrize("store", ["raftd"], indirect=True)
@pytest.mark.parametrize("per_directory", [10, 100])
def test_diff_of_two_revisions_needs_few_requests(store, mount_on, keys, clock, per_directory):
    keys.put_all([b"d/%d/%d" % divmod(n, per_directory) for n in range(200)])
    old, new = keys.revision(), keys.put(b"d/1/7", b"y")
    mount = mount_on(store.leader(), clock=clock)
    with counting(mount) as cost:
        changed = sh(f"diff -rq {old}/d {new}/d", cwd=mount.at(".revisions"), check=False).stdout
    assert changed == f"Files {old}/d/1/7 and {new}/d/1/7 differ\n"
    assert cost["store_requests"] <= 120


@pytest.mark.parametrize("store", ["raftd"], indirect=True)
def test_one_file_of_each_directory_downloads_no_others(store, mount_on, keys, clock):
    for n in range(40):
        revision = keys.put(b"d/%d/%d" % divmod(n, 4), b"x" * 10_000)
    mount = mount_on(store.leader(), clock=clock)
    with counting(mount) as cost:
        sh(f"find .revisions/{revision}/d -type f -name 0 | xargs cat", cwd=mount.path)
    assert cost["store_received_bytes"] < 12 * 10_000


def test_a_compaction_ends_a_scan(store, mount_on, keys, clock):
    """The process that was scanning notices it within 0.1 seconds, and any other at once."""
    keys.put_all([b"d/%d" % n for n in range(20)])
    mount = mount_on(store.leader(), clock=clock)
    first, second = (mount.at(".revisions", str(keys.put(b"f", b"")), "d") for _ in range(2))
    with clock.slowed():
        assert len(tree(first)) == len(tree(second)) == 20
        keys.compact(keys.put(b"f", b""))
        assert "No such file" in sh(f"cat {first}/1", check=False).stderr
        assert not os.path.exists(first)
        clock.advance(0.1)
        assert not os.path.exists(second)
