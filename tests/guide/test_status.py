# SPDX-License-Identifier: Apache-2.0
"""The commands of status.md work on a member and its mount, and the page has a section for every problem."""

import re

import pages


def test_the_page(page, mounted):
    output = page("status.md").run(mounted)
    assert "OK: 1 of 1 voters up" in output and output.count('"has_quorum":true') == 2


def test_every_problem_has_a_section():
    problems = set(re.findall(r'"(\w+)", SEVERITY_', (pages.SOURCE / "proto/problems.c").read_text()))
    assert set(re.findall(r"^### (\w+)$", pages.find("status.md").read_text(), re.MULTILINE)) == problems
