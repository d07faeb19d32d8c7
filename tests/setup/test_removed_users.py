# SPDX-License-Identifier: Apache-2.0
"""The certificates of a removed user never work again."""

import itertools

import pytest
from deployments import set_up
from walkthrough import refusal, wait_for

DENIED = "first run raftctl rotate-ca"
ETCDCTL = "(set -a; . /etc/raftfs/raftctl.env; etcdctl {})".format


def add(user):
    return f"raftctl user add {user} /app --no-password"


def issue(user):
    return f"{add(user)}\nraftctl certificate {user} {user} --renewable\n{read_as(user)}"


def read_as(user):
    return f"raftctl get /app/limit --cert {user}/{user}.pem --key {user}/{user}.key"


def test_the_name_of_a_removed_user_is_refused_until_the_ca_is_replaced(machines):
    (a,) = set_up(machines)
    a.run(f"{issue('ci')}\nraftctl user remove ci")
    for command in add("ci"), "raftctl user add ci --admin <<<secret", ETCDCTL("user add ci:secret"):
        assert DENIED in refusal(a, command)
    refusal(a, read_as("ci"))
    refusal(a, "raftctl renew-certificate ci ci --force")
    assert "there is no user" in refusal(a, "raftctl user remove typo")
    a.run(f"{add('typo')}\nraftctl rotate-ca --programs-ready\n{add('ci')}")
    assert "certificate" in refusal(a, f"ETCDCTL_COMMAND_TIMEOUT=2s {read_as('ci')}")
    a.run(f"rm -r ci\n{issue('ci')}")


def test_a_full_store_records_the_removal_too(machines):
    (a,) = set_up(machines)
    a.run(f"{issue('ci')}\nfor n in 1 2 3; do head -c 1M /dev/urandom | raftctl put /fill$n; done")
    a.run("echo ETCD_QUOTA_BACKEND_BYTES=1000000 >>/etc/default/raftd\nsystemctl restart raftd")
    wait_for(a, "touch /mnt/raftfs/fill1 2>&1 | grep 'No space'")
    a.run("raftctl user remove ci")
    assert DENIED in refusal(a, add("ci"))
    refusal(a, read_as("ci"))
    a.run("sed -i /^ETCD_QUOTA/d /etc/default/raftd\nsystemctl restart raftd")
    wait_for(a, f"{ETCDCTL('alarm disarm')} && raftctl put /app/limit 10")
    assert DENIED in refusal(a, add("ci"))
    a.run(f"raftctl rotate-ca --programs-ready\n{add('ci')}")


@pytest.mark.full
def test_a_rotation_frees_only_the_names_that_were_removed_before_it_began(machines):
    (a,) = set_up(machines)
    a.run(f"{issue('before')}\n{add('during')}\nraftctl user remove before")
    assert "--programs-ready" in refusal(a, "raftctl rotate-ca")
    assert DENIED in refusal(a, add("before"))
    a.run(f"{issue('during')}\nraftctl user remove during\nraftctl rotate-ca\n{add('before')}")
    assert DENIED in refusal(a, add("during"))
    refusal(a, read_as("during"))


@pytest.mark.full
def test_no_interrupted_removal_leaves_the_name_free(machines, killed_at):
    (a,) = set_up(machines)
    a.run("export KILL_COUNTS_SENDS=1")
    for step in itertools.count(1):
        user = f"ci{step}"
        a.run(issue(user))
        was_killed = killed_at(a, step, f"user remove {user}")
        if user not in a.run("raftctl user list | cut -d' ' -f1").split():
            assert DENIED in refusal(a, add(user))
        if not was_killed:
            break
    assert step > 3


@pytest.mark.full
def test_a_machine_keeps_its_name_free_unless_its_keys_are_unknown(machines):
    a, b = set_up(machines, b="--mount-only")
    a.run(f"{issue('mount-web')}\nraftctl user remove mount-web\nraftctl user remove b")
    assert DENIED in refusal(a, "raftctl invite web --mount-only")
    b.run("ssh a raftctl invite b --mount-only | raftctl join\nraftctl get /app/limit")

    a.run(f"{ETCDCTL('user delete mount-b')}\n{add('mount-b')}")  # as after an interrupted removal
    refusal(b, "ETCDCTL_COMMAND_TIMEOUT=2s raftctl get /app/limit")
