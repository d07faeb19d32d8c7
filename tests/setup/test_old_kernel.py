# SPDX-License-Identifier: Apache-2.0
"""What Linux 4.18 lacks and 5.10 has is tested under tests/peers/old_kernel.py. tests/kernels runs the real kernels from 5.10 on."""

import errno
import pathlib
import subprocess
import sys

import mounts
import old_kernel
import pytest

pytestmark = pytest.mark.full

TESTS = pathlib.Path(__file__).resolve().parents[1]
SELECTED = {
    "fs/inotify/test_inotify.py": "another_mount or lazily_unmounted",
    "fs/test_write.py": "long_write or echo_is_one_revision",
    "fs/views/test_watch_view.py": "shell_loop or blocked_reader",
    "setup/test_run.py": "guide_sets_up",
    "sync/test_modes.py": "bind_mount or real_path",
    "sync/test_state.py": "read_only_root",
}


def test_the_launcher_hides_newer_calls(tmp_path):
    command = [old_kernel.build(tmp_path), sys.executable, "-c", "import os; os.pidfd_open(os.getpid())"]
    assert f"Errno {errno.ENOSYS}" in subprocess.run(command, capture_output=True, text=True, check=False).stderr


@pytest.mark.parametrize("file", SELECTED)
def test_with_the_interfaces_of_linux_4_18(file, monkeypatch):
    if why := mounts.why_not():
        pytest.skip(why)
    monkeypatch.delenv("RAFTFS_TIER")
    assert old_kernel.run([TESTS / "run-pytest", TESTS / file, "-k", SELECTED[file]]) == 0
