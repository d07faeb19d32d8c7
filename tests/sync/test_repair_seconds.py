# SPDX-License-Identifier: Apache-2.0
"""A service that compares whole seconds sees the repair of a local change."""

import os
import time

import pytest
import tiers
from conftest import once

MODES = {"exchange": [], "in-place": ["--in-place"], "check": ["--in-place", "--check=true"], "render": ['--render=cp -R . "$RAFTFS_OUTPUT"']}


@pytest.mark.parametrize("mode", tiers.variants([*MODES, "file"], ["exchange", "in-place"]))
def test_a_repaired_file_has_a_later_second_than_the_local_change(node, publish, tmp_path, mode):
    file = tmp_path / "app/limit"
    file.parent.mkdir()
    path, target = ("/app/limit", file) if mode == "file" else ("/app", file.parent)
    publish({"limit": "old"})
    once(node, target, *MODES.get(mode, []), path=path)
    file.write_text("bad")
    second = int(time.time()) + 1  # ahead, so that a repair that does not wait falls into it
    os.utime(file, (second, second))
    once(node, target, "--repair", *MODES.get(mode, []), path=path)
    assert file.read_text() == "old" and int(file.stat().st_mtime) > second
