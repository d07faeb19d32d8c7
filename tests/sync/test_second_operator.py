# SPDX-License-Identifier: Apache-2.0
"""A colleague publishes, or a host comes and goes, while a rollout runs."""

import os
import subprocess

import pytest
import raftctl
from conftest import once, paused, records, wait_soaking, wait_states
from signatures import attempt
from syncing import end_lease, fill, hosts, texts
from waiting import wait_until


def shut_down(node, host):
    host.close()
    with node.channel() as channel:
        end_lease(channel, "/app", host.home.name)


@pytest.mark.parametrize(
    ("path", "files", "expected"),
    [
        ("/app", {"web/a": "2", "web/b": "3"}, {"web/a": "2", "web/b": "3"}),
        ("/", {"app/web/a": "2", "app/web/b": "3"}, {"web/a": "2", "web/b": "3"}),
        ("/app/web", {"a": "2", "b": "3"}, {"web/a": "2", "web/b": "3"}),
        ("/app/db", {"c": "3"}, {"web/a": "1", "web/b": "1", "db/c": "3"}),
    ],
    ids=["same", "parent", "subdirectory", "other files"],
)
def test_a_later_publication_cancels_the_rollback_of_its_files(node, publish, start, begin, tmp_path, path, files, expected):
    publish({"web/a": "1", "web/b": "1"})
    host = start(node, "a")
    wait_states(node, {"a": "applied"})
    with paused(host):
        first = begin("publish", fill(tmp_path / "first", {"web/a": "2", "web/b": "2"}), "/app", "--wait", "--message=first")
        first.stdout.readline()
        publish(files, path=path)
        first.terminate()
        assert any("aborting" in line for line in first.stderr)
    assert first.wait() == 1 and once(node, tmp_path / "copy") and texts(tmp_path / "copy") == expected
    assert [row["outcome"] for row in records(node) if row["message"]] == ["rolled-back" if path == "/app/db" else "superseded"]


def test_a_return_to_an_earlier_version_cancels_it_too(node, publish, start, begin, tmp_path):
    publish({"a": "2", "b": "0"})
    second = publish({"a": "1", "b": "1"})
    host = start(node, "a")
    wait_states(node, {"a": "applied"})
    with paused(host):
        first = begin("publish", fill(tmp_path / "first", {"a": "2", "b": "2"}), "/app", "--wait")
        raftctl.run(node, "revert", raftctl.revision(first.stdout.readline()))
        raftctl.run(node, "revert", second, "--force")
        first.terminate()
        assert any("aborting" in line for line in first.stderr)
    assert first.wait() == 1 and once(node, tmp_path / "copy") and texts(tmp_path / "copy") == {"a": "2", "b": "0"}


def test_a_commit_that_lacks_the_live_one(node, tmp_path):
    def git(name, *words):
        subprocess.run(["git", "-C", tmp_path / name, "-c", "user.name=n", "-c", "user.email=n@example.com", *words], check=True)

    def commit(name, file):
        (tmp_path / name / file).touch()
        git(name, "add", ".")
        git(name, "commit", "-qm", f"Add {file}")

    def publish(name, *options):
        done = attempt(node, "publish", tmp_path / name, "/app", "--git=HEAD", *options)
        return done.returncode, done.stderr

    git(".", "init", "-q", "ann")
    commit("ann", "base")
    git(".", "clone", "-q", "ann", "bob")
    assert publish("ann", "--ff-only") == (0, "")
    commit("ann", "fix")
    assert publish("ann", "--ff-only") == (0, "")
    commit("ann", "more")
    git(".", "clone", "-q", "--depth=1", f"file://{tmp_path}/ann", "shallow")
    assert publish("shallow", "--dry-run") == (0, "") and "--unshallow" in publish("shallow", "--ff-only")[1]
    commit("bob", "feature")
    for expected, options in (1, ["--ff-only"]), (0, []):
        status, said = publish("bob", *options)
        assert status == expected and "does not contain the live one" in said and "Add fix" in said
    assert len(records(node)) == 3 and "needs --git" in raftctl.refusal(node, "publish", tmp_path, "/app", "--ff-only", status=2)


@pytest.mark.parametrize("is_promoted", [False, True])
def test_a_deletion_does_not_bring_back_a_file_that_a_canary_took_over(node, publish, start, begin, tmp_path, is_promoted):
    publish({"limit": "1", "old": "1"})
    canary = start(node, "a", "--in-place", "--force", target=fill(tmp_path / "etc", {"old": "ansible", "new": "ansible"}))
    start(node, "b")
    wait_states(node, dict.fromkeys("ab", "applied"))
    words = "publish", fill(tmp_path / "next", {"limit": "2", "old": "1", "new": "2"}), "/app", "--waves=2", "--hold=1h", "--max-failed=1"
    wait_soaking(publisher := begin(*words, "--soak=1d"))
    publisher.kill()
    shut_down(node, canary)
    raftctl.run(node, *([*words, "--soak=0s"] if is_promoted else ["undo", "/app"]))
    publish({"limit": "3"})
    canary.start()
    wait_states(node, dict.fromkeys("ab", "applied"))
    assert texts(canary.dir) == {"limit": "3"} | ({} if is_promoted else {"new": "ansible"})


def test_an_ephemeral_host_may_leave_during_the_soak(node, publish, start, begin, tmp_path, clock):
    publish({"limit": "1"})
    _, cloud = start(node, "a"), start(node, "b", "--ephemeral", "--health=true")
    wait_states(node, dict.fromkeys("ab", "applied"))
    words = "publish", fill(tmp_path / "next", {"limit": "2"}), "/app", "--waves=100%", "--soak=10m", "--hold=1h", "--command-timeout=1h"
    wait_soaking(publisher := begin(*words, env=clock.add_to(dict(os.environ))))
    shut_down(node, cloud)
    assert "not covered: host b has left the list of hosts\n" in publisher.stderr
    clock.advance(600)
    assert publisher.wait() == 0 and "applied on 1 host" in publisher.stdout.read()


def test_a_tolerated_host_is_named_again_at_the_promotion(node, publish, start, tmp_path):
    publish({"limit": "1"})
    start(node, "a")
    start(node, "b", "--health=! grep 2 $RAFTFS_DIR/limit")
    wait_until("b is healthy", lambda: hosts(node).get("b", {}).get("health") == "ok")
    wait_states(node, dict.fromkeys("ab", "applied"))
    done = attempt(node, "publish", fill(tmp_path / "next", {"limit": "2"}), "/app", "--waves=100%", "--soak=0s", "--max-failed=1")
    assert done.returncode == 0 and "warning: host b failed in the waves, and tries the change again" in done.stderr
    assert (records(node)[0]["outcome"], records(node)[0]["host"]) == ("applied", "b")
