# SPDX-License-Identifier: Apache-2.0
"""Clients of a member that responds but cannot serve. Each has that member as its first endpoint."""

import contextlib
import errno
import fcntl
import shutil
import subprocess

import certificates
import disks
import kv
import mounts
import network
import programs
import pytest
import raftctl
import servers
import syncing
from conftest import read, refusal, sh, wait_until, write
from gateway import Gateway

RESOURCE_EXHAUSTED, DATA_LOSS = 8, 15


def endpoints(cluster, first):
    return ",".join(node.client_url for node in sorted(cluster, key=lambda node: node is not first))


def put(node, key, value):
    node.call(kv.PUT, kv.put_message(key.encode(), value), servers.PATIENCE_SECONDS)


@pytest.fixture
def cluster(program, tmp_path):
    """Of raftd or etcd. Clients reach a member by its Unix socket, even if it is cut off."""
    if reason := network.why_not():
        pytest.skip(reason)
    with network.Network(3) as net, servers.Cluster(program, 3, tmp_path, hosts=net.hosts) as made:
        yield made


def test_clients_leave_a_member_that_is_cut_off(cluster, mount_on, prefix):
    unfit, healthy = cluster.followers()
    source = endpoints(cluster, unfit)
    put(unfit, f"{prefix}f", b"old")
    idle, holder = mount_on(None, source=source), mount_on(None, source=source)
    assert read(idle.at("f")) == b"old"
    with open(holder.at("lock"), "wb", buffering=0) as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        unfit.host.cut()
        put(healthy, f"{prefix}f", b"new")
        assert raftctl.run(source, "get", f"{prefix}f") == "new"
        for mount in idle, holder:
            wait_until(mount.log_tail, lambda mount=mount: read(mount.at("f")) == b"new")
        lock.write(b"fails with ENOLCK if the lock was lost")
    assert "mount.member_left" in idle.log()


@pytest.fixture
def near_and_far(raftd, tmp_path):
    """A member without a leader, and the endpoints for its host: that member, then one that has /app/f and is 200 ms away."""
    if reason := network.why_not():
        pytest.skip(reason)
    with network.Network(2) as net:
        far, near = net.hosts
        member = servers.Node(raftd, tmp_path, host=far)
        url = f"http://{far.address}:{member.client_port}"
        member.flags = ["--listen-client-urls", f"{member.client_url},{url}"]
        lonely = servers.Node(raftd, tmp_path, "lonely", host=near)
        lonely.initial_cluster += f",absent=http://{near.address}:1"
        far.delay(100)
        with member, contextlib.closing(lonely):
            lonely.start(wait=False)
            wait_until(lonely.log_tail, lonely.can_connect)
            put(member, "/app/f", b"value")
            yield lonely, f"{lonely.client_url},{url}"


@pytest.mark.full
@pytest.mark.parametrize("fault", ["leaderless", "frozen"])
def test_clients_move_from_a_near_member_to_a_distant_one(raftfs, near_and_far, fault):
    near, source = near_and_far
    if fault == "frozen":
        near.pause()
    with mounts.Mount(raftfs, source, ["wait=100"], host=near.host) as mount:
        assert read(mount.linearizable("app/f")) == b"value"
    command = ["env", "ETCDCTL_DIAL_TIMEOUT=5s", *raftctl.command(source, "get", "/app/f")]
    assert subprocess.check_output(command, preexec_fn=near.host.enter) == b"value"


def test_a_sync_leaves_a_current_member_that_rejects_its_watch(raftd_cluster, prefix, tmp_path):
    node = raftd_cluster.leader()
    put(node, f"{prefix}app/f", b"value")
    with (
        Gateway(node.client_port) as unfit,
        unfit.refusing("Watch/Watch", RESOURCE_EXHAUSTED, "too many watches"),
        contextlib.closing(syncing.Sync(f"{unfit.url},{node.client_url}", tmp_path, "host", path=f"{prefix}app")) as sync,
    ):
        sync.wait_for({"f": "value"})


@pytest.mark.full
def test_a_sync_that_distrusts_its_member_reads_a_corrected_ca_file(raftd, tmp_path):
    ca, wrong = (certificates.Authority(tmp_path / name, name) for name in ("ca", "wrong"))
    pair = ca.issue("host")
    options = f"--cacert={wrong.cert}", f"--cert={pair.cert}", f"--key={pair.key}", "--command-timeout=2s"
    with (
        servers.Node(raftd, tmp_path, ca=ca) as node,
        contextlib.closing(syncing.Sync(node.client_url, tmp_path, "host", *options)) as sync,
    ):
        put(node, "/app/f", b"value")
        sync.wait_logged("sync.store_failed")
        shutil.copy(ca.cert, wrong.cert)
        sync.wait_for({"f": "value"})


@pytest.mark.full
def test_a_mount_stays_if_no_member_is_current(cluster, mount_on, prefix):
    put(cluster[0], f"{prefix}f", b"old")
    mount = mount_on(None, "timeout=6", source=cluster.endpoints())
    for node in cluster:
        node.host.cut()
    for _ in range(2):
        assert refusal(lambda: read(mount.linearizable("f"))) == errno.ETIMEDOUT
    assert read(mount.at("f")) == b"old" and "connection_lost" not in mount.log()


@pytest.mark.full
@pytest.mark.parametrize("program", ["raftd"], indirect=True)
def test_a_user_with_one_prefix_logs_in_elsewhere(cluster, raftfs, tmp_path):
    unfit, healthy = cluster.followers()
    put(healthy, "/app/f", b"old")
    for words in (
        "user add root:secret",
        "user grant-role root root",
        "user add app:secret",
        "role add app",
        "role grant-permission app read --prefix /app/",
        "user grant-role app app",
        "auth enable",
    ):
        sh(f"{programs.any_etcdctl()} --endpoints={healthy.client_url} {words}")
    (tmp_path / "login").write_text("secret\n")
    (tmp_path / "login").chmod(0o600)
    source, options = endpoints(cluster, unfit), ["prefix=/app/", "user=app", f"credentials={tmp_path}/login", "wait=60"]
    with mounts.Mount(raftfs, source, options) as before:
        unfit.host.cut()
        assert raftctl.run(source, "get", "/app/f", "--user=app:secret") == "old"
        with mounts.Mount(raftfs, source, options) as after:
            assert read(before.linearizable("f")) == read(after.linearizable("f")) == b"old"


@pytest.mark.full
def test_reads_outlast_a_member_that_reports_corruption(raftd_cluster, mount_on, prefix):
    node = raftd_cluster.leader()
    put(node, f"{prefix}f", b"value")
    with Gateway(node.client_port) as unfit:
        source = f"{unfit.url},{node.client_url}"
        mount = mount_on(None, source=source)
        rejection = DATA_LOSS, "etcdserver: corrupt cluster"
        with unfit.refusing("KV/Range", *rejection), unfit.refusing("KV/Txn", *rejection):
            assert read(mount.at("f")) == read(mount_on(None, source=source).at("f")) == b"value"
            assert raftctl.run(source, "get", f"{prefix}f") == "value"


@pytest.mark.full
@pytest.mark.parametrize("program", ["raftd"], indirect=True)
def test_clients_pass_over_a_member_that_repairs_itself(cluster, mount_on, prefix):
    unfit = cluster.followers()[0]
    for value in b"a byte of this flips", b"value":
        put(unfit, f"{prefix}f", value)
    cluster.wait_idle()
    unfit.kill9()
    for log in unfit.files("member/wal/*.wal"):
        log.write_bytes(log.read_bytes().replace(b"this flips", b"This flips"))
    unfit.host.cut()  # so that the repair does not end
    unfit.start(wait=False)
    wait_until(unfit.log_tail, lambda: unfit.files("member/repairing") and unfit.can_connect())
    assert "no leader" in raftctl.refusal(unfit, "get", f"{prefix}f")  # from now on, it rejects calls instead of holding them
    write(mount_on(None, source=endpoints(cluster, unfit)).at("f"), b"new")
    assert raftctl.run(endpoints(cluster, unfit), "get", f"{prefix}f") == "new"


@pytest.fixture
def small_disk(raftd, tmp_path):
    """Yields a cluster, and the disk of its first member, which is a follower."""
    made = servers.Cluster(raftd, 3, tmp_path)
    try:
        disk = disks.Disk(tmp_path, made[0].data_dir, 120)
    except disks.NoDisk as reason:
        pytest.skip(str(reason))
    with disk, made:
        if made.leader() is made[0]:
            made[0].stop()
            made[0].start()
        yield made, disk


@pytest.mark.full
def test_a_follower_with_a_full_disk(small_disk, mount_on, prefix, tmp_path):
    cluster, disk = small_disk
    put(cluster[0], f"{prefix}app/f", b"old")
    bounded = mount_on(cluster[0], "max_staleness=3")
    reader, writer = (mount_on(None, source=cluster.endpoints()) for _ in range(2))
    with (
        contextlib.closing(syncing.Sync(cluster, tmp_path, "moving", path=f"{prefix}app")) as moving,
        contextlib.closing(syncing.Sync(cluster[0], tmp_path, "stuck", path=f"{prefix}app")) as stuck,
    ):
        for sync in moving, stuck:
            sync.wait_for({"f": "old"})
        assert read(bounded.at("app/f")) == read(reader.at("app/f")) == b"old"
        disk.fill(leave=0)
        wait_until("writes are rejected", lambda: refusal(lambda: write(writer.at("w"), b"x")) == errno.ENOSPC)
        wait_until(writer.log_tail, lambda: not refusal(lambda: write(writer.at("w"), b"x")))
        for _ in range(40):  # more than the follower's log has space for
            put(cluster[1], "filler", bytes(1 << 20))
        put(cluster[1], f"{prefix}app/f", b"new")
        wait_until("reads fail", lambda: refusal(lambda: read(bounded.at("app/f"))) == errno.ESTALE)
        assert refusal(lambda: read(mount_on(cluster[0], "max_staleness=1000").at("app/f"))) == errno.ESTALE
        wait_until(reader.log_tail, lambda: read(reader.at("app/f")) == b"new")
        moving.wait_for({"f": "new"})
        stuck.wait_logged("sync.store_failed")
        disk.empty()
        wait_until("reads resume", lambda: not refusal(lambda: read(bounded.at("app/f"))))
        assert read(bounded.at("app/f")) == b"new"
