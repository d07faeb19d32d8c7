# SPDX-License-Identifier: Apache-2.0
"""Requests beyond a client's fair share are queued or rejected without affecting other clients. Also covers configured rate limits."""

import contextlib
import os
import re
import select
import signal
import statistics
import struct

import h2c
import kv
import pytest
import servers
import tiers
import web
from api.rate_limits import NO_LEASE, OTHER, PATIENT, TOO_MANY, Greedy, accepted, ended_responses, limited_node
from conftest import SteppedCluster
from h2raw import DATA, END_HEADERS, HEADERS, WINDOW_UPDATE, RawConnection, frame, header_block, request_headers
from kv import TXN
from rpcs import AUTH
from scraping import scrape
from waiting import wait_until

REQUEST_SECONDS = 105  # the request timeout with PATIENT
SHARED = 256 << 20  # WAITING_BYTES_MAX
LARGEST = 1_510_000  # a key that fills nearly a whole request
TTL = 600
KEEP_ALIVES, WATCHES = 40_000, 300_000  # raftd's limits
KEEP_ALIVE = "/etcdserverpb.Lease/LeaseKeepAlive"
GRANT = "/etcdserverpb.Lease/LeaseGrant"
REVOKE = "/etcdserverpb.Lease/LeaseRevoke"
ALARM = "/etcdserverpb.Maintenance/Alarm"


def status_errors(node):
    return [error.decode() for error in h2c.parse(node.call(kv.STATUS)).get(8, [])]


# ---- fair shares ----


def test_a_client_that_uses_all_request_memory_leaves_others_their_share(raftd, tmp_path):
    """One of two members runs, so reads wait for a leader and keep their requests in memory. One client sends until it is rejected."""
    node = servers.without_quorum(raftd, tmp_path, PATIENT)
    request = h2c.grpc_frame(h2c.field(1, b"k" * LARGEST))
    try:
        node.start(wait=False)
        wait_until(node.log_tail, node.can_connect)
        with contextlib.ExitStack() as stack:

            def ask(source):
                raw = stack.enter_context(RawConnection(node.client_port, source=source))
                stream = raw.open(kv.RANGE, request)
                assert raw.ping() and raw.ping()  # a rejection may arrive after the first ping response
                return raw.answers[stream].text if raw.answers[stream].ended else None

            count = SHARED // LARGEST
            refusals = [ask("127.0.0.1") for _ in range(count + 5)]
            assert refusals == [None] * count + [TOO_MANY] * 5
            # The first client keeps its memory. A second client still gets half of the budget.
            refusals = [ask(OTHER) for _ in range(count // 2 + 5)]
            assert refusals == [None] * (count // 2) + [TOO_MANY] * 5
        assert any(error.startswith(f"{TOO_MANY}: 10 rejected") for error in status_errors(node))
        assert re.search(r"too many requests: .* client=127\.0\.0\.1:\d+ refused=1 ", node.log_path.read_text())
    finally:
        node.close()


def test_keep_alives_of_one_client_leave_others_their_share(raftd, tmp_path):
    """Without a leader, keep-alives stay pending. They bypass the fair scheduling of requests."""
    node = servers.without_quorum(raftd, tmp_path, PATIENT)
    try:
        node.start(wait=False)
        wait_until(node.log_tail, node.can_connect)
        with (
            RawConnection(node.client_port) as greedy,
            RawConnection(node.client_port, source=OTHER) as other,
        ):

            def renew(raw, count):
                """Returns the error message, or None if the keep-alives are pending."""
                stream = raw.open(KEEP_ALIVE, h2c.grpc_frame(h2c.field(1, 7)) * count, end=False)
                assert raw.ping() and raw.ping()
                return raw.answers[stream].text if stream in raw.answers else None

            assert renew(greedy, KEEP_ALIVES) is None
            assert renew(greedy, 1) == TOO_MANY
            assert renew(other, KEEP_ALIVES // 2) is None
            assert renew(other, 1) == TOO_MANY
    finally:
        node.close()


def test_watches_of_one_client_leave_others_their_share(raftd, tmp_path):
    create = h2c.grpc_frame(h2c.field(1, h2c.field(1, b"k")))
    nothing = h2c.grpc_frame(h2c.field(1, h2c.field(1, b"k") + h2c.field(2, b"a")))  # rejected for its empty range
    window = struct.pack(">I", 1 << 30)
    with servers.Node(raftd, tmp_path) as node, contextlib.ExitStack() as stack:
        greedy, other = (stack.enter_context(RawConnection(node.client_port, source=source)) for source in ("127.0.0.1", OTHER))

        def are_too_many(raw, count):
            stream = raw.open(kv.WATCH, create * count + nothing, end=False)
            raw.send(
                frame(WINDOW_UPDATE, 0, 0, window if stream == 1 else struct.pack(">I", 1 << 20)) + frame(WINDOW_UPDATE, 0, stream, window)
            )
            raw.read_until(lambda: stream in raw.answers and b"range is empty" in raw.answers[stream].body[-100:])
            return TOO_MANY.encode() in raw.answers[stream].body

        assert not any(are_too_many(greedy, WATCHES // 10) for _ in range(10))
        assert are_too_many(greedy, 1)
        assert not are_too_many(other, 1)


def test_unfinished_requests_do_not_block_other_clients(raftd, tmp_path, clock):
    """One client sends more than 512 MiB of unfinished requests, which raftd cannot authenticate yet."""
    with servers.Node(raftd, tmp_path, clock=clock) as node, clock.slowed(10), contextlib.ExitStack() as stack:
        block = header_block(request_headers(kv.PUT))
        begun, texts = h2c.grpc_frame(bytes(1 << 20))[:16384], set()
        for _ in range(10):
            raw = stack.enter_context(RawConnection(node.client_port, source=OTHER))
            assert raw.ping()
            for _ in range(60):
                stream = raw.next_stream()
                raw.send(
                    frame(HEADERS, END_HEADERS, stream, block) + frame(DATA, 0, stream, begun) + frame(DATA, 0, stream, bytes(16384)) * 60
                )
            assert raw.ping()
            texts |= {answer.text for answer in raw.answers.values() if answer.ended}
        assert texts == {"grpc: too much data in incomplete requests"}
        told = re.findall(
            f'violates the protocol .* from={OTHER}:.* why="grpc: too much data in incomplete requests"',
            node.log_path.read_text(),
        )
        assert len(told) == 1  # logged once per minute
        assert any(re.match(r"protocol violations by clients: \d+ rejected", error) for error in status_errors(node))
        node.call(kv.PUT, kv.put_message(b"key", bytes(1 << 20)))


LARGE = 10 << 20  # the size of one response
RESPONSE_BUDGET = 512 << 20  # half of RESPONSE_BYTES_MAX


def grown(node, channel):
    """Returns raftd's memory growth during 200 small reads.

    Each read takes a loop iteration, in which raftd also builds part of a large response if the budget allows.
    """
    before = node.own_bytes()
    for _ in range(200):
        assert kv.get(channel, b"small") is None
    return node.own_bytes() - before


def test_large_responses_wait_for_memory_and_small_ones_do_not(raftd, tmp_path, memory, clock):
    """Clients request twice the response budget and read nothing. The slow clock keeps raftd from closing their connections."""
    if servers.is_sanitized(raftd):
        pytest.skip("a sanitizer keeps memory that was given back")
    flags = [*PATIENT, "--memory-bytes=16GiB"]
    with servers.Node(raftd, tmp_path, flags=flags, clock=clock) as node, node.channel() as small, contextlib.ExitStack() as stack:
        for i in range(LARGE >> 20):
            kv.put(small, b"large/%d" % i, b"v" * (1 << 20))
        stack.enter_context(clock.slowed(20))
        before = node.own_bytes()
        request = h2c.grpc_frame(h2c.field(1, b"large/") + h2c.field(2, b"large0") + h2c.field(7, 1))
        raws = [stack.enter_context(RawConnection(node.client_port)) for _ in range(RESPONSE_BUDGET * 2 // LARGE)]
        streams = [raw.open(kv.RANGE, request) for raw in raws]

        def count_begun():
            for raw in raws:
                ended_responses(raw)
            return sum(stream in raw.answers for raw, stream in zip(raws, streams, strict=True))

        wait_until("the first responses are under way", lambda: count_begun() >= RESPONSE_BUDGET // 3 // LARGE)
        grown(node, small)
        assert count_begun() < RESPONSE_BUDGET * 3 // 2 // LARGE
        if memory.is_enforced:
            wait_until("the budget is used", lambda: node.own_bytes() - before > RESPONSE_BUDGET * 9 // 10)
            wait_until("the memory stops growing", lambda: grown(node, small) < LARGE * 2)
            memory.at_most("bytes for responses", node.own_bytes() - before, RESPONSE_BUDGET * 3 // 2)
        # Closing connections frees the budget.
        for raw in raws[:-1]:
            raw.sock.close()
        raws[-1].send(
            frame(WINDOW_UPDATE, 0, 0, struct.pack(">I", 1 << 30)) + frame(WINDOW_UPDATE, 0, streams[-1], struct.pack(">I", 1 << 30))
        )
        assert len(raws[-1].answer(streams[-1]).body) > LARGE


# ---- fair scheduling ----

KEYS = 5000
OPS = 100
# A count at an older revision scans all keys, and has a short response.
COUNT = h2c.field(1, b"k") + h2c.field(2, b"l") + h2c.field(4, KEYS // OPS + 1) + h2c.field(7, 1) + h2c.field(9, 1)
HEAVY = h2c.field(2, h2c.field(1, COUNT)) * 120  # a transaction that takes a few milliseconds
DEMAND = 6000  # the number of HEAVY transactions
WRITES = 12000


def revision_in(answer):
    return kv.revision_of(h2c.parse(bytes(answer.body[5:])))


def load(channel):
    for first in range(0, KEYS, OPS):
        puts = [h2c.field(2, h2c.field(2, kv.put_message(b"k%04d" % i, b""))) for i in range(first, first + OPS)]
        channel.call(TXN, b"".join(puts))


def count_served_first(node, greedy, modest):
    """Returns how many transactions raftd serves ahead of a put. The pause keeps delays of this process out of the count."""
    node.pause()
    os.waitid(os.P_PID, node.pid, os.WSTOPPED)
    before = len(greedy.answers())
    stream = modest.open(kv.PUT, h2c.grpc_frame(kv.put_message(b"modest", b"value")))
    node.resume()
    revision = revision_in(modest.answer(stream))
    assert greedy.raw.ping()
    return sum(revision_in(answer) < revision for answer in greedy.answers()[before:])


def test_a_greedy_client_does_not_delay_others(raftd, tmp_path, clock):
    """The greedy client is served too, until its remaining requests are rejected. Other clients lose no request and no lease."""
    with servers.Node(raftd, tmp_path, flags=PATIENT, clock=clock) as node, node.channel() as renewals:
        load(renewals)
        kv.put(renewals, b"k", b"")
        lease = h2c.parse(renewals.call(GRANT, h2c.field(1, TTL)))[2][0]
        greedy, meanwhile = Greedy(node, [HEAVY] * DEMAND), []
        greedy.wait_sent()
        with RawConnection(node.client_port) as modest:
            assert modest.ping()
            for _ in range(tiers.size(7, 51)):
                meanwhile.append(count_served_first(node, greedy, modest))
                assert h2c.parse(renewals.call(KEEP_ALIVE, h2c.field(1, lease)))[3] == [TTL], "the lease is gone"
        # Release 0.1.0 served hundreds of transactions first.
        assert statistics.median(meanwhile) < 50
        clock.advance(REQUEST_SECONDS)
        wait_until("all transactions are answered", lambda: len(greedy.answers()) == DEMAND)
        assert {answer.text for answer in greedy.answers()} == {"", TOO_MANY}
        assert any(error.startswith(TOO_MANY) for error in status_errors(node))
        assert f"raise the client limits client={OTHER}:" in node.log_path.read_text()


def put_after_backlog(cluster, messages, path):
    """Queues a greedy client's requests, and then another client's put, while nothing can commit. Returns the put's revision."""
    leader, (follower,) = cluster.leader(), cluster.followers()
    follower.pause()
    greedy = Greedy(leader, messages, path)
    greedy.wait_sent()
    with RawConnection(leader.client_port) as modest:
        stream = modest.open(kv.PUT, h2c.grpc_frame(kv.put_message(b"modest", b"")))
        assert modest.ping()
        follower.resume()
        revision = revision_in(modest.answer(stream))
    greedy.wait_all_succeed(len(messages))
    return revision


def test_writes_are_scheduled_fairly(raftd, tmp_path):
    """The backlog exceeds what the node proposes at once, but fits in memory.

    All writes succeed, and another client's put overtakes most.
    """
    put = h2c.field(2, h2c.field(2, kv.put_message(b"greedy", b"value")))
    with SteppedCluster(raftd, 2, tmp_path) as cluster, cluster.leader().channel() as channel:
        first = kv.put(channel, b"modest", b"")
        assert put_after_backlog(cluster, [put] * WRITES, TXN) - first < WRITES // 2
        assert kv.put(channel, b"modest", b"") == first + WRITES + 2


def test_lease_revocations_have_priority_only_up_to_a_share(raftd, tmp_path):
    """One client sends thousands of revocations while there is no quorum, and then another client sends a put.

    Only the last lease has a key, so its revocation creates a revision that shows the order.
    """
    leases = range(1, tiers.size(6000, WRITES) + 1)  # more than the 4096 + 256 that the node proposes at once
    with SteppedCluster(raftd, 2, tmp_path) as cluster, cluster.leader().channel() as channel:
        Greedy(cluster.leader(), [h2c.field(1, TTL) + h2c.field(2, lease) for lease in leases], GRANT).wait_all_succeed(len(leases))
        first = kv.revision_of(h2c.parse(channel.call(kv.PUT, kv.put_message(b"key", b"") + h2c.field(3, leases[-1]))))
        assert put_after_backlog(cluster, [h2c.field(1, lease) for lease in leases], REVOKE) == first + 1


def test_revoking_an_unknown_lease_writes_no_log_entry(raftd, tmp_path):
    with servers.Node(raftd, tmp_path) as node, RawConnection(node.client_port) as raw:

        def index():
            return h2c.parse(node.call(kv.STATUS))[5][0]

        before = index()
        assert {raw.call(REVOKE, h2c.field(1, lease)).text for lease in range(1, 100)} == {NO_LEASE}
        assert index() < before + 50  # a new member appends a few entries of its own


# ---- rate limits ----


def test_sighup_reloads_the_limits(raftd, tmp_path, clock):
    """The limits file is an environment file. Its other variables are ignored."""
    limits = tmp_path / "raftd.env"
    limits.write_text("# of the unit\nETCD_NAME=n0\nETCD_MAX_CLIENT_REQUESTS_PER_SECOND=1\nETCD_MAX_CLIENT_REQUESTS_BURST=20\n")
    with limited_node(raftd, tmp_path, clock, [f"--client-limits-file={limits}"]) as node:
        assert 20 <= accepted(node, 100, OTHER) <= 30
        assert 20 <= accepted(node, 100, "127.0.0.3") <= 30  # each client has its own token bucket
        assert h2c.parse(node.call(kv.STATUS))  # Status is not rate limited
        limits.write_text("ETCD_MAX_CLIENT_REQUESTS_PER_SECOND=many")
        node.process.send_signal(signal.SIGHUP)
        wait_until("the file is rejected", lambda: "event=config.limits_reload_failed" in node.log_path.read_text())
        assert '"many" is not a whole number' in node.log_path.read_text()
        assert accepted(node, 100, OTHER) < 30
        limits.unlink()
        node.process.send_signal(signal.SIGHUP)
        wait_until("the limits are gone", lambda: accepted(node, 100, OTHER) == 100)


def test_lease_revocations_have_a_separate_rate_limit(raftd, tmp_path, clock):
    """A client that has exhausted its general limit can still revoke leases."""
    with limited_node(raftd, tmp_path, clock, ["--max-client-requests-per-second=1", "--max-client-requests-burst=20"]) as node:
        assert 20 <= accepted(node, 100) <= 30
        assert 20 <= accepted(node, 100, path=REVOKE, message=h2c.field(1, 7)) <= 30


def test_denied_requests_do_not_use_up_the_limit_of_another_user(raftd, tmp_path, clock):
    """alice sends admin requests without permission, from the same address as root."""
    flags = ["--bcrypt-cost=4", "--max-client-requests-per-second=1", "--max-client-requests-burst=20"]
    with limited_node(raftd, tmp_path, clock, flags) as node:
        for user in ("root", "alice"):
            node.call(AUTH + "UserAdd", h2c.field(1, user) + h2c.field(2, "password"))
        node.call(AUTH + "UserGrantRole", h2c.field(1, "root") + h2c.field(2, "root"))
        node.call(AUTH + "AuthEnable")
        root, alice = (
            h2c.parse(node.call(AUTH + "Authenticate", h2c.field(1, user) + h2c.field(2, "password")))[2][0] for user in ("root", "alice")
        )
        assert accepted(node, 100, path=AUTH + "UserList", message=b"", token=alice) < 100
        assert [accepted(node, 8, path=path, message=b"", token=root) for path in (AUTH + "UserList", ALARM)] == [8, 8]


def test_the_byte_rate_limit_counts_hashed_values(raftd, tmp_path, clock):
    with limited_node(raftd, tmp_path, clock, ["--max-client-bytes-per-second=200000"]) as node:
        node.call(kv.PUT, kv.put_message(b"key", b"v" * 50_000))
        assert 3 <= accepted(node, 50, OTHER, path="/raftfs.Tree/Digests") <= 30


def test_the_byte_rate_limit_counts_responses(raftd, tmp_path, clock):
    with limited_node(raftd, tmp_path, clock, ["--max-client-bytes-per-second=200000"]) as node:
        node.call(kv.PUT, kv.put_message(b"key", b"v" * 50_000))
        assert 3 <= accepted(node, 50, OTHER) <= 30  # the bucket refills by four responses per second


def test_the_byte_rate_limit_counts_the_keys_of_a_lease(raftd, tmp_path, clock):
    with limited_node(raftd, tmp_path, clock, ["--max-client-bytes-per-second=200000"]) as node:
        node.call(GRANT, h2c.field(1, TTL) + h2c.field(2, 7))
        node.call(kv.PUT, kv.put_message(b"k" * 50_000, b"") + h2c.field(3, 7))
        request = {"path": "/etcdserverpb.Lease/LeaseTimeToLive", "message": h2c.field(1, 7) + h2c.field(2, 1)}
        assert 3 <= sum(accepted(node, 1, OTHER, **request) for _ in range(20)) <= 10


# ---- rate limits of streams ----

VALUE_BYTES, BYTES_PER_SECOND, STREAMS = 50_000, 100_000, 20


def assert_paced(clock, count_fn, total, per_second):
    """Advances the clock until count_fn() reaches the total. It must never be ahead of the rate by more than the burst and one unit."""
    start = clock.now()

    def is_complete():
        count = count_fn()
        assert count <= (clock.now() - start + 2) * per_second + 1
        clock.advance(0.2)
        return count >= total

    wait_until("everything has arrived", is_complete)


@pytest.mark.parametrize("kind", ["watch", "observe"])
def test_streams_are_delayed_to_the_byte_rate_and_lose_nothing(raftd, tmp_path, clock, kind):
    path, message = {
        "watch": (kv.WATCH, h2c.field(1, h2c.field(1, b"big/1"))),
        "observe": ("/v3electionpb.Election/Observe", h2c.field(1, b"big")),
    }[kind]
    flags = [f"--max-client-bytes-per-second={BYTES_PER_SECOND}"]
    with limited_node(raftd, tmp_path, clock, flags) as node, RawConnection(node.client_port, source=OTHER) as raw:
        raw.send(frame(WINDOW_UPDATE, 0, 0, struct.pack(">I", 1 << 30)))
        assert raw.ping()
        node.pause()  # all are admitted before the first response is charged
        streams = [raw.open(path, h2c.grpc_frame(message), end=kind != "watch") for _ in range(STREAMS)]
        node.resume()
        assert raw.ping()
        kv.put(node, b"big/1", bytes(VALUE_BYTES))
        assert raw.call(kv.RANGE, kv.get_message(b"small")).code == 0, "events do not use up the tokens of requests"

        def count_values():
            assert raw.ping()
            return sum(len(raw.answers[stream].body) > VALUE_BYTES for stream in streams if stream in raw.answers)

        assert_paced(clock, count_values, STREAMS, BYTES_PER_SECOND / VALUE_BYTES)


def test_a_range_stream_is_delayed_to_the_byte_rate_and_loses_nothing(raftd, tmp_path, clock):
    keys, flags = 30, [f"--max-client-bytes-per-second={BYTES_PER_SECOND}"]  # more than one message
    with limited_node(raftd, tmp_path, clock, flags) as node, RawConnection(node.client_port, source=OTHER) as raw:
        for number in range(keys):
            kv.put(node, b"big/%d" % number, bytes(VALUE_BYTES))
            clock.advance(1)
        stream = raw.open("/etcdserverpb.KV/RangeStream", h2c.grpc_frame(kv.get_message(b"big/") + h2c.field(2, b"big0")))
        raw.send(b"".join(frame(WINDOW_UPDATE, 0, each, struct.pack(">I", 1 << 30)) for each in (0, stream)))

        def count_values():
            assert raw.ping()
            return len(raw.answers[stream].body) // VALUE_BYTES if stream in raw.answers else 0

        assert_paced(clock, count_values, keys, BYTES_PER_SECOND / VALUE_BYTES)
        assert raw.answer(stream).code == 0


@pytest.mark.parametrize("streams", [1, STREAMS])
def test_new_watches_are_delayed_to_the_request_rate(raftd, tmp_path, clock, streams):
    create = h2c.grpc_frame(h2c.field(1, h2c.field(1, b"key")))
    with limited_node(raftd, tmp_path, clock, ["--max-client-requests-per-second=3"]) as node, RawConnection(node.client_port) as raw:
        for _ in range(streams):
            raw.open(kv.WATCH, create * (STREAMS // streams))

        def count_watches():
            assert raw.ping() and not any(answer.ended for answer in raw.answers.values())
            return scrape(node.client_port).all("etcd_debugging_mvcc_watcher_total")[0]

        assert_paced(clock, count_watches, STREAMS, 3)


def test_long_polls_are_rejected_above_the_request_rate_and_delayed_to_the_byte_rate(raftd, tmp_path, clock):
    flags = [
        "--max-client-requests-per-second=1",
        f"--max-client-requests-burst={STREAMS}",
        f"--max-client-bytes-per-second={BYTES_PER_SECOND}",
    ]
    with limited_node(raftd, tmp_path, clock, flags) as node, contextlib.ExitStack() as stack:
        kv.put(node, b"/small", b"")
        polls = [stack.enter_context(contextlib.closing(web.connect(node))) for _ in range(STREAMS)]
        for poll in polls:
            poll.request("GET", "/kv/big?wait=1&timeout=600")
        wait_until("all polls wait", lambda: scrape(node.client_port).all("etcd_debugging_mvcc_watcher_total") == [STREAMS])
        wait_until("a poll is rejected", lambda: web.http1(node, "GET", "/kv/small?wait=1").status == 429)
        kv.put(node, b"/big", bytes(VALUE_BYTES))
        sockets = [poll.sock for poll in polls]
        assert_paced(clock, lambda: len(select.select(sockets, [], [], 0)[0]), STREAMS, BYTES_PER_SECOND / VALUE_BYTES)
        assert [web.read_response(poll).body for poll in polls] == [bytes(VALUE_BYTES)] * STREAMS


LARGE_EVENT = 1_400_000


def open_watches(raw, count):
    """Returns a stream with that many watches of the key `big`. Only the rate limit holds back its events."""
    stream, window = raw.open(kv.WATCH, h2c.grpc_frame(h2c.field(1, h2c.field(1, b"big"))) * count, end=False), struct.pack(">I", 1 << 30)
    assert raw.ping(frame(WINDOW_UPDATE, 0, 0, window) + frame(WINDOW_UPDATE, 0, stream, window))
    return stream


def test_the_backlog_of_a_watch_does_not_block_the_other_calls_of_its_connection(raftd, tmp_path, clock):
    flags = ["--max-client-bytes-per-second=10000"]
    with limited_node(raftd, tmp_path, clock, flags) as node, RawConnection(node.client_port, source=OTHER) as raw:
        stream = open_watches(raw, 8)
        kv.put(node, b"big", bytes(LARGE_EVENT))
        wait_until("the events wait", lambda: scrape(node.client_port).all("raftd_client_unsent_bytes")[0] > 7 * LARGE_EVENT)
        assert raw.call(kv.RANGE, kv.get_message(b"small")).code == 0
        assert len(raw.answers[stream].body) < LARGE_EVENT


def test_a_rate_limited_client_is_not_closed_for_the_backlog_of_another(raftd, tmp_path, clock):
    """Both hardly make progress. The budget for unsent events is 12 MiB."""
    with (
        limited_node(raftd, tmp_path, clock, ["--max-client-bytes-per-second=1000", "--memory-bytes=64MiB"]) as node,
        RawConnection(node.client_port, source=OTHER) as modest,
        RawConnection(node.client_port, source="127.0.0.3") as greedy,
    ):
        stream = open_watches(modest, 1)
        open_watches(greedy, 12)
        kv.put(node, b"big", bytes(LARGE_EVENT))

        def is_greedy_closed():
            clock.advance(4)
            return not greedy.ping()

        wait_until("the greedy connection is closed", is_greedy_closed)
        assert "gets its responses too slowly" in node.log_path.read_text()
        assert modest.ping() and not modest.answers[stream].ended


@pytest.mark.full
def test_a_costly_cluster_report_delays_the_next_one_but_no_other_request(raftd, tmp_path, clock):
    report = "/raftfs.Cluster/Report"
    with servers.Node(raftd, tmp_path, flags=["--max-txn-ops=1000"], clock=clock) as node, RawConnection(node.client_port) as raw:
        servers.wait_version_raised([node])
        for first in range(0, 200_000, 1000):
            keys = (b"\0pending:/%d/\0%d" % (i, 3600) for i in range(first, first + 1000))
            node.call(TXN, b"".join(h2c.field(2, h2c.field(2, h2c.field(1, key))) for key in keys))
        with clock.slowed():
            assert raw.call(report).code == 0
            stream = raw.open(report, h2c.grpc_frame(b""))
            assert all(raw.call(kv.RANGE, kv.get_message(b"key", serializable=True)).code == 0 for _ in range(10))
            assert stream not in raw.answers
        assert raw.answer(stream).code == 0
