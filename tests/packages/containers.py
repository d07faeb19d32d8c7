# SPDX-License-Identifier: Apache-2.0
"""Debian machines with a real systemd: systemd-nspawn on an overlay of the root file system that tests/peers/build caches.

The machines have no route out of the test's network. RAFTFS_DEBIAN=12 or 13 selects their release; the default is the host's.
"""

import contextlib
import os
import pathlib
import platform
import re
import shutil
import signal
import subprocess
import tempfile

import network
import pages
import programs
import pytest
import servers
from waiting import PATIENCE_SECONDS, wait_until

CGROUPS = pathlib.Path("/sys/fs/cgroup")
SHARED = "/srv/shared"  # the same directory in all machines
COMMAND_SECONDS = 3 * PATIENCE_SECONDS
BUILD_SECONDS = 30 * PATIENCE_SECONDS  # a build shares the CPUs with all other tests
PATH = "/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
ENVIRONMENT = {"PATH": PATH, "HOME": "/root", "LANG": "C.UTF-8", "DEBIAN_FRONTEND": "noninteractive"}
INSTALL_BUILD = f"tar -cC {SHARED} . | tar -xC / --keep-directory-symlink\nsystemd-sysusers raftd.conf\nsystemctl daemon-reload"
# All mounts are in a namespace of their own, so that removing the test's directory cannot reach through them.
BOOT = """set -e
mount -t tmpfs none /run
mknod -m 666 /run/fuse c 10 229 # the mode that udev gives /dev/fuse on Debian
mount -t overlay none -o "lowerdir=$1,upperdir=upper,workdir=work" root
echo "$2" >root/etc/hostname
echo "127.0.0.1 localhost $2" >root/etc/hosts
: >root/etc/resolv.conf
mkdir -p root/var/log/journal
exec systemd-nspawn --boot --directory=root --machine="$2" --register=no --keep-unit --link-journal=no --resolv-conf=off \
    --timezone=off --console=pipe --bind=/run/fuse:/dev/fuse --bind="$3" \
    --system-call-filter='landlock_create_ruleset landlock_add_rule landlock_restrict_self' # for raftd's sandbox
"""


def root_file_system():
    """Returns the cached root file system, or skips the test."""
    if why := network.why_not():
        pytest.skip(why)
    if not shutil.which("systemd-nspawn") or not os.path.exists("/dev/fuse"):
        pytest.skip("containers need /dev/fuse and systemd-nspawn (scripts/install-deps --full-tests)")
    name = f"debian-{os.environ.get('RAFTFS_DEBIAN') or platform.freedesktop_os_release().get('VERSION_ID')}"
    root = pathlib.Path(servers.peers_directory(), name, "root").absolute()
    return root if root.is_dir() else pytest.skip(programs.MISSING_PEER + name)


def cgroup_hierarchies():
    """Returns the hierarchies in which systemd tracks processes: one with cgroup v2, and up to two otherwise."""
    return [path for path in (CGROUPS / "systemd", CGROUPS / "unified") if path.is_dir()] or [CGROUPS]


def children(pid):
    return pathlib.Path(f"/proc/{pid}/task/{pid}/children").read_text().split()


class Machine:
    """One container on a network.Host. Its files outlive a shutdown."""

    def __init__(self, name, host, directory, shared):
        self.name, self.address = name, host.address
        self._host, self._directory, self._shared = host, directory, shared
        self._process, self._pid, self._cgroups = None, None, []
        for part in ("upper", "work", "root"):
            (directory / part).mkdir(parents=True)

    def power_on(self):
        command = ["unshare", "--mount", "sh", "-c", BOOT, "sh", root_file_system(), self.name, f"{self._shared}:{SHARED}"]
        self._cgroups = [pathlib.Path(tempfile.mkdtemp(prefix="raftfs-test-", dir=parent)) for parent in cgroup_hierarchies()]
        with (self._directory / "console.log").open("ab") as log:
            streams = {"stdin": subprocess.DEVNULL, "stdout": log, "stderr": log}
            self._process = subprocess.Popen(command, cwd=self._directory, env=ENVIRONMENT, preexec_fn=self._enter, **streams)

    def _enter(self):
        self._host.enter()
        for cgroup in self._cgroups:
            (cgroup / "cgroup.procs").write_text("0")

    def _find_systemd(self):
        assert self._process.poll() is None, (self._directory / "console.log").read_text(errors="replace")[-2000:]
        return next((int(pid) for pid in children(self._process.pid) if os.readlink(f"/proc/{pid}/exe").endswith("/systemd")), None)

    def wait_booted(self):
        """Waits for basic.target. Services that require the mount can delay the rest of the boot."""
        self._pid = wait_until(f"systemd runs on {self.name}", self._find_systemd)
        self.wait_for("systemctl is-active basic.target")

    def boot(self):
        self.power_on()
        self.wait_booted()
        return self

    def shut_down(self):
        os.kill(self._pid, signal.SIGRTMIN + 4)  # systemd's signal for poweroff.target
        self._process.wait(COMMAND_SECONDS)
        self.power_off()

    def power_off(self):
        """Kills all processes at once."""
        if self._process and self._process.poll() is None:
            for pid in children(self._process.pid):
                os.kill(int(pid), signal.SIGKILL)
            self._process.wait(COMMAND_SECONDS)
        for cgroup in self._cgroups:
            for directory, _, _ in os.walk(cgroup, topdown=False):
                wait_until(f"{directory} is empty", lambda at=directory: os.rmdir(at) or True)
        self._process, self._cgroups = None, []

    def replace(self):
        """Boots a new machine with the same name and address."""
        self.power_off()
        for part in "upper", "work":
            (self._directory / part).rename(self._directory / f"old-{part}")
            (self._directory / part).mkdir()
        return self.boot()

    def _nsenter(self):
        return ["nsenter", f"--target={self._pid}", "--all", "--root", "--wd"]

    def open_shell(self):
        """Returns a shell for the blocks of a page."""
        self.run(f"mkdir -p {self._shared.parent}\nln -sT {SHARED} {self._shared}")  # the shell's files need the same path on both sides
        return pages.Shell(self._shared / self.name, "/", ENVIRONMENT, self._nsenter())

    def copy_packages(self, *names):
        """Copies the files of the host's packages, with the dependencies that the machine lacks. No maintainer script runs."""
        listing = subprocess.check_output(["dpkg-query", "-Wf", "${Package} ${Pre-Depends} ${Depends}\n"], text=True)
        needs = {line.split()[0]: set(re.split("[ ,:]", line)) for line in listing.splitlines()}
        absent = needs.keys() - self.run("dpkg-query -Wf '${Package} '").split()
        wanted = set(names)
        while more := (set().union(*(needs[name] for name in wanted)) & absent) - wanted:
            wanted |= more
        paths = subprocess.check_output(["dpkg-query", "--listfiles", *wanted], text=True).splitlines()
        present = "\n".join(path[1:] for path in paths if os.path.lexists(path))
        subprocess.run(["tar", "-cf", self._shared / "packages.tar", "-C/", "--no-recursion", "-T-"], input=present, text=True, check=True)
        self.run(f"tar -xf {SHARED}/packages.tar -C/ --skip-old-files\nrm {SHARED}/packages.tar")

    def start(self, script, user="root"):
        """Starts a shell script that stops at its first failure, in the user's home directory. Returns the process."""
        become = [] if user == "root" else ["runuser", "-u", user, "--"]
        command = [*self._nsenter(), *become, "bash", "-ec", f"cd\n{script}"]
        pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "stderr": subprocess.PIPE}
        return subprocess.Popen(command, env=ENVIRONMENT, text=True, **pipes)

    def attempt(self, script, stdin="", user="root", seconds=COMMAND_SECONDS):
        process = self.start(script, user)
        output, errors = process.communicate(stdin, timeout=seconds)
        return subprocess.CompletedProcess(script, process.returncode, output, errors)

    def run(self, script, stdin="", user="root", seconds=COMMAND_SECONDS):
        """Returns the standard output of a script that must succeed."""
        done = self.attempt(script, stdin, user, seconds)
        assert done.returncode == 0, f"on {self.name}: {script}\n{done.stdout[-3000:]}{done.stderr[-3000:]}\n{self.journal()}"
        return done.stdout

    def wait_for(self, script):
        wait_until(lambda: f"on {self.name}: {script}\n{self.journal()}", lambda: self.attempt(script).returncode == 0)

    def journal(self):
        return self.attempt("journalctl --no-pager --lines=30").stdout


@contextlib.contextmanager
def machines(names, directory, shared):
    """Boots one machine for each name, all on one network."""
    root_file_system()
    with network.Network(len(names)) as links, contextlib.ExitStack() as stack:
        made = [Machine(name, host, directory / name, shared) for name, host in zip(names, links.hosts, strict=True)]
        for machine in made:
            stack.callback(machine.power_off)
            machine.power_on()
        for machine in made:
            machine.wait_booted()
        yield made


@contextlib.contextmanager
def with_build(names, build, directory):
    """Boots machines, and installs a build of the host on them."""
    if "RAFTFS_DEBIAN" in os.environ:
        pytest.skip("this build runs only on this machine's release of Debian")
    shared = directory / "shared"
    shared.mkdir()
    with machines(names, directory, shared) as made:
        install = ["make", "-C", build, "install", f"DESTDIR={shared}"]
        subprocess.run(install, env=os.environ | {"MAKEFLAGS": ""}, stdout=subprocess.DEVNULL, check=True)
        for machine in made:
            machine.run(INSTALL_BUILD)
        yield made
