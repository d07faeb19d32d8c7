# SPDX-License-Identifier: Apache-2.0
"""Records of packed segments, found by doc/format-segment.md alone, to damage or to alter them."""

import struct

from test_handshake import crc32c

META = b"meta\0"
FORMAT = 3
META_BASE, META_PLACES, PLACE_BYTES, PLACE_AT = 64, 80, 16, 12
ROWS_AT, ROWS = 24, 30
RECORD_CHANGE = 32  # as a record has CHANGE
TOMBSTONE, LAST, CHANGE, PATCH, SAME_AUTHOR, SAME_LEASE, FIRST_VERSION = 1, 2, 4, 8, 32, 64, 128


class Reader:
    def __init__(self, data, at):
        self.data, self.at = data, at

    def take(self, count):
        self.at += count
        return bytes(self.data[self.at - count : self.at])

    def varint(self):
        number = shift = 0
        while True:
            byte = self.take(1)[0]
            number |= (byte & 127) << shift
            shift += 7
            if byte < 128:
                return number

    def difference(self):
        number = self.varint()
        return number >> 1 ^ -(number & 1)


class Row:
    """Of a block that begins at `block`; offsets are the file's."""

    def __init__(self, data, block, i):
        (self.block_len, values_at, main, time), rows_at = struct.unpack_from("<IIQQ", data, block), struct.unpack_from("<I", data, block + ROWS_AT)[0]
        count = struct.unpack_from("<H", data, block + ROWS_AT + 4)[0]
        first = Reader(data, block + ROWS + 2 * count)
        first_lease = first.varint()
        first_key, first_author = first.take(first.varint()), first.take(first.varint())
        self.block, self.at = block, block + rows_at + struct.unpack_from("<H", data, block + ROWS + 2 * i)[0]
        row = Reader(data, self.at)
        self.main, self.sub = main + row.varint(), row.varint()
        self.seal_at = row.at
        row.take(8)
        self.flags = row.take(1)[0]
        self.value_at, self.value_len = values_at + row.varint(), row.varint()
        self.time = time + row.difference()
        is_there = not self.flags & TOMBSTONE
        self.create, self.version, self.create_time = self.main * is_there, int(is_there), self.time * is_there
        if not self.flags & FIRST_VERSION:
            self.create, self.version, self.create_time = self.main - row.difference(), row.varint(), self.time - row.difference()
        self.lease = first_lease if self.flags & SAME_LEASE else row.varint()
        self.author = first_author if self.flags & SAME_AUTHOR else row.take(row.varint())
        if self.flags & (PATCH | CHANGE):
            row.varint()
        self.key = first_key[: row.varint()]
        self.key += row.take(row.varint())

    def seal(self, data):
        """Both checksums for what the row and its value say now."""
        value = bytes(data[self.value_at : self.value_at + self.value_len])
        numbers = self.main, self.sub, self.create, self.version, self.lease, self.create_time, self.time
        flags = self.flags & (TOMBSTONE | LAST | PATCH) | (RECORD_CHANGE if self.flags & CHANGE else 0)
        head = struct.pack("<HHII7Q", flags, len(self.author), len(self.key), len(value), *numbers)
        struct.pack_into("<I", data, self.seal_at, crc32c(head + self.key + value + self.author))
        end = self.block + self.block_len
        struct.pack_into("<I", data, end, crc32c(bytes(data[self.block : end])))


def find(data, key):
    """The first record of a key in a segment, or None."""
    meta = data.find(META)
    while struct.unpack_from("<I", data, meta + len(META) + 4)[0] != FORMAT:
        meta = data.index(META, meta + 1)
    meta += len(META)
    for i in range(struct.unpack_from("<Q", data, meta + META_BASE + 8)[0]):
        block = struct.unpack_from("<I", data, meta + META_PLACES + i * PLACE_BYTES + PLACE_AT)[0]
        for number in range(struct.unpack_from("<H", data, block + ROWS_AT + 4)[0]):
            row = Row(data, block, number)
            if row.key == key:
                return row
    return None
