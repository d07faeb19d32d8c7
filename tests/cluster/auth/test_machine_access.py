# SPDX-License-Identifier: Apache-2.0
"""raftd's side of the cluster's own certificates: the relay to the signer, restricted connections, and the removal of machines."""

import hashlib
import json
import re
import ssl
import subprocess
import time

import certificates
import h2c
import kv
import members
import pki
import pytest
import releases
import scraping
import servers
from admin import Admin
from h2c import field
from waiting import wait_until

REQUEST, NEXT = "/raftfs.Certificates/Request", "/raftfs.Certificates/Next"
DENIED, MACHINE = b"\0cert:denied/", b"\0cert:machine/"
VOTER, REPLICA, MOUNT_ONLY = 1, 2, 3
EXPIRED = {"begin": -2 * pki.DAY, "end": -pki.DAY}
RENEWAL = ("raftfs-renewal", "h2")


class Authority:
    """A CA as raftctl makes it. Each certificate has its own key."""

    def __init__(self, directory, name="raftfs CA 0123456789abcdef"):
        self.directory, self.own = directory / name, pki.ca(name, begin=-9 * pki.DAY)
        self.directory.mkdir()
        self.cert = self.directory / "ca.pem"
        self.cert.write_bytes(pki.pem(self.own))

    def issue(self, name, key=None, **dates):
        key = key or name
        pair = certificates.Pair(self.directory / f"{key}.pem", self.directory / f"{key}.key")
        pair.cert.write_bytes(pki.pem(pki.leaf(name, self.own, own_key=pki.key(key), **dates)))
        pair.key.touch(0o600)
        pair.key.write_bytes(pki.key(key).pem)
        return pair

    def client(self, name, protocols=("h2",), **how):
        return certificates.client_context(None, self.issue(name, **how), protocols)


class Member(servers.Node):
    def __init__(self, *arguments, ca, **others):
        super().__init__(*arguments, ca=ca, **others)
        self.tls = ca.client("root")


@pytest.fixture
def ca(tmp_path):
    return Authority(tmp_path)


@pytest.fixture
def member(raftd, tmp_path, ca, clock):
    with Member(raftd, tmp_path, ca=ca, clock=clock) as node:
        yield node


def key_id(name):
    return hashlib.sha256(pki.key(name).public).hexdigest()[:16].encode()


def connect(node, context):
    return h2c.Channel("127.0.0.1", node.client_port, tls=context)


def failure(attempt):
    try:
        attempt()
    except (h2c.CallFailed, OSError) as error:
        return str(error)
    return ""


def refusal(node, context, path=kv.RANGE, message=b"\x0a\x01k"):
    def attempt():
        with connect(node, context) as channel:
            channel.call(path, message)

    return failure(attempt)


# ---- the relay ----


def test_a_request_reaches_the_signer_without_a_quorum(raftd, tmp_path, clock):
    node = servers.without_quorum(raftd, tmp_path, clock=clock)
    try:
        node.start(wait=False)
        wait_until("it listens", node.can_connect)
        assert "no CA service runs" in failure(lambda: node.call(REQUEST))
        assert "too large" in failure(lambda: node.call(REQUEST, field(2, bytes(65537))))
        with node.channel() as signer, node.channel() as first, node.channel() as second:
            assert signer.call(NEXT) == b""
            with clock.slowed():
                first.send(REQUEST, field(2, b"first"))
                request = h2c.parse(signer.call(NEXT))
                assert request[2] == [b"first"]
                second.send(REQUEST, field(2, b"second"))
                assert h2c.parse(signer.call(NEXT, field(1, request[1][0]) + field(2, b"signed")))[2] == [b"second"]
                assert first.receive() == field(2, b"signed")
            clock.advance(10)
            assert "did not respond" in failure(second.receive)
            assert "no CA service runs" in failure(lambda: node.call(REQUEST))
            signer.send(NEXT)
            assert node.stop() == 0
    finally:
        node.close()


# ---- restricted connections ----


@pytest.mark.parametrize("version", [ssl.TLSVersion.TLSv1_2, ssl.TLSVersion.TLSv1_3], ids=["TLS1.2", "TLS1.3"])
def test_an_expired_certificate_or_an_invitation_can_only_request_a_certificate(member, ca, version):
    for context in ca.client("web", RENEWAL, **EXPIRED), ca.client("raftfs-invitation"), ca.client("raftfs-invitation", RENEWAL, **EXPIRED):
        context.maximum_version = version
        assert "no CA service runs" in refusal(member, context, REQUEST, b"")
        for path in kv.RANGE, NEXT, "/etcdserverpb.Auth/Authenticate":
            assert "can only request" in refusal(member, context, path)
        assert "can only request" in refusal(member, Resuming(member, context))
        for path in "/metrics", "/kv/k":
            assert scraping.get(member.client_port, path, context)[0] == 403
    assert not refusal(member, ca.client("web", RENEWAL))
    assert "expired" in refusal(member, ca.client("web", **EXPIRED), REQUEST, b"")


@pytest.mark.parametrize("days", [-900, 900])
def test_a_certificate_from_a_wrong_clock_can_only_request_a_certificate(member, ca, days):
    context = ca.client("web", RENEWAL, begin=days * pki.DAY, end=(days + 1) * pki.DAY)
    assert "no CA service runs" in refusal(member, context, REQUEST, b"")
    assert "can only request" in refusal(member, context)
    assert "can only request" in refusal(member, Resuming(member, context))


def test_a_renewal_that_a_wrong_clock_has_rejected_is_read_again(member, ca, clock):
    def presented():
        return Resuming(member, ca.client("web", end=20 * pki.DAY)).certificate

    old = presented()
    clock.set_wall_ahead(10 * pki.DAY)
    ca.issue(member.name, end=5 * pki.DAY)
    assert presented() == old
    clock.set_wall_ahead(0)
    assert presented() != old


def test_another_ca_makes_no_exception_for_expired_certificates(raftd, tmp_path, ca):
    own = Authority(tmp_path, "company CA")
    with Member(raftd, tmp_path, ca=own) as node:
        assert "alert certificate expired" in refusal(node, own.client("web", RENEWAL, **EXPIRED), REQUEST, b"")
        assert "unknown ca" in refusal(node, ca.client("web", RENEWAL, **EXPIRED), REQUEST, b"")


# ---- the deny list ----


class Resuming:
    """A context that offers the session of an earlier connection."""

    def __init__(self, node, context):
        self.context, self.session = context, None
        with connect(node, self) as channel:
            failure(lambda: kv.get(channel, b"k"))  # a ticket arrives before the first response
            self.session, self.certificate = self.socket.session, self.socket.getpeercert(binary_form=True)

    def wrap_socket(self, sock, server_hostname):
        self.socket = self.context.wrap_socket(sock, server_hostname=server_hostname, session=self.session)
        return self.socket


def test_the_signer_learns_the_newest_keys_of_removed_members(member, clock):
    def deny(name, *numbers):
        member.call(kv.TXN, b"".join(field(2, field(2, kv.put_message(DENIED + b"%016x" % number, name))) for number in numbers))

    def relayed():
        with member.channel() as signer, member.channel() as machine:
            signer.call(NEXT)
            with clock.slowed():
                machine.send(REQUEST, b"")
                return h2c.parse(signer.call(NEXT))[3][0]

    deny(b"replica", 1, 2)
    deny(b"host", 3)
    assert relayed() == b"%016x%016x" % (1, 2)
    for first in range(10, 10 + 2048, 128):
        deny(b"many", *range(first, first + 128))
    deny(b"voter", 4, 5, 6)
    keys = [int(key, 16) for key in re.findall(b".{16}", relayed())]
    assert (keys[:6], len(keys)) == ([4, 5, 6, 1, 2, first], 2048)


def test_a_denied_key_loses_its_connections_and_stays_out(member, ca):
    lost = ca.client("web")
    resuming = Resuming(member, lost)
    with connect(member, lost) as old, member.channel() as root:
        kv.get(old, b"k")
        for suffix in b"not an ID", b"0" * 16, b"f" * 16, key_id("web"):
            kv.put(root, DENIED + suffix, b"web")
        assert failure(lambda: kv.get(old, b"k")) and "revoked" in refusal(member, resuming) and resuming.session
    for _ in range(2):
        assert "revoked" in refusal(member, lost)
        assert "revoked" in refusal(member, ca.client("web", RENEWAL, **EXPIRED), REQUEST, b"")
        assert not refusal(member, ca.client("web", key="successor"))
        member.stop()
        member.start()
    member.call(kv.DELETE, field(1, DENIED + key_id("web")))
    assert not refusal(member, lost)


def keys_in(node):
    return [h2c.parse(row)[1][0] for row in h2c.parse(node.call(kv.RANGE, releases.ALL_KEYS)).get(2, [])]


def delete_range(node, key, end, depth):
    """Deletes a range by itself, or inside `depth` transactions. Returns the count and the previous keys of the response."""
    request = field(1, key) + field(2, end) + field(3, 1)
    for level in range(depth):
        request = field(2, field(4 if level else 3, request))
    response = h2c.parse(node.call(kv.TXN if depth else kv.DELETE, request))
    for level in reversed(range(depth)):
        response = h2c.parse(h2c.parse(response[3][0])[4 if level else 3][0])
    return response.get(2, [0])[0], [h2c.parse(row)[1][0] for row in response.get(3, [])]


@pytest.mark.parametrize("depth", [0, 1, 2])
def test_no_range_delete_lifts_a_denial(member, ca, depth):
    servers.wait_version_raised([member], servers.LEVEL)
    denial, invitation, machine, rotation = DENIED + key_id("web"), b"\0cert:invitation/d", MACHINE + b"d", b"\0cert:rotation"
    low, high = [b"\0a", b"\0cert"], [b"\0cert;", b"/file"]
    everything = [*low, denial, invitation, machine, rotation, *high]
    for key, end, deleted in (
        (b"\0", b"\0", low + high),  # etcdctl del "" --prefix
        (b"\0", MACHINE + b"z", low),
        (denial, b"\0", high),
        (b"\0cert:", b"\0cert;", [invitation, machine, rotation]),
        (b"\0cert:invitation/", b"\0cert:invitation0", [invitation]),  # raftctl rotate-ca
        (DENIED, kv.prefix_end(DENIED), []),
        (denial, denial + b"\0", []),
        (b"/", b"\0", [b"/file"]),
        (b"z", b"\0a", []),
    ):
        with member.channel() as root:
            for each in everything:
                kv.put(root, each, bytes(600_000 if each in (low[0], *high) else 0))  # the response is then built in steps
        assert delete_range(member, key, end, depth) == (len(deleted), deleted), (key, end)
        assert keys_in(member) == [each for each in everything if each not in deleted], (key, end)
    assert "revoked" in refusal(member, ca.client("web"))


@pytest.mark.full
def test_denials_of_release_0_4_outlast_range_deletes_after_an_upgrade(raftd, tmp_path, ca):
    def remove(name):
        add_machine(cluster[0], name, MOUNT_ONLY, [name])
        pair = ca.issue("root")
        words = ["user", "remove", f"mount-{name}", f"--endpoints={cluster[0].client_url}"]
        subprocess.run([released, *words, f"--cacert={ca.cert}", f"--cert={pair.cert}", f"--key={pair.key}"], check=True)

    released = releases.program("raftctl", "cd66bab")
    with servers.Cluster(releases.program("raftd", "cd66bab"), 3, tmp_path, kind=Member, ca=ca) as cluster:
        servers.wait_version_raised(cluster, 6)
        remove("before")
        cluster.stop()
        for node in cluster:
            node.program = raftd
        cluster.start()
        servers.wait_version_raised(cluster, servers.LEVEL)
        remove("after")
        cluster[0].call(kv.DELETE, releases.ALL_KEYS)
        assert len(kv.hashes(cluster, servers.PATIENCE_SECONDS)) == 1
        for node in cluster:
            assert all("revoked" in refusal(node, ca.client(name)) for name in ("before", "after"))


@pytest.mark.full
def test_a_denied_member_learns_nothing_but_its_removal(raftd, tmp_path, ca):
    with servers.Cluster(raftd, 3, tmp_path, kind=Member, ca=ca) as cluster:
        leader, lost = cluster.leader(), cluster.followers()[0]
        lost_id = lost.ids()[0]
        leader.call(kv.PUT, kv.put_message(DENIED + key_id(lost.name), b""))
        wait_until("both peers refuse it", lambda: lost.log_path.read_text().count("invite it again") >= 2)
        leader.call(kv.PUT, kv.put_message(b"secret", b"1"))
        assert not kv.value_in(lost.call(kv.RANGE, kv.get_message(b"secret", serializable=True)))
        assert "revoked" in failure(lambda: h2c.Channel("127.0.0.1", leader.peer_port, tls=ca.client(lost.name, ["raftd"])).call(kv.RANGE))
        members.insist(members.remove, leader, lost_id)
        members.wait_ended(lost)
        assert "permanently removed" in lost.log_path.read_text()


@pytest.mark.parametrize("name", ["raftfs CA 1", "company CA"])
def test_connections_end_with_their_ca_only_if_it_is_the_clusters_own(raftd, tmp_path, ca, clock, name):
    old = Authority(tmp_path, name)
    ca.cert.write_bytes(pki.pem(old.own, ca.own))
    with Member(raftd, tmp_path, ca=ca, clock=clock) as node, connect(node, old.client("web")) as stale, node.channel() as current:
        assert kv.get(stale, b"k") == kv.get(current, b"k")
        (tmp_path / "new").write_bytes(pki.pem(ca.own))
        (tmp_path / "new").replace(ca.cert)
        assert "unknown ca" in refusal(node, old.client("web"))
        for _ in range(2):
            clock.advance(31)
            kv.get(current, b"k")
        assert bool(failure(lambda: kv.get(stale, b"k"))) == name.startswith("raftfs")


# ---- raftctl ----


def admin_of(node, key="root"):
    pair = node.ca.issue("root", key)
    return Admin(node, f"--cacert={node.ca.cert}", f"--cert={pair.cert}", f"--key={pair.key}")


def add_machine(node, name, role, keys=(), days_left=300, is_overdue=False):
    """Writes what a signer writes."""
    now = int(time.time())
    record = field(1, role) + field(2, "127.0.0.1") + b"".join(field(3, key_id(key)) for key in keys)
    record += field(4, now + days_left * pki.DAY + 1800) + field(5, now + (-3600 if is_overdue else 3600))
    node.call(kv.PUT, kv.put_message(MACHINE + name.encode(), record))
    node.call("/etcdserverpb.Auth/UserAdd", field(1, f"mount-{name}") + field(3, field(1, 1)))


def notes_of(admin, *words):
    done = admin.attempt(*words)
    assert done.returncode == 0, done
    return done.stderr.decode()


def warnings(admin, ignored="no_signer"):
    report = json.loads(admin.attempt("status", "--json").stdout)
    return {p["code"]: p["message"] for p in report["problems"] if p["severity"] != "notice" and p["code"] != ignored}


def test_user_remove_denies_only_a_machine_that_is_no_member(member, ca):
    admin = admin_of(member)
    add_machine(member, "web", MOUNT_ONLY, ["web", "web"])
    add_machine(member, "n0", VOTER, ["n0", "root"])
    assert "user remove mount-web" in admin.refusal("member", "remove", "web")
    assert "only voter" in admin.refusal("member", "remove", "n0")
    assert "still a member" in notes_of(admin, "user", "remove", "mount-n0")
    members.add(member, f"https://127.0.0.1:{servers.free_port()}", learner=True)  # at the address of n0
    (learner,) = [row["id"] for row in admin.rows("member", "list") if row["role"] == "learner"]
    assert not notes_of(admin, "member", "remove", learner)
    assert not refusal(member, ca.client("web"))
    member.call("/etcdserverpb.Auth/UserDelete", field(1, "mount-web"))  # as an interrupted command leaves it
    assert "now refuses" in notes_of(admin, "user", "remove", "mount-web")
    assert "revoked" in refusal(member, ca.client("web"))
    assert "no user" in admin.refusal("user", "remove", "mount-other")


@pytest.mark.full
def test_user_remove_denies_more_keys_than_fit_in_one_transaction(member, ca):
    keys = [f"web{i}" for i in range(129)]
    add_machine(member, "web", MOUNT_ONLY, keys)
    assert "now refuses" in notes_of(admin_of(member), "user", "remove", "mount-web")
    for i in 0, 63, 64, 128:
        assert "revoked" in refusal(member, ca.client(keys[i]))


@pytest.mark.full
@pytest.mark.parametrize("leads", [False, True])
def test_a_member_can_remove_itself_with_its_own_certificate(raftd, tmp_path, ca, leads):
    with servers.Cluster(raftd, 3, tmp_path, ["--strict-reconfig-check=false"], kind=Member, ca=ca) as cluster:
        servers.wait_version_raised(cluster)
        gone = cluster.leader() if leads else cluster.followers()[0]
        add_machine(gone, gone.name, VOTER, [gone.name, "own root"])
        assert "rotate-ca" in notes_of(admin_of(gone, "own root"), "member", "remove", gone.name)
        members.wait_ended(gone)
        for node in cluster.running():
            node.wait_ready()
            assert "revoked" in refusal(node, ca.client("root", key="own root"))
            assert not admin_of(node).rows("user", "list")
            assert "no user" in admin_of(node).refusal("user", "remove", f"mount-{gone.name}")


def test_status_warns_if_machines_have_no_signer(member, clock):
    admin = admin_of(member)
    clock.advance(10)
    assert not warnings(admin, ignored=None)
    add_machine(member, "n0", VOTER)
    assert list(warnings(admin, ignored=None)) == ["no_signer"]
    with member.channel() as signer, clock.slowed():
        signer.send(NEXT, b"")
        wait_until("the warning ends", lambda: not warnings(admin, ignored=None))


def test_status_and_a_metric_show_machines_that_are_overdue_or_stranded(member, ca):
    admin, probe = admin_of(member), ca.client("probe", ["http/1.1"])
    add_machine(member, "n0", VOTER)
    add_machine(member, "short", MOUNT_ONLY, days_left=1)
    member.call(kv.PUT, kv.put_message(MACHINE + b"malformed", b"\xff"))
    ca.issue("root", end=2 * pki.DAY)  # normal with such short lifetimes
    assert not warnings(admin)
    add_machine(member, "web", MOUNT_ONLY, days_left=140, is_overdue=True)
    add_machine(member, "off", MOUNT_ONLY, days_left=-1, is_overdue=True)
    add_machine(member, "r", REPLICA, ["r"])
    assert warnings(admin) == {
        "machine_stranded": "set up as a member, but not in this cluster: r",
        "renewal_failing": "certificates are not being renewed on off (expired), web (140d left)",
    }
    assert scraping.scrape(member.client_port, probe)("raftd_certificate_renewals_failing") == 2
    for words in ("member", "remove", "r"), ("user", "remove", "mount-web"), ("user", "remove", "mount-off"):
        notes_of(admin, *words)
    assert not warnings(admin) and "revoked" in refusal(member, ca.client("r"))
