# SPDX-License-Identifier: Apache-2.0
"""Decides whether a mount's answer was true at some revision of the store. Pure.

A History gets the events of each revision, and derives the versions of each path from them. A path is relative to the mount, and the
root is "". An Answer is true if one version since its floor has all of its facts.
"""

import bisect
import collections
import stat
import typing
import zlib

import h2c

ABSENT, FILE, LINK, DIRECTORY = "absent", "file", "link", "directory"
ATTRIBUTES, STAMP = "\0attr:", "\1"  # proto/attributes.h
OWN_VALUE = "%value"
SHOWN_BYTES = 24
SHOWN_VERSIONS = 60


class Key(typing.NamedTuple):
    value: bytes
    create_revision: int
    mod_revision: int


class Answer(typing.NamedTuple):
    call: str
    path: str
    floor: int  # the oldest revision that the call may show
    facts: dict  # some of the items of a version


def digest(data):
    """Identifies a content. Its ends are for the reader of a failure."""
    return len(data), zlib.crc32(data), data[:SHOWN_BYTES], data[-SHOWN_BYTES:]


def join(directory, name):
    return f"{directory}/{name}" if directory else name


def attribute_key(key):
    split = key.rindex("/", 0, -1) + 1
    return f"{ATTRIBUTES}{key[:split]}\0{key[split:]}"


def has_facts(version, facts):
    return all(name in version and version[name] == value for name, value in facts.items())


class History:
    """owner: the (uid, gid) of a file that has none stored. The facts of a version are those that _describe() returns."""

    def __init__(self, prefix, owner):
        self.revision = 1
        self._prefix, self._owner = prefix, owner
        self._keys = {}
        self._children = collections.defaultdict(collections.Counter)  # by directory: the number of keys at or below each name
        self._replaced = {}  # by path: the last revision at which a directory lost that name
        self._versions = {"": [(0, self._describe(""))]}  # by path: (first revision, facts)

    def apply(self, revision, events):
        """events: (key, Key or None for a deletion), in the store's order. Only the state after the last one counts."""
        assert revision == self.revision + 1, f"the history lacks revision {self.revision + 1}"
        self.revision = revision
        changed = set()
        for key, stored in events:
            changed.update(self._store(key, stored))
        for path in changed:
            versions, facts = self.versions(path), self._describe(path)
            if versions[-1][1]["kind"] == DIRECTORY and any(facts.get(name) != versions[-1][1][name] for name in ("kind", "identity")):
                self._replaced[path] = revision
            if facts != versions[-1][1]:
                self._versions[path] = [*versions, (revision, facts)]

    def paths(self):
        """Returns every path that has ever existed."""
        return sorted(self._versions)

    def newest(self, path):
        return self.versions(path, self.revision)[0][1]

    def has_lost_directory(self, path, floor):
        """Returns whether a directory at or above the path was removed, moved or replaced after that revision."""
        return bool(path) and (self._replaced.get(path, 0) > floor or self.has_lost_directory(path.rpartition("/")[0], floor))

    def objection(self, answer):
        """Returns why the answer is wrong, or None."""
        versions = self.versions(answer.path, answer.floor)
        if any(has_facts(facts, answer.facts) for _, facts in versions):
            return None
        verdict = "stale" if any(has_facts(facts, answer.facts) for _, facts in self.versions(answer.path)) else "never true"
        lines = [f"{verdict}: {answer.call} of /{answer.path} gave {answer.facts}; the versions since revision {answer.floor}:"]
        for revision, facts in versions[:SHOWN_VERSIONS]:
            shown = {name: value for name, value in facts.items() if name == "kind" or name in answer.facts}
            lines.append(f"    {revision}: {shown}")
        return "\n".join(lines)

    def versions(self, path, floor=0):
        """Returns (first revision, facts) for the version at the floor, and for each later one."""
        versions = self._versions.get(path, [(0, {"kind": ABSENT})])
        return versions[bisect.bisect_right(versions, floor, key=lambda version: version[0]) - 1 :]

    def _store(self, key, stored):
        """Returns the paths that the event may change."""
        added = (stored is not None) - (self._keys.get(key) is not None)
        self._keys[key] = stored
        owner = key.removeprefix(ATTRIBUTES).removesuffix(STAMP).replace("\0", "") if key.startswith(ATTRIBUTES) else key
        if not owner.startswith(self._prefix):
            return []
        paths = [""]
        for name in owner.removeprefix(self._prefix).split("/"):  # the last name of a directory's marker is empty
            if owner == key:
                self._children[paths[-1]][name] += added
            if name:
                paths.append(join(paths[-1], name))
        return paths + [join(path, OWN_VALUE) for path in paths[1:]]

    def _is_directory(self, path):
        return not path or any(self._children[path].values())

    def _describe(self, path):
        parent, _, name = path.rpartition("/")
        if name == OWN_VALUE and self._is_directory(parent):
            return self._describe_file(self._prefix + parent)
        if not self._is_directory(path):
            return self._describe_file(self._prefix + path)
        names = [name for name, keys in self._children[path].items() if name and keys]
        if path and self._keys.get(self._prefix + path):
            names.append(OWN_VALUE)
        marker = self._prefix + join(path, "")
        mode, owner, _ = self._attributes(marker)
        own_keys = [self._keys.get(key) for key in (marker, attribute_key(marker) + STAMP)]
        facts = {"owner": owner, "names": tuple(sorted(names)), "identity": [key and key.create_revision for key in own_keys]}
        return {"kind": DIRECTORY, "mode": f"{stat.S_IMODE(mode or 0o755):o}", **facts}

    def _describe_file(self, key):
        if not (stored := self._keys.get(key)):
            return {"kind": ABSENT}
        mode, owner, file_id = self._attributes(key)
        facts = {"owner": owner, "size": len(stored.value), "content": digest(stored.value), "identity": (stored.create_revision, file_id)}
        if stat.S_ISLNK(mode):
            return {"kind": LINK, "mode": "777", **facts}
        mode = stat.S_IMODE(mode or 0o644)
        return {"kind": FILE, "mode": f"{mode:o}", "is_public": bool(mode & stat.S_IROTH), **facts}

    def _attributes(self, key):
        """Returns the stored mode or 0, the owner, and the file ID. proto/attributes.proto has the format."""
        file, stored = self._keys.get(key), self._keys.get(attribute_key(key))
        if not file or not stored:
            return 0, self._owner, None
        fields = h2c.parse(stored.value)
        create_revision, mode = fields.get(1, [stored.mod_revision])[0], fields.get(2, [0])[0]
        is_overwritten_link = stat.S_ISLNK(mode) and stored.mod_revision < file.mod_revision
        if create_revision != file.create_revision or is_overwritten_link:
            return 0, self._owner, None
        ids = {number: h2c.parse(fields[number][0]).get(1, [0])[0] for number in (3, 4) if number in fields}
        return mode, (ids.get(3, self._owner[0]), ids.get(4, self._owner[1])), fields.get(9)
