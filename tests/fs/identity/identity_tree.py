# SPDX-License-Identifier: Apache-2.0
"""System calls that run in the same way on a mount and on the local file system, and snapshots of either tree."""

import contextlib
import ctypes
import errno
import os
import stat
import typing

AT_FDCWD = -100
RENAME_NOREPLACE, RENAME_EXCHANGE = 1, 2
READ_BYTES = 1 << 16  # more than any file of a trial

_libc = ctypes.CDLL(None, use_errno=True)


class At(typing.NamedTuple):
    """A path as the *at(2) calls take it."""

    path: str
    dir_fd: int | None = None


class Entry(typing.NamedTuple):
    mode: int
    uid: int
    gid: int
    content: bytes | None  # None for a directory

    def __repr__(self):
        content = "" if self.content is None else f" {self.content.replace(b'.' * 64, b'')!r}"
        return f"<{stat.filemode(self.mode)} {self.uid}:{self.gid}{content}>"

    def is_as_private_as(self, other):
        return (self.uid, self.gid) == (other.uid, other.gid) and not self.mode & ~other.mode


@contextlib.contextmanager
def acting_as(user):
    """Changes the identity that this thread has for file systems. Each user has the group of the same number."""
    _libc.setfsgid(user)
    _libc.setfsuid(user)
    try:
        yield
    finally:
        _libc.setfsuid(0)
        _libc.setfsgid(0)


def attempt(user, call, *arguments):
    """Returns the result of the call, or the name of its errno. No call of this module returns a string."""
    try:
        with acting_as(user):
            return call(*arguments)
    except OSError as error:
        return errno.errorcode[error.errno]


def has_failed(result):
    return isinstance(result, str)


def entry_of(info, content=None):
    return Entry(info.st_mode, info.st_uid, info.st_gid, content)


def snapshot(locate, path, inodes=None):
    """Returns {path: Entry} for path and all below it. locate(path) is where it is. Adds {inode number: path} to `inodes`."""
    info = os.lstat(locate(path))
    if inodes is not None:
        inodes[info.st_ino] = path
    if not stat.S_ISDIR(info.st_mode):
        return {path: entry_of(info, cat(At(locate(path))))}
    found = {path: entry_of(info)}
    for name in sorted(os.listdir(locate(path))):
        found |= snapshot(locate, f"{path}/{name}", inodes)
    return found


def differences(expected, found):
    """Returns {path: (expected entry, found entry)}, with None for a missing one."""
    pairs = {path: (expected.get(path), found.get(path)) for path in sorted(expected | found)}
    return {path: pair for path, pair in pairs.items() if pair[0] != pair[1]}


# ---- calls on names ----


def open_at(at, flags, mode=0):
    return os.open(at.path, flags, mode, dir_fd=at.dir_fd)


@contextlib.contextmanager
def opened(at, flags, mode=0):
    fd = open_at(at, flags, mode)
    try:
        yield fd
    finally:
        os.close(fd)


def cat(at):
    with opened(at, os.O_RDONLY) as fd:
        return read(fd)


def echo(at, flags, mode, data):
    with opened(at, flags, mode) as fd:
        os.write(fd, data)


def unlink(at):
    os.unlink(at.path, dir_fd=at.dir_fd)


def mkdir(at, mode):
    os.mkdir(at.path, mode, dir_fd=at.dir_fd)


def rmdir(at):
    os.rmdir(at.path, dir_fd=at.dir_fd)


def chmod(at, mode):
    os.chmod(at.path, mode, dir_fd=at.dir_fd)


def truncate(at, size):
    os.truncate(at.path if at.dir_fd is None else f"/proc/self/fd/{at.dir_fd}/{at.path}", size)


def rename(old, new, flags=0):
    if _libc.renameat2(old.dir_fd or AT_FDCWD, os.fsencode(old.path), new.dir_fd or AT_FDCWD, os.fsencode(new.path), flags):
        raise OSError(ctypes.get_errno(), "renameat2")


# ---- calls on descriptors ----


def read(fd):
    return os.pread(fd, READ_BYTES, 0)


def write(fd, data, offset):
    os.pwrite(fd, data, offset)


def write_and_sync(fd, data, offset):
    """For a write that the mount may buffer."""
    os.pwrite(fd, data, offset)
    os.fsync(fd)


def content_of(fd):
    """Returns the content of a local file, whatever the flags of its descriptor."""
    return cat(At(f"/proc/self/fd/{fd}"))
