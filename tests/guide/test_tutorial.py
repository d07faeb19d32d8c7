# SPDX-License-Identifier: Apache-2.0
"""The commands of tutorial.md print what the page shows."""

import pytest


@pytest.mark.full
def test_the_page(page, tried):
    tutorial = page("tutorial.md")
    for block in tutorial.remaining:
        block.output = block.output or ""  # a block without shown output prints nothing
    tutorial.run(tried)
    assert tried.run("jobs -r\nls").split() == ["build", "raftfs-mnt", "scripts"]
