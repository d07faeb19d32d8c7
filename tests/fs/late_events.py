# SPDX-License-Identifier: Apache-2.0
"""A store of one member, and a proxy that keeps its events from a mount. A test file imports the fixtures that it uses."""

import contextlib
import os
import threading

import gateway
import h2c
import pytest
from conftest import Keys, wait_until

UNAVAILABLE = 14  # a gRPC code


class Proxy(gateway.Gateway):
    """Once `last_word` is set, the first message that contains it is the last one, and the store is unreachable."""

    last_word = None

    def _frames(self, sock):
        for head, payload in super()._frames(sock):
            if not (self.last_word and head[3] == h2c.DATA and self.last_word in payload):
                yield head, payload
                continue
            end = 0
            while self.last_word not in payload[:end]:
                end += 5 + int.from_bytes(payload[end + 1 : end + 5], "big")
            self.is_refusing = True
            yield end.to_bytes(3, "big") + head[3:], payload[:end]
            return

    @contextlib.contextmanager
    def without_watch(self):
        with self.refusing("Watch/Watch", UNAVAILABLE, "not yet"):
            self.calls.clear()
            self.cut()
            wait_until("the mount has reconnected", lambda: any(call.endswith("Watch/Watch") for call in self.calls))
            yield


class LateResponse(gateway.Gateway):
    """Holds the response to the request that contains "late", and those to later requests, until `is_released` is set."""

    def __init__(self, server_port):
        self.is_released, self._stream = threading.Event(), None
        super().__init__(server_port)

    def _holds(self, stream):
        return stream >= self._stream

    def _frames(self, sock):
        is_response, held = sock.getpeername()[1] == self.server_port, []
        for head, payload in super()._frames(sock):
            if not is_response and b"late" in payload:
                self._stream = head[5:]
            is_held = is_response and self._stream and self._holds(head[5:])
            if is_held:
                held.append((head, payload))
            else:
                yield head, payload
            while held and self.is_released.is_set():
                yield held.pop(0)


class OneLateResponse(LateResponse):
    def _holds(self, stream):
        return stream == self._stream


class LateWatch(OneLateResponse):
    """Holds the watch's messages from hold() until the first one after `is_released` is set. The watch stays up meanwhile."""

    _watch = None  # the ID of its HTTP/2 stream

    def hold(self):
        self._stream = self._watch

    def _frames(self, sock):
        for head, payload in super()._frames(sock):
            yield head, payload
            if head[3] == h2c.HEADERS and sock in self.clients() and self.calls[-1].endswith("Watch/Watch"):
                self._watch = head[5:]


@pytest.fixture
def proxy(alone):
    with Proxy(alone.client_port) as made:
        yield made


@pytest.fixture
def keys(alone, prefix):
    with contextlib.closing(Keys(alone, prefix.encode())) as made:
        yield made


@pytest.fixture
def other(alone, mount_on):
    return mount_on(alone)


def compact(keys):
    keys.put(b"unrelated", b"")
    keys.compact(keys.put(b"unrelated", b""))


@contextlib.contextmanager
def opened(path):
    fd = os.open(path, os.O_RDONLY | os.O_NOFOLLOW)
    try:
        yield fd
    finally:
        os.close(fd)
