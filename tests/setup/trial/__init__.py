# SPDX-License-Identifier: Apache-2.0
"""The seeded trial of maintenance and recovery: random steps of an operator, with checks from outside after each one.

    inventory.py   what the operator knows, and the drawing of the next step
    lab.py         the machines: power, addresses, clocks and saved disks
    procedures.py  the steps, as the guide and the printed advice describe them
    workload.py    the files, locks, leases and rollout that run across a restore, and their checks
    checks.py      what must be true after each step
    withdrawn.py   the check that no machine accepts a withdrawn key or CA
    seeds.py       the test of one seed

RAFTFS_SEED=N runs that seed alone, and RAFTFS_ROUNDS=COUNT runs so many seeds from N on. pytest's -s shows the steps.
"""
