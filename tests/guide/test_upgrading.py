# SPDX-License-Identifier: Apache-2.0
"""The commands of upgrading.md work on a cluster from raftctl init. test_manual_setup.py runs them on the previous release."""

from walkthrough import init_cluster, stored, voters


def test_the_members_and_the_data_remain(page, machines):
    init_cluster(machines)
    page("upgrading.md").run(machines)
    assert (voters(machines["a"]), stored(machines["a"], "/app/limit")) == (["a", "b", "c"], "10")
