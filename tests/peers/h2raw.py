# SPDX-License-Identifier: Apache-2.0
"""HTTP/2 by hand, for tests that say what no client says: any frame, any order, any length, and all that comes back, decoded."""

import contextlib
import socket
import struct
import time

from h2c import ACK, CONTINUATION, DATA, END_HEADERS, END_STREAM, GOAWAY, HEADERS, PING, PREFACE, RST_STREAM, SETTINGS, WINDOW_UPDATE  # noqa: F401
from h2c import grpc_frame
from inflater import Inflater
from waiting import PATIENCE_SECONDS

PRIORITY, PUSH_PROMISE = 2, 5
PADDED, PRIORITY_FLAG = 8, 32
NO_ERROR, PROTOCOL_ERROR, FLOW_CONTROL_ERROR, FRAME_SIZE_ERROR, REFUSED_STREAM, ENHANCE_YOUR_CALM = 0, 1, 3, 6, 7, 11


def frame(kind, flags=0, stream=0, payload=b"", length=None):
    """length: what the frame claims, if not the truth."""
    length = len(payload) if length is None else length
    return struct.pack(">I", length)[1:] + bytes([kind, flags]) + struct.pack(">I", stream) + payload


def _integer(number, prefix_bits, first=0):
    limit = (1 << prefix_bits) - 1
    if number < limit:
        return bytes([first | number])
    out, number = bytearray([first | limit]), number - limit
    while number >= 128:
        out.append(number & 127 | 128)
        number >>= 7
    return bytes(out) + bytes([number])


def header_block(pairs):
    """HPACK: literals without indexing, without Huffman code."""
    pairs = [[part if isinstance(part, bytes) else part.encode() for part in pair] for pair in pairs]
    return b"".join(b"\0" + _integer(len(name), 7) + name + _integer(len(value), 7) + value for name, value in pairs)


def request_headers(path, extra=(), **changed):
    """Those of a gRPC call; a changed one by its name without colon and with _ for -, None takes it out."""
    pairs = {":method": "POST", ":scheme": "http", ":path": path, ":authority": "test", "te": "trailers", "content-type": "application/grpc"}
    for name, value in changed.items():
        name = name.replace("_", "-")
        pairs[name if name in pairs or f":{name}" not in pairs else f":{name}"] = value
    return [(name, value) for name, value in pairs.items() if value is not None] + list(extra)


class Answer:
    """What came for one stream: headers in blocks, the body, and how it ended."""

    def __init__(self):
        self.blocks, self.body, self.reset, self.ended = [], bytearray(), None, False

    def header(self, name):
        return next((value.decode() for block in self.blocks for key, value in block if key == name.encode()), None)

    @property
    def code(self):
        """grpc-status; None without one."""
        return int(self.header("grpc-status")) if self.header("grpc-status") else None

    @property
    def text(self):
        return self.header("grpc-message") or ""

    def __repr__(self):
        return f"<answer code={self.code} text={self.text!r} http={self.header(':status')} body={len(self.body)} reset={self.reset}>"


class RawConnection:
    """
    A connection that says hello, unless told not to, and then what it is told. Frames are collected by read_until(). source: an address of this
    machine to come from, such as 127.0.0.2. tls: an ssl.SSLContext for a server with https.
    """

    def __init__(self, port, hello=True, timeout_seconds=PATIENCE_SECONDS, receive_buffer=None, source="127.0.0.1", tls=None):
        self.sock = socket.socket()
        if receive_buffer:
            self.sock.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, receive_buffer)
        self.sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.timeout = timeout_seconds
        self.sock.settimeout(timeout_seconds)
        self.sock.bind((source, 0))
        self.sock.connect(("127.0.0.1", port))
        if tls:
            self.sock = tls.wrap_socket(self.sock, server_hostname="127.0.0.1")
        self.answers, self.goaway, self.closed, self.agreed = {}, None, False, 0
        self.settings = {}  # the server's
        self.answers_pings, self.pings_received = True, 0
        self.last_served = None  # stream, by the last goodbye
        self._received, self._inflater, self._block = bytearray(), Inflater(), b""
        self._stream, self._sent_settings = -1, 0
        if hello:
            self.send(PREFACE + frame(SETTINGS))
            self._sent_settings = 1

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.sock.close()

    def send(self, data):
        # A server that has had enough may close meanwhile.
        with contextlib.suppress(BrokenPipeError, ConnectionResetError):
            self.sock.sendall(data)

    def next_stream(self):
        self._stream += 2
        return self._stream

    def _take(self, kind, flags, stream, payload):
        answer = self.answers.setdefault(stream, Answer()) if stream else None
        if kind == SETTINGS and not flags & ACK:
            self.settings.update(struct.iter_unpack(">HI", payload))
            self.send(frame(SETTINGS, ACK))
        elif kind == SETTINGS:
            self.agreed += 1
        elif kind == PING and not flags & ACK:
            self.pings_received += 1
            if self.answers_pings:
                self.send(frame(PING, ACK, 0, payload))
        elif kind == GOAWAY:
            self.last_served, code = struct.unpack(">II", payload[:8])
            self.goaway = code, payload[8:]
        elif kind == RST_STREAM:
            answer.reset = struct.unpack(">I", payload)[0]
            answer.ended = True
        elif kind == DATA:
            answer.body += payload
        elif kind in (HEADERS, CONTINUATION):
            self._block += payload
            if flags & END_HEADERS:
                answer.blocks.append(self._inflater.headers(self._block))
                self._block = b""
        if kind in (DATA, HEADERS) and flags & END_STREAM:
            answer.ended = True

    def _one(self, deadline):
        while len(self._received) < 9 or len(self._received) < 9 + int.from_bytes(self._received[:3], "big"):
            self.sock.settimeout(max(deadline - time.monotonic(), 0.001))
            try:
                chunk = self.sock.recv(1 << 18)
            except ConnectionResetError:
                chunk = b""
            if not chunk:
                self.closed = True
                return
            self._received += chunk
        size = 9 + int.from_bytes(self._received[:3], "big")
        head, payload = self._received[:9], bytes(self._received[9:size])
        del self._received[:size]
        self._take(head[3], head[4], int.from_bytes(head[5:9], "big") & 0x7FFFFFFF, payload)

    def read_until(self, is_done):
        """Frames, until is_done() or the connection closed; TimeoutError when neither comes."""
        deadline = time.monotonic() + self.timeout
        while not self.closed and not is_done():
            self._one(deadline)

    def read_until_closed(self):
        self.read_until(lambda: False)

    def ping(self, after=b""):
        """
        Everything before this was read by the server; True if it still talks. By settings: pings without need are an offence.
        after: frames to send first, in the same write.
        """
        self._sent_settings += 1
        self.send(after + frame(SETTINGS))
        self.read_until(lambda: self.agreed >= self._sent_settings)
        return self.agreed >= self._sent_settings

    def open(self, path, body=b"", end=True, headers=None, stream=None):
        """Starts a call whose body is given as bytes, frames of gRPC included; at most 1 MiB of them, which is raftd's window."""
        if body and len(body) > 65535 and self._stream < 0:
            self.ping()  # settings are agreed on, and with them the window
        stream = stream or self.next_stream()
        block = header_block(request_headers(path) if headers is None else headers)
        ends = END_STREAM if end and body is None else 0
        self.send(self.header_frames(block, stream, ends))
        if body is not None:
            parts = [body[at : at + 16384] for at in range(0, len(body), 16384)] or [b""]
            for part in parts:
                self.send(frame(DATA, END_STREAM if end and part is parts[-1] else 0, stream, part))
        return stream

    @staticmethod
    def header_frames(block, stream, flags=0):
        parts = [block[at : at + 16384] for at in range(0, len(block), 16384)] or [b""]
        kinds = [HEADERS] + [CONTINUATION] * (len(parts) - 1)
        return b"".join(
            frame(kind, (flags if kind == HEADERS else 0) | (END_HEADERS if part is parts[-1] else 0), stream, part)
            for kind, part in zip(kinds, parts)
        )

    def answer(self, stream):
        self.read_until(lambda: stream in self.answers and self.answers[stream].ended)
        return self.answers.get(stream, Answer())

    def call(self, path, message=b""):
        return self.answer(self.open(path, grpc_frame(message)))
