# SPDX-License-Identifier: Apache-2.0
"""A command that withdraws access does so or fails, and no invitation widens access in silence."""

import itertools

import programs
import pytest
from deployments import MOUNT_ONLY, host_name, set_up
from walkthrough import refusal, wait_for

INVITE = f"raftctl invite web {MOUNT_ONLY} --uses 5 2>&1 >group"
JOIN = "ssh a cat group | raftctl join --no-mount"
GET = "ETCDCTL_COMMAND_TIMEOUT=2s raftctl get /app/limit"


@pytest.fixture
def fleet(machines):
    """The voter a, and the machines b and c of the group web, which was also granted /db."""
    (a,) = set_up(machines)
    assert a.run(INVITE) == ""
    a.run("raftctl put /db/key 1\nraftctl user grant --group web /db")
    for name in "bc":
        machines[name].run(JOIN)
    return a, machines["b"], machines["c"]


def start_sync(voter, machine, path, name):
    machine.run(f"raftctl sync {path} /srv/{name} --name {name} 2>{name}.log &")
    wait_for(voter, f"raftctl rollout {path} | grep '{name}.*applied.* mount-{host_name(machine)} '")


def test_hosts_and_groups_are_removed_by_their_names(fleet):
    a, b, c = fleet
    for machine, name in (b, "image"), (c, "image"), (c, "web4"):
        start_sync(a, machine, "/app", name)
    assert "is used by" in refusal(a, "raftctl user remove image")
    assert "member remove a" in refusal(a, "raftctl user remove a")
    assert f"user mount-{host_name(c)} was removed" in a.run("raftctl user remove web4")
    assert "revoked" in refusal(c, GET)

    for command in "member remove web", "user remove mount-web", "user remove web":
        assert "user remove --group web" in refusal(a, f"raftctl {command}")
        a.run(INVITE)
    assert "no machine group" in refusal(a, "raftctl user remove --group we")
    assert "root role" in refusal(b, "raftctl user remove --group web")
    a.run("raftctl user remove --group web")
    assert "revoked" in refusal(b, GET) and "was revoked" in refusal(b, JOIN)
    assert "web" not in a.run("raftctl user list\nraftctl invitations\nraftctl rollout /app --json || true")
    assert a.run(INVITE) == ""
    b.run(f"{JOIN}\n{GET}")
    assert "denied" in refusal(b, "raftctl get /db/key")


def test_a_revocation_ends_the_access_or_names_what_is_left(fleet):
    a, b, c = fleet
    user = f"mount-{host_name(c)}"
    start_sync(a, b, "/db", "db")
    assert "role group:web" in refusal(a, f"raftctl user revoke {user} /db")
    assert 'a right on "/db/"' in refusal(a, "raftctl user revoke --group web /db/part")
    assert "no such right" in refusal(a, "raftctl user revoke --group web /d")
    assert "root role" in refusal(a, "raftctl user revoke root /db")
    assert "not a valid PATH" in refusal(a, "raftctl user revoke --group web ''", 2)

    a.run("raftctl user revoke --group web /db\nraftctl put /db/key 2")
    wait_for(b, "grep denied db.log")
    b.run(f"grep -x 1 /srv/db/key\n{GET}")
    assert "web" not in a.run("raftctl rollout /db --json || true")

    a.run(f"raftctl user grant {user} /db/part --read-write\nraftctl put /db/part/key 1\nraftctl user revoke {user} /db --keep-read")
    assert "denied" in refusal(c, "raftctl put /db/part/key 2")
    c.run("raftctl get /db/part/key")
    assert f"{user} can still read" in refusal(a, "raftctl user revoke --group web /db")
    a.run(f"raftctl user revoke {user} /db")
    assert "/db" not in a.run("raftctl user list")


def test_the_open_invitation_of_a_group_brings_no_revoked_right_back(machines):
    (a,) = set_up(machines)
    a.run(f"raftctl put /db/key 1\nraftctl invite web --prefix /db {MOUNT_ONLY} --uses 5 >group")
    machines["b"].run(f"{JOIN}\nraftctl get /db/key")
    a.run("raftctl user revoke --group web /db")
    for name in "cb":
        machines[name].run(f"{JOIN}\n{GET}")
        assert "denied" in refusal(machines[name], "raftctl get /db/key")


@pytest.mark.parametrize("in_group", [False, True])
def test_a_revocation_fails_while_an_invitation_would_undo_it(machines, in_group):
    (a,), b = set_up(machines), machines["b"]
    a.run(INVITE if in_group else f"raftctl invite b {MOUNT_ONLY} >group")
    b.run(JOIN)
    name = host_name(b) if in_group else "b"
    holder = "--group web" if in_group else "mount-b"
    a.run(f"raftctl put /db/key 1\nraftctl user grant {holder} /db --read-write\nraftctl user grant {holder} /d")
    for prefix in "/", "/db/part", "/db":
        a.run(f"raftctl invite {name} {MOUNT_ONLY} --prefix {prefix} >again")
        assert f"invitations revoke {name}" in refusal(a, f"raftctl user revoke {holder} /db")
    a.run(f"raftctl user revoke {holder} /d\nraftctl user revoke {holder} /db --keep-read")
    a.run(f"raftctl invite other --mount-only >other\nraftctl invitations revoke {name}\nraftctl user revoke {holder} /db")
    assert "denied" in refusal(b, "raftctl get /db/key")


def test_a_repeated_invitation_names_every_change_of_rights(fleet):
    a, b, c = fleet
    a.run("raftctl invitations revoke web")
    for uses in "--uses 5", "":
        assert "restricted rights (/app" in refusal(a, f"raftctl invite web --mount-only {uses}")
    assert "may also read /db" in a.run(INVITE)
    assert "may now read /app" in a.run(f"raftctl user revoke --group web /app\n{INVITE}")
    assert "may now write /app" in a.run(f"{INVITE} --read-write")
    a.run(f"{INVITE}\nraftctl user remove {host_name(b)}\nraftctl user remove {host_name(c)}\nraftctl invitations revoke web")
    assert "may no longer read /db" in a.run(INVITE)
    b.run(f"{JOIN}\n{GET}")
    assert "denied" in refusal(b, "raftctl get /db/key")


@pytest.mark.full
def test_a_group_of_release_0_6_is_guarded_and_removed(machines):
    (a,), b = set_up(machines), machines["b"]
    a.run(INVITE.replace("raftctl", str(programs.peer("raftctl-8b91541"))))
    b.run(f"{JOIN}\nssh a raftctl invitations revoke web")
    assert "restricted rights" in refusal(a, "raftctl invite web --mount-only --uses 5")
    a.run("raftctl user remove --group web")
    assert "revoked" in refusal(b, GET)


@pytest.mark.full
def test_the_latest_invitation_of_release_0_6_decides_among_several_roles(machines):
    (a,), old = set_up(machines), programs.peer("raftctl-8b91541")
    invite = "invite {} --mount-only --uses 5".format
    a.run(f"{old} {invite('narrowed')} --read-write\n{old} {invite('narrowed')} --prefix /app\nraftctl invitations revoke narrowed")
    assert "restricted rights (/app" in refusal(a, f"raftctl {invite('narrowed')}")
    a.run(f"{old} {invite('widened')} --prefix /app\n{old} {invite('widened')} --prefix /")
    assert a.run(f"raftctl {invite('widened')} 2>&1 >group") == ""


@pytest.mark.full
def test_an_interrupted_removal_of_a_group_can_be_repeated(machines, killed_at):
    (a,), b = set_up(machines), machines["b"]
    a.run("export KILL_COUNTS_SENDS=1")
    for step in itertools.count(1, 9):  # a request takes several sends
        a.run(INVITE)
        b.run(JOIN)
        was_killed = killed_at(a, step, "user remove --group web")
        a.run("raftctl user remove --group web 2>log || grep 'no machine group' log")
        assert "revoked" in refusal(b, GET) and "web" not in a.run("raftctl user list")
        if not was_killed:
            break
    assert step > 10


def test_a_host_without_rights_is_told_which_it_needs(fleet):
    _, b, _ = fleet
    assert "needs read permission on the keys with prefix /other/" in refusal(b, "raftctl sync /other /srv/other --install other")
    assert "needs the root role" in refusal(b, "raftctl snapshot save backup")
