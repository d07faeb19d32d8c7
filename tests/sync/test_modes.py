# SPDX-License-Identifier: Apache-2.0
"""The ways in which sync fits a host: in place, one file, owners, rendering, the check's view, and local changes."""

import os
import pathlib
import shutil
import signal
import socket
import stat
import subprocess
import tempfile

import programs
import pytest
import raftctl
import syncing
from conftest import CHECK, COUNT_RELOADS, NOBODY, mounted, needs_mounts, needs_root, once, refusal, visible, wait_states
from syncing import describe, fill, states, texts
from waiting import wait_until

MODES = pytest.mark.parametrize("mode", [[], ["--in-place"]], ids=["exchange", "in-place"])
GROUP = 4242


def owner(path):
    return path.lstat().st_uid, path.lstat().st_gid


def reloads(host):
    return len((host.home / "reloads").read_text().split())


@pytest.fixture
def volume(node):
    """(A directory of root that GROUP may write to, a function that syncs to a path as an unprivileged member of GROUP)"""
    with tempfile.TemporaryDirectory() as name:
        top = pathlib.Path(name)
        top.chmod(0o755)
        program, home = programs.copy_for_all(raftctl.find(), top), fill(top / "volume", {})
        os.chown(home, 0, GROUP)
        home.chmod(0o2775)

        def run(target, *options, user=NOBODY):
            command = [program, *raftctl.command(node, "sync", "/app", target, "--once", *options)[1:]]
            return subprocess.run(command, user=user, group=user, extra_groups=[GROUP], capture_output=True, text=True, check=False)

        yield home, run


def apply_fs_group(home):
    subprocess.run(f"chgrp -R {GROUP} . && chmod -R g+rwX . && find . -type d -exec chmod g+s {{}} +", shell=True, cwd=home, check=True)


# ---- in place ----


def test_in_place_changes_only_its_own_files(node, publish, tmp_path):
    package = {"default": "package", "shared/theirs": "package"}
    copy = fill(tmp_path / "copy", package)
    (copy / "shared").chmod(0o711)
    inode = copy.stat().st_ino
    publish({"limit": "1", "same": "1", "shared/ours": "1", "own/a": "1", "used/a": "1", "kind": "1"})
    once(node, copy, "--in-place")
    same = (copy / "same").stat()
    (copy / "used/log").write_text("service")
    publish({"limit": "2", "same": "1", "kind/now": "2"})
    assert once(node, copy, "--in-place").endswith("applied, 2 files fetched\n")
    assert texts(copy) == {**package, "limit": "2", "same": "1", "kind/now": "2", "used/log": "service"} and not (copy / "own").exists()
    assert copy.stat().st_ino == inode and stat.S_IMODE((copy / "shared").stat().st_mode) == 0o711
    assert (copy / "same").stat().st_ctime_ns == same.st_ctime_ns
    assert "nothing to change" in once(node, copy, "--in-place")


def test_a_conflict_over_one_file_is_an_error(node, publish, tmp_path):
    copy = fill(tmp_path / "copy", {"default": "package"})
    publish({"a": "1", "dir/a": "1"})
    publish({"b": "1", "dir/b": "1"}, path="/other")
    once(node, copy, "--in-place")
    once(node, copy, "--in-place", path="/other")
    once(node, copy / "single", path="/other/b")
    before = visible(copy)
    for name, message in ("b", "b belongs to the raftctl sync of /other;"), ("single", "belongs to the raftctl sync of /other/b;"):
        publish({"a": "2", name: "2"})
        assert message in refusal(node, copy, "--in-place", "--force")
    publish({"a": "2", "default": "2"})
    assert f"{copy}/default was not created by raftctl sync" in refusal(node, copy, "--in-place")
    assert visible(copy) == before
    once(node, copy, "--in-place", "--force")
    assert visible(copy) == {"a": "2", "default": "2", "b": "1", "dir/b": "1", "single": "1"}
    assert [path.read_text() for path in tmp_path.glob(".copy.sync-*/original/default")] == ["package"]


def test_in_place_follows_no_link_that_replaces_a_directory(node, publish, tmp_path):
    copy, outside = tmp_path / "copy", fill(tmp_path / "outside", {"a": "outside"})
    publish({"dir/a": "1"})
    once(node, copy, "--in-place")
    shutil.rmtree(copy / "dir")
    (copy / "dir").symlink_to(outside)
    publish({"dir/a": "2"})
    assert "dir was not created by raftctl sync" in refusal(node, copy, "--in-place")
    once(node, copy, "--in-place", "--force")
    assert texts(copy) == {"dir/a": "2"} and texts(outside) == {"a": "outside"}


def test_in_place_writes_into_no_state_directory(node, publish, tmp_path):
    copy = fill(tmp_path / "copy", {"dir/default": "package"})
    publish({"a": "1"}, path="/other")
    once(node, copy / "dir/single", path="/other/a")
    for name in "dir/.single.sync", ".sync-0123abcd":
        publish({f"{name}/switching": "1"})
        assert f"{name} has the name of a state directory" in refusal(node, copy, "--in-place", "--force")
    assert not list(copy.rglob("switching"))


@pytest.mark.parametrize("first", [[], ["--in-place"]])
def test_in_place_follows_no_link_that_was_published_as_the_one_file(node, publish, tmp_path, first):
    source, outside, target = fill(tmp_path / "links", {}), fill(tmp_path / "outside", {}), tmp_path / "file"
    (source / "file").symlink_to(outside)
    raftctl.run(node, "publish", source, "/app")
    once(node, target, *first, path="/app/file")
    publish({"file/planted": "1"})
    assert "is not a file in the store" in refusal(node, target, "--in-place", path="/app/file")
    assert not os.listdir(outside)
    publish({"file": "2"})
    once(node, target, "--in-place", path="/app/file")
    assert target.read_text() == "2"


def test_in_place_follows_the_link_that_the_user_names(node, publish, tmp_path):
    (tmp_path / "link").symlink_to(fill(tmp_path / "copy", {}))
    for text in "12":
        publish({"limit": text})
        once(node, tmp_path / "link", "--in-place")
        assert texts(tmp_path / "copy") == {"limit": text}


def test_in_place_can_be_added_and_dropped_without_a_reload(node, publish, tmp_path):
    publish({"limit": "1"})
    for name, modes in ("a", ([], ["--in-place"], [])), ("b", (["--in-place"], [])):
        once(node, tmp_path / name, *modes[0])
        for mode in modes[1:]:
            assert "nothing to change" in once(node, tmp_path / name, *mode, "--reload=false")


def test_the_files_of_others_are_originals_when_force_takes_over_a_shared_directory(node, publish, tmp_path):
    copy = fill(tmp_path / "copy", {"default": "package"})
    for text, option in ("1", "--in-place"), ("2", "--force"), ("3", "--force"):
        publish({"limit": text})
        once(node, copy, option)
        (copy / "litter").touch()
    assert [path.read_text() for path in tmp_path.glob(".copy.sync-*/original/default")] == ["package"]


@needs_mounts
def test_a_mount_point_and_a_container_s_bind_mount_get_good_versions_only(node, publish, tmp_path):
    volume, container = fill(tmp_path / "volume", {}), fill(tmp_path / "container", {})
    options = ["--in-place", f"--check=! grep -r broken {volume} && test -f $RAFTFS_DIR/limit"]
    with mounted("-t", "tmpfs", "volume", volume), mounted("--bind", volume, container):
        for text, expected in ("1", "1"), ("broken", "1"), ("3", "3"):
            publish({"limit": text})
            (once if text == expected else refusal)(node, volume, *options)
            assert visible(container) == {"limit": expected}
        assert "nothing to change" in once(node, container, *options[:1])  # the state lasts as long as the volume


# ---- one file ----


def test_one_file_takes_part_in_the_rollouts_of_its_directory(node, publish, start, tmp_path):
    etc = fill(tmp_path / "etc", {"errors/500": "package"})
    host = start(node, "host", '--check=! grep broken "$RAFTFS_FILE"', COUNT_RELOADS, path="/app/proxy.cfg", target=etc / "local.cfg")
    host.wait_logged("event=sync.rejected")  # neither side shows yet that PATH is a file
    publish({"proxy.cfg": "1", "other": "1"})
    wait_states(node, {"host": "applied"})
    assert raftctl.run(node, "rollout", "/app/proxy.cfg", "--json").strip() == "[]"
    publish({"proxy.cfg": "2", "other": "1"}, "--wait")
    publish({"proxy.cfg": "2", "other": "2"}, "--wait")
    with pytest.raises(AssertionError, match=r"host host \(/app/proxy.cfg\) rejected revision .* rolled back"):
        publish({"proxy.cfg": "broken", "other": "2"}, "--wait")
    with pytest.raises(AssertionError, match="/app/proxy.cfg is not a file in the store"):
        publish({"other": "2"}, "--wait")
    assert visible(etc) == {"local.cfg": "2", "errors/500": "package"} and reloads(host) == 2

    start(node, "second", "--name=", path="/app/other", target=etc / "other")
    wait_states(node, {"host": "applied", f"{socket.gethostname()}:other": "applied"})


def test_one_file_replaces_another_only_with_force(node, publish, tmp_path):
    publish({"a": "a", "b": "b"})
    target = fill(tmp_path / "etc", {"file": "package"}) / "file"
    assert "pass --force" in refusal(node, target, path="/app/a")
    assert os.listdir(target.parent) == ["file"]
    assert "give the local file" in refusal(node, fill(tmp_path / "empty", {}), path="/app/a")
    once(node, target, "--force", path="/app/a")
    once(node, target, path="/app/b")
    assert target.read_text() == "b" and (target.parent / ".file.sync/original/file").read_text() == "package"
    once(node, target, '--render=tr b c < b > "$RAFTFS_OUTPUT/any"', path="/app/b")
    assert target.read_text() == "c"


# ---- the check's view ----


@needs_mounts
@pytest.mark.parametrize("mode", ["exchange", "in-place", "file"])
def test_the_check_sees_the_new_version_at_the_real_path(node, publish, tmp_path, mode):
    copy, seen = tmp_path / "copy", tmp_path / "seen"
    foreign = [] if mode == "exchange" else ["theirs/file:package"]
    if foreign:
        fill(copy, {"theirs/file": "package"})
    options = ["--in-place"] * (mode == "in-place") + [f"--check=cd {copy} && grep -r '' * > {seen} && ! grep broken limit"]
    target, path = (copy / "limit", "/app/limit") if mode == "file" else (copy, "/app")
    for text in "broken", "1", "broken", "2":
        publish({"limit": text, f"only-{text}": text})
        (refusal if text == "broken" else once)(node, target, *options, path=path)
        assert sorted(seen.read_text().split()) == [f"limit:{text}", *[f"only-{text}:{text}"] * (mode != "file"), *foreign]
        assert text != "broken" or not copy.exists() or "broken" not in visible(copy).values()
    assert visible(copy)["limit"] == "2" and str(tmp_path) not in pathlib.Path("/proc/self/mounts").read_text()


@needs_root
@MODES
def test_relative_paths_resolve_without_a_namespace(publish, volume, mode):
    home, run = volume
    (home / "common").write_text("common")
    fill(home.parent / "far", {"away": "far"})
    for text in "12":
        publish({"limit": text})
        done = run(home / "app", *mode, f'--check=test "$(cat ../common ../../far/away ../app/limit)" = commonfar{text}')
        assert done.returncode == 0, done
    if mode:
        (home / "app/theirs").write_text("package")
        publish({"other": "3"})
        assert run(home / "app", *mode, "--check=grep package theirs && test ! -e limit").returncode == 0
        assert texts(home / "app") == {"theirs": "package", "other": "3"}


# ---- ordinary files ----


@needs_root
@MODES
def test_files_have_one_link_and_keep_their_owner(node, publish, tmp_path, mode):
    copy = fill(tmp_path / "copy", {"secret": "package", "dir/same": "package"})
    for name in "secret", "dir", "dir/same":
        os.chown(copy / name, 0, GROUP)
    no_links = f"test -z \"$(find {copy}/ -type f -links +1)\""
    for text in "12":
        publish({"secret": text, "dir/same": "same", "new": text})
        once(node, copy, *mode, "--force", f"--check={no_links}", f"--reload={no_links}")
        assert [owner(copy / name) for name in ("secret", "dir", "dir/same", "new")] == [(0, GROUP)] * 3 + [(0, 0)]


@needs_root
@MODES
def test_the_owner_is_set_before_the_check(node, tmp_path, mode):
    source, copy = fill(tmp_path / "source", {"dir/file": "1"}), tmp_path / "copy"
    (source / "link").symlink_to("dir")
    raftctl.run(node, "publish", source, "/app")
    for option, ids in (f"nobody:{GROUP}", (NOBODY, GROUP)), (":0", (NOBODY, 0)), ("root:", (0, 0)):
        once(node, copy, *mode, f"--owner={option}", f"--check=test $(stat -c %u:%g dir/file) = {ids[0]}:{ids[1]}")
        assert {owner(path) for path in copy.rglob("*")} == {ids}
    assert 'no user "nobdy"' in refusal(node, copy, "--owner=nobdy:root", status=2)
    assert 'no group "-1"' in refusal(node, copy, "--owner=root:-1", status=2)


@needs_root
@MODES
def test_a_sidecar_is_stopped_neither_by_others_files_nor_by_fsgroup(publish, volume, mode):
    home, run = volume
    for text in "1234":
        publish({"dir/limit": text})
        done = run(home / "app", *mode, "--force")
        assert done.returncode == 0 and (home / "app/dir/limit").read_text() == text, done
        assert owner(home / "app/dir/limit") == (NOBODY, GROUP)
        if text == "2":
            fill(home / "app/dir/of-root", {"file": "root"}).chmod(0o700)
        if text == "1":  # as the kubelet does when the pod starts again
            apply_fs_group(home)
        if text == "3":
            fill(home / "app/also-of-root", {"file": "root"})
    assert len(list(home.rglob("*of-root/file"))) == 2
    assert "cannot set the owner of" in run(home / "app", *mode, "--force", "--owner=root").stderr


@needs_root
@pytest.mark.parametrize("arguments", [["app"], ["app", "--in-place"], ["", "--in-place"]], ids=["exchange", "in place", "the volume"])
def test_a_sidecar_continues_under_a_new_user_id_after_fsgroup(publish, volume, arguments):
    home, run = volume
    target, options = home / arguments[0], arguments[1:]
    (home / "lost+found").mkdir(0o700)
    for text, user in ("1", NOBODY), ("2", NOBODY), ("2", 54321), ("3", 54321), ("4", NOBODY):
        publish({"dir/limit": text, "dir/same": "same", f"only-{text}/file": text})
        apply_fs_group(home)
        done = run(target, *options, user=user)
        assert done.returncode == 0, done
        assert (target / "dir/limit").read_text() == text and [path.name for path in target.glob("only-*")] == [f"only-{text}"]
    apply_fs_group(home)
    home.chmod(0o3775)
    assert "belongs to another user" in run(target, *options, user=54321).stderr


# ---- rendering ----


@MODES
def test_rendered_output_is_checked_and_installed_with_its_modes(node, publish, start, tmp_path, mode):
    value = tmp_path / "value"
    value.write_text("a")
    render = f'--render=echo >> {tmp_path}/runs; touch litter; cat limit {value} > "$RAFTFS_OUTPUT/limit"; chmod 4640 "$RAFTFS_OUTPUT/limit"'
    publish({"limit": "1", "unused": "1"})
    host = start(node, "host", *mode, f"{render}; ! grep secret limit", CHECK, COUNT_RELOADS)
    wait_states(node, {"host": "applied"})
    assert describe(host.dir)["limit"] == (stat.S_IFREG | 0o640, b"1a") and os.listdir(host.dir) == ["limit"]
    revision = publish({"limit": "1", "unused": "2"}, "--wait")
    assert reloads(host) == 1 and syncing.hosts(node)["host"]["revision"] == revision

    value.write_text("b")
    host.process.send_signal(signal.SIGHUP)
    host.wait_for({"limit": "1b"})
    with pytest.raises(AssertionError, match="check failed with exit status 1; its messages are in the log of the host"):
        publish({"limit": "broken"}, "--wait")
    with pytest.raises(AssertionError, match="render failed with exit status 1; its messages are in the log of the host; rolled back"):
        publish({"limit": "secret"}, "--wait")
    assert "brokenb" in host.log() and "secret\n" in host.log() and reloads(host) == 2

    host.close()
    node.kill9()
    value.write_text("c")
    host.command.append("--command-timeout=1ms")
    host.start()
    host.wait_for({"limit": "1c"})


def test_the_guide_s_overlay_writes_through_no_published_link(node, tmp_path):
    guide = (pathlib.Path(__file__).resolve().parents[2] / "doc/guide/sync.md").read_text()
    render = guide.partition("etc/overlay --once --render '")[2].partition("'")[0]
    source, outside = fill(tmp_path / "source", {f"hosts/{socket.gethostname()}/limit": "50"}), fill(tmp_path / "outside", {"a": "outside"})
    fill(source / "common", {}).joinpath("limit").symlink_to(outside / "a")
    raftctl.run(node, "publish", source, "/app")
    once(node, tmp_path / "copy", f"--render={render}")
    assert texts(tmp_path / "copy") == {"limit": "50"} and texts(outside) == {"a": "outside"}


def test_output_that_cannot_be_meant_is_rejected(node, publish, tmp_path):
    publish({"limit": "1"})
    assert "wrote no file" in refusal(node, tmp_path / "copy", "--render=true")
    assert "only files, directories and links" in refusal(node, tmp_path / "copy", "--render=mkfifo $RAFTFS_OUTPUT/pipe")
    assert "exactly one" in refusal(node, tmp_path / "file", "--render=cd $RAFTFS_OUTPUT; touch a b", path="/app/limit")
    for _ in range(2):
        once(node, tmp_path / "copy", "--render=echo 2 >> limit; ln limit $RAFTFS_OUTPUT")
        assert texts(tmp_path / "copy") == {"limit": "12\n"} and (tmp_path / "copy/limit").stat().st_nlink == 1


# ---- local changes ----


def edit_in_secret(host):
    before = (host.dir / "limit").stat()
    (host.dir / "limit").write_text("x")
    os.utime(host.dir / "limit", ns=(before.st_atime_ns, before.st_mtime_ns))


def replace_parent(host):
    host.dir.parent.rename(host.home / "old")
    host.dir.parent.mkdir()


def wait_with(clock, what, claim):
    """Makes the next scan due. One advance only: a second one could make a liveness probe overdue, and sync would reconnect."""
    clock.advance(2)
    wait_until(what, claim)


@MODES
def test_local_changes_are_reported_and_healed_by_the_next_publication(node, publish, start, tmp_path, clock, mode):
    publish({"limit": "0", "dir/same": "1"})
    host = start(node, "host", *mode, target=fill(tmp_path / "etc", {}) / "app", clock=clock)
    wait_states(node, {"host": "applied"})
    changes = [(edit_in_secret, "limit"), (lambda _: (host.dir / "dir/same").unlink(), "dir/same"), (replace_parent, "dir, dir/same, limit")]
    for number, (change, paths) in enumerate(changes, 1):
        change(host)
        wait_with(clock, paths, lambda paths=paths: syncing.hosts(node)["host"]["error"] == f"modified on the host: {paths}")
        assert states(node) == {"host": "modified"}
        failed = subprocess.run(raftctl.command(node, "rollout", "/app", "--wait"), capture_output=True, text=True, check=False)
        assert failed.returncode == 1 and "has files that were modified" in failed.stderr
        publish({"limit": str(number), "dir/same": "1"}, "--wait")
        assert texts(host.dir) == {"limit": str(number), "dir/same": "1"}
    (host.dir / "limit").write_text("x")
    wait_with(clock, "it is modified", lambda: states(node) == {"host": "modified"})
    (host.dir / "limit").write_text("3")
    wait_with(clock, "the edit is undone", lambda: states(node) == {"host": "applied"})


def test_local_changes_outlast_a_restart_of_the_member(node, publish, start):
    publish({"limit": "1"})
    host = start(node, "host")
    wait_states(node, {"host": "applied"})
    (host.dir / "limit").write_text("emergency")
    node.stop()
    node.start()
    host.wait_logged("sync.resumed")
    assert texts(host.dir) == {"limit": "emergency"}
    wait_states(node, {"host": "modified"})
    publish({"limit": "2"})
    host.wait_for({"limit": "2"})


def test_repair_restores_the_files_and_reloads(node, publish, start, tmp_path, clock):
    publish({"limit": "1"})
    host = start(node, "host", "--repair", COUNT_RELOADS, target=fill(tmp_path / "etc", {}) / "app", clock=clock)
    wait_states(node, {"host": "applied"})
    for count, change in enumerate((edit_in_secret, replace_parent), 2):
        change(host)
        wait_with(clock, "it has reloaded", lambda count=count: reloads(host) == count)
        wait_states(node, {"host": "applied"})
        assert texts(host.dir) == {"limit": "1"}


# ---- state directories of release 0.3.0 ----


def run_released(node, *words):
    return subprocess.run([programs.peer("raftctl-d41f0b5"), *raftctl.command(node, *words)[1:]], capture_output=True, text=True, check=False)


@pytest.mark.full
@MODES
def test_a_state_directory_of_0_3_0_is_taken_over_without_a_reload(node, publish, tmp_path, mode):
    copy = tmp_path / "copy"
    for text in "1", "2", "broken":
        publish({"limit": text, "same": "1"})
        run_released(node, "sync", "/app", copy, "--once", CHECK)
    assert (copy / "same").stat().st_nlink == 3
    publish({"limit": "2", "same": "1"})
    assert "nothing to change" in once(node, copy, *mode, "--reload=false")
    assert (copy / "same").stat().st_nlink == 1


@pytest.mark.full
def test_the_originals_survive_a_crash_of_0_3_0_in_its_first_reload(node, publish, tmp_path):
    copy, state = fill(tmp_path / "copy", {"mine": "precious"}), tmp_path / ".copy.sync"
    publish({"limit": "1"})
    assert run_released(node, "sync", "/app", copy, "--once", "--force", "--reload=kill -9 $PPID").returncode == -signal.SIGKILL
    (state / "manifest").rename(state / "next")  # as after a crash right after the exchange
    assert "nothing to change" in once(node, copy, f"--reload=touch {tmp_path}/reloaded")
    assert texts(state / "original") == {"mine": "precious"} and (tmp_path / "reloaded").exists()
