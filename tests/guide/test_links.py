# SPDX-License-Identifier: Apache-2.0
"""Every relative link in the Markdown pages leads to a file of the source tree, and to a heading that exists."""

import os
import pathlib
import re
import urllib.parse

import pages
import pytest
from pages import anchors, without_blocks

CODE_SPAN = re.compile(r"`[^`\n]*`")
LINK = re.compile(r"\]\(([^)\s]+)[^)]*\)|^\[[^]]+\]: +(\S+)", re.MULTILINE)
# A search of the whole tree would enter build directories and mounts.
PAGE_DIRECTORIES = ("ctl", "doc", "examples", "fsd", "mvcc", "net", "raftd", "scripts", "tests")


def broken_links(path):
    """Returns the line number and the target of each broken link in a page. External links are not followed."""
    text, broken = CODE_SPAN.sub("", without_blocks(path)), []
    for found in LINK.finditer(text):
        link = found[1] or found[2]
        url = urllib.parse.urlsplit(link)
        if url.scheme:
            continue
        target = path.parent / urllib.parse.unquote(url.path) if url.path else path
        if not target.exists() or (url.fragment and (target.suffix != ".md" or url.fragment not in anchors(target))):
            broken.append((text.count("\n", 0, found.start()) + 1, link))
    return broken


def all_pages():
    yield from pages.SOURCE.glob("*.md")
    for top in PAGE_DIRECTORIES:
        for directory, _, names in os.walk(pages.SOURCE / top):
            yield from (pathlib.Path(directory, name) for name in names if name.endswith(".md"))


def test_no_page_has_a_broken_link():
    paths = sorted(all_pages())
    assert pages.GUIDE / "production.md" in paths
    if broken := [f"{path.relative_to(pages.SOURCE)}:{line}: {link}" for path in paths for line, link in broken_links(path)]:
        pytest.fail("these links lead to no file or heading:\n" + "\n".join(broken), pytrace=False)


@pytest.mark.parametrize("link", ["other.md", ".", "#title", "other.md#a-members---name", "other.md#again-1", "https://example.org/x#y"])
def test_a_valid_link_is_accepted(tmp_path, link):
    assert check(tmp_path, f"[text]({link})") == []


@pytest.mark.parametrize("link", ["missing.md", "#again", "other.md#title", "other.md#again-2", "other.md#comment", ".#title"])
def test_a_broken_link_is_reported_with_its_line(tmp_path, link):
    assert check(tmp_path, f"[two\nlines]({link})\n[name]: {link}") == [(6, link), (7, link)]


def check(directory, text):
    (directory / "other.md").write_text("# A member's `--name`\n## Again\n## Again\n```sh\n# Comment\n```\n")
    (directory / "page.md").write_text(f"# Title\n```\n[in a block](missing)\n```\n`[in code](missing)` {text}\n")
    return broken_links(directory / "page.md")
