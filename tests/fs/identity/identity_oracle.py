# SPDX-License-Identifier: Apache-2.0
"""Makes each call on a mount and on a local file system, and compares the results and then the whole trees.

The local file system decides what a call does. The mount may deviate from it only as doc/reference/posix-differences.md says:

- A handle is *lost* once another client has moved or removed its file or directory, or one above it. A call through it may then fail.
  If the call succeeds, it must still do what it does locally.
- The truncation or creation of an open with O_TRUNC is *deferred*. If another client writes or creates the file first, it is
  *overtaken*, and happens only with the descriptor's first write. That write fails if the file is less private than the one opened.
  Before it, fchmod(2) can fail after an overtaken creation.
- A descriptor with O_TRUNC, or a write-only one with O_APPEND, is *fresh* for a second. Its first change may then act as if it had just
  been opened.
- After a machine has removed an open file, its descriptors go on from content that one of them has seen.
- For a directory, and for fchmod(2), a rename through another view counts as another client's.
- A published directory that disappears with its last key may be the same directory when it returns, so its descriptors are closed.
- On etcd, a publication may count as a rename over the files that it writes.

A machine sees its own deferred steps, which the local tree cannot show. So it commits them before it uses the name in another way.
"""

import contextlib
import dataclasses
import fcntl
import os
import shutil
import stat

import identity_tree as calls
from identity_site import LEASES, LINEARIZABLE, OUTSIDE, RESTRICTED, TOP, TREE, Machine
from identity_tree import At, attempt, has_failed
from tolerances import Tolerance

PROMISES = IDENTITY, ORDER, MODES = "identity", "order", "modes"
CREATION, TRUNCATION = "creation", "truncation"
DENIALS = {"EACCES", "EPERM"}
FRESH_SECONDS = 1
MARKER, VALUE = "%empty", "%value"

BEHIND_FAILS = Tolerance("identity: a call fails on stale caches")
LOST_DIRECTORY_FAILS = Tolerance("identity: a call in a lost directory gets ESTALE or ENOENT")
LOST_DIRECTORY_DENIES = Tolerance("identity: a call in a lost directory is denied")  # the kernel checks the modes first
LEASED_MARKER = Tolerance("identity: a file with a lease cannot be renamed to a marker")
FOREIGN_LEASE = Tolerance("identity: a restricted store user cannot rename the files of another's lease")
OLD_ATTRIBUTES = Tolerance("identity: a recreated file has its old owner or mode")
CALLS_ON_FILES = "write", "fsync"
LOST_IS_STALE = {call: Tolerance(f"identity: {call} of a lost file gets ESTALE") for call in CALLS_ON_FILES}
OVERTAKEN_IS_STALE = {call: Tolerance(f"identity: {call} of an overtaken file gets ESTALE") for call in CALLS_ON_FILES}
STEP_IS_DROPPED = Tolerance("identity: a deferred truncation or creation is not committed")
FTRUNCATE_KEEPS = Tolerance("identity: ftruncate drops an overtaken truncation")
REOPENS = Tolerance("identity: a descriptor goes on to the file that now has its name")
FCHMOD_FAILS = {error: Tolerance(f"identity: fchmod of a moved or replaced file gets {error}") for error in ("ESTALE", "EPERM", "ENOENT")}
FCHMOD_IN_MEMORY = Tolerance("identity: fchmod of a moved or replaced file is not stored")
OLD_CONTENT = Tolerance("identity: a descriptor reads other content than the newest")
DIRECTORY_VANISHES = Tolerance("identity: a published directory disappears with its last key")


class Violation(AssertionError):
    """promises: those that the damage to the tree breaks. It is empty if only a result was wrong."""

    def __init__(self, message, promises):
        super().__init__(message)
        self.promises = promises


@dataclasses.dataclass(eq=False)
class Handle:
    """A descriptor of a file or directory on a mount, and its twin on the local file system."""

    number: int
    machine: Machine
    user: int
    place: "Place"
    flags: int
    fd: int
    local: int
    name: str  # where its machine last saw it
    path: str | None  # where it is now
    at_open: calls.Entry
    contents: list  # that a read may return
    is_lost: bool = False
    may_ignore_fchmod: bool = False  # it was renamed through another view, or has gone on to another file
    is_fresh: bool = False
    deferred: str | None = None
    parent: int | None = None  # of a deferred creation: a local descriptor of its directory
    is_overtaken: bool = False
    replaces: bool = False  # its overtaken step was not committed, and is left to its first write
    may_be_overtaken: bool = False  # by a change that has left no trace
    may_be_refused: bool = False  # an open of its name might have failed meanwhile, or found a less private file
    may_be_unlinked_here: bool = False  # its machine has removed or replaced what had its name

    def __repr__(self):
        return f"{self.machine}.fd{self.number}"

    @property
    def is_directory(self):
        return bool(self.flags & os.O_DIRECTORY)


@dataclasses.dataclass
class Place:
    """A path from the root in a view, or a name relative to an open directory."""

    name: str
    view: str = TREE
    directory: Handle | None = None

    def __repr__(self):
        return f"{self.directory}/{self.name}" if self.directory else f"{self.view}:{self.name}"

    @property
    def path(self):
        """Where the machine expects it."""
        return f"{self.directory.name}/{self.name}" if self.directory else self.name

    @property
    def is_lost(self):
        return bool(self.directory) and (self.directory.is_lost or not self.directory.path)


def are_related(a, b):
    return f"{a}/".startswith(f"{b}/") or f"{b}/".startswith(f"{a}/")


def are_sharing(a, b):
    return a.machine is b.machine and os.path.sameopenfile(a.local, b.local)


def removes_file(call, places, arguments):
    """Returns whether a successful call removes or replaces what has the name of its last place."""
    if call is calls.rename:
        return calls.RENAME_EXCHANGE not in arguments and places[0].path != places[1].path
    return call is calls.unlink


def content_after(content, flags, call, arguments):
    with open(os.memfd_create("content"), "wb", buffering=0) as file:
        file.write(content)
        fcntl.fcntl(file, fcntl.F_SETFL, flags & os.O_APPEND)
        call(file.fileno(), *arguments)
        return calls.content_of(file.fileno())


class Oracle:
    def __init__(self, site, root):
        self.site, self._root = site, root
        self.handles, self.log = [], []
        self.leases = {}  # (machine, user): the local inodes that the user has attached
        self.tree, self._paths = {}, {}  # the local entries by path, and the paths by inode
        self._earlier = set()  # (path, entry) of all files so far
        self._compared_revision = None
        self._implicit = set()  # local inodes of the directories that were published, and so may lack a marker
        self._stakes, self._user, self._handle, self._view = set(), 0, None, None  # of the current step
        for name in (TOP, OUTSIDE, "deferred"):
            os.mkdir(self._local_path(name), 0o777)
        self._finish(None)

    def close(self):
        self.site.resume()
        for handle in list(self.handles):
            attempt(0, os.close, handle.fd)
            self._forget(handle)

    # ---- comparing ----

    def _local_path(self, path):
        return f"{self._root}/{path}"

    def _local(self, place):
        return At(place.name, place.directory.local) if place.directory else At(self._local_path(place.name))

    def _mounted(self, machine, user, place):
        return At(place.name, place.directory.fd) if place.directory else At(machine.at(place.name, place.view, user))

    def _local_tree(self, paths=None):
        return calls.snapshot(self._local_path, TOP, paths) | calls.snapshot(self._local_path, OUTSIDE, paths)

    def _stored_tree(self):
        locate = self.site.observer.mount.linearizable
        return calls.snapshot(locate, TOP) | calls.snapshot(locate, OUTSIDE)

    def _begin(self, text, user=0, handle=None, places=()):
        self.log.append(text)
        self._user, self._handle = user, handle
        self._view = places[0].view if places else None
        is_lost = any(place.is_lost for place in places) or (handle and handle.is_lost)
        self._stakes = {ORDER} if handle and handle.is_overtaken and not handle.is_lost else {IDENTITY} if is_lost else set()

    def _breaks_modes(self, path, expected, found):
        if not expected or not found:
            return False
        if not found.is_as_private_as(expected):
            return True
        if expected.content == found.content:
            return False
        is_exposed = self._handle and found.content and not found.is_as_private_as(self._handle.at_open)
        return is_exposed or attempt(self._user, calls.echo, At(self._local_path(path)), os.O_WRONLY, 0, b"") in DENIALS

    def _fail(self, problem):
        damage = calls.differences(self._local_tree(), self._stored_tree())
        promises = set(self._stakes) if damage else set()
        if any(self._breaks_modes(path, *pair) for path, pair in damage.items()):
            promises.add(MODES)
        lines = [f"{path}: the store has {found}, not {expected}" for path, (expected, found) in damage.items()]
        kinds = ", ".join(f"{machine} is {machine.kind}" for machine in self.site.machines)
        raise Violation("\n".join([kinds, *self.log, f"{problem} (broken: {sorted(promises)})", *lines]), promises)

    def _expect(self, found, *allowed):
        if found not in allowed:
            self._fail(f"the result is {found!r}, not {' or '.join(map(repr, allowed))}")

    def _call(self, user, call, *arguments):
        """Makes the call on a mount."""
        result = attempt(user, call, *arguments)
        self.log[-1] += f" -> {result if has_failed(result) else 'ok'}"
        return result

    def _finish(self, actor):
        """Ends a step of a machine, or of another client (None): updates the handles, and compares the store with the local tree."""
        before, self._paths = self.tree, {}
        self.tree = self._local_tree(self._paths)
        self._earlier |= {(path, entry._replace(content=None)) for path, entry in self.tree.items()}
        for handle in self.handles:
            self._follow(handle, actor)
        revision = self.site.revision()
        if (revision, before) == (self._compared_revision, self.tree):
            return
        if self._stored_tree() != self.tree:
            self._fail("the store differs from the local tree")
        self._compared_revision = revision
        for machine in self.site.machines:
            machine.is_behind |= machine is not actor

    def _follow(self, handle, actor):
        if handle.deferred == CREATION:
            directory = self._paths.get(os.fstat(handle.parent).st_ino)
            path = directory and f"{directory}/{os.path.basename(handle.name)}"
            handle.may_be_overtaken |= path in self.tree
            handle.is_overtaken = path in self.tree
        else:
            path = self._paths.get(os.fstat(handle.local).st_ino)
        now = self.tree.get(path)
        if (handle.deferred or handle.replaces) and now:
            was = handle.at_open
            handle.may_be_refused |= (now.uid, now.gid, now.mode) != (was.uid, was.gid, was.mode) or not was.mode & stat.S_IWUSR
        if path != handle.path:
            handle.may_be_refused |= handle.deferred == CREATION
            if actor is handle.machine and handle.name == handle.path:
                handle.name = path or handle.name
            handle.is_lost |= actor is not handle.machine or (handle.is_directory and handle.place.view != self._view)
            handle.may_ignore_fchmod |= (handle.place.view == LINEARIZABLE) != (self._view == LINEARIZABLE)
            handle.path = path
        if not handle.is_directory and (content := calls.content_of(handle.local)) != handle.contents[-1]:
            handle.contents.append(content)
            handle.is_overtaken |= handle.deferred == TRUNCATION

    def _note_write(self, path):
        """A write overtakes a truncation even if the content stays the same, but a client need not send such a write."""
        for handle in self.handles:
            handle.may_be_overtaken |= bool(path and handle.deferred and handle.path and are_related(handle.path, path))

    def compare_mount(self, machine):
        """Checks what the machine shows in its caches."""
        self._commit_deferred(machine, TOP, OUTSIDE)
        self._begin(f"{machine}: compare")
        machine.wait_idle()
        for top in filter(machine.can_reach, (TOP, OUTSIDE)):
            expected = {path: entry for path, entry in self.tree.items() if are_related(path, top)}
            try:
                found = calls.snapshot(machine.at, top)
            except OSError as error:
                self._fail(f"{machine} cannot read the tree: {error}")
            if found != expected:
                self._fail(f"{machine} shows (expected, found): {calls.differences(expected, found)}")

    # ---- calls on names ----

    def _commit_deferred(self, machine, *paths, but=None):
        for handle in list(self.handles):
            is_related = any(are_related(handle.name, path) for path in paths if path)
            if handle.machine is machine and handle.deferred and not handle.replaces and handle is not but and is_related:
                self.sync(handle)

    def _prepare(self, machine, user, places, may_be_behind=False):
        self._commit_deferred(machine, *(place.path for place in places))
        machine.resume()
        if machine.is_behind and not may_be_behind:
            machine.wait_idle()
        if places[0].view == LEASES and (machine, user) not in self.leases:
            with calls.acting_as(user):
                machine.grant_lease(user)
            self.leases[machine, user] = set()

    def call(self, machine, user, call, places, *arguments, hurries=False):
        """hurries: do not wait for the machine's caches. Any error can then result from stale ones, but no other change."""
        self._prepare(machine, user, places, hurries)
        self._begin(f"{machine}{' (behind)' * machine.is_behind}: {user} {call.__name__} {places} {brief(arguments)}", user, places=places)
        is_lost, is_behind = any(place.is_lost for place in places), machine.is_behind
        refusal = self._lease_refusal(machine, user, places[0]) if places[0].view == LEASES else None
        found = self._call(user, call, *(self._mounted(machine, user, place) for place in places), *arguments)
        if call is calls.echo and has_failed(found):
            machine.wait_idle()  # for the close
        if has_failed(found) and (BEHIND_FAILS.accepts(is_behind) or (is_lost and self._is_lost_directory_error(found))):
            pass
        elif refusal:
            self._expect(found, *refusal)
        elif call is calls.rename and self._is_lease_error(found, machine, places):
            pass
        else:
            self._repeat_locally(machine, user, call, places, arguments, found)
        if call is calls.echo and is_behind and not is_lost and not has_failed(found):
            self._adopt_recreated(places[0].path, lambda entry: (places[0].path, entry) in self._earlier)
        self._finish(machine)

    def _repeat_locally(self, machine, user, call, places, arguments, found):
        self._expect(found, attempt(user, call, *map(self._local, places), *arguments))
        if has_failed(found):
            return
        if call in (calls.echo, calls.truncate, calls.rename):
            for place in places:
                self._note_write(place.path)
        if call in (calls.unlink, calls.rename):
            for handle in self.handles:
                handle.may_be_unlinked_here |= handle.machine is machine and places[-1].path in (handle.name, handle.path)
        if removes_file(call, places, arguments):
            self._remove_overtaken_creations(machine, places[-1].path)
        if places[0].view == LEASES:
            self.leases[machine, user].add(os.stat(self._local(places[0]).path, dir_fd=self._local(places[0]).dir_fd).st_ino)

    def _remove_overtaken_creations(self, machine, path):
        """On a local file system, these descriptors would have the file that was just removed. So their writes must not reach the name."""
        for handle in self.handles:
            if (handle.machine, handle.deferred, handle.path) == (machine, CREATION, path) and handle.is_overtaken:
                handle.deferred, handle.replaces, handle.is_overtaken, handle.is_fresh = None, False, False, False

    def _is_lost_directory_error(self, error):
        return LOST_DIRECTORY_FAILS.accepts(error in ("ESTALE", "ENOENT")) or LOST_DIRECTORY_DENIES.accepts(error in DENIALS)

    def _adopt_recreated(self, path, is_allowed):
        """A write that creates a removed file again may give it the owner and the mode that it had."""
        found = self._stored_tree().get(path)
        if path not in self.tree and found and is_allowed(found._replace(content=None)):
            OLD_ATTRIBUTES.count(found != self._local_tree().get(path, found)._replace(content=found.content))
            os.chown(self._local_path(path), found.uid, found.gid)
            os.chmod(self._local_path(path), stat.S_IMODE(found.mode))

    def _lease_of(self, path):
        return attempt(0, os.getxattr, self.site.observer.mount.linearizable(path), "raftfs.lease")

    def _is_attached(self, machine, user, path):
        with open(self.site.observer.mount.at(".leases", f"{machine}{user}", "id"), encoding="ascii") as file:
            lease = self._lease_of(path)
            return not has_failed(lease) and int(lease, 16) == int(file.read(), 16)

    def lease_owners(self, places):
        """Returns the machines that have attached a file at or below one of the places."""
        found = {inode for inode, path in self._paths.items() for place in places if f"{path}/".startswith(f"{place.path}/")}
        return {owner for (owner, _), inodes in self.leases.items() if inodes & found}

    def _is_lease_error(self, error, machine, places):
        owners = self.lease_owners(places)
        if error == "EPERM":
            return LEASED_MARKER.accepts(owners and any(place.name.endswith(MARKER) for place in places))
        return FOREIGN_LEASE.accepts(error == "EACCES" and owners - {machine} and machine.kind == RESTRICTED)

    def _lease_refusal(self, machine, user, place):
        """Returns the errors of an open below keys/ that the tree would allow. The end of a lease deletes its files."""
        at = self._local(place)
        info = attempt(user, lambda: os.stat(at.path, dir_fd=at.dir_fd))
        if os.path.basename(place.name) == MARKER:
            return DENIALS | {"EINVAL", "ENOENT", "ENOTDIR"}
        if has_failed(info) or stat.S_ISDIR(info.st_mode) or self._is_attached(machine, user, self._paths[info.st_ino]):
            return None
        aside = at._replace(path=at.path + "~")
        if has_failed(attempt(user, calls.rename, at, aside)):
            return DENIALS
        calls.rename(aside, at)
        return None

    # ---- opening ----

    def open(self, machine, user, place, flags, mode):
        """Opens a file or, with O_DIRECTORY, a directory. The place is not lost."""
        self._prepare(machine, user, [place])
        self._begin(f"{machine}: {user} open {place} {flag_names(flags)} {mode:o} as fd{len(self.log)}", user)
        refusal = self._lease_refusal(machine, user, place) if place.view == LEASES and flags & os.O_CREAT else None
        fd = self._call(user, calls.open_at, self._mounted(machine, user, place), flags, mode)
        local = fd if refusal else attempt(user, calls.open_at, self._local(place), flags & ~os.O_TRUNC, mode)
        if refusal or has_failed(fd) or has_failed(local):
            for descriptor in {fd, local}:
                if not has_failed(descriptor):
                    attempt(0, os.close, descriptor)
            self._expect(fd if has_failed(fd) else "ok", *refusal or [local if has_failed(local) else "ok"])
        else:
            self._add_handle(machine, user, place, flags, fd, local)
        self._finish(machine)

    def _add_handle(self, machine, user, place, flags, fd, local):
        info, path = os.fstat(local), place.path
        contents = [] if flags & os.O_DIRECTORY else [calls.content_of(local)]
        handle = Handle(len(self.log) - 1, machine, user, place, flags, fd, local, path, path, calls.entry_of(info), contents)
        handle.is_fresh = bool(flags & os.O_TRUNC or (flags & os.O_APPEND and flags & os.O_WRONLY))
        if place.view == LEASES and not handle.is_directory:
            self.leases[machine, user].add(info.st_ino)
            self._note_write(path)
        if flags & os.O_TRUNC:
            handle.deferred = TRUNCATION if path in self.tree else CREATION
            handle.contents.insert(0, b"")
        if handle.deferred == CREATION:
            handle.parent = os.open(self._local_path(os.path.dirname(path)), os.O_DIRECTORY)
            os.rename(self._local_path(path), self._local_path(f"deferred/{handle.number}"))
        self.handles.append(handle)

    def _forget(self, handle):
        self.handles.remove(handle)
        os.close(handle.local)
        if handle.parent:
            os.close(handle.parent)

    # ---- calls on descriptors ----

    def _use(self, handle, call, *arguments):
        self._commit_deferred(handle.machine, handle.name, but=handle)
        handle.machine.resume()
        states = [state for state in ("is_lost", "is_overtaken", "is_fresh", "deferred") if getattr(handle, state)]
        self._begin(f"{handle} {states}: {call.__name__} {brief(arguments)}", handle.user, handle)
        return self._call(handle.user, call, handle.fd, *arguments)

    def _may_be_stale(self, handle):
        return handle.is_lost or (handle.may_be_refused and (handle.is_overtaken or handle.may_be_overtaken or handle.replaces))

    def _expect_success_or_stale(self, found, handle, call):
        tolerance = (LOST_IS_STALE if handle.is_lost else OVERTAKEN_IS_STALE)[call]
        if not tolerance.accepts(found == "ESTALE" and self._may_be_stale(handle)):
            self._expect(found, None)

    def _apply_deferred(self, handle):
        if handle.deferred == TRUNCATION:
            os.ftruncate(handle.local, 0)
            for other in self.handles:
                other.replaces &= not are_sharing(other, handle)
        elif handle.deferred == CREATION:
            calls.rename(At(self._local_path(f"deferred/{handle.number}")), At(os.path.basename(handle.name), handle.parent))
        if handle.deferred:
            self._note_write(handle.path)
        handle.deferred, handle.may_be_overtaken, handle.is_overtaken, handle.replaces = None, False, False, False

    def _is_deferred_step_stored(self, handle):
        found = self._stored_tree().get(handle.path)
        return bool(found) and found.content == b"" and not handle.is_overtaken

    def _end_deferral(self, handle):
        """After a call that commits the deferred step, or drops it."""
        if not handle.deferred:
            return
        if self._may_reopen(handle) and self.site.revision() != self._compared_revision:
            self._reopen(handle)
        if not (handle.is_lost or handle.is_overtaken or handle.may_be_overtaken or handle.replaces) or self._is_deferred_step_stored(handle):
            self._apply_deferred(handle)
        else:
            STEP_IS_DROPPED.count()
            self._drop_deferred(handle)

    def _drop_deferred(self, handle):
        for other in self.handles:  # its machine's descriptors may see the truncation all the same
            if handle.deferred and are_sharing(other, handle):
                other.contents.insert(0, b"")
        handle.replaces |= bool(handle.deferred)
        handle.deferred = CREATION if handle.deferred == CREATION else None

    def change(self, handle, call, *arguments):
        """A write or a truncation."""
        found = self._use(handle, call, *arguments)
        if has_failed(found):
            self._expect_success_or_stale(found, handle, "write")
            self._drop_deferred(handle)
        elif self._may_reopen(handle) or (handle.deferred == CREATION and handle.is_overtaken and not handle.is_lost):
            self._reopen(handle)
        elif handle.is_lost and not handle.path and not handle.may_be_unlinked_here:
            self._expect(found, "ESTALE")
        if not has_failed(found):
            self._choose_truncation(handle, call, arguments)
            self._apply_deferred(handle)
            sharing = [] if handle.path else [other for other in self.handles if are_sharing(other, handle)]
            alternatives = [content_after(old, handle.flags, call, arguments) for old in {c for other in sharing for c in other.contents}]
            call(handle.local, *arguments)
            self._note_write(handle.path)
            handle.contents = [calls.content_of(handle.local)]
            for other in sharing:
                other.contents[:0] = alternatives
            handle.is_fresh = False
        self._finish(handle.machine)

    def _choose_truncation(self, handle, call, arguments):
        """An overtaken truncation goes with a write. With ftruncate(2), it depends on its age and on whether the change left a trace."""
        if handle.replaces:
            handle.deferred = handle.deferred or TRUNCATION
        if call is os.ftruncate and handle.deferred == TRUNCATION and handle.path:
            stored = self._stored_tree().get(handle.path)
            is_dropped = stored and stored.content != content_after(b"", handle.flags, call, arguments)
            if is_dropped and FTRUNCATE_KEEPS.accepts(handle.is_overtaken or handle.may_be_overtaken or handle.replaces):
                handle.deferred = None

    def _may_reopen(self, handle):
        return handle.is_fresh and (handle.is_overtaken or (handle.is_lost and handle.path != handle.name))

    def _reopen(self, handle):
        """The first change of a fresh descriptor has succeeded, although its file has changed."""
        place = Place(os.path.basename(handle.name), directory=handle.place.directory) if handle.place.directory else Place(handle.name)
        local = attempt(handle.user, calls.open_at, self._local(place), handle.flags & ~os.O_TRUNC, stat.S_IMODE(handle.at_open.mode))
        if has_failed(local):
            self._fail(f"the write has succeeded, but an open fails with {local}")
        is_other_file = not os.path.sameopenfile(handle.local, local)
        handle.may_ignore_fchmod |= REOPENS.accepts(is_other_file)
        os.close(handle.local)
        handle.local = local
        self._adopt_recreated(handle.name, lambda entry: entry.is_as_private_as(handle.at_open))
        if is_other_file and not calls.entry_of(os.fstat(local)).is_as_private_as(handle.at_open):
            self._fail(f"the write has reached a file that is less private than {handle.at_open}")
        if handle.place.view == LEASES:
            self.leases.get((handle.machine, handle.user), set()).add(os.fstat(local).st_ino)
        handle.deferred = TRUNCATION if handle.flags & os.O_TRUNC else None
        handle.path, handle.is_lost, handle.is_overtaken = handle.name, False, False

    def change_mode(self, handle, mode):
        found = self._use(handle, os.fchmod, mode)
        if handle.deferred and self._is_deferred_step_stored(handle):
            self._apply_deferred(handle)
        has_lost_name = handle.deferred == CREATION and (handle.is_overtaken or handle.may_be_overtaken)
        if not (self._may_be_stale(handle) or has_lost_name) and handle.path and not handle.may_ignore_fchmod:
            self._expect(found, attempt(handle.user, os.fchmod, handle.local, mode))
        else:
            self._expect(found, None, "ESTALE", "EPERM", *["ENOENT"] * handle.is_directory)
            stored = self._stored_tree().get(handle.path)
            if found:
                FCHMOD_FAILS[found].count()
            elif stored and stat.S_IMODE(stored.mode) == mode:
                attempt(handle.user, os.fchmod, handle.local, mode)
            elif stored:
                FCHMOD_IN_MEMORY.count()
        if not found:
            handle.may_be_refused = True
            handle.at_open = handle.at_open._replace(mode=handle.at_open.mode | mode)
        self._finish(handle.machine)

    def read(self, handle):
        found = self._use(handle, calls.read)
        self._expect(found, *handle.contents)
        OLD_CONTENT.count(found != handle.contents[-1])
        self._finish(handle.machine)

    def sync(self, handle):
        if handle.deferred and handle.name.endswith(MARKER):  # an empty %empty is no file
            self.change(handle, calls.write, b"marker;", 0)
        found = self._use(handle, os.fsync)
        self._expect_success_or_stale(found, handle, "fsync")
        (self._drop_deferred if has_failed(found) else self._end_deferral)(handle)
        self._finish(handle.machine)

    def release(self, handle):
        if handle.deferred and handle.name.endswith(MARKER):
            self.sync(handle)
        for other in self.handles:
            if other.place.directory is handle:
                other.place = Place(other.name, other.place.view)
        found = self._use(handle, os.close)
        handle.fd = -1
        self._expect(found, None)
        if handle.deferred:
            handle.machine.wait_idle()
        self._end_deferral(handle)
        self._forget(handle)
        self._finish(handle.machine)

    # ---- other clients, the member and time ----

    def put(self, path, data):
        self._begin(f"put {path} {data}")
        self.site.put(path, data)
        calls.echo(At(self._local_path(path)), os.O_WRONLY | os.O_CREAT | os.O_TRUNC, 0o644, data)
        self._note_write(path)
        self._finish(None)

    def delete(self, path):
        self._begin(f"delete {path}")
        self.site.delete(path)
        os.unlink(self._local_path(path))
        self._finish_deletion()

    def _finish_deletion(self):
        """A published directory may disappear with its last key. Its %value is then an ordinary file with the directory's name."""
        stored, vanished = self._stored_tree(), []
        for inode, path in reversed(self._paths.items()):
            if inode not in self._implicit:
                continue
            if path not in stored:
                attempt(0, os.rmdir, self._local_path(path))
            elif stored[path].content is not None and attempt(0, os.listdir, self._local_path(path)) == [VALUE]:
                os.rename(self._local_path(f"{path}/{VALUE}"), self._local_path("value"))
                os.rmdir(self._local_path(path))
                os.rename(self._local_path("value"), self._local_path(path))
            if DIRECTORY_VANISHES.accepts(not os.path.isdir(self._local_path(path))):
                vanished += [handle for handle in self.handles if handle.is_directory and handle.path == path]
        self._finish(None)
        for handle in vanished:
            self.release(handle)

    def publish(self, path, entries):
        """entries: {path: Entry}, with each directory before its entries."""
        self._begin(f"publish {entries}")
        source = self._local_path("source")
        for name, entry in entries.items():
            store_entry(source + name.removeprefix(path), entry)
        rules = {f"{'D' if entry.content is None else 'F'}{stat.S_IMODE(entry.mode):o}" for entry in entries.values()}
        self.site.publish(source, path, "--chmod=" + ",".join(sorted(rules)), "--max-delete=100%")
        shutil.rmtree(source)
        for name, old in reversed(self.tree.items()):
            is_below = name.startswith(f"{path}/") and name != f"{path}/{VALUE}"  # that key is `path` itself
            if is_below and (name not in entries or stat.S_IFMT(entries[name].mode) != stat.S_IFMT(old.mode)):
                (os.rmdir if old.content is None else os.unlink)(self._local_path(name))
        for name, entry in entries.items():
            store_entry(self._local_path(name), entry)
            if entry.content is None:
                self._implicit.add(os.stat(self._local_path(name)).st_ino)
        for handle in self.handles:
            handle.is_lost |= self.site.is_etcd and not handle.is_directory and handle.path in entries
        self._note_write(path)
        self._finish(None)

    def revoke(self, machine, user):
        for handle in list(self.handles):
            needs_lease = handle.place.view == LEASES and (handle.deferred or handle.is_fresh or handle.is_directory)
            if needs_lease and (handle.machine, handle.user) == (machine, user):
                self.release(handle)
        self._begin(f"{machine}: {user} revokes its lease", user)
        machine.resume()
        files = {inode: path for inode, path in self._paths.items() if self.tree[path].content is not None}
        attached = {inode for inode, path in files.items() if self._is_attached(machine, user, path)}
        self._expect(self._call(user, os.rmdir, machine.lease(user)), None)
        for inode in attached & self.leases.pop((machine, user)):
            os.unlink(self._local_path(files[inode]))
        self._finish_deletion()

    def restart(self, absent):
        self._begin(f"the member restarts; absent: {absent}")
        self.site.restart(absent)
        for machine in self.site.machines:
            machine.is_behind = True
        self.pass_time()  # the mounts reconnect at once

    def compact(self):
        self._begin("compact")
        self.site.compact()
        self._finish(None)

    def pass_time(self):
        self._begin("time passes")
        self.site.clock.advance(FRESH_SECONDS + 0.1)
        for handle in self.handles:
            handle.is_fresh = False
        self._finish(None)


def store_entry(path, entry):
    """Creates or overwrites a local file or directory, which keeps its owner."""
    if entry.content is None:
        with contextlib.suppress(FileExistsError):
            os.mkdir(path)
    else:
        calls.echo(At(path), os.O_WRONLY | os.O_CREAT | os.O_TRUNC, 0, entry.content)
    os.chmod(path, stat.S_IMODE(entry.mode))


def flag_names(flags):
    names = [name for name in ("WRONLY", "RDWR", "APPEND", "CREAT", "EXCL", "TRUNC", "DIRECTORY") if flags & getattr(os, f"O_{name}")]
    return "|".join(names) or "RDONLY"


def brief(arguments):
    return " ".join(f"{argument:#o}" if isinstance(argument, int) else repr(argument.rstrip(b".")) for argument in arguments)
