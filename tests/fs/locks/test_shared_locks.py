# SPDX-License-Identifier: Apache-2.0
"""A shared lock needs only the right to read. It excludes writers whenever the store is reachable, and gives a reader no other power."""

import base64
import contextlib
import errno
import fcntl
import itertools
import json
import os
import struct

import h2c
import kv
import mounts
import programs
import pytest
import servers
from access.store_users import PASSWORD, ROOT_PASSWORD, Users, secret
from conftest import ETCD, PATIENT, read, refusal, sh, wait_until, write
from file_calls import is_taken, locked
from timers import SESSION_SECONDS

LEASE = "/etcdserverpb.Lease/Lease"
WHOLE_FILE = b"s0-9223372036854775807"
SHARED_LOCKS_MAX, SHARED_LOCK_BYTES_MAX = 8192, 4096  # at cluster version 5
LOCK_VALUE_BYTES_MAX = 256 << 10
FLOCK = "hhqqi"

pytestmark = pytest.mark.usefixtures("virtual_clock")


def make_database(mount):
    sh("sqlite3 app.db 'create table t(n); insert into t values (7)'", cwd=mount.path)


def byte_lock(file, kind, start=0, command=fcntl.F_OFD_SETLK):
    """Locks or tests one byte, and returns the lock type in the result. Each open file is an owner."""
    return struct.unpack(FLOCK, fcntl.fcntl(file, command, struct.pack(FLOCK, kind, os.SEEK_SET, start, 1, 0)))[0]


def check_reading(directory):
    assert sh("sqlite3 -readonly app.db 'select n from t'", cwd=directory).stdout == "7\n"
    sh("flock -s app.db true && flock -s -n app.db true", cwd=directory)
    with open(f"{directory}/app.db", "rb") as file:
        assert byte_lock(file, fcntl.F_RDLCK, command=fcntl.F_OFD_GETLK) == fcntl.F_UNLCK


@contextlib.contextmanager
def shared_locks(mount):
    """Holds a shared flock on app.db, and a read lock on its bytes 0 and 2."""
    with open(mount.at("app.db"), "rb") as file:
        fcntl.flock(file, fcntl.LOCK_SH)
        for start in range(3):
            byte_lock(file, fcntl.F_RDLCK, start)
        byte_lock(file, fcntl.F_UNLCK, 1)
        yield file


def excludes_writer(mount):
    with open(mount.at("app.db"), "r+b") as file:
        errors = [refusal(lambda start=start: byte_lock(file, fcntl.F_WRLCK, start)) for start in range(3)]
    return errors == [errno.EAGAIN, None, errno.EAGAIN] and is_taken(mount.at("app.db"))


def wait_unlocked(node, token=None):
    with node.channel() as channel:
        channel.metadata = {"token": token} if token else {}
        wait_until("all lock keys are gone", lambda: not kv.scan(channel, b"\0lock:"))


# ---- read-only users ----


def add_readers(node, is_etcd=False):
    """alice may write /app/. bob and carol may read it, and bob may write /app/bob/."""
    users = Users(node, programs.any_etcdctl())
    users.begin(is_etcd)
    for name in ("bob", "carol"):
        users.ctl("role", "add", name)
        users.ctl("role", "grant-permission", name, "read", "--prefix", "/app/")
        users.ctl("user", "add", f"{name}:{PASSWORD}")
        users.ctl("user", "grant-role", name, name)
    users.ctl("role", "grant-permission", "bob", "readwrite", "--prefix", "/app/bob/")
    users.ctl("put", "/app/bob/own", "x")
    return users


@pytest.fixture(scope="module")
def users(raftd, tmp_path_factory, shared_virtual_clock):
    flags = ["--bcrypt-cost=4", "--auth-token-ttl=3600"]
    with servers.Node(raftd, tmp_path_factory.mktemp("users"), flags=flags, clock=shared_virtual_clock) as node:
        yield add_readers(node)


@pytest.fixture
def mount_as(raftfs, tmp_path, virtual_clock):
    with contextlib.ExitStack() as stack:

        def mount(node, user, prefix="/app/"):
            options = [PATIENT, f"prefix={prefix}", f"user={user}", f"credentials={secret(tmp_path, PASSWORD)}"]
            return stack.enter_context(mounts.Mount(raftfs, node.client_url, options, clock=virtual_clock))

        yield mount


def token_of(node, user):
    password = ROOT_PASSWORD if user == "root" else PASSWORD
    answer = node.call("/etcdserverpb.Auth/Authenticate", h2c.field(1, user.encode()) + h2c.field(2, password.encode()))
    return h2c.parse(answer)[2][0].decode()


def test_a_read_only_user_excludes_writers(users, mount_as, virtual_clock):
    writer, reader = mount_as(users.node, "alice"), mount_as(users.node, "bob")
    make_database(writer)
    reader.wait_idle()
    check_reading(reader.path)
    check_reading(mount_as(users.node, "carol", "/").at("app"))
    with shared_locks(reader):
        os.close(locked(reader.at("bob/own"), fcntl.LOCK_EX))  # the same session has both kinds
        virtual_clock.advance(SESSION_SECONDS / 2)
        virtual_clock.sleep(SESSION_SECONDS / 2 + 1)
        assert excludes_writer(writer)
        assert refusal(lambda: locked(reader.at("limit"), fcntl.LOCK_EX)) == errno.EACCES
    wait_unlocked(users.node, token_of(users.node, "root"))
    with open(writer.at("app.db"), "rb") as file:
        fcntl.flock(file, fcntl.LOCK_EX)
        assert is_taken(reader.at("app.db"), fcntl.LOCK_SH)


class Client:
    """A user's own gRPC client, with a lease. Its methods return the server's error text, or ""."""

    def __init__(self, node, user):
        self.channel = node.channel()
        self.channel.metadata = {"token": token_of(node, user)}
        self.lease = h2c.parse(self.channel.call(LEASE + "Grant", h2c.field(1, 600)))[2][0]

    def call(self, path, message):
        try:
            self.channel.call(path, message)
        except h2c.CallFailed as error:
            return str(error)
        return ""

    def key(self, file=b"/app/limit", number=0):
        return b"\0lock:%s\0f%016x%016x%016x" % (file, self.lease, 1, number)

    def put(self, *keys, value=WHOLE_FILE, lease=None):
        lease = self.lease if lease is None else lease
        return self.call(kv.TXN, b"".join(h2c.field(2, h2c.field(2, kv.put_message(key, value) + h2c.field(3, lease))) for key in keys))

    def delete(self, key, end=b""):
        return self.call(kv.DELETE, h2c.field(1, key) + h2c.field(2, end))

    def revoke(self, lease):
        return self.call(LEASE + "Revoke", h2c.field(1, lease))

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.revoke(self.lease)
        self.channel.close()


def test_a_reader_can_store_nothing_but_its_shared_lock(users):
    with Client(users.node, "carol") as carol:
        key = carol.key()
        assert carol.put(key) == "" and carol.put(key, value=b"held s0-1 s5-9") == ""
        exclusive = [b"x0-1", b"s0-1 x2-3", b"", b"held ", b"data", b"s5-9 s0-1", b"s2-1", b"s0-9223372036854775808", b"s0-1\0"]
        for value in exclusive:
            assert "permission denied" in carol.put(key, value=value), value
        for other in (b"/app/limit", b"\0attr:/app/\0limit", key + b"0", key[:-1] + b"x", carol.key(b"/etc/secret")):
            assert "permission denied" in carol.put(other), other
            assert "permission denied" in carol.put(key, other), other
        assert "permission denied" in carol.put(key, lease=0)
        assert "limit of locks" in carol.put(key, value=b"s0-" + b"0" * LOCK_VALUE_BYTES_MAX)
        assert carol.delete(key) == "" and carol.delete(key) == ""


@pytest.mark.parametrize("holder, value", [("alice", b"x0-1"), ("alice", WHOLE_FILE), ("bob", WHOLE_FILE)])
def test_a_reader_cannot_touch_another_users_lock(users, holder, value):
    with Client(users.node, holder) as other, Client(users.node, "carol") as carol:
        key = other.key()
        assert other.put(key, value=value) == ""
        errors = [
            carol.delete(key),
            carol.delete(key[:-48], kv.prefix_end(key[:-48])),
            carol.put(key),
            carol.put(key, value=b"s9-9", lease=other.lease),
            carol.put(other.key(number=1), lease=other.lease),
            carol.revoke(other.lease),
            carol.call(LEASE + "KeepAlive", h2c.field(1, other.lease)),
        ]
        assert all("permission denied" in error for error in errors), errors
        assert kv.get(carol.channel, key) == value
        assert other.revoke(other.lease) == ""


def test_the_locks_of_other_users_do_not_limit_a_reader(users):
    with Client(users.node, "root") as root, Client(users.node, "carol") as carol:
        assert carol.put(carol.key()) == ""
        for first in range(0, SHARED_LOCKS_MAX, 128):
            assert root.put(*(root.key(number=n) for n in range(first, min(first + 128, SHARED_LOCKS_MAX - 1)))) == ""
        for attempt in (carol.put(carol.key(number=1)), carol.put(carol.key(), value=b"s0-" + b"0" * SHARED_LOCK_BYTES_MAX)):
            assert not attempt
        assert carol.put(carol.key(), value=b"held s0-0") == ""


def check_denied(mount):
    """Checks that a shared lock is denied. A lock that excluded no writer would be worse than an error."""
    assert refusal(lambda: locked(mount.at("limit"), fcntl.LOCK_SH)) == errno.EACCES
    assert "see LOCKS in raftfs(8)" in mount.log()
    mount.wait_idle()


@pytest.mark.full
def test_etcd_needs_write_permission_on_the_lock_keys(tmp_path, mount_as):
    with servers.Node(programs.peer(ETCD), tmp_path, flags=["--bcrypt-cost=4"]) as node:

        def grant(right, key, end):
            permission = {"permType": right, "key": base64.b64encode(key).decode(), "range_end": base64.b64encode(end).decode()}
            message = json.dumps({"name": "carol", "perm": permission})
            sh(f"curl -sf {node.client_url}/v3/auth/role/grant -H 'Authorization: {token_of(node, 'root')}' -d '{message}'")

        add_readers(node, is_etcd=True)
        grant("READ", b"\0", b"/")
        mount = mount_as(node, "carol")
        check_denied(mount)
        grant("READWRITE", b"\0lock:", b"\0lock;")
        os.close(locked(mount.at("limit"), fcntl.LOCK_SH))
        mount.close()


# ---- read-only views ----


def test_a_read_only_mount_excludes_writers(alone, mount_on):
    writer = mount_on(alone)
    make_database(writer)
    reader = mount_on(alone, "ro")
    check_reading(reader.path)
    with shared_locks(reader):
        assert excludes_writer(writer)


def test_a_past_revision_is_locked_without_waiting_for_writers(alone, mount_on):
    mount = mount_on(alone)
    make_database(mount)
    with alone.channel() as channel:
        past = mount.at(".revisions", str(kv.revision(channel)))
    with open(mount.at("app.db"), "r+b") as live, open(f"{past}/app.db", "rb") as file:
        fcntl.flock(live, fcntl.LOCK_EX)
        byte_lock(live, fcntl.F_WRLCK)
        check_reading(past)
        assert refusal(lambda: fcntl.flock(file, fcntl.LOCK_EX)) == errno.ENOTSUP


# ---- the quota ----


@pytest.mark.parametrize("members", [1, pytest.param(3, marks=pytest.mark.full)])
def test_shared_locks_work_at_the_quota(members, raftd, tmp_path, mount_on, virtual_clock):
    with servers.Cluster(raftd, members, tmp_path, [f"--quota-backend-bytes={4 << 20}"], clock=virtual_clock) as cluster:
        node = (cluster.followers() or cluster)[0]
        writer = mount_on(node)
        make_database(writer)
        write(writer.at("small"), b"x")
        numbers = itertools.count()

        def is_full():
            return refusal(lambda: write(writer.at(f"fill{next(numbers)}"), os.urandom(100_000))) == errno.ENOSPC

        wait_until("the quota is used up", is_full)
        reader = mount_on(node)
        check_reading(reader.path)
        assert refusal(lambda: os.close(locked(reader.at("small"), fcntl.LOCK_EX))) == errno.ENOSPC
        with shared_locks(reader):
            sh("rm -f fill*", cwd=writer.path)
            wait_until("writers get space, but not the lock", lambda: refusal(lambda: write(writer.at("small"), b"y")) is None)
            assert excludes_writer(writer)


# ---- the offline cache ----


@pytest.fixture
def cached(alone, mount_on, tmp_path):
    """A mount whose offline cache has app.db."""
    make_database(mount_on(alone))
    mount = mount_on(alone, f"keep={tmp_path}/kept")
    mount.wait_idle()
    return mount


@pytest.mark.parametrize("outage", ["stopped", "silent"])
def test_an_offline_lock_counts_when_the_store_is_back(outage, alone, cached, mount_on, virtual_clock):
    with open(cached.at("app.db"), "rb") as early:
        if outage == "silent":
            virtual_clock.paused.add(alone.pid)
        alone.pause() if outage == "silent" else alone.stop()
        fcntl.flock(early, fcntl.LOCK_SH)
    check_reading(cached.path)
    with shared_locks(cached), open(cached.at("app.db"), "rb") as other:
        assert byte_lock(other, fcntl.F_WRLCK, command=fcntl.F_OFD_GETLK) == fcntl.F_RDLCK
        alone.resume() if outage == "silent" else alone.start()
        wait_until("the store is back", lambda: read(cached.at(".status/health")) == b"ok\n")
        assert excludes_writer(cached)
        writer = mount_on(alone)
        wait_until("the locks are in the store", lambda: excludes_writer(writer))
    wait_unlocked(alone)


def test_an_offline_reader_respects_a_writer_on_its_mount(alone, cached):
    with open(cached.at("app.db"), "rb") as file:
        fcntl.flock(file, fcntl.LOCK_EX)
        alone.stop()
        assert is_taken(cached.at("app.db"), fcntl.LOCK_SH)
        alone.start()
