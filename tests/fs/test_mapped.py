# SPDX-License-Identifier: Apache-2.0
"""mmap(2): any file can be mapped privately. A shared mapping needs a file that is not open for writing."""

import errno
import mmap
import os

import pytest
import tiers
from conftest import write

VALUE = b"0123456789" * 1000


def mapped(path, flags, how=os.O_RDONLY, protection=mmap.PROT_READ):
    """Maps the whole file, and returns its bytes."""
    fd = os.open(path, how)
    try:
        with mmap.mmap(fd, 0, flags=flags, prot=protection) as data:
            return data[:]
    finally:
        os.close(fd)


def test_a_file_without_writers_is_mapped_as_on_a_disk(mount):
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


def test_writes_to_a_private_mapping_do_not_change_the_file(mount):
    write(mount.at("f"), VALUE)
    fd = os.open(mount.at("f"), os.O_RDONLY)
    with mmap.mmap(fd, 0, flags=mmap.MAP_PRIVATE, prot=mmap.PROT_READ | mmap.PROT_WRITE) as data:
        data[:3] = b"new"
        assert os.pread(fd, 3, 0) == VALUE[:3]
    os.close(fd)


def test_shared_mappings_that_could_hide_a_failed_write_are_refused(mount):
    write(mount.at("f"), VALUE)
    writer = os.open(mount.at("f"), os.O_RDWR)
    for path, how in ((mount.at("f"), os.O_RDONLY), (mount.at("f"), os.O_RDWR), (mount.linearizable("f"), os.O_RDONLY)):
        with pytest.raises(OSError) as refused:
            mapped(path, mmap.MAP_SHARED, how)
        assert refused.value.errno == errno.ENODEV
        assert mapped(path, mmap.MAP_PRIVATE, how) == VALUE
    os.close(writer)
