# SPDX-License-Identifier: Apache-2.0
"""After a join with a wrong address, or an init on the wrong machine, the messages lead to a member, and raftctl deletes no data."""

import re

import pytest
import tiers
from deployments import start
from waiting import wait_until
from walkthrough import install, refusal, stored, voters, wait_for

IDENTITY = "sha256sum </var/lib/raftd/member/identity"
MOVE_AWAY = "move /var/lib/raftd/member away"


@pytest.fixture
def pair(machines):
    install(machines, "ab")
    machines["a"].run("raftctl init\necho 10 >/mnt/raftfs/limit")
    return machines["a"], machines["b"]


def join(address, role=""):
    return f"ssh a raftctl invite b {address} {role} | raftctl join"


def fail_to_join(b, role=""):
    """Returns the digest of the member's identity."""
    wait_until("only the address is in the way", lambda: "receives no data" in refusal(b, f"{join('10.0.0.22', role)} --timeout 1s"))
    wait_for(b, IDENTITY)
    if tiers.size(True, False):  # the next join would wait 10 seconds for these services' attempt to report
        b.run("systemctl stop raftfs-renew\nsystemctl stop raftfs-signer")
    return b.run(IDENTITY)


def move_data_away(b, message, identity):
    assert "stop raftd" in message and MOVE_AWAY in message and b.run(IDENTITY) == identity, message
    b.run("systemctl stop raftd\nmv /var/lib/raftd/member /var/lib/raftd/old")


def start_over(a, b, message, identity):
    a.run(re.search(r"run (raftctl member remove \w+) on a voter", message)[1])
    move_data_away(b, message, identity)


def member_count(a):
    return len(a.run("raftctl member list").splitlines()) - 1


@pytest.mark.parametrize("role", tiers.variants(["", "--tiebreaker", "--replica"], [""]))
def test_a_join_with_the_right_address_follows_one_with_a_wrong_address(pair, role):
    a, b = pair
    identity = fail_to_join(b, role)
    message = refusal(b, join("10.0.0.2", role))
    assert "member move" not in message
    start_over(a, b, message, identity)
    b.run(f"{join('10.0.0.2', role)}\ngrep -x 10 /mnt/raftfs/limit")
    assert (voters(a), member_count(a)) == (["a"] if role == "--replica" else ["a", "b"], 2)


@pytest.mark.full
def test_a_join_says_that_it_waits_for_a_renewal(pair):
    """After a failed join, the services hold that lock while they try to reach the cluster."""
    a, b = pair
    b.run("mkdir -p /etc/raftfs\nexec 7>/etc/raftfs/.certificates.lock\nflock 7")
    b.run(f"(exec 7>&-; {join('10.0.0.2')}) >said 2>&1 &")
    wait_for(b, "grep 'waiting for a renewal' said")
    b.run("exec 7>&-\nwait $!")
    assert voters(a) == ["a", "b"]


@pytest.mark.full
@pytest.mark.parametrize("way", ["move", "replace"])
def test_the_way_on_after_a_move_of_an_unfinished_member(pair, way):
    a, b = pair
    identity = fail_to_join(b)
    message = refusal(b, "raftctl member move 10.0.0.2")
    if way == "move":
        start_over(a, b, message, identity)
        b.run(join("10.0.0.2"))
    else:
        replace = re.search("use (raftctl member replace .*)", refusal(a, "raftctl invite b 10.0.0.2"))[1]
        move_data_away(b, refusal(b, f"ssh a {replace} | raftctl join"), identity)
        b.run(f"ssh a {replace} | raftctl join")
    assert (voters(a), member_count(a)) == (["a", "b"], 2)
    assert "run raftctl member move 10.0.0.3 there" in refusal(a, "raftctl member replace b 10.0.0.3")


@pytest.mark.full
def test_member_replace_removes_the_learner_at_a_wrong_address(pair):
    a, b = pair
    identity, replace = fail_to_join(b), "ssh a raftctl member replace b 10.0.0.2 | raftctl join"
    message = refusal(b, replace)
    assert "removed member b" in message and "if it was removed" in message
    move_data_away(b, message, identity)
    b.run(replace)
    assert (voters(a), member_count(a)) == (["a", "b"], 2)


@pytest.mark.parametrize("manager", tiers.variants(["systemd", "raftctl run"], ["systemd"]))
def test_one_refusal_undoes_an_init_on_the_wrong_machine(pair, manager):
    a, b = pair
    if manager == "raftctl run":
        b.run("mount --bind /dev/null /usr/local/bin/systemctl")
        start(b)
    b.run("raftctl init\necho mine >/mnt/raftfs/limit")
    identity = b.run(IDENTITY)
    b.run(re.search("To do so: (.*)", refusal(b, join("10.0.0.2")))[1])
    b.run(f"{join('10.0.0.2')}\ngrep -x 10 /mnt/raftfs/limit")
    assert (voters(a), stored(b, "/limit")) == (["a", "b"], "10")
    assert b.run("test -e /var/lib/raftfs-old.*/raftd/ca.key\ncat /var/lib/raftfs-old.*/member/identity | sha256sum") == identity


@pytest.mark.full
def test_data_without_its_settings_is_not_called_foreign(pair):
    b = pair[1]
    b.run("raftctl init\numount /mnt/raftfs\nmv /etc/raftd /etc/raftfs .")
    assert "/etc/raftd/cluster.env is missing: either it was moved away" in refusal(b, join("10.0.0.2"))
