# SPDX-License-Identifier: Apache-2.0
"""A synced file has the owner, mode, ACL and label that cp gives a file in the same place, and --chmod means what it does to rsync."""

import contextlib
import os
import pathlib
import shutil
import stat
import subprocess
import tempfile

import programs
import pytest
import raftctl
import tiers
from conftest import NOBODY, mounted, needs_mounts, needs_root, once, refusal
from syncing import describe, fill

GROUP = 4242
LABEL = "security.selinux"
MODES = ["exchange", "in-place", "file", "in-place-apart"]

needs_acls = pytest.mark.skipif(not shutil.which("setfacl"), reason="no setfacl (Debian: acl)")


def shell(script, cwd):
    subprocess.run(["/bin/sh", "-ec", f"umask 0; {script}"], cwd=cwd, check=True)


def access(path):
    s = path.lstat()
    return s.st_uid, s.st_gid, oct(s.st_mode), {name: os.getxattr(path, name) for name in os.listxattr(path)}


def mode_of(path):
    return stat.S_IMODE(path.stat().st_mode)


def warnings(node, target, *options):
    return subprocess.run(raftctl.command(node, "sync", "/app", target, "--once", *options), capture_output=True, text=True, check=True).stderr


@contextlib.contextmanager
def file_system(kind, home, prepare):
    """Mounts a file system in which prepare(root) has run. For overlayfs, that is the image's layer."""
    root = fill(home / "mount", {})
    if kind == "overlay":
        layers = [f"{name}dir={fill(home / name, {})}" for name in ("lower", "upper", "work")]
        prepare(home / "lower")
        arguments = ["-t", "overlay", "-o", ",".join(layers), "overlay"]
    elif kind == "ext4":
        if not os.path.exists("/dev/loop-control"):
            pytest.skip("needs loop devices")
        subprocess.run(["mkfs.ext4", "-q", home / "image", "16M"], check=True, stdout=subprocess.DEVNULL)
        arguments = ["-o", "loop", home / "image"]
    else:
        arguments = ["-t", "tmpfs", "tmpfs"]
    with mounted(*arguments, root):
        if kind != "overlay":
            prepare(root)
        yield root


def prepare_etc(root):
    """Makes two equal directories of a package, each with rights that new files inherit, and with files that have their own."""
    for name in "synced", "copied":
        app = fill(fill(root / name, {}) / "app", {"own.conf": "0", "plain.conf": "0", "sub/same.conf": "0"})
        shell(
            f"chmod 600 own.conf; chmod 644 plain.conf sub/same.conf; chmod 755 sub; chown {NOBODY}:{GROUP} own.conf;"
            f"setfacl -m u:1234:r own.conf sub/same.conf; chgrp {GROUP} .; chmod g+s .; setfacl -m u:77:rx,d:u:1234:rx,d:o::- .;"
            "setfacl -m d:g:55:rwx sub",
            app,
        )
        with contextlib.suppress(OSError):  # a loaded policy may lack the type
            os.setxattr(app / "own.conf", LABEL, b"system_u:object_r:httpd_config_t:s0\0")


@needs_mounts
@needs_acls
@pytest.mark.parametrize("mode", MODES)
@pytest.mark.parametrize("kind", tiers.variants(["ext4", "tmpfs", "overlay"], ["ext4"]))
def test_each_file_has_the_access_that_cp_gives_it(node, tmp_path, kind, mode):
    source = fill(tmp_path / "source", {"own.conf": "", "plain.conf": "", "new.conf": "", "sub/same.conf": "", "sub/new": "", "dir/run.sh": ""})
    shell("chmod 644 *.conf sub/*; chmod 600 own.conf; chmod 755 sub dir dir/run.sh", source)
    options = ["--force", "--check=true"] + ["--in-place"] * mode.startswith("in-place")
    options += [f"--state-dir={tmp_path}/state"] * mode.endswith("apart")
    with file_system(kind, tmp_path, prepare_etc) as root:
        synced, copied = root / "synced/app", root / "copied/app"
        names = ["own.conf", "new.conf"] if mode == "file" else [".", *(path.relative_to(source) for path in source.rglob("*"))]
        for text in "1234":  # the last two take unchanged files from previous/
            for name in "own.conf", "plain.conf", "new.conf":
                (source / name).write_text(text)
            raftctl.run(node, "publish", source, "/app")
            for name in names if mode == "file" else [""]:
                once(node, synced / name, *options, path=f"/app/{name}")
            shell(f"cp -R . {copied}", source)
            assert {name: access(synced / name) for name in names} == {name: access(copied / name) for name in names}
            assert (synced / "own.conf").read_text() == text
            if text == "2":
                for app in synced, copied:
                    shell("setfacl -m u:99:rw sub/same.conf new.conf; setfacl -x d:g:55 sub", app)
        if mode != "file":
            assert "nothing to change" in once(node, synced, *options)


@needs_root
@needs_acls
@pytest.mark.parametrize("mode", [[], ["--in-place"], ['--render=cp -Rp . "$RAFTFS_OUTPUT"']], ids=["exchange", "in-place", "render"])
def test_a_new_directory_inherits_from_its_parent(node, publish, tmp_path, mode):
    publish({"sub/a.conf": "1"})
    etc = fill(tmp_path / "etc", {})
    shell(f"chgrp {GROUP} .; chmod g+s .; setfacl -m d:u:1234:rx,d:o::- .; cp -R ../source copied", etc)
    once(node, etc / "synced", *mode)
    for name in ".", "sub", "sub/a.conf":
        assert access(etc / "synced" / name) == access(etc / "copied" / name)
    assert "nothing to change" in once(node, etc / "synced", *mode)


@needs_acls
def test_a_narrower_mode_locks_out_the_group_but_no_named_user(node, publish, tmp_path):
    publish({"key": "1"})
    once(node, tmp_path / "app", "--chmod=F644")
    shell("setfacl -m u:1234:r app/key", tmp_path)
    once(node, tmp_path / "app", "--chmod=F600")
    acl = subprocess.run(["getfacl", "-cn", tmp_path / "app/key"], capture_output=True, text=True, check=True).stdout
    assert acl.split() == ["user::rw-", "user:1234:r--", "group::---", "mask::r--", "other::---"]
    assert "nothing to change" in once(node, tmp_path / "app", "--chmod=F600")


@needs_acls
@pytest.mark.parametrize("mode", [[], ["--in-place"]], ids=["exchange", "in-place"])
def test_taking_back_a_narrower_mode_restores_the_access(node, publish, tmp_path, mode):
    publish({"dir/key": "1", "dir/no-group": "1", "dir/inherits": "1"})
    shell("setfacl -m d:o::- .", etc := fill(tmp_path / "etc", {}))
    once(node, etc / "app", *mode, "--chmod=D755,F644")
    shell("setfacl -m u:1234:rX . key no-group; setfacl -m g::- no-group", etc / "app/dir")
    paths = [etc / "app/dir", *(etc / "app/dir").iterdir()]
    before = [access(path) for path in paths]
    refusal(node, etc / "app", *mode, "--chmod=D700,F600", "--reload=test $(stat -c %a $RAFTFS_DIR/dir/inherits) != 600")
    assert [access(path) for path in paths] == before
    for text in "123":
        publish({"dir/key": text, "dir/no-group": "1", "dir/inherits": "1"})
        once(node, etc / "app", *mode, "--chmod=D700,F600")
        assert access(etc / "app/dir") != before[0]
    once(node, etc / "app", *mode, "--chmod=D755,F644")
    assert [access(path) for path in paths] == before


@needs_root
@needs_acls
@pytest.mark.parametrize("mode", [[], ["--in-place"]], ids=["exchange", "in-place"])
def test_a_user_outside_the_group_of_a_directory_passes_it_on_or_says_so(node, publish, mode):
    with tempfile.TemporaryDirectory() as name:
        top = pathlib.Path(name)
        shell(f"chmod 755 .; mkdir etc; chgrp {GROUP} etc; chmod 2750 etc; setfacl -m u:{NOBODY}:rwx,d:u:{NOBODY}:rwx etc", top)
        command = [programs.copy_for_all(raftctl.find(), top), *raftctl.command(node, "sync", "/app", top / "etc/app", "--once", *mode)[1:]]

        def run(files):
            publish(files)
            return subprocess.run(command, user=NOBODY, group=NOBODY, extra_groups=[], capture_output=True, text=True, check=True).stderr

        assert not run({"a": "1"}) and (top / "etc/app/a").stat().st_gid == GROUP
        assert "cannot keep the group of the directory" in run({"a": "1", "dir/b": "1"})


@needs_mounts
@needs_acls
def test_an_acl_that_cannot_be_kept_is_reported(node, publish, tmp_path):
    publish({"key": "1"})
    app, state = fill(tmp_path / "app", {"key": "0"}), fill(tmp_path / "state", {})
    shell("setfacl -m u:1234:r key", app)
    with mounted("-t", "ramfs", "ramfs", state):
        told = warnings(node, app, "--in-place", "--force", f"--state-dir={state}")
    assert "cannot keep the ACL" in told and 'path="key"' in told


@pytest.mark.skipif(not shutil.which("rsync"), reason="no rsync")
def test_chmod_gives_the_modes_of_rsync(node, tmp_path):
    source = fill(tmp_path / "source", {"open": "", "private/key": "", "run": ""})
    shell("chmod 664 open; chmod 700 private; chmod 600 private/key; chmod 775 run; ln -s open link", source)
    raftctl.run(node, "publish", source, "/app")
    for number, rules in enumerate(["D750,F640", "go-w", "F440", "a+rX", "Dg+s,ug+w,Fo-w,+X", "u=rwX,go=", "+w", "Fa-x,D+t", "D2775,F=r"]):
        subprocess.run(["rsync", "-rlp", f"--chmod={rules}", f"{source}/", tmp_path / f"rsync{number}"], check=True)
        once(node, tmp_path / f"sync{number}", f"--chmod={rules}")
        assert describe(tmp_path / f"sync{number}") == describe(tmp_path / f"rsync{number}"), rules
        assert "nothing to change" in once(node, tmp_path / f"sync{number}", f"--chmod={rules}")


def test_chmod_that_keeps_readers_out_of_directories_is_reported(node, publish, tmp_path):
    publish({"a": "1"})
    for number, (rules, count) in enumerate([("640", 1), ("o-x", 1), ("D750,F640", 0), ("600", 0), ("go-w", 0)]):
        assert warnings(node, tmp_path / f"app{number}", f"--chmod={rules}").count("as in D750,F640") == count, rules
    assert mode_of(tmp_path / "app0") == 0o740
    one_file = raftctl.command(node, "sync", "/app/a", tmp_path / "sudoers", "--once", "--chmod=440")
    assert not subprocess.run(one_file, capture_output=True, text=True, check=True).stderr


@pytest.mark.parametrize(("mode", "rules", "count"), [(0o700, "g+r", 1), (0o750, "a+r", 1), (0o700, "g+rX", 0), (0o755, "a+r", 0), (0o740, "F640", 0)])
def test_the_chmod_warning_depends_on_the_mode_of_the_directory(node, tmp_path, mode, rules, count):
    source = fill(tmp_path / "source", {"dir/a": "1"})
    (source / "dir").chmod(mode)
    raftctl.run(node, "publish", source, "/app")
    assert warnings(node, tmp_path / "app", f"--chmod={rules}").count("as in D750,F640") == count
    command = raftctl.command(node, "publish", source, "/app", f"--chmod={rules}")
    assert subprocess.run(command, capture_output=True, text=True, check=True).stderr.count("as in D750,F640") == count


def test_chmod_applies_to_rendered_files_and_is_checked(node, publish, tmp_path):
    publish({"a": "1"})
    once(node, tmp_path / "sudoers", "--chmod=440", "--render=cp a $RAFTFS_OUTPUT", "--check=test $(stat -c %a sudoers) = 440", path="/app/a")
    assert mode_of(tmp_path / "sudoers") == 0o440
    for rules in "D750,F648", "rw", "F", "u+q", "77777", "644,,755":
        assert "is not a mode; give modes as for rsync" in refusal(node, tmp_path / "app", f"--chmod={rules}", status=2)
    for rules in "u+s", "F2755", "g+s":
        assert "only on directories" in refusal(node, tmp_path / "app", f"--chmod={rules}", status=2)


@pytest.mark.parametrize("mode", [[], ["--in-place"]], ids=["exchange", "in-place"])
def test_widening_the_mode_of_a_file_that_is_taken_over_is_reported(node, publish, tmp_path, mode):
    publish({"secret": "1", "public": "1"})
    for name, rules, count in ("a", "D755,F644", 1), ("b", "D755,F640", 0):
        app = fill(tmp_path / name, {"secret": "0", "public": "0"})
        shell("chmod 640 secret; chmod 666 public", app)
        told = warnings(node, app, *mode, "--force", f"--chmod={rules}")
        assert told.count("sync.mode_widened") == told.count('path="secret" old=0640 new=0644') == count
    assert not warnings(node, app, *mode, "--chmod=F644")  # it is a file of sync now
