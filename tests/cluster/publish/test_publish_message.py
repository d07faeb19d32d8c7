# SPDX-License-Identifier: Apache-2.0
"""The message of a publication or revert: raftctl log shows it to every user of the directory, and nothing else sees it."""

import json
import os
import subprocess

import kv
import programs
import pytest
import raftctl
import releases
import servers
from publish import publishing
from publish.publishing import CONFIRM, fill, let_in
from publish.repositories import commit
from waiting import wait_until

node = publishing.node  # a fixture
pass_deadline = publishing.pass_deadline  # a fixture


def log(store, path, *options):
    return json.loads(raftctl.run(store, "log", path, "--json", *options))


def messages(store, path, *options):
    """Returns the message of each revision, oldest first."""
    return [message for _, message in sorted({(row["revision"], row["message"]) for row in log(store, path, *options)})]


def publish_and_revert(store, directory, *options):
    raftctl.run(store, "publish", fill(directory, {"db/host": "a"}), "/app", "--message=first", *options)
    raftctl.run(store, "publish", fill(directory, {"db/host": "b"}), "/app", *options)
    third = raftctl.revision(raftctl.run(store, "publish", fill(directory, {"db/host": "c", "new": "1"}), "/app", "--message=third", *options))
    raftctl.run(store, "revert", third, "/app/db/host", "--message=undone", *options)
    for path in "/app", "/app/db", "/app/db/host":
        assert messages(store, path, *options) == ["first", None, "third", "undone"]


def test_the_user_of_one_prefix_writes_and_reads_messages(node, tmp_path):
    let_in(node, bob=b"/app/", eve=b"/app/new")
    publish_and_revert(node, tmp_path / "source", "--user=bob:bob")
    assert "api.permission_denied" not in node.log_path.read_text()
    (row,) = log(node, "/app/new", "--user=eve:eve")
    assert row["message"] is None
    assert "--message also needs" in raftctl.refusal(node, "revert", row["revision"], "/app/new", "--message=why", "--user=eve:eve")


@pytest.mark.parametrize("program", ["etcd-3.7.1", pytest.param(f"raftd-{releases.PREVIOUS}", marks=pytest.mark.full)])
def test_messages_work_with_etcd_and_released_members(tmp_path, program):
    with servers.Node(programs.peer(program), tmp_path, flags=["--bcrypt-cost=4"]) as store:
        if program.startswith("raftd"):
            servers.wait_version_raised([store])
            let_in(store, bob=b"/app/")
        publish_and_revert(store, tmp_path / "source", *(["--user=bob:bob"] if program.startswith("raftd") else []))


def test_the_log_keeps_its_columns_and_shows_any_message_as_text(node, tmp_path):
    text = 'a\tb \x1b[2J\u202e é "\\\n\n2  forged line'
    source = fill(tmp_path / "source", {"a b": "1"})
    revision = raftctl.revision(raftctl.run(node, "publish", source, "/app", "--message", text + os.fsdecode(b"\xff")))
    (line,) = raftctl.run(node, "log", "/app").splitlines()
    columns, message = line.split("\t")
    assert columns.startswith(f"{revision}  ") and columns.endswith("  add     /app/a b")
    assert message == 'a\\011b \\033[2J\\342\\200\\256 é "\\134 ...'
    (row,) = log(node, "/")
    assert row.pop("time").endswith("Z") and row.pop("author") in columns
    assert row == {"revision": revision, "rollback": False, "action": "add", "path": "/app/a b", "message": text + "\ufffd", "commit": None}
    assert log(node, "/missing") == []
    for words in ["publish", source, "/app"], ["revert", revision]:
        assert "shorten it" in raftctl.refusal(node, *words, "--message", "x" * 16385, status=2)


def test_the_log_lists_a_revert_that_only_restores_the_default_mode(node, tmp_path):
    source = fill(tmp_path / "source", {"f": "1"})
    raftctl.run(node, "publish", source, "/app")
    (source / "f").chmod(0o700)
    changed = raftctl.revision(raftctl.run(node, "publish", source, "/app"))
    raftctl.run(node, "revert", changed, "--message=undone")
    assert [(row["action"], row["message"]) for row in log(node, "/app")] == [("mode", "undone"), ("mode", None), ("add", None)]


def test_git_gives_the_commit_and_the_default_message(node, tmp_path):
    source = tmp_path / "source"
    first = commit(source, {"f": "1"}, "Raise the limit\n\nThe body.")
    raftctl.run(node, "publish", source, "/app", "--git=HEAD")
    second = commit(source, {"f": "2"})
    raftctl.run(node, "publish", source, "/app", "--git=HEAD", "--message=mine")
    assert [(row["commit"], row["message"]) for row in log(node, "/app")] == [(second, "mine"), (first, "Raise the limit")]
    assert raftctl.run(node, "log", "/app").endswith(f"/app/f\t{first[:12]} Raise the limit\n")


def test_a_message_takes_no_revision_and_no_lasting_space(node, tmp_path):
    source = tmp_path / "source"
    with node.channel() as channel:
        first = kv.revision(channel)
        for i in range(3):
            raftctl.run(node, "publish", fill(source, {"f": str(i)}), "/app", f"--message={i}")
        assert "nothing to change" in raftctl.run(node, "publish", source, "/app", "--message=unused")
        assert kv.revision(channel) == first + 3 and len(kv.scan(channel, b"\0attr:")) == 1
        raftctl.run(node, "rm", "--recursive", "/app")
        assert not [value for value, _ in kv.scan(channel, b"\0attr:").values() if value]


def test_a_large_publication_has_its_message_and_a_rollback_has_none(node, tmp_path, pass_deadline):
    source = fill(tmp_path / "source", {"a": "x" * 1_000_000, "b": "y" * 1_000_000})
    first = raftctl.revision(raftctl.run(node, "publish", source, "/app", "--message=large"))
    raftctl.run(node, "publish", fill(source, {"c": "1"}), "/app", "--message=risky", CONFIRM)
    pass_deadline()
    wait_until("the rollback", lambda: log(node, "/app")[0]["rollback"])
    raftctl.run(node, "revert", first, "/app", "--message=gone")
    assert messages(node, "/app") == ["large", "risky", None, "gone"]


@pytest.mark.parametrize("release", [None, pytest.param(releases.PREVIOUS, marks=pytest.mark.full)])
def test_mounts_syncs_and_older_commands_do_not_see_messages(node, tmp_path, release):
    today = releases.todays_raftfs()
    raftfs, program = (releases.program("raftfs", release), releases.program("raftctl", release)) if release else (today, raftctl.find())
    source = fill(tmp_path / "source", {"f": "1"})

    def run(*words):
        return subprocess.check_output([program, *raftctl.command(node, *words)[1:]], text=True)

    raftctl.run(node, "publish", source, "/app", "--message=why")
    run("sync", "/app", tmp_path / "copy", "--once")
    assert os.listdir(tmp_path / "copy") == ["f"] and "nothing to change" in run("publish", source, "/app")
    assert len(run("log", "/").splitlines()) == 1
    with releases.patient_mount(raftfs, node.client_url) as mount:
        assert os.listdir(mount.at("app")) == ["f"] and os.listxattr(mount.at("app")) == []
        os.rename(mount.at("app"), mount.at("moved"))
    assert messages(node, "/moved") == [None]
