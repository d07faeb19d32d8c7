# SPDX-License-Identifier: Apache-2.0
"""Plain HTTP clients for a node's client port: http.client for HTTP/1.1, and curl for HTTP/2."""

import base64
import dataclasses
import http.client
import json
import subprocess

from waiting import PATIENCE_SECONDS


@dataclasses.dataclass
class Response:
    status: int
    headers: dict  # names in lower case
    body: bytes

    @property
    def json(self):
        return json.loads(self.body)


def b64(data):
    return base64.b64encode(data.encode() if isinstance(data, str) else data).decode()


def connect(node):
    return http.client.HTTPConnection("127.0.0.1", node.client_port, timeout=PATIENCE_SECONDS)


def read_response(connection):
    response = connection.getresponse()
    return Response(response.status, {name.lower(): value for name, value in response.getheaders()}, response.read())


def http1(node, method, target, body=None, headers=None):
    connection = connect(node)
    try:
        connection.request(method, target, body, headers or {})
        return read_response(connection)
    finally:
        connection.close()


def http2(node, method, target, body=None, headers=None, options=("--http2-prior-knowledge",)):
    command = ["curl", "-qsSi", "--noproxy", "*", "--path-as-is", *options, *(["-I"] if method == "HEAD" else ["-X", method])]
    command += [f"-H{name}: {value}" for name, value in (headers or {}).items()] + ([] if body is None else ["--data-binary", "@-"])
    data = body.encode() if isinstance(body, str) else body
    done = subprocess.run([*command, node.client_url + target], input=data, capture_output=True, timeout=PATIENCE_SECONDS, check=True)
    head, _, rest = done.stdout.partition(b"\r\n\r\n")
    first, *lines = head.decode().split("\r\n")
    assert first.startswith("HTTP/2 ")
    return Response(int(first.split()[1]), dict(line.split(": ", 1) for line in lines), rest)


def call(node, name, /, token=None, send=http1, **fields):
    """Calls a method of the JSON gateway that must succeed, and returns its response."""
    response = send(node, "POST", f"/v3/{name}", json.dumps(fields), {"Authorization": token} if token else {})
    assert response.status == 200, response
    return response.json


def enable_auth(node):
    """Adds root, and alice with access to the keys below /alice/. Returns their tokens."""
    for user in "root", "alice":
        call(node, "auth/user/add", name=user, password="secret")
        call(node, "auth/role/add", name=user)
        call(node, "auth/user/grant", user=user, role=user)
    call(node, "auth/role/grant", name="alice", perm={"permType": "READWRITE", "key": b64("/alice/"), "range_end": b64("/alice0")})
    call(node, "auth/enable")
    return [call(node, "auth/authenticate", name=user, password="secret")["token"] for user in ("root", "alice")]


class Stream:
    """A streaming call over HTTP/1.1. Without a body, the request stays open for send()."""

    def __init__(self, node, name, body=None, headers=None):
        self.connection = connect(node)
        self.connection.putrequest("POST", f"/v3/{name}")
        framing = {"Transfer-Encoding": "chunked"} if body is None else {"Content-Length": len(json.dumps(body))}
        for header, value in (framing | (headers or {})).items():
            self.connection.putheader(header, value)
        self.connection.endheaders(None if body is None else json.dumps(body).encode())
        self.socket = self.connection.sock
        self.response = None

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.connection.close()

    def send(self, text):
        self.socket.sendall(b"%x\r\n%s\r\n" % (len(text), text.encode()))

    def next(self):
        """Returns the next message, which must be exactly one chunk, or None at the end."""
        self.response = self.response or self.connection.getresponse()
        size = int(self.response.fp.readline(), 16)
        chunk = self.response.fp.read(size + 2)[:size]
        assert not size or chunk.endswith(b"}\n")
        return json.loads(chunk) if size else None
