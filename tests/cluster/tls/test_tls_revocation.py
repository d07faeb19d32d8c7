# SPDX-License-Identifier: Apache-2.0
"""A revocation reaches every connection, however it was established. test_tls_setups.py covers the forms of lists."""

import contextlib
import socket
import ssl

import h2c
import kv
import pki
import pytest
import servers
from pki import pem, revocation_list
from tls_setups import Files, Member, Setup, alice, mallory, middle, names_mallory, names_none, plain, replace, revoking, root
from waiting import wait_until

CHECK_SECONDS = 2  # raftd checks its files at this interval
HELLO = h2c.PREFACE + bytes.fromhex("000000040000000000")


def has_ended(channel):
    try:
        kv.get(channel, b"k")
    except (h2c.CallFailed, ssl.SSLError, ConnectionError):
        return True
    return False


class Resuming:
    """A context for h2c.Channel that offers the session of an earlier connection."""

    def __init__(self, node, context):
        self.context = context
        with node.connect(context) as sock:
            sock.sendall(HELLO)
            assert sock.recv(1)  # a ticket arrives before the first response
            self.session = sock.session

    def wrap_socket(self, sock, server_hostname):
        return self.context.wrap_socket(sock, server_hostname=server_hostname, session=self.session)


@pytest.mark.parametrize("version", [ssl.TLSVersion.TLSv1_2, ssl.TLSVersion.TLSv1_3], ids=["TLS1.2", "TLS1.3"])
@pytest.mark.parametrize("place", ["crl", "ca"])
def test_a_resumed_session_ends_when_its_ca_is_revoked(raftd, tmp_path, clock, version, place):
    files = Files(revoking(names_none() if place == "crl" else b""), tmp_path)
    with Member(raftd, tmp_path, flags=files.flags, clock=clock) as node:
        resuming = Resuming(node, files.client([mallory(middle), middle()], version=version))
        with (
            h2c.Channel("127.0.0.1", node.tls_port, tls=resuming) as revoked,
            h2c.Channel("127.0.0.1", node.tls_port, tls=files.client([alice()])) as good,
        ):
            assert not has_ended(revoked) and not has_ended(good)
            replace(getattr(files, place), pem(root(), revocation_list(root(), middle())))
            clock.advance(CHECK_SECONDS)
            wait_until("the connection has ended", lambda: has_ended(revoked))
            assert not node.serves(resuming)
            assert not has_ended(good)


@pytest.mark.parametrize("version", [ssl.TLSVersion.TLSv1_2, ssl.TLSVersion.TLSv1_3], ids=["TLS1.2", "TLS1.3"])
@pytest.mark.parametrize("expiring", ["leaf", "CA", "copy of the CA"])
def test_a_session_is_not_resumed_after_its_chain_has_expired(raftd, tmp_path, clock, version, expiring):
    files = Files(plain(), tmp_path)
    short_lived = pki.ca("middle", root(), end=pki.DAY)
    chains = {
        "leaf": [pki.leaf("alice", root(), end=pki.DAY)],
        "CA": [alice(middle), short_lived],
        "copy of the CA": [alice(middle), short_lived, middle()],
    }
    with Member(raftd, tmp_path, flags=files.flags, clock=clock) as node:
        resuming = Resuming(node, files.client(chains[expiring], version=version))
        assert node.serves(resuming)
        clock.set_wall_ahead(2 * pki.DAY)
        assert node.serves(resuming) == (expiring == "copy of the CA")


def test_an_open_connection_ends_by_an_indirect_list(raftd, tmp_path, clock):
    files = Files(revoking(names_none()), tmp_path)
    with (
        Member(raftd, tmp_path, flags=files.flags, clock=clock) as node,
        h2c.Channel("127.0.0.1", node.tls_port, tls=files.client([mallory()])) as channel,
    ):
        assert not has_ended(channel)
        replace(files.crl, revocation_list(middle(), mallory(), extensions=[pki.scope(pki.INDIRECT)], entry=[pki.issued_by(root())]))
        clock.advance(CHECK_SECONDS)
        wait_until("the connection has ended", lambda: has_ended(channel))


def test_a_handshake_that_began_before_the_revocation_is_refused(raftd, tmp_path, clock):
    files = Files(revoking(names_none()), tmp_path)
    incoming, outgoing = ssl.MemoryBIO(), ssl.MemoryBIO()
    tls = files.client([mallory()]).wrap_bio(incoming, outgoing)
    with (
        Member(raftd, tmp_path, flags=files.flags, clock=clock) as node,
        clock.slowed(10),  # the handshake does not time out
        socket.create_connection(("127.0.0.1", node.tls_port), servers.CALL_SECONDS) as sock,
    ):
        while not tls.version():
            with contextlib.suppress(ssl.SSLWantReadError):
                tls.do_handshake()
                break  # the client's certificate is not sent yet
            sock.sendall(outgoing.read())
            incoming.write(sock.recv(65536))
        replace(files.crl, names_mallory())
        assert node.serves(files.client([alice()]))  # raftd has read the new list
        tls.write(HELLO)
        sock.sendall(outgoing.read())
        while received := sock.recv(65536):
            incoming.write(received)
            with contextlib.suppress(ssl.SSLError):
                assert not tls.read(), "raftd has responded"
        sock.close()  # raftd logs a refusal when the connection ends
        wait_until("raftd logs the refusal", lambda: "has been revoked" in node.log())


def test_a_revoked_member_is_cut_off_in_both_directions(raftd, tmp_path, clock):
    cluster = servers.Cluster(raftd, 2, tmp_path, kind=Member, clock=clock)
    files = []
    for node, own in zip(cluster, (alice(), mallory()), strict=True):
        (tmp_path / node.name).mkdir()
        files.append(Files(Setup([root()], [own], lists=names_none()), tmp_path / node.name))
        node.flags += files[-1].flags
    with cluster:
        replace(files[0].crl, pem(names_none(begin=-60), names_mallory()))
        clock.advance(CHECK_SECONDS)
        wait_until("n0 refuses n1's connections", lambda: "rejected connection on peer endpoint" in cluster[0].log())
        wait_until("n0 refuses to connect to n1", lambda: "the local certificate is revoked" in cluster[1].log())
        wait_until("no member has a leader", lambda: not any(node.ids()[1] for node in cluster))


@pytest.mark.parametrize("broken", ["key", "cert", "ca"])
def test_another_broken_file_delays_no_revocation(raftd, tmp_path, broken):
    files = Files(revoking(names_none()), tmp_path)
    with Member(raftd, tmp_path, flags=files.flags) as node:
        replace(getattr(files, broken), b"")
        replace(files.crl, names_mallory())
        assert not node.serves(files.client([mallory()]))
        assert node.serves(files.client([alice()]))


def test_a_damaged_file_only_adds_revocations(raftd, tmp_path):
    files = Files(revoking(names_mallory()), tmp_path)
    with Member(raftd, tmp_path, flags=files.flags) as node:
        for content in (b"", names_none()[:100], pem(names_none())[:100]):
            replace(files.crl, content)
            assert not node.serves(files.client([mallory()])) and node.serves(files.client([alice()]))
        files.crl.unlink()
        assert not node.serves(files.client([mallory()])) and node.serves(files.client([alice()]))
        replace(files.crl, pem(revocation_list(root(), alice())) + pem(names_mallory())[:100])
        assert not node.serves(files.client([mallory()])) and not node.serves(files.client([alice()]))
        assert "crl.pem: the file has a truncated or corrupt block" in node.log()
        node.stop()
        with pytest.raises(servers.ServerError, match="revocations may be missing"):
            node.start()


def test_a_list_that_expires_later_is_reported(raftd, tmp_path, clock):
    files = Files(revoking(names_mallory(end=pki.DAY)), tmp_path)
    with Member(raftd, tmp_path, flags=files.flags, clock=clock) as node:
        assert "is past its next update" not in node.log()
        clock.set_wall_ahead(2 * pki.DAY)
        assert not node.serves(files.client([mallory()])) and node.serves(files.client([alice()]))
        assert "is past its next update" in node.log()


def test_a_list_at_a_port_without_client_certificates_is_reported(raftd, tmp_path):
    files = Files(plain(lists=names_mallory()), tmp_path)
    flags = [f"--cert-file={files.cert}", f"--key-file={files.key}", f"--client-crl-file={files.crl}", "--peer-auto-tls"]
    with Member(raftd, tmp_path, flags=flags) as node:
        assert "--client-crl-file has no effect" in node.log()


def test_repeated_revocation_files_all_apply_and_are_renewed_one_by_one(raftd, tmp_path, clock):
    files = Files(revoking(names_mallory()), tmp_path)
    (tmp_path / "elsewhere").mkdir()  # the sandbox must allow its directory too
    second = tmp_path / "elsewhere/second.crl"
    replace(second, names_none())
    with Member(raftd, tmp_path, flags=[*files.flags, f"--client-crl-file={second}"], clock=clock) as node:
        assert not node.serves(files.client([mallory()])) and node.serves(files.client([alice()]))
        replace(files.crl, b"half written")
        replace(second, revocation_list(root(), alice()))
        clock.advance(CHECK_SECONDS)
        wait_until("the second file is renewed", lambda: not node.serves(files.client([alice()])))
        assert not node.serves(files.client([mallory()])) and node.serves(files.client([pki.leaf("bob", root())]))
