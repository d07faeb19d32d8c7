# SPDX-License-Identifier: Apache-2.0
"""What raftctl publish and diff read and delete: --git, --exclude, --exclude-from, --copy-unsafe-links and --max-delete."""

import os
import random
import re
import shutil
import signal
import subprocess

import pytest
import raftctl
import tiers
from publish import publishing
from publish.publishing import attempt, fill, stored
from publish.repositories import PATIENCE, commit, git
from waiting import wait_until

node, app = publishing.shared_node, publishing.app  # fixtures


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


def test_git_and_diff_work_for_a_caller_that_ignores_sigchld(node, app, tmp_path):
    caller = {"preexec_fn": lambda: signal.signal(signal.SIGCHLD, signal.SIG_IGN)}
    commit(tmp_path, {"a": "old\n"})
    assert attempt(node, "publish", tmp_path, app, "--git=HEAD", **caller).returncode == 0
    commit(tmp_path, {"a": "new\n"})
    assert "-old\n+new\n" in attempt(node, "diff", tmp_path, app, "--git=HEAD", **caller).stdout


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


def preview(node, app, source, *options, **more):
    """Returns the files that publish would add, and its warnings. diff must agree on both."""
    published = attempt(node, "publish", source, app, "--dry-run", *options, **more)
    compared = attempt(node, "diff", source, app, "--brief", *options, **more)
    assert published.returncode == compared.returncode == 0 and published.stderr == compared.stderr, (published, compared)
    files, same = (set(re.findall(rf"^add +{app}/(.*[^/\n])$", done.stdout, re.M)) for done in (published, compared))
    assert files == same
    return files, published.stderr


def named(warnings, problem):
    """Returns the paths in the warning that starts with that problem."""
    found = re.search(rf"^raftctl: warning: {problem}[^:]*: (.*); ", warnings, re.M)
    return set(found[1].split(", ")) if found else set()


def link(directory, links):
    for name, target in links.items():
        (directory / name).parent.mkdir(parents=True, exist_ok=True)
        (directory / name).symlink_to(target)


def test_a_gitignore_applies_from_its_own_directory_and_from_dir(node, app, tmp_path):
    patterns = "app/secret.env\n/app/cache/\n*/sub/*.key\n/today\n*.log\n!app/kept.log\n"
    names = {"limit", "secret.env", "cache/f", "sub/a.key", "sub/b.key", "sub/own", "today", "kept.log"}
    fill(tmp_path, {".gitignore": patterns, "app/sub/.gitignore": "/own\n!b.key\n"} | {f"app/{name}": "1" for name in names})
    shutil.copy(tmp_path / ".gitignore", tmp_path / "other")
    link(tmp_path, {"alias": "app"})
    kept = {"limit", "sub/own", "sub/.gitignore"}
    for cwd, source, file in (tmp_path, "app", ".gitignore"), (tmp_path / "app", ".", "../.gitignore"), ("/", tmp_path / "alias", tmp_path / ".gitignore"):
        assert preview(node, app, source, "--exclude-from", file, cwd=cwd) == (kept, "")

    def files(*options):
        return preview(node, app, "app", *options, cwd=tmp_path)[0]

    assert files("--exclude-from=app/sub/.gitignore", "--exclude-from=.gitignore") == kept - {"sub/own"} | {"sub/b.key"}
    assert files("--exclude-from=.gitignore", "--exclude=!secret.env") == kept | {"secret.env"}
    assert files("--exclude-from=other") == names - {"today", "kept.log"} | kept
    git(tmp_path, "init", "--quiet")
    git(tmp_path, "add", "--force", "--all")
    git(tmp_path, "commit", "--quiet", "--message=all")
    fill(tmp_path, {".git/info/exclude": patterns})
    shutil.rmtree(tmp_path / "app")
    assert files("--git=HEAD", "--exclude-from=.gitignore") == files("--git=HEAD", "--exclude-from=.git/info/exclude") == kept


def test_files_that_git_ignores_get_a_warning(node, app, tmp_path):
    commit(tmp_path, {"app/tracked.env": "1", "app/sub/.gitignore": "own\n", "common/f": "1"})
    commit(tmp_path / "app/module", {".gitignore": "inner\n"})
    fill(tmp_path, {".gitignore": "*.env\n", ".git/info/exclude": "local\n", "common/c.env": "1", "one.env": "1"})
    fill(tmp_path / "app", dict.fromkeys(["new", "a.env", "local", "sub/own", "module/inner"], "1"))

    def ignored(*options, **more):
        return named(preview(node, app, "app", "--exclude=.git", *options, cwd=tmp_path, **more)[1], "ignored by git")

    assert ignored() == {"app/a.env", "app/local", "app/sub/own", "app/module/inner"}
    assert ignored("--exclude-from=.gitignore", "--exclude=sub", "--exclude=!inner") == {"app/local"}
    assert ignored("--git=HEAD") == set()
    link(tmp_path / "app", {"common": "../common", "one": "../one.env", "f": "../common/f"})
    assert ignored("--copy-unsafe-links") - ignored() == {"app/common/c.env", "app/one"}
    assert "cannot check for files that git ignores" in preview(node, app, tmp_path / "common", env={"PATH": str(tmp_path)})[1]


@pytest.mark.parametrize("pattern", ["build", "/build/", "build/*", "/build/**"])
def test_an_ignored_output_directory_is_not_emptied(node, app, tmp_path, pattern):
    commit(tmp_path, {".gitignore": f"{pattern}\n*.log\n", "build/f": "1", "build/a.log": "1"})
    files, warnings = preview(node, app, "build", "--exclude-from=.gitignore", cwd=tmp_path)
    assert files == {"f"} and named(warnings, "ignored by git") == {"build/f"}
    assert bool(preview(node, app, "build", cwd=tmp_path)[1]) == ("*" in pattern)  # git ignores the entries, but not the directory


def test_a_gitignore_that_lists_the_wanted_files_gets_a_warning(node, app, tmp_path):
    commit(tmp_path, {".gitignore": "*\n!.gitignore\n!limit\n", "limit": "1", "secret": "1"})
    assert named(preview(node, app, ".", "--exclude=.git", cwd=tmp_path)[1], "ignored by git") == {"./secret"}


LINKED_FILES = {"prod/a": "a", "prod/sub/b": "b", "common/tls.conf": "tls", "common/d/x": "x", "other/o": "o"}
LINKS = {
    "prod/tls.conf": "../common/tls.conf",
    "prod/d": "../common/d/",
    "prod/back": "../prod/a",
    "prod/safe": "a",
    "prod/chain": "tls.conf",
    "prod/sub/up": "../a",
    "prod/sub/top": "..",
    "prod/through": "sub/top/../alias/x",
    "alias": "common/d",
    "common/d/near": "x",
    "common/d/far": "../../other",
}


def test_links_that_would_dangle_get_a_warning(node, app, tmp_path):
    more = {"absolute": tmp_path / "prod/a", "missing": "nothing", "loop": "loop", "to_excluded": "sub/b", "file": "a/", "inside": "sub/../a"}
    link(tmp_path, LINKS | {f"prod/{name}": target for name, target in more.items()})
    commit(tmp_path, LINKED_FILES)
    for options in [], ["--git=HEAD"]:
        _, warnings = preview(node, app, "prod", "--exclude=b", *options, cwd=tmp_path)
        assert named(warnings, "symbolic links that lead out") == {f"prod/{n}" for n in ("tls.conf", "d", "back", "chain", "through", "absolute")}
        assert named(warnings, "symbolic links whose target") == {f"prod/{n}" for n in ("missing", "loop", "to_excluded", "file")}
        assert "--copy-unsafe-links" in warnings


@pytest.mark.parametrize("options", [[], ["--git=HEAD"], ["--copy-unsafe-links"]])
def test_a_link_into_the_original_of_a_copy_is_to_be_made_relative(node, app, tmp_path, options):
    """As in a copy of Debian's /etc/nginx. Copying the targets would hide later edits in the source."""
    fill(tmp_path, {"etc/available/a b": "old", "my copy/available/a b": "edited", "my copy/tls.conf": "own", "ssl/tls.conf": "other"})
    link(tmp_path, {"my copy/enabled/a b": tmp_path / "etc/available/a b"})
    commit(tmp_path, {})
    _, warnings = preview(node, app, "my copy", *options, cwd=tmp_path)
    assert named(warnings, "symbolic links that lead out") == {"my copy/enabled/a b"} and "--copy-unsafe-links" not in warnings
    subprocess.run(warnings.partition("as in: ")[2], shell=True, cwd=tmp_path, check=True)
    assert (tmp_path / "my copy/enabled/a b").read_text() == "edited"
    assert preview(node, app, "my copy", cwd=tmp_path)[1] == ""

    link(tmp_path, {"my copy/enabled/tls.conf": tmp_path / "ssl/tls.conf"})
    _, warnings = preview(node, app, "my copy", cwd=tmp_path)
    assert "--copy-unsafe-links" in warnings and "relative" not in warnings


@pytest.mark.parametrize("source", ["web", "alias"])
def test_a_copied_link_that_follows_the_edits_in_the_source_gets_no_warning(node, app, tmp_path, source):
    fill(tmp_path, {"web/available/a": "old", "shared/common/b": "old"})
    link(tmp_path, {"alias": tmp_path / "web", "web/common": "../shared/common"})
    link(tmp_path, {"web/enabled/a": tmp_path / "web/available/a", "web/enabled/b": tmp_path / "shared/common/b"})
    fill(tmp_path, {"web/available/a": "edited", "web/common/b": "edited"})
    done = attempt(node, "publish", source, app, "--copy-unsafe-links", cwd=tmp_path)
    assert (done.returncode, done.stderr) == (0, "")
    assert stored(node, app) == dict.fromkeys(["available/a", "common/b", "enabled/a", "enabled/b"], "edited")


@pytest.mark.parametrize("options", [[], ["--git=HEAD"]])
def test_unsafe_links_are_copied(node, app, tmp_path, options):
    link(fill(tmp_path, LINKED_FILES), LINKS)
    (tmp_path / "common/tls.conf").chmod(0o755)
    commit(tmp_path, {})
    if options:
        shutil.rmtree(tmp_path / "common")
    words = [tmp_path / "prod", app, "--copy-unsafe-links", *options]
    done = attempt(node, "publish", *words)
    assert (done.returncode, done.stderr) == (0, "") and raftctl.run(node, "diff", *words) == ""
    copies = {"a": "a", "sub/b": "b", "tls.conf": "tls", "d/x": "x", "d/far/o": "o", "back": "a", "through": "x"}
    links = {"safe": "a", "chain": "tls.conf", "sub/up": "../a", "sub/top": "..", "d/near": "x"}
    assert stored(node, app) == copies | links
    assert re.search(r"^file +0755 .* tls.conf ", raftctl.run(node, "ls", app), re.M)
    raftctl.run(node, "publish", *words, "--exclude=/d/far/")
    assert stored(node, app).keys() == (copies | links).keys() - {"d/far/o"}


def test_unsafe_links_are_those_of_rsync(node, app, tmp_path):
    rsync = shutil.which("rsync") or pytest.skip("no rsync")
    link(fill(tmp_path, LINKED_FILES), LINKS | {"prod/absolute": tmp_path / "other", "common/d/up": "../tls.conf"})
    subprocess.run([rsync, "-a", "--copy-unsafe-links", "prod/", "copy"], cwd=tmp_path, timeout=PATIENCE, check=True)
    raftctl.run(node, "publish", tmp_path / "prod", app, "--copy-unsafe-links", "--exclude=through")
    assert raftctl.run(node, "diff", tmp_path / "copy", app, "--exclude=through") == ""  # rsync's versions differ on that link


def test_a_link_that_cannot_be_copied_is_an_error(node, app, tmp_path):
    work = tmp_path / "work"
    link(work, {"missing/l": "../nothing", "outside/l": "../../local", "absolute/l": work / "f", "loop/l": "../loop", "self/l": "../self/l"})
    commit(work, {"f": "1", "../local": "1"})
    for name, options, message in [
        ("missing", [], "l: cannot copy the link's target ../nothing: No such file"),
        ("missing", ["--git=HEAD"], "the commit has no such file"),
        ("self", ["--git=HEAD"], "the commit has no such file"),
        ("outside", ["--git=HEAD"], "outside the repository"),
        ("absolute", ["--git=HEAD"], "outside the repository"),
    ]:
        assert message in raftctl.refusal(node, "publish", work / name, app, "--copy-unsafe-links", *options)
        raftctl.run(node, "diff", work / name, app, "--copy-unsafe-links", "--exclude=l", *options)
    link(work, {"loop/absolute": work / "loop", "deep/a/b/l": "../../../deep/a/../a"})
    commit(work, {})
    for name, options in ("loop", []), ("deep", ["--git=HEAD"]):
        assert "remove the loop" in raftctl.refusal(node, "publish", work / name, app, "--copy-unsafe-links", *options)
    assert "needs a local directory" in raftctl.refusal(node, "diff", "1", app, "--copy-unsafe-links", status=2)
    assert not stored(node, app)


@pytest.mark.parametrize(
    ("kind", "options", "connections"),
    [("blob:none", [], 1), ("tree:0", [], 2), ("blob:none", ["--copy-unsafe-links"], 2)],
)
def test_a_partial_clone_fetches_what_is_needed_together(node, app, tmp_path, kind, options, connections):
    origin, clone, log = tmp_path / "origin", tmp_path / "clone", tmp_path / "log"
    files = {f"{i % 6}/{i}": str(i) for i in range(60)}
    link(origin, {"app/one": "../common", "app/two": "../common"})
    commit(origin, {f"app/{name}": text for name, text in files.items()} | {"common": "c", "app/excluded": "x", "other": "y", ".gitattributes": "#"})
    git(origin, "config", "uploadpack.allowFilter", "true")
    git(tmp_path, "clone", "--quiet", "--no-checkout", "--origin=upstream", f"--filter={kind}", origin.as_uri(), clone)
    words = ["publish", clone / "app", app, "--git=HEAD", "--exclude=excluded", *options]
    git(clone, "config", "remote.upstream.uploadpack", "false")
    assert ("cannot fetch" if kind == "blob:none" else "git failed") in raftctl.refusal(node, *words)
    git(clone, "config", "remote.upstream.uploadpack", f"echo >>{log}; git-upload-pack")
    for _ in range(2):
        raftctl.run(node, *words)
        assert log.read_text() == "\n" * connections
    assert stored(node, app) == files | dict.fromkeys(["one", "two"], "c" if options else "../common")
    missing = re.findall(r"^\?(.*)", git(clone, "rev-list", "--objects", "--missing=print", "HEAD"), re.M)
    assert set(git(origin, "rev-parse", "HEAD:other", "HEAD:app/excluded").split()) <= set(missing)


def test_an_ambiguous_name_gets_a_warning(node, app, tmp_path):
    first = commit(tmp_path, {"old": "1"})
    git(tmp_path, "tag", "v1")
    commit(tmp_path, {"new": "1"})
    git(tmp_path, "branch", "v1")
    git(tmp_path, "config", "core.warnAmbiguousRefs", "false")
    for ref in "v1", "v1~0":
        files, warnings = preview(node, app, tmp_path, "--git", ref, env=os.environ | {"LANGUAGE": "de", "LC_ALL": "C.UTF-8"})
        assert files == {"old"} and all(part in warnings for part in ("v1 is ambiguous", first[:12], "refs/heads/v1"))
    assert preview(node, app, tmp_path, "--git=refs/heads/v1") == ({"old", "new"}, "")


def test_files_with_a_filter_get_a_warning(node, app, tmp_path):
    top = '\ufeff*.key crypt\r\n[attr]crypt filter=crypt diff=crypt\n# * filter=x\n"/a/b/\\303\\251 x" filter=x\nd filter=x\n*.bin filter=lfs\n'
    attributes = {".gitattributes": top, "a/.gitattributes": "b/s/** filter=x\nopen.key !filter\n", "a/b/s/.gitattributes": ".git* -filter\n"}
    names = ["plain", "a.key", "open.key", "é x", "d/f", "s/t/f", "a.bin"]
    commit(tmp_path, attributes | {f"a/b/{name}": "1" for name in names})
    found = git(tmp_path / "a/b", "check-attr", "-z", "filter", *names).split("\0")
    expected = {f"./{name}" for name, value in zip(found[::3], found[2::3], strict=False) if value in ("x", "crypt")}
    assert len(expected) == 3
    for name in attributes:
        (tmp_path / name).unlink()
    assert named(preview(node, app, ".", "--git=HEAD", cwd=tmp_path / "a/b")[1], "still encrypted") == expected
    assert preview(node, app, tmp_path / "a/b")[1] == ""


def test_encrypted_files_and_pointers_in_a_checkout_get_a_warning(node, app, tmp_path):
    commit(tmp_path, {"app/locked": "\0GITCRYPT\0nonce", "app/plain": "GITCRYPT"})
    fill(tmp_path, {"app/lfs": "version https://git-lfs.github.com/spec/v1\noid sha256:00\nsize 1\n"})
    for options, expected in ([], {"app/locked", "app/lfs"}), (["--git=HEAD"], {"app/locked"}), (["--exclude=l*"], set()):
        assert named(preview(node, app, "app", *options, cwd=tmp_path)[1], "still encrypted") == expected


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


@pytest.mark.parametrize("source", [["--exclude=.git"], ["--git=HEAD"]])
def test_chmod_changes_the_modes_for_publish_and_diff(node, app, tmp_path, source):
    work, copy = tmp_path / "work", tmp_path / "copy"
    fill(work, {"plain": "1", "sub/run": "2", "sub/%empty": "3"})
    (work / "sub/run").chmod(0o755)
    (work / "link").symlink_to("plain")
    commit(work, {})
    options = [*source, "--chmod", "go=", "--chmod", "Dg+x,Fg+rX"]
    raftctl.run(node, "publish", work, app, *options)
    raftctl.run(node, "sync", app, copy, "--once")
    modes = {name: (copy / name).lstat().st_mode & 0o7777 for name in (".", "plain", "sub", "sub/run", "sub/%empty", "link")}
    assert modes == {".": 0o710, "plain": 0o640, "sub": 0o710, "sub/run": 0o750, "sub/%empty": 0o640, "link": 0o777}
    assert not attempt(node, "diff", work, app, *options).stdout
    assert "plain" in attempt(node, "diff", work, app, *source).stdout
    assert "nothing to change" in attempt(node, "publish", work, app, *options).stdout


def test_chmod_that_keeps_readers_out_of_directories_is_reported(node, app, tmp_path):
    for modes, count in ("640", 1), ("D750,F640", 0):
        done = attempt(node, "publish", fill(tmp_path, {"a": "1"}), app, "--chmod", modes)
        assert (done.returncode, done.stderr.count("as in D750,F640")) == (0, count)


def test_chmod_refuses_what_it_cannot_do(node, app, tmp_path):
    for modes, problem in ("", "is empty"), ("F9", "is not a mode"), ("Dg+s", "cannot be published"), ("F4755", "cannot be published"):
        done = attempt(node, "publish", fill(tmp_path, {"a": "1"}), app, "--chmod", modes)
        assert done.returncode == 2 and problem in done.stderr
    assert not stored(node, app)
    assert "needs a local directory" in attempt(node, "diff", "1", app, "--chmod", "F600").stderr


@pytest.mark.parametrize("word", tiers.variants(["cat-file", "--verify", "config", "ls-tree"], ["cat-file"]))
def test_a_hung_git_is_named_instead_of_the_repository(node, app, tmp_path, clock, word):
    source, stand_in = tmp_path / "source", tmp_path / "git"
    commit(source, {"file": "1"})
    stand_in.write_text(f'#!/bin/sh\ncase " $* " in *" {word} "*) : >"$0.hangs"; exec sleep 9999;; esac\nexec {shutil.which("git")} "$@"\n')
    stand_in.chmod(0o755)
    environment = clock.add_to({**os.environ, "PATH": f"{tmp_path}:{os.environ['PATH']}"})
    command = raftctl.command(node, "publish", source, app, "--git", "HEAD")
    with subprocess.Popen(command, env=environment, stderr=subprocess.PIPE, text=True) as process:
        wait_until("git hangs", (tmp_path / "git.hangs").exists)
        wait_until("raftctl gives up", lambda: clock.advance(3600) or process.poll())
        assert re.search(f'"git .* {word} .*" hung for 3600 s', process.stderr.read())
    assert not stored(node, app)
