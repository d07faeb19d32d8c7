# SPDX-License-Identifier: Apache-2.0
"""
A failed write gives the shell a nonzero `$?` and an error message in time, and is logged once.

Every errno in the contract has a test here, except those for users, leases and locks.
"""

import concurrent.futures
import contextlib
import errno
import os
import signal

import disks
import gateway
import h2c
import kv
import programs
import pytest
import servers
from conftest import ETCD, WAIT_SECONDS, read, sh, wait_until, write
from stalls import has_stuck_thread, prefix_of

TIMEOUT = 1.5  # the timeout option of the mounts in this file
LATE_SECONDS = 20  # on the virtual clock; the kernel may repeat a request that has timed out
MIB = 1 << 20
FAILED = " failed: "  # marks a failure in the log

pytestmark = pytest.mark.usefixtures("virtual_clock")


def put_old(node, mount):
    """Creates the file f through a separate client with a long timeout."""
    node.call(kv.PUT, kv.put_message(prefix_of(mount) + b"f", b"old\n"), WAIT_SECONDS)


@pytest.fixture
def proxied(alone, mount_on):
    """A gateway that can respond in place of the store, and a mount behind it with the file f."""
    with gateway.Gateway(alone.client_port) as proxy:
        mount = mount_on(None, f"timeout={TIMEOUT}", source=proxy.url)
        put_old(alone, mount)
        yield proxy, mount


def assert_fails(mount, command, error):
    """Runs the command with bash in the mount, and checks that it fails in time with the message for this errno."""
    begin = mount.clock.now()
    done = sh(command, cwd=mount.path, check=False)
    took = mount.clock.now() - begin
    assert done.returncode == 1 and done.stderr.endswith(f": {os.strerror(error)}\n"), f"{command}: {done} after {took:.1f} s{mount.log_tail()}"
    assert took < LATE_SECONDS, f"{command}: after {took:.1f} s"
    wait_until("nothing of it stays in the kernel", lambda: not has_stuck_thread(mount.process.pid))


def assert_logged(mount, name, words):
    """
    Checks that one failure is logged with its key, endpoint and server message. Empty `words` match any message, or none.

    The kernel may send a request twice before it gives up, so two lines are allowed.
    """
    lines = [line for line in mount.log().splitlines() if FAILED in line]
    assert 1 <= len(lines) <= 2, mount.log()
    for part in (f" key={prefix_of(mount).decode()}{name} ", f" endpoint={mount.source} ", f'server="{words}'):
        assert all(part in line for line in lines), lines


def test_no_permission(proxied):
    proxy, mount = proxied
    with proxy.refusing("KV/Txn", 7, "etcdserver: permission denied"):
        assert_fails(mount, "echo new > f", errno.EACCES)
    assert_logged(mount, "f", "etcdserver: permission denied")
    assert read(mount.linearizable("f")) == b"old\n"


def test_an_overloaded_store(proxied, mount_on):
    """The caller does not notice a brief rejection. If it lasts longer than the timeout, the call fails with EAGAIN."""
    proxy, mount = proxied
    with proxy.refusing("KV/Txn", 2, "etcdserver: too many requests"):
        assert_fails(mount, "echo new > f", errno.EAGAIN)
    assert_logged(mount, "f", "etcdserver: too many requests")
    patient = mount_on(None, source=proxy.url)
    proxy.refuse("KV/Txn", 2, text="etcdserver: too many requests")
    sh("echo new > f", cwd=patient.path)
    assert read(patient.linearizable("f")) == b"new\n"


def test_a_rejection_is_not_retried_when_no_time_is_left_for_the_response(proxied, virtual_clock):
    """ETIMEDOUT would tell the caller that the write may have been committed."""
    proxy, mount = proxied
    virtual_clock.step_seconds = TIMEOUT / 7 + 0.005  # each retry is late, and the seventh would be sent after the deadline
    with proxy.refusing("KV/Txn", 2, "etcdserver: too many requests"):
        assert_fails(mount, "echo new > f", errno.EAGAIN)


def test_a_client_rate_limit(raftd, tmp_path, mount_on, virtual_clock):
    """A call waits for the operator's limit until its timeout. The limit can be lifted without a restart."""
    limits = tmp_path / "limits"
    limits.touch()
    with servers.Node(raftd, tmp_path, flags=[f"--client-limits-file={limits}"], clock=virtual_clock) as node:
        mount, patient = mount_on(node, f"timeout={TIMEOUT}"), mount_on(node)

        def limit(text, count):
            limits.write_text(text)
            node.process.send_signal(signal.SIGHUP)
            wait_until("the limits are read", lambda: node.log_path.read_text().count("limits of each client") == count)

        limit("ETCD_MAX_CLIENT_BYTES_PER_SECOND=1", 2)
        with contextlib.suppress(h2c.CallFailed):  # the mount may have used up the limit already
            node.call(kv.PUT, kv.put_message(b"first", b"paid for during the next minutes"))
        assert_fails(mount, "echo new > f", errno.EAGAIN)
        assert_logged(mount, "f", "etcdserver: too many requests")
        with concurrent.futures.ThreadPoolExecutor(1) as pool:
            waiting = pool.submit(sh, "echo new > f", cwd=patient.path)
            virtual_clock.sleep(0.5)
            assert not waiting.done()
            limit("", 3)
            waiting.result()
        assert read(mount.linearizable("f")) == b"new\n"


def test_a_corrupt_response(proxied):
    """The outcome of the write is unknown, and the mount never invents data."""
    proxy, mount = proxied
    with proxy.garbling("KV/Txn"):
        assert_fails(mount, "echo new > f", errno.EIO)
    assert_logged(mount, "f", "malformed Txn response")


def test_no_quorum(raftd, tmp_path, mount_on, virtual_clock):
    with servers.Cluster(raftd, 3, tmp_path, clock=virtual_clock) as cluster:
        mount = mount_on(cluster[0], f"timeout={TIMEOUT}")
        put_old(cluster[0], mount)
        for node in cluster.nodes[1:]:
            node.kill9()
        assert_fails(mount, "echo new > f", errno.ETIMEDOUT)
        assert_logged(mount, "f", "")
        assert_fails(mount, "echo new >> f", errno.ETIMEDOUT)
        wait_until("the mount has noticed", lambda: "event=mount.no_quorum" in mount.log())
        assert_fails(mount, "echo new > g", errno.ETIMEDOUT)
        error = mount.last_error()
        assert error["path"] == "g" and error["cause"].startswith(f"no quorum: member {cluster[0].name} has no leader"), error
        for node in cluster.nodes[1:]:
            missing = f"{node.name} ({node.client_url}: Connection refused)"
            assert missing in error["cause"] and missing in mount.log()
        assert sh("cat f", cwd=mount.path).stdout == "old\n"


def test_no_response(alone, mount_on):
    mount = mount_on(alone, f"timeout={TIMEOUT}")
    put_old(alone, mount)
    mount.clock.paused.add(alone.pid)
    alone.pause()
    assert_fails(mount, "echo new > f", errno.ETIMEDOUT)
    assert_logged(mount, "f", "")
    alone.resume()
    alone.wait_ready()
    write(mount.at("f"), b"after\n")
    assert sh("cat f", cwd=mount.path).stdout == "after\n"


def test_no_store(alone, mount_on):
    """The write cannot have been applied, so the errno must not suggest an unknown outcome."""
    mount = mount_on(alone, f"timeout={TIMEOUT}")
    put_old(alone, mount)
    wait_until("it is there", lambda: read(mount.at("f")) == b"old\n")
    mount.wait_idle()  # from now on, the kernel keeps its cached data
    assert read(mount.at("f")) == b"old\n"
    alone.kill9()
    wait_until("the mount has noticed", lambda: "event=mount.connection_lost" in mount.log())
    assert_fails(mount, "echo new > f", errno.EHOSTUNREACH)
    assert_logged(mount, "f", "")
    assert f"cannot connect to the store: {alone.client_url}: " in mount.last_error()["cause"]
    assert_fails(mount, "echo new >> f", errno.EHOSTUNREACH)
    assert_fails(mount, "echo new > g", errno.EHOSTUNREACH)
    assert_fails(mount, "cat .linearizable/f", errno.EHOSTUNREACH)
    assert sh("cat f", cwd=mount.path).stdout == "old\n", "what is cached can be read"


def fill(node):
    """Writes until the store is full."""
    with node.channel() as channel, pytest.raises(h2c.CallFailed):
        for i in range(100):
            kv.put(channel, b"fill/%d" % i, bytes(MIB))


FILES = "mkdir -p d/e; echo 1 > d/1; echo 2 > d/e/2; echo 3 > g"


def assert_can_remove(mount):
    """Checks that files can still be removed, which is how a user reacts to ENOSPC."""
    sh("rm g && rm -r d && [ ! -e g ] && [ ! -e d ]", cwd=mount.path)


def test_an_etcd_over_its_quota(tmp_path, mount_on):
    with servers.Node(programs.peer(ETCD), tmp_path, flags=["--quota-backend-bytes", str(8 * MIB)]) as node:
        mount = mount_on(node)
        write(mount.at("f"), b"old\n")
        sh(FILES, cwd=mount.path)
        fill(node)
        assert_fails(mount, "echo new > f", errno.ENOSPC)
        assert_logged(mount, "f", "etcdserver: mvcc: database space exceeded")
        assert_fails(mount, ": > f", errno.ENOSPC)
        assert sh("cat f", cwd=mount.path).stdout == "old\n"
        assert_can_remove(mount)


def test_a_raftd_whose_disk_is_about_to_be_full(raftd, tmp_path, mount_on):
    node = servers.Node(raftd, tmp_path, flags=["--memtable-bytes", str(4 * MIB)])
    try:
        disk = disks.Disk(tmp_path, node.data_dir, 200)
    except disks.NoDisk as why:
        pytest.skip(str(why))
    with disk, node:
        mount = mount_on(node)
        write(mount.at("f"), b"old\n")
        sh(FILES, cwd=mount.path)
        disk.fill(leave=14 * MIB)
        wait_until("it refuses", lambda: sh("echo new > h", cwd=mount.path, check=False).returncode)
        assert_fails(mount, "echo new > f", errno.ENOSPC)
        assert_fails(mount, ": > f", errno.ENOSPC)
        room = os.statvfs(mount.path)
        assert room.f_bavail == 0 < room.f_bfree, "df counts what cannot be written"
        assert "key=" in mount.log() and 'server="etcdserver: mvcc: database space exceeded"' in mount.log()
        assert sh("cat f", cwd=mount.path).stdout == "old\n"
        assert_can_remove(mount)


def test_a_value_that_is_too_large(store, mount_on):
    """The size lies well between the request limit and gRPC's 2 MiB, whose message differs."""
    mount = mount_on(store.leader())
    write(mount.at("f"), b"old\n")
    assert_fails(mount, "value=$(head -c 1800K /dev/zero | tr '\\0' x); echo $value > f", errno.EFBIG)
    assert_logged(mount, "f", "etcdserver: request is too large")
    assert mount.last_error()["path"] == "f" and "--max-request-bytes" in mount.last_error()["remedy"]
    assert sh("cat f", cwd=mount.path).stdout == "old\n"


def test_a_name_that_is_too_long(mount):
    assert_fails(mount, "echo new > $(printf %0256d 0)", errno.ENAMETOOLONG)
    sh("echo new > $(printf %0255d 0)", cwd=mount.path)


def test_a_file_that_is_removed_elsewhere(two):
    here, there = two
    write(here.at("f"), b"old\n")
    wait_until("both have it", lambda: read(there.at("f")))
    assert_fails(here, f"exec 3>>f; echo more >&3; rm {there.at('f')}; echo new >&3", errno.ESTALE)
    assert not os.path.exists(there.linearizable("f"))


def test_read_only_views_and_mounts(store, mount_on, mount):
    assert_fails(mount, "echo new > .watch/f", errno.EROFS)
    assert_fails(mount_on(store.leader(), "ro"), "echo new > f", errno.EROFS)
