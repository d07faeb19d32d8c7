# SPDX-License-Identifier: Apache-2.0
"""What etcdctl cannot ask: nested transactions, raw watch streams, concurrency, odd requests. compat-client (tests/compat/go) asks
etcd 3.7.1 and raftd, one section at a time, and prints transcripts that must be equal."""

import difflib
import subprocess

import programs
import pytest
from conftest import raftd_or_skip, reference_or_skip

SECTIONS = [
    "bigrange", "cluster", "concurrent", "duplicates", "elections", "grpc", "mutexes", "nested", "range", "sessions", "txn", "watch", "watchbig",
    "watcherror",
]
SECTION_SECONDS = 600


@pytest.fixture(scope="module")
def client():
    return programs.peer("compat-client")


@pytest.fixture(scope="module")
def nodes(client, start_node):
    return [start_node(program, "server") for program in (reference_or_skip(), raftd_or_skip())]


def transcripts(client, nodes, section):
    running = [
        subprocess.Popen([client, node.client_url, section], stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, errors="replace")
        for node in nodes
    ]
    try:
        return [process.communicate(timeout=SECTION_SECONDS)[0].splitlines() for process in running]
    finally:
        for process in running:
            process.kill()
            process.wait()


def test_every_section_is_here(client):
    listed = subprocess.run([client, "--list"], capture_output=True, text=True, check=True).stdout.split()
    assert listed == SECTIONS


@pytest.mark.parametrize("section", [section for section in SECTIONS if section != "sessions"])
def test_section(client, nodes, section):
    if not nodes[1].is_running():
        nodes[1].start()  # a section that ends it fails; the others are asked all the same
    compare(client, nodes, section)


@pytest.mark.real_clock
def test_sessions(client, start_node):
    """The client keeps leases of two seconds alive."""
    compare(client, [start_node(program, "sessions", is_patient=False) for program in (reference_or_skip(), raftd_or_skip())], "sessions")


def compare(client, nodes, section):
    expected, got = transcripts(client, nodes, section)
    # etcd does not fragment events that it finds before it has confirmed the watch. raftd always has to.
    old = "from history, fragment true: in several responses "
    expected = [line.replace(old + "false", old + "true") for line in expected]
    assert expected and not [line for line in expected if "FAILED" in line], "the reference itself fails; see its transcript"
    if expected != got:
        lines = [line[:600] for line in difflib.unified_diff(expected, got, "etcd", "raftd", lineterm="", n=1)]
        again = f"compat-client {nodes[1].client_url} {section}"
        pytest.fail("\n".join([again, *lines[:120], f"({len(lines)} lines)"]), pytrace=False)
