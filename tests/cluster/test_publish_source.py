# SPDX-License-Identifier: Apache-2.0
"""What raftctl publish and diff read and delete: --git, --exclude, --exclude-from and --max-delete."""

import itertools
import os
import pty
import random
import shutil
import subprocess

import kv
import pytest
import raftctl
import servers
import tiers
from test_publish import fill

PATIENCE = 2 * servers.PATIENCE_SECONDS
GIT_ENVIRONMENT = {"GIT_CONFIG_GLOBAL": "/dev/null", "GIT_CONFIG_NOSYSTEM": "1", "PATH": os.environ["PATH"]}
prefixes = (f"/app{number}" for number in itertools.count())


@pytest.fixture(scope="module")
def node(raftd, tmp_path_factory):
    with servers.Node(raftd, tmp_path_factory.mktemp("node")) as node:
        servers.wait_version_raised([node])
        yield node


@pytest.fixture
def app():
    return next(prefixes)


def git(directory, *words, stdin=None, statuses=(0,)):
    if not shutil.which("git"):
        pytest.skip("no git")
    command = ["git", "-C", directory, "-c", "user.name=test", "-c", "user.email=test@example.com", *words]
    done = subprocess.run(command, input=stdin, env=GIT_ENVIRONMENT, capture_output=True, text=True, timeout=PATIENCE, check=False)
    assert done.returncode in statuses, done
    return done.stdout.removesuffix("\n")


def commit(directory, files, message="change"):
    git(fill(directory, files), "init", "--quiet")
    git(directory, "add", "--all")
    git(directory, "commit", "--quiet", "--message", message)
    return git(directory, "rev-parse", "HEAD")


def stored(node, app):
    with node.channel() as channel:
        return {key.decode().removeprefix(app + "/"): value.decode() for key, (value, _) in kv.scan(channel, app.encode() + b"/").items()}


def attempt(node, *words, **options):
    options = {"stdin": subprocess.DEVNULL, "stderr": subprocess.PIPE} | options
    return subprocess.run(raftctl.command(node, *words), stdout=subprocess.PIPE, text=True, timeout=PATIENCE, check=False, **options)


def test_git_publishes_the_committed_bytes_and_modes(node, app, tmp_path):
    attributes = "kept export-ignore\nid export-subst text eol=crlf\n"
    files = {"kept": "1", "id": "$Format:%H$\n", "odd \t\n\"é/run": "", "big": "x" * 300_000, ".gitattributes": attributes}
    fill(tmp_path, files)
    (tmp_path / "link").symlink_to("kept")
    (tmp_path / "big").chmod(0o755)
    commit(tmp_path, {})
    assert raftctl.revision(raftctl.run(node, "publish", tmp_path, app, "--exclude=.git"))
    fill(tmp_path, {"kept": "edited", "staged": "1"})
    git(tmp_path, "add", "staged")
    tmp_path.chmod(0o700)
    assert "nothing to change" in raftctl.run(node, "publish", tmp_path, app, "--git=HEAD")
    assert raftctl.run(node, "diff", tmp_path, app, "--git=HEAD") == ""
    assert stored(node, app) == files | {"link": "kept"}


def test_git_finds_a_subdirectory_from_anywhere(node, app, tmp_path):
    work, bare = tmp_path / "work", tmp_path / "bare.git"
    first = commit(work, {"hooks/a/f": "1", "other": "2"})
    git(work, "update-ref", "refs/heads/-x", first)
    git(work, "tag", "--annotate", "--message=tag", "v1")
    git(tmp_path, "clone", "--quiet", "--bare", work, bare)
    for directory, ref in (work / "hooks", "-x"), (f"{work}/./hooks/", "v1"), (bare / "hooks", first[:10]):
        in_hook = {"GIT_DIR": str(work / ".git")}
        assert raftctl.run(node, "publish", directory, app, "--dry-run", "--git", ref, environment=in_hook) == f"add     {app}/a/f\n"
    shutil.rmtree(work / "hooks")
    commit(work, {})
    assert attempt(node, "publish", "hooks/a", app, "--git=HEAD~", cwd=work).returncode == 0
    assert stored(node, app) == {"f": "1"}


def test_git_refuses_an_empty_directory_name(node, app, tmp_path):
    commit(tmp_path, {"f": "1"})
    done = attempt(node, "publish", "", app, "--git=HEAD", cwd=tmp_path)
    assert done.returncode == 2 and "DIR is empty" in done.stderr and not stored(node, app)


def test_git_refuses_what_the_commit_lacks(node, app, tmp_path):
    work = tmp_path / "work"
    first = commit(work, {"f": "1", "lfs": "version https://git-lfs.github.com/spec/v1\noid sha256:00\nsize 1\n"})
    git(work, "update-index", "--add", "--cacheinfo", f"160000,{first},module")
    git(work, "commit", "--quiet", "--message=module")
    fill(work, {"untracked/f": "1"})
    for words, message in [
        ([work, "--git=missing"], "no such commit"),
        ([work, "--git=^HEAD"], "no such commit"),
        ([work, "--git=HEAD:f"], "no such commit"),
        ([work, "--git=--all"], "no such commit"),
        ([work / "untracked", "--git=HEAD"], "no directory untracked/"),
        ([work / "f", "--git=HEAD"], "no directory f/"),
        ([work, "--git=HEAD"], "module: the commit lacks the files of this submodule"),
        ([work, "--git=HEAD", "--exclude=module/"], "lfs: the commit has only a Git LFS pointer"),
    ]:
        assert message in raftctl.refusal(node, "publish", *words, app)
    outside = {"GIT_CEILING_DIRECTORIES": str(tmp_path.parent), "LC_ALL": "C"}
    assert "not a git repository" in raftctl.refusal(node, "publish", tmp_path, app, "--git=HEAD", environment=outside)
    assert "cannot run git" in raftctl.refusal(node, "publish", work, app, "--git=HEAD", environment={"PATH": str(tmp_path)})
    assert "--git is empty" in raftctl.refusal(node, "publish", work, app, "--git=", status=2)
    assert "needs a local directory" in raftctl.refusal(node, "diff", "1", app, "--git=HEAD", status=2)
    assert not stored(node, app)
    raftctl.run(node, "publish", work, app, "--git=HEAD", "--exclude=module/", "--exclude=lfs")
    blob = git(work, "rev-parse", "HEAD:f")
    (work / ".git/objects" / blob[:2] / blob[2:]).unlink()
    assert "git" in raftctl.refusal(node, "publish", work, app, "--git", first, "--exclude=lfs")
    assert stored(node, app) == {"f": "1"}


def test_a_git_directory_gets_a_warning_and_excluding_it_removes_it(node, app, tmp_path):
    fill(tmp_path, {"f": "1", "sub/.git/config": "token"})
    done = attempt(node, "publish", tmp_path, app)
    assert done.returncode == 0 and all(part in done.stderr for part in ("sub/.git", "--git", "--exclude"))
    assert f"remove  {app}/sub/.git/config\n" in raftctl.run(node, "diff", tmp_path, app, "--brief", "--exclude=sub")
    assert attempt(node, "publish", tmp_path, app, "--exclude", "sub").stderr == ""
    assert stored(node, app) == {"f": "1"}


def test_patterns_add_up_and_files_may_come_from_windows(node, app, tmp_path):
    source = fill(tmp_path / "source", {name: "1" for name in ("a.log", "keep.log", "#b#", "c", "d/e", "f")})
    os.mkfifo(source / "d/fifo")
    (tmp_path / "one").write_bytes(b"\xef\xbb\xbf*.log  \r\n# f\r\n\r\nd/")
    (tmp_path / "two").write_text("c\n")
    options = ["--exclude=!keep.log", "--exclude-from", tmp_path / "one", "--exclude", "#*#", f"--exclude-from={tmp_path}/two"]
    raftctl.run(node, "publish", source, app, *options)
    assert stored(node, app).keys() == {"keep.log", "f"}
    (tmp_path / "two").write_text("c\n", encoding="utf-16")
    assert "save it as UTF-8" in raftctl.refusal(node, "publish", source, app, *options)
    (tmp_path / "two").write_bytes(b"c\rf\r")
    assert "save it with LF" in raftctl.refusal(node, "publish", source, app, *options)
    for path, message in (tmp_path / "missing", "No such file"), (source, "Is a directory"), ("/dev/zero", "exceeds 1 MiB"):
        assert message in raftctl.refusal(node, "publish", source, app, "--exclude-from", path)


def test_patterns_also_filter_two_revisions(node, app, tmp_path):
    raftctl.run(node, "publish", fill(tmp_path, {"a.log": "1", "d/e/f": "1", "e": "1"}), app)
    assert raftctl.run(node, "diff", "1", app, "--brief", "--exclude=*.log", "--exclude=e/") == f"add     {app}/e\n"


def random_pattern(rng):
    pieces = ["a", "a", "b", "ab", "*", "*", "?", "[ab]", "[!a]", "[^b]", "[a-c]", "[a/]", "[]a]", "[[:alpha:]]", "[", "\\[", "\\a", "\\ ", " ", "#", "!"]

    def glob():
        text = "".join(rng.choices(pieces, k=rng.choice([1, 1, 2, 3])))
        return rng.choice(["**", "***"]) if rng.random() < 0.2 or "**" in text else text  # git's versions differ on a**/b

    path = rng.choice(["/"] * 9 + ["\\/"]).join(glob() for _ in range(rng.choice([1, 1, 2, 2, 3, 4])))
    if "*\\/" in path:  # in git, ** before an escaped slash needs at least one directory
        return random_pattern(rng)
    return rng.choice(["", "", "!"]) + rng.choice(["", "", "/"]) + path + rng.choice(["", "", "", "/", " ", "\\", "\r"])


def test_patterns_match_as_in_git(node, app, tmp_path):
    rng = random.Random(tiers.seed())
    directories = ["", "a/", "a/a/", "a/a/ba/", "a/ba/", "ba/", "ba/a/"]
    files = {directory + name for directory in directories for name in ("b", "ab", "c", "[", "a ", "#", "!a", ".a")}
    source = fill(tmp_path / "source", dict.fromkeys(files, ""))
    git(tmp_path, "init", "--quiet", "--bare", "git")
    check = ["--git-dir=../git", "--work-tree=.", "-c", f"core.excludesFile={tmp_path}/patterns", "check-ignore", "--stdin", "-z"]
    outcomes = set()
    for _ in range(tiers.size(60, 1000)):
        text = "\n".join(random_pattern(rng) for _ in range(rng.randint(1, 5)))
        (tmp_path / "patterns").write_text(text)
        ignored = set(git(source, *check, stdin="\0".join(files), statuses=(0, 1)).split("\0"))
        lines = raftctl.run(node, "diff", source, app, "--brief", "--exclude-from", tmp_path / "patterns").splitlines()
        kept = {line.partition(app + "/")[2] for line in lines if not line.endswith("/")}
        assert kept == files - ignored, text
        outcomes.add(len(kept))
    assert len(outcomes) > 5


def test_max_delete_counts_files(node, app, tmp_path):
    full = fill(tmp_path / "full", {f"{i // 5}/{i}": "1" for i in range(10)})
    (full / "empty").mkdir()
    raftctl.run(node, "publish", full, app, "--max-delete=0%")
    fewer = fill(tmp_path / "fewer", {f"{i // 5}/{i}": "2" for i in range(3, 20)})
    before = stored(node, app)
    for options in ["--max-delete=2"], ["--max-delete=29%"], ["--max-delete=0", "--dry-run"]:
        assert "delete 3 of the 10 files" in raftctl.refusal(node, "publish", fewer, app, *options)
    for limit in "", "-1", "101%", "1.5%", "%", "ten", "3x", "9" * 30:
        assert "--max-delete" in raftctl.refusal(node, "publish", fewer, app, f"--max-delete={limit}", status=2)
    assert stored(node, app) == before
    raftctl.run(node, "publish", fewer, app, "--max-delete=30%", "--dry-run")
    raftctl.run(node, "publish", fewer, app, "--max-delete=3")
    assert len(stored(node, app)) == 17


@pytest.mark.parametrize(
    ("typed", "options", "is_emptied"),
    [(None, [], True), ("y\n", [], True), ("\n", [], False), ("\x04", [], False), ("", ["--max-delete=100%"], True), ("", ["--dry-run"], False)],
)
def test_emptying_a_directory_asks_on_a_terminal_and_warns_elsewhere(node, app, tmp_path, typed, options, is_emptied):
    raftctl.run(node, "publish", fill(tmp_path / "full", {"f": "1"}), app)
    (tmp_path / "failed/build").mkdir(parents=True)
    if typed is None:
        done = attempt(node, "publish", tmp_path / "failed", app)
        assert done.returncode == 0 and "warning" in done.stderr and "--max-delete" in done.stderr
    else:
        terminal, device = pty.openpty()
        os.write(terminal, typed.encode())
        done = attempt(node, "publish", tmp_path / "failed", app, *options, stdin=device, stderr=device)
        os.write(device, b"end")
        shown = b""
        while not shown.endswith(b"end"):
            shown += os.read(terminal, 4096)
        os.close(terminal)
        os.close(device)
        assert (b"Continue?" in shown) == (not options) and done.returncode == (0 if is_emptied or options else 1)
    assert ("f" not in stored(node, app)) == is_emptied
