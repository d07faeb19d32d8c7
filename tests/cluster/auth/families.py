# SPDX-License-Identifier: Apache-2.0
"""The table of proto/reserved.c, and a member with one client of each kind."""

import contextlib
import dataclasses
import json
import os
import pathlib
import subprocess

import h2c
import kv
import servers
from h2c import field
from waiting import wait_until

AUTH = "/etcdserverpb.Auth/"
LEASE = "/etcdserverpb.Lease/"
APP, OTHER = b"/app/", b"/other/"
READ, READ_WRITE = 0, 2
# The permissions that raftctl user add grants.
USERS = {
    "no-role": [],
    "reader": [(READ, APP), (READ_WRITE, b"rollout:" + APP)],
    "other": [(READ_WRITE, OTHER), (READ_WRITE, b"rollout:" + OTHER)],
    "owner": [(READ_WRITE, APP), (READ_WRITE, b"rollout:" + APP)],
}
FLAGS = ["--bcrypt-cost=4", "--max-txn-ops=4096", "--auth-token-ttl=86400"]
RESERVED = "the key is reserved"


@dataclasses.dataclass
class Family:
    name: str
    access: str
    lease: str
    prefix: bytes
    example: bytes
    is_owned: bool
    is_in_tree: bool
    holds_rollback: bool
    value_bytes_max: int
    user_keys_max: int
    user_bytes_max: int
    over_limit: str

    def __str__(self):
        return self.name.replace(" ", "-")

    @property
    def author(self):
        """A client that may write the keys for /app/."""
        return "root" if self.access == "admin" else "owner"

    def key(self, directory=APP, lease=0):
        return self.prefix.removesuffix(b"/") + directory + self.example.replace(b"LEASE", b"%016x" % lease)


def read_table():
    program = pathlib.Path(os.environ.get("top_builddir", "."), "tests", "cluster", "auth", "print_families")
    rows = map(json.loads, subprocess.run([program], check=True, capture_output=True).stdout.splitlines())
    return [Family(**row | {name: bytes.fromhex(row[name]) for name in ("prefix", "example")}) for row in rows]


FAMILIES = read_table()


def put_request(key, value=b"", lease=0):
    return kv.put_message(key, value) + field(3, lease)


def put_op(key, value=b"", lease=0):
    return field(2, field(2, put_request(key, value, lease)))


def claim(key, value=b"", lease=0):
    """A transaction that puts the key if it does not exist. Several can be concatenated."""
    return field(1, field(2, 1) + field(3, key)) + put_op(key, value, lease)


def failure_of(attempt):
    """Returns the error text of a call, or None if it succeeds."""
    try:
        attempt()
    except h2c.CallFailed as error:
        return str(error)
    return None


class Store(contextlib.ExitStack):
    """A member with authentication. Passwords equal the names. The client "anonymous" has not logged in."""

    def __init__(self, node):
        super().__init__()
        self.node, self.channels, self.last_lease = node, {}, 0
        servers.wait_version_raised([node])
        for name, permissions in {"root": [], **USERS}.items():
            node.call(AUTH + "UserAdd", field(1, name) + field(2, name))
            if permissions:
                node.call(AUTH + "RoleAdd", field(1, name))
            for right, prefix in permissions:
                permission = field(1, right) + field(2, prefix) + field(3, kv.prefix_end(prefix))
                node.call(AUTH + "RoleGrantPermission", field(1, name) + field(2, permission))
            if permissions or name == "root":
                node.call(AUTH + "UserGrantRole", field(1, name) + field(2, name))
        node.call(AUTH + "AuthEnable")

    def __getitem__(self, name):
        if name not in self.channels:
            channel = self.channels[name] = self.enter_context(self.node.channel(servers.PATIENCE_SECONDS))
            if name != "anonymous":
                channel.metadata = {"token": h2c.parse(channel.call(AUTH + "Authenticate", field(1, name) + field(2, name)))[2][0].decode()}
        return self.channels[name]

    def restart(self):
        self.close()
        self.channels.clear()
        self.node.stop()
        self.node.start(wait=False)  # its check for readiness does not log in
        login = field(1, "root") + field(2, "root")
        wait_until("root can log in", lambda: self.node.can_connect() and not failure_of(lambda: self.node.call(AUTH + "Authenticate", login)))

    def grant(self, name="root", seconds=100_000):
        self.last_lease += 1
        self[name].call(LEASE + "LeaseGrant", field(1, seconds) + field(2, self.last_lease))
        return self.last_lease

    def lease_for(self, family, name="root"):
        return self.grant(name) if family.lease == "required" else 0

    def add(self, name, family, directory=APP, value=b""):
        """Writes a valid key of the family as that user, and returns it."""
        lease = self.lease_for(family, name)
        key = family.key(directory, lease)
        self[name].call(kv.TXN, claim(key, value, lease))
        return key

    def has(self, key):
        return kv.get(self["root"], key) is not None
