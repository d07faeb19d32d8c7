# SPDX-License-Identifier: Apache-2.0
"""raftd's side of the cluster's own certificates: the relay to the signer, restricted connections, and the removal of machines."""

import hashlib
import ssl

import certificates
import h2c
import kv
import members
import pki
import pytest
import scraping
import servers
from h2c import field
from waiting import wait_until

REQUEST, NEXT = "/raftfs.Certificates/Request", "/raftfs.Certificates/Next"
DENIED = b"\0cert:denied/"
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
    cluster = servers.Cluster(raftd, 2, tmp_path, clock=clock)
    node = cluster[0]
    try:
        node.start(wait=False)
        wait_until("it listens", node.can_connect)
        assert "no signer runs" in failure(lambda: node.call(REQUEST))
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
            assert "no signer runs" in failure(lambda: node.call(REQUEST))
            signer.send(NEXT)
            assert node.stop() == 0
    finally:
        cluster.close()


# ---- restricted connections ----


@pytest.mark.parametrize("version", [ssl.TLSVersion.TLSv1_2, ssl.TLSVersion.TLSv1_3], ids=["TLS1.2", "TLS1.3"])
def test_an_expired_certificate_or_an_invitation_can_only_request_a_certificate(member, ca, version):
    for context in ca.client("web", RENEWAL, **EXPIRED), ca.client("raftfs-invitation"), ca.client("raftfs-invitation", RENEWAL, **EXPIRED):
        context.maximum_version = version
        assert "no signer runs" in refusal(member, context, REQUEST, b"")
        for path in kv.RANGE, NEXT, "/etcdserverpb.Auth/Authenticate":
            assert "can only request" in refusal(member, context, path)
        assert "can only request" in refusal(member, Resuming(member, context))
        for path in "/metrics", "/kv/k":
            assert scraping.get(member.client_port, path, context)[0] == 403
    assert not refusal(member, ca.client("web", RENEWAL))
    assert "expired" in refusal(member, ca.client("web", **EXPIRED), REQUEST, b"")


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
            self.session = self.socket.session

    def wrap_socket(self, sock, server_hostname):
        self.socket = self.context.wrap_socket(sock, server_hostname=server_hostname, session=self.session)
        return self.socket


def test_a_denied_key_loses_its_connections_and_stays_out(member, ca):
    lost = ca.client("web")
    resuming = Resuming(member, lost)
    with connect(member, lost) as old, member.channel() as root:
        kv.get(old, b"k")
        for suffix in b"not an ID", b"0" * 16, b"f" * 16, key_id("web"):
            kv.put(root, DENIED + suffix, b"web")
        assert failure(lambda: kv.get(old, b"k")) and refusal(member, resuming) and resuming.session
    for _ in range(2):
        assert "revoked" in refusal(member, lost)
        assert "revoked" in refusal(member, ca.client("web", RENEWAL, **EXPIRED), REQUEST, b"")
        assert not refusal(member, ca.client("web", key="successor"))
        member.stop()
        member.start()
    member.call(kv.DELETE, field(1, DENIED + key_id("web")))
    assert not refusal(member, lost)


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
