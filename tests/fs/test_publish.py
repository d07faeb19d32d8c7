# SPDX-License-Identifier: Apache-2.0
"""`raftctl publish` gives the same result as `cp -a` into a mount: names, modes, links and empty directories."""

import os
import stat

import raftctl
from conftest import wait_until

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
    raftctl.run(store, "publish", made, f"{prefix}app")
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
