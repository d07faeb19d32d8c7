# SPDX-License-Identifier: Apache-2.0
"""A clock that follows the members: their timers fire sooner than in real time, but not while one of them is held up.

    with paced(servers.Cluster(raftd, 3, tmp_path)) as cluster:
        cluster.pacer.wait(5)       # five seconds of the members' time, tick by tick

The clock runs at a tenth of real time. A thread adds one Raft tick whenever all running members respond and none waits for its disk.
"""

import contextlib
import http.client
import threading

import clocks
import servers
from waiting import wait_until

TICK_SECONDS = 0.1  # raftd's default heartbeat interval
PAUSE_SECONDS = 0.02  # between two ticks, in real time
SLOWDOWN = 10
DISK_WORK = {"log", "checkpoint", "storage"}


class Pacer:
    """Gives the nodes, before their start, one clock. It ticks while the pacer is entered, and at each call of tick()."""

    def __init__(self, nodes):
        self.clock = clocks.Clock()
        self.clock.set_slowdown(SLOWDOWN)
        self.nodes = []
        self.stalled = set()  # nodes whose disk work is not waited for
        self._syncs = {}  # WAL syncs per node at the previous poll
        self._stop = threading.Event()
        for node in nodes:
            self.add(node)

    def add(self, node):
        node.clock = self.clock
        self.nodes.append(node)

    def _keeps_up(self, node):
        try:
            counters = node.counters()
        except (OSError, http.client.HTTPException):  # it is starting or ending
            return False
        pending = DISK_WORK.intersection(counters["pending"])
        if counters["wal_syncs"] != self._syncs.get(node):
            pending.discard("log")  # under load it is nearly always pending
        self._syncs[node] = counters["wal_syncs"]
        return node in self.stalled or not pending

    def tick(self):
        """Returns false, and leaves the clock alone, if a member is behind."""
        if not all(self._keeps_up(node) for node in self.nodes if node.is_running() and not node.paused):
            return False
        self.clock.advance(TICK_SECONDS)
        return True

    def wait(self, seconds):
        end = self.clock.now() + seconds
        wait_until(f"{seconds} s have passed for the members", lambda: self.clock.now() >= end)

    def _run(self):
        while not self._stop.wait(PAUSE_SECONDS):
            self.tick()

    def __enter__(self):
        self._stop.clear()
        self._thread = threading.Thread(target=self._run, daemon=True)
        self._thread.start()
        return self

    def __exit__(self, *_):
        self._stop.set()
        self._thread.join()

    def stop(self):
        """Stops the ticks permanently. The clock follows real time afterwards."""
        self.__exit__()
        self.clock.set_slowdown(1)

    @contextlib.contextmanager
    def held(self):
        """Stops the ticks of an entered pacer, and nearly stops the clock."""
        self.__exit__()
        with self.clock.slowed():
            yield
        self.__enter__()


@contextlib.contextmanager
def paced(server):
    """Starts a Cluster or a Node with a Pacer as its attribute `pacer`, and closes it."""
    server.pacer = Pacer(server if isinstance(server, servers.Cluster) else [server])
    with contextlib.closing(server.pacer.clock), server.pacer, server:
        yield server
