# SPDX-License-Identifier: Apache-2.0
"""sync is killed before each call that changes a file."""

import pytest
from injection import check_each_step, each_mode


@pytest.mark.parametrize("is_bad", [pytest.param(False, id="good", marks=pytest.mark.full), pytest.param(True, id="failing-reload")])
@each_mode(("exchange", False), ("in-place", False), ("render", True))
def test_the_last_good_version_runs_after_a_kill_at_any_step(stores, library, tmp_path, mounts, request, mode, is_first, is_bad):
    check_each_step(stores, library, tmp_path, mounts, request, mode, is_first, is_bad, "kill")
