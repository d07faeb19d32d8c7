# SPDX-License-Identifier: Apache-2.0
"""Of two jobs that publish with --git, the one with the older commit does not win by coming last."""

import subprocess

import programs
import pytest
import raftctl
from publish import publishing
from publish.publishing import attempt, stored
from publish.repositories import GIT_ENVIRONMENT, PATIENCE, commit, git

node, app = publishing.shared_node, publishing.app  # fixtures

SHALLOW = ["--depth=1"]


@pytest.fixture
def job(tmp_path, monkeypatch):
    """job(name, time) makes a commit with that date whose file has the name, and returns a clone of it."""

    def make(name, time, options=SHALLOW):
        monkeypatch.setitem(GIT_ENVIRONMENT, "GIT_COMMITTER_DATE", f"{1_700_000_000 + time} +0000")
        monkeypatch.setitem(GIT_ENVIRONMENT, "GIT_AUTHOR_DATE", f"{1_700_000_000 - time} +0000")  # it must not count
        commit(tmp_path / "origin", {"f": name}, f"Set {name}")
        git(tmp_path / "origin", "config", "uploadpack.allowFilter", "true")
        git(tmp_path, "clone", "--quiet", *options, f"file://{tmp_path}/origin", name)
        return tmp_path / name

    return make


@pytest.mark.parametrize("clone", [SHALLOW, [], ["--filter=blob:none"]])
def test_a_slow_job_is_refused(node, app, job, clone):
    slow, fast = job("old", 1, clone), job("new", 2, clone)
    raftctl.run(node, "publish", fast, app, "--git=HEAD")
    for options in [], ["--dry-run"], ["--wait"], ["--waves=1"]:
        done = attempt(node, "publish", slow, app, "--git=HEAD", *options)
        assert stored(node, app) == {"f": "new"}
        assert done.returncode == 1 and "--ff-only=false" in done.stderr and "Set new" in done.stderr
    assert "is older" not in attempt(node, "publish", slow, app, "--git=HEAD", "--check-only").stderr
    raftctl.run(node, "publish", slow, app, "--git=HEAD", "--ff-only=false")
    assert stored(node, app) == {"f": "old"}


def test_jobs_in_order_print_nothing_even_within_one_second(node, app, job):
    for clone in [job("a", 1), job("b", 2), job("c", 2)]:
        done = attempt(node, "publish", clone, app, "--git=HEAD")
        assert (done.returncode, done.stderr) == (0, "") and stored(node, app) == {"f": clone.name}


@pytest.mark.parametrize("clone", [["--depth=2"], []])
def test_a_clone_that_has_both_commits_can_return(node, app, job, clone):
    job("old", 1)
    both = job("new", 2, clone)
    for ref in "HEAD", "HEAD~":
        raftctl.run(node, "publish", both, app, f"--git={ref}")
    assert stored(node, app) == {"f": "old"}


def test_after_an_undo_the_restored_commit_counts(node, app, job):
    a, b, c, d = (job(name, time) for time, name in enumerate("abcd"))
    for clone in b, d:
        raftctl.run(node, "publish", clone, app, "--git=HEAD")
    raftctl.run(node, "undo", app)
    assert "is older" in raftctl.refusal(node, "publish", a, app, "--git=HEAD")
    raftctl.run(node, "publish", c, app, "--git=HEAD")


def test_a_release_that_records_no_dates_works_beside_this_one(node, app, job):
    def run_released(*words):
        command = [programs.peer("raftctl-e79a464"), *raftctl.command(node, *words)[1:]]
        return subprocess.run(command, capture_output=True, text=True, timeout=PATIENCE, check=True).stdout

    a, b, c = (job(name, time) for time, name in enumerate("abc"))
    run_released("publish", b, app, "--git=HEAD")
    raftctl.run(node, "publish", c, app, "--git=HEAD")  # its commit is older than the last publication, but not than that commit
    assert run_released("rollout", app, "--history") == raftctl.run(node, "rollout", app, "--history")
    run_released("undo", app)
    assert stored(node, app) == {"f": "b"}
    raftctl.run(node, "publish", a, app, "--git=HEAD")
