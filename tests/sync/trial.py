# SPDX-License-Identifier: Apache-2.0
"""The rollout trial: seeded fleets of real sync processes get good and bad changes from raftctl publish, while faults strike.

trial_draw.py draws a seed's scenario, trial_fleet.py runs its hosts, and trial_oracle.py and trial_undo.py judge it. A seed fixes the
scenario, but not the order in which processes run. Every order must keep the promises, so a failure is never a matter of speed.
"""

import contextlib
import os
import pathlib
import shutil
import signal
import subprocess

import clocks
import h2c
import kv
import preload
import raftctl
import servers
import tiers
import trial_draw as draw
import trial_fleet
import trial_oracle as oracle
import trial_undo as undo
from admin import Admin
from syncing import fill, texts
from trial_draw import APP
from trial_evidence import History
from trial_fleet import PASSWORD, Fleet, Host, has_flaw
from trial_signer import Signer
from waiting import PATIENCE_SECONDS

PREVIOUS_RAFTCTL = "raftctl-e79a464"
LOCK_SECONDS = 15  # for which the lock of a killed publisher lasts
SCAN_SECONDS = 31  # within which a host notices an edit
DEADLINE_MARGIN_SECONDS = 10
SILENCE = "300ms"  # --wait-timeout with a frozen sync; the oracle allows for other hosts that miss it


class Broken(AssertionError):
    """The oracle's findings."""


def require(findings):
    if findings := list(dict.fromkeys(findings)):
        raise Broken("\n".join(findings))


def hold_seconds(change):
    return trial_fleet.SHORT_HOLD_SECONDS if change.fault == draw.CUT else trial_fleet.HOLD_SECONDS


def reshape(file, shape):
    """Changes the file's mode, or something beside it."""
    link, empty = file.with_name("link"), file.with_name("spool")
    if shape == draw.FILE_MODE:
        file.chmod(file.stat().st_mode ^ 0o140)
    elif shape == draw.DIRECTORY_MODE:
        file.parent.chmod(file.parent.stat().st_mode ^ (0o020 if file.parent.name == APP else 0o050))  # publish keeps PATH open
    elif shape == draw.LINK:
        target = "nowhere" if link.exists() else file.name
        link.unlink(missing_ok=True)
        link.symlink_to(target)
    else:
        empty.rmdir() if empty.exists() else empty.mkdir()


class Trial:
    """Runs one scenario. `programs` has the raftctl of each release; the current one also publishes. The node needs its own clock."""

    def __init__(self, node, home, scenario, programs, patience=PATIENCE_SECONDS):
        """patience: the seconds after which a promise that must come true in the end counts as broken."""
        home.mkdir()
        self.patience = patience
        self.node, self.home, self.scenario, self.programs = node, home, scenario, programs
        self.fleet = Fleet(node, home, f"/{home.name}")
        self.history = History(self.fleet.channel, home / "history")
        self.stack = contextlib.ExitStack()
        self.stack.callback(self.fleet.close)
        self.publisher = self.rival = None
        self.commands = self.runs = 0
        self.signer = self.clock = None  # the publisher needs a clock only to see certificates expire
        self.user = []  # the publisher's options
        if scenario.signing:
            self.signer = Signer(home, scenario.signing)
            self.clock = self.stack.enter_context(contextlib.closing(clocks.Clock()))
            self.fleet.environment = preload.add(preload.build(pathlib.Path(__file__).with_name("wall_time.c"), home), os.environ)

    # ---- raftctl ----

    def command(self, *words):
        return [self.programs[draw.CURRENT], *raftctl.command(self.node, *words)[1:]]

    def environment(self):
        return self.clock.add_to(self.fleet.environment) if self.clock else None

    def ctl(self, *words):
        """Runs a command with all rights."""
        command = self.command(*words, *[f"--user=root:{PASSWORD}"] * self.fleet.has_users)
        return subprocess.run(command, env=self.environment(), capture_output=True, text=True, timeout=PATIENCE_SECONDS, check=False)

    def must(self, *words):
        done = self.ctl(*words)
        assert done.returncode == 0, done
        return done.stdout

    def stored(self):
        self.must("sync", self.fleet.root, self.home / "stored", "--once")
        return {name: text for name, text in texts(self.home / "stored").items() if name in draw.FILES}

    def write(self, change, before):
        """Returns the files after the change, and the words of a publish command for them."""
        wanted = before | dict.fromkeys(change.configs, f"{change.flaw} change{self.runs}\n")
        if change.extra and not wanted.pop(change.extra, None):
            wanted[change.extra] = f"{draw.GOOD} change{self.runs}\n"
        source = shutil.copytree(self.home / "stored", self.home / f"source{self.runs}", symlinks=True)
        for name in before.keys() - wanted.keys():
            (source / name).unlink()
        for name, text in wanted.items():
            (source / name).parent.mkdir(parents=True, exist_ok=True)
            (source / name).write_text(text)
        for shape in change.shapes:
            reshape(source / change.configs[-1], shape)
        return wanted, ["publish", source / APP, self.fleet.key(APP), *([self.signer.sign] if self.signer else [])]

    def spawn(self, *words):
        """Starts a command as the publisher's user."""
        self.runs += 1
        self.fleet.journal.append(" ".join(map(str, words)))
        command = self.command(*words, *self.user)
        with (self.home / f"out{self.runs}").open("w") as out, (self.home / f"err{self.runs}").open("w") as err:
            process = subprocess.Popen(command, env=self.environment(), stdin=subprocess.DEVNULL, stdout=out, stderr=err)
        self.stack.enter_context(process)
        self.stack.callback(process.kill)
        process.number = self.runs
        return process

    def finish(self, p, process):
        """Waits for a publisher, and records what the oracle needs of that moment."""
        out, err = self.home / f"out{process.number}", self.home / f"err{process.number}"
        self.fleet.serve_until(lambda: f"publish exits:\n{err.read_text()}", lambda: process.poll() is not None)
        p.disks = {host: host.disk() for host in self.fleet.hosts}
        p.trees = {host: host.tree() for host in self.fleet.hosts}
        p.loads_at_exit = {host: len(host.service.loads) for host in self.fleet.hosts}
        p.earlier_err, p.status, p.out, p.err = p.err, process.returncode, out.read_text(), err.read_text()
        p.stored = self.stored()
        p.must_name_parent = not self.scenario.sees_parent and any(not host.plan.path for host in self.fleet.hosts)
        if p.must_name_parent and undo.names_parent(p):
            p.hidden = [host for host in self.fleet.hosts if not host.plan.path]
            p.users = [host for host in p.users if host not in p.hidden]
        self.fleet.journal.append(f"publish exited with {p.status}:\n{p.out}{p.err}")
        assert not servers.FINDING.search(p.err)

    def eventually(self, judge):
        self.fleet.serve_until(lambda: "\n".join(judge()), lambda: not any(judge()), self.patience)

    # ---- faults ----

    def strike(self, p, host):
        fault = p.fault = p.change.fault
        if fault in (draw.CRASH, draw.LOSE, draw.FREEZE, draw.CUT, draw.NUDGE):
            running = [other for other in self.fleet.hosts if other.is_reachable]
            p.victim = running[(running.index(host) + p.change.victim) % len(running)]
            actions = {draw.CRASH: Host.kill, draw.LOSE: Host.lose, draw.FREEZE: Host.freeze, draw.CUT: Host.cut, draw.NUDGE: Host.nudge}
            actions[fault](p.victim)
            if fault == draw.CRASH:
                p.victim.start()
        elif fault in (draw.KILL, *draw.SIGNALS):
            self.publisher.send_signal(signal.Signals[fault])
        elif fault == draw.ABORT:
            self.ctl("rollout", self.fleet.key(APP), "--abort")  # fails if the waves have ended
        elif fault == draw.COMPACT:
            with self.fleet.channel() as channel:
                revision = kv.put(channel, b"/elsewhere", b"")
                self.history.save()
                channel.call(kv.COMPACT, h2c.field(1, revision))
        elif fault == draw.SECOND_PUBLISHER:
            wanted = p.before | {draw.RIVAL: f"{draw.GOOD} rival{self.runs}\n"}
            directory, _, name = draw.RIVAL.rpartition("/")
            process = self.spawn("publish", fill(self.home / "rival", {name: wanted[draw.RIVAL]}), self.fleet.key(directory), draw.WAIT)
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
        if p.change.mode in draw.REVERTS and not (self.home / f"out{self.publisher.number}").read_text():
            return  # a late command of the outage: a signal would end revert before it has done anything
        is_counted = verb == "reload" or p.change.counts_checks
        self.commands += is_counted
        if verb == "reload" and p.said_before_switch is None and p.has_any(host.disk(), host):
            p.said_before_switch = p.err + (self.home / f"err{self.publisher.number}").read_text()
        if p.change.fault and is_counted and self.commands == p.change.fault_at and self.publisher.poll() is None:
            self.strike(p, host)
        if verb == "reload" and host.service is self.fleet.culprit:
            self.let_harm_show(p, host)

    # ---- the steps ----

    def add_users(self):
        def add(name, *rights):
            Admin(self.node)("user", "add", name, *rights, stdin=PASSWORD.encode())
            return [f"--user={name}:{PASSWORD}"]

        add("root", "--admin")
        self.user = add(f"{self.home.name}-publisher", self.fleet.key(self.scenario.writable))
        if self.scenario.sees_parent:
            role, reports = f"user:{self.home.name}-publisher", f"rollout:{self.fleet.root}//".encode()
            permission = h2c.field(2, reports) + h2c.field(3, kv.prefix_end(reports))
            self.node.call("/etcdserverpb.Auth/RoleGrantPermission", h2c.field(1, role) + h2c.field(2, permission))
        for host in self.fleet.hosts:
            host.options += add(f"{self.home.name}-{host.name}", self.fleet.key(host.plan.readable), "--read-only")
        self.node.call("/etcdserverpb.Auth/AuthEnable")
        self.fleet.has_users = True

    def publish_first_version(self):
        names = "base", *([] if self.scenario.is_first else draw.CONFIGS)
        files = {name: f"{draw.SICK if name in self.scenario.sick_files else draw.GOOD} first\n" for name in names}
        source = fill(self.home / "source", files)
        for shape in self.scenario.shapes:
            reshape(source / self.scenario.changes[0].configs[-1], shape)
        self.must("publish", source, self.fleet.root)
        if self.signer and not self.scenario.is_first:
            self.must("publish", source / APP, self.fleet.key(APP), self.signer.sign)
        return self.stored()

    def start_fleet(self):
        files, changes = self.publish_first_version(), self.scenario.changes
        has_link = any(change.fault == draw.CUT or change.locks_out for change in changes)
        has_clock = has_link or any(change.flaw in (draw.HANG, draw.STALL) or change.edits or change.key_event for change in changes)
        for plan in self.scenario.hosts:
            self.fleet.hosts.append(host := Host(plan, self.fleet, self.programs[plan.release], has_clock, has_link))
            host.options += [self.signer.verify] if plan.verifies else []
        if self.scenario.writable is not None:
            self.add_users()
        for host in self.fleet.hosts:
            host.start()
        self.fleet.serve_until("all services run", lambda: all(host.service.files == host.share_of(files) for host in self.fleet.hosts))
        self.eventually(lambda: oracle.judge_rollout(self.fleet, files, self.ctl))
        for host in self.fleet.hosts:
            if host.plan.condition == draw.MISSING:
                host.lose()
        return files

    def edit_hosts(self, change):
        for host in self.fleet.hosts:
            if host.name in change.edits and host.is_reachable:
                host.edit(change.edits[host.name])
                host.clock.advance(SCAN_SECONDS * change.are_edits_noticed)

    def invalidate_signatures(self, change, before):
        _, words = self.write(change, before)
        self.runs += 1
        self.signer.invalidate(change.key_event)
        for clock in self.clock, *(host.clock for host in self.fleet.hosts):
            clock.set_wall_ahead(self.signer.ahead_seconds)
        for host in self.fleet.hosts:
            host.distrusts_store = host.plan.verifies
        if change.key_event == draw.WITHDRAW:  # a host reads its allowed signers once per second
            doubters = [host for host in self.fleet.hosts if host.is_reachable and host.plan.verifies]
            self.eventually(lambda: [f"{host} does not report the withdrawal" for host in doubters if "distrusts" not in host.report()])
        if change.key_event == draw.EXPIRE and change.tries_expired:
            require(undo.judge_expired_certificate(self.ctl(*words), before, self.stored()))

    def begin(self, change, before, wanted, words):
        """Returns the Publication, once its command has exited."""
        self.fleet.culprit, self.commands, self.rival = None, 0, None
        for host in self.fleet.hosts:
            host.service.has_failed = host.service.has_failed_to_load = host.service.has_hung = False
        self.edit_hosts(change)
        p = oracle.Publication(self.fleet, change, before, wanted)
        self.fleet.journal.append(f"wanted: {wanted}")
        self.fleet.on_command = lambda host, verb: self.on_command(p, host, verb)
        self.publisher = self.spawn(*words)
        self.finish(p, self.publisher)
        if p.status == -signal.SIGKILL and change.mode == draw.WAVES and p.stored == before:
            self.publisher = self.spawn(*words)
            self.finish(p, self.publisher)
        self.fleet.on_command = lambda host, verb: None
        return p

    def publish(self, change, before):
        """Returns the Publication, once it has been judged at the exit of publish."""
        wanted, words = self.write(change, before)
        if change.mode == draw.WAVES:
            words += [f"--waves={change.waves}", "--soak=0s", f"--hold={hold_seconds(change)}s", f"--max-failed={change.max_failed}"]
        else:
            words.append(change.mode)
        words += [f"--wait-timeout={SILENCE}"] * (change.fault == draw.FREEZE)
        words += [f"--confirm={trial_fleet.CONFIRM_SECONDS}s"] * bool(change.confirm)
        p = self.begin(change, before, wanted, words)
        has_only_parents = not any(host.plan.path for host in self.fleet.hosts)
        if has_only_parents and (change.mode != draw.WAIT or not self.scenario.sees_parent):
            require(undo.judge_refusal(p))
        else:
            require([*oracle.judge_exit(p), *undo.judge_exit(p)])
        return p

    def revert(self, change, good):
        """Causes an outage, and ends it with revert --wait. Returns that Publication, once the hosts are healed."""
        trees = {host: host.tree() for host in self.fleet.hosts}
        broken, words = self.write(change, good)
        revision = raftctl.revision(self.must(*words))
        self.eventually(lambda: oracle.judge_rollout(self.fleet, broken, self.ctl))
        target = [revision] if change.mode == draw.REVERT else [f"--to={revision - 1}"]
        p = self.begin(change, broken, good, ["revert", *target, self.fleet.key(APP), "--wait"])
        require(undo.judge_revert(p))
        if p.victim:
            p.victim.recover()
        self.eventually(lambda: undo.judge_healing(p, trees))
        return p

    def pass_deadline(self, p, host, seconds):
        """The host is cut off, and may have an unproven version."""
        host.clock.advance(seconds + DEADLINE_MARGIN_SECONDS)
        self.eventually(lambda: undo.judge_deadline(p, host))

    def leave_cut_off(self, p):
        """Gives the victim of a failed change the time to protect itself."""
        is_candidate = p.change.mode == draw.WAVES and "nothing was published" in p.error
        if not p.is_rolled_back or not p.has_any(p.disks[p.victim], p.victim):
            return
        if is_candidate:
            self.eventually(lambda: undo.judge_sick_canary(p, p.victim))
        if is_candidate or p.change.confirm:
            self.pass_deadline(p, p.victim, hold_seconds(p.change) if p.change.mode == draw.WAVES else trial_fleet.CONFIRM_SECONDS)

    def decide(self, p):
        """Confirms the publication, or lets the cluster roll it back. Returns the store's files."""
        hosts = [host for host in p.users if host.is_reachable and host is not p.victim]
        locked_out = hosts[p.change.fault_at % len(hosts)] if hosts and p.change.locks_out else None
        if locked_out:
            self.fleet.journal.append(f"fault: {draw.CUT} {locked_out}")
            locked_out.cut()
            self.pass_deadline(p, locked_out, trial_fleet.CONFIRM_SECONDS)
        if p.change.confirm == draw.CONFIRMED:
            self.must("confirm", self.fleet.key(APP))
        else:
            for advance in self.node.clock.advance_wall, self.node.clock.advance:
                advance(trial_fleet.CONFIRM_SECONDS + DEADLINE_MARGIN_SECONDS)
            self.fleet.serve_until("the cluster rolls back", lambda: self.stored() == p.before)
        if locked_out:
            locked_out.recover()
        return self.stored()

    def settle(self, p):
        """Repairs the hosts, and judges the state that the fleet reaches. Returns the store's files, or None if a bad one remains."""
        if self.rival:
            self.finish(*self.rival)
            require(oracle.judge_files(self.rival[0]) if self.rival[0].status == 0 else [])
        if p.status == -signal.SIGKILL:
            self.node.clock.advance(LOCK_SECONDS + 1)
        if p.fault == draw.CUT:
            self.leave_cut_off(p)
        if p.victim:
            p.victim.recover()
            p.has_recovered = True
        require(oracle.judge_log(p, self.ctl))
        if self.programs[draw.CURRENT] == raftctl.find():  # the releases that test the oracle have no records
            require(oracle.judge_record(p, self.ctl))
        stored = self.stored() if self.rival else p.stored
        if p.change.confirm and p.has_any(stored):
            stored = self.decide(p)
        is_revert, is_live = p.change.mode in draw.REVERTS, p.has_any(stored)
        for host in self.fleet.hosts:
            host.distrusts_store &= is_revert or not is_live
        is_bad = p.change.flaw != draw.GOOD and is_live and not is_revert
        if not is_bad:
            self.eventually(lambda: oracle.judge_convergence(p, stored))
        self.eventually(lambda: oracle.judge_rollout(self.fleet, stored, self.ctl))
        self.eventually(lambda: oracle.judge_status(self.fleet, stored, self.ctl))
        if not is_live:
            self.eventually(lambda: undo.judge_disks(p, self.fleet.hosts))
        require(oracle.judge_aftermath(p))
        return None if is_bad or any(host.is_troubled(stored) for host in self.fleet.hosts) else stored

    @contextlib.contextmanager
    def running(self):
        """Yields the first version, once all hosts run it. A failure in the block gets the scenario and the journal."""
        try:
            with self.stack:
                yield self.start_fleet()
        except AssertionError as error:
            self.history.save()
            error.add_note("\n".join([f"\n{self.scenario}\n", *self.fleet.journal]))
            error.add_note(f"{self.home} has the store's history, the output of each publisher, and the log of each host")
            raise
        shutil.rmtree(self.home)

    def run(self):
        with self.running() as stored:
            for change in self.scenario.changes:
                if change.key_event:
                    self.invalidate_signatures(change, stored)
                step = self.revert if change.mode in draw.REVERTS else self.publish
                if not (stored := self.settle(step(change, stored))):
                    break


def start_node(raftd, directory, clock):
    return servers.Node(raftd, directory, flags=["--bcrypt-cost=4"], clock=clock)


def run_each(raftd, directory, clock, make, count):
    """Runs make(node, home, seed) for `count` seeds, or RAFTFS_ROUNDS, from tiers.seed() on."""
    first = tiers.seed()
    with start_node(raftd, directory, clock) as node:
        for seed in range(first, first + int(os.environ.get("RAFTFS_ROUNDS") or count)):
            try:
                make(node, directory / f"seed{seed}", seed).run()
            except AssertionError as error:
                error.add_note(f"to repeat this seed: RAFTFS_SEED={seed} RAFTFS_ROUNDS=1")
                raise


def find_programs():
    """Returns the raftctl of each release. This release stands in for the previous one if that is not built."""
    return {draw.CURRENT: raftctl.find(), draw.PREVIOUS: servers.find_peer(PREVIOUS_RAFTCTL) or raftctl.find()}


def run_seeds(raftd, directory, clock, mode, count):
    def make(node, home, seed):
        scenario = draw.draw_releases(draw.draw(seed, mode))
        return Trial(node, home, draw.draw_way_back(scenario) if seed % 4 else scenario, find_programs())

    run_each(raftd, directory, clock, make, count)
