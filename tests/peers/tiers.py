# SPDX-License-Identifier: Apache-2.0
"""The tier that a test run belongs to, from RAFTFS_TIER. tests/README.md describes the tiers, and harness.py selects their tests."""

import os

import pytest

QUICK, FULL, SOAK, REAL_CLOCK, BENCH = TIERS = "quick", "full", "soak", "real-clock", "bench"
TIER = os.environ.get("RAFTFS_TIER") or QUICK
if TIER not in TIERS:
    raise pytest.UsageError(f"RAFTFS_TIER={TIER}: use one of {', '.join(TIERS)}")


def size(quick, full, soak=None):
    """Chooses a size or a number of rounds. The quick one must still reach the behaviour under test."""
    if TIER == SOAK and soak is not None:
        return soak
    return quick if TIER == QUICK else full


def variants(values, quick):
    """Returns the values as parameters of a test. Those that are not in `quick` run only in the full tier."""
    values = list(values)
    assert all(value in values for value in quick)
    rows = [(value if isinstance(value, tuple) else (value,), value in quick) for value in values]
    return [pytest.param(*row, marks=() if is_quick else pytest.mark.full) for row, is_quick in rows]


def seed(fixed=1):
    """Returns RAFTFS_SEED, which scripts/soak sets, or else the fixed seed. A failed test shows it."""
    chosen = int(os.environ.get("RAFTFS_SEED") or fixed)
    print(f"RAFTFS_SEED={chosen}")
    return chosen
