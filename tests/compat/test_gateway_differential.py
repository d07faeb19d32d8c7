# SPDX-License-Identifier: Apache-2.0
"""Sends the same generated requests, valid and invalid, to the JSON gateways of etcd and raftd, and compares status and body.

doc/etcd/etcd-differences.md describes what comparable() leaves out, and the cases of DIFFERENCES.
"""

import collections
import contextlib
import json
import random
import re

import pytest
import tiers
import web
from conftest import raftd_or_skip, reference_or_skip, wait_for_versions


def quoted(*texts):
    return tuple(f'"{text}"' for text in texts)


# A schema is a dict for a message, a list for a repeated field, a range for an integer, or a tuple of JSON texts.
BYTES = quoted("YQ==", "YQ", "Yg==", "Yw==", "YWI=", "+/8=", "-_8", r"\u0059Q==", r"+\/8=")
NAME = quoted("a", "b", "é", r"\u00e9", r"\ud83d\ude00", r"<\"\\ud800\n>")
BOOL, NUMBER, LEASE = ("true", "false"), range(-1, 12), range(1, 4)
SPAN = {"key": BYTES, "range_end": (*BYTES, '"AA=="')}
RANGE = SPAN | {"limit": NUMBER, "revision": NUMBER, "keys_only": BOOL, "count_only": BOOL, "serializable": BOOL}
RANGE |= {"sort_order": (*quoted("NONE", "ASCEND", "DESCEND"), "2", "1.0"), "min_mod_revision": NUMBER}
PUT = {"key": BYTES, "value": BYTES, "lease": LEASE, "prev_kv": BOOL, "ignore_lease": BOOL}
DELETE = SPAN | {"prev_kv": BOOL}
COMPARE = SPAN | {"result": (*quoted("EQUAL", "LESS", "NOT_EQUAL"), "1"), "target": quoted("VERSION", "VALUE", "MOD")}
COMPARE |= {"version": NUMBER, "value": BYTES}
OP = {"request_range": RANGE, "request_put": PUT, "request_delete_range": DELETE}
CALLS = {
    "kv/range": RANGE,
    "kv/put": PUT,
    "kv/deleterange": DELETE,
    "kv/txn": {"compare": [COMPARE], "success": [OP], "failure": [OP]},
    "kv/compaction": {"revision": range(1, 5)},
    "lease/grant": {"ID": LEASE, "TTL": range(100000, 100003)},
    "lease/revoke": {"ID": LEASE},
    "lease/timetolive": {"ID": LEASE, "keys": BOOL},
    "lease/keepalive": {"ID": LEASE},
    "watch": {"create_request": SPAN | {"watch_id": range(9), "start_revision": NUMBER, "filters": [('"NOPUT"', "1")]}},
    "cluster/member/remove": {"ID": range(2**64 - 9, 2**64 - 1)},
    "election/leader": {"name": BYTES},
    "auth/role/add": {"name": NAME},
    "auth/role/get": {"role": NAME},
    "auth/role/delete": {"role": NAME},
    "auth/role/list": {},
    "auth/user/add": {"name": NAME, "password": NAME, "options": {"no_password": BOOL}},
    "auth/user/grant": {"user": NAME, "role": NAME},
    "auth/user/get": {"name": NAME},
    "auth/user/delete": {"name": NAME},
    "kv/nothing": {},
}
STREAMS = {"watch", "lease/keepalive"}
REQUIRED = {"key", "ID", "TTL", "create_request"}  # without the last three, the result depends on chance or time
BAD_VALUES = ["1.5", "1e-1", "1e30", "-1e19", "[[]]", "[null]", "tru", "NaN", "'a'", "+1", ".5", "1.", "-01", "-", "1e", "TRUE", "Null"]
BAD_VALUES += quoted(r"\ud800", r"\udc00\ud800", r"\ud800\u0041", r"\u12", r"\x41", "\t")
BAD_NUMBERS = [*quoted("", " 1", "1 ", "+1", "0x10", "1.5", "1.", ".1e1", "1_0", "Infinity", 2**64), str(2**64), "true", "{}"]
BAD_BYTES = [*quoted("Y", "YQ=", "Y Q==", "YQ==YQ==", "*", ""), "1", "null"]


def generate(draw, schema, faults):
    """Returns a JSON text. `faults` is the probability that a value is invalid."""
    if draw.random() < faults:
        return draw.choice(BAD_VALUES + (BAD_NUMBERS if isinstance(schema, range) else BAD_BYTES if schema is BYTES else []))
    if isinstance(schema, range):
        n = draw.choice(schema)
        return draw.choice(["{}", '"{}"']).format(draw.choice([n, n, f"{n}.00", f"{n}E+0", f"{n * 100}e-2"]))
    if isinstance(schema, tuple):
        return draw.choice(schema)
    if isinstance(schema, list):
        return "[" + ",".join(generate(draw, schema[0], faults) for _ in range(draw.randrange(3))) + "]"
    members = []
    for name, field in schema.items():
        spelled = draw.choice([name, re.sub("_(.)", lambda found: found[1].upper(), name)])
        if name in REQUIRED or draw.random() < 1.3 / len(schema):
            members.append(f'"{spelled}":{generate(draw, field, faults)}')
        elif draw.random() < 0.1:
            members.append(f'"{spelled}" : null')
    if draw.random() < 0.2:
        members.append(f'"Unknown":{generate(draw, [PUT], faults)}')
    draw.shuffle(members)
    return "{" + draw.choice([",", " ,\r\n\t"]).join(members) + "}"


def generate_request(draw):
    name = draw.choice([*CALLS, *["kv/put", "kv/range", "kv/txn"] * 4])
    is_faulty = name not in STREAMS and draw.random() < 0.4
    body = generate(draw, CALLS[name], 0.15 * is_faulty)
    if is_faulty and body.startswith("{") and draw.random() < 0.2:
        body = draw.choice([body[: draw.randrange(1, len(body))], body[:-1] + ",}", f"[{body}]", "\ufeff" + body])
    return name, body


def comparable(value):
    """Serves as the object hook of the JSON parser."""
    for name in value.keys() & {"cluster_id", "member_id", "raft_term"} | ({"TTL"} if "grantedTTL" in value else set()):
        value[name] = value[name].isdigit()
    value.get("keys", []).sort()
    if "code" in value:
        assert value.pop("error", value["message"]) == value["message"]
        assert value.pop("grpc_code", value["code"]) == value["code"]
        value.pop("http_code", None)
        value.pop("http_status", None)
        if value["code"] == 3 and not value["message"].startswith("etcdserver:"):
            value["message"] = "the decoder's own text"
    return value


def send(node, name, body, headers=None):
    """Returns the status, the content type and the body; of a watch, only the first message."""
    with contextlib.closing(web.connect(node)) as connection:
        connection.request("POST", f"/v3/{name}", body.encode(), headers or {})
        response = connection.getresponse()
        text = response.readline() if name == "watch" else response.read()
        return response.status, response.getheader("content-type"), text and json.loads(text, object_hook=comparable)


@pytest.fixture(scope="module")
def nodes(start_node):
    etcd, raftd = (start_node(program, "gateway", flags=["--bcrypt-cost=4"]) for program in (reference_or_skip(), raftd_or_skip()))
    wait_for_versions(etcd)
    return etcd, raftd


def test_generated_requests_get_the_same_response(nodes):
    draw, statuses = random.Random(tiers.seed()), collections.Counter()
    for _ in range(tiers.size(500, 5000)):
        request = generate_request(draw)
        theirs, ours = (send(node, *request) for node in nodes)
        assert ours == theirs, f"{request}: {ours} != {theirs}"
        statuses[ours[0]] += 1
    assert min(statuses[200], statuses[400]) > statuses.total() / 5


DIFFERENCES = [
    ("kv/range", '{"key":"YQ==","sort_order":"descend"}', 200, 400),
    ("kv/range", '{"key":"YQ=="} more', 200, 400),
    ("kv/range", r'{"key":"YQ==","unknown":"\u0000"}', 200, 400),
    ("kv/range", r'{"key":"YQ==","unknown":"\ud836\udc00"}', 200, 400),
    ("kv/range", '{"key":"YQ==","limit":-9223372036854775808}', 200, 400),
    ("kv/range", '{"key":"YQ==","key":"Yg=="}', 400, 200),
    ("kv/range", '{"key":"YQ==","limit":"007"}', 400, 200),
    ("kv/range", '{"key":"+_8="}', 400, 200),
    ("lease/keepalive", '{"ID":"x"}', 200, 400),
]


@pytest.mark.parametrize(("name", "body", "theirs", "ours"), DIFFERENCES)
def test_the_documented_differences_exist(nodes, name, body, theirs, ours):
    assert [send(node, name, body)[0] for node in nodes] == [theirs, ours]


def test_authentication_errors_are_the_same_in_calls_and_streams(nodes):
    requests = [("kv/range", '{"key":"YQ=="}'), ("watch", '{"create_request":{"key":"YQ=="}}'), ("lease/keepalive", '{"ID":99}')]
    requests += [("maintenance/snapshot", ""), ("auth/user/list", ""), ("lease/revoke", '{"ID":99}')]
    seen = []
    for node in nodes:
        root, alice = web.enable_auth(node)
        logins = {}, {"Authorization": "bad"}, {"Authorization": alice}
        seen.append([(request, send(node, *request, headers)) for headers in logins for request in requests])
        web.call(node, "auth/disable", token=root)
    assert [(theirs, ours) for theirs, ours in zip(*seen, strict=True) if theirs != ours] == []
