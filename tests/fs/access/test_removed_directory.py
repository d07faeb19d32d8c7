# SPDX-License-Identifier: Apache-2.0
"""As on a disk, a directory keeps its mode when it loses its name, and the next directory of that name has its own."""

import os
import stat

import pytest
from conftest import sh, wait_until
from tree.descriptors import opened


def mode_of(directory):
    return stat.S_IMODE(os.stat(directory).st_mode)


@pytest.fixture
def private(here):
    """A descriptor of the directory d, whose mode is 700."""
    os.mkdir(here.at("d"), 0o700)
    fd = os.open(here.at("d"), os.O_RDONLY)
    here.wait_idle(ignore=["delayed-invalidations"])
    yield fd
    os.close(fd)


@pytest.mark.parametrize("is_local", [False, True])
@pytest.mark.parametrize("change", ["rmdir d", "mv d e", "rmdir d && mkdir -m 700 d", "mkdir -m 700 e && mv -T e d"])
def test_a_removed_directory_keeps_its_mode(here, there, private, change, is_local):
    sh(change, cwd=here.path if is_local else there.linearizable(""))
    here.wait_idle(ignore=["delayed-invalidations"])
    assert mode_of(private) == 0o700


@pytest.mark.parametrize("change", ["rmdir d", "mv d e", "rmdir d && touch d"])
def test_a_removed_directory_that_is_open_below_linearizable_keeps_its_mode(here, there, private, change):
    with opened(here.linearizable("d"), os.O_RDONLY) as fd:
        sh(change, cwd=there.linearizable(""))
        assert mode_of(fd) == 0o700
        assert not os.path.isdir(here.linearizable("d"))
        assert mode_of(fd) == 0o700


def test_an_implicit_successor_has_the_default_mode(here, keys, private):
    keys.delete(b"d/")
    wait_until("the directory is gone", lambda: not os.path.exists(here.at("d")))
    assert mode_of(private) == 0o700
    keys.put(b"d/f", b"")
    wait_until("the new directory is there", lambda: os.path.exists(here.at("d/f")))
    assert mode_of(here.at("d")) == 0o755


def test_a_directory_that_outlives_its_marker_has_the_default_mode(here, keys, private):
    keys.put(b"d/f", b"")
    keys.delete(b"d/")
    wait_until("the mode has changed", lambda: mode_of(here.at("d")) == 0o755)
