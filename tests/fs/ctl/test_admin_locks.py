# SPDX-License-Identifier: Apache-2.0
"""raftctl locks and leases show who holds what, and a broken lock fences its holder and nothing else."""

import concurrent.futures
import contextlib
import errno
import fcntl
import os
import pathlib
import pwd
import subprocess
import sys

import pytest
import servers
from admin import Admin
from conftest import WAIT_SECONDS, read, refusal, sh, wait_until, write
from gateway import Gateway

HOST = os.uname().nodename
USER = pwd.getpwuid(os.getuid()).pw_name
COMMAND = pathlib.Path("/proc/self/comm").read_text().strip()


@pytest.fixture
def ctl(raftd_cluster):
    return Admin(raftd_cluster)


@pytest.fixture
def store(raftd_cluster):
    """etcd records no holders."""
    return raftd_cluster


@pytest.fixture
def gateway(store):
    with Gateway(store.nodes[0].client_port) as proxy:
        yield proxy


@contextlib.contextmanager
def locked(path, how=fcntl.LOCK_EX):
    with open(path, "a+b") as file:
        fcntl.flock(file, how)
        yield file


@contextlib.contextmanager
def holder(*command, **options):
    """Runs `flock ...` around a shell that executes the lines that it is given."""
    with subprocess.Popen([*command, "sh"], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, **options) as process:
        try:
            yield process
        finally:
            process.kill()


def succeeds(process, command):
    print(f"{command}; echo $?", file=process.stdin, flush=True)
    return process.stdout.readline() == "0\n"


def test_holder_and_waiter_are_listed_and_breaking_hands_the_lock_over(ctl, two, prefix):
    with locked(two[0].at("lock")), holder("flock", "-s", two[1].at("lock")) as waiter:
        wait_until("the waiter is listed", lambda: len(ctl.rows("locks", prefix)) == 2)
        first, second = ctl.rows("locks", prefix + "lock")
        assert ctl.columns("path state mode host pid command user waits_for", "locks", prefix) == [
            (prefix + "lock", "held", "exclusive", HOST, os.getpid(), COMMAND, USER, None),
            (prefix + "lock", "waiting", "shared", HOST, waiter.pid, "flock", USER, first["id"]),
        ]
        assert first["since"] <= second["since"]
        assert "no lock with this ID is held" in ctl.refusal("locks", "break", prefix + "lock", f"--id={second['id']}")
        assert f"process {os.getpid()} on {HOST}" in ctl("locks", "break", prefix + "lock").decode()
        assert succeeds(waiter, f"echo new > {two[1].at('data')}")
        assert refusal(lambda: write(two[0].at("data"), b"old")) == errno.ENOLCK
    write(two[0].at("after"), b"the lock file is closed")
    assert read(two[0].linearizable("data")) == b"new\n"


@pytest.mark.parametrize("broken", ["outer", "inner"])
def test_breaking_any_lock_of_a_process_fences_it_but_spares_the_others_on_its_mount(ctl, mount, prefix, broken):
    with holder("flock", mount.at("outer"), "flock", mount.at("inner")) as nested, holder("flock", mount.at("other")) as other:
        assert succeeds(nested, f"echo 1 > {mount.at('a')}") and succeeds(other, "true")
        ctl("locks", "break", prefix + broken)
        assert not succeeds(nested, f"/bin/echo 2 > {mount.at('a')}")
        assert not succeeds(nested, f"mv {mount.at('a')} {mount.at('moved')}")
        assert succeeds(other, f"echo 3 > {mount.at('b')}")
        assert len(ctl.rows("locks", prefix)) == 2
    assert read(mount.linearizable("a")) == b"1\n"


@pytest.mark.full
def test_byte_ranges_keep_their_holder_when_they_change(ctl, mount, prefix):
    with open(mount.at("db"), "w+b") as file:
        fcntl.lockf(file, fcntl.LOCK_EX, 10, 0)
        fcntl.lockf(file, fcntl.LOCK_SH, 0, 100)
        assert ctl.columns("type bytes pid", "locks", prefix) == [("fcntl", "0-9,100-", os.getpid())]
        os.write(file.fileno(), b"x")
        fcntl.lockf(file, fcntl.LOCK_UN, 10, 0)
        assert ctl.columns("mode bytes pid", "locks", prefix) == [("shared", "100-", os.getpid())]
        with locked(mount.at("db")):
            assert "choose one" in ctl.refusal("locks", "break", prefix + "db")
    assert os.getxattr(mount.linearizable("db"), "raftfs.author").decode().endswith(f" for {USER}")


def test_leases_show_their_files_and_locks_and_can_be_revoked(ctl, mount, prefix):
    shell = int(sh(f"mkdir {mount.at('.leases', 'web1')}; echo $$").stdout)
    write(mount.at(".leases", "web1", "keys", "service"), b"up")
    with locked(mount.at("lock")):
        found = {row["holds"]: row for row in ctl.rows("leases") if (row["path"] or "").startswith(prefix)}
    assert [found["file"][field] for field in ("name", "ttl", "path", "host", "pid")] == ["web1", 60, prefix + "service", HOST, shell]
    assert found["file"]["id"] == read(mount.at(".leases", "web1", "id")).decode().strip()
    assert [found["lock"][field] for field in ("name", "path", "pid")] == [None, prefix + "lock", os.getpid()]
    ctl("leases", "revoke", "web1")
    assert not os.path.exists(mount.linearizable("service"))
    for gone in "web1", found["file"]["id"]:
        assert "no lease has the name or ID" in ctl.refusal("leases", "revoke", gone)


@pytest.mark.full
def test_a_user_of_one_prefix_sees_its_locks_and_cannot_break_those_of_others(raftd, mount_on, prefix, tmp_path):
    with servers.Node(raftd, tmp_path, flags=["--bcrypt-cost=4"]) as node:
        ctl = Admin(node)
        ctl("user", "add", "root", "--admin", stdin=b"root")
        ctl("user", "add", "writer", prefix, stdin=b"writer")
        ctl("user", "add", "reader", prefix, "--read-only", stdin=b"reader")
        ctl("put", prefix + "lock", "")
        node.call("/etcdserverpb.Auth/AuthEnable")
        (tmp_path / "password").touch(0o600)
        (tmp_path / "password").write_text("reader")
        mount = mount_on(node, f"user=reader,credentials={tmp_path}/password")
        with open(mount.at("lock"), "rb") as file:
            fcntl.flock(file, fcntl.LOCK_SH)
            writer = ctl.as_user("writer")
            assert writer.columns("store_user pid", "locks", prefix) == [("reader", os.getpid())]
            assert writer.columns("holds", "leases") == [("lock",)]
            assert "permission denied" in writer.refusal("locks")
            assert "root role" in writer.refusal("locks", "break", prefix + "lock")
            ctl.as_user("root")("locks", "break", prefix + "lock")
            assert writer.rows("locks", prefix) == []
        mount.close()


@pytest.mark.full
@pytest.mark.skipif(os.geteuid() != 0, reason="a second local user needs root")
def test_the_local_user_is_the_one_that_locks(ctl, store, mount_on, prefix):
    mount = mount_on(store[0], "allow_other")
    write(mount.at("lock"), b"")
    with holder("flock", "-s", mount.at("lock"), user="nobody", cwd="/") as process:
        assert succeeds(process, "true")
        assert ctl.columns("user", "locks", prefix) == [("nobody",)]


@pytest.mark.full
def test_an_inherited_lock_fences_a_process_that_has_another(ctl, mount, prefix):
    orphan = "import fcntl, os, sys; fd = os.open(sys.argv[1], os.O_CREAT); fcntl.flock(fd, fcntl.LOCK_EX); os.set_inheritable(fd, True); "
    with holder(sys.executable, "-c", orphan + "os.fork() or os.execvp('sh', ['sh'])", mount.at("inherited")) as process:
        process.wait(WAIT_SECONDS)
        assert succeeds(process, f"exec 9> {mount.at('own')}; flock 9 && echo 1 > {mount.at('a')}")
        ctl("locks", "break", prefix + "inherited")
        assert not succeeds(process, f"/bin/echo 2 > {mount.at('a')}")


@pytest.mark.full
def test_on_etcd_one_of_several_locks_is_fenced_through_the_session(etcd_cluster, mount_on, prefix):
    ctl, mount = Admin(etcd_cluster), mount_on(etcd_cluster[0])
    with locked(mount.at("one")), locked(mount.at("two")):
        assert "all 2 locks of its mount" in ctl.refusal("locks", "break", prefix + "one")
        ctl("locks", "break", prefix + "one", "--force")
        assert refusal(lambda: write(mount.at("data"), b"old")) == errno.ENOLCK


@pytest.mark.full
def test_on_etcd_locks_are_listed_and_broken_without_their_holders(etcd_cluster, mount_on, prefix):
    ctl, mount = Admin(etcd_cluster), mount_on(etcd_cluster[0])
    with locked(mount.at("lock")):
        assert ctl.columns("state pid", "locks", prefix) == [("held", None)]
        assert b"only raftd records them" in ctl.attempt("locks").stderr
        assert ("lock", prefix + "lock") in ctl.columns("holds path", "leases")
        ctl("locks", "break", prefix + "lock")
        assert refusal(lambda: write(mount.at("data"), b"old")) == errno.ENOLCK


@pytest.mark.parametrize("release", ["close", "unlock"])
def test_a_broken_lock_fences_only_what_was_written_before_its_release(ctl, gateway, mount_on, prefix, release):
    """The release waits for two commits: the truncation of the lock file, and the data that was written under the lock."""
    mount = mount_on(None, "commit=close", source=gateway.url)
    for name in ("lock", "data", "log"):
        write(mount.at(name), b"old")

    def transactions():
        return sum(path.endswith("KV/Txn") for path in gateway.calls)

    with (
        open(mount.at("lock"), "wb") as lock,
        open(mount.at("data"), "r+b", 0) as data,
        open(mount.at("log"), "ab", 0) as log,
        concurrent.futures.ThreadPoolExecutor(1) as pool,
    ):
        fcntl.flock(lock, fcntl.LOCK_EX)
        ctl("locks", "break", prefix + "lock")
        data.write(b"new")
        with gateway.holding("KV/Txn"):
            before = transactions()
            if release == "close":
                lock.close()
            else:
                fcntl.flock(lock, fcntl.LOCK_UN)
            wait_until("the release waits for a commit", lambda: transactions() > before)
            later = pool.submit(log.write, b" and new")
            wait_until("the later write is sent", lambda: transactions() > before + 1)
        later.result(WAIT_SECONDS)
        assert refusal(data.close) == errno.ENOLCK
    assert (read(mount.linearizable("data")), read(mount.linearizable("log"))) == (b"old", b"old and new")
