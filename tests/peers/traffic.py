# SPDX-License-Identifier: Apache-2.0
"""Counts the bytes that a client exchanges with a member, on a relay between them."""

import contextlib
import select
import socket
import threading


class Meter:
    """Relays connections from `url` to a local port. `bytes` counts both directions, and is final after the with block."""

    def __init__(self, port):
        self.bytes = 0
        self._port = port
        self._listener = socket.create_server(("127.0.0.1", 0))
        self._thread = threading.Thread(target=self._serve)
        self.url = f"http://127.0.0.1:{self._listener.getsockname()[1]}"

    def __enter__(self):
        self._thread.start()
        return self

    def __exit__(self, *_):
        self._listener.shutdown(socket.SHUT_RDWR)  # ends accept()
        self._thread.join()
        self._listener.close()

    def _serve(self):
        while True:
            try:
                client = self._listener.accept()[0]
            except OSError:
                return
            with client, socket.create_connection(("127.0.0.1", self._port)) as server, contextlib.suppress(ConnectionError):
                self._relay(client, server)

    def _relay(self, client, server):
        for end in (client, server):
            end.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        while True:
            for source in select.select([client, server], [], [])[0]:
                if not (data := source.recv(1 << 18)):
                    return
                self.bytes += len(data)
                (client if source is server else server).sendall(data)
