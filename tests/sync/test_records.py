# SPDX-License-Identifier: Apache-2.0
"""The records of a directory say what is live, what is running, and why a rollout has failed."""

import contextlib
import json
import subprocess

import h2c
import kv
import programs
import pytest
import raftctl
import scraping
import servers
from admin import Admin
from conftest import CHECK, compact, paused, records, restore, wait_soaking, wait_states
from signatures import attempt
from syncing import fill
from waiting import wait_until

RECORDS_MAX = 32
RECORDS_KEY = b"\0stage:/app" + kv.RECORDS_END


@pytest.fixture
def node(raftd, tmp_path, clock):
    with servers.Node(raftd, tmp_path, flags=["--bcrypt-cost=4"], clock=clock) as node:
        yield node


def outcomes(node):
    return [(row["outcome"], row["live"]) for row in records(node)]


def current_revision(node):
    with node.channel() as channel:
        return kv.revision(channel)


def stored_key(node):
    with node.channel() as channel:
        (found,) = kv.pages(channel, RECORDS_KEY)
    return h2c.parse(found)


@pytest.mark.parametrize(("mode", "outcome"), [("--wait", "rolled-back"), ("--waves=1", "stopped")])
def test_a_failure_outlives_compaction(node, publish, start, tmp_path, mode, outcome):
    good = publish({"limit": "1"}, "--message=First\n\nDetails")
    assert stored_key(node)[3] == [good] and json.loads(raftctl.run(node, "leases", "--json")) == []
    start(node, "a", CHECK)
    wait_states(node, {"a": "applied"})
    assert attempt(node, "publish", fill(tmp_path / "next", {"limit": "broken"}), "/app", mode, "--message=Größe\x1b").returncode == 1
    compact(node)
    failed, live = records(node)
    assert (failed["outcome"], failed["host"], failed["before"], failed["message"]) == (outcome, "a", good, "Größe\\033")
    assert "broken" in failed["error"] and "@" in failed["by"] and failed["time"] and not failed["live"]
    assert (live["revision"], live["live"], live["message"]) == (good, True, "First")
    listed = attempt(node, "rollout", "/app")
    assert len(listed.stdout.splitlines()) == 2 and not listed.stderr and failed["error"] not in attempt(node, "log", "/app").stderr
    assert f"live: revision {good} (First)" in raftctl.remarks(node, "rollout", "/app")
    assert all(failed["error"] in raftctl.remarks(node, command, "/app") for command in ("rollout", "log"))


def test_the_oldest_are_dropped_but_not_the_live_one(node, publish):
    live = publish({"limit": "1"})
    revision = raftctl.revision(raftctl.run(node, "put", "/app/limit", "2"))
    for _ in range(RECORDS_MAX + 1):
        revision = raftctl.revision(raftctl.run(node, "revert", revision, "/app/limit"))
    rows = records(node)
    assert (len(rows), rows[0]["revision"], rows[-1]["revision"], rows[-1]["live"]) == (RECORDS_MAX, revision, live, True)


def test_a_dead_publisher_shows_and_its_successor_keeps_the_record(node, publish, start, begin, tmp_path, clock):
    publish({"limit": "1"})
    start(node, "a")
    wait_states(node, {"a": "applied"})
    words = "publish", fill(tmp_path / "next", {"limit": "2"}), "/app", "--waves=1", "--hold=1h"
    wait_soaking(publisher := begin(*words, "--soak=1d"))
    assert outcomes(node) == [("running", False), ("published", True)]
    publisher.kill()
    clock.advance(16)
    wait_until("its lock has expired", lambda: outcomes(node)[0] == ("abandoned", False))
    raftctl.run(node, *words, "--soak=0s")
    assert outcomes(node) == [("applied", True), ("published", False)]


def test_abort_names_a_rollout_that_it_cannot_end(node, publish, start, begin, tmp_path):
    publish({"limit": "1"})
    host = start(node, "a")
    wait_states(node, {"a": "applied"})
    with paused(host):
        begin("publish", fill(tmp_path / "next", {"limit": "2"}), "/app", "--wait").stdout.readline()
        said = raftctl.refusal(node, "rollout", "/app", "--abort")
    assert "is published already" in said and said.endswith("raftctl undo /app/")


def test_the_deadline_and_the_confirmation(node, publish, clock):
    publish({"limit": "1"}, "--confirm=1h")
    assert records(node)[0]["unconfirmed"]
    raftctl.run(node, "confirm")
    raftctl.run(node, "put", "/app/limit", "edited")
    publish({"limit": "2"}, "--confirm=1h")
    clock.set_wall_ahead(7200)
    clock.advance(7200)
    wait_until("the cluster rolls back", lambda: raftctl.run(node, "get", "/app/limit") == "edited")
    assert outcomes(node) == [("rolled-back", False), ("published", True)]


def test_a_staged_commit_is_recorded_and_undone(node, publish):
    first, second = (publish(dict.fromkeys("ab", digit * 1_000_000)) for digit in "12")
    undo = raftctl.revision(raftctl.run(node, "undo", "/app"))
    assert [(row["revision"], row["live"]) for row in records(node)] == [(undo, False), (second, False), (first, True)]


@pytest.fixture
def team(node, publish):
    """ann and then bob have published /app."""
    users = {"root": ["--admin"], "ann": ["/app"], "bob": ["/app"], "host": ["/app", "--read-only"], "other": ["/other"]}
    for name, rights in users.items():
        Admin(node)("user", "add", name, *rights, stdin=b"secret")
    node.call("/etcdserverpb.Auth/AuthEnable")
    publish({"limit": "1"}, "--user=ann:secret")
    publish({"limit": "2"}, "--user=bob:secret")


def test_their_lease_is_not_listed_and_denies_no_list(node, team):
    assert json.loads(raftctl.run(node, "leases", "--json", "--user=other:secret")) == []


def test_they_have_the_permissions_of_the_directory(node, team):
    assert "permission denied" in raftctl.refusal(node, "undo", "/app", "--user=host:secret")
    assert "permission denied" in raftctl.refusal(node, "rollout", "/app", "--history", "--user=other:secret")
    raftctl.run(node, "undo", "/app", "--user=ann:secret")
    assert [row["user"] for row in records(node, "--user=host:secret")] == ["ann", "bob", "ann"]


@pytest.mark.parametrize("value", [b"\xff\n[", b'{"live":999,"last":999}\n{"id":999,"revision":"x"}'])
def test_corrupt_records_stop_neither_undo_nor_publish(node, publish, value):
    first = publish({"limit": "1"})
    publish({"limit": "2"})
    node.call(kv.PUT, h2c.field(1, RECORDS_KEY) + h2c.field(2, value) + h2c.field(3, stored_key(node)[6][0]))
    raftctl.run(node, "undo", "/app")
    assert raftctl.run(node, "get", "/app/limit") == "1"
    publish({"limit": "3"})
    assert records(node)[0]["before"] == first


@pytest.mark.parametrize("name", ["ann", "bob"])
def test_they_outlive_their_first_and_their_last_publisher(node, team, name):
    before = records(node, "--user=host:secret")
    Admin(node)("user", "clean", name, "--force", "--user=root:secret")
    assert records(node, "--user=host:secret") == before
    raftctl.run(node, "undo", "/app", "--user=ann:secret")
    assert records(node, "--user=host:secret")[0]["action"] == "undo"
    removal = raftctl.revision(raftctl.run(node, "rm", "--recursive", "/app", "--user=bob:secret"))
    assert raftctl.revision(raftctl.run(node, "put", "/next", "", "--user=root:secret")) == removal + 1
    assert records(node, "--user=host:secret") == []


@pytest.mark.parametrize("peer", [None, pytest.param("etcd-3.7.1", marks=pytest.mark.full)])
def test_they_go_with_their_directory(raftd, tmp_path, peer):
    paths = "/app", "/app", "/app/web", "/apple"
    with servers.Node(programs.peer(peer) if peer else raftd, tmp_path) as node:
        for number, path in enumerate(paths):
            raftctl.run(node, "publish", fill(tmp_path / "source", {"limit": str(number)}), path)
            if number == 1:
                assert raftctl.run(node, "undo", path) and raftctl.run(node, "get", "/app/limit") == "0"
        lease = stored_key(node)[6][0]
        removal = raftctl.revision(raftctl.run(node, "rm", "--recursive", "/app"))
        assert [len(records(node, path=path)) for path in paths[1:]] == [0, 0, 1] and current_revision(node) == removal
        with pytest.raises(h2c.CallFailed, match="lease not found"):
            node.call("/etcdserverpb.Lease/LeaseRevoke", h2c.field(1, lease))
        assert raftctl.run(node, "revert", removal) and raftctl.run(node, "get", "/app/limit") == "0"


def test_they_are_in_a_backup(node, publish, tmp_path):
    publish({"limit": "1"})
    publish({"limit": "2"})
    before = records(node)
    raftctl.run(node, "snapshot", "save", tmp_path / "backup")
    node.kill9()
    restore(node, tmp_path / "backup")
    assert records(node) == before
    publish({"limit": "3"})
    assert [raftctl.run(node, "undo", "/app") and raftctl.run(node, "get", "/app/limit") for _ in range(2)] == ["2", "1"]


def test_a_staged_commit_is_reverted_by_its_own_revision_and_not_by_that_of_its_record(node, publish):
    _, published = (publish(dict.fromkeys("ab", digit * 1_000_000)) for digit in "12")
    assert "changed nothing" in raftctl.refusal(node, "revert", current_revision(node))
    raftctl.run(node, "revert", published)
    assert set(raftctl.run(node, "get", "/app/a")) == {"1"}


def test_they_are_no_chunks_and_their_lease_ends_with_them(node, publish):
    def lease_count():
        return next(value for name, _, value in scraping.scrape(node.client_port).samples if name == "raftd_leases")

    servers.wait_version_raised([node], servers.LEVEL)
    for path in "/app", "/other":
        publish({"limit": "1"}, path=path)
    assert "staged chunks" not in raftctl.run(node, "du")
    node.call("/etcdserverpb.Lease/LeaseGrant", h2c.field(1, 9_000_000_000) + h2c.field(2, 7))
    node.call(kv.PUT, h2c.field(1, "mine") + h2c.field(3, 7))
    node.call(kv.DELETE, h2c.field(1, b"\0") + h2c.field(2, b"\0"))
    assert lease_count() == 1
    node.kill9()
    node.start()
    assert [int(row["id"], 16) for row in json.loads(raftctl.run(node, "leases", "--json"))] == [7]


def test_a_mirror_passes_them_and_the_standby_starts_its_own(raftd, node, publish, tmp_path):
    def wait_mirrored(text):
        wait_until("it is mirrored", lambda: mirror.poll() is not None or attempt(standby, "get", "/app/limit").stdout == text)
        assert mirror.poll() is None

    publish({"limit": "1"})
    publish({"limit": "1"}, path="/other")
    with contextlib.ExitStack() as stack:
        standby = stack.enter_context(servers.Node(raftd, fill(tmp_path / "standby", {})))
        servers.wait_version_raised([standby], servers.LEVEL)
        command = [programs.any_etcdctl(), f"--endpoints={node.client_url}", "make-mirror", standby.client_url]
        mirror = stack.enter_context(subprocess.Popen(command))
        stack.callback(mirror.kill)
        wait_mirrored("1")
        publish({"limit": "2"})
        wait_mirrored("2")
        assert records(standby) == [] and "no record of a live publication" in raftctl.refusal(standby, "undo", "/app")
        raftctl.run(standby, "publish", fill(tmp_path / "source", {"limit": "3"}), "/app")
        assert raftctl.run(standby, "undo", "/app") and raftctl.run(standby, "get", "/app/limit") == "2"
        assert [attempt(standby, "rm", "-r", path).stderr for path in ("/app", "/other")] == ["", ""]
        with standby.channel() as channel:
            assert not kv.scan(channel, b"\0stage:")
            with pytest.raises(h2c.CallFailed, match="reserved"):
                kv.put(channel, RECORDS_KEY[:-1] + b"5", b"a lock that would never end")
