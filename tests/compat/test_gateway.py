# SPDX-License-Identifier: Apache-2.0
"""The JSON gateway, over HTTP/1.1 and HTTP/2."""

import base64
import hashlib
import json
import socket

import certificates
import h2c
import pytest
import servers
import web
from conftest import raftd_or_skip, reference_or_skip, wait_for_versions
from waiting import wait_until
from web import b64, call

both_versions = pytest.mark.parametrize("send", [web.http1, web.http2], ids=["http1", "http2"])


@pytest.fixture(scope="module")
def node(start_node):
    return start_node(raftd_or_skip(), "raftd")


@both_versions
def test_a_value_is_written_and_read(node, send):
    key, value = b64(send.__name__), b64(bytes(range(256)) * 1000)
    revision = call(node, "kv/put", send=send, key=key, value=value)["header"]["revision"]
    response = send(node, "POST", "/v3beta/kv/range", json.dumps({"key": key, "unknown": [1], "sortOrder": "ASCEND", "sort_target": 0}))
    assert response.headers["content-type"] == "application/json"
    assert response.json["kvs"] == [{"key": key, "create_revision": revision, "mod_revision": revision, "version": "1", "value": value}]
    assert call(node, "kv/range", send=send, key=b64("absent")).keys() == {"header"}


def test_large_integers_and_zeros_in_a_oneof_are_exact(node):
    assert call(node, "lease/grant", ID=2**63 - 3, TTL="600")["ID"] == str(2**63 - 3)
    assert call(node, "kv/lease/timetolive", ID=str(2**63 - 3))["grantedTTL"] == "600"
    create = {"compare": [{"key": b64("new"), "target": "CREATE", "create_revision": 0}], "success": [{"requestPut": {"key": b64("new")}}]}
    assert call(node, "kv/txn", **create)["succeeded"] is True
    assert "succeeded" not in call(node, "kv/txn", **create)


@both_versions
@pytest.mark.parametrize(
    ("method", "name", "body", "status", "code", "text"),
    [
        ("POST", "kv/put", "", 400, 3, "etcdserver: key is not provided"),
        ("POST", "kv/range", '{"key":"YQ==","revision":99999}', 400, 11, "future revision"),
        ("POST", "lease/revoke", '{"ID":1}', 404, 5, "etcdserver: requested lease not found"),
        ("POST", "kv/put", '{"key":', 400, 3, "invalid JSON at byte 7"),
        ("POST", "kv/put", '{"key":"a b"}', 400, 3, '"key": expected a base64 string'),
        ("POST", "lease/grant", '{"ID":9223372036854775808}', 400, 3, '"ID": expected a 64-bit integer'),
        ("POST", "kv/txn", '{"success":[{"request_txn":' * 300, 400, 3, "nesting too deep"),
        ("POST", "nothing", "{}", 404, 5, "Not Found"),
        ("GET", "kv/range", None, 501, 12, "Method Not Allowed"),
    ],
    ids=lambda value: str(value)[:20],
)
def test_errors_have_a_status_a_code_and_a_text(node, send, method, name, body, status, code, text):
    response = send(node, method, f"/v3/{name}", body)
    assert (response.status, response.json["code"]) == (status, code)
    assert text in response.json["message"] and response.json["error"] == response.json["message"]


def test_a_connection_is_reused_after_chunked_responses_and_a_rejected_body(node):
    lease = call(node, "lease/grant", TTL=600)["ID"]
    connection = web.connect(node)
    connection.request("POST", "/v3/lease/keepalive", json.dumps({"ID": lease}))
    first = connection.sock
    assert web.read_response(connection).json["result"]["TTL"] == "600"
    connection.request("POST", "/v3/kv/put", " " * (4 << 20))
    assert "larger than max" in web.read_response(connection).json["message"]
    connection.request("POST", "/v3/maintenance/status", iter([b"{", b"}"]))
    assert web.read_response(connection).json["version"] and connection.sock is first
    connection.close()


def test_pipelined_requests_are_served_in_order(node):
    bodies = [json.dumps({"key": b64("pipelined"), "value": b64(str(i)), "prev_kv": True}) for i in range(20)]
    with socket.create_connection(("127.0.0.1", node.client_port), servers.CALL_SECONDS) as client:
        client.sendall("".join(f"POST /v3/kv/put HTTP/1.1\r\nHost: a\r\nContent-Length: {len(b)}\r\n\r\n{b}" for b in bodies).encode())
        client.shutdown(socket.SHUT_WR)
        responses = client.makefile("rb").read().split(b"HTTP/1.1 200 OK")[2:]
    assert [json.loads(text.split(b"\r\n\r\n")[1])["prev_kv"]["value"] for text in responses] == [b64(str(i)) for i in range(19)]


def test_a_watch_outlives_its_request_and_sends_each_message_as_one_chunk(node):
    with web.Stream(node, "watch", {"create_request": {"key": b64("watched"), "filters": ["NODELETE"]}}) as watch:
        assert watch.next()["result"]["created"] is True
        for value in b64("small"), b64("x" * 300000):
            call(node, "kv/put", key=b64("watched"), value=value)
            call(node, "kv/deleterange", key=b64("watched"))
            assert [event["kv"]["value"] for event in watch.next()["result"]["events"]] == [value]


def test_a_stream_takes_messages_as_they_arrive(node):
    with web.Stream(node, "watch") as watch:
        watch.send('{"create_request":{"key":"YQ==","watch_id":7,"x":"\\"}"}}\n{"cancel_')
        assert watch.next()["result"]["watch_id"] == "7"
        watch.send('request":{"watch_id":7}}')
        assert watch.next()["result"]["canceled"] is True
        watch.send("nonsense")
        assert watch.next()["error"]["code"] == 3
        assert watch.next() is None


@pytest.mark.parametrize("find", [raftd_or_skip, pytest.param(reference_or_skip, marks=pytest.mark.full)])
def test_a_compacted_watch_keeps_its_id_until_it_is_canceled(start_node, find):
    node = start_node(find(), "compacted")
    call(node, "kv/compaction", revision=call(node, "kv/put", key=b64("a"))["header"]["revision"])
    create, cancel = h2c.field(1, "a") + h2c.field(7, 1), h2c.field(2, h2c.field(1, 1))
    with node.channel() as channel:

        def exchange(request):
            channel.send_more(request)
            return {number: values[0] for number, values in channel.message().items() if number > 1}

        channel.open("/etcdserverpb.Watch/Watch", h2c.field(1, create + h2c.field(3, 1)))
        assert [channel.message().get(5) for _ in range(2)] == [None, [2]]
        assert b"duplicate watch ID" in exchange(h2c.field(1, create))[6]
        assert [exchange(h2c.field(1, h2c.field(1, "a"))).get(2, 0) for _ in range(2)] == [0, 2]
        assert exchange(cancel) == {2: 1, 4: 1}
        assert exchange(h2c.field(1, create)) == {2: 1, 3: 1}


def test_a_watch_that_is_not_read_loses_no_event(node):
    with web.Stream(node, "watch", {"create_request": {"key": b64("unread")}}) as watch:
        watch.next()
        revisions = [call(node, "kv/put", key=b64("unread"), value=b64("x" * 500000))["header"]["revision"] for _ in range(24)]
        seen = []
        while len(seen) < len(revisions):
            seen += [event["kv"]["mod_revision"] for event in watch.next()["result"]["events"]]
        assert seen == revisions


@both_versions
def test_a_snapshot_is_streamed(node, send):
    lines = send(node, "POST", "/v3/maintenance/snapshot").body.splitlines()
    data = b"".join(base64.b64decode(json.loads(line)["result"]["blob"]) for line in lines)
    assert hashlib.sha256(data[:-32]).digest() == data[-32:]


def test_closing_the_connection_cancels_a_waiting_lock(node):
    def waiters():
        return call(node, "kv/range", key=b64("lock/"), range_end=b64("lock0"))["count"]

    first, second = (call(node, "lease/grant", TTL=600)["ID"] for _ in range(2))
    call(node, "lock/lock", name=b64("lock"), lease=first)
    with web.Stream(node, "lock/lock", {"name": b64("lock"), "lease": second}):
        wait_until("the second client waits", lambda: waiters() == "2")
    wait_until("the second client has left the queue", lambda: waiters() == "1")


def test_a_shutdown_ends_a_watch_with_an_error(start_node):
    node = start_node(raftd_or_skip(), "stopped")
    with web.Stream(node, "watch", {"create_request": {"key": b64("a")}}) as watch:
        watch.next()
        assert node.stop() == 0
        assert watch.next()["error"]["code"] == 14


@both_versions
def test_users_and_permissions_apply(start_node, send):
    node = start_node(raftd_or_skip(), "auth", flags=["--bcrypt-cost=4"])
    _, alice = web.enable_auth(node)

    def post(name, token, /, **fields):
        return send(node, "POST", f"/v3/{name}", json.dumps(fields), {"Authorization": token} if token else {})

    assert [post("kv/put", token, key=b64("/alice/a")).status for token in (alice, f"Bearer {alice}", "bad", None)] == [200, 200, 401, 400]
    assert post("kv/range", alice, key=b64("/bob/a")).status == post("auth/user/list", alice).status == 403
    assert post("auth/authenticate", None, name="alice", password="wrong").status == 400
    renewal = post("lease/keepalive", "bad", ID=1)
    assert (renewal.status, renewal.json["error"]["code"], renewal.json["error"]["grpc_code"]) == (401, 16, 16)
    assert (renewal.json["error"]["http_code"], renewal.json["error"]["http_status"]) == (401, "Unauthorized")
    watch = post("watch", alice, create_request={"key": b64("/bob/a")}).json["result"]
    assert watch["watch_id"] == "-1" and watch["canceled"] and "permission denied" in watch["cancel_reason"]


def test_a_client_certificate_names_the_user_over_tls(start_node, tmp_path):
    ca = certificates.Authority(tmp_path, "ca")
    node = start_node(raftd_or_skip(), "tls", flags=["--bcrypt-cost=4"], ca=ca)

    def as_user(name):
        pair = ca.issue(name)
        options = ["--http2", "--cacert", ca.cert, "--cert", pair.cert, "--key", pair.key]
        return lambda *arguments: web.http2(*arguments, options=options)

    root = as_user("root")
    call(node, "auth/user/add", send=root, name="root", password="secret")
    call(node, "auth/user/grant", send=root, user="root", role="root")
    call(node, "auth/enable", send=root)
    call(node, "kv/put", send=root, key=b64("a"))
    assert as_user("stranger")(node, "POST", "/v3/kv/put", '{"key":"YQ=="}').status == 403


def test_the_rate_limit_applies(start_node):
    node = start_node(raftd_or_skip(), "limited", flags=["--max-client-bytes-per-second=1", "--max-client-bytes-burst=10000"])
    put = json.dumps({"key": b64("a"), "value": b64("x" * 4000)})
    responses = [web.http1(node, "POST", "/v3/kv/put", put) for _ in range(6)]
    assert responses[0].status == 200 and responses[-1].json["message"] == "etcdserver: too many requests"


def test_the_gateway_can_be_turned_off(start_node):
    node = start_node(raftd_or_skip(), "off", flags=["--enable-grpc-gateway=false"])
    assert web.http1(node, "POST", "/v3/kv/put", '{"key":"YQ=="}').status == web.http1(node, "PUT", "/kv/a").status == 404
    assert web.http1(node, "GET", "/health").status == 200


A, LEADER = b64("a"), {"name": b64("e"), "key": b64("e/7"), "rev": 5, "lease": 7}
ROLE, USER = {"role": "r"}, {"name": "u"}
# Every path of etcd's gateway, except the streams that do not end and the snapshot.
TOUR = [
    ("lease/grant", {"ID": 7, "TTL": 600}), ("kv/put", {"key": A, "value": A, "lease": "7"}), ("kv/range", {"key": A}),
    ("kv/txn", {"compare": [{"key": A, "target": 3, "value": A}], "success": [{"request_range": {"key": A}}, {"request_txn": {}}]}),
    ("lease/timetolive", {"ID": 7, "keys": True}), ("kv/lease/timetolive", {"ID": 8}), ("lease/keepalive", {"ID": 7}),
    ("lease/keepalive", {"ID": 8}), ("lease/leases", {}), ("kv/lease/leases", {}), ("lock/lock", {"name": A, "lease": 7}),
    ("lock/unlock", {"key": b64("a/7")}), ("election/campaign", {"name": b64("e"), "lease": 7, "value": A}),
    ("election/proclaim", {"leader": LEADER, "value": b64("b")}), ("election/leader", {"name": b64("e")}),
    ("election/resign", {"leader": LEADER}), ("kv/deleterange", {"key": A, "prev_kv": True}), ("kv/compaction", {"revision": 3}),
    ("kv/range", {"key": A, "revision": 2}), ("lease/revoke", {"ID": 7}), ("kv/lease/revoke", {"ID": 7}), ("cluster/member/list", {}),
    ("cluster/member/add", {"peerURLs": ["x"]}), ("cluster/member/remove", {"ID": 2**64 - 2}), ("cluster/member/promote", {"ID": 1}),
    ("cluster/member/update", {"ID": 1, "peerURLs": ["http://127.0.0.1:1"]}), ("maintenance/alarm", {"action": "GET"}),
    ("maintenance/hash", {}), ("maintenance/hashkv", {}), ("maintenance/transfer-leadership", {"targetID": 1}),
    ("maintenance/downgrade", {"version": "x"}), ("auth/user/add", USER | {"password": "p"}), ("auth/role/add", {"name": "r"}),
    ("auth/role/grant", {"name": "r", "perm": {"permType": "WRITE", "key": A}}), ("auth/user/grant", {"user": "u"} | ROLE),
    ("auth/user/changepw", USER | {"password": "q"}), ("auth/user/get", USER), ("auth/user/list", {}), ("auth/role/get", ROLE),
    ("auth/role/list", {}), ("auth/role/revoke", ROLE | {"key": A}), ("auth/user/revoke", USER | ROLE), ("auth/role/delete", ROLE),
    ("auth/user/delete", USER), ("auth/status", {}), ("auth/enable", {}), ("auth/disable", {}), ("auth/authenticate", USER),
]  # fmt: skip
# These values differ between any two servers; only their types are compared.
VARYING = {"cluster_id", "member_id", "raft_term", "hash", "peerURLs", "clientURLs", "ID", "TTL"}


def comparable(value):
    if isinstance(value, dict):
        return {name: type(item) if name in VARYING else comparable(item) for name, item in value.items() if name != "error"}
    return [comparable(item) for item in value] if isinstance(value, list) else value


def test_every_path_responds_as_in_etcd(start_node):
    etcd, raftd = start_node(reference_or_skip(), "etcd"), start_node(raftd_or_skip(), "tour")
    wait_for_versions(etcd)
    seen = {etcd: [], raftd: []}
    for server, responses in seen.items():
        for name, fields in TOUR:
            response = web.http1(server, "POST", f"/v3/{name}", json.dumps(fields))
            responses.append((name, response.status, comparable(response.json)))
    assert [(ours, theirs) for ours, theirs in zip(seen[raftd], seen[etcd], strict=True) if ours != theirs] == []
    assert call(raftd, "maintenance/status").keys() >= {"dbSize", "leader", "raftIndex", "raftTerm", "version"}
    assert call(raftd, "maintenance/defragment").keys() <= {"header"}
