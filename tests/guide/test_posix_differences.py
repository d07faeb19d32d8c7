# SPDX-License-Identifier: Apache-2.0
"""The commands of posix-differences.md behave as the page says."""


def test_the_page(page, mounted):
    assert page("posix-differences.md").run(mounted) == "old\n"
    assert mounted.run("stat -c %s .linearizable/file .linearizable/other").split() == ["0", "0"]
    assert mounted.run("mkdir -p a/b\nstat -c %h a file").split() == ["1", "1"]
