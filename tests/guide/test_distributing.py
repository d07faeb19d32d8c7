# SPDX-License-Identifier: Apache-2.0
"""The commands of distributing.md publish, sync, confirm and revert a configuration."""

import pages
import pytest
from walkthrough import wait_for

LIMIT = "cat /mnt/raftfs/.linearizable/app/limit"


def test_the_page(page, mounted):
    distributing = page("distributing.md")
    assert distributing.run(mounted, until="Keep a local copy and reload a service").endswith("10\ndb1.example.com\n")

    output = distributing.run(mounted, until="Roll back automatically unless confirmed")
    assert "rejected revision" in output and "rolled back" in output and "wave 1 of 3" in output
    assert mounted.run("kill $!\nwait $!\ncat live/limit") == mounted.run(LIMIT) == "16\n"

    distributing.run(mounted, until="See what changed, and undo it")
    assert mounted.run(LIMIT) == "20\n"
    mounted.run("mkdir other\nraftctl publish other /app --dry-run")  # an unconfirmed publication would block this

    output = distributing.run(mounted)
    assert " change " in output and "-10\n+20\n" in output and output.count(" undone\n") == 3
    assert mounted.run(LIMIT) == "10\n"
    assert mounted.run("ls /mnt/raftfs/.linearizable/app").split() == ["database", "limit"]


@pytest.mark.full
def test_the_host_keeps_its_files_after_a_bad_edit_and_in_an_outage(mounted):
    """The host already has an earlier version."""
    mounted.run("live=$PWD/live\nraftctl put /app/limit 5\nraftctl sync /app live --once")
    pages.Page(pages.find("distributing.md")).run(mounted, until="Know that a change has arrived")
    mounted.run("sed -i s/10/many/ /mnt/raftfs/app/limit")
    wait_for(mounted, "raftctl rollout /app | grep rejected")
    mounted.run("systemctl stop mnt-raftfs.mount\nsystemctl stop raftd\necho 15 >app/limit")
    mounted.run("raftctl publish app /app --wait  # fails")
    assert mounted.run("cat $live/limit") == "10\n"
    mounted.run("systemctl start raftd\nraftctl undo /app --edits --wait\nraftctl publish app /app --wait")
    assert mounted.run("cat $live/limit") == "15\n"
