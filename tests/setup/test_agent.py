# SPDX-License-Identifier: Apache-2.0
"""The agent, the limits of the signer, extra names, the certificates of programs, and groups of hosts."""

import json
import pathlib

import deployments
import preload
import programs
import pytest
from deployments import DAY, MOUNT_ONLY, check_one_new_ca, host_name, read, renew_all, set_up
from walkthrough import install, refusal, wait_for

calendar = deployments.calendar  # a fixture

pytestmark = pytest.mark.full
DEFAULTS = "/etc/raftfs/raftctl.env"
AS_NOBODY = "setpriv --reuid=65534 --regid=65534 --clear-groups"
METRICS = "curl -fsS --cacert /etc/raftfs/ca.pem --cert /etc/raftfs/root.pem --key /etc/raftfs/root.key https://127.0.0.1:2379/metrics"


def agent_connections(machine):
    return machine.run('ss -Htnp state established | grep "pid=$(cat /run/raftfs-renew.pid)," || true').splitlines()


def extra_names(machine):
    return machine.run("openssl x509 -in /etc/raftd/member.pem -noout -ext subjectAltName").strip().split(", ")[3:]


def test_one_connection_brings_new_members_and_a_rotation_to_agents_without_the_key(machines):
    shells = a, admin = set_up(machines, admin=MOUNT_ONLY)
    old = read(a, "/etc/raftd/ca.pem")
    a.run("systemctl stop raftfs-renew\nunshare -m sh -c 'mount -t tmpfs tmpfs /etc/raftd; exec raftctl renew --watch' >agent.log 2>&1 &")
    wait_for(a, f"{METRICS} | grep -E '^grpc_server_started_total.*Certificates.* ([4-9]|[1-9][0-9])$' | grep Watch")
    (connection,) = agent_connections(admin)
    install(machines, "b")
    machines["b"].run("ssh a raftctl invite b 10.0.0.2 | raftctl join")
    wait_for(admin, f"grep 10.0.0.2 {DEFAULTS}")
    wait_for(a, f"grep =https://127.0.0.1:2379,https://10.0.0.2:2379 {DEFAULTS}")
    assert [line.split()[2] for line in agent_connections(admin)] == [connection.split()[2]]
    a.run("raftctl rotate-ca --timeout 50s")  # no file is touched, and the next regular report is an hour away
    check_one_new_ca([*shells, machines["b"]], old)
    assert "raftfs-signer.service renews" in a.run("cat agent.log")


def test_an_expired_machine_finds_a_signer_through_a_member_without_one(calendar, machines):
    _, _, admin = set_up(machines, b="10.0.0.2 --replica", admin=f"{MOUNT_ONLY} --lifetime 1d")
    admin.run("systemctl stop raftfs-renew")
    calendar.skip(2 * DAY)
    forget = f"sed -i '/^RAFTFS_ALL/d; s|^ETCDCTL_ENDPOINTS=.*|ETCDCTL_ENDPOINTS=https://10.0.0.2:2379|' {DEFAULTS}"
    assert "10.0.0.1" in admin.run(f"{forget}\nraftctl endpoints 10.0.0.2")
    renew_all([admin], lambda: admin.run(f"{forget}\nsed -i '/^#/d' {DEFAULTS}\nsystemctl start raftfs-renew"))


def test_an_agent_without_unix_sockets_renews_through_a_local_name(calendar, machines, tmp_path):
    a, b = set_up(machines, b=MOUNT_ONLY)
    library = preload.build(pathlib.Path(__file__).with_name("mdns_preload.c"), tmp_path)
    a.run("raftctl renew --san a.local")
    b.run(f"systemctl stop raftfs-renew\nsed -i '/^#/d; s/10.0.0.1/a.local/' {DEFAULTS}")
    calendar.skip(200 * DAY)
    variables = f"RAFTFS_FORBID_UNIX_SOCKETS=yes LD_PRELOAD={library} ASAN_OPTIONS=$ASAN_OPTIONS:verify_asan_link_order=0"
    renew_all([b], lambda: b.run(f"{variables} raftctl renew --watch 2>agent.log &"))
    b.run("grep 'no Unix sockets' agent.log")


def test_a_machine_cannot_exceed_the_lifetime_of_its_invitation(machines):
    _, b = set_up(machines, b=f"{MOUNT_ONLY} --lifetime 10d")
    assert "limited to 10d" in refusal(b, "raftctl renew --lifetime 11d")
    b.run(f"raftctl renew --lifetime 1d\nraftctl renew --lifetime 10d\nopenssl x509 -in /etc/raftfs/mount.pem -checkend {9 * DAY}")
    b.run(f"ssh a raftctl invite b {MOUNT_ONLY} --lifetime 20d | raftctl join\nraftctl renew --lifetime 20d")


def test_the_signer_checks_the_invitation_and_then_the_type_of_the_key(machines):
    (a,), b = set_up(machines), machines["b"]
    a.run("raftctl invite b --mount-only >revoked\nraftctl invite b --mount-only >open")
    b.run("mkdir /etc/raftfs")
    for options in "EC -pkeyopt ec_paramgen_curve:secp256k1", "RSA -pkeyopt rsa_keygen_pubexp:4294967297":
        b.run(f"openssl genpkey -algorithm {options} -out /etc/raftfs/mount.key.new")
        assert "was revoked" in refusal(b, "ssh a cat revoked | raftctl join")
        assert "P-256" in refusal(b, "ssh a cat open | raftctl join")
    b.run("openssl genpkey -algorithm RSA -out /etc/raftfs/mount.key.new\nssh a cat open | raftctl join")


def test_extra_names_survive_renewals_and_a_move(calendar, machines):
    install(machines, "ab")
    a, b, admin = machines["a"], machines["b"], machines["admin"]
    assert "without a scheme" in refusal(a, "raftctl init --san https://lb", 2)
    a.run("raftctl init --san lb.example --san 10.0.0.9")
    b.run("ssh a raftctl invite b 10.0.0.2 --replica | raftctl join --san lb.example,10.0.0.9")
    assert "only mounts" in refusal(admin, "ssh a raftctl invite web --mount-only | raftctl join --san lb.example", 2)
    renew_all([a, b], lambda: calendar.skip(200 * DAY))
    b.run(f"{programs.peer('raftctl-e79a464')} renew\nip address add 10.0.0.5/24 dev eth0\nraftctl member move 10.0.0.5")
    for machine in a, b:
        assert extra_names(machine) == ["DNS:lb.example", "IP Address:10.0.0.9"]
        machine.run("raftctl renew --san other.example\nraftctl renew\necho 127.0.0.1 other.example >>/etc/hosts")
        assert extra_names(machine) == ["DNS:other.example"]
        wait_for(machine, METRICS.replace("127.0.0.1", "other.example").replace("root.", "mount.").replace("metrics", "livez"))
        machine.run("raftctl renew --san=")
        assert extra_names(machine) == []


def test_a_program_renews_through_a_rotation_until_its_user_is_removed(calendar, machines):
    (a,), admin = set_up(machines), machines["admin"]
    a.run(
        "raftctl user add app /app --no-password\nfor user in app root mount-a; do raftctl certificate $user tls --days 10 --renewable; done"
    )
    a.run("raftctl user add old /app --no-password\nraftctl certificate old tls --days 1 --renewable\nraftctl certificate plain tls")
    admin.run("scp -r a:tls /srv/tls\nchown -R 65534 /srv/tls\ncd /srv")
    renew = f"{AS_NOBODY} raftctl renew-certificate {{}} tls --endpoints 10.0.0.1:2379".format
    get = "raftctl get /app/limit --endpoints 10.0.0.1:2379 --cacert tls/ca.pem --cert tls/app.pem --key tls/app.key"
    assert admin.run(renew("app")) == ""
    calendar.skip(6 * DAY)
    assert admin.run(renew("app")) == "wrote tls/app.pem\n"
    admin.run(f"openssl x509 -in tls/app.pem -checkend {15 * DAY}\nopenssl x509 -in tls/app.pem -checkend {17 * DAY}  # fails")
    assert "--renewable" in refusal(admin, renew("plain"))
    for user, reason in ("root", "not renewed"), ("mount-a", "not renewed"), ("old", "has expired"), ("none", "is missing"):
        assert reason in refusal(admin, renew(user))

    assert "app" in refusal(a, "raftctl rotate-ca")
    as_in_a_container = renew("app").replace(AS_NOBODY, "setpriv --bounding-set=-fowner")
    assert admin.run(f"{as_in_a_container}\nstat -c %u tls/app.pem") == "wrote tls/ca.pem\nwrote tls/app.pem\n65534\n"
    a.run("raftctl rotate-ca --programs-ready")
    admin.run(get)
    assert admin.run(renew("app")) == "wrote tls/ca.pem\n"
    assert admin.run("cat tls/ca.pem") == read(a, "/etc/raftfs/ca.pem")
    a.run("raftctl user remove app")
    assert "does not exist" in refusal(admin, renew("app") + " --force")


def test_the_hosts_of_a_group_join_alone_and_are_removed_when_silent(calendar, clock, machines):
    a, admin = set_up(machines, admin=MOUNT_ONLY)
    b, c, d = (machines[name] for name in "bcd")
    join, get = "ssh a cat group | raftctl join", "ETCDCTL_COMMAND_TIMEOUT=2s raftctl get /app/limit"
    assert "needs --mount-only" in refusal(a, "raftctl invite web 10.0.0.2 --replica --uses 2", 2)
    a.run(f"raftctl invite web {MOUNT_ONLY} --uses 2 --valid 30d >group")
    for machine in b, b, c, c:
        assert "installed the certificates of web-" in machine.run(f"{join}\n{get}")
    assert "all 2 uses" in refusal(d, join)
    assert "denied" in refusal(b, "raftctl put /app/limit 0")
    listed = {row["name"]: (row["state"], row["uses_left"]) for row in json.loads(a.run("raftctl invitations --json"))}
    assert listed == {"admin": ("used", 0), "web": ("used", 0)}

    for machine in c, admin:
        machine.run("systemctl stop raftfs-renew")
    assert a.run("raftctl user prune web --silent 1h") == ""
    calendar.skip(4 * DAY)
    for outage in 0, 4 * DAY:  # first only the wall clock has jumped
        clock.advance(outage)
        wait_for(b, "raftctl renew")
        assert "kept 1 silent machine" in a.run(f"{calendar.raftctl} user prune web --silent 1h")
    for _ in range(8):
        clock.advance(3600)
        wait_for(b, "raftctl renew")
    assert a.run("raftctl user prune web --silent 10h") == ""
    assert a.run("raftctl user prune web --silent 1h --dry-run") == f"would remove {host_name(c)}\n"
    c.run(get)
    assert f"removed {host_name(c)}" in a.run("raftctl user prune web --silent 1h")
    assert "revoked" in refusal(c, get)
    for machine in b, admin:
        machine.run(get)
    a.run(f"raftctl invite web {MOUNT_ONLY} --read-write --uses 5 --valid 30d >group")
    assert "other rights" in refusal(b, join)
    a.run("raftctl invitations revoke web")
    assert "was revoked" in refusal(d, join)


def test_clones_in_a_group_are_separate_hosts_and_removed_machines_are_none(machines):
    a, b = set_up(machines, b="10.0.0.2")
    c, d = machines["c"], machines["d"]
    install(machines, "cd")
    a.run(f"raftctl invite web {MOUNT_ONLY} --uses 2 >group")
    for machine in c, d:
        machine.run("ssh a cat group | raftctl join\nraftctl sync /app /srv/app --name image 2>sync.log &")
        wait_for(a, f"raftctl rollout /app | grep 'applied.* mount-{host_name(machine)} '")
    for machine in a, b:
        machine.run(f"raftctl sync /app /srv/app --name {'a' if machine is a else 'b'} 2>sync.log &")
    wait_for(a, "test $(raftctl rollout /app | grep -c applied) = 4")
    a.run(f"raftctl user remove mount-{host_name(c)}\nraftctl member remove b")
    assert [row["host"] for row in json.loads(a.run("raftctl rollout /app --json"))] == ["a", f"image~mount-{host_name(d)}"]
    a.run("mkdir next\necho 11 >next/limit\nraftctl publish next /app --wait")
