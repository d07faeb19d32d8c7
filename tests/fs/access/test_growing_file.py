# SPDX-License-Identifier: Apache-2.0
"""A chmod applies to the first open after an append, although raftfs also has to raise the kernel's size for an earlier reader."""

import os
import tempfile

import mounts
import pytest
from access.local_users import USER
from bind_mounts import bind_mount
from conftest import PATIENT, refusal, sh
from tree.containers import in_container

OLD_MODES_SECONDS = 1  # for this long after a chmod, raftfs checks every reader itself

pytestmark = pytest.mark.skipif(os.geteuid() != 0, reason="needs root")


def open_as_user(path):
    """Returns the errno, or None. Unlike a shell, it makes no other call that could refresh the kernel's attributes."""
    os.seteuid(USER)
    try:
        return refusal(lambda: os.close(os.open(path, os.O_RDONLY)))
    finally:
        os.seteuid(0)


@pytest.mark.parametrize(("before", "after", "is_allowed"), [("604", "600", False), ("600", "604", True)])
def test_the_first_open_after_an_append_obeys_an_earlier_chmod(store, mount_on, there, clock, before, after, is_allowed):
    sh(f"echo one >f; chown 0:{USER} f; chmod {before} f", cwd=there.path)
    mount = mount_on(store.leader(), "allow_other", clock=clock)
    mount.wait_idle()
    with open(mount.at("f"), "rb") as reader:
        assert reader.read() == b"one\n"
        sh(f"chmod {after} f; echo two >>f", cwd=there.path)
        mount.wait_idle()
        clock.advance(2 * OLD_MODES_SECONDS)
        mount.wait_idle()
        assert (open_as_user(mount.at("f")) is None) == is_allowed
        assert reader.read() == b"two\n"


def test_a_reader_without_a_process_id_obeys_a_chmod_in_a_bind_mount(raftfs, store, prefix, tmp_path):
    with mounts.Mount(in_container(raftfs, tmp_path), store.leader().client_url, [f"prefix={prefix}", "allow_other", PATIENT]) as mount:
        sh(f"echo one >f; chown 0:{USER} f; chmod 604 f", cwd=mount.path)
        mount.wait_idle()
        with tempfile.NamedTemporaryFile() as covered, bind_mount(mount.at("f"), covered.name) as target, open(target, "rb") as reader:
            assert reader.read() == b"one\n"
            sh("exec 3>>f; chmod 600 f; echo secret >&3", cwd=mount.path)
            mount.wait_idle(ignore=["delayed-invalidations"])
            assert open_as_user(target)
