# SPDX-License-Identifier: Apache-2.0
"""Nothing undoes a revert automatically: neither the command itself, nor another rollback, nor a host."""

import pytest
import raftctl
import servers
from conftest import paused, wait_states
from syncing import fill, texts
from waiting import wait_until

GOOD, BAD = {"limit": "good"}, {"limit": "bad"}
FAILING_RELOAD = "--reload=test ! -e fail"


@pytest.fixture
def node(raftd, tmp_path, clock):
    with servers.Node(raftd, tmp_path, clock=clock) as node:
        yield node


def stored(node, name="limit"):
    return raftctl.run(node, "get", f"/app/{name}")


def test_a_host_that_fails_is_named_and_the_others_are_healed(node, publish, start, begin):
    good = publish(GOOD)
    publish(BAD)
    slow, cluttered, sick = start(node, "a"), start(node, "b"), start(node, "c", "--health=grep bad $RAFTFS_DIR/limit")
    wait_states(node, dict.fromkeys("abc", "applied"))
    (cluttered.dir / "limit~").touch()
    with paused(slow):
        revert = begin("revert", "--to", good, "/app", "--wait")
        failed = sorted(next(line for line in revert.stderr if line.startswith("failed: ")) for _ in range(2))
    assert failed[0].startswith("failed: host b rejected") and failed[1].startswith("failed: host c is unhealthy")
    assert "2 hosts failed, and 1 applied revision" in revert.stderr.read() and revert.wait() == 1
    assert (stored(node), texts(slow.dir), texts(sick.dir)) == ("good", GOOD, GOOD)


def test_a_signal_leaves_the_revert_in_effect(node, publish, start, begin):
    publish(GOOD)
    bad = publish(BAD)
    host = start(node, "a")
    wait_states(node, {"a": "applied"})
    with paused(host):
        revert = begin("revert", bad, "--wait")
        revert.stdout.readline()
        revert.terminate()
        assert "the revert stays in effect" in revert.stderr.read()
    assert stored(node) == "good"


@pytest.mark.parametrize("path", ["/app", "/app/web"])
def test_a_host_keeps_the_revert_if_its_reload_fails(node, publish, start, begin, path):
    publish({"limit": "good", "web/limit": "good"})
    bad = publish({"limit": "bad", "web/limit": "bad"})
    host = start(node, "a", FAILING_RELOAD, path=path)
    wait_until("it has applied it", lambda: "applied" in raftctl.run(node, "rollout", path))
    (host.home / "fail").touch()
    assert "failed: host a" in begin("revert", bad, "--wait").stderr.read()
    assert set(texts(host.dir).values()) == {"good"}


def test_a_canary_keeps_the_revert_if_its_reload_fails(node, publish, start, begin, tmp_path):
    good = publish(GOOD)
    publish(BAD)
    host = start(node, "a", FAILING_RELOAD)
    wait_states(node, {"a": "applied"})
    publisher = begin("publish", fill(tmp_path / "next", {"limit": "candidate"}), "/app", "--waves=1", "--soak=1d")
    assert any("soaking, " in line for line in publisher.stderr)
    (host.home / "fail").touch()
    raftctl.run(node, "revert", "--to", good, "/app")
    wait_states(node, {"a": "rejected"})
    assert publisher.wait() == 1 and texts(host.dir) == GOOD


def test_a_host_keeps_no_way_back_to_a_reverted_version(node, publish, start):
    publish({"limit": "good", "other": "1"})
    bad = publish({"limit": "bad", "other": "1"})
    host = start(node, "a")
    wait_states(node, {"a": "applied"})
    publish({"limit": "bad", "other": "2"}, "--confirm=1h", "--wait")
    assert (host.state / "trial").exists()
    raftctl.run(node, "revert", bad, "--wait")
    assert not (host.state / "trial").exists()


@pytest.mark.parametrize("other", ["1", "2"], ids=["nothing to change", "one change"])
def test_the_deadline_of_a_later_publication_does_not_undo_it(node, publish, clock, other):
    good = publish({"limit": "good", "other": "1"})
    publish({"limit": "bad", "other": "1"})
    publish({"limit": "good", "other": other}, "--confirm=1h")
    raftctl.run(node, "put", "/later/file", "1")
    publish({"file": "2"}, "--confirm=2h", path="/later")
    raftctl.run(node, "revert", "--to", good, "/app")
    clock.set_wall_ahead(3 * 3600)
    clock.advance(3 * 3600)
    wait_until("the later deadline has passed", lambda: raftctl.run(node, "get", "/later/file") == "1")
    assert (stored(node), stored(node, "other")) == ("good", "1")


def test_it_warns_of_the_deadline_of_a_parent(node, publish, begin):
    good = publish(GOOD)
    publish(BAD)
    publish({"limit": "good", "other": "1"}, "--confirm=1h")
    assert "its rollback may change the reverted files" in begin("revert", "--to", good, "/app/limit").stderr.read()


def test_a_waiting_publisher_rolls_back_only_the_other_files(node, publish, start, begin, tmp_path):
    good = publish({"limit": "good", "limits": "1"})
    publish({"limit": "bad", "limits": "1"})
    host = start(node, "a", "--check=! grep 2 limits")
    wait_states(node, {"a": "applied"})
    with paused(host):
        publisher = begin("publish", fill(tmp_path / "next", {"limit": "good", "limits": "2"}), "/app", "--wait")
        publisher.stdout.readline()
        assert "nothing to change" in raftctl.run(node, "revert", "--to", good, "/app/limit")
    assert "rolled back" in publisher.stderr.read() and (stored(node), stored(node, "limits")) == ("good", "1")


def test_a_waiting_publisher_leaves_out_the_path_of_each_revert(node, publish, start, begin, tmp_path):
    good = publish({"a": "good", "b": "good", "limit": "1"})
    publish({"a": "bad", "b": "bad", "limit": "1"})
    host = start(node, "a", "--check=! grep 2 limit")
    wait_states(node, {"a": "applied"})
    with paused(host):
        publisher = begin("publish", fill(tmp_path / "next", {"a": "good", "b": "good", "limit": "2"}), "/app", "--wait")
        publisher.stdout.readline()
        for name in "ab":
            raftctl.run(node, "revert", "--to", good, f"/app/{name}")
    assert "rolled back" in publisher.stderr.read() and [stored(node, name) for name in ("a", "b", "limit")] == ["good", "good", "1"]


def test_it_does_not_wait_for_a_rollout_but_ends_it(node, publish, start, begin, tmp_path):
    good = publish(GOOD)
    bad = publish(BAD)
    host = start(node, "a")
    wait_states(node, {"a": "applied"})
    publisher = begin("publish", fill(tmp_path / "next", {"limit": "candidate"}), "/app", "--waves=1", "--soak=1d")
    assert any("soaking, " in line for line in publisher.stderr)
    assert "raftctl rollout /app/ --abort" in begin("revert", "--to", bad, "/app").stderr.read()
    revert = begin("revert", "--to", good, "/app", "--wait")
    assert "waiting for its turn" not in revert.stderr.readline()
    assert (revert.wait(), publisher.wait(), texts(host.dir)) == (0, 1, GOOD)


def test_it_reverts_although_no_host_is_running(node, publish, begin):
    publish(GOOD)
    revert = begin("revert", publish(BAD), "--wait")
    assert "the revert is in effect, but no running host" in revert.stderr.read() and revert.wait() == 1 and stored(node) == "good"


def test_it_brings_back_a_file_that_was_replaced(node, publish, start, tmp_path):
    publish({"own": "1"})
    host = start(node, "a", "--in-place", "--force", target=fill(tmp_path / "etc", {"limit": "package"}))
    wait_states(node, {"a": "applied"})
    raftctl.run(node, "revert", publish({"own": "2", "limit": "bad"}, "--wait"), "--wait")
    assert texts(host.dir) == {"limit": "package", "own": "1"}
