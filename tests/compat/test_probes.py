# SPDX-License-Identifier: Apache-2.0
"""HTTP/1.1 probes from load balancers, containers and scripts: raftd responds like etcd 3.7, on its gRPC port."""

import concurrent.futures
import contextlib
import http.client
import select
import socket
import ssl
import time

import certificates
import h2c
import pytest
import servers
from conftest import is_etcd, raftd_or_skip, reference_or_skip, wait_for_versions
from waiting import wait_until

HOST = "Host: x\r\n"
HEALTHY = b'{"health":"true","reason":""}'


def answer(node, target, method="GET", headers=None, body=None):
    """Returns (status, reason, headers, body lines). Drops the date and sorts the lines, because the order of checks may differ."""
    connection = http.client.HTTPConnection("127.0.0.1", node.client_port, timeout=servers.CALL_SECONDS)
    try:
        connection.request(method, target, body, headers or {})
        response = connection.getresponse()
        received_headers = {name.lower(): value for name, value in response.getheaders()}
        assert received_headers.pop("date").endswith(" GMT")
        received_headers.pop("connection", None)
        for name in ("headers", "methods", "origin") if is_etcd(node.program) else ():
            del received_headers[f"access-control-allow-{name}"]  # etcd allows every origin by default, and raftd none
        return response.status, response.reason, received_headers, sorted(response.read().splitlines(keepends=True))
    finally:
        connection.close()


def exchange(node, *parts):
    """Sends the parts, and returns all bytes received until the server closes the connection."""
    with socket.create_connection(("127.0.0.1", node.client_port), servers.CALL_SECONDS) as client:
        for part in parts:
            client.sendall(part)
            time.sleep(0.002)  # so that each part arrives separately; the test also passes if they do not
        received = b""
        while chunk := client.recv(65536):
            received += chunk
        return received


@pytest.fixture(scope="module")
def member(start_node):
    return start_node(raftd_or_skip(), "raftd")


@pytest.fixture(scope="module")
def etcd(start_node):
    node = start_node(reference_or_skip(), "etcd")
    wait_for_versions(node)
    return node


@pytest.mark.parametrize("method", ["GET", "HEAD", "POST", "OPTIONS", "BREW"])
@pytest.mark.parametrize(
    "target",
    [
        "/health", "/health?serializable=true", "/health?exclude=NOSPACE&exclude=x", "/%68ealth", "/health/", "/healthy",
        "/livez", "/livez?verbose", "/livez?verbose=0&exclude=serializable_read", "/livez/serializable_read", "/livez/linearizable_read",
        "/readyz", "/readyz?verbose", "/readyz?exclude=non_learner&verbose&exclude=none", "/readyz/non_learner?verbose",
        "/readyz/data_corruption?exclude=data_corruption&verbose", "/version", "/", "/nothing",
    ],
)  # fmt: skip
def test_answers_are_those_of_etcd(etcd, member, method, target):
    assert answer(member, target, method) == answer(etcd, target, method)


def without_a_leader(program, directory, clock, targets):
    """Returns the answers of a member that has lost its only peer. Advancing the clock saves raftd the wait for its timeouts."""

    def advanced():
        clock.advance(0.1)
        return True

    directory.mkdir()
    with servers.Cluster(program, 2, directory, clock=clock) as cluster, concurrent.futures.ThreadPoolExecutor() as pool:
        wait_until("the cluster is healthy", lambda: answer(cluster[0], "/health")[0] == 200)
        cluster[1].kill9()
        wait_until("the leader is lost", lambda: advanced() and not cluster[0].ids()[1])
        seen = [answer(cluster[0], target) for target in ("/health", "/health?serializable=true", "/livez")]
        waiting = [pool.submit(answer, cluster[0], target) for target in targets]
        wait_until("the requests time out", lambda: advanced() and all(future.done() for future in waiting))
        return seen + [future.result() for future in waiting]


def test_a_member_without_a_leader_is_unhealthy(tmp_path, clock):
    """The member passes /livez but fails /readyz."""
    seen = without_a_leader(raftd_or_skip(), tmp_path / "raftd", clock, ["/readyz"])
    assert [status for status, *_ in seen] == [503, 200, 200, 503]
    assert b"".join(seen[0][3]) == b'{"health":"false","reason":"RAFT NO LEADER"}\n'
    assert any(line.startswith(b"[-]linearizable_read failed: etcdserver: request timed out") for line in seen[3][3])


def test_a_member_without_a_leader_answers_as_etcd(tmp_path, clock):
    programs = {"etcd": reference_or_skip(), "raftd": raftd_or_skip()}
    expected, got = (without_a_leader(program, tmp_path / name, clock, []) for name, program in programs.items())
    assert got == expected


def test_pipelined_and_fragmented_requests(member):
    ask = f"GET /health HTTP/1.1\r\n{HOST}\r\n".encode()
    last = f"GET /livez HTTP/1.1\r\n{HOST}Connection: close\r\n\r\n".encode()
    assert exchange(member, ask * 50 + last).count(HEALTHY) == 50
    assert exchange(member, ask, ask, last + ask).count(HEALTHY) == 2  # requests after "Connection: close" are ignored
    assert exchange(member, *(bytes([byte]) for byte in last)).endswith(b"\r\n\r\nok\n")
    assert exchange(member, b"P", b"OST /health HTTP/1.0\r\n\r\n").startswith(b"HTTP/1.1 405 ")


def test_a_body_is_skipped_and_the_connection_is_reused(member):
    """Patroni sends GET /version with a body."""
    body = f"GET /livez HTTP/1.1\r\n{HOST}\r\n"
    head = f"GET /health HTTP/1.1\r\n{HOST}Content-Length: {len(body)}\r\n\r\n"
    received = exchange(member, head.encode(), body.encode(), b"GET /version HTTP/1.0\r\n\r\n")
    assert received.count(b"HTTP/1.1 200 OK") == 2 and HEALTHY in received and b"etcdserver" in received


@pytest.mark.parametrize(
    "request_text",
    [
        f"GET /health HTTP/1.1\r\n{HOST}\r\n",
        f"GET https://a:1/health HTTP/1.1\r\n{HOST}\r\n",
        "GET /health HTTP/1.0\n\n",
        "GET /health HTTP/1.0\r\nConnection: keep-alive\r\n\r\n" * 2,
    ],
)
def test_a_probe_that_half_closes_gets_its_response(member, request_text):
    """The member is stopped while the request and the end of the input arrive, so that it reads both before it can respond."""
    with socket.create_connection(("127.0.0.1", member.client_port), servers.CALL_SECONDS) as client:
        member.pause()
        client.sendall(request_text.encode())
        client.shutdown(socket.SHUT_WR)
        member.resume()
        received = client.makefile("rb").read()
    assert received.count(HEALTHY) == request_text.count("GET")
    assert (b"Connection: keep-alive" in received) == ("keep-alive" in request_text)


def test_a_probe_that_ends_its_side_of_tls_gets_its_response(start_node, tmp_path):
    """The request and close_notify arrive in one segment."""
    ca = certificates.Authority(tmp_path)
    node = start_node(raftd_or_skip(), "tls", ca=ca)
    incoming, outgoing = ssl.MemoryBIO(), ssl.MemoryBIO()
    context = certificates.client_context(ca, ca.issue("probe"), protocols=["http/1.1"])
    tls = context.wrap_bio(incoming, outgoing, server_hostname="127.0.0.1")
    with socket.create_connection(("127.0.0.1", node.client_port), servers.CALL_SECONDS) as client:

        def complete(operation):
            while True:
                with contextlib.suppress(ssl.SSLWantReadError):
                    return operation()
                client.sendall(outgoing.read())
                assert incoming.write(client.recv(65536)), "closed without a response"

        complete(tls.do_handshake)
        tls.write(f"GET /health HTTP/1.1\r\n{HOST}\r\n".encode())
        with contextlib.suppress(ssl.SSLWantReadError):
            tls.unwrap()
        assert complete(tls.read).endswith(HEALTHY)


def test_incomplete_requests_and_idle_connections_time_out(start_node, clock):
    node = start_node(raftd_or_skip(), "clocked", clock=clock)
    head = f"GET /livez HTTP/1.1\r\n{HOST}"
    with contextlib.ExitStack() as stack:
        clients = [stack.enter_context(socket.create_connection(("127.0.0.1", node.client_port))) for _ in range(3)]
        for client, text in zip(clients, (head, f"{head}Content-Length: 2\r\n\r\nx", f"{head}\r\n"), strict=True):
            client.sendall(text.encode())
        assert clients[2].recv(4096).endswith(b"ok\n")

        def are_closed():
            clock.advance(60)
            for client in select.select(clients, [], [], 0)[0]:
                if not client.recv(4096):
                    clients.remove(client)
            return not clients

        wait_until("the connections are closed", are_closed)


@pytest.mark.parametrize(
    ("data", "status"),
    [
        (b"GET /health\r\n\r\n", 400),
        (b"GET /health HTTP/1.1\r\n\r\n", 400),
        (b"GET /health HTTP/2.0\r\nHost: x\r\n\r\n", 505),
        (b"GET /health HTTP/1.1\r\nHost: x\r\nX: " + b"a" * 20000, 431),
        (b"hello, who is there?\r\n\r\n", 400),
    ],
    ids=lambda data: repr(data)[:30],
)
def test_a_malformed_request_gets_an_error_response(member, data, status):
    received = exchange(member, data)
    assert received.startswith(b"HTTP/1.1 %d " % status) and b"Connection: close" in received
    assert answer(member, "/livez")[0] == 200


def test_a_client_that_pipelines_without_reading_is_disconnected(member, memory):
    """Both the memory for pipelined requests and the time until the disconnect are bounded."""
    ask = f"GET /readyz HTTP/1.1\r\n{HOST}\r\n".encode()
    with socket.create_connection(("127.0.0.1", member.client_port), servers.CALL_SECONDS) as client:
        with pytest.raises(OSError):
            while True:
                client.sendall(ask * 10000)
    memory.at_most("resident bytes", member.rss_bytes(), 200 << 20)
    assert answer(member, "/livez")[0] == 200


def test_the_same_port_speaks_grpc(member):
    assert answer(member, "/health")[0] == 200
    assert h2c.parse(member.call(servers.STATUS))
