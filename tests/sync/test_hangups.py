# SPDX-License-Identifier: Apache-2.0
"""publish --wait rolls back when its session ends, unless it runs under nohup."""

import contextlib
import os
import pathlib
import signal
import subprocess

import pytest
import raftctl
from conftest import wait_states
from syncing import fill, texts
from waiting import wait_until


def reset_signals():
    """A shell starts its background jobs, and so perhaps the tests, with some of them ignored."""
    for number in signal.SIGHUP, signal.SIGQUIT:
        signal.signal(number, signal.SIG_DFL)


def is_pending(process, number):
    status = pathlib.Path(f"/proc/{process.pid}/status").read_text()
    return int(status.split("ShdPnd:")[1].split()[0], 16) >> (number - 1) & 1


@pytest.fixture
def host(node, publish, start):
    """It is paused."""
    publish({"limit": "1"})
    host = start(node, "a")
    wait_states(node, {"a": "applied"})
    host.process.send_signal(signal.SIGSTOP)
    yield host
    host.process.send_signal(signal.SIGCONT)


@pytest.fixture
def begin(node, host, tmp_path):
    """Starts a publisher, and returns it when it waits for the host."""
    with contextlib.ExitStack() as stack:

        def run(*wrapper, stderr=subprocess.PIPE, env=None):
            command = [*wrapper, *raftctl.command(node, "publish", fill(tmp_path / "next", {"limit": "2"}), "/app", "--wait")]
            how = {"stdin": subprocess.DEVNULL, "stdout": subprocess.PIPE, "stderr": stderr, "preexec_fn": reset_signals}
            publisher = stack.enter_context(subprocess.Popen(command, env=env, **how))
            stack.callback(publisher.kill)
            assert publisher.stdout.readline()
            return publisher

        yield run


@pytest.mark.parametrize("event", ["SIGHUP", "SIGQUIT", "pipe", "terminal"])
def test_it_rolls_back(node, host, begin, event):
    if event == "terminal":
        master, slave = os.openpty()
        publisher = begin(stderr=slave)
        os.close(slave)
        os.close(master)
    elif event == "pipe":
        publisher = begin()
        publisher.stdout.close()
        publisher.stderr.close()
    else:
        publisher = begin()
        publisher.send_signal(getattr(signal, event))
    wait_until("it is rolled back", lambda: raftctl.run(node, "get", "/app/limit") == "1")
    if event != "SIGQUIT":
        publisher.send_signal(signal.SIGHUP)  # the shell's, after the kernel's
    host.process.send_signal(signal.SIGCONT)
    assert publisher.wait() == 1 and texts(host.dir) == {"limit": "1"}


@pytest.mark.parametrize("wrapper", [["nohup"], []], ids=["nohup", "head"])
def test_it_goes_on(host, begin, wrapper):
    publisher = begin(*wrapper)
    publisher.stdout.close()
    if wrapper:
        publisher.stderr.close()
        publisher.send_signal(signal.SIGHUP)
    host.process.send_signal(signal.SIGCONT)
    assert publisher.wait() == 0 and texts(host.dir) == {"limit": "2"}


def test_it_goes_on_after_a_filter_of_both_streams_has_ended(host, begin):
    """As with 2>&1 | head -1."""
    publisher = begin(stderr=subprocess.STDOUT)
    publisher.stdout.close()
    host.process.send_signal(signal.SIGCONT)
    assert publisher.wait() == 0 and texts(host.dir) == {"limit": "2"}


def test_only_a_later_repetition_of_a_signal_ends_it(node, begin, clock):
    """timeout(1) sends its signal twice."""
    publisher = begin(env=clock.add_to(dict(os.environ)))
    with clock.slowed():
        publisher.terminate()
        wait_until("it has taken the signal", lambda: not is_pending(publisher, signal.SIGTERM))
        publisher.terminate()
        wait_until("it has taken the signal", lambda: publisher.poll() or not is_pending(publisher, signal.SIGTERM))
    wait_until("it is rolled back", lambda: publisher.poll() or raftctl.run(node, "get", "/app/limit") == "1")
    assert publisher.poll() is None
    clock.advance(2)
    publisher.terminate()
    assert publisher.wait() == -signal.SIGTERM
