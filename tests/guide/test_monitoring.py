# SPDX-License-Identifier: Apache-2.0
"""The commands of monitoring.md work on a member and its mount, and the page lists every alert."""

import re

import pages
import scraping


def test_the_page(page, mounted):
    output = page("monitoring.md").run(mounted)
    assert "etcd_server_has_leader 1\n" in output and "\nok\n" in output and 'raftfs_up_to_date{mountpoint="/mnt/raftfs"}' in output


def test_the_page_lists_every_alert():
    listed = re.findall(r"\bRaft(?:d|fs)[A-Z]\w+", pages.find("metrics.md").read_text())
    assert sorted(listed) == sorted(re.findall(r"alert: (\w+)", scraping.RULES.read_text()))
