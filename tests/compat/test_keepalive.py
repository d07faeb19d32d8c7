# SPDX-License-Identifier: Apache-2.0
"""Keepalive pings from clients and from the server: raftd applies etcd's policy and has the same flags."""

import time

import clocks
import pytest
from conftest import is_etcd, raftd_or_skip, reference_or_skip
from h2c import field, grpc_frame
from h2raw import ENHANCE_YOUR_CALM, PING, RawConnection, frame

KV, WATCH = "/etcdserverpb.KV/", "/etcdserverpb.Watch/Watch"
PINGS = frame(PING, 0, 0, b"12345678")

FLAGS = ["--grpc-keepalive-min-time=50ms", "--max-concurrent-streams=3"]


def program_of(name):
    return raftd_or_skip() if name == "raftd" else reference_or_skip()


@pytest.fixture(scope="module", params=["raftd", pytest.param("etcd", marks=pytest.mark.full)])
def program(request):
    return program_of(request.param)


@pytest.fixture(scope="module")
def usual(start_node, program):
    return start_node(program, "usual")


@pytest.fixture(scope="module")
def told(start_node, program):
    return start_node(program, "told", flags=FLAGS, clock=clocks.Clock())


def watch(raw):
    stream = raw.open(WATCH, grpc_frame(field(1, field(1, "k"))), end=False)
    raw.read_until(lambda: stream in raw.answers and raw.answers[stream].body)


@pytest.mark.parametrize("has_streams", [True, False], ids=["with a watch", "with nothing"])
def test_too_many_pings(usual, has_streams):
    with RawConnection(usual.client_port) as raw:
        raw.ping()
        if has_streams:
            watch(raw)
        raw.send(PINGS * 20)
        raw.read_until(lambda: raw.goaway)
        assert raw.goaway == (ENHANCE_YOUR_CALM, b"too_many_pings")


def test_pings_that_respect_the_minimum_interval_are_allowed(told):
    pass_time = time.sleep if is_etcd(told.program) else told.clock.advance
    with RawConnection(told.client_port) as raw:
        watch(raw)
        for _ in range(10):
            assert raw.ping(after=PINGS)  # the interval begins when the server has read the ping
            pass_time(0.06)
        assert raw.call(KV + "Put", field(1, "k")).code == 0 and not raw.goaway


@pytest.mark.parametrize("name", ["raftd", pytest.param("etcd", marks=pytest.mark.real_clock)])
def test_an_unresponsive_client_is_pinged_and_then_disconnected(start_node, name, clock):
    node = start_node(program_of(name), "asking", flags=["--grpc-keepalive-interval=1s", "--grpc-keepalive-timeout=4s"], clock=clock)
    with clock.slowed(), RawConnection(node.client_port) as silent, RawConnection(node.client_port) as idle:
        silent.answers_pings = False
        for raw in (silent, idle):
            watch(raw)
            assert raw.ping()
        for count in range(idle.pings_received, idle.pings_received + 6):
            node.call(KV + "Range", field(1, "k"))  # ensures that the server has read the last ping ack
            clock.advance(1)
            idle.read_until(lambda count=count: idle.pings_received > count)  # acknowledges pings and sends nothing else
        silent.read_until_closed()
        assert silent.pings_received
        assert not idle.closed and idle.call(KV + "Put", field(1, "k")).code == 0


def test_max_concurrent_streams_is_advertised_and_enforced(told):
    with RawConnection(told.client_port) as raw:
        raw.ping()
        assert raw.settings[3] == 3
        for _ in range(3):
            watch(raw)
        assert raw.answer(raw.open(WATCH, grpc_frame(field(1, field(1, "k"))), end=False)).reset or raw.goaway
