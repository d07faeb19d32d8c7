# SPDX-License-Identifier: Apache-2.0
"""Opening a file in an editor changes nothing on any host, and no published file is left out for its name."""

import contextlib
import os
import pathlib
import pty
import shutil
import signal
import subprocess

import clocks
import kv
import mounts
import programs
import pytest
import raftctl
import servers
import tiers
from admin import Admin
from conftest import CHECK, COUNT_RELOADS, compact, once, paused, put, refusal, wait_soaking, wait_states
from gateway import Gateway
from signatures import Key, attempt, needs_ssh_keygen
from syncing import fill, texts
from waiting import wait_until

ONE, TWO = {"limit": "1\n", "sub/conf": "1\n"}, {"limit": "2\n", "sub/conf": "2\n"}
RENDER = '--render=cp -r . "$RAFTFS_OUTPUT"; date +%N >"$RAFTFS_OUTPUT/time"'
# The options, the file that shows that NAME is open, and the keys that quit. Emacs locks a file only after a change of its buffer.
EDITORS = {
    "vi": (["-u", "NONE", "-i", "NONE", "-N", "-c", "set updatetime=100000000"], ".{}.swp", b":q\r"),
    "nano": (["--ignorercfiles", "--locking"], ".{}.swp", b"\x18"),
    "emacs": (["-Q", "--batch", "--eval", '(progn (insert "x") (auto-save-mode 1) (do-auto-save) (read-string ""))'], "#{}#", b"\n"),
}


@pytest.fixture
def app(node):
    if reason := mounts.why_not():
        pytest.skip(reason)
    with mounts.Mount(mounts.find_raftfs(), node.client_url) as mount:
        yield pathlib.Path(mount.at("app"))


@contextlib.contextmanager
def opened(path, editor="vi"):
    """Yields the descriptor of the keyboard."""
    options, sign, quit_keys = EDITORS[editor]
    command = [shutil.which(editor) or pytest.skip(f"no {editor}"), path, *options]
    keyboard, terminal = pty.openpty()
    with subprocess.Popen(command, stdin=terminal, stdout=terminal, stderr=terminal, env=os.environ | {"TERM": "vt100"}) as process:
        try:
            own = path.with_name(sign.format(path.name))
            wait_until(f"{editor} has written {own}", lambda: subprocess.call(["test", "-s", own]) == 0)
            yield keyboard
            os.write(keyboard, quit_keys)
            assert process.wait(servers.PATIENCE_SECONDS) == 0
        finally:
            process.kill()
            os.close(keyboard)
            os.close(terminal)


def count_reloads(node, hosts):
    """Waits until all hosts have applied the current tree."""
    for path in {word for host in hosts for word in host.command if word in ("/app", "/app/sub")}:
        raftctl.run(node, "rollout", path, "--wait")
    return [len((host.home / "reloads").read_text().split()) for host in hosts]


@pytest.fixture
def key(tmp_path):
    return Key(tmp_path, "ci")


@pytest.fixture
def fleet(node, publish, start, key):
    publish(ONE, key.sign)
    options = {"plain": [], "rendering": [RENDER], "verifying": [key.verify]}
    hosts = [start(node, name, COUNT_RELOADS, *more) for name, more in options.items()]
    hosts.append(start(node, "part", COUNT_RELOADS, key.verify, path="/app/sub"))
    wait_states(node, dict.fromkeys(options, "applied"))
    wait_until("the last host reports", lambda: "applied" in raftctl.run(node, "rollout", "/app/sub", "--json"))
    return hosts


@needs_ssh_keygen
@pytest.mark.parametrize("editor", tiers.variants(list(EDITORS), ["vi"]))
def test_an_open_file_changes_no_host(node, fleet, app, key, tmp_path, editor):
    with opened(app / "limit", editor), opened(app / "sub/conf", editor), opened(app / "mistyped"):
        assert count_reloads(node, fleet) == [1] * 4
        assert "altered" in raftctl.refusal(node, "verify", "/app", key.verify)
        for name, options in {"new": [], "new-verifying": [key.verify]}.items():
            assert once(node, tmp_path / name, *options) and texts(tmp_path / name) == ONE
        for host in fleet[0], fleet[2]:
            count = host.log().count("sync.unchanged")
            host.kill9()
            host.start()
            host.wait_logged("sync.unchanged", count + 1)
            assert texts(host.dir) == ONE
    assert count_reloads(node, fleet) == [1] * 4
    assert not any("sync.rejected" in host.log() for host in fleet)


def test_a_saved_file_arrives_alone_with_one_reload(node, publish, start, app):
    publish(ONE)
    host = start(node, "web", COUNT_RELOADS)
    wait_states(node, {"web": "applied"})
    with opened(app / "limit") as keyboard:
        wait_states(node, {"web": "applied"})
        with paused(host):
            os.write(keyboard, f"r2:w\r:w {host.home}/saved\r".encode())
            wait_until("the file is saved", (host.home / "saved").exists)
        host.wait_for(ONE | {"limit": "2\n"})
    assert count_reloads(node, [host]) == [2]


@needs_ssh_keygen
def test_an_open_file_stops_no_rollout(node, fleet, app, key, begin, clock, tmp_path):
    words = ["publish", fill(tmp_path / "next", TWO), "/app", key.sign, "--waves=100%", "--soak=10m", "--hold=1d", "--command-timeout=1h"]
    with opened(app / "limit"):
        publisher = begin(*words, env=clock.add_to(dict(os.environ)))
        wait_soaking(publisher)
    with opened(app / "sub/conf"):
        clock.advance(600)
        assert publisher.wait(servers.PATIENCE_SECONDS) == 0, publisher.stderr.read()
        raftctl.run(node, "verify", "/app", key.verify)
    del fleet[1]  # the promotion renders again
    assert count_reloads(node, fleet) == [2] * 3 and texts(fleet[0].dir) == TWO


@pytest.mark.parametrize(("name", "status"), [(".limit.swp", 0), ("other", 1)])
def test_only_an_editor_may_write_during_a_staged_promotion(node, publish, start, tmp_path, name, status):
    publish(ONE)
    host = start(node, "web")
    wait_states(node, {"web": "applied"})
    files = TWO | dict.fromkeys("abcd", "x" * 1_000_000)
    with Gateway(node.client_port) as gateway:
        words = ["publish", fill(tmp_path / "next", files), "/app", "--waves=1", "--soak=0s", "--confirm=1h"]
        with gateway.holding("Tree/Commit"):
            publisher = subprocess.Popen(raftctl.command(gateway.url, *words))
            wait_until("the commit is sent", lambda: any(path.endswith("Tree/Commit") for path in list(gateway.calls)))
            put(node, f"/app/{name}".encode(), b"x")
        assert publisher.wait(servers.PATIENCE_SECONDS) == status
    host.wait_for(ONE | {name: "x"} if status else files)
    assert kv.get(node, b"/app/.limit.swp") is None


def test_a_swap_file_that_comes_back_does_not_replace_a_publication(node, publish, start, begin, tmp_path):
    publish(ONE)
    host = start(node, "web")
    wait_states(node, {"web": "applied"})
    put(node, b"/app/.limit.swp", b"1")
    with paused(host):
        publisher = begin("publish", fill(tmp_path / "next", TWO), "/app", "--wait")
        publisher.stdout.readline()
        put(node, b"/app/.limit.swp", b"2")
    assert publisher.wait(servers.PATIENCE_SECONDS) == 0, publisher.stderr.read()
    assert texts(host.dir) == TWO


def test_a_rollback_or_an_undo_installs_only_the_published_swap_file(node, publish, start, tmp_path):
    files = ONE | {"sub/.conf.swp": "published"}
    publish(files)
    host = start(node, "web", CHECK, COUNT_RELOADS)
    wait_states(node, {"web": "applied"})
    put(node, b"/app/.limit.swp", b"open")
    assert "rolled back" in attempt(node, "publish", fill(tmp_path / "bad", ONE | {"limit": "broken"}), "/app", "--wait").stderr
    assert count_reloads(node, [host]) == [1]
    publish(TWO, "--wait")
    raftctl.run(node, "undo", "/app", "--wait")
    assert texts(host.dir) == files


@needs_ssh_keygen
@pytest.mark.parametrize("is_signed", [False, True])
def test_undo_edits_removes_a_swap_file_only_for_a_signature(node, publish, start, begin, key, tmp_path, is_signed):
    options = [key.sign] if is_signed else []
    publish(ONE, *options)
    start(node, "web")
    wait_states(node, {"web": "applied"})
    wait_soaking(begin("publish", fill(tmp_path / "next", TWO), "/app", "--waves=1", "--soak=1d", *options))
    put(node, b"/app/.limit.swp", b"open")
    done = attempt(node, "undo", "/app", "--edits")
    assert "nothing to change" in done.stdout and "that goes on" in done.stderr
    raftctl.run(node, "rollout", "/app", "--abort")
    assert ("1 change undone" in raftctl.run(node, "undo", "/app", "--edits")) == is_signed


def test_only_the_exact_names_beside_their_file_are_left_out(node, publish, tmp_path):
    files = {"a": "", ".env": "", "dir/b": ""}
    publish(files)
    once(node, tmp_path / "copy")
    ordinary = ["4913", ".a.svg", ".a.swf", "a.swp", "a~", ".b.swo", ".#b", "#a", "##", ".swp", "..swp", ".dir.swo", ".a.swn/c"]
    for name in *ordinary, ".a.swp", ".a.swo", ".a.swx", ".a.swpx", ".env.swp", "..env.swp", ".#a", "#a#", "dir/.b.swp":
        put(node, f"/app/{name}".encode(), b"")
    for _ in range(2):
        once(node, tmp_path / "copy")
        assert set(texts(tmp_path / "copy")) == {*files, *ordinary}
        compact(node)


@pytest.mark.parametrize("is_compacted", [False, True])
def test_a_published_file_with_such_a_name_is_synced(node, publish, tmp_path, is_compacted):
    def synced():
        once(node, tmp_path / "copy", path="/app/sub")
        return texts(tmp_path / "copy").get(".conf.swp")

    publish(ONE)
    assert synced() is None
    publish(ONE | {"sub/.conf.swp": "published"})
    raftctl.run(node, "put", "/app/new", "replaces the note")
    if is_compacted:
        compact(node)
    assert synced() == "published"
    put(node, b"/app/sub/.conf.swp", b"edited")
    assert synced() == "edited"
    if not is_compacted:
        assert once(node, tmp_path / "new", path="/app/sub") and texts(tmp_path / "new") == texts(tmp_path / "copy")


def test_a_host_that_reads_only_a_subdirectory_gets_such_a_published_file(raftd, tmp_path):
    with servers.Node(raftd, tmp_path, flags=["--bcrypt-cost=4"]) as node:
        for files in ONE, ONE | {"sub/.table.swp": "published"}:
            raftctl.run(node, "publish", fill(tmp_path / "source", files), "/app")
        Admin(node)("user", "add", "root", "--admin", stdin=b"pw")
        Admin(node)("user", "add", "part", "/app/sub", "--read-only", stdin=b"pw")
        node.call("/etcdserverpb.Auth/AuthEnable")
        once(node, tmp_path / "copy", "--user=part:pw", path="/app/sub")
        assert set(texts(tmp_path / "copy")) == {"conf", ".table.swp"}


@needs_ssh_keygen
@pytest.mark.parametrize("name", ["limit", ".limit.swp", ".other.swo"])
def test_a_signature_still_covers_every_installed_file(node, publish, key, tmp_path, name):
    for files in ONE, ONE | {".limit.swp": "signed"}:
        publish(files, key.sign)
        once(node, tmp_path / "copy", key.verify)
    put(node, b"/app/.#limit", b"")
    once(node, tmp_path / "copy", key.verify)
    put(node, f"/app/{name}".encode(), b"unsigned")
    assert "raftctl undo /app --edits" in refusal(node, tmp_path / "copy", key.verify)
    assert texts(tmp_path / "copy") == files


def test_sync_and_status_advise_how_to_take_back_an_edit(node, publish, start):
    publish(ONE)
    host = start(node, "web", CHECK)
    put(node, b"/app/limit", b"broken")
    host.wait_logged("raftctl undo /app --edits")
    wait_until("status has the advice", lambda: "raftctl undo /app --edits" in raftctl.run(node, "status"))


@pytest.mark.parametrize("hook", ["check", "reload"])
def test_a_rejecting_host_retries_only_at_its_own_pace(node, publish, start, tmp_path, hook):
    def attempts():
        wait_states(node, {"web": "rejected"})
        return host.log().count("sync.rejected"), (host.home / "runs").read_text()

    publish(ONE)
    with contextlib.closing(clocks.Clock()) as clock:
        clock.set_slowdown(100_000)
        runs = tmp_path / "web/runs"
        limit = "limit" if hook == "check" else "app/limit"
        host = start(node, "web", f"--{hook}=echo >>{runs}; ! grep broken {limit}", "--command-timeout=1h", clock=clock)
        wait_states(node, {"web": "applied"})
        rejected = put(node, b"/app/limit", b"broken")
        before = attempts()
        for words in ("put", "/app/.limit.swp", "1"), ("put", "/app/.limit.swp", "2"), ("rm", "/app/.limit.swp"):
            clock.advance(3)
            raftctl.run(node, *words)
            assert attempts() == before
        clock.advance(5)
        host.wait_logged(f"publish another revision={rejected} ", 2)
        with paused(host):
            put(node, b"/app/.limit.swp", b"3")
            host.process.send_signal(signal.SIGHUP)
        host.wait_logged("sync.rejected", 3)


def test_the_rollback_at_a_deadline_installs_only_the_published_swap_file(raftd, tmp_path):
    published = {"sub/conf": "1\n", "sub/.conf.swo": "published"}
    ci = "--user=root:pw"
    with servers.Node(raftd, tmp_path, flags=["--bcrypt-cost=4"]) as node:
        for name, *rights in ("root", "--admin"), ("part", "/app/sub", "--read-only"):
            Admin(node)("user", "add", name, *rights, stdin=b"pw")
        node.call("/etcdserverpb.Auth/AuthEnable")
        raftctl.run(node, "publish", fill(tmp_path / "source", published), "/app", ci)
        raftctl.run(node, "put", "/app/sub/.conf.swp", "open", ci)
        raftctl.run(node, "publish", fill(tmp_path / "source", TWO), "/app", "--confirm=1s", ci)
        wait_until("it is rolled back", lambda: raftctl.run(node, "get", "/app/sub/conf", ci) == "1\n")
        for user in "root", "part":
            once(node, fill(tmp_path / user, {}) / "sub", f"--user={user}:pw", path="/app/sub")
            assert set(texts(tmp_path / user / "sub")) == {"conf", ".conf.swo"}


@pytest.mark.parametrize("case", ["opened", "closed", "previous", "by previous"])
def test_a_killed_rollout_is_resumed_despite_an_editor(node, publish, start, tmp_path, case):
    publish(ONE)
    host = start(node, "web", COUNT_RELOADS)
    if case == "closed":
        raftctl.run(node, "put", "/app/sub/.conf.swp", "open", "--mode=0600")
    wait_states(node, {"web": "applied"})
    words = "publish", fill(tmp_path / "next", TWO | {"new": ""}), "/app", "--waves=1", "--hold=1d"
    program = programs.peer("raftctl-e79a464") if case == "previous" else raftctl.find()
    with subprocess.Popen([program, *raftctl.command(node, *words, "--soak=1d")[1:]], stderr=subprocess.PIPE, text=True) as publisher:
        wait_soaking(publisher)
        publisher.kill()
    if case == "opened":
        raftctl.run(node, "put", "/app/sub/.conf.swp", "open", "--mode=0600")
    elif case == "closed":
        raftctl.run(node, "rm", "/app/sub/.conf.swp")
    program = programs.peer("raftctl-e79a464") if case == "by previous" else raftctl.find()
    with subprocess.Popen([program, *raftctl.command(node, *words, "--soak=0s")[1:]], stderr=subprocess.PIPE, text=True) as publisher:
        if "resuming" not in publisher.stderr.readline():
            publisher.kill()
        assert publisher.wait(servers.PATIENCE_SECONDS) == 0
    assert count_reloads(node, [host]) == [2] and texts(host.dir) == TWO | {"new": ""}


@needs_ssh_keygen
def test_no_advice_returns_a_signed_directory_to_the_middle_of_a_save(node, publish, key):
    publish(ONE, key.sign)
    _, written, _ = (put(node, b"/app/limit", text) for text in (b"", b"bad", b"worse"))
    advice = raftctl.refusal(node, "revert", written, "/app")
    assert "--edits" in advice and "revert --to" not in advice
