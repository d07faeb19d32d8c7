# SPDX-License-Identifier: Apache-2.0
"""doc/guide/manual-setup.md: each procedure does what it promises. The cluster then takes the rolling upgrade of upgrading.md."""

import re

import pages
import programs
import pytest
from walkthrough import refusal, repeat, stored, succeeds, voters, wait_for

PAGE = "manual-setup.md"
PREVIOUS_RELEASE = "raftd-e79a464"
RUNNING_VERSION = "/proc/$(cat /run/raftd.pid)/exe --version"
PROBE = "curl -fsS --cacert ca.pem --cert {user}.pem --key {user}.key https://10.0.0.{member}:2379/livez"
SERVED_CERTIFICATE = "openssl s_client -connect 10.0.0.1:2379 -cert root.pem -key root.key | openssl x509"


def install_certificate(machine):
    repeat(PAGE, "Install a member's certificate", machine)


def check_mounts_renewal_and_revocation(manual, machines):
    admin = machines["admin"]
    manual.run(machines, until="Revoke a certificate")
    machines["b"].run("flock /mnt/raftfs/app/lock sh -c 'echo 11 >/mnt/raftfs/app/limit'")
    assert stored(admin, "/app/limit") == "11"

    as_web = 'etcdctl --user "web:$(cat web.password)"'
    admin.run(f"fusermount3 -u ~/app\n{as_web} get /app/limit")
    assert "permission denied" in refusal(admin, f"{as_web} put /app/limit 0")

    install_certificate(machines["a"])
    wait_for(admin, f"{SERVED_CERTIFICATE} | cmp - a.pem")

    assert succeeds(admin, PROBE.format(user="web", member=1))
    manual.run(machines, until="Change the members")
    for member in 1, 2, 3:
        wait_for(admin, "! " + PROBE.format(user="web", member=member))
        admin.run(PROBE.format(user="root", member=member))


def replace_c(machines):
    """The page replaces a member by its blocks for a removal and for a join, which name d."""
    machines["c"].run("systemctl stop raftd")
    for heading in "Remove a member", "Join the cluster":
        for block in pages.read_blocks(pages.find(PAGE)):
            if block.headings[-1] == heading:
                code = re.sub(r"(?<= )d\b", "c", block.code.replace("10.0.0.4", "10.0.0.3"))
                machines["c" if block.machines == ["d"] else "admin"].run(code)


def check_member_changes(manual, machines):
    manual.run(machines, until="Join the cluster")
    repeat(PAGE, "Install", machines["d"])
    install_certificate(machines["d"])
    repeat(PAGE, "Configure", machines["d"])
    manual.run(machines, until="Remove a member")
    assert voters(machines["admin"]) == ["a", "b", "c", "d"]

    manual.run(machines, until="Move a member")
    replace_c(machines)
    assert voters(machines["admin"]) == ["a", "b", "c"]

    manual.run(machines, until="Restart at the new address")
    machines["c"].run("ip address flush dev eth0\nip address add 10.0.0.5/24 dev eth0")
    install_certificate(machines["c"])
    manual.run(machines)


@pytest.mark.parametrize("previous", [None, pytest.param(PREVIOUS_RELEASE, marks=pytest.mark.full)])
def test_a_cluster_is_set_up_changed_and_upgraded(page, machines, previous):
    manual, admin = page("manual-setup.md"), machines["admin"]
    for name in "abcd" if previous else "":
        machines[name].run(f"mount --bind -o ro {programs.peer(previous)} /usr/local/bin/raftd")
    check_mounts_renewal_and_revocation(manual, machines)
    check_member_changes(manual, machines)

    for name in "abc" if previous else "":
        machines[name].run("umount --lazy /usr/local/bin/raftd")
    repeat("upgrading.md", "Rolling upgrade", machines)
    for name in "bc":
        machines[name].run("systemctl restart raftd")
    repeat("upgrading.md", "Finish the upgrade", machines)
    assert {machines[name].run(RUNNING_VERSION) for name in "abc"} == {admin.run("raftd --version")}
    assert "10.0.0.5:2379" in admin.run("etcdctl endpoint health --cluster")
    assert stored(admin, "/app/limit") == "11"
