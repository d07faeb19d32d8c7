# SPDX-License-Identifier: Apache-2.0
"""A missing host is outdated only if its files differ from those in the store."""

import itertools
import json

import bulk
import kv
import pytest
import raftctl
from conftest import CHECK, compact, put, wait_states
from signatures import attempt
from syncing import end_lease, fill
from waiting import wait_until

FILES = {"limit": "1", "sub/conf": "1", "sub/other": "1"}
PATHS = {"first": "/app", "second": "/app", "single": "/app/limit"}
WHOLE = {"first", "second"}


@pytest.fixture
def outdated(node, publish, start):
    """Leaves the hosts of PATHS missing. outdated() returns those that the warning names."""
    publish(FILES)
    hosts = [start(node, name, path=path) for name, path in PATHS.items()]
    wait_states(node, dict.fromkeys(PATHS, "applied"))
    with node.channel() as channel:
        for name, host in zip(PATHS, hosts, strict=True):
            host.kill9()
            end_lease(channel, "/app", name)
    numbers = itertools.count()

    def read_problems(marker):
        said = attempt(node, "status", "--json").stdout
        return marker in said and json.loads(said)["problems"]

    def find():
        marker = f"/a-marker{next(numbers)}"  # a pass that has found it has read /app afterwards
        put(node, f"rollout:{marker}//host".encode(), b"{}")
        problems = wait_until("the verdict is current", lambda: read_problems(marker))
        return {name for name in PATHS for problem in problems if problem["code"] == "hosts_outdated" and name in problem["message"]}

    return find


@pytest.mark.parametrize("is_compacted", [False, True])
def test_an_editor_or_a_rollback_outdates_no_host(node, outdated, start, tmp_path, is_compacted):
    for words in ("put", "/app/.limit.swp", "open", "--mode=0600"), ("rm", "/app/.limit.swp"):
        raftctl.run(node, *words)
        if is_compacted:
            compact(node)
        assert not outdated()
    start(node, "running", CHECK)
    wait_states(node, dict.fromkeys(PATHS, "missing") | {"running": "applied"})
    assert "rolled back" in attempt(node, "publish", fill(tmp_path / "bad", {"limit": "broken", "new/file": ""}), "/app", "--wait").stderr
    assert not outdated()


CHANGES = {
    "content": (lambda node: put(node, b"/app/limit", b"2"), set(PATHS)),
    "mode": (lambda node: raftctl.run(node, "put", "/app/limit", "1", "--mode=0600"), set(PATHS)),
    "new file": (lambda node: put(node, b"/app/new", b""), WHOLE),
    "deletion": (lambda node: kv.delete(node, b"/app/sub/conf"), WHOLE),
    "own deletion": (lambda node: kv.delete(node, b"/app/limit"), set(PATHS)),
}


def test_each_change_counts_until_it_is_taken_back(node, outdated):
    for kind, (change, hosts) in CHANGES.items():
        change(node)
        assert outdated() == hosts, kind
        raftctl.run(node, "undo", "/app", "--edits")
        assert not outdated(), kind


@pytest.mark.parametrize("kind", CHANGES)
def test_a_compaction_hides_no_change(node, outdated, kind):
    change, hosts = CHANGES[kind]
    change(node)
    put(node, b"/app/.limit.swp", b"open")
    compact(node)
    assert outdated() == hosts


def missing_report(directory, host, revision):
    return f"rollout:{directory}//{host}".encode(), json.dumps({"revision": revision, "seen": revision, "keys": 1, "file": "a"}).encode()


def outdated_paths(node):
    problems = json.loads(attempt(node, "status", "--json").stdout)["problems"]
    return [problem["path"] for problem in problems if problem["code"] == "hosts_outdated"]


def test_leftover_attributes_hide_no_deletion(node):
    raftctl.run(node, "put", "/app/a", "1", "--mode=0600")
    seen = put(node, b"/app/b", b"")
    kv.delete(node, b"/app/a")
    compact(node)
    put(node, *missing_report("/app", "host", seen))
    wait_until("the host is outdated", lambda: outdated_paths(node) == ["/app"])


@pytest.mark.full
def test_a_pass_compares_a_limited_amount_and_the_next_one_goes_on(node):
    for directory, count in ("/many", 2000), ("/one", 1):
        seen, _ = (put(node, f"{directory}/a".encode(), bytes(1_400_000)) for _ in range(2))
        bulk.load(node, (missing_report(directory, i, seen) for i in range(count)))
    wait_until("only the hosts beyond the limit are outdated", lambda: outdated_paths(node) == ["/many"])
