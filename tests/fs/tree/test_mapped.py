# SPDX-License-Identifier: Apache-2.0
"""mmap(2): any file can be mapped privately. A shared mapping needs a file that is not open for writing."""

import errno
import mmap
import os

import pytest
from conftest import wait_until, write
from file_calls import mapped
from gateway import Gateway

UNAVAILABLE = 14
VALUE = b"0123456789" * 1000


def test_a_file_without_writers_is_mapped_as_on_a_disk(mount):
    write(mount.at("f"), VALUE)
    assert mapped(mount.at("f"), mmap.MAP_SHARED) == VALUE
    assert mapped(mount.at("f"), mmap.MAP_PRIVATE) == VALUE


def test_a_mount_without_a_watch_maps_one_revision_for_each_open(store, mount_on, keys):
    keys.put(b"f", VALUE)
    with Gateway(store.leader().client_port) as gateway, gateway.refusing("Watch/Watch", UNAVAILABLE, "not now"):
        mount = mount_on(None, source=gateway.url)
        with open(mount.at("f"), "rb", buffering=0) as file, mmap.mmap(file.fileno(), 0, prot=mmap.PROT_READ) as data:
            for value in VALUE[::-1], b"short", VALUE * 2:
                keys.put(b"f", value)
                wait_until("the new value is mapped", lambda value=value: mapped(mount.at("f"), mmap.MAP_SHARED) == value)
            assert data[:] == file.read() == VALUE
        with open(mount.at("f"), "rb", buffering=0) as file, gateway.refusing("KV/Txn", UNAVAILABLE, "not now"):
            assert os.pread(file.fileno(), 3 * len(VALUE), 0) == VALUE * 2, "reading an open file does not need the store"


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
