# SPDX-License-Identifier: Apache-2.0
"""
A small model of the access rules in raftfs(8), for test_access_matrix.py. Both the local user and the store user must be allowed to do
an operation.
"""

import itertools
from typing import NamedTuple

import tiers

READ, WRITE, ENTER = 4, 2, 1
OWNER_UID, GROUP_GID = 2001, 3000  # of all files and directories


class LocalUser(NamedTuple):
    name: str
    uid: int
    groups: tuple = ()

    def has(self, rights, mode):
        shift = 6 if self.uid == OWNER_UID else 3 if GROUP_GID in self.groups else 0
        return self.uid == 0 or (mode >> shift) & rights == rights


class StoreUser(NamedTuple):
    name: str
    prefix: str
    permission: str

    def has(self, rights, path):
        return f"/{path}/".startswith(self.prefix) and (self.permission == "readwrite" or not rights & WRITE)


LOCAL_USERS = (LocalUser("root", 0), LocalUser("owner", OWNER_UID), LocalUser("member", 2002, (GROUP_GID,)), LocalUser("other", 2003))
STORE_USERS = (
    StoreUser("root", "/", "readwrite"),
    StoreUser("writer", "/", "readwrite"),
    StoreUser("reader", "/", "read"),
    StoreUser("app", "/app/", "readwrite"),
)


class Modes(NamedTuple):
    directory: int
    file: int


class Case(NamedTuple):
    """One file in a directory of its own. `after` holds the current modes, or the last ones before the removal."""

    top: str
    before: Modes
    after: Modes
    removed: str = ""  # "", "file" or "directory"

    @property
    def directory(self):
        return "{}/{:o}-{:o}-{:o}-{:o}{}".format(self.top, *self.before, *self.after, self.removed)

    @property
    def path(self):
        return f"{self.directory}/file"


OPEN = Modes(0o755, 0o666)
RESTRICTED = (Modes(0o755, 0o644), Modes(0o755, 0o640), Modes(0o755, 0o600), Modes(0o750, 0o666), Modes(0o711, 0o666), Modes(0o700, 0o666))
SHARED = Modes(0o775, 0o644)
MODE_HISTORIES = [(OPEN, OPEN), *(pair for modes in RESTRICTED for pair in ((modes, modes), (OPEN, modes), (modes, OPEN)))]
CASES = [Case("app", *modes, removed) for modes, removed in itertools.product(MODE_HISTORIES, ("", "file", "directory"))]
CASES = CASES[:: tiers.size(5, 1)] + [Case("etc", OPEN, OPEN), Case("etc", OPEN, OPEN, "file")]
CASES += [Case("app", SHARED, after, removed) for after in (SHARED, OPEN) for removed in ("file", "directory")]

# operation: (rights on the directory, rights on the file)
OPERATIONS = {
    "list": (READ, 0),
    "stat": (ENTER, 0),
    "read": (ENTER, READ),
    "getxattr": (ENTER, READ),
    "shared lock": (ENTER, READ),
    "open for writing": (ENTER, WRITE),
}
# view: the operations that it supports
VIEWS = {
    "tree": tuple(OPERATIONS),
    "linearizable": tuple(OPERATIONS),
    "current revision": tuple(OPERATIONS),
    "old revision": tuple(OPERATIONS),
    "lease keys": ("list", "stat", "read"),
    "watch": ("list", "stat"),
}


def keeps_removed_file(local, checked):
    """The removal is over a minute ago."""
    return local.uid == OWNER_UID or all(local.has(WRITE | ENTER, modes.directory) for modes in checked)


def is_allowed(local, store, view, operation, case):
    """Predicts whether the operation is allowed. For "list", predicts whether the listing shows the file."""
    on_directory, on_file = OPERATIONS[operation]
    if on_file & WRITE and view.endswith("revision"):
        return False
    if view == "old revision":
        checked = (case.before, case.after)
        if case.removed and on_file and not keeps_removed_file(local, checked):
            return False
    elif case.removed == "directory" or (case.removed and (view, operation) != ("watch", "stat")):  # a missing file can be watched
        return False
    else:
        checked = (case.after,)
    return store.has(on_file, case.path) and all(local.has(on_directory, m.directory) and local.has(on_file, m.file) for m in checked)


def may_see_events(local, store, case):
    return store.has(READ, case.path) and local.has(READ | ENTER, case.after.directory)


def may_use_lease(local, store, creator_local, creator_store):
    return local.name in ("root", creator_local.name) and store.name in ("root", creator_store.name)
