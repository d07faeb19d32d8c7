# SPDX-License-Identifier: Apache-2.0
"""revert --to, revert --wait, and the rollbacks of publish --wait in the log."""

import json
import shlex
import subprocess

import pytest
import raftctl
from conftest import CHECK, once, put, wait_states
from h2c import field
from syncing import describe, fill, texts


def test_revert_to_restores_a_directory_in_one_revision(node, publish, tmp_path):
    source = fill(tmp_path / "good", {"same": "1", "changed": "1", "back": "1", "gone/file": "1", "script": "1", "becomes-dir": "1"})
    (source / "script").chmod(0o750)
    (source / "gone").chmod(0o700)
    (source / "link").symlink_to("same")
    (source / "empty").mkdir()
    good = raftctl.revision(raftctl.run(node, "publish", source, "/app"))
    publish({"same": "1", "changed": "2", "script": "1", "link": "same", "brief": "1", "becomes-dir/file": "1"}, "--chmod=o+rX")
    last = publish({"same": "1", "changed": "3", "back": "1", "script": "1", "link": "same", "new/deep/file": "1", "becomes-dir/file": "1"})
    put(node, b"/application", b"not below /app")
    planned = raftctl.run(node, "revert", "--to", good, "/app", "--dry-run")
    assert "change  /app/changed\n" in planned and not any(name in planned for name in ("same", "back", "brief"))
    assert raftctl.revision(raftctl.run(node, "revert", "--to", good, "/app")) == last + 2
    once(node, tmp_path / "copy")
    assert describe(tmp_path / "copy") == describe(source) and raftctl.run(node, "get", "/application")
    assert "nothing to change" in raftctl.run(node, "revert", f"--to={good}", "/app")
    raftctl.run(node, "revert", "--to", last, "/app/changed")
    assert raftctl.run(node, "diff", "--brief", source, "/app") == "change  /app/changed\n"


def test_revert_to_explains_bad_revisions(node, publish):
    early = put(node, b"/other", b"")
    revision = publish({"limit": "1"})
    assert "did not exist in revision" in raftctl.refusal(node, "revert", "--to", early, "/app")
    assert "does not exist yet" in raftctl.refusal(node, "revert", "--to", revision + 1, "/app")
    assert "the only argument" in raftctl.refusal(node, "revert", "--to", early, revision, "/app", status=2)
    assert "is not a revision" in raftctl.refusal(node, "revert", "--to=HEAD", "/app", status=2)
    assert "needs --wait" in raftctl.refusal(node, "revert", revision, "--wait-timeout=1s", status=2)
    publish({"limit": "2"})
    node.call("/etcdserverpb.KV/Compact", field(1, revision))
    assert "has been compacted" in raftctl.refusal(node, "revert", "--to", early, "/app")
    raftctl.run(node, "revert", "--to", revision, "/app")
    assert raftctl.run(node, "get", "/app/limit") == "1"


def test_revert_waits_for_the_hosts_and_stays_if_all_fail(node, publish, start):
    broken, first, second = publish({"limit": "broken"}), publish({"limit": "1"}), publish({"limit": "2"})
    host = start(node, "a", CHECK)
    wait_states(node, {"a": "applied"})
    assert raftctl.run(node, "revert", second, "--wait").endswith(": applied on 1 host\n") and texts(host.dir) == {"limit": "1"}
    for path in "/app", "/app/limit":
        assert raftctl.run(node, "revert", "--to", first, path, "--wait").endswith(": applied on 1 host\n")
    done = subprocess.run(raftctl.command(node, "revert", "--to", broken, "/app", "--wait"), capture_output=True, text=True, check=False)
    assert done.returncode == 1 and "the revert stays" in done.stderr and raftctl.run(node, "get", "/app/limit") == "broken"


@pytest.mark.parametrize("path", ["/", "/app"])
def test_the_revert_of_a_first_publication_says_that_hosts_keep_their_files(node, publish, start, tmp_path, path):
    def revert(revision):
        return subprocess.run(raftctl.command(node, "revert", revision, path, "--force"), capture_output=True, text=True, check=True).stderr

    first, second = publish({"limit": "1"}), publish({"limit": "2"})
    host, file = start(node, "a"), start(node, "b", path="/app/limit", target=tmp_path / "b" / "limit")
    wait_states(node, {"a": "applied", "b": "applied"})
    assert revert(second) == ""
    wait_states(node, {"a": "applied", "b": "applied"})
    directory_line, file_line = revert(first).splitlines()
    assert "/app/ no longer exists" in directory_line and "publish an empty directory" in directory_line
    assert "/app/limit no longer exists" in file_line and "delete the file there" in file_line
    wait_states(node, {"a": "rejected", "b": "rejected"})
    assert texts(host.dir) == {"limit": "1"} and file.dir.read_text() == "1"
    publish({})
    host.wait_for({})


def test_the_log_marks_a_rollback_and_revert_refuses_it(node, publish, start):
    publish({"limit": "1"})
    start(node, "a", CHECK)
    wait_states(node, {"a": "applied"})
    with pytest.raises(AssertionError, match="rolled back"):
        publish({"limit": "broken"}, "--wait")
    for path in "/", "/app", "/app/limit":
        changes = json.loads(raftctl.run(node, "log", path, "--json"))
        assert [change["rollback"] for change in changes] == [True, False, False]
        assert "taken back for" in raftctl.run(node, "log", path, "--limit=1")
        assert "is the rollback of" in raftctl.refusal(node, "revert", changes[0]["revision"], path)
    raftctl.run(node, "revert", changes[0]["revision"], "--force")
    assert raftctl.run(node, "get", "/app/limit") == "broken"


@pytest.mark.parametrize("published_mode", [0o644, 0o640])
def test_a_rollback_keeps_a_later_mode(node, publish, start, tmp_path, published_mode):
    """The host's check changes the mode, so that this happens between the publication and its rollback."""
    publish({"limit": "1"})
    chmod = shlex.join(map(str, raftctl.command(node, "put", "/app/limit", "broken", "--mode=0600")))
    start(node, "a", f"--check=! grep broken limit || {{ [ $(stat -c %a limit) = 600 ] || {chmod}; false; }}")
    wait_states(node, {"a": "applied"})
    source = fill(tmp_path / "bad", {"limit": "broken"})
    (source / "limit").chmod(published_mode)
    with pytest.raises(AssertionError, match="rolled back"):
        raftctl.run(node, "publish", source, "/app", "--wait")
    once(node, tmp_path / "copy")
    assert texts(tmp_path / "copy") == {"limit": "1"} and (tmp_path / "copy/limit").stat().st_mode & 0o777 == 0o600
