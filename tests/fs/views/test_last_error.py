# SPDX-License-Identifier: Apache-2.0
""".status/last_error explains the calling user's last failure, and no other user's."""

import errno
import os
import re
import subprocess

import pytest
import raftctl
from access.local_users import run_as_user
from conftest import WAIT_SECONDS, read, refusal, sh, write


def test_it_is_empty_until_a_call_fails(mount):
    assert refusal(lambda: read(mount.at("missing"))) == errno.ENOENT
    assert mount.last_error() == {}, "programs probe for names all the time"
    os.mkdir(mount.at("d"))
    write(mount.at("d/f"), b"1")
    assert refusal(lambda: os.link(mount.at("d/f"), mount.at("g"))) == errno.EPERM
    error = mount.last_error()
    assert list(error) == ["time", "operation", "path", "errno", "cause", "remedy"]
    assert (error["operation"], error["path"], error["errno"]) == ("link", "d/f", "EPERM (Operation not permitted)")
    assert "hard links" in error["cause"]
    write(mount.at("d/f"), b"2")
    assert mount.last_error() == error, "a success keeps the record"
    assert refusal(lambda: os.rmdir(mount.at("d"))) == errno.ENOTEMPTY
    assert (mount.last_error()["operation"], mount.last_error()["path"]) == ("rmdir", "d")


def test_a_file_name_cannot_add_lines(mount):
    write(mount.at("a\ncause: forged"), b"1")
    assert refusal(lambda: os.link(mount.at("a\ncause: forged"), mount.at("g"))) == errno.EPERM
    assert read(mount.at(".status/last_error")).count(b"\n") == 6


@pytest.mark.skipif(os.geteuid() != 0, reason="needs root, to act as another user")
def test_a_user_reads_only_its_own_error(store, mount_on):
    mount = mount_on(store.leader(), "allow_other")
    for name, mode in (("private", 0o700), ("public", 0o777)):
        os.mkdir(mount.at(name))
        os.chmod(mount.at(name), mode)
    write(mount.at("private/secret"), b"1")
    assert refusal(lambda: os.link(mount.at("private/secret"), mount.at("private/link"))) == errno.EPERM
    with open(mount.at(".status/last_error"), "rb") as held:  # the kernel must not share what root has read
        assert b"private/secret" in held.read()
        os.fstat(held.fileno())
        assert run_as_user(mount, "stat -c %s .status/last_error; cat .status/last_error") == "0\n"
        text = run_as_user(mount, "touch public/own; ln public/own public/link; cat .status/last_error")
    assert "path: public/own\n" in text and "secret" not in text
    assert mount.last_error()["path"] == "private/secret"


def test_raftctl_log_translates_a_path_in_a_mount(store, mount):
    command = raftctl.command(store, "log", mount.at("app"))
    done = subprocess.run(command, capture_output=True, text=True, timeout=WAIT_SECONDS, check=True)
    assert not done.stdout and done.stderr.endswith("as in: raftctl log /app\n")


@pytest.mark.parametrize("write_bytes", [500_000, 512 << 10], ids=["committed", "held"])
def test_a_save_that_fails_midway_names_the_revision_with_the_old_content(mount, write_bytes):
    write(mount.at("f"), b"old")
    with pytest.raises(OSError, match="File too large"), open(mount.at("f"), "wb", buffering=0) as file:
        file.writelines([b"new", bytes(write_bytes - 3), *3 * [bytes(write_bytes)]])
    revision = re.search(r"(\.revisions/\d+) has its old content", mount.last_error()["remedy"])[1]
    assert read(mount.at(revision, "f")) == b"old" and read(mount.at("f")).startswith(b"new")


@pytest.mark.parametrize("mode", ["wb", "xb", "ab"])
def test_a_new_file_has_no_old_content(mount, mode):
    with pytest.raises(OSError, match="File too large"), open(mount.at("f"), mode, buffering=0) as file:
        file.writelines(4 * [bytes(500_000)])
    assert "old content" not in mount.last_error()["remedy"]


def test_it_explains_what_a_lease_refuses(mount):
    os.mkdir(mount.at(".leases/refusing"))
    for command, remedy in (
        ("mkdir -p refusing/keys/a/b", "create the directory outside .leases"),
        ("rm -r refusing", "rmdir .leases/NAME"),
        ("echo 1 > refusing/f", ".leases/NAME/keys/PATH"),
        ("rmdir refusing/keys", "rmdir .leases/NAME"),
        ("ln -s a refusing/keys/link", "other changes outside .leases"),
    ):
        assert sh(command, cwd=mount.at(".leases"), check=False).returncode, command
        assert remedy in mount.last_error()["remedy"], command
    os.rmdir(mount.at(".leases/refusing"))


def test_it_explains_sqlite_in_wal_mode(mount):
    sh("sqlite3 db 'create table t(a); insert into t values (1)'", cwd=mount.path)
    assert mount.last_error() == {}
    assert "disk I/O error" in sh("sqlite3 db 'pragma journal_mode=wal; select * from t'", cwd=mount.path, check=False).stderr
    error = mount.last_error()
    assert error["path"] == "db-shm" and "WAL mode" in error["cause"]
    sh(error["remedy"].split(": ")[1].replace("DATABASE", "db"), cwd=mount.path)
    assert sh("sqlite3 db 'select * from t'", cwd=mount.path).stdout == "1\n"
