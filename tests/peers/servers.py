# SPDX-License-Identifier: Apache-2.0
"""Servers with etcd's flags as processes of a test: single members and clusters on free ports of 127.0.0.1.

    with Cluster(find_raftd(), 3, directory) as cluster:
        cluster.leader().kill9()
        cluster.wait_ready(cluster.running())

Works with raftd and with any etcd. A Node keeps its ports, data and log (DIRECTORY/NAME.data, NAME.log) over restarts. Only processes
that were started here are ever signalled, by their pid; they die with the test run, however that ends.
"""

import contextlib
import ctypes
import functools
import glob
import http.client
import json
import os
import pathlib
import random
import re
import shutil
import signal
import socket
import subprocess
import time

import certificates
import clocks
import h2c
from waiting import PATIENCE_SECONDS, wait_until

READY_SECONDS = STOP_SECONDS = PATIENCE_SECONDS
CALL_SECONDS = PATIENCE_SECONDS
POLL_SECONDS = 5  # for one question among many
RANGE = "/etcdserverpb.KV/Range"
STATUS = "/etcdserverpb.Maintenance/Status"
VERSION_RAISED = "(?:cluster version raised|all members know what is new)"  # a regular expression; the second text is release 0.2.0's
LEVEL = 10  # LEVEL_NOW (raftd/state/members/cluster_version.h)
PR_SET_PDEATHSIG = 1
# Below the kernel's range for outgoing connections, so that a port stays free while its node is down; above those that take_port is asked for.
PORTS = range(25000, 32000)
# It begins with the words, for a log can have lines of megabytes.
# UBSan writes "FILE:LINE:COLUMN: runtime error". Go writes "panic: runtime error", as a removed etcd can while it stops.
FINDING = re.compile(r"(ERROR: \w+Sanitizer|WARNING: ThreadSanitizer|(?<!panic: )runtime error: |invariant broken: |a system call was refused ).*")

CAP_SYS_PTRACE = 19  # root lacks it in a plain container
_capabilities = int(re.search(r"CapEff:\s+(\w+)", pathlib.Path("/proc/self/status").read_text())[1], 16)
# Of a raftd whose open files or system calls a test looks at: others of its user may not, unless it says so.
LOOKED_INTO = [] if _capabilities >> CAP_SYS_PTRACE & 1 else ["--sandbox=false"]

_libc = ctypes.CDLL(None, use_errno=True)
_claims = {}  # port: socket; those that this process was given


class ServerError(Exception):
    """A server did not do what a test needs of it; carries the end of its log."""


def find_raftd():
    """The raftd to test: $RAFTD, else the one of the build directory; None if there is none."""
    places = [os.environ.get("RAFTD"), os.path.join(os.environ.get("top_builddir", "."), "raftd", "raftd"), "raftd/raftd"]
    return first_program(places)


@functools.cache
def is_sanitized(program):
    return any(name in pathlib.Path(program).read_bytes() for name in (b"__asan_", b"__tsan_"))


def peers_directory():
    """Where tests/peers/build is told to put its programs: $PEERS, else a cache directory."""
    cache = os.environ.get("XDG_CACHE_HOME") or os.path.expanduser("~/.cache")
    return os.environ.get("PEERS") or os.path.join(cache, "raftfs-peers")


def find_peer(name):
    """A program built by tests/peers/build, e.g. "etcd-3.7.1"; None if it is not there."""
    return first_program([os.path.join(peers_directory(), name)])


def first_program(places):
    for place in places:
        if place and os.path.isfile(place) and os.access(place, os.X_OK):
            return os.path.abspath(place)
    return None


def _claim(port):
    """
    No test gets it again while this process lives: a server that is down for a while must find its port when it comes back. Tests run side
    by side, so a name that is gone with its process says which are taken.
    """
    claim = socket.socket(socket.AF_UNIX)
    try:
        claim.bind(f"\0raftfs-test-port-{port}")
        with socket.socket() as probe:
            probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            probe.bind(("127.0.0.1", port))
    except OSError:
        claim.close()
        return False
    _claims[port] = claim
    return True


def free_port():
    """One that nothing listens on."""
    for port in random.Random().sample(PORTS, len(PORTS)):  # not the seeded generator, which all test files share
        if _claim(port):
            return port
    raise ServerError("no free port")


def take_port(port):
    """That very one, which stands in data: waits while another test has it."""
    deadline = time.monotonic() + PATIENCE_SECONDS
    while port not in _claims and not _claim(port):
        if time.monotonic() > deadline:
            raise ServerError(f"port {port} is taken")
        time.sleep(0.1)
    return port


def die_with_parent():
    _libc.prctl(PR_SET_PDEATHSIG, signal.SIGKILL)


def bytes_in(directory):
    """Of the files in there; what goes away while one looks does not count, nor does a directory that is not there."""
    total = 0
    for name in glob.glob("*", root_dir=directory):
        with contextlib.suppress(FileNotFoundError):
            info = (directory / name).stat()
            total += min(info.st_size, info.st_blocks * 512)  # segments are sparse files
    return total


def tls_flags(ca, pair):
    """For clients and members, with what both sides must show."""
    files = {"cert-file": pair.cert, "key-file": pair.key, "trusted-ca-file": ca.cert}
    flags = [f"--{prefix}{flag}={path}" for prefix in ("", "peer-") for flag, path in files.items()]
    return [*flags, "--client-cert-auth", "--peer-client-cert-auth"]


class Node:
    """
    One member. Life: start, any of stop/kill9/pause/resume, start again; close() at the end. ca, a certificates.Authority: with TLS for clients
    and members, all of whom need a certificate of that CA.
    """

    def __init__(self, program, directory, name="n0", flags=(), token="raftfs-test", peer_port=None, host=None, ca=None, clock=None):
        self.program = program
        self.directory = pathlib.Path(directory)
        self.name = name
        self.flags = list(flags) + (tls_flags(ca, ca.issue(name)) if ca else [])
        self.ca = ca
        self.tls = certificates.client_context(ca, ca.issue(f"client of {name}")) if ca else None
        self.token = token
        self.host = host  # a network.Host to live on; None: this one
        self.environment = {}  # beside the test's own, which has no ETCD_ in it
        self.clock = clock  # a clocks.Clock; None: the default one
        self.metadata = {}  # of each call, such as a token
        self.client_port = free_port()
        self.peer_port = peer_port or free_port()
        self.initial_cluster = f"{name}={self.peer_url}"
        self.state = "new"
        self.process = None
        self.paused = False

    def __repr__(self):
        return f"<{os.path.basename(self.program)} {self.name} pid={self.pid}>"

    @property
    def scheme(self):
        return "https" if self.tls else "http"

    @property
    def client_url(self):
        """A host of its own is not reached by TCP from here, whether cut off or not: by a Unix socket it is."""
        return f"unix://{self.socket_path}" if self.host else f"{self.scheme}://127.0.0.1:{self.client_port}"

    @property
    def socket_path(self):
        return self.directory / f"{self.name}.sock"

    @property
    def peer_url(self):
        return f"{self.scheme}://{self.host.address if self.host else '127.0.0.1'}:{self.peer_port}"

    @property
    def data_dir(self):
        return self.directory / f"{self.name}.data"

    @property
    def log_path(self):
        return self.directory / f"{self.name}.log"

    @property
    def pid(self):
        return self.process.pid if self.process else None

    def is_running(self):
        return self.process is not None and self.process.poll() is None

    def command(self):
        """The whole command line; also what to print so that a failure can be repeated by hand."""
        return [
            self.program,
            *("--name", self.name, "--data-dir", str(self.data_dir)),
            *("--listen-client-urls", self.client_url, "--advertise-client-urls", self.client_url),
            *("--listen-peer-urls", self.peer_url, "--initial-advertise-peer-urls", self.peer_url),
            *("--initial-cluster", self.initial_cluster, "--initial-cluster-state", self.state),
            *("--initial-cluster-token", self.token),
            *self.flags,
        ]

    def start(self, wait=True):
        """Start the process; with wait also until it answers a linearizable read (a lone member of a cluster would never)."""
        if self.is_running():
            raise ServerError(f"{self.name} is running")
        environment = {k: v for k, v in os.environ.items() if not k.startswith("ETCD_")} | self.environment
        environment = clocks.environment(self.clock, environment)
        prepare = self._before_exec if self._needs_fork() else None
        with open(self.log_path, "ab") as log:
            self.process = subprocess.Popen(
                self.command(), stdin=subprocess.DEVNULL, stdout=log, stderr=log, env=environment, preexec_fn=prepare
            )
        self.paused = False
        if wait:
            self.wait_ready()

    def _needs_fork(self):
        """Without _before_exec, Python uses the much cheaper vfork. In the PID namespace of tests/isolate, no process outlives the test."""
        return self.host or "RAFTFS_PID_NAMESPACE" not in os.environ

    def _before_exec(self):
        die_with_parent()
        if self.host:
            self.host.enter()

    def stop(self):
        """SIGTERM, and its exit status; a server that ignores it is killed and reported."""
        if not self.is_running():
            return self.process.returncode if self.process else None
        self.resume()
        self.process.terminate()
        try:
            return self.process.wait(STOP_SECONDS)
        except subprocess.TimeoutExpired:
            self.kill9()
            raise ServerError(f"{self.name} did not end within {STOP_SECONDS} s of SIGTERM{self.log_tail()}") from None

    def kill9(self):
        if self.is_running():
            self.process.kill()
            self.process.wait()

    def pause(self):
        """SIGSTOP: the process holds its sockets and does nothing, as a stalled machine does."""
        self.process.send_signal(signal.SIGSTOP)
        self.paused = True

    def resume(self):
        if self.paused:
            self.process.send_signal(signal.SIGCONT)
        self.paused = False

    def close(self):
        """End the process without ceremony; data and log stay until the directory goes. What a sanitizer had to say fails the test."""
        self.kill9()
        found = FINDING.search(self.log_path.read_text(errors="replace")) if self.log_path.exists() else None
        if found:
            raise ServerError(f"{self.name}: {found[0]}{self.log_tail(60)}")

    def wipe(self):
        """Forget all data of a node that is not running."""
        if self.is_running():
            raise ServerError(f"{self.name} is running")
        shutil.rmtree(self.data_dir, ignore_errors=True)

    def __enter__(self):
        self.start()
        return self

    def __exit__(self, *_):
        self.close()

    def channel(self, timeout_seconds=CALL_SECONDS):
        """A connection for many calls; h2c.CallFailed if there is none."""
        place = (self.socket_path, None) if self.host else ("127.0.0.1", self.client_port)
        try:
            channel = h2c.Channel(*place, timeout_seconds, tls=None if self.host else self.tls)
        except OSError as error:
            raise h2c.CallFailed(f"{self.name}: {error}") from error
        channel.metadata |= self.metadata
        return channel

    def can_connect(self):
        try:
            self.channel(1).close()
            return True
        except h2c.CallFailed:
            return False

    def call(self, path, message=b"", timeout_seconds=CALL_SECONDS):
        """One gRPC call on a connection of its own; h2c.CallFailed when it fails."""
        with self.channel(timeout_seconds) as channel:
            return channel.call(path, message)

    def is_ready(self):
        """Does it answer a linearizable read?"""
        try:
            self.call(RANGE, h2c.field(1, "ready?"), POLL_SECONDS)
            return True
        except h2c.CallFailed:
            return False

    def wait_ready(self, seconds=READY_SECONDS):
        deadline = time.monotonic() + seconds
        while not self.is_ready():
            if not self.is_running():
                raise ServerError(f"{self.name} ended with status {self.process.returncode}{self.log_tail()}")
            if time.monotonic() > deadline:
                raise ServerError(f"{self.name} is not ready after {seconds} s{self.log_tail()}")
            time.sleep(0.05)

    def ids(self, timeout_seconds=CALL_SECONDS):
        """(its own, that of the leader it knows of: 0 for none). Maintenance.Status: header = 1 {member_id = 2}, leader = 4."""
        status = h2c.parse(self.call(STATUS, timeout_seconds=timeout_seconds))
        return h2c.parse(status[1][0])[2][0], status.get(4, [0])[0]

    def is_leader(self):
        """By its own account."""
        try:
            member, leader = self.ids(POLL_SECONDS)
        except h2c.CallFailed:
            return False
        return member == leader

    def counters(self):
        """Returns /debug/vars of a raftd."""
        with socket.socket(socket.AF_UNIX if self.host else socket.AF_INET) as plain:
            plain.settimeout(CALL_SECONDS)
            plain.connect(str(self.socket_path) if self.host else ("127.0.0.1", self.client_port))
            with self._http_tls.wrap_socket(plain, server_hostname="127.0.0.1") if self.tls and not self.host else plain as sock:
                sock.sendall(b"GET /debug/vars HTTP/1.1\r\nHost: raftd\r\n\r\n")
                with http.client.HTTPResponse(sock) as response:
                    response.begin()
                    return json.load(response)

    @functools.cached_property
    def _http_tls(self):
        return certificates.client_context(self.ca, self.ca.issue(f"probe of {self.name}"), protocols=["http/1.1"])

    def wait_idle(self):
        """Waits until this raftd has applied its whole log and has no checkpoint, compaction or snapshot in progress."""
        wait_idle([self])

    def cpu_seconds(self):
        """User and system time that the process has used."""
        after_name = pathlib.Path(f"/proc/{self.pid}/stat").read_text().rsplit(")", 1)[1].split()
        return (int(after_name[11]) + int(after_name[12])) / os.sysconf("SC_CLK_TCK")

    def rss_bytes(self):
        """0 under a sanitizer: it keeps what is freed, so its memory says nothing of what is held."""
        if is_sanitized(self.program):
            return 0
        return int(re.search(r"VmRSS:\s+(\d+)", pathlib.Path(f"/proc/{self.pid}/status").read_text())[1]) * 1024

    def own_bytes(self):
        """As rss_bytes, without pages of files that it maps: the kernel takes those back when it needs them."""
        if is_sanitized(self.program):
            return 0
        return int(re.search(r"RssAnon:\s+(\d+)", pathlib.Path(f"/proc/{self.pid}/status").read_text())[1]) * 1024

    def files(self, pattern):
        """Paths in its data directory that match, sorted. A member removes files and whole stores while one looks: pathlib fails then."""
        return sorted(self.data_dir / name for name in glob.glob(pattern, root_dir=self.data_dir, recursive=True))

    def log_tail(self, lines=15):
        text = self.log_path.read_text(errors="replace") if self.log_path.exists() else ""
        return "\n" + " ".join(map(str, self.command())) + "\n" + "\n".join(text.splitlines()[-lines:])


def wait_idle(nodes):
    """Waits until the raftd processes have applied the same entries and have no background work."""
    states = []

    def are_idle():
        states[:] = [node.counters() for node in nodes]
        return len({state["applied_index"] for state in states}) == 1 and not any(state["pending"] for state in states)

    wait_until(lambda: f"{nodes} are idle: {states}", are_idle)


def wait_version_raised(nodes, level=None):
    """Waits until the members have raised the cluster version, which enables the features that earlier releases lack. level=None: to any."""
    raised = re.compile(f"{VERSION_RAISED}.* (?:cluster_version|level)={level or ''}")
    wait_until("the cluster version is raised", lambda: all(raised.search(node.log_path.read_text()) for node in nodes))


@contextlib.contextmanager
def truncating_log(nodes, in_flight=10):
    """Waits after the block until the logs no longer reach back to its start. Members truncate them at a tick, not at a write."""
    last = max(node.counters()["applied_index"] for node in nodes) + in_flight
    yield
    wait_until("the logs are truncated", lambda: all(node.counters()["first_index"] > last for node in nodes))


class Cluster:
    """N members that know each other from the start, named n0, n1, ...; each on its host, where hosts are given. kind: of Node."""

    def __init__(self, program, n, directory, flags=(), token="raftfs-test", hosts=None, kind=Node, ca=None, clock=None):
        self.nodes = [kind(program, directory, f"n{i}", flags, token, host=hosts[i] if hosts else None, ca=ca) for i in range(n)]
        initial = ",".join(node.initial_cluster for node in self.nodes)
        for node in self.nodes:
            node.initial_cluster = initial
            node.clock = clock

    def start(self):
        for node in self.nodes:
            node.start(wait=False)
        self.wait_ready()

    def stop(self):
        for node in self.nodes:
            node.stop()

    def close(self):
        failed = None
        for node in self.nodes:
            try:
                node.close()
            except ServerError as error:
                failed = error
        if failed:
            raise failed

    def __enter__(self):
        try:
            self.start()
        except BaseException:
            self.close()
            raise
        return self

    def __exit__(self, *_):
        self.close()

    def __getitem__(self, i):
        return self.nodes[i]

    def __iter__(self):
        return iter(self.nodes)

    def running(self):
        return [node for node in self.nodes if node.is_running() and not node.paused]

    def wait_ready(self, nodes=None, seconds=READY_SECONDS):
        """Until every one of the nodes (default: all) answers linearizable reads."""
        for node in self.nodes if nodes is None else nodes:
            node.wait_ready(seconds)

    def wait_idle(self):
        """Waits until all running members have applied the same entries and have no background work."""
        wait_idle(self.running())

    def leader(self, seconds=READY_SECONDS):
        """The running member that claims to lead, waiting for an election to end."""
        deadline = time.monotonic() + seconds
        while True:
            for node in self.running():
                if node.is_leader():
                    return node
            if time.monotonic() > deadline:
                raise ServerError(f"no leader after {seconds} s")
            time.sleep(0.05)

    def followers(self):
        leader = self.leader()
        return [node for node in self.running() if node is not leader]

    def endpoints(self):
        """For etcdctl --endpoints."""
        return ",".join(node.client_url for node in self.nodes)

    def cpu_seconds(self):
        return sum(node.cpu_seconds() for node in self.running())

    def rss_bytes(self):
        return [node.rss_bytes() for node in self.running()]


def without_quorum(program, directory, flags=(), clock=None):
    """Returns a stopped member that has caught up once, and whose peer stays down. It gets the flags for its next start."""
    with Cluster(program, 2, directory, clock=clock) as cluster:
        node = cluster.followers()[0]
        node.stop()
        cluster.running()[0].kill9()
    node.flags += flags
    return node
