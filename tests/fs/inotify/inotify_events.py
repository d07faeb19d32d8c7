# SPDX-License-Identifier: Apache-2.0
"""Watches paths with inotify, and names the events."""

import contextlib
import ctypes
import os
import select
import struct

from conftest import WAIT_SECONDS

MODIFY, CLOSE_WRITE, MOVED_FROM, MOVED_TO, CREATE, DELETE, DELETE_SELF, ISDIR = 0x2, 0x8, 0x40, 0x80, 0x100, 0x200, 0x400, 0x40000000
ATTRIB = 0x4
NAMES = {
    MODIFY: "modify",
    CLOSE_WRITE: "close",
    MOVED_FROM: "from",
    MOVED_TO: "to",
    CREATE: "create",
    DELETE: "delete",
    DELETE_SELF: "gone",
}
WITH_ATTRIB = {**NAMES, ATTRIB: "attrib"}
HEADER = struct.Struct("iIII")
LIBC = ctypes.CDLL(None, use_errno=True)
END = "the end"
WRITTEN = ["modify", "close"]


class Watcher:
    """An inotify instance that watches these paths. Events are (kind, name); the name of a directory ends in a slash."""

    def __init__(self, *paths, names=NAMES):
        self.names = names
        self.cookies = []  # of the moves
        self.fd = LIBC.inotify_init1(os.O_NONBLOCK | os.O_CLOEXEC)
        for path in paths:
            assert LIBC.inotify_add_watch(self.fd, os.fsencode(path), sum(names)) >= 0, os.strerror(ctypes.get_errno())

    def close(self):
        os.close(self.fd)

    def some(self):
        """Waits for an event, and returns all that are queued."""
        assert select.select([self.fd], [], [], WAIT_SECONDS)[0], "nothing is heard"
        data, at, found = os.read(self.fd, 65536), 0, []
        while at < len(data):
            _, mask, cookie, size = HEADER.unpack_from(data, at)
            self.cookies += [cookie] if cookie else []
            name = data[at + HEADER.size : at + HEADER.size + size].rstrip(b"\0").decode()
            found += [(text, name + "/" * bool(mask & ISDIR)) for bit, text in self.names.items() if mask & bit]
            at += HEADER.size + size
        return found

    def until(self, last):
        found = []
        while last not in found:
            found += self.some()
        return found


@contextlib.contextmanager
def watching(*paths, names=NAMES):
    watcher = Watcher(*paths, names=names)
    try:
        yield watcher
    finally:
        watcher.close()
