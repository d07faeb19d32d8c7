# SPDX-License-Identifier: Apache-2.0
"""A failed build or a wrong PATH deletes nothing, and .git is neither leaked nor lost."""

import os
import pty

import kv
import pytest
import raftctl
import servers
from publish import publishing
from publish.publishing import attempt, fill, stored

node, app = publishing.shared_node, publishing.app  # fixtures


def on_terminal(node, typed, *words):
    """Returns the result of a command, and what the terminal shows."""
    terminal, device = pty.openpty()
    os.write(terminal, typed.encode())
    done = attempt(node, *words, stdin=device, stderr=device)
    os.write(device, b"THE END")
    shown = b""
    while not shown.endswith(b"THE END"):
        shown += os.read(terminal, 4096)
    os.close(terminal)
    os.close(device)
    return done, shown.decode()


@pytest.fixture(params=["failed build", "wrong path"])
def mistake(request, node, app, tmp_path):
    """The words of a publication that would delete app/web/f."""
    raftctl.run(node, "publish", fill(tmp_path / "web", {"f": "1", "g": "1"}), f"{app}/web")
    if request.param == "wrong path":
        return "publish", fill(tmp_path / "shop", {"limit": "1"}), app
    (fill(tmp_path / "failed", {}) / "build").mkdir()
    return "publish", tmp_path / "failed", f"{app}/web"


def test_without_a_terminal_only_max_delete_allows_it(node, app, mistake):
    for options in [], ["--waves=1"], ["--check-only"]:
        done = attempt(node, *mistake, *options)
        assert "web/f" in stored(node, app) and done.returncode == 1 and "--max-delete 100%" in done.stderr
    done = attempt(node, *mistake, "--dry-run")
    assert done.returncode == 0 and f"remove  {app}/web/f\n" in done.stdout and "needs --max-delete" in done.stderr
    assert attempt(node, *mistake, "--max-delete=2").stderr == "" and "web/f" not in stored(node, app)


@pytest.mark.parametrize(
    ("typed", "options", "status", "deletes"),
    [("y\n", [], 0, True), ("\n", [], 1, False), ("\x04", [], 1, False), ("", ["--max-delete=100%"], 0, True), ("", ["--dry-run"], 0, False)],
)
def test_a_terminal_gets_a_question(node, app, mistake, typed, options, status, deletes):
    done, shown = on_terminal(node, typed, *mistake, *options)
    assert ("web/f" not in stored(node, app)) == deletes
    assert shown.count("Continue?") == (not options) and done.returncode == status


def test_an_unset_variable_does_not_wipe_the_store(raftd, tmp_path):
    shop = fill(tmp_path / "shop", {"README.md": "shop", "limit": "1"})
    with servers.Node(raftd, tmp_path) as node:
        raftctl.run(node, "put", "/README.md", "the store")
        raftctl.run(node, "publish", shop, "/shop")
        for way_back in None, "revert", "revert --to":
            if way_back:  # the mistake has happened once, and was repaired
                revision = raftctl.revision(raftctl.run(node, "publish", shop, "/", "--max-delete=100%"))
                raftctl.run(node, *way_back.split(), revision - ("--to" in way_back), "/")
            done = attempt(node, "publish", shop, "/")
            assert stored(node, "") == {"README.md": "the store", "shop/README.md": "shop", "shop/limit": "1"}
            assert done.returncode == 1 and "deletes 2 of its 3 files" in done.stderr


def test_half_of_the_files_may_go_at_first_and_all_names_may_change_later(node, app, tmp_path):
    for name in "kept", "gone":
        raftctl.run(node, "put", f"{app}/{name}", "1")
    for number, names in enumerate([["kept"], ["app-1a2b.js"], ["app-3c4d.js"]]):
        done = attempt(node, "publish", fill(tmp_path / str(number), dict.fromkeys(names, "2")), app)
        assert done.returncode == 0 and "--max-delete" not in done.stderr and list(stored(node, app)) == names
        if number:
            raftctl.run(node, "put", f"{app}/edit", "1")  # it replaces the publication's note


# ---- .git ----

CHECKOUT = {"f": "1", ".gitignore": "", ".git/HEAD": "1", ".git/config": "token", "nested/.git/config": "token", "module/.git": "gitdir: x"}
CLEAN = {"f": "1", ".gitignore": "", "nested/": "", "module/": ""}


@pytest.mark.parametrize("options", [[], ["--exclude=!.*"], ["--exclude=!.git*"], ["--exclude=!.git", "--exclude=.gi?"]])
def test_no_git_directory_or_file_is_published(node, app, tmp_path, options):
    raftctl.run(node, "publish", fill(tmp_path, CHECKOUT), app, *options)
    assert stored(node, app) == CLEAN and raftctl.run(node, "diff", tmp_path, app, *options) == ""


@pytest.mark.parametrize("has_records", [True, False])
def test_a_git_directory_that_was_published_is_deleted(node, app, tmp_path, has_records):
    raftctl.run(node, "publish", fill(tmp_path, CHECKOUT), app, "--exclude=!.git")
    raftctl.run(node, "publish", fill(tmp_path, {".git/HEAD": "2"}), app, "--exclude=!.git")
    assert stored(node, app) == CHECKOUT | {".git/HEAD": "2"}
    if not has_records:  # as after many publications
        with node.channel() as channel:
            (records,) = kv.scan(channel, b"\0stage:" + app.encode() + b"/")
            kv.delete(channel, records)
    assert f"remove  {app}/.git/config\n" in raftctl.run(node, "diff", tmp_path, app, "--brief")
    raftctl.run(node, "publish", tmp_path, app)
    assert stored(node, app) == CLEAN


@pytest.mark.parametrize("names", [[".git/HEAD", ".git/config"], ["sub/.git"]])
def test_any_other_repository_is_deleted_only_on_request(node, app, tmp_path, names):
    source = fill(tmp_path, {"f": "1"})
    raftctl.run(node, "publish", source, app)
    for name in names:
        raftctl.run(node, "put", f"{app}/{name}", "1")
    before = stored(node, app)
    for _ in "before", "after an undo has brought it back":
        done = attempt(node, "publish", source, app, "--max-delete=100%", "--exclude=!.git")  # the source has none
        assert stored(node, app) == before and done.returncode == 1 and "--exclude .git" in done.stderr
        raftctl.run(node, "publish", source, app, "--exclude=.git")
        assert stored(node, app) == {"f": "1"}
        raftctl.run(node, "undo", app)
