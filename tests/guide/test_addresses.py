# SPDX-License-Identifier: Apache-2.0
"""The addresses that the programs, the alerts and the web page print lead to their text."""

import re

import pages

SOURCES = ["ctl/**/*.[ch]", "fsd/**/*.[ch]", "proto/*.[ch]", "raftd/**/*.[ch]", "etc/monitoring/*", "scripts/try"]
PAGE = r"doc/(?:guide|reference|etcd)/[\w-]+\.md"


def read_all(patterns):
    """Returns the files as one text, with adjacent string literals of C joined."""
    text = "\n".join(path.read_text() for pattern in patterns for path in pages.SOURCE.glob(pattern))
    return re.sub(r'"[ \\]*\n\s*"', "", text)


def test_the_sources_name_only_pages_that_exist():
    named = set(re.findall(PAGE, read_all(SOURCES)))
    assert "doc/guide/backup.md" in named
    assert [path for path in named if not (pages.SOURCE / path).is_file()] == []


def test_a_section_that_a_message_names_exists():
    named = set(re.findall(rf'\\"([^"]+)\\" in ({PAGE})', read_all(SOURCES)))
    assert ("Lost quorum", "doc/guide/backup.md") in named
    assert [(title, path) for title, path in named if f"# {title}\n" not in (pages.SOURCE / path).read_text()] == []


def test_the_links_of_the_web_page_exist():
    """test_status.py covers the sections of the problems."""
    scripts = read_all(["web/static/*.js"])
    names = set(re.findall(r'helpLink\("([\w-]+)"', scripts))
    assert "troubleshooting" in names and names <= {path.stem for path in pages.MANUAL}
    errors = scripts.partition("const ERRORS = {")[2].partition("};")[0]
    sections = set(re.findall(r', "([a-z-]+)"\]', errors))
    assert "permission-denied" in sections and sections <= pages.anchors(pages.find("troubleshooting.md"))
