# SPDX-License-Identifier: Apache-2.0
"""Each call of sync that changes a file fails once with ENOSPC."""

import pytest
from injection import check_each_step, each_mode


@pytest.mark.parametrize("is_bad", [pytest.param(False, id="good"), pytest.param(True, id="failing-reload", marks=pytest.mark.full)])
@each_mode(("exchange", True), ("in-place", True), ("file", False), ("reuse", False))
def test_the_last_good_version_runs_after_enospc_at_any_step(stores, library, tmp_path, mounts, request, mode, is_first, is_bad):
    check_each_step(stores, library, tmp_path, mounts, request, mode, is_first, is_bad, "enospc")
