# SPDX-License-Identifier: Apache-2.0
"""raftfs as a process of a test: a directory with a store mounted on it. Unmounted at the end, however the test went."""

import fcntl
import functools
import os
import pathlib
import signal
import socket
import subprocess
import tempfile
import threading
import time

import clocks
import servers
from waiting import wait_until

MOUNT_SECONDS = servers.PATIENCE_SECONDS
# A call that hangs in the kernel hangs the test, too: after so long the daemon is killed, and the call fails with ENOTCONN.
LIFE_SECONDS = int(os.environ.get("RAFTFS_MOUNT_SECONDS", "300"))


def find_raftfs():
    """The raftfs to test: $RAFTFS, else the one of the build directory; None if there is none."""
    return servers.first_program([os.environ.get("RAFTFS"), os.path.join(os.environ.get("top_builddir", "."), "fsd", "raftfs")])


@functools.cache
def _may_mount():
    """Mounts with fusermount3 alone, so that a fault of raftfs cannot turn into a skip."""
    ours, theirs = socket.socketpair()  # fusermount3 sends the device's descriptor through it
    with tempfile.TemporaryDirectory() as directory:
        with ours, theirs:
            variables = os.environ | {"_FUSE_COMMFD": str(theirs.fileno())}
            done = subprocess.run(["fusermount3", directory], env=variables, pass_fds=[theirs.fileno()], capture_output=True, check=False)
        if done.returncode == 0:
            subprocess.run(["fusermount3", "-uz", directory], check=True)
    return done.returncode == 0


def why_not():
    """Why nothing can be mounted here; None if it can."""
    try:
        os.close(os.open("/dev/fuse", os.O_RDWR))
    except OSError as error:
        return f"/dev/fuse: {error.strerror}"
    if "RAFTFS_PID_NAMESPACE" in os.environ:  # tests/isolate has already mounted a tmpfs
        return None
    return None if _may_mount() else "no right to mount; a container needs --cap-add SYS_ADMIN"


def private_stores(home):
    """The pids of the raftd that raftfs has started for itself, with XDG_DATA_HOME=home."""
    found = []
    for directory in pathlib.Path("/proc").glob("[0-9]*"):
        try:
            words = (directory / "cmdline").read_bytes().split(b"\0")
            state = (directory / "stat").read_text().rsplit(")", 1)[1].split()[0]
        except OSError:
            continue
        if f"{home}/raftfs/data".encode() in words and state != "Z":
            found.append(int(directory.name))
    return found


def _is_free(lock):
    with open(lock, "rb") as file:
        try:
            fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            return False
    return True


def end_private_stores(home):
    """They outlive their mounts. One that was killed holds its lock and its sockets until a last sync of it has ended."""
    for pid in private_stores(home):
        os.kill(pid, signal.SIGKILL)
    locks = list(pathlib.Path(home).rglob("lock"))
    wait_until(f"the stores in {home} end", lambda: not private_stores(home) and all(map(_is_free, locks)))


class Mount:
    """source: endpoints with commas; None: the private store of raftfs itself. host: a network.Host whose network it uses; None: ours."""

    def __init__(self, program, source, options=(), environment=None, life_seconds=LIFE_SECONDS, host=None, clock=None):
        self.program = program
        self.source = source
        self.options = list(options)
        self.environment = environment
        self.host = host
        self.clock = clock  # a clocks.Clock; None: the default one
        self.path = tempfile.mkdtemp(prefix="raftfs-mnt.")
        self.log_path = self.path + ".log"
        self.process = None
        self._watchdog = None
        self._life_seconds = life_seconds

    def command(self):
        words = [self.program, "-f"]
        if self.options:
            words += ["-o", ",".join(self.options)]
        return words + ([self.source] if self.source else []) + [self.path]

    def start(self):
        again = self.process is not None
        with open(self.log_path, "ab") as log:
            self.process = subprocess.Popen(
                self.command(),
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                env=clocks.environment(self.clock, {**os.environ, **(self.environment or {})}),
                preexec_fn=self.host.enter if self.host else None,
            )
        self._watchdog = threading.Timer(self._life_seconds, self._end_life, [self.process])
        self._watchdog.daemon = True
        self._watchdog.start()
        deadline = time.monotonic() + MOUNT_SECONDS
        while not (self._answers() if again else os.path.ismount(self.path)):
            if self.process.poll() is not None or time.monotonic() > deadline:
                raise servers.ServerError(f"not mounted{self.log_tail()}")
            time.sleep(0.01)

    def _end_life(self, process):
        """Callers get ENOTCONN as after a crash, so the test's output names the cause."""
        print(f"{self.path}: the watchdog kills raftfs after {self._life_seconds} s (RAFTFS_MOUNT_SECONDS)")
        process.kill()

    def _answers(self):
        """The kernel remembers the root of a mount that is dead; this question it passes on."""
        try:
            os.statvfs(self.path)
        except OSError:
            return False
        return os.path.ismount(self.path)

    def at(self, *names):
        return os.path.join(self.path, *names)

    def linearizable(self, *names):
        return os.path.join(self.path, ".linearizable", *names)

    def counters(self):
        """Returns .status/counters. Reading them sends nothing to the store."""
        with open(self.at(".status", "counters"), encoding="ascii") as file:
            return {name: int(value) for name, value in map(str.split, file)}

    def last_error(self):
        """Returns the fields of .status/last_error."""
        with open(self.at(".status", "last_error"), encoding="utf-8") as file:
            return dict(line.rstrip("\n").split(": ", 1) for line in file)

    def pending(self):
        """Returns the kinds of work in .status/pending. Reading them sends one Range request to the store."""
        with open(self.at(".status", "pending"), encoding="ascii") as file:
            return set(file.read().split())

    def wait_idle(self, ignore=()):
        """
        Waits until plain paths show everything that was committed before the call, and the mount has no background work.
        ignore: kinds of work that may remain. "delayed-invalidations" take one second on the mount's clock.
        """
        wait_until(lambda: f"the mount is idle: {self.pending()}{self.log_tail()}", lambda: self.pending() <= set(ignore))

    def stop(self):
        """Unmount as a user would; the exit status of raftfs."""
        self._watchdog.cancel()
        subprocess.run(["fusermount3", "-u", self.path], check=True, timeout=MOUNT_SECONDS)
        return self.process.wait(MOUNT_SECONDS)

    def kill9(self):
        """The mount stays, dead, until start()."""
        self._watchdog.cancel()
        self.process.kill()
        self.process.wait(MOUNT_SECONDS)

    def close(self):
        """Whatever state it is in: no mount and no process stays. What a sanitizer had to say fails the test."""
        if not os.path.exists(self.log_path):
            return  # closed before
        if self._watchdog:
            self._watchdog.cancel()
        if self.process and self.process.poll() is None:
            subprocess.run(["fusermount3", "-u", "-z", self.path], capture_output=True, check=False, timeout=MOUNT_SECONDS)
            try:
                self.process.wait(MOUNT_SECONDS)
            except subprocess.TimeoutExpired:
                self.process.kill()
                self.process.wait()
        if os.path.ismount(self.path) or self._is_dead_mount():
            subprocess.run(["fusermount3", "-u", "-z", self.path], capture_output=True, check=False, timeout=MOUNT_SECONDS)
        os.rmdir(self.path)
        log = self.log()
        os.unlink(self.log_path)
        for line in [line for line in log.splitlines() if " warning " in line or " error " in line][-15:]:
            print(f"{self.path}: {line}")  # pytest shows it if the test has failed
        found = servers.FINDING.search(log)
        if found:
            raise servers.ServerError(f"{' '.join(self.command())}: {found[0]}\n" + "\n".join(log.splitlines()[-60:]))

    def _is_dead_mount(self):
        try:
            os.stat(self.path)
        except OSError:
            return True
        return False

    def log(self):
        with open(self.log_path, errors="replace") as file:
            return file.read()

    def log_tail(self, lines=15):
        return "\n" + " ".join(self.command()) + "\n" + "\n".join(self.log().splitlines()[-lines:])

    def __enter__(self):
        try:
            self.start()
        except BaseException:
            self.close()
            raise
        return self

    def __exit__(self, *_):
        self.close()
