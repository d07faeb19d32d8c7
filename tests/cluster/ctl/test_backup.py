# SPDX-License-Identifier: Apache-2.0
"""A backup is a single file that is rejected unless it is intact. A cluster restored from it has all the state of the old one."""

import datetime
import re
import subprocess
import time

import bulk
import h2c
import kv
import members
import programs
import pytest
import servers
from ctl.data_commands import run
from storage.store_space import compact

KEYS = {b"app/%d" % i: b"%d" % i * 500 for i in range(300)}
LEASE = "/etcdserverpb.Lease/Lease"
PATIENT = f"--command-timeout={servers.PATIENCE_SECONDS}s"


@pytest.fixture(scope="module")
def backup(raftd, tmp_path_factory):
    """A backup of a cluster with compacted history, a user and a lease."""
    etcdctl = programs.any_etcdctl()
    directory = tmp_path_factory.mktemp("old")
    path = directory / "saved"
    with servers.Cluster(raftd, 3, directory, flags=["--memtable-bytes=65536"]) as cluster:
        node = cluster.leader()
        with node.channel() as channel:
            for _ in range(3):
                for key, value in KEYS.items():
                    last = kv.put(channel, key, value)
            for i in range(100):
                kv.put(channel, b"gone/%d" % i, b"1")
                kv.delete(channel, b"gone/%d" % i)
        ctl = [etcdctl, PATIENT, "--endpoints", node.client_url]
        run(*ctl, "compaction", str(last), "--physical")
        run(*ctl, "user", "add", "root:secret")
        granted = run(*ctl, "lease", "grant", "3600").split()[1]
        run(*ctl, "put", "leased", "1", f"--lease={granted}")
        run(*ctl, "snapshot", "save", str(path))
    return path, granted, ctl


def test_a_restored_cluster_has_the_keys_leases_and_users(raftd, raftctl, backup, tmp_path):
    path, granted, (etcdctl, *_) = backup
    (tmp_path / "new").mkdir()
    assert "compacted" in run(raftctl, "snapshot", "status", path)
    with servers.Cluster(raftd, 3, tmp_path / "new") as cluster:
        cluster.stop()
        for node in cluster:
            node.wipe()
            run(raftctl, "snapshot", "restore", path, *node.command()[1:])
            assert "store     whole" in run(raftctl, "check", node.data_dir)
            assert "already contains a member's data" in run(raftctl, "snapshot", "restore", path, *node.command()[1:], ok=False)
        cluster.start()
        hashes = set()
        for node in cluster:
            with node.channel() as channel:
                assert all(kv.get(channel, key) == value for key, value in list(KEYS.items())[::17])
                assert kv.get(channel, b"gone/5") is None
                hashes.add(kv.hash_of(channel, kv.revision(channel)))
        assert len(hashes) == 1
        ctl = [etcdctl, PATIENT, "--endpoints", cluster.leader().client_url]
        assert granted in run(*ctl, "lease", "list")
        assert "root" in run(*ctl, "user", "list")
        run(*ctl, "lease", "revoke", granted)
        assert not run(*ctl, "get", "leased")


def test_a_restored_lease_lasts_its_ttl_after_a_keep_alive_and_a_leader_change(raftd, raftctl, tmp_path, clock):
    """The lease was granted at a higher log index than the new cluster reaches."""
    lease, ttl = 7, 1000
    with servers.Node(raftd, tmp_path, "old") as old, old.channel() as channel:
        for _ in range(100):
            kv.put(channel, b"k", b"")
        channel.call(LEASE + "Grant", h2c.field(1, ttl) + h2c.field(2, lease))
        run(raftctl, "--endpoints", old.client_url, "snapshot", "save", tmp_path / "saved")
    with servers.Cluster(raftd, 3, tmp_path, clock=clock) as cluster:
        cluster.stop()
        for node in cluster:
            node.wipe()
            run(raftctl, "snapshot", "restore", tmp_path / "saved", *node.command()[1:])
        cluster.start()
        clock.advance(ttl / 2)
        with cluster.leader().channel() as channel:
            channel.open(LEASE + "KeepAlive", h2c.field(1, lease))
            assert channel.message()[3] == [ttl]
        cluster.leader().stop()
        assert h2c.parse(cluster.leader().call(LEASE + "TimeToLive", h2c.field(1, lease)))[3][0] > ttl * 0.75


def watch_from(node, revision):
    """Watches all keys, and returns the first response that has events or cancels the watch."""
    with node.channel(servers.PATIENCE_SECONDS) as channel:
        channel.open(kv.WATCH, h2c.field(1, h2c.field(1, b"\0") + h2c.field(2, b"\0") + h2c.field(3, revision)))
        while True:
            answer = channel.message()
            if answer.get(4) or answer.get(11):
                return answer


def test_a_revision_bump_invalidates_the_revisions_of_the_old_cluster(raftd, raftctl, backup, tmp_path):
    """The new revision is above any that clients have seen, and older ones are compacted. This also holds on a member that joins later."""
    path, granted, (etcdctl, *_) = backup
    old = int(re.search(r"revision +(\d+)", run(raftctl, "snapshot", "status", path))[1])
    bump = ["--bump-revision", "1000000000", "--mark-compacted"]
    (tmp_path / "new").mkdir()
    with servers.Cluster(raftd, 3, tmp_path / "new") as cluster:
        cluster.stop()
        for node in cluster:
            node.wipe()
            for half, missing in ((bump[:2], "--mark-compacted"), (bump[2:], "--bump-revision")):
                assert f"needs {missing}" in run(raftctl, "snapshot", "restore", path, *half, *node.command()[1:], ok=False)
            run(raftctl, "snapshot", "restore", path, *bump, *node.command()[1:])
        cluster.start()
        now = old + 1000000000
        for node in cluster:
            with node.channel() as channel:
                assert kv.revision(channel) == now
                with pytest.raises(h2c.CallFailed):
                    kv.get(channel, b"app/1", revision=old)
            for revision in (1, old, old + 1, now - 1):
                assert watch_from(node, revision)[5] == [now]
        with cluster[0].channel() as channel:
            assert kv.put(channel, b"app/1", b"new") == now + 1
        event = h2c.parse(watch_from(cluster[1], now)[11][0])
        assert h2c.parse(event[2][0])[1] == [b"app/1"]
        later = members.joiner(cluster, "later")
        try:
            members.let_in(cluster.leader(), later)
            later.wait_ready()
            assert len(kv.hashes([*cluster, later], servers.PATIENCE_SECONDS)) == 1
            assert watch_from(later, now - 1)[5] == [now]
            ctl = [etcdctl, PATIENT, "--endpoints", later.client_url]
            assert granted in run(*ctl, "lease", "list") and "root" in run(*ctl, "user", "list")
            assert run(*ctl, "get", "leased", "--print-value-only") == "1\n"
        finally:
            later.close()


def test_raftctl_saves_a_backup_and_keeps_the_old_file_on_failure(node, raftctl, tmp_path):
    begun = int(time.time())
    with node.channel() as channel:
        for i in range(300):
            kv.put(channel, b"key/%d" % i, b"%d" % i * 5000)
    endpoints = ["--endpoints", f"127.0.0.1:{servers.free_port()},{node.client_url}"]  # raftctl uses the first endpoint that responds
    run(raftctl, "snapshot", "save", tmp_path / "saved", PATIENT, *endpoints)
    status = run(raftctl, "snapshot", "status", tmp_path / "saved")
    written = datetime.datetime.fromisoformat(re.search(r"last write (\S+)", status)[1])
    assert "revision   301" in status and begun - 1 <= written.timestamp() <= time.time() + 1
    before = (tmp_path / "saved").read_bytes()
    node.stop()
    assert "cannot connect to" in run(raftctl, "snapshot", "save", tmp_path / "saved", "--command-timeout=1s", *endpoints, ok=False)
    assert "cannot write the file" in run(raftctl, "snapshot", "save", tmp_path / "none" / "saved", *endpoints, ok=False)
    assert (tmp_path / "saved").read_bytes() == before and not list(tmp_path.glob("*.part"))


def test_a_member_without_a_quorum_saves_what_it_has_and_warns(raftd, raftctl, tmp_path, clock):
    with servers.Cluster(raftd, 3, tmp_path, clock=clock) as cluster:
        node = cluster.followers()[0]
        with node.channel() as channel:
            kv.put(channel, b"a", b"1")
        command = [raftctl, "--endpoints", node.client_url, "snapshot", "save", tmp_path / "saved"]
        assert not subprocess.run(command, capture_output=True, timeout=servers.PATIENCE_SECONDS, check=True).stderr
        for other in set(cluster) - {node}:
            other.kill9()
        with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True) as saving:
            members.wait_until(lambda: clock.advance(1) or saving.poll() is not None, "the backup ends")
            output, warning = saving.communicate()
    assert saving.returncode == 0 and "saved" in output
    assert re.search(r"may lack recent writes; its last write is from \d{4}-", warning)


@pytest.mark.full
def test_raftctl_notices_that_a_member_of_etcd_has_no_quorum(raftctl, tmp_path):
    """etcd sends what it has, without a mark."""
    with servers.Cluster(programs.peer("etcd-3.7.1"), 2, tmp_path) as cluster:
        cluster[0].call(kv.PUT, kv.put_message(b"a", b"1"))
        cluster[1].kill9()
        for path in (tmp_path / "saved", "-"):
            command = [raftctl, "--endpoints", cluster[0].client_url, "--command-timeout=1s", "snapshot", "save", path]
            done = subprocess.run(command, capture_output=True, timeout=servers.PATIENCE_SECONDS, check=False)
            assert done.returncode == 0 and b"may lack recent writes" in done.stderr, done.stderr
    assert (tmp_path / "saved").exists()


def test_a_backup_of_a_lagging_member_has_every_acknowledged_write(cluster, raftctl, tmp_path):
    leader, lagging = cluster.leader(), cluster.followers()[0]
    lagging.stop()
    with leader.channel() as channel:
        last = kv.put(channel, b"a", b"1")
    for other in cluster.running():
        other.pause()
    lagging.start(wait=False)
    members.wait_until(lagging.can_connect, "it listens")
    with lagging.channel(servers.PATIENCE_SECONDS) as channel:
        channel.send("/etcdserverpb.Maintenance/Snapshot")
        lagging.call(kv.STATUS)  # the first call has arrived
        for other in set(cluster) - {lagging}:
            other.resume()
        responses = [channel.message()]
        while responses[-1].get(2):
            responses.append(channel.message())
    (tmp_path / "saved").write_bytes(b"".join(response.get(3, [b""])[0] for response in responses))
    assert f"revision   {last}\n" in run(raftctl, "snapshot", "status", tmp_path / "saved")


def test_a_backup_skips_thousands_of_consecutive_compacted_records(node, raftctl, tmp_path):
    for count in (10000, 3000):
        bulk.load(node, ((b"key/%d" % i, b"%d" % count) for i in range(count)), connections=1)
    with node.channel() as channel:
        last = kv.put(channel, b"last", b"1")
    compact(node, last, physical=True)
    run(raftctl, "snapshot", "save", tmp_path / "saved", PATIENT, "--endpoints", node.client_url)
    assert f"revision   {last}" in run(raftctl, "snapshot", "status", tmp_path / "saved")


def test_saving_a_backup_of_etcd_names_its_format(raftctl, tmp_path):
    with servers.Node(programs.peer("etcd-3.7.1"), tmp_path, "etcd") as etcd:
        assert "this is an etcd snapshot" in run(raftctl, "snapshot", "save", tmp_path / "saved", PATIENT, "--endpoints", etcd.client_url)


def test_a_wrong_argument_count_prints_the_usage(raftctl):
    for words, reason in ((["a", "b"], "too many"), ([], "too few")):
        assert f"{reason} arguments: raftctl snapshot status takes FILE" in run(raftctl, "snapshot", "status", *words, ok=False)


def test_the_cluster_id_depends_on_the_revision_bump(node, raftctl, tmp_path):
    run(raftctl, "snapshot", "save", tmp_path / "saved", PATIENT, "--endpoints", node.client_url)

    def cluster_of(name, *bump):
        directory = tmp_path / name
        run(raftctl, "snapshot", "restore", tmp_path / "saved", *bump, f"--data-dir={directory}")
        return (directory / "member" / "identity").read_bytes()[16:24]

    bumps = [(), ("--bump-revision=5", "--mark-compacted"), ("--bump-revision=6", "--mark-compacted")]
    first, again = ([cluster_of(f"{i}{n}", *bump) for i, bump in enumerate(bumps)] for n in range(2))
    assert first == again and len(set(first)) == len(bumps)


def test_a_corrupt_or_truncated_backup_is_rejected(raftctl, backup, tmp_path):
    path = backup[0]
    data = path.read_bytes()
    other = tmp_path / "other"
    for bad in (
        data[:-1],
        data[:-512],
        data[: len(data) // 2] + b"\0" + data[len(data) // 2 + 1 :],
        data[:40],
        b"",
        b"SQLite format 3\0" * 100,
    ):
        other.write_bytes(bad)
        assert f"raftctl: {other}: " in run(raftctl, "snapshot", "status", other, ok=False)
        assert f"raftctl: {other}: " in run(raftctl, "snapshot", "restore", other, f"--data-dir={tmp_path}/none", ok=False)
        assert not (tmp_path / "none").exists()
