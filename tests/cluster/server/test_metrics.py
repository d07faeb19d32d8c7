# SPDX-License-Identifier: Apache-2.0
"""/metrics, and the listeners of --listen-metrics-urls."""

import contextlib
import fnmatch
import os
import pathlib
import re
import socket
import time

import certificates
import h2c
import kv
import preload
import programs
import pytest
import scraping
import servers
import web
from conftest import refused
from scraping import get, scrape
from waiting import wait_until

PUT = "/etcdserverpb.KV/Put"
WATCH = "/etcdserverpb.Watch/Watch"
KUBEADM_PROBES = ["/livez", "/readyz", "/health?exclude=NOSPACE&serializable=true", "/health?serializable=false"]
EXPIRY = "raftd_certificate_expiry_timestamp_seconds"


def of(node):
    return scrape(node.client_port)


def id_of(node):
    return f"{node.ids()[0]:x}"


def add_metrics_port(node, scheme="http"):
    port = servers.free_port()
    node.flags.append(f"--listen-metrics-urls={scheme}://127.0.0.1:{port}")
    return port


def test_calls_are_counted_by_method_and_code(node):
    before = of(node)
    with node.channel() as channel:
        responses = [channel.call(PUT, kv.put_message(key, b"value")) for key in (b"a", b"b", b"c")]
        with pytest.raises(h2c.CallFailed):
            channel.call(PUT, kv.put_message(b"", b"no key"))
    node.wait_idle()
    now = of(node)
    put = {"grpc_method": "Put", "grpc_service": "etcdserverpb.KV", "grpc_type": "unary"}
    assert now("grpc_server_started_total", **put) == now("grpc_server_handling_seconds_count", **put) == 4
    assert [now("grpc_server_handled_total", grpc_code=code, **put) for code in ("OK", "InvalidArgument", "Canceled")] == [3, 1, 0]
    assert (now("grpc_server_msg_received_total", **put), now("grpc_server_msg_sent_total", **put)) == (4, 3)
    sent = "etcd_network_client_grpc_sent_bytes_total"
    assert now(sent) - before(sent) == sum(map(len, responses))
    assert now("etcd_debugging_mvcc_keys_total") == 3 and now("etcd_debugging_mvcc_current_revision") == 4
    assert now("etcd_server_proposals_failed_total") == 0 and now("etcd_server_leader_changes_seen_total") == 1
    assert now("etcd_disk_wal_fsync_duration_seconds_count") >= before("etcd_disk_wal_fsync_duration_seconds_count") + 3
    assert 0 < now("etcd_mvcc_db_total_size_in_bytes") < now("etcd_server_quota_backend_bytes")
    assert 0 < now("process_open_fds") < now("process_max_fds") and now("process_resident_memory_bytes") > 0


# The values after use_everything(), in etcd too.
COUNTS = {
    "etcd_mvcc_put_total": 3,
    "etcd_mvcc_delete_total": 2,
    "etcd_mvcc_txn_total": 1,
    "etcd_debugging_mvcc_total_put_size_in_bytes": 4,
    "etcd_debugging_mvcc_events_total": 2,
    "etcd_debugging_mvcc_slow_watcher_total": 0,
    "etcd_debugging_lease_granted_total": 1,
    "etcd_debugging_lease_renewed_total": 1,
    "etcd_debugging_lease_revoked_total": 1,
    "etcd_debugging_lease_ttl_total_sum": 600,
    "etcd_debugging_auth_revision": 2,
    "etcd_disk_backend_snapshot_duration_seconds_count": 1,
    "etcd_mvcc_hash_duration_seconds_count": 1,
    "etcd_server_health_success": 1,
}


def use_everything(node):
    a, b, c, d = map(web.b64, "abcd")
    web.http1(node, "POST", "/v3/maintenance/snapshot")
    web.call(node, "lease/grant", ID=1, TTL=600)
    web.call(node, "lease/keepalive", ID=1)
    with web.Stream(node, "watch", {"create_request": {"key": a}}) as watch:
        watch.connection.getresponse().readline()
        web.call(node, "kv/put", key=a, value=a, lease=1)
        web.call(node, "lease/revoke", ID=1)
        wait_until("the events are counted", lambda: of(node)("etcd_debugging_mvcc_events_total") == 2)
    web.call(node, "kv/txn", success=[{"request_put": {"key": key}} for key in (b, c)])
    web.call(node, "kv/deleterange", key=b, range_end=d)
    web.call(node, "auth/role/add", name="role")
    web.call(node, "maintenance/hash")
    assert get(node.client_port, "/health")[0] == get(node.client_port, "/readyz")[0] == 200


def test_operations_are_counted(node):
    use_everything(node)
    now = of(node)
    assert {name: now(name) for name in COUNTS} == COUNTS
    assert now("etcd_server_apply_duration_seconds_count", op="Txn", success="true") == 1
    assert now("etcd_server_healthchecks_total", type="readyz", name="linearizable_read", status="success") == 1
    assert now("etcd_disk_wal_write_duration_seconds_count") >= 6
    kv.get(node, b"a")
    assert of(node)("etcd_mvcc_range_total") == now("etcd_mvcc_range_total") + 1


def test_flushes_compactions_and_expiries_are_measured(raftd, tmp_path, clock):
    def unused_bytes():
        node.wait_idle()
        now = of(node)
        return now("etcd_mvcc_db_total_size_in_bytes") - now("etcd_mvcc_db_total_size_in_use_in_bytes")

    node = servers.Node(raftd, tmp_path, flags=["--memtable-bytes=1MiB"])
    node.clock = clock
    with node:
        for number in range(50):
            kv.put(node, b"%d" % (number % 49), os.urandom(30000))
        assert unused_bytes() == 0 and of(node)("etcd_disk_backend_commit_duration_seconds_count") > 0
        web.call(node, "kv/compaction", revision=kv.put(node, b"last", b""), physical=True)
        assert 20000 < unused_bytes() < 60000  # one dead record is not worth a rewrite
        assert of(node)("etcd_debugging_mvcc_db_compaction_keys_total") == 1 and of(node)("etcd_debugging_mvcc_db_compaction_last") > 0
        web.call(node, "lease/grant", TTL=1)
        wait_until("the lease expires", lambda: (clock.advance(1), of(node)("etcd_debugging_server_lease_expired_total"))[1] == 1)


def test_slow_requests_are_logged_once_without_their_keys(raftd, tmp_path):
    with servers.Node(raftd, tmp_path, flags=["--warning-unary-request-duration=1ns"]) as node:
        web.call(node, "lock/lock", name=web.b64("lock"), lease=web.call(node, "lease/grant", TTL=600)["ID"])
        for _ in range(3):
            kv.put(node, b"secret", b"secret")
        node.stop()
    log = node.log_path.read_text()
    assert len(re.findall(rf"took too long.* method={PUT} took_ms=\d+ code=0 from=127.0.0.1:", log)) == 1
    assert "secret" not in log and "Lock/Lock" not in log


def test_head_is_allowed_on_both_ports(raftd, tmp_path):
    node = servers.Node(raftd, tmp_path)
    ports = node.client_port, add_metrics_port(node)
    with node:
        assert [get(port, "/metrics", method="HEAD")[:2] for port in ports] == [(200, "")] * 2


# The series that the alert rules and the dashboard of etcd's mixin select. Prometheus itself adds `up`.
MIXIN_NAMES = """
    etcd_disk_backend_commit_duration_seconds_bucket etcd_disk_wal_fsync_duration_seconds_bucket etcd_mvcc_db_total_size_in_bytes
    etcd_mvcc_db_total_size_in_use_in_bytes etcd_network_client_grpc_received_bytes_total etcd_network_client_grpc_sent_bytes_total
    etcd_network_peer_received_bytes_total etcd_network_peer_round_trip_time_seconds_bucket etcd_network_peer_sent_bytes_total
    etcd_network_peer_sent_failures_total etcd_server_has_leader etcd_server_leader_changes_seen_total etcd_server_proposals_failed_total
    etcd_server_quota_backend_bytes process_resident_memory_bytes
"""
MIXIN_SERIES = [
    *((name, {}) for name in MIXIN_NAMES.split()),
    ("grpc_server_started_total", {"grpc_type": "unary"}),
    ("grpc_server_handled_total", {"grpc_type": "unary", "grpc_code": "Unavailable"}),
    ("grpc_server_handling_seconds_bucket", {"grpc_type": "unary"}),
    *(
        (f"grpc_server_{stage}_total", {"grpc_type": "bidi_stream", "grpc_service": f"etcdserverpb.{service}"})
        for stage in ("started", "handled")
        for service in ("Watch", "Lease")
    ),
]


def test_every_query_of_etcds_rules_and_dashboard_finds_its_series(stepped_cluster):
    for member in stepped_cluster.leader(), *stepped_cluster.followers():
        kv.get(member, b"key", serializable=True)
        now = of(member)
        assert [(name, labels) for name, labels in MIXIN_SERIES if not now.all(name, **labels)] == []


def test_a_stream_that_its_client_abandons_is_counted_as_handled(node):
    with node.channel() as channel:
        channel.open(WATCH, h2c.field(1, h2c.field(1, b"key")))
        channel.message()
        now = of(node)
        assert now("grpc_server_started_total", grpc_service="etcdserverpb.Watch", grpc_type="bidi_stream") == 1
        assert now("etcd_debugging_mvcc_watcher_total") == now("etcd_debugging_mvcc_watch_stream_total") == 1
    wait_until("the stream ends", lambda: of(node)("etcd_debugging_mvcc_watcher_total") == 0)
    now = of(node)
    assert sum(now.all("grpc_server_handled_total", grpc_service="etcdserverpb.Watch")) == 1
    assert now("grpc_server_handled_total", grpc_service="etcdserverpb.Watch", grpc_code="Canceled") == 1


def test_rate_limited_requests_are_counted(raftd, tmp_path):
    with servers.Node(raftd, tmp_path, flags=["--max-client-bytes-per-second=1000"]) as node:
        with node.channel() as channel, pytest.raises(h2c.CallFailed):
            for _ in range(3):
                kv.put(channel, b"key", b"x" * 1000000)
        assert [of(node)("raftd_client_rejected_requests_total", reason=reason) for reason in ("rate_limit", "overload")] == [1, 0]


def test_backups_are_reported_only_where_they_are_made(node, tmp_path, clock):
    newest = "raftd_backup_last_success_timestamp_seconds"
    assert "raftd_backup_failing" not in of(node).types
    node.stop()
    (tmp_path / "file").touch()
    node.flags = [f"--backup-dir={tmp_path}/file/backups", "--backup-interval=1h"]
    node.start()
    wait_until("the backup fails", lambda: of(node)("raftd_backup_failing") == 1)
    assert newest not in of(node).types

    node.stop()
    node.flags[0], node.clock = f"--backup-dir={tmp_path}/backups", clock
    node.start()
    clock.advance(60)  # to the next check whether a backup is due
    wait_until("there is a backup", lambda: of(node).all(newest))
    now = of(node)
    assert abs(now(newest) - time.time()) < 3600
    assert (now("raftd_backup_interval_seconds"), now("raftd_backup_failing")) == (3600, 0)


def test_a_lost_member_and_a_lost_quorum_show(stepped_cluster):
    leader, (first, second) = stepped_cluster.leader(), stepped_cluster.followers()
    lost, kept = id_of(first), id_of(second)
    now = of(leader)
    assert (now("etcd_server_is_leader"), of(first)("etcd_server_is_leader"), of(first)("etcd_server_has_leader")) == (1, 0, 1)
    assert now("etcd_network_peer_sent_bytes_total", To=lost) > 0 and now("etcd_network_peer_received_bytes_total", From=lost) > 0
    assert now("etcd_network_peer_round_trip_time_seconds_count", To=lost) > 0
    assert not of(first).all("raftd_replication_lag_entries")

    first.kill9()
    wait_until("the leader notices", lambda: of(leader)("etcd_network_active_peers", Remote=lost) == 0)
    assert of(leader)("etcd_network_disconnected_peers_total", Remote=lost) >= 1
    failures = of(leader)("etcd_network_peer_sent_failures_total", To=lost)
    with leader.channel() as channel:
        for _ in range(5):
            kv.put(channel, b"key", b"value")
    stepped_cluster.tick()
    wait_until("the other member has everything", lambda: of(leader)("raftd_replication_lag_entries", To=kept) == 0)
    now = of(leader)
    assert now("raftd_replication_lag_entries", To=lost) >= 5 and now("etcd_network_peer_sent_failures_total", To=lost) > failures

    second.kill9()
    with leader.channel() as channel:
        channel.send(PUT, kv.put_message(b"key", b"lost"))
        wait_until("the put is pending", lambda: of(leader)("etcd_server_proposals_pending") >= 1)
        stepped_cluster.tick_until("the put fails", lambda: of(leader)("etcd_server_proposals_failed_total") >= 1)
    stepped_cluster.tick_until("there is no leader", lambda: of(leader)("etcd_server_has_leader") == 0)


def test_the_metrics_port_serves_probes_and_no_keys(raftd, tmp_path):
    node = servers.Node(raftd, tmp_path, flags=["--initial-corrupt-check"])
    port = add_metrics_port(node)
    with node:
        wait_until("the startup ends", lambda: scrape(port)("raftd_starting") == 0)
        assert [get(port, path)[0] for path in KUBEADM_PROBES] == [200] * 4
        assert scrape(port).types == of(node).types
        assert [get(port, path)[0] for path in ("/", "/debug/vars", "/version", "/kv/key", "/v3/kv/range")] == [404] * 5
        assert get(port, "/metrics", method="DELETE")[0] == 405
        with h2c.Channel("127.0.0.1", port) as channel, pytest.raises(h2c.CallFailed):
            kv.put(channel, b"key", b"value")
        assert node.stop() == 0


@pytest.mark.parametrize("scheme", ["http", "https"])
def test_the_metrics_port_responds_while_the_log_is_replayed_and_without_a_quorum(raftd, tmp_path, scheme):
    with contextlib.closing(servers.Cluster(raftd, 3, tmp_path)) as cluster:
        node, tls = cluster[0], None
        port = add_metrics_port(node, scheme)
        if scheme == "https":
            ca = certificates.Authority(tmp_path / "ca")
            pair = ca.issue("server")
            node.flags += [f"--cert-file={pair.cert}", f"--key-file={pair.key}", f"--trusted-ca-file={ca.cert}"]
            tls = certificates.client_context(ca, ca.issue("prometheus"), protocols=["http/1.1"])
        node.environment = preload.environment(pathlib.Path(__file__).with_name("block_at_log_line.c"), tmp_path)
        node.environment |= {"BLOCK_AT": "started node=", "BLOCK_UNTIL": str(tmp_path / "go")}
        node.start(wait=False)
        wait_until("the main thread blocks", lambda: "started node=" in node.log_path.read_text())
        now = scrape(port, tls)
        assert (now("raftd_starting"), now("etcd_server_has_leader")) == (1, 0) and "etcd_debugging_mvcc_keys_total" not in now.types
        assert [get(port, path, tls)[0] for path in KUBEADM_PROBES] == [200, 503, 503, 503]
        if tls:
            with pytest.raises(OSError):
                get(port, "/metrics", certificates.client_context(ca, protocols=["http/1.1"]))

        (tmp_path / "go").touch()
        wait_until("the startup ends", lambda: scrape(port, tls)("raftd_starting") == 0)
        now = scrape(port, tls)
        assert (now("raftd_starting"), now("etcd_server_has_leader"), now("etcd_debugging_mvcc_keys_total")) == (0, 0, 0)
        assert [get(port, path, tls)[0] for path in KUBEADM_PROBES if path != "/readyz"] == [200, 503, 503]
        assert node.stop() == 0


def test_a_metrics_port_that_is_in_use_fails_the_startup(raftd, tmp_path):
    node = servers.Node(raftd, tmp_path)
    with socket.create_server(("127.0.0.1", add_metrics_port(node))):
        assert "--listen-metrics-urls: " in refused(node.command(), tmp_path)


def test_the_expiry_follows_a_renewed_certificate(raftd, tmp_path):
    ca = certificates.Authority(tmp_path / "ca")
    tls = certificates.client_context(ca, ca.issue("prometheus"), protocols=["http/1.1"])
    node = servers.Node(raftd, tmp_path, ca=ca)
    with node:
        now = scrape(node.client_port, tls)
        assert len(now.all(EXPIRY)) == 6 and all(abs(end - time.time() - 30 * 86400) < 3600 for end in now.all(EXPIRY))
        os.replace(ca.issue("renewed", end="20900101000000Z").cert, ca.directory / f"{node.name}.pem")
        wait_until("the new dates show", lambda: scrape(node.client_port, tls).all(EXPIRY, file="cert") == [3786912000] * 3)


def test_the_rules_the_dashboard_and_the_guide_name_only_what_exists(raftd, tmp_path):
    guide = scraping.SOURCE / "doc/reference/metrics.md"
    with servers.Node(raftd, tmp_path, flags=[f"--backup-dir={tmp_path}/backups", "--backup-interval=10s"]) as node:
        wait_until("there is a backup", lambda: of(node).all("raftd_backup_last_success_timestamp_seconds"))
        exported = of(node).types.keys()
    prefixes = ["etcd", "raftd", "grpc", "process"]
    assert scraping.names_in(scraping.RULES, prefixes) | scraping.names_in(scraping.DASHBOARD, prefixes) <= exported
    assert scraping.names_in(guide, ["raftd"]) == {name for name in exported if name.startswith("raftd_")}


def shapes(metrics):
    """Returns the label names and bucket bounds of each sample name."""
    found = {}
    for name, labels, _ in metrics.samples:
        found.setdefault(name, set()).add((tuple(sorted(labels)), float(labels.get("le", 0))))
    return found


@pytest.mark.full
def test_etcds_names_have_etcds_types_labels_and_buckets(raftd, tmp_path):
    scrapes = []
    for program, flags in ((programs.peer("etcd-3.7.1"), ["--metrics=extensive"]), (raftd, [])):
        directory = tmp_path / str(len(scrapes))
        directory.mkdir()
        with servers.Cluster(program, 3, directory, flags) as cluster:
            leader = cluster.leader()
            wait_until("a round trip is measured", lambda leader=leader: of(leader).all("etcd_network_peer_round_trip_time_seconds_count"))
            use_everything(leader)
            scrapes.append(of(leader))
    etcd, ours = scrapes
    # etcd exports these only after the first alarm or failure.
    shared = {name for name in ours.types if not name.startswith("raftd_")}
    shared -= {"etcd_network_disconnected_peers_total", "etcd_debugging_server_alarms", "etcd_network_peer_sent_failures_total"}
    assert {name: ours.types[name] for name in shared} == {name: etcd.types.get(name) for name in shared}
    assert [ours(name) for name in COUNTS] == [etcd(name) for name in COUNTS]
    omitted = re.findall(r"`([\w*]+)`(?=.* \| )", (scraping.SOURCE / "doc/etcd/etcd-metrics.md").read_text().split("raftd omits")[1])
    assert [name for name in etcd.types if (name in ours.types) == any(fnmatch.fnmatch(name, pattern) for pattern in omitted)] == []
    own, theirs = shapes(ours), shapes(etcd)
    assert {name: own[name] for name in own.keys() & theirs.keys()} == {name: theirs[name] for name in own.keys() & theirs.keys()}

    def methods(metrics):
        started = [labels for name, labels, _ in metrics.samples if name == "grpc_server_started_total"]
        return {tuple(sorted(labels.items())) for labels in started if labels["grpc_service"].startswith("etcdserverpb.")}

    assert methods(ours) == methods(etcd)
