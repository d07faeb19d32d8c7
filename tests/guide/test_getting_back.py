# SPDX-License-Identifier: Apache-2.0
"""bob makes each mistake of getting-back.md, and alice mends it with the command of its row."""

import re

import clocks
import pages
from team import as_user, init_team, with_users
from walkthrough import wait_for

SHOW = "cd /mnt/raftfs/.linearizable/team && find . -printf '%p %m %U %G\\n' | sort && grep -r . | sort"
PUBLISH = "mkdir -p ~/app; echo {} >~/app/limit; raftctl publish ~/app /team/app"
MISTAKES = {
    "A file was just overwritten or deleted.": "echo wrong >notes/plan",
    "A directory was just removed.": "rm -r notes",
    "The files were right at a known time.": "rm -r notes; echo wrong >new",
    "A publication was wrong.": PUBLISH.format("wrong"),
    "Published files were edited in the mount.": "raftctl put /team/app/limit wrong",
}


def commands_of(row):
    (cell,) = re.findall(rf"^\| {re.escape(row)} \| (.*) \|$", pages.find("getting-back.md").read_text(), re.MULTILINE)
    return re.findall("`(.*?)`", cell)


def check_table(a):
    a.run(as_user("alice", PUBLISH.format("right")))
    good = a.run(f"({SHOW})")
    for row, mistake in MISTAKES.items():
        clocks.default.advance_wall(20 * 60)
        a.run(as_user("bob", f"cd /mnt/raftfs/.linearizable/team\n{mistake}"))
        assert a.run(f"({SHOW})") != good, row
        log, diff = (a.run(as_user("alice", command)) for command in commands_of("You do not know yet."))
        assert "bob" in log and "alice" not in log and "\n@@ " in diff, row
        (command,) = commands_of(row)
        if "just" in row:
            command = a.run(as_user("alice", f"! {command}")).rpartition("run ")[2]
        a.run(as_user("alice", command))
        assert a.run(f"({SHOW})") == good, row


def test_the_page(page, machines):
    init_team(machines, page("several-people.md"))
    a, getting_back = machines["a"], with_users(page("getting-back.md"))
    with clocks.default.wall_stopped():
        check_table(a)
    wait_for(machines["b"], "! grep -v delayed /mnt/raftfs/.status/pending")
    plan = a.run("raftctl get /team/notes/plan")
    getting_back.run(machines, until="Purge a leaked password")
    assert a.run("raftctl get /team/notes/plan") == plan
    leaked = a.run("echo password=1 >>/mnt/raftfs/team/notes/plan\nreadlink /mnt/raftfs/.revisions/current").strip()
    old = f"cat /mnt/raftfs/.revisions/{leaked}/team/notes/plan"
    assert "password" in a.run(old)
    getting_back.run(machines)
    assert "compacted" in a.run(as_user("bob", f"! raftctl diff {leaked} /team"))
    wait_for(a, f"! {old}")
