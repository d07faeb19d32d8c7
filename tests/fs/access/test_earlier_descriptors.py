# SPDX-License-Identifier: Apache-2.0
"""A revision that writes a file and takes readers from it replaces the file, on raftd and on etcd: earlier descriptors get no secret."""

import contextlib
import fcntl
import os
import subprocess
import tempfile

import pytest
import raftctl
import servers
from access.half_watch import HalfWatch
from access.local_users import GROUP, UNIT_OPTIONS, USER, run_as_user
from bind_mounts import bind_mount
from conftest import WAIT_SECONDS, read, sh, wait_until
from gateway import Gateway
from inotify.inotify_events import watching

pytestmark = pytest.mark.skipif(os.geteuid() != 0, reason="needs root, to act as other users")

PUBLIC, SECRET = b"public\n", b"the secret, which is longer\n"
SOON = ["delayed-invalidations"]
UNKNOWN = 2  # a gRPC code


class App:
    """The directory app with its file f, which raftctl changes."""

    def __init__(self, store, prefix, source):
        self.store, self.path, self._source = store, f"{prefix}app", source
        source.mkdir()

    def ctl(self, *words):
        return raftctl.run(self.store, *words)

    def publish(self, content, mode, *options, directory_mode=0o755):
        self._source.chmod(directory_mode)
        (self._source / "f").write_bytes(content)
        (self._source / "f").chmod(mode)
        return raftctl.revision(self.ctl("publish", self._source, self.path, f"--chmod=D{directory_mode:o},F{mode:o}", *options))


@pytest.fixture
def app(store, prefix, tmp_path):
    return App(store, prefix, tmp_path / "source")


@contextlib.contextmanager
def opened_by_user(mount, mode="rb", view=""):
    mount.wait_idle(ignore=SOON)
    os.setegid(GROUP)
    os.seteuid(USER)
    try:
        file = open(mount.at(view, "app/f"), mode, buffering=0)  # noqa: SIM115
    finally:
        os.seteuid(0)
        os.setegid(0)
    with file:
        yield file


def read_in_every_way(file):
    """Returns all contents that the descriptor shows."""
    found = {os.pread(file.fileno(), 1000, 0)}
    os.fstat(file.fileno())
    found.add(os.pread(file.fileno(), 1000, 0))
    fcntl.flock(file, fcntl.LOCK_SH)
    found.add(os.pread(file.fileno(), 1000, 0))
    fcntl.flock(file, fcntl.LOCK_UN)
    return found


def check_hidden(mount, file, old, new):
    mount.wait_idle(ignore=SOON)
    assert read_in_every_way(file) == {old}
    assert read(mount.at("app/f")) == new
    assert "Permission denied" in run_as_user(mount, "cat app/f", groups=[GROUP])
    assert read_in_every_way(file) == {old}


@pytest.mark.parametrize("circumstance", ["alone", "beside a writer", "read-write", "inotify", "linearizable"])
@pytest.mark.parametrize(("old", "new"), [(b"", SECRET), (PUBLIC, SECRET), (PUBLIC, PUBLIC + SECRET)], ids=["empty", "overwrite", "append"])
def test_a_publication_hides_its_secret(store, mount_on, app, old, new, circumstance):
    app.publish(old, 0o666)
    mount = mount_on(store.leader(), *UNIT_OPTIONS, *["inotify"] * (circumstance == "inotify"))
    with contextlib.ExitStack() as stack:
        if circumstance == "beside a writer":
            stack.enter_context(open(mount.at("app/f"), "r+b"))
        view = ".linearizable" if circumstance == "linearizable" else ""
        file = stack.enter_context(opened_by_user(mount, "r+b" if circumstance == "read-write" else "rb", view))
        app.publish(new, 0o600)
        check_hidden(mount, file, old, new)


# Each of these makes an empty file that the user may read, and returns the function that gives it the secret.


def by_put(app, _):
    app.publish(b"", 0o644)
    return lambda: app.ctl("put", f"{app.path}/f", SECRET.decode(), "--mode=600")


def by_closing_the_directory(app, _):
    app.publish(b"", 0o644)
    return lambda: app.publish(SECRET, 0o644, directory_mode=0o700)


def by_excluding_the_group(app, mount):
    app.publish(b"", 0o644)
    os.chown(mount.linearizable("app/f"), 0, GROUP)
    return lambda: app.publish(SECRET, 0o604)


def by_revert(app, _):
    app.publish(SECRET, 0o600)
    revision = app.publish(b"", 0o644)
    return lambda: app.ctl("revert", revision, app.path)


def by_undo(app, _):
    app.publish(SECRET, 0o600)
    app.publish(b"", 0o644)
    return lambda: app.ctl("undo", app.path)


def by_undo_of_the_directory(app, _):
    app.publish(SECRET, 0o644, directory_mode=0o700)
    app.publish(b"", 0o644)
    return lambda: app.ctl("undo", app.path)


def revert_of(app, mount, change):
    app.publish(SECRET, 0o640)
    sh("chown 7:7 app/f", cwd=mount.linearizable())
    revision = os.readlink(mount.at(".revisions/current"))
    sh(f"truncate -s 0 app/f; {change} app/f", cwd=mount.linearizable())
    return lambda: app.ctl("revert", "--to", revision, app.path)


def by_revert_of_the_owner(app, mount):
    return revert_of(app, mount, f"chown {USER}")


def by_revert_of_the_group(app, mount):
    return revert_of(app, mount, f"chgrp {GROUP}")


@pytest.mark.parametrize(
    "prepare",
    [
        by_put,
        by_closing_the_directory,
        by_excluding_the_group,
        by_revert,
        by_undo,
        by_undo_of_the_directory,
        by_revert_of_the_owner,
        by_revert_of_the_group,
    ],
)
def test_every_command_hides_its_secret(store, mount_on, app, prepare):
    mount = mount_on(store.leader(), *UNIT_OPTIONS)
    change = prepare(app, mount)
    with opened_by_user(mount) as file:
        change()
        check_hidden(mount, file, b"", SECRET)


@pytest.mark.parametrize("change", ["publication", "rename", "new directory"])
def test_a_bind_mount_of_an_overwritten_file_does_not_lead_into_a_private_directory(store, mount_on, there, app, change):
    """Any user gets the same from /proc/self/fd, with a descriptor that has O_PATH."""
    app.publish(PUBLIC, 0o666)
    mount = mount_on(store.leader(), *UNIT_OPTIONS)
    with tempfile.NamedTemporaryFile() as covered, bind_mount(mount.at("app/f"), covered.name) as target:
        with opened_by_user(mount):
            app.publish(b"other", 0o666)
            mount.wait_idle(ignore=SOON)
        if change == "publication":
            app.publish(SECRET, 0o666, directory_mode=0o700)
        else:
            close = "chmod 700 app" if change == "rename" else "rm -r app; mkdir -m 700 app"
            sh(f"{close}; umask 0; echo '{SECRET.decode().strip()}' >app/new; mv app/new app/f", cwd=there.linearizable())
        mount.wait_idle(ignore=SOON)
        assert run_as_user(mount, f"cat {target}") == PUBLIC.decode()
        assert os.stat(target).st_size == len(PUBLIC)
        assert "Stale file handle" in run_as_user(mount, f"echo more >>{target}")
        assert read(mount.linearizable("app/f")) == SECRET


@pytest.mark.parametrize("has_file_id", [False, True])
@pytest.mark.parametrize(("mode", "directory_mode"), [(0o600, 0o755), (0o644, 0o700)], ids=["file", "directory"])
def test_an_automatic_rollback_hides_its_secret(raftd, mount_on, prefix, tmp_path, clock, mode, directory_mode, has_file_id):
    with servers.Node(raftd, tmp_path, clock=clock) as node:
        servers.wait_version_raised([node])
        app = App(node, prefix, tmp_path / "source")
        if has_file_id:
            app.publish(PUBLIC, 0o644)
        app.publish(SECRET, mode, directory_mode=directory_mode)
        mount = mount_on(node, *UNIT_OPTIONS)
        clock.set_slowdown()
        app.publish(b"", 0o644, "--confirm=1s")
        with opened_by_user(mount) as file:
            clock.set_slowdown(1)
            wait_until("the rollback has run", lambda: raftctl.run(node, "get", f"{app.path}/f"))
            check_hidden(mount, file, b"", SECRET)
        mount.close()


def test_the_rollback_of_a_failed_publication_hides_its_secret(store, mount_on, app, tmp_path):
    """The host rejects the empty file, but only after the user has opened it."""
    app.publish(SECRET, 0o600)
    mount = mount_on(store.leader(), *UNIT_OPTIONS)
    reload = f"cd {tmp_path}; test -s host/f || ! timeout {WAIT_SECONDS} cat opened"
    os.mkfifo(tmp_path / "opened")
    with subprocess.Popen(raftctl.command(store, "sync", app.path, tmp_path / "host", "--reload", reload)) as sync:
        try:
            wait_until("the host has reported", lambda: "applied" in app.ctl("rollout", app.path))
            (tmp_path / "source/f").write_bytes(b"")
            with subprocess.Popen(raftctl.command(store, "publish", tmp_path / "source", app.path, "--chmod=F644", "--wait")) as publish:
                with open(tmp_path / "opened", "wb") as gate, opened_by_user(mount) as file:
                    gate.close()
                    assert publish.wait() != 0
                    check_hidden(mount, file, b"", SECRET)
        finally:
            sync.terminate()


def test_the_secret_does_not_wait_for_the_event_of_its_mode(store, mount_on, app):
    app.publish(b"", 0o644)
    with HalfWatch(store.leader().client_port) as proxy:
        mount = mount_on(None, *UNIT_OPTIONS, source=proxy.url)
        with opened_by_user(mount) as file:
            proxy.passes = "content"
            app.publish(SECRET, 0o600)
            wait_until("the mount has applied the event", lambda: not os.fstat(file.fileno()).st_nlink or os.fstat(file.fileno()).st_size)
            assert os.pread(file.fileno(), 1000, 0) == b""


def test_a_failed_read_of_the_file_id_loses_no_append(store, mount_on, app, keys):
    """Only on etcd does the mount need that read."""
    app.publish(PUBLIC, 0o644)
    with Gateway(store.leader().client_port) as proxy:
        mount = mount_on(None, *UNIT_OPTIONS, source=proxy.url)
        with opened_by_user(mount) as file:
            assert file.read() == PUBLIC
            with proxy.refusing("KV/Range", UNKNOWN, "no"):
                before = len(proxy.calls)
                keys.put(b"app/f", PUBLIC + b"more")
                wait_until("the read has failed, or is not needed", lambda: len(proxy.calls) > before or "etcd" not in store[0].program)
            mount.wait_idle(ignore=SOON)
            assert file.read() == b"more"


@pytest.mark.parametrize(
    ("before", "after"), [(0o644, 0o644), (0o644, 0o755), (0o666, 0o644), (0o755, 0o444), (0o640, 0o644)], ids=lambda mode: f"{mode:o}"
)
def test_a_publication_that_keeps_the_readers_keeps_the_file(store, mount_on, app, before, after):
    app.publish(PUBLIC, before)
    mount = mount_on(store.leader(), *UNIT_OPTIONS)
    os.chown(mount.linearizable("app/f"), 0, GROUP)
    with opened_by_user(mount) as file:
        number = os.fstat(file.fileno()).st_ino
        app.publish(PUBLIC + b"more", after)
        mount.wait_idle(ignore=SOON)
        assert read_in_every_way(file) == {PUBLIC + b"more"}
        assert os.stat(mount.at("app/f")).st_ino == number


def test_a_publication_of_only_the_mode_keeps_the_file(store, mount_on, app):
    app.publish(PUBLIC, 0o644)
    mount = mount_on(store.leader(), *UNIT_OPTIONS)
    with open(mount.at("app/f"), "ab", buffering=0) as file:
        app.publish(PUBLIC, 0o600, directory_mode=0o700)
        file.write(b"more")
    assert read(mount.at("app/f")) == PUBLIC + b"more"


def test_a_permitted_reader_gets_whole_contents_and_a_watcher_an_event(store, mount_on, app):
    old = PUBLIC * 3000
    app.publish(old, 0o644)
    mount = mount_on(store.leader(), *UNIT_OPTIONS, "inotify")
    with open(mount.at("app/f"), "rb", buffering=0) as file, watching(mount.at("app")) as watcher:
        start = file.read(10)
        app.publish(SECRET, 0o600)
        watcher.until(("close", "f"))
        assert start + file.read() == old
        assert read(mount.at("app/f")) == SECRET
