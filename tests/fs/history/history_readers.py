# SPDX-License-Identifier: Apache-2.0
"""The programs that use a mount during the trial. Each has one habit, and records what its calls return.

The readers of a mount are the threads of one process, which runs this file. raftfs tells callers apart by their thread ID.
"""

import collections
import concurrent.futures
import contextlib
import ctypes
import errno
import mmap
import os
import pickle
import random
import stat
import subprocess
import sys
import threading

from history_oracle import ABSENT, DIRECTORY, FILE, LINK, Answer, digest, join

PLAIN, LINEARIZABLE = "", ".linearizable"
STRANGER = 65534  # owns no file, and is in no file's group
CHUNK_BYTES = 1 << 21
HELD_FILES = 3
HELD_OPEN = "open of a file that stays open"
PAUSES_SECONDS = 0, 0, 0.001, 0.01
BURST_PAUSES_SECONDS = 0, 0, 0, 0.001
BURST_HABITS = {"list": "read", "check": "read"}  # what these readers do while there is only one file
KINDS = {stat.S_IFREG: FILE, stat.S_IFLNK: LINK, stat.S_IFDIR: DIRECTORY}
FACTS_OF_ERRORS = {
    errno.ENOENT: {"kind": ABSENT},
    errno.ENOTDIR: {"kind": ABSENT},
    errno.ELOOP: {"kind": LINK},
    errno.EISDIR: {"kind": DIRECTORY},
    errno.EACCES: {"is_public": False},
}

# ---- calls: each returns facts (history_oracle.py) ----


def facts_of(call, *arguments):
    """An error that says nothing about the file becomes the fact "error", which no version has."""
    try:
        return call(*arguments)
    except OSError as error:
        return FACTS_OF_ERRORS.get(error.errno, {"error": errno.errorcode[error.errno]})


@contextlib.contextmanager
def closing(fd):
    try:
        yield fd
    finally:
        os.close(fd)


def opened(path):
    return closing(os.open(path, os.O_RDONLY | os.O_NOFOLLOW))


def read_all(fd):
    data = b""
    while chunk := os.pread(fd, CHUNK_BYTES, len(data)):
        data += chunk
    return data


def content_of(fd):
    return {"kind": FILE, "content": digest(read_all(fd))}


def lstat(path):
    found = os.lstat(path)
    facts = {"kind": KINDS[stat.S_IFMT(found.st_mode)], "mode": f"{stat.S_IMODE(found.st_mode):o}", "owner": (found.st_uid, found.st_gid)}
    return facts if facts["kind"] == DIRECTORY else {**facts, "size": found.st_size}


def listdir(path):
    return {"names": tuple(sorted(os.listdir(path)))}


def readlink(path):
    return {"kind": LINK, "content": digest(os.readlink(path).encode())}


def read(path):
    with opened(path) as fd:
        return content_of(fd)


def read_as_stranger(path):
    return {**read(path), "is_public": True}


def read_mapping(path):
    """The kernel copies the mapping, so a page that would raise SIGBUS gives EFAULT."""
    with opened(path) as fd, closing(os.memfd_create("copy")) as copy:
        if stat.S_ISDIR(os.fstat(fd).st_mode):
            return {"kind": DIRECTORY}
        try:
            mapping = mmap.mmap(fd, 0, mmap.MAP_PRIVATE, mmap.PROT_READ)
        except ValueError:
            return {"size": 0}
        with mapping:
            return content_of(copy) if os.write(copy, mapping) == len(mapping) else {"error": "EFAULT"}


def splice(path):
    """Falls back to read(2) as busybox does, which raftfs(8) allows only before the first byte."""
    with opened(path) as fd, closing(os.memfd_create("copy")) as copy:
        try:
            while os.sendfile(copy, fd, None, CHUNK_BYTES):
                pass
        except OSError as error:
            if error.errno != errno.EINVAL or os.fstat(copy).st_size:
                raise
            return content_of(fd)
        return content_of(copy)


# ---- habits ----


class Reader:
    """committed: the descriptor of a file whose size is a revision that the store has committed."""

    def __init__(self, root, committed, habit, view):
        self._root, self._committed, self._habit, self._view = os.path.join(root, view), committed, habit, view
        self._held = collections.deque()  # (descriptor, path, floor at the open); they outlast a round
        self.thread = concurrent.futures.ThreadPoolExecutor(1)

    def run(self, plan, stop):
        """Returns the answers of one round."""
        self._plan, self._answers = plan, []
        self._random = random.Random(f"{plan['seed']} {self._habit} {self._view}")
        habit, pauses = self._habit, PAUSES_SECONDS
        if len(plan["files"]) == 1:
            habit, pauses = BURST_HABITS.get(habit, habit), BURST_PAUSES_SECONDS
        while not stop.wait(self._random.choice(pauses)):
            getattr(self, f"_{habit}")(self._random.choice(plan["files"]))
        return self._answers

    def close_files(self, keep=0):
        while len(self._held) > keep:
            os.close(self._held.popleft()[0])

    def _floor(self):
        return os.fstat(self._committed).st_size if self._view == LINEARIZABLE else self._plan["floor"]

    def _record(self, name, path, floor, facts):
        self._answers.append(Answer(f"{self._view} {name}".strip(), path, floor, facts))
        return facts

    def _call(self, call, path, floor=None):
        floor = floor or self._floor()
        return self._record(call.__name__, path, floor, facts_of(call, os.path.join(self._root, path)))

    def _list(self, _):
        """Acts as ls -l. Below .linearizable/, such a stat may be as old as its listing."""
        directory, floor = self._random.choice(self._plan["directories"]), self._floor()
        for name in self._call(listdir, directory, floor).get("names", ()):
            self._call(lstat, join(directory, name), floor)

    def _stat(self, path):
        self._call(lstat, path)

    def _read(self, path):
        self._call(read, path)

    def _map(self, path):
        self._call(read_mapping, path)

    def _splice(self, path):
        self._call(splice, path)

    def _stranger(self, path):
        libc = ctypes.CDLL(None)
        libc.setfsgid(STRANGER)  # unlike setuid(3), these change only the calling thread
        libc.setfsuid(STRANGER)
        self._call(read_as_stranger, path)

    def _check(self, _):
        """A read of this file makes raftfs check its inodes. It logs a broken invariant, which fails the test at the unmount."""
        if self._random.random() < 0.1:
            read(os.path.join(self._root, ".status/pending"))

    def _hold(self, path):
        if not self._held or self._random.random() < 0.05:
            floor = self._floor()
            with contextlib.suppress(OSError):  # the other habits judge failed opens
                self._held.append((os.open(os.path.join(self._root, path), os.O_RDONLY | os.O_NOFOLLOW), path, floor))
                self._record(HELD_OPEN, path, floor, {})
            self.close_files(keep=HELD_FILES)
            return
        fd, path, floor = self._random.choice(self._held)
        facts = self._record("read of an open file", path, floor, facts_of(content_of, fd))
        if facts.get("kind") == FILE:
            self._record("fstat", path, floor, facts_of(lambda: {"size": os.fstat(fd).st_size}))


# ---- the process ----


def send(pipe, message):
    pickle.dump(message, pipe)
    pipe.flush()


def serve(requests, responses):
    root, committed, habits = pickle.load(requests)
    readers = [Reader(root, os.open(committed, os.O_RDONLY), *habit) for habit in habits]
    while True:
        send(responses, "ready")
        if not (plan := pickle.load(requests)):
            for reader in readers:
                reader.close_files()
            continue
        stop = threading.Event()
        running = [reader.thread.submit(reader.run, plan, stop) for reader in readers]
        try:
            pickle.load(requests)
        finally:
            stop.set()
        send(responses, [answer for future in running for answer in future.result()])


class Readers:
    """Controls the process. habits: a list of (habit, view)."""

    def __init__(self, root, committed, habits):
        groups = [] if os.geteuid() == 0 else None
        self._process = subprocess.Popen([sys.executable, __file__], stdin=subprocess.PIPE, stdout=subprocess.PIPE, extra_groups=groups)
        self._request((root, committed, habits))

    def _request(self, message):
        send(self._process.stdin, message)
        return pickle.load(self._process.stdout)

    def start(self, seed, floor, files, directories):
        """floor: a revision that the mount is known to have reached."""
        send(self._process.stdin, {"seed": seed, "floor": floor, "files": files, "directories": directories})

    def stop(self):
        """Returns the answers since start(). Open files stay open."""
        answers = self._request("stop")
        pickle.load(self._process.stdout)
        return answers

    def close_files(self):
        self._request(None)

    def close(self):
        self._process.kill()
        self._process.communicate()


if __name__ == "__main__":
    serve(sys.stdin.buffer, sys.stdout.buffer)
