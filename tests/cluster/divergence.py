# SPDX-License-Identifier: Apache-2.0
"""Makes one member's data differ from the others', and reads the alarm that follows."""

import h2c
import kv
import packed
import pytest
import servers
from damage import store_of
from h2raw import RawConnection
from rpcs import ALARM

CORRUPT = 2
DATA_LOSS = 15
WORDS = "etcdserver: corrupt cluster"
REFUSED = (DATA_LOSS, WORDS)
KEY, VALUE = b"key/000007", b"value of 000007 " * 20


def write(node, first, count):
    with node.channel() as channel:
        for i in range(first, first + count):
            kv.put(channel, b"key/%06d" % i, b"value of %06d " % i * 20)


def alter(node):
    """Changes a value in a segment of a stopped member. The checksums stay valid, so only a comparison of members finds it."""
    for path in sorted(store_of(node).glob("*.tdb")):
        data = bytearray(path.read_bytes())
        row = packed.find(data, KEY)
        if row:
            before = bytes(data)
            row.seal(data)
            assert data == before, "no record as it is understood here"
            data[row.value_at] ^= 0x20
            row.seal(data)
            path.write_bytes(data)
            return
    pytest.fail("the key is in no segment")


def alarms(node):
    """Returns (member, type) for each active alarm, or None if the call fails."""
    try:
        answer = h2c.parse(node.call(ALARM))
    except h2c.CallFailed:
        return None
    return [(alarm.get(1, [0])[0], alarm[2][0]) for alarm in map(h2c.parse, answer.get(2, []))]


def refusal(node, path, message):
    with RawConnection(node.client_port, timeout_seconds=servers.CALL_SECONDS) as raw:
        answer = raw.call(path, message)
        return answer.code, answer.text
