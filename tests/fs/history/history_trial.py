# SPDX-License-Identifier: Apache-2.0
"""One seed of the trial of the mount's caches (doc/testing.md).

A round makes changes and injects faults while readers use the mounts. Then the faults end, the readers' answers are judged, and every
mount and offline cache must converge. A seed fixes the options, the changes and the faults, but not their timing.
"""

import collections
import contextlib
import functools
import itertools
import os
import pathlib
import random
import shutil
import subprocess
import time

import clocks
import h2c
import history_readers as calls
import history_writers as writers
import kv
import mounts
import scraping
import servers
import tiers
from conftest import meanwhile
from history_changes import DIRECTORIES, FILES, NAMES, PREFIX, Changes
from history_link import FaultyLink
from history_oracle import ABSENT, DIRECTORY, FILE, LINK, Answer, History, Key
from history_outage import Outage, finish, list_until_broken
from history_readers import HELD_OPEN, LINEARIZABLE, PLAIN, Readers, facts_of
from tolerances import Tolerance
from waiting import PATIENCE_SECONDS, wait_until

STEPS = 60  # of a round
HOT_FILES = 3  # get half of a round's changes and calls
BURST_STEPS = 60  # of the last round, which changes and reads one file
WRITERS_STEPS = tiers.size(8, 25)
DENSE_STEPS = tiers.size(60, 400)  # of the trial of writers alone
OUTAGES = tiers.size(3, 10)  # at the end of every other seed
BUSY_NAMES = 16
FAULT_CHANCE = 0.12  # of each step
CONVERGENCE_SECONDS = 30  # of an idle mount; the kernel remembers an absent name for 5 s
SHOWN_OBJECTIONS = 2  # of each kind
INIT_OPTIONS = ["_netdev", "nofail", "allow_other", "wait=86400"]  # of raftctl init, without TLS
SOON = ["delayed-invalidations"]
SIGNS_OF_A_LOST_LOCK = ["mount.lock_lost", "the lease or lock has expired"]  # the store can refuse a write before the mount notices
IS_ROOT = os.geteuid() == 0
EMPTY_LISTING = Tolerance("history: a directory that is removed after its open lists nothing, as on a disk")
STALE_NAME = Tolerance("history: a call fails with ESTALE while a directory of its path is replaced")
RENUMBERED = Tolerance("history: a file that a reader has held open has another generation in its inode number")
GENERATIONS = 1 << 16

Observer = collections.namedtuple("Observer", "name mount link readers opens_files cache clock")


def draw_habits(generator, options, is_apart):
    """Leaves out the combinations for which READING in raftfs(8) allows two revisions in one set of pages."""
    habits = ["list", "stat", "read", "hold", "map", "splice"]
    if "inotify" in options:
        excluded = ["map", "splice"] if generator.random() < 0.5 or is_apart else ["hold"]
        habits = [habit for habit in habits if habit not in excluded]
    if "allow_other" in options:
        habits.append("stranger")
    chances = {PLAIN: 0.8, LINEARIZABLE: generator.choice([0, 0.6, 0.6])}
    return [(habit, view) for view, chance in chances.items() for habit in habits if generator.random() < chance] + [("check", PLAIN)]


def can_unshare():
    return subprocess.run(["unshare", "--pid", "--fork", "true"], capture_output=True, check=False).returncode == 0


def is_up_to_date(mount):
    """Returns whether the watch reaches the revision that the store had during this call."""
    return scraping.Metrics(pathlib.Path(mount.at(".status/metrics.prom")).read_text())("raftfs_up_to_date") == 1


def identity(path):
    found = os.lstat(path)
    return {"inode": found.st_ino, "mtime": found.st_mtime_ns}


class Trial(contextlib.ExitStack):
    def __init__(self, seed, server, raftfs, scratch):
        super().__init__()
        self.judged = 0
        self._random, self._server, self._raftfs, self._scratch = random.Random(seed), server, raftfs, scratch
        self._has_faults, self._has_outages = seed % 4 != 0, seed % 2 != 0
        self._is_etcd = "etcd" in os.path.basename(server)
        self._history = History(PREFIX, (os.geteuid(), os.getegid()))
        self._committed = scratch / "committed"
        self._objections = collections.defaultdict(list)
        self._held = set()  # (observer's name, path) of the files that were kept open in the plain tree

    def run(self, rounds):
        """Fails after the first round with a wrong answer."""
        self._start()
        for number in range(rounds):
            print(f"round {number}")
            if number == rounds - 1:
                self._read_during_burst()
            elif number % 3 == 2:
                self._write_everywhere()
            else:
                self._read_during_changes()
            self._check_convergence(is_last=number == rounds - 1)
            assert not self._objections, self._report()
        if self._has_outages or tiers.TIER != tiers.QUICK:
            self._end([self._judge_writers] + [self._read_during_outage] * OUTAGES * self._has_outages)

    def run_writers(self):
        """Every observer has an offline cache, and writes while its link keeps breaking."""
        self._has_faults = True
        self._start(all_keep=True)
        self._end([self._judge_writers_under_dense_cuts])

    def _end(self, endings):
        for ending in endings:
            print(ending.__name__[1:].replace("_", " "))
            ending()
            assert not self._objections, self._report()
        self._check_convergence(is_last=True)
        assert not self._objections, self._report()

    # ---- the site ----

    def _start(self, all_keep=False):
        self._cluster = self.enter_context(servers.Cluster(self._server, self._random.choice([1, 3]), self._scratch))
        if not self._is_etcd and len(self._cluster.nodes) > 1:
            servers.wait_version_raised(self._cluster)
        self._changes = Changes(self._random, self._cluster, self._scratch)
        commit = self._random.choice(["auto", "auto", "write", "close"])
        self._writer = self.enter_context(self._mount(self._cluster.endpoints(), [f"commit={commit}"]))
        self._committed.touch()
        for path in FILES:
            self._change(self._random.choice([self._changes.overwrite, self._changes.put]), self._writer, path)
        self._record_history()
        keeps = self._random.sample([True, False, self._random.random() < 0.3], 3)
        self._observers = [self._start_observer(number, keep or all_keep) for number, keep in enumerate(keeps)]
        self._wait_idle()

    def _mount(self, source, options=(), program=None, clock=None):
        options = [f"prefix={PREFIX}", f"timeout={PATIENCE_SECONDS}", *options]
        return mounts.Mount(program or self._raftfs, source, options, clock=clock, life_seconds=3 * mounts.LIFE_SECONDS)

    def _start_observer(self, number, keeps):
        """The first observer opens no file, because an open can repair what a listing or a stat got wrong."""
        generator = random.Random(self._random.random())
        name, program, cache = f"mount {number}", None, self._scratch / f"cache{number}" if keeps else None
        options = [option for option in ("inotify", "max_staleness=1h", "batch_copies") if generator.random() < 0.3]
        options += generator.choice([[], ["default_permissions"], INIT_OPTIONS * IS_ROOT, INIT_OPTIONS * IS_ROOT])
        options += [f"keep={cache}"] * keeps
        if is_apart := generator.random() < 0.25 and can_unshare():
            program = str(self._scratch / f"apart{number}")
            pathlib.Path(program).write_text(f'#!/bin/sh\nexec unshare --pid --fork --kill-child "{self._raftfs}" "$@"\n')
            os.chmod(program, 0o755)
        habits = draw_habits(generator, options, is_apart) if number else [("list", PLAIN)]
        print(f"{name}: options {options}, own PID namespace: {is_apart}, readers {habits}")
        link = self.enter_context(FaultyLink(generator.choice(self._cluster.nodes).client_port))
        clock = self.enter_context(contextlib.closing(clocks.Clock()))
        mount = self.enter_context(self._mount(link.url, options, program, clock))
        readers = self.enter_context(contextlib.closing(Readers(mount.path, self._committed, habits)))
        self.callback(link.heal)
        return Observer(name, mount, link, readers, number > 0, cache, clock)

    def _call(self, request, *arguments):
        """Repeats a request of the trial itself during an election."""

        def attempt():
            with contextlib.suppress(h2c.CallFailed), self._cluster[0].channel() as channel:
                return request(channel, *arguments)

        return wait_until("the store responds", attempt)

    def _record_history(self):
        """Watches all keys up to the current revision. It must run before each compaction."""
        last = self._call(kv.revision)
        with self._cluster[0].channel() as channel:
            channel.open(kv.WATCH, h2c.field(1, h2c.field(1, b"\0") + h2c.field(2, b"\0") + h2c.field(3, self._history.revision + 1)))
            while self._history.revision < last:
                events = map(decode_event, channel.message().get(11, []))
                for revision, group in itertools.groupby(events, lambda event: event[0]):
                    self._history.apply(revision, [event[1:] for event in group])

    # ---- changes and faults ----

    def _change(self, change, mount, path):
        """Returns whether the change was acknowledged."""
        failure = ""
        try:
            change(pathlib.Path(mount.path), path)
        except (OSError, h2c.CallFailed) as error:
            failure = error
        except subprocess.CalledProcessError as error:
            failure = error.stderr
        revision = self._call(kv.revision)
        os.truncate(self._committed, revision)
        print(f"  up to revision {revision}: {change.__name__} {path} {failure}")
        return not failure

    def _cut(self, observer):
        observer.link.bytes_left = int(2 ** self._random.uniform(4, 16))

    def _delay(self, observer):
        observer.link.delay_seconds = self._random.choice([0.002, 0.02])

    def _heal(self):
        for observer in self._observers:
            observer.link.heal()

    def _reconnect(self, _):
        """Waits for the watches, so that the next changes reach them as events. Beside writers, a watch may never be idle."""
        self._heal()
        for observer in self._observers:
            wait_until(f"the watch of {observer.name} resumes", functools.partial(is_up_to_date, observer.mount))

    def _compact(self, _):
        self._record_history()
        with contextlib.suppress(h2c.CallFailed):  # it may be compacted already
            self._cluster[0].call(kv.COMPACT, h2c.field(1, self._history.revision - self._random.choice([0, 0, 1, 5])) + h2c.field(2, 1))

    def _compact_at_the_cut(self, observer):
        """The watch resumes at the oldest revision that the store still has, or just misses it. A response may be faster."""
        observer.link.bytes_left = 0
        paths = self._random.sample(FILES, self._random.randint(1, 3))
        for path in paths:
            self._change(self._random.choice([self._changes.draw(), self._changes.delete]), self._writer, path)
        self._compact(observer)
        observer.link.heal()
        self._probe(observer, paths[0])
        self._reconnect(observer)

    def _probe(self, observer, path):
        """Follows a change more closely than the readers do."""
        floor = self._committed.stat().st_size
        answer = Answer(f"{LINEARIZABLE} probe", path, floor, facts_of(calls.lstat, observer.mount.linearizable(path)))
        self._record_history()
        self._judge(observer.name, [answer])

    @contextlib.contextmanager
    def _delayed_invalidations(self, observer):
        """Each invalidation of a name waits for a slow lookup, which holds the lock of its directory."""
        names = map(observer.mount.at("absent{}").format, itertools.count(self._random.getrandbits(32)))
        puts = [kv.put_message(f"{PREFIX}busy{n}", b"") for n in range(BUSY_NAMES)]
        with meanwhile(lambda: os.path.exists(next(names))), meanwhile(lambda: os.path.exists(next(names))):
            with contextlib.suppress(h2c.CallFailed):
                self._cluster[0].call(kv.TXN, b"".join(h2c.field(2, h2c.field(2, put)) for put in puts))
                self._cluster[0].call(kv.DELETE, h2c.field(1, f"{PREFIX}busy") + h2c.field(2, f"{PREFIX}busz"))
            yield

    def _append_to_open_file(self, observer, path):
        with contextlib.ExitStack() as stack:
            with contextlib.suppress(OSError):
                calls.read_all(stack.enter_context(calls.opened(observer.mount.linearizable(path))))
            observer.link.delay_seconds = 0.02
            stack.enter_context(self._delayed_invalidations(observer))
            self._change(self._changes.append, self._writer, path)
            self._probe(observer, path)
        observer.link.heal()

    def _restart(self, _):
        node = self._random.choice(self._cluster.nodes)
        node.kill9()
        node.start()

    def _miss_writes(self, observer):
        """The other mounts write on, unless this one has their locks."""
        observer.link.break_now()
        time.sleep(self._random.choice([0.02, 0.1]))
        for _ in range(2):
            self._call(kv.put, b"/outside", b"")
        self._compact(observer)
        self._reconnect(observer)

    def _inject_fault(self, chance=FAULT_CHANCE, misses_writes=False):
        if self._has_faults and self._random.random() < chance:
            gap = {self._miss_writes: 12} if misses_writes else {self._compact_at_the_cut: 2}
            weights = {self._cut: 7, self._delay: 2, self._reconnect: 3, self._compact: 4, **gap, self._restart: 0.5}
            fault = self._random.choices(list(weights), list(weights.values()))[0]
            observer = self._random.choice(self._observers)
            print(f"  fault: {fault.__name__[1:]} ({observer.name})")
            fault(observer)

    def _draw_files(self):
        return FILES + self._random.sample(FILES, HOT_FILES) * (len(FILES) // HOT_FILES)

    @contextlib.contextmanager
    def _reading(self, active, files):
        """Runs the readers of these observers during the block, and then judges their answers."""
        for observer in active:
            observer.readers.start(self._random.random(), self._history.revision, files, DIRECTORIES)
        yield
        self._heal()
        answers = [observer.readers.stop() for observer in active]
        self._record_history()
        for observer, own in zip(active, answers, strict=True):
            self._held |= {(observer.name, answer.path) for answer in own if answer.call == HELD_OPEN}
            self._judge(observer.name, own)

    def _read_during_burst(self):
        """A race between a reader and the kernel's size needs a change within microseconds of an open."""
        path, changes = self._random.choice(NAMES), self._changes
        for observer in self._observers[1:]:
            self._change(changes.replace, self._writer, path)
            with self._reading([observer], [path]):
                for _ in range(BURST_STEPS):
                    self._change(self._random.choice([changes.rewrite_in_parts, changes.append, changes.put_twice]), self._writer, path)

    def _read_during_changes(self):
        files = self._draw_files()
        active = [observer for observer in self._observers if self._random.random() < 0.75]  # nothing repairs the caches of an idle mount
        with self._reading(active, files):
            for _ in range(STEPS):
                self._inject_fault()
                self._change(self._changes.draw(), self._writer, self._random.choice(files))
                time.sleep(self._random.choice([0, 0, 0.005, 0.03]))  # varies how much the readers cache between two changes
        for observer in self._observers[1:]:
            for path in self._random.sample(FILES, 2):
                self._append_to_open_file(observer, path)

    def _write_everywhere(self):
        """The readers pause, because the history does not have a mount's uncommitted writes."""
        files = self._draw_files()
        for observer in self._observers:
            observer.readers.close_files()
        for _ in range(STEPS):
            self._inject_fault()
            observer = self._random.choice(self._observers)
            mount = observer.mount if observer.link.bytes_left is None else self._writer
            print(f"  through {observer.name if mount is observer.mount else 'the writer'}:", end="")
            self._change(self._changes.draw(), mount, self._random.choice(files))
        self._heal()

    def _inject_faults(self):
        for _ in range(WRITERS_STEPS):
            self._inject_fault(chance=0.5, misses_writes=True)
            time.sleep(0.04)

    def _cut_densely(self):
        """Each connection breaks after a few responses. No member restarts: a write could then outlast the mkdir lock, which fences nothing."""
        for observer in self._observers:
            observer.link.heal(frames_left=self._random.randrange(100))
        for _ in range(DENSE_STEPS):
            observer = self._random.choice(self._observers)
            if observer.link.is_refusing:
                observer.link.heal(frames_left=int(2 ** self._random.uniform(3, 8)))
            if self._random.random() < 0.03:
                self._compact(observer)
            time.sleep(0.02)

    def _judge_writers_under_dense_cuts(self):
        self._judge_writers(writers.apart, self._cut_densely)

    def _judge_writers(self, habits_of=writers.together, disturb=None):
        """All observers count under locks, append and overwrite at once."""
        for path, content in writers.FIRST_CONTENTS.items():
            self._call(kv.put, PREFIX + path, content)
        self._wait_idle(SOON)
        with contextlib.ExitStack() as stack:
            processes = [(observer.mount.path, habits) for n, observer in enumerate(self._observers) for habits in habits_of(n)]
            started = (writers.Writers(root, str(n), self._random.random(), habits) for n, (root, habits) in enumerate(processes))
            running = [stack.enter_context(contextlib.closing(one)) for one in started]
            stack.callback(self._heal)
            (disturb or self._inject_faults)()
            self._heal()
            for one in running:
                one.stop()
            writes = [write for one in running for write in one.writes()]
        self._wait_idle(SOON)
        self.judged += len(writes)
        failures = collections.Counter(write.error for write in writes if write.error)
        print(f"  writes: {dict(collections.Counter(write.path for write in writes))}, with the errors {dict(failures)}")
        (log,) = self._call(lambda channel: [kv.get(channel, PREFIX + writers.LOG)])
        for objection in writers.objections(self._history, writes, log):
            self._objections["the writers", objection.partition(":")[0]].append(objection)
        for error in failures.keys() - self._expected_errors():
            paths = sorted({write.path for write in writes if write.error == error})
            self._objections["the writers", error].append(f"a call failed with {error} in a write of {paths}")

    def _expected_errors(self):
        """A cut or an election hides a write's outcome. On an overloaded machine, a cut can outlast the lease of a mount's locks."""
        has_lost_locks = any(sign in observer.mount.log() for observer in self._observers for sign in SIGNS_OF_A_LOST_LOCK)
        chances = {"ETIMEDOUT": self._has_faults or len(self._cluster.nodes) > 1, "ENOLCK": self._has_faults and has_lost_locks}
        return {error for error, is_possible in chances.items() if is_possible}

    # ---- a lasting outage ----

    def _break_during_own_changes(self, outage):
        link, outage.has_other_writers = outage.observer.link, False
        link.frames_left = self._random.randrange(25)
        for change, path in [(self._changes.draw_for_mount(), self._random.choice(FILES)) for _ in range(4)]:
            if link.is_refusing:
                break
            if finish(outage.observer, self._change, change, outage.observer.mount, path) or not link.is_refusing:
                outage.floor = self._committed.stat().st_size

    def _break_during_other_change(self, outage):
        change = self._random.choice([self._changes.draw(), self._changes.overwrite, self._changes.put, self._changes.chmod])
        outage.observer.link.frames_left = self._random.randrange(3)
        self._change(change, self._writer, self._random.choice(FILES))
        time.sleep(0.02)  # most events and progress responses have reached the link by then

    def _break_after_other_change(self, outage):
        self._change(self._changes.draw(), self._writer, self._random.choice(FILES))
        self._wait_idle()
        outage.floor = self._history.revision

    def _break_again_after_compaction(self, outage):
        """The mount has to download its offline cache again, while a program lists the changed files."""
        observer, outage.listed = outage.observer, NAMES
        observer.link.break_now()
        for path in NAMES:
            self._change(self._changes.put_long, self._writer, path)
        self._compact(observer)
        observer.link.heal(frames_left=self._random.randrange(4, 25))
        observer.link.delay_seconds = 0.002
        finish(observer, list_until_broken, observer)

    def _read_during_outage(self):
        """The link breaks at a random moment, and stays broken until everything has been read."""
        observer = self._random.choices(self._observers, [3 if observer.cache else 1 for observer in self._observers])[0]
        weights = {self._break_during_other_change: 2, self._break_after_other_change: 1}
        if observer.cache:
            weights |= {self._break_again_after_compaction: 2, self._break_during_own_changes: 3}
        begin = self._random.choices(list(weights), list(weights.values()))[0]
        print(f"  {observer.name}: {begin.__name__[1:]}")
        self._wait_idle()
        if self._random.random() < 0.7 or not observer.cache:
            self._check_tree(observer.name, observer.mount)
        begin(outage := Outage(observer, self._history))
        observer.link.break_now()
        self._record_history()
        self._judge(f"{observer.name} in an outage", outage.read_everything(reads_first=self._random.random() < 0.5))
        observer.link.heal()

    # ---- judging ----

    def _is_tolerated(self, answer):
        if answer.facts == {"names": ()}:
            return EMPTY_LISTING.accepts(not self._history.objection(answer._replace(facts={"kind": ABSENT})))
        return STALE_NAME.accepts(answer.facts == {"error": "ESTALE"} and self._history.has_lost_directory(answer.path, answer.floor))

    def _judge(self, name, answers):
        self.judged += len(answers)
        for answer in answers:
            if (objection := self._history.objection(answer)) and not self._is_tolerated(answer):
                self._objections[name, answer.call, answer.facts.get("error")].append(objection)

    def _report(self):
        kinds = self._objections.items()
        return "\n" + "\n".join(f"{name}, 1 of {len(texts)}, {text}" for (name, *_), texts in kinds for text in texts[:SHOWN_OBJECTIONS])

    def _wait_idle(self, ignore=()):
        """A mount reaches the revision of a key outside its prefix only when all of its watches have."""
        self._call(kv.put, b"/outside", b"")
        for mount in [self._writer] + [observer.mount for observer in self._observers]:
            mount.wait_idle(ignore)
        self._record_history()

    def _survey(self, mount, call, kind):
        paths = [path for path in self._history.paths() if kind in (None, self._history.newest(path)["kind"])]
        return [Answer(f"final {call.__name__}", path, self._history.revision, facts_of(call, mount.at(path))) for path in paths]

    def _check_tree(self, name, mount, opens_files=True, seconds=CONVERGENCE_SECONDS):
        """lstat comes first, because the other calls can repair its result."""
        surveys = [(calls.lstat, None), (calls.listdir, DIRECTORY)] + [(calls.readlink, LINK), (calls.read, FILE)] * opens_files
        deadline = time.monotonic() + seconds
        for call, kind in surveys:
            while any(map(self._history.objection, answers := self._survey(mount, call, kind))) and time.monotonic() < deadline:
                time.sleep(0.1)
            self._judge(name, answers)

    def _check_offline_cache(self, observer):
        copy = self._scratch / "copy"
        shutil.rmtree(copy, ignore_errors=True)
        copy.mkdir()
        shutil.copy2(observer.cache / "tree", copy)
        with FaultyLink(None) as link:
            link.is_refusing = True
            with self._mount(link.url, [f"keep={copy}"]) as mount:
                self._check_tree(f"the offline cache of {observer.name}", mount, seconds=0)

    def _has_same_number(self, name, found, expected):
        difference = found.facts.get("inode", 0) ^ expected.facts.get("inode", 0)
        return not difference or RENUMBERED.accepts(difference < GENERATIONS and (name, found.path) in self._held)

    def _check_identities(self, name, mount, fresh):
        """The history has neither inode numbers nor times, so a fresh mount is their oracle. etcd stores no times."""
        for found, expected in zip(self._survey(mount, identity, FILE), fresh, strict=True):
            self.judged += 1
            has_other_time = not self._is_etcd and found.facts.get("mtime") != expected.facts.get("mtime")
            if has_other_time or not self._has_same_number(name, found, expected):
                self._objections[name, found.call].append(f"/{found.path} has {found.facts}, but {expected.facts} on a fresh mount")

    def _check_convergence(self, is_last):
        self._wait_idle()
        with self._mount(self._cluster[0].client_url) as fresh:
            self._check_tree("a fresh mount", fresh, seconds=0)
            identities = self._survey(fresh, identity, FILE)
        self._check_tree("the writer", self._writer)
        self._check_identities("the writer", self._writer, identities)
        for observer in self._observers:
            self._check_tree(observer.name, observer.mount, observer.opens_files or is_last)
            self._check_identities(observer.name, observer.mount, identities)
            if observer.cache:
                self._check_offline_cache(observer)


def decode_event(message):
    """Returns (revision, key, Key or None) of an mvccpb.Event."""
    event = h2c.parse(message)
    fields = {number: values[0] for number, values in h2c.parse(event[2][0]).items()}
    return fields[3], fields[1].decode("latin-1"), None if event.get(1) else Key(fields.get(5, b""), fields[2], fields[3])
