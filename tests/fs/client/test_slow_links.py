# SPDX-License-Identifier: Apache-2.0
"""Clients with default timeouts, behind links on which one file takes longer than those timeouts and than a lock's lease."""

import concurrent.futures
import contextlib
import errno
import fcntl
import itertools
import os
import random
import struct
import subprocess
import threading

import certificates
import h2c
import h2raw
import kv
import mounts
import network
import programs
import pytest
import raftctl
import servers
import syncing
from conftest import ETCD, PATIENT, read, refusal, wait_until, write

LARGE = random.Random(1).randbytes(1_400_000)  # 12 s at 1 Mbit/s
ONCE = 1.5 * len(LARGE)  # with headers and retransmissions
INITIAL_WINDOW_SIZE, CONNECTION_WINDOW_BYTES = 4, 65535
RELEASE = "e79a464"
STORES = ["tls", *(pytest.param(name, marks=pytest.mark.full) for name in ("raftd", ETCD))]


@pytest.fixture
def net():
    if reason := network.why_not_limited():
        pytest.skip(reason)
    with network.Network(3) as made:
        yield made


class Site:
    """A host behind a link of 1 Mbit/s to a member. The test itself reaches the member without a limit."""

    def __init__(self, program, net, directory, has_tls):
        self.host = net.hosts[1]
        self.host.limit(1)
        self.node = servers.Node(program, directory, host=net.hosts[0])
        self.url = f"{'https' if has_tls else 'http'}://{net.hosts[0].address}:{self.node.client_port}"
        self.node.flags = ["--listen-client-urls", f"{self.node.client_url},{self.url}"]
        self.tls_options = []
        if has_tls:
            ca = certificates.Authority(directory / "ca")
            pair = ca.issue("member", hosts=[f"IP:{net.hosts[0].address}"])
            self.node.flags += [f"--cert-file={pair.cert}", f"--key-file={pair.key}"]
            self.tls_options = [f"cacert={ca.cert}"]

    def mount(self, raftfs, *options):
        return mounts.Mount(raftfs, self.url, ["prefix=/app/", *self.tls_options, *options], host=self.host)

    def raftctl(self, *words, **options):
        return run_raftctl(self.url, *words, *(f"--{option}" for option in self.tls_options), preexec_fn=self.host.enter, **options)


@pytest.fixture
def site(request, raftd, net, tmp_path):
    name = getattr(request, "param", "raftd")
    made = Site(raftd if name in ("raftd", "tls") else programs.peer(name), net, tmp_path, name == "tls")
    with made.node:
        yield made


def run_raftctl(url, *words, **options):
    return subprocess.run([raftctl.find(), *words, f"--endpoints={url}"], capture_output=True, timeout=240, check=False, **options)


def put(node, name, value):
    node.call(kv.PUT, kv.put_message(b"/app/" + name, value))


def get(node, name):
    with node.channel(servers.PATIENCE_SECONDS) as channel:
        return kv.get(channel, b"/app/" + name)


def tree_of(directory, names):
    syncing.fill(directory, {})
    for name in names:
        (directory / name).write_bytes(LARGE)
    return directory


@contextlib.contextmanager
def repeating(action):
    """Calls the action five times a second on another thread."""
    done = threading.Event()

    def repeat():
        while not done.wait(0.2):
            action()

    with concurrent.futures.ThreadPoolExecutor() as pool:
        result = pool.submit(repeat)
        try:
            yield
        finally:
            done.set()
        result.result()


@contextlib.contextmanager
def keeping_a_lock(mount):
    with open(mount.at("lock"), "wb", buffering=0) as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        yield
        lock.write(b"fails with ENOLCK if the lock was lost")
    assert "lock_lost" not in mount.log() and "connection_lost" not in mount.log()


@pytest.mark.parametrize("site", STORES, indirect=True)
def test_a_mount_transfers_each_file_once_and_keeps_its_lock(site, raftfs):
    put(site.node, b"in/down", LARGE)
    with site.mount(raftfs, "commit=close") as mount, keeping_a_lock(mount), concurrent.futures.ThreadPoolExecutor() as pool:
        download = pool.submit(read, mount.at("in/down"))
        write(mount.at("up"), LARGE)
        assert download.result() == LARGE
        assert mount.counters()["store_sent_bytes"] < ONCE
    assert get(site.node, b"up") == LARGE


@pytest.mark.full
def test_a_router_that_queues_for_seconds(net, site, raftfs):
    """With Linux's default congestion control. BBR can slow the upload to 10 kB/s here, which loses the lock (design/races.md)."""
    for host, other in itertools.permutations(net.hosts[:2]):
        host.ip_batch(f"route add {other.address} dev eth0 congctl cubic")
    site.host.limit(1, queue_ms=2000)
    test_a_mount_transfers_each_file_once_and_keeps_its_lock(site, raftfs)


@pytest.mark.full
def test_a_running_sync_downloads_a_publication_once(site, tmp_path):
    put(site.node, b"old", b"")
    command = [raftctl.find(), "sync", "/app", tmp_path / "copy", f"--endpoints={site.url}"]
    with subprocess.Popen(command, stderr=subprocess.PIPE, preexec_fn=site.host.enter) as sync:
        try:
            wait_until("the host reports", lambda: list(syncing.states(site.node).values()) == ["applied"])
            raftctl.run(site.node, "publish", tree_of(tmp_path / "tree", ["old", "f"]), "/app", "--wait")
        finally:
            sync.terminate()
        assert b"store_failed" not in sync.stderr.read()
    assert read(tmp_path / "copy/f") == LARGE and site.host.traffic()[0] < len(LARGE) + ONCE


@pytest.mark.full
def test_small_calls_overtake_a_download(site, raftfs):
    put(site.node, b"in/large", LARGE)
    with site.mount(raftfs, "max_staleness=6") as mount, concurrent.futures.ThreadPoolExecutor() as pool:
        download = pool.submit(read, mount.at("in/large"))
        wait_until("the download runs", lambda: site.host.traffic()[0] > 50_000)
        write(mount.at("small"), b"x")
        assert site.host.traffic()[0] < len(LARGE)
        assert download.result() == LARGE and site.host.traffic()[0] < ONCE
        assert "staleness_exceeded" not in mount.log()


@pytest.mark.parametrize("protocol", ["grpc", "http"])
def test_a_small_response_overtakes_a_large_one(raftd, tmp_path, protocol):
    def start(key):
        if protocol == "grpc":
            stream = client.open(kv.RANGE, h2c.grpc_frame(h2c.field(1, key.encode())))
        else:
            stream = client.open(
                None, None, headers=h2raw.request_headers(f"/kv{key}", method="GET", authority="localhost", content_type=None)
            )
        client.read_until(lambda: stream in client.answers)
        assert client.answers[stream].header(":status") == "200"
        return client.answers[stream]

    with servers.Node(raftd, tmp_path) as node, h2raw.RawConnection(node.client_port, source="127.0.0.2") as client:
        put(node, b"large", LARGE)
        put(node, b"small", b"x")
        client.send(h2raw.frame(h2raw.SETTINGS, payload=struct.pack(">HI", INITIAL_WINDOW_SIZE, 2 * len(LARGE))))
        large = start("/app/large")
        client.read_until(lambda: len(large.body) == CONNECTION_WINDOW_BYTES)
        small = start("/app/small")
        client.send(h2raw.frame(h2raw.WINDOW_UPDATE, payload=struct.pack(">I", 20_000)))
        client.read_until(lambda: len(large.body + small.body) == CONNECTION_WINDOW_BYTES + 20_000)
        assert small.body


@pytest.mark.full
def test_uploads_that_share_the_link_for_over_a_minute(site, raftfs):
    with site.mount(raftfs, "commit=close") as mount, keeping_a_lock(mount), concurrent.futures.ThreadPoolExecutor(6) as pool:
        list(pool.map(lambda n: write(mount.at(f"f{n}"), LARGE), range(6)))
    assert [get(site.node, b"f%d" % n) == LARGE for n in range(6)] == [True] * 6


@pytest.mark.full
@pytest.mark.parametrize("site", STORES, indirect=True)
def test_publish_sync_and_save(site, tmp_path):
    for words in ("publish", tree_of(tmp_path / "tree", "f"), "/app"), ("sync", "--once", "/app", tmp_path / "copy"):
        done = site.raftctl(*words)
        assert done.returncode == 0, done
    assert read(tmp_path / "copy/f") == LARGE and max(site.host.traffic()) < ONCE
    done = site.raftctl("snapshot", "save", tmp_path / "backup")
    assert done.returncode == 0, done


@pytest.mark.full
@pytest.mark.parametrize("role", ["leader", "follower"])
def test_slow_links_between_the_members(raftd, raftfs, net, tmp_path, role):
    with servers.Cluster(raftd, 3, tmp_path, hosts=net.hosts) as cluster:
        servers.wait_version_raised(cluster)
        member = cluster.leader() if role == "leader" else cluster.followers()[0]
        source = ",".join(node.client_url for node in sorted(cluster, key=lambda node: node is not member))
        for host in net.hosts:
            host.limit(1)
        with mounts.Mount(raftfs, source, ["prefix=/app/", "commit=close"]) as mount, keeping_a_lock(mount):
            write(mount.at("f"), LARGE)
            done = run_raftctl(source, "publish", tree_of(tmp_path / "tree", "f"), "/app/published")
            assert done.returncode == 0, done
        assert get(member, b"f") == get(member, b"published/f") == LARGE


def listen_on_hosts(cluster):
    """Returns a URL of each member for the other hosts."""
    urls = {node: f"http://{node.host.address}:{node.client_port}" for node in cluster}
    for node, url in urls.items():
        node.flags += ["--listen-client-urls", f"{node.client_url},{url}"]
    return urls


@pytest.mark.full
@pytest.mark.parametrize("is_at_its_site", [False, True])
def test_a_host_leaves_a_member_with_a_slow_link_only_for_one_on_its_own_side(raftd, raftfs, net, tmp_path, is_at_its_site):
    central, remote, client = net.hosts
    cluster = servers.Cluster(raftd, 3, tmp_path, hosts=[remote, central, central])
    slow, fast, _ = cluster
    slow.flags.append("--tiebreaker")
    urls, file_count = listen_on_hosts(cluster), 3  # 36 s
    with cluster, mounts.Mount(raftfs, ",".join(urls.values()), ["prefix=/app/"], host=client) as mount:
        servers.wait_version_raised(cluster)
        wait_until("another member leads", lambda: cluster.leader() is not slow)
        write(mount.at("f"), b"old")
        (central if is_at_its_site else remote).limit(1)
        for n in range(file_count):
            fast.call(kv.PUT, kv.put_message(b"/other/%d" % n, LARGE), servers.PATIENCE_SECONDS)
        put(fast, b"f", b"new")
        wait_until(mount.log_tail, lambda: read(mount.at("f")) == b"new")
        assert kv.get(slow, b"/app/f", serializable=True) == (b"new" if is_at_its_site else b"old")


@pytest.mark.full
def test_distant_clients_and_those_with_limits_do_not_wait_for_a_backlog(raftd, raftfs, net, tmp_path):
    cluster, file_count = servers.Cluster(raftd, 3, tmp_path, hosts=net.hosts), 30  # 6 minutes
    urls = listen_on_hosts(cluster)
    with cluster, contextlib.ExitStack() as stack:
        servers.wait_version_raised(cluster)
        slow, fast = cluster.followers()
        slow.host.delay(10)
        put(slow, b"f", b"old")
        second = tmp_path / "second.sock"  # appears when all mounts are on the slow member
        local = f"{slow.client_url},{urls[cluster.leader()]}"  # without a limit, a mount would stay on its own machine

        def mount(source, *options):
            return stack.enter_context(mounts.Mount(raftfs, source, ["prefix=/app/", *options], host=fast.host))

        leaving = mount(f"{urls[slow]},unix://{second}"), mount(local, "timeout=40"), mount(local, "max_staleness=40")
        second.symlink_to(fast.socket_path)
        slow.host.limit(1)
        for n in range(file_count):
            fast.call(kv.PUT, kv.put_message(b"/other/%d" % n, LARGE), servers.PATIENCE_SECONDS)
        put(fast, b"f", b"new")
        assert raftctl.run(f"{slow.client_url},{fast.client_url}", "get", "/app/f", "--command-timeout=60s") == "new"
        for one in leaving:
            wait_until(one.log_tail, lambda one=one: read(one.at("f")) == b"new")
        assert slow.host.traffic()[0] < file_count * len(LARGE)


@pytest.mark.full
def test_a_timeout_that_the_user_has_set_is_a_deadline(site, raftfs):
    put(site.node, b"large", LARGE)
    done = site.raftctl("get", "/app/large", "--command-timeout=5s")
    assert done.returncode == 1 and b"timed out" in done.stderr, done
    with site.mount(raftfs, "timeout=5") as mount:
        assert refusal(lambda: read(mount.at("large"))) == errno.ETIMEDOUT


@pytest.mark.full
def test_a_transfer_that_stops_times_out(site, raftfs):
    put(site.node, b"large", LARGE)
    with site.mount(raftfs) as mount, concurrent.futures.ThreadPoolExecutor() as pool:
        download = pool.submit(read, mount.at("large"))
        wait_until("the download runs", lambda: site.host.traffic()[0] > 200_000)
        site.host.cut()
        assert refusal(download.result) in (errno.ETIMEDOUT, errno.EHOSTUNREACH)


@pytest.mark.full
def test_a_mount_of_the_last_release_accepts_reports_of_progress(site):
    with site.mount(programs.peer(f"raftfs-{RELEASE}"), PATIENT) as mount:
        write(mount.at("f"), LARGE[:400_000])
        put(site.node, b"f", LARGE[-20_000:])
        wait_until("the new value", lambda: read(mount.at("f")) == LARGE[-20_000:])
        assert "connection_lost" not in mount.log()


@pytest.mark.full
@pytest.mark.parametrize("options", [(), ("inotify",)])
def test_a_file_that_is_replaced_during_each_download_can_be_opened(site, raftfs, options):
    content = LARGE[:200_000]
    with mounts.Mount(raftfs, site.node.client_url, ["prefix=/app/", PATIENT]) as near, site.mount(raftfs, *options) as far:

        def replace():
            write(near.at("new"), content)
            os.rename(near.at("new"), near.at("f"))

        replace()
        with repeating(replace):
            assert read(far.at("f")) == read(far.linearizable("f")) == content


@pytest.mark.full
def test_a_put_is_retried_after_a_conflict_during_its_upload(site):
    with concurrent.futures.ThreadPoolExecutor() as pool:
        upload = pool.submit(site.raftctl, "put", "/app/f", input=LARGE[:800_000])
        wait_until("the upload runs", lambda: site.host.traffic()[1] > 50_000)
        put(site.node, b"f", b"other")
        assert upload.result().returncode == 0, upload.result().stderr
    assert get(site.node, b"f") == LARGE[:800_000]


@pytest.mark.full
def test_a_mount_that_is_stopped_finishes_its_uploads(site, raftfs):
    with site.mount(raftfs, "commit=close") as mount:
        descriptors = [os.open(mount.at(f"f{n}"), os.O_WRONLY | os.O_CREAT) for n in range(3)]
        for fd in descriptors:
            os.write(fd, LARGE)
        mount.process.terminate()
        mount.process.wait(120)
        for fd in descriptors:
            with contextlib.suppress(OSError):
                os.close(fd)
    assert [get(site.node, b"f%d" % n) == LARGE for n in range(3)] == [True] * 3


@pytest.mark.full
def test_calls_fail_without_a_quorum_while_a_download_runs(raftd, raftfs, net, tmp_path):
    cluster = servers.Cluster(raftd, 2, tmp_path, hosts=net.hosts)
    member, host = cluster[0], net.hosts[2]
    url = f"http://{member.host.address}:{member.client_port}"
    member.flags += ["--listen-client-urls", f"{member.client_url},{url}"]
    with cluster, concurrent.futures.ThreadPoolExecutor(8) as pool:
        for name in b"a/large", b"b/large", b"f":
            put(member, name, LARGE if b"/" in name else b"")
        host.limit(1)
        with mounts.Mount(raftfs, url, ["prefix=/app/"], host=host) as mount:
            cluster[1].kill9()
            downloads = [pool.submit(read, mount.at(name, "large")) for name in "ab"]
            calls = [lambda: read(mount.linearizable("f")), *[lambda: write(mount.at("f"), b"x")] * 5]
            assert set(pool.map(refusal, calls)) == {errno.ETIMEDOUT}
            assert not any(download.done() for download in downloads)


@pytest.mark.full
@pytest.mark.parametrize("site", ["tls"], indirect=True)
def test_the_offline_cache_gets_large_files_that_were_never_opened(site, raftfs, tmp_path):
    put(site.node, b"before", LARGE)
    with site.mount(raftfs, f"keep={tmp_path}/keep") as mount:
        put(site.node, b"after", LARGE[:100_000])
        wait_until("the download ends", lambda: site.host.traffic()[0] > len(LARGE))
        mount.wait_idle()
        assert site.host.traffic()[0] < ONCE and "connection_lost" not in mount.log()
        site.node.kill9()
        assert read(mount.at("before")) == LARGE and read(mount.at("after")) == LARGE[:100_000]
