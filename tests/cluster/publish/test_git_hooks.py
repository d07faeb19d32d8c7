# SPDX-License-Identifier: Apache-2.0
"""publish --git works in the hooks of a bare repository with safe.bareRepository=explicit, which still protects other repositories."""

import shlex

import pytest
import raftctl
import servers
from publish.repositories import commit, git

EXPLICIT = {"GIT_CONFIG_COUNT": "1", "GIT_CONFIG_KEY_0": "safe.bareRepository", "GIT_CONFIG_VALUE_0": "explicit"}


@pytest.fixture
def node(raftd, tmp_path):
    with servers.Node(raftd, tmp_path) as node:
        yield node


@pytest.fixture
def bare(tmp_path):
    commit(tmp_path / "work", {"app/limit": "1", "hooks/limit": "1"})
    git(tmp_path, "clone", "--quiet", "--bare", "work", "bare.git")
    if git(tmp_path / "bare.git", "-c", "safe.bareRepository=explicit", "rev-parse", "--git-dir", statuses=(0, 128)):
        pytest.skip("git lacks safe.bareRepository")
    return tmp_path / "bare.git"


@pytest.mark.parametrize(("hook", "directory"), [("post-receive", "app"), ("post-receive", "hooks"), ("pre-receive", "$PWD/app")])
def test_a_hook_publishes_from_its_own_repository(node, bare, tmp_path, hook, directory):
    words = shlex.join(map(str, raftctl.command(node, "publish", "--ff-only")))
    setting = " ".join(f"{name}={value}" for name, value in EXPLICIT.items())
    command = f'{setting} {words} "{directory}" /app --git "$new" 2>>{tmp_path}/errors'
    (bare / "hooks" / hook).write_text(f"#!/bin/sh\nread old new ref\n{command}\n")
    (bare / "hooks" / hook).chmod(0o755)
    for limit in "2", "3":
        commit(tmp_path / "work", {"app/limit": limit, "hooks/limit": limit})
        git(tmp_path / "work", "push", "--quiet", bare, "HEAD", statuses=(0, 1))
        assert (tmp_path / "errors").read_text() == "" and raftctl.run(node, "get", "/app/limit") == limit


def test_other_repositories_stay_protected(node, bare, tmp_path):
    in_hook = EXPLICIT | {"GIT_DIR": str(bare)}
    for other in tmp_path / "other.git", bare / "inner.git":
        git(tmp_path, "clone", "--quiet", "--bare", "work", other)
        assert "cannot use bare repository" in raftctl.refusal(node, "publish", other / "app", "/app", "--git=HEAD", environment=in_hook)
    assert "cannot use bare repository" in raftctl.refusal(node, "publish", bare / "app", "/app", "--git=HEAD", environment=EXPLICIT)
    commit(bare / "checkout", {"app/limit": "checkout"})
    raftctl.run(node, "publish", bare / "checkout/app", "/app", "--git=HEAD", environment=in_hook)
    assert raftctl.run(node, "get", "/app/limit") == "checkout"
