# SPDX-License-Identifier: Apache-2.0
"""The test of one seed. It starts from a copy of a saved cluster, because setting one up costs more than the steps."""

import contextlib
import copy
import os
import random

import machines
import pytest
import tiers

from . import checks, withdrawn
from .inventory import MOUNT, REPLICA, VOTER, Inventory, draw_steps
from .lab import Clocks, Lab
from .procedures import Operator
from .workload import Workload

QUICK_SEEDS = (1, 47)
FULL_SEED_COUNT = 16
PROGRAM_COUNT = 4  # test_trial_1.py and so on, which run in parallel
# The machines that join a.
CLUSTERS = ({"b": MOUNT}, {"b": REPLICA}, {"b": VOTER}, {"b": VOTER, "c": VOTER})
CLUSTER_WEIGHTS = (4, 3, 1, 2)  # the small ones cost less


def share(program):
    """Returns the seeds of one test program. Only the first program runs in the quick tier."""
    first, count = os.environ.get("RAFTFS_SEED"), os.environ.get("RAFTFS_ROUNDS")
    if not first and not count and tiers.TIER == tiers.QUICK:
        return QUICK_SEEDS
    start = int(first or 1)
    seeds = range(start, start + int(count or (1 if first else FULL_SEED_COUNT)))
    return tiers.size(seeds, seeds[program - 1 :: PROGRAM_COUNT])


class Trial:
    """The clocks and the saved disks that the seeds of a test program share."""

    def __init__(self, directory, programs):
        self._directory, self._programs = directory, programs
        self._clocks, self._saved, self._blank_disk = Clocks(directory), {}, None
        with self._open_lab(directory / "blank") as lab:
            lab.install("a")
            lab.power_off("a")
        self._blank_disk = directory / "blank/a"

    def close(self):
        self._clocks.close()

    def _open_lab(self, directory):
        return contextlib.closing(Lab(directory, self._programs, self._clocks, self._blank_disk))

    def _save_cluster(self, number):
        directory, inventory = self._directory / f"cluster{number}", Inventory()
        with self._open_lab(directory) as lab:
            operator = Operator(lab, inventory, None)
            operator.init("a")
            for name, role in CLUSTERS[number].items():
                operator.join(name, role)
            for name in inventory.machines:
                lab.power_off(name)
        return directory, inventory

    def run(self, seed, directory):
        rng = random.Random(seed)
        (number,) = rng.choices(range(len(CLUSTERS)), CLUSTER_WEIGHTS)
        if number not in self._saved:
            self._saved[number] = self._save_cluster(number)
        saved, inventory = self._saved[number][0], copy.deepcopy(self._saved[number][1])
        print(f"to repeat: RAFTFS_SEED={seed} tests/run-pytest -s tests/setup/test_trial_1.py\na is a voter, and {CLUSTERS[number]}")
        with self._open_lab(directory) as lab:
            operator = Operator(lab, inventory, Workload(lab, inventory, random.Random(f"workload {seed}")))
            lab.load(saved, inventory.machines)
            operator.bring_machines_back()
            withdrawn.note_ca(lab, inventory)
            operator.backup("a")
            for step in draw_steps(rng, inventory):
                take_step(operator, *step)


def take_step(operator, kind, *arguments):
    print("step:", kind, *arguments)
    operator.lab.reset_interval()
    getattr(operator, kind)(*arguments)
    if kind == "backup":  # it changes nothing in the cluster
        return
    operator.bring_machines_back()
    if kind == "restore":
        operator.workload.check_restore()
    operator.workload.check_mounts()
    for check in checks.check_members, withdrawn.check, checks.check_status:
        check(operator.lab, operator.inventory)


@pytest.fixture(scope="module")
def trial(tmp_path_factory):
    directory = tmp_path_factory.mktemp("saved")
    machines.require()
    with contextlib.closing(Trial(directory, machines.link_programs(directory))) as made:
        yield made
