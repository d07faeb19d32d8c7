# SPDX-License-Identifier: Apache-2.0
"""raftd's status line for systemd, and what raftd-restart concludes from it. test_debian.py runs both under a real systemd."""

import contextlib
import os
import pathlib
import socket
import subprocess

import disks
import h2c
import kv
import programs
import pytest
import raftctl
import servers
from waiting import PATIENCE_SECONDS, wait_until

RESTART = pathlib.Path(__file__).resolve().parents[2] / "etc/raftd-restart"
START_TIME = 900  # the beginning of the first voter's slot, for 1, 2, 3 and 5 voters
# Each sleep advances the clock by one second.
STAND_INS = {
    "date": "cat now",
    "sleep": "echo $(($(cat now) + 1)) >now",
    "systemctl": """case $* in
        *ActiveState*) echo "$STATE" ;;
        *StatusText*) echo "$STATUS" ;;
        'try-restart raftd.service') cp now restarted; exit "$RESULT" ;;
        *) exit 9 ;;
    esac""",
}


def restart(directory, status, state="active", result=0, arguments=("--wait", "3")):
    """Returns the finished raftd-restart, and the seconds until it restarted the member, or None."""
    for name, text in STAND_INS.items():
        (directory / name).write_text(f"#!/bin/sh\n{text}\n")
        (directory / name).chmod(0o755)
    (directory / "now").write_text(f"{START_TIME}\n")
    environment = {"PATH": f"{directory}:{os.environ['PATH']}", "STATE": state, "STATUS": status, "RESULT": str(result)}
    done = subprocess.run([RESTART, *arguments], cwd=directory, env=environment, capture_output=True, text=True, check=False)
    restarted = directory / "restarted"
    return done, int(restarted.read_text()) - START_TIME if restarted.exists() else None


@pytest.mark.parametrize(
    ("status", "delay"),
    [
        ("follower, 3 of 3 voters connected, can be spared, voter 1", 0),
        ("leader, 3 of 3 voters connected, can be spared, voter 3", 6),
        ("follower, 4 of 5 voters connected, can be spared, voter 2", 3),
        ("leader, 1 of 1 voters connected, cannot be spared, voter 1", 0),
        ("follower, 2 of 2 voters connected, cannot be spared, voter 2", 3),
        ("follower, 4 of 5 voters connected, can be spared, voter 3", 6),
        ("learner, 0 of 3 voters connected", 0),
    ],
)
def test_a_safe_restart_happens_in_the_members_slot(tmp_path, status, delay):
    done, after = restart(tmp_path, status, arguments=())
    assert (done.returncode, after) == (0, delay)


@pytest.mark.parametrize(
    ("state", "status", "reason"),
    [
        ("active", "leader, 2 of 3 voters connected, cannot be spared, voter 1", "only 2 of 3"),
        ("active", "follower, 3 of 4 voters connected, cannot be spared, voter 1", "only 3 of 4"),
        ("active", "no leader, 3 of 3 voters connected, voter 1", "no leader"),
        ("active", "leader, 3 of 3 voters connected, cannot be spared, voter 1", "another voter cannot store"),
        ("active", "leader, 1 of 2 voters connected, cannot be spared, voter 1", "only 1 of 2"),
        ("active", "leader, 3 of 3 voters connected, voter 1", "whether the cluster can spare it"),
        ("active", "", "has not reported"),
        ("activating", "leader, 3 of 3 voters connected, voter 1", "still starting"),
    ],
)
def test_an_unsafe_restart_is_refused(tmp_path, state, status, reason):
    done, after = restart(tmp_path, status, state)
    assert (done.returncode, after) == (1, None) and reason in done.stderr


def test_a_member_that_does_not_return_is_reported(tmp_path):
    done, _ = restart(tmp_path, "leader, 1 of 1 voters connected, voter 1", result=1, arguments=())
    assert done.returncode == 1 and "has not become ready" in done.stderr


@pytest.mark.parametrize("arguments", [["--wait"], ["--wait", "1m"], ["--wait=0"], ["now"]])
def test_a_usage_error_restarts_nothing(tmp_path, arguments):
    done, after = restart(tmp_path, "leader, 1 of 1 voters connected, voter 1", arguments=arguments)
    assert (done.returncode, after) == (2, None)


def test_the_status_line_follows_the_cluster(raftd, tmp_path):
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as manager, contextlib.closing(servers.Cluster(raftd, 3, tmp_path)) as cluster:
        manager.bind(f"\0raftfs-status-{os.getpid()}")
        manager.settimeout(PATIENCE_SECONDS)
        messages = iter(lambda: manager.recv(100).decode(), None)
        cluster[0].environment = {"NOTIFY_SOCKET": f"@raftfs-status-{os.getpid()}"}
        for member in cluster:
            member.start(wait=False)
        assert next(messages) == "READY=1"
        line = next(text for text in messages if "3 of 3 voters connected, can be spared" in text)
        assert restart(tmp_path, line.removeprefix("STATUS="), arguments=())[1] in (0, 3, 6)
        cluster[1].stop()
        assert any(", 2 of 3 voters connected, cannot be spared" in text for text in messages)
        cluster[2].stop()
        assert any(text.startswith("STATUS=no leader, 1 of 3") for text in messages)


@pytest.mark.parametrize("release", [None, pytest.param("raftd-e79a464", marks=pytest.mark.full)])
def test_no_healthy_voter_is_stopped_beside_a_full_one(raftd, tmp_path, release):
    cluster = servers.Cluster(programs.peer(release) if release else raftd, 3, tmp_path)
    try:
        disk = disks.Disk(tmp_path, cluster[2].data_dir, 120)
    except disks.NoDisk as reason:
        pytest.skip(str(reason))
    lines = [""]

    def is_restarted():
        with contextlib.suppress(BlockingIOError):
            while True:
                lines.append(manager.recv(100, socket.MSG_DONTWAIT).decode())
        with open(tmp_path / "report", "w") as report:
            subprocess.run(raftctl.command(cluster[0], "status", "--json"), stdout=report, check=False)
        return restart(tmp_path, lines[-1].removeprefix("STATUS="))[0].returncode == 0

    def is_refused_for_space():
        with contextlib.suppress(h2c.CallFailed):
            kv.put(cluster[0], b"key", bytes(100_000))
        is_refused = not is_restarted() and "3 of 3" in lines[-1] and "no leader" not in lines[-1]
        return is_refused and "alarm_nospace" in (tmp_path / "report").read_text()

    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as manager:
        manager.bind(f"\0raftfs-full-{os.getpid()}")
        cluster[0].environment = {"NOTIFY_SOCKET": f"@raftfs-full-{os.getpid()}"}
        with disk, cluster:
            wait_until("a restart is safe", is_restarted)
            disk.fill(0)
            wait_until("a restart is refused", is_refused_for_space)
            assert '"failures_tolerated":0' in (tmp_path / "report").read_text()
            disk.empty()
            wait_until("a restart is safe again", is_restarted)
