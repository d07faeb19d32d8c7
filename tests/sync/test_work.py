# SPDX-License-Identifier: Apache-2.0
"""The work that sync leaves out: the settle time of a publication, and the copies of unchanged files."""

import os
import random
import shutil
import subprocess
import time

import kv
import pytest
import raftctl
import tiers
from conftest import CHECK, NOBODY, mounted, needs_mounts, needs_root, once, put, refusal, wait_states
from h2c import field
from syncing import describe, fill, texts
from waiting import wait_until

KEPT = {"top": "same", "a.conf": "same", "dir/file": "same", "dir/b.conf": "same", "dir/sub/file": "same"}


@pytest.mark.parametrize("path", ["/app", "/", "/app/sub"])
def test_only_a_publication_skips_the_default_settle_time(node, publish, start, clock, path):
    publish({"sub/limit": "1"})
    put(node, b"other", b"1")  # a later revision outside the tree does not matter
    clock.set_slowdown(100_000)
    host, eager = start(node, "host", settle=(), clock=clock), start(node, "eager")
    wait_states(node, {"host": "applied", "eager": "applied"})
    publish({os.path.relpath("/app/sub/limit", path): "2"}, path=path)
    host.wait_logged("sync.applied", 2)
    for text in "34":
        put(node, b"/app/sub/limit", text.encode())
        eager.wait_for({"sub/limit": text})
    assert texts(host.dir) == {"sub/limit": "2"}
    wait_until("it has settled", lambda: clock.advance(1) or (host.dir / "sub/limit").read_text() == "4")


def test_a_deletion_after_a_publication_waits_for_the_settle_time(node, publish, start, clock):
    publish({"limit": "1", "replaced": "1"})
    with node.channel() as channel:
        kv.delete(channel, b"/app/replaced")
    clock.set_slowdown(100_000)
    host = start(node, "host", settle=(), clock=clock)
    for name in "ab":
        start(node, name).wait_logged("sync.applied", 1)
    assert not host.dir.exists()
    wait_until("it has settled", lambda: clock.advance(1) or host.dir.exists())


def test_a_host_starts_from_a_compacted_publication(node, publish, start):
    publish({"limit": "1"})
    with node.channel() as channel:
        node.call("/etcdserverpb.KV/Compact", field(1, kv.put(channel, b"/other", b"1")))
    start(node, "host", settle=()).wait_for({"limit": "1"})


@pytest.fixture
def previous(node, publish, tmp_path):
    """Syncs two versions to app/, publishes a third, and returns the path of the first."""
    for text in "12":
        publish(KEPT | {"limit": text})
        once(node, tmp_path / "app")
    publish(KEPT | {"limit": "3"})
    return tmp_path / ".app.sync/previous"


def assert_synced(node, home, *options):
    once(node, home / "app", *options)
    assert describe(home / "app") == describe(home / "source")
    assert all(path.stat().st_nlink == 1 for path in (home / "app").rglob("*") if path.is_file())


def test_unchanged_entries_come_from_the_previous_version(node, tmp_path):
    source, seen = fill(tmp_path / "source", KEPT), []
    (source / "dir/link").symlink_to("file")
    for text in "123":
        (source / "limit").write_text(text)
        raftctl.run(node, "publish", source, "/app")
        assert_synced(node, tmp_path, CHECK)
        seen.append([((s := (tmp_path / "app" / name).lstat()).st_ino, name == "dir" or s.st_mtime_ns) for name in (*KEPT, "dir", "dir/link")])
    assert seen[0] == seen[2]


@pytest.mark.parametrize("mode", [[], ["--render=cp limit $RAFTFS_OUTPUT"]], ids=["fetched", "rendered"])
def test_the_first_change_after_a_start_or_a_rejection_copies_no_unchanged_file(node, publish, start, mode):
    def inodes():
        return {path.stat().st_ino for path in host.state.glob(f"{tree}/**/*") if path.is_file() and path.name != "limit"}

    tree = "source" if mode else "previous"
    publish(KEPT | {"limit": "1"})
    host = start(node, "host", CHECK, *mode)
    for count, text in enumerate("23"):
        if count:
            publish(KEPT | {"limit": "broken"})
            host.wait_logged("sync.rejected")
        wait_until("it has a spare", (host.state / "previous.manifest").exists)
        stored = inodes()
        publish(KEPT | {"limit": text})
        host.wait_logged("sync.applied", count + 2)
        assert len(stored) == len(KEPT) and stored == (inodes() if mode else {(host.dir / name).stat().st_ino for name in KEPT})


def test_an_open_directory_of_the_previous_version_never_gets_an_unchecked_file(node, publish, previous, tmp_path):
    fd = os.open(previous / "dir", os.O_RDONLY)
    publish(KEPT | {"limit": "broken", "dir/new": "broken"})
    assert "check failed" in refusal(node, tmp_path / "app", CHECK)
    assert "new" not in os.listdir(fd) and texts(tmp_path / "app") == KEPT | {"limit": "2"}
    os.close(fd)


DAMAGE = {
    "edited": lambda path: path.write_text("SAME"),
    "removed": lambda path: shutil.rmtree(path.parent),
    "added": lambda path: path.with_name("foreign").touch(),
    "mode": lambda path: path.parent.chmod(0o777),
    "linked": lambda path: os.link(path, path.parents[4] / "backup"),
    "manifest": lambda path: (path.parents[3] / "previous.manifest").write_text("corrupt"),
}


@pytest.mark.parametrize("damage", DAMAGE)
def test_changes_to_the_previous_version_are_not_installed(node, previous, tmp_path, damage):
    DAMAGE[damage](previous / "dir/sub/file")
    assert_synced(node, tmp_path)


def wait_settled(top):
    """sync relies on the change time of a directory only after 50 ms."""
    wait_until("the times are in the past", lambda: time.time() > 0.06 + max(path.stat().st_ctime for path in top.rglob("*")))


@pytest.mark.parametrize("damage", [None, *DAMAGE])
def test_a_running_sync_reuses_only_the_untouched_files_of_the_previous_version(node, publish, start, tmp_path, damage):
    files = KEPT | {"dir/sub-2/file": "same", "dir/sub/deep/file": "same", "dir/sub2/file": "same"}
    publish(files | {"limit": "1"})
    host = start(node, "host")
    host.wait_logged("sync.applied", 1)
    inodes = {name: (host.dir / name).stat().st_ino for name in files}
    wait_settled(host.dir)
    publish(files | {"limit": "2"})
    host.wait_logged("sync.applied", 2)
    if damage:
        DAMAGE[damage](host.state / "previous/dir/sub/file")
        wait_settled(host.state / "previous")
    publish(files | {"limit": "3"})
    host.wait_logged("sync.applied", 3)
    assert describe(host.dir) == describe(tmp_path / "source") and (host.dir / "dir/sub/file").stat().st_nlink == 1
    assert damage or inodes == {name: (host.dir / name).stat().st_ino for name in files}


def test_a_foreign_file_in_a_directory_that_has_not_changed_since_is_kept(node, previous, tmp_path):
    (tmp_path / "app/dir/sub/mine").write_text("mine")
    wait_settled(tmp_path / "app")
    assert_synced(node, tmp_path, "--force")
    assert (previous.with_name("added") / "dir/sub/mine").read_text() == "mine"


def test_a_directory_that_replaces_a_displaced_file_during_the_reload_is_kept(node, previous, tmp_path):
    file = previous.with_name("build") / "dir/sub/file"
    wait_settled(tmp_path / "app")
    assert_synced(node, tmp_path, f"--reload=rm {file} && mkdir {file} && echo mine > {file}/mine")
    assert (previous.with_name("original") / "dir/sub/file/mine").read_text() == "mine\n"


@pytest.mark.skipif(not shutil.which("strace"), reason="needs strace")
@pytest.mark.parametrize(
    ("name", "options", "calls"),
    [("untouched", [], 2), ("untouched.conf", [], 8), ("untouched.conf", ["--state-dir=state"], 2), ("untouched.conf", ["--in-place"], 1)],
)
def test_the_system_calls_for_an_unchanged_file(node, publish, tmp_path, name, options, calls):
    command = ["strace", "-o", "calls", "-e", "trace=%file,connect", *raftctl.command(node, "sync", "/app", "app", "--once", *options)]
    environment = os.environ | {"ASAN_OPTIONS": "detect_leaks=0"}  # LeakSanitizer cannot run under strace
    for text in "123":
        publish(files := {f"dir/{name}": "same", "limit": text, f"only-{text}": ""})
        subprocess.run(command, cwd=tmp_path, env=environment, check=True)
    update = (tmp_path / "calls").read_text().partition("connect(")[2]
    assert texts(tmp_path / "app") == files and sum(name in line for line in update.splitlines()) == calls


@needs_root
@pytest.mark.usefixtures("previous")
def test_an_owner_that_was_set_since_the_previous_version_stays(node, tmp_path):
    os.chown(tmp_path / "app/dir/sub/file", NOBODY, NOBODY)
    assert_synced(node, tmp_path)
    assert (tmp_path / "app/dir/sub/file").stat().st_uid == NOBODY


@needs_mounts
@pytest.mark.parametrize("mode", [[], ['--render=cp -R . "$RAFTFS_OUTPUT"']], ids=["fetched", "rendered"])
def test_what_cannot_be_moved_is_copied(node, previous, tmp_path, mode):
    fd = os.open(previous, os.O_RDONLY)  # sync renames it
    with mounted("--bind", previous / "top", f"/proc/{os.getpid()}/fd/{fd}/top"):
        assert_synced(node, tmp_path, *mode)
    os.close(fd)


@pytest.mark.parametrize("mode", [[], ["--in-place"], ['--render=cp -R . "$RAFTFS_OUTPUT"']], ids=["exchange", "in-place", "render"])
def test_any_series_of_small_changes_arrives(node, publish, tmp_path, mode):
    rng, files = random.Random(tiers.seed()), {"top": ""}
    for _ in range(tiers.size(12, 100)):
        name = "/".join(rng.choices(["a", "a.b", "c"], k=rng.choice([1, 2, 2, 3, 3, 3])))
        files = {old: text for old, text in files.items() if os.path.commonpath([old, name]) not in (old, name)}
        if rng.randrange(4):
            files[name] = rng.choice("12")
        publish(files)
        assert_synced(node, tmp_path, *mode)
