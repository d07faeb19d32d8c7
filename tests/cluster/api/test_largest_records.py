# SPDX-License-Identifier: Apache-2.0
"""Whatever the store accepts fits the WAL, a peer's frame, a snapshot and both backup formats, at the real limits."""

import subprocess

import h2c
import kv
import pytest
import raftctl
import servers
from h2c import field
from waiting import wait_until

MIB = 1 << 20
MOVE = "/raftfs.Tree/Move"
FLAGS = ["--max-request-bytes=15MiB", "--snapshot-count=10", "--snapshot-catchup-entries=5"]
RESTORE_FLAGS = ("--name", "--data-dir", "--initial-advertise-peer-urls", "--initial-cluster", "--initial-cluster-token")


def snapshot(*words):
    return subprocess.run([raftctl.find(), "snapshot", *words], check=True, capture_output=True, text=True).stdout


def grow_until_rejected(channel, name, steps):
    """Moves the tree `name` below a directory with a longer name, by each step until that fails. Returns the last name."""
    for step in steps:
        with pytest.raises(h2c.CallFailed, match="more keys or bytes than can be moved"):
            while True:
                longer = b"/" + b"n" * (len(name) - 1 + step)
                channel.call(MOVE, field(1, name) + field(2, longer))
                name = longer
    return name


def test_the_largest_moved_record_reaches_a_lagging_member_and_both_backups(raftd, tmp_path):
    with servers.Cluster(raftd, 3, tmp_path, flags=FLAGS) as cluster:
        servers.wait_version_raised(cluster)
        leader, late = cluster.leader(), cluster.followers()[0]
        late.stop()
        with leader.channel(servers.PATIENCE_SECONDS) as channel:
            kv.put(channel, b"/n/f", bytes(15 * MIB))
            moved = grow_until_rejected(channel, b"/n", [MIB, 130_000])
            assert len(moved) > 130_000
            channel.call(kv.COMPACT, field(1, kv.revision(channel)))
            for _ in range(30):
                revision = kv.put(channel, b"/other", b"")
        late.start()
        assert len(kv.hashes(list(cluster), servers.PATIENCE_SECONDS)) == 1
        assert "snapshot.installed" in late.log_path.read_text()
        snapshot("save", tmp_path / "backup", f"--endpoints={late.client_url}", f"--command-timeout={servers.PATIENCE_SECONDS}s")
    snapshot("export", tmp_path / "backup", tmp_path / "etcd")
    for name in ("backup", "etcd"):
        restored = servers.Node(raftd, tmp_path, name=f"from-{name}", flags=FLAGS)
        command = restored.command()
        snapshot("restore", tmp_path / name, *(f"{flag}={command[command.index(flag) + 1]}" for flag in RESTORE_FLAGS))
        with restored, restored.channel(servers.PATIENCE_SECONDS) as channel:
            assert kv.revision(channel) == revision and kv.get(channel, moved + b"/f") == bytes(15 * MIB)


def test_a_pending_key_whose_rollback_would_not_fit_into_the_log_is_rejected(raftd, tmp_path):
    def pending(directory_bytes):
        return b"\0pending:/" + b"d" * directory_bytes + b"/\x001"

    staged = field(1000, field(1, 7) + field(3, 1))
    with servers.Node(raftd, tmp_path, flags=FLAGS) as node, node.channel(servers.PATIENCE_SECONDS) as channel:
        servers.wait_version_raised([node])
        with pytest.raises(h2c.CallFailed, match="RECORD_BYTES_MAX"):
            kv.put(channel, pending(4 * MIB), staged)
        kv.put(channel, pending(3 * MIB), staged)
        wait_until("the leader has handled the longest key", lambda: not kv.scan(channel, b"\0pending:"))
