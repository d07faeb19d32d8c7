# SPDX-License-Identifier: Apache-2.0
"""The README's demonstration works on a private store."""

import shutil

import pages


def test_the_demonstration(machines):
    shell = machines["a"]
    scripts = shell.directory / "home" / "scripts"
    scripts.mkdir()
    shutil.copy(pages.SOURCE / "scripts" / "try", scripts)
    shell.run("mkdir raftfs-mnt\nraftfs raftfs-mnt")  # what scripts/try does after the build
    output = pages.Page(pages.SOURCE / "README.md").run(shell)
    assert output.startswith("10\n10\n10\none at a time\n/app/limit\n20\n")
    assert shell.run("ls raftfs-mnt") == ""
    assert "stopped the store" in output
