# SPDX-License-Identifier: Apache-2.0
"""raftctl get, put, ls, rm and du agree with a mount."""

import os
import pty
import stat
import subprocess
import time

import kv
import pytest
import raftctl
import servers
import terminals
from access.local_users import UNIT_OPTIONS, run_as_user
from admin import Admin
from conftest import read, write

BINARY = bytes(range(256)) * 3


@pytest.fixture
def ctl(store):
    return Admin(store)


def listing_of_mount(mount, *names):
    """Returns what raftctl ls must print for a directory of the mount."""
    rows = []
    for name in sorted(os.listdir(mount.linearizable(*names))):
        path = mount.linearizable(*names, name)
        info = os.lstat(path)
        kind = {stat.S_IFREG: "file", stat.S_IFDIR: "directory", stat.S_IFLNK: "link"}[stat.S_IFMT(info.st_mode)]
        rows.append((name, kind, f"{stat.S_IMODE(info.st_mode):04o}", info.st_size, os.readlink(path) if kind == "link" else None))
    return rows


def listing(ctl, path):
    return ctl.columns("name type mode size target", "ls", path)


def test_ls_and_get_show_what_the_mount_shows(ctl, mount, keys, prefix):
    os.mkdir(mount.at("v1"), 0o700)
    write(mount.at("v1", "blob"), BINARY)
    os.chmod(mount.at("v1", "blob"), 0o600)
    os.utime(mount.at("v1", "blob"), (86400, 86400))
    os.symlink("v1", mount.at("current"))
    os.symlink("../current/./blob", mount.at("v1", "again"))
    for name in b"both", b"both/below", b"both/", b"both-x", b"nul\0", b"a//b", b"n" * 300:
        keys.put(name, name)
    for directory in "", "v1", "both", "a", "a/%empty":
        assert listing(ctl, prefix + directory) == listing_of_mount(mount, directory)
    assert ctl.columns("name modified", "ls", prefix + "current/blob") == [("blob", "1970-01-02T00:00:00Z")]
    assert ctl("get", prefix + "current/again") == BINARY
    (long_name,) = (name for name in os.listdir(mount.linearizable()) if name.startswith("%long-"))
    for name in "both/%value", "both/%empty", "nul%00", "a/%empty/b", long_name:
        assert ctl("get", prefix + name) == read(mount.linearizable(name))


def test_put_writes_as_the_mount_does(ctl, mount, keys, prefix):
    ctl("put", prefix + "new/dir/blob", "--mode=0600", stdin=BINARY)
    ctl("put", prefix + "link", "new/dir/blob", "--link")
    assert read(mount.linearizable("link")) == BINARY
    os.setxattr(mount.linearizable("new/dir/blob"), "user.note", b"kept")
    ctl("put", prefix + "link", "through the link")
    assert listing_of_mount(mount, "new/dir") == [("blob", "file", "0600", 16, None)]
    ctl("put", prefix + "link", "", "--mode=640")
    assert listing_of_mount(mount, "new/dir") == [("blob", "file", "0640", 0, None)]
    assert os.getxattr(mount.linearizable("new/dir/blob"), "user.note") == b"kept"
    ctl("put", prefix + "link", "new", "--link")
    assert os.readlink(mount.linearizable("link")) == "new"

    os.mkdir(mount.at(".leases", "put"))
    write(mount.at(".leases", "put", "keys", "leased"), b"1")
    ctl("put", prefix + "leased", "2")
    os.rmdir(mount.at(".leases", "put"))
    assert keys.get(b"leased") is None


def put_with_umask(store, umask, *words):
    """Returns the output after the revision."""
    done = subprocess.run(raftctl.command(store, "put", *words), umask=umask, capture_output=True, text=True, check=True)
    return done.stdout.partition(": ")[2]


@pytest.mark.skipif(os.geteuid() != 0, reason="needs root, to act as another user")
def test_put_keeps_a_secret_under_a_private_umask(store, mount_on, prefix):
    mount = mount_on(store.leader(), *UNIT_OPTIONS)
    assert put_with_umask(store, 0o077, prefix + "new/key", "secret") == f"wrote {prefix}new/key with mode 0600\n"
    mount.wait_idle(ignore=["delayed-invalidations"])
    assert "Permission denied" in run_as_user(mount, "cat new/key")
    assert read(mount.at("new/key")) == b"secret"


def test_the_umask_applies_only_to_a_new_file_without_a_mode(store, ctl, mount, keys, prefix):
    ctl("put", prefix + "old", "1")
    ctl("put", prefix + "dangling", "target", "--link")
    ctl("put", prefix + "again", "1", "--mode=666")
    keys.delete(b"again")  # its attribute key stays
    for umask, name, options, mode, is_printed in [
        (0o000, "open", [], 0o644, False),
        (0o022, "usual", [], 0o644, False),
        (0o027, "group", [], 0o640, True),
        (0o022, "group", [], 0o640, False),
        (0o077, "old", [], 0o644, False),
        (0o077, "given", ["--mode=664"], 0o664, False),
        (0o077, "link", ["--link"], 0o777, False),
        (0o077, "dangling", [], 0o600, True),
        (0o077, "again", [], 0o600, True),
    ]:
        output = put_with_umask(store, umask, prefix + name, "2", *options)
        assert output == f"wrote {prefix}{name}" + f" with mode {mode:04o}" * is_printed + "\n"
        assert stat.S_IMODE(os.stat(mount.linearizable(name), follow_symlinks=name != "link").st_mode) == mode, name


def test_rm_keeps_the_parent_and_never_follows_a_link(ctl, mount, keys, prefix):
    for name in b"a/b/c", b"a/b", b"a/b/d/e", b"a-b", b"only/file":
        keys.put(name, b"x")
    os.chmod(mount.linearizable("a/b/c"), 0o600)
    os.symlink("a", mount.at("link"))
    assert "not a directory" in ctl.refusal("rm", "-r", prefix + "link/")
    assert "add --recursive" in ctl.refusal("rm", prefix + "a")
    ctl("rm", "-r", prefix + "link")
    ctl("rm", "-r", prefix + "a/b/")
    ctl("rm", prefix + "only/file")
    assert keys.all() == {b"a/": b"", b"a-b": b"x", b"only/": b""}
    ctl("rm", prefix + "only")
    assert sorted(keys.all()) == [b"a-b", b"a/"]
    with ctl.store.leader().channel() as channel:
        assert not kv.scan(channel, b"\0attr:" + prefix.encode() + b"a/b")


def test_bad_paths_are_explained_and_change_nothing(ctl, keys, prefix):
    ctl("put", prefix + "file", "1")
    ctl("put", prefix + "loop", "loop", "--link")
    ctl("put", prefix + "out", "/etc/hostname", "--link")
    before = keys.all()
    for words, message in [
        (("get", prefix + "missing"), "no such file"),
        (("get", prefix), "is a directory"),
        (("get", prefix + "loop"), "too many levels"),
        (("put", prefix + "out", "x"), "leads out of the store"),
        (("put", prefix + "file/below", "x"), "not a directory"),
        (("put", prefix + "new/", "x"), "is a directory"),
        (("put", "/.leases/x", "x"), "reserved"),
        (("rm", "-r", "/"), "cannot be removed"),
        (("rm", "-r", prefix + ".."), "cannot be removed"),
    ]:
        assert message in ctl.refusal(*words)
    for words in ("get", "relative"), ("get",), ("put", prefix + "f", "two", "words"), ("put", prefix + "f", "x", "--mode=u+x"):
        ctl.refusal(*words, status=2)
    with open("/dev/full", "wb") as full:
        assert ctl.attempt("get", prefix + "file", stdout=full).returncode == 1
    assert keys.all() == before


@pytest.mark.full
def test_a_terminal_gets_no_control_characters(ctl, keys, prefix):
    keys.put(b"title\x1b[2J", b"a\x1b[2J\\b\n")
    screen, terminal = pty.openpty()
    ctl.attempt("get", prefix + "title\x1b[2J", stdout=terminal)
    os.close(terminal)
    with open(screen, "rb", buffering=0) as output:
        assert terminals.read_to_end(output) == b"a\\033[2J\\b\r\n"
    assert b"\x1b" not in ctl("ls", prefix) + ctl("du", prefix) + ctl("rm", prefix + "title\x1b[2J")


@pytest.mark.full
def test_large_directories_are_listed_in_pages(ctl, mount, keys, prefix):
    keys.put_all([b"%d" % i for i in range(4200)] + [b"5-dir/%d" % i for i in range(200)])
    assert [name for (name,) in ctl.columns("name", "ls", prefix)] == sorted(os.listdir(mount.linearizable()))
    assert ctl.columns("keys", "du", prefix, "--depth=0") == [(4400,)]


@pytest.mark.full
def test_a_directory_has_the_time_that_the_mount_shows(raftd_cluster, mount_on, prefix):
    ctl, mount = Admin(raftd_cluster), mount_on(raftd_cluster[0])
    os.mkdir(mount.at("dir"))
    os.utime(mount.at("dir"), (86400, 86400))
    assert ctl.columns("modified", "ls", prefix) == [("1970-01-02T00:00:00Z",)]
    ctl("put", prefix + "dir/file", "x")
    modified = time.gmtime(os.stat(mount.linearizable("dir")).st_mtime)
    assert modified.tm_year > 1970 and ctl.columns("modified", "ls", prefix) == [(time.strftime("%Y-%m-%dT%H:%M:%SZ", modified),)]


def test_du_separates_live_bytes_from_history(program, tmp_path):
    fields = "path keys live_bytes history_versions history_bytes"
    with servers.Node(program, tmp_path) as node, node.channel() as channel:
        ctl = Admin(node)
        kv.put(channel, b"/a/f", b"x" * 1000)
        compactable = kv.put(channel, b"/a/f", b"x" * 100)
        kv.put(channel, b"/a/f", b"x" * 10)
        kv.put(channel, b"/b/c/g", b"x")
        kv.delete(channel, b"/b/c/g")
        assert ctl.columns(fields, "du") == [("/b/", 0, 0, 2, 13), ("/a/", 1, 14, 2, 1108), ("/", 1, 14, 4, 1121)]
        channel.call(kv.COMPACT, bytes([8, compactable]))
        assert ctl.columns(fields, "du", "/a/f") == [("/a/f", 1, 14, 1, 104)]
        assert ctl.columns("path", "du", "/b", "--depth=2") == [("/b/c/",), ("/b/c/g",), ("/b/",)]
        assert ctl.columns(fields, "du", "--live", "--depth=0") == [("/", 1, 14, None, None)]
        assert "no such file" in ctl.refusal("du", "/mnt")
