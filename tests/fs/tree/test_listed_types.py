# SPDX-License-Identifier: Apache-2.0
"""A cached listing follows the types of its files. On etcd, only the event of the attributes shows that a file was replaced."""

import os

from conftest import sh, wait_until
from file_calls import exchange


def links(mount):
    with os.scandir(mount.path) as entries:
        return [entry.name for entry in entries if entry.is_symlink()]


def test_a_listing_follows_the_exchange_of_a_file_and_a_link(store, mount_on, there, keys):
    """On etcd, a listing brings inodes only for its first names."""
    keys.put_all([b"a%d" % n for n in range(400)])
    sh("touch y; ln -s target z", cwd=there.path)
    mount = mount_on(store.leader())
    mount.wait_idle()
    assert links(mount) == ["z"]
    exchange(there, "y", "z")
    wait_until("the mount lists the new types", lambda: links(mount) == ["y"])
