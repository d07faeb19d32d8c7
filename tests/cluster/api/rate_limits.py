# SPDX-License-Identifier: Apache-2.0
"""A member with rate limits, and clients that exceed them."""

import contextlib
import struct
import threading

import h2c
import kv
import servers
from h2raw import DATA, END_HEADERS, END_STREAM, HEADERS, WINDOW_UPDATE, RawConnection, frame, header_block, request_headers

TOO_MANY = "etcdserver: too many requests"
PATIENT = ["--election-timeout=50000"]  # a read waits for a leader for twice this plus 5 s; a busy machine needs a minute
OTHER = "127.0.0.2"  # another client
NO_LEASE = "etcdserver: requested lease not found"
PERMISSION_DENIED = "etcdserver: permission denied"


def ended_responses(raw):
    """Reads what has arrived, and returns the complete responses."""
    raw.timeout = 0.0
    with contextlib.suppress(TimeoutError, BlockingIOError):
        raw.read_until_closed()
    raw.timeout = servers.CALL_SECONDS
    raw.sock.settimeout(raw.timeout)
    return [answer for answer in raw.answers.values() if answer.ended]


class Greedy:
    """A client that sends all of its requests at once."""

    def __init__(self, node, messages, path=kv.TXN):
        block = header_block(request_headers(path))
        self.raw = RawConnection(node.client_port, source=OTHER)
        self.raw.send(frame(WINDOW_UPDATE, 0, 0, struct.pack(">I", 1 << 30)))
        assert self.raw.ping()  # the handshake is done, so only the sender thread writes from here on
        streams = [(self.raw.next_stream(), h2c.grpc_frame(message)) for message in messages]
        requests = b"".join(frame(HEADERS, END_HEADERS, s, block) + frame(DATA, END_STREAM, s, body) for s, body in streams)
        self.sender = threading.Thread(target=self.send, args=(self.raw.sock.dup(), requests), daemon=True)
        self.sender.start()

    @staticmethod
    def send(sock, requests):
        """Runs on a thread while the test reads responses. The test may end first."""
        sock.settimeout(servers.CALL_SECONDS)
        with sock, contextlib.suppress(OSError):
            sock.sendall(requests)

    def answers(self):
        """Returns the responses received so far."""
        return ended_responses(self.raw)

    def wait_sent(self):
        """Waits until raftd has read all requests."""
        while self.sender.is_alive():
            self.answers()  # raftd stops reading from a client that reads no responses
        assert self.raw.ping()

    def wait_all_succeed(self, count):
        streams = range(1, 2 * count, 2)
        assert {self.raw.answer(stream).code for stream in streams} == {0}


@contextlib.contextmanager
def limited_node(raftd, tmp_path, clock, flags):
    """A member whose token buckets are full, and hardly refill."""
    with servers.Node(raftd, tmp_path, flags=flags, clock=clock) as node:
        node.wait_idle()
        clock.advance(30)
        with clock.slowed():
            yield node


def accepted(node, count, source="127.0.0.1", path=kv.RANGE, message=kv.get_message(b"key", serializable=True), token=None):
    """Sends `count` requests at once, and returns how many pass the rate limit."""
    headers = request_headers(path, extra=[("token", token)] if token else [])
    with RawConnection(node.client_port, source=source) as raw:
        raw.send(frame(WINDOW_UPDATE, 0, 0, struct.pack(">I", 1 << 30)))
        streams = [raw.open(path, h2c.grpc_frame(message), headers=headers) for _ in range(count)]
        texts = [raw.answer(stream).text for stream in streams]
    assert set(texts) <= {"", None, TOO_MANY, NO_LEASE, PERMISSION_DENIED}
    return len(texts) - texts.count(TOO_MANY)
