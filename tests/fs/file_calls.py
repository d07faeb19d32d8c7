# SPDX-License-Identifier: Apache-2.0
"""System calls on files: locks, mappings, scattered writes and exchanges."""

import ctypes
import fcntl
import mmap
import os

LONG = 1000000
BLOCK = 4096
RENAME_NOREPLACE, RENAME_EXCHANGE = 1, 2
_libc = ctypes.CDLL(None, use_errno=True)


def locked(path, how):
    fd = os.open(path, os.O_RDONLY | os.O_CREAT)
    try:
        fcntl.flock(fd, how)
    except OSError:
        os.close(fd)  # else the mount stays busy
        raise
    return fd


def is_taken(path, how=fcntl.LOCK_EX):
    try:
        os.close(locked(path, how | fcntl.LOCK_NB))
    except BlockingIOError:
        return True
    return False


def mapped(path, flags, how=os.O_RDONLY, protection=mmap.PROT_READ):
    """Maps the whole file, and returns its bytes."""
    fd = os.open(path, how)
    try:
        with mmap.mmap(fd, 0, flags=flags, prot=protection) as data:
            return data[:]
    finally:
        os.close(fd)


def write_apart(path, value, *offsets):
    """Writes a random block at each offset (a multiple of 4096) as one revision, and updates `value` to match."""
    with open(path, "r+b", buffering=0) as file:
        for offset in offsets:
            value[offset : offset + BLOCK] = os.urandom(BLOCK)
            os.pwrite(file.fileno(), value[offset : offset + BLOCK], offset)


def renameat2(old, new, flags):
    if _libc.renameat2(-100, os.fsencode(old), -100, os.fsencode(new), flags):
        raise OSError(ctypes.get_errno(), "renameat2")


def exchange(mount, one, other):
    renameat2(mount.at(one), mount.at(other), RENAME_EXCHANGE)
