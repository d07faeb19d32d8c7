# SPDX-License-Identifier: Apache-2.0
"""A relay that adds latency. Unlike netem, it needs neither root nor a kernel module."""

import collections
import select
import time

import relays


class DelayingRelay(relays.Relay):
    """Delays the requests by the whole round trip, because one timer overshoots less than two. Chunks do not wait for each other."""

    def __init__(self, server_port: int, round_trip_seconds: float):
        self.round_trip_seconds = round_trip_seconds
        super().__init__(server_port)

    def _forward_requests(self, client, server):
        queue = collections.deque()
        while True:
            if select.select([client], [], [], max(0, queue[0][0] - time.monotonic()) if queue else None)[0]:
                if not (chunk := client.recv(relays.CHUNK_BYTES)):
                    return
                queue.append((time.monotonic() + self.round_trip_seconds, chunk))
            while queue and queue[0][0] <= time.monotonic():
                server.sendall(queue.popleft()[1])
