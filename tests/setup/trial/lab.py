# SPDX-License-Identifier: Apache-2.0
"""The machines of one seed: their power, addresses, clocks and disks.

raftd, the signer and the operator's commands use the steady clock. The mounts and the other services wait for up to a minute between
their attempts, so they use the hurried clock, which jumps while the test waits. A jump also fails their pending requests. The interval
between jumps therefore grows until a slow machine finishes its requests within it.
"""

import concurrent.futures
import contextlib
import dataclasses
import pathlib
import shlex
import shutil
import socket
import subprocess
import time

import clocks
import machines
import pages
import preload
import pytest
from waiting import PATIENCE_SECONDS

OUTSIDER = "admin"  # the machine that is not in the inventory
OFFLINE_CACHE = "/var/lib/raftfs.kept"
STEADY_UNITS = ("raftd", "raftfs-signer")
JUMP_SECONDS = 61
FIRST_INTERVAL_SECONDS = 0.15
INTERVAL_GROWTH = 1.2


class Clocks:
    """The two clocks. Saved disks contain the path of the steady one, so all seeds of a process share them."""

    def __init__(self, directory):
        self.steady, self.hurried = clocks.Clock(), clocks.Clock()
        pauses = preload.build(pathlib.Path(__file__).with_name("pause_preload.c"), directory)
        self.steady_variables = self.steady.add_to({})
        self.hurried_variables = preload.add(pauses, self.hurried.add_to({}))

    def set_wall_ahead(self, seconds):
        self.steady.set_wall_ahead(seconds)
        self.hurried.set_wall_ahead(seconds)

    @contextlib.contextmanager
    def skewed(self, name, seconds):
        with self.steady.skewed(name, seconds), self.hurried.skewed(name, seconds):
            yield

    def close(self):
        self.steady.close()
        self.hurried.close()


@dataclasses.dataclass
class Result:
    status: int
    output: str

    def __bool__(self):
        return self.status == 0


def shell_function(name, variables):
    """Defines `name COMMAND...`, which runs the command with these variables."""
    settings = (f"{key}={'$ASAN_OPTIONS:' * (key == 'ASAN_OPTIONS')}{shlex.quote(value)}" for key, value in variables.items())
    return f'{name}() {{ {" ".join(settings)} command "$@"; }}'


def copy(*paths):
    subprocess.run(["cp", "-a", *paths], check=True)


class Lab:
    def __init__(self, directory, programs, clock_pair, blank_disk=None):
        self.directory, self.clocks, self._blank_disk = directory, clock_pair, blank_disk
        self.safe = directory / "safe"  # the operator's files, which every machine can read
        self.safe.mkdir(parents=True)
        self._machines = machines.Machines(directory, programs)
        self._machines.service_environment = clock_pair.hurried_variables
        self.addresses = self._machines.addresses
        self._machines.hosts[OUTSIDER].ip_batch(f"address add {self.addresses[OUTSIDER]}/24 dev eth0")
        self._outsider = concurrent.futures.ThreadPoolExecutor(1, initializer=self._machines.hosts[OUTSIDER].enter)
        self._move_count, self.wall_ahead, self._journal_offsets = 0, 0, {}
        clock_pair.set_wall_ahead(0)
        self.reset_interval()

    def close(self):
        self._outsider.shutdown()
        self._machines.close()

    # ---- commands and time ----

    def reset_interval(self):
        self._interval = FIRST_INTERVAL_SECONDS

    def _jump(self):
        self.clocks.hurried.advance(JUMP_SECONDS)
        self._interval *= INTERVAL_GROWTH

    def _shell(self, name):
        if name not in self._machines:
            if self._blank_disk and not (self.directory / name / "upper").exists():
                copy(f"{self._blank_disk}/.", self.directory / name)
            self._machines[name].run(shell_function("steady", self.clocks.steady_variables))
            self._machines[name].run(shell_function("hurried", self.clocks.hurried_variables) + '\nraftctl() { steady raftctl "$@"; }')
        return self._machines[name]

    def attempt(self, name, command):
        """Runs a command, or several that are joined by &&, and hurries the services meanwhile."""
        shell = self._shell(name)
        block = pages.Block("the trial", 1, f"{{ {command}; }} >.output 2>&1 && echo 0 >.status || echo $? >.status")
        deadline = time.monotonic() + PATIENCE_SECONDS
        shell.start(block)
        while not shell.is_done(self._interval) and time.monotonic() < deadline:
            self._jump()
        output = (shell.directory / "home/.output").read_text(errors="replace")
        if not shell.is_done(0):
            pytest.fail(f"on {name}, this did not end: {command}\n{output}", pytrace=False)
        shell.finish(block)
        return Result(int((shell.directory / "home/.status").read_text()), (shell.directory / "home/.output").read_text(errors="replace"))

    def run(self, name, command):
        result = self.attempt(name, command)
        if not result:
            pytest.fail(f"on {name}, this failed: {command}\n{result.output}", pytrace=False)
        return result.output

    def wait_for(self, find_fault):
        """Hurries the services until find_fault() returns no text."""
        deadline = time.monotonic() + PATIENCE_SECONDS
        while fault := find_fault():
            if time.monotonic() > deadline:
                pytest.fail(fault, pytrace=False)
            self._jump()
            time.sleep(self._interval)  # the polling interval

    def pass_time(self, seconds):
        self.wall_ahead += seconds
        self.clocks.set_wall_ahead(self.wall_ahead)
        self.clocks.hurried.advance(seconds)

    def outside_socket(self):
        """Returns a TCP socket on the machines' network."""
        return self._outsider.submit(socket.socket).result()

    # ---- machines ----

    def boot(self, name):
        self._shell(name).run("systemctl --no-block default")

    def power_off(self, name):
        if name in self._machines:
            self._machines.power_off(name)

    def erase(self, name):
        """Leaves the machine off, with a new installation. Its logs stay."""
        self.power_off(name)
        for part in "upper", "work", "var":
            shutil.rmtree(self.directory / name / part)

    def give_new_address(self, name):
        """Connections to the old address fail at once, and not after the seconds that ARP needs."""
        old = self.addresses[name]
        self._move_count += 1
        self.addresses[name] = f"10.0.0.{100 + self._move_count}"
        self._machines.hosts[name].ip_batch("address flush dev eth0", f"address add {self.addresses[name]}/24 dev eth0")
        for host in self._machines.hosts.values():
            host.ip_batch(f"route add unreachable {old}")

    def path(self, name, path):
        """Returns where a file of the machine is stored. Change it only while the machine is off."""
        return self.directory / name / ("upper" if path.startswith("/etc") else "") / path.lstrip("/")

    def journal(self, name):
        """Returns what the machine's services have logged since mark_journal()."""
        logs = sorted((self.directory / name).glob("*.log"))
        return "".join(log.read_bytes()[self._journal_offsets.get(log, 0) :].decode(errors="replace") for log in logs)

    def mark_journal(self, name):
        self._journal_offsets |= {log: log.stat().st_size for log in (self.directory / name).glob("*.log")}

    # ---- saved disks ----

    def install(self, name):
        """Does what the package does, and selects the clocks and the offline cache. mount(8) does not pass LD_PRELOAD to its helper."""
        exports = " ".join(f"{key}={value!r}" for key, value in self.clocks.hurried_variables.items())
        self.run(name, f"systemd-sysusers raftd.conf && sed -i {shlex.quote(f'1a export {exports}')} /sbin/mount.raftfs")
        self.run(name, f"""sed -i "s|^options=''|options=keep={OFFLINE_CACHE}|" /sbin/mount.raftfs && grep -q keep= /sbin/mount.raftfs""")
        settings = "".join(f"Environment={key}={value}\n" for key, value in self.clocks.steady_variables.items())
        for unit in STEADY_UNITS:
            drop_ins = f"/etc/systemd/system/{unit}.service.d"
            self.run(name, f"mkdir -p {drop_ins} && printf %s {shlex.quote(settings)} >{drop_ins}/clock.conf")

    def load(self, saved, names):
        """Boots copies of the machines of another Lab's directory, and takes over its safe."""
        copy(*(saved / name for name in (*names, "safe")), self.directory)
        for name in names:
            self.boot(name)
