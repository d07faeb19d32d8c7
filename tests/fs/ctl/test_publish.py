# SPDX-License-Identifier: Apache-2.0
"""`raftctl publish` gives the same result as `cp -a` into a mount: names, modes, links and empty directories."""

import errno
import os
import pathlib
import re
import shutil
import stat
import subprocess

import pytest
import raftctl
import servers
from conftest import read, refusal, wait_until, write
from tree.descriptors import opened

NAMES = ["plain", "a b", "100%", "%00", "%2500", "%empty", "dir/%value", ".hidden", "new\nline", "ä", "x" * 255]


def shape(top):
    """Returns {path: (mode, content or link target)} for everything below top."""
    found = {}
    for here, directories, files in os.walk(top):
        for name in (*directories, *files):
            path = os.path.join(here, name)
            mode = os.lstat(path).st_mode
            content = os.readlink(path) if stat.S_ISLNK(mode) else None if stat.S_ISDIR(mode) else open(path, "rb").read()
            found[os.path.relpath(path, top)] = oct(mode), content
    return found


def test_a_mount_shows_the_published_directory(store, mount, prefix, tmp_path):
    made = tmp_path / "made"
    (made / "dir" / "empty").mkdir(parents=True)
    for number, name in enumerate(NAMES):
        (made / name).write_text(f"{number}")
        (made / name).chmod(0o644)
    (made / "dir" / "file").write_text("")
    (made / "secret").write_text("s")
    (made / "private").mkdir()
    (made / "private" / "file").write_text("p")
    os.symlink("a b", made / "link")
    os.symlink("nowhere", made / "dir" / "dangling")
    for path, mode in (
        ("secret", 0o600),
        ("private", 0o700),
        ("dir", 0o755),
        ("dir/empty", 0o755),
        ("dir/file", 0o755),
        ("private/file", 0o644),
    ):
        (made / path).chmod(mode)
    raftctl.run(store, "publish", made, f"{prefix}app")
    assert shape(mount.linearizable("app")) == shape(made)
    wait_until("caches know of it", lambda: shape(mount.at("app")) == shape(made))
    assert "nothing to change" in raftctl.run(store, "publish", mount.at("app"), f"{prefix}app")

    (made / "link").unlink()
    (made / "link").write_text("a b")  # the same bytes, but no longer a link
    (made / "dir" / "dangling").unlink()
    os.symlink("elsewhere", made / "dir" / "dangling")
    (made / "secret").chmod(0o644)
    (made / "private").chmod(0o755)
    (made / "dir" / "empty").rmdir()
    (made / "plain").unlink()
    (made / "plain").mkdir(0o755)
    raftctl.run(store, "publish", made, f"{prefix}app", "--chmod=o+rX")
    assert shape(mount.linearizable("app")) == shape(made)
    wait_until("caches know of it", lambda: shape(mount.at("app")) == shape(made))


def test_publishing_preserves_extended_attributes(store, mount, prefix, tmp_path):
    made = tmp_path / "made"
    made.mkdir(0o755)
    (made / "file").write_text("1")
    raftctl.run(store, "publish", made, f"{prefix}app")
    os.setxattr(mount.linearizable("app", "file"), "user.of", b"me")
    (made / "file").write_text("2")
    (made / "file").chmod(0o600)
    raftctl.run(store, "publish", made, f"{prefix}app")
    assert os.getxattr(mount.linearizable("app", "file"), "user.of") == b"me"
    assert os.stat(mount.linearizable("app", "file")).st_mode & 0o777 == 0o600


def test_revert_restores_modes_and_links(store, mount, prefix, tmp_path):
    made = tmp_path / "made"
    made.mkdir(0o755)
    for name, mode in (("secret", 0o600), ("tool", 0o755), ("plain", 0o644)):
        (made / name).write_text(name)
        (made / name).chmod(mode)
    os.symlink("plain", made / "link")
    os.symlink("tool", made / "other")
    raftctl.run(store, "publish", made, f"{prefix}app")
    os.setxattr(mount.linearizable("app", "secret"), "user.of", b"me")
    before = shape(mount.linearizable("app"))
    assert before == shape(made)

    (made / "secret").unlink()
    (made / "link").unlink()
    (made / "other").unlink()
    (made / "other").write_text("tool")
    (made / "tool").chmod(0o644)
    (made / "plain").chmod(0o600)
    (made / "plain").write_text("not so plain")
    changed = raftctl.revision(raftctl.run(store, "publish", made, f"{prefix}app"))
    assert shape(mount.linearizable("app")) == shape(made)
    raftctl.run(store, "revert", changed, f"{prefix}app")
    assert shape(mount.linearizable("app")) == before
    assert os.getxattr(mount.linearizable("app", "secret"), "user.of") == b"me"
    wait_until("caches know of it", lambda: shape(mount.at("app")) == before)


def test_publish_with_confirm_is_refused_on_etcd(etcd_cluster, prefix, tmp_path):
    (tmp_path / "file").write_text("1")
    assert "the store is etcd" in raftctl.refusal(etcd_cluster, "publish", "--confirm=5m", tmp_path, f"{prefix}app")


def test_a_path_in_a_mount_gets_a_warning(raftd_cluster, mount_on, tmp_path):
    mount = mount_on(raftd_cluster.leader())

    def warning(path):
        command = raftctl.command(raftd_cluster, "publish", "--dry-run", tmp_path, path)
        return subprocess.run(command, capture_output=True, text=True, check=True).stderr

    assert re.fullmatch(r"raftctl: warning: .* is a path in the mount on .* you probably mean /app\n", warning(mount.at("app")))
    assert not warning(f"{mount.path}-other/app")


@pytest.mark.full
def test_a_mount_follows_a_large_publication(raftd_cluster, mount_on, prefix, tmp_path):
    servers.wait_version_raised(raftd_cluster)
    mount, made = mount_on(raftd_cluster.followers()[0]), tmp_path / "made"
    for version in range(2):
        for i in range(6000):
            (made / f"{i % 20}").mkdir(0o755, parents=True, exist_ok=True)
            (made / f"{i % 20}" / f"{i}").write_text(f"{version} {i}" * 100)
            (made / f"{i % 20}" / f"{i}").chmod(0o604 if i % 3 == version else 0o644)
        os.symlink(f"{version}", made / f"link{version}")
        raftctl.run(raftd_cluster, "publish", made, f"{prefix}app")
        wait_until("caches know of it", lambda: shape(mount.at("app")) == shape(made))


@pytest.mark.real_clock  # on a busy machine, entries of this size delay the heartbeats beyond the election timeout
@pytest.mark.parametrize("commit", ["auto", "close"])
def test_files_of_15_mib_work_once_the_limit_is_raised(raftd, mount_on, prefix, tmp_path, commit):
    made = tmp_path / "made"
    made.mkdir()
    first, second = (os.urandom(15 << 20) for _ in range(2))
    with servers.Cluster(raftd, 3, tmp_path, ["--max-request-bytes=15MiB"]) as cluster:
        servers.wait_version_raised(cluster)
        mount = mount_on(cluster.followers()[0], f"commit={commit}")
        for name in ("a", "b"):
            (made / name).write_bytes(first)
        raftctl.run(cluster, "publish", made, f"{prefix}app")
        assert shape(mount.linearizable("app")) == shape(made)
        (made / "a").write_bytes(second)
        shutil.copyfile(made / "a", mount.at("app", "a"))
        assert "nothing to change" in raftctl.run(cluster, "publish", made, f"{prefix}app")
        (made / "b").write_bytes(second)
        raftctl.run(cluster, "revert", raftctl.revision(raftctl.run(cluster, "publish", "--confirm=1h", made, f"{prefix}app")))
        assert pathlib.Path(mount.linearizable("app", "b")).read_bytes() == first
        (made / "b").write_bytes(second + b"1")
        assert raftctl.refusal(cluster, "publish", made, f"{prefix}app").startswith(f"{made}/b: ")


@pytest.mark.parametrize("published", ["file", "%empty"])
def test_a_directory_with_a_value_in_its_marker_keeps_its_attributes(store, mount, prefix, tmp_path, published):
    os.makedirs(mount.at("app", "dir"))
    os.setxattr(mount.at("app", "dir"), "user.team", b"red")
    write(mount.at("app", "dir", "%empty"), b"old")
    (tmp_path / "made" / "dir").mkdir(parents=True)
    (tmp_path / "made" / "dir" / published).write_text("new")
    raftctl.run(store.leader(), "publish", tmp_path / "made", prefix + "app", "--max-delete=1")
    assert os.listdir(mount.linearizable("app", "dir")) == [published]
    assert os.getxattr(mount.linearizable("app", "dir"), "user.team") == b"red"


@pytest.mark.parametrize("command", ["publish", "put"])
def test_the_largest_extended_attribute_does_not_block_a_new_mode(store, mount, prefix, tmp_path, command):
    os.mkdir(mount.at("app"))
    write(mount.at("app", "file"), b"1")
    size = next(n for n in range(16384, 0, -1) if not refusal(lambda n=n: os.setxattr(mount.at("app", "file"), "user.a", bytes(n))))
    (tmp_path / "made").mkdir()
    write(tmp_path / "made" / "file", b"1")
    os.chmod(tmp_path / "made" / "file", 0o600)
    words = (tmp_path / "made", f"{prefix}app") if command == "publish" else (f"{prefix}app/file", "1", "--mode=0600")
    raftctl.run(store, command, *words)
    assert shape(mount.linearizable("app")) == shape(tmp_path / "made")
    assert os.getxattr(mount.linearizable("app", "file"), "user.a") == bytes(size)


@pytest.mark.parametrize("becomes_file_again", [False, True])
@pytest.mark.parametrize("command", ["publish", "put"])
def test_a_descriptor_is_stale_after_its_file_has_become_a_link(store, mount, prefix, tmp_path, command, becomes_file_again):
    made = tmp_path / "made"
    made.mkdir()
    os.symlink("target", made / "file")
    os.mkdir(mount.at("app"))
    write(mount.at("app", "file"), b"old")
    with opened(mount.at("app", "file"), os.O_WRONLY | os.O_APPEND) as fd:
        os.write(fd, b"early")  # a descriptor that has not written yet may still follow its name
        raftctl.run(store, command, *((made, f"{prefix}app") if command == "publish" else (f"{prefix}app/file", "target", "--link")))
        if becomes_file_again:
            os.unlink(made / "file")
            write(made / "file", b"new")
            os.chmod(made / "file", 0o644)
            raftctl.run(store, "publish", made, f"{prefix}app")
        assert refusal(lambda: (os.write(fd, b"late"), os.fsync(fd))) == errno.ESTALE
    assert shape(mount.linearizable("app")) == shape(made)


def test_revert_of_the_content_keeps_later_attributes(store, mount, prefix, keys):
    path = mount.linearizable("file")
    write(path, b"first")
    write(path, b"second")
    changed = keys.revision()
    os.chmod(path, 0o600)
    os.setxattr(path, "user.of", b"me")
    assert raftctl.run(store, "revert", changed, prefix, "--dry-run") == f"change  {prefix}file\n"
    raftctl.run(store, "revert", changed, prefix)
    assert (read(path), os.stat(path).st_mode & 0o777, os.getxattr(path, "user.of")) == (b"first", 0o600, b"me")


@pytest.mark.parametrize("change", ["rename", "recreate"])
def test_a_descriptor_is_stale_after_a_revert_has_replaced_its_file(store, mount, prefix, keys, change):
    path = mount.linearizable("file")
    write(path, b"first")
    before = keys.revision()
    if change == "rename":
        write(mount.linearizable("new"), b"second")
        os.rename(mount.linearizable("new"), path)
    else:
        os.unlink(path)
        write(path, b"second")
    with opened(path, os.O_WRONLY | os.O_APPEND) as fd:
        os.write(fd, b"early")
        raftctl.run(store, "revert", "--to", before, prefix)
        assert refusal(lambda: (os.write(fd, b"late"), os.fsync(fd))) == errno.ESTALE
    assert read(path) == b"first"
    assert "nothing to change" in raftctl.run(store, "revert", "--to", before, prefix)


def test_a_directory_with_a_value_in_its_marker_is_published_with_its_mode(store, mount, prefix, tmp_path):
    made = tmp_path / "made"
    (made / "dir").mkdir(parents=True)
    (made / "dir" / "%empty").write_text("value")
    for mode in 0o700, 0o750, 0o755:
        (made / "dir").chmod(mode)
        assert f"mode    {prefix}app/dir/  {mode:04o}\n" in raftctl.run(store, "diff", "--brief", made, f"{prefix}app")
        raftctl.run(store, "publish", made, f"{prefix}app", *["--chmod=o+rX"] * (mode == 0o755))
        assert shape(mount.linearizable("app")) == shape(made)
    assert "nothing to change" in raftctl.run(store, "publish", made, f"{prefix}app")
