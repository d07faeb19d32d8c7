# SPDX-License-Identifier: Apache-2.0
"""Which files can be mapped: all for oneself, and together with others those that nobody writes."""

import errno
import mmap
import os

import pytest
import tiers
from conftest import write

VALUE = b"0123456789" * 1000


def mapped(path, flags, how=os.O_RDONLY, protection=mmap.PROT_READ):
    """The bytes that a mapping of the whole file shows."""
    fd = os.open(path, how)
    try:
        with mmap.mmap(fd, 0, flags=flags, prot=protection) as data:
            return data[:]
    finally:
        os.close(fd)


def test_a_quiet_file_is_mapped_as_on_a_disk(mount):
    mount.wait_idle()  # a shared mapping needs the watch
    write(mount.at("f"), VALUE)
    assert mapped(mount.at("f"), mmap.MAP_SHARED) == VALUE
    assert mapped(mount.at("f"), mmap.MAP_PRIVATE) == VALUE


def test_the_first_file_of_a_mount_can_be_mapped(store, mount_on, clock):
    with clock.slowed():  # raftfs waits for its first watch for one second only
        for _ in range(tiers.size(4, 8)):
            mount = mount_on(store.followers()[0], clock=clock)
            write(mount.at("f"), VALUE)
            assert mapped(mount.at("f"), mmap.MAP_SHARED) == VALUE


def test_a_private_mapping_can_be_changed_and_changes_nothing(mount):
    write(mount.at("f"), VALUE)
    fd = os.open(mount.at("f"), os.O_RDONLY)
    with mmap.mmap(fd, 0, flags=mmap.MAP_PRIVATE, prot=mmap.PROT_READ | mmap.PROT_WRITE) as data:
        data[:3] = b"new"
        assert os.pread(fd, 3, 0) == VALUE[:3]
    os.close(fd)


def test_what_could_not_tell_of_a_failed_write_is_refused(mount):
    write(mount.at("f"), VALUE)
    writer = os.open(mount.at("f"), os.O_RDWR)
    for path, how in ((mount.at("f"), os.O_RDONLY), (mount.at("f"), os.O_RDWR), (mount.linearizable("f"), os.O_RDONLY)):
        with pytest.raises(OSError) as refused:
            mapped(path, mmap.MAP_SHARED, how)
        assert refused.value.errno == errno.ENODEV
        assert mapped(path, mmap.MAP_PRIVATE, how) == VALUE
    os.close(writer)
