# SPDX-License-Identifier: Apache-2.0
"""doc/guide/production.md sets up three members and their monitoring."""

import re

import pages
import scraping
from walkthrough import init_cluster, refusal, stored, voters


def test_three_members_serve_with_tls_and_users(page, machines):
    production, b = page("production.md"), machines["b"]
    assert "PRIVATE KEY" not in init_cluster(machines, production)
    output = production.run(machines)
    assert '"health":"true"' in output and "ok\netcd_server_has_leader 1\n" in output
    assert 'raftfs_up_to_date{mountpoint="/mnt/raftfs"}' in output
    assert (voters(b), stored(b, "/app/limit")) == (["a", "b", "c"], "10")

    read = "raftctl log /app --endpoints https://10.0.0.1:2379 --cacert /etc/raftfs/ca.pem"
    refusal(b, f"ETCDCTL_COMMAND_TIMEOUT=1s {read}")
    assert "denied" in refusal(b, f"{read} --cert /etc/raftd/member.pem --key /etc/raftd/member.key")  # its name is no user
    secrets = b.run("stat -c '%a %U:%G' /etc/raftd/{ca,member}.key /etc/raftfs/{mount,root}.key").splitlines()
    assert secrets == ["600 root:root", "640 root:raftd", "600 root:root", "600 root:root"]


def test_the_manual_lists_every_alert():
    listed = re.findall(r"\bRaft(?:d|fs)[A-Z]\w+", pages.find("metrics.md").read_text())
    assert sorted(listed) == sorted(re.findall(r"alert: (\w+)", scraping.RULES.read_text()))
