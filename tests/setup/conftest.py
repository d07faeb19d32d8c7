# SPDX-License-Identifier: Apache-2.0
"""Machines for the setup commands, and a way to kill a command at each step."""

import pathlib

import preload
import pytest
from machine_fixtures import installed, machines  # noqa: F401

pytest.register_assert_rewrite("deployments")

KILLED = "137"


@pytest.fixture
def killed_at(tmp_path):
    """killed_at(machine, step, arguments) runs raftctl, and kills it before that step. Returns False if raftctl succeeded before."""
    library = preload.build(pathlib.Path(__file__).with_name("kill_preload.c"), tmp_path)

    def run(machine, step, arguments):
        variables = f"KILL_AT_STEP={step} LD_PRELOAD={library} ASAN_OPTIONS=$ASAN_OPTIONS:verify_asan_link_order=0"
        output, _, status = machine.run(f"{variables} raftctl {arguments} >log 2>&1 && s=0 || s=$?\ncat log\necho =$s").rpartition("=")
        assert status.strip() in ("0", KILLED), output
        return status.strip() == KILLED

    return run
