# SPDX-License-Identifier: Apache-2.0
"""Seeded changes of a small tree: through a file system, as an etcd client, and as a publication. A tree is a Follower's copy."""

import errno
import itertools
import os
import shutil

import h2c
import kv
import raftctl
from conftest import write
from inotify.follower import DIRECTORY, content_of, is_within
from random_calls import RENAME_EXCHANGE, renameat2

NAMES = "abcd"
DEPTH_MAX = 3
LONG_BYTES = 70_000  # raftd sends only the size of such a value to a mount
REFUSALS = (errno.ENOENT, errno.EEXIST, errno.ENOTDIR, errno.EISDIR, errno.ENOTEMPTY, errno.EINVAL, errno.ELOOP)


def tree_of_directory(root, path=()):
    tree = {path: content_of(os.path.join(root, *path))}
    if tree[path] == DIRECTORY:
        for name in os.listdir(os.path.join(root, *path)):
            tree |= tree_of_directory(root, (*path, name))
    return tree


def tree_of_keys(keys):
    """Applies NAMES of raftfs(8) to {key: value}."""
    paths = {tuple(name or "%empty" for name in key.decode().split("/")): value for key, value in keys.items()}
    tree = {path[:length]: DIRECTORY for path in paths for length in range(len(path))} | {(): DIRECTORY}
    for path, value in paths.items():
        if value or path[-1] != "%empty":
            tree[(*path, "%value") if path in tree else path] = value
    return tree


def is_ordinary(path):
    return not any(name.startswith("%") for name in path)


class Changes:
    """Each public method makes one change to the current tree or keys, and describes it."""

    def __init__(self, rng, fills_markers=False):
        self._rng, self._numbers, self._fills_markers = rng, itertools.count(), fills_markers

    def _content(self):
        text = b"v%d." % next(self._numbers)
        return text.ljust(LONG_BYTES, b".") if self._rng.random() < 0.05 else text

    def _pick(self, tree, is_directory):
        """Returns an existing path other than the root, or a new one if there is none."""
        paths = sorted(path for path in tree if path and is_ordinary(path) and (tree[path] == DIRECTORY) == is_directory)
        return self._rng.choice(paths) if paths else self._any(tree)

    def _any(self, tree):
        parents = sorted(path for path in tree if tree[path] == DIRECTORY and is_ordinary(path) and len(path) < DEPTH_MAX)
        return (*self._rng.choice(parents), self._rng.choice(NAMES))

    def _append(self, path):
        with open(os.open(path, os.O_WRONLY | os.O_APPEND | os.O_NOFOLLOW), "ab") as file:
            file.write(self._content())

    def _write(self, path):
        if os.path.islink(path):
            os.unlink(path)
        write(path, self._content())

    def _save(self, path):
        os.mkdir(f"{path}.tmp")
        try:
            write(f"{path}.tmp/new", self._content())
            os.rename(f"{path}.tmp/new", path)
        finally:
            shutil.rmtree(f"{path}.tmp")

    def _link(self, path):
        os.symlink(f"v{next(self._numbers)}", path)

    def _relink(self, path):
        os.unlink(path)
        self._link(path)

    def in_directory(self, root, tree, exchanges=True):
        file, directory, anything = self._pick(tree, False), self._pick(tree, True), self._any(tree)
        calls = [
            *3 * [("write", self._write, anything), ("mkdir", os.mkdir, anything), ("mv", os.rename, file, anything)],
            *2 * [("write", self._write, file), ("mv", os.rename, directory, anything), ("rm", os.unlink, file)],
            ("append", self._append, file),
            ("save", self._save, file),
            ("link", self._link, anything),
            ("relink", self._relink, file),
            ("rm -r", shutil.rmtree, directory),
            ("chmod", lambda path: os.chmod(path, 0o750), directory),
        ]
        if exchanges:
            calls.append(("exchange", lambda *paths: renameat2(*paths, RENAME_EXCHANGE), directory, self._pick(tree, True)))
        what, call, *paths = self._rng.choice(calls)
        text = " ".join([what, *map("/".join, paths)])
        try:
            call(*(os.path.join(root, *path) for path in paths))
        except OSError as error:
            if error.errno not in REFUSALS:
                raise
            return f"{text}: {errno.errorcode[error.errno]}"
        return text

    def _key(self, keys):
        if keys and self._rng.random() < 0.5:
            return self._rng.choice(sorted(keys))
        key = "/".join(self._rng.choices(NAMES, k=self._rng.randint(1, DEPTH_MAX))).encode()
        return key + b"/" * (self._rng.random() < 0.2)

    def _value(self, key):
        if key.endswith(b"/") and not (self._fills_markers and self._rng.random() < 0.2):
            return b""
        return self._content()

    def _draw_transaction(self, keys):
        """Returns {key: value}, with None for a deletion."""
        kind = self._rng.choice(["mixed", "mixed", "move", "false move", "remove"])
        if kind == "mixed" or not keys:
            chosen = [self._key(keys) for _ in range(self._rng.randint(1, 3))]
            return {key: None if key in keys and self._rng.random() < 0.6 else self._value(key) for key in chosen}
        names = self._rng.choice(sorted(keys)).split(b"/")
        source, target = b"/".join(names[: self._rng.randint(1, len(names))]), self._key(keys).rstrip(b"/")
        old = {key: value for key, value in keys.items() if key == source or key.startswith(source + b"/")}
        new = {target + key[len(source) :]: value if kind == "move" else self._value(key) for key, value in old.items()}
        return dict.fromkeys(old) | ({} if kind == "remove" else new)

    def as_etcd_client(self, channel, prefix, keys):
        changes = dict(itertools.islice(self._draw_transaction(keys).items(), 100))
        requests = [
            h2c.field(3, h2c.field(1, prefix + key)) if value is None else h2c.field(2, kv.put_message(prefix + key, value))
            for key, value in changes.items()
        ]
        channel.call(kv.TXN, b"".join(h2c.field(2, request) for request in requests))
        return "txn " + " ".join(f"-{key.decode()}" if value is None else f"+{key.decode()}" for key, value in changes.items())

    def as_publication(self, node, prefix, tree, mounted, source):
        """Edits a copy of a directory of the mount, and publishes it."""
        top = self._pick(tree, True)
        if tree.get(top) != DIRECTORY or not all(is_ordinary(path) for path in tree if is_within(path, top)):
            return "no publication"
        shutil.rmtree(source, ignore_errors=True)
        shutil.copytree(os.path.join(mounted, *top), source, symlinks=True)
        edits = [self.in_directory(source, tree_of_directory(source)) for _ in range(self._rng.randint(1, 4))]
        raftctl.run(node, "publish", source, prefix.decode() + "/".join(top), "--max-delete=100%", "--chmod=o+rX")
        return f"publish {'/'.join(top)}: {edits}"
