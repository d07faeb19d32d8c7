# SPDX-License-Identifier: Apache-2.0
"""raftctl diff compares a local directory or a revision with another revision."""

import os
import pty
import subprocess

import pytest
import raftctl
import servers
import terminals
from h2c import field
from publish.publishing import fill, let_in


@pytest.fixture
def node(raftd, tmp_path):
    with servers.Node(raftd, tmp_path, flags=["--bcrypt-cost=4"]) as node:
        yield node


def test_directories_and_revisions_are_compared(node, tmp_path):
    made = fill(tmp_path / "made", {"limit": "a\nb\n", "gone/x": "x\n", "tool": "t", "db/host": "h"})
    first = raftctl.revision(raftctl.run(node, "publish", made, "/app"))
    assert not raftctl.run(node, "diff", made, "/app")
    (made / "gone/x").unlink()
    (made / "tool").chmod(0o700)
    (made / "db").chmod(0o700)
    os.symlink("limit", made / "link")
    fill(made, {"limit": "a\nc\n", "new/y": "y\n"})
    brief = [
        "mode    /app/db/  0700",
        "remove  /app/gone/x",
        "change  /app/limit",
        "add     /app/link",
        "add     /app/new/y",
        "mode    /app/tool  0700",
    ]
    assert raftctl.run(node, "diff", "--brief", made, "/app").splitlines() == brief
    assert f"--- /app/limit\t(revision {first})\n+++ /app/limit\t(local)\n@@ -1,2 +1,2 @@\n a\n-b\n+c\n" in raftctl.run(
        node, "diff", made, "/app"
    )
    second = raftctl.revision(raftctl.run(node, "publish", made, "/app"))
    assert not raftctl.run(node, "diff", made, "/app") and not raftctl.run(node, "diff", second, "/app")
    for sides in ([first], [first, second], [first, made]):
        assert raftctl.run(node, "diff", "--brief", *sides, "/app").splitlines() == brief
    assert "add     /app/gone/x\n" in raftctl.run(node, "diff", "--brief", made, first, "/app")
    assert raftctl.run(node, "diff", second, first, "/app/limit").endswith("-c\n+b\n")

    assert "does not exist yet" in raftctl.refusal(node, "diff", 1000, "/app")
    assert "cannot open" in raftctl.refusal(node, "diff", tmp_path / "absent", "/app")
    assert "not a revision" in raftctl.refusal(node, "diff", 0, "/app", status=2)
    assert "a revision on one side" in raftctl.refusal(node, "diff", made, made, "/app", status=2)
    assert (
        "install diffutils"
        in subprocess.run(
            raftctl.command(node, "diff", first, "/app"), env={"PATH": str(made)}, capture_output=True, text=True, check=False
        ).stderr
    )
    node.call("/etcdserverpb.KV/Compact", field(1, second))
    assert f"revision {first} has been compacted" in raftctl.refusal(node, "diff", first, "/app")


def test_a_user_compares_only_what_is_readable(node, tmp_path):
    raftctl.run(node, "publish", fill(tmp_path / "made", {"limit": "1", "x": "1"}), "/app")
    let_in(node, alice=b"/app/", bob=b"/app/limit")
    assert raftctl.run(node, "diff", "--brief", 1, "/app", "--user=alice:alice") == "add     /app/limit\nadd     /app/x\n"
    assert raftctl.run(node, "diff", "--brief", 1, "/app/limit", "--user=bob:bob") == "add     /app/limit\n"
    assert "permission denied" in raftctl.refusal(node, "diff", 1, "/app", "--user=bob:bob")


def test_control_characters_do_not_reach_a_terminal(node, tmp_path):
    made = fill(tmp_path / "made", {"a\x1bb": "\x1b[2J\tä\n", "binary": "\0"})
    screen, terminal = pty.openpty()
    with open(screen, "rb", 0) as shown:
        subprocess.run(raftctl.command(node, "diff", made, "/app"), stdout=terminal, timeout=servers.PATIENCE_SECONDS, check=True)
        os.close(terminal)
        text = terminals.read_to_end(shown).decode()
    assert "\x1b" not in text and "\0" not in text and "+\\033[2J\tä" in text
