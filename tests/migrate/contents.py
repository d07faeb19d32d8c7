# SPDX-License-Identifier: Apache-2.0
"""Fills a server through etcd's API, and describes everything that clients can read from it. Works with raftd and etcd alike."""

import hashlib
import random

import h2c
import kv
import servers
from h2c import field, parse

AUTH, LEASE = "/etcdserverpb.Auth/", "/etcdserverpb.Lease/"
ALL_KEYS = field(1, b"\0") + field(2, b"\0")
PASSWORDS = {"root": "root-password", "alice": "pässword"}
LEASES = {7: 3600, 0x1234567890ABCDEF: 7200, 9: 86400}
LONG_BYTES = 100_000


def authenticate(node, user, password):
    """Returns a token, or None if the server rejects the password."""
    try:
        return parse(node.call(AUTH + "Authenticate", field(1, user) + field(2, password)))[2][0].decode()
    except h2c.CallFailed as error:
        assert "authentication failed" in str(error), error
        return None


def log_in(node):
    node.metadata = {}
    node.metadata = {"token": authenticate(node, "root", PASSWORDS["root"])}


def _change(channel, draw):
    """Makes one revision, or none if a deletion matches no key."""
    keys = [b"/app/%02d" % number for number in draw.sample(range(40), 5)]
    how = draw.randrange(10)
    if how == 0:
        channel.call(kv.DELETE, field(1, keys[0]) + field(2, keys[0][:-1] + b"9"))
    elif how < 3:
        puts = b"".join(field(2, field(2, kv.put_message(key, key * 9))) for key in keys[1:])
        channel.call(kv.TXN, puts + field(2, field(3, field(1, keys[0]))))
    else:
        value = draw.randbytes(4) * draw.choice((0, 1, 50, 50, 3000))
        channel.call(kv.PUT, kv.put_message(keys[0], value) + field(3, draw.choice((0, 0, *list(LEASES)[:2]))))


def _add_users(channel):
    for user, password in PASSWORDS.items():
        channel.call(AUTH + "UserAdd", field(1, user) + field(2, password))
    channel.call(AUTH + "UserAdd", field(1, "certificate-only") + field(3, field(1, 1)))
    for role in ("root", "app", "unused"):
        channel.call(AUTH + "RoleAdd", field(1, role))
    for kind, key, end in ((2, b"/app/", b"/app0"), (0, b"/one", b""), (1, b"z", b"\0")):
        channel.call(AUTH + "RoleGrantPermission", field(1, "app") + field(2, field(1, kind) + field(2, key) + field(3, end)))
    for user, role in (("root", "root"), ("alice", "app"), ("certificate-only", "app")):
        channel.call(AUTH + "UserGrantRole", field(1, user) + field(2, role))
    channel.call(AUTH + "AuthEnable")


def fill(node, changes, seed=1):
    """Writes keys with a partly compacted history, leases, users and roles, and enables authentication."""
    draw = random.Random(seed)
    with node.channel() as channel:
        for number, ttl in {**LEASES, 5: 3600}.items():
            channel.call(LEASE + "LeaseGrant", field(1, ttl) + field(2, number))
        kv.put(channel, b"\0\xff binary", bytes(range(256)))
        for _ in range(changes):
            _change(channel, draw)
        compact_revision = kv.put(channel, b"/at-compaction", b"1")
        channel.call(kv.PUT, kv.put_message(b"/revoked", b"1") + field(3, 5))
        for _ in range(changes):
            _change(channel, draw)
        channel.call(LEASE + "LeaseRevoke", field(1, 5))
        channel.call(kv.COMPACT, field(1, compact_revision) + field(2, 1))
        _add_users(channel)
    log_in(node)


def _describe_key(message):
    """(key, create revision, mod revision, version, lease, digest of the value)"""
    found = parse(message)
    return found[1][0], *(found.get(number, [0])[0] for number in (2, 3, 4, 6)), hashlib.sha256(found.get(5, [b""])[0]).hexdigest()[:12]


def keys_at(channel, revision=0):
    return [_describe_key(message) for message in parse(channel.call(kv.RANGE, ALL_KEYS + field(4, revision))).get(2, [])]


def history(node):
    """Returns {revision: keys} for every revision that is not compacted."""
    found = {}
    with node.channel() as channel:
        for revision in range(kv.revision(channel), 0, -1):
            try:
                found[revision] = keys_at(channel, revision)
            except h2c.CallFailed as error:
                assert "compacted" in str(error), error
                break
    return found


def events(node, first, last):
    """Returns (is a deletion, key) for each change. The last revision must have one."""
    found = []
    with node.channel() as channel:
        channel.open(kv.WATCH, field(1, ALL_KEYS + field(3, first)))
        while not found or found[-1][1][2] < last:
            found += [(1 in event, _describe_key(event[2][0])) for event in map(parse, channel.message().get(11, []))]
    return found


def leases(node):
    """Returns {ID: (granted TTL, keys)}."""
    found = {}
    for status in parse(node.call(LEASE + "LeaseLeases")).get(2, []):
        number = parse(status)[1][0]
        response = parse(node.call(LEASE + "LeaseTimeToLive", field(1, number) + field(2, 1)))
        found[number] = response[4][0], sorted(response.get(5, []))
    return found


def _listed(node, method, request=b""):
    return parse(node.call(AUTH + method, request)).get(2, [])


def users(node):
    return {name: _listed(node, "UserGet", field(1, name)) for name in _listed(node, "UserList")}


def roles(node):
    """Leaves out the role root, for which versions of etcd report different permissions."""
    return {name: [parse(one) for one in _listed(node, "RoleGet", field(1, name))] for name in _listed(node, "RoleList") if name != b"root"}


def describe(node):
    """Describes a server that fill() has written to, or a copy of it. Logging in checks the passwords and that authentication is on."""
    log_in(node)
    assert authenticate(node, "alice", PASSWORDS["alice"]) and not authenticate(node, "alice", "wrong")
    found = history(node)
    changes = events(node, min(found), max(found))
    return {"history": found, "events": changes, "leases": leases(node), "users": users(node), "roles": roles(node)}


def write_deltas(node):
    """Changes parts of a long value, and compacts the first changes. Returns the final value."""
    servers.wait_version_raised([node])
    value = bytes(range(250)) * (LONG_BYTES // 250)
    with node.channel() as channel:
        first = kv.put(channel, b"/long", value)
        for i in range(40):
            part = b"change %d" % i
            kv.patch(channel, b"/long", len(value), i * 1000, 3, part)
            value = value[: i * 1000] + part + value[i * 1000 + 3 :]
        channel.call(kv.COMPACT, field(1, first + 5) + field(2, 1))
    return value
