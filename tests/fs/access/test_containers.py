# SPDX-License-Identifier: Apache-2.0
"""Changes of content and modes, as a container sees them: through a bind mount of one file, or from another PID namespace."""

import os

import mounts
import pytest
from access.local_users import GROUP, USER, run_as_user
from bind_mounts import bind_mount
from conftest import PATIENT, sh, write

SOON = ["delayed-invalidations"]

pytestmark = pytest.mark.skipif(os.geteuid() != 0, reason="needs root")


@pytest.fixture
def apart(request, raftfs, store, prefix, tmp_path):
    """A mount whose callers have no process ID. The parameter is a list of further options."""
    (program := tmp_path / "apart").write_text(f'#!/bin/sh\nexec unshare --pid --fork --kill-child {raftfs} "$@"\n')
    program.chmod(0o755)
    options = [f"prefix={prefix}", "allow_other", PATIENT, *getattr(request, "param", [])]
    with mounts.Mount(str(program), store.leader().client_url, options) as mount:
        yield mount


def bound(mount, name):
    """Returns a context that yields the path of a bind mount of that file."""
    target = mount.at("bound")
    write(target, b"")
    mount.wait_idle(ignore=SOON)
    return bind_mount(mount.at(name), target)


@pytest.mark.parametrize(("change", "content"), [("chmod 640 f", "1"), ("chmod 640 f; printf 2 > f", "2")], ids=["mode", "both"])
def test_a_member_of_the_group_reads_just_after_a_chmod(apart, there, change, content):
    sh(f"printf 1 > f; chgrp {GROUP} f", cwd=there.path)
    apart.wait_idle(ignore=SOON)
    assert run_as_user(apart, "cat f") == "1"
    sh(change, cwd=there.path)
    apart.wait_idle(ignore=SOON)
    assert "Permission denied" in run_as_user(apart, "cat f")
    assert run_as_user(apart, "cat f", groups=[GROUP]) == content


@pytest.mark.parametrize("stays_open", [True, False])
def test_a_chmod_reaches_a_bound_file_that_was_overwritten(store, mount_on, there, keys, stays_open):
    mount = mount_on(store.leader(), "allow_other")
    sh(f"printf old > f; chown {USER} f; chmod 666 f", cwd=there.path)
    with bound(mount, "f") as path, open(path, "rb") as reader:
        assert reader.read() == b"old"
        sh("printf new > f", cwd=there.path)
        mount.wait_idle(ignore=SOON)
        if not stays_open:
            reader.close()
        sh("chown 0 f; chmod 600 f", cwd=there.path)
        mount.wait_idle(ignore=SOON)
        for command in "printf x >> bound", "cat bound":
            assert "Permission denied" in run_as_user(mount, command), command
        assert "changing permissions" in run_as_user(mount, "chmod 777 bound")
        os.chmod(there.at("f"), 0o646)
        mount.wait_idle(ignore=SOON)
        assert run_as_user(mount, "printf er >> bound") == ""
    assert keys.get(b"f") == b"newer"


@pytest.mark.parametrize("apart", [["inotify"]], indirect=True, ids=["inotify"])
@pytest.mark.parametrize(("before", "after"), [(666, 600), (600, 666)])
def test_a_chmod_reaches_an_open_bound_file_below_linearizable_that_has_grown(apart, there, before, after):
    sh(f"printf one > f; chmod {before} f", cwd=there.path)
    with bound(apart, ".linearizable/f") as path, open(path, "rb") as reader:
        assert reader.read() == b"one"
        sh(f"chmod {after} f; printf two >> f", cwd=there.path)
        apart.wait_idle()
        assert ("Permission denied" in run_as_user(apart, "true >> bound")) == (after == 600)
