# SPDX-License-Identifier: Apache-2.0
"""A repository that is kept in a mount survives the publication of a copy of its directory."""

import pathlib
import shutil
import subprocess

import pytest
import raftctl


@pytest.mark.parametrize("is_moved", [False, True])
def test_a_copy_from_the_mount_does_not_delete_its_repository(store, mount, prefix, tmp_path, is_moved):
    if not shutil.which("git"):
        pytest.skip("no git")
    shop, copy = pathlib.Path(mount.at("shop")), tmp_path / "copy"
    made = shop.with_name("new") if is_moved else shop
    subprocess.run(["git", "init", "--quiet", "--template=", made], check=True)
    (made / "limit").write_text("1")
    if is_moved:  # this writes all keys in one revision, as a publication does
        made.rename(shop)
    shutil.copytree(shop, copy)
    words = "publish", copy, f"{prefix}shop"
    for text in "2", "3":
        (copy / "limit").write_text(text)
        assert "--exclude '!.git'" in raftctl.refusal(store, *words)
        raftctl.run(store, *words, "--exclude=!.git")
    current = pathlib.Path(mount.linearizable("shop"))
    assert (current / "limit").read_text() == "3" and (current / ".git/HEAD").exists()
