# SPDX-License-Identifier: Apache-2.0
"""Mounts whose callers have no process ID."""


def in_container(raftfs, tmp_path):
    """Returns a program that runs raftfs in its own PID namespace."""
    (contained := tmp_path / "contained").write_text(f'#!/bin/sh\nexec unshare --pid --fork --kill-child {raftfs} "$@"\n')
    contained.chmod(0o755)
    return str(contained)
