# SPDX-License-Identifier: Apache-2.0
"""A proxy that holds back a part of each revision."""

import h2c
from gateway import Gateway

WATCH_ID, CREATED, EVENTS = 2, 3, 11  # fields of WatchResponse


class HalfWatch(Gateway):
    """Once `passes` is set, the watch delivers only the events of "content", of "attributes" or of "nothing", and no progress."""

    passes = None
    passed_events = 0
    dropped_progress = 0
    _passes_creation = False
    _watch = None  # the ID of its HTTP/2 stream

    def resume_with(self, passes):
        """Cuts the connection, and filters the next watch from its start."""
        self._watch, self._passes_creation = None, True
        self.passes = passes
        self.cut()

    def _forward_responses(self, client, server, lock, lost):
        unsent = b""
        for head, payload in self._frames(server):
            if head[3] != h2c.DATA or head[5:] != self._watch or not self.passes:
                with lock:
                    client.sendall(head + payload)
                continue
            unsent += payload
            while len(unsent) >= (size := 5 + int.from_bytes(unsent[1:5], "big")):
                message, unsent = unsent[:size], unsent[size:]
                fields = h2c.parse(message[5:])
                if CREATED in fields and self._passes_creation:
                    with lock:
                        client.sendall(size.to_bytes(3, "big") + head[3:] + message)
                    continue
                self.dropped_progress += EVENTS not in fields
                if EVENTS in fields and self.passes == ("attributes" if WATCH_ID in fields else "content"):
                    with lock:
                        client.sendall(size.to_bytes(3, "big") + head[3:] + message)
                    self.passed_events += len(fields[EVENTS])

    def _frames(self, sock):
        for head, payload in super()._frames(sock):
            yield head, payload
            is_fixed = self._watch and self.passes  # until then, a mount may restart its watch after a slow response
            if head[3] == h2c.HEADERS and not is_fixed and sock in self.clients() and self.calls[-1].endswith("Watch/Watch"):
                self._watch = head[5:]
