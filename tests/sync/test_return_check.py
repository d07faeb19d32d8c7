# SPDX-License-Identifier: Apache-2.0
"""If a failed publication could not be undone, publish says so before it switches any host, and publishes all the same."""

import itertools
import json
import os
import re
import signal
import subprocess

import pytest
import raftctl
import syncing
import tiers
from conftest import put, wait_states
from signatures import Key, needs_ssh_keygen
from syncing import fill, texts
from waiting import PATIENCE_SECONDS, wait_until

HEALTH = '--health=! grep sick "$RAFTFS_DIR"/limit'
WARNING = "may not return: "
ENDS = {"wait": ["--wait"], "waves": ["--waves=1", "--soak=0s"]}


def attempt(store, tmp_path, files, *options):
    """Returns the exit status, and both streams in their order."""
    command = raftctl.command(store, "publish", fill(tmp_path / "attempt", files), "/app", *options)
    done = subprocess.run(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False)
    return done.returncode, done.stdout


@needs_ssh_keygen
@pytest.mark.parametrize(
    ("cause", "end"),
    tiers.variants(
        [(cause, end) for cause in ("no longer accepts", "unsigned") for end in ENDS],
        [("no longer accepts", "waves"), ("unsigned", "wait")],
    ),
)
def test_a_host_that_distrusts_its_own_version_is_named_first(node, publish, start, tmp_path, cause, end):
    old, new = Key(tmp_path, "old"), Key(tmp_path, "new")
    publish({"limit": "1"}, old.sign)
    if cause == "unsigned":
        (tmp_path / "a").mkdir()
        raftctl.run(node, "sync", "/app", tmp_path / "a" / "app", "--once")
        old.allowed.write_text(new.line)
    host = start(node, "a", old.verify, HEALTH)
    wait_states(node, {"a": "rejected" if cause == "unsigned" else "applied"})
    old.allowed.write_text(new.line)  # without SIGHUP
    wait_until("a dry run warns", lambda: cause in attempt(node, tmp_path, {"limit": "2"}, new.sign, "--dry-run", *ENDS[end])[1])
    if cause == "unsigned":
        output = attempt(node, tmp_path, {"limit": "sick"}, new.sign, "--wait", "--confirm=1h")[1]
        assert WARNING not in output and texts(host.dir) == {"limit": "1"}, output
    status, output = attempt(node, tmp_path, {"limit": "2"}, new.sign, *ENDS[end])
    assert status == 0 and output.startswith(f"{WARNING}host a ") and cause in output, output
    status, output = attempt(node, tmp_path, {"limit": "sick"}, new.sign, *ENDS[end])
    assert status == 1 and WARNING not in output and texts(host.dir) == {"limit": "2"}, output


@needs_ssh_keygen
@pytest.mark.parametrize("is_withdrawn", [False, True])
def test_a_host_that_rejects_an_unsigned_rollback_returns_only_to_a_trusted_version(node, publish, start, tmp_path, is_withdrawn):
    old, new = Key(tmp_path, "old"), Key(tmp_path, "new")
    old.allowed.write_text(old.line + new.line)
    publish({"limit": "1"}, old.sign)
    host = start(node, "a", old.verify, HEALTH)
    wait_states(node, {"a": "applied"})
    if is_withdrawn:
        old.allowed.write_text(new.line)
    publish({"limit": "unsigned"})
    wait_states(node, {"a": "rejected"})
    status, output = attempt(node, tmp_path, {"limit": "sick"}, new.sign, "--wait")
    assert status == 1 and (WARNING in output) == ("not returned: host a" in output) == is_withdrawn, output
    assert texts(host.dir) == {"limit": "sick" if is_withdrawn else "1"}


@needs_ssh_keygen
@pytest.mark.parametrize("end", tiers.variants(["waves", "confirm", "offline"], ["waves", "offline"]))
def test_a_trial_does_not_return_to_a_version_whose_key_was_withdrawn(node, publish, start, tmp_path, clock, end):
    old, new = Key(tmp_path, "old"), Key(tmp_path, "new")
    publish({"limit": "1"}, old.sign)
    host = start(node, "a", old.verify, HEALTH, "--ttl=1d", clock=clock)
    wait_states(node, {"a": "applied"})
    old.allowed.write_text(new.line)
    options = {"waves": ENDS["waves"], "confirm": ["--confirm=1h", "--wait"], "offline": ["--confirm=1h"]}[end]
    wait_until("a dry run warns", lambda: WARNING in attempt(node, tmp_path, {"limit": "2"}, new.sign, "--dry-run", "--wait")[1])
    output = attempt(node, tmp_path, {"limit": "sick"}, new.sign, *options)[1]
    assert output.startswith(f"{WARNING}host a ") and ("not returned: host a" in output) == (end != "offline"), output
    if end == "offline":
        wait_states(node, {"a": "applied"})
        node.kill9()
        host.kill9()
        clock.advance(3601)
        host.start()
        host.wait_logged("event=sync.return_refused")
    assert texts(host.dir) == {"limit": "sick"}


@pytest.mark.parametrize("end", tiers.variants(list(ENDS), ["wait"]))
def test_a_rollback_that_the_store_would_refuse_is_named_first(node, publish, start, tmp_path, end):
    publish({"limit": "1", "large": "x" * 500_000, "small": "x" * 50_000})
    node.kill9()
    node.flags = [*node.flags, "--max-request-bytes=200000"]
    node.start()
    start(node, "a")
    wait_states(node, {"a": "applied"})
    status, output = attempt(node, tmp_path, {"limit": "1", "large": "x" * 500_000}, *ENDS[end])
    assert status == 0 and WARNING not in output, output
    status, output = attempt(node, tmp_path, {"limit": "1"}, *ENDS[end])
    assert status == 0 and output.startswith(f"{WARNING}any host") and "/app/large" in output, output


@needs_ssh_keygen
def test_a_host_that_only_verifies_a_change_keeps_its_local_changes_and_does_not_fail_it(node, publish, start, tmp_path):
    key, other = Key(tmp_path, "key"), tmp_path / "b" / "other"
    publish({"limit": "1", "other": "1"}, key.sign)
    start(node, "a", HEALTH)
    start(node, "b", key.verify, path="/app/other", target=other)
    wait_states(node, {"a": "applied", "b": "applied"})
    other.write_text("edited")
    status, output = attempt(node, tmp_path, {"limit": "2", "other": "1"}, key.sign, "--wait")
    assert status == 0 and "not covered: host b" in output and other.read_text() == "edited", output


@needs_ssh_keygen
@pytest.mark.parametrize(("verifies", "end"), tiers.variants(list(itertools.product([True, False], ENDS)), [(True, "wait")]))
def test_a_new_signature_alone_succeeds_on_a_modified_host(node, publish, start, tmp_path, clock, verifies, end):
    old, new = Key(tmp_path, "old"), Key(tmp_path, "new")
    old.allowed.write_text(old.line + new.line)
    publish({"limit": "1"}, old.sign)
    host = start(node, "a", *[old.verify] * verifies, "--ttl=1d", clock=clock)
    wait_states(node, {"a": "applied"})
    (host.dir / "limit").write_text("edited")
    clock.advance(3)
    wait_states(node, {"a": "modified"})
    status, output = attempt(node, tmp_path, {"limit": "1"}, new.sign, *ENDS[end])
    assert status == 0 and "not covered: host a" in output and texts(host.dir) == {"limit": "edited"}, output
    assert not verifies or syncing.hosts(node)["a"]["signer"] == "new"


def test_a_host_that_has_lost_its_local_changes_is_named(node, publish, start, tmp_path, clock):
    """Another writer's revision comes between the publication and its rollback."""
    publish({"limit": "1"})
    host = start(node, "a", "--ttl=1d", clock=clock)
    judge = start(node, "judge", f"--check=! grep sick limit || test -e other || ! cat {tmp_path}/judge/gate", path="/app")
    os.mkfifo(judge.home / "gate")
    wait_states(node, {"a": "applied", "judge": "applied"})
    (host.dir / "limit").write_text("edited")
    clock.advance(3)
    wait_states(node, {"a": "modified", "judge": "applied"})
    command = raftctl.command(node, "publish", fill(tmp_path / "bad", {"limit": "sick"}), "/app", "--wait")
    with subprocess.Popen(command, stderr=subprocess.PIPE, text=True) as publisher:
        with (judge.home / "gate").open("w"):
            host.wait_for({"limit": "sick"})
            raftctl.run(node, "put", "/app/other", "1")
            host.wait_for({"limit": "sick", "other": "1"})
            publisher.send_signal(signal.SIGTERM)
            host.wait_for({"limit": "1", "other": "1"})
        assert "host a has the proven files, but has lost its local changes" in publisher.stderr.read()


def report_as_release_0_5_0(node, **fields):
    """Its host "old" has seen every revision of the test, so no command waits for it."""
    report = {"format": 2, "dir": "/srv/app", "revision": 1000, "seen": 1000, "waves": 1, **fields}
    put(node, b"rollout:/app//old", json.dumps(report).encode())
    put(node, b"rollout:/app//old/alive", b"")


@pytest.mark.parametrize(
    "words",
    [
        "publish NEXT /app --wait",
        "publish NEXT /app --wait --dry-run",
        "publish NEXT /app --confirm=1h",
        "publish NEXT /app --check-only",
        "publish NEXT /app --waves=1 --soak=0s",
        "publish SAME /app --wait",
        "undo /app --wait",
    ],
)
def test_a_host_with_an_older_report_gets_one_line(node, publish, start, tmp_path, words):
    publish({"limit": "0"})
    publish({"limit": "1"})
    start(node, "new", HEALTH)
    wait_states(node, {"new": "applied"})
    report_as_release_0_5_0(node)
    sources = {"SAME": tmp_path / "source", "NEXT": fill(tmp_path / "next", {"limit": "2"})}
    command = raftctl.command(node, *(sources.get(word, word) for word in words.split()))
    done = subprocess.run(command, capture_output=True, text=True, timeout=PATIENCE_SECONDS, check=True)
    lines = [line for line in done.stderr.splitlines() if re.search(r"\bold\b", line)]
    assert lines == ["not covered: host old runs a raftctl before 0.6.0; upgrade it"]


def test_the_failure_of_a_host_with_an_older_report_is_named_too(node, publish, tmp_path):
    publish({"limit": "1"})
    report_as_release_0_5_0(node, error="bad syntax")
    status, output = attempt(node, tmp_path, {"limit": "2"}, "--wait")
    assert status == 1 and re.search("host old rejected .*bad syntax.*rolled back", output), output
