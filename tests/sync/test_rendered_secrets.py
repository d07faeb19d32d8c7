# SPDX-License-Identifier: Apache-2.0
"""What a command prints about rendered files goes to the host's log, and reaches neither the store nor the publisher."""

import subprocess

import pytest
import raftctl
import syncing
import tiers
from conftest import once, wait_states
from syncing import fill
from waiting import wait_until

RENDER = '--render=tr a-z n-za-m <password >"$RAFTFS_OUTPUT/password"'
ENCRYPTED, SECRET = "onq-uhagre", "bad-hunter"
QUOTE = '! grep bad "$RAFTFS_DIR/password"'
IN_THE_LOG = "failed with exit status 1; its messages are in the log of the host"
CASES = [(command, how) for command in ("check", "reload", "health") for how in ("--wait", "--waves=1")] + [("check", "--check-only")]


def assert_not_stored(node):
    assert not any(SECRET.encode() in file.read_bytes() for file in node.data_dir.rglob("*") if file.is_file())


@pytest.mark.parametrize(("command", "how"), tiers.variants(CASES, [("check", "--check-only"), ("reload", "--wait"), ("health", "--waves=1")]))
def test_a_command_that_quotes_a_secret(node, publish, start, begin, tmp_path, command, how):
    publish({"password": "good"})
    host = start(node, "a", RENDER, f"--{command}={QUOTE}")
    wait_states(node, {"a": "applied"})
    publisher = begin("publish", fill(tmp_path / "source", {"password": ENCRYPTED}), "/app", how)
    output = "".join(publisher.communicate())
    assert publisher.returncode == 1 and SECRET not in output and IN_THE_LOG in output
    assert SECRET in host.log()
    assert_not_stored(node)


def test_the_files_stay_secret_after_render_is_dropped(node, publish, start, tmp_path):
    publish({"password": ENCRYPTED})
    once(node, tmp_path / "app", RENDER)
    host = start(node, "a", "--check=false", f"--health={QUOTE}", target=tmp_path / "app")
    wait_states(node, {"a": "rejected"})
    assert IN_THE_LOG in syncing.hosts(node)["a"]["health_error"] and SECRET in host.log()
    assert_not_stored(node)


def test_a_health_command_that_keeps_failing_is_logged_once(node, publish, start):
    publish({"password": ENCRYPTED})
    host = start(node, "a", RENDER, f"--health=echo >>runs; {QUOTE}", "--health-interval=10ms")
    wait_until("it has run often", lambda: (host.home / "runs").exists() and (host.home / "runs").stat().st_size > 5)
    assert host.log().count(SECRET) == 1


def test_a_daemon_of_the_reload_does_not_hold_the_log_open(node, publish, tmp_path):
    """A script that reads the output of sync would wait for the daemon."""
    publish({"password": "good"})
    reload = f"--reload=(while test -e {tmp_path}/source; do sleep 0.05; done) &"
    subprocess.run(raftctl.command(node, "sync", "/app", tmp_path / "app", "--once", RENDER, reload), capture_output=True, check=True)
    (tmp_path / "source").rename(tmp_path / "ended")
