# SPDX-License-Identifier: Apache-2.0
# ruff: noqa: F811
"""No call can report that the commit of `: >file` has failed. So in an outage the open fails instead."""

import contextlib
import errno
import os

import pytest
import servers
from call_counts import counting
from conftest import read, refusal, sh, wait_until, write
from late_events import keys, proxy  # noqa: F401
from stalls import TIMEOUT

POLL_SECONDS = 5
REVOKE = "sed /old-key/d {list} >allowed"


@pytest.fixture
def revoke(tmp_path):
    """Returns a function that runs a command which empties the file allowed of a mount."""
    (tmp_path / "list").write_text("old-key\n")
    return lambda mount: sh(REVOKE.format(list=tmp_path / "list"), cwd=mount.path, check=False)


@contextlib.contextmanager
def unreachable(proxy, mount):
    proxy.is_refusing = True
    proxy.cut()
    wait_until("the mount has lost its connection", lambda: read(mount.at(".status", "health")).startswith(b"unreachable"))
    yield
    proxy.is_refusing = False
    mount.wait_idle()


@pytest.fixture(params=["default", "keep"])
def mount(request, proxy, mount_on, tmp_path):
    options = [f"keep={tmp_path}/kept"] if request.param == "keep" else []
    made = mount_on(proxy, "allow_other", f"timeout={TIMEOUT}", *options, source=proxy.url)
    sh("echo old-key >allowed; touch lock; cat allowed lock", cwd=made.path)
    made.wait_idle()
    sh("cat allowed lock", cwd=made.path)
    return made


def test_an_emptying_fails_while_the_store_is_unreachable(proxy, mount, keys, revoke):
    with unreachable(proxy, mount):
        done = revoke(mount)
        assert done.returncode and os.strerror(errno.EHOSTUNREACH) in done.stderr
        assert mount.last_error()["operation"] == "open"
        assert read(mount.at("allowed")) == b"old-key\n"
    assert keys.history(b"allowed") == [b"old-key\n"]
    assert revoke(mount).returncode == 0
    assert read(mount.linearizable("allowed")) == b""


@pytest.mark.parametrize("name", ["lock", "absent"])
def test_a_write_that_is_usually_buffered_fails_while_the_store_is_unreachable(proxy, mount, name):
    assert not os.path.exists(mount.at("absent"))
    with unreachable(proxy, mount):
        assert sh(f"printf %4096s x >{name}", cwd=mount.path, check=False).returncode
    assert sh(f"cat {name}", cwd=mount.linearizable(), check=False).stdout == ""


def test_a_command_that_has_begun_before_the_outage_fails_at_its_first_write(proxy, mount, keys):
    with open(mount.at("allowed"), "wb", buffering=0) as output, unreachable(proxy, mount):
        assert refusal(lambda: output.write(bytes(4096))) == errno.EHOSTUNREACH
    assert read(mount.linearizable("allowed")) == b"old-key\n"
    assert keys.history(b"allowed") == [b"old-key\n"]


@pytest.mark.parametrize("name", ["lock", "new"])
def test_the_first_file_after_an_outage_is_still_one_revision(proxy, mount_on, keys, clock, name):
    """A reader on another machine must not get only the first 4 KiB."""
    mount = mount_on(proxy, f"timeout={TIMEOUT}", source=proxy.url, clock=clock)
    sh("touch lock", cwd=mount.path)
    with unreachable(proxy, mount):
        assert sh("cat .linearizable/lock", cwd=mount.path, check=False).returncode
    with clock.slowed(), open(mount.at(name), "wb", buffering=0) as output:
        output.write(bytes(4096))
        output.write(b"end")
    assert [len(value) for value in keys.history(name.encode()) if value] == [4099]


def test_opens_that_discard_nothing_need_no_store(proxy, mount):
    with unreachable(proxy, mount):
        sh("exec 9>lock 8>>allowed 7<>allowed", cwd=mount.path)


@pytest.mark.parametrize("notice", ["poll", "write"])
def test_an_emptying_fails_without_a_quorum(raftd, tmp_path, mount_on, virtual_clock, revoke, notice):
    with servers.Cluster(raftd, 2, tmp_path, clock=virtual_clock) as cluster:
        follower, leader = cluster.followers()[0], cluster.leader()
        mount = mount_on(follower, "allow_other", f"timeout={TIMEOUT}")
        sh("echo old-key >allowed; touch log; cat allowed", cwd=mount.path)
        leader.kill9()
        if notice == "poll":
            virtual_clock.sleep(2 * POLL_SECONDS)
        else:
            assert sh("echo line >>log", cwd=mount.path, check=False).returncode
        assert revoke(mount).returncode
        leader.start()
        mount.wait_idle()
        assert read(mount.linearizable("allowed")) == b"old-key\n"


def test_an_overwrite_takes_one_request_again_after_an_outage(proxy, mount_on, clock):
    mount = mount_on(proxy, source=proxy.url, clock=clock)
    write(mount.at("f"), b"1")
    with proxy.refusing("KV/Txn", 8, "etcdserver: mvcc: database space exceeded"):
        assert refusal(lambda: write(mount.at("f"), b"2")) == errno.ENOSPC
    for requests in (2, 1):
        with counting(mount) as cost:
            write(mount.at("f"), b"3")
        assert cost["store_requests"] == requests
