# SPDX-License-Identifier: Apache-2.0
"""Requests that a client packs with gzip: raftd and etcd read them, and refuse alike what is none or more than a message may be."""

import gzip
import struct

import pytest
import tiers
from conftest import raftd_or_skip, reference_or_skip
from h2c import field, parse
from h2raw import DATA, END_HEADERS, END_STREAM, HEADERS, WINDOW_UPDATE, RawConnection, frame, header_block, request_headers

KV, WATCH = "/etcdserverpb.KV/", "/etcdserverpb.Watch/Watch"
OK, UNIMPLEMENTED, INTERNAL, RESOURCE_EXHAUSTED = 0, 12, 13, 8
PUT = field(1, "packed") + field(2, "value" * 1000)
PACKED = gzip.compress(PUT, mtime=0)
BOMB = gzip.compress(bytes(tiers.size(5, 50) << 20), mtime=0)


def packed(message, form=1):
    return struct.pack(">BI", form, len(message)) + message


@pytest.fixture(scope="module")
def raftd(start_node):
    return start_node(raftd_or_skip(), "raftd")


@pytest.fixture(scope="module")
def etcd(start_node):
    return start_node(reference_or_skip(), "etcd")


def call(node, body, encoding, path=KV + "Put"):
    extra = [("grpc-encoding", encoding)] if encoding else []
    with RawConnection(node.client_port) as raw:
        return raw.answer(raw.open("", body, headers=request_headers(path, extra=extra)))


def test_a_packed_request_is_read(raftd):
    assert call(raftd, packed(PACKED), "gzip").code == OK
    with RawConnection(raftd.client_port) as raw:
        answer = parse(bytes(raw.call(KV + "Range", field(1, "packed")).body[5:]))
    assert parse(answer[2][0])[5] == [b"value" * 1000]


def test_writes_that_wait_together_each_keep_their_own_bytes(raftd):
    """All are unpacked in one place, and the others stay where they came. So many operations are more than a node takes at once."""

    def put(number, operation):
        return field(2, field(2, field(1, f"many/{number:03}/{operation:03}") + field(2, f"{number:03}" * 100)))

    headers = request_headers(KV + "Txn", extra=[("grpc-encoding", "gzip")])
    writes = [b"".join(put(number, operation) for operation in range(128)) for number in range(400)]
    bodies = [packed(gzip.compress(write)) if number % 4 else packed(write, 0) for number, write in enumerate(writes)]
    with RawConnection(raftd.client_port) as raw:
        raw.send(frame(WINDOW_UPDATE, 0, 0, struct.pack(">I", 1 << 30)))
        streams = [raw.open("", body, headers=headers) for body in bodies]
        assert {raw.answer(stream).code for stream in streams} == {OK}
        for number in range(400):
            answer = parse(bytes(raw.call(KV + "Range", field(1, f"many/{number:03}/127")).body[5:]))
            assert parse(answer[2][0])[5] == [b"%03d" % number * 100]


def test_a_watch_may_be_packed_message_by_message(raftd):
    with RawConnection(raftd.client_port) as raw:
        create = packed(gzip.compress(field(1, field(1, "packed"))))
        stream = raw.open("", create[:9], end=False, headers=request_headers(WATCH, extra=[("grpc-encoding", "gzip")]))
        raw.send(frame(DATA, 0, stream, create[9:] + create))
        raw.read_until(lambda: stream in raw.answers and raw.answers[stream].body.count(b"\x18\x01") >= 2)
        assert not raw.answers[stream].ended


each_odd_request = pytest.mark.parametrize(
    "body, encoding, code",
    [
        (packed(PACKED), "gzip", OK),
        (packed(PUT, 0), "gzip", OK),
        (packed(gzip.compress(PUT[:20]) + gzip.compress(PUT[20:])), "gzip", OK),  # in two parts, as gzip allows
        (packed(PACKED), "deflate", UNIMPLEMENTED),
        (packed(PUT, 0), "snappy", UNIMPLEMENTED),
        (packed(PACKED), "identity", INTERNAL),
        (packed(PACKED), None, INTERNAL),
        (packed(PUT, 2), "gzip", INTERNAL),
        (packed(PACKED[:-9]), "gzip", INTERNAL),
        (packed(PACKED + b"more"), "gzip", INTERNAL),
        (packed(b""), "gzip", INTERNAL),
        (packed(PUT), "gzip", INTERNAL),
        (packed(PACKED[:-8] + b"\0" * 8), "gzip", INTERNAL),  # a wrong checksum
        (packed(gzip.compress(field(1, "k") + field(2, bytes(2 << 20)))), "gzip", RESOURCE_EXHAUSTED),
        (packed(BOMB), "gzip", RESOURCE_EXHAUSTED),  # packed it fits into etcd's window
    ],
    ids=lambda value: f"{len(value)} bytes" if isinstance(value, bytes) else None,
)


@each_odd_request
def test_all_else_has_its_code(raftd, body, encoding, code):
    assert call(raftd, body, encoding).code == code


@each_odd_request
def test_all_else_is_answered_as_etcd_does(etcd, raftd, body, encoding, code):
    ours, theirs = call(raftd, body, encoding), call(etcd, body, encoding)
    assert ours.code == theirs.code == code
    if "decompress" not in theirs.text or "larger" in theirs.text:  # what is wrong inside, Go's library and zlib say differently
        assert ours.text == theirs.text
    assert ours.header("grpc-accept-encoding") is theirs.header("grpc-accept-encoding") is None


@pytest.mark.full
def test_what_unpacks_to_more_than_a_message_costs_no_memory(raftd, memory):
    before = raftd.rss_bytes()
    for _ in range(20):
        assert call(raftd, packed(BOMB), "gzip").code == RESOURCE_EXHAUSTED
    memory.at_most("growth in bytes", raftd.rss_bytes() - before, 30 << 20)


@pytest.mark.parametrize(
    "path, message, end",
    [(KV + "Range", field(1, bytes(1_500_000)) + field(7, 1), END_STREAM), (WATCH, field(1, field(1, bytes(1_500_000))), 0)],
    ids=["requests", "watches"],
)
def test_many_that_unpack_to_much_hold_nobody_up(raftd, path, message, end):
    """A few bytes each, that come in one piece: what comes behind them is heard long before the last of them is unpacked."""
    block, body = header_block(request_headers(path, extra=[("grpc-encoding", "gzip")])), packed(gzip.compress(message))
    count = tiers.size(60, 600)
    with RawConnection(raftd.client_port) as raw:
        assert raw.ping()
        streams = [raw.next_stream() for _ in range(count)]
        assert raw.ping(after=b"".join(frame(HEADERS, END_HEADERS, stream, block) + frame(DATA, end, stream, body) for stream in streams))
        answered = [stream for stream in streams if stream in raw.answers]
        assert len(answered) < count / 4
        raw.read_until(lambda: all(stream in raw.answers and raw.answers[stream].body for stream in streams))
        assert not raw.closed and (not end or all(raw.answer(stream).code == OK for stream in streams))


def test_a_stream_of_packed_messages_keeps_their_order(raftd):
    """Also where most of them wait, and the client has said its last word meanwhile."""
    creates = b"".join(packed(gzip.compress(field(1, field(1, b"k%02d" % i + bytes(1_000_000)) + field(7, i + 1)))) for i in range(20))
    cancels = b"".join(packed(gzip.compress(field(2, field(1, i + 1)))) for i in range(20))
    with RawConnection(raftd.client_port) as raw:
        stream = raw.open("", None, end=False, headers=request_headers(WATCH, extra=[("grpc-encoding", "gzip")]))
        rest = creates + cancels
        while rest:
            part, rest = rest[:16384], rest[16384:]
            raw.send(frame(DATA, 0 if rest else END_STREAM, stream, part))
        answer, ids, at = raw.answer(stream), [], 0
    while at < len(answer.body):
        size = struct.unpack_from(">I", answer.body, at + 1)[0]
        ids.append(parse(bytes(answer.body[at + 5 : at + 5 + size]))[2][0])
        at += 5 + size
    assert answer.code == OK and ids == [*range(1, 21), *range(1, 21)]
