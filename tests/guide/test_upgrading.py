# SPDX-License-Identifier: Apache-2.0
"""The commands of upgrading.md work on a cluster from raftctl init. test_manual_setup.py runs them on the previous release."""

import pytest
from walkthrough import init_cluster, stored, voters, wait_for


def test_the_members_and_the_data_remain(page, machines):
    init_cluster(machines)
    page("upgrading.md").run(machines)
    assert (voters(machines["a"]), stored(machines["a"], "/app/limit")) == (["a", "b", "c"], "10")


@pytest.mark.full
def test_one_retired_host_fails_the_status_until_it_is_forgotten(mounted):
    status = "raftctl status --fail-on-hosts"
    mounted.run("raftctl put /app/limit 1\nfor host in kept retired; do raftctl sync /app $host --name $host 2>$host.log & done")
    wait_for(mounted, f"raftctl rollout /app | grep -c ' applied ' | grep -x 2 && {status}")
    mounted.run("kill $!\nwait $!\nraftctl put /app/limit 2")
    wait_for(mounted, f"{status} | grep hosts_outdated")
    mounted.run(f"{status}  # fails\nraftctl status\nraftctl rollout /app --forget-missing")
    wait_for(mounted, status)
