# SPDX-License-Identifier: Apache-2.0
"""raftctl init, invite, join, renew and member replace: interruptions, mistakes and lost machines. The pages test the usual way."""

import itertools
import re

import pytest
from walkthrough import init_cluster, install, on_first_member, refusal, stored, voters, wait_for

AS_NOBODY = "setpriv --reuid=65534 --regid=65534 --clear-groups"
WIPE = """
if grep -q ' /mnt/raftfs ' /proc/mounts; then umount /mnt/raftfs; fi
for unit in raftfs-members raftfs-renew raftfs-signer raftd; do systemctl stop $unit; done
rm -rf /var/lib/raftd /etc/raftd /etc/raftfs /etc/systemd/system/mnt-raftfs.mount.d
"""
EXPIRE = """
systemctl stop raftfs-renew
systemctl stop raftfs-signer
for file in /etc/raftd/member.pem /etc/raftfs/{mount,root}.pem; do
    openssl x509 -in $file -x509toreq -key ${file%.pem}.key -copy_extensions copy -out request.pem
    openssl x509 -req -in request.pem -copy_extensions copy -CA /etc/raftd/ca.pem -CAkey /etc/raftd/ca.key -set_serial 1 -days -1 -out $file
done
systemctl stop raftd
"""
FILES = "find /etc/raftd /etc/raftfs -type f ! -name '*.lock' -exec sha256sum {} + 2>/dev/null | sort || true"


@pytest.fixture
def first(machines):
    """The machine a after raftctl init, with the key /limit. raftd is installed on b and c too."""
    install(machines, "abc")
    machines["a"].run("raftctl init\necho 10 >/mnt/raftfs/limit")
    return machines["a"]


def test_founders_and_joiners_compare_their_hashes(machines, first):
    machines["b"].run("ssh a raftctl invite b 10.0.0.2 | raftctl join")
    for name in "ab":
        machines[name].run("grep -x ETCD_CORRUPT_CHECK_TIME=6h /etc/raftd/cluster.env")


@pytest.mark.full
def test_join_is_killed_at_each_step_and_run_again(machines, first, killed_at):
    a, b = first, machines["b"]
    b.run("ssh a raftctl invite b 10.0.0.2 >invitation")
    a.run("umount /mnt/raftfs\nsystemctl stop raftd\ncp -a /var/lib/raftd alone")
    for step in itertools.count(1):
        a.run("systemctl stop raftd\nrm -r /var/lib/raftd\ncp -a alone /var/lib/raftd\nsystemctl start raftd")
        if not killed_at(b, step, "join invitation"):
            break
        on_first_member(a, f"etcdctl put /step {step}")  # going from one voter to two never costs the quorum
        assert b.run("raftctl join invitation >log 2>&1 || cat log\ncat /mnt/raftfs/.linearizable/step") == str(step)
        assert voters(a) == ["a", "b"]
        b.run(WIPE)
    assert step > 15


@pytest.mark.full
def test_join_is_killed_again_and_again_with_new_invitations(machines, first, killed_at):
    c = machines["c"]
    machines["b"].run("ssh a raftctl invite b 10.0.0.2 | raftctl join")
    for step in itertools.count(1):
        c.run("ssh b raftctl invite c 10.0.0.3 >invitation")
        if not killed_at(c, step, "join invitation"):
            break
    assert voters(first) == ["a", "b", "c"]
    first.run("systemctl stop raftd")
    wait_for(c, "echo 11 >/mnt/raftfs/limit")


@pytest.mark.full
def test_init_from_an_embedded_store_is_killed_at_each_step_and_run_again(machines, killed_at):
    a, command = machines["a"], "init --from /var/lib/raftfs"
    install(machines, "a")
    a.run("mkdir mnt\nraftfs mnt\necho 10 >mnt/limit\numount mnt\nraftctl embedded stop")
    for step in itertools.count(1):
        if not killed_at(a, step, command):
            break
        a.run(f"flock /var/lib/raftfs/data/lock true\nraftctl {command}\ngrep -x 10 /mnt/raftfs/limit")
        assert "denied" in refusal(a, "raftctl get /limit --cert /etc/raftd/member.pem --key /etc/raftd/member.key")
        a.run(WIPE)
    assert step > 15


@pytest.mark.full
def test_another_users_embedded_store_becomes_the_first_member(machines):
    a, b = machines["a"], machines["b"]
    install(machines, "ab")
    as_owner = f"XDG_DATA_HOME=/srv/home {AS_NOBODY}"
    a.run("install -d -o 65534 /srv/home\nmkdir mnt\nXDG_DATA_HOME=/srv/home raftfs mnt\necho 9 >mnt/limit\necho 10 >mnt/limit")
    assert "is running" in refusal(a, "raftctl init --from /srv/home/raftfs")
    assert "not a private store" in refusal(a, "raftctl init --from /srv")
    a.run("umount mnt\nXDG_DATA_HOME=/srv/home raftctl embedded stop\nchown -R 65534:65534 /srv/home\nraftctl init --from /srv/home/raftfs")
    assert a.run(f"find /srv/home ! -user 65534\n{as_owner} raftctl check /srv/home/raftfs/data >/dev/null\nls /var/lib/raftd") == "lock\nmember\n"

    b.run("ssh a raftctl invite b 10.0.0.2 | raftctl join\necho 11 >/mnt/raftfs/limit")
    assert len(b.run("raftctl log /limit").splitlines()) == 3
    a.run("raftctl init --from /srv/home/raftfs\nraftctl snapshot save backup")
    assert "already holds data" in refusal(a, "raftctl init --from backup")
    assert stored(a, "/limit") == "11"

    # All members are lost. The backup brings the data back, and the CA stays.
    b.run("systemctl stop raftd\nrm -r /var/lib/raftd/member")
    a.run("systemctl stop raftd\nrm -r /var/lib/raftd/member\nraftctl init --from backup")
    b.run("ssh a raftctl invite b 10.0.0.2 | raftctl join")
    assert (voters(b), stored(b, "/limit")) == (["a", "b"], "11")


@pytest.mark.full
def test_without_a_quorum_the_advice_leads_to_the_runbook(machines):
    a = machines["a"]
    init_cluster(machines)
    for name in "bc":
        machines.power_off(name)
    wait_for(a, "raftctl status | grep no_quorum:.*reaches.1")
    on_test_clock = "env $GUIDE_SERVICE_ENVIRONMENT"  # a stall does not use up the fixed timeouts of the quorum check
    for output in refusal(a, "raftctl status", status=2), refusal(a, f"{on_test_clock} raftctl member replace c --timeout 1s"):
        assert re.search('(?i)start the missing.*lost for good, see "Lost quorum" in doc/guide/backup.md', output), output
        assert "member replace" not in output and "force" not in output


@pytest.mark.full
def test_expired_certificates_are_renewed_and_the_first_machine_is_replaced(machines):
    a, b, c = (machines[name] for name in "abc")
    init_cluster(machines)
    assert "is running" in refusal(b, "raftctl member replace a")
    assert "no member x" in refusal(b, "raftctl member replace x")
    a.run("systemctl stop raftd\nrm -r /var/lib/raftd/member")
    a.run("systemctl start raftd  # fails: it must not found a second cluster")
    assert "has no data" in refusal(a, "raftctl init")
    assert "member replace a" in refusal(a, "ssh b raftctl invite a 10.0.0.1 | raftctl join")

    for machine in b, c:
        machine.run(EXPIRE)
    for machine in b, c:
        machine.run("systemctl start raftd &")
    wait_for(b, "ETCDCTL_COMMAND_TIMEOUT=1s raftctl log / 2>&1 | grep expired")
    for machine in b, c:
        machine.run("raftctl renew\nsystemctl start raftfs-signer")
    wait_for(c, "echo 11 >/mnt/raftfs/app/limit")

    a.run(f"{WIPE}\nssh b raftctl member replace a >/dev/null\nssh b raftctl member replace a 10.0.0.1 | raftctl join")
    assert (voters(a), stored(a, "/app/limit")) == (["a", "b", "c"], "11")


@pytest.mark.full
def test_an_unreachable_or_unused_invitation_leaves_the_quorum(machines, first):
    b, c = machines["b"], machines["c"]
    first.run("raftctl invite unused 10.0.0.9 >/dev/null")
    assert len(first.run("raftctl member list").splitlines()) == 2

    # Only b itself can resolve its name, so the leader cannot connect to it.
    b.run("echo 10.0.0.2 b.test >>/etc/hosts\nssh a raftctl invite b b.test >invitation")
    first.run("echo 10.0.0.9 b.test >>/etc/hosts")
    assert "port 2380" in refusal(b, "raftctl join invitation --timeout 3s")
    assert "has not finished joining" in refusal(c, "ssh a raftctl invite c 10.0.0.3 | raftctl join --timeout 1s")
    first.run("echo 11 >/mnt/raftfs/limit\nsed s/10.0.0.9/10.0.0.2/ /etc/hosts >hosts\ncat hosts >/etc/hosts")
    b.run("raftctl join invitation\ngrep -x 11 /mnt/raftfs/.linearizable/limit")

    b.run("systemctl stop raftd")
    assert "BEGIN" not in refusal(first, "raftctl invite c 10.0.0.3 --timeout 1s")


@pytest.mark.full
def test_existing_data_and_files_are_never_overwritten(machines, first):
    b, c = machines["b"], machines["c"]
    join_b, before = "ssh a raftctl invite b 10.0.0.2 | raftctl join", first.run(FILES)
    assert "already member a" in first.run("raftctl init")
    assert "already member a" in refusal(first, "raftctl init other")
    assert "already member a" in refusal(first, "raftctl invite b 10.0.0.2 | raftctl join")
    assert "only mounts" in refusal(first, "raftctl invite web --mount-only | raftctl join")
    assert "already has a member a" in refusal(first, "raftctl invite a --mount-only")
    assert "address of member a" in refusal(first, "raftctl invite b 10.0.0.1")
    assert first.run(FILES) == before

    b.run("systemctl start raftd\nsystemctl start mnt-raftfs.mount\necho mine >/mnt/raftfs/x")
    assert "already mounted" in refusal(b, join_b)
    b.run("umount /mnt/raftfs")
    for command in join_b, "raftctl init":
        assert "did not set up" in refusal(b, command)
    assert (b.run("raftctl get /x").strip(), b.run(FILES)) == ("mine", "")
    b.run(f"{WIPE}\nprintf 'ETCD_NAME=old\\r\\n' >/etc/default/raftd")
    assert "sets ETCD_NAME" in refusal(b, join_b)

    c.run("raftctl init")
    assert "another cluster" in refusal(c, "ssh a raftctl invite c 10.0.0.3 | raftctl join")

    b.run(f"rm /etc/default/raftd\n{join_b}")
    wait_for(first, "raftctl member remove b")
    assert "was removed" in refusal(b, join_b)
    assert (voters(first), stored(first, "/limit")) == (["a"], "10")


def test_mistakes_are_explained(machines):
    a = machines["a"]
    a.run("umask 077\nsystemd-sysusers raftd.conf\nip address add 10.1.0.1/24 dev eth0")
    assert "(10.0.0.1, 10.1.0.1)" in refusal(a, "raftctl init", 2)
    assert "does not have the cluster's CA" in refusal(a, "raftctl invite b 10.0.0.2")
    a.run("raftctl init a 10.0.0.1")
    for arguments, text in {
        "invite b": "needs an ADDRESS",
        "invite b,c 10.0.0.2": "not a valid NAME",
        "invite b 10.0.0.2:2380": "not a valid ADDRESS",
        "invite b 10.0.0.2 --prefix /app": "has all rights",
        "invite b --mount-only --prefix /a,allow_other": "cannot take a prefix",
        "certificate raftd-member dir": "must not",
    }.items():
        assert text in refusal(a, f"raftctl {arguments}", 2)
    assert "no invitation" in refusal(a, "raftctl join")
    a.run("raftctl certificate nobody .")
    assert "is not a user" in refusal(a, "raftctl status --cert nobody.pem --key nobody.key", 3)
    assert "No such file" in refusal(a, "raftctl join missing")
    assert "run it as root" in refusal(a, f"{AS_NOBODY} raftctl invite b 10.0.0.2")
    for arguments, status in ("log /", 1), ("ls", 1), ("du", 1), ("locks", 1), ("revert /app", 2):
        assert "root.key: only root may use" in refusal(a, f"{AS_NOBODY} raftctl {arguments}", status)
    assert "usage" in a.run(f"{AS_NOBODY} raftctl log --help")

    a.run("sed -i '1s/^/\\xef\\xbb\\xbf/; s/$/ \\r/' /etc/raftfs/raftctl.env\nraftctl log /")
    a.run("ETCDCTL_ENDPOINTS=https://10.0.0.1:2379 ETCDCTL_COMMAND_TIMEOUT=1s raftctl log /  # fails: endpoints turn the whole file off")
    a.run("echo nonsense >>/etc/raftfs/raftctl.env")
    assert "raftctl.env:7: expected NAME=VALUE" in refusal(a, "raftctl log /", 2)


@pytest.mark.full
def test_endpoints_turn_off_the_machines_certificate_and_the_error_names_its_options(first):
    ca, certificate = "--cacert /etc/raftfs/ca.pem", "--cert /etc/raftfs/root.pem --key /etc/raftfs/root.key"
    status = "ETCDCTL_COMMAND_TIMEOUT=1s raftctl status --endpoints"
    for endpoint in "https://10.0.0.1:2379", "10.0.0.1:2379":
        assert f"cluster, add {ca} {certificate}\n" in refusal(first, f"{status} {endpoint}", 2)
        first.run(f"raftctl status --endpoints {endpoint} {ca} {certificate}")
    assert f"cluster, add {certificate}\n" in refusal(first, f"{status} https://10.0.0.1:2379 {ca}", 2)
    assert "raftctl.env" not in refusal(first, f"{status} https://10.0.0.1:1", 2)


@pytest.mark.full
def test_a_private_directory_without_raftctl_env_leaves_the_default_endpoint(machines):
    install(machines, "a")
    machines["a"].run(f"mkdir -m 700 /etc/raftfs\nsystemctl start raftd\n{AS_NOBODY} raftctl ls /")
