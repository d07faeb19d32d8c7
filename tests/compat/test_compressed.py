# SPDX-License-Identifier: Apache-2.0
"""gzip-compressed requests: raftd and etcd accept them, and reject malformed or oversized ones in the same way."""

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
GZIPPED_PUT = gzip.compress(PUT, mtime=0)
BOMB = gzip.compress(bytes(tiers.size(5, 50) << 20), mtime=0)


def framed(message, form=1):
    return struct.pack(">BI", form, len(message)) + message


@pytest.fixture(scope="module")
def member(start_node):
    return start_node(raftd_or_skip(), "raftd")


@pytest.fixture(scope="module")
def etcd(start_node):
    return start_node(reference_or_skip(), "etcd")


def call(node, body, encoding, path=KV + "Put"):
    extra = [("grpc-encoding", encoding)] if encoding else []
    with RawConnection(node.client_port) as raw:
        return raw.answer(raw.open("", body, headers=request_headers(path, extra=extra)))


def test_a_compressed_request_is_accepted(member):
    assert call(member, framed(GZIPPED_PUT), "gzip").code == OK
    with RawConnection(member.client_port) as raw:
        answer = parse(bytes(raw.call(KV + "Range", field(1, "packed")).body[5:]))
    assert parse(answer[2][0])[5] == [b"value" * 1000]


def test_queued_writes_do_not_overwrite_each_others_data(member):
    """Compressed requests share one decompression buffer; the others stay in the receive buffer.

    The test sends more operations than a node accepts at once, so that writes are queued.
    """

    def put(number, operation):
        return field(2, field(2, field(1, f"many/{number:03}/{operation:03}") + field(2, f"{number:03}" * 100)))

    headers = request_headers(KV + "Txn", extra=[("grpc-encoding", "gzip")])
    writes = [b"".join(put(number, operation) for operation in range(128)) for number in range(400)]
    bodies = [framed(gzip.compress(write)) if number % 4 else framed(write, 0) for number, write in enumerate(writes)]
    with RawConnection(member.client_port) as raw:
        raw.send(frame(WINDOW_UPDATE, 0, 0, struct.pack(">I", 1 << 30)))
        streams = [raw.open("", body, headers=headers) for body in bodies]
        assert {raw.answer(stream).code for stream in streams} == {OK}
        for number in range(400):
            answer = parse(bytes(raw.call(KV + "Range", field(1, f"many/{number:03}/127")).body[5:]))
            assert parse(answer[2][0])[5] == [b"%03d" % number * 100]


def test_a_watch_stream_accepts_compressed_messages(member):
    with RawConnection(member.client_port) as raw:
        create = framed(gzip.compress(field(1, field(1, "packed"))))
        stream = raw.open("", create[:9], end=False, headers=request_headers(WATCH, extra=[("grpc-encoding", "gzip")]))
        raw.send(frame(DATA, 0, stream, create[9:] + create))
        raw.read_until(lambda: stream in raw.answers and raw.answers[stream].body.count(b"\x18\x01") >= 2)
        assert not raw.answers[stream].ended


each_odd_request = pytest.mark.parametrize(
    "body, encoding, code",
    [
        (framed(GZIPPED_PUT), "gzip", OK),
        (framed(PUT, 0), "gzip", OK),
        (framed(gzip.compress(PUT[:20]) + gzip.compress(PUT[20:])), "gzip", OK),  # in two parts, as gzip allows
        (framed(GZIPPED_PUT), "deflate", UNIMPLEMENTED),
        (framed(PUT, 0), "snappy", UNIMPLEMENTED),
        (framed(GZIPPED_PUT), "identity", INTERNAL),
        (framed(GZIPPED_PUT), None, INTERNAL),
        (framed(PUT, 2), "gzip", INTERNAL),
        (framed(GZIPPED_PUT[:-9]), "gzip", INTERNAL),
        (framed(GZIPPED_PUT + b"more"), "gzip", INTERNAL),
        (framed(b""), "gzip", INTERNAL),
        (framed(PUT), "gzip", INTERNAL),
        (framed(GZIPPED_PUT[:-8] + b"\0" * 8), "gzip", INTERNAL),  # a wrong checksum
        (framed(gzip.compress(field(1, "k") + field(2, bytes(2 << 20)))), "gzip", RESOURCE_EXHAUSTED),
        (framed(BOMB), "gzip", RESOURCE_EXHAUSTED),  # compressed, it fits into etcd's flow-control window
    ],
    ids=lambda value: f"{len(value)} bytes" if isinstance(value, bytes) else None,
)


@each_odd_request
def test_encoding_edge_cases_return_the_expected_code(member, body, encoding, code):
    assert call(member, body, encoding).code == code


@each_odd_request
def test_encoding_edge_cases_match_etcd(etcd, member, body, encoding, code):
    ours, theirs = call(member, body, encoding), call(etcd, body, encoding)
    assert ours.code == theirs.code == code
    if "decompress" not in theirs.text or "larger" in theirs.text:  # Go's gzip and zlib describe corrupt data differently
        assert ours.text == theirs.text
    assert ours.header("grpc-accept-encoding") is theirs.header("grpc-accept-encoding") is None


@pytest.mark.full
def test_gzip_bombs_use_bounded_memory(member, memory):
    before = member.rss_bytes()
    for _ in range(20):
        assert call(member, framed(BOMB), "gzip").code == RESOURCE_EXHAUSTED
    memory.at_most("growth in bytes", member.rss_bytes() - before, 30 << 20)


@pytest.mark.parametrize(
    "path, message, end",
    [(KV + "Range", field(1, bytes(1_500_000)) + field(7, 1), END_STREAM), (WATCH, field(1, field(1, bytes(1_500_000))), 0)],
    ids=["requests", "watches"],
)
def test_highly_compressed_requests_do_not_block_the_connection(member, path, message, end):
    """Sends many tiny, highly compressed requests in one write. A ping after them is answered long before all are decompressed."""
    block, body = header_block(request_headers(path, extra=[("grpc-encoding", "gzip")])), framed(gzip.compress(message))
    count = tiers.size(60, 600)
    with RawConnection(member.client_port) as raw:
        assert raw.ping()
        streams = [raw.next_stream() for _ in range(count)]
        assert raw.ping(after=b"".join(frame(HEADERS, END_HEADERS, stream, block) + frame(DATA, end, stream, body) for stream in streams))
        answered = [stream for stream in streams if stream in raw.answers]
        assert len(answered) < count / 4
        raw.read_until(lambda: all(stream in raw.answers and raw.answers[stream].body for stream in streams))
        assert not raw.closed and (not end or all(raw.answer(stream).code == OK for stream in streams))


def test_compressed_stream_messages_stay_in_order(member):
    """The order holds even if most messages are queued and the client half-closes the stream meanwhile."""
    creates = b"".join(framed(gzip.compress(field(1, field(1, b"k%02d" % i + bytes(1_000_000)) + field(7, i + 1)))) for i in range(20))
    cancels = b"".join(framed(gzip.compress(field(2, field(1, i + 1)))) for i in range(20))
    with RawConnection(member.client_port) as raw:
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
