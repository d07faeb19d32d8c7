# SPDX-License-Identifier: Apache-2.0
"""A setup command meets a power cut or a full disk. The machine then boots, with its enabled services, and the command is repeated."""

import contextlib
import os
import random
import shutil

import disks
import machines as machines_module
import programs
import pytest
import tiers
from walkthrough import install, refusal, stored, succeeds, voters, wait_for

pytestmark = pytest.mark.full
ROUNDS = int(os.environ.get("RAFTFS_ROUNDS") or 1)
LONG_STEPS = 30
STOP_AGENTS = "systemctl stop raftfs-renew\nsystemctl stop raftfs-members"  # without raftd, each makes init wait 10 seconds for a lock
LOSE_DATA = f"{STOP_AGENTS}\nsystemctl stop raftd\nrm -r /var/lib/raftd/member"
BACK_UP = "raftctl init\nraftctl put /app/limit 10\nraftctl snapshot save backup"
PRIVATE_STORE = "mkdir mnt\nraftfs mnt\nmkdir mnt/app\nprintf 10 >mnt/app/limit\numount mnt\nraftctl embedded stop"
ON_B = "ssh b raftctl init\nssh b raftctl put /app/limit 10\nssh b raftctl invite a"
WITHOUT_RIGHTS = "raftctl put /open yes --cert /etc/raftd/member.pem --key /etc/raftd/member.key"
IS_LISTENING = "ss -Hltn sport 2379 | grep ."
ENABLED = "ls /etc/systemd/system/*.wants"
# name: (what precedes the command on the machine a, the command, about how many steps it has)
COMMANDS = {
    "init": ("", "init", 35),
    "restore": (f"{BACK_UP}\n{LOSE_DATA}", "init --from backup", 43),
    "import": (f"{PRIVATE_STORE}\nraftctl init\n{LOSE_DATA}", "init --from /var/lib/raftfs", 46),
    "join": (f"{ON_B} 10.0.0.1 >invitation", "join invitation", 45),
    "mount-only": (f"{ON_B} --mount-only --read-write >invitation", "join invitation", 22),
    "renew": (BACK_UP, "renew", 6),
    "rotate-ca": (BACK_UP, "rotate-ca", 15),
    "move": (BACK_UP, "member move 127.0.0.2", 12),
    "install": (BACK_UP, "sync /app /srv/app --install app", 14),
}


class Site:
    """The machines a and b. On a, /etc and /var/lib are on two disks, so that a sync of one saves nothing on the other."""

    def __init__(self, stack, directory, installed, kind):
        machines_module.require()
        mounted = stack.enter_context(contextlib.ExitStack())
        self.machines = machines_module.Machines(directory, installed, {"a": "10.0.0.1", "b": "10.0.0.2"})
        stack.callback(self.machines.close)
        install(self.machines, "b")  # first, or its mount namespace would keep the disks in use
        self.disks = [mounted.enter_context(disks.disk_or_skip(directory, directory / path, kind)) for path in ("a", "a/var/lib")]
        for disk in self.disks:
            disk.where.chmod(0o755)
        (directory / "a/home").mkdir()
        self.a.run("systemd-sysusers raftd.conf")

    @property
    def a(self):
        return self.machines["a"]

    def prepare(self, commands):
        self.a.run(commands)
        for disk in self.disks:
            disk.sync()

    def cut_and_boot(self):
        with open(f"/proc/{self.a.pid}/ns/mnt", "rb"):  # the end of the namespace would unmount /etc, which syncs it
            self.machines.power_off("a")
            for disk in reversed(self.disks):
                disk.cut_power()
                disk.unmount()
        for disk in self.disks:
            disk.mount()
        shutil.rmtree(self.disks[0].where / "run", ignore_errors=True)
        self.a.run("systemctl --no-block default >/dev/null 2>&1")

    def assert_closed(self):
        """Waits until raftd has started or failed. A certificate without a user must then have no access."""
        succeeds(self.a, "systemctl start raftd")
        assert not succeeds(self.a, f"{IS_LISTENING} && {WITHOUT_RIGHTS}")
        self.a.run(STOP_AGENTS)


def check_result(site, name):
    a = site.a
    wait_for(a, "grep -q ' /mnt/raftfs ' /proc/mounts && echo 1 >/mnt/raftfs/written")
    assert name == "init" or a.run("cat /mnt/raftfs/app/limit") == "10"
    if name != "mount-only":
        assert voters(a) == (["a", "b"] if name == "join" else ["a"])
        assert "denied" in refusal(a, WITHOUT_RIGHTS)
    if name == "install":
        assert a.run("cat /srv/app/limit") == "10"
        a.run("raftctl put /app/limit 11")
        wait_for(a, "grep 11 /srv/app/limit")


def list_cases():
    """The long commands meet each file system. Only scripts/soak gives the short ones more than one."""
    for number, (name, (*_, steps)) in enumerate(COMMANDS.items()):
        for kind in disks.KINDS:
            is_full = steps > LONG_STEPS or kind == disks.KINDS[number % len(disks.KINDS)]
            yield pytest.param(name, kind, marks=() if is_full else pytest.mark.soak)


@pytest.mark.parametrize(("name", "kind"), list_cases())
def test_a_command_is_repeated_after_a_power_cut(installed, tmp_path, killed_at, name, kind):
    preparation, command, steps = COMMANDS[name]
    for step in random.Random(f"{tiers.seed()} {name} {kind}").sample(range(1, steps + 1), min(ROUNDS, steps)):
        print(f"{step=}")
        with contextlib.ExitStack() as stack:
            site = Site(stack, tmp_path / str(step), installed, kind)
            site.prepare(preparation)
            if killed_at(site.a, step, command):
                site.cut_and_boot()
                if "--from" in command:
                    site.assert_closed()
                site.a.run(f"raftctl {command}")
            enabled = site.a.run(ENABLED)
            site.cut_and_boot()  # what a command has reported as done is on the disk
            assert site.a.run(ENABLED) == enabled
            check_result(site, name)


@pytest.mark.parametrize("release", ["current", "211a34f"])
def test_a_restore_onto_a_full_disk_is_never_taken_for_done(installed, tmp_path, release):
    program = "raftctl" if release == "current" else shutil.copy(programs.peer(f"raftctl-{release}"), tmp_path)
    with contextlib.ExitStack() as stack:
        site = Site(stack, tmp_path / "site", installed, "ext4")
        site.prepare(f"{BACK_UP}\n{LOSE_DATA}")
        site.disks[1].fill(leave=0)
        assert "No space" in refusal(site.a, f"{program} init --from backup")
        site.disks[1].empty()
        site.disks[1].sync()
        site.cut_and_boot()
        if release == "current":
            site.assert_closed()
            assert not os.path.exists(site.disks[1].where / "raftd/member/identity")
        else:  # that release has let raftd found an empty cluster
            assert "not from" in refusal(site.a, "systemctl start raftd\nraftctl init --from backup")
            site.a.run(LOSE_DATA)
        site.a.run("raftctl init --from backup")
        check_result(site, "restore")


def test_imported_data_without_users_is_not_served_before_init_has_finished(machines):
    install(machines, "a")
    (a := machines["a"]).run(f"{COMMANDS['import'][0]}\necho ETCD_HEARTBEAT_INTERVAL=never >/etc/default/raftd")
    assert "copied the data" in refusal(a, "raftctl init --from /var/lib/raftfs")
    a.run("rm /etc/default/raftd\nsystemctl start raftd")
    assert not succeeds(a, IS_LISTENING), a.run(f"{WITHOUT_RIGHTS} || true")
    assert "denied" in refusal(a, f"raftctl init\n{WITHOUT_RIGHTS}") and stored(a, "/app/limit") == "10"


def test_data_that_is_moved_back_after_a_failed_restore_is_not_taken_for_the_backup(machines):
    install(machines, "a")
    (a := machines["a"]).run(f"{BACK_UP}\n{LOSE_DATA}\nraftctl init --from backup\n{STOP_AGENTS}\nsystemctl stop raftd\nmv /var/lib/raftd/member .")
    refusal(a, "head -c 100 backup >other\nraftctl init --from other", status=3)
    assert "not from" in refusal(a, "mv member /var/lib/raftd\ncp backup other\nraftctl init --from other")


def test_a_member_returns_to_its_old_data_after_a_failed_restore(machines):
    install(machines, "a")
    (a := machines["a"]).run(f"{BACK_UP}\n{STOP_AGENTS}\nsystemctl stop raftd\nmv /var/lib/raftd/member .")
    refusal(a, "truncate -s 100 backup\nraftctl init --from backup", status=3)
    a.run("mv member /var/lib/raftd\nsystemctl start raftd")
    assert succeeds(a, IS_LISTENING) and stored(a, "/app/limit") == "10"


def test_a_failed_restore_does_not_let_init_found_an_empty_cluster(machines):
    install(machines, "a")
    (a := machines["a"]).run(f"{BACK_UP}\n{LOSE_DATA}")
    refusal(a, "truncate -s 100 backup\nraftctl init --from backup", status=3)
    assert "has no data" in refusal(a, "raftctl init")


def test_the_restore_of_an_earlier_release_is_finished_and_not_repeated(machines, tmp_path):
    program = shutil.copy(programs.peer("raftctl-211a34f"), tmp_path)
    install(machines, "a")
    (a := machines["a"]).run(f"mount --bind -o ro {programs.peer('raftd-211a34f')} /usr/local/bin/raftd")  # for a backup of its version
    a.run(f"{BACK_UP}\n{LOSE_DATA}\numount /usr/local/bin/raftd\necho ETCD_HEARTBEAT_INTERVAL=never >/etc/default/raftd")
    assert "copied the data" in refusal(a, f"{program} init --from backup --bump-revision 5")
    a.run("rm /etc/default/raftd\nraftctl init --from backup --bump-revision 5\nraftctl put /app/limit 11")
    assert "imported earlier" in a.run("raftctl init --from backup --bump-revision 5") and stored(a, "/app/limit") == "11"
    assert "--bump-revision 5" in refusal(a, "raftctl init --from backup")
