# SPDX-License-Identifier: Apache-2.0
"""A member that has never caught up serves only health and status. The methods and routes come from raftd's tables."""

import http.client
import pathlib
import re
import subprocess

import h2c
import kv
import pytest
import raftctl as ctl
import servers
from waiting import wait_until

API = pathlib.Path(__file__).resolve().parents[3] / "raftd" / "api"
METHODS = re.findall(r'\{\.path = "([^"]+)"', (API / "api.c").read_text())
ROUTES = re.findall(r'\{"([^"]+)", "(/[^"]+)"', (API / "http" / "gateway_routes.c").read_text())
PAGE_ROUTES = re.findall(r'\{"([^"]+)", "/', (API.parents[1] / "web" / "page_routes.c").read_text())
OPEN = {kv.STATUS, "/grpc.health.v1.Health/Check", "/grpc.health.v1.Health/Watch"}
UNAVAILABLE = 503


def start_alone(node):
    node.start(wait=False)
    wait_until("it listens", node.can_connect)


def is_refused(node, method):
    with node.channel() as channel:
        channel.send(method)
        try:
            channel.message()
        except h2c.CallFailed as error:
            assert "no leader" in str(error), method
            return True
    return False


def request(node, verb, path, body=None):
    connection = http.client.HTTPConnection(node.client_url.removeprefix("http://"), timeout=servers.PATIENCE_SECONDS)
    try:
        connection.request(verb, path, body)
        response = connection.getresponse()
        return response.status, response.read()
    finally:
        connection.close()


@pytest.fixture
def unstarted(raftd, tmp_path, clock):
    """A cluster of three, of which only the first member has ever run."""
    cluster = servers.Cluster(raftd, 3, tmp_path, clock=clock)
    try:
        start_alone(cluster[0])
        yield cluster
    finally:
        cluster.close()


def check_read_is_refused(node, clock):
    with node.channel() as channel:
        channel.send(kv.RANGE, kv.get_message(b"a", serializable=True))
        node.call(kv.STATUS)  # the first call has arrived
        clock.advance(60)
        with pytest.raises(h2c.CallFailed, match="no leader"):
            channel.receive()


def test_every_other_method_and_route_is_refused(unstarted, clock):
    node = unstarted[0]
    check_read_is_refused(node, clock)
    assert len(METHODS) > 50 and len(ROUTES) > 40
    assert {method for method in METHODS if not is_refused(node, method)} == OPEN
    for route, method in ROUTES:
        assert (b'"message":"etcdserver: no leader"' in request(node, "POST", f"/v3/{route}", "{}")[1]) == (method not in OPEN), route
    assert len(PAGE_ROUTES) > 5
    for route in PAGE_ROUTES:
        assert b"etcdserver: no leader" in request(node, "POST", f"/ui/api/{route}", "{}")[1], route
    for verb in ("GET", "PUT", "DELETE"):
        assert request(node, verb, "/kv/a", "")[0] == UNAVAILABLE, verb
    assert request(node, "GET", "/livez")[0] == 200
    for path in ("/health?serializable=true", "/readyz?exclude=linearizable_read"):
        status, text = request(node, "GET", path)
        assert status == UNAVAILABLE and b"has not caught up" in text, path


def run_raftctl(nodes, *words):
    command = [ctl.find(), "--endpoints=" + ",".join(node.client_url for node in nodes), *words]
    return subprocess.run(command, capture_output=True, text=True, timeout=servers.PATIENCE_SECONDS, check=False)


@pytest.fixture
def both(raftd, unstarted, tmp_path):
    """A member without state, and one that has the key /a."""
    with servers.Node(raftd, tmp_path, "healthy") as healthy:
        healthy.call(kv.PUT, kv.put_message(b"/a", b"1"))
        yield [unstarted[0], healthy]


def test_raftctl_moves_on_to_the_next_endpoint(both, clock, tmp_path):
    patient = f"--command-timeout={servers.PATIENCE_SECONDS}s"
    clock.set_slowdown(100)  # the member goes on holding calls
    assert run_raftctl(both, patient, "get", "/a").stdout.strip() == "1"
    clock.set_slowdown(1)
    check_read_is_refused(both[0], clock)
    for words in (["put", "/b", "2"], ["get", "/b"], ["snapshot", "save", tmp_path / "saved"]):
        done = run_raftctl(both, patient, *words)
        assert (done.returncode, done.stderr) == (0, ""), words


def test_raftctl_status_says_how_to_form_the_cluster(unstarted, clock):
    check_read_is_refused(unstarted[0], clock)
    output = " ".join(run_raftctl(unstarted[:1], "status").stdout.split())
    assert "has not yet caught up" in output and "start the other members of its --initial-cluster" in output


def test_a_call_waits_only_until_the_member_has_caught_up(unstarted):
    """The first member's request timeout of 105 seconds outlasts the client's."""
    unstarted[0].stop()
    unstarted[0].flags += ["--election-timeout=50000"]
    start_alone(unstarted[0])
    with unstarted[0].channel(90) as channel:
        channel.send(kv.PUT, kv.put_message(b"a", b"1"))
        for other in unstarted[1:]:
            other.start(wait=False)
        channel.receive()
        assert kv.get(channel, b"a") == b"1"


def test_a_restarted_member_serves_serializable_reads_without_a_quorum(cluster):
    with cluster[0].channel() as channel:
        kv.put(channel, b"a", b"1")
    cluster.stop()
    start_alone(cluster[0])
    with cluster[0].channel() as channel:
        assert kv.get(channel, b"a", serializable=True) == b"1"


def test_a_member_that_lost_its_log_serves_nothing_from_its_older_state(raftd, tmp_path, clock):
    """Its checkpoint has its publication, but not the last write."""
    with servers.Cluster(raftd, 3, tmp_path, flags=["--memtable-bytes=65536"], clock=clock) as cluster:
        node = cluster[0]
        cluster.wait_idle()
        node.call(kv.PUT, kv.put_message(b"a", bytes(100000)))
        cluster.wait_idle()
        node.call(kv.PUT, kv.put_message(b"a", b"new"))
        for each in cluster:
            each.kill9()
        for path in node.files("member/wal/*.wal"):
            path.unlink()
        for _ in range(2):  # the second start finds no damage
            start_alone(node)
            check_read_is_refused(node, clock)
            node.stop()
        cluster.start()
        node.stop()
        for other in cluster.running():
            other.kill9()
        start_alone(node)
        with node.channel() as channel:
            assert kv.get(channel, b"a", serializable=True) == b"new"
