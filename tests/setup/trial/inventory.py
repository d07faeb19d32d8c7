# SPDX-License-Identifier: Apache-2.0
"""What the operator knows about the cluster, and which steps are possible. Nothing here depends on timing, so a seed fixes its steps."""

import dataclasses

VOTER, REPLICA, MOUNT = "voter", "replica", "mount-only"
NAMES = "abcd"
SAME_CA, NEW_CA = "same-ca", "new-ca"
PHASES = (1, 2, 3)  # of a rotation
BUDGET = 4  # a sequence ends when the costs of its steps reach it
# How often each step is drawn, and its cost, which follows its CPU time.
STEPS = {
    "join": (3, 2),
    "group": (3, 3),
    "remove": (5, 1),
    "move": (4, 2),
    "renew": (1, 1),
    "rotate": (3, 2),
    "join_in_rotation": (4, 3),
    "miss_rotation": (3, 3),
    "expiry": (3, 1),
    "jump": (5, 1),
    "outage": (2, 2),
    "backup": (4, 0),
    "restore": (4, 3),
    "crash": (2, 2),
    "empty": (3, 1),
    "off": (8, 0),
    "on": (1, 1),
}


@dataclasses.dataclass
class Machine:
    role: str
    serial: int  # of its join
    is_on: bool = True
    # What has happened since it last worked:
    has_moved: bool = False
    has_expired: bool = False
    has_missed_restore: bool = False
    must_join: bool = False
    has_other_ca: bool = False


@dataclasses.dataclass
class Removal:
    name: str
    role: str
    serial: int


@dataclasses.dataclass
class Backup:
    serials: dict  # of the machines that the store knew
    removals: list  # before the backup
    is_rotation_due: bool
    later_removals: list = dataclasses.field(default_factory=list)


@dataclasses.dataclass
class Inventory:
    machines: dict = dataclasses.field(default_factory=dict)
    serials: dict = dataclasses.field(default_factory=dict)  # of the machines that the store knows; a restore forgets the newer ones
    removals: list = dataclasses.field(default_factory=list)  # whose keys must be refused
    ca: str = ""  # names the CA after the last complete rotation
    backup: Backup | None = None
    is_rotation_due: bool = False  # the operator has begun one, and has not seen it end
    has_rotation_stopped: bool = False  # in this cluster, and not only before a restore
    join_count: int = 0
    restore_count: int = 0

    def add(self, name, role):
        self.join_count += 1
        self.machines[name] = Machine(role, self.join_count)
        self.serials[name] = self.join_count

    def names(self, *roles, is_on=None):
        return [name for name, m in sorted(self.machines.items()) if (not roles or m.role in roles) and is_on in (None, m.is_on)]

    def admin(self, other_than=None):
        """Returns a running voter of the current cluster."""
        return next(name for name in self.names(VOTER, is_on=True) if name != other_than and not self.machines[name].must_join)

    def knows_keys(self, name):
        return self.serials.get(name) == self.machines[name].serial

    def absent(self):
        """Returns the machines that are off, and that the store knows."""
        return [name for name in self.names(is_on=False) if name in self.serials]

    def voters(self):
        return [name for name in self.names(VOTER) if not self.machines[name].must_join]

    def has_quorum(self, without=None, is_removed=False):
        voters = [name for name in self.voters() if not (is_removed and name == without)]
        return 2 * sum(self.machines[name].is_on and name != without for name in voters) > len(voters)


def possible_steps(inventory):
    """Maps each kind of step to its possible arguments. Every step leaves a quorum."""
    names, on = inventory.names(), inventory.names(is_on=True)
    unused = [name for name in NAMES if name not in names]
    spare = unused[:1]
    are_voters_on = set(inventory.voters()) <= set(on)
    running_voters = inventory.names(VOTER, is_on=True)
    phases = PHASES if on == names else ()
    group_events = [("outage", 4), ("outage", 3650), ("jump", running_voters[0], 500), ("rotate", running_voters[0])]
    losses = [None, None, *inventory.names(VOTER)]
    return {
        "join": [(name, role) for name in spare for role in ((VOTER, REPLICA, MOUNT) if are_voters_on else (MOUNT,))],
        "group": [(tuple(unused[:2]), *event) for event in group_events if unused],
        "remove": [(name,) for name in names if inventory.has_quorum(name, is_removed=True) and (are_voters_on or name not in on)],
        "move": [(name,) for name in inventory.names(VOTER, REPLICA)],
        "renew": [(name,) for name in on],
        "rotate": [(name,) for name in running_voters],
        "join_in_rotation": [(name, role, phase) for name in spare for role in (VOTER, REPLICA, MOUNT) for phase in phases],
        "miss_rotation": [(name, phase) for name in on if inventory.has_quorum(name) for phase in phases],
        "expiry": [()],
        "jump": [(name, sign * days) for name in on for sign in (1, -1) for days in (200, 500, 4000)],
        "outage": [(4,), (3650,)],
        "backup": [(name,) for name in running_voters],
        "restore": [
            (name, ca, lost)
            for name in (running_voters[:1] + spare)
            for ca in ((SAME_CA, SAME_CA, NEW_CA) if name in spare else (SAME_CA,))
            for lost in losses
            if lost != name
        ],
        "crash": [*((name,) for name in on), tuple(on)],
        "empty": [(name,) for name in running_voters],
        "off": [(name,) for name in on if on == names and inventory.has_quorum(name)],
        "on": [(name,) for name in names if name not in on],
    }


def draw_steps(rng, inventory):
    """Yields the names of procedures with their arguments. The caller takes each step before the next one is drawn."""
    spent = 0
    while spent < BUDGET:
        steps = {kind: choices for kind, choices in possible_steps(inventory).items() if choices}
        (kind,) = rng.choices(list(steps), [STEPS[kind][0] for kind in steps])
        spent += STEPS[kind][1]
        yield kind, *rng.choice(steps[kind])
    for name in inventory.names(is_on=False):
        yield "on", name
