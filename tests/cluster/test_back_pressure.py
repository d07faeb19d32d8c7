# SPDX-License-Identifier: Apache-2.0
"""What waits is bounded, and what is beyond is refused in words; nothing grows instead."""

import contextlib
import struct

import h2c
import kv
import servers
from h2raw import RST_STREAM, RawConnection, frame
from waiting import wait_until

UNKNOWN = 2
TOO_MANY = "etcdserver: too many requests"
LIMIT = 256 << 20  # WAITING_BYTES_MAX, all of it one client's share
KEY = b"k" * 1_510_000
FIT = LIMIT // (len(KEY) + 4)  # requests
# So long, twice, and 5 s more, a read waits for a leader. Then it makes room, and who comes next is not refused: a busy machine needs a minute.
PATIENT = ["--election-timeout=50000"]


def test_reads_that_wait_for_a_quorum_are_bounded_in_bytes(raftd, tmp_path):
    """One member of two, alone: linearizable reads wait for a leader, each with its request."""
    node = servers.without_quorum(raftd, tmp_path, PATIENT)
    request = h2c.grpc_frame(h2c.field(1, KEY))
    try:
        node.start(wait=False)
        wait_until(node.log_tail, node.can_connect)
        with contextlib.ExitStack() as stack:
            raws = [stack.enter_context(RawConnection(node.client_port)) for _ in range(FIT + 10)]
            streams = []
            for raw in raws:
                streams.append(raw.open(kv.RANGE, request))
                assert raw.ping()  # one after the other
            # Each of those beyond is refused at once, and none of the others.
            for raw, stream in list(zip(raws, streams, strict=True))[FIT:]:
                answer = raw.answer(stream)
                assert (answer.code, answer.text) == (UNKNOWN, TOO_MANY)
            assert not any(answer.ended for raw in raws[:FIT] for answer in raw.answers.values())
            # Whoever leaves makes room.
            raws[0].send(frame(RST_STREAM, 0, streams[0], struct.pack(">I", 8)))
            assert raws[0].ping()
            again = raws[-1].open(kv.RANGE, request)
            assert raws[-1].ping()
            assert not raws[-1].answers[again].ended
    finally:
        node.close()
