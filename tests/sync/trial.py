# SPDX-License-Identifier: Apache-2.0
"""The rollout trial: seeded fleets of real sync processes get good and bad changes from raftctl publish, while faults strike.

trial_draw.py draws a seed's scenario, trial_fleet.py runs its hosts, and trial_oracle.py judges it. A seed fixes the scenario, but not
the order in which processes run. Every order must keep the promises, so a failure is never a matter of speed.
"""

import contextlib
import os
import shutil
import signal
import subprocess

import h2c
import kv
import raftctl
import servers
import tiers
import trial_draw as draw
import trial_oracle as oracle
from syncing import fill, texts
from trial_draw import APP
from trial_fleet import Fleet, Host, has_flaw
from waiting import PATIENCE_SECONDS

PEERS = {draw.RELEASE_4: "raftctl-cd66bab", draw.RELEASE_3: "raftctl-d41f0b5"}
LOCK_SECONDS = 15  # for which the lock of a killed publisher lasts
SILENCE = "300ms"  # --wait-timeout with a frozen sync; the oracle allows for other hosts that miss it


class Broken(AssertionError):
    """The oracle's findings."""


def require(findings):
    if findings := list(dict.fromkeys(findings)):
        raise Broken("\n".join(findings))


class Trial:
    """Runs one scenario. `programs` has the raftctl of each release; the current one also publishes. The node needs its own clock."""

    def __init__(self, node, home, scenario, programs):
        home.mkdir()
        self.node, self.home, self.scenario, self.programs = node, home, scenario, programs
        self.fleet = Fleet(node, home, f"/{home.name}")
        self.stack = contextlib.ExitStack()
        self.stack.callback(self.fleet.close)
        self.publisher = self.rival = None
        self.commands = self.runs = 0

    # ---- raftctl ----

    def command(self, *words):
        return [self.programs[draw.CURRENT], *raftctl.command(self.node, *words)[1:]]

    def ctl(self, *words):
        return subprocess.run(self.command(*words), capture_output=True, text=True, timeout=PATIENCE_SECONDS, check=False)

    def must(self, *words):
        done = self.ctl(*words)
        assert done.returncode == 0, done
        return done.stdout

    def stored(self):
        self.must("sync", self.fleet.root, self.home / "stored", "--once")
        return texts(self.home / "stored")

    def spawn(self, path, files, *options):
        """Starts publish with those of the files that are below the path."""
        self.runs += 1
        below = {name.removeprefix(f"{path}/"): text for name, text in files.items() if draw.is_below(name, path)}
        words = "publish", fill(self.home / f"source{self.runs}", below), self.fleet.key(path), *options
        self.fleet.journal.append(f"publish {path} {below} {' '.join(options)}")
        with (self.home / f"out{self.runs}").open("w") as out, (self.home / f"err{self.runs}").open("w") as err:
            process = self.stack.enter_context(subprocess.Popen(self.command(*words), stdin=subprocess.DEVNULL, stdout=out, stderr=err))
        self.stack.callback(process.kill)
        process.number = self.runs
        return process

    def finish(self, p, process):
        """Waits for a publisher, and records what the oracle needs of that moment."""
        out, err = self.home / f"out{process.number}", self.home / f"err{process.number}"
        self.fleet.serve_until(lambda: f"publish exits:\n{err.read_text()}", lambda: process.poll() is not None)
        p.disks = {host: host.disk() for host in self.fleet.hosts}
        p.loads_at_exit = {host: len(host.service.loads) for host in self.fleet.hosts}
        p.earlier_err, p.status, p.out, p.err = p.err, process.returncode, out.read_text(), err.read_text()
        p.stored = self.stored()
        self.fleet.journal.append(f"publish exited with {p.status}:\n{p.out}{p.err}")
        assert not servers.FINDING.search(p.err)

    def eventually(self, judge):
        self.fleet.serve_until(lambda: "\n".join(judge()), lambda: not any(judge()))

    # ---- faults ----

    def strike(self, p, host):
        fault = p.fault = p.change.fault
        if fault in (draw.CRASH, draw.LOSE, draw.FREEZE):
            running = [other for other in self.fleet.hosts if other.is_reachable]
            p.victim = running[(running.index(host) + p.change.victim) % len(running)]
            {draw.CRASH: p.victim.kill, draw.LOSE: p.victim.lose, draw.FREEZE: p.victim.freeze}[fault]()
            if fault == draw.CRASH:
                p.victim.start()
        elif fault in (draw.KILL, draw.INTERRUPT, draw.TERMINATE):
            self.publisher.send_signal(signal.Signals[fault])
        elif fault == draw.ABORT:
            self.ctl("rollout", self.fleet.key(APP), "--abort")  # fails if the waves have ended
        elif fault == draw.COMPACT:
            with self.node.channel() as channel:
                channel.call(kv.COMPACT, h2c.field(1, kv.put(channel, b"/elsewhere", b"")))
        elif fault == draw.SECOND_PUBLISHER:
            wanted = p.before | {draw.RIVAL: f"{draw.GOOD} rival{self.runs}\n"}
            process = self.spawn(draw.RIVAL.rpartition("/")[0], wanted, draw.WAIT)
            self.rival = oracle.Publication(self.fleet, p.change, p.before, wanted), process
        else:
            name = p.change.configs[0] if fault == draw.OVERWRITE else draw.FOREIGN
            p.written[name] = f"{draw.GOOD} written{self.runs}\n"
            self.must("put", self.fleet.key(name), p.written[name])
        self.fleet.journal.append(f"fault: {fault} {p.victim or ''}")

    def let_harm_show(self, p, culprit):
        """Prolongs the culprit's reload until its neighbours have reported their failure. It stands for a soak of sufficient length."""

        def is_reported(host):
            rows = host.service.has_failed and oracle.rollout_rows(self.fleet, host.plan.directory, self.ctl)
            return rows and rows[host.name]["health"] == "failing"

        def has_shown():
            is_over = self.publisher.poll() is not None or not has_flaw(culprit.service.files, draw.HARM)
            return is_over or all(is_reported(h) for h in p.users if h is not culprit and h.is_reachable and h.plan.has_health)

        self.fleet.serve_until("the harmed hosts report failing health", has_shown)

    def on_command(self, p, host, verb):
        if verb == "health" or host not in p.users:
            return
        self.commands += 1
        if p.change.fault and self.commands == p.change.fault_at and self.publisher.poll() is None:
            self.strike(p, host)
        if verb == "reload" and host.service is self.fleet.culprit:
            self.let_harm_show(p, host)

    # ---- the steps ----

    def start_fleet(self):
        files = {name: f"{draw.SICK if name in self.scenario.sick_files else draw.GOOD} first\n" for name in ("base", *draw.CONFIGS)}
        self.must("publish", fill(self.home / "source", files), self.fleet.root)
        can_hang = any(change.flaw in (draw.HANG, draw.STALL) for change in self.scenario.changes)
        for plan in self.scenario.hosts:
            self.fleet.hosts.append(Host(plan, self.fleet, self.programs[plan.release], can_hang))
            self.fleet.hosts[-1].start()
        self.fleet.serve_until("all services run", lambda: all(host.service.files for host in self.fleet.hosts))
        self.eventually(lambda: oracle.judge_rollout(self.fleet, files, self.ctl))
        for host in self.fleet.hosts:
            if host.plan.condition == draw.MISSING:
                host.lose()
        return files

    def publish(self, change, before):
        """Returns the Publication, once it has been judged at the exit of publish."""
        wanted = before | dict.fromkeys(change.configs, f"{change.flaw} change{self.runs}\n")
        if change.extra and not wanted.pop(change.extra, None):
            wanted[change.extra] = f"{draw.GOOD} change{self.runs}\n"
        options = [change.mode]
        if change.mode == draw.WAVES:
            options = [f"--waves={change.waves}", "--soak=0s", "--hold=1h", f"--max-failed={change.max_failed}"]
        options += [f"--wait-timeout={SILENCE}"] * (change.fault == draw.FREEZE)
        self.fleet.culprit, self.commands, self.rival = None, 0, None
        for host in self.fleet.hosts:
            host.service.has_failed = host.service.has_hung = False
        p = oracle.Publication(self.fleet, change, before, wanted)
        self.fleet.on_command = lambda host, verb: self.on_command(p, host, verb)
        self.publisher = self.spawn(APP, wanted, *options)
        self.finish(p, self.publisher)
        if p.status == -signal.SIGKILL and change.mode == draw.WAVES and p.stored == before:
            self.publisher = self.spawn(APP, wanted, *options)
            self.finish(p, self.publisher)
        self.fleet.on_command = lambda host, verb: None
        require(oracle.judge_exit(p))
        return p

    def settle(self, p):
        """Repairs the hosts, and judges the state that the fleet reaches. Returns the store's files, or None if a bad one remains."""
        if self.rival:
            self.finish(*self.rival)
            require(oracle.judge_files(self.rival[0]) if self.rival[0].status == 0 else [])
        if p.status == -signal.SIGKILL:
            self.node.clock.advance(LOCK_SECONDS + 1)
        if p.victim:
            p.victim.recover()
        require(oracle.judge_log(p, self.ctl))
        stored = self.stored() if self.rival else p.stored
        is_bad = p.change.flaw != draw.GOOD and p.has_any(stored)
        if not is_bad:
            self.eventually(lambda: oracle.judge_convergence(p, stored))
        self.eventually(lambda: oracle.judge_rollout(self.fleet, stored, self.ctl))
        self.eventually(lambda: oracle.judge_status(self.fleet, stored, self.ctl))
        require(oracle.judge_aftermath(p))
        is_clean = not is_bad and not any(host.service.is_dead or host.service.rejects(host.share_of(stored)) for host in self.fleet.hosts)
        return stored if is_clean else None

    @contextlib.contextmanager
    def running(self):
        """Yields the first version, once all hosts run it. A failure in the block gets the scenario and the journal."""
        try:
            with self.stack:
                yield self.start_fleet()
        except AssertionError as error:
            error.add_note("\n".join([f"\n{self.scenario}\n", *self.fleet.journal]))
            raise
        shutil.rmtree(self.home)

    def run(self):
        with self.running() as stored:
            for change in self.scenario.changes:
                if not (stored := self.settle(self.publish(change, stored))):
                    break


def run_seeds(raftd, directory, clock, mode, count):
    """Runs `count` seeds, or RAFTFS_ROUNDS, from tiers.seed() on. Old syncs take part if their releases are built."""
    programs = {release: servers.find_peer(name) for release, name in PEERS.items()} | {draw.CURRENT: raftctl.find()}
    first = tiers.seed()
    with servers.Node(raftd, directory, clock=clock) as node:
        for seed in range(first, first + int(os.environ.get("RAFTFS_ROUNDS") or count)):
            try:
                Trial(node, directory / f"seed{seed}", draw.draw(seed, mode, all(programs.values())), programs).run()
            except AssertionError as error:
                error.add_note(f"to repeat this seed: RAFTFS_SEED={seed} RAFTFS_ROUNDS=1")
                raise
