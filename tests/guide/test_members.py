# SPDX-License-Identifier: Apache-2.0
"""doc/guide/members.md: each procedure leaves the members that it promises, with the data."""

import re

import pytest
from walkthrough import init_cluster, install, refusal, stored, voters, wait_for

SERIAL = "openssl x509 -noout -serial -in /etc/raftfs/mount.pem"


@pytest.mark.full
def test_a_tiebreaker_is_replaced_by_a_tiebreaker_and_removed_machines_are_refused(machines):
    a, b, c, admin = (machines[name] for name in ("a", "b", "c", "admin"))
    install(machines, "abc")
    a.run("raftctl init")
    b.run("ssh a raftctl invite b 10.0.0.2 | raftctl join")
    c.run("ssh a raftctl invite c 10.0.0.3 --tiebreaker | raftctl join")
    credentials = "--cacert /etc/raftfs/ca.pem --cert /etc/raftfs/mount.pem --key /etc/raftfs/mount.key"
    ask_a = f"raftctl member list --endpoints https://10.0.0.1:2379 {credentials}"
    is_refused = f"ETCDCTL_COMMAND_TIMEOUT=1s ETCDCTL_DIAL_TIMEOUT=1s {ask_a} 2>&1 | grep revoked"
    c.run(f"{ask_a}\nsystemctl stop raftd\nrm -r /var/lib/raftd/member")
    assert "now refuses" in a.run("raftctl member replace c 2>&1 >/dev/null")
    wait_for(c, is_refused)
    assert "machine_stranded" in refusal(a, "raftctl status")
    c.run(f"ssh a raftctl member replace c 10.0.0.3 | raftctl join\ntest ! -e /etc/raftd/ca.key\n{ask_a}")
    wait_for(a, "raftctl status && raftctl status | grep '^c .* tiebreaker '")
    wait_for(c, "echo 1 >/mnt/raftfs/file")

    admin.run(f"ssh a raftctl invite web --mount-only | raftctl join\n{ask_a}")
    a.run("raftctl user remove mount-web\nraftctl member remove c")
    for machine in admin, c:
        wait_for(machine, is_refused)
    admin.run(f"ssh a raftctl invite web --mount-only | raftctl join\n{ask_a}")


@pytest.mark.full
def test_a_voter_that_only_its_peers_reach_is_not_replaced(machines):
    a, c = machines["a"], machines["c"]
    init_cluster(machines)
    c.run("echo ETCD_ADVERTISE_CLIENT_URLS=https://10.0.0.3:1 >>/etc/default/raftd\nsystemctl restart raftd")
    wait_for(a, "raftctl status | grep '10.0.0.3:1 .* up '")
    assert "is running" in refusal(a, "raftctl member replace c")
    assert voters(a) == ["a", "b", "c"]


def test_machines_are_added_removed_and_replaced(page, machines):
    members, admin, a, d = page("members.md"), machines["admin"], machines["a"], machines["d"]
    init_cluster(machines)
    install(machines, "d")
    members.run(machines, until="Add a member")
    assert voters(a) == ["a", "b", "c"]
    members.run(machines, until="Remove a member")
    assert voters(a) == ["a", "b", "c", "d"]

    members.run(machines, until="Add a machine that only mounts")
    assert voters(a) == ["a", "b", "c"]
    wait_for(machines["c"], "grep -x 10 /mnt/raftfs/app/limit")

    members.run(machines, until="Everyday commands")
    output = members.run(machines)
    assert "HISTORY" in output and "is the leader" in output and output.endswith("\n20")
    d.run("echo 11 >/mnt/raftfs/app/limit\necho 1 >/mnt/raftfs/secret")
    assert (voters(a), stored(a, "/app/limit")) == (["a", "b", "c"], "11")
    assert admin.run("raftctl get /app/limit").strip() == "11"
    for command in "raftctl get /secret", "raftctl put /app/limit 0":
        assert "mount-web" in refusal(admin, command)
    assert re.search(r"^d +\w+ +replica ", d.run("raftctl member list"), re.MULTILINE)
    for command in "ls", "du", "locks":
        assert "give a directory" in refusal(admin, f"raftctl {command}")
    a.run("exec 9</mnt/raftfs/app/limit\nflock 9")
    assert re.search(r"/app/limit +held .* mount-a ", admin.run("raftctl locks /app"))
    a.run("exec 9<&-")
    assert "you probably mean /app/limit" in refusal(a, "raftctl get /mnt/raftfs/app/limit")
    assert "renewed the certificates of web" in admin.run("raftctl renew")
    for machine, arguments in (d, "d 10.0.0.4 --replica --read-write"), (admin, "web --mount-only --prefix /app"):
        before = machine.run(SERIAL)
        machine.run(f"ssh b raftctl invite {arguments} | raftctl join\ntest ! -e /etc/raftd/ca.key -a ! -e /etc/raftfs/root.key")
        assert machine.run(SERIAL) != before
