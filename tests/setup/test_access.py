# SPDX-License-Identifier: Apache-2.0
"""What joins, removals and a frozen member mean for the programs on machines that raftctl has set up."""

import re

import pytest
import tiers
from deployments import MOUNT_ONLY, set_up
from walkthrough import install, refusal, wait_for

# Each loop writes without a pause, and leaves its count in a file.
WRITERS = """
write_through_mount() { echo $1 >/mnt/raftfs/$(uname -n); }
write_with_raftctl() { raftctl put /$(uname -n).put $1 >/dev/null; }
writers=
for write in write_through_mount write_with_raftctl; do
    for ((n = 1; ; n++)); do
        $write $n 2>>failures || echo "$write $n" >>failures
        [ ! -e stop ] || { echo $n >$write.count; break; }
    done &
    writers+=" $!"
done
"""


def test_joins_and_removals_fail_no_write(machines):
    shells = set_up(machines, **tiers.size({}, {"b": "10.0.0.2", "c": "10.0.0.3"}))
    for machine in shells:
        machine.run(WRITERS)
    for number in range(tiers.size(1, 4, soak=100)):
        machines["admin"].run(f"ssh a raftctl invite web{number} {MOUNT_ONLY} | raftctl join\nraftctl get /app/limit")
        machines["a"].run(f"raftctl user remove mount-web{number}")
    for machine in shells:
        assert machine.run("touch stop\nwait $writers\ncat failures") == ""
        machine.run("cd /mnt/raftfs/.linearizable\ncmp ~-/write_through_mount.count $(uname -n)")
        machine.run('test "$(cat ~-/write_with_raftctl.count)" = "$(cat $(uname -n).put)"')


@pytest.mark.full
def test_a_sync_waits_for_a_join_once_its_machine_is_removed(machines):
    (a,), b = set_up(machines), machines["b"]
    join = f"ssh a raftctl invite web {MOUNT_ONLY} | raftctl join"
    b.run(f"{join}\nETCDCTL_COMMAND_TIMEOUT=1s raftctl sync /app /srv/app 2>sync.log &")
    wait_for(b, "grep -x 10 /srv/app/limit")
    a.run("raftctl user remove mount-web\necho 20 >/mnt/raftfs/app/limit")
    wait_for(b, "grep event=sync.removed sync.log")
    b.run(f"grep -x 10 /srv/app/limit\n{join}")
    wait_for(b, "grep -x 20 /srv/app/limit")
    assert b.run("grep -c event=sync.removed sync.log") == "1\n"


@pytest.mark.full
def test_raftctl_does_not_wait_for_a_frozen_local_member(machines):
    _, b = set_up(machines, b="10.0.0.2 --replica")
    wait_for(b, "grep 10.0.0.1 /etc/raftfs/raftctl.env")
    get = "ETCDCTL_DIAL_TIMEOUT=1h raftctl get /app/limit 2>&1 || true"
    assert b.run(f"pid=$(cat /run/raftd.pid)\nkill -STOP $pid\n{get}\nkill -CONT $pid") == "10\n"


def test_rights_add_up_and_a_second_group_names_what_is_lost(machines):
    (a,), b, c = set_up(machines), machines["b"], machines["c"]
    a.run("for name in db extra later; do raftctl put /$name/key $name; done")

    def readable(machine):
        return machine.run("for key in /db/key /extra/key /later/key; do raftctl get $key 2>/dev/null || true; echo; done").split()

    c.run("ssh a raftctl invite one --mount-only --prefix /db --prefix /app | raftctl join\ngrep -x 10 /mnt/raftfs/limit")
    b.run("ssh a raftctl invite web --mount-only --uses 2 --read-write --prefix /db --prefix /extra | raftctl join")
    assert (readable(b), readable(c)) == (["db", "extra"], ["db"])

    a.run("raftctl user grant --group web /later\nraftctl user grant --group web /db\nraftctl user grant mount-one /extra")
    assert (readable(b), readable(c)) == (["db", "extra", "later"], ["db", "extra"])
    b.run("raftctl put /db/key db")
    assert "denied" in refusal(b, "raftctl put /later/key 0") and "denied" in refusal(c, "raftctl put /extra/key 0")
    assert 'no machine group "we"' in refusal(a, "raftctl user grant --group we /db")
    assert "no user" in refusal(a, "raftctl user grant one /db")

    output = b.run("ssh a raftctl invite other --mount-only --uses 2 --prefix /later | raftctl join 2>&1")
    assert sorted(re.findall(r"which may not (\w+ /\w+)", output)) == ["write /db", "write /extra"] and readable(b) == ["later"]
    a.run("\n".join(re.findall(r"run on a voter: (.*)", output)))
    assert readable(b) == ["db", "extra", "later"]


def test_an_extra_address_of_the_machine_comes_with_advice_to_listen_there(machines):
    install(machines, "a")
    a, get = machines["a"], "(set -a; . /etc/raftfs/raftctl.env; ETCDCTL_ENDPOINTS=https://10.0.0.9:2379 raftctl ls /)"
    output = a.run("ip address add 10.0.0.9/24 dev eth0\nraftctl init a 10.0.0.1 --san 10.0.0.9,10.0.0.10,lb.example 2>&1")
    ((address, line),) = re.findall(r"names (\S+), but raftd does not listen there; .* the line (\S+)", output)
    assert address == "10.0.0.9"
    a.run(f"echo {line} >>/etc/default/raftd\nsystemctl restart raftd")
    wait_for(a, get)
    assert "does not listen" not in a.run("raftctl renew --san 10.0.0.9 2>&1")
