# SPDX-License-Identifier: Apache-2.0
"""Runs the scripts in examples/jobs on three nodes, as their README describes."""

import os
import pathlib
import signal
import subprocess

import pytest
from conftest import WAIT_SECONDS, read, sh, wait_until
from timers import raftd_cluster  # noqa: F401

JOBS = pathlib.Path(__file__).resolve().parents[3] / "examples" / "jobs"
COMMANDS = ["once . report", "in-turn . upgrade"]


@pytest.fixture
def nodes(store, mount_on):
    """One mount on each member."""
    return [mount_on(node) for node in store]


def start_job(job, mount, *words):
    return subprocess.Popen([JOBS / job, mount.path, *words], start_new_session=True, stderr=subprocess.PIPE, text=True)


def test_a_job_runs_on_one_node(nodes, tmp_path):
    for minute in ("1200", "1201", "1200"):
        jobs = [f"NOW={minute} {JOBS}/once {mount.path} report sh -c 'echo {minute} >> {tmp_path}/ran'" for mount in nodes * 2]
        sh(" & ".join(jobs) + " & wait")
    assert (tmp_path / "ran").read_text() == "1200\n1201\n"


def assert_stopped(mount):
    refused = start_job("in-turn", mount, "restart", "true")
    assert f"not finished on {os.uname().nodename}" in refused.communicate(timeout=WAIT_SECONDS)[1]
    assert refused.returncode == 1


def test_a_rolling_restart_runs_on_one_node_at_a_time(nodes, tmp_path):
    step = f"echo begin >> {tmp_path}/log; sleep 0.2; echo end >> {tmp_path}/log"
    for program in [start_job("in-turn", mount, "restart", "sh", "-c", step) for mount in nodes * 2]:
        assert program.wait(WAIT_SECONDS) == 0
    assert (tmp_path / "log").read_text() == "begin\nend\n" * 6
    assert start_job("in-turn", nodes[0], "restart", "false").wait(WAIT_SECONDS) == 1
    assert_stopped(nodes[1])


def test_a_rolling_restart_stops_if_a_node_dies_during_its_step(nodes, tmp_path):
    dies = start_job("in-turn", nodes[0], "restart", "sh", "-c", f"echo > {tmp_path}/begun; sleep 1000")
    wait_until("it has begun", (tmp_path / "begun").exists)
    os.killpg(dies.pid, signal.SIGKILL)
    dies.communicate()
    assert_stopped(nodes[1])


def test_a_job_is_skipped_if_its_last_run_cannot_be_read(mount, tmp_path):
    (tmp_path / "cat").write_text("#!/bin/sh\nexit 1\n")
    (tmp_path / "cat").chmod(0o755)
    done = sh(f"PATH={tmp_path}:$PATH {JOBS}/once {mount.path} report echo ran", check=False)
    assert (done.returncode, done.stdout) == (1, "")


def test_a_turn_is_skipped_if_the_check_misses_an_unfinished_one(mount):
    """test -e is false for a dangling link, as it is after a failed lookup."""
    os.mkdir(mount.at("turns"))
    os.symlink("missing", mount.at("turns", "upgrade.begun"))
    done = sh(f"{JOBS}/in-turn {mount.path} upgrade echo ran", check=False)
    assert done.returncode and not done.stdout


def test_a_job_fails_if_its_last_run_is_no_minute(mount):
    done = sh(f"mkdir jobs; echo never >jobs/report; {JOBS}/once . report echo ran", cwd=mount.path, check=False)
    assert (done.returncode, done.stdout) == (1, "")


@pytest.mark.parametrize("command", COMMANDS)
def test_nothing_runs_or_is_written_without_the_mount(tmp_path, command):
    done = sh(f"{JOBS}/{command} echo ran", cwd=tmp_path, check=False)
    assert (done.returncode, done.stdout, os.listdir(tmp_path)) == (1, "", [])


@pytest.mark.full
@pytest.mark.parametrize("command", COMMANDS)
def test_a_command_runs_only_after_an_outage(alone, mount_on, command):
    mount = mount_on(alone, "timeout=1")
    script = f"cd {mount.path} && {JOBS}/{command} echo ran"
    alone.kill9()
    done = sh(script, check=False)
    assert done.returncode and not done.stdout
    alone.start()
    wait_until("the mount is back", lambda: read(mount.at(".status", "health")) == b"ok\n")
    assert sh(script).stdout == "ran\n"
