# SPDX-License-Identifier: Apache-2.0
"""The commands of status.md work on a member and its mount, and the page has a section for every problem."""

import re

import pages

SOURCES = ("raftd/report/diagnosis.c", "ctl/status/source.c")


def test_the_page(page, mounted):
    output = page("status.md").run(mounted)
    assert "OK: 1 of 1 voters up" in output and output.count('"has_quorum":true') == 2


def test_every_problem_has_a_section():
    code = "".join((pages.SOURCE / name).read_text() for name in SOURCES)
    problems = {*re.findall(r'"(\w+)", SEVERITY_', code), "limited", "client_certificate"}
    assert set(re.findall(r"^### (\w+)$", (pages.GUIDE / "status.md").read_text(), re.MULTILINE)) == problems
