# SPDX-License-Identifier: Apache-2.0
"""Every change of a role invalidates all JWTs. A mount gets a new token and loses neither locks nor leases."""

import contextlib
import fcntl
import os

import gateway
import mounts
import programs
import pytest
import raftctl
import servers
import timers
from access.local_users import follow
from access.store_users import PASSWORD, Users, secret
from conftest import PATIENT, read, wait_until, write
from file_calls import is_taken, locked
from timers import SESSION_SECONDS

CHANGE_SECONDS = 0.5


@pytest.fixture
def users(raftd, tmp_path, virtual_clock):
    key = tmp_path / "key"
    key.write_bytes(b"k" * 32)
    flags = ["--bcrypt-cost=4", f"--auth-token=jwt,sign-method=HS256,priv-key={key}"]
    with servers.Node(raftd, tmp_path, flags=flags, clock=virtual_clock) as node:
        found = Users(node, programs.any_etcdctl())
        found.begin(is_etcd=False)
        yield found


@pytest.fixture
def mount(raftfs, users, tmp_path, virtual_clock):
    options = [PATIENT, "prefix=/app/", "user=alice", f"credentials={secret(tmp_path, PASSWORD)}"]
    with mounts.Mount(raftfs, users.node.client_url, options, clock=virtual_clock) as made:
        yield made


@pytest.fixture
def end_tokens(users):
    """Ends alice's tokens, as any change of roles does on etcd."""
    return lambda: users.ctl("user", "passwd", "alice", "--interactive=false", input=PASSWORD + "\n")


def test_locks_and_leases_survive_the_end_of_tokens(mount, end_tokens, virtual_clock):
    with contextlib.ExitStack() as stack:
        stack.callback(os.close, locked(mount.at("lock"), fcntl.LOCK_EX))
        os.mkdir(mount.at(".leases/job"))
        stack.enter_context(open(mount.at(".leases/job/hold"), "rb"))
        write(mount.at(".leases/job/keys/registered"), b"here")
        write(mount.at(".leases/job/ttl"), b"2")
        end = virtual_clock.now() + 1.5 * SESSION_SECONDS
        while virtual_clock.now() < end:
            end_tokens()
            virtual_clock.sleep(CHANGE_SECONDS)
        assert is_taken(mount.at("lock"))
        assert read(mount.linearizable("registered")) == b"here"
        assert "was lost" not in mount.log() and "ended while it was held" not in mount.log()


@pytest.mark.skipif(os.geteuid() != 0, reason="follow() needs root")
def test_a_watch_reader_of_a_limited_mount_resumes_with_a_new_token(raftfs, users, end_tokens, tmp_path, virtual_clock):
    options = [PATIENT, "user=alice", f"credentials={secret(tmp_path, PASSWORD)}"]
    with (
        gateway.Gateway(users.node.client_port) as proxy,
        mounts.Mount(raftfs, proxy.url, options, clock=virtual_clock) as limited,
        follow(limited.at(".watch/app/%events"), uid=0) as until,
    ):
        users.ctl("put", "/app/first", "v")
        assert until("app/first") == []
        with timers.paused(limited):
            virtual_clock.paused.add(limited.process.pid)
            proxy.cut()
            end_tokens()
            users.ctl("put", "/app/missed", "v")
        users.ctl("put", "/app/last", "v")
        assert until("app/last") == ["app/missed"]


def test_a_failed_renewal_is_retried_before_the_lock_is_lost(alone, mount_on):
    with gateway.Gateway(alone.client_port) as proxy:
        mount = mount_on(alone, source=proxy.url)
        for _ in range(4):  # at the usual interval, these would outlast the session
            proxy.refuse("Lease/LeaseKeepAlive", grpc_code=14, text="etcdserver: leader changed")
        fd = locked(mount.at("lock"), fcntl.LOCK_EX)
        wait_until("a renewal gets through", lambda: sum(call.endswith("LeaseKeepAlive") for call in proxy.calls) > 4)
        is_held = is_taken(mount.at("lock"))
        os.close(fd)
        mount.close()
        assert is_held


def test_raftctl_repeats_requests_that_were_rejected_for_their_token(users):
    with gateway.Gateway(users.node.client_port) as proxy:
        proxy.refuse("KV/Range", grpc_code=3, text="etcdserver: revision of auth store is old")
        assert "/app/limit" in raftctl.run(proxy.url, "log", "/app", f"--user=alice:{PASSWORD}")
        assert sum(call.endswith("Authenticate") for call in proxy.calls) == 2
