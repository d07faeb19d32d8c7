# SPDX-License-Identifier: Apache-2.0
"""The hosts of the rollout trial (trial.py): real sync processes, each with a fake service.

The check, reload and health commands are shell one-liners that write a request to a FIFO and wait for their exit status. The test's only
thread answers them in Fleet.serve_until. So a fault can strike in the middle of a command, and no service changes while the oracle looks.
"""

import contextlib
import os
import pathlib
import select
import signal
import subprocess
import time

import clocks
import h2c
import kv
import raftctl
import servers
import syncing
from trial_draw import FATAL, FILES, HANG, HARM, ILL, INVALID, LATE, PICKY, SICK, STALL
from waiting import PATIENCE_SECONDS, POLL_SECONDS

HEALTH_INTERVAL = "150ms"
HANGS = None  # in place of an exit status


def has_flaw(files, *flaws):
    return any(text.split()[0] in flaws for text in files.values())


def open_fifo(path):
    os.mkfifo(path)
    return os.open(path, os.O_RDWR)


class Service:
    """Its methods return the exit status of the command of that name."""

    def __init__(self, plan, fleet):
        self.plan, self.fleet = plan, fleet
        self.files = {}  # what it runs
        self.loads = []  # the files of every reload, also of one that failed
        self.is_dead = self.has_hung = self.has_failed = False
        self.probes = 0  # health commands since it loaded other files

    def rejects(self, files):
        is_changed = any("change" in text for text in files.values())
        return has_flaw(files, INVALID) or self.plan.condition == PICKY and is_changed

    def is_healthy(self):
        culprit = self.fleet.culprit
        is_harmed = culprit not in (None, self) and has_flaw(culprit.files, HARM)
        is_late = has_flaw(self.files, LATE) and self.probes > 1
        return not (self.is_dead or self.plan.condition == ILL or has_flaw(self.files, SICK, STALL, HANG) or is_late or is_harmed)

    def check(self, files):
        return int(self.rejects(files))

    def reload(self, files):
        self.loads.append(files)
        if has_flaw(files, INVALID) or self.is_dead and not self.plan.can_restart:
            return 1
        if files != self.files:
            self.files, self.probes = files, 0
        self.is_dead = has_flaw(files, FATAL)
        if has_flaw(files, HARM) and not self.fleet.culprit:
            self.fleet.culprit = self
        if has_flaw(files, HANG):
            return self._hang_once()
        # As with a signal, the command does not see the death. It does where the health command could not show a difference.
        return int(self.is_dead and (not self.plan.has_health or self.plan.condition == ILL))

    def health(self):
        self.probes += 1
        return self._hang_once() if has_flaw(self.files, STALL) else int(not self.is_healthy())

    def _hang_once(self):
        had_hung, self.has_hung = self.has_hung, True
        return 1 if had_hung else HANGS


class Host:
    def __init__(self, plan, fleet, program, can_hang):
        self.plan, self.name, self.fleet, self.program = plan, plan.name, fleet, program
        self.service = Service(plan, fleet)
        self.home = fleet.home / plan.name
        self.dir = self.home / "etc"
        (self.dir if plan.is_file else self.home).mkdir(parents=True)
        self.clock = clocks.Clock() if can_hang else None  # advancing it ends a command that hangs
        self.process = self.replies = None
        self.starts = 0
        self.is_frozen = self.is_hanging = False

    def __repr__(self):
        return self.name

    @property
    def is_reachable(self):
        return self.process is not None and not self.is_frozen

    def disk(self, directory=None):
        """Returns {path in the store: text} of the files that the host has."""
        found = {}
        for name in filter(self.plan.uses, FILES):
            local = "local" if self.plan.is_file or self.plan.renders else name.removeprefix(self.plan.path).lstrip("/")
            with contextlib.suppress(FileNotFoundError, ProcessLookupError), open(f"{directory or self.dir}/{local}") as file:
                found[name] = file.read()
        return found

    def share_of(self, files):
        return {name: text for name, text in files.items() if self.plan.uses(name)}

    def _options(self):
        def hook(verb):
            request = f"echo {self.name} {self.starts} {verb} $$ > '{self.fleet.home}/requests'"
            reply = f"while read pid status; do [ $pid != $$ ] || exit $status; done < '{self.home}/replies{self.starts}'"
            return f"--{verb}={request}; {reply}"

        plan = self.plan
        yield from (f"--name={self.name}", "--settle=0s", syncing.LONG_TTL, f"--exec-timeout={PATIENCE_SECONDS}s", hook("reload"))
        if plan.has_check:
            yield hook("check")
        if plan.has_health:
            yield from (hook("health"), f"--health-interval={HEALTH_INTERVAL}")
        if plan.is_in_place:
            yield "--in-place"
        if plan.renders:
            yield f'--render=read line < {plan.renders.removeprefix(plan.path).lstrip("/")} && echo "$line" > "$RAFTFS_OUTPUT/local"'

    def start(self):
        self.starts += 1
        self.replies = open_fifo(self.home / f"replies{self.starts}")
        target = self.dir / "local" if self.plan.is_file else self.dir
        _, *words = raftctl.command(self.fleet.node, "sync", self.fleet.key(self.plan.path), target, *self._options())
        environment = self.clock.add_to(dict(os.environ)) if self.clock else None
        with (self.home / "log").open("ab") as log:
            self.process = subprocess.Popen([self.program, *words], env=environment, stdin=subprocess.DEVNULL, stdout=log, stderr=log)

    def kill(self):
        if self.process:
            self.process.kill()
            self.process.wait()
            os.close(self.replies)
        self.process, self.is_frozen, self.is_hanging = None, False, False

    def lose(self):
        """Kills the sync, and ends its lease as the --ttl would."""
        self.kill()
        with self.fleet.node.channel() as channel:
            for found in map(h2c.parse, list(kv.pages(channel, f"rollout:{self.fleet.root}/".encode()))):
                if found[1][0].endswith(f"/{self.name}/alive".encode()):
                    channel.call("/etcdserverpb.Lease/LeaseRevoke", h2c.field(1, found[6][0]))

    def freeze(self):
        self.process.send_signal(signal.SIGSTOP)
        self.is_frozen = True

    def recover(self):
        if self.is_frozen:
            self.process.send_signal(signal.SIGCONT)
            self.is_frozen = False
        elif not self.process:
            self.start()

    def time_out(self):
        """Lets --exec-timeout pass. sync has taken the command's start time once it sleeps."""
        if pathlib.Path(f"/proc/{self.process.pid}/stat").read_text().rpartition(") ")[2].startswith("S"):
            self.is_hanging = False
            self.clock.advance(PATIENCE_SECONDS + 1)

    def close(self):
        self.kill()
        if self.clock:
            self.clock.close()
        log = (self.home / "log").read_text(errors="replace")
        assert not servers.FINDING.search(log), log


class Fleet:
    """The hosts of one seed. They sync paths below `root`, so that one raftd serves many seeds."""

    def __init__(self, node, home, root):
        self.node, self.home, self.root = node, home, root
        self.hosts = []
        self.culprit = None  # the Service that harms the others
        self.on_command = lambda host, verb: None  # runs after the service has acted, and before the command exits
        self.journal = []
        self._requests = open_fifo(home / "requests")
        self._unread = b""

    def key(self, path):
        return f"{self.root}/{path}".rstrip("/")

    def serve_until(self, what, claim):
        """Like waiting.wait_until, and answers the hosts' commands meanwhile. It can be called from on_command."""
        deadline = time.monotonic() + PATIENCE_SECONDS
        while not (result := claim()):
            assert time.monotonic() < deadline, f"not after {PATIENCE_SECONDS} s: {what() if callable(what) else what}"
            for host in self.hosts:
                assert not host.process or host.process.poll() is None, f"the sync of {host} has exited"
                if host.is_hanging:
                    host.time_out()
            if not self._unread and select.select([self._requests], [], [], POLL_SECONDS)[0]:
                self._unread = os.read(self._requests, 1 << 16)
            while self._unread:
                line, _, self._unread = self._unread.partition(b"\n")
                self._answer(*line.decode().split())
        return result

    def _answer(self, name, starts, verb, pid):
        (host,) = (host for host in self.hosts if host.name == name)

        def is_current():
            return host.process and host.starts == int(starts)

        if not is_current():
            return
        service = host.service
        files = {} if verb == "health" else host.disk(f"/proc/{pid}/cwd" if verb == "check" else None)
        status = service.health() if verb == "health" else service.check(files) if verb == "check" else service.reload(files)
        service.has_failed |= status != 0
        if verb != "health" or status != 0:
            self.journal.append(f"{name} {verb} {files}: {status}")
        self.on_command(host, verb)
        if is_current() and status is HANGS:
            host.is_hanging = True
        elif is_current():
            os.write(host.replies, f"{pid} {status}\n".encode())

    def close(self):
        """Also removes the reports, or raftctl status would list these hosts during later seeds."""
        with contextlib.ExitStack() as stack:
            stack.callback(os.close, self._requests)
            for host in self.hosts:
                stack.callback(host.close)
        prefix = f"rollout:{self.root}/".encode()
        self.node.call(kv.DELETE, h2c.field(1, prefix) + h2c.field(2, kv.prefix_end(prefix)))
