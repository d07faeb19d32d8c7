# SPDX-License-Identifier: Apache-2.0
"""A publication neither sets nor clears the setgid bit of a directory, and signatures ignore it."""

import os
import shutil
import stat
import subprocess

import pytest
import raftctl
from conftest import read, sh


def modes(top, names=("", "sub")):
    return [stat.S_IMODE(os.stat(os.path.join(top, name)).st_mode) for name in names]


@pytest.fixture
def source(tmp_path):
    sh("mkdir -p source/sub; echo 1 >source/sub/f; chmod 755 source source/sub", cwd=tmp_path)
    return tmp_path / "source"


def test_the_bit_outlasts_publications(store, mount, prefix, source):
    sh("chmod g+s sub", cwd=source)
    raftctl.run(store, "publish", source, f"{prefix}app")
    assert modes(mount.linearizable("app")) == [0o755, 0o755]
    sh("chmod g+s app", cwd=mount.linearizable())
    assert "nothing to change" in raftctl.run(store, "publish", source, f"{prefix}app")
    assert raftctl.run(store, "diff", source, f"{prefix}app") == ""
    raftctl.run(store, "publish", "--chmod", "Dg+w", source, f"{prefix}app")
    assert modes(mount.linearizable("app")) == [0o2775, 0o775]


@pytest.mark.skipif(not shutil.which("ssh-keygen"), reason="no ssh-keygen")
def test_a_signature_holds_with_the_bit(store, mount, prefix, source, tmp_path):
    subprocess.run(["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", tmp_path / "key"], check=True)
    (tmp_path / "allowed").write_text("job " + (tmp_path / "key.pub").read_text())
    verify = f"--allowed-signers={tmp_path}/allowed"
    raftctl.run(store, "publish", f"--sign={tmp_path}/key", source, f"{prefix}app")
    sh("chmod g+s app app/sub", cwd=mount.linearizable())
    raftctl.run(store, "verify", verify, f"{prefix}app")
    raftctl.run(store, "sync", "--once", verify, f"{prefix}app", tmp_path / "host")
    assert read(tmp_path / "host/sub/f") == b"1\n"
    assert modes(tmp_path / "host") == [0o755, 0o755]
