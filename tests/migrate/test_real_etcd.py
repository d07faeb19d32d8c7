# SPDX-License-Identifier: Apache-2.0
"""Moves data between raftd and real etcd servers. Clients must read the same at every revision that is not compacted."""

import contents
import h2c
import kv
import moves
import programs
import pytest
import servers
import tiers
from contents import write_deltas
from h2c import field

pytestmark = pytest.mark.full


@pytest.mark.parametrize("version", moves.VERSIONS)
def test_a_round_trip_keeps_everything(version, tmp_path):
    with servers.Node(moves.find_etcd(version), tmp_path, flags=moves.FLAGS) as etcd:
        contents.fill(etcd, changes=150, seed=tiers.seed())
        expected = contents.describe(etcd)
        path = moves.save(etcd, tmp_path / "etcd.db")
    with moves.raftd_from(path) as raftd:
        assert contents.describe(raftd) == expected
        kv.put(raftd, b"/written-in-raftd", b"1")
        expected = contents.describe(raftd)
        path = moves.export(raftd, tmp_path / "exported.db")
    moves.run(programs.peer("etcdutl-3.7.1"), "snapshot", "status", path)  # runs bbolt's consistency check
    with moves.etcd_from(version, path) as etcd:
        assert contents.describe(etcd) == expected
        # Deleting and compacting everything makes bbolt rebalance each node that raftctl wrote.
        etcd.call(kv.DELETE, contents.ALL_KEYS)
        etcd.call(kv.COMPACT, field(1, kv.put(etcd, b"/last", b"1")) + field(2, 1))
        expected = contents.describe(etcd)
        etcd.stop()
        moves.start(etcd)
        assert contents.describe(etcd) == expected


def test_etcd_serves_what_was_written_to_raftd(tmp_path):
    with servers.Node(programs.raftd_or_skip(), tmp_path, flags=moves.FLAGS) as raftd:
        value = write_deltas(raftd)
        contents.fill(raftd, changes=100, seed=tiers.seed())
        kv.patch(raftd, b"/long", len(value), 0, 1, b"after the compaction")
        expected = contents.describe(raftd)
        path = moves.export(raftd, tmp_path / "exported.db")
    with moves.etcd_from("3.7", path) as etcd:
        assert contents.describe(etcd) == expected


@pytest.mark.parametrize("version", moves.VERSIONS)
def test_a_revision_bump_survives_the_export(version, tmp_path):
    path, expected = moves.sample("3.5", tmp_path)
    last = max(expected["history"])
    with moves.raftd_from(path, "--bump-revision=1000", "--mark-compacted") as raftd:
        contents.log_in(raftd)
        path = moves.export(raftd, tmp_path / "exported.db")
    with moves.etcd_from(version, path) as etcd:
        contents.log_in(etcd)
        assert contents.history(etcd) == {last + 1000: expected["history"][last]}
        etcd.call(kv.COMPACT, field(1, kv.put(etcd, b"/new", b"1")) + field(2, 1))


def test_the_database_file_of_a_stopped_member_is_imported(tmp_path):
    """etcdutl has bumped its revision, which leaves a record without a key."""
    with moves.etcd_from("3.7", moves.sample("3.7", tmp_path)[0], "--bump-revision=1000", "--mark-compacted") as etcd:
        contents.log_in(etcd)
        kv.put(etcd, b"/new", b"1")
        expected = contents.describe(etcd)
        path = etcd.data_dir / "member" / "snap" / "db"
        assert "in use" in moves.snapshot("status", path, status=moves.REFUSED)
        etcd.stop()
    with moves.raftd_from(path.rename(tmp_path / "stopped.db"), "--skip-hash-check") as raftd:
        assert contents.describe(raftd) == expected


@pytest.mark.parametrize("release", [None, pytest.param("7d33b9f", marks=pytest.mark.full)])
def test_a_locked_user_stays_locked_in_etcd(release, tmp_path):
    """Emptying a password locks the user. Release 0.2.0 stored a hash of the empty password instead, which etcd would accept."""
    with servers.Node(programs.peer(f"raftd-{release}") if release else programs.raftd_or_skip(), tmp_path, flags=moves.FLAGS) as raftd:
        servers.wait_version_raised([raftd])
        contents.fill(raftd, changes=1)
        raftd.call(contents.AUTH + "UserChangePassword", field(1, "alice"))
        contents.log_in(raftd)
        path = moves.export(raftd, tmp_path / "exported.db")
    with moves.etcd_from("3.7", path) as etcd:
        assert not contents.authenticate(etcd, "alice", "")
        with pytest.raises(h2c.CallFailed, match="no password user"):
            etcd.call(contents.AUTH + "Authenticate", field(1, "certificate-only") + field(2, "guess"))
