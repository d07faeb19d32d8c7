# SPDX-License-Identifier: Apache-2.0
"""Counts the requests of a mount, and holds selected ones."""

import contextlib
import socket
import threading

from conftest import wait_until
from timers import catch_up

DATA, HEADERS = 0, 1
PREFACE_BYTES, FRAME_HEAD_BYTES = 24, 9


class CountingProxy:
    """Passes bytes on to a server and counts the gRPC calls in them: a HEADERS frame of a client begins one."""

    def __init__(self, port, clock):
        self.calls = 0
        self.seconds_a_page = 0  # by which each request for the directory d advances the clock
        self._clock = clock
        self._lock = threading.Lock()
        self._held_call = self._held_stream = self._held_bytes = None
        self._held = []  # (socket, DATA frame)
        self._target = port
        self._listener = socket.create_server(("127.0.0.1", 0))
        self.port = self._listener.getsockname()[1]
        threading.Thread(target=self._accept, daemon=True).start()

    def _accept(self):
        while True:
            try:
                client, _ = self._listener.accept()
            except OSError:
                return
            server = socket.create_connection(("127.0.0.1", self._target))
            for end in (client, server):
                end.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            threading.Thread(target=self._pass_requests, args=(client, server), daemon=True).start()
            threading.Thread(target=self._pass_responses, args=(server, client), daemon=True).start()

    @staticmethod
    def _pass_responses(server, client):
        with client, contextlib.suppress(OSError):
            while chunk := server.recv(65536):
                client.sendall(chunk)

    def _pass_requests(self, client, server):
        with server, client.makefile("rb") as source, contextlib.suppress(OSError):
            server.sendall(source.read(PREFACE_BYTES))
            while head := source.read(FRAME_HEAD_BYTES):
                frame = head + source.read(int.from_bytes(head[:3], "big"))
                with self._lock:
                    self._pass_frame(server, frame, kind=head[3], stream=head[5:])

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

    def close(self):
        self._listener.close()


@contextlib.contextmanager
def counting(mount, slowdown=30):
    """Yields a dict that holds, after the block, how much each counter of the mount grew. The slowed clock keeps timers out of it."""
    cost = {}
    catch_up(mount)
    with mount.clock.slowed(slowdown):
        before = mount.counters()
        yield cost
        cost |= {name: value - before[name] for name, value in mount.counters().items()}
