# SPDX-License-Identifier: Apache-2.0
"""Load on one server with h2load: the same request, on so many connections with so many streams each, for so many seconds."""

import base64
import json
import pathlib
import re
import shutil
import subprocess
import sys
from typing import NamedTuple

from report import percentile

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "peers"))
import h2c  # noqa: E402
import servers  # noqa: E402

VALUE = b"x" * 256
KEY = b"bench/read"
PUT = "/etcdserverpb.KV/Put"
RANGE = "/etcdserverpb.KV/Range"
TXN = "/etcdserverpb.KV/Txn"

SERIALIZABLE = 7  # field of RangeRequest
# operation -> (method, message)
OPERATIONS = {
    "serializable": (RANGE, h2c.field(1, KEY) + h2c.field(SERIALIZABLE, 1)),
    "linearizable": (RANGE, h2c.field(1, KEY)),
    "put": (PUT, h2c.field(1, b"bench/write") + h2c.field(2, VALUE)),
}
# operation -> (path, JSON fields)
GATEWAY_OPERATIONS = {
    "serializable": ("/v3/kv/range", {"key": KEY, "serializable": True}),
    "linearizable": ("/v3/kv/range", {"key": KEY}),
    "put": ("/v3/kv/put", {"key": b"bench/write", "value": VALUE}),
}
LOAD_BATCH = 100  # puts a transaction


class Request(NamedTuple):
    url: str
    body: bytes
    flags: list[str]  # of h2load
    response_bytes: int  # the minimum size of a successful response


class Sample(NamedTuple):
    requests: int
    per_second: float
    p50_us: float
    p99_us: float
    failed: int


def available():
    return shutil.which("h2load") is not None


def prepare(node):
    """The key that reads read."""
    node.call(PUT, h2c.field(1, KEY) + h2c.field(2, VALUE))


def ask_who(cluster):
    """From now on the servers have users, and all load is that of one with a permission for the keys that are used here."""
    auth, leader = "/etcdserverpb.Auth/", cluster.leader()
    for name in ("root", "bench"):
        leader.call(auth + "UserAdd", h2c.field(1, name) + h2c.field(2, name))
    permission = h2c.field(1, 2) + h2c.field(2, "bench/") + h2c.field(3, "bench0")
    leader.call(auth + "RoleAdd", h2c.field(1, "bench"))
    leader.call(auth + "RoleGrantPermission", h2c.field(1, "bench") + h2c.field(2, permission))
    for name in ("root", "bench"):
        leader.call(auth + "UserGrantRole", h2c.field(1, name) + h2c.field(2, name))
    leader.call(auth + "AuthEnable")
    token = h2c.parse(leader.call(auth + "Authenticate", h2c.field(1, "bench") + h2c.field(2, "bench")))[2][0].decode()
    for node in cluster:
        node.metadata["token"] = token


def run(node, operation, connections, streams, seconds, directory):
    method, message = OPERATIONS[operation]
    answer_bytes = len(node.call(method, message)) + 5  # before the load: revisions grow, and answers with them
    return repeat(grpc_request(node, method, message, answer_bytes), connections, streams, seconds, directory)


def run_gateway(node: servers.Node, operation: str, connections: int, streams: int, seconds: int, directory: str) -> Sample:
    """Sends the operation as JSON over HTTP/1.1, where more than one stream means pipelining."""
    path, fields = GATEWAY_OPERATIONS[operation]
    body = json.dumps(fields, default=lambda raw: base64.b64encode(raw).decode()).encode()
    flags = ["--h1", "-H", "content-type: application/json"]
    if "token" in node.metadata:
        flags += ["-H", f"authorization: {node.metadata['token']}"]
    response_bytes = len(VALUE) if path.endswith("range") else 1  # a get must find its key
    return repeat(Request(node.client_url + path, body, flags, response_bytes), connections, streams, seconds, directory)


def grpc_request(node: servers.Node, method: str, message: bytes, response_bytes: int) -> Request:
    headers = {"content-type": "application/grpc", "te": "trailers"} | node.metadata
    flags = [word for header in headers.items() for word in ("-H", ": ".join(header))]
    return Request(node.client_url + method, h2c.grpc_frame(message), flags, response_bytes)


def repeat(request: Request, connections: int, streams: int, seconds: int, directory: str) -> Sample:
    body, log = pathlib.Path(directory, "body"), pathlib.Path(directory, "h2load.log")
    body.write_bytes(request.body)
    log.unlink(missing_ok=True)
    command = [
        *("h2load", "-t", "1", "-c", str(connections), "-m", str(streams), "-D", str(seconds)),
        *("-d", str(body), "--log-file", str(log), *request.flags, request.url),
    ]
    done = subprocess.run(command, capture_output=True, text=True, timeout=seconds + 60)
    if done.returncode:
        raise SystemExit(f"h2load failed: {done.stderr or done.stdout}")
    sample = read_log(log, seconds)
    data_bytes = int(re.search(r"\((\d+)\) data", done.stdout)[1])
    return sample._replace(failed=sample.failed + max(0, sample.requests * 99 // 100 - data_bytes // request.response_bytes))


def read_log(log, seconds):
    """A line a request: start, HTTP status, microseconds. A gRPC error has HTTP status 200 too, but brings no data: repeat() looks
    whether there was enough of it, to a hundredth."""
    micros, failed = [], 0
    with open(log) as lines:
        for line in lines:
            columns = line.split()
            if len(columns) < 3:
                continue
            failed += columns[1] != "200"
            micros.append(int(columns[2]))
    micros.sort()
    return Sample(len(micros), len(micros) / seconds, percentile(micros, 0.5), percentile(micros, 0.99), failed)


def fill(node, keys):
    """keys of 256-byte values, in transactions."""
    with node.channel(60) as channel:
        for start in range(0, keys, LOAD_BATCH):
            batch = range(start, min(start + LOAD_BATCH, keys))
            puts = (h2c.field(1, f"bench/fill/{i:010d}") + h2c.field(2, VALUE) for i in batch)
            channel.call(TXN, b"".join(h2c.field(2, h2c.field(2, put)) for put in puts))
