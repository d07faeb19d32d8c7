# SPDX-License-Identifier: Apache-2.0
"""A TCP relay on loopback that adds latency. Unlike netem, it needs neither root nor a kernel module."""

import collections
import contextlib
import select
import socket
import socketserver
import threading
import time
import urllib.parse

CHUNK_BYTES = 1 << 16


def forward(source: socket.socket, target: socket.socket, delay_seconds: float) -> None:
    """Passes each chunk on after the delay, until either side closes. Chunks do not wait for each other."""
    queue = collections.deque()
    with contextlib.suppress(OSError):
        target.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        while True:
            if select.select([source], [], [], max(0, queue[0][0] - time.monotonic()) if queue else None)[0]:
                if not (chunk := source.recv(CHUNK_BYTES)):
                    break
                queue.append((time.monotonic() + delay_seconds, chunk))
            while queue and queue[0][0] <= time.monotonic():
                target.sendall(queue.popleft()[1])
    with contextlib.suppress(OSError):
        target.shutdown(socket.SHUT_RDWR)


@contextlib.contextmanager
def relay(url: str, round_trip_seconds: float):
    """Yields the URL of a relay to the server at an http:// URL."""
    address = urllib.parse.urlsplit(url)

    def serve(client, *_):
        with socket.create_connection((address.hostname, address.port)) as server:
            responses = threading.Thread(target=forward, args=(server, client, 0))
            responses.start()
            forward(client, server, round_trip_seconds)  # one timer overshoots less than two
            responses.join()

    with socketserver.ThreadingTCPServer(("127.0.0.1", 0), serve) as listener:
        threading.Thread(target=listener.serve_forever).start()
        try:
            yield f"http://127.0.0.1:{listener.server_address[1]}"
        finally:
            listener.shutdown()
