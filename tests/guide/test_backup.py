# SPDX-License-Identifier: Apache-2.0
"""doc/guide/backup.md: the runbook recovers from a full disk, corruption, a lost quorum and the loss of all data."""

import shlex
import json
import shutil

import pages
import programs
import pytest
from walkthrough import init_cluster, install, refusal, stored, voters, wait_for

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
    backup.run(machines, until="Restore from a backup")
    # The page has the restore first. The test takes it after the smaller disasters, whose writes it must lose.
    restore = [block for block in backup.remaining if "Full disk" not in block.headings]
    backup.remaining = backup.remaining[len(restore) :]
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
    a.run("raftctl status  # fails")
    backup.run(machines, until="Restore a cluster that was set up by hand")
    assert (voters(a), stored(a, "/app/limit")) == (["a"], "11")
    a.run("raftctl put /app/limit 12")
    wait_until_all_have(machines, 12)

    backup.remaining = restore + backup.remaining
    backup.run(machines, until="Bring the other machines back")
    assert (voters(a), stored(a, "/recovered")) == (["a"], "")
    wait_for(a, "raftctl rollout /app | grep 'keeps its files'")
    machines["d"].run("grep -x 12 /srv/app/limit")
    a.run("raftctl leases revoke keep-host-files")
    wait_until_all_have(machines, 10)
    backup.run(machines, until="Full disk")
    assert voters(a) == ["a", "b", "c"]
    a.run("raftctl put /app/limit 13")
    wait_until_all_have(machines, 13)

    backup.run(machines)
    for machine in a, b, c:
        wait_for(machine, "grep -x 10 /mnt/raftfs/app/limit")


# ---- a restore and the machines' keys ----

SAVE = "raftctl snapshot save backup\ntar -C / -cf etc.tar etc/raftd etc/raftfs"
POWER_OFF = "umount /mnt/raftfs\nfor unit in raftfs-members raftfs-renew raftfs-signer raftd; do systemctl stop $unit; done"
LOSE_DATA = "systemctl stop raftd\nrm -r /var/lib/raftd/member"
OLD_ROOT = "ETCDCTL_COMMAND_TIMEOUT=1s raftctl get /limit --cert old/etc/raftfs/root.pem --key old/etc/raftfs/root.key"
MOUNT_CERTIFICATE = "--cacert /etc/raftfs/ca.pem --cert /etc/raftfs/mount.pem --key /etc/raftfs/mount.key"
UNPACK = "tar -C / -xf etc.tar\nmkdir old\ntar -C old -xf etc.tar"
# The result of a restore by release 0.4.0, which cannot read today's backups. The second init reports the keys.
RESTORE_WITH_SAVED_KEYS = f"""{UNPACK}
raftctl init d 10.0.0.4 --from backup
for unit in raftfs-renew raftfs-signer; do systemctl stop $unit; done
for key in etc/raftd/member.key etc/raftfs/{{mount,root}}.key; do cat old/$key >/$key; done
raftctl renew
raftctl init
"""


def set_up(machines, **invited):
    """Creates a cluster on a with the key /limit, and joins each named machine with these arguments."""
    install(machines, {"a", "d", *invited})
    machines["a"].run("raftctl init\nraftctl put /limit 10")
    for name, arguments in invited.items():
        machines[name].run(f"ssh a raftctl invite {name} {arguments} | raftctl join")
    return machines["a"]


def copy_saved_files(source, target):
    for name in "backup", "etc.tar":
        shutil.copy(source.directory / "home" / name, target.directory / "home")


def problems(machine):
    report = json.loads(machine.run("raftctl status --json || true"))
    return {problem["code"]: problem["message"] for problem in report["problems"] if problem["severity"] != "notice"}


def test_a_restore_with_the_files_of_a_lost_machine_outlives_its_removal(machines):
    a, d = set_up(machines), machines["d"]
    a.run(f"raftctl invite web --mount-only >/dev/null\n{SAVE}\n{POWER_OFF}")
    copy_saved_files(a, d)
    assert "NAME and ADDRESS" in refusal(d, f"{UNPACK}\nraftctl init --from backup")
    assert "web" not in d.run("raftctl init d 10.0.0.4 --from backup >/dev/null\nraftctl invitations")
    assert "machine_stranded" in problems(d)
    d.run("raftctl member remove a\nraftctl status\necho 11 >/mnt/raftfs/limit")
    assert "revoked" in refusal(d, OLD_ROOT)


@pytest.mark.full
@pytest.mark.parametrize("is_removed", [False, True])
def test_a_restore_under_the_same_name_withdraws_the_saved_keys(machines, is_removed):
    a, b = set_up(machines, b="10.0.0.2"), machines["b"]
    a.run(SAVE)
    if is_removed:
        wait_for(b, "raftctl member remove a")
        b.run("raftctl snapshot save backup")
        a.run("ssh b cat backup >backup")
    b.run(POWER_OFF)
    a.run(f"{LOSE_DATA}\n{UNPACK}\nraftctl init --from backup\nraftctl member remove b")
    wait_for(a, "raftctl status && echo 11 >/mnt/raftfs/limit")
    assert "revoked" in refusal(a, OLD_ROOT)


@pytest.mark.full
def test_a_removal_spares_the_keys_that_a_restore_by_the_previous_release_has_copied(machines):
    a, d = set_up(machines), machines["d"]
    a.run(f"{SAVE}\n{POWER_OFF}")
    copy_saved_files(a, d)
    d.run(RESTORE_WITH_SAVED_KEYS)
    assert "member d uses keys of a" in d.run("raftctl member remove a")
    d.run("raftctl status")


@pytest.mark.full
def test_the_last_voter_with_the_key_of_the_ca_is_not_removed(machines):
    a = set_up(machines, b="10.0.0.2 --tiebreaker")
    assert "first add a voter" in refusal(a, "raftctl member remove a")
    assert voters(a) == ["a", "b"]
    wait_for(a, "raftctl member remove b")


@pytest.mark.full
def test_hosts_keep_their_files_across_a_restore(machines):
    a, b = set_up(machines, b="--mount-only --prefix /app"), machines["b"]
    a.run("mkdir app\necho 1 >app/limit\nraftctl publish app /app\necho 2 >app/limit\nraftctl publish app /app --confirm 1h")
    a.run("raftctl snapshot save backup\nraftctl confirm /app\necho 3 >app/limit\nraftctl publish app /app")
    for machine in a, b:
        machine.run("raftctl sync /app /srv/app --reload 'cat /srv/app/limit >>loaded' 2>sync.log &")
        wait_for(machine, "grep 3 loaded")
    assert "needs --from" in refusal(a, "raftctl init --keep-host-files 2>&1", status=2)
    output = a.run(f"{LOSE_DATA}\nraftctl init --from backup")
    assert "canceled the rollback of the backup's unconfirmed publication to /app" in output and "hosts keep their files" in output
    wait_for(a, "[ $(raftctl rollout /app | grep -c 'keeps its files') = 2 ]")
    a.run("echo 4 >app/limit\nraftctl publish app /app --wait")
    assert a.run("cat loaded") == b.run("cat loaded") == "3\n4\n"

    a.run(f"{LOSE_DATA}\nraftctl init --from backup --keep-host-files")  # the same backup again
    wait_for(a, "[ $(raftctl rollout /app | grep -c 'keeps its files') = 2 ]")
    output = a.run(f"{LOSE_DATA}\nraftctl init --from backup --keep-host-files=false")
    assert "now load the backup's files" in output and "raftctl confirm /app" in output
    wait_for(b, "grep 2 loaded")


@pytest.mark.full
def test_a_repeated_restore_obeys_or_rejects_a_changed_option(machines):
    a = set_up(machines)
    a.run(f"raftctl snapshot save backup\n{LOSE_DATA}\necho ETCD_HEARTBEAT_INTERVAL=never >>/etc/default/raftd")
    refusal(a, "raftctl init --from backup 2>&1")
    a.run("sed -i /=never/d /etc/default/raftd")
    assert "with --bump-revision 0" in refusal(a, "raftctl init --from backup --bump-revision 5 2>&1")
    assert "now load the backup's files" in a.run("raftctl init --from backup --keep-host-files=false")
    assert "keep-host-files" not in a.run("raftctl leases")
    assert "without --keep-host-files" in refusal(a, "raftctl init --from backup --keep-host-files 2>&1")
    assert "keep-host-files" not in a.run("raftctl init --from backup\nraftctl leases")

    a.run(LOSE_DATA + "\nraftctl init --from backup --bump-revision 5" * 2)
    assert "leases revoke" in refusal(a, "raftctl init --from backup --keep-host-files=false --bump-revision 5 2>&1")


@pytest.mark.full
def test_a_restore_ends_the_waves_of_the_last_release(machines):
    a = set_up(machines)
    shutil.copy(programs.peer("raftctl-e79a464"), a.directory / "home" / "released")
    a.run("mkdir app\necho 1 >app/limit\nraftctl publish app /app\necho 2 >app/limit")
    a.run("raftctl sync /app /srv/app --reload 'cat /srv/app/limit >>loaded' 2>sync.log &")
    wait_for(a, "raftctl rollout /app | grep applied")
    a.run("./released publish app /app --waves 1,100% --soak 1h --hold 1h >publish.log 2>&1 &")
    wait_for(a, "grep 2 loaded")
    a.run("raftctl snapshot save backup\nraftctl rollout /app --abort")
    wait_for(a, "[ $(wc -l <loaded) = 3 ]")
    a.run(f"{LOSE_DATA}\nraftctl init --from backup --keep-host-files")
    wait_for(a, "grep sync.store_restored sync.log")
    assert a.run("cat loaded") == "1\n2\n1\n"


@pytest.mark.full
def test_the_signer_names_a_machine_that_joined_after_the_backup(machines):
    a, b = set_up(machines), machines["b"]
    a.run("raftctl snapshot save backup")
    b.run("ssh a raftctl invite b --mount-only | raftctl join")
    a.run(f"{LOSE_DATA}\nraftctl init --from backup")
    wait_for(a, "grep 'refused a request: the user mount-b .* event=signer.refused' $GUIDE_MACHINES/a/raftfs-signer.log")


@pytest.mark.full
def test_a_machine_is_missing_after_a_restore_until_it_reports(machines):
    a, b = set_up(machines, b="--mount-only"), machines["b"]
    b.run("systemctl stop raftfs-renew")
    a.run(f"{SAVE}\n{LOSE_DATA}\nraftctl init --from backup")
    assert problems(a) == {"machine_missing": "no report since the restore from b"}
    b.run("systemctl start raftfs-renew")
    wait_for(a, "raftctl status")


@pytest.mark.full
@pytest.mark.parametrize("saved", ["backup", "etc.tar"])
def test_a_restore_follows_the_ca_files_if_only_they_or_the_backup_are_from_a_rotation(machines, saved):
    a = set_up(machines)
    a.run(f"raftctl user add program /app --no-password\n{SAVE}\nmv {saved} before")
    assert "--programs-ready" in refusal(a, "raftctl rotate-ca")
    assert "rotation_unfinished" in problems(a)
    a.run(f"{SAVE}\nraftctl rotate-ca --programs-ready\nraftctl status\n{POWER_OFF}\n{LOSE_DATA}")
    a.run(f"mv before {saved}\nrm -r /etc/raftd /etc/raftfs\n{UNPACK}\nraftctl init --from backup --timeout 5s")
    assert "rotation_unfinished" in problems(a)
    a.run("raftctl rotate-ca --programs-ready\nraftctl status\ntest $(grep -c BEGIN /etc/raftd/ca.pem) = 1")


@pytest.mark.full
def test_raftd_and_init_name_the_command_for_a_new_address(machines):
    a = set_up(machines)
    a.run("systemctl stop raftd\nip address flush dev eth0\nip address add 10.0.0.5/24 dev eth0")
    for command in "systemctl start raftd", "raftctl init", "raftctl init a 10.0.0.5":
        assert "run raftctl member move" in refusal(a, command).splitlines()[-1]
    a.run("raftctl member move\nraftctl init\nraftctl get /limit")


@pytest.mark.full
def test_a_machine_that_joins_again_after_a_restore_with_a_new_ca_shares_no_name(machines):
    a, b = set_up(machines, b="--mount-only"), machines["b"]
    a.run(f"{SAVE}\n{POWER_OFF}\n{LOSE_DATA}\nrm -r /etc/raftd /etc/raftfs\nraftctl init --from backup")
    assert "machine_missing" in problems(a)
    b.run(f"{POWER_OFF}\nrm -r /etc/raftfs\nssh a raftctl invite b --mount-only | raftctl join\nsystemctl stop raftfs-renew")
    assert "waiting for b;" in refusal(a, "raftctl status\nraftctl rotate-ca --timeout 1s")


@pytest.mark.full
def test_a_replica_rejoins_at_a_new_address_unless_it_is_newer_than_the_backup(machines):
    a, b, d = set_up(machines, b="10.0.0.2 --replica"), machines["b"], machines["d"]
    a.run(f"{SAVE}\nraftctl invite d 10.0.0.4 --replica | ssh d raftctl join\n{LOSE_DATA}\nraftctl init --from backup")
    assert "not a replica" in refusal(a, "raftctl member rejoin")
    assert "run raftctl member rejoin" in refusal(b, "raftctl renew")
    assert "move /var/lib/raftd/member away" in refusal(b, "raftctl member rejoin")
    b.run(f"{LOSE_DATA}\nip address flush dev eth0\nip address add 10.0.0.5/24 dev eth0\nraftctl member rejoin")
    a.run("raftctl put /limit 11\nraftctl member list | grep '^b .*10.0.0.5:2380'")
    wait_for(b, "grep -x 11 /mnt/raftfs/limit")

    assert "new invitation" in refusal(d, f"{LOSE_DATA}\nraftctl member rejoin")
    assert problems(a)["machine_stranded"].endswith(": d")
    a.run("raftctl member remove d")
    assert "revoked" in refusal(d, "ETCDCTL_COMMAND_TIMEOUT=1s raftctl get /limit --endpoints 10.0.0.1:2379 " + MOUNT_CERTIFICATE)
    wait_for(a, "raftctl status")


@pytest.mark.full
def test_a_machine_that_returns_with_new_keys_spares_those_that_the_previous_release_has_copied(machines):
    a, b, d = set_up(machines), machines["b"], machines["d"]
    install(machines, "b")
    a.run(f"{SAVE}\n{POWER_OFF}")
    copy_saved_files(a, d)
    d.run(RESTORE_WITH_SAVED_KEYS)
    b.run("ssh d raftctl invite a 10.0.0.2 | raftctl join")
    assert voters(d) == ["a", "d"]


def test_installing_over_kept_settings_starts_the_renewal(machines):
    a = machines["a"]
    a.run("mkdir -p /run/systemd/system recorders\nprintf '#!/bin/sh\\necho \"$*\" >>~/calls\\n' >recorders/systemctl")
    a.run("chmod +x recorders/systemctl\ncp recorders/{systemctl,deb-systemd-invoke}")
    script = shlex.quote((pages.SOURCE / "debian/raftfs.postinst").read_text())  # a machine does not see a clone below /srv or /mnt
    configure = f"PATH=~/recorders:$PATH sh -c {script} postinst configure\ncat calls"
    assert "raftfs-" not in a.run(configure)
    calls = a.run(f"install -D /dev/null /etc/systemd/system/mnt-raftfs.mount.d/cluster.conf\n{configure}")
    for unit in "raftfs-renew", "raftfs-signer":
        assert f"enable {unit}.service" in calls
        assert f"\nstart {unit}.service" in calls
