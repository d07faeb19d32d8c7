# SPDX-License-Identifier: Apache-2.0
"""Relays connections to a port on loopback, so that a test can count, change, hold or cut the traffic.

A Relay serves any number of connections on its own threads. A subclass overrides _observe() to see the bytes, or _forward_requests() and
_forward_responses() to decide which bytes pass. It sets its own attributes before Relay.__init__() starts the threads.

A SteppedRelay has no threads: it serves one connection, and only while the test calls copy().
"""

import contextlib
import select
import socket
import threading

from waiting import PATIENCE_SECONDS

CHUNK_BYTES = 1 << 16
HTTP2_HEADER_BYTES = 9


def http2_frames(sock):
    """Yields (header, payload) for each complete frame. The caller must first read a client's preface."""
    with sock.makefile("rb") as file:
        while len(header := file.read(HTTP2_HEADER_BYTES)) == HTTP2_HEADER_BYTES:
            size = int.from_bytes(header[:3], "big")
            payload = file.read(size)
            if len(payload) < size:
                return
            yield header, payload


def _shut_down(sock):
    """Unlike close(), this wakes the threads that are blocked on the socket."""
    with contextlib.suppress(OSError):
        sock.shutdown(socket.SHUT_RDWR)


class _Listener:
    """Listens at `url`. The address is (host, port), or the path of a Unix socket. A test may change `server_port`."""

    def __init__(self, server_port, address):
        self.server_port = server_port
        if isinstance(address, tuple):
            self._listener = socket.create_server(address)
            self.port = self._listener.getsockname()[1]
            self.url = f"http://{address[0]}:{self.port}"
        else:
            self._listener = socket.create_server(str(address), family=socket.AF_UNIX)
            self.url = f"unix://{address}"
        self.client_url = self.url  # lets a relay stand in for a servers.Node

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.close()

    def _connect(self, client):
        server = socket.create_connection(("127.0.0.1", self.server_port))
        for end in client, server:
            if end.family != socket.AF_UNIX:
                end.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        return server


class Relay(_Listener):
    """While `is_refusing` is set, it closes each new connection and counts it in `refusals`."""

    def __init__(self, server_port, address=("127.0.0.1", 0)):
        super().__init__(server_port, address)
        self.connections = 0  # all that have reached the server
        self.is_refusing, self.refusals = False, 0
        self._open = {}  # the sockets of each connection, by its client's socket
        self._open_lock = threading.Lock()
        self._acceptor = threading.Thread(target=self._accept, daemon=True)
        self._acceptor.start()

    def clients(self):
        """Returns the client's socket of each open connection."""
        with self._open_lock:
            return set(self._open)

    def cut(self):
        """Closes all connections."""
        with self._open_lock:
            while self._open:
                for end in self._open.popitem()[1]:
                    _shut_down(end)

    def stop_listening(self):
        _shut_down(self._listener)
        self._acceptor.join()
        self._listener.close()

    def close(self):
        self.stop_listening()
        self.cut()

    def _observe(self, data, is_response):
        """Sees each chunk before it passes."""

    def _forward_requests(self, client, server):
        self._copy(client, server, is_response=False)

    def _forward_responses(self, client, server):
        self._copy(server, client, is_response=True)

    def _copy(self, source, sink, is_response):
        while data := source.recv(CHUNK_BYTES):
            self._observe(data, is_response)
            sink.sendall(data)

    def _forward(self, client, server, *state):
        """Returns when both directions have ended. A subclass can add `state`, which both of them get as further arguments."""

        def run(direction, sink):
            try:
                with contextlib.suppress(OSError):
                    direction(client, server, *state)
            finally:
                _shut_down(sink)

        responder = threading.Thread(target=run, args=(self._forward_responses, client), daemon=True)
        responder.start()
        run(self._forward_requests, server)
        responder.join()

    def _accept(self):
        with contextlib.suppress(OSError):
            while True:
                client = self._listener.accept()[0]
                with self._open_lock:
                    if self.is_refusing:
                        self.refusals += 1
                        client.close()
                        continue
                    self._open[client] = [client]
                threading.Thread(target=self._serve, args=[client], daemon=True).start()

    def _serve(self, client):
        ends = [client]
        try:
            with contextlib.suppress(OSError):
                ends.append(self._connect(client))
                with self._open_lock:
                    if client not in self._open:  # it was cut meanwhile
                        return
                    self._open[client] = ends
                    self.connections += 1
                self._forward(*ends)
        finally:
            with self._open_lock:
                self._open.pop(client, None)
            for end in ends:
                end.close()


class SteppedRelay(_Listener):
    """The first copy() accepts the connection, and sets `client` to its socket. Later connections stay in the backlog."""

    def __init__(self, server_port, address=("127.0.0.1", 0)):
        super().__init__(server_port, address)
        self._listener.settimeout(PATIENCE_SECONDS)
        self.client = self._server = None
        self.response_bytes = 0

    def copy(self, until=lambda data, is_response: False):
        """Calls until() before each chunk passes. Returns True after a chunk for which it holds, and False when the connection ends."""
        if not self.client:
            self.client = self._listener.accept()[0]
            self._server = self._connect(self.client)
        with contextlib.suppress(ConnectionError):
            while data := (source := self._wait_readable()).recv(CHUNK_BYTES):
                is_response = source is self._server
                self.response_bytes += len(data) if is_response else 0
                is_last = until(data, is_response)
                (self.client if is_response else self._server).sendall(data)
                if is_last:
                    return True
        return False

    def _wait_readable(self):
        readable = select.select([self.client, self._server], [], [], PATIENCE_SECONDS)[0]
        assert readable, "the connection is silent"
        return readable[0]

    def close(self):
        for sock in filter(None, (self._server, self.client, self._listener)):
            sock.close()
