# SPDX-License-Identifier: Apache-2.0
"""Every key has exactly one path, every path names exactly one key, whoever wrote it."""

import concurrent.futures
import errno
import os
import shutil

import pytest
import tiers
from conftest import read, rounds, sh, wait_until, write

# Keys below the mount's prefix, and their only paths.
NAMES = [
    (b"plain", b"plain"),
    (b"deep/er/still", b"deep/er/still"),
    (b" ", b" "),
    (b"-rf", b"-rf"),
    (b"a b\tc", b"a b\tc"),
    (b"new\nline", b"new\nline"),
    (b"\xff\xfe\x80", b"\xff\xfe\x80"),
    ("größe/日本".encode(), "größe/日本".encode()),
    (b"nul\0byte", b"nul%00byte"),
    (b"100%", b"100%"),
    (b"my%20file", b"my%20file"),
    (b"%", b"%"),
    (b"%25", b"%25"),
    (b"%2e", b"%2e"),
    (b"%2Ehidden", b"%2Ehidden"),
    (b"%00", b"%2500"),
    (b"%2500", b"%252500"),
    (b"%2E", b"%252E"),
    (b"%value", b"%25value"),
    (b"%empty", b"%25empty"),
    (b"%25empty", b"%2525empty"),
    (b".", b"%2E"),
    (b"..", b"%2E%2E"),
    (b"...", b"..."),
    (b"dots/.", b"dots/%2E"),
    (b"dots/../x", b"dots/%2E%2E/x"),
    (b".hidden", b".hidden"),
    (b".linearizable", b"%2Elinearizable"),
    (b".watch/x", b"%2Ewatch/x"),
    (b".leases", b"%2Eleases"),
    (b".revisions", b"%2Erevisions"),
    (b".status", b"%2Estatus"),
    (b"below/.linearizable", b"below/.linearizable"),
    (b"a//b", b"a/%empty/b"),
    (b"a///c", b"a/%empty/%empty/c"),
    (b"/lead", b"%empty/lead"),
    (b"filled/", b"filled/%empty"),
    (b"both", b"both/%value"),
    (b"both/child", b"both/child"),
    (b"x" * 255, b"x" * 255),
]


def walk(top):
    """All files below, as paths from it."""
    top = os.fsencode(top)
    return {os.path.relpath(os.path.join(d, name), top) for d, _, names in os.walk(top) for name in names}


def path_of(mount, path):
    return os.path.join(os.fsencode(mount.path), path)


def test_keys_of_others_have_their_paths(keys, mount):
    for key, path in NAMES:
        keys.put(key, b"value of " + path)
    wait_until("all keys are seen", lambda: len(walk(mount.path)) == len(NAMES))
    assert walk(mount.path) == {path for _, path in NAMES}
    for _, path in NAMES:
        assert read(path_of(mount, path)) == b"value of " + path
        assert read(path_of(mount, b".linearizable/" + path)) == b"value of " + path


def test_paths_make_their_keys(keys, mount):
    for _, path in NAMES:
        os.makedirs(os.path.dirname(path_of(mount, path)), exist_ok=True)
    for _, path in NAMES:
        write(path_of(mount, path), path)
    found = {key: value for key, value in keys.all().items() if value}
    assert found == dict(NAMES)


def test_keys_and_paths_after_a_removal(keys, mount):
    """both/%value is the value of a key that is also a directory: either goes without the other."""
    keys.put(b"both", b"value")
    keys.put(b"both/child", b"x")
    wait_until("this member has both", lambda: read(mount.at("both", "%value")) == b"value")
    os.unlink(mount.at("both", "%value"))
    assert set(keys.all()) == {b"both/child"}
    keys.put(b"both", b"again")
    wait_until("it is back", lambda: read(mount.at("both", "%value")) == b"again")
    keys.delete(b"both/child")
    wait_until("it is a file now", lambda: read(mount.at("both")) == b"again")


def test_a_directory_outlives_what_is_named_empty_in_it(keys, mount):
    """The key of %empty is the directory's own marker."""
    os.mkdir(mount.at("made"))
    write(mount.at("made", "%empty"), b"x")
    write(mount.at("made", "other"), b"x")
    assert sorted(os.listdir(mount.at("made"))) == ["%empty", "other"]
    os.unlink(mount.at("made", "%empty"))
    assert os.listdir(mount.at("made")) == ["other"]
    with pytest.raises(FileNotFoundError):
        os.unlink(mount.at("made", "%empty"))
    write(mount.at("made", "%empty"), b"again")
    shutil.rmtree(mount.at("made"))
    assert keys.all() == {}


def test_a_tree_with_percent_signs_is_copied_whole(mount, keys, tmp_path):
    for name in ("100%", "a%20b", "%25", "%2e", "%", "%zz", "d%/x%2F"):
        path = tmp_path / "t" / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(name)
    sh(f"cp -r {tmp_path}/t . && diff -r {tmp_path}/t t", cwd=mount.path)
    assert keys.get(b"t/100%") == b"100%"
    assert keys.get(b"t/d%/x%2F") == b"d%/x%2F"


@pytest.mark.parametrize("key", [b"y" * 256, b"\0" * 100, b"z" * 2000], ids=["256", "spelt", "2000"])
def test_components_too_long_for_a_name(keys, mount, key):
    keys.put(key, b"value")
    keys.put(b"dir/" + key + b"/below", b"value below")
    wait_until("both are there", lambda: len(os.listdir(mount.path)) == 2)
    (name,) = [name for name in os.listdir(mount.path) if name != "dir"]
    assert name.startswith("%long-") and len(name) < 256
    assert read(mount.at(name)) == b"value"
    assert os.listdir(mount.at("dir")) == [name]
    assert read(mount.at("dir", name, "below")) == b"value below"
    write(mount.at(name), b"changed")
    assert keys.get(key) == b"changed"
    os.unlink(mount.at(name))
    assert keys.get(key) is None


def test_a_digest_of_nothing_is_no_name(mount):
    with pytest.raises(FileNotFoundError):
        os.stat(mount.at("%long-" + "0" * 32))


def test_a_name_too_long_to_be_one(mount):
    for call in (os.stat, os.mkdir, lambda path: write(path, b"x")):
        with pytest.raises(OSError) as caught:
            call(mount.at("n" * 256))
        assert caught.value.errno == errno.ENAMETOOLONG


def test_directories_with_and_without_a_marker(keys, mount):
    os.mkdir(mount.at("made"))
    assert keys.all() == {b"made/": b""}
    assert os.listdir(mount.at("made")) == []
    keys.put(b"implied/child", b"x")
    wait_until("it is seen", lambda: os.path.isdir(mount.at("implied")))
    keys.delete(b"implied/child")
    wait_until("nobody made it, and its last key is gone", lambda: not os.path.exists(mount.at("implied")))
    write(mount.at("made", "f"), b"x")
    os.unlink(mount.at("made", "f"))
    assert os.path.isdir(mount.at("made"))
    os.rmdir(mount.at("made"))
    assert keys.all() == {}


def test_a_tree_of_names_from_another_mount(two):
    for _, path in NAMES:
        os.makedirs(os.path.dirname(path_of(two[0], path)), exist_ok=True)
        write(path_of(two[0], path), path)
    wait_until("all are seen", lambda: walk(two[1].path) == {path for _, path in NAMES})
    assert all(read(path_of(two[1], path)) == path for _, path in NAMES)


def test_the_views_are_not_listed(mount):
    assert os.listdir(mount.path) == []
    assert os.path.isdir(mount.at(".linearizable"))


def test_a_prefix_without_its_slash_and_the_whole_store(keys, mount_on, store, prefix):
    keys.put(b"k", b"v")
    bare = mount_on(store[0], f"prefix={prefix.rstrip('/')}")
    wait_until("the same keys", lambda: read(bare.at("k")) == b"v")
    whole = mount_on(store[0], "prefix=/")
    wait_until("it is below", lambda: read(whole.at(prefix.strip("/"), "k")) == b"v")
    every = mount_on(store[0], "prefix=")
    wait_until("it is below the slash that it begins with", lambda: read(every.at("%empty", prefix.strip("/"), "k")) == b"v")
    with pytest.raises(OSError) as refusal:
        os.rmdir(every.at("%empty"))
    assert refusal.value.errno == errno.ENOTEMPTY


OUTLIVED = {
    "rm": (lambda at: os.unlink(at("app/conf/one")), {b"app/conf/"}),
    "rmdir": (lambda at: (os.mkdir(at("app/conf/sub")), os.unlink(at("app/conf/one")), os.rmdir(at("app/conf/sub"))), {b"app/conf/"}),
    "mv": (lambda at: os.rename(at("app/conf/one"), at("else/one")), {b"app/conf/", b"else/one"}),
    "mv a directory": (lambda at: os.rename(at("app/conf"), at("else/conf")), {b"app/", b"else/conf/one"}),
    "mv a marker's value": (
        lambda at: (write(at("app/conf/%empty"), b"x"), os.unlink(at("app/conf/one")), os.rename(at("app/conf/%empty"), at("else/value"))),
        {b"app/conf/", b"else/value"},
    ),
}


@pytest.mark.parametrize("take", OUTLIVED)
def test_a_directory_outlives_the_last_name_that_is_taken_out_of_it(mount, keys, take):
    """Nobody made the directories: they are there through the keys below them."""
    change, left = OUTLIVED[take]
    os.mkdir(mount.at("else"))
    for key in (b"app/conf/one", b"app/conf/two"):
        keys.put(key, b"x")
    wait_until("all are seen", lambda: len(walk(mount.at("app"))) == 2)
    os.unlink(mount.at("app", "conf", "two"))
    assert set(keys.all()) == {b"else/", b"app/conf/one"}  # a marker only where it is needed
    change(mount.at)
    assert set(keys.all()) == {b"else/"} | left
    shutil.rmtree(mount.at("app"))
    shutil.rmtree(mount.at("else"))
    assert keys.all() == {}


def test_the_last_ones_are_removed_at_once(two, keys):
    """Each remover sees a name of the others that stays: one of them is the last all the same."""
    for n in range(rounds(tiers.size(5, 10))):
        names = [f"d{n}/{i}" for i in range(6)]
        for name in names:
            keys.put(name.encode(), b"x")
        for mount in two:
            wait_until("all are seen", lambda m=mount: len(walk(m.at(f"d{n}"))) == len(names))
        with concurrent.futures.ThreadPoolExecutor(len(names)) as pool:
            list(pool.map(lambda pair: os.unlink(two[pair[0] % 2].at(pair[1])), enumerate(names)))
        assert os.listdir(two[0].linearizable(f"d{n}")) == []
        os.rmdir(two[0].at(f"d{n}"))
    assert keys.all() == {}


def test_deep_trees_that_nobody_made_can_be_removed(mount, keys):
    for n in range(rounds(tiers.size(6, 20))):
        keys.put(f"t{n}/a/b/c/d/e/f/g/h".encode(), b"x")
        wait_until("it is seen", lambda: os.path.exists(mount.at(f"t{n}/a/b/c/d/e/f/g/h")))
        sh(f"rm -r t{n}", cwd=mount.path)
    assert keys.all() == {}


def test_what_was_moved_away_or_removed_does_not_come_back(mount):
    os.makedirs(mount.at("a", "sub", "deep"))
    os.rmdir(mount.at("a", "sub", "deep"))
    os.rename(mount.at("a"), mount.at("b"))
    os.mkdir(mount.at("a"))
    assert not os.path.exists(mount.at("a", "sub"))
    os.rmdir(mount.at("b", "sub"))
    os.rmdir(mount.at("a"))
    os.rename(mount.at("b"), mount.at("a"))
    assert not os.path.exists(mount.at("a", "sub"))
    assert os.listdir(mount.at("a")) == []


AWAY = {
    "rmdir": lambda at: os.rmdir(at("d/e")),
    "rm -r": lambda at: shutil.rmtree(at("d")),
    "mv": lambda at: os.rename(at("d"), at("moved")),
}


@pytest.mark.parametrize("how", AWAY)
def test_nothing_is_made_in_a_directory_that_another_node_took_away(two, keys, how):
    """Else it would come back, by a process that stands in it."""
    here, there = two
    os.makedirs(here.at("d", "e"))
    write(here.at("f"), b"x")
    wait_until("both see them", lambda: os.path.exists(there.at("d", "e")) and os.path.exists(there.at("f")))
    inside = os.open(there.at("d", "e"), os.O_RDONLY | os.O_DIRECTORY)
    AWAY[how](here.at)
    left = keys.all()
    wait_until("it has heard", lambda: not os.path.exists(there.at("d", "e")))
    calls = [
        lambda: os.mkdir("new", dir_fd=inside),
        lambda: os.open("new", os.O_CREAT | os.O_WRONLY | os.O_TRUNC, dir_fd=inside),
        lambda: os.open("new", os.O_CREAT | os.O_RDONLY, dir_fd=inside),
        lambda: os.open("new", os.O_CREAT | os.O_EXCL | os.O_WRONLY, dir_fd=inside),
        lambda: os.rename(there.at("f"), "new", dst_dir_fd=inside),
    ]
    for call in calls:
        with pytest.raises(FileNotFoundError):
            call()
    os.close(inside)
    assert keys.all() == left


CREATING = {
    "to read": os.O_RDONLY,
    "to read, emptied": os.O_RDONLY | os.O_TRUNC,
    "to write": os.O_WRONLY,
    "to append": os.O_WRONLY | os.O_APPEND,
    "exclusively": os.O_RDWR | os.O_EXCL,
    "exclusively, emptied": os.O_RDWR | os.O_EXCL | os.O_TRUNC,
}


@pytest.mark.parametrize("how", CREATING)
def test_a_created_file_is_there_when_open_returns(mount, keys, how):
    """As flock(1) and lock files need it; only what is to be written anew waits for its first write."""
    os.close(os.open(mount.at("before"), os.O_CREAT | CREATING[how]))
    fd = os.open(mount.at("f"), os.O_CREAT | CREATING[how])
    assert keys.get(b"f") == b""
    assert os.fstat(fd).st_ino == os.stat(mount.at("f")).st_ino
    os.close(fd)
    os.mkdir(mount.at("after"))  # what the end of the handle had to commit is there before
    assert keys.all() == {b"before": b"", b"f": b"", b"after/": b""}
    assert keys.version(b"f") == 1


def test_all_who_create_a_file_at_once_have_the_same(two, keys):
    for n in range(rounds(tiers.size(6, 20))):
        with concurrent.futures.ThreadPoolExecutor(6) as pool:
            fds = list(pool.map(lambda i: os.open(two[i % 2].at(f"f{n}"), os.O_CREAT | os.O_WRONLY | os.O_APPEND), range(6)))
        for fd in fds:
            assert os.write(fd, b"x") == 1
            os.close(fd)
        assert keys.get(f"f{n}".encode()) == b"xxxxxx"


def test_a_directory_with_a_file_that_was_just_made_is_not_empty(mount):
    for n in range(rounds(tiers.size(5, 10))):
        sh(f"mkdir d{n} c{n}; : > c{n}/f; ! mv -T d{n} c{n} 2>err && grep -q 'not empty' err && test -e c{n}/f", cwd=mount.path)
    os.mkdir(mount.at("c"))
    with open(mount.at("c", "f"), "w") as file:  # not in the store yet
        with pytest.raises(OSError) as caught:
            os.rename(mount.at("d0"), mount.at("c"))
        assert caught.value.errno == errno.ENOTEMPTY
        file.write("x")
    assert read(mount.at("c", "f")) == b"x"


@pytest.mark.parametrize("command", ["rm -r implied", "find implied -delete"])
def test_a_tree_that_nobody_made_can_be_removed(mount, keys, command):
    for name in (b"implied/a", b"implied/sub/b", b"implied/sub/deeper/c"):
        keys.put(name, b"x")
    wait_until("it is seen", lambda: os.path.exists(mount.at("implied", "sub", "deeper", "c")))
    sh(command, cwd=mount.path)
    assert keys.all() == {}
    assert not os.path.exists(mount.at("implied"))
