# SPDX-License-Identifier: Apache-2.0
"""A publication warns if the mode of its source takes access to the published directory away."""

import re
import subprocess

import pytest
import raftctl
import servers
from publish.publishing import fill


@pytest.fixture
def node(raftd, tmp_path):
    with servers.Node(raftd, tmp_path) as node:
        yield node


def warnings(store, source, mode, *options):
    if mode:
        source.chmod(mode)
    command = raftctl.command(store, "publish", source, "/app", *options)
    return subprocess.run(command, capture_output=True, text=True, timeout=2 * servers.PATIENCE_SECONDS, check=True).stderr


def test_the_warning_has_a_remedy_that_works(node, tmp_path):
    source = fill(tmp_path / "my $dir", {"limit": "1"})
    assert warnings(node, source, 0o755) == ""
    assert "/app from 0755 to 0700" in warnings(node, source, 0o700, "--dry-run")
    subprocess.run(re.search("run (chmod .*) , and publish again", warnings(node, source, 0o700))[1], shell=True, check=True)
    assert warnings(node, source, None) == "" and re.search(r"^dir\w* +0755 .* app", raftctl.run(node, "ls", "/"), re.M)


def test_the_remedy_is_not_for_a_private_directory_that_was_published_by_mistake(node, tmp_path):
    warnings(node, fill(tmp_path / "web", {"limit": "1"}), 0o755)
    assert "; if this is the right source, run chmod " in warnings(node, fill(tmp_path / "home", {"secret": "1"}), 0o700, "--dry-run")


@pytest.mark.parametrize(
    ("old", "new", "rules", "remedy"),
    [
        (0o700, 0o700, [], None),
        (0o775, 0o755, [], None),
        (0o755, 0o700, ["--chmod=D700"], None),
        (0o755, 0o700, ["--chmod=D755"], None),
        (0o755, 0o755, ["--chmod=go-rwx"], None),
        (0o755, 0o700, ["--chmod=F600"], "chmod 755"),
        (0o755, 0o700, ["--chmod=o-rwx"], "chmod 750"),
        (0o750, 0o700, [], "chmod 750"),
    ],
)
def test_only_a_loss_that_was_not_asked_for_gets_it(node, tmp_path, old, new, rules, remedy):
    source = fill(tmp_path / "source", {"limit": "1"})
    assert warnings(node, source, old) == ""
    message = warnings(node, source, new, *rules)
    assert remedy in message if remedy else message == ""
