# SPDX-License-Identifier: Apache-2.0
"""The commands of leases-and-locks.md take locks, and create files that end with their leases."""

from waiting import wait_until


def test_the_page(page, mounted):
    guide = page("leases-and-locks.md")
    guide.run(mounted, until="Create a file that expires")
    assert mounted.run("cat /mnt/raftfs/jobs/runs") == "1\n"

    value, remaining = guide.run(mounted, until="Register a service while it runs").splitlines()[:2]
    assert value == "disk replacement"
    assert 60 < int(remaining) <= 3600

    guide.run(mounted)
    assert mounted.run("cat /mnt/raftfs/services/web1.*") == "10.0.0.5:80\n"
    mounted.run("exec 9<&-")
    wait_until("the service is unlisted", lambda: not mounted.run("ls /mnt/raftfs/services"))
