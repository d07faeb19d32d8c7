# SPDX-License-Identifier: Apache-2.0
"""Many streams and watches on one connection.

Client libraries open one stream per watch, or thousands of watches on one stream, and raftd must serve both. A stream's slot is released
when the stream ends, whichever side ends it and however.
"""

import collections
import contextlib
import struct

import pytest
import servers
import tiers
from conftest import raftd_or_skip
from h2c import field, grpc_frame, parse
from h2raw import (
    DATA, END_HEADERS, END_STREAM, HEADERS, RST_STREAM, WINDOW_UPDATE, Answer, RawConnection, frame, header_block, request_headers,
)

KV, WATCH = "/etcdserverpb.KV/", "/etcdserverpb.Watch/Watch"
OK, RESOURCE_EXHAUSTED = 0, 8
CANCEL = struct.pack(">I", 8)
GROW = struct.pack(">I", 1 << 30)
MANY = 20000
STREAMS_MAX = 100_000
CREATE = grpc_frame(field(1, field(1, "k")))
CANCEL_FIRST = grpc_frame(field(2, b"\x08\x00"))


@pytest.fixture(scope="module")
def server(start_node):
    return start_node(raftd_or_skip(), "streams")


@pytest.fixture
def connection(server):
    with RawConnection(server.client_port) as raw:
        assert raw.ping()
        raw.send(frame(WINDOW_UPDATE, 0, 0, GROW))
        yield raw
    server.call(KV + "Range", field(1, "k"))


def open_watches(raw, count, body=CREATE):
    """Opens `count` streams with one watch each, in batches."""
    block, streams = header_block(request_headers(WATCH)), [raw.next_stream() for _ in range(count)]
    for at in range(0, count, 1000):
        raw.send(b"".join(frame(HEADERS, END_HEADERS, stream, block) + frame(DATA, 0, stream, body) for stream in streams[at : at + 1000]))
        raw.read_until(lambda last=streams[min(at + 1000, count) - 1]: last in raw.answers and raw.answers[last].body)
    return streams


def split(body, at=0):
    """Returns the complete messages from offset `at` on, and the offset of the next one."""
    found = []
    while at + 5 <= len(body) and at + 5 + (size := struct.unpack_from(">I", body, at + 1)[0]) <= len(body):
        found.append(parse(bytes(body[at + 5 : at + 5 + size])))
        at += 5 + size
    return found, at


@pytest.mark.parametrize("last", [CREATE + CANCEL_FIRST, b""], ids=["canceled", "never made"])
def test_a_stream_without_watches_ends_on_half_close(connection, last):
    """Repeats the cycle of creating a watch, canceling it and closing the stream."""
    for _ in range(1100):
        assert connection.answer(connection.open(WATCH, last)).code == OK
    assert connection.call(KV + "Range", field(1, "k")).code == OK


def test_a_watch_survives_half_close(connection):
    """As in etcd, a client that has closed its sending side still receives events."""
    stream = connection.open(WATCH, CREATE)
    connection.read_until(lambda: stream in connection.answers and connection.answers[stream].body)
    assert connection.call(KV + "Put", field(1, "k") + field(2, "v")).code == OK
    connection.read_until(lambda: len(split(connection.answers[stream].body)[0]) == 2)
    assert not connection.answers[stream].ended


def test_rejected_and_canceled_streams_release_their_slots(connection):
    """Opens thousands of malformed, unknown and canceled streams."""
    for _ in range(1500):
        refused = connection.open(WATCH, b"\0\0\0\0\1\xff", end=False)
        unknown = connection.open("/none/None", None, end=False)
        gone = connection.open(WATCH, CREATE, end=False)
        connection.send(frame(RST_STREAM, 0, gone, CANCEL))
        assert connection.answer(refused).code and connection.answer(unknown).code
    assert connection.call(KV + "Range", field(1, "k")).code == OK


def test_many_streams_with_a_watch_each(connection, server, memory, speed):
    before, spent = server.rss_bytes(), server.cpu_seconds()
    streams = open_watches(connection, tiers.size(3000, MANY))
    memory.at_most("bytes for each stream", (server.rss_bytes() - before) / len(streams), 8192)
    assert connection.call(KV + "Put", field(1, "k") + field(2, "v")).code == OK
    for stream in streams:
        connection.read_until(lambda stream=stream: len(connection.answers[stream].body) > 60)
    assert connection.ping()
    connection.send(b"".join(frame(RST_STREAM, 0, stream, CANCEL) for stream in streams))
    assert connection.call(KV + "Range", field(1, "k")).code == OK
    speed.at_most("CPU seconds", server.cpu_seconds() - spent, 5)


@pytest.mark.full
def test_a_stream_frees_its_buffer_after_sending(connection, server, memory):
    """Each stream in turn receives the same large value and stays open."""
    if servers.is_sanitized(raftd_or_skip()):
        pytest.skip("a sanitizer holds on to what is freed")
    count, long = 200, 1_000_000
    put = parse(bytes(connection.call(KV + "Put", field(1, "long") + field(2, bytes(long))).body[5:]))
    create, before = grpc_frame(field(1, field(1, "long") + field(3, parse(put[1][0])[3][0]))), server.rss_bytes()
    for _ in range(count):
        stream = connection.open(WATCH, create, end=False)
        connection.send(frame(WINDOW_UPDATE, 0, stream, GROW))
        connection.read_until(lambda stream=stream: stream in connection.answers and len(connection.answers[stream].body) > long)
    memory.at_most("growth in bytes", server.rss_bytes() - before, count * long / 2)


def test_unread_streams_use_bounded_memory_and_lose_no_events(start_node, memory):
    """Each connection has so few streams that the per-connection memory limit is not enough."""
    node, puts = start_node(raftd_or_skip(), "unread"), 300
    with contextlib.ExitStack() as stack:
        writer, *unread_connections = (stack.enter_context(RawConnection(node.client_port)) for _ in range(41))
        streams = [open_watches(raw, 25) for raw in unread_connections]
        before = node.rss_bytes()
        for _ in range(puts):
            assert writer.call(KV + "Put", field(1, "k") + field(2, bytes(1000))).code == OK
        memory.at_most("growth in bytes", node.rss_bytes() - before, 80 << 20)  # the events total 300 MB
        raw = unread_connections[-1]
        raw.send(b"".join(frame(WINDOW_UPDATE, 0, stream, GROW) for stream in [0, *streams[-1]]))

        def revisions(stream):
            return [parse(parse(event)[2][0])[3][0] for answer in split(raw.answers[stream].body)[0] for event in answer.get(11, [])]

        for stream in streams[-1]:
            raw.read_until(lambda stream=stream: len(raw.answers[stream].body) > puts * 1000 and len(revisions(stream)) >= puts)
            assert revisions(stream) == list(range(2, puts + 2))


class Watches:
    """Many watches on one stream, and the responses received so far."""

    def __init__(self, raw):
        self.raw, self.answers, self.read = raw, [], 0
        self.stream = raw.open(WATCH, b"", end=False)
        raw.send(frame(WINDOW_UPDATE, 0, self.stream, GROW))

    def create(self, keys, more=b"", then=b""):
        """then: frames that follow in the same write."""
        creates = b"".join(grpc_frame(field(1, field(1, key) + more)) for key in keys)
        self.raw.send(b"".join(frame(DATA, 0, self.stream, creates[at : at + 16384]) for at in range(0, len(creates), 16384)) + then)

    def take(self, count):
        """Waits for at least `count` responses, and returns all of them."""
        body = self.raw.answers.setdefault(self.stream, Answer()).body

        def is_there():
            new, self.read = split(body, self.read)
            self.answers += new
            return len(self.answers) >= count

        self.raw.read_until(is_there)
        return self.answers


def test_many_watches_on_one_stream(connection, server, speed):
    watches, spent = Watches(connection), server.cpu_seconds()
    watches.create([f"many/{key:05}" for key in range(MANY)])
    assert all(3 in answer and 4 not in answer for answer in watches.take(MANY))
    for at, key in enumerate((1, 9999, 10000, MANY - 1)):
        assert connection.call(KV + "Put", field(1, f"many/{key:05}") + field(2, "v")).code == OK
        assert watches.take(MANY + at + 1)[-1][2] == [key]
    speed.at_most("CPU seconds", server.cpu_seconds() - spent, 5)


def test_many_resumed_watches_do_not_block_other_requests(start_node):
    """Thousands of watches scan a long history of other keys before they reach their own. Other requests are served meanwhile."""
    node = start_node(raftd_or_skip(), "resumed")
    keys = [f"key/{key:03}" for key in range(tiers.size(300, 1000))]
    with RawConnection(node.client_port) as raw:
        assert raw.ping()
        raw.send(frame(WINDOW_UPDATE, 0, 0, GROW))
        others = b"".join(field(2, field(2, field(1, f"other/{key}"))) for key in range(128))
        for stream in [raw.open(KV + "Txn", grpc_frame(others)) for _ in range(tiers.size(300, 1000))]:
            assert raw.answer(stream).code == OK
        for stream in [raw.open(KV + "Put", grpc_frame(field(1, key) + field(2, "v"))) for key in keys]:
            assert raw.answer(stream).code == OK
        # One write, so that only the server decides the order of the responses.
        watches, read = Watches(raw), raw.next_stream()
        head = frame(HEADERS, END_HEADERS, read, header_block(request_headers(KV + "Range")))
        watches.create(keys * 10, more=field(3, 2), then=head + frame(DATA, END_STREAM, read, grpc_frame(field(1, "k"))))
        assert raw.answer(read).code == OK
        assert sum(11 in answer for answer in watches.take(0)) < 5 * len(keys)
        assert sum(11 in answer for answer in watches.take(2 * 10 * len(keys))) == 10 * len(keys)


def test_progress_requests_during_delivery_lose_no_events(connection):
    """One key has so many watches that one event for all of them exceeds the stream's send buffer."""
    many, watches = 5000, Watches(connection)
    watches.create(["busy"] * many)
    watches.take(many)

    def event_counts():
        counts = collections.Counter()
        for answer in watches.take(0):
            counts[answer.get(2, [0])[0]] += len(answer.get(11, []))
        return [counts[number] for number in range(many)]

    for times in range(1, 4):
        put = connection.open(KV + "Put", grpc_frame(field(1, "busy") + field(2, "v")))
        for _ in range(20):
            connection.send(frame(DATA, 0, watches.stream, grpc_frame(field(3, b""))))
        assert connection.answer(put).code == OK
        connection.read_until(lambda times=times: min(event_counts()) == times)
        assert max(event_counts()) == times


def test_an_idle_watch_gets_periodic_progress_notifications(start_node):
    node = start_node(raftd_or_skip(), "quiet", flags=["--watch-progress-notify-interval=200ms"])
    with RawConnection(node.client_port) as raw:
        watches = Watches(raw)
        watches.create(["quiet"], more=field(4, 1))
        answers = watches.take(4)
    assert all(2 not in answer and 11 not in answer for answer in answers[1:4])


@pytest.mark.parametrize("path", ["/etcdserverpb.Lease/LeaseKeepAlive", "/grpc.health.v1.Health/Watch"])
def test_a_stream_continues_during_a_large_response(connection, path):
    """The client leaves the large response unread for a while, so the stream's messages are queued after it."""
    for i in range(12):
        assert connection.call(KV + "Put", field(1, f"large/{i}") + field(2, "v" * 1_000_000)).code == OK
    assert connection.call("/etcdserverpb.Lease/LeaseGrant", field(1, 6000) + field(2, 77)).code in (OK, 9)  # 9: it already exists
    message = grpc_frame(field(1, 77)) if "Lease" in path else grpc_frame(b"")
    stream = connection.open(path, message, end=False)
    connection.read_until(lambda: stream in connection.answers and connection.answers[stream].body)
    large = connection.open(KV + "Range", grpc_frame(field(1, "large/") + field(2, "large0")))
    connection.read_until(lambda: large in connection.answers and len(connection.answers[large].body) >= 65535)
    if "Lease" in path:
        connection.send(frame(DATA, 0, stream, message))
        connection.read_until(lambda: len(split(connection.answers[stream].body)[0]) == 2)
    connection.send(frame(WINDOW_UPDATE, 0, large, GROW))
    assert connection.answer(large).code == OK
    assert len(connection.answers[large].body) > 12_000_000
    assert connection.call(KV + "Range", field(1, "k")).code == OK


def test_streams_over_the_limit_are_rejected_with_an_error(connection):
    block = header_block(request_headers(WATCH))
    for _ in range(0, STREAMS_MAX, 1000):
        connection.send(b"".join(frame(HEADERS, END_HEADERS, connection.next_stream(), block) for _ in range(1000)))
    answer = connection.answer(connection.open(WATCH, CREATE, end=False))
    assert (answer.code, answer.text) == (RESOURCE_EXHAUSTED, "grpc: too many streams are open")
    connection.send(frame(RST_STREAM, 0, 1, CANCEL))
    assert connection.call(KV + "Range", field(1, "k")).code == OK
