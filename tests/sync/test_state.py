# SPDX-License-Identifier: Apache-2.0
"""The state directory stays out of the service's way, works in containers, and is taken over from earlier releases."""

import itertools
import os
import signal
import subprocess

import preload
import programs
import pytest
import raftctl
import tiers
from conftest import NOBODY, mounted, needs_mounts, needs_root, once, refusal, visible, wait_states
from syncing import fill, texts
from waiting import wait_until

RENDER = '--render=cp -R . "$RAFTFS_OUTPUT"'
MODES = {"exchange": [], "in-place": ["--in-place"], "file": []}


def version(text):
    return {"in.conf": text, "same.conf": "same", "sub/same.conf": "same", f"only-{text}/a.conf": text}


def attempt(node, target, *options, path):
    return subprocess.run(raftctl.command(node, "sync", path, target, "--once", *options), capture_output=True, text=True, check=False)


def sync(node, app, mode, *options, run=once):
    return run(node, app / "in.conf" if mode == "file" else app, *MODES[mode], *options, path="/app/in.conf" if mode == "file" else "/app")


def expected(mode, text):
    return {"in.conf": text} if mode == "file" else version(text)


# ---- out of the way ----


@pytest.mark.parametrize("render", [[], [RENDER]], ids=["fetched", "rendered"])
@pytest.mark.parametrize("mode", MODES)
def test_a_service_that_loads_all_conf_files_finds_one_version(node, publish, tmp_path, mode, render):
    etc = fill(tmp_path / "etc", {})
    app = fill(etc / "team", {})
    options = [*render, "--check=! grep -q broken in.conf"]
    options += [f"--reload=find {etc} -name '*.conf' ! -path '{app}/[a-z]*' >> {tmp_path}/strays; ! grep -q fails {app}/in.conf"]
    for text, running in ("1", "1"), ("2", "2"), ("broken", "2"), ("3", "3"), ("fails", "3"), ("4", "4"), ("5", "5"):
        publish(version(text))
        sync(node, app, mode, *options, run=once if text == running else refusal)
        assert {str(path.relative_to(etc)): path.read_text() for path in etc.rglob("*.conf")} == {
            f"team/{name}": data for name, data in expected(mode, running).items()
        }
        assert (tmp_path / "strays").read_text() == ""


def test_what_others_added_is_kept_under_the_real_names(node, publish, tmp_path):
    publish({"a.conf": "1"})
    once(node, tmp_path / "app")
    (tmp_path / "app/mine.conf").write_text("mine")
    once(node, tmp_path / "app", "--force")
    assert texts(tmp_path / ".app.sync/added") == {"a.conf": "1", "mine.conf": "mine"}
    publish({"a.conf.sync~": "1"})
    assert "sync reserves names that end with .sync~" in refusal(node, tmp_path / "app")


@pytest.mark.parametrize("mode", MODES)
def test_state_dir_takes_the_state_away(node, publish, tmp_path, mode):
    etc, state = fill(tmp_path / "etc", {}), tmp_path / "state"
    app = fill(etc / "team", {"in.conf": "package"})
    for text in "12":
        publish(version(text))
        sync(node, app, mode, "--force", RENDER)
    assert "nothing to change" in sync(node, app, mode, RENDER, f"--state-dir={state}", "--reload=false")
    for text in "34":
        publish(version(text))
        sync(node, app, mode, RENDER, f"--state-dir={state}")
        assert texts(etc) == {f"team/{name}": data for name, data in expected(mode, text).items()} and not list(etc.rglob(".*"))
    assert [path.read_text() for path in state.glob("*/original/in.conf")] == ["package"]


def test_syncs_can_share_a_state_dir(node, publish, tmp_path):
    option, apps = f"--state-dir={tmp_path}/state", [fill(tmp_path / name, {}) / "app" for name in "ab"]
    publish({"a": "1"})
    publish({"a": "2"}, path="/other")
    for app, path in zip(apps, ("/app", "/other"), strict=True):
        once(node, app, option, "--in-place", path=path)
    assert [texts(app) for app in apps] == [{"a": "1"}, {"a": "2"}]
    assert "belongs to the raftctl sync of /app" in refusal(node, apps[0], option, "--in-place", "--force", path="/other")
    assert "is inside" in refusal(node, apps[0], f"--state-dir={apps[0]}/state", status=2) and os.listdir(apps[0]) == ["a"]
    assert "--state-dir: cannot create" in refusal(node, apps[0], f"--state-dir={tmp_path}/no/state")


def test_a_single_file_is_not_taken_from_a_sync_with_the_same_state_dir(node, publish, tmp_path):
    option, app = f"--state-dir={tmp_path}/state", fill(tmp_path / "app", {})
    publish({"a": "1"})
    publish({"a": "2"}, path="/other")
    once(node, app / "a", option, path="/app/a")
    assert "belongs to the raftctl sync of /app/a" in refusal(node, app, option, "--in-place", "--force", path="/other")
    once(node, tmp_path / "elsewhere", option, "--in-place", path="/other")


@needs_root
def test_the_state_does_not_move_into_a_directory_of_another_user(node, publish, tmp_path):
    publish({"a": "1"})
    option = f"--state-dir={tmp_path}/state"
    once(node, tmp_path / "app", option)
    (name,) = os.listdir(tmp_path / "state")
    (tmp_path / "state" / name).rename(tmp_path / ".app.sync")
    os.chown(planted := fill(tmp_path / f"state/.partial.{name}", {"bait": ""}), NOBODY, NOBODY)
    assert "was not created by this sync" in refusal(node, tmp_path / "app", option)
    assert os.listdir(planted) == ["bait"] and (tmp_path / ".app.sync/manifest").exists()


@needs_mounts
def test_a_file_that_takes_the_name_of_a_copy_keeps_its_rights(node, publish, library, tmp_path):
    publish({"a": "1"})
    app, state = fill(tmp_path / "app", {"secret": "of root"}), fill(tmp_path / "state", {})
    (app / "secret").chmod(0o600)
    command = raftctl.command(node, "sync", "/app", app, "--once", "--in-place", f"--state-dir={state}", f"--owner={NOBODY}")
    environment = os.environ | preload.add(library, {"SYNC_FAULT": "stop"})
    with open(app / "secret") as secret, mounted("-t", "tmpfs", "state", state), subprocess.Popen(command, env=environment) as process:
        while os.waitid(os.P_PID, process.pid, os.WSTOPPED | os.WEXITED | os.WNOWAIT).si_code == os.CLD_STOPPED:
            if (app / ".sync~").exists():
                (app / "secret").rename(app / ".sync~")
            process.send_signal(signal.SIGCONT)
        found = os.fstat(secret.fileno())
    assert not (app / "secret").exists() and (found.st_uid, found.st_mode & 0o777) == (0, 0o600)


# ---- containers ----


@needs_mounts
@pytest.mark.parametrize("apart", [False, True], ids=["state-inside", "state-apart"])
@pytest.mark.parametrize("mode", MODES)
def test_a_volume_below_a_read_only_root(node, publish, tmp_path, mode, apart):
    root = fill(tmp_path / "root", {"config/mount-point": ""})
    app, options = root / "config", ["--check=test -f in.conf", "--reload=! grep -q fails $RAFTFS_DIR/in.conf"]
    options += [f"--state-dir={tmp_path}/state"] * apart
    with mounted("--bind", "-o", "ro", root, root), mounted("-t", "tmpfs", "volume", app):
        for text, running in ("1", "1"), ("fails", "1"), ("2", "2"):
            publish(version(text))
            done = sync(node, app, mode, *options, run=attempt)
            assert done.returncode == (text != running) and (mode == "exchange") == ("cannot exchange a mount point" in done.stderr), done
            assert (texts if apart else visible)(app) == expected(mode, running)
        if mode == "exchange":
            assert "is on another mount" in refusal(node, fill(app / "sub", {}), f"--state-dir={tmp_path}/state", status=2)


@needs_mounts
@pytest.mark.parametrize("mode", MODES)
def test_an_image_that_was_built_with_sync(node, publish, tmp_path, mode):
    layers = [f"{name}dir={fill(tmp_path / name, {})}" for name in ("lower", "upper", "work")]
    for text in "12":
        publish(version(text))
        sync(node, fill(tmp_path / "lower/app", {}) if text == "1" else tmp_path / "lower/app", mode, RENDER)
    with mounted("-t", "overlay", "-o", ",".join(layers), "overlay", root := fill(tmp_path / "root", {})):
        for text, running in ("fails", "2"), ("3", "3"), ("4", "4"):
            publish(version(text))
            told = sync(node, root / "app", mode, RENDER, "--reload=! grep -q fails $RAFTFS_DIR/in.conf", run=once if text == running else refusal)
            assert visible(root / "app") == expected(mode, running) and ("applied," in told or told.endswith("exit status 1"))


@needs_mounts
def test_the_first_process_of_a_container_reaps_orphans_at_once(node, publish, tmp_path):
    publish({"limit": "1"})
    os.mkfifo(tmp_path / "pipe")
    command = raftctl.command(node, "sync", "/app", tmp_path / "app", "--name=host", f"--reload=read -r line < {tmp_path}/pipe &")
    with subprocess.Popen(["unshare", "--pid", "--mount-proc", "--kill-child", *command]) as outer:
        try:
            wait_states(node, {"host": "applied"})
            orphan = wait_until("the orphan runs", lambda: children(children(outer.pid)[0]))
            (tmp_path / "pipe").write_text("\n")
            wait_until(f"{orphan} is reaped", lambda: not children(children(outer.pid)[0]))
        finally:
            outer.kill()


def children(pid):
    return subprocess.run(["pgrep", "-P", str(pid)], capture_output=True, text=True, check=False).stdout.split()


# ---- earlier releases ----


@pytest.mark.parametrize(
    ("release", "mode", "render"),
    [
        pytest.param("d41f0b5", "exchange", [], id="0.3.0", marks=pytest.mark.full),
        *(pytest.param("cd66bab", mode, [], id=f"0.4.0-{mode}", marks=pytest.mark.full) for mode in MODES),
        pytest.param("cd66bab", "exchange", [RENDER], id="0.4.0-render", marks=pytest.mark.full),
        *(pytest.param("f649e04", mode, [], id=f"0.5.0-{mode}", marks=pytest.mark.full) for mode in MODES),
        pytest.param("f649e04", "exchange", [RENDER], id="0.5.0-render", marks=pytest.mark.full),
        *(pytest.param("8b91541", mode, [], id=f"0.6.0-{mode}", marks=pytest.mark.full) for mode in MODES),
        pytest.param("8b91541", "exchange", [RENDER], id="0.6.0-render", marks=pytest.mark.full),
        *(pytest.param("211a34f", mode, [], id=f"0.7.0-{mode}", marks=pytest.mark.full) for mode in MODES),
        pytest.param("211a34f", "exchange", [RENDER], id="0.7.0-render", marks=pytest.mark.full),
        *(pytest.param("9b0bbb1", mode, [], id=f"0.8.0-{mode}", marks=pytest.mark.full) for mode in MODES),
        pytest.param("9b0bbb1", "exchange", [RENDER], id="0.8.0-render", marks=pytest.mark.full),
        *(pytest.param("0abef74", mode, [], id=f"0.9.0-{mode}", marks=pytest.mark.full) for mode in MODES),
        pytest.param("0abef74", "exchange", [RENDER], id="0.9.0-render", marks=pytest.mark.full),
        *(pytest.param("fa9a11e", mode, [], id=f"0.10.0-{mode}", marks=pytest.mark.full) for mode in MODES),
        pytest.param("fa9a11e", "exchange", [RENDER], id="0.10.0-render", marks=pytest.mark.full),
        *(pytest.param("e79a464", mode, [], id=f"0.11.0-{mode}") for mode in MODES),
        pytest.param("e79a464", "exchange", [RENDER], id="0.11.0-render"),
    ],
)
def test_a_release_that_was_killed_at_any_step_is_taken_over(node, publish, library, tmp_path, release, mode, render):
    program, stride = programs.peer(f"raftctl-{release}"), tiers.size(17, 5, soak=1)
    options = [*render, *MODES[mode]]

    def run(program, text, environment=None):
        publish(version(text))
        path, target = ("/app/in.conf", app / "in.conf") if mode == "file" else ("/app", app)
        words = raftctl.command(node, "sync", path, target, "--once", *options, f"--reload=cat {app}/in.conf > {tmp_path}/loaded")[1:]
        return subprocess.run([program, *words], env=os.environ | (environment or {}), capture_output=True, text=True, check=False)

    for number in itertools.count(1 + tiers.seed() % stride, stride):
        etc = fill(tmp_path / "etc", {})
        app = fill(etc / "app", {})
        assert [run(program, text).returncode for text in "12"] == [0, 0]
        killed = run(program, "3", preload.add(library, {"SYNC_FAULT": "kill", "SYNC_FAULT_AT": str(number)}))
        for text in "34":
            done = run(raftctl.find(), text)
            assert done.returncode == 0 and visible(app) == expected(mode, text), (number, killed, done)
            assert (tmp_path / "loaded").read_text() == text
            loadable = [path for path in etc.rglob("*.conf") if "original" not in path.parts]
            assert len(loadable) == len(expected(mode, text)), (number, killed)
        if killed.returncode != -signal.SIGKILL:
            assert killed.returncode == 0 and number > 10
            return


@pytest.mark.parametrize(
    "release",
    tiers.variants([None, "cd66bab", "f649e04", "8b91541", "211a34f", "9b0bbb1", "0abef74", "fa9a11e", "e79a464"], [None, "e79a464"]),
)
def test_a_host_returns_from_a_trial_to_its_hidden_copy(node, publish, start, clock, release):
    publish(version("1"))
    host = start(node, "host", "--report=false", clock=clock)
    host.wait_logged("sync.applied")
    program = host.command[0]
    if release:
        host.kill9()
        host.command[0] = programs.peer(f"raftctl-{release}")
        host.start()
    publish(version("2"), "--confirm=1h")
    host.wait_logged("sync.applied", 2)
    host.kill9()
    node.kill9()
    host.command = [program, *host.command[1:], "--command-timeout=100ms"]
    host.start()
    host.wait_logged("sync.store_failed")
    assert list(host.state.glob("proven/in.conf.sync~")) and not list(host.state.rglob("*.conf"))
    clock.advance(3601)
    host.wait_logged("sync.returned")
    assert texts(host.dir) == version("1")


@pytest.mark.parametrize("first", ["/app", "/app/limit"])
@pytest.mark.parametrize("is_apart", [False, True])
def test_the_message_says_how_to_release_the_file_of_a_retired_sync(node, publish, tmp_path, first, is_apart):
    publish({"limit": "1"})
    publish({"limit": "2"}, path="/other")
    (app := tmp_path / "app").mkdir()
    options = [f"--state-dir={tmp_path}/state"] * is_apart
    once(node, tmp_path / first[1:], *options, *["--in-place"] * (first == "/app"), path=first)
    options += ["--in-place", "--force"]
    os.unlink(refusal(node, app, *options, path="/other").partition(", delete ")[2].partition(";")[0])
    once(node, app, *options, path="/other")
    assert (app / "limit").read_text() == "2"
