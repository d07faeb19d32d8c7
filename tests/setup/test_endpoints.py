# SPDX-License-Identifier: Apache-2.0
"""Mounts, syncs and raftctl follow the members, also to new addresses."""

import concurrent.futures

import network
import pytest
from waiting import wait_until
from walkthrough import init_cluster, install, refusal, wait_for

DEFAULTS = "/etc/raftfs/raftctl.env"
LOCAL = "127.0.0.1"


def wait_for_endpoints(machine, *addresses):
    urls = ",".join(f"https://{address}:2379" for address in addresses)
    wait_for(machine, f"grep ENDPOINTS= {DEFAULTS} | tail -n 1 | cut -d= -f2 | grep -x {urls}")


def wait_for_connections(machine, address):
    """Waits until the mount and the sync, which is the shell's last job, are connected only to this address."""
    for process in ('\\"raftfs\\"', "pid=$!,"):
        wait_for(machine, f"""test "$(ss -Htnp state established | grep {process} | awk '{{ print $4 }}' | sort -u)" = {address}:2379""")


def renumber(machine, address):
    machine.run(f"ip address flush dev eth0\nip address add {address}/24 dev eth0")


def test_clients_outlive_the_only_member_that_they_knew(machines):
    admin, a, b = machines["admin"], machines["a"], machines["b"]
    install(machines, "ab")
    a.run("raftctl init\nraftctl put /app/limit 1")
    admin.run(f"ssh a raftctl invite web --mount-only | raftctl join\necho '# mine' >>{DEFAULTS}\nraftctl sync /app /srv/app &")
    wait_for(admin, "grep -x 1 /srv/app/limit")
    admin.run("ssh a raftctl invite b 10.0.0.2 | ssh b raftctl join")
    wait_for_endpoints(a, LOCAL, "10.0.0.2")
    a.run(f"grep -x ETCDCTL_ENDPOINTS=https://{LOCAL}:2379 {DEFAULTS}")  # etcdctl snapshot save refuses several
    wait_for_endpoints(admin, "10.0.0.1", "10.0.0.2")
    b.run("raftctl member remove a")
    wait_for(b, "raftctl put /app/limit 2")
    wait_for_endpoints(admin, "10.0.0.2")
    wait_for(admin, "grep -x 2 /srv/app/limit && grep -x 2 /mnt/raftfs/app/limit")
    admin.run(f"systemctl restart mnt-raftfs.mount\ngrep -x 2 /mnt/raftfs/app/limit\nraftctl get /app/limit\ngrep -x '# mine' {DEFAULTS}")

    b.run("sed -i.old s/10.0.0.2/10.0.0.5/g /etc/raftd/cluster.env")  # as in the middle of a move
    assert b.run("raftctl endpoints").strip() == f"https://{LOCAL}:2379"
    b.run("mv /etc/raftd/cluster.env.old /etc/raftd/cluster.env")
    renumber(b, "10.0.0.5")
    assert "--floating" in refusal(b, "raftctl member move 10.0.0.6")
    assert "run the command on the member" in refusal(admin, "raftctl member move")
    b.run("raftctl member move\nraftctl member list --json | grep 10.0.0.5:2380\nraftctl put /app/limit 3")
    admin.run("raftctl endpoints 10.0.0.5")
    admin.run("mkdir /mnt/more\ncd /etc/raftfs\nraftfs -o follow_members,wait=60,cacert=ca.pem,cert=mount.pem,key=mount.key /mnt/more")
    admin.run(f"grep -x 3 /mnt/more/app/limit\nsed -i '/^#/d' {DEFAULTS}")
    assert "maintained by hand" in refusal(admin, "raftctl endpoints")


@pytest.mark.full
def test_clients_leave_a_stopped_or_isolated_local_member_and_return(machines):
    init_cluster(machines)
    a, b = machines["a"], machines["b"]
    a.run("raftctl sync /app /srv/app &")
    wait_for_endpoints(a, LOCAL, "10.0.0.2", "10.0.0.3")
    block = "ip rule {0} dport 2380 blackhole\nip rule {0} sport 2380 blackhole"
    for limit, fault, repair in ((1, "systemctl stop raftd", "systemctl start raftd"), (2, block.format("add"), block.format("del"))):
        a.run(fault)
        wait_for(b, f"raftctl put /app/limit {limit}")
        wait_for(a, f"grep -x {limit} /srv/app/limit && grep -x {limit} /mnt/raftfs/app/limit")
        a.run(f"echo written >/mnt/raftfs/file\nraftctl get /file\n{repair}")
        wait_for_connections(a, LOCAL)


def test_a_mount_returns_to_its_member_without_a_warning(machines):
    install(machines, "ad")
    machines["a"].run("raftctl init\nraftctl put /app/limit 1\nraftctl invite d 10.0.0.4 --replica | ssh d raftctl join --no-mount")
    d = machines["d"]
    wait_for_endpoints(d, LOCAL, "10.0.0.1")
    access = "follow_members,cacert=/etc/raftfs/ca.pem,cert=/etc/raftfs/mount.pem,key=/etc/raftfs/mount.key"
    d.run(f"systemctl stop raftd\nmkdir mnt\nraftfs -f -o {access} https://{LOCAL}:2379 mnt 2>mount.log &")
    wait_for(d, "grep -x 1 mnt/app/limit")
    d.run("systemctl start raftd")
    wait_for_connections(d, LOCAL)
    assert "connection_lost" not in d.run("cat mnt/.linearizable/app/limit mount.log")
    d.run("systemctl stop raftd")
    wait_for(d, "grep connection_lost mount.log")
    d.run("umount mnt")


@pytest.fixture
def site(machines):
    """The machine d, with a replica of the voter a, a mount and a sync. Its clients have the default timeouts."""
    if reason := network.why_not_limited():
        pytest.skip(reason)
    install(machines, "ad")
    machines["a"].run("raftctl init\nraftctl put /app/limit 1\nraftctl invite d 10.0.0.4 --replica --read-write | ssh d raftctl join")
    d = machines["d"]
    wait_for_endpoints(d, LOCAL, "10.0.0.1")
    d.run("env -u ETCDCTL_COMMAND_TIMEOUT raftctl sync /app /srv/app 2>sync.log &")
    wait_for(d, "grep -x 1 /srv/app/limit")
    wait_for(machines["a"], "raftctl rollout /app --json | grep -w applied")
    wait_for_connections(d, LOCAL)
    return d


def publish(machine, command):
    machine.run(f"mkdir -p app\n{command}\nraftctl publish app /app --wait")


@pytest.mark.full
def test_a_sync_returns_to_a_distant_replica_without_a_failure(machines, site):
    machines.hosts["d"].delay(40)
    site.run("systemctl stop raftd")
    publish(machines["a"], "echo 2 >app/limit")
    failures = site.run("grep -c store_failed sync.log")
    site.run("systemctl start raftd")
    wait_for_connections(site, LOCAL)
    publish(machines["a"], "echo 3 >app/limit")
    assert site.run("grep -c store_failed sync.log") == failures, site.run("cat sync.log")


@pytest.mark.full
def test_a_backlog_crosses_the_line_to_a_site_once(machines, site):
    line, file_count, file_bytes = machines.hosts["d"], 7, 500_000  # 30 s
    site.run("exec 9>/mnt/raftfs/lock\nflock 9")
    line.limit(1)
    before, written = line.traffic()[0], site.run(f"stat -c %y {DEFAULTS}")
    with concurrent.futures.ThreadPoolExecutor() as pool:
        add_files = f"for n in $(seq {file_count}); do head -c {file_bytes} /dev/urandom >app/$n; done"
        rollout = pool.submit(publish, machines["a"], f"echo 1 >app/limit\n{add_files}")
        wait_until("the transfer runs", lambda: line.traffic()[0] > before + file_bytes)
        site.run("raftctl endpoints")  # as the agent does every minute
        rollout.result()
    site.run("diff -r /mnt/raftfs/app /srv/app\necho fails if the lock was lost >&9")
    assert line.traffic()[0] - before < 1.3 * file_count * file_bytes
    assert site.run(f"stat -c %y {DEFAULTS}") == written and "store_failed" not in site.run("cat sync.log")


@pytest.mark.full
def test_a_replica_and_a_voter_that_the_quorum_needs_move(machines):
    a = machines["a"]
    install(machines, "abd")
    a.run("raftctl init\nraftctl invite b 10.0.0.2 | ssh b raftctl join\nraftctl invite d 10.0.0.4 --replica | ssh d raftctl join")
    for name, address in (("b", "10.0.0.5"), ("d", "10.0.0.6")):
        renumber(machines[name], address)
        machines[name].run("raftctl member move")
        a.run(f"raftctl put /moved {name}\nraftctl member list --json | grep {address}:2380")
        wait_for(machines[name], f"grep -x {name} /mnt/raftfs/moved")
    wait_for_endpoints(machines["d"], LOCAL, "10.0.0.1", "10.0.0.5")
