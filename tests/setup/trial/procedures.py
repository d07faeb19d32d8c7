# SPDX-License-Identifier: Apache-2.0
"""The operator's steps. Each does what the guide says, and then what the product prints. The comments name the sections of the guide."""

import re
import shutil

from . import checks
from .inventory import MOUNT, NEW_CA, REPLICA, VOTER, Backup, Removal
from .lab import copy

PAST_EXPIRY_SECONDS = 366 * 86400
HEALTHY_SECONDS = 6  # a voter counts for a change of the members when it has been connected for so long
SETTINGS = ("/etc/raftd", "/etc/raftfs")
ETCDCTL = "(set -a; . /etc/raftfs/raftctl.env; etcdctl --insecure-skip-tls-verify {})"  # Go programs keep the real clock
# A graceful stop would wait for its clients, for up to 2 seconds.
MOVE_DATA_AWAY = "{ kill -KILL $(</run/raftd.pid) || true; } && systemctl stop raftd && rm -rf /var/lib/raftd/member"
# What an error of raftctl join may advise, and how to do that.
JOIN_ADVICE = {
    "/var/lib/raftd/member away": MOVE_DATA_AWAY,
    "move /etc/raftd and /etc/raftfs away": "rm -rf /etc/raftd /etc/raftfs",
    "unmount it": "systemctl stop mnt-raftfs.mount",
}
RESTART_MOUNT = "systemctl restart mnt-raftfs.mount"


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

    def remove(self, name):
        """members.md: Remove a member. security.md: Withdraw access."""
        self._let_voters_settle()
        knows_keys = self.inventory.knows_keys(name)
        self._withdraw(name, self.inventory.machines[name].role)
        removal = self._retire(name)
        if knows_keys:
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

    def expiry(self):
        self.lab.pass_time(PAST_EXPIRY_SECONDS)
        for machine in self.inventory.machines.values():
            machine.has_expired = True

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

    def crash(self, *names):
        for name in names:
            self.lab.power_off(name)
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
        if machine.role != VOTER and self._knows_no_voter(name):  # production.md: Failover
            tried += lab.attempt(name, f"hurried raftctl endpoints {lab.addresses[self.inventory.admin()]}").output
        if machine.has_moved and "raftctl member move" in fault + lab.journal(name):
            result = lab.attempt(name, "raftctl member move")
            machine.has_moved, tried = not result, tried + result.output
        return tried

    # ---- parts of steps ----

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
        if self._knows_no_voter(name):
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
            lab.run(name, unused.pop(advice))
        if RESTART_MOUNT in result.output:
            lab.run(name, RESTART_MOUNT)
        self.inventory.add(name, role)
        self._wait_until_working([name])

    def _withdraw(self, name, role):
        if name in self.inventory.serials:
            command = f"user remove mount-{name}" if role == MOUNT else f"member remove {name}"
            self.lab.run(self.inventory.admin(other_than=name), f"raftctl {command}")
            del self.inventory.serials[name]

    def _retire(self, name):
        """Keeps the machine's own keys for the checks, and erases its disk with the CA's key."""
        i = self.inventory
        machine = i.machines.pop(name)
        removal = Removal(name, machine.role, machine.serial)
        self.lab.power_off(name)
        self._copy_settings(name, checks.keys_of(self.lab, removal))
        for key in checks.keys_of(self.lab, removal).glob("**/ca*.key"):
            key.unlink()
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
                if i.backup.serials.get(removal.name) == removal.serial:
                    i.removals.append(removal)
