# SPDX-License-Identifier: Apache-2.0
"""The seeds of the rollout trial in which a second operator acts (trial_team.py), or a person edits (trial_person.py)."""

import shutil

import mounts
import pytest
import raftctl
import tiers
import trial
import trial_person
import trial_team
from trial_draw import CURRENT


def test_two_operators_leave_whole_versions_and_true_records(raftd, tmp_path, clock):
    def make(node, home, seed):
        return trial_team.TeamTrial(node, home, trial_team.draw_team(seed, True), trial.find_programs())

    trial.run_each(raftd, tmp_path, clock, make, tiers.size(3, 20))


def test_a_person_who_follows_the_advice_ends_on_the_last_good_files(raftd, tmp_path, clock):
    if reason := mounts.why_not() or (None if shutil.which("vi") else "no vi: run scripts/install-deps --quick-tests"):
        pytest.skip(reason)

    def make(node, home, seed):
        return trial_person.PersonTrial(node, home, trial_team.draw_team(seed, False), {CURRENT: raftctl.find()})

    trial.run_each(raftd, tmp_path, clock, make, tiers.size(1, 4))
