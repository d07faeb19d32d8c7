# SPDX-License-Identifier: Apache-2.0
"""Requests with unusual headers: raftd and etcd accept the same ones, and reject the others with the same errors."""

import pytest
from conftest import raftd_or_skip, reference_or_skip
from h2c import field, grpc_frame
from h2raw import RawConnection, request_headers

RANGE = "/etcdserverpb.KV/Range"
TIMEOUTS = ["0n", "0S", "00000200S", "99999999H", "999999999S", "-1S", "+1S", " 1S", "1 S", "1.5S", "S", "1", "", "1x", "1\xe4", '"1S']


@pytest.fixture(scope="module")
def nodes(start_node):
    reference = reference_or_skip()
    return start_node(raftd_or_skip(), "raftd"), start_node(reference, "etcd")


@pytest.mark.parametrize(
    "changed, extra",
    [
        *(({}, [("grpc-timeout", timeout)]) for timeout in TIMEOUTS),
        ({"method": "GET"}, []),
        ({"method": "post"}, []),
        ({"te": None}, []),
        *(({"content_type": name}, []) for name in (None, "", "application/json", "application/grpcx", "application/grpc+proto", "application/grpc;a=b")),
        ({"content_type": "text/html", "method": "GET"}, [("grpc-timeout", "x")]),
        ({"method": "GET"}, [("grpc-timeout", "x")]),
    ],
    ids=repr,
)
def test_unusual_headers_match_etcd(nodes, changed, extra):
    answers = []
    for node in nodes:
        with RawConnection(node.client_port) as raw:
            answer = raw.answer(raw.open("", grpc_frame(field(1, "k")), headers=request_headers(RANGE, extra, **changed)))
            answers.append((answer.header(":status"), answer.code, answer.text))
    assert answers[0] == answers[1]
