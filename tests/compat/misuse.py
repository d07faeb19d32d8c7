# SPDX-License-Identifier: Apache-2.0
"""Clients that misbehave on purpose, each kind as a process of its own, against a raftd that its test has started on this host:

    misuse.py KIND PORT

goes on until it is ended, with a new connection whenever the last one was closed, and prints each goodbye that it was told, once. Who does not read
prints CLOSED when his connection is."""

import contextlib
import functools
import gzip
import itertools
import pathlib
import select
import socket
import struct
import sys
import threading
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "peers"))

from h2c import field, grpc_frame  # noqa: E402
from h2raw import (  # noqa: E402
    CONTINUATION, DATA, END_HEADERS, END_STREAM, HEADERS, PING, PREFACE, PRIORITY, RST_STREAM, SETTINGS, WINDOW_UPDATE, RawConnection, frame,
    header_block, request_headers,
)

KV, WATCH = "/etcdserverpb.KV/", "/etcdserverpb.Watch/Watch"
HOST = "127.0.0.1"
LARGE_KEY = "large"  # has a value of a megabyte
NUMBER = struct.Struct(">I").pack
RANGE = header_block(request_headers(KV + "Range"))
PACKED = header_block(request_headers(KV + "Range", extra=[("grpc-encoding", "gzip")]))
WATCHED = header_block(request_headers(WATCH))
ASK_LARGE = frame(DATA, END_STREAM, 0, grpc_frame(field(1, LARGE_KEY) + field(7, 1)))  # serializable: answered at once
BATCH, STREAMS = 1000, 200_000
CLOSED, REFUSED = "closed", "each is refused"
CLAIMS = 20
TCP_CLOSE, TCP_CLOSE_WAIT = 7, 8  # as the kernel numbers them


def is_closed(sock):
    """By the other side, also when there is much left to read."""
    return sock.getsockopt(socket.IPPROTO_TCP, socket.TCP_INFO, 1)[0] in (TCP_CLOSE, TCP_CLOSE_WAIT)


def on(stream, *frames):
    """The frames, on that stream."""
    return b"".join(data[:5] + NUMBER(stream) + data[9:] for data in frames)


@functools.cache
def batch_of(first, frames):
    return b"".join(on(stream, *frames) for stream in range(first, first + 2 * BATCH, 2))


def streams(*frames, count=STREAMS):
    """These frames on each of a new connection's first streams, in batches; made when they are sent for the first time."""
    return (batch_of(2 * at + 1, frames) for at in range(0, count, BATCH))


def flood(raw, batches):
    """As quickly as it is taken; all that comes back is read."""
    for batch in batches:
        raw.send(batch)
        raw.read_until(lambda: not select.select([raw.sock], [], [], 0)[0])
        if raw.closed:
            return


def same(raw, data):
    """One frame, over and over, on a connection with a stream."""
    raw.open(WATCH, grpc_frame(field(1, field(1, "k"))), end=False)
    flood(raw, itertools.repeat(data * BATCH * 20))


def resets(raw):
    ask, cancel = frame(HEADERS, END_HEADERS, 0, RANGE), frame(RST_STREAM, 0, 0, NUMBER(8))
    flood(raw, streams(ask, ASK_LARGE, cancel))


def errors(raw):
    """Each makes the server reset a stream."""
    flood(raw, streams(frame(HEADERS, END_HEADERS, 0, RANGE), frame(WINDOW_UPDATE, 0, 0, NUMBER((1 << 31) - 1))))


def continuations(raw):
    more = frame(CONTINUATION, 0, 1, header_block([("x", "y" * 50)] * 20))
    raw.send(frame(HEADERS, 0, 1, RANGE))
    flood(raw, itertools.repeat(more * BATCH))


def ask_a_lot():
    """Gigabytes."""
    return streams(frame(HEADERS, END_HEADERS, 0, RANGE), ASK_LARGE, count=5000)


def zero_windows(raw):
    raw.send(frame(SETTINGS, 0, 0, struct.pack(">HI", 4, 0)))
    flood(raw, ask_a_lot())
    raw.read_until_closed()


def slow_readers(raw):
    """Windows without end, and hardly a byte is read."""
    raw.send(frame(SETTINGS, 0, 0, struct.pack(">HI", 4, 1 << 30)) + frame(WINDOW_UPDATE, 0, 0, NUMBER(1 << 30)))
    raw.send(b"".join(ask_a_lot()))
    while not is_closed(raw.sock):
        raw.sock.recv(10)
        time.sleep(0.01)
    return CLOSED


def unread(raw):
    """Each frame has an answer, and nobody reads."""
    refused = frame(HEADERS, END_HEADERS | END_STREAM, 0, header_block(request_headers("/none/" + "x" * 200)))
    for first in itertools.count(1, 2 * BATCH):
        raw.send(batch_of.__wrapped__(first, (refused,)))
        if is_closed(raw.sock):
            return CLOSED


def endless_streams(raw):
    flood(raw, streams(frame(HEADERS, END_HEADERS, 0, WATCHED)))
    raw.read_until_closed()


def claims(raw):
    """Messages of 4 GiB, by their own account, and such that are packed."""
    bomb = b"\1" + grpc_frame(gzip.compress(bytes(4 << 20)) * 25)[1:]
    parts = [bomb[at : at + 16384] for at in range(0, len(bomb), 16384)]
    asks = [
        (frame(HEADERS, END_HEADERS, 0, RANGE), frame(DATA, 0, 0, b"\0\xff\xff\xff\xff" + bytes(1000))),
        (frame(HEADERS, END_HEADERS, 0, PACKED), *(frame(DATA, 0, 0, part) for part in parts), frame(DATA, END_STREAM, 0)),
    ]
    for at, frames in enumerate(itertools.cycle(asks)):
        stream = raw.next_stream()
        raw.send(on(stream, *frames))
        text = raw.answer(stream).text
        if raw.closed or "larger than max" not in text:
            return f"after {at}: {text}"
        if at == CLAIMS:
            return REFUSED


def leave_silent(port, said, tell):
    """One connection beside the many that come and go."""

    def wait():
        with socket.create_connection((HOST, port)) as sock, contextlib.suppress(ConnectionError):
            sock.sendall(said)
            while sock.recv(1000):
                pass
        tell(CLOSED)

    threading.Thread(target=wait, daemon=True).start()


def dribble(port, tell):
    """Hundreds of connections that say a byte at a time: half of them never get past hello, others stop in headers or in a message."""
    hello = PREFACE + frame(SETTINGS)
    ask = hello + frame(HEADERS, END_HEADERS, 1, RANGE)
    words = [PREFACE, hello + frame(HEADERS, END_HEADERS, 1, RANGE)[:-5], ask + frame(DATA, 0, 1, b"\0\0\0\xff\xff" + bytes(5000)), b"GET /health HTTP/1.1\r\nX: " + bytes(500)]
    conns = []
    leave_silent(port, PREFACE[:-1], tell)
    while True:
        if len(conns) < 400:
            conns.append((socket.create_connection((HOST, port)), iter(words[len(conns) % len(words)])))
        for at, (sock, word) in enumerate(conns):
            try:
                sock.sendall(bytes([next(word)]))
            except (OSError, StopIteration):
                sock.close()
                conns[at] = socket.create_connection((HOST, port)), iter(words[at % len(words)])


def connections(port, tell):
    """As many as there may be, one after the other, and each is left silent."""
    held = []
    leave_silent(port, b"", tell)
    while True:
        held.append(socket.create_connection((HOST, port)))
        if len(held) > 500:
            held.pop(0).close()


# What each does, the end of what it is told, and after how many seconds: deadlines are seen by whoever goes on for longer.
KINDS = {
    "resets": (resets, "too many resets", 0),
    "errors": (errors, "too many errors", 0),
    "continuations": (continuations, "Too many CONTINUATION frames following a HEADER frame", 0),
    "settings": (lambda raw: same(raw, frame(SETTINGS)), "too many settings", 0),
    "pings": (lambda raw: same(raw, frame(PING, 0, 0, bytes(8))), "too_many_pings", 0),
    "empty": (lambda raw: same(raw, frame(DATA, 0, 1)), "too many empty frames", 0),
    "windows": (lambda raw: same(raw, frame(WINDOW_UPDATE, 0, 0, NUMBER(1))), "too many window updates", 0),
    "priorities": (lambda raw: same(raw, frame(PRIORITY, 0, 1, bytes(5))), "too many priorities", 0),
    "unknown-frames": (lambda raw: same(raw, frame(77, 0, 1)), "too many odd frames", 0),
    "zero-windows": (zero_windows, "more is asked, and no answer is taken", 30),
    "slow-readers": (slow_readers, CLOSED, 30),
    "unread": (unread, CLOSED, 40),
    "endless-streams": (endless_streams, "too many unfinished requests", 60),
    "claims": (claims, REFUSED, 0),  # each before there is memory for it: asking costs no more than any request, and the connection stays
    "dribble": (dribble, CLOSED, 5),
    "connections": (connections, CLOSED, 5),
}
KERNEL_TIMED = "slow-readers", "unread"  # their connections end by a timer of the kernel, on the real clock
OF_MANY = dribble, connections  # connections


def main(kind, port):
    told, (act, *_) = set(), KINDS[kind]

    def tell(word):
        if word not in told:
            told.add(word)
            print(word, flush=True)

    print("begins", flush=True)
    if act in OF_MANY:
        act(port, tell)
    while True:
        with contextlib.suppress(OSError), RawConnection(port) as raw:
            raw.ping()
            word = None
            with contextlib.suppress(OSError):
                word = act(raw)
            with contextlib.suppress(OSError):
                if not word:
                    raw.read_until_closed()
            tell(word or (raw.goaway[1].decode() if raw.goaway else CLOSED))


if __name__ == "__main__":
    main(sys.argv[1], int(sys.argv[2]))
