# SPDX-License-Identifier: Apache-2.0
"""Clients that make a member hold memory, and ways to measure it."""

import contextlib
import http.client
import json
import re
import socket
from base64 import b64encode

import h2c
import heavy
import kv
import pytest
from h2c import field
from h2raw import DATA, RawConnection, frame
from rpcs import AUTH, CAMPAIGN, LOCK, OBSERVE

MIB = 1 << 20
SMALL = "--memory-bytes=64MiB"  # a command gets 16 MiB, spills after 1 MiB, and applying waits at a memtable of 2 MiB
INDEX, CLIENTS = "raftd_store_index_bytes", "raftd_client_memory_bytes"


def gauge(node, name):
    with contextlib.closing(http.client.HTTPConnection("127.0.0.1", node.client_port)) as connection:
        connection.request("GET", "/metrics")
        return float(re.search(f"^{name} (.*)", connection.getresponse().read().decode(), re.MULTILINE)[1])


def index_full():
    return pytest.raises(h2c.CallFailed, match="the index of keys and leases")


def enable_auth(node, *users):
    """Gives each user the directory of its name, and returns the tokens of these users and of root."""
    with node.channel() as channel:
        for user in "root", *users:
            channel.call(AUTH + "UserAdd", field(1, user) + field(2, "secret"))
            channel.call(AUTH + "RoleAdd", field(1, user))
            permission = field(1, 2) + field(2, f"/{user}/") + field(3, f"/{user}0")
            channel.call(AUTH + "RoleGrantPermission", field(1, user) + field(2, permission))
            channel.call(AUTH + "UserGrantRole", field(1, user) + field(2, user))
        channel.call(AUTH + "AuthEnable")
        logins = {user: channel.call(AUTH + "Authenticate", field(1, user) + field(2, "secret")) for user in ("root", *users)}
    return {user: h2c.parse(response)[2][0].decode() for user, response in logins.items()}


def watch(node, request):
    channel = node.channel()
    channel.open(kv.WATCH, field(1, request))
    return channel


def name(i, size):
    """Watches of equal keys share memory, so each request has its own."""
    return b"%06d" % i + b"k" * size


def watch_json(key):
    return json.dumps({"create_request": {"key": b64encode(key).decode()}}).encode()


class Client:
    """Each method opens one call that stays open, for a number and a size."""

    def __init__(self, node, stack):
        self.node, self.stack = node, stack
        self.raw = stack.enter_context(RawConnection(node.client_port))
        self.channel = stack.enter_context(node.channel())
        self.stream = None

    def _grpc(self, method, message, end=True):
        return self.raw.open(method, h2c.grpc_frame(message), end=end)

    def _http1(self, head, body=b""):
        connection = self.stack.enter_context(socket.create_connection(("127.0.0.1", self.node.client_port)))
        connection.sendall(b"%s\r\nHost: 127.0.0.1\r\nContent-Length: %d\r\n\r\n%s" % (head, len(body), body))
        return connection

    def _http2(self, method, path, body, *headers):
        pseudo = [(":method", method), (":scheme", "http"), (":path", path), (":authority", "127.0.0.1")]
        self.raw.open(path, body, headers=pseudo + list(headers))

    def watch(self, i, size):
        self._grpc(kv.WATCH, field(1, field(1, name(i, size))), end=False)

    def watch_on_one_stream(self, i, size):
        self.stream = self.stream or self.raw.open(kv.WATCH, end=False)
        self.raw.send(frame(DATA, 0, self.stream, h2c.grpc_frame(field(1, heavy.span(name(i, size))))))

    def observe(self, i, size):
        self._grpc(OBSERVE, field(1, name(i, size)))

    def lock(self, i, size):
        """The first call holds the lock."""
        self._grpc(LOCK, field(1, name(0, size)) + field(2, heavy.grant(self.channel)))

    def campaign(self, i, size):
        self._grpc(CAMPAIGN, field(1, name(0, size)) + field(2, heavy.grant(self.channel)) + field(3, name(i, size)))

    def keep_alive(self, i, size):
        self._grpc("/etcdserverpb.Lease/LeaseKeepAlive", field(1, 1), end=False)

    def gateway_watch(self, i, size):
        return self._http1(b"POST /v3/watch HTTP/1.1", watch_json(name(i, size)))

    def gateway_watch_http2(self, i, size):
        self._http2("POST", "/v3/watch", watch_json(name(i, size)))

    def gateway_token(self, i, size):
        self._http1(b"POST /v3/watch HTTP/1.1\r\nAuthorization: " + name(i, size), watch_json(b"k"))

    def gateway_token_http2(self, i, size):
        self._http2("POST", "/v3/watch", watch_json(b"k"), ("authorization", name(i, size)))

    def long_poll(self, i, size):
        self._http1(b"GET /kv/%s?wait HTTP/1.1" % name(i, size))

    def long_poll_http2(self, i, size):
        self._http2("GET", b"/kv/%s?wait" % name(i, size), None)

    def long_poll_origin(self, i, size):
        self._http2("GET", b"/kv/k?wait", None, ("origin", b"http://" + name(i, size)))


def sample_peak(nodes, stop):
    """Returns the most memory that a member has had, without mapped files."""
    peak = 0
    while not stop.wait(0.005):
        peak = max(peak, *(node.own_bytes() for node in nodes))
    return peak
