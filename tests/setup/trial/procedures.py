# SPDX-License-Identifier: Apache-2.0
"""The operator's steps. Each does what the guide says, and then what the product prints. The comments name the sections of the guide."""

import functools
import re
import shutil

from tolerances import Tolerance

from . import checks, withdrawn
from .inventory import MOUNT, NEW_CA, REPLICA, VOTER, Backup, Removal
from .lab import OUTSIDER, copy
from .workload import repeat

DAY = 86400
LIFETIME_DAYS = 365
HEALTHY_SECONDS = 6  # a voter counts for a change of the members when it has been connected for so long
SETTINGS = ("/etc/raftd", "/etc/raftfs")
ETCDCTL = "(set -a; . /etc/raftfs/raftctl.env; etcdctl --insecure-skip-tls-verify {})"  # Go programs keep the real clock
# A graceful stop would wait for its clients, for up to 2 seconds.
MOVE_DATA_AWAY = "{ kill -KILL $(cat /run/raftd.pid) || true; } && systemctl stop raftd && rm -rf /var/lib/raftd/member"
# What an error of raftctl join may advise, and how to do that.
JOIN_ADVICE = {
    "/var/lib/raftd/member away": MOVE_DATA_AWAY,
    "move /etc/raftd and /etc/raftfs away": "rm -rf /etc/raftd /etc/raftfs",
    "unmount it": "systemctl stop mnt-raftfs.mount",
    "set its settings and data aside": None,  # the message has the command
}
RESTART_MOUNT = "systemctl restart mnt-raftfs.mount"
NEEDS_HELP = {text: Tolerance(f"setup: join needs help: {text}") for text in (*JOIN_ADVICE, RESTART_MOUNT)}
NEEDS_ENDPOINTS = Tolerance("setup: a machine that knows no running voter needs raftctl endpoints")
NEEDS_MOVE = Tolerance("setup: a member that moved while it was off needs raftctl member move")
UNKNOWN_KEYS = Tolerance("setup: a restored cluster does not refuse keys that are newer than its backup")


class Operator:
    def __init__(self, lab, inventory, workload):
        self.lab, self.inventory, self.workload = lab, inventory, workload

    # ---- the steps ----

    def init(self, name):
        self.lab.run(name, "raftctl init")
        self.inventory.add(name, VOTER)
        self._save_settings(name)

    def join(self, name, role):
        """members.md: Add a member, a replica, or a machine that only mounts."""
        self._invite(name, role)

    def group(self, names, event, *arguments):
        """security.md: Machines that join by themselves. They outlast another step and the daily prune, and are then withdrawn together."""
        lab, i = self.lab, self.inventory
        lab.run(i.admin(), f"raftctl invite web --mount-only --read-write --uses 5 --valid 90d >{lab.safe}/group")
        for name in names:
            lab.run(name, f"raftctl join {lab.safe}/group")
            i.add(name, MOUNT)
        getattr(self, event)(*arguments)
        repeat(lab, i.admin(), "hurried raftctl user prune web --silent 3d")
        self.bring_machines_back()
        withdrawn.check(lab, i)
        lab.run(i.admin(), "raftctl user remove --group web")
        for name in names:
            del i.serials[name]
            i.removals.append(self._retire(name))
        result = lab.attempt(OUTSIDER, f"rm -rf {' '.join(SETTINGS)} && hurried raftctl join --no-mount --timeout 1ms {lab.safe}/group")
        assert "installed" not in result.output, f"the invitation of a withdrawn group still works:\n{result.output}"

    def remove(self, name, erases=True):
        """members.md: Remove a member. security.md: Withdraw access."""
        self._let_voters_settle()
        knows_keys = self.inventory.knows_keys(name)
        self._withdraw(name, self.inventory.machines[name].role)
        removal = self._retire(name, erases)
        if not UNKNOWN_KEYS.accepts(not knows_keys):
            self.inventory.removals.append(removal)

    def move(self, name):
        """members.md: Change a member's address. A machine that is off gets its address unnoticed, as from DHCP."""
        self.lab.give_new_address(name)
        if self.inventory.machines[name].is_on:
            self.lab.run(name, "raftctl member move")
        else:
            self.inventory.machines[name].has_moved = True

    def renew(self, name):
        self.lab.run(name, "raftctl renew")

    def rotate(self, name):
        """security.md: Replace the CA."""
        absent = self.inventory.absent()
        if absent:
            result = self.lab.attempt(name, "raftctl rotate-ca --timeout 100ms")
            assert not result, f"the rotation has ended without {absent}:\n{result.output}"
        else:
            self.lab.run(name, "raftctl rotate-ca")
            self._save_settings(name)  # it prints: replace your copies
        self.inventory.is_rotation_due = self.inventory.has_rotation_stopped = bool(absent)

    def join_in_rotation(self, name, role, phase):
        self._hold_rotation(phase)
        self.join(name, role)
        self._finish_rotation()

    def miss_rotation(self, name, phase):
        """The machine fails after that phase, and is removed as rotate-ca advises. Later it joins again, with its old files."""
        role = self.inventory.machines[name].role
        self._hold_rotation(phase)
        self.off(name)
        self.remove(name, erases=False)
        self._finish_rotation()
        self.join(name, role)

    def expiry(self):
        self._pass_days(LIFETIME_DAYS + 1)

    def jump(self, name, days):
        """One machine's clock is wrong, while every machine tries to renew: its agent on the open connection, and a command on a new one."""
        running = self.inventory.names(is_on=True)
        with self.lab.clocks.skewed(name, days * DAY):
            for command in "touch /etc/raftfs/mount.pem", "hurried raftctl renew --timeout 1ms":
                for other in running:
                    self.lab.attempt(other, command)
                self.lab.clocks.hurried.advance(1)

    def outage(self, days):
        self.crash(*self.inventory.names(is_on=True), days=days)

    def backup(self, name):
        """backup.md: Save and verify a backup."""
        i = self.inventory
        self.workload.save_backup(name, f"raftctl snapshot save {self.lab.safe}/backup")
        i.backup = Backup(dict(i.serials), list(i.removals), i.is_rotation_due)

    def restore(self, name, ca, lost):
        """backup.md: Restore from a backup. The voter `lost`, if any, never returns."""
        lab, i = self.lab, self.inventory
        self.workload.make_history(lost)
        if lost:  # its removal is among those that are repeated below
            self._retire(lost)
        for voter in i.names(VOTER):
            if i.machines[voter].is_on:
                lab.run(voter, MOVE_DATA_AWAY)
            else:
                shutil.rmtree(lab.path(voter, "/var/lib/raftd/member"), ignore_errors=True)
        self.workload.boot_during_outage()
        is_spare = name not in i.machines
        if is_spare and ca != NEW_CA:
            lab.run(name, f"cp -a {lab.safe}/settings/* /etc/")
        i.restore_count += 1
        where = f"{name} {lab.addresses[name]}" if is_spare else ""
        lab.run(name, f"raftctl init --from {lab.safe}/backup --bump-revision {i.restore_count * 1000000} {self.workload.option} {where}")
        self._note_restore(name, ca)
        self._repeat_removals(name)
        if ca == NEW_CA:
            self._save_settings(name)
        checks.check_status_warns(lab, i)

    def crash(self, *names, days=0):
        for name in names:
            self.lab.power_off(name)
        self._pass_days(days)
        for name in names:
            self.lab.boot(name)

    def empty(self, name):
        self.lab.run(name, ETCDCTL.format('del "" --prefix'))
        self.workload.value = None

    def off(self, name):
        self.lab.power_off(name)
        self.inventory.machines[name].is_on = False

    def on(self, name):
        self.lab.boot(name)
        self.inventory.machines[name].is_on = True

    # ---- after each step ----

    def bring_machines_back(self):
        """Waits until every machine that is on works, and helps those that the guide or their own messages say need help."""
        i = self.inventory
        self._wait_until_working([name for name in i.voters() if i.machines[name].is_on])
        for name in i.names(is_on=True):
            if i.machines[name].must_join:
                self._join_again(name)
        self._wait_until_working(i.names(REPLICA, MOUNT, is_on=True))
        if i.is_rotation_due and not i.absent():  # it has printed: run raftctl rotate-ca again
            self.rotate(i.admin())
            self._wait_until_working(i.names(is_on=True))

    def _wait_until_working(self, names):
        waiting = list(names)

        def find_fault():
            faults = []
            for name in list(waiting):
                if fault := checks.find_machine_fault(self.lab, self.inventory, name):
                    faults.append(f"{fault}{self._follow_advice(name, fault)}\nits journal:\n{self.lab.journal(name)[-3000:]}")
                    continue
                waiting.remove(name)
                machine = self.inventory.machines[name]
                machine.has_moved = machine.has_expired = machine.has_missed_restore = False
                self.lab.mark_journal(name)
            return "\n".join(faults)

        self.lab.wait_for(find_fault)

    def _follow_advice(self, name, fault):
        """Returns the output of what it has tried. Advice counts only if its cause has happened: other faults must end by themselves."""
        lab, machine, tried = self.lab, self.inventory.machines[name], ""
        if machine.role != VOTER and NEEDS_ENDPOINTS.accepts(self._knows_no_voter(name)):  # production.md: Failover
            tried += lab.attempt(name, f"hurried raftctl endpoints {lab.addresses[self.inventory.admin()]}").output
        if NEEDS_MOVE.accepts(machine.has_moved and "raftctl member move" in fault + lab.journal(name)):
            result = lab.attempt(name, "raftctl member move")
            machine.has_moved, tried = not result, tried + result.output
        return tried

    # ---- parts of steps ----

    def _pass_days(self, days):
        self.lab.pass_time(days * DAY)
        for machine in self.inventory.machines.values():
            machine.has_expired |= days > LIFETIME_DAYS

    def _hold_rotation(self, phase):
        """Rotates until all machines of the inventory have completed the phase. A further machine without an agent holds it there."""
        lab, admin = self.lab, self.inventory.admin()

        def find_fault(number):
            output = lab.attempt(admin, "raftctl rotate-ca --timeout 100ms").output
            return "" if re.search(f"phase {number} .*: waiting for slow;", output) else output

        lab.run(admin, f"raftctl invite slow --mount-only >{lab.safe}/invitation")
        lab.run(OUTSIDER, f"rm -rf {' '.join(SETTINGS)} && raftctl join --no-mount {lab.safe}/invitation && systemctl stop raftfs-renew")
        for number in range(1, phase + 1):
            if number > 1:
                lab.run(OUTSIDER, "raftctl renew")
            lab.wait_for(functools.partial(find_fault, number))

    def _finish_rotation(self):
        self.lab.run(self.inventory.admin(), "raftctl user remove mount-slow")
        self.rotate(self.inventory.admin())

    def _knows_no_voter(self, name):
        known = re.findall(r"//([\d.]+):", self.lab.path(name, "/etc/raftfs/raftctl.env").read_text())
        return not any(self.lab.addresses[voter] in known for voter in self.inventory.voters() if self.inventory.machines[voter].is_on)

    def _join_again(self, name):
        """backup.md: Bring the other machines back."""
        lab, i, machine = self.lab, self.inventory, self.inventory.machines[name]
        if machine.role != MOUNT:
            lab.run(name, MOVE_DATA_AWAY)
        if machine.role != REPLICA or machine.has_other_ca or not i.knows_keys(name):
            self._invite(name, machine.role)
            return
        if NEEDS_ENDPOINTS.accepts(self._knows_no_voter(name)):
            lab.run(name, f"raftctl endpoints {lab.addresses[i.admin()]}")
        self._let_voters_settle()
        lab.run(name, "raftctl member rejoin")
        machine.must_join = machine.has_moved = False

    def _let_voters_settle(self):
        if len(self.inventory.voters()) > 1:
            self.lab.clocks.steady.advance(HEALTHY_SECONDS)
            self._wait_until_working([self.inventory.admin()])

    def _invite(self, name, role):
        lab, address = self.lab, self.lab.addresses[name]
        arguments = {VOTER: address, REPLICA: f"{address} --replica --read-write", MOUNT: "--mount-only --read-write"}[role]
        if role != MOUNT:
            self._let_voters_settle()
        lab.run(self.inventory.admin(), f"raftctl invite {name} {arguments} >{lab.safe}/invitation")
        join, unused = f"raftctl join {lab.safe}/invitation", dict(JOIN_ADVICE)
        while not (result := lab.attempt(name, join)):
            advice = next((text for text in unused if text in result.output), None)
            assert advice, f"{name} cannot join, and gets no new advice:\n{result.output}"
            NEEDS_HELP[advice].count()
            lab.run(name, unused.pop(advice) or re.search("To do so: (.*)", result.output)[1])
        if NEEDS_HELP[RESTART_MOUNT].accepts(RESTART_MOUNT in result.output):
            lab.run(name, RESTART_MOUNT)
        self.inventory.add(name, role)
        self._wait_until_working([name])

    def _withdraw(self, name, role):
        if name in self.inventory.serials:
            command = f"user remove mount-{name}" if role == MOUNT else f"member remove {name}"
            self.lab.run(self.inventory.admin(other_than=name), f"raftctl {command}")
            del self.inventory.serials[name]

    def _retire(self, name, erases=True):
        """Keeps the machine's own keys for the checks, and erases its disk with the CA's key."""
        i = self.inventory
        machine = i.machines.pop(name)
        removal = Removal(name, machine.role, machine.serial)
        self.lab.power_off(name)
        self._copy_settings(name, withdrawn.keys_of(self.lab, removal))
        for key in withdrawn.keys_of(self.lab, removal).glob("**/ca*.key"):
            key.unlink()
        if erases:
            self.lab.erase(name)
        i.backup.later_removals.append(removal)
        return removal

    def _copy_settings(self, name, target):
        shutil.rmtree(target, ignore_errors=True)
        target.mkdir()
        copy(*(path for path in (self.lab.path(name, directory) for directory in SETTINGS) if path.exists()), target)

    def _save_settings(self, name):
        """backup.md: Make backups."""
        self._copy_settings(name, self.lab.safe / "settings")

    def _note_restore(self, restored, ca):
        i = self.inventory
        i.serials = dict(i.backup.serials)
        for name, machine in i.machines.items():
            machine.has_missed_restore = True
            machine.has_other_ca |= ca == NEW_CA
            machine.must_join = machine.role != MOUNT or machine.has_other_ca or not i.knows_keys(name)
        i.add(restored, VOTER)
        i.removals = list(i.backup.removals)
        i.is_rotation_due, i.has_rotation_stopped = i.is_rotation_due or i.backup.is_rotation_due, False

    def _repeat_removals(self, restored):
        """The restored cluster can refuse only the keys that its backup knew."""
        i = self.inventory
        for removal in i.backup.later_removals:
            if removal.name != restored:
                self._withdraw(removal.name, removal.role)
                if not UNKNOWN_KEYS.accepts(i.backup.serials.get(removal.name) != removal.serial):
                    i.removals.append(removal)
