# SPDX-License-Identifier: Apache-2.0
"""--cors and --host-whitelist: requests with the headers that a browser sends for a web page."""

import subprocess

import pytest
import servers
import web
from conftest import raftd_or_skip

PUT = '{"key":"L2E=","value":"YQ=="}'
both_versions = pytest.mark.parametrize("send", [web.http1, web.http2], ids=["http1", "http2"])


@pytest.fixture(scope="module")
def default(start_node):
    return start_node(raftd_or_skip(), "default")


@pytest.fixture(scope="module")
def listed(start_node):
    flags = ["--cors=https://admin.example, http://b.example:81", "--host-whitelist=127.0.0.1,::1,lb.example"]
    return start_node(raftd_or_skip(), "listed", flags=flags)


@both_versions
@pytest.mark.parametrize("origin", ["https://other.example", "null", "http://127.0.0.1"])
def test_by_default_no_origin_can_read_or_write(default, send, origin):
    headers = {"Origin": origin, "Content-Type": "text/plain"}  # a form sends this without a preflight request
    for method, target, body in ("POST", "/v3/kv/put", PUT), ("OPTIONS", "/v3/kv/put", None), ("GET", "/version", None):
        response = send(default, method, target, body, headers)
        assert response.status == 403 and b"--cors" in response.body and "access-control-allow-origin" not in response.headers
    assert "kvs" not in web.call(default, "kv/range", key="L2E=")


@both_versions
def test_a_listed_origin_is_served(listed, send):
    for method, body in ("OPTIONS", None), ("POST", PUT):
        response = send(listed, method, "/v3/kv/put", body, {"Origin": "http://b.example:81"})
        assert (response.status, response.headers["access-control-allow-origin"]) == (200, "http://b.example:81")
        assert "authorization" in response.headers["access-control-allow-headers"]
    for origin in "http://b.example", "http://admin.example", "https://admin.example.org":
        assert send(listed, "POST", "/v3/kv/put", PUT, {"Origin": origin}).status == 403


@both_versions
def test_only_listed_hosts_are_served(listed, send):
    hosts = {"LB.example:2379": 200, "[::1]:2379": 200, "127.0.0.1": 200, "localhost": 421, "lb.example.org": 421}
    assert {host: send(listed, "GET", "/version", None, {"Host": host}).status for host in hosts} == hosts


def test_the_host_of_an_absolute_target_counts(listed):
    assert web.http1(listed, "GET", "http://other.example/version", None, {"Host": "lb.example"}).status == 421


def test_a_star_allows_everything(start_node):
    node = start_node(raftd_or_skip(), "star", flags=["--cors=*", "--host-whitelist=*"])
    assert web.http1(node, "POST", "/v3/kv/put", PUT, {"Origin": "http://a.example", "Host": "b.example"}).status == 200


@pytest.mark.parametrize("flag", ["--cors=a.example", "--cors=https://a.example/", "--host-whitelist=a:2379", "--host-whitelist=*.a"])
def test_an_entry_that_cannot_match_fails_the_startup(tmp_path, flag):
    command = servers.Node(raftd_or_skip(), tmp_path, flags=[flag]).command()
    done = subprocess.run(command, capture_output=True, text=True, timeout=servers.CALL_SECONDS, check=False)
    assert done.returncode and '{}: invalid entry "{}"'.format(*flag.split("=")) in done.stderr
