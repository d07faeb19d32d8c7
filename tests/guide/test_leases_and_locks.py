# SPDX-License-Identifier: Apache-2.0
"""The commands of leases-and-locks.md take locks, and create files that end with their leases."""

import pages
import pytest
from walkthrough import repeat, succeeds, wait_for

BLOCKS = pages.read_blocks(pages.find("leases-and-locks.md"))
# Like most daemons, this service exits with 0 on SIGTERM.
SERVICE = "trap 'kill $!; echo stop >>events; exit 0' TERM; sleep 1000 & echo start >>events; wait"


def stand_for_election(machine):
    (recipe,) = [block.code for block in BLOCKS if "leader.lock" in block.code]
    machine.run(f"cat >service <<'END'\n{SERVICE}\nEND\nmkdir -p /mnt/raftfs/jobs")
    machine.run(f"(set +e; {recipe.replace('sleep 1 &', 'sh service &')}) 2>leader.log &")


def wait_events(machine, events):
    wait_for(machine, f"xargs <events | grep '^{events}'")


@pytest.mark.parametrize(
    ("fault", "repair"),
    [
        ("raftctl locks break /jobs/leader.lock", ""),
        pytest.param("systemctl restart mnt-raftfs.mount", "", marks=pytest.mark.full),
        pytest.param("systemctl stop mnt-raftfs.mount", "systemctl start mnt-raftfs.mount", marks=pytest.mark.full),
        pytest.param("systemctl stop raftd", "systemctl start raftd", marks=pytest.mark.full),
        pytest.param("mv /mnt/raftfs/jobs /mnt/raftfs/x; raftctl rm -r /x", "mkdir /mnt/raftfs/jobs", marks=pytest.mark.full),
    ],
)
def test_a_leader_stops_its_service_and_stands_again(mounted, fault, repair):
    stand_for_election(mounted)
    wait_events(mounted, "start")
    mounted.run(fault)
    wait_events(mounted, "start stop")
    mounted.run(repair)
    wait_events(mounted, "start stop start")


@pytest.mark.full
def test_a_leader_replaces_a_running_service_and_outlasts_a_bad_edit(mounted):
    """The running service is the leader of an earlier guide, which holds the same lock."""
    mounted.run(f"cat >earlier <<'END'\necho $$ >pid; {SERVICE}\nEND\nmkdir /mnt/raftfs/jobs")
    mounted.run("flock /mnt/raftfs/jobs/leader.lock sh earlier &")
    wait_events(mounted, "start")
    stand_for_election(mounted)
    wait_for(mounted, "raftctl locks | grep -c leader.lock | grep -x 2")
    mounted.run("mv service good\necho 'echo fail >>events; exit 1' >service\nkill $(cat pid)")
    wait_events(mounted, "start stop fail fail")
    mounted.run("mv good service")
    wait_events(mounted, "start stop fail.* start$")


@pytest.mark.full
def test_a_leader_stands_again_after_a_partition(machines):
    a, b = machines["a"], machines["b"]
    machines.serve_ssh("a")
    a.run("systemd-sysusers raftd.conf\nraftctl init")
    b.run("ssh a raftctl invite b --mount-only --read-write | raftctl join")
    stand_for_election(b)
    wait_events(b, "start")
    stand_for_election(a)
    machines.hosts["b"].cut()
    wait_events(b, "start stop")
    wait_events(a, "start")
    machines.hosts["b"].heal()
    a.run("systemctl stop mnt-raftfs.mount")
    wait_events(b, "start stop start")


def test_only_a_link_has_its_value_in_its_first_revision(mounted):
    mounted.run("mkdir /mnt/raftfs/jobs")
    repeat("leases-and-locks.md", "Claim a name once", mounted)
    for name, size in ("initialized", "0\n"), ("owner", "1\n"):
        created = mounted.run(f"raftctl log /jobs/{name}").splitlines()[-1].split()[0]
        assert mounted.run(f"stat -c %s /mnt/raftfs/.revisions/{created}/jobs/{name}") == size


@pytest.mark.parametrize("unit", ["mnt-raftfs.mount", pytest.param("raftd", marks=pytest.mark.full)])
def test_the_counter_keeps_its_value(mounted, unit):
    (counter,) = [block.code for block in BLOCKS if "runs.lock" in block.code]
    mounted.run(f"mkdir /mnt/raftfs/jobs\necho 7 >/mnt/raftfs/jobs/runs\nsystemctl stop {unit}")
    assert not succeeds(mounted, counter)
    assert mounted.run(f"systemctl start {unit}\n{counter}\ncat /mnt/raftfs/jobs/runs") == "8\n"
    mounted.run("echo eight >/mnt/raftfs/jobs/runs")
    assert not succeeds(mounted, counter)
    assert mounted.run("cat /mnt/raftfs/jobs/runs") == "eight\n"


def test_the_page(page, mounted):
    guide = page("leases-and-locks.md")
    guide.remaining = [block for block in guide.remaining if "systemctl" not in block.code]  # tests/packages/test_service_list.py
    guide.run(mounted, until="Create a file that expires")
    value, remaining = guide.run(mounted, until="Run a command on one machine at a time").splitlines()[:2]
    assert value == "disk replacement"
    assert 60 < int(remaining) <= 3600

    mounted.run("mkdir -p /etc/cron.daily")
    guide.run(mounted)
    assert mounted.run("cat /mnt/raftfs/jobs/runs") == "1\n"
    days = mounted.run("/etc/cron.daily/report\n/etc/cron.daily/report").splitlines()
    assert days and len(days) == len(set(days))  # midnight may pass
    mounted.run("cd /mnt/raftfs\nln -sT jobs claim\nln -sT jobs claim  # fails")
