# SPDX-License-Identifier: Apache-2.0
"""raftctl snapshot status and restore read etcd's snapshots. These tests need no etcd: they use saved samples and constructed files."""

import contextlib
import fcntl
import struct

import bolt
import contents
import h2c
import kv
import moves
import programs
import pytest
import raftctl
import servers
from bolt import branch, delete, leaf, put
from h2c import field
from moves import CORRUPT, REFUSED, snapshot


@pytest.fixture
def path(tmp_path):
    return tmp_path / "snapshot.db"


def key_names(node, revision=0):
    with node.channel() as channel:
        return [key for key, *_ in contents.keys_at(channel, revision)]


@pytest.mark.parametrize("version", moves.VERSIONS)
def test_raftd_serves_what_etcd_served(version, tmp_path):
    path, expected = moves.sample(version, tmp_path)
    first, last = min(expected["history"]), max(expected["history"])
    status = snapshot("status", path)
    assert f"revision   {last}\ncompacted  {first}\n" in status
    assert f"format     etcd {version}\nsha256     ok\nkeys       {len(expected['history'][last])}\nleases     3\n" in status
    assert status.endswith("users      3\nroles      3\nauth       enabled\n")
    with moves.raftd_from(path) as node:
        assert contents.describe(node) == expected
        node.call(contents.LEASE + "LeaseRevoke", field(1, 7))
        assert set(key_names(node, last)) - set(key_names(node)) == set(expected["leases"][7][1]) != set()
        before = contents.describe(node)
        node.kill9()
        moves.start(node)
        assert contents.describe(node) == before
        node.metadata = {"token": contents.authenticate(node, "alice", contents.PASSWORDS["alice"])}
        assert kv.put(node, b"/app/new", b"1") == last + 2
        with pytest.raises(h2c.CallFailed, match="permission denied"):
            kv.put(node, b"/one", b"1")


def test_members_that_restore_the_same_snapshot_form_a_cluster(path, tmp_path):
    path.write_bytes(bolt.snapshot(key=[put(3, b"a"), put(5, b"b"), put(6, b"a", created=3, version=2)], meta=bolt.compacted(5)))
    with contextlib.closing(servers.Cluster(programs.raftd_or_skip(), 3, tmp_path)) as cluster:
        for node in cluster:
            snapshot("restore", path, *node.command()[1:])
            assert "store     whole: revision 6, 2 keys" in moves.run(raftctl.find(), "check", node.data_dir)
        cluster.start()
        assert kv.put(cluster[0], b"a", b"new") == 7 and kv.version(cluster[1], b"a") == 3
        assert len(kv.hashes(cluster.nodes, servers.PATIENCE_SECONDS)) == 1


A, B, C = b"a", b"b", b"c"
SCHEDULED = [(b"finishedCompactRev", bolt.revision(2)), (b"scheduledCompactRev", bolt.revision(5))]
# name: (records, bucket meta, {revision: keys})
HISTORIES = {
    "empty": ([], [], {1: []}),
    "everything compacted": ([], bolt.compacted(9), {9: []}),
    "compacted at 2": ([put(2, A), put(3, B)], bolt.compacted(2), {2: [A], 3: [A, B]}),
    "no change at the compaction": ([put(2, A), put(6, B)], bolt.compacted(5), {5: [A], 6: [A, B]}),
    "gaps in the compact revision": ([put(3, A, sub=4), put(5, B, sub=1), put(5, C, sub=3)], bolt.compacted(5), {5: [A, B, C]}),
    "deletion at the compaction": ([delete(5, A), put(6, A)], bolt.compacted(5), {5: [], 6: [A]}),
    "unfinished compaction": ([put(2, A), delete(3, B), put(4, C), delete(5, C), delete(6, A)], SCHEDULED, {5: [A], 6: []}),
    "bumped by etcdutl": ([put(2, A), (bolt.revision(900), b""), put(901, B)], bolt.compacted(900), {900: [A], 901: [A, B]}),
}


@pytest.mark.parametrize("name", HISTORIES)
def test_each_form_of_compaction_is_imported_and_exported(name, path, tmp_path):
    records, meta, expected = HISTORIES[name]
    path.write_bytes(bolt.snapshot(key=records, meta=meta))
    with moves.raftd_from(path) as node:
        assert {revision: [key for key, *_ in keys] for revision, keys in contents.history(node).items()} == expected
        exported = moves.export(node, tmp_path / "exported.db")
        assert kv.put(node, b"new", b"1") == max(expected) + 1
        assert all(key for _, (key, *_) in contents.events(node, min(expected), max(expected) + 1))
    before, after = (snapshot("status", file).splitlines()[2:] for file in (path, exported))
    assert [line for line in before if "records" not in line] == [line for line in after if "records" not in line]


def test_the_revision_can_be_bumped(path):
    path.write_bytes(bolt.snapshot(key=[put(2, A, lease=7), put(3, B)], lease=[bolt.lease(7, 3600)]))
    with moves.raftd_from(path, "--bump-revision=1000", "--mark-compacted") as node:
        assert list(contents.history(node)) == [1003] and key_names(node) == [A, B] and contents.leases(node) == {7: (3600, [A])}


def test_a_lease_keeps_its_checkpoint_and_a_key_outlives_a_missing_lease(path, tmp_path):
    def remaining(node, number):
        return h2c.parse(node.call(contents.LEASE + "LeaseTimeToLive", field(1, number)))[3][0]

    path.write_bytes(bolt.snapshot(key=[put(2, A, lease=99)], lease=[bolt.lease(1, 900000, 50000), bolt.lease(2, 900000)]))
    with moves.raftd_from(path) as first, moves.raftd_from(moves.export(first, tmp_path / "exported.db")) as second:
        for node in (first, second):
            assert 40000 < remaining(node, 1) <= 50000 and remaining(node, 2) > 800000 and key_names(node) == [A]


def test_permissions_keep_their_effect(path):
    role = bolt.role(b"r", (0, b"", b"\0"), (0, A, B), (1, A, B), (2, C, A))
    path.write_bytes(bolt.snapshot(authRoles=[role], authUsers=[bolt.user(b"u", b"gone", b"r")]))
    assert "warning: ignoring 2 grants without effect" in snapshot("status", path)
    with moves.raftd_from(path) as node:
        assert contents.roles(node) == {b"r": [{2: [b"\0"], 3: [b"\0"]}, {1: [2], 2: [A], 3: [B]}]}
        assert contents.users(node) == {b"u": [b"r"]}


def test_the_alarm_corrupt_gives_a_warning(path, tmp_path):
    for alarm, warns in ((1, False), (2, True)):
        path.write_bytes(bolt.snapshot(alarm=[(field(1, 5) + field(2, alarm), b"")]))
        assert ("alarm CORRUPT" in snapshot("restore", path, f"--data-dir={tmp_path}/{alarm}")) == warns


def test_a_missing_or_wrong_hash_needs_skip_hash_check(path, tmp_path):
    data = bolt.database(key=[put(2, A)])
    path.write_bytes(data)
    assert "sha256     missing" in snapshot("status", path)
    assert "add --skip-hash-check" in snapshot("restore", path, f"--data-dir={tmp_path}/a", status=REFUSED)
    assert list(tmp_path.iterdir()) == [path]
    assert "warning" not in snapshot("restore", "--skip-hash-check", path, f"--data-dir={tmp_path}/a")
    path.write_bytes(data + bytes(32))
    assert "warning: the snapshot does not match" in snapshot("restore", path, "--skip-hash-check", f"--data-dir={tmp_path}/b")


def test_the_database_of_a_running_etcd_and_a_pipe_are_rejected(path):
    path.write_bytes(bolt.snapshot())
    with open(path) as file:
        fcntl.flock(file, fcntl.LOCK_EX)
        assert "the database is in use" in snapshot("status", path, status=REFUSED)
    assert "copy it to a regular file" in snapshot("status", "/dev/stdin", input=path.read_bytes(), status=REFUSED)


def tree(*nodes):
    return bolt.snapshot(nodes, key=2)


def patched(offset, number):
    """Returns a snapshot whose keys are in page 2, with four bytes replaced and a correct hash."""
    data = bytearray(bolt.database([leaf([put(2, A), put(3, B)])], key=2))
    struct.pack_into("<I", data, offset, number)
    return bolt.with_hash(bytes(data))


PAGE = bolt.PAGE_BYTES
GOOD = bolt.snapshot(key=[put(2, A, b"value")])
CORRUPT_FILES = {
    "it does not match its SHA-256 checksum": GOOD.replace(b"value", b"VALUE"),
    "it ends with 31 bytes": GOOD[:-1],
    "the file is truncated: it has 2 of": GOOD[: 2 * PAGE],
    "meta page 0 does not match": patched(56, 99),
    "meta page 1 does not match": patched(PAGE + 56, 99),
    "page 2 is referenced twice": tree(branch(3), branch(2)),
    "page 3 is referenced twice": tree(branch(3, 3), leaf([])),
    "page 1 is referenced, but is not a data page": tree(branch(1)),
    "page 99 is referenced, but is not a data page": tree(branch(99)),
    "page 34 is too deep": tree(*(branch(page + 1) for page in range(2, 40)), leaf([])),
    "page 2 has an invalid number of children": tree(branch()),
    "page 2 has an invalid header": patched(2 * PAGE, 7),
    "page 2 overflows past the end": patched(2 * PAGE + 12, 0xFFFFFFFF),
    "page 2 has too many elements": patched(2 * PAGE + 8, 0xFFFF0002),
    "page 2 has an element of the wrong type": patched(2 * PAGE + 16, 1),
    "page 2 has an element with an invalid offset": patched(2 * PAGE + 20, 0xFFFFFFF0),
    "page 2 has an element with an invalid offset or length": patched(2 * PAGE + 28, 0xFFFFFFFF),
    "page 4 has keys that are out of order": tree(branch(3, 4), leaf([put(2, A)]), leaf([put(2, B)])),
    "revision 3 is missing": bolt.snapshot(key=[put(2, A), put(4, B)]),
    "revision 6 is missing": bolt.snapshot(key=[put(7, A)], meta=bolt.compacted(5)),
    "revision 2, change 1 is missing": bolt.snapshot(key=[put(2, A), put(2, B, sub=2)]),
    "revision 2, change 0 is malformed": bolt.snapshot(key=[(bolt.revision(2), b"\xff")]),
    "revision 2, change 0 has an invalid key, revision or version": bolt.snapshot(key=[put(2, A, created=3)]),
    "revision 2, change 0 is followed by a malformed revision": bolt.snapshot(key=[put(2, A), (b"x", b"")]),
    "revision 3, change 0 deletes a key that does not exist": bolt.snapshot(key=[put(2, A), delete(3, B)]),
    "revision 5, change 1 deletes a key": bolt.snapshot(key=[delete(5, A), delete(5, A, sub=1)], meta=bolt.compacted(5)),
    "the compact revision is malformed": bolt.snapshot(meta=bolt.compacted(2**63 - 1)),
    "lease 0000000000000007 is malformed": bolt.snapshot(lease=[bolt.lease(7, 0)]),
    'user "u" is malformed': bolt.snapshot(authUsers=[(b"u", b"\xff")]),
    'authentication setting "authEnabled" is malformed': bolt.snapshot(auth=[(b"authEnabled", b"\3")]),
    "authentication is enabled, but there is no user root": bolt.snapshot(auth=[(b"authEnabled", b"\1")]),
}
UNSUPPORTED_FILES = {
    "the file has bbolt format 3": lambda: bolt.snapshot(version=3),
    'this bbolt database is not an etcd snapshot: there is no bucket "key"': lambda: bolt.snapshot(key=None),
    "the snapshot is from etcd 3.8": lambda: bolt.snapshot(meta=[(b"storageVersion", b"3.8.0")]),
    'the name of user "u': lambda: bolt.snapshot(authUsers=[bolt.user(b"u" * 2000)]),
    "the users and roles exceed raftd's limit": lambda: bolt.snapshot(authRoles=[bolt.role(b"r", (0, A * (2 << 20), b""))]),
    "revision 2 has a key and value of": lambda: bolt.snapshot(key=[put(2, A, bytes((15 << 20) + (128 << 10)))]),
}


def assert_rejected(path, data, status, message):
    path.write_bytes(data)
    for words in (["status", path], ["restore", path, f"--data-dir={path.parent}/new"]):
        assert snapshot(*words, status=status).startswith(f"raftctl: {path}: {message}")
    assert list(path.parent.iterdir()) == [path]


@pytest.mark.parametrize("cause", CORRUPT_FILES)
def test_a_corrupt_snapshot_is_rejected_with_the_cause(cause, path):
    assert_rejected(path, CORRUPT_FILES[cause], CORRUPT, f"the etcd snapshot is corrupt: {cause}")


@pytest.mark.parametrize("cause", UNSUPPORTED_FILES)
def test_an_unsupported_file_is_rejected_with_the_cause(cause, path):
    assert_rejected(path, UNSUPPORTED_FILES[cause](), REFUSED, cause)
