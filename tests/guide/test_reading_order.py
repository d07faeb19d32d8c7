# SPDX-License-Identifier: Apache-2.0
"""The pages work in the order of the index, on the machines that the earlier pages leave."""

import re

import pages
import pytest
from team import add_team, with_users
from walkthrough import install, repeat


@pytest.mark.full
def test_the_pages_after_the_setup(page, machines):
    """The registration of a service needs a real systemd, so tests/packages/test_service_list.py runs it."""
    guide = (pages.GUIDE / "README.md").read_text().partition("\n## Guide\n")[2].partition("\n## ")[0]
    order, a = re.findall(r"^\d+\. \[.*?\]\(([\w-]+\.md)\)", guide, re.M), machines["a"]
    assert order[:3] == ["tutorial.md", "install.md", "production.md"]
    install(machines, "abc")
    page("production.md").run(machines)
    a.run("mkdir -p /etc/cron.daily")
    for name in order[3:]:
        a.run("unset -f etcdctl")  # the reader may have opened another shell
        opened = page(name)
        if name == "several-people.md":
            add_team(machines, opened)
        elif name == "getting-back.md":
            repeat("production.md", "Use etcdctl", machines)
            with_users(opened).run(machines)
        else:
            opened.remaining = [block for block in opened.remaining if "web-register" not in block.code]
            opened.run(a)
