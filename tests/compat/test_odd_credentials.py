# SPDX-License-Identifier: Apache-2.0
"""Empty, over-long and odd names and passwords in every Auth call: the same session on raftd and on etcd 3.7.1."""

import base64

import h2c
import pytest
from conftest import raftd_or_skip, reference_or_skip
from h2c import field

AUTH = "/etcdserverpb.Auth/"
CHEAP = ["--bcrypt-cost=4"]
NO_PASSWORD = field(3, field(1, 1))
READ_A = field(2, field(2, "a"))
# Generated with golang.org/x/crypto/bcrypt.
HASH_OF_SECRET = base64.b64encode(b"$2a$04$eyX40nEfFTx2ji6Zq5bnqOQXQdESNF71C6R9TjPgMwUPj4K2fOsB6")
HASH_OF_NOTHING = base64.b64encode(b"$2a$04$Iw3CEZ1bNbURQs2odpYSA.gU5CUQunz4ZcXgwHY2r6ZlVvc3Jxkqe")
UNKNOWN_NAMES = ["", "\0", "alice\0", "alice\0x", "root\0", "reader\0x", "alice ", "n" * 2000]


def step(method, first="", second="", more=b""):
    return method, field(1, first) + field(2, second) + more


def logins(name, *passwords):
    return [step("Authenticate", name, password) for password in passwords]


def calls_that_name(name):
    for method in "UserGet", "UserDelete", "RoleGet", "RoleDelete":
        yield step(method, name)
    for method in "UserGrantRole", "UserRevokeRole":
        yield from (step(method, name, "reader"), step(method, "alice", name), step(method, name, name))
    yield from (step("UserChangePassword", name, "other"), step("UserChangePassword", name))
    yield from (step("RoleGrantPermission", name, more=READ_A), step("RoleRevokePermission", name, "a"))
    yield step("Authenticate", name, "pw")


SET_UP = [
    *(step("UserAdd", "root", "pw"), step("UserGrantRole", "root", "root"), step("UserAdd", "alice", "pw"), step("RoleAdd", "reader")),
    *(step("UserGrantRole", "alice", "reader"), step("RoleGrantPermission", "reader", more=READ_A)),
    *(step("Authenticate", name, "pw") for name in UNKNOWN_NAMES),
    step("AuthEnable"),
]
SESSION = [
    *(call for name in UNKNOWN_NAMES for call in calls_that_name(name)),
    *logins("alice", "pw", "", "\0", "pw\0", "pw\0x", "pw ", "p" * 100),
    *(step("UserAdd", "", "pw"), step("UserAdd", "", "p" * 73), step("UserAdd", "alice"), step("RoleAdd")),
    *(step("UserAdd", "empty"), *logins("empty", "", "x"), step("UserChangePassword", "empty"), *logins("empty", "")),
    *(step("UserAdd", "long", "p" * 73), step("UserAdd", "long", "p" * 72), *logins("long", "p" * 71, "p" * 72, "p" * 72 + "\0x")),
    *(step("UserChangePassword", "long", "q" * 73), *logins("long", "p" * 72)),
    *(step("UserAdd", "none", "p" * 73, NO_PASSWORD), *logins("none", "", "p")),
    *(step("UserChangePassword", "none", "pw"), *logins("none", "pw"), step("UserChangePassword", "none"), *logins("none", "")),
    *(step("UserAdd", "hashed", "pw", field(4, HASH_OF_SECRET)), *logins("hashed", "pw", "secret")),
    *(step("UserChangePassword", "hashed", "new", field(3, HASH_OF_SECRET)), *logins("hashed", "new", "secret")),
    *(
        call
        for given in (HASH_OF_SECRET, "not base64!", HASH_OF_NOTHING, base64.b64encode(b"no hash"))
        for call in (step("UserChangePassword", "hashed", more=field(3, given)), *logins("hashed", "", "secret"))
    ),
    *(step("UserAdd", "a b:\n\u00e9", " \n\u00e9:"), *logins("a b:\n\u00e9", " \n\u00e9:", " "), step("RoleAdd", "r\t\u00e9")),
    *(step("UserChangePassword", "alice"), *logins("alice", "", "pw"), step("UserChangePassword", "alice", "pw"), *logins("alice", "pw")),
    *(step("UserList"), step("RoleList"), step("UserGet", "alice"), step("RoleGet", "reader")),
]


def outcome(channel, method, message):
    try:
        response = h2c.parse(channel.call(AUTH + method, message))
    except h2c.CallFailed as error:
        return str(error)
    return "a token" if method == "Authenticate" else response.get(2)


def run(node, steps):
    """Sets up the users, and then sends the steps as root."""
    with node.channel() as channel:
        outcomes = [outcome(channel, *call) for call in SET_UP]
        channel.metadata["token"] = h2c.parse(channel.call(AUTH + "Authenticate", field(1, "root") + field(2, "pw")))[2][0].decode()
        return outcomes + [outcome(channel, *call) for call in steps]


def test_every_call_has_the_outcome_of_etcd(start_node):
    expected = run(start_node(reference_or_skip(), "odd-etcd", flags=CHEAP), SESSION)
    found = run(start_node(raftd_or_skip(), "odd-raftd", flags=CHEAP), SESSION)
    rows = zip(SET_UP + SESSION, found, expected, strict=True)
    assert [(method, message[:40], ours, theirs) for (method, message), ours, theirs in rows if ours != theirs] == []


def test_unsupported_credentials_are_rejected_not_truncated(start_node):
    """etcd accepts these names and passwords."""
    refusals = [
        (step("UserAdd", "bob\0x", "pw"), "without NUL bytes"),
        (step("UserAdd", "bob\0x", more=NO_PASSWORD), "without NUL bytes"),
        (step("RoleAdd", "writer\0x"), "without NUL bytes"),
        (step("UserAdd", "bob", "\0secret"), "must not contain a NUL byte"),
        (step("UserChangePassword", "alice", "\0secret"), "must not contain a NUL byte"),
        (step("UserAdd", "n" * 1025, "pw"), "name too long"),
        (step("RoleAdd", "n" * 1025), "name too long"),
    ]
    checks = [step("UserList"), step("RoleList"), *logins("alice", "pw")]
    found = run(start_node(raftd_or_skip(), "refusing", flags=CHEAP), [call for call, _ in refusals] + checks)[len(SET_UP) :]
    for (call, text), error in zip(refusals, found, strict=False):
        assert text in str(error), call
    assert found[len(refusals) :] == [[b"alice", b"root"], [b"reader"], "a token"]


def test_other_strings_are_not_truncated_at_a_nul_byte(start_node):
    node = start_node(raftd_or_skip(), "strings")
    with pytest.raises(h2c.CallFailed, match="member URLs are invalid"):
        node.call("/etcdserverpb.Cluster/MemberUpdate", field(1, node.ids()[0]) + field(2, f"{node.peer_url}\0x"))
    with pytest.raises(h2c.CallFailed, match="unknown service"):
        node.call("/grpc.health.v1.Health/Check", field(1, "\0x"))
