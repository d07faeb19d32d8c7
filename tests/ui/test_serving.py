# SPDX-License-Identifier: Apache-2.0
"""How raftd and raftctl ui serve the web page and its calls. These tests need no browser."""

import json
import pathlib
import socket

import gateway
import h2c
import kv
import pages
import pytest
import raftctl
import servers
import web
from conftest import FLAGS, grant, put, raftctl_ui
from web import b64

SOURCE = pathlib.Path(__file__).resolve().parents[2]
WRITES = ["put", "txn", "kv/put", "../../v3/kv/put", "lease/revoke"]


def call(server, name, headers=None, base="/ui/", **fields):
    return web.http1(server, "POST", f"{base}api/{name}", json.dumps(fields), headers)


@pytest.fixture(scope="module")
def member(raftd, tmp_path_factory):
    """A member without authentication that has the key /a."""
    with servers.Node(raftd, tmp_path_factory.mktemp("member")) as node:
        servers.wait_version_raised([node])
        put(node, "/a", "1")
        yield node


@pytest.fixture(scope="module")
def proxy(member):
    with raftctl_ui(member) as proxy:
        yield proxy


def test_every_file_is_built_in(member):
    types = {".html": "text/html", ".css": "text/css", ".js": "text/javascript", ".svg": "image/svg+xml", ".md": "text/plain"}
    for path in [*(SOURCE / "web/static").iterdir(), *pages.MANUAL]:
        response = web.http1(member, "GET", f"/ui/{path.name}")
        assert response.body == path.read_bytes() and response.headers["content-type"].startswith(types[path.suffix]), path
    assert web.http1(member, "GET", "/ui").headers["location"] == "ui/"
    assert [web.http1(member, *request).status for request in [("GET", "/ui/../a"), ("POST", "/ui/"), ("HEAD", "/ui/")]] == [404, 405, 200]


@pytest.mark.parametrize("send", [web.http1, web.http2], ids=["http1", "http2"])
def test_the_page_has_a_strict_policy(member, send):
    response = send(member, "GET", "/ui/")
    policy = response.headers["content-security-policy"]
    assert b"<title>" in response.body and response.headers["x-content-type-options"] == "nosniff" and "unsafe" not in policy
    assert {"default-src 'none'", "script-src 'self'", "frame-ancestors 'none'", "trusted-types 'none'"} <= set(policy.split("; "))


@pytest.mark.parametrize("flag", ["--enable-ui=false", "--enable-grpc-gateway=false"])
def test_a_flag_turns_the_page_off(raftd, tmp_path, flag):
    with servers.Node(raftd, tmp_path, flags=[flag]) as node:
        for response in web.http1(node, "GET", "/ui/"), call(node, "viewer"):
            assert response.status == 404 and flag.encode() in response.body


def test_only_the_page_gets_the_extension_fields(member):
    request = {"key": b64("/a"), "attributes": True, "authors": True}
    (extended,), (plain,) = call(member, "range", **request).json["kvs"], web.call(member, "kv/range", **request)["kvs"]
    assert extended.keys() - plain.keys() == {"value_size", "create_time", "mod_time", "author"}


def test_the_own_origin_can_read_but_not_write(member):
    own = {"Origin": member.client_url}
    assert call(member, "range", own, key=b64("/a")).status == 200
    assert {call(member, name, own, key=b64("/b")).status for name in WRITES} == {404}
    assert web.http1(member, "POST", "/v3/kv/put", json.dumps({"key": b64("/b")}), own).status == 403


def test_other_origins_and_host_names_are_rejected(member, proxy):
    for server, base in (member, "/ui/"), (proxy, proxy.path):
        for origin in "https://other.example", "null", "http://127.0.0.1", "http://":
            assert call(server, "viewer", {"Origin": origin}, base).status == 403
        assert call(server, "viewer", {"Origin": "http://other.example", "Host": "other.example"}, base).status == 421
        assert call(server, "viewer", {"Origin": "http://localhost:8080", "Host": "localhost:8080"}, base).status == 200


def test_load_counts_key_requests(member):
    before = int(call(member, "load").json["requests"])
    put(member, "/a", "1")
    assert int(call(member, "load").json["requests"]) == before + 1


def test_calls_have_the_rights_of_the_viewer(node):
    root, alice = web.enable_auth(node)
    grant(node, root, "/write-only", kind="WRITE")
    for name in "viewer", "load", "report", "range":
        assert b"user name is empty" in call(node, name, key=b64("/alice/a")).body
    viewer = call(node, "viewer", {"Authorization": alice}).json
    assert (viewer["user"], viewer["readable"]) == ("alice", [{"key": b64("/alice/"), "range_end": b64("/alice0")}])
    assert "reads_all" not in viewer and call(node, "viewer", {"Authorization": root}).json["reads_all"]
    assert call(node, "range", {"Authorization": alice}, key=b64("/other")).status == 403

    assert "--user" in raftctl.refusal(node, "ui")
    with raftctl_ui(node, "--user=alice:secret") as proxy:
        assert call(proxy, "range", {"Authorization": root}, proxy.path, key=b64("/other")).status == 403
        assert call(proxy, "login", None, proxy.path).status == 501
        web.call(node, "auth/user/changepw", root, name="alice", password="secret")  # invalidates the token
        assert call(proxy, "viewer", None, proxy.path).json["user"] == "alice"
        web.call(node, "auth/user/changepw", root, name="alice", password="other")
        assert call(proxy, "viewer", None, proxy.path).status == 401


def test_a_user_lists_only_the_locks_of_its_files(node):
    root, alice = web.enable_auth(node)
    lease = web.call(node, "lease/grant", root, TTL=3600)["ID"]
    for file in "/alice", "/alice/a", "/alice/dir/b", "/alice0":
        put(node, f"\0lock:{file}\0f{'0' * 48}", "1", root, lease=lease)

    def list_locks(key, end):
        return call(node, "range", {"Authorization": alice}, key=b64(f"\0lock:{key}"), range_end=b64(end))

    assert list_locks("/alice/", "\0lock:/alice0").json["count"] == "2"
    assert list_locks("/alice/b", "\0lock:/alice0").json["count"] == "1"  # a later page
    for key, end in ("/alice", "\0lock:/alice0"), ("/alice/", "\0lock:/alice1"), ("/alice/", "\0"), ("", "\0lock;"):
        assert list_locks(key, end).status == 403
    request = json.dumps({"key": b64("\0lock:/alice/"), "range_end": b64("\0lock:/alice0")})
    assert web.http1(node, "POST", "/v3/kv/deleterange", request, {"Authorization": alice}).status == 403


def test_calls_count_against_the_rate_limit(raftd, tmp_path, clock):
    with servers.Node(raftd, tmp_path, flags=[*FLAGS, "--max-client-requests-per-second=1"], clock=clock) as node, clock.slowed():
        assert any(b"too many requests" in call(node, "range", key=b64("/a"), serializable=True).body for _ in range(100))


def test_raftctl_needs_the_secret_and_only_reads(proxy):
    assert web.http1(proxy, "GET", proxy.path).status == 200
    assert call(proxy, "range", None, proxy.path, key=b64("/a")).json["kvs"][0]["value"] == b64("1")
    for base in "/", "/ui/", f"/{'0' * 32}/ui/":
        assert (web.http1(proxy, "GET", base).status, call(proxy, "viewer", None, base).status) == (403, 403)
    assert {call(proxy, name, None, proxy.path, key=b64("/b")).status for name in WRITES} == {404}
    with h2c.Channel("127.0.0.1", proxy.client_port) as channel, pytest.raises(h2c.CallFailed):
        kv.get(channel, b"/a")


def test_raftctl_explains_why_it_cannot_start(member):
    with socket.create_server(("127.0.0.1", 0)) as taken:
        assert raftctl.refusal(member, "ui", f"--port={taken.getsockname()[1]}").startswith("--port: ")
    with gateway.Gateway(member.client_port) as other, other.refusing("Page/Viewer", 12, "unknown method"):
        assert "needs raftd" in raftctl.refusal(other.url, "ui")


def test_raftctl_survives_a_malformed_response(member):
    with gateway.Gateway(member.client_port) as faulty, raftctl_ui(faulty.url) as proxy:
        with faulty.garbling("Page/Load"):
            assert call(proxy, "load", None, proxy.path).status >= 400
        assert call(proxy, "load", None, proxy.path).status == 200
