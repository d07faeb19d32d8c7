# SPDX-License-Identifier: Apache-2.0
"""The README's mount and rollout work as written after scripts/try."""

import pages
import pytest


@pytest.mark.parametrize("tried", [None, pytest.param("nobody", marks=pytest.mark.full)], indirect=True)
def test_the_demonstration(tried):
    output = pages.Page(pages.SOURCE / "README.md").run(tried)
    assert output.startswith("raftfs-mnt is a mountpoint\n10\n10\n10\none at a time\n/app/limit\n20\n")
    assert "applied on 3 hosts" in output and "stopped in wave 1 of 2: host a " in output and "stopped the store" in output
    assert tried.run("ls raftfs-mnt\ncat raftfs-demo/[abc]/limit") == "20\n" * 3


def test_the_demonstration_with_busybox(tried_with_busybox):
    test_the_demonstration(tried_with_busybox)


def test_stop_finds_the_mount_from_another_directory(tried):
    assert "leave the directory" in tried.run("cd raftfs-mnt\n../scripts/try --stop  # fails")
    assert tried.run("echo 1 >file\ncat .linearizable/file") == "1\n"
    assert "unmounted" in tried.run("cd ../build\n../scripts/try --stop")
