# SPDX-License-Identifier: Apache-2.0
"""Real raftd processes on this machine: single members, clusters, clusters whose network can be cut."""

import contextlib
import os
import pathlib
import re
import subprocess
import sys
import threading

import pytest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "peers"))

import clocks  # noqa: E402
import h2c  # noqa: E402
import network  # noqa: E402
import servers  # noqa: E402
from waiting import POLL_SECONDS, wait_until  # noqa: E402

pytest.register_assert_rewrite("api.rate_limits", "command_lines", "ctl.data_commands", "divergence", "peer_frames")
pytest.register_assert_rewrite("publish.publishing", "publish.repositories")

# How often the tests that repeat themselves do: a handful always, more on demand (RAFTFS_ROUNDS=100).
ROUNDS_ASKED = int(os.environ.get("RAFTFS_ROUNDS", "0"))


def rounds(handful):
    return ROUNDS_ASKED or handful

START_SECONDS = servers.PATIENCE_SECONDS
ELECTION_SECONDS = 1  # raftd's default


class SteppedCluster(servers.Cluster):
    """
    A cluster whose Raft ticks come from the test. A tick is 4 s long, so real time adds hardly any: no election starts and no request times
    out because a process is slow. tick() advances the clock only when every running member has handled the previous tick.

    Whatever needs a heartbeat or an election needs ticks: start a member with wait=False, then call wait_ready() of the cluster.
    """

    TICK_SECONDS = 4  # less than the 5 s that a new connection has for its preface
    ELECTION_TICKS = 10
    ELECTION_SECONDS = ELECTION_TICKS * TICK_SECONDS
    REQUEST_SECONDS = 5 + 2 * ELECTION_SECONDS  # raftd's request timeout

    def __init__(self, program, n, directory, flags=(), **others):
        timers = [f"--heartbeat-interval={self.TICK_SECONDS * 1000}", f"--election-timeout={self.ELECTION_SECONDS * 1000}"]
        self.clock = clocks.Clock()
        self.joiners = []  # members that were added later
        self._advanced_seconds = 0
        super().__init__(program, n, directory, [*timers, *flags], clock=self.clock, **others)

    def close(self):
        try:
            super().close()
        finally:
            self.clock.close()

    def running(self):
        return [node for node in self.nodes + self.joiners if node.is_running() and not node.paused]

    def advance(self, seconds):
        """Advances the wall clock too, or raftd would hold writes until it has compared clocks. Raft counts a long advance as one tick."""
        self._advanced_seconds += seconds
        self.clock.advance(seconds)
        self.clock.set_wall_ahead(self._advanced_seconds)

    def settle(self):
        """Waits until each running member has run its event loop and has written its log."""
        for node in self.running():
            wait_until(f"{node} writes its log", lambda node=node: not node.is_running() or "log" not in node.counters()["pending"])

    def tick(self, count=1):
        if self.joiners:
            self.settle()  # a member that has just started gives up on joining after 5 s
        for _ in range(count):
            self.advance(self.TICK_SECONDS)
            self.settle()

    def tick_until(self, what, claim):
        """Returns the first true result of claim(), with one tick after each false one."""
        return wait_until(what, lambda: claim() or self.tick())

    @contextlib.contextmanager
    def ticking(self):
        """Ticks on a thread. Any call in the block can time out."""
        done = threading.Event()

        def run():
            while not done.wait(POLL_SECONDS):
                self.tick()

        thread = threading.Thread(target=run)
        thread.start()
        try:
            yield
        finally:
            done.set()
            thread.join()

    def wait_ready(self, nodes=None, seconds=servers.READY_SECONDS):
        """Ticks until the members (default: all) answer linearizable reads and name the same leader."""
        nodes = self.nodes if nodes is None else nodes
        with self.ticking():
            super().wait_ready(nodes, seconds)
        self.tick_until(f"{nodes} name one leader", lambda: leader_id_of(nodes))

    def assert_time_out(self, node, *calls):
        """Sends each (method, message) to a member without a quorum, and expects errors. Returns the seconds that passed on the clock."""
        with contextlib.ExitStack() as stack:
            begin, channels = self.clock.now(), [stack.enter_context(node.channel()) for _ in calls]
            for channel, (path, message) in zip(channels, calls, strict=True):
                channel.send(path, message)
            with self.ticking():
                for channel in channels:
                    with pytest.raises(h2c.CallFailed, match="answered without a message"):
                        channel.receive()
            return self.clock.now() - begin


def leader_id_of(nodes):
    """Returns the id of the leader that all of these members name, or 0."""
    named = {node.ids()[1] for node in nodes}
    return named.pop() if len(named) == 1 else 0


def terms(nodes):
    """The highest term that each has told of."""
    return [max(map(int, re.findall(r"role changed role=\S+ term=(\d+)", node.log_path.read_text(errors="replace")))) for node in nodes]


def refused(command, directory, environment=None):
    """The one line of a raftd that must not start."""
    done = subprocess.run(
        command, cwd=directory, capture_output=True, text=True, timeout=START_SECONDS, env={**os.environ, **(environment or {})}, check=False
    )
    assert done.returncode == 1, f"{command}: {done}"
    lines = done.stderr.splitlines()
    assert lines and lines[-1].startswith("raftd: "), done.stderr
    assert len([line for line in lines if line.startswith("raftd: ")]) == 1, done.stderr
    return lines[-1]


@pytest.fixture(scope="session")
def raftctl():
    program = pathlib.Path(os.environ.get("top_builddir", "."), "ctl", "raftctl").resolve()
    if not program.exists():
        pytest.skip("no raftctl: build it first")
    return program


@pytest.fixture
def node(raftd, tmp_path):
    """One ready member."""
    with servers.Node(raftd, tmp_path) as node:
        yield node


@pytest.fixture
def cluster(raftd, tmp_path):
    """Three ready members."""
    with servers.Cluster(raftd, 3, tmp_path) as cluster:
        yield cluster


@pytest.fixture
def stepped_cluster(raftd, tmp_path):
    """A SteppedCluster of three ready members."""
    with SteppedCluster(raftd, 3, tmp_path) as cluster:
        yield cluster


@pytest.fixture
def split_cluster(raftd, tmp_path):
    """Three ready members on hosts whose cables can be pulled."""
    reason = network.why_not()
    if reason:
        pytest.skip(reason)
    with network.Network(3) as net, servers.Cluster(raftd, 3, tmp_path, hosts=net.hosts) as cluster:
        yield cluster


@pytest.fixture
def network_of_five(raftd, tmp_path):
    """(a SteppedCluster of five ready members, the network between them)"""
    reason = network.why_not_one_way()
    if reason:
        pytest.skip(reason)
    with network.Network(5) as net, SteppedCluster(raftd, 5, tmp_path, hosts=net.hosts) as cluster:
        yield cluster, net
