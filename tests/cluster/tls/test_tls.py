# SPDX-License-Identifier: Apache-2.0
"""TLS on running members: certificate renewal under load, names in certificates, and migration from http to https."""

import contextlib
import re
import resource
import shutil
import socket
import ssl
import struct
import subprocess
import time

import certificates
import h2c
import kv
import members
import programs
import pytest
import servers
from h2raw import WINDOW_UPDATE, RawConnection, frame
from writers import IS_PACED, Writers


@pytest.fixture(scope="module")
def ca(tmp_path_factory):
    return certificates.Authority(tmp_path_factory.mktemp("ca") / "ca")


def connect(port, context):
    """Returns the server's certificate. Waits for the first byte from the server, which shows that the client was accepted."""
    with (
        socket.create_connection(("127.0.0.1", port), servers.CALL_SECONDS) as plain,
        context.wrap_socket(plain, server_hostname="127.0.0.1") as sock,
    ):
        sock.sendall(h2c.PREFACE + bytes.fromhex("000000040000000000"))
        assert sock.recv(1)
        return sock.getpeercert(True)


def expect_refusal(node, kind, port, context, words):
    with pytest.raises(ssl.SSLError):
        connect(port, context)
    line = f"rejected connection on {kind} endpoint .*{words}"
    members.wait_until(lambda: re.search(line, node.log_path.read_text()), f"the log of {node.name} to say {words}")


def etcdctl(node, pair, ca, *words):
    who = ["--cacert", ca.cert, "--cert", pair.cert, "--key", pair.key, "--endpoints", node.client_url]
    command = [programs.any_etcdctl(), f"--command-timeout={servers.CALL_SECONDS}s", *who, *words]
    done = subprocess.run(command, capture_output=True, text=True, timeout=servers.PATIENCE_SECONDS, check=False)
    return done.stdout if done.returncode == 0 else done.stderr.splitlines()[-1]


def test_health_is_served_over_both_http_versions(raftd, tmp_path, ca):
    """With TLS, curl and other clients negotiate HTTP/2."""
    if not shutil.which("nghttp"):
        pytest.skip("nghttp is missing; Debian's package nghttp2-client has it")
    alice = ca.issue("alice")
    with servers.Node(raftd, tmp_path, ca=ca) as node:
        for path, answer in (
            ("health", '{"health":"true","reason":""}'),
            ("livez?verbose", "[+]serializable_read ok\nok\n"),
            ("x", "404 page not found\n"),
        ):
            command = ["nghttp", f"--cert={alice.cert}", f"--key={alice.key}", f"{node.client_url}/{path}"]
            assert subprocess.run(command, capture_output=True, text=True, timeout=servers.PATIENCE_SECONDS, check=True).stdout == answer
        context = certificates.client_context(ca, alice, ["http/1.1"])
        with (
            socket.create_connection(("127.0.0.1", node.client_port)) as plain,
            context.wrap_socket(plain, server_hostname="127.0.0.1") as sock,
        ):
            sock.sendall(b"GET /health HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n")
            assert b"".join(iter(lambda: sock.recv(4096), b"")).endswith(b'{"health":"true","reason":""}')


def test_a_cluster_with_tls_everywhere(raftd, tmp_path, ca):
    with servers.Cluster(raftd, 3, tmp_path, ["--strict-reconfig-check=false"], ca=ca) as cluster:
        leader = cluster.leader()
        value = b"v" * 1000000
        kv.put(leader, b"k", value)
        assert all(kv.get(node, b"k") == value for node in cluster)
        leader.kill9()
        kv.put(cluster.leader(), b"k", b"after")
        leader.start()
        new = members.joiner(cluster, "n3")
        try:
            members.let_in(cluster[0], new)
            new.wait_ready()
            assert kv.get(new, b"k") == b"after"
            assert etcdctl(new, ca.issue("alice"), ca, "get", "k") == "k\nafter\n"
            assert not etcdctl(new, ca.issue("alice"), ca, "endpoint", "health", "--cluster").startswith("Error")
        finally:
            new.close()


def put_in_place(new, old):
    """Replaces the files as certbot does: each atomically, but one after the other."""
    for source, target in zip(new, old, strict=True):
        shutil.copy(source, f"{target}.new")
        shutil.move(f"{target}.new", target)


def test_certificate_renewal_drops_no_connection(raftd, tmp_path, ca, clock):
    pair = certificates.Pair(tmp_path / "cert.pem", tmp_path / "key.pem")
    put_in_place(ca.issue("first"), pair)
    files = [f"--{use}{kind}-file={path}" for use in ("", "peer-") for kind, path in (("cert", pair.cert), ("key", pair.key))]
    cluster = servers.Cluster(raftd, 3, tmp_path, ca=ca, clock=clock)
    for node in cluster:
        node.flags = [flag for flag in node.flags if not re.match("--(peer-)?(cert|key)-file", flag)] + files
    with cluster:
        clock.set_slowdown(10)  # no write fails because of an election
        with Writers(cluster.nodes, b"k", value_bytes=2000, is_paced=IS_PACED) as writers:
            for i in range(3):
                key = certificates.make_key(tmp_path / f"{i}.key")
                renewed = ca.issue(f"renewed {i}", key=key)
                put_in_place(renewed, pair)
                writers.wait_for_more(20)
                expected = ssl.PEM_cert_to_DER_cert(renewed.cert.read_text())
                assert all(connect(node.client_port, node.tls) == expected for node in cluster)
            (tmp_path / "nonsense").write_text("nonsense")
            (tmp_path / "nonsense").replace(pair.cert)  # in one step, so that it is logged once
            for _ in range(3):
                assert connect(cluster[0].client_port, cluster[0].tls) == expected
            writers.wait_for_more(20)
        assert not writers.failures
        writers.check(cluster)
        assert cluster[0].log_path.read_text().count("cert.pem: no usable certificate") == 1


def test_a_changed_ca_file_applies_to_new_connections(raftd, tmp_path):
    """Open connections stay. A corrupt or half-copied bundle is logged and ignored."""
    old, new = (certificates.Authority(tmp_path / name, name) for name in ("old", "new"))
    first = old.cert.read_text()
    half = first + new.cert.read_text()[:300]
    guests = {ca: certificates.client_context(None, ca.issue("guest")) for ca in (old, new)}
    with servers.Node(raftd, tmp_path, ca=old) as node, node.channel() as channel:
        kv.put(channel, b"k", b"v")
        expect_refusal(node, "client", node.client_port, guests[new], "unable to get local issuer certificate")
        for broken in ("nonsense", half):
            node.log_path.write_text("")
            old.cert.write_text(broken)
            assert connect(node.client_port, guests[old])
            with pytest.raises(ssl.SSLError):
                connect(node.client_port, guests[new])
            assert "ca.pem: no usable CA certificate" in node.log_path.read_text()
        old.cert.write_text(first + new.cert.read_text())
        assert connect(node.client_port, guests[new]) and connect(node.client_port, guests[old])
        old.cert.write_text(new.cert.read_text())
        assert connect(node.client_port, guests[new])
        with pytest.raises(ssl.SSLError):
            connect(node.client_port, guests[old])
        assert kv.get(channel, b"k") == b"v"  # on the original connection


def context_for(ca, version, ciphers="DEFAULT"):
    """Returns a client context that offers only this version and these ciphers."""
    context = certificates.client_context(ca, ca.issue("speaker"), ["h2", "raftd"])
    context.set_ciphers(ciphers)
    context.minimum_version = context.maximum_version = version
    return context


def test_only_configured_versions_and_ciphers_are_accepted(raftd, tmp_path, ca):
    """Checks both listeners. The cipher suites of TLS 1.3 are not configurable."""
    strong, other = (
        context_for(ca, ssl.TLSVersion.TLSv1_2, f"ECDHE-ECDSA-{cipher}") for cipher in ("AES256-GCM-SHA384", "AES128-GCM-SHA256")
    )
    newest = context_for(ca, ssl.TLSVersion.TLSv1_3)
    for at, (flag, let_in, refused, words) in enumerate((
        ("--tls-min-version=TLS1.3", [newest], [strong, other], "no allowed TLS version"),
        ("--tls-max-version=TLS1.2", [strong, other], [newest], "unsupported protocol|newer|version"),
        ("--cipher-suites=TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384", [strong, newest], [other], "no allowed cipher suite"),
    )):
        with servers.Node(raftd, tmp_path, f"n{at}", flags=[flag], ca=ca) as node:
            for kind, port in (("client", node.client_port), ("peer", node.peer_port)):
                for context in refused:
                    expect_refusal(node, kind, port, context, words)
                for context in let_in:
                    with socket.create_connection(("127.0.0.1", port)) as plain, context.wrap_socket(plain, server_hostname="127.0.0.1") as sock:
                        assert sock.selected_alpn_protocol()


def has_ended(channel):
    try:
        kv.get(channel, b"k")
    except h2c.CallFailed as why:  # the connection is reset if a request is in flight
        return str(why) == "connection closed" or isinstance(why.__cause__, (ConnectionError, ssl.SSLError))
    return False


def test_a_revoked_client_is_disconnected_and_cannot_reconnect(raftd, tmp_path, ca, clock):
    mallory = certificates.client_context(ca, ca.issue("mallory"))
    node = servers.Node(raftd, tmp_path, flags=[f"--client-crl-file={ca.crl}"], ca=ca, clock=clock)
    with node, node.channel() as channel, h2c.Channel("127.0.0.1", node.client_port, servers.PATIENCE_SECONDS, tls=mallory) as of_mallory:
        kv.put(of_mallory, b"k", b"v")
        assert kv.get(channel, b"k") == b"v"
        ca.revoke(certificates.Pair(ca.directory / "mallory.pem", None))
        clock.advance(2)  # raftd checks the files at this interval
        members.wait_until(lambda: has_ended(of_mallory), "mallory's connection to end")  # no new connection triggers the check
        expect_refusal(node, "client", node.client_port, mallory, "certificate revoked")
        assert kv.get(channel, b"k") == b"v"
        assert kv.revision(node)
        shutil.copy(certificates.Authority(tmp_path / "stranger", "stranger").crl, ca.crl)
        assert kv.revision(node)
        assert "was not issued by a trusted CA" in node.log_path.read_text()
        ca.write_crl()


def test_the_fastest_key_exchange_is_preferred(raftd, tmp_path, ca):
    """Other clients wait while a handshake is computed."""
    alice = ca.issue("alice")
    with servers.Node(raftd, tmp_path, ca=ca) as node:
        command = [
            "openssl",
            "s_client",
            "-connect",
            f"127.0.0.1:{node.client_port}",
            "-tls1_2",
            "-groups",
            "P-384:X25519:P-256",
            "-cert",
            alice.cert,
            "-key",
            alice.key,
        ]
        said = subprocess.run(
            command, stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=servers.PATIENCE_SECONDS, check=False
        ).stdout
        assert re.search(r"(Temp Key|Negotiated TLS1.3 group): X25519\b", said), said  # the wording depends on the version of OpenSSL


def logged_client(node, context):
    """Sends a MemberUpdate that changes nothing, and returns the client that the log records for it."""
    member_id = members.id_of(node)
    with h2c.Channel("127.0.0.1", node.client_port, servers.CALL_SECONDS, tls=context) as channel:
        channel.call("/etcdserverpb.Cluster/MemberUpdate", h2c.field(1, member_id) + h2c.field(2, node.peer_url))
    return re.findall(r"method=MemberUpdate client=(.+) event=api.admin_request", node.log_path.read_text())[-1]


def test_the_common_name_identifies_the_client(raftd, tmp_path, ca):
    alice = certificates.client_context(ca, ca.issue("alice"))
    with servers.Node(raftd, tmp_path, ca=ca) as node:
        assert logged_client(node, alice).startswith("alice@127.0.0.1:")
        two_names = certificates.client_context(ca, ca.issue("two", subject="/CN=Users/CN=bob"))
        assert logged_client(node, two_names).startswith("bob@127.0.0.1:")  # the last one, as in etcd
        odd_name = certificates.client_context(ca, ca.issue("odd", subject="/CN=root\tx"))
        assert logged_client(node, odd_name).startswith("127.0.0.1:")
        node.stop()
        node.flags.remove("--client-cert-auth")  # as in etcd, a CA alone requires certificates but does not use their names
        node.start()
        assert logged_client(node, alice).startswith("127.0.0.1:")
        expect_refusal(node, "client", node.client_port, certificates.client_context(ca), "no certificate")


def test_allowed_names(raftd, tmp_path, ca):
    """A client cannot connect as a member, although one CA issued both certificates."""
    flags = ["--peer-cert-allowed-cn=n0,n1", "--client-cert-allowed-hostname=web.example.org,localhost"]
    alice, bob = (
        certificates.client_context(ca, ca.issue(name, hosts=[f"DNS:{host}"]))
        for name, host in (("alice", "web.example.org"), ("bob", "*.example.com"))
    )
    with servers.Cluster(raftd, 2, tmp_path, flags, ca=ca) as cluster:
        assert connect(cluster[0].client_port, alice)
        expect_refusal(cluster[0], "client", cluster[0].client_port, bob, "none of its host names is allowed")
        for context in (alice, bob):
            context.set_alpn_protocols(["raftd"])
            expect_refusal(cluster[0], "peer", cluster[0].peer_port, context, "common name is not allowed")


def test_a_response_in_flight_is_completed_at_shutdown(raftd, tmp_path, ca, clock):
    value = b"v" * 1000000
    with servers.Node(raftd, tmp_path, ca=ca, clock=clock) as node:
        for i in range(12):
            kv.put(node, b"k%02d" % i, value)
        with RawConnection(node.client_port, timeout_seconds=servers.CALL_SECONDS, receive_buffer=65536, tls=node.tls) as raw:
            stream = raw.open(kv.RANGE, h2c.grpc_frame(h2c.field(1, b"k") + h2c.field(2, b"l")))
            grow = struct.pack(">I", 1 << 30)
            raw.send(frame(WINDOW_UPDATE, 0, 0, grow) + frame(WINDOW_UPDATE, 0, stream, grow))
            raw.read_until(lambda: stream in raw.answers and raw.answers[stream].body)
            with clock.slowed():  # raftd ends if its clients read nothing for a second
                node.process.terminate()
                members.wait_until(lambda: "event=server.stopping" in node.log_path.read_text(), "it is told to stop")
                assert raw.answer(stream).code == 0 and len(raw.answer(stream).body) > 12 * len(value)
            raw.read_until_closed()
        assert node.process.wait(servers.STOP_SECONDS) == 0


class AutoTlsNode(servers.Node):
    """A member with self-signed certificates, which authenticate neither side."""

    scheme = "https"


def test_a_client_may_send_while_a_long_response_is_pending(raftd, tmp_path, ca):
    """The response exceeds the socket buffer. The unsent encrypted data must not grow with each frame from the client."""
    values = [b"%02d" % i * 500_000 for i in range(20)]
    with servers.Node(raftd, tmp_path, ca=ca) as node, node.channel(servers.PATIENCE_SECONDS) as channel:
        for i, value in enumerate(values):
            kv.put(channel, b"long/%02d" % i, value)
        channel.send(servers.RANGE, h2c.field(1, b"long/") + h2c.field(2, b"long0"))
        for _ in range(50):
            channel._sock.sendall(frame(WINDOW_UPDATE, 0, 0, struct.pack(">I", 1)))
            time.sleep(0.02)
        assert [h2c.parse(row)[5][0] for row in h2c.parse(channel.receive())[2]] == values


def test_auto_tls_certificates(raftd, tmp_path):
    with contextlib.ExitStack() as stack:
        cluster = servers.Cluster(raftd, 3, tmp_path, ["--auto-tls", "--peer-auto-tls"], kind=AutoTlsNode)
        for node in cluster:
            node.tls = certificates.client_context()
        stack.enter_context(cluster)
        shown = connect(cluster[0].client_port, cluster[0].tls)
        files = cluster[0].files("fixtures/*/*.pem")
        assert [path.relative_to(cluster[0].data_dir).as_posix() for path in files] == [
            f"fixtures/{use}/{name}.pem" for use in ("client", "peer") for name in ("cert", "key")
        ]
        assert all(path.stat().st_mode & 0o777 == 0o600 for path in files)
        cluster[0].stop()
        cluster[0].start()
        assert connect(cluster[0].client_port, cluster[0].tls) == shown
        trusting = ssl.create_default_context(cafile=files[0])  # a client with a copy of the certificate can verify it
        trusting.verify_flags |= ssl.VERIFY_X509_STRICT
        trusting.set_alpn_protocols(["h2"])
        assert connect(cluster[0].client_port, trusting) == shown


class MigratingNode(servers.Node):
    """A member whose --listen-peer-urls the test sets."""

    listened = None

    def command(self):
        words = super().command()
        if self.listened:
            words[words.index("--listen-peer-urls") + 1] = self.listened
        return words


def migrate_to_https(cluster, ca, writers, clock):
    """Follows the procedure in the manual."""
    urls = {node: f"https://127.0.0.1:{servers.free_port()}" for node in cluster}
    for node in cluster:
        pair = ca.issue(node.name)
        node.stop()
        node.flags += [f"--peer-cert-file={pair.cert}", f"--peer-key-file={pair.key}", f"--peer-trusted-ca-file={ca.cert}"]
        node.listened = f"{node.peer_url},{urls[node]}"
        node.start()
    servers.wait_version_raised(cluster)
    cluster.wait_ready()
    with clock.slowed(10):  # no election interrupts a change
        for node in cluster:
            kv.revision(node)  # the member has applied the previous change
            members.update(node, members.id_of(node), urls[node])
    for node in cluster:
        node.stop()
        node.listened = urls[node]
        node.start()
        writers.wait_for_more(5)
    assert {url for member in members.members(cluster[0]).values() for url in member.peer_urls} == set(urls.values())
    assert cluster.leader()


def test_a_running_cluster_moves_from_http_to_https(raftd, tmp_path, ca, clock):
    with servers.Cluster(raftd, 3, tmp_path, kind=MigratingNode, clock=clock) as cluster:
        with Writers(cluster.nodes, b"k", 2, is_paced=IS_PACED) as writers:
            migrate_to_https(cluster, ca, writers, clock)
        writers.check(cluster)


def test_the_oldest_idle_handshake_is_closed_at_the_limit(raftd, tmp_path, ca, clock):
    """A thousand idle connections do not block another client."""
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (max(soft, min(hard, 4096)), hard))  # the usual limit is 1024
    with servers.Node(raftd, tmp_path, ca=ca, clock=clock) as node, contextlib.ExitStack() as stack:
        clock.set_slowdown(20)  # no handshake times out
        silent = [stack.enter_context(socket.create_connection(("127.0.0.1", node.client_port))) for _ in range(1010)]
        assert kv.revision(node)
        silent[0].settimeout(servers.CALL_SECONDS)
        assert silent[0].recv(1) == b""
        silent[-1].setblocking(False)
        with pytest.raises(BlockingIOError):
            silent[-1].recv(1)


def test_a_tls_cluster_accepts_an_https_peer_url_before_all_members_have_started(raftd, tmp_path, ca):
    cluster = servers.Cluster(raftd, 3, tmp_path, ca=ca)
    try:
        for node in cluster[:2]:
            node.start(wait=False)
        cluster.wait_ready(cluster[:2])
        assert logged_client(cluster[0], cluster[0].tls)
    finally:
        cluster.close()
