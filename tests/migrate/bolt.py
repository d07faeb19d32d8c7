# SPDX-License-Identifier: Apache-2.0
"""Builds small etcd snapshots (raftd/convert/etcd/bolt_format.h, etcd_schema.h), including those that etcd would never write."""

import hashlib
import struct

from h2c import field

PAGE_BYTES = 512
BRANCH, LEAF, META = 1, 2, 4
BUCKETS = ("alarm", "auth", "authRoles", "authUsers", "cluster", "key", "lease", "meta")


def revision(main, sub=0):
    return struct.pack(">q", main) + b"_" + struct.pack(">q", sub)


def put(main, key, value=b"v", sub=0, created=None, version=1, lease=0):
    numbers = field(2, created or main) + field(3, main) + field(4, version)
    return revision(main, sub), field(1, key) + numbers + field(5, value) + field(6, lease)


def delete(main, key, sub=0):
    return revision(main, sub) + b"t", field(1, key)


def lease(number, ttl, remaining=0):
    return struct.pack(">q", number), field(1, number) + field(2, ttl) + field(3, remaining)


def role(name, *permissions):
    """Each permission is (type, key, range end)."""
    return name, field(1, name) + b"".join(field(2, field(1, kind) + field(2, key) + field(3, end)) for kind, key, end in permissions)


def user(name, *roles, password=b""):
    return name, field(1, name) + field(2, password) + b"".join(field(3, role) for role in roles)


def compacted(main):
    return [(b"finishedCompactRev", revision(main)), (b"scheduledCompactRev", revision(main))]


def leaf(elements, flags=0):
    """Returns a node: (type, element count, body)."""
    heads = data = b""
    for key, value in elements:
        heads += struct.pack("<4I", flags, 16 * len(elements) - len(heads) + len(data), len(key), len(value))
        data += key + value
    return LEAF, len(elements), heads + data


def branch(*children):
    """The children are page IDs. The keys are empty, because raftctl does not read them."""
    return BRANCH, len(children), b"".join(struct.pack("<IIQ", 0, 0, child) for child in children)


def _header(page, kind, count, overflow=0):
    return struct.pack("<QHHI", page, kind, count, overflow)


def _meta(number, root, page_count, version):
    fields = struct.pack("<4I5Q", 0xED0CDAED, version, PAGE_BYTES, 0, root, 0, 2**64 - 1, page_count, number)
    checksum = 0xCBF29CE484222325
    for byte in fields:
        checksum = (checksum ^ byte) * 0x100000001B3 % 2**64
    return (_header(number, META, 0) + fields + struct.pack("<Q", checksum)).ljust(PAGE_BYTES, b"\0")


def database(nodes=(), version=2, **buckets):
    """
    Returns a file without a SHA-256. The nodes take the pages from 2 on, and the root bucket follows them.
    A bucket is a list of (key, value), which is stored inline; the page ID of its root node; or None to leave it out.
    """
    values = []
    for name, content in (dict.fromkeys(BUCKETS, ()) | buckets).items():
        if isinstance(content, int):
            values.append((name.encode(), struct.pack("<QQ", content, 0)))
        elif content is not None:
            kind, count, body = leaf(content)
            values.append((name.encode(), bytes(16) + _header(0, kind, count) + body))
    pages = b""
    for kind, count, body in [*nodes, leaf(sorted(values), flags=1)]:
        page, overflow = 2 + len(pages) // PAGE_BYTES, (15 + len(body)) // PAGE_BYTES
        pages += (_header(page, kind, count, overflow) + body).ljust((overflow + 1) * PAGE_BYTES, b"\0")
    return b"".join(_meta(number, page, 2 + len(pages) // PAGE_BYTES, version) for number in (0, 1)) + pages


def with_hash(data):
    return data + hashlib.sha256(data).digest()


def snapshot(nodes=(), **buckets):
    return with_hash(database(nodes, **buckets))
