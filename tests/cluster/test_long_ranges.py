# SPDX-License-Identifier: Apache-2.0
"""Answers that take many turns of the server's loop to read and to send."""

import select
import struct

import h2c
import h2raw
import kv
import pytest
import servers
import tiers
from waiting import wait_until

TXN = "/etcdserverpb.KV/Txn"
KEYS = 20_000  # many slices of a range, some 20 MB with their values
OPS = 100
VALUE = b"v" * 1000
PATIENT = ["--election-timeout=50000"]  # a request times out after 105 s


def key(number):
    return b"key/%08d" % number


@pytest.fixture
def node(raftd, tmp_path):
    with servers.Node(raftd, tmp_path, flags=PATIENT) as node:
        yield node


@pytest.fixture(scope="module")
def loaded(raftd, tmp_path_factory):
    """A member with KEYS keys; tests may add others."""
    with servers.Node(raftd, tmp_path_factory.mktemp("loaded"), flags=PATIENT) as node:
        load(node)
        yield node


def load(node):
    with h2c.Channel("127.0.0.1", node.client_port) as channel:
        for first in range(0, KEYS, OPS):
            puts = (h2c.field(1, key(i)) + h2c.field(2, VALUE) for i in range(first, first + OPS))
            channel.call(TXN, b"".join(h2c.field(2, h2c.field(2, put)) for put in puts))


def keys_of(answer):
    return [h2c.parse(kv)[1][0] for kv in h2c.parse(answer).get(2, [])]


def revision_of(channel):
    return h2c.parse(h2c.parse(channel.call(kv.STATUS))[1][0])[3][0]


class Pinging(h2c.Channel):
    """Measures the round trip all the time, as gRPC's clients do: while data comes, a ping is always under way."""

    pings = 0

    def _next_frame(self):
        kind, flags, payload = super()._next_frame()
        if kind == h2c.DATA and self.pings == self.pongs:
            self._sock.sendall(self._frame(h2c.PING, 0, 0, b"12345678"))
            self.pings += 1
        return kind, flags, payload


@pytest.mark.parametrize("order", ["ascending", "descending"])
def test_a_long_range_arrives_whole_and_in_order(loaded, order):
    with Pinging("127.0.0.1", loaded.client_port, window_bytes=h2c.WINDOW_BYTES) as channel:
        request = h2c.field(1, b"key/") + h2c.field(2, b"key0") + h2c.field(5, 2 if order == "descending" else 0)
        answer = channel.call(servers.RANGE, request)
        assert channel.pings > 200, "the answer was too short to show anything"
    expected = [key(i) for i in range(KEYS)]
    assert keys_of(answer) == (expected if order == "ascending" else expected[::-1])
    assert h2c.parse(answer)[4] == [KEYS]


def parts_of(stream):
    """The RangeResponses of a RangeStream: gRPC messages, the first without its prefix, of one field each."""
    parts = []
    while stream:
        size = shift = 0
        at = 1
        while True:
            byte = stream[at]
            size |= (byte & 127) << shift
            shift += 7
            at += 1
            if byte < 128:
                break
        parts.append(stream[at : at + size])
        stream = stream[at + size + 5 :]
    return parts


@pytest.mark.parametrize("limit", [0, 5000])
def test_a_stream_of_ranges_has_all_keys_in_parts(loaded, limit):
    request = h2c.field(1, b"key/") + h2c.field(2, b"key0") + h2c.field(3, limit)
    # A small window: the server has to wait for its client time and again.
    with Pinging("127.0.0.1", loaded.client_port, window_bytes=h2c.WINDOW_BYTES) as channel:
        parts = parts_of(channel.call("/etcdserverpb.KV/RangeStream", request))
    assert len(parts) > 3
    assert [k for part in parts for k in keys_of(part)] == [key(i) for i in range(limit or KEYS)]
    assert all(set(h2c.parse(part)) == {2} for part in parts[:-1]), "header, more and count are the last one's"
    last = h2c.parse(parts[-1])
    assert (last[4], last.get(3)) == ([KEYS], [1] if limit else None)
    assert h2c.parse(last[1][0])[3] == [1 + KEYS // OPS]


@pytest.mark.parametrize("limit", [0, 3])
@pytest.mark.parametrize("target", [1, 2, 3, 4], ids=["version", "create", "mod", "value"])
def test_a_stream_is_sorted_by_its_target_like_a_range(node, target, limit):
    with node.channel() as channel:
        for name, value in (b"d1", b"b4", b"a3", b"c2", b"a5", b"b6", b"e0"):
            kv.put(channel, bytes([name]), bytes([value]))
        request = h2c.field(1, b"a") + h2c.field(2, b"z") + h2c.field(3, limit) + h2c.field(6, target)
        expected = keys_of(channel.call(servers.RANGE, request))
        parts = parts_of(channel.call("/etcdserverpb.KV/RangeStream", request))
    assert [k for part in parts for k in keys_of(part)] == expected != sorted(expected)


def test_a_long_stream_is_sorted_as_a_whole(loaded):
    request = h2c.field(1, b"key/") + h2c.field(2, b"key0") + h2c.field(6, 4)
    with Pinging("127.0.0.1", loaded.client_port, window_bytes=h2c.WINDOW_BYTES) as channel:
        parts = parts_of(channel.call("/etcdserverpb.KV/RangeStream", request))
        assert [k for part in parts for k in keys_of(part)] == keys_of(channel.call(servers.RANGE, request))
    assert len(parts) > 3 and h2c.parse(parts[-1])[4] == [KEYS]


def test_long_ranges_share_the_server_and_forget_clients_that_leave(loaded):
    request = h2c.field(1, b"key/") + h2c.field(2, b"key0")
    channels = [h2c.Channel("127.0.0.1", loaded.client_port) for _ in range(6)]
    channels[0].send(TXN, h2c.field(2, h2c.field(1, request)))
    channels.pop(0).close()
    for channel in channels[:3]:
        # Asked, and gone before the answer.
        channel._stream = 1
        headers = b"".join(
            h2c._literal(name, value)
            for name, value in (
                (":method", "POST"),
                (":scheme", "http"),
                (":path", servers.RANGE),
                (":authority", "test"),
                ("content-type", "application/grpc"),
                ("te", "trailers"),
            )
        )
        body = h2c.grpc_frame(request)
        channel._sock.sendall(
            channel._frame(h2c.HEADERS, h2c.END_HEADERS, 1, headers) + channel._frame(h2c.DATA, h2c.END_STREAM, 1, body)
        )
        channel.close()
    for channel in channels[3:]:
        assert len(keys_of(channel.call(servers.RANGE, request))) == KEYS
        channel.close()
    assert loaded.stop() == 0
    loaded.start()  # other tests share it


def ranges_of(txn_response):
    """Each in a ResponseOp, those of transactions inside as well."""
    for op in map(h2c.parse, h2c.parse(txn_response).get(3, [])):
        if 4 in op:
            yield from ranges_of(op[4][0])
        else:
            yield without_header(op[1][0])


def without_header(range_response):
    return {field: values for field, values in h2c.parse(range_response).items() if field != 1}


def reads_until(node, answering):
    """How many others are answered before the first byte of that answer comes."""
    with node.channel(servers.PATIENCE_SECONDS) as channel:
        count = 0
        while not select.select([answering._sock], [], [], 0)[0]:
            kv.get(channel, b"other", serializable=True)
            count += 1
    return count


def call_together(node, *calls):
    """Sends each (method, message) in one packet. Returns the responses, and the numbers of the calls in the order in which those began."""
    window = struct.pack(">I", 1 << 30)
    with h2raw.RawConnection(node.client_port) as raw:
        streams, frames = [raw.next_stream() for _ in calls], h2raw.frame(h2c.WINDOW_UPDATE, 0, 0, window)
        for stream, (path, message) in zip(streams, calls, strict=True):
            frames += raw.header_frames(h2raw.header_block(h2raw.request_headers(path)), stream)
            frames += h2raw.frame(h2c.WINDOW_UPDATE, 0, stream, window)
            frames += h2raw.frame(h2c.DATA, h2c.END_STREAM, stream, h2c.grpc_frame(message))
        raw.send(frames)
        answers = [raw.answer(stream) for stream in streams]
    assert [answer.code for answer in answers] == [0] * len(calls), answers
    return [bytes(answer.body[5:]) for answer in answers], [streams.index(stream) for stream in raw.answers]


def test_a_transaction_of_large_ranges_holds_up_nobody(node, speed):
    """Tens of MB, and a compare of all of it: read in slices, with others between them."""
    with node.channel(servers.PATIENCE_SECONDS) as channel:
        for i in range(tiers.size(24, 60)):
            kv.put(channel, b"long/%d/%02d" % (i % 4, i), b"%02d" % i * 500_000)
        ranges = [h2c.field(1, b"long/%d/" % part) + h2c.field(2, b"long/%d0" % part) + h2c.field(7, 1) for part in range(4)]
        expected = [without_header(channel.call(servers.RANGE, r)) for r in ranges]
        compare = h2c.field(1, h2c.field(3, b"long/") + h2c.field(4, 1) + h2c.field(64, b"long0"))  # all keys have version 1
        ops = [h2c.field(2, h2c.field(1, r)) for r in ranges]
        # A later range of six or more slices can only finish first if the transaction yields as often.
        small = kv.get_message(b"other", serializable=True)
        responses, order = call_together(node, (TXN, compare + b"".join(ops)), (kv.RANGE, small), (kv.RANGE, ranges[0]))
        assert order == [1, 2, 0]
        assert list(ranges_of(responses[0])) == expected
        channel.send(TXN, compare + b"".join(ops))
        speed.at_least("reads beside the transaction", reads_until(node, channel), 6)
        channel.receive()
        # Some of them in a transaction inside: that takes no entry of the log, which would be applied in one piece.
        applied = h2c.parse(channel.call(kv.STATUS))[7]
        inner = compare + ops[2] + ops[3]
        assert list(ranges_of(channel.call(TXN, compare + ops[0] + ops[1] + h2c.field(2, h2c.field(4, inner))))) == expected
        assert h2c.parse(channel.call(kv.STATUS))[7] == applied


def test_the_long_answer_of_a_write_holds_up_nobody(node):
    """What a delete took, and a range behind it. A compaction follows at once."""
    half = tiers.size(8, 20)
    values = [b"%02d" % i * 500_000 for i in range(2 * half)]
    spans = [h2c.field(1, b"long/%d/" % part) + h2c.field(2, b"long/%d0" % part) for part in range(2)]
    txn = h2c.field(2, h2c.field(3, spans[0] + h2c.field(3, 1))) + h2c.field(2, h2c.field(1, spans[1]))
    with node.channel() as channel:
        revision = max(kv.put(channel, b"long/%d/%02d" % (i // half, i), value) for i, value in enumerate(values))
    overwrite = kv.put_message(b"long/1/%02d" % (len(values) - 1), b"later")
    responses, order = call_together(node, (TXN, txn), (kv.PUT, overwrite), (kv.COMPACT, h2c.field(1, revision + 2)))
    assert order[-1] == 0, "the others are answered first"
    deleted, listed = map(h2c.parse, h2c.parse(responses[0])[3])
    rows = h2c.parse(deleted[3][0])[3] + h2c.parse(listed[1][0])[2]
    assert [h2c.parse(row)[5][0] for row in rows] == values


def test_a_long_range_of_a_move_sees_what_was_moved_whatever_was_written_before(node):
    """Where a range is read later, its own transaction tells the revision: nothing may be left of an earlier one."""
    span = h2c.field(1, b"new/") + h2c.field(2, b"new0") + h2c.field(8, 1)
    load(node)
    with node.channel(servers.PATIENCE_SECONDS) as channel:
        channel.call(TXN, h2c.field(2, h2c.field(2, h2c.field(1, b"other"))))
        answer = channel.call("/raftfs.Tree/Move", h2c.field(1, b"key") + h2c.field(2, b"new") + h2c.field(4, h2c.field(2, h2c.field(1, span))))
    assert keys_of(h2c.parse(h2c.parse(answer)[3][0])[1][0]) == [b"new/%08d" % i for i in range(KEYS)]


def test_the_long_answer_of_a_write_waits_for_no_client_who_takes_nothing(raftd, tmp_path):
    """What he leaves fills the room for answers. His own then go on one a second, which takes minutes."""
    value, count = b"v" * 500_000, 180  # one read takes all requests; later ones would wait for their responses
    txn = h2c.field(2, h2c.field(1, h2c.field(1, b"key/") + h2c.field(2, b"key0"))) + h2c.field(2, h2c.field(2, h2c.field(1, b"other")))
    node = servers.Node(raftd, tmp_path, flags=[*PATIENT, f"--memory-bytes={1 << 30}"])  # a larger budget takes long to fill
    with node, node.channel(servers.PATIENCE_SECONDS) as channel, h2raw.RawConnection(node.client_port) as deaf:
        revision = max(kv.put(channel, key(i), value) for i in range(4))
        head, body = h2raw.header_block(h2raw.request_headers(TXN)), h2c.grpc_frame(txn)
        streams = [deaf.next_stream() for _ in range(count)]
        deaf.send(b"".join(deaf.header_frames(head, stream) + h2raw.frame(h2c.DATA, h2c.END_STREAM, stream, body) for stream in streams))
        wait_until("all of its writes are done", lambda: revision_of(channel) == revision + count)
        listed = h2c.parse(h2c.parse(channel.call(TXN, txn))[3][0])[1][0]
        assert keys_of(listed) == [key(i) for i in range(4)]


@pytest.mark.full
def test_a_long_answer_gives_back_its_memory_as_it_is_sent(raftd, node, memory):
    """Else all of it would be freed in one turn of the loop."""
    if servers.is_sanitized(raftd):
        pytest.skip("a sanitizer's memory says nothing of what is held")
    with node.channel(servers.PATIENCE_SECONDS) as channel:
        for i in range(40):
            kv.put(channel, key(i), b"v" * 1_000_000)
    node.wait_idle()
    with h2c.Channel("127.0.0.1", node.client_port, servers.PATIENCE_SECONDS, window_bytes=h2c.WINDOW_BYTES) as channel:
        channel.send(servers.RANGE, h2c.field(1, b"key/") + h2c.field(2, b"key0"))
        held = []
        for taken in (1, 35_000_000):
            while len(channel._response) < taken:
                channel._take_frame()
            held.append(node.own_bytes())
        assert len(keys_of(channel.receive())) == 40
    memory.at_least("bytes given back", held[0] - held[1], 20_000_000)


def new_pages_of_loop(node):
    with open(f"/proc/{node.pid}/task/{node.pid}/stat") as f:
        return int(f.read().rsplit(")", 1)[1].split()[7])


@pytest.mark.parametrize("kind", ["range", "delete"])
def test_the_long_answer_of_a_write_is_written_once(raftd, node, kind):
    """Each copy of it would take as many new pages again."""
    values = [b"%05d" % i * 20_000 for i in range(200)]
    span = h2c.field(1, b"key/") + h2c.field(2, b"key0")
    with node.channel(servers.PATIENCE_SECONDS) as channel:
        for i, value in enumerate(values):
            kv.put(channel, key(i), value)
        node.wait_idle()
        before = new_pages_of_loop(node)
        if kind == "range":
            answer = channel.call(TXN, h2c.field(2, h2c.field(2, kv.put_message(b"other", b""))) + h2c.field(2, h2c.field(1, span)))
            found = h2c.parse(h2c.parse(h2c.parse(answer)[3][1])[1][0])[2]
        else:
            answer = channel.call(kv.DELETE, span + h2c.field(3, 1))
            found = h2c.parse(answer)[3]
        pages = new_pages_of_loop(node) - before
        assert kv.put(channel, b"other", b"") > len(values), "the next answer has a buffer again"
    assert [h2c.parse(row)[5][0] for row in found] == values
    if not servers.is_sanitized(raftd):  # a sanitizer has pages of its own
        assert pages < 1.5 * sum(map(len, values)) / 4096
