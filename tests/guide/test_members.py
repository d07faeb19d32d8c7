# SPDX-License-Identifier: Apache-2.0
"""doc/guide/members.md: each procedure leaves the members that it promises, with the data."""

import programs
import pytest
from walkthrough import install_certificate, repeat, set_up, stored, voters

PREVIOUS_RELEASE = "raftd-7d33b9f"
RUNNING_VERSION = "/proc/$(cat /run/raftd.pid)/exe --version"


@pytest.mark.full
@pytest.mark.parametrize("previous", [None, PREVIOUS_RELEASE])
def test_members_are_added_removed_replaced_moved_and_upgraded(page, machines, previous):
    for name in "abcd" if previous else "":
        machines[name].run(f"mount --bind -o ro {programs.peer(previous)} /usr/local/bin/raftd")
    set_up(page("production.md"), page("security.md"), machines)
    members = page("members.md")

    members.run(machines, until="Join the cluster")
    repeat("production.md", "Install", machines["d"])
    install_certificate(machines["d"])
    repeat("production.md", "Configure", machines["d"])
    members.run(machines, until="Remove a member")
    assert voters(machines) == ["a", "b", "c", "d"]

    members.run(machines, until="Move a member")
    assert voters(machines) == ["a", "b", "c"]

    members.run(machines, until="Restart at the new address")
    machines["c"].run("ip address flush dev eth0\nip address add 10.0.0.5/24 dev eth0")
    install_certificate(machines["c"])
    members.run(machines, until="Rolling upgrade")

    for name in "abc" if previous else "":
        machines[name].run("umount --lazy /usr/local/bin/raftd")
    members.run(machines, until="Finish the upgrade")
    for name in "bc":
        machines[name].run("systemctl restart raftd")
    members.run(machines)
    assert {machines[name].run(RUNNING_VERSION) for name in "abc"} == {machines["admin"].run("raftd --version")}
    assert "10.0.0.5:2379" in machines["admin"].run("etcdctl endpoint health --cluster")
    assert stored(machines, "/app/limit") == "10"
