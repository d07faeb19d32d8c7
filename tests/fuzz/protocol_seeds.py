# SPDX-License-Identifier: Apache-2.0
"""The seeds that follow from today's protocol: a call of every method with every field, and the formats that clients store."""

import json

from protocol import MESSAGES, METHODS, encode, find_method, request_of

LEASE = 7
KEY = b"/app/a"
DIRECTORY = {"key": b"/app/", "range_end": b"/app0"}
NESTING_MAX = 3
# The values with which a request passes validation. Each request has these fields, and one other.
USUAL = {
    "key": KEY, "name": b"a", "user": b"a", "role": b"a", "password": b"a", "peerURLs": b"http://b:1", "ID": LEASE, "TTL": 60,
    "lease": LEASE, "directory": b"/app/", "from": b"/app", "to": b"/new",
}  # fmt: skip
OPTIONAL = {"range_end": b"/b", "delimiter": b"/", "version": b"3.7"}
OPENING = [("Lease/LeaseGrant", {"ID": LEASE, "TTL": 60}), ("KV/Put", {"key": KEY, "value": b"value"})]


def put(key, value=b"", lease=0):
    return "KV/Put", {"key": key, "value": value, "lease": lease}


def chunk(*writes, conditions=()):
    return encode("Chunk", steps=[{"conditions": list(conditions), "success": [{"key": key, "value": value}]} for key, value in writes])


ATTRIBUTES = encode("Attributes", create_rev=2, mode=0o100600, uid={"id": 1}, mtime={"seconds": 9}, extended={"name": b"user.a", "value": b"b"})
NOTE = encode("Note", directory=b"/app/", message=b"why", commit=b"0a1b", rollback_of=2)
LEASE_OWNER = encode("LeaseOwner", uid={"id": 1}, gid={"id": 1}, store_user=b"a" * 300)
CHUNK_KEY = b"\0stage:/app/\0%016x%08x" % (LEASE, 0)
PENDING_KEY = b"\0pending:/app/\x00300"
ROLLBACK = encode("TxnRequest", compare={"key": KEY, "target": 2, "mod_revision": -1}, success={"request_put": {"key": KEY, "value": b"old"}})
# ROLLBACK restores KEY only if it was written in the same revision as the pending key.
PUBLICATION = "KV/Txn", {"success": [{"request_put": values} for _, values in (put(KEY, b"new"), put(PENDING_KEY, ROLLBACK))]}
EXPIRING_FILE = {"compare": {"key": KEY, "target": 4, "lease": LEASE}, "success": {"request_put": {"key": KEY, "value": b"old"}}}
EXPIRING = encode("TxnRequest", success={"request_txn": {"success": {"request_txn": EXPIRING_FILE}}})
STAGED = put(CHUNK_KEY, chunk((b"/app/b", b"new"), conditions=[{"key": b"/app/b", "max_rev": 9}]), LEASE)
REPORT = {
    "format": 2, "dir": "/etc/app", "file": "a", "revision": 3, "seen": 4, "keys": 1, "time": 9, "cluster": 7, "rejected": 4, "error": "a\\012b",
    "kept": 1, "waves": 1, "prepared": 5, "answer": "rejected", "answer_error": "c", "ticket": 6, "health": "failing", "health_error": "d",
}  # fmt: skip

# Calls that follow OPENING and must all succeed, which test_seeds.py checks against raftd.
SEQUENCES = {
    "move": [
        put(b"\0attr:/app/\0a", ATTRIBUTES),
        ("Tree/Move", {"from": b"/app", "to": b"/new", "txn": {"success": {"request_put": {"key": b"/other"}}}}),
        ("Tree/Move", {"from": b"/app", "to": b"/new", "exchange": 1, "txn": {}}),
    ],
    "commit": [STAGED, ("Tree/Commit", {"directory": b"/app/", "chunks": {"lease": LEASE, "count": 1}, "head": {}})],
    "rollback": [PUBLICATION],
    "confirmation": [PUBLICATION, put(b"\0attr:/\0app/\1", NOTE), ("KV/DeleteRange", {"key": PENDING_KEY})],
    "staged-rollback": [STAGED, put(PENDING_KEY, encode("StagedRollback", chunks={"lease": LEASE, "count": 1}))],
    "expiring-rollback": [put(PENDING_KEY, EXPIRING)],
    "staged-expiring-rollback": [
        STAGED,
        put(PENDING_KEY, encode("StagedRollback", chunks={"lease": LEASE, "count": 1}) + encode("ExpiringRollback", txn=EXPIRING)),
    ],
    "leased": [
        put(b"\0lease:a", encode("LeaseOwner", uid={"id": 1}, store_user=b"a"), LEASE),
        put(b"\0lock:/app/a\0f%016x%016x%016x" % (LEASE, 1, 1), b"s0-9", LEASE),
        put(b"rollout:/app//a", json.dumps(REPORT).encode()),
        put(b"rollout:/app//a/alive", b"0" * 16, LEASE),
        ("Lease/LeaseTimeToLive", {"ID": LEASE, "keys": 1}),
        ("Lease/LeaseRevoke", {"ID": LEASE}),
    ],
    "listing": [("KV/Range", DIRECTORY | {"delimiter": b"/", "attributes": 1}), ("Tree/Digests", DIRECTORY), ("KV/Compact", {"revision": 2})],
    "certificates": [put(b"\0cert:a"), ("KV/DeleteRange", {"key": b"\0", "range_end": b"\0", "prev_kv": 1})],
    "election": [
        ("Election/Campaign", {"name": b"a", "lease": LEASE, "value": b"b"}),
        ("Election/Proclaim", {"leader": {"name": b"a", "key": b"a/7", "rev": 3, "lease": LEASE}, "value": b"c"}),
        ("Election/Leader", {"name": b"a"}),
        ("Election/Resign", {"leader": {"name": b"a", "key": b"a/7", "rev": 3, "lease": LEASE}}),
    ],
}


def variants(message, depth=0):
    """Returns the values of a usual request, and then of one with each other field of the message and of its inner messages."""
    usual = {name: USUAL[name] for name in MESSAGES[message] if name in USUAL}
    found = [usual]
    for name, (kind, _) in MESSAGES[message].items():
        if kind in MESSAGES:
            inner = variants(kind, depth + 1) if depth < NESTING_MAX and kind != "TxnRequest" else [{}]
            found += [usual | {name: values} for values in inner] if name != "failure" else []
        elif name not in usual:
            found.append(usual | {name: OPTIONAL.get(name, b"v") if kind in ("bytes", "string") else 1})
    return found


def calls(sequence):
    """Returns an input of fuzz_server.c: for each call its method and message, and then an iteration of the loop."""
    out = b""
    for name, values in OPENING + sequence:
        body = encode(request_of(name), **values)
        out += bytes([0, METHODS.index(find_method(name)), 0, 0]) + len(body).to_bytes(2, "big") + body + b"\1"
    return out


def server_seeds():
    seeds = {name: calls(sequence) for name, sequence in SEQUENCES.items()}
    for name in (method.rpartition(".")[2] for method in METHODS):
        seeds[name.replace("/", "-")] = calls([(name, values) for values in variants(request_of(name))])
    return seeds


def signers_seed():
    """Returns an SSH signature with a certificate, and allowed signers with its CA."""

    def strings(*values):
        return b"".join(len(value).to_bytes(4, "big") + value for value in values)

    period = bytes(8) + b"\xff" * 8
    certificate = strings(b"x-cert-v01@openssh.com", b"nonce", b"key") + bytes(12) + strings(b"id", strings(b"a", b"ci@b")) + period
    certificate += strings(b"", b"", b"", strings(b"ca"), b"signature")
    signers = b'# a\n"!a,c?@*" cert-authority,namespaces="git,raftfs-*",valid-after="20200101",valid-before="20300101120000Z" x AAAAAmNh b'
    return b"SSHSIG\0\0\0\1" + strings(certificate, b"raftfs-check", b"") + signers + b"\r\nci x AAAA"


def stored_seeds():
    plan = {"by": "a", "what": "b", "digest": "0" * 64, "chunks": 1, "changed": 2, "keys": 1, "hold": 60, "check_only": 1}
    texts = {
        "report": REPORT,
        "report-modified": {"revision": 0, "installed": 3, "modified": 4, "error": "a", "candidate": 5, "harmful": 4, "checking": 1},
        "plan": plan,
        "progress": {"wave": 1, "waves": 2, "admitted": 1, "hosts": 3, "soak_end": 9},
    }
    unchanged = {"key": KEY, "max_rev": -1}
    restore = {"compare": [{"key": KEY, "target": 2, "mod_revision": -1}] * 2, "success": {"request_put": {"key": KEY}}}
    return {name: json.dumps(value).encode() for name, value in texts.items()} | {
        "ticket": b"5 admitted",
        "waves": b"1,10%,50%",
        "candidate": chunk((b"\0attr:/app/\0b", ATTRIBUTES), (KEY, b"new"), (b"/app/b", b"")),
        "roster": chunk((b"rollout:/app//a", b"h"), (b"rollout:/app/db//b", b"ufile"), (b"rollout://c", b"m")),
        "attributes": ATTRIBUTES,
        "note": NOTE,
        "signature": b"raftfs tree 1\npath /app/\nlisting 00\n-----BEGIN SSH SIGNATURE-----\n",
        "signers": signers_seed(),
        "rollback": encode("TxnRequest", success={"request_txn": restore}),
        "staged-rollback": encode("StagedRollback", chunks={"lease": LEASE, "count": 2}) + chunk((KEY, b"old"), conditions=[unchanged] * 2),
        "report-key": b"rollout:/app//a/alive",
        "pending-key": PENDING_KEY,
        "chunk-key": CHUNK_KEY,
    }


def seeds():
    """Returns {fuzzer: {name: input}}."""
    return {"fuzz_server": server_seeds(), "fuzz_stored": stored_seeds()}
