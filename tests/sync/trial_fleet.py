# SPDX-License-Identifier: Apache-2.0
"""The hosts of the rollout trial (trial.py): real sync processes, each with a fake service.

The check, reload and health commands are shell one-liners that write a request to a FIFO and wait for their exit status. The test's only
thread answers them in Fleet.serve_until. So a fault can strike in the middle of a command, and no service changes while the oracle looks.
"""

import contextlib
import json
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
import relays
import servers
import syncing
from loader import Loader, Seconds
from trial_draw import (
    APPEND,
    BACKUP,
    CHMOD,
    CONFIGS,
    FATAL,
    FILES,
    FOREIGN,
    HANG,
    HARM,
    ILL,
    INVALID,
    LATE,
    PICKY,
    PREVIOUS,
    RIVAL,
    SICK,
    STALL,
)
from trial_evidence import Journal
from waiting import PATIENCE_SECONDS, POLL_SECONDS

HEALTH_INTERVAL = "150ms"
HANGS = None  # in place of an exit status
PASSWORD = "secret"
PACKAGE = "from a package\n"
BACKUP_NAME = "edited~"

# The trial advances clocks by these durations. Passing one of them must not pass the next.
CONFIRM_SECONDS, SHORT_HOLD_SECONDS, EXEC_SECONDS, HOLD_SECONDS, TTL_SECONDS = (hours * 3600 for hours in (1, 2, 3, 20, 24))
ATTEMPTS_MAX = 20  # to connect, between two health commands of a host that is cut off


def has_flaw(files, *flaws):
    """A file is empty between its creation and its first write, as when an editor saves it. No service can load that."""
    return any((text or INVALID).split()[0] in flaws for text in files.values())


def open_fifo(path):
    os.mkfifo(path)
    return os.open(path, os.O_RDWR)


class Service:
    """Its methods return the exit status of the command of that name."""

    def __init__(self, plan, fleet):
        self.plan, self.fleet = plan, fleet
        self.files = {}  # what it runs
        self.loads = []  # the files of every reload, also of one that failed
        self.is_dead = self.has_hung = self.has_failed = self.has_failed_to_load = False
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
    def __init__(self, plan, fleet, program, has_clock, has_link):
        self.plan, self.name, self.fleet, self.program = plan, plan.name, fleet, program
        self.service = Service(plan, fleet)
        self.home = fleet.home / plan.name
        self.dir = self.home / "etc"
        (self.dir if plan.is_file else self.home).mkdir(parents=True)
        self.clock = clocks.Clock() if has_clock else None
        self.link = relays.Relay(fleet.node.client_port) if has_link else None
        self.options = []  # for its user and its allowed signers
        self.process = self.replies = None
        self.starts = self.attempts = 0
        self.is_frozen = self.is_hanging = self.is_edited = False
        self.distrusts_store = False  # the signature there is no longer valid
        self._deleted = {}  # by an edit
        if plan.has_package:
            self._install_package()
        keeps_times = plan.release == PREVIOUS or program == raftctl.find()  # unlike the releases that test the oracle
        self.loader = Loader(self.dir) if keeps_times else None
        self.seconds = Seconds(self.dir)

    def __repr__(self):
        return self.name

    @property
    def is_reachable(self):
        return self.process is not None and not self.is_frozen and not (self.link and self.link.is_refusing)

    @property
    def is_obstructed(self):
        """A file that sync may not remove makes it reject every revision."""
        return not (self.plan.is_in_place or self.plan.is_file or self.plan.is_forced) and (self.dir / BACKUP_NAME).exists()

    def is_troubled(self, stored):
        """Returns whether the host would fail a further change for a reason of the past."""
        return self.service.is_dead or self.service.rejects(self.share_of(stored)) or self.is_obstructed or self.distrusts_store

    def _local(self, name):
        return "local" if self.plan.is_file or self.plan.renders else name.removeprefix(self.plan.path).lstrip("/")

    def disk(self, directory=None):
        """Returns {path in the store: text} of the published files that the host has, as they were before any edit."""
        found = dict(self._deleted)
        for name in filter(self.plan.uses, FILES):
            with contextlib.suppress(FileNotFoundError, ProcessLookupError), open(f"{directory or self.dir}/{self._local(name)}") as file:
                found[name] = file.readline()
        return {name: text for name, text in found.items() if text != PACKAGE}

    def tree(self):
        """Returns the whole directory as syncing.describe does. An empty one counts as absent."""
        found = None
        while found is None:
            with contextlib.suppress(FileNotFoundError, NotADirectoryError, IsADirectoryError):  # sync has renamed an entry meanwhile
                found = syncing.describe(self.dir) if self.dir.exists() else {}
        found = {name: entry for name, entry in found.items() if not name.startswith(".local.sync")}
        return found if len(found) > 1 else {}

    def _install_package(self):
        """Only --force gets entries that are in the way: of files, of a link and of a directory."""
        names = ["package/file", "package.conf"]
        if self.plan.is_forced:
            names += [self._local(name) for name in FILES if self.plan.uses(name) and name not in (FOREIGN, RIVAL)]
            names += [os.path.join(os.path.dirname(name), other) for name in names[2:] for other in ("link", "spool")]
        syncing.fill(self.dir, dict.fromkeys(names, PACKAGE))
        for name in names:
            (self.dir / name).chmod(0o640)
        (self.dir / "package/empty").mkdir(0o700)
        (self.dir / "package/link").symlink_to("../package.conf")

    def edit(self, kind):
        name, text = next((name, text) for name, text in self.disk().items() if name in CONFIGS)
        file, self.is_edited = self.dir / self._local(name), True
        if kind == BACKUP:
            (self.dir / BACKUP_NAME).write_text(text)
        elif kind == APPEND:
            file.write_text(f"{text}edited\n")
        elif kind == CHMOD and file.exists():
            file.chmod(0o660)
        else:
            self._deleted[name] = text
            file.unlink(missing_ok=True)

    def share_of(self, files):
        return {name: text for name, text in files.items() if self.plan.uses(name)}

    def _options(self):
        def hook(verb):
            request = f"echo {self.name} {self.starts} {verb} $$ $RAFTFS_REVISION > '{self.fleet.home}/requests'"
            end = "{ [ $status = 0 ] || echo “défaut”; exit $status; }"
            reply = f"while read pid status; do [ $pid != $$ ] || {end}; done < '{self.home}/replies{self.starts}'"
            return f"--{verb}={request}; {reply}"

        plan = self.plan
        yield from (f"--name={self.name}", "--settle=0s", f"--ttl={TTL_SECONDS}s", f"--exec-timeout={EXEC_SECONDS}s", hook("reload"))
        yield from self.options
        if plan.is_forced:
            yield "--force"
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
        _, *words = raftctl.command(self.link or self.fleet.node, "sync", self.fleet.key(self.plan.path), target, *self._options())
        environment = self.clock.add_to(self.fleet.environment) if self.clock else None
        with (self.home / "log").open("ab") as log:
            self.process = subprocess.Popen([self.program, *words], env=environment, stdin=subprocess.DEVNULL, stdout=log, stderr=log)

    def kill(self):
        if self.process:
            self.process.kill()
            self.process.wait()
            os.close(self.replies)
        self.process, self.is_frozen, self.is_hanging = None, False, False

    def lose(self):
        self.kill()
        self.end_lease()

    def end_lease(self):
        with self.fleet.channel() as channel:
            syncing.end_lease(channel, self.fleet.root, self.name)

    def report(self):
        with self.fleet.channel() as channel:
            first, *_ = kv.pages(channel, f"rollout:{self.fleet.key(self.plan.directory)}//{self.name}".encode())
        return json.loads(h2c.parse(first)[5][0])

    def freeze(self):
        self.process.send_signal(signal.SIGSTOP)
        self.is_frozen = True

    def cut(self):
        self.link.is_refusing = True
        self.link.cut()
        self.link.refusals = self.attempts = 0
        self.end_lease()

    def nudge(self):
        self.process.send_signal(signal.SIGHUP)

    def recover(self):
        if self.link:
            self.link.is_refusing = False
        if self.is_frozen:
            self.process.send_signal(signal.SIGCONT)
            self.is_frozen = False
        elif not self.process:
            self.start()

    def time_out(self):
        """Lets --exec-timeout pass. sync has taken the command's start time once it sleeps."""
        if pathlib.Path(f"/proc/{self.process.pid}/stat").read_text().rpartition(") ")[2].startswith("S"):
            self.is_hanging = False
            self.clock.advance(EXEC_SECONDS + 1)

    def end_attempt(self):
        """Lets --command-timeout pass, if the link has refused a connection."""
        if self.link.refusals and self.attempts < ATTEMPTS_MAX:
            self.link.refusals = 0
            self.attempts += 1
            self.clock.advance(PATIENCE_SECONDS + 1)

    def close(self):
        self.kill()
        if self.link:
            self.link.close()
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
        self.may_return = lambda revision: True  # False if that revision can be an ordinary change that repeats an earlier text
        self.journal = Journal()
        self.has_users = False
        self.environment = dict(os.environ)  # of the processes that have a clock
        self._requests = open_fifo(home / "requests")
        self._unread = b""

    def key(self, path):
        return f"{self.root}/{path}".rstrip("/")

    def channel(self):
        """Returns a connection with all rights."""
        channel = self.node.channel()
        if self.has_users:
            response = channel.call("/etcdserverpb.Auth/Authenticate", h2c.field(1, "root") + h2c.field(2, PASSWORD))
            channel.metadata = {"token": h2c.parse(response)[2][0].decode()}
        return channel

    def serve_until(self, what, claim, seconds=PATIENCE_SECONDS):
        """Like waiting.wait_until, and answers the hosts' commands meanwhile. It can be called from on_command."""
        deadline = time.monotonic() + seconds
        while not (result := claim()):
            assert time.monotonic() < deadline, f"not after {seconds} s: {what() if callable(what) else what}"
            for host in self.hosts:
                assert not host.process or host.process.poll() is None, f"the sync of {host} has exited"
                if host.is_hanging:
                    host.time_out()
                if host.link:
                    host.end_attempt()
            if not self._unread and select.select([self._requests], [], [], POLL_SECONDS)[0]:
                self._unread = os.read(self._requests, 1 << 16)
            while self._unread:
                line, _, self._unread = self._unread.partition(b"\n")
                self._answer(*line.decode().split())
        return result

    def _answer(self, name, starts, verb, pid, revision):
        (host,) = (host for host in self.hosts if host.name == name)

        def is_current():
            return host.process and host.starts == int(starts)

        if not is_current():
            return
        service, host.attempts = host.service, 0
        files = {} if verb == "health" else host.disk(f"/proc/{pid}/cwd" if verb == "check" else None)
        status = service.health() if verb == "health" else service.check(files) if verb == "check" else service.reload(files)
        service.has_failed |= status != 0
        service.has_failed_to_load |= status != 0 and verb != "health"
        if verb != "health" or status != 0:
            self.journal.append(f"{name} {verb} {files}: {status}")
        if verb == "reload" and host.loader:
            host.loader.reload()
            host.seconds.reload(self.may_return(int(revision)))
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
        with self.channel() as channel:
            channel.call(kv.DELETE, h2c.field(1, prefix) + h2c.field(2, kv.prefix_end(prefix)))
            if self.has_users:
                channel.call("/etcdserverpb.Auth/AuthDisable")
                self.has_users = False
