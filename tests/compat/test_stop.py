# SPDX-License-Identifier: Apache-2.0
"""Ends: a server that is asked to stop answers whom it has to answer, and a client that says goodbye gets what it asked for."""

import socket
import struct
import time

import clocks
import pytest
import tiers
from conftest import raftd_or_skip
from h2c import field, grpc_frame, parse
from h2raw import GOAWAY, NO_ERROR, RawConnection, WINDOW_UPDATE, frame
from waiting import wait_until

import servers

KV, WATCH = "/etcdserverpb.KV/", "/etcdserverpb.Watch/Watch"
OK, UNAVAILABLE = 0, 14
VALUE = "x" * 60_000
KEYS = 200
RANGE = field(1, "large/") + field(2, "large0")
GROW = struct.pack(">I", 1 << 30)


@pytest.fixture(scope="module")
def node(start_node):
    """raftd with 12 MB below large/."""
    server = start_node(raftd_or_skip(), "stop", clock=clocks.Clock())
    with RawConnection(server.client_port) as raw:
        for at in range(KEYS):
            assert raw.call(KV + "Put", field(1, f"large/{at:03}") + field(2, VALUE)).code == OK
    return server


@pytest.fixture
def running(node):
    """The clock is slowed: raftd gives up on its clients after one second without progress, and only the test lets that time pass."""
    if not node.is_running():
        node.start()
    with node.clock.slowed():
        yield node


def ask_to_stop(node):
    before = node.log_path.read_text().count("event=server.stopping")
    node.process.terminate()
    wait_until("raftd begins to stop", lambda: node.log_path.read_text().count("event=server.stopping") > before)


def let_it_write(raw):
    """Each round trip takes an iteration of the server's loop. So many fill the sockets of the connections that are not read."""
    assert all(raw.ping() for _ in range(20))


def ask_and_grant(raw, window=GROW):
    """A range of 12 MB under way; the client reads slowly."""
    stream = raw.open(KV + "Range", grpc_frame(RANGE))
    raw.send(frame(WINDOW_UPDATE, 0, 0, window) + frame(WINDOW_UPDATE, 0, stream, window))
    raw.read_until(lambda: stream in raw.answers and raw.answers[stream].body)
    return stream


def assert_whole(raw, stream):
    answer = raw.answer(stream)
    assert answer.code == OK, answer
    assert len(answer.body) > KEYS * len(VALUE)


def test_an_answer_under_way_is_finished_before_the_end(running):
    with RawConnection(running.client_port, receive_buffer=65536) as raw:
        stream = ask_and_grant(raw)
        running.process.terminate()
        assert_whole(raw, stream)
        raw.read_until_closed()
        assert raw.goaway[0] == NO_ERROR
    assert running.process.wait(servers.STOP_SECONDS) == 0


def test_a_slow_reader_gets_its_answer(running):
    """It goes on talking, too: what is closed while something comes in is reset, and what was on its way is lost."""
    with RawConnection(running.client_port, receive_buffer=65536) as raw:
        stream = ask_and_grant(raw)
        ask_to_stop(running)
        while not raw.closed and not raw.answers[stream].ended:
            raw.send(frame(WINDOW_UPDATE, 0, 0, struct.pack(">I", 1)))
            size = len(raw.answers[stream].body)
            raw.read_until(lambda size=size: raw.answers[stream].ended or len(raw.answers[stream].body) > size + 60_000)
            running.clock.advance(0.02)  # about four seconds for the whole response
        assert_whole(raw, stream)
    assert running.process.wait(servers.STOP_SECONDS) == 0


def test_what_is_served_is_named(running):
    """A client repeats the requests behind the one that the last goodbye names: none of them may have been served."""

    def put_some():
        for _ in range(10):
            stream = raw.next_stream()
            raw.open(KV + "Put", grpc_frame(field(1, f"once/{stream:04}") + field(2, "v")), stream=stream)
        return stream

    with RawConnection(running.client_port, receive_buffer=4096) as raw, RawConnection(running.client_port) as witness:
        witness.answers_pings = False  # so it gets its last GOAWAY from the timer, at the same time as the other connection
        ask_and_grant(raw)  # the goodbyes wait behind an answer that is not read
        let_it_write(witness)
        ask_to_stop(running)
        put_some()
        let_it_write(witness)
        running.clock.advance(0.2)
        witness.read_until_closed()
        stream = put_some()
        raw.read_until_closed()
        answered = {stream for stream, answer in raw.answers.items() if answer.code == OK}
    assert running.process.wait(servers.STOP_SECONDS) == 0
    running.clock.set_slowdown(1)
    running.start()
    with RawConnection(running.client_port) as again:
        found = parse(bytes(again.call(KV + "Range", field(1, "once/") + field(2, "once0")).body[5:])).get(2, [])
    served = {int(parse(kv)[1][0].removeprefix(b"once/")) for kv in found}
    assert served and max(served) <= raw.last_served < stream
    assert served <= answered


def test_watches_are_told_and_others_go_at_once(running):
    """raftd does not wait out the second that it gives to calls in progress, although these clients neither answer nor close."""
    port = running.client_port
    with RawConnection(port, hello=False) as mute, RawConnection(port) as raw, RawConnection(port) as idle:
        raw.answers_pings = idle.answers_pings = False
        stream = raw.open(WATCH, grpc_frame(field(1, field(1, "k"))), end=False)
        raw.read_until(lambda: stream in raw.answers and raw.answers[stream].body)
        assert idle.ping()
        asked = running.clock.now()
        ask_to_stop(running)
        answer = raw.answer(stream)
        assert (answer.code, answer.text) == (UNAVAILABLE, "etcdserver: server stopped")
        running.clock.advance(0.2)  # between the two GOAWAY frames
        for connection in (raw, idle, mute):
            connection.read_until_closed()
        running.clock.advance(0.1)  # for a client to close
        assert running.process.wait(servers.STOP_SECONDS) == 0
        assert running.clock.now() - asked < 1


def test_who_does_not_take_an_answer_holds_nobody_up(running):
    def has_ended():
        running.clock.advance(0.1)
        return not running.is_running()

    with RawConnection(running.client_port) as raw:
        ask_and_grant(raw, struct.pack(">I", 1))
        ask_to_stop(running)
        wait_until("raftd ends", has_ended)
        assert running.process.returncode == 0


def test_a_client_that_says_goodbye_gets_what_it_asked_for(running):
    """All is in frames when the session ends, more than a socket takes at once."""
    with RawConnection(running.client_port, receive_buffer=4096) as raw, RawConnection(running.client_port) as other:
        stream = ask_and_grant(raw)
        raw.send(frame(GOAWAY, 0, 0, struct.pack(">II", 0, 0)))
        let_it_write(other)
        assert_whole(raw, stream)
        raw.read_until_closed()


def test_clients_that_vanish_while_they_are_written_to(running):
    """With a reset, at different points of an answer that the socket does not take at once."""
    for at in range(tiers.size(5, 20)):
        with RawConnection(running.client_port, receive_buffer=4096) as raw:
            ask_and_grant(raw)
            time.sleep(0.002 * (at % 5))
            raw.sock.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
    running.call(KV + "Range", field(1, "k"))
