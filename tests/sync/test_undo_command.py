# SPDX-License-Identifier: Apache-2.0
"""raftctl undo, and the advice of raftctl revert in an outage."""

import re

import pytest
import raftctl
import unrecorded
from conftest import compact, once, paused, put, records, wait_soaking, wait_states
from signatures import Key, attempt, needs_ssh_keygen
from syncing import fill, texts
from waiting import wait_until


def undo(node, *options):
    return raftctl.run(node, "undo", "/app", *options)


def limit(node):
    return raftctl.run(node, "get", "/app/limit")


def test_each_undo_goes_back_one_more(node, publish):
    assert "no record of a live publication" in raftctl.refusal(node, "undo", "/app")
    _, second, third = (publish({"limit": text}, f"--message=v{text}") for text in "123")
    assert "/app/limit" in undo(node, "--dry-run") and limit(node) == "3"
    said = undo(node)
    assert f"undone: revision {third} (v3)" in said and f"live: revision {second} (v2)" in said and limit(node) == "2"
    publish({"limit": "4"})
    assert [undo(node) and limit(node) for _ in range(2)] == ["2", "1"]
    assert "is the first version" in raftctl.refusal(node, "undo", "/app") and limit(node) == "1"


@pytest.mark.parametrize("is_to", [False, True])
def test_it_does_not_return_to_what_a_revert_has_left(node, publish, is_to):
    _, second, third = (publish({"web/limit": text}) for text in "123")
    raftctl.run(node, "revert", *(["--to", second, "/app"] if is_to else [third]))
    undo(node)
    assert raftctl.run(node, "get", "/app/web/limit") == "1"


def test_it_names_the_edits_and_can_be_redone(node, publish, tmp_path):
    publish({"limit": "1"})
    put(node, b"/app/earlier", b"x")
    second = publish({"limit": "2"})
    put(node, b"/app/later", b"x")
    said = undo(node)
    assert re.search("^kept: .* /app/earlier\ndiscarded: .* /app/later$", said, re.MULTILINE)
    once(node, tmp_path / "copy")
    assert texts(tmp_path / "copy") == {"limit": "1", "earlier": "x"}
    raftctl.run(node, *said.partition("to redo: raftctl ")[2].split())
    once(node, tmp_path / "copy")
    assert texts(tmp_path / "copy") == {"limit": "2", "later": "x"}
    assert [row["revision"] for row in records(node) if row["live"]] == [second]


def test_it_counts_a_publication_that_edits_have_undone(node, publish):
    for text in "123":
        publish({"limit": text})
    put(node, b"/app/limit", b"2")
    assert "nothing to change" in undo(node) and undo(node) and limit(node) == "1"


@pytest.mark.parametrize(("path", "files"), [("/", {"app/limit": "3"}), ("/app/web/", {"site": "3"})])
def test_it_refers_to_a_later_publication_of_another_directory(node, publish, path, files):
    publish({"limit": "1", "web/site": "1"})
    publish({"limit": "2", "web/site": "1"})
    publish(files, path=path)
    assert f"run raftctl undo {path} " in raftctl.refusal(node, "undo", "/app")
    raftctl.run(node, "undo", path)
    assert limit(node) == "2" and undo(node) and limit(node) == "1"


def test_it_stops_waves_and_changes_no_file(node, publish, start, begin, tmp_path):
    publish({"limit": "1"})
    good = publish({"limit": "2"})
    host = start(node, "a")
    wait_states(node, {"a": "applied"})
    wait_soaking(publisher := begin("publish", fill(tmp_path / "next", {"limit": "3"}), "/app", "--waves=1", "--soak=1d"))
    last = raftctl.run(node, "log", "/app", "--limit=1").partition(" ")[0]
    assert "run raftctl undo /app/" in raftctl.refusal(node, "revert", last, "/app", "--wait")
    assert "is an earlier change" in attempt(node, "revert", good, "--dry-run").stderr
    assert "the rollout is aborted" in undo(node, "--wait") and texts(host.dir) == {"limit": "2"}
    assert (publisher.wait(), limit(node), records(node)[0]["outcome"]) == (1, "2", "aborted")
    assert "has ended as aborted" in raftctl.refusal(node, "undo", "/app") and limit(node) == "2"


@pytest.fixture
def abandoned_waves(node, publish, start, begin, tmp_path):
    """(host, first revision). The host of /app/web runs a candidate of /app, whose publisher has died."""
    first, _ = (publish({"limit": text, "web/site": "1"}) for text in "12")
    host = start(node, "a", path="/app/web")
    wait_until("the host has reported", lambda: "applied" in raftctl.run(node, "rollout", "/app/web"))
    wait_soaking(publisher := begin("publish", fill(tmp_path / "next", {"limit": "3", "web/site": "3"}), "/app", "--waves=1", "--soak=1d"))
    publisher.kill()
    return host, first


def follow_advice_to_abort(node, said):
    assert "/app/web" not in said
    raftctl.run(node, *re.search("run raftctl (.* --abort)", said)[1].split())


def test_its_advice_names_the_published_directory_while_waves_end(node, abandoned_waves):
    host, first = abandoned_waves
    raftctl.run(node, "revert", "--to", first, "/app")
    follow_advice_to_abort(node, raftctl.refusal(node, "undo", "/app"))
    wait_until("the host returns", lambda: texts(host.dir) == {"site": "1"})
    assert "is the first version" in raftctl.refusal(node, "undo", "/app")


@pytest.mark.parametrize(("words", "status"), [("undo /app --edits", 0), ("revert {} --dry-run", 0), ("revert {} --wait", 1)])
def test_other_advice_names_the_published_directory_while_waves_end(node, abandoned_waves, words, status):
    host, first = abandoned_waves
    put(node, b"/app/limit", b"edited")
    result = attempt(node, *words.format(f"{first} /app/web/site").split())
    assert result.returncode == status
    follow_advice_to_abort(node, result.stderr)
    wait_until("the host returns", lambda: texts(host.dir) == {"site": "1"})


@pytest.mark.parametrize("mode", ["--wait", "--waves=1"])
def test_it_spares_the_good_publication_after_a_failed_rollout(node, publish, start, tmp_path, mode):
    *_, good = (publish({"limit": text}) for text in "012")
    start(node, "a", "--check=! grep 3 limit")
    wait_states(node, {"a": "applied"})
    assert attempt(node, "publish", fill(tmp_path / "next", {"limit": "3"}), "/app", mode).returncode == 1
    assert f"add --force to undo the live publication, revision {good} " in raftctl.refusal(node, "undo", "/app")
    assert [limit(node), undo(node, "--force") and limit(node), undo(node) and limit(node)] == ["2", "1", "0"]


def test_it_ends_a_publisher_that_waits_for_a_hanging_host(node, publish, start, begin, tmp_path):
    publish({"limit": "1"})
    host = start(node, "a")
    wait_states(node, {"a": "applied"})
    with paused(host):
        publisher = begin("publish", fill(tmp_path / "next", {"limit": "2"}), "/app", "--wait")
        publisher.stdout.readline()
        undo(node)
        assert "it was aborted by" in publisher.stderr.read()
    assert (publisher.wait(), limit(node), records(node)[1]["outcome"]) == (1, "1", "aborted")


def test_it_goes_no_further_than_a_rollback_that_is_under_way(node, publish, start, begin, tmp_path):
    publish({"limit": "1"})
    publish({"limit": "2"})
    host, _ = start(node, "a"), start(node, "b", "--check=! grep 3 limit")
    wait_states(node, dict.fromkeys("ab", "applied"))
    with paused(host):
        begin("publish", fill(tmp_path / "next", {"limit": "3"}), "/app", "--wait")
        wait_until("it has rolled back", lambda: records(node)[0]["outcome"] == "rolled-back")
        assert "has failed already" in undo(node) and limit(node) == "2"


@needs_ssh_keygen
def test_a_signed_directory_keeps_a_valid_signature(node, publish, tmp_path):
    key = Key(tmp_path, "ci")
    publish({"limit": "1", "other": "1"}, key.sign)
    put(node, b"/app/other", b"edited")
    bad = publish({"limit": "2", "other": "1"}, key.sign)
    publish({"limit": "2", "other": "1", "more": "1"}, key.sign)
    advice = raftctl.refusal(node, "revert", bad)
    assert "--force" not in advice and "raftctl undo /app/" in advice
    for text in "21":
        undo(node)
        assert raftctl.run(node, "verify", "/app", key.verify) and limit(node) == text


@pytest.mark.parametrize("words", ["undo /app", "revert --to={} /app", "revert --to={} /app/limit"])
def test_the_good_publication_may_be_older_than_the_history(node, publish, words):
    old, good = publish({"limit": "1"}), publish({"limit": "2"})
    put(node, b"/elsewhere", b"")
    compact(node)
    publish({"limit": "3"})
    raftctl.run(node, *words.format(good).split())
    assert limit(node) == "2" and "has been compacted" in raftctl.refusal(node, "revert", "--to", old, "/app")


def test_it_says_when_the_previous_files_are_gone(node, publish):
    publish({"limit": "1"})
    publish({"limit": "2"})
    compact(node)
    assert "has been compacted" in raftctl.refusal(node, "undo", "/app") and limit(node) == "2"


def test_it_undoes_publications_without_a_record(node, publish, tmp_path):
    publish({"limit": "1"})
    for text in "23":
        unrecorded.run(node, "publish", fill(tmp_path / "old", {"limit": text}), "/app").check_returncode()
    assert [undo(node) and limit(node) for _ in range(2)] == ["2", "1"]


@pytest.mark.parametrize(("count", "ending"), [(4, "rollback"), (4, "new file"), (0, "rollback")])
def test_it_refuses_if_publications_without_a_record_are_hidden(node, publish, start, tmp_path, count, ending):
    def publish_old(text, *options):
        return raftctl.revision(unrecorded.run(node, "publish", fill(tmp_path / "old", {"limit": text}), "/app", *options).stdout)

    publish({"limit": "oldest"})
    revisions = [publish({"limit": "0"}), *(publish_old(str(i + 1)) for i in range(count))]
    if ending == "rollback":
        start(node, "a", "--check=! grep broken limit")
        wait_states(node, {"a": "applied"})
        revisions.append(publish_old("broken", "--wait"))
    else:
        raftctl.run(node, "put", "/app/new", "")
    said = raftctl.refusal(node, "undo", "/app")
    assert all(re.search(rf" {revision}\b", said) for revision in revisions) and limit(node) == str(count)
    if count:
        assert raftctl.refusal(node, "undo", "/app", "--force") == said
        raftctl.run(node, "revert", "--to", revisions[0], "/app")
        put(node, b"/app/limit", b"edited")
    assert undo(node, "--force") and limit(node) == "oldest"
