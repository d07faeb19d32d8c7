# SPDX-License-Identifier: Apache-2.0
"""A mode that is set after a secret was overwritten does not apply to that secret, although an inode of the mount still has it."""

import contextlib
import os
import tempfile

import pytest
from access.half_watch import HalfWatch
from access.local_users import run_as_user
from bind_mounts import bind_mount
from conftest import read, sh
from relays import Relay

pytestmark = pytest.mark.skipif(os.geteuid() != 0, reason="needs root")


@contextlib.contextmanager
def bound_secret(mount):
    """Creates the private file f, and yields the path of a bind mount of it."""
    sh("umask 077; echo secret >f", cwd=mount.path)
    mount.wait_idle()
    assert read(mount.at("f")) == b"secret\n"
    with tempfile.NamedTemporaryFile() as covered, bind_mount(mount.at("f"), covered.name) as target:
        yield target


@pytest.mark.parametrize(
    ("remote", "local"),
    [
        ("true", "echo public >f; chmod 644 f"),
        ("true", "echo public >f; chmod 644 f; touch f"),
        ("true", "echo public >f; chown 2001 f"),
        ("echo public >f; chmod 644 f", "touch f"),
    ],
)
def test_a_local_change_of_attributes_shows_no_secret_beside_a_reader(store, mount_on, there, remote, local):
    mount = mount_on(store.leader(), "allow_other")
    with bound_secret(mount) as target, open(mount.at("f"), "rb"):
        sh(remote, cwd=there.linearizable())
        mount.wait_idle(ignore=["delayed-invalidations"])
        sh(local, cwd=mount.path)
        mount.wait_idle(ignore=["delayed-invalidations"])
        assert run_as_user(mount, f"cat {target}") == "public\n"
        os.unlink(mount.at("f"))
        assert "secret" not in run_as_user(mount, f"cat {target}")


@pytest.mark.parametrize("change", ["chmod 644 f", "chown 2001 f"])
def test_a_later_mode_in_the_same_watch_response_shows_no_secret(store, mount_on, there, change):
    """A watch that resumes gets both revisions at once, as does a mount that is slow."""
    with Relay(store.leader().client_port) as relay:
        mount = mount_on(None, "allow_other", source=relay.url)
        with bound_secret(mount) as target, open(mount.at("f"), "rb"):
            relay.is_refusing = True
            relay.cut()
            sh(f"echo public >f; {change}", cwd=there.linearizable())
            relay.is_refusing = False
            mount.wait_idle(ignore=["delayed-invalidations"])
            assert "secret" not in run_as_user(mount, f"cat {target}")


@pytest.mark.parametrize("is_removed", [False, True])
@pytest.mark.parametrize("opened_as", ["", "rb", "rb r+b"])
@pytest.mark.parametrize(
    "change",
    [lambda path: os.chmod(path, 0o664), lambda path: os.setxattr(path, "user.a", b"b"), os.utime],
    ids=["chmod", "setxattr", "utime"],
)
def test_a_change_of_attributes_that_overtakes_the_watch_shows_no_secret(store, mount_on, there, change, opened_as, is_removed):
    with HalfWatch(store.leader().client_port) as proxy, contextlib.ExitStack() as stack:
        mount = mount_on(None, "allow_other", source=proxy.url)
        target = stack.enter_context(bound_secret(mount))
        for mode in opened_as.split():
            stack.enter_context(open(mount.at("f"), mode))
        proxy.passes = "nothing"
        sh("echo public >f; chmod 644 f", cwd=there.linearizable())
        change(mount.at("f"))
        os.setxattr(mount.at("f"), "user.second", b"change")
        if is_removed:
            os.unlink(mount.at("f"))
        mount.wait_idle(ignore=["watch", "delayed-invalidations"])
        assert "secret" not in run_as_user(mount, f"cat {target}; stat {target}; cat {target}; cat f")


def test_a_local_removal_shows_no_secret_that_a_writer_has_opened(store, mount_on, there):
    mount = mount_on(store.leader(), "allow_other")
    with bound_secret(mount) as target, open(mount.at("f"), "r+b"):
        sh("echo public >f; chmod 644 f", cwd=there.linearizable())
        mount.wait_idle(ignore=["delayed-invalidations"])
        assert run_as_user(mount, f"cat {target}") == "public\n"
        os.unlink(mount.at("f"))
        assert "secret" not in run_as_user(mount, f"cat {target}")


def test_a_chmod_stops_the_writers_of_a_linearizable_bind_mount(store, mount_on, there):
    mount = mount_on(store.leader(), "allow_other")
    sh("echo old >f; chmod 666 f", cwd=mount.path)
    with tempfile.NamedTemporaryFile() as covered, bind_mount(mount.linearizable("f"), covered.name) as target, open(target, "rb"):
        sh("chmod 644 f; echo new >f", cwd=there.linearizable())
        mount.wait_idle(ignore=["delayed-invalidations"])
        assert "Permission denied" in run_as_user(mount, f"echo forbidden >>{target}")
        assert read(mount.linearizable("f")) == b"new\n"
