# SPDX-License-Identifier: Apache-2.0
"""A private file or directory that sync --force replaces stays private, unless an option opens it."""

import pathlib
import shutil
import stat
import subprocess
import tempfile

import programs
import pytest
import raftctl
import tiers
from conftest import NOBODY, needs_root, once, refusal, wait_states
from syncing import fill

MODES = {"exchange": [], "in-place": ["--in-place"], "file": [], "render": ['--render=cp -Rp . "$RAFTFS_OUTPUT"']}
OTHER_USER = 4242

pytestmark = needs_root


@pytest.fixture
def app():
    """A directory that all users can reach, whose file key is private, and has the group of NOBODY."""
    with tempfile.TemporaryDirectory() as name:
        pathlib.Path(name).chmod(0o755)
        directory = fill(pathlib.Path(name, "app"), {"key": "local"})
        (directory / "key").chmod(0o600)
        shutil.chown(directory / "key", 0, NOBODY)
        yield directory


def readers(file):
    """Returns which of "group" and "other" can read the file."""
    users = {"group": NOBODY, "other": OTHER_USER}
    runs = {name: subprocess.run(["cat", file], user=id, group=id, extra_groups=[], capture_output=True, check=False) for name, id in users.items()}
    assert file.exists()
    return [name for name, done in runs.items() if done.returncode == 0]


def updater(node, app, mode):
    path, target = ("/app/key", app / "key") if mode == "file" else ("/app", app)
    return lambda *options, run=once: run(node, target, *MODES[mode], *options, path=path)


@pytest.mark.parametrize("mode", MODES)
def test_the_file_stays_private_in_every_version_and_is_no_local_change(node, publish, app, mode):
    update, key = updater(node, app, mode), app / "key"
    for text in "1", "22", "333":
        publish({"key": text, "public": "1"})
        update(*["--force"] * (text == "1"))
        assert key.read_text() == text and readers(key) == []
        assert "nothing to change" in update("--repair")
    assert mode == "file" or readers(app / "public") == ["group", "other"]
    key.unlink()
    update()
    assert stat.S_IMODE(key.stat().st_mode) == 0o600
    key.chmod(0o644)
    update()
    assert readers(key) == []


@pytest.mark.parametrize("mode", ["exchange", "in-place"])
def test_a_later_mode_or_a_deletion_does_not_open_it(node, publish, app, tmp_path, mode):
    update = updater(node, app, mode)
    publish({"key": "1"}, "--chmod=F600")
    update("--force")
    publish({"key": "1"}, "--chmod=F755")
    update()
    assert stat.S_IMODE((app / "key").stat().st_mode) == 0o700
    publish({"other": "1"})
    update()
    raftctl.run(node, "undo", "/app")
    update()
    assert stat.S_IMODE((app / "key").stat().st_mode) == 0o700 and "nothing to change" in update()


@pytest.mark.parametrize(
    ("option", "expected"),
    [
        ("--chmod=F644", ["group", "other"]),
        ("--chmod=D755,F640", ["group"]),
        ("--chmod=g+r", ["group"]),
        ("--chmod=go-w", []),
        ("--chmod=D755", []),
        (f"--owner=0:{NOBODY}", ["group"]),
        ("--owner=0", []),
    ],
)
@pytest.mark.parametrize("is_later", [False, True], ids=["at-once", "later"])
@pytest.mark.parametrize("mode", tiers.variants(MODES, ["exchange", "in-place"]))
def test_only_an_option_that_asks_for_it_opens_the_file(node, publish, app, mode, is_later, option, expected):
    update = updater(node, app, mode)
    publish({"key": "1"})
    if is_later:
        update("--force")
    update("--force", option)
    assert readers(app / "key") == expected and "nothing to change" in update(option)


@pytest.mark.parametrize("options", [[], ["--in-place"]], ids=["exchange", "after-in-place"])
@pytest.mark.parametrize("name", [".", "sub"])
def test_a_private_directory(node, publish, app, name, options):
    (app / name).mkdir(exist_ok=True)
    (app / name).chmod(0o700)
    for text in "1", "22", "333":
        publish({"sub/file": text})
        once(node, app, "--force", *options * (text == "1"))
        assert readers(app / "sub/file") == []
    assert "nothing to change" in once(node, app)
    once(node, app, "--chmod=D755")
    assert readers(app / "sub/file") == ["group", "other"]


@pytest.mark.skipif(not shutil.which("setfacl"), reason="no setfacl (Debian: acl)")
@pytest.mark.parametrize("mode", ["exchange", "in-place"])
def test_a_user_in_the_acl_remains_the_only_reader(node, publish, app, mode):
    subprocess.run(["setfacl", "-m", f"u:{OTHER_USER}:r", app / "key"], check=True)
    for text in "1", "22":
        publish({"key": text})
        once(node, app, "--force", *MODES[mode])
        assert readers(app / "key") == ["other"] and not (app / "key").stat().st_mode & stat.S_IRWXO
    assert "nothing to change" in once(node, app, *MODES[mode])


@pytest.mark.parametrize("mode", tiers.variants(MODES, ["exchange", "in-place"]))
def test_a_running_host_stays_applied_through_returns_and_restarts(node, publish, start, app, mode):
    publish({"key": "1"})
    options = "--force", *MODES[mode], f"--reload=! grep fatal {app}/key", f"--health=! grep sick {app}/key"
    host = start(node, "a", *options, **({"path": "/app/key", "target": app / "key"} if mode == "file" else {"target": app}))
    wait_states(node, {"a": "applied"})
    for text, words in ("fatal", ["--wait"]), ("sick", ["--waves=1", "--soak=0s"]):
        with pytest.raises(AssertionError, match="failed with exit status 1"):
            publish({"key": text}, *words)
        wait_states(node, {"a": "applied"})
        assert (app / "key").read_text() == "1" and readers(app / "key") == []
    host.close()
    count = host.log().count("sync.unchanged")
    host.start()
    host.wait_logged("sync.unchanged", count + 1)
    assert host.log().count("sync.kept_private") == 1 and not any(word in host.log() for word in ("widened", "sync.modified", "edit_kept"))


def test_the_check_sees_the_private_mode(node, publish, app):
    publish({"key": "1"})
    assert refusal(node, app, "--force", "--check=stat -c %a key; false", "--chmod=F640").endswith(": 640")
    assert refusal(node, app, "--force", "--check=stat -c %a key; false").endswith(": 600")


@pytest.mark.parametrize("mode", ["exchange", "in-place"])
def test_it_stays_private_after_a_downgrade(node, publish, app, mode):
    publish({"key": "1"})
    once(node, app, "--force", *MODES[mode])
    publish({"key": "22"})
    subprocess.run([programs.peer("raftctl-e79a464"), *raftctl.command(node, "sync", "/app", app, "--once", *MODES[mode])[1:]], check=True)
    assert (app / "key").read_text() == "22" and readers(app / "key") == []
    assert "nothing to change" in once(node, app, *MODES[mode])


@pytest.mark.parametrize("mode", ["in-place", "file"])
@pytest.mark.parametrize("is_inherited", [False, True])
def test_a_sync_that_cannot_keep_the_group_gives_its_own_no_access(node, publish, app, mode, is_inherited):
    def update(*options):
        command = raftctl.command(node, "sync", path, target, "--once", *MODES[mode], *options)
        subprocess.run([program, *command[1:]], user=OTHER_USER + 1, group=OTHER_USER, extra_groups=[], check=True)

    path, target = ("/app/key", app / "key") if mode == "file" else ("/app", app)
    program = shutil.copy(raftctl.find(), app.parent)
    for entry in app.parent, app, app / "key":
        shutil.chown(entry, OTHER_USER + 1, NOBODY)
    for directory in app.parent, app:
        directory.chmod(0o2755 if is_inherited else 0o755)
    (app / "key").chmod(0o640)
    for text in "1", "22":
        publish({"key": text})
        update("--force")
        assert (app / "key").read_text() == text and readers(app / "key") == ["group"] * is_inherited
    update("--chmod=g+r")
    assert stat.S_IMODE((app / "key").stat().st_mode) == 0o640


def test_under_umask_0_others_can_write_only_what_the_render_command_opens(node, publish, tmp_path):
    publish({"key": "1"})
    render = '--render=cd "$RAFTFS_OUTPUT"; mkdir dir; echo 1 >file; echo 1 >opened; chmod o+w opened'
    subprocess.run(raftctl.command(node, "sync", "/app", tmp_path / "app", "--once", render), umask=0, check=True)
    assert [entry.name for entry in (tmp_path / "app").iterdir() if entry.stat().st_mode & stat.S_IWOTH] == ["opened"]
