# SPDX-License-Identifier: Apache-2.0
"""Counts the bytes that a client exchanges with a member, on a relay between them."""

import threading

import relays


class Meter(relays.Relay):
    """`bytes` counts both directions."""

    def __init__(self, port):
        self.bytes = 0
        self._lock = threading.Lock()
        super().__init__(port)

    def _observe(self, data, is_response):
        with self._lock:
            self.bytes += len(data)
