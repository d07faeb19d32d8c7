# SPDX-License-Identifier: Apache-2.0
"""doc/guide/backup.md: the runbook recovers from a full disk, corruption, a lost quorum and the loss of all data."""

from walkthrough import init_cluster, install, stored, voters, wait_for

DESTROY = "kill -KILL $(cat /run/raftd.pid)\nsystemctl stop raftd\nrm -r /var/lib/raftd/member"
CORRUPT_THE_LOG = """
systemctl stop raftd
for file in /var/lib/raftd/member/wal/[0-9]*; do printf corruption | dd of="$file" conv=notrunc; done
"""


def wait_until_all_have(machines, limit):
    for machine in machines.values():
        wait_for(machine, f"grep -x {limit} /mnt/raftfs/app/limit")
    wait_for(machines["d"], f"grep -x {limit} /srv/app/limit")


def test_the_runbook_recovers_from_each_disaster(page, machines):
    admin, a, b, c = (machines[name] for name in ("admin", "a", "b", "c"))
    c.run("mkdir /var/lib/raftd\nmount -t tmpfs -o size=256m,mode=700 disk /var/lib/raftd")
    backup = page("backup.md")
    init_cluster(machines)
    install(machines, "d")
    admin.run("ssh a raftctl invite d 10.0.0.4 --replica | ssh d raftctl join\nssh a raftctl invite web --mount-only | raftctl join")
    machines["d"].run("raftctl sync /app /srv/app &")
    a.run("echo ETCD_BACKUP_INTERVAL=20s >>/etc/default/raftd")  # with the default, the first backup takes a minute to start
    backup.run(machines, until="Full disk")
    wait_for(a, "raftctl snapshot status $(ls /var/backups/raftd/raftd-*.backup | tail -n 1)")

    a.run("etcdctl put /old/key 1")
    c.run("fallocate -l $(($(df -B1 --output=avail /var/lib/raftd | tail -n 1) - 1000000)) /var/lib/raftd/filler")
    wait_for(a, "etcdctl put /old/key 2; etcdctl alarm list | grep NOSPACE")
    backup.run(machines, until="Corruption")
    c.run("rm /var/lib/raftd/filler")
    wait_for(a, "! etcdctl alarm list | grep NOSPACE")

    c.run(CORRUPT_THE_LOG)
    backup.run(machines, until="Lost quorum")
    c.run("ls /var/lib/raftd/member/wal/damaged-*")

    a.run("echo 11 >/mnt/raftfs/app/limit")
    b.run(DESTROY)
    c.run(DESTROY)
    backup.run(machines, until="Restore from a backup")
    assert (voters(a), stored(a, "/app/limit")) == (["a"], "11")
    a.run("raftctl put /app/limit 12")
    wait_until_all_have(machines, 12)

    backup.run(machines, until="Bring the other machines back")
    assert (voters(a), stored(a, "/recovered")) == (["a"], "")
    wait_until_all_have(machines, 10)
    backup.run(machines, until="Restore a cluster that was set up by hand")
    assert voters(a) == ["a", "b", "c"]
    a.run("raftctl put /app/limit 13")
    wait_until_all_have(machines, 13)

    backup.run(machines)
    for machine in a, b, c:
        wait_for(machine, "grep -x 10 /mnt/raftfs/app/limit")
