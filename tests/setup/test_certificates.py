# SPDX-License-Identifier: Apache-2.0
"""Invitations, automatic renewal and raftctl rotate-ca, on machines that raftctl has set up."""

import base64
import itertools
import json

import deployments
import programs
import pytest
from deployments import DAY, MOUNT_ONLY, POWER_OFF, WAKE, certificate, check_one_new_ca, read, renew_all, set_up
from walkthrough import install, on_first_member, refusal, stored, voters, wait_for

calendar = deployments.calendar  # a fixture

# The mount keeps its connection, and each raftctl makes a new one.
WRITER = """
name=$(uname -n)
rm -f stop
for ((n = 1; ; n++)); do
    { echo $n >/mnt/raftfs/$name && raftctl put /$name.put $n >/dev/null; } 2>>failures || echo "write $n" >>failures
    echo $n >count
    [ ! -e stop ] || break
    sleep 0.5
done &
writer=$!
"""


def pem_bytes(text):
    return base64.b64decode("".join(line for line in text.splitlines() if not line.startswith("-")))


def check_secret(key, contents):
    """Looks for the secret number of a P-256 key, and for the line of its PEM text that has most of it."""
    assert contents
    for content in contents:
        assert pem_bytes(key)[36:68] not in content
        assert key.splitlines()[2].encode() not in content


def stop_writer(machine):
    assert machine.run("touch stop\nwait $writer\ncat failures") == ""
    machine.run("cmp count /mnt/raftfs/.linearizable/$name")


@pytest.mark.parametrize("lifetime", [pytest.param(10 * DAY, marks=pytest.mark.full), pytest.param(12, marks=pytest.mark.real_clock)])
def test_ten_renewals_and_a_rotation_fail_no_request(calendar, machines, lifetime):
    shells = set_up(machines, b="10.0.0.2", c="10.0.0.3", d="10.0.0.4 --replica --read-write", admin="--mount-only --read-write")
    a, d = machines["a"], machines["d"]
    others = [machine for machine in shells if machine is not d]
    old_ca, old_key, rights = read(a, "/etc/raftd/ca.pem"), read(a, "/etc/raftd/ca.key"), a.run("raftctl user list")

    def pass_half_lifetimes(count, running):
        for _ in range(count):
            renew_all(running, lambda: lifetime > DAY and calendar.skip(lifetime * 0.51, *running))

    for machine in shells:
        machine.run(f"raftctl renew --lifetime {lifetime}s\n{WRITER}")
    pass_half_lifetimes(5, shells)
    a.run(f"{calendar.raftctl} rotate-ca")
    check_one_new_ca(shells, old_ca)

    stop_writer(d)
    d.run(POWER_OFF)
    pass_half_lifetimes(4, others)
    assert "expired" in refusal(d, f"ETCDCTL_COMMAND_TIMEOUT=1s {calendar.raftctl} ls /")
    d.run(f"systemctl start raftd &\nsystemctl start raftfs-renew\nwait $!\nsystemctl start mnt-raftfs.mount\n{WRITER}")
    pass_half_lifetimes(5, shells)
    for machine in shells:
        stop_writer(machine)
    assert a.run("raftctl user list") == rights

    a.run("raftctl snapshot save backup")
    patterns = ("*/*.log", "*/output", "a/home/backup", "a/var/lib/raftd/**/*", "d/upper/etc/raft*/*", "admin/upper/etc/raft*/*")
    for key, pattern in itertools.product((old_key, read(a, "/etc/raftd/ca.key")), patterns):
        check_secret(key, [path.read_bytes() for path in a.directory.parent.glob(pattern) if path.is_file()])


def test_an_invitation_works_once_until_it_expires_or_is_revoked(calendar, machines):
    (a,), b, c = set_up(machines), machines["b"], machines["c"]
    text = a.run(f"raftctl invite web {MOUNT_ONLY} >used\nraftctl invite old --mount-only --valid 1h >expired\nraftctl invite x 10.0.0.9")
    check_secret(read(a, "/etc/raftd/ca.key"), [pem_bytes(text)])
    a.run("raftctl invite y --mount-only >replaced\nraftctl invite y --mount-only >revoked")
    assert "replaced" in refusal(c, "ssh a cat replaced | raftctl join")
    a.run("raftctl invitations revoke y")
    assert "no invitation" in refusal(a, "raftctl invitations revoke y")
    assert "repeat --prefix /app/" in refusal(a, "raftctl invite web --mount-only")

    calendar.skip(2 * 3600)
    b.run("for _ in 1 2; do ssh a cat used | raftctl join; done\ngrep -x 10 /mnt/raftfs/limit")
    for name in "used", "expired", "revoked":
        assert name in refusal(c, f"ssh a cat {name} | raftctl join").splitlines()[-1]
    c.run("test ! -e /etc/raftfs/ca.pem")
    listed = json.loads(a.run(f"{calendar.raftctl} invitations --json"))
    assert {row["name"]: row["state"] for row in listed} == {"old": "expired", "web": "used", "x": "open"}
    assert {line.split()[0] for line in a.run("raftctl user list").splitlines()[1:]} == {"root", "mount-a", "mount-web"}
    assert "denied" in refusal(b, "raftctl invitations")
    for arguments in "10.0.0.2", "10.0.0.2 --tiebreaker", "--mount-only":
        assert "restricted rights" in refusal(a, f"raftctl invite web {arguments}")
    assert "another role" in refusal(a, "raftctl invite web 10.0.0.2 --replica --prefix /app")


@pytest.mark.full
def test_the_keys_of_a_removed_machine_stay_refused(machines):
    (a,), b, c = set_up(machines), machines["b"], machines["c"]
    get = "ETCDCTL_COMMAND_TIMEOUT=2s raftctl get /app/limit"
    join = f"ssh a raftctl invite web {MOUNT_ONLY} >invitation\nraftctl join invitation\nraftctl get /app/limit"
    b.run(f"{join}\ncp /etc/raftfs/mount.* .\nsystemctl stop raftfs-renew")
    a.run("raftctl user remove mount-web")
    assert "revoked" in refusal(b, "raftctl renew --timeout 1ms")
    assert "used" in refusal(b, "raftctl join invitation")
    b.run(join)
    assert "revoked" in refusal(b, f"{get} --cert mount.pem --key mount.key")
    a.run("(set -a; . /etc/raftfs/raftctl.env; etcdctl user delete mount-web)")  # leaves the keys, as an interrupted removal does
    c.run(join)
    assert "revoked" in refusal(b, get)


@pytest.mark.full
def test_machines_that_share_a_name_work_until_its_user_is_removed(machines):
    (a,), b, c = set_up(machines), machines["b"], machines["c"]
    join = f"ssh a raftctl invite web {MOUNT_ONLY} | raftctl join\nraftctl get /app/limit"
    for machine in b, c, b:
        machine.run(join)
    renew_all([b, c], lambda: [machine.run("raftctl renew\nraftctl get /app/limit") for machine in (b, c)])
    assert "share a name: web;" in refusal(a, "raftctl rotate-ca")
    a.run("raftctl user remove mount-web")
    machines["d"].run(join)
    for machine in b, c:
        assert "revoked" in refusal(machine, "ETCDCTL_COMMAND_TIMEOUT=2s raftctl get /app/limit")
        assert "revoked" in refusal(machine, "raftctl renew --timeout 1ms")


@pytest.mark.full
def test_a_rotation_stops_for_a_name_that_becomes_shared_in_its_second_phase(machines):
    a, b = set_up(machines, b=MOUNT_ONLY)
    b.run("systemctl stop raftfs-renew")
    assert "trust the new CA: waiting for b;" in refusal(a, "raftctl rotate-ca --timeout 1s")
    b.run("raftctl renew")
    assert "reissue the certificates: waiting for b;" in refusal(a, "raftctl rotate-ca --timeout 1s")
    machines["c"].run(f"ssh a raftctl invite b {MOUNT_ONLY} | raftctl join\nraftctl renew")
    assert "share a name: b;" in refusal(a, "raftctl rotate-ca")
    b.run("raftctl renew\nraftctl get /app/limit")


@pytest.mark.full
def test_a_removal_revokes_the_open_invitation(machines):
    a, _, _ = set_up(machines, b="10.0.0.2 --replica", c=MOUNT_ONLY)
    install(machines, "d")
    for invited, removal in (
        ("b 10.0.0.2 --replica", "member remove b"),
        (f"c {MOUNT_ONLY}", "user remove mount-c"),
        ("d 10.0.0.4", "member remove d"),
        (f"d {MOUNT_ONLY}", "user remove mount-d"),
    ):
        assert "revoked the invitation" in a.run(f"raftctl invite {invited} >invitation\nraftctl {removal}")
        assert "was revoked" in refusal(machines["d"], "ssh a cat invitation | raftctl join")
    assert "no user" in refusal(a, "raftctl user remove mount-d")
    assert "no member" in refusal(a, "raftctl member remove d")


@pytest.mark.full
def test_a_voter_and_the_tiebreaker_return_after_all_certificates_have_expired(calendar, machines):
    shells = _, b, c = set_up(machines, b="10.0.0.2", c="10.0.0.3 --tiebreaker")
    c.run("test ! -e /etc/raftd/ca.key\ngrep -x ETCD_TIEBREAKER=true /etc/raftd/cluster.env")
    assert "tiebreaker" in refusal(c, "raftctl invite d 10.0.0.4")
    for machine in shells:
        machine.run("raftctl renew --lifetime 10d")
    for machine in shells:
        machine.run(POWER_OFF)
    calendar.skip(11 * DAY)
    b.run("systemctl start raftfs-signer")
    for machine in b, c:
        machine.run("systemctl start raftd &\nsystemctl start raftfs-renew")
    c.run("wait $!\nsystemctl start mnt-raftfs.mount")
    wait_for(c, "echo 11 >/mnt/raftfs/app/limit")


@pytest.mark.full
def test_a_rotation_names_what_it_waits_for_and_survives_the_loss_of_its_voter(machines):
    a, b, c, admin = set_up(machines, b="10.0.0.2", c="10.0.0.3", admin=MOUNT_ONLY)
    d, old = machines["d"], read(a, "/etc/raftd/ca.pem")
    for machine in a, b, admin:
        machine.run("systemctl stop raftfs-renew\nsystemctl stop raftfs-signer")
    assert "waiting for a, b, admin;" in refusal(c, "raftctl rotate-ca --timeout 1s")
    admin.run("raftctl renew")  # it now trusts a CA whose only key is about to be lost
    c.run(POWER_OFF)
    wait_for(a, "raftctl member remove c")
    a.run("systemctl start raftfs-signer")
    assert "in place of" in refusal(a, "raftctl rotate-ca --timeout 1s")

    install(machines, "d")
    d.run("ssh a raftctl invite d 10.0.0.4 | raftctl join")
    for machine in a, b, admin:
        machine.run("systemctl start raftfs-renew")
    assert "created" not in d.run("raftctl rotate-ca")
    check_one_new_ca([a, b, d, admin], old)
    admin.run("raftctl get /app/limit")


@pytest.mark.full
def test_a_rotation_is_killed_at_each_step_and_run_again(machines, killed_at):
    (a,) = set_up(machines)
    a.run("systemctl stop raftfs-renew")
    for step in itertools.count(1):
        old = read(a, "/etc/raftd/ca.pem")
        if not killed_at(a, step, "rotate-ca"):
            break
        a.run(f"raftctl put /step {step}\nraftctl rotate-ca")
        check_one_new_ca([a], old)
    assert step > 15


@pytest.mark.full
def test_a_renewal_on_a_full_disk_keeps_the_certificate_and_shows_in_the_status(calendar, machines):
    a, b = set_up(machines, b=MOUNT_ONLY)
    b.run("systemctl stop raftfs-renew\ncp -a /etc/raftfs saved\nmount -t tmpfs -o size=64k tmpfs /etc/raftfs\ncp -a saved/. /etc/raftfs")
    b.run("cat /dev/zero >/etc/raftfs/filler  # fails\nsystemctl start raftfs-renew")
    renew_all([a], lambda: calendar.skip(230 * DAY, a, b))
    wait_for(b, "grep 'No space left' ../raftfs-renew.log")
    b.run("cmp saved/mount.pem /etc/raftfs/mount.pem\nraftctl get /app/limit")
    wait_for(a, "raftctl status | grep raftfs-renew")
    b.run(f"rm /etc/raftfs/filler\n{WAKE}")
    wait_for(a, "! raftctl status | grep raftfs-renew")


@pytest.mark.full
def test_a_full_store_renews_a_member_but_not_a_former_one(machines):
    machines["a"].run("mkdir /var/lib/raftd\nmount -t tmpfs -o size=256m,mode=700 disk /var/lib/raftd")
    a, b = set_up(machines, b="10.0.0.2 --replica")
    b.run(POWER_OFF)
    a.run("fallocate -l $(($(df -B1 --output=avail /var/lib/raftd | tail -n 1) - 1000000)) /var/lib/raftd/filler")
    wait_for(a, "(raftctl put /app/limit 11 2>&1 || true) | grep space")
    for days in 20, 10:  # after the first renewal, each request needs a change of the record
        before = certificate(b)
        assert "space" in refusal(b, f"raftctl renew --days {days}")
        assert certificate(b) != before

    on_first_member(a, "etcdctl member remove $(etcdctl member list | grep ', b,' | cut -d, -f1)")  # does not withdraw the keys
    before = certificate(b)
    assert "space" in refusal(b, "raftctl renew")
    assert certificate(b) == before


@pytest.mark.full
def test_the_machines_of_release_0_3_keep_working_but_not_its_invitations(machines):
    released = programs.peer("raftctl-d41f0b5")
    shells = a, b, admin = set_up(machines, released, b="10.0.0.2 --replica", admin=MOUNT_ONLY)
    old = read(a, "/etc/raftd/ca.pem")
    install(machines, "cd")
    a.run("systemctl start raftfs-signer")
    for name, arguments in ("c", "10.0.0.3"), ("d", MOUNT_ONLY):
        a.run(f"{released} invite {name} {arguments} >invitation")
        assert "raftctl invite again" in refusal(machines[name], "ssh a cat invitation | raftctl join")
        machines[name].run(f"ssh a raftctl invite {name} {arguments} | raftctl join")
    assert "admin" in refusal(a, "raftctl rotate-ca --timeout 1s")
    for machine in shells:
        machine.run("systemctl start raftfs-renew")
    everyone = [*shells, machines["c"], machines["d"]]
    a.run("raftctl rotate-ca")
    check_one_new_ca(everyone, old)
    for machine in b, admin:
        machine.run(f"test ! -e /etc/raftd/ca.key\nopenssl x509 -in /etc/raftfs/mount.pem -checkend {364 * DAY}\nraftctl get /app/limit")
        assert "denied" in refusal(machine, "raftctl put /app/limit 0")


@pytest.mark.full
def test_an_expired_machine_of_release_0_3_cannot_take_its_name_back(calendar, machines):
    released = programs.peer("raftctl-d41f0b5")
    a, b, c = set_up(machines, released, b=f"{MOUNT_ONLY} --days 1", c=f"{MOUNT_ONLY} --days 1")
    a.run(f"{released} user remove mount-b\nsystemctl start raftfs-signer")
    calendar.skip(2 * DAY)
    machines["d"].run(f"ssh a {calendar.raftctl} invite b --mount-only --read-write | raftctl join")
    assert "another machine has the name b" in refusal(b, "raftctl renew")
    c.run("raftctl renew\nraftctl get /app/limit")


@pytest.mark.full
def test_a_rotation_stops_for_machines_of_release_0_3_that_share_a_name(machines):
    released = programs.peer("raftctl-d41f0b5")
    (a,), b, c = set_up(machines), machines["b"], machines["c"]
    old = read(a, "/etc/raftd/ca.pem")
    for machine in b, c:
        machine.run(f"ssh a {released} invite web {MOUNT_ONLY} | {released} join\nraftctl renew")
    assert "share a name: web;" in refusal(a, "raftctl rotate-ca")
    for machine, name in (c, "web2"), (b, "web1"):
        machine.run(f"ssh a raftctl invite {name} {MOUNT_ONLY} | raftctl join")
    a.run("raftctl user remove mount-web")
    a.run("raftctl rotate-ca")
    check_one_new_ca([a, b, c], old)


@pytest.mark.full
def test_a_voter_of_release_0_3_renews_without_its_data(machines):
    (a,) = set_up(machines, programs.peer("raftctl-d41f0b5"))
    a.run(f"{POWER_OFF}\nmv /var/lib/raftd/member .\nraftctl renew --days 500 --timeout 1ms")
    a.run(f"openssl x509 -in /etc/raftd/member.pem -checkend {499 * DAY}")


@pytest.mark.full
def test_a_member_renews_without_the_user_of_its_mount(machines):
    a, b = set_up(machines, b="10.0.0.2 --replica")
    assert "keeps its certificates" in a.run("raftctl user remove mount-b")
    renew_all([b], lambda: b.run("raftctl renew"))
    assert "mount-b" not in a.run("raftctl user list")


@pytest.mark.full
def test_a_cluster_from_a_clock_that_was_ahead_takes_a_member_at_a_floating_address(calendar, machines):
    calendar.skip(3 * DAY)
    (a,), b = set_up(machines, calendar.raftctl), machines["b"]
    calendar.skip(-3 * DAY)
    install(machines, "b")
    a.run("iptables -t nat -A OUTPUT -d 10.0.0.77 -j DNAT --to-destination 10.0.0.2")
    assert "listen on all addresses" in b.run("ssh a raftctl invite b 10.0.0.77 | raftctl join\necho 11 >/mnt/raftfs/app/limit")
    assert (voters(a), stored(a, "/app/limit")) == (["a", "b"], "11")
