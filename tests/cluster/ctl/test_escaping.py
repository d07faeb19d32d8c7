# SPDX-License-Identifier: Apache-2.0
"""Names stay text in the output of raftctl and raftd: control characters are escaped, and commands for pasting are quoted."""

import os
import subprocess

import kv
import pytest
import raftctl
import servers
from publish.publishing import CONFIRM, fill, let_in

CONTROLS = "a\x1b[2J\n\x9b\u202eb"
ESCAPED = r"a\033[2J\012\302\233\342\200\256b"


def shell_words(command):
    """Returns the words that bash makes of a command line."""
    done = subprocess.run(["bash", "-c", f"printf '%s\\0' {command}"], capture_output=True, check=True)
    return done.stdout.decode().split("\0")[:-1]


@pytest.fixture(scope="module")
def node(raftd, tmp_path_factory):
    with servers.Node(raftd, tmp_path_factory.mktemp("node")) as node:
        servers.wait_version_raised([node])
        yield node


@pytest.mark.parametrize("name", ["$(echo x)", "it's a *", "back\\slash", CONTROLS + "'"], ids=["command", "quote", "backslash", "controls"])
def test_a_suggested_command_can_be_pasted(node, tmp_path, name):
    source, path = fill(tmp_path / "source", {"file": "1"}), f"/app/{name}/"
    published = raftctl.run(node, "publish", CONFIRM, source, path).removesuffix("\n")
    error = raftctl.refusal(node, "publish", source, "/app", "--max-delete=100%")
    try:
        for text in (published, error):
            assert text.isprintable()
            assert shell_words(text.rpartition("raftctl confirm ")[2]) == [path]
        assert shell_words(error.partition("raftctl revert ")[2].partition(" ; ")[0]) == [str(raftctl.revision(published)), path]
    finally:
        confirmed = raftctl.run(node, "confirm", path)
    assert confirmed.removesuffix("\n").isprintable()


def test_file_names_are_escaped(node, tmp_path):
    with node.channel() as channel:
        revision = kv.put(channel, f"/names/{CONTROLS}".encode(), b"1")
    source = fill(tmp_path / "source", {})
    for words in (["log", "/names"], ["revert", "--dry-run", revision], ["publish", "--dry-run", source, "/names"]):
        assert f"  /names/{ESCAPED}\n" in raftctl.run(node, *words)
    os.mkfifo(source / CONTROLS)
    assert raftctl.refusal(node, "publish", source, "/names").startswith(f"{source}/{ESCAPED}: ")


def test_authors_are_escaped(raftd, tmp_path):
    with servers.Node(raftd, tmp_path, flags=["--bcrypt-cost=4", "--log-level=debug"]) as node:
        let_in(node, **{CONTROLS: b"/app/"})
        user = f"--user={CONTROLS}:{CONTROLS}"
        raftctl.run(node, "publish", fill(tmp_path / "source", {"file": "1"}), "/app", user)
        assert "  user a%1B[2J%0A%C2%9B%E2%80%AEb  " in raftctl.run(node, "log", "/app", user)
    assert node.log_path.read_text().replace("\n", "").isprintable()


def test_member_names_and_paths_are_escaped(raftd, tmp_path):
    directory = fill(tmp_path / CONTROLS, {})
    with servers.Node(raftd, directory, name="c\x9bd") as node:
        backup = tmp_path / f"{CONTROLS}.backup"
        saved, status = (
            subprocess.run([raftctl.find(), "snapshot", *words, backup], capture_output=True, text=True, check=True).stdout
            for words in (["save", "--endpoints", node.client_url, f"--command-timeout={servers.PATIENCE_SECONDS}s"], ["status"])
        )
    assert saved == f"{tmp_path}/{ESCAPED}.backup: saved\n"
    assert ESCAPED in status and r"c\302\233d" in status
    lines = node.log_path.read_text().splitlines()
    assert any(r"c\302\233d" in line for line in lines) and all(line.isprintable() and " raftd " in line for line in lines)
