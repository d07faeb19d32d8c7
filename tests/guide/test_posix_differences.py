# SPDX-License-Identifier: Apache-2.0
"""The commands of posix-differences.md behave as the page says."""

import shutil

import pytest


def test_the_page(page, mounted):
    if not shutil.which("sqlite3"):
        pytest.skip("no sqlite3: run scripts/install-deps --quick-tests")
    differences = page("posix-differences.md")
    sqlite = differences.run(mounted, until="Reading")
    assert "disk I/O error" in sqlite and sqlite.endswith("exclusive\ndelete\n1\n")
    assert differences.run(mounted) == "old\n"
    assert mounted.run("stat -c %s .linearizable/file .linearizable/other").split() == ["0", "0"]
    assert mounted.run("mkdir -p a/b\nstat -c %h a file").split() == ["1", "1"]
