# SPDX-License-Identifier: Apache-2.0
"""The commands of tutorial.md print what the page shows."""

import pages


def test_the_page(page, tried):
    tutorial = page("tutorial.md")
    for block in tutorial.remaining:
        block.output = block.output or ""  # a block without shown output prints nothing
    tutorial.run(tried)
    assert tried.run("jobs -r\nls").split() == ["build", "raftfs-mnt", "scripts"]


def test_the_mount_with_busybox(tried_with_busybox):
    pages.Page(pages.GUIDE / "tutorial.md").run(tried_with_busybox, until="Start three hosts")
