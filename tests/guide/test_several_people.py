# SPDX-License-Identifier: Apache-2.0
"""Two ordinary users share the directory of several-people.md, and get nothing else."""

from team import as_user, init_team


def test_the_page(page, machines):
    init_team(machines, page("several-people.md"))
    a = machines["a"]
    assert a.run(as_user("bob", "raftctl get /team/notes/plan")) == "Monday: release\nTuesday: rest\n"
    assert "raftctl user grant bob /app" in a.run(as_user("bob", "! raftctl log /app"))
    a.run("raftctl user grant --read-write bob /app")
    assert "/app/limit" in a.run(as_user("bob", "raftctl log /app"))
    assert "Permission denied" in a.run("! setpriv --reuid=65534 --regid=65534 --clear-groups ls /mnt/raftfs/team")
