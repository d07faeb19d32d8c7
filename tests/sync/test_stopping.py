# SPDX-License-Identifier: Apache-2.0
"""When sync is stopped, its running command ends with all its processes, and a daemon of an earlier command keeps running."""

import contextlib
import os
import select
import shlex
import signal
import sys

import pytest
from conftest import wait_states
from waiting import wait_until


@pytest.fixture
def watch():
    """watch(file) waits for a process ID in that file, and returns a function that says whether the process has ended."""
    with contextlib.ExitStack() as stack:

        def kill(process):
            with contextlib.suppress(ProcessLookupError):
                signal.pidfd_send_signal(process, signal.SIGKILL)
            os.close(process)

        def run(file):
            process = os.pidfd_open(int(wait_until(f"{file} is written", lambda: file.exists() and file.read_text())))
            stack.callback(kill, process)
            return lambda: bool(select.select([process], [], [], 0)[0])

        yield run


@pytest.mark.parametrize("command", ["render", "check", "reload", "health"])
def test_a_running_command_has_ended_when_sync_exits(node, publish, start, watch, tmp_path, command):
    """timeout(1) leaves the process group of the command."""
    publish({"limit": "1"})
    host = start(node, "a", f"--{command}=timeout 1d sh -c 'echo $$ >{tmp_path}/pid; exec sleep 1d'; true")
    has_ended = watch(tmp_path / "pid")
    host.close()
    assert has_ended() and host.process.returncode == 0


def test_a_command_that_ignores_sigterm_is_killed(node, publish, start, watch, clock):
    publish({"limit": "1"})
    host = start(node, "a", "--reload=trap '' TERM; echo $$ >pid; exec sleep 1d", "--exec-timeout=24h", clock=clock)
    has_ended = watch(host.home / "pid")
    host.process.terminate()
    wait_until("sync has exited", lambda: clock.advance(10) or host.process.poll() is not None)
    wait_until("the command has ended", has_ended)


def test_a_command_that_times_out_ends_with_its_own_session(node, publish, start, watch, clock):
    """su -c starts such a session. A restart of the service would not end it either."""
    publish({"limit": "1"})
    host = start(node, "a", "--reload=test -e pid || setsid -w sh -c 'echo $$ >pid; exec sleep 1d'; true", "--exec-timeout=1h", clock=clock)
    has_ended = watch(host.home / "pid")
    wait_until("the command has ended", lambda: clock.advance(3600) or has_ended())


SESSION = "setsid -w sh -c 'echo $$ >pid; exec sleep 1d'"
STARTERS = {
    "thread": f"{sys.executable} -S -c 'import os, sys, threading; threading.Thread(target=os.system, args=sys.argv[1:]).start()' {shlex.quote(SESSION)}",
    "orphan": f"( ({SESSION}; true) & ); sleep 1d",
    "many-siblings": f"for i in $(seq 300); do sleep 1d & done; {SESSION}",
}


@pytest.mark.parametrize("starter", STARTERS)
@pytest.mark.parametrize("end", ["stop", "timeout"])
def test_a_process_in_another_session_ends_wherever_the_command_has_started_it(node, publish, start, watch, clock, starter, end):
    publish({"limit": "1"})
    host = start(node, "a", f"--reload=test -e pid || {{ {STARTERS[starter]}; }}", "--exec-timeout=1h", clock=clock)
    has_ended = watch(host.home / "pid")
    if end == "stop":
        host.close()
        assert has_ended()
    wait_until("the process has ended", lambda: clock.advance(3600) or has_ended())


def test_a_daemon_of_a_finished_reload_outlives_a_running_health_command(node, publish, start, watch):
    publish({"limit": "1"})
    health = "--health=test ! -e hang || { echo $$ >health; exec sleep 1d; }"
    host = start(node, "a", "--reload=sleep 1d & echo $! >daemon", health, "--health-interval=10ms")
    wait_states(node, {"a": "applied"})
    (host.home / "hang").touch()
    has_daemon_ended, has_health_ended = watch(host.home / "daemon"), watch(host.home / "health")
    host.close()
    assert has_health_ended() and not has_daemon_ended()
