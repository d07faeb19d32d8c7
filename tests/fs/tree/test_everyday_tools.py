# SPDX-License-Identifier: Apache-2.0
"""Programs that depend on modes, owners and times (editors, ssh, install), and mounts by unprivileged users."""

import os
import pathlib
import shutil
import subprocess
import tempfile

import programs
import pytest
from conftest import PATIENT, SHELL_SECONDS, read, sh

NOBODY = 65534

needs_root = pytest.mark.skipif(os.geteuid() != 0, reason="other users need root")


def program(*names):
    found = next((path for path in map(shutil.which, names) if path), None)
    return found or pytest.skip(f"no {names[0]}")


@pytest.mark.parametrize("copy", ["yes", "no"])
def test_vim_preserves_mode_and_owner(copy, mount):
    """vim either writes the file in place, or creates a new one and copies the attributes of the old one."""
    vim = program("vim.tiny", "vim.basic", "vim")
    sh("echo one > f; chmod 640 f", cwd=mount.path)
    if os.geteuid() == 0:
        os.chown(mount.at("f"), 7, 8)
    before = os.stat(mount.at("f"))
    sh(f"{vim} -u NONE -es -c 'set backupskip= backup backupcopy={copy}' -c 's/one/two/' -c wq f", cwd=mount.path)
    after = os.stat(mount.at("f"))
    assert read(mount.at("f")) == b"two\n" and read(mount.at("f~")) == b"one\n"
    assert (after.st_mode, after.st_uid, after.st_gid) == (before.st_mode, before.st_uid, before.st_gid)
    assert sorted(os.listdir(mount.path)) == ["f", "f~"]


def test_ssh_takes_a_key_that_only_its_owner_can_read(mount):
    program("ssh-keygen")
    sh("ssh-keygen -q -t ed25519 -N '' -C comment -f id", cwd=mount.path)
    assert sh("ssh-keygen -y -f id", cwd=mount.path).stdout.encode() == read(mount.at("id.pub"))
    sh("chmod 644 id", cwd=mount.path)
    assert "bad permissions" in sh("ssh-keygen -y -f id", cwd=mount.path, check=False).stderr


def test_install_makes_directories_and_keeps_times(mount):
    sh("install -d -m 1770 d; install -D -p -m 440 /etc/passwd a/b/passwd; install -C -m 440 /etc/passwd a/b/passwd", cwd=mount.path)
    assert os.stat(mount.at("d")).st_mode & 0o7777 == 0o1770
    assert os.stat(mount.at("a", "b", "passwd")).st_mode & 0o7777 == 0o440
    assert os.stat(mount.at("a", "b", "passwd")).st_mtime_ns == os.stat("/etc/passwd").st_mtime_ns


# ---- users ----


@pytest.fixture
def as_user(raftfs):
    """
    as_user(script) runs as the user "nobody" with a private copy of raftfs, in a home directory that contains the empty directory mnt.
    """
    top = pathlib.Path(tempfile.mkdtemp(prefix="raftfs-user."))
    top.chmod(0o755)
    programs.copy_for_all(raftfs, top / "raftfs")
    (top / "home" / "mnt").mkdir(parents=True)
    os.chown(top / "home", NOBODY, NOBODY)
    os.chown(top / "home" / "mnt", NOBODY, NOBODY)
    begin = ["unshare", "--mount", "sh", "-c", 'mount --bind fuse /dev/fuse && exec setpriv --reuid=nobody --regid=nogroup --clear-groups sh -c "$1"', "sh"]
    try:
        os.mknod(top / "fuse", 0o020666, os.makedev(10, 229))
        os.chmod(top / "fuse", 0o666)  # as on most systems
    except PermissionError:
        pytest.skip("no device can be made here")
    if subprocess.run([*begin, "true < /dev/fuse"], cwd=top, capture_output=True, check=False).returncode:
        pytest.skip("nobody cannot open /dev/fuse")

    def run(script):
        return subprocess.run([*begin, f"cd home\n{script}"], cwd=top, capture_output=True, text=True, timeout=SHELL_SECONDS, check=False)

    yield run
    shutil.rmtree(top)


@needs_root
def test_an_unprivileged_user_can_mount(store, prefix, as_user):
    done = as_user(
        f"""set -e
        ../raftfs -o prefix={prefix},{PATIENT} {store.leader().client_url} mnt
        trap 'cd ..; fusermount3 -u mnt' EXIT
        cd mnt
        umask 077; echo v > f; mkdir d; cp -p /etc/passwd d
        ! chown root f 2> /dev/null
        chgrp nogroup f; chmod 640 f
        stat -c '%n %A %U %G' f d
        cmp /etc/passwd d/passwd"""
    )
    assert (done.stdout, done.returncode) == ("f -rw-r----- nobody nogroup\nd drwx------ nobody nogroup\n", 0), done


@needs_root
def test_an_unprivileged_caller_that_ignores_sigchld_replaces_a_dead_mount(store, prefix, as_user):
    mount = f"../raftfs -o prefix={prefix},{PATIENT} {store.leader().client_url} mnt"
    done = as_user(
        f"""set -e
        {mount} -f &
        until mountpoint -q mnt; do kill -0 $!; sleep 0.01; done
        echo v > mnt/f
        kill -KILL $!
        wait
        env --ignore-signal=CHLD {mount}
        trap 'fusermount3 -u mnt' EXIT
        cat mnt/f"""
    )
    assert (done.stdout, done.returncode) == ("v\n", 0), done


@needs_root
def test_allow_other_needs_user_allow_other_in_fuse_conf(store, prefix, as_user):
    if "\nuser_allow_other" in pathlib.Path("/etc/fuse.conf").read_text():
        pytest.skip("it is allowed here")
    done = as_user(f"../raftfs -o prefix={prefix},{PATIENT},allow_other {store.leader().client_url} mnt")
    assert done.returncode and "user_allow_other" in done.stderr, done
