# SPDX-License-Identifier: Apache-2.0
"""The commands of leases-and-locks.md take locks, and create files that end with their leases."""

import re

import pages
from waiting import wait_until


def test_a_leader_stops_its_service_when_its_lock_is_broken(mounted):
    recipe = re.search(r"^flock \S+leader.lock.*?wait \$service'$", (pages.SOURCE / "doc/guide/leases-and-locks.md").read_text(), re.M | re.S)[0]
    mounted.run(f"mkdir /mnt/raftfs/jobs\n({recipe.replace('sleep 1 &', 'sleep 1000 &')} || echo $? >status) 2>leader.log &")
    wait_until("the leader runs", lambda: mounted.run("find /mnt/raftfs/jobs -name leader.alive"))
    mounted.run("raftctl locks break /jobs/leader.lock")
    wait_until("the service gets SIGTERM", lambda: mounted.run("cat status 2>/dev/null || true") == "143\n")


def test_the_page(page, mounted):
    guide = page("leases-and-locks.md")
    guide.run(mounted, until="Create a file that expires")
    assert mounted.run("cat /mnt/raftfs/jobs/runs") == "1\n"

    value, remaining = guide.run(mounted).splitlines()[:2]
    assert value == "disk replacement"
    assert 60 < int(remaining) <= 3600
    mounted.run("cd /mnt/raftfs\nln -sT jobs claim\nln -sT jobs claim  # fails")
