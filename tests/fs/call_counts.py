# SPDX-License-Identifier: Apache-2.0
"""Counts the requests of a mount, and holds selected ones."""

import contextlib
import socket
import threading

import relays
from conftest import wait_until
from h2c import DATA, HEADERS, PREFACE
from timers import catch_up


class CountingProxy(relays.Relay):
    """Passes bytes on to a server and counts the gRPC calls in them: a HEADERS frame of a client begins one."""

    def __init__(self, port, clock):
        self.calls = 0
        self.seconds_a_page = 0  # by which each request for the directory d advances the clock
        self._clock = clock
        self._lock = threading.Lock()
        self._held_call = self._held_stream = self._held_bytes = None
        self._held = []  # (socket, DATA frame)
        super().__init__(port)

    def _forward_requests(self, client, server):
        server.sendall(client.recv(len(PREFACE), socket.MSG_WAITALL))
        for head, payload in relays.http2_frames(client):
            with self._lock:
                self._pass_frame(server, head + payload, kind=head[3], stream=head[5:])

    def _pass_frame(self, server, frame, kind, stream):
        if kind == HEADERS:
            self.calls += 1
            if self.calls == self._held_call:
                self._held_stream = stream
        if kind == DATA and b"/d/" in frame:  # not for probes, whose number depends on the clock
            self._clock.advance(self.seconds_a_page)
        if kind == DATA and self._held_bytes and self._held_bytes in frame:
            self._held_stream = stream
        if kind == DATA and stream == self._held_stream:
            self._held.append((server, frame))
        else:
            server.sendall(frame)

    @contextlib.contextmanager
    def holding(self, nth=0, containing=None):
        """Holds the nth request from now, or one with these bytes, until the block ends. Yields a function that waits for it."""
        self._held_call, self._held_bytes = self.calls + nth, containing
        try:
            yield lambda: wait_until("the call is held", lambda: self._held)
        finally:
            with self._lock:
                self._held_call = self._held_stream = self._held_bytes = None
                while self._held:
                    server, frame = self._held.pop(0)
                    server.sendall(frame)

    def is_holding(self):
        return bool(self._held)

    def close(self):
        """Leaves the connections open, because the fixture mount_on unmounts later."""
        self.stop_listening()


@contextlib.contextmanager
def counting(mount, slowdown=30):
    """Yields a dict that holds, after the block, how much each counter of the mount grew. The slowed clock keeps timers out of it."""
    cost = {}
    catch_up(mount)
    with mount.clock.slowed(slowdown):
        before = mount.counters()
        yield cost
        cost |= {name: value - before[name] for name, value in mount.counters().items()}
