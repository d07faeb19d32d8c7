# SPDX-License-Identifier: Apache-2.0
"""Random file system calls that can be run in any directory, so that their results can be compared."""

import ctypes
import errno
import os
import stat

import tiers
from conftest import rounds

NAMES = "abcxy"
DIRECTORIES = ["", "a/", "a/b/", "c/"]
LENGTHS = [0, 1, 5, 100, 4096, 5000, 8192, 20000]
# tmpfs enforces modes for every user but root. A mount without default_permissions does not.
SEARCHABLE = 0o100 if os.geteuid() else 0
OFFSETS = [0, 1, 3000, 4096]
TARGETS = ["x", "a", "b/y", "nowhere"]  # symbolic link targets; none points outside the tree
LONG_AGO_NS = 10**18
RENAME_NOREPLACE, RENAME_EXCHANGE = 1, 2
READS = {"read", "stat", "readlink", "lstat", "attributes", "xattrs", "list"}  # these change nothing

_libc = ctypes.CDLL(None, use_errno=True)


def seeds(handful):
    first = tiers.seed()
    return [first] if os.environ.get("RAFTFS_SEED") and not os.environ.get("RAFTFS_ROUNDS") else list(range(first, first + rounds(handful)))


def renameat2(old, new, flags):
    if _libc.renameat2(-100, os.fsencode(old), -100, os.fsencode(new), flags):
        raise OSError(ctypes.get_errno(), "renameat2")


class Tree:
    """Runs calls below one directory. do() returns an OSError as an ordinary result: the name of its errno."""

    def __init__(self, root):
        self.root = root
        self.handles = {}

    def close(self):
        for fd in self.handles.values():
            try:
                os.close(fd)
            except OSError as error:
                if error.errno != errno.ESTALE:  # uncommitted writes to a file that another mount has removed
                    raise
        self.handles = {}

    def do(self, call, *arguments):
        try:
            return getattr(self, call)(*arguments)
        except OSError as error:
            return errno.errorcode[error.errno]

    def at(self, name):
        return os.path.join(self.root, name)

    def write(self, name, data, buffering):
        with open(self.at(name), "wb", buffering=buffering) as file:
            file.write(data)

    def replace(self, name, data):
        self.write(f"new {name}", data, 0)
        os.rename(self.at(f"new {name}"), self.at(name))

    def append(self, name, data):
        with open(self.at(name), "ab") as file:
            file.write(data)

    def overwrite(self, name, data, offset, flags):
        fd = os.open(self.at(name), os.O_RDWR | flags, 0o644)
        try:
            os.pwrite(fd, data, offset)
            return os.pread(fd, 1 << 20, 0)
        finally:
            os.close(fd)

    def read(self, name):
        with open(self.at(name), "rb") as file:
            return file.read()

    def stat(self, name):
        st = os.stat(self.at(name))
        return st.st_mode >> 12, st.st_size if os.path.isfile(self.at(name)) else 0

    def attributes(self, name):
        return self.shown(os.stat(self.at(name)))

    @staticmethod
    def shown(st):
        """
        Returns the stat fields that agree across file systems. The mtime counts only if it was set explicitly, and never for a
        directory.
        """
        if stat.S_ISDIR(st.st_mode):
            return st.st_mode, st.st_uid, st.st_gid
        return st.st_mode, st.st_uid, st.st_gid, st.st_size, st.st_mtime_ns if st.st_mtime_ns < LONG_AGO_NS + 10**9 else "now"

    def lstat(self, name):
        return self.shown(os.lstat(self.at(name)))

    def chmod(self, name, mode):
        os.chmod(self.at(name), mode)

    def chown(self, name, uid, gid):
        os.chown(self.at(name), uid, gid, follow_symlinks=False)

    def utime(self, name, nanoseconds):
        os.utime(self.at(name), ns=(LONG_AGO_NS, LONG_AGO_NS + nanoseconds), follow_symlinks=False)

    def symlink(self, name, target):
        os.symlink(target, self.at(name))

    def readlink(self, name):
        return os.readlink(self.at(name))

    def setxattr(self, name, attribute, value):
        os.setxattr(self.at(name), f"user.{attribute}", value)

    def removexattr(self, name, attribute):
        os.removexattr(self.at(name), f"user.{attribute}")

    def xattrs(self, name):
        return {a: os.getxattr(self.at(name), a) for a in os.listxattr(self.at(name)) if a.startswith("user.")}

    def truncate(self, name, size):
        os.truncate(self.at(name), size)

    def unlink(self, name):
        os.unlink(self.at(name))

    def mkdir(self, name):
        os.mkdir(self.at(name))

    def rmdir(self, name):
        os.rmdir(self.at(name))

    def rename(self, old, new, flags):
        renameat2(self.at(old), self.at(new), flags)

    def exclusive(self, name):
        os.close(os.open(self.at(name), os.O_CREAT | os.O_EXCL | os.O_WRONLY, 0o644))

    def list(self, name):
        with os.scandir(self.at(name)) as entries:
            return sorted((entry.name, self.do("kind", entry)) for entry in entries)

    @staticmethod
    def kind(entry):
        """Returns "directory" or the file size. Follows symbolic links."""
        return "directory" if entry.is_dir() else entry.stat().st_size

    def handle_open(self, number, name, flags):
        if number in self.handles:
            os.close(self.handles.pop(number))
        self.handles[number] = os.open(self.at(name), flags)

    def handle(self, number, call, *arguments):
        fd = self.handles.get(number)
        if fd is None:
            return "closed"
        if call == "close":
            return os.close(self.handles.pop(number))
        if call == "stat":
            return os.fstat(fd).st_size, os.fstat(fd).st_nlink
        return getattr(os, call)(fd, *arguments)

    def content(self):
        """
        Returns {name: (content, link target or None for a directory; stat fields)}. An entry that disappears during the walk maps to
        its errno.
        """
        found = {}
        for directory, directories, files in os.walk(self.root):
            for name in directories + files:
                path = os.path.relpath(os.path.join(directory, name), self.root)
                found[path] = self.do("look", path)
        return found

    def look(self, name):
        st = os.lstat(self.at(name))
        if stat.S_ISDIR(st.st_mode):
            return None, self.shown(st)
        content = os.readlink(self.at(name)) if stat.S_ISLNK(st.st_mode) else self.read(name)
        return content if st.st_size == len(content) else f"{st.st_size}, not {len(content)} bytes", self.shown(st)


def draw(rnd):
    """Returns a random call and its arguments."""
    name = rnd.choice(DIRECTORIES) + rnd.choice(NAMES)
    other = rnd.choice(DIRECTORIES) + rnd.choice(NAMES)
    data = bytes([rnd.randrange(65, 90)]) * rnd.choice(LENGTHS)
    calls = [
        ("write", name, data, rnd.choice([0, -1, 4096]) if data else -1),
        ("write", name, data, -1),
        ("append", name, data),
        ("overwrite", name, data, rnd.choice(OFFSETS), rnd.choice([0, os.O_CREAT])),
        ("read", name),
        ("read", name),
        ("stat", name),
        ("truncate", name, rnd.choice([0, 3, 4096, 9999])),
        ("unlink", name),
        ("mkdir", name),
        ("rmdir", name),
        ("rename", name, other, rnd.choice([0, 0, 0, RENAME_NOREPLACE, RENAME_EXCHANGE])),
        ("exclusive", name),
        ("chmod", name, rnd.choice([0o600, 0o644, 0o755, 0o700, 0o1777]) | SEARCHABLE),
        ("chown", name, rnd.choice([0, 7]), rnd.choice([0, 8])),
        ("utime", name, rnd.choice([0, 1, 999999999])),
        ("symlink", name, rnd.choice(TARGETS)),
        ("readlink", name),
        ("lstat", name),
        ("attributes", name),
        ("attributes", name),
        ("setxattr", name, rnd.choice("ab"), data[:99]),
        ("removexattr", name, rnd.choice("ab")),
        ("xattrs", name),
        ("list", rnd.choice([".", "a", "a/b", "c"])),
    ]
    return rnd.choice(calls)


def short(call):
    return tuple(f"{len(x)} bytes" if isinstance(x, bytes) else x for x in call)


def brief(value):
    return f"{len(value)} bytes {value[:3]}" if isinstance(value, bytes) else value


def differences(reference, trees):
    """Returns [(tree, name, entry in the reference, entry in the tree)] for the entries that differ."""
    want, found = reference.content(), []
    for tree in trees:
        got = tree.content()
        names = sorted(name for name in want.keys() | got.keys() if want.get(name) != got.get(name))
        found += [(tree.root, name, *(shortened(content.get(name)) for content in (want, got))) for name in names]
    return found


def shortened(entry):
    return (brief(entry[0]), entry[1]) if isinstance(entry, tuple) else entry


def names_that_stay(reference, trees):
    """Returns [(tree, name)] for removed names that a lookup still finds. A mount that has cached such a name may find it briefly."""
    names = [directory + name for directory in DIRECTORIES for name in NAMES]
    gone = [name for name in names if not os.path.lexists(reference.at(name))]
    return [(tree.root, name) for tree in trees for name in gone if os.path.lexists(tree.at(name))]
