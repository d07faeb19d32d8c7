# SPDX-License-Identifier: Apache-2.0
"""Records of packed segments, found by doc/formats/segment.md alone, to damage or to alter them."""

import itertools
import re
import struct
import subprocess
import tempfile

from peer_frames import crc32c

PART_BLOCK, PART_VALUES, PART_PARITY, CHUNK_BYTES = 0, 1, 2, 8192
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
    """Of a block that begins at `block`; offsets are the file's. chunks: where the block's value chunks begin."""

    def __init__(self, data, block, chunks, i):
        (self.block_len, _, main, time), rows_at = struct.unpack_from("<IIQQ", data, block), struct.unpack_from("<I", data, block + ROWS_AT)[0]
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
        offset, length = row.varint(), row.varint()
        self.value_bytes_at = [chunks[at // CHUNK_BYTES] + at % CHUNK_BYTES for at in range(offset, offset + length)]
        self.value_at = self.value_bytes_at[0] if length else None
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
        value = bytes(data[at] for at in self.value_bytes_at)
        numbers = self.main, self.sub, self.create, self.version, self.lease, self.create_time, self.time
        flags = self.flags & (TOMBSTONE | LAST | PATCH) | (RECORD_CHANGE if self.flags & CHANGE else 0)
        head = struct.pack("<HHII7Q", flags, len(self.author), len(self.key), len(value), *numbers)
        struct.pack_into("<I", data, self.seal_at, crc32c(head + self.key + value + self.author))
        end = self.block + self.block_len
        struct.pack_into("<I", data, end, crc32c(bytes(data[self.block : end])))


def dump(path):
    """Returns the keys and values of a TDB file, as tdbdump prints them."""
    text = subprocess.run(["tdbdump", path], capture_output=True, check=True).stdout
    fields = re.findall(rb'^(?:key|data)\(\d+\) = "(.*)"$', text, re.M)
    fields = [re.sub(rb"\\([0-9A-F]{2})", lambda m: bytes([int(m[1], 16)]), field) for field in fields]
    return dict(zip(fields[::2], fields[1::2], strict=True))


def offset_of(path, number, part):
    """Returns the file offset of a block or of a parity record."""
    name = struct.pack("<QB", number, part)
    return path.read_bytes().index(name + dump(path)[name]) + len(name)


def find(data, key):
    """The first record of a key in a segment, or None."""
    with tempfile.NamedTemporaryFile() as file:
        file.write(data)
        file.flush()
        records = dump(file.name)

    def locate(name):
        return data.index(name + records[name]) + len(name)

    for i in itertools.takewhile(lambda i: struct.pack("<QB", i, PART_BLOCK) in records, itertools.count()):
        block = locate(struct.pack("<QB", i, PART_BLOCK))
        names = (struct.pack("<QBI", i, PART_VALUES, chunk) for chunk in itertools.count())
        chunks = [locate(name) for name in itertools.takewhile(records.__contains__, names)]
        for number in range(struct.unpack_from("<H", data, block + ROWS_AT + 4)[0]):
            row = Row(data, block, chunks, number)
            if row.key == key:
                return row
    return None
