# SPDX-License-Identifier: Apache-2.0
"""
The clients' pool counts what waiting calls really hold. The quick tier compares the count with the known copies of each request, and
the full tier also with the growth of the process.
"""

import contextlib
import http.client
import re

import h2c
import heavy
import pytest
import servers
from h2c import field
from memory_use import SMALL, Client, gauge, name
from rpcs import LOCK
from waiting import wait_until

CLIENTS = "raftd_client_memory_bytes"
LONG, HEADER = 120_000, 12_000  # bytes of a key in a message, and of one in a header


def received(node):
    """Returns how many messages the handlers of waiting calls have accepted."""
    with contextlib.closing(http.client.HTTPConnection("127.0.0.1", node.client_port)) as connection:
        connection.request("GET", "/metrics")
        pattern = r'^grpc_server_msg_received_total{grpc_method="(?:Watch|Observe|Lock|Campaign|LeaseKeepAlive)".* (\d+)$'
        return sum(map(int, re.findall(pattern, connection.getresponse().read().decode(), re.MULTILINE)))


def open_calls(node, stack, load, size, count):
    """Returns the bytes that the pool has counted, and that the process has taken beside its store."""
    client, before = Client(node, stack), received(node)
    assert client.raw.ping()
    node.wait_idle()
    counted, used = gauge(node, CLIENTS), node.own_bytes()
    for i in range(count):
        getattr(client, load)(i, size)
    wait_until("the calls have arrived", lambda: received(node) == before + count)
    node.wait_idle()
    keys = 2 * gauge(node, "raftd_store_index_bytes")  # the lease table has the key of each lock, too
    return gauge(node, CLIENTS) - counted, node.own_bytes() - used - keys


def test_every_copy_of_a_request_is_counted(raftd, tmp_path):
    loads = [("watch", LONG, 2), ("gateway_watch", LONG, 2), ("observe", LONG, 6), ("lock", LONG, 4), ("campaign", LONG, 6)]
    loads += [("gateway_token_http2", HEADER, 2), ("long_poll_http2", HEADER, 4), ("long_poll_origin", HEADER, 2)]
    with servers.Node(raftd, tmp_path, flags=["--cors=*"]) as node, contextlib.ExitStack() as stack:
        for load, size, copies in loads:
            counted, _ = open_calls(node, stack, load, size, 8)
            assert counted >= 8 * copies * size, load


@pytest.mark.full
@pytest.mark.parametrize(
    ("load", "size", "count"),
    [
        *[(load, LONG, 200) for load in ("watch", "observe", "lock", "campaign", "gateway_watch", "gateway_watch_http2")],
        *[(load, HEADER, 800) for load in ("gateway_token", "gateway_token_http2", "long_poll", "long_poll_http2", "long_poll_origin")],
        *[(load, 10, 20_000) for load in ("watch", "watch_on_one_stream", "observe", "keep_alive", "gateway_watch_http2", "long_poll_http2")],
    ],
)
def test_the_count_is_close_to_the_memory_that_calls_take(raftd, tmp_path, memory, load, size, count):
    """The allocator rounds sizes up by at most a quarter. The flags keep the log and the memtable small."""
    flags = ["--memory-bytes=1000MiB", "--cors=*", "--memtable-bytes=64KiB", "--snapshot-count=1", "--snapshot-catchup-entries=1"]
    with servers.Node(raftd, tmp_path, flags=flags) as node, contextlib.ExitStack() as stack:
        counted, used = open_calls(node, stack, load, size, count)
        memory.at_most(f"{load} of {size} bytes, taken for each counted byte", used / counted, 1.25)


def test_a_lock_with_too_long_a_name_leaves_nothing_behind(raftd, tmp_path):
    """A member that kept trying to delete these keys would reject the last call."""
    with servers.Node(raftd, tmp_path, flags=[SMALL]) as node, node.channel() as channel:
        lease = heavy.grant(channel)
        for i in range(3):
            with pytest.raises(h2c.CallFailed, match="request is too large"):
                channel.call(LOCK, field(1, name(i, 2_000_000)) + field(2, lease))
        channel.call(LOCK, field(1, "lock") + field(2, lease))
