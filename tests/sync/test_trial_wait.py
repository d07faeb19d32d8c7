# SPDX-License-Identifier: Apache-2.0
"""The seeds of the rollout trial (trial.py) that start with publish --wait."""

import tiers
import trial
import trial_draw


def test_rollouts_keep_their_promises(raftd, tmp_path, clock):
    trial.run_seeds(raftd, tmp_path, clock, trial_draw.WAIT, tiers.size(3, 25))
