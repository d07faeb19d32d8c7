# SPDX-License-Identifier: Apache-2.0
"""The programs that write through the observed mounts, and the rules for what they were told.

A process runs this file, with one thread for each of its habits. A record names its writer, and is short enough for the history to keep
it whole.
"""

import collections
import concurrent.futures
import contextlib
import errno
import fcntl
import itertools
import os
import pickle
import random
import stat
import subprocess
import sys
import threading
import typing

from history_oracle import SHOWN_BYTES, Answer, digest
from history_readers import LINEARIZABLE, closing, facts_of, read, read_all, send

DIRECTORY = "w"
LOG, SHARED = f"{DIRECTORY}/log", f"{DIRECTORY}/shared"
LOCKS = {"flock": fcntl.flock, "fcntl": fcntl.lockf}
# (counter, kind of lock, locked file)
COUNTERS = [(f"{DIRECTORY}/{kind}-{how}", kind, f"{DIRECTORY}/{kind}-{how}{end}") for kind in LOCKS for how, end in [("self", ""), ("other", ".lock")]]
CLAIMED, CLAIM = f"{DIRECTORY}/mkdir", f"{DIRECTORY}/mkdir.lock"  # a counter, and the directory that locks it
COUNTED = [path for path, *_ in COUNTERS] + [CLAIMED]
FIRST_CONTENTS = {LOG: b"", SHARED: b""} | {locked: b"" for *_, locked in COUNTERS} | {path: b"0".ljust(SHOWN_BYTES) for path in COUNTED}
# (method of Writer, its arguments)
LOCKING = [("count", counter) for counter in COUNTERS]
WRITING = [("append", [LOG]), ("overwrite", [SHARED])]
PAUSES_SECONDS = 0, 0.002, 0.01, 0.05


class Write(typing.NamedTuple):
    path: str
    record: bytes
    error: str | None  # None: the write was acknowledged
    read_back: dict | None = None  # the facts of a later read through the same mount


class Writer:
    def __init__(self, root, name, seed):
        self._root, self._random = root, random.Random(f"{seed} {name}")
        self._tags = (b"%s-%d" % (name.encode(), serial) for serial in itertools.count())
        self._files, self._held = contextlib.ExitStack(), {}
        self._record = b""  # of the current write
        self._may_have_claim = False

    def run(self, habit, arguments, stop):
        writes = []
        with self._files:
            while not stop.wait(self._random.choice(PAUSES_SECONDS)):
                self._record = b""
                try:
                    if write := getattr(self, habit)(*arguments):
                        writes.append(write)
                except OSError as error:
                    writes.append(Write(arguments[0], self._record, errno.errorcode[error.errno]))
                    self._close_files()
        return writes

    def _open(self, path, flags=0):
        return closing(os.open(os.path.join(self._root, path), os.O_RDWR | flags))

    def _hold(self, path):
        """Returns a descriptor that stays open until a call fails."""
        if path not in self._held:
            self._held[path] = self._files.enter_context(self._open(path))
        return self._held[path]

    def _close_files(self):
        self._held.clear()
        with contextlib.suppress(OSError):  # the failed write is reported once more
            self._files.close()

    def _write(self, fd, record):
        self._record = record
        os.pwrite(fd, record, 0)
        os.fsync(fd)

    def _successor(self, fd):
        return (b"%d %s" % (int(read_all(fd).split()[0]) + 1, next(self._tags))).ljust(SHOWN_BYTES)

    def count(self, path, kind, locked):
        """A descriptor keeps its revision unless it is locked itself, so another file is opened after the lock."""
        LOCKS[kind](self._hold(locked), fcntl.LOCK_EX)
        with contextlib.nullcontext(self._hold(path)) if path == locked else self._open(path) as fd:
            self._write(fd, self._successor(fd))
        LOCKS[kind](self._hold(locked), fcntl.LOCK_UN)
        return Write(path, self._record, None)

    def _drop_claim(self, mode):
        path = os.path.join(self._root, LINEARIZABLE, CLAIM)
        with contextlib.suppress(FileNotFoundError):
            if stat.S_IMODE(os.lstat(path).st_mode) == mode:
                os.rmdir(path)
        self._may_have_claim = False

    def count_under_mkdir(self, path, mode):
        """A failed call can leave the lock behind, so its mode names its holder. Returns None if another writer has the lock."""
        if self._may_have_claim:
            self._drop_claim(mode)
        self._may_have_claim = True
        try:
            os.mkdir(os.path.join(self._root, CLAIM), mode)
        except FileExistsError:
            self._may_have_claim = False
            return None
        with self._open(path) as fd:
            self._write(fd, self._successor(fd))
        os.rmdir(os.path.join(self._root, CLAIM))
        self._may_have_claim = False
        return Write(path, self._record, None)

    def save(self, path):
        """Replaces a file that only this writer uses. A rename that timed out may have moved its source, so each source has a new name."""
        tag = next(self._tags)
        source = f"{path}.{tag.decode()}"
        with self._open(source, os.O_CREAT) as fd:
            self._write(fd, tag.ljust(SHOWN_BYTES))
        os.rename(os.path.join(self._root, source), os.path.join(self._root, path))
        return Write(path, self._record, None, facts_of(read, os.path.join(self._root, path)))

    def append(self, path):
        with self._open(path, os.O_APPEND) as fd:
            self._write(fd, next(self._tags).ljust(SHOWN_BYTES - 1) + b"\n")
        return Write(path, self._record, None, facts_of(read, os.path.join(self._root, path)))

    def overwrite(self, path):
        with self._open(path, os.O_TRUNC) as fd:
            self._write(fd, next(self._tags).ljust(SHOWN_BYTES))
        return Write(path, self._record, None, facts_of(read, os.path.join(self._root, path)))


# ---- rules ----


def records_of(history, path):
    """Returns (revision, the last record) for each version of the file."""
    return [(revision, facts["content"][-1]) for revision, facts in history.versions(path) if facts.get("size")]


def lost_updates(history):
    for path in COUNTED:
        for (_, before), (revision, after) in itertools.pairwise(records_of(history, path)):
            if int(after.split()[0]) != int(before.split()[0]) + 1:
                yield f"lost update: revision {revision} changed /{path} from {before} to {after}"


def wrong_appends(writes, log):
    """A failed append may have been committed."""
    counts = collections.Counter(log.splitlines(keepends=True))
    for write in writes:
        if write.path == LOG and (count := counts.pop(write.record, 0)) != 1 and (count or not write.error):
            yield f"wrong append: {write.record}, with the error {write.error}, is {count} times in /{LOG}"
    yield from (f"wrong append: no program wrote {record} to /{LOG}" for record in counts)


def objections(history, writes, log):
    """Yields what is wrong with the writes of all mounts. log: the final content of LOG."""
    assert history.newest(LOG)["content"] == digest(log)
    yield from lost_updates(history)
    yield from wrong_appends(writes, log)
    revisions = {(path, record): revision for path in {write.path for write in writes} for revision, record in records_of(history, path)}
    for write in writes:
        if write.error:
            continue
        if not (revision := revisions.get((write.path, write.record))):
            yield f"lost write: no revision of /{write.path} has {write.record}"
        elif write.read_back and (text := history.objection(Answer(f"read after {write.record}", write.path, revision, write.read_back))):
            yield text


# ---- the process ----


def together(_):
    """Returns the habits of each process of a mount."""
    return [LOCKING + WRITING]


def apart(number):
    """The offline cache serves less to a lock's holder and to the process group of a name's winner, which would hide faults from the others."""
    return [LOCKING, [("count_under_mkdir", [CLAIMED, 0o700 + number])], [*WRITING, ("save", [f"{DIRECTORY}/saved{number}"])]]


def serve(requests, responses):
    root, name, seed, habits = pickle.load(requests)
    stop = threading.Event()
    with concurrent.futures.ThreadPoolExecutor(len(habits)) as pool:
        running = [pool.submit(Writer(root, f"{name}.{n}", seed).run, *habit, stop) for n, habit in enumerate(habits)]
        send(responses, "started")
        requests.read()
        stop.set()
        send(responses, [tuple(write) for future in running for write in future.result()])


class Writers:
    """Controls one process, which writes until stop()."""

    def __init__(self, root, name, seed, habits):
        pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
        self._process = subprocess.Popen([sys.executable, __file__], **pipes, start_new_session=True, umask=0)
        send(self._process.stdin, (root, name, seed, habits))
        pickle.load(self._process.stdout)

    def stop(self):
        self._process.stdin.close()

    def writes(self):
        """Waits for the end of the process."""
        return [Write(*fields) for fields in pickle.load(self._process.stdout)]

    def close(self):
        self._process.kill()
        self._process.wait()
        self._process.stdout.close()


if __name__ == "__main__":
    serve(sys.stdin.buffer, sys.stdout.buffer)
