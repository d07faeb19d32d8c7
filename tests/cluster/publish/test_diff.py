# SPDX-License-Identifier: Apache-2.0
"""raftctl diff compares a local directory or a revision with another revision."""

import collections
import os
import pty
import shutil
import subprocess

import programs
import pytest
import raftctl
import relays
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


ODD_PAIRS = {
    "added": (None, "a\n"),
    "binary": ("\0a", "\0b"),
    "becomes binary": ("a\n", "\0"),
    "crlf": ("a\r\nb\r\n", "a\nb\r\n"),
    "emptied": ("a\n", ""),
    "empty": (None, ""),
    "header": ("-- a\n++ b\n", "Binary files a and b differ\n++ c\n"),
    "late nul": (5000 * "line\n" + "\0a\n", 5000 * "line\n" + "\0b\n"),
    "newline": ("a\nb", "a\nb\n"),
    "no newline": ("a", "b"),
    "removed/file": ("a\n", None),
    "-odd \"'\\\t\n\x1bä": ("a\n", "b\n"),
}


def make_odd_trees(directory, count):
    """Returns two trees. Each of their `count` directories has every kind of change."""
    trees = []
    for side, name in enumerate(("old", "new")):
        files = {f"{i}/{path}": pair[side] for i in range(count) for path, pair in ODD_PAIRS.items() if pair[side] is not None}
        trees.append(fill(directory / name, files | {f"{i}/mode": "a\n" for i in range(count)}))
        for i in range(count):
            (trees[-1] / f"{i}/mode").chmod((0o644, 0o600)[side])
            (trees[-1] / f"{i}/link").symlink_to(("binary", "crlf")[side])
    return trees


def test_many_changes_need_few_runs_of_diff_and_print_the_same(node, tmp_path):
    old, new = make_odd_trees(tmp_path, 12)
    first = raftctl.revision(raftctl.run(node, "publish", old, "/app"))
    second = raftctl.revision(raftctl.run(node, "publish", new, "/app"))
    tools = fill(tmp_path / "tools", {"diff": f'#!/bin/sh\necho >>{tmp_path}/runs\nexec {shutil.which("diff")} "$@"\n'})
    (tools / "diff").chmod(0o755)
    for sides in [first, new], [old, second], [second, first]:
        command = raftctl.command(node, "diff", *sides, "/app")
        released = subprocess.check_output([programs.peer("raftctl-e79a464"), *command[1:]])
        assert subprocess.check_output(command, env=os.environ | {"PATH": f"{tools}:{os.environ['PATH']}"}) == released
    assert len((tmp_path / "runs").read_text()) == 3 * 2


@pytest.mark.parametrize("obstacle", ["busybox", "few descriptors"])
def test_without_batches_each_file_is_compared_alone(node, tmp_path, obstacle):
    old, new = make_odd_trees(tmp_path, 2)
    raftctl.run(node, "publish", old, "/app")
    program, *words = raftctl.command(node, "diff", new, "/app")
    prefix = ["env", f"PATH={programs.busybox_programs(tmp_path / 'tools')}"] if obstacle == "busybox" else ["prlimit", "--nofile=32"]
    released, today = (
        subprocess.run([*prefix, p, *words], capture_output=True, check=True) for p in (programs.peer("raftctl-e79a464"), program)
    )
    assert (today.stdout, today.stderr) == (released.stdout, released.stderr)


class ResponseMeter(relays.Relay):
    """`sizes` has the bytes of each response, by HTTP/2 stream."""

    def __init__(self, port):
        self.sizes = collections.Counter()
        super().__init__(port)

    def _forward_responses(self, client, server):
        for header, payload in relays.http2_frames(server):
            self.sizes[header[5:]] += len(payload)
            client.sendall(header + payload)


def test_each_response_is_small_enough_for_a_slow_link(node, tmp_path):
    """--command-timeout applies to each response, however large it is."""
    names = [str(i) for i in range(20)]
    raftctl.run(node, "publish", fill(tmp_path / "old", {name: f"{name}\n" + "a" * 60_000 for name in names}), "/app")
    with ResponseMeter(node.client_port) as meter:
        output = raftctl.run(meter, "diff", fill(tmp_path / "new", dict.fromkeys(names, "b")), "/app")
    assert all(f"\n-{name}\n-{'a' * 60_000}\n" in output for name in names)
    assert max(meter.sizes.values()) < 300_000
