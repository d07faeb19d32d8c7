# SPDX-License-Identifier: Apache-2.0
"""Which protocols the client ports serve."""

import contextlib
import http.client
import socket

import certificates
import h2c
import kv
import pytest
import servers


@pytest.fixture
def ca(tmp_path):
    return certificates.Authority(tmp_path / "ca")


def health(port, ca=None):
    """Returns the status of GET /health, with TLS if a CA is given."""
    if ca:
        context = certificates.client_context(ca, ca.issue(f"probe {port}"), protocols=["http/1.1"])
        connection = http.client.HTTPSConnection("127.0.0.1", port, timeout=servers.CALL_SECONDS, context=context)
    else:
        connection = http.client.HTTPConnection("127.0.0.1", port, timeout=servers.CALL_SECONDS)
    with contextlib.closing(connection):
        connection.request("GET", "/health")
        return connection.getresponse().status


@pytest.mark.parametrize("schemes", [("http", "https"), ("https", "http")], ids="-".join)
def test_one_port_serves_http_and_https(raftd, tmp_path, ca, schemes):
    node = servers.Node(raftd, tmp_path, ca=ca)
    node.flags += ["--listen-client-urls", ",".join(f"{scheme}://127.0.0.1:{node.client_port}" for scheme in schemes)]
    with node, socket.create_connection(("127.0.0.1", node.client_port)):  # a silent client delays no other
        socket.create_connection(("127.0.0.1", node.client_port)).close()
        kv.put(node, b"k", b"v")
        with h2c.Channel("127.0.0.1", node.client_port) as plain:
            assert kv.get(plain, b"k") == b"v"
        assert health(node.client_port) == health(node.client_port, ca) == 200
        node.tls = certificates.client_context(ca)
        assert not node.is_ready(), "TLS still requires a client certificate"
        assert node.stop() == 0
