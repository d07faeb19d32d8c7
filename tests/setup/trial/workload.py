# SPDX-License-Identifier: Apache-2.0
"""What runs across a restore: a cached file, locks, leases and a rollout. Nothing of the lost history may live on in them.

Each backup has its own directory in the store, so that it never waits for the locks of a machine that has lost power.
"""

import shlex

from tolerances import Tolerance

from .inventory import VOTER
from .lab import OFFLINE_CACHE

MOUNT_POINT = "/mnt/raftfs"
VALUE = f"{MOUNT_POINT}/trial/value"
CONFLICT = 75  # the exit status of flock for a lock that is held
WRITTEN, FENCED, GONE = "written", "No locks available", "gone"
LOST_MOUNT = Tolerance("setup: a lock's holder outlives its mount")
LOST_LOCK = Tolerance("setup: a lock of the backup ends in a restore")
LOST_PUBLISHER = Tolerance("setup: a publisher on another machine need not notice a restore")
# A holder has a lock and a lease, and writes a file for each line that it gets. Relative paths keep it on the mount that it began with.
HOLDER = """
cd {mount} && exec 8>>{lock} && flock 8 && mkdir -p .leases/{name} && exec 9<>.leases/{name}/hold &&
    echo alive >.leases/{name}/keys/{alive} || exit
echo $$ >/run/{name}.holder
while read -r _ </run/{name}.in; do
    {{ echo x >{lock}.data && echo {written}; }} >/run/{name}.out 2>&1
done
"""


class Holder:
    """A process with a lock, and with a lease that has one file."""

    def __init__(self, lab, machine, directory, role):
        self._lab, self._machine, self._name = lab, machine, f"{role}-{directory.rpartition('/')[2]}"
        self.lock, self.alive = f"{directory}/{role}.lock", f"{directory}/{role}.alive"
        script = HOLDER.format(mount=MOUNT_POINT, name=self._name, lock=self.lock, alive=self.alive, written=WRITTEN)
        run = f"/run/{self._name}"
        lab.run(machine, f"mkfifo {run}.in {run}.out")
        start = f"{{ bash -c {shlex.quote(script)} & }} && until [ -s {run}.holder ] || ! kill -0 $!; do sleep 0.01; done"
        repeat(lab, machine, f"{start} && [ -s {run}.holder ]")

    def _is_running(self, inventory):
        return self._machine in inventory.names(is_on=True) and self._lab.attempt(self._machine, f"kill -0 $(cat /run/{self._name}.holder)")

    def write(self, inventory):
        """Returns WRITTEN, FENCED, or GONE if the process or its mount has ended. A write that times out is repeated."""
        outcomes = []

        def find_fault():
            output = self._lab.run(self._machine, f"echo >/run/{self._name}.in && cat /run/{self._name}.out")
            outcomes.extend(outcome for outcome in (WRITTEN, FENCED) if outcome in output)
            outcomes.extend([GONE] if LOST_MOUNT.accepts("not connected" in output) else [])
            return "" if outcomes else f"{self._name} cannot write on {self._machine}: {output}"

        if not self._is_running(inventory):
            return GONE
        self._lab.wait_for(find_fault)
        return outcomes[0]

    def end(self, inventory):
        if self._is_running(inventory):
            self._lab.run(self._machine, f"kill $(cat /run/{self._name}.holder) && rm /run/{self._name}.holder")


def repeat(lab, name, command):
    """Runs the command until it succeeds, because a jump of the hurried clock fails a mount's pending calls."""

    def find_fault():
        result = lab.attempt(name, command)
        return "" if result else f"on {name}, this keeps failing: {command}\n{result.output}\nits journal:\n{lab.journal(name)[-3000:]}"

    lab.wait_for(find_fault)


def has_content(path, text):
    return f"cat {path} && [ \"$(cat {path})\" = {text} ]"


class Workload:
    def __init__(self, lab, inventory, rng):
        self._lab, self._inventory, self._rng = lab, inventory, rng
        self.value = None  # of VALUE; None: there is no such file
        self.option = ""  # for raftctl init
        self._count = 0
        self._saved = self._lost = self._directory = self._keeper = self._late = self._publisher = None
        self._hosts = {}  # the serials of the machines on which a sync was started

    def _running(self):
        return self._inventory.names(is_on=True)

    def _next_value(self, word):
        self._count += 1
        return f"{word}-{self._count}"

    def _publish(self, value, options=""):
        """Returns the command that publishes /app."""
        return f"mkdir -p {value} && echo {value} >{value}/version && raftctl publish {value} /app {options}"

    def _write(self, name, value):
        self._lab.run(name, f"raftctl put /trial/value {value} && {self._publish(value)}")
        self.value = value

    def _start_sync(self, name):
        command = f"hurried raftctl sync /app /srv/app >>{self._lab.directory / name}/raftfs-sync.log 2>&1"
        self._lab.run(name, f"{{ pgrep -f '^raftctl sync' || {{ {command} & }}; }}")

    def _stop_sync(self, name):
        self._lab.run(name, "pkill -f '^raftctl sync' || true; while pgrep -f '^raftctl sync'; do sleep 0.01; done")

    # ---- before the restore ----

    def save_backup(self, name, command):
        """Runs the command under a lock, while another process of the same mount keeps a second lock."""
        if self._keeper:
            self._keeper.end(self._inventory)
        self._saved = self._next_value("saved")
        self._directory = f"trial/{self._saved}"
        self._write(name, self._saved)
        repeat(self._lab, name, f"mkdir -p {MOUNT_POINT}/{self._directory}")
        self._keeper = Holder(self._lab, name, self._directory, "keeper")
        repeat(self._lab, name, f"(flock 8 && {command}) 8>>{MOUNT_POINT}/{self._directory}/backup.lock")

    def make_history(self, doomed):
        """Makes the changes that the restore loses, and leaves a rollout in its first wave."""
        lab, admin = self._lab, self._inventory.admin()
        self._lost, candidate = self._next_value("lost"), self._next_value("candidate")
        self.option = self._rng.choice(["--keep-host-files=false", ""])
        self._hosts = {name: self._inventory.machines[name].serial for name in self._running() if name != doomed}
        self._write(admin, self._lost)
        for name in self._hosts:
            self._start_sync(name)
        for name in self._hosts:
            repeat(lab, name, f"{has_content(VALUE, self._lost)} && grep -q {self._lost} {OFFLINE_CACHE}/tree")
            repeat(lab, name, has_content("/srv/app/version", self._lost))
        if not self._hosts:
            self._late = self._publisher = None
            return
        # A sync that has ended counts as alive until its lease expires, and would stop the rollout.
        alive = "awk 'NR > 1 && $2 != \"missing\" { sub(/~.*/, \"\", $1); print $1 }' .rollout | sort | xargs"
        repeat(lab, admin, f"{{ raftctl rollout /app || true; }} | tee .rollout && [ \"$({alive})\" = '{' '.join(sorted(self._hosts))}' ]")
        holder = self._rng.choice(list(self._hosts))
        repeat(lab, holder, f"mkdir -p {MOUNT_POINT}/{self._directory}")
        self._late = Holder(lab, holder, self._directory, f"late{self._count}")
        publish = self._publish(candidate, "--waves 1,100% --soak 1h")
        lab.run(admin, f"rm -f /run/publisher* && {{ {{ {publish} && s=0 || s=$?; echo $s >/run/publisher.status; }} >/run/publisher 2>&1 & }}")
        self._publisher = admin
        repeat(lab, admin, "{ cat /run/publisher; raftctl rollout /app || true; } >.rollout; cat .rollout && grep -q ' candidate ' .rollout")

    def boot_during_outage(self):
        """One mount starts from its offline cache. A voter must not boot without its data, so it only restarts its mount."""
        name = self._rng.choice([None, *self._hosts])
        print("workload:", self.option or "hosts keep their files", "and no mount starts" if name is None else f"and {name} mounts again")
        if name is None:
            return
        if self._inventory.machines[name].role == VOTER:
            self._lab.run(name, "systemctl restart mnt-raftfs.mount")
        else:
            self._lab.power_off(name)
            self._lab.boot(name)
        repeat(self._lab, name, has_content(VALUE, self._lost))

    # ---- after it ----

    def check_restore(self):
        self.value = self._saved
        self._check_locks_and_leases()
        self._check_rollout()

    def check_mounts(self):
        """Every running mount shows the store's value, also one that was off during a restore."""
        for name in self._running():
            repeat(self._lab, name, has_content(VALUE, self.value) if self.value else f"! [ -e {VALUE} ]")

    def _is_free(self, lock):
        results = []

        def find_fault():
            results.append(self._lab.attempt(self._inventory.admin(), f"flock -n -E {CONFLICT} {MOUNT_POINT}/{lock} true"))
            return "" if results[-1].status in (0, CONFLICT) else f"flock fails: {results[-1].output}"

        self._lab.wait_for(find_fault)
        return bool(results[-1])

    def _check_locks_and_leases(self):
        """The keeper loses its lock if its mount returns late. The backup's lock then ends with the same lease."""
        lab, i, admin = self._lab, self._inventory, self._inventory.admin()
        if self._late:
            assert self._late.write(i) != WRITTEN, "a lock that is newer than the backup still lets its holder write"
            assert self._is_free(self._late.lock)
            repeat(lab, admin, f"! [ -e {MOUNT_POINT}/{self._late.alive} ]")
            self._late.end(i)
        was_free = self._is_free(self._keeper.lock)
        if LOST_LOCK.accepts(self._keeper.write(i) != WRITTEN):
            return
        assert not was_free, "the keeper's lock has had a second holder"
        lab.wait_for(lambda: "" if self._is_free(f"{self._directory}/backup.lock") else "the backup's lock is still held")
        repeat(lab, admin, has_content(f"{MOUNT_POINT}/{self._keeper.alive}", "alive"))

    def _check_rollout(self):
        """The candidate is gone, the publisher has failed, and the next publication reaches every host."""
        lab, admin, fixed = self._lab, self._inventory.admin(), self._next_value("fixed")
        for name, serial in self._hosts.items():
            if self._inventory.machines[name].serial != serial and name != admin:  # it has joined again, perhaps with another CA
                self._stop_sync(name)
            self._start_sync(name)
        for name in self._hosts:
            repeat(lab, name, has_content("/srv/app/version", self._saved if self.option else self._lost))
        if not self.option:  # the hosts have seen the restored store, and still keep their files
            repeat(lab, admin, f"{{ raftctl rollout /app || true; }} | tee .rollout && [ $(grep -c 'keeps its files' .rollout) = {len(self._hosts)} ]")
        if self._publisher == admin:  # elsewhere it may never find the new cluster
            repeat(lab, admin, "cat /run/publisher && [ -s /run/publisher.status ]")
            assert lab.attempt(admin, "grep -vx 0 /run/publisher.status"), "a lost publication has succeeded"
        elif LOST_PUBLISHER.accepts(self._publisher in self._running()):
            lab.attempt(self._publisher, "pkill -KILL -f '^raftctl publish'")
        lab.run(admin, self._publish(fixed))
        for name in self._hosts:
            repeat(lab, name, has_content("/srv/app/version", fixed))
            self._stop_sync(name)
