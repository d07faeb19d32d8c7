# SPDX-License-Identifier: Apache-2.0
"""Machines converge on the cluster's CAs and removed keys, and recover from wrong clocks."""

import json

import deployments
import programs
import pytest
from deployments import DAY, MOUNT_ONLY, POWER_OFF, Calendar, certificate, check_one_new_ca, read, renew_all, set_up
from waiting import wait_until
from walkthrough import install, on_first_member, refusal, stored, wait_for

calendar = deployments.calendar  # a fixture

CA = "/etc/raftfs/ca.pem"
REPLICA = "10.0.0.2 --replica"
GET = "ETCDCTL_COMMAND_TIMEOUT=2s raftctl get /app/limit"
THROUGH_B = "--endpoints https://10.0.0.2:2379"
OLD_ROOT = f"{GET} {THROUGH_B} --cacert {CA} --cert old/root.pem --key old/root.key"
YEARS = 5 * 365 * DAY


def wait_for_problem(machine, code, names):
    """Waits until raftctl status names exactly these machines."""

    def named():
        problems = json.loads(machine.run("raftctl status --json || true"))["problems"]
        return "".join(problem["message"].rpartition(" on ")[2] for problem in problems if problem["code"] == code)

    wait_until(f"{code} names '{names}'", lambda: named() == names)


def miss_a_rotation(a, b):
    """The replica b fails after the first phase, is removed, and joins again after the last one."""
    a.run("raftctl certificate root old")
    b.run("systemctl stop raftfs-renew")
    assert "waiting for b" in refusal(a, "raftctl rotate-ca --timeout 100ms")
    b.run(f"raftctl renew\n{POWER_OFF}\nrm -r /var/lib/raftd/member")
    a.run("raftctl member remove b\nraftctl rotate-ca")
    b.run(f"ssh a raftctl invite b {REPLICA} | raftctl join")


def test_a_replica_that_missed_a_rotation_drops_the_old_ca_when_it_joins(machines):
    a, b = set_up(machines, b=REPLICA)
    old = read(a, CA)
    miss_a_rotation(a, b)
    check_one_new_ca([a, b], old)
    assert "does not trust the CA" in refusal(a, OLD_ROOT)


@pytest.mark.full
def test_an_upgrade_drops_a_replaced_ca_that_has_no_lineage(machines):
    for name in "ab":
        machines[name].run(f"mount --bind {programs.peer('raftctl-8b91541')} /usr/local/bin/raftctl")
    upgrade = "umount -l /usr/local/bin/raftctl\nsystemctl restart raftfs-renew"
    a, b = set_up(machines, b=REPLICA)
    old = read(a, CA)
    miss_a_rotation(a, b)
    wait_for(a, OLD_ROOT)
    a.run(f"{upgrade}\nsystemctl restart raftfs-signer")
    b.run(upgrade)
    wait_until("both have dropped it", lambda: all(old not in read(machine, CA) for machine in (a, b)))
    wait_for_problem(a, "replaced_ca_trusted", "")
    wait_for_problem(a, "removed_member_trusted", "")
    check_one_new_ca([a, b], old)
    assert "does not trust the CA" in refusal(a, OLD_ROOT)


@pytest.mark.full
def test_another_clusters_ca_stays_and_a_replaced_one_cannot_come_back(machines):
    a, b = set_up(machines, b=REPLICA)
    install(machines, "c")
    machines["c"].run("raftctl init")
    foreign = read(machines["c"], CA)
    b.run(f"cp {CA} old.pem\nssh c cat {CA} >>/etc/raftd/ca.pem")
    a.run("raftctl rotate-ca")
    assert read(b, "/etc/raftd/ca.pem") == read(a, CA) + foreign
    b.run("mount --bind /etc/raftd/ca.pem /etc/raftd/ca.pem\ncat old.pem >>/etc/raftd/ca.pem")  # a mount point cannot be replaced
    wait_for_problem(a, "replaced_ca_trusted", "b")
    b.run("umount -l /etc/raftd/ca.pem")
    wait_for_problem(a, "replaced_ca_trusted", "")
    assert read(b, "/etc/raftd/ca.pem") == read(a, CA) + foreign


def test_a_program_follows_the_cas_that_the_operator_adds_and_deletes(machines):
    (a,), renew = set_up(machines), f"raftctl renew-certificate app tls\ncmp tls/ca.pem {CA}"
    a.run(f"raftctl user add app /app --no-password\nraftctl certificate app tls --renewable\ncp {CA} {CA}.saved")
    a.run(f"openssl req -x509 -newkey ed25519 -nodes -keyout company.key -subj /CN=company >>{CA}\n{renew}")
    assert a.run("cat tls/ca.pem").count("BEGIN") == 2
    a.run(f"mv {CA}.saved {CA}\n{renew}")


def serve_other_data(b, c, raftctl="raftctl"):
    """Replaces the replica b by a store of its own with the same certificate, from which c syncs."""
    url, files = "https://10.0.0.2:2379", "--cert-file /etc/raftd/member.pem --key-file /etc/raftd/member.key"
    b.run(f"{POWER_OFF}\nraftd --data-dir /srv/data --listen-client-urls {url} --advertise-client-urls {url} {files} >log 2>&1 &")
    wait_for(b, f"raftctl put /app/limit before {THROUGH_B} --cacert {CA}")
    c.run(f"{raftctl} sync /app /srv/app {THROUGH_B} --cacert {CA} >sync.log 2>&1 &")
    wait_for(c, "grep before /srv/app/limit")


def check_cut_off(b, c, reason):
    b.run(f"raftctl put /app/limit after {THROUGH_B} --cacert {CA}")
    wait_for(c, f"grep -E '{reason}' sync.log")
    c.run("grep before /srv/app/limit")


def test_hosts_and_programs_refuse_a_removed_replica(calendar, clock, machines):
    a, b, c = set_up(machines, b=REPLICA, c=MOUNT_ONLY)
    a.run("raftctl user add app /app --no-password\nraftctl certificate app early --renewable")
    serve_other_data(b, c, calendar.raftctl)
    c.run("kill -STOP $(</run/raftfs-renew.pid)")
    a.run("raftctl member remove b")
    wait_for_problem(a, "removed_member_trusted", "c")
    c.run("kill -CONT $(</run/raftfs-renew.pid)")
    wait_for_problem(a, "removed_member_trusted", "")
    clock.advance(1)
    check_cut_off(b, c, "was removed")
    a.run(f"raftctl renew-certificate app early\nraftctl certificate app late\ncmp early/ca.pem {CA}\ncmp late/ca.pem {CA}")
    assert stored(a, "/app/limit") == "10"  # etcdctl skips the comments


@pytest.mark.full
def test_a_client_leaves_a_server_of_a_replaced_ca(calendar, clock, machines):
    a, b, c = set_up(machines, b=REPLICA, c=MOUNT_ONLY)
    serve_other_data(b, c, calendar.raftctl)
    member_id = next(m["id"] for m in json.loads(a.run("raftctl status --json || true"))["members"] if m["name"] == "b")
    on_first_member(a, f"etcdctl member remove {member_id} && etcdctl user delete mount-b")  # this denies no keys
    a.run("raftctl rotate-ca")
    clock.advance(61)
    check_cut_off(b, c, "has been replaced|not signed by a trusted CA")


@pytest.mark.full
@pytest.mark.parametrize("seconds", [YEARS, -YEARS])
def test_a_host_keeps_its_certificate_while_the_voters_clock_is_wrong(calendar, clock, machines, seconds):
    a, b = set_up(machines, b=MOUNT_ONLY)
    b.run(f"echo '# raftfs removed key {'0' * 16}' >>{CA}")
    wait_until("the agent has connected and reported", lambda: "removed key" not in read(b, CA))
    renew_all([b], lambda: calendar.skip(200 * DAY))
    good = certificate(b)
    with clock.skewed("a", seconds):
        wait_for(b, "touch /etc/raftfs/mount.pem; grep 'compare the clock' ../raftfs-renew.log")
    assert certificate(b) == good
    wait_for(b, GET)
    wait_for(a, "raftctl status")


@pytest.mark.full
@pytest.mark.parametrize("seconds", [YEARS, -YEARS])
def test_a_cluster_recovers_from_a_rotation_under_a_wrong_clock(calendar, machines, seconds):
    shells = a, _ = set_up(machines, b=MOUNT_ONLY)
    renew_all(shells, lambda: calendar.skip(seconds))
    a.run(f"{calendar.raftctl} rotate-ca")
    for machine in reversed(shells):
        machine.run(POWER_OFF)
    calendar.skip(-seconds)
    for machine in shells:
        machine.run("systemctl --no-block default")
    for machine in shells:
        wait_for(machine, GET)
    wait_for(a, "raftctl status")


def test_commands_under_a_clock_that_is_ahead_do_no_lasting_harm(clock, machines):
    (a,), wrong = set_up(machines), Calendar(clock)
    a.run(f"raftctl user add app /app --no-password\nraftctl invite web {MOUNT_ONLY} --uses 5 --valid 90d >group")
    wrong.skip(100 * DAY)
    a.run(f"{wrong.raftctl} invite other {MOUNT_ONLY} >other")
    wrong.skip(YEARS)
    a.run(f"{wrong.raftctl} certificate app tls --renewable")
    assert a.run("raftctl renew-certificate app tls") == "wrote tls/app.pem\n"
    a.run("raftctl get /app/limit --cert tls/app.pem --key tls/app.key")
    machines["b"].run("ssh a cat group | raftctl join --no-mount")
