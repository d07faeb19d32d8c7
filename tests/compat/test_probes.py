# SPDX-License-Identifier: Apache-2.0
"""What load balancers, containers and scripts ask over HTTP/1.1: raftd answers as etcd 3.7 does, on the port where it speaks gRPC."""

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
WHOLE = b'{"health":"true","reason":""}'


def answer(node, target, method="GET", headers=None, body=None):
    """(status, reason, headers, lines of the body): the order of checks is no matter, nor what the time is."""
    connection = http.client.HTTPConnection("127.0.0.1", node.client_port, timeout=servers.CALL_SECONDS)
    try:
        connection.request(method, target, body, headers or {})
        response = connection.getresponse()
        told = {name.lower(): value for name, value in response.getheaders()}
        assert told.pop("date").endswith(" GMT")
        told.pop("connection", None)
        return response.status, response.reason, told, sorted(response.read().splitlines(keepends=True))
    finally:
        connection.close()


def say(node, *parts):
    """What comes back until the server closes."""
    with socket.create_connection(("127.0.0.1", node.client_port), servers.CALL_SECONDS) as client:
        for part in parts:
            client.sendall(part)
            time.sleep(0.002)  # so that each arrives alone; it holds all the same if not
        heard = b""
        while chunk := client.recv(65536):
            heard += chunk
        return heard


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


def test_a_member_without_a_leader_says_so(tmp_path, clock):
    """It is alive, and not ready."""
    seen = without_a_leader(raftd_or_skip(), tmp_path / "raftd", clock, ["/readyz"])
    assert [status for status, *_ in seen] == [503, 200, 200, 503]
    assert b"".join(seen[0][3]) == b'{"health":"false","reason":"RAFT NO LEADER"}\n'
    assert any(line.startswith(b"[-]linearizable_read failed: etcdserver: request timed out") for line in seen[3][3])


def test_a_member_without_a_leader_answers_as_etcd(tmp_path, clock):
    programs = {"etcd": reference_or_skip(), "raftd": raftd_or_skip()}
    expected, got = (without_a_leader(program, tmp_path / name, clock, []) for name, program in programs.items())
    assert got == expected


def test_a_connection_serves_one_request_after_the_other(raftd):
    ask = f"GET /health HTTP/1.1\r\n{HOST}\r\n".encode()
    last = f"GET /livez HTTP/1.1\r\n{HOST}Connection: close\r\n\r\n".encode()
    assert say(raftd, ask * 50 + last).count(WHOLE) == 50
    assert say(raftd, ask, ask, last + ask).count(WHOLE) == 2  # nothing is served behind a close
    assert say(raftd, *(bytes([byte]) for byte in last)).endswith(b"\r\n\r\nok\n")
    assert say(raftd, b"P", b"OST /health HTTP/1.0\r\n\r\n").startswith(b"HTTP/1.1 405 ")


def test_a_request_with_a_body_is_the_last(raftd):
    body = f"GET /livez HTTP/1.1\r\n{HOST}\r\n"
    heard = say(raftd, f"GET /health HTTP/1.1\r\n{HOST}Content-Length: {len(body)}\r\n\r\n{body}".encode())
    assert heard.count(b"HTTP/1.1 200 OK") == 1 and b"Connection: close" in heard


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
def test_what_is_no_request_is_refused_in_words(raftd, data, status):
    heard = say(raftd, data)
    assert heard.startswith(b"HTTP/1.1 %d " % status) and b"Connection: close" in heard
    assert answer(raftd, "/livez")[0] == 200


def test_who_asks_far_ahead_and_takes_nothing_is_left(raftd, memory):
    """Bounded on both sides: what waits here, and for how long."""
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
