# SPDX-License-Identifier: Apache-2.0
"""Runs everyday operations with the programs of one version, and reads their costs from the member's metrics."""

import collections
import concurrent.futures
import contextlib
import dataclasses
import fcntl
import itertools
import json
import os
import random
import statistics
import subprocess

import kv
import mounts
import raftctl
import scraping
import servers
import syncing
from waiting import PATIENCE_SECONDS, wait_until

METRICS = {
    "requests": ["grpc_server_msg_received_total"],  # also those on a stream, such as the creation of a watch
    "revisions": ["etcd_debugging_mvcc_current_revision"],
    "sent": ["etcd_network_client_grpc_received_bytes_total", "etcd_network_client_grpc_sent_bytes_total"],
    "history": ["raftd_store_memtable_bytes"],  # the memtable is never flushed here
}
VISITS = {"visits": ["index_visits", "record_reads"], "records": ["record_reads"]}  # in /debug/vars
COUNTERS = *METRICS, *VISITS
IDLE_COUNTERS = {"requests": "store_requests", "sent": "store_received_bytes"}  # of an idle mount, in .status/counters
IDLE_SIZES = {"20 B": 20, "100 kB": 100_000}
FILES_PER_DIRECTORY = 10
LARGE_FILE_BYTES = 15_000
SLOWDOWN = 30  # keeps the mount's timers out of the counts
KEEP_DELAY_SECONDS = 0.1  # after which the offline cache requests the progress of its watch
LOG_WINDOW = 120  # revisions that log --limit=10 reads at once
SAMPLES = 3  # of a small operation, whose count one late timer would double


def median(samples):
    return collections.Counter({counter: statistics.median_low(sample[counter] for sample in samples) for counter in COUNTERS})


@dataclasses.dataclass
class Cost:
    is_per_file: bool  # the job grows with the tree
    samples: list


class Bench:
    """A member, and a local tree of `count` files with `size` bytes each."""

    def __init__(self, programs, node, clock, count, size, unrelated):
        self.programs, self.node, self.clock, self.count, self.size = programs, node, clock, count, size
        self.unrelated = unrelated
        self.source = node.directory / "source"
        self.costs = {}
        self._random = random.Random(1)
        self._overhead = collections.Counter()  # of this module's own polls

    def text(self):
        return self._random.randbytes(self.size // 2).hex()

    def change_all(self):
        syncing.fill(self.source, {f"d{i // FILES_PER_DIRECTORY}/f{i % FILES_PER_DIRECTORY}": self.text() for i in range(self.count)})

    def change_one(self):
        (self.source / "d0/f0").write_text(self.text())

    def age(self):
        """Creates `unrelated` keys outside the tree, each in its own revision."""
        with self.node.channel() as channel:
            first = kv.revision(channel)
            for i in range(self.unrelated):
                kv.put(channel, b"/other/%d" % (first + i), b"")

    def totals(self):
        metrics = scraping.scrape(self.node.client_port)
        assert metrics("raftd_store_segments") == 0
        totals = {counter: int(sum(sum(metrics.all(name)) for name in names)) for counter, names in METRICS.items()}
        variables = self.node.counters()
        return collections.Counter(totals | {counter: sum(variables[name] for name in names) for counter, names in VISITS.items()})

    @contextlib.contextmanager
    def measuring(self, operation, is_per_file=False):
        self._overhead.clear()
        before = self.totals()
        yield
        self.add_sample(operation, self.totals() - before - self._overhead, is_per_file)

    def add_sample(self, operation, counts, is_per_file=False):
        self.costs.setdefault(operation, Cost(is_per_file, [])).samples.append(counts)

    def raftctl(self, name, *words):
        options = [f"--endpoints={self.node.client_url}", f"--command-timeout={PATIENCE_SECONDS}s"]
        done = subprocess.run([self.programs["raftctl"], name, *options, *words], capture_output=True, text=True, check=False)
        assert done.returncode == 0, done
        return done.stdout

    def publish(self, *options):
        return self.raftctl("publish", self.source, "/app", *options)

    def wait_reported(self, revision):
        """Waits for the report of the syncing host, which is the last step of an update."""
        request = kv.get_message(b"rollout:/app//host")

        def is_reported():
            response = self.node.call(kv.RANGE, request)
            self._overhead.update(requests=1, sent=len(request) + len(response), visits=2, records=1)
            return json.loads(kv.value_in(response) or "{}").get("revision", 0) >= revision

        wait_until(f"the host reports revision {revision}", is_reported)

    def mount(self, *options):
        return mounts.Mount(self.programs["raftfs"], self.node.client_url, [f"timeout={PATIENCE_SECONDS}", *options], clock=self.clock)

    @contextlib.contextmanager
    def mounted(self, *options):
        """Yields a function that runs a shell command in a new mount, and then waits until the mount is idle."""
        has_offline_cache = any(option.startswith("keep=") for option in options)
        with self.mount(*options) as mount:
            mount.wait_idle()
            with self.clock.slowed(SLOWDOWN):
                for _ in range(SAMPLES):
                    with self.measuring("poll"):
                        mount.pending()
                poll_cost = median(self.costs.pop("poll").samples)

                def is_idle(*ignored):
                    self._overhead += poll_cost
                    return mount.pending() <= {"delayed-invalidations", *ignored}

                def run(command):
                    variables = os.environ | {"SOURCE": str(self.source), "TEXT": self.text()}
                    subprocess.run(["sh", "-ec", command], cwd=mount.path, env=variables, stdout=subprocess.DEVNULL, check=True)
                    if has_offline_cache:
                        wait_until("only the offline cache is busy", lambda: is_idle("offline-cache"))
                        self.clock.advance(KEEP_DELAY_SECONDS)
                    wait_until("the mount is idle", is_idle)

                yield run


def measure_publish(bench):
    bench.change_all()
    with bench.measuring("publish a new tree", is_per_file=True):
        bench.publish()
    with bench.measuring("publish no change", is_per_file=True):
        bench.publish()
    bench.change_all()
    with bench.measuring("diff all files", is_per_file=True):
        bench.raftctl("diff", bench.source, "/app")
    with bench.measuring("publish all files", is_per_file=True):
        bench.publish()
    bench.change_one()
    with bench.measuring("publish --dry-run", is_per_file=True):
        bench.publish("--dry-run")
    with bench.measuring("publish one file", is_per_file=True):
        revision = raftctl.revision(bench.publish())
    with bench.measuring("revert one file"):
        bench.raftctl("revert", str(revision), "/app")


def measure_large_source(bench):
    """At the large size, publish and diff keep only the changed contents in memory."""
    source = bench.node.directory / "large"
    syncing.fill(source, {f"f{i}": LARGE_FILE_BYTES * "a" for i in range(bench.count)})
    bench.raftctl("publish", source, "/large")
    (source / "f0").write_text(LARGE_FILE_BYTES * "b")
    for command in "diff", "publish":
        with bench.measuring(f"{command} one of large files", is_per_file=True):
            bench.raftctl(command, source, "/large")


def measure_history(bench):
    def measure(operation, *words):
        with bench.measuring(operation, is_per_file=True):
            return bench.raftctl(*words, "/app")

    def edit():
        revision = kv.put(bench.node, b"/app/d0/f1", bench.text().encode())
        bench.age()
        return revision

    published = raftctl.revision(bench.publish())
    edit()
    measure("rollout --history, after an edit", "rollout", "--history")
    measure("log", "log")
    measure("undo --edits", "undo", "--edits")
    measure("revert an old revision", "revert", str(edit()))
    edit()
    measure("publish after an edit", "publish", bench.source)
    bench.age()
    measure("undo", "undo")
    measure("revert --to", "revert", f"--to={published}")


def measure_log_limit(bench):
    """The older history of each path grows with the unrelated keys."""
    with bench.node.channel() as channel:
        for key in b"/quiet/file", b"/busy/file":
            for _ in range(LOG_WINDOW + bench.unrelated):
                kv.put(channel, key, b"")
    for operation, path in ("log --limit", "/busy"), ("log --limit, changed long ago", "/quiet/file"):
        with bench.measuring(operation):
            bench.raftctl("log", "--limit=10", path)


def measure_sync(bench):
    for operation in "sync --once, a new tree", "sync --once, no change":
        with bench.measuring(operation, is_per_file=True):
            bench.raftctl("sync", "/app", bench.node.directory / "once", "--once")
    with bench.clock.slowed(SLOWDOWN):
        host = syncing.Sync(bench.node, bench.node.directory, "host", program=bench.programs["raftctl"], clock=bench.clock)
        with contextlib.closing(host):
            bench.wait_reported(1)
            for _ in range(SAMPLES):
                with bench.measuring("put one file, with a sync"):
                    bench.wait_reported(kv.put(bench.node, b"/app/d0/f0", bench.text().encode()))
            bench.change_all()
            with bench.measuring("publish over an edit, with a sync", is_per_file=True):
                bench.wait_reported(raftctl.revision(bench.publish()))
            with bench.measuring("rollout"):
                bench.raftctl("rollout", "/app")


def measure_mount(bench):
    def measure(operation, command, is_per_file=False):
        for directory in range(1 if is_per_file else SAMPLES):
            with bench.measuring(operation, is_per_file):
                run(f"DIR=app/d{directory}; {command}")

    with bench.mounted() as run:
        measure("cat", "cat $DIR/f0")
        measure("ls -lR", "ls -lR app", is_per_file=True)
        measure("grep -r", "grep -r . app", is_per_file=True)
        measure("grep -r, cached", "grep -r . app")
        bench.change_all()
        with bench.measuring("publish all files, with a mount", is_per_file=True):
            bench.publish()
            run(":")
    with bench.mounted() as run:
        run("cat app/d[012]/*")
        measure("cat, linearizable", "cat .linearizable/$DIR/f0")
        measure("echo > file", "echo $TEXT >$DIR/f1")
        measure("echo >> file", "echo line >>$DIR/f2")
        measure("echo > new", "echo $TEXT >$DIR/new")
        measure("echo > tmp; mv tmp file", "echo $TEXT >$DIR/tmp; mv $DIR/tmp $DIR/f3")
        measure("sed -i", "sed -i s/./x/ $DIR/f4")
        measure("mkdir; rmdir", "mkdir $DIR/dir; rmdir $DIR/dir")
        run("mkdir app/d0/empty app/d1/empty app/d2/empty")
        measure("mv an empty directory", "mv $DIR/empty $DIR/moved")
        run("rmdir app/d[012]/moved")
        measure("cp -r", 'cp -r "$SOURCE" copy', is_per_file=True)
        measure("mv a tree, and back", "mv copy moved; mv moved copy", is_per_file=True)
        measure("rm -r", "rm -r copy", is_per_file=True)
        measure("flock", "flock $DIR/f5 true")
        old, new = (kv.put(bench.node, b"/other/revision", b"") for _ in range(2))
        measure("cat, in a revision", f"cat .revisions/{old}/$DIR/f0")
        measure("diff -r of two revisions", f"diff -r .revisions/{old}/app .revisions/{new}/app", is_per_file=True)


def measure_leases(bench):
    """Each sample has a lease of its own."""
    calls = {
        "mkdir": "mkdir $LEASE",
        "echo > ttl": "echo 600 >$LEASE/ttl",
        "echo > keys/file": "echo $TEXT >$LEASE/keys/$FILE",
        "touch keepalive": "touch $LEASE/keepalive",
        "echo > keepalive": "echo >$LEASE/keepalive",
        "cat remaining": "cat $LEASE/remaining",
        "ls keys": "ls $LEASE/keys/app/d0",
        "rm keys/file": "rm $LEASE/keys/$FILE",
        "rmdir": "rmdir $LEASE",
    }
    with bench.mounted() as run:
        for operation, command in calls.items():
            for sample in range(SAMPLES):
                with bench.measuring(f".leases: {operation}"):
                    run(f"LEASE=.leases/l{sample} FILE=app/d0/l{sample}; {command}")


def measure_mount_options(bench):
    for name, option in ("keep=", f"keep={bench.node.directory}/kept"), ("inotify", "inotify"):
        with bench.mounted(option) as run:
            with bench.measuring(f"grep -r, {name}", is_per_file=True):
                run("grep -r . app")
            for directory in range(SAMPLES):
                with bench.measuring(f"echo > file, {name}"):
                    run(f"echo $TEXT >app/d{directory}/f1")
                with bench.measuring(f"put one file; cat, {name}"):
                    kv.put(bench.node, b"/app/d%d/f2" % directory, bench.text().encode())
                    run(":")
                    run(f"cat app/d{directory}/f2")


def measure_lock_waiters(bench):
    """There is one waiter for each directory of the tree. Each appends a line while it holds the lock."""
    count = bench.count // FILES_PER_DIRECTORY

    def take():
        with open(mount.at("jobs"), "ab") as file:
            fcntl.flock(file, fcntl.LOCK_EX)
            file.write(b"done\n")

    with bench.mount() as mount, concurrent.futures.ThreadPoolExecutor(count) as pool:
        mount.wait_idle()
        with bench.clock.slowed(SLOWDOWN), bench.measuring("flock, with waiters", is_per_file=True):
            with open(mount.at("jobs"), "wb") as holder:
                fcntl.flock(holder, fcntl.LOCK_EX)
                waiters = [pool.submit(take) for _ in range(count)]
                wait_until("all are blocked", lambda: mount.counters()["blocked_calls"] == count)
            for waiter in waiters:
                waiter.result(PATIENCE_SECONDS)


def measure_offline_cache(bench):
    """The mount saves the cache when its download has ended. Waiting for that file sends no request."""
    saved = bench.node.directory / "restart-kept/tree"

    def saved_inode():
        return saved.stat().st_ino if saved.exists() else None

    for operation in "first start, keep=", "restart, keep=":
        before = saved_inode()
        with bench.measuring(operation, is_per_file=True), bench.mount("prefix=/app", f"keep={saved.parent}"):
            wait_until("the cache is saved", lambda before=before: saved_inode() != before)


class IdleMount:
    """A mount that no program uses. Its costs are its own requests and the bytes that it receives."""

    def __init__(self, mount):
        self.mount, self._polls = mount, 0
        samples = []
        for _ in range(SAMPLES):
            before = self._counters()
            mount.pending()
            samples.append(self._counters() - before)
        self._poll_cost = median(samples)

    def _counters(self):
        counters = self.mount.counters()
        return collections.Counter({counter: counters[name] for counter, name in IDLE_COUNTERS.items()})

    def _has_caught_up(self):
        self._polls += 1
        return self.mount.pending() <= {"delayed-invalidations", "offline-cache"}

    def totals(self):
        """Waits for the events so far, and returns the costs without those of that wait."""
        wait_until("the idle mount has caught up", self._has_caught_up)
        totals = self._counters()
        totals.subtract({counter: self._polls * count for counter, count in self._poll_cost.items()})
        return totals


def measure_idle_mounts(bench):
    """Another machine changes a directory that both mounts have listed. Each command is one revision, so no count depends on timing."""
    commands = {"save": "dd if=$CONTENT bs=1M status=none >$DIR/f", "rename": "mv $DIR/f $DIR/g", "move a tree": "mv $DIR $DIR.moved"}
    options = {"inotify": "inotify", "keep=": f"keep={bench.node.directory}/idle-kept"}
    with contextlib.ExitStack() as stack:
        started = {name: stack.enter_context(bench.mount(option)) for name, option in options.items()}
        for mount in started.values():
            mount.wait_idle()
        run = stack.enter_context(bench.mounted())
        idle = {name: IdleMount(mount) for name, mount in started.items()}
        for (label, size), sample in itertools.product(IDLE_SIZES.items(), range(SAMPLES)):
            (content := bench.node.directory / "content").write_bytes(size * b"x")
            directory = f"idle-{size}-{sample}"
            run(f"mkdir {directory}; echo >{directory}/f")
            for each in idle.values():
                each.totals()
                os.listdir(each.mount.at(directory))
            for operation, command in commands.items():
                before = {name: each.totals() for name, each in idle.items()}
                run(f"DIR={directory} CONTENT={content}; {command}")
                for name, each in idle.items():
                    bench.add_sample(f"idle {name}, {operation}, {label}", each.totals() - before[name])


MAIN_PARTS = measure_publish, measure_sync, measure_mount, measure_offline_cache
ALL_PARTS = measure_publish, measure_history, measure_sync, measure_mount, measure_leases, measure_mount_options, measure_idle_mounts
ALL_PARTS += measure_lock_waiters, measure_offline_cache, measure_large_source, measure_log_limit


def measure(programs, directory, clock, count, size, unrelated, parts):
    """Returns {operation: Cost}. `programs` has the paths of raftd, raftfs and raftctl."""
    directory.mkdir()
    with servers.Node(programs["raftd"], directory, flags=[f"--memtable-bytes={64 << 20}"]) as node:
        servers.wait_version_raised([node])
        bench = Bench(programs, node, clock, count, size, unrelated)
        for measure_part in parts:
            bench.age()
            measure_part(bench)
        return bench.costs
