# SPDX-License-Identifier: Apache-2.0
"""A mode that is set after a secret was overwritten does not apply to that secret, although an inode of the mount still has it."""

import contextlib
import os
import tempfile

import pytest
from access.local_users import run_as_user
from bind_mounts import bind_mount
from conftest import read, sh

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


def test_a_local_removal_shows_no_secret_that_a_writer_has_opened(store, mount_on, there):
    mount = mount_on(store.leader(), "allow_other")
    with bound_secret(mount) as target, open(mount.at("f"), "r+b"):
        sh("echo public >f; chmod 644 f", cwd=there.linearizable())
        mount.wait_idle(ignore=["delayed-invalidations"])
        assert run_as_user(mount, f"cat {target}") == "public\n"
        os.unlink(mount.at("f"))
        assert "secret" not in run_as_user(mount, f"cat {target}")
