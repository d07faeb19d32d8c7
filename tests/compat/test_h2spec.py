# SPDX-License-Identifier: Apache-2.0
"""raftd passes the h2spec HTTP/2 conformance suite, except for a few cases that are listed with their reasons."""

import subprocess

import programs
from conftest import raftd_or_skip

EXPECTED_FAILURES = {
    "http2/3.5/2": "what is no preface of HTTP/2 may be HTTP/1.1, which the same port speaks: it is told so, in HTTP/1.1",
    "http2/5.1/8": "data for a stream that has ended may have been sent before its sender knew: it is passed over, as RFC 9113 allows",
    "http2/5.1/11": "likewise",
    "http2/5.3.1/2": "RFC 9113 has no priorities any more: what is said of them is passed over",
}
CASES = 146
SECONDS = 300


def test_all_cases_pass_except_the_expected_failures(start_node):
    program, node = programs.peer("h2spec"), start_node(raftd_or_skip(), "h2spec")
    done = subprocess.run([program, str(node.client_port)], capture_output=True, text=True, timeout=SECONDS, check=True)
    cases = [line.split("\t") for line in done.stdout.splitlines()]
    failed = {name: " ".join(what) for result, name, *what in cases if result == "failed"}
    assert len(cases) == CASES
    assert not {name: what for name, what in failed.items() if name not in EXPECTED_FAILURES}
    assert failed.keys() == EXPECTED_FAILURES.keys(), "one passes now: it needs no reason any more"
    node.wait_ready()
