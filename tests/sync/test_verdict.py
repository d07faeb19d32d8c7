# SPDX-License-Identifier: Apache-2.0
"""publish --wait succeeds only if every host runs what it published, and a rejected change does not stay."""

import json
import pathlib
import signal
import subprocess

import kv
import pytest
import raftctl
import syncing
from conftest import CHECK, put, wait_states
from syncing import fill
from waiting import wait_until


def value(node, key):
    with node.channel() as channel:
        return kv.get(channel, key)


@pytest.fixture
def publish_past(node, tmp_path):
    """Runs publish --wait while `host` is paused, calls meanwhile() after the commit, and returns the exit status and the error."""

    def run(host, files, meanwhile, *options):
        command = raftctl.command(node, "publish", fill(tmp_path / "next", files), "/app", "--wait", *options)
        host.process.send_signal(signal.SIGSTOP)
        with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True) as publisher:
            try:
                publisher.stdout.readline()
                meanwhile()
            finally:
                host.process.send_signal(signal.SIGCONT)
            error = publisher.communicate()[1]
        return publisher.returncode, error

    return run


@pytest.fixture
def host(node, publish, start):
    publish({"limit": "1", "other": "1"})
    host = start(node, "web", CHECK)
    wait_states(node, {"web": "applied"})
    return host


def stored(node, name):
    return raftctl.run(node, "get", f"/app/{name}")


@pytest.mark.parametrize("files", [{"limit": "2", "other": "1"}, {"limit": "1"}], ids=["changed", "removed"])
def test_the_rollback_is_not_the_publication(node, host, publish_past, files):
    def rolled_back():
        wait_until("it is rolled back", lambda: value(node, b"/app/other") and stored(node, "limit") == "1")

    status, error = publish_past(host, files, rolled_back, "--confirm=1s")
    assert status == 1 and "no longer in effect" in error


@pytest.mark.parametrize("name", ["new", "other"])
def test_a_rejected_change_is_rolled_back_around_another_writer(node, host, publish_past, name):
    status, error = publish_past(host, {"limit": "broken", "other": "2"}, lambda: put(node, f"/app/{name}".encode(), b"theirs"))
    assert status == 1 and "host web rejected" in error and "rolled back in" in error
    host.wait_for({"limit": "1", "other": "1", name: "theirs"})


@pytest.mark.parametrize(("key", "status"), [(b"/app/other", 0), (b"/app/limit", 1)])
def test_only_a_write_to_its_own_files_replaces_a_publication(node, host, publish_past, key, status):
    assert publish_past(host, {"limit": "2", "other": "1"}, lambda: put(node, key, b"theirs"))[0] == status


def test_a_rejected_value_that_is_written_again_is_still_rolled_back(node, host, publish_past):
    def write():
        put(node, b"/app/limit", b"3")
        put(node, b"/app/limit", b"broken")

    assert publish_past(host, {"limit": "broken", "other": "1"}, write)[0] == 1
    assert stored(node, "limit") == "1"


def test_clones_with_one_name_count_as_two_hosts(node, publish, start):
    publish({"limit": "1"})
    first = start(node, "web", CHECK)
    wait_states(node, {"web": "applied"})
    start(node, "clone", "--name=web")
    first.wait_logged("event=sync.name_shared")
    with pytest.raises(AssertionError, match=r"host web~\w{6} rejected.*rolled back"):
        publish({"limit": "broken"}, "--wait")
    publish({"limit": "2"}, "--wait")
    assert list(syncing.states(node).values()) == ["applied"] * 2


def test_the_states_of_hosts_are_those_of_the_shared_table(node):
    """The tree of the table has 3 keys, and was last changed in revision 10."""
    cases = json.loads(pathlib.Path(__file__).with_name("host_states.json").read_text())
    for i in range(9):
        put(node, b"/app/%d" % (i % 3), b"")
    for case in cases:
        put(node, f"rollout:/app//{case['case']}".encode(), json.dumps(case["report"]).encode())
        if case["alive"]:
            put(node, f"rollout:/app//{case['case']}/alive".encode(), b"")
    assert syncing.states(node) == {case["case"]: case["state"] for case in cases}
