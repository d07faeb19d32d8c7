# SPDX-License-Identifier: Apache-2.0
"""Draws the steps of a trial. Most of them aim at what the other machine has open, because random paths would rarely meet."""

import os
import random
import stat
import tempfile

import identity_tree as calls
from identity_oracle import MARKER, VALUE, Oracle, Place
from identity_site import KINDS, LEASES, LINEARIZABLE, PLAIN, RESTRICTED, TOP, TREE, Site
from identity_tree import Entry

USERS = [0, 0, 0, 2001, 2001, 2002]
FILE_NAMES = ["a", "a", "a", "b", "b", "%00x", MARKER, VALUE]
DIRECTORY_NAMES = ["d", "d", "e", "%00d"]
FILE_MODES = [0o644, 0o666, 0o666, 0o600]
DIRECTORY_MODES = [0o777, 0o777, 0o755, 0o1777, 0o1733, 0o700]
REPLACE, APPEND = os.O_WRONLY | os.O_CREAT | os.O_TRUNC, os.O_WRONLY | os.O_CREAT | os.O_APPEND
CREATE = os.O_WRONLY | os.O_CREAT | os.O_EXCL
OPEN_FLAGS = [os.O_RDONLY, os.O_WRONLY, os.O_RDWR, os.O_RDWR | os.O_CREAT, os.O_RDWR | os.O_CREAT | os.O_TRUNC]
OPEN_FLAGS += [APPEND, CREATE, REPLACE, REPLACE]
BLOCK_BYTES = 4096  # the mount buffers a write that ends here
HANDLES_MAX, ENTRIES_MAX = 6, 14


def draw_kinds(seed):
    """Consecutive seeds go through all kinds."""
    return KINDS[seed % len(KINDS)], random.Random(seed).choice([PLAIN, PLAIN, PLAIN, *KINDS])


def run_trial(seed, steps, server, raftfs, directory, clock):
    """Raises a Violation, which lists the steps."""
    umask = os.umask(0)
    try:
        with Site(server, raftfs, draw_kinds(seed), directory, clock) as site, tempfile.TemporaryDirectory() as root:
            os.chmod(root, 0o755)
            oracle = Oracle(site, root)
            try:
                Draw(random.Random(seed), oracle).run(steps)
            finally:
                oracle.close()
    finally:
        os.umask(umask)


class Draw:
    def __init__(self, generator, oracle):
        self._random, self._oracle = generator, oracle
        self._choose = generator.choice
        self._machines = oracle.site.machines

    def run(self, steps):
        weights = {self._open_file: 14, self._open_directory: 6, self._use_handle: 30, self._disturb: 22, self._change_name: 18}
        weights |= {self._close: 3, self._other_client: 4, self._compare: 2, self._outage: 1.5, self._revoke: 1.5}
        for path in (f"{TOP}/d", f"{TOP}/e"):
            self._oracle.call(self._machines[0], 0, calls.mkdir, [Place(path)], self._choose([0o777, 0o1777]))
        while len(self._oracle.log) < steps:
            self._random.choices(list(weights), list(weights.values()))[0]()
        while self._oracle.handles:
            self._close()
        for machine in self._machines:
            self._oracle.compare_mount(machine)

    # ---- arguments ----

    def _happens(self, probability):
        return self._random.random() < probability

    def _data(self):
        """Each write has its own data, so that a file shows which ones have reached it."""
        return b"w%d;" % len(self._oracle.log)

    def _is_directory(self, path):
        return path in self._oracle.tree and self._oracle.tree[path].content is None

    def _existing(self, machine, is_directory):
        paths = [path for path in self._oracle.tree if "/" in path and self._is_directory(path) == is_directory]
        return [path for path in paths if not machine or machine.can_reach(path)]

    def _path(self, machine, is_directory=False, exists=0.6):
        if (paths := self._existing(machine, is_directory)) and self._happens(exists):
            return self._choose(paths)
        parents = [path for path in self._oracle.tree if self._is_directory(path) and (not machine or machine.can_reach(path))]
        parent = self._choose([path for path in parents if path.count("/") < 3 - is_directory])
        return f"{parent}/{self._name(parent, is_directory)}"

    def _name(self, parent, is_directory):
        name = self._choose(DIRECTORY_NAMES if is_directory else FILE_NAMES)
        return "b" if name == VALUE and "/" not in parent else name  # that key would be outside the prefix

    def _view(self, *others):
        return self._choose([TREE, TREE, TREE, LINEARIZABLE, *others])

    def _mode(self, path):
        return self._choose(DIRECTORY_MODES if self._is_directory(path) else FILE_MODES)

    def _other(self, machine):
        return self._machines[machine is self._machines[0]]

    # ---- steps ----

    def _open_file(self, directory=None):
        machine, user = (directory.machine, directory.user) if directory else (self._choose(self._machines), self._choose(USERS))
        place = self._relative(directory) if directory else Place(self._path(machine), self._view(LEASES))
        flags = self._choose([APPEND, REPLACE] if place.view == LEASES else OPEN_FLAGS)
        if place.name.endswith(MARKER) and flags & os.O_CREAT:
            flags = REPLACE  # an empty %empty is no file
        if not self._is_directory(place.path):
            self._open(machine, user, place, flags)

    def _open_directory(self):
        machine = self._choose(self._machines)
        if paths := self._existing(machine, is_directory=True):
            self._open(machine, self._choose(USERS), Place(self._choose(paths), self._view(LEASES)), os.O_DIRECTORY)

    def _open(self, machine, user, place, flags):
        self._oracle.open(machine, user, place, flags, self._choose(FILE_MODES))
        if len(self._oracle.handles) > HANDLES_MAX:
            self._oracle.release(self._oracle.handles[0])

    def _close(self):
        if self._oracle.handles:
            self._oracle.release(self._choose(self._oracle.handles))

    def _relative(self, directory, is_directory=False):
        return Place(self._name(directory.name, is_directory), directory.place.view, directory)

    def _use_handle(self, handle=None):
        if not self._oracle.handles:
            return
        handle = handle or self._choose(self._oracle.handles)
        if handle.is_fresh and self._happens(0.5):
            self._oracle.pass_time()
        if self._happens(0.3):
            handle.machine.wait_idle()
        if handle.is_directory:
            self._use_directory(handle)
        else:
            self._use_file(handle)

    def _use_file(self, handle):
        oracle, access = self._oracle, handle.flags & os.O_ACCMODE
        choices = ["fchmod", "close"] + ["read"] * 3 * (access != os.O_WRONLY)
        choices += ["write", "write", "write", "write", "block", "ftruncate", "fsync"] * (access != os.O_RDONLY)
        match self._choose(choices):
            case "write":
                oracle.change(handle, calls.write, self._data(), self._choose([0, 5]))
            case "block":
                oracle.change(handle, calls.write_and_sync, self._data().ljust(BLOCK_BYTES, b"."), 0)
            case "ftruncate":
                oracle.change(handle, os.ftruncate, self._choose([2, 9] if handle.name.endswith(MARKER) else [0, 2, 9]))
            case "fchmod" if not (handle.deferred and handle.name.endswith(MARKER)):
                oracle.change_mode(handle, self._choose(FILE_MODES))
            case "read":
                oracle.read(handle)
            case "fsync":
                oracle.sync(handle)
            case "close":
                oracle.release(handle)

    def _use_directory(self, handle):
        is_lost = self._relative(handle).is_lost
        if not is_lost and self._happens(0.2):
            self._open_file(handle)
        elif handle.place.view != LEASES and self._happens(0.1):
            self._oracle.change_mode(handle, self._choose(DIRECTORY_MODES))
        else:
            self._call(handle.machine, handle.user, self._relative(handle, handle.place.view != LEASES and self._happens(0.3)), is_lost)

    def _change_name(self):
        machine, is_directory = self._choose(self._machines), self._happens(0.3)
        path = self._path(machine, is_directory, exists=1 if len(self._oracle.tree) > ENTRIES_MAX else 0.3)
        self._call(machine, self._choose(USERS), Place(path, self._view() if is_directory else self._view(LEASES)))

    def _call(self, machine, user, place, is_lost=False):
        """Draws a call that suits what is at the place."""
        exists = place.path in self._oracle.tree
        is_directory = self._is_directory(place.path) if exists else os.path.basename(place.name) in DIRECTORY_NAMES
        if place.view == LEASES:
            choices = [] if is_directory else [calls.echo]
        elif is_directory:
            choices = [calls.rmdir, calls.rename, calls.rename, calls.chmod] if exists else [calls.mkdir]
        else:
            choices = [calls.echo] + [calls.echo, calls.unlink, calls.rename, calls.chmod, calls.cat, calls.truncate] * exists
        if not choices:
            return
        call, places, arguments = self._choose(choices), [place], ()
        if call is calls.rename:
            other = Place(self._path(machine, is_directory), place.view)
            places.append(self._relative(place.directory, is_directory) if place.directory and self._happens(0.5) else other)
            self._random.shuffle(places)
            self._rename(machine, user, *places, hurries=is_lost)
            return
        if call is calls.echo:
            flags = REPLACE if place.name.endswith(MARKER) else self._choose([REPLACE, APPEND] + [CREATE] * (place.view != LEASES))
            arguments = flags, self._choose(FILE_MODES), self._data()
        elif call in (calls.mkdir, calls.chmod):
            arguments = [self._choose(DIRECTORY_MODES if is_directory else FILE_MODES)]
        elif call is calls.truncate:
            arguments = [3]
        # Stale modes may still admit a user, and a read may be stale.
        hurries = (is_lost and call is not calls.cat) or (call is calls.echo and user == 0 and place.view != LEASES and self._happens(0.5))
        self._oracle.call(machine, user, call, places, *arguments, hurries=hurries)

    def _rename(self, machine, user, old, new, flags=None, hurries=False):
        flags = self._choose([0, 0, 0, calls.RENAME_EXCHANGE, calls.RENAME_NOREPLACE]) if flags is None else flags
        if old.path == new.path and not old.directory:
            return  # the kernel handles that
        if self._oracle.site.is_etcd and self._is_directory(old.path) and self._is_directory(new.path):
            return  # on etcd, that can leave a working directory in the other one
        for source, target in [(old, new), (new, old)][: 1 + (flags == calls.RENAME_EXCHANGE)]:
            if not target.path.startswith(TOP) and any(owner.kind == RESTRICTED for owner in self._oracle.lease_owners([source])):
                return  # a store user can use a lease only if it may write all of its keys
            entry, name = self._oracle.tree.get(source.path), os.path.basename(target.path)
            is_truncated = any(handle.deferred and handle.name == source.path for handle in self._oracle.handles)
            if (name == MARKER and (is_truncated or (entry and not entry.content))) or (name == VALUE and self._is_directory(source.path)):
                return
        self._oracle.call(machine, user, calls.rename, [old, new], flags, hurries=hurries)

    def _disturb(self, handle=None):
        """The other machine changes what a handle has open, or a directory above it. The handle is then often used at once."""
        if not self._oracle.handles:
            return
        handle = handle or self._choose(self._oracle.handles)
        machine, user = self._other(handle.machine), self._choose([0, *USERS])
        path = os.path.dirname(handle.name) if handle.name.count("/") > 1 and self._happens(0.25) else handle.name
        if not machine.can_reach(path):
            return
        place, is_directory = Place(path, self._view()), self._is_directory(path)
        other = Place(self._path(machine, is_directory, exists=0.9), place.view)
        match self._choose(["replace", "exchange", "move", "any", "any"] if path in self._oracle.tree else ["any"]):
            case "replace" if is_directory:
                self._rename(machine, user, place, Place(self._path(machine, True, exists=0), place.view), 0)
                self._rename(machine, user, other, place, 0)
            case "replace":
                self._rename(machine, user, other, place, 0)
            case "exchange":
                self._rename(machine, user, other, place, calls.RENAME_EXCHANGE)
            case "move":
                self._rename(machine, user, place, Place(self._path(machine, is_directory, exists=0), place.view), 0)
            case "any":
                self._call(machine, user, place)
        if path not in self._oracle.tree and self._happens(0.6):
            self._call(machine, user, place)
        if handle in self._oracle.handles and self._happens(0.6):
            self._use_handle(handle)

    def _outage(self):
        """A machine misses changes of its open files, whose events may be compacted before it is back."""
        handle = self._choose(self._oracle.handles) if self._oracle.handles else None
        self._oracle.restart(handle and handle.machine)
        if handle:
            self._disturb_unnoticed(handle)

    def _disturb_unnoticed(self, handle):
        machine = self._other(handle.machine)
        if machine.can_reach(handle.name):
            other = Place(self._path(machine, self._is_directory(handle.name), exists=1))
            self._rename(machine, 0, other, Place(handle.name), self._choose([0, calls.RENAME_EXCHANGE]))
        if self._happens(0.5):
            self._oracle.compact()
        self._use_handle(handle)

    def _other_client(self):
        path = self._path(None)
        is_plain_key = not path.endswith((MARKER, VALUE)) and not self._is_directory(path)
        match self._choose(["put", "delete", "publish", "publish", "compact"]):
            case "put" if is_plain_key:
                self._oracle.put(path, self._data())
            case "delete" if is_plain_key and path in self._oracle.tree:
                self._oracle.delete(path)
            case "publish":
                self._publish(f"{TOP}/{self._choose('de')}")
            case "compact":
                self._oracle.compact()

    def _publish(self, path):
        if path in self._oracle.tree and not self._is_directory(path):
            return
        entries = {}
        for directory in [path, f"{path}/d"][: self._choose([1, 2])]:
            entries[directory] = Entry(stat.S_IFDIR | self._choose([0o755, 0o777]), 0, 0, None)
            for name in self._choose(["a", "b", "ab"]):
                entries[f"{directory}/{name}"] = Entry(stat.S_IFREG | self._choose(FILE_MODES), 0, 0, self._data() + name.encode())
        modes = {stat.S_IFMT(entry.mode): entry.mode for entry in entries.values()}  # --chmod has one for each type
        self._oracle.publish(path, {name: entry._replace(mode=modes[stat.S_IFMT(entry.mode)]) for name, entry in entries.items()})

    def _compare(self):
        self._oracle.compare_mount(self._choose(self._machines))

    def _revoke(self):
        if self._oracle.leases:
            self._oracle.revoke(*self._choose(list(self._oracle.leases)))
