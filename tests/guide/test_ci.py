# SPDX-License-Identifier: Apache-2.0
"""The commands of ci.md publish the commits of a repository."""

import shutil

import pages
import pytest


def test_the_page(page, mounted):
    if not shutil.which("git") or not shutil.which("ssh-keygen"):
        pytest.skip("no git or no ssh-keygen")
    ci = page("ci.md")
    assert "-10\n+20\n" in ci.run(mounted, until="Publish it")
    assert "would delete 1 of the 2 files" in ci.run(mounted, until="Find out why something changed")
    assert mounted.run("ls -A ../live/\ncat ../live/limit").split() == ["database", "limit", "20"]
    commit = mounted.run("git rev-parse HEAD~")[:12]
    assert f"/app/limit\t{commit} Raise the limit for the sale\n" in ci.run(mounted, until="Sign it")
    signing = ci.run(mounted) + pages.Page(pages.SOURCE / "doc/formats/signature.md").run(mounted)
    assert "SIGNER" in signing and "/prod/ is altered" in signing and 'Good "raftfs-tree" signature for ci-2@example.com' in signing
    assert mounted.run("raftctl get /prod/tls.conf") == "min_version = 1.3\n"
