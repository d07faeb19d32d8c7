# SPDX-License-Identifier: Apache-2.0
"""Every answer of a mount was true once, none below .linearizable/ is stale, and mounts converge. The store's history is the oracle.

RAFTFS_SEED=N runs one seed, and RAFTFS_ROUNDS=COUNT that many. Every fifth seed uses etcd, and every fourth has no faults.
"""

import programs
import pytest
import tiers
from conftest import ETCD
from history_trial import Trial
from random_calls import seeds

ROUNDS = 5


@pytest.mark.parametrize("seed", seeds(tiers.size(2, 15)))
def test_a_mount_shows_only_what_was_written(raftd, raftfs, tmp_path, seed):
    with Trial(seed, raftd if seed % 5 else programs.peer(ETCD), raftfs, tmp_path) as trial:
        try:
            trial.run(ROUNDS)
        finally:
            print(f"seed {seed}: {trial.judged} answers judged")


@pytest.mark.parametrize("seed", seeds(tiers.size(1, 4)))
def test_writers_with_offline_caches_lose_nothing_under_dense_cuts(program, raftfs, tmp_path, seed):
    with Trial(seed, program, raftfs, tmp_path) as trial:
        trial.run_writers()
