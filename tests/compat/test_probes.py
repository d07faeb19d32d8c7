# SPDX-License-Identifier: Apache-2.0
"""HTTP/1.1 probes from load balancers, containers and scripts: raftd responds like etcd 3.7, on its gRPC port."""

import concurrent.futures
import http.client
import socket
import time

import h2c
import pytest
import servers
from conftest import raftd_or_skip, reference_or_skip, wait_for_versions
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
def raftd(start_node):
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
def test_answers_are_those_of_etcd(etcd, raftd, method, target):
    assert answer(raftd, target, method) == answer(etcd, target, method)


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


def test_pipelined_and_fragmented_requests(raftd):
    ask = f"GET /health HTTP/1.1\r\n{HOST}\r\n".encode()
    last = f"GET /livez HTTP/1.1\r\n{HOST}Connection: close\r\n\r\n".encode()
    assert exchange(raftd, ask * 50 + last).count(HEALTHY) == 50
    assert exchange(raftd, ask, ask, last + ask).count(HEALTHY) == 2  # requests after "Connection: close" are ignored
    assert exchange(raftd, *(bytes([byte]) for byte in last)).endswith(b"\r\n\r\nok\n")
    assert exchange(raftd, b"P", b"OST /health HTTP/1.0\r\n\r\n").startswith(b"HTTP/1.1 405 ")


def test_a_request_with_a_body_closes_the_connection(raftd):
    body = f"GET /livez HTTP/1.1\r\n{HOST}\r\n"
    received = exchange(raftd, f"GET /health HTTP/1.1\r\n{HOST}Content-Length: {len(body)}\r\n\r\n{body}".encode())
    assert received.count(b"HTTP/1.1 200 OK") == 1 and b"Connection: close" in received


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
def test_a_malformed_request_gets_an_error_response(raftd, data, status):
    received = exchange(raftd, data)
    assert received.startswith(b"HTTP/1.1 %d " % status) and b"Connection: close" in received
    assert answer(raftd, "/livez")[0] == 200


def test_a_client_that_pipelines_without_reading_is_disconnected(raftd, memory):
    """Both the memory for pipelined requests and the time until the disconnect are bounded."""
    ask = f"GET /readyz HTTP/1.1\r\n{HOST}\r\n".encode()
    with socket.create_connection(("127.0.0.1", raftd.client_port), servers.CALL_SECONDS) as client:
        with pytest.raises(OSError):
            while True:
                client.sendall(ask * 10000)
    memory.at_most("resident bytes", raftd.rss_bytes(), 200 << 20)
    assert answer(raftd, "/livez")[0] == 200


def test_the_same_port_speaks_grpc(raftd):
    assert answer(raftd, "/health")[0] == 200
    assert h2c.parse(raftd.call(servers.STATUS))
