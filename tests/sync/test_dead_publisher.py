# SPDX-License-Identifier: Apache-2.0
"""A hotfix meets the waves of a publisher that was killed."""

import shlex

import h2c
import kv
import pytest
import raftctl
from conftest import wait_soaking
from syncing import fill
from waiting import wait_until

GONE = "but that publisher is gone"


@pytest.fixture
def publisher(node, publish, start, begin, tmp_path):
    """publisher(PATH) starts waves for PATH that never end. The host syncs /app/web."""

    def run(path):
        publish({"web/limit": "1"})
        start(node, "a", path="/app/web")
        wait_until("it has applied it", lambda: "applied" in raftctl.run(node, "rollout", "/app/web"))
        source = fill(tmp_path / "next", {"web/limit": "2"})
        process = begin("publish", source / path.removeprefix("/app").lstrip("/"), path, "--waves=1", "--soak=1d", "--hold=1h")
        wait_soaking(process)
        return process

    return run


def kill(node, process, path):
    """Also does what 15 seconds would do to its lock."""
    process.kill()
    process.wait()
    with node.channel() as channel:
        (lock,) = kv.pages(channel, b"\0stage:%s/\0%024x" % (path.encode(), 5))
        channel.call("/etcdserverpb.Lease/LeaseRevoke", h2c.field(1, h2c.parse(lock)[6][0]))


def follow_advice(node, message):
    raftctl.run(node, *shlex.split(message.partition("To end it at once, run raftctl ")[2].splitlines()[0]))


@pytest.mark.parametrize("path", ["/app", "/app/web"])
def test_a_plain_publication_says_how_to_go_on(node, publisher, tmp_path, path):
    process = publisher(path)
    hotfix = ["publish", fill(tmp_path / "hotfix", {"limit": "3"}), "/app/web"]
    assert "is rolling out" in raftctl.refusal(node, *hotfix) and "gone" not in raftctl.run(node, "rollout", "/app/web")
    kill(node, process, path)
    assert "That publisher is gone" in raftctl.run(node, "rollout", "/app/web")
    assert GONE in (message := raftctl.refusal(node, *hotfix))
    follow_advice(node, message)
    raftctl.run(node, *hotfix)


@pytest.mark.parametrize("mode", ["--wait", "--waves=1 --soak=0s", "--check-only"])
def test_a_waiting_publisher_learns_of_the_death(node, publisher, begin, tmp_path, mode):
    process = publisher("/app")
    words = ["publish", fill(tmp_path / "hotfix", {"web/limit": "3"}), "/app", *mode.split()]
    hotfix = begin(*words)
    assert "is rolling out" in hotfix.stderr.readline()
    kill(node, process, "/app")
    assert GONE in begin(*words, "--wait-timeout=1ms").stderr.readlines()[-1]
    assert GONE in (message := hotfix.stderr.readline())
    follow_advice(node, message)
    assert hotfix.wait() == 0


def test_the_waves_of_a_parent_meet_an_abandoned_subdirectory(node, publisher, begin, tmp_path):
    kill(node, publisher("/app/web"), "/app/web")
    words = ["publish", fill(tmp_path / "hotfix", {"web/limit": "3"}), "/app", "--waves=1", "--soak=0s"]
    hotfix = begin(*words)
    assert GONE in (message := hotfix.stderr.readline())
    follow_advice(node, message)
    assert hotfix.wait() == 0
