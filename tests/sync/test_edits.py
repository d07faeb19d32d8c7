# SPDX-License-Identifier: Apache-2.0
"""Files are edited after their publication: what rollout, publish and undo say and do."""

import itertools
import os
import re
import subprocess

import h2c
import kv
import programs
import pytest
import raftctl
import unrecorded
import servers
from admin import Admin
from conftest import CHECK, compact, once, paused, put, records, wait_soaking, wait_states
from gateway import Gateway
from signatures import attempt
from syncing import end_lease, fill, hosts, texts
from waiting import wait_until

OUT_OF_RANGE = 11


@pytest.fixture
def node(raftd, tmp_path, clock):
    with servers.Node(raftd, tmp_path, clock=clock) as node:
        yield node


@pytest.fixture
def stored(node, tmp_path):
    return lambda: once(node, tmp_path / "copy") and texts(tmp_path / "copy")


@pytest.fixture
def warning(node, tmp_path):
    """Publishes the files, and returns standard error."""

    def run(files, *options, path="/app"):
        done = attempt(node, "publish", fill(tmp_path / "source", files), path, *options)
        assert done.returncode == 0, done
        return done.stderr

    return run


def is_edited(node):
    return any(row["edited"] for row in records(node))


def delete_all(node):
    node.call(kv.DELETE, h2c.field(1, "/app/") + h2c.field(2, "/app0"))


def follow(node, message, verb):
    """Runs the command at the end of a line of the message."""
    (words,) = re.findall(rf"raftctl ({verb} [^;,\n]*)$", message, re.MULTILINE)
    return raftctl.run(node, *words.split())


EDITS = {
    "content": lambda node: put(node, b"/app/limit", b"2"),
    "new file": lambda node: put(node, b"/app/new", b""),
    "new directory": lambda node: put(node, b"/app/new/", b""),
    "link": lambda node: raftctl.run(node, "put", "/app/limit", "web", "--link"),
    "deletion": lambda node: node.call(kv.DELETE, h2c.field(1, "/app/limit")),
    "mode": lambda node: raftctl.run(node, "put", "/app/limit", "1", "--mode=0604"),
}


@pytest.mark.parametrize("is_compacted", [False, True])
@pytest.mark.parametrize("peer", [None, pytest.param("etcd-3.7.1", marks=pytest.mark.full)])
def test_each_edit_is_seen_and_taken_back(raftd, tmp_path, peer, is_compacted):
    source = fill(tmp_path / "source", {"limit": "1", "web/site": "1"})
    with servers.Node(programs.peer(peer) if peer else raftd, tmp_path) as node:
        live = raftctl.revision(raftctl.run(node, "publish", source, "/app"))
        for kind, edit in EDITS.items():
            if is_compacted:
                compact(node)
            edit(node)
            assert "overwrites the edits to /app/" in attempt(node, "publish", source, "/app", "--dry-run").stderr, kind
            assert "discarded: " in raftctl.run(node, "undo", "/app", "--edits", "--dry-run") and is_edited(node), kind
            said = raftctl.remarks(node, "rollout", "/app", "--history")
            assert "/app/" in follow(node, said, "diff") and f"live: revision {live} " in follow(node, said, "undo"), kind
            assert not raftctl.run(node, "diff", source, "/app") and not is_edited(node), kind


def test_reversed_edits_swap_files_and_markers_do_not_count(node, publish, warning):
    assert "no record of a live publication" in raftctl.refusal(node, "undo", "/app", "--edits")
    assert "give one of them" in raftctl.refusal(node, "undo", "/app", "--edits", "--force", status=2)
    publish({"limit": "1", "web/site": "1"})
    assert "nothing to change" in raftctl.run(node, "undo", "/app", "--edits")
    for key, value in (b"limit", b"2"), (b"limit", b"1"), (b".limit.swp", b"x"), (b"web/", b""):
        put(node, b"/app/" + key, value)
    assert not is_edited(node) and not warning({"limit": "3"})


def test_a_failed_rollout_is_no_edit(node, publish, start, warning, tmp_path):
    publish({"limit": "1" * 100, "gone/file": "1"})
    start(node, "a", CHECK)
    wait_states(node, {"a": "applied"})
    assert "rolled back" in attempt(node, "publish", fill(tmp_path / "bad", {"limit": "broken", "new/file": ""}), "/app", "--wait").stderr
    assert not is_edited(node)
    compact(node)
    assert not is_edited(node) and not warning({"limit": "2"})


def test_an_edit_causes_a_remark_only_on_a_terminal_or_if_a_host_fails(node, publish, start):
    publish({"limit": "1"})
    start(node, "a", CHECK)
    put(node, b"/app/limit", b"2")
    wait_states(node, {"a": "applied"})
    assert not any(attempt(node, "rollout", "/app", *options).stderr for options in ([], ["--history"]))
    assert records(node)[0]["edits"].startswith("/app/limit")
    assert "edited since its publication: /app/limit" in raftctl.remarks(node, "rollout", "/app")
    put(node, b"/app/limit", b"broken")
    wait_states(node, {"a": "rejected"})
    assert raftctl.refusal(node, "undo", "/app").endswith("raftctl undo /app/ --edits")
    assert "raftctl undo /app/ --edits" in attempt(node, "rollout", "/app", "--wait").stderr
    said = follow(node, attempt(node, "rollout", "/app").stderr, "undo")
    wait_states(node, {"a": "applied"})
    assert follow(node, said, "revert") and raftctl.run(node, "get", "/app/limit") == "broken"


def test_users_with_one_prefix_see_the_author(raftd, tmp_path):
    with servers.Node(raftd, tmp_path, flags=["--bcrypt-cost=4"]) as node:
        for name, *rights in ("root", "--admin"), ("ci", "/app"), ("ann", "/app"), ("host", "/app", "--read-only"):
            Admin(node)("user", "add", name, *rights, stdin=b"pw")
        node.call("/etcdserverpb.Auth/AuthEnable")
        words = "publish", fill(tmp_path / "source", {"limit": "1"}), "/app", "--user=ci:pw"
        raftctl.run(node, *words)
        raftctl.run(node, "put", "/app/limit", "2", "--user=ann:pw")
        for command in words, ("undo", "/app", "--user=ci:pw"):
            assert "/app/limit (user ann)" in attempt(node, *command).stderr
        assert "/app/limit (user ann)" in raftctl.run(node, "rollout", "/app", "--history", "--user=host:pw")
        assert "permission denied" in raftctl.refusal(node, "undo", "/app", "--edits", "--user=host:pw")
        same = attempt(node, "publish", fill(tmp_path / "same", {"limit": "2"}), "/app", "--user=host:pw")
        assert same.returncode == 0 and "still counts as edited" in same.stderr, same
        assert "1 change undone" in raftctl.run(node, "undo", "/app", "--edits", "--user=ann:pw")


def test_a_source_that_has_caught_up_ends_the_state(node, publish, warning, stored):
    publish({"limit": "1"})
    put(node, b"/app/limit", b"2")
    assert not warning({"limit": "2", "other": "1"}, "--dry-run") and not warning({"limit": "2"}, "--dry-run") and is_edited(node)
    for _ in range(2):
        assert not warning({"limit": "2"}, "--confirm=1h") and not is_edited(node) and len(records(node)) == 2
    assert raftctl.run(node, "undo", "/app", "--edits") and stored() == {"limit": "2"}
    assert follow(node, raftctl.refusal(node, "undo", "/app"), "revert") and stored() == {"limit": "1"}


@pytest.mark.parametrize(
    "history",
    [
        "publish 1; publish 2; accept 3; accept 4",
        "publish 1; accept 2; publish 3; accept 4; publish 5",
        "publish 1; publish 2; accept-part 3",
        pytest.param("publish 1; publish 2; expire 3; accept 4", marks=pytest.mark.full),
    ],
)
def test_a_plain_undo_passes_over_accepted_edits_as_in_the_previous_release(node, tmp_path, history):
    def undo_all(program, path):
        def run(*words):
            return subprocess.call([program, *raftctl.command(node, *words)[1:]])

        key = f"{path}/sub/limit".encode()
        for verb, text in map(str.split, history.split("; ")):
            if verb.startswith("accept"):
                put(node, key, text.encode())
            part = "sub" if verb == "accept-part" else ""
            source = fill(tmp_path / "source", {"sub/limit": text})
            assert run("publish", source / part, f"{path}/{part}", f"--confirm={int(verb == 'expire')}s") == 0
            if verb == "expire":
                wait_until("it is rolled back", lambda: kv.get(node, key) == b"2")
        return [(run("undo", path), kv.get(node, key)) for _ in range(3)]

    assert undo_all(programs.peer("raftctl-e79a464"), "/old") == undo_all(raftctl.find(), "/new")


@pytest.mark.parametrize(("last", "clean"), [(b"edit", "good"), (b"typo", "edit")])
def test_an_undo_of_accepted_edits_leads_to_the_clean_publication(node, publish, stored, last, clean):
    publish({"limit": "old"})
    publish({"limit": "good"})
    put(node, b"/app/limit", b"edit")
    publish({"limit": "edit"})
    put(node, b"/app/limit", last)
    said = attempt(node, "undo", "/app").stderr
    assert stored() == {"limit": "old"} and [bool(row["undone"]) for row in records(node)] == [False, True, True, False]
    assert follow(node, said, "revert") and stored() == {"limit": clean} and not is_edited(node)


@pytest.mark.parametrize(("edit", "files"), [("put /app/b 2", {"a": "1", "b": "2"}), ("rm /app/b", {"a": "1"})], ids=["write", "deletion"])
def test_the_hosts_reach_the_live_revision_of_accepted_edits(node, publish, start, edit, files):
    publish({"a": "1", "b": "1"})
    start(node, "a", "--settle=0s")
    for change in edit, "put /app/.a.swp open", "rm /app/.a.swp":
        raftctl.run(node, *change.split())
        wait_states(node, {"a": "applied"})
    accepted = publish(files)
    reached = hosts(node)["a"]["revision"]
    assert [(row["id"], row["revision"]) for row in records(node) if row["live"]] == [(accepted, reached)]
    compact(node)
    assert [row["revision"] <= reached for row in records(node) if row["live"]] == [True]


@pytest.mark.parametrize("has_host", [False, True])
def test_the_live_revision_has_an_accepted_deletion_by_an_etcd_client(node, publish, start, stored, has_host):
    publish({"a": "1", "b": "1"})
    if has_host:
        start(node, "a", "--settle=0s")
        wait_states(node, {"a": "applied"})
    kv.delete(node, b"/app/b")
    wait_states(node, {"a": "applied"} if has_host else {})
    publish({"a": "1"})
    (live,) = [row["revision"] for row in records(node) if row["live"]]
    assert not has_host or hosts(node)["a"]["revision"] == live
    raftctl.run(node, "revert", f"--to={live}", "/app")
    assert stored() == {"a": "1"}


def test_a_host_that_has_missed_a_deletion_by_an_etcd_client_reaches_the_live_revision(node, publish, start):
    publish({"a": "1", "b": "1"})
    start(node, "early", "--settle=0s")
    wait_states(node, {"early": "applied"})
    kv.delete(node, b"/app/b")
    start(node, "late", "--settle=0s")
    wait_states(node, {"early": "applied", "late": "applied"})
    publish({"a": "1"})
    (live,) = [row["revision"] for row in records(node) if row["live"]]
    assert all(host["revision"] >= live for host in hosts(node).values())


def test_the_advice_for_one_file_takes_its_whole_save_back(node, publish):
    publish({"limit": "1", "other": "1"})
    good = put(node, b"/own/limit", b"1")
    put(node, b"/app/other", b"2")
    for path in "/app/limit", "/own/limit":
        raftctl.run(node, "rm", path)
        for text in b"", b"bad":
            put(node, path.encode(), text)
        follow(node, raftctl.refusal(node, "undo", path, "--edits").replace("REVISION", str(good)), "revert")
        assert kv.get(node, path.encode()) == b"1"
    assert kv.get(node, b"/app/other") == b"2"


def test_the_printed_revision_has_the_accepted_edits(node, publish):
    publish({"limit": "1"})
    put(node, b"/app/limit", b"2")
    compact(node)
    accepted = publish({"limit": "2"})
    assert "raftctl undo" not in raftctl.refusal(node, "undo", "/app")
    publish({"limit": "3"})
    assert raftctl.run(node, "revert", f"--to={accepted}", "/app") and not is_edited(node)


@pytest.mark.parametrize(("choice", "text"), [("to keep", "2"), ("to roll", "1"), ("to complete", "1")])
def test_each_advice_before_a_deadline_leads_to_a_whole_version(node, publish, stored, clock, choice, text):
    def pass_deadline():
        clock.advance_wall(3600)
        clock.advance(3600)
        with node.channel() as channel:
            wait_until("no rollback is left", lambda: not kv.scan(channel, b"\0pending:"))

    publish({"a": "1", "b": "1"})
    publish({"a": "2", "b": "2"}, "--confirm=1h")
    put(node, b"/app/a", b"x")
    warning, *advice = attempt(node, "undo", "/app", "--edits").stderr.splitlines()
    assert "would skip the edited files" in warning and stored() == {"a": "2", "b": "2"}
    if choice == "to complete":
        pass_deadline()
        assert is_edited(node)
    (line,) = (line for line in advice if line.startswith(choice))
    assert attempt(node, *line.partition("run raftctl ")[2].split()).returncode == 0
    pass_deadline()
    assert stored() == {"a": text, "b": text} and not is_edited(node)


def kill_after(node, count, *words):
    """Lets `count` calls of a command pass, and kills it at the next one. Returns whether it has succeeded before that."""
    with Gateway(node.client_port) as gateway:
        gateway.drop("", after=count)
        with subprocess.Popen(raftctl.command(gateway.url, *words, "--command-timeout=1h")) as process:
            wait_until("it ends or is stopped", lambda: process.poll() is not None or len(gateway.calls) > count)
            process.kill()
    assert process.returncode <= 0
    return process.returncode == 0


@pytest.mark.full
def test_undo_edits_can_be_killed_at_each_call_and_repeated(node, publish):
    def read(directory):
        return {kv.get(node, f"{directory}/{name}".encode()) for name in files}

    files, directories = dict.fromkeys("ab", "1"), ("/app", "/app/web")
    good, seen = {b"1"}, set()
    for directory in directories:
        publish(files, path=directory)
    for count in itertools.count():
        for directory, name in itertools.product(directories, files):
            put(node, f"{directory}/{name}".encode(), b"x")
        has_ended = kill_after(node, count, "undo", "/app", "--edits")
        assert all(read(directory) in (good, {b"x"}) for directory in directories)
        seen.add(sum(read(directory) == good for directory in directories))
        assert attempt(node, "undo", "/app", "--edits").returncode == 0
        assert all(read(directory) == good for directory in directories) and not is_edited(node)
        if has_ended:
            break
    assert seen == {0, 1, 2}


def test_undo_edits_changes_nothing_in_a_full_store(raftd, tmp_path):
    with servers.Node(raftd, tmp_path, flags=["--quota-backend-bytes=1000000"]) as node:
        raftctl.run(node, "publish", fill(tmp_path / "source", {"limit": "1"}), "/app")
        put(node, b"/app/limit", b"2")
        put(node, b"/app/new", b"2")
        with pytest.raises(h2c.CallFailed, match="space exceeded"):
            for i in range(100):
                put(node, b"/fill/%d" % i, os.urandom(1_000_001))
        said = raftctl.refusal(node, "undo", "/app", "--edits")
        assert "space exceeded" in said or "have been compacted" in said  # a full store compacts its history
        assert kv.get(node, b"/app/limit") == kv.get(node, b"/app/new") == b"2" and is_edited(node)


def test_an_edit_that_is_older_than_the_history(node, publish, warning, tmp_path):
    publish({"limit": "1"})
    put(node, b"/app/limit", b"hotfix")
    compact(node)
    assert is_edited(node) and "have been compacted" in raftctl.refusal(node, "undo", "/app", "--edits")
    put(node, b"/app/limit", b"typo")
    assert "older than the history stay" in attempt(node, "undo", "/app", "--edits").stderr
    assert "hotfix" in follow(node, warning({"limit": "1"}).replace("SOURCE_DIR", str(tmp_path / "source")), "diff")


def test_the_history_may_begin_with_an_undone_publication(node, publish, stored):
    publish({"limit": "1"})
    bad = publish({"limit": "2"})
    raftctl.run(node, "undo", "/app")
    node.call(kv.COMPACT, h2c.field(1, bad))
    assert not is_edited(node)
    put(node, b"/app/limit", b"3")
    assert raftctl.run(node, "undo", "/app", "--edits") and stored() == {"limit": "1"}


def test_publications_of_parents_and_subdirectories_are_no_edits(node, publish, stored):
    publish({"limit": "1"})
    publish({"app/limit": "2", "app/db/tables": "2", "app/web/site": "2"}, path="/")
    publish({"site": "3"}, path="/app/web")
    published = stored()
    assert not is_edited(node)
    for name in published:
        put(node, f"/app/{name}".encode(), b"x")
    raftctl.run(node, "undo", "/app/db", "--edits")
    assert stored() == {"limit": "x", "db/tables": "2", "web/site": "x"}
    raftctl.run(node, "undo", "/app", "--edits")
    assert stored() == published and not is_edited(node) and any(row["live"] for row in records(node, path="/app/web"))


@pytest.mark.parametrize("paths", [["/app/web"], ["/app/web", "/app/db"]])
@pytest.mark.parametrize("top", ["/", "/app"])
def test_the_revert_of_a_parent_is_no_edit(node, publish, stored, paths, top):
    def without_edits():
        raftctl.run(node, "put", "/app/web/new", "replaces the note")
        raftctl.run(node, "undo", "/app/web", "--edits")
        return set(stored().values())

    publish({"db/limit": "good"})
    good = publish({"limit": "good"}, path="/app/web")
    for path in paths:
        publish({"limit": "bad"}, path=path)
    reverted = raftctl.revision(raftctl.run(node, "revert", f"--to={good}", top))
    raftctl.run(node, "revert", str(reverted), top)
    assert "bad" in without_edits() and not is_edited(node)
    raftctl.run(node, "revert", f"--to={good}", top)
    assert without_edits() == {"good"} and not is_edited(node)


def test_a_directory_that_its_publication_lacks_is_not_erased(raftd, node, publish, tmp_path):
    publish({"limit": "1"})
    put(node, b"/app/own/limit", b"1")
    with servers.Node(raftd, fill(tmp_path / "standby", {})) as standby, node.channel() as channel:
        for key in *kv.scan(channel, b"\0attr:"), b"/app/limit":  # as make-mirror copies a publication without a record
            put(standby, key, kv.get(node, key))
        for store, path in (standby, "/app"), (node, "/app/own"):
            assert "no record of a live publication" in raftctl.refusal(store, "undo", path, "--edits")
            assert raftctl.run(store, "get", f"{path}/limit") == "1"


def test_hidden_publications_without_a_record_are_not_taken_back(node, publish, warning, tmp_path):
    publish({"limit": "1"})
    unrecorded.run(node, "publish", fill(tmp_path / "old", {"limit": "2"}), "/app").check_returncode()
    raftctl.run(node, "put", "/app/new", "")
    assert "without a record" in raftctl.refusal(node, "undo", "/app", "--edits") and not warning({"limit": "3", "new": ""})


@pytest.mark.parametrize(("count", "text", "verb"), [(1, "edit", "undo"), (2, "old", "revert")])
def test_a_plain_undo_leads_to_the_clean_publication(node, publish, stored, count, text, verb):
    publish({"limit": "old"})
    publish({"limit": "good"})
    put(node, b"/app/limit", b"edit")
    publish({"limit": "bad"})
    *_, last = (attempt(node, "undo", "/app") for _ in range(count))
    assert last.returncode == 0 and stored() == {"limit": text}
    assert follow(node, last.stderr, verb) and stored() == {"limit": "good"} and not is_edited(node)


@pytest.mark.parametrize("is_compacted", [False, True])
def test_undo_passes_over_a_removal(node, publish, stored, is_compacted):
    publish({"limit": "good"})
    if is_compacted:
        compact(node)
    delete_all(node)
    publish({"limit": "bad"})
    assert raftctl.run(node, "undo", "/app") and stored() == {"limit": "good"}


def test_a_publisher_still_rolls_back_after_its_edits_were_taken_back(node, publish, start, begin, tmp_path, stored):
    publish({"a": "1", "b": "1"})
    host = start(node, "a")
    wait_states(node, {"a": "applied"})
    with paused(host):
        publisher = begin("publish", fill(tmp_path / "next", {"a": "2", "b": "2"}), "/app", "--wait")
        publisher.stdout.readline()
        put(node, b"/app/a", b"x")
        put(node, b"/app/b", b"2")
        raftctl.run(node, "undo", "/app", "--edits")
        publisher.terminate()
        assert "undone" in publisher.stdout.readline()
    assert stored() == {"a": "1", "b": "1"}


@pytest.fixture
def repository(tmp_path):
    """Its file limit is 1 in HEAD~, and 2 in HEAD."""

    def git(*words):
        subprocess.run(["git", "-C", source, "-c", "user.name=n", "-c", "user.email=n@example.com", *words], check=True)

    source = fill(tmp_path / "git", {})
    git("init", "-q")
    for text in "12":
        (source / "limit").write_text(text)
        git("add", ".")
        git("commit", "-qm", text)
    return source


@pytest.mark.parametrize("is_accepted_commit", [False, True])
def test_accepted_edits_let_no_stale_commit_pass(node, publish, repository, is_accepted_commit):
    if is_accepted_commit:
        raftctl.run(node, "publish", repository, "/app", "--git=HEAD~")
        put(node, b"/app/limit", b"2")
    raftctl.run(node, "publish", repository, "/app", "--git=HEAD")
    for text in "hotfix", "another":
        put(node, b"/app/limit", text.encode())
        publish({"limit": text})
        assert "nothing was published" in raftctl.refusal(node, "publish", repository, "/app", "--git=HEAD~", "--ff-only")
    done = attempt(node, "publish", repository, "/app", "--git=HEAD", "--ff-only")
    assert done.returncode == 0 and "overwrites /app/limit" in done.stderr


def test_a_hotfix_without_a_commit_hides_no_stale_commit(node, publish, repository):
    raftctl.run(node, "publish", repository, "/app", "--git=HEAD")
    publish({"limit": "hotfix"})
    for ref in "HEAD", "HEAD~":
        done = attempt(node, "publish", repository, "/app", f"--git={ref}", "--ff-only", "--dry-run")
        assert done.returncode == 0 and "overwrites /app/limit of revision" in done.stderr
        assert ("does not contain the last published one" in done.stderr) == (ref == "HEAD~")


def test_a_missing_host_calls_for_no_second_undo(node, publish, start):
    publish({"limit": "1"})
    publish({"limit": "2"})
    _, down = start(node, "a"), start(node, "b")
    wait_states(node, dict.fromkeys("ab", "applied"))
    down.close()
    with node.channel() as channel:
        end_lease(channel, "/app", "b")
    done = attempt(node, "undo", "/app", "--wait")
    assert done.returncode == 1 and "needs no further undo" in done.stderr and "stays published" not in done.stderr


@pytest.mark.parametrize(("path", "name", "words"), [("/app", "limit", ["undo"]), ("/", "app/limit", ["rollout", "--abort"])])
def test_the_job_that_waits_for_its_turn_is_named(node, publish, start, begin, tmp_path, path, name, words):
    publish({"limit": "1"})
    start(node, "a")
    wait_states(node, {"a": "applied"})
    wait_soaking(begin("publish", fill(tmp_path / "first", {"limit": "2"}), "/app", "--waves=1", "--soak=1d"))
    job = begin("publish", fill(tmp_path / "next", {name: "2", "more": "1"}), path, "--waves=1", "--soak=1d", "--message=Next job")
    assert "waiting for its turn" in job.stderr.readline()
    assert re.search(r"is waiting to roll out .*\(Next job\)", attempt(node, *words, "/app").stderr)
    wait_soaking(job)
    assert not attempt(node, *words, path).stderr


def test_a_job_announces_its_wait_after_any_failed_read(node, publish, start, begin, tmp_path, clock):
    publish({"limit": "1"})
    host = start(node, "a")
    wait_states(node, {"a": "applied"})
    words = ["publish", fill(tmp_path / "next", {"limit": "3"}), "/app", "--wait", "--wait-timeout=1ms"]
    with clock.slowed(), paused(host):
        assert begin("publish", fill(tmp_path / "first", {"limit": "2"}), "/app", "--wait", "--wait-timeout=1h").stdout.readline()
        for number in itertools.count():
            with Gateway(node.client_port) as gateway:
                gateway.refuse("KV/Range", OUT_OF_RANGE, text="etcdserver: mvcc: required revision has been compacted", after=number)
                error = attempt(gateway.url, *words).stderr
            assert "waiting for its turn" in error or "compacted" in error, (number, error)
            if sum(call.endswith("KV/Range") for call in gateway.calls) <= number:
                break
