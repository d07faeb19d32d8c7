# SPDX-License-Identifier: Apache-2.0
"""A small disk of its own: an ext4, XFS or btrfs image on a loop device, mounted where a member keeps its data. Needs root and loop devices.

    with Disk(directory, node.data_dir, 200) as disk:
        disk.fill(leave=0)

Filled from outside and emptied again; shut down as by a power cut. Also here: a small tmpfs, and stores that are not in the page cache.
"""

import contextlib
import errno
import fcntl
import functools
import os
import pathlib
import shutil
import struct
import subprocess
import tempfile

import pytest
import tiers
from waiting import wait_until

EXT4_IOC_SHUTDOWN = 0x8004587D  # _IOR('X', 125, u32); XFS has the same call
FIBMAP = 1
IN_FLIGHT = 8  # a column of /sys/block/*/stat
NO_LOG_FLUSH = 2
MIB = 1 << 20
MKFS_OPTIONS = {"ext4": ["-m", "0"], "xfs": [], "btrfs": ["--metadata=single"]}
KINDS = tuple(MKFS_OPTIONS)


class NoDisk(Exception):
    """This machine cannot have one; says why."""


def _run(*command):
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    if done.returncode:
        raise NoDisk(f"{' '.join(command)}: {done.stderr.strip()}")


def _find_block(file, number):
    (physical,) = struct.unpack("i", fcntl.ioctl(file, FIBMAP, struct.pack("i", number)))
    assert physical
    return physical


class Disk:
    """Mounted at `where` as long as it is open."""

    def __init__(self, directory, where, mib, kind="ext4"):
        if os.geteuid() != 0:
            raise NoDisk("mounting needs root")
        if not shutil.which(f"mkfs.{kind}"):
            raise NoDisk(f"mkfs.{kind} is not there")
        self.kind = kind
        self.where = pathlib.Path(where)
        self.image = pathlib.Path(directory) / f"{self.where.name}.image"
        self._copy = self.image.with_suffix(".cut")
        self.filler = self.where / "filler"
        self.mounted = False
        with open(self.image, "wb") as file:
            file.truncate(mib * MIB)
        _run(f"mkfs.{kind}", "-q", *MKFS_OPTIONS[kind], str(self.image))
        self.where.mkdir(mode=0o700, parents=True, exist_ok=True)
        self.mount()
        self.where.chmod(0o700)

    def mount(self):
        self._wait_free()
        if self._copy.exists():
            self._copy.replace(self.image)
        _run("mount", "-t", self.kind, "-o", "loop", str(self.image), str(self.where))
        self.mounted = True

    def _wait_free(self):
        """The loop device can outlive the unmount. Mounting the image meanwhile would give the old file system, shut down as it is."""
        losetup = ["losetup", "-j", self.image]
        wait_until(f"no loop device has {self.image}", lambda: not subprocess.run(losetup, capture_output=True, check=True).stdout)

    def unmount(self):
        if self.mounted:
            _run("umount", str(self.where))
        self.mounted = False

    def free(self):
        stat = os.statvfs(self.where)
        return stat.f_bavail * stat.f_frsize

    def fill(self, leave):
        """Take what is free but for so many bytes."""
        step = 8 * MIB
        with open(self.filler, "ab") as file:
            while step >= 4096 and self.free() > leave:
                try:
                    os.posix_fallocate(file.fileno(), os.fstat(file.fileno()).st_size, max(4096, min(self.free() - leave, step)))
                except OSError as error:  # not all free blocks can be allocated, and a member may take some meanwhile
                    if error.errno != errno.ENOSPC:
                        raise
                    step //= 2

    def empty(self):
        self.filler.unlink()

    def sync(self):
        _run("sync", "--file-system", str(self.where))

    def commit_journal(self):
        """Syncs an unrelated file, as any other program may. On ext4 and XFS, that saves the names of all files, but not their data."""
        with open(self.where / "unrelated", "ab", buffering=0) as file:
            file.write(b".")
            os.fsync(file)

    def zero_first_block(self, path):
        """Overwrites the start of a file in the image, unknown to the file system."""
        block = os.statvfs(self.where).f_bsize
        assert path.stat().st_dev == self.where.stat().st_dev
        evict(path)
        with open(path, "rb") as file, open(self.image, "r+b") as image:
            os.pwrite(image.fileno(), bytes(block), _find_block(file, 0) * block)
        wait_until("the page cache has dropped the file", lambda: evict(path) or not any(path.read_bytes()[:block]))

    def _check_device(self, device):
        """A shutdown must never reach another file system. device: its directory in /sys."""
        backing = device / "loop/backing_file"
        assert backing.exists() and self.image.samefile(backing.read_text().rstrip("\n")), f"{self.where} is not on {self.image}"

    def _copy_image(self):
        """Returns whether the copy shows one moment: the device had no request meanwhile."""
        source = subprocess.check_output(["findmnt", "-n", "-o", "SOURCE", "--mountpoint", self.where], text=True).strip()
        self._check_device(device := pathlib.Path("/sys/block", os.path.basename(source)))
        before = (device / "stat").read_text().split()
        _run("cp", "--sparse=always", str(self.image), str(self._copy))
        return before[IN_FLIGHT] == "0" and before == (device / "stat").read_text().split()

    def cut_power(self):
        """Nothing more reaches the disk, whatever was not synced is gone. Unmount and mount it then."""
        if self.kind == "btrfs":  # it has no shutdown call
            wait_until("the image is copied", self._copy_image)
            return
        fd = os.open(self.where, os.O_RDONLY)
        try:
            number = os.fstat(fd).st_dev
            self._check_device(pathlib.Path(f"/sys/dev/block/{os.major(number)}:{os.minor(number)}"))
            fcntl.ioctl(fd, EXT4_IOC_SHUTDOWN, struct.pack("I", NO_LOG_FLUSH))
        finally:
            os.close(fd)

    def power_cycle(self):
        self.cut_power()
        self.unmount()
        self.mount()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.unmount()


@contextlib.contextmanager
def disk_or_skip(directory, where, kind, mib=400):
    """Yields a Disk, or skips the test. The image takes memory, so it is kept only after a failure."""
    try:
        disk = Disk(directory, where, mib, kind)
    except NoDisk as why:
        pytest.skip(str(why))
    with disk:
        yield disk
    disk.image.unlink()


class ThinDisk(Disk):
    """A disk whose pool can run out of space. The file system then accepts a write, and the next sync fails."""

    def __init__(self, directory, where, mib):
        self.pool = pathlib.Path(directory) / "pool"
        self.pool.mkdir()
        _run("mount", "-t", "tmpfs", "-o", f"size={mib + 1}m", "pool", str(self.pool))
        try:
            super().__init__(self.pool, where, mib)
        except NoDisk:
            _run("umount", str(self.pool))
            raise

    @contextlib.contextmanager
    def exhausted_for(self, path):
        """
        Meanwhile the blocks around the end of that file's data cannot be written. The journal keeps its blocks. The hole starts before
        the next write, because some kernels' loop devices take a short write for a success. So the file needs three pages of data.
        """
        page, block = os.statvfs(self.pool).f_bsize, os.statvfs(self.where).f_bsize
        _run("fallocate", "--length", str(self.image.stat().st_size), str(self.image))
        with open(path, "rb") as file:
            offset = _find_block(file, (len(file.read().rstrip(b"\0")) - 2 * page) // block) * block
        with open(self.image, "r+b") as image:
            saved = os.pread(image.fileno(), 8 * page, offset)
            _run("fallocate", "--punch-hole", "--offset", str(offset), "--length", str(len(saved)), str(self.image))
            _run("fallocate", "--length", str(os.statvfs(self.pool).f_bavail * page), str(self.pool / "filler"))
            yield
            (self.pool / "filler").unlink()
            os.pwrite(image.fileno(), saved, offset)

    def __exit__(self, *_):
        self.unmount()
        _run("umount", "--lazy", str(self.pool))


def _mount_tmpfs(directory):
    _run("mount", "-t", "tmpfs", "-o", "size=120m,mode=700", "small", str(directory))


@functools.cache
def has_small_logs():
    """Tells whether small_logs() has an effect: in the quick tier, for a user who can mount."""
    if tiers.TIER != tiers.QUICK:
        return False
    with tempfile.TemporaryDirectory() as directory:
        try:
            _mount_tmpfs(directory)
        except NoDisk:
            return False
        _run("umount", directory)
    return True


@contextlib.contextmanager
def small_logs(directory):
    """Covers an empty directory with a file system so small that raftd's log files have 2 MiB, not 16. Only *.log is kept afterwards."""
    if not has_small_logs():
        yield
        return
    _mount_tmpfs(directory)
    try:
        yield
    finally:
        logs = {path: path.read_bytes() for path in directory.glob("*.log")}
        _run("umount", "--lazy", str(directory))
        for path, text in logs.items():
            path.write_bytes(text)


def evict(path):
    """Drops a file from the page cache. Mapped pages stay, so no process may have it open."""
    with open(path, "rb") as file:
        os.fsync(file)
        os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)


def read_bytes(task):
    """Returns the bytes that a process or thread has read from disks. task: its directory below /proc."""
    with open(f"/proc/{task}/io") as file:
        return int(dict(line.split(": ") for line in file)["read_bytes"])


def why_not_cold(directory):
    """Returns why files in that directory cannot be made cold, or None."""
    probe = directory / "probe"
    probe.write_bytes(os.urandom(64 * 1024))
    evict(probe)
    before = read_bytes("thread-self")
    probe.read_bytes()
    probe.unlink()
    return None if read_bytes("thread-self") > before else "this file system keeps its files in memory"


def make_cold(node, directory):
    """Moves the data of a stopped member to that directory, if it is not there yet, and drops its store from the page cache."""
    if node.directory != directory:
        shutil.move(node.data_dir, directory)
        (directory / node.log_path.name).symlink_to(node.log_path)  # a failed test keeps its log
        node.directory = directory
    for path in node.files("member/store*/*"):
        evict(path)
