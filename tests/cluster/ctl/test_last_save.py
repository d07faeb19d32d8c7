# SPDX-License-Identifier: Apache-2.0
"""What revert and undo advise when they get a file. tests/guide/test_replacing.py follows the advice after the saves of real programs."""

import re
import shlex
import socket

import h2c
import kv
import pytest
import raftctl
import servers
from command_lines import run
from publish.publishing import fill

KEY = "/app/my $file"
GENERAL = f"run raftctl revert --to REVISION {shlex.quote(KEY)}"


@pytest.fixture
def node(raftd, tmp_path, clock):
    with servers.Node(raftd, tmp_path, clock=clock) as node, clock.wall_stopped():
        servers.wait_version_raised([node])
        kv.put(node, b"/other", b"")
        yield node


@pytest.fixture
def write(node, clock):
    """write(SECONDS, VALUE) lets that time pass, writes or deletes the file, and returns the revision of a write."""

    def change(seconds, value):
        clock.advance_wall(seconds)
        return kv.delete(node, KEY.encode()) if value is None else kv.put(node, KEY.encode(), value)

    return change


def advice(node, path=KEY):
    """Returns what follows the start of the message, which must be the same for both commands."""
    revert = raftctl.refusal(node, "revert", path, status=2).removeprefix(f'"{path}" is not a revision that can be reverted; ')
    assert raftctl.refusal(node, "undo", path).endswith(f" has no record of a live publication, so nothing was undone; {revert}")
    return revert


def follow(node, path=KEY):
    raftctl.run(node, *shlex.split(advice(node, path).rpartition("run raftctl ")[2]))
    return kv.get(node, KEY.encode())


@pytest.mark.parametrize(
    "save",
    [
        [(3, b"bad")],
        [(3, None)],
        [(3, None), (0, b""), (0, b"b"), (1, b"bad")],
        [(3, None), (6, b""), (6, b"bad")],
        [(3, b"b"), *((0, b"b" * size) for size in range(2, 100))],
    ],
    ids=["one write", "deletion", "editor", "failover", "many lines"],
)
def test_the_command_restores_the_state_before_the_last_save(node, write, save):
    for seconds, value in [(0, b"older"), (3, b"good"), *save]:
        write(seconds, value)
    action = "deleted" if save[-1][1] is None else "last saved"
    assert re.match(rf"the file was {action} in revision \d+ by address 127.0.0.1 at 20.*: 4 bytes, saved at 20", advice(node))
    assert follow(node) == b"good"


def test_a_publication_is_a_save_of_its_own(node, write, tmp_path):
    write(0, b"older")
    raftctl.run(node, "publish", fill(tmp_path / "source", {"my $file": "good"}), "/app")
    write(0, b"bad")
    assert follow(node) == b"good"


def test_the_advice_for_a_new_file_says_that_it_removes_the_file(node, write):
    write(0, b"new")
    assert "the file did not exist" in advice(node) and "to remove the file" in advice(node)
    raftctl.run(node, *shlex.split(re.search("raftctl (diff .*) ;", advice(node))[1]))
    assert follow(node) is None


def link(node, path, target):
    raftctl.run(node, "put", "--link", path, target)


@pytest.mark.parametrize(
    "links",
    [
        {"/web/on/shop": "../../app/my $file"},
        {"/web/on/shop": "next", "/web/on/next": "../../app/my $file"},
        {"/web/on": "../app", "/app/shop": "my $file"},
    ],
    ids=["link", "chain", "directory"],
)
@pytest.mark.parametrize("value", [b"bad", None])
def test_the_command_takes_back_a_save_through_a_link(node, write, links, value):
    write(0, b"good")
    for path, target in links.items():
        link(node, path, target)
    write(3, value)
    assert advice(node, "/web/on/shop").startswith(f"a symbolic link leads to {KEY}; the file was ")
    assert follow(node, "/web/on/shop") == b"good" and raftctl.run(node, "get", "/web/on/shop") == "good"


@pytest.mark.parametrize("links", [{"/web/on/shop": "../../app/my $file"}, {"/web/on": "../app", "/app/shop": "my $file"}])
def test_a_revert_of_a_link_names_the_target_that_it_has_left_changed(node, write, links):
    write(0, b"good")
    for path, target in links.items():
        link(node, path, target)
    words = "revert", "--to", str(kv.put(node, b"/other", b"1"))
    assert raftctl.remarks(node, *words, "/web/on/shop") == ""
    write(3, b"bad")
    assert raftctl.remarks(node, *words, "/other") == raftctl.remarks(node, *words, "/web") == ""
    raftctl.run(node, *shlex.split(raftctl.remarks(node, *words, "/web/on/shop").partition("run raftctl ")[2]))
    assert raftctl.run(node, "get", "/web/on/shop") == "good"


def test_the_command_takes_back_a_link_that_was_saved_after_its_target(node, write, clock):
    write(0, b"older")
    write(3, b"good")
    kv.put(node, b"/app/other", b"other")
    link(node, "/app/shop", "my $file")
    assert "to remove the link, run raftctl revert " in advice(node, "/app/shop")
    for target in "other", "missing", "shop", "/etc/shop":
        clock.advance_wall(3)
        link(node, "/app/shop", target)
        assert "the link was last saved" in advice(node, "/app/shop")
        assert follow(node, "/app/shop") == b"good" and raftctl.run(node, "get", "/app/shop") == "good"


def test_there_is_no_advice_to_remove_a_link_that_leads_out_of_the_store(node):
    link(node, "/app/shop", "/etc/nginx/sites-available/shop")
    assert "changes /etc/nginx/sites-available/shop, which is outside" in advice(node, "/app/shop")
    assert advice(node, "/app/shop").endswith("revert --to REVISION /app/shop")


@pytest.mark.parametrize("step", [0, 1, 2])
def test_the_advice_is_general_if_a_compaction_has_cut_the_save(node, write, step):
    write(0, b"good")
    revisions = [write(3, b""), write(0, b"b"), write(0, b"bad")]
    node.call(kv.COMPACT, h2c.field(1, revisions[step]) + h2c.field(2, 1))
    assert advice(node).startswith("the file was last saved") and advice(node).endswith(GENERAL)


def test_the_advice_is_general_for_a_file_that_keeps_changing(node, write):
    for _ in range(40):
        write(2, b"tick")
    assert advice(node).endswith(GENERAL)


def test_the_advice_is_general_for_an_unknown_file_and_for_a_directory(node):
    for _ in range(2):
        assert raftctl.refusal(node, "revert", KEY, status=2).endswith(GENERAL)
        assert raftctl.refusal(node, "undo", KEY).endswith(GENERAL)
        kv.put(node, f"{KEY}/inner".encode(), b"1")


def test_a_relative_name_is_answered_with_the_form_of_a_key():
    assert "for a file, give its whole key, such as /app/limit" in run("revert", "db.conf", status=2).stderr


@pytest.mark.parametrize("is_listening", [False, True], ids=["refused", "silent"])
def test_the_advice_is_general_without_the_store(is_listening):
    with socket.socket() as port:
        port.bind(("127.0.0.1", 0))
        if is_listening:
            port.listen()
        done = run("revert", KEY, f"--endpoints=127.0.0.1:{port.getsockname()[1]}", status=2)
    assert done.stderr.startswith(f'raftctl: "{KEY}" is not a revision') and done.stderr.endswith(f"{GENERAL}\n")
