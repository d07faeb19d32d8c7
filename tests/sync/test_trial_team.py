# SPDX-License-Identifier: Apache-2.0
"""The seeds of the rollout trial in which a second operator acts (trial_team.py)."""

import raftctl
import servers
import tiers
import trial
import trial_team
from trial_draw import CURRENT


def test_two_operators_leave_whole_versions_and_true_records(raftd, tmp_path, clock):
    programs = {CURRENT: raftctl.find(), trial_team.RELEASE_6: servers.find_peer("raftctl-8b91541")}

    def make(node, home, seed):
        return trial_team.TeamTrial(node, home, trial_team.draw_team(seed, all(programs.values())), programs)

    trial.run_each(raftd, tmp_path, clock, make, tiers.size(3, 80))
