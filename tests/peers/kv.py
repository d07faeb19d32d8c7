# SPDX-License-Identifier: Apache-2.0
"""etcd's KV service in a few words, over a Channel: what tests ask all the time. Errors are h2c.CallFailed."""

import h2c
from waiting import wait_until

PUT = "/etcdserverpb.KV/Put"
DELETE = "/etcdserverpb.KV/DeleteRange"
RANGE = "/etcdserverpb.KV/Range"
TXN = "/etcdserverpb.KV/Txn"
COMPACT = "/etcdserverpb.KV/Compact"
STATUS = "/etcdserverpb.Maintenance/Status"
HASH_KV = "/etcdserverpb.Maintenance/HashKV"
WATCH = "/etcdserverpb.Watch/Watch"
RECORDS_END = b"/\0%024x" % 6  # of the staging key that holds the records of a published directory
PAGE = 2000


def revision_of(response):
    """The revision in the header of any parsed response."""
    return h2c.parse(response[1][0]).get(3, [0])[0]


def put_message(key, value):
    return h2c.field(1, key) + h2c.field(2, value)


def get_message(key, serializable=False, revision=0):
    return h2c.field(1, key) + h2c.field(4, revision) + h2c.field(7, int(serializable))


def put(channel, key, value):
    """The revision of the write."""
    return revision_of(h2c.parse(channel.call(PUT, put_message(key, value))))


def patch(channel, key, size, offset, replaced, part):
    """raftd's own: in a value of that size, the part takes the place of so many bytes. The revision of it."""
    request = h2c.field(1, put_message(key, part)) + h2c.field(2, offset) + h2c.field(3, replaced) + h2c.field(4, size)
    return revision_of(h2c.parse(channel.call(TXN, h2c.field(2, h2c.field(1000, request)))))


def delete(channel, key):
    channel.call(DELETE, h2c.field(1, key))


def value_in(answer):
    """The value in the answer to get_message; None if the key is not there."""
    kvs = h2c.parse(answer).get(2)
    return h2c.parse(kvs[0]).get(5, [b""])[0] if kvs else None


def get(channel, key, serializable=False, revision=0):
    return value_in(channel.call(RANGE, get_message(key, serializable, revision)))


def version(channel, key):
    """How many revisions the key has had since it was made; 0 if it is not there."""
    kvs = h2c.parse(channel.call(RANGE, get_message(key))).get(2)
    return h2c.parse(kvs[0])[4][0] if kvs else 0


def history(channel, key):
    """The values the key has had since it was made, the oldest first."""
    values, at = [], 0
    while kvs := h2c.parse(channel.call(RANGE, get_message(key, revision=at))).get(2):
        found = h2c.parse(kvs[0])
        values.append(found.get(5, [b""])[0])
        at = found[3][0] - 1
    return values[::-1]


def revision(channel):
    """The store's."""
    return revision_of(h2c.parse(channel.call(RANGE, get_message(b"revision?"))))


def hash_of(channel, revision=0):
    """(hash, revision that was hashed) of the store. HashKVResponse: hash = 2, hash_revision = 4."""
    answer = h2c.parse(channel.call(HASH_KV, h2c.field(1, revision)))
    return answer.get(2, [0])[0], answer[4][0]


def prefix_end(prefix):
    return prefix[:-1] + bytes([prefix[-1] + 1])


def pages(channel, prefix, revision=0, serializable=False, page=PAGE):
    """All keys that begin with prefix, as of one revision (0: now), as mvccpb.KeyValue."""
    start = prefix
    while True:
        request = h2c.field(1, start) + h2c.field(2, prefix_end(prefix)) + h2c.field(3, page)
        response = h2c.parse(channel.call(RANGE, request + h2c.field(4, revision) + h2c.field(7, int(serializable))))
        revision = revision or revision_of(response)
        yield from response.get(2, [])
        if not response.get(3, [0])[0]:
            return
        start = h2c.parse(response[2][-1])[1][0] + b"\0"


def scan(channel, prefix, serializable=False, page=PAGE):
    """All keys that begin with prefix, as of one revision: {key: (value, mod revision)}."""
    found = map(h2c.parse, pages(channel, prefix, 0, serializable, page))
    return {kv[1][0]: (kv.get(5, [b""])[0], kv[3][0]) for kv in found}


def events(channel, prefix, first, last):
    """What was done to keys that begin with prefix, in the revisions first to last, in which there is one: (revision, key, value; None:
    deleted). The watch lives as long as the channel."""
    watch = h2c.field(1, prefix) + h2c.field(2, prefix_end(prefix)) + h2c.field(3, first)
    channel.open(WATCH, h2c.field(1, watch))
    revision = 0
    while revision < last:
        for event in map(h2c.parse, channel.message().get(11, [])):
            found = h2c.parse(event[2][0])
            revision = found[3][0]
            yield revision, found[1][0], None if event.get(1) else found.get(5, [b""])[0]


class Status:
    """Maintenance.Status of one member."""

    def __init__(self, channel):
        status = h2c.parse(channel.call(STATUS))
        header = h2c.parse(status[1][0])
        self.member_id = header.get(2, [0])[0]
        self.leader = status.get(4, [0])[0]
        self.term = status.get(6, [0])[0]


def hashes(nodes, seconds):
    """Those of all nodes at one revision, the newest that the first knows, each once it is there: one hash if they are equal."""

    def when_available(request, node):
        """A member rejects requests while it has no leader."""
        results, errors = [], []

        def responds():
            try:
                with node.channel(seconds) as channel:
                    results.append(request(channel))
            except h2c.CallFailed as error:
                errors.append(error)
            return results

        return wait_until(lambda: f"{node.name} responds: {errors[-1:]}", responds, seconds)[0]

    newest = when_available(revision, nodes[0])
    for node in nodes:
        when_available(lambda channel: get(channel, b"up to date?"), node)
    return {when_available(lambda channel: hash_of(channel, newest), node) for node in nodes}
