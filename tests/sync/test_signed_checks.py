# SPDX-License-Identifier: Apache-2.0
"""The signature of --check-only, and the checks of publish that a signature must not weaken."""

import re
import signal
import subprocess

import kv
import pytest
import raftctl
from conftest import CHECK, put
from signatures import SIGNATURE, Key, attempt, needs_ssh_keygen, wait_row
from syncing import fill, texts
from waiting import wait_until

pytestmark = needs_ssh_keygen


@pytest.fixture
def key(tmp_path):
    key = Key(tmp_path, "ci")
    key.allowed.write_text(f'ci namespaces="raftfs-tree" {key.public}\n')
    return key


def candidate_signature(node):
    """Returns the last signature of a candidate, as any writer of the directory can find it in the history."""
    with node.channel() as channel:
        last = kv.put(channel, b"\0stage", b"")  # ends the watch
        history = b"".join(value or b"" for _, _, value in kv.events(channel, b"\0stage", 1, last))
    return re.findall(rb"raftfs tree 1\n.*?-----END SSH SIGNATURE-----\n", history, re.DOTALL)[-1]


@pytest.mark.usefixtures("openssh")
def test_the_signature_of_a_check_is_not_valid_for_a_publication(node, publish, start, key, tmp_path):
    checker = Key(tmp_path, "checker")
    key.allowed.write_text(key.allowed.read_text() + f'checker namespaces="raftfs-check" {checker.public}\n')
    good = publish({"sub/limit": "1"}, key.sign)
    hosts = [start(node, "a", key.verify), start(node, "b", key.verify, CHECK, path="/app/sub")]
    wait_row(node, "a", "applied", "ci")
    wait_row(node, "b", "applied", "ci", path="/app/sub")
    source = fill(tmp_path / "source", {"sub/limit": "2"})
    assert "is untrusted" in attempt(node, "publish", source, "/app", Key(tmp_path, "other").sign, "--check-only").stdout
    for signer in checker, key:
        assert "2 hosts would change, 0 would reject" in raftctl.run(node, "publish", source, "/app", signer.sign, "--check-only")

    put(node, f"/app/{SIGNATURE}".encode(), candidate_signature(node))
    put(node, b"/app/sub/limit", b"2")
    wait_row(node, "a", "rejected", "ci", "valid only for --check-only")
    assert "valid only for --check-only" in raftctl.refusal(node, "verify", "/app", key.verify)
    assert "1 change" in raftctl.run(node, "publish", source, "/app", key.sign, "--wait")

    raftctl.run(node, "revert", "--to", good, "/app", "--wait")
    for options in ["--wait"], ["--waves=1", "--soak=0s"]:
        done = attempt(node, "publish", source, "/app", checker.sign, *options)
        assert done.returncode == 1 and "may sign only for --check-only" in done.stderr, done
    assert [texts(host.dir) for host in hosts] == [{"sub/limit": "1"}, {"limit": "1"}]


@pytest.fixture
def db(node, publish, start, key, tmp_path):
    """The host of /app/db. Another one syncs /app/web, whose rendered files differ each time. The source changes only db."""
    publish({"db/limit": "1", "web/limit": "1"}, key.sign)
    start(node, "web", key.verify, '--render=echo $$ > "$RAFTFS_OUTPUT/limit"', path="/app/web")
    host = start(node, "db", key.verify, CHECK, path="/app/db")
    for name in "web", "db":
        wait_row(node, name, "applied", "ci", path=f"/app/{name}")
    fill(tmp_path / "source", {"db/limit": "broken", "web/limit": "1"})
    return host


def test_a_host_that_only_verifies_does_not_stand_in_for_the_hosts_of_the_changed_files(node, db, key, tmp_path):
    words = ("publish", tmp_path / "source", "/app", key.sign)
    done = attempt(node, *words, "--waves=1", "--soak=0s", "--max-failed=1")
    assert done.returncode == 1 and "nothing was published" in done.stderr, done
    db.close()
    with node.channel() as channel:
        kv.delete(channel, b"rollout:/app/db//db/alive")  # as when its lease ends
    for option in "--wait", "--waves=1", "--check-only":
        assert "no running host syncs the changed files" in raftctl.refusal(node, *words, option)


def test_a_signed_change_is_rolled_back_if_its_only_host_leaves(node, db, key, tmp_path):
    db.process.send_signal(signal.SIGSTOP)
    try:
        command = raftctl.command(node, "publish", tmp_path / "source", "/app", key.sign, "--wait")
        with subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.PIPE, text=True) as publisher:
            wait_until("it is published", lambda: raftctl.run(node, "get", "/app/db/limit") == "broken")
            with node.channel() as channel:
                kv.delete(channel, b"rollout:/app/db//db")
            assert "rolled back in revision" in publisher.stderr.read()
    finally:
        db.kill9()
