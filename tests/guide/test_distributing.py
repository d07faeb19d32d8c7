# SPDX-License-Identifier: Apache-2.0
"""The commands of distributing.md publish, sync, confirm and revert a configuration."""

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
