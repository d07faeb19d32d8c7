# SPDX-License-Identifier: Apache-2.0
"""The reserved keys of /app/x lie in key ranges of /app/%00x, and the other way round. No command takes another's keys for its own."""

import contextlib
import json

import h2c
import kv
import pytest
import raftctl
import syncing
from h2c import field
from publish import publishing
from publish.publishing import CONFIRM, fill
from waiting import wait_until

node = publishing.node  # a fixture
pass_deadline = publishing.pass_deadline  # a fixture

PLAIN, TWIN = "/app/x", "/app/%00x"
ATTRIBUTES_OF_PLAIN = b"\0attr:/app/\0x/"


@pytest.fixture
def store(node, tmp_path):
    """PLAIN has a mode, and a stamp with a message. Both must stay as they are."""

    def read():
        return [h2c.parse(node.call(kv.RANGE, kv.get_message(ATTRIBUTES_OF_PLAIN + end))).get(2) for end in (b"", b"\1")]

    source = fill(tmp_path / "plain", {"file": "1"})
    source.chmod(0o700)
    raftctl.run(node, "publish", source, PLAIN, "--message=plain")
    before = read()
    assert all(before)
    yield node
    assert read() == before


def log(store, path):
    return json.loads(raftctl.run(store, "log", path, "--json"))


@pytest.mark.parametrize("count", [1, 1200], ids=["transaction", "staged commit"])
def test_publish_revert_and_rm_leave_the_attributes_of_the_twin(store, tmp_path, count):
    source = fill(tmp_path / "source", {"\1/file": "1", "%00y/file": "1", **{f"sub/{i}": "x" * 2000 for i in range(count)}})
    for path in source.rglob("*"):
        path.chmod(0o750)
    first = raftctl.revision(raftctl.run(store, "publish", source, TWIN))
    assert "nothing to change" in raftctl.run(store, "publish", source, TWIN)
    assert {row["revision"] for row in log(store, TWIN)} == {first}
    second = raftctl.revision(raftctl.run(store, "publish", fill(tmp_path / "other", {"new": "2"}), TWIN, "--chmod=o+rX"))
    raftctl.run(store, "revert", second, TWIN)
    assert "nothing to change" in raftctl.run(store, "publish", source, TWIN)
    raftctl.run(store, "rm", "-r", TWIN)
    assert len(kv.scan(store, ATTRIBUTES_OF_PLAIN)) == 2


def test_a_rollback_leaves_the_attributes_of_the_twin(store, tmp_path, pass_deadline):
    raftctl.run(store, "publish", fill(tmp_path / "source", {"file": "1"}), TWIN, CONFIRM)
    pass_deadline()
    wait_until("it is rolled back", lambda: not kv.scan(store, b"/app/\0x/"))


def test_sync_takes_its_version_from_its_own_keys(node, tmp_path):
    revision = raftctl.revision(raftctl.run(node, "publish", fill(tmp_path / "source", {"file": "1"}), TWIN))
    kv.put(node, ATTRIBUTES_OF_PLAIN, b"")
    with contextlib.closing(syncing.Sync(node, tmp_path, "host", path=TWIN)) as host:
        host.wait_for({"file": "1"})
        host.wait_logged("sync.applied")
        assert f"revision={revision} " in host.log()
        (tmp_path / "source" / "file").chmod(0o600)
        raftctl.run(node, "publish", tmp_path / "source", TWIN, "--wait")
        assert (host.dir / "file").stat().st_mode & 0o777 == 0o600


@pytest.mark.parametrize("name", ["%00x", "%005"])
def test_an_unconfirmed_publication_blocks_its_parent_but_not_its_sibling(node, tmp_path, name):
    source = fill(tmp_path / "source", {"file": "1"})
    raftctl.run(node, "publish", source, f"/app/{name}", CONFIRM)
    raftctl.run(node, "publish", source, "/app/y")
    assert "waiting for confirmation" in raftctl.refusal(node, "publish", source, "/app", "--max-delete=100%")
    assert "waiting for confirmation" in raftctl.refusal(node, "publish", source, f"/app/{name}/sub")
    assert len(kv.scan(node, b"\0pending:")) == 1


def test_the_hosts_of_a_directory_are_not_those_of_its_subdirectory_with_the_empty_name(node, tmp_path):
    raftctl.run(node, "publish", fill(tmp_path / "source", {"%empty/file": "1"}), "/app")
    for path, name in ("/app", "outer"), ("/app/%empty/", "inner"):
        with contextlib.closing(syncing.Sync(node, tmp_path, name, path=path)):
            wait_until(f"{name} has reported", lambda name=name: any(name.encode() in key for key in kv.scan(node, b"rollout:")))
    for path, name in ("/app", "outer"), ("/app/%empty/", "inner"):
        assert [row["host"] for row in json.loads(raftctl.run(node, "rollout", path, "--json"))] == [name]


def test_the_locks_of_a_file_are_not_those_of_a_longer_name(node):
    """The queue of the second file lies between the two entries of the first."""

    def listed(path):
        return [(row["path"], row["state"]) for row in json.loads(raftctl.run(node, "locks", path, "--json"))]

    for session, file in (0x10, b"/app/x"), (0x20, b"/app/x\0f0000000000000020"), (0x30, b"/app/x"):
        node.call("/etcdserverpb.Lease/LeaseGrant", field(1, 3600) + field(2, session))
        kv.put(node, file, b"")
        node.call(kv.PUT, kv.put_message(b"\0lock:%s\0f%016x%032x" % (file, session, 1), b"x0-9223372036854775807") + field(3, session))
    assert listed("/app/x") == [("/app/x", "held"), ("/app/x", "waiting")]
    assert sorted(state for _, state in listed("/app")) == ["held", "held", "waiting"]
    raftctl.run(node, "locks", "break", "/app/x")
    assert len(kv.scan(node, b"\0lock:/app/x\0f0000000000000020\0")) == 1
