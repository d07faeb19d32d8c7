# SPDX-License-Identifier: Apache-2.0
"""What must be true after each step. The checks use only what a client sees, and none of the product's records."""

import itertools

from tolerances import Tolerance

from .inventory import MOUNT, REPLICA, VOTER

LOCAL_MEMBER = "--endpoints https://127.0.0.1:2379 --cacert /etc/raftfs/ca.pem --cert /etc/raftfs/{0}.pem --key /etc/raftfs/{0}.key"
OK, WARNING = 0, 1
OLD_ADDRESS = Tolerance("setup: the member list has the old address of a machine that moved while it was off")

_values = itertools.count()


def find_machine_fault(lab, inventory, name):
    """A new connection can write, and the mount reads that. A member uses its own raftd, and a voter its administrator's key."""
    role, value = inventory.machines[name].role, next(_values)
    options = "" if role == MOUNT else LOCAL_MEMBER.format("root" if role == VOTER else "mount")
    read = f'read -r value </mnt/raftfs/.linearizable/{name}; [ "$value" = {value} ]'
    result = lab.attempt(name, f"hurried raftctl put /{name} {value} {options} && {{ {read}; }}")
    return "" if result else f"{name} does not work:\n{result.output}"


def check_members(lab, inventory):
    """The member list has the current members at their addresses, and no others."""
    members = {name: inventory.machines[name] for name in inventory.names(VOTER, REPLICA) if not inventory.machines[name].must_join}
    listing = lab.run(inventory.admin(), "raftctl member list")
    rows = {line.split()[0]: line for line in listing.splitlines()[1:]}
    assert rows.keys() == members.keys(), listing
    for name, machine in members.items():
        assert (" replica " in rows[name]) == (machine.role == REPLICA), listing
        assert f"//{lab.addresses[name]}:" in rows[name] or OLD_ADDRESS.accepts(machine.has_moved), listing


# ---- raftctl status ----


def list_troubles(inventory):
    """Returns what is wrong, as far as a cluster can know it. A machine that only mounts may be off while its certificate is valid."""
    known = {name: machine for name, machine in inventory.machines.items() if name in inventory.serials}
    troubles = [f"{name} is off" for name, machine in known.items() if machine.role != MOUNT and not machine.is_on]
    troubles += [f"{name} has not joined again" for name, machine in known.items() if machine.must_join]
    troubles += [f"{name} has missed a restore" for name, machine in known.items() if machine.has_missed_restore and not machine.is_on]
    troubles += [f"{name} has an expired certificate" for name, machine in known.items() if machine.has_expired]
    return troubles + ["the old CA is still trusted"] * inventory.has_rotation_stopped


def wait_for_status(lab, inventory, expected, why):
    def find_fault():
        result = lab.attempt(inventory.admin(), "raftctl status")
        is_outdated = expected == OK and "still be trusted" in result.output
        return "" if result.status == expected and not is_outdated else f"{why}, but raftctl status prints:\n{result.output}"

    lab.wait_for(find_fault)


def check_status_warns(lab, inventory):
    if troubles := list_troubles(inventory):
        wait_for_status(lab, inventory, WARNING, ", ".join(troubles))


def check_status(lab, inventory):
    """Status is not OK while something is wrong. It is OK when all machines work, so no dead record is left."""
    check_status_warns(lab, inventory)
    if not inventory.names(is_on=False):
        wait_for_status(lab, inventory, OK, "all machines work")
