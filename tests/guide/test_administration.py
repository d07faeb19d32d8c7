# SPDX-License-Identifier: Apache-2.0
"""The commands of administration.md, on a cluster of one and on a private store."""

import pages


def test_the_page(page, mounted):
    guide = page("administration.md")
    assert "session.key" in guide.run(mounted, until="Find what takes the space")
    assert mounted.run("cat /mnt/raftfs/.linearizable/app/current/*") == "10"
    assert guide.run(mounted, until="Add a user") in (pages.GUIDE / "administration.md").read_text()
    assert "is the leader" in guide.run(mounted, until="Inspect and stop the private store")
    mounted.run("export XDG_DATA_HOME=/var/lib/private")
    output = guide.run(mounted)
    assert "running" in output and "hello\n" in output and "is stopped" in output
