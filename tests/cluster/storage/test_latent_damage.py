# SPDX-License-Identifier: Apache-2.0
"""Corruption that no request reads: in the log of a small cluster, and in compacted records."""

import subprocess

import h2c
import kv
import pytest
import servers
from pacing import paced
from waiting import wait_until

COMPACT = "/etcdserverpb.KV/Compact"
SCRUB_SECONDS = 3600
VALUE = b"the value in which a byte flips"


def flip(node, pattern):
    """Corrupts VALUE in the file that has it."""
    (path,) = (path for path in node.files(pattern) if VALUE in path.read_bytes())
    offset = path.read_bytes().index(VALUE)
    with open(path, "r+b") as file:
        file.seek(offset)
        file.write(b"T")
    return path


def has_logged(node, event):
    return f"event={event}" in node.log_path.read_text()


def restart_with_scrub(node):
    node.stop()
    node.flags = [*node.flags, "--scrub-time=100ms"]
    node.start()


@pytest.mark.parametrize("count", [1, 3])
def test_a_flipped_byte_in_most_logs_of_a_small_cluster_is_gone_after_a_scrub(raftd, tmp_path, clock, count):
    flags = [f"--scrub-time={SCRUB_SECONDS}s"]
    with servers.Cluster(raftd, count, tmp_path, flags=flags, clock=clock) as cluster:
        kv.put(cluster.leader(), b"key", VALUE)
        kv.put(cluster.leader(), b"later", b"1")
        cluster.wait_idle()
        files = [flip(node, "member/wal/*.wal") for node in list(cluster)[:2]]

        def are_replaced():
            clock.advance(SCRUB_SECONDS)
            cluster.wait_idle()
            return not any(path.exists() for path in files)

        wait_until("the corrupt files are replaced", are_replaced)
        for node in cluster:
            node.kill9()
        cluster.start()
        assert kv.put(cluster.leader(), b"after", b"1")
        assert all(kv.get(node, b"key") == VALUE and "quarantined" not in node.log_path.read_text() for node in cluster)


def test_a_scrub_rewrites_the_files_that_no_peer_has(raftd, tmp_path):
    with servers.Cluster(raftd, 2, tmp_path, flags=["--scrub-time=100ms"]) as cluster:
        servers.wait_version_raised(list(cluster))
        kv.put(cluster.leader(), b"key", VALUE)
        cluster.wait_idle()
        node = cluster[0]
        intact = {name: (node.data_dir / "member" / name).read_bytes() for name in ("identity", "met")}
        for name, offset in ("identity", 9), ("identity", 20), ("met", 20), ("voters", 20):
            path = node.data_dir / "member" / name
            corrupt = bytearray(intact.get(name, bytes(32)))  # voters is written only when their number changes
            corrupt[offset] ^= 1
            (tmp_path / "corrupt").write_bytes(corrupt)
            (tmp_path / "corrupt").replace(path)
            wait_until(f"{name} is rewritten", lambda path=path, corrupt=corrupt: path.read_bytes() != corrupt)
            assert name not in intact or path.read_bytes() == intact[name]
        assert has_logged(node, "storage.metadata_corrupt")
        node.kill9()
        node.start()
        assert kv.get(node, b"key") == VALUE


def test_an_idle_member_does_not_collect_files(raftd, tmp_path):
    with paced(servers.Node(raftd, tmp_path, flags=["--scrub-time=10ms"])) as node:
        kv.put(node, b"key", VALUE)
        wait_until("many scrubs have ended", lambda: node.counters()["applied_index"] > 30)
        wait_until("the files are merged", lambda: len(node.files("member/store*/*.tdb")) < 12 and len(node.files("member/wal/*.wal")) < 3)
        node.kill9()
        node.start()
        assert kv.get(node, b"key") == VALUE


def test_a_lone_member_is_whole_again_when_its_corrupt_record_is_compacted(raftd, raftctl, tmp_path):
    def save(name):
        command = [raftctl, "--endpoints", node.client_url, "snapshot", "save", tmp_path / name]
        return subprocess.run(command, capture_output=True, text=True, check=False)

    with servers.Node(raftd, tmp_path, flags=["--memtable-bytes=65536"]) as node:
        servers.wait_version_raised([node])
        kv.put(node, b"victim", VALUE)
        for i in range(200):
            kv.put(node, b"key/%d" % i, b"v" * 1000)
        node.wait_idle()
        path = flip(node, "member/store*/*.tdb")
        restart_with_scrub(node)
        wait_until("the scrub reports the record", lambda: has_logged(node, "storage.scrub_failed"))
        assert "write it again, and compact" in save("first").stderr

        kv.delete(node, b"victim")
        node.call(COMPACT, h2c.field(1, kv.put(node, b"victim", b"new")))
        wait_until("a backup succeeds", lambda: save("second").returncode == 0)
        wait_until("the segment is replaced", lambda: not path.exists())
        assert has_logged(node, "storage.segment_repaired")
        assert len(kv.scan(node, b"key/")) == 200
