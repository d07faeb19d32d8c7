# SPDX-License-Identifier: Apache-2.0
"""The changes of the trial, through a mount, an etcd client or raftctl publish. A change may fail: only the store's history counts."""

import contextlib
import itertools
import os
import shutil
import subprocess

import h2c
import kv
import raftctl
from file_calls import RENAME_EXCHANGE, renameat2
from history_oracle import join

PREFIX = "/tree/"
PARENTS = ["a", "b", "a/s", "b/s"]
NAMES = ["f", "g", "h"]
CROWD = "a/many"
DIRECTORIES = ["", *PARENTS, CROWD]
FILES = [join(parent, name) for parent in ["", *PARENTS] for name in NAMES] + ["a/x", "a/x/f", "b/x", f"{CROWD}/1"]  # x can be either kind
# A page, which is also the limit of a value in an event and the least saving of a delta; of read-ahead; of a batched value; of a READ.
LIMITS_BYTES = [4096, 4096, 4096, 8192, 16384, 16384, 65536, 131072]
WRITE_BYTES_MAX = 1 << 20
# (files, bytes): more values than are fetched one by one; more names than a listing's first page; a revision in several watch responses.
CROWDS = [(36, 5000), (70, 10), (3, 800_000), (560, 4000)]
FILE_MODES = [0o644, 0o644, 0o600, 0o640, 0o755]
DIRECTORY_MODES = [0o755, 0o775, 0o705]  # every user can reach every file


class Changes:
    """Each change takes the root of a mount and the path of a file. It draws before it acts, so that a failure shifts no later draw."""

    def __init__(self, generator, cluster, scratch):
        self._random, self._cluster, self._source = generator, cluster, scratch / "publication"
        self._serials = itertools.count(1)

    def draw(self):
        weights = {
            self.overwrite: 6,
            self.rewrite_in_parts: 4,
            self.append: 8,
            self.patch: 3,
            self.truncate: 2,
            self.chmod: 3,
            self.chown: 1,
            self.replace: 3,
            self.link: 1,
            self.unlink: 2,
            self.rename: 2,
            self.exchange: 1,
            self.chmod_directory: 1,
            self.rename_directory: 1,
            self.exchange_directories: 2,
            self.remove_directory: 0.5,
            self.put: 4,
            self.delete: 1,
            self.delete_prefix: 0.5,
            self.publish: 3,
            self.publish_crowd: 0.5,
        }
        return self._random.choices(list(weights), list(weights.values()))[0]

    def draw_for_mount(self):
        """Returns a change that goes through the mount, and more often one of a directory."""
        if self._random.random() < 0.4:
            return self._random.choice([self.switch_directory, self.switch_directory, self.rename_directory, self.exchange_directories])
        return next(change for change in iter(self.draw, None) if not change.__name__.startswith(("put", "delete", "publish")))

    def _size(self):
        if self._random.random() < 0.4:
            return self._random.randrange(200)
        limit = WRITE_BYTES_MAX if self._random.random() < 0.02 else self._random.choice(LIMITS_BYTES)
        return limit + self._random.choice([-1, 0, 1, self._random.randint(-500, 500), self._random.randrange(4000)])

    def _data(self, size=None):
        """Returns bytes that name their write, and have no zeros."""
        size = self._size() if size is None else size
        word = b"<%d>" % next(self._serials)
        return (word * (size // len(word) + 1))[:size]

    def _line(self):
        return self._data(self._random.randint(5, 90))

    # ---- through a mount ----

    @staticmethod
    @contextlib.contextmanager
    def _open(path, flags=0, mode=0o644):
        os.makedirs(path.parent, exist_ok=True)
        with open(os.open(path, os.O_WRONLY | os.O_CREAT | os.O_NOFOLLOW | flags, mode), "wb", buffering=0) as file:
            yield file
            os.fsync(file)  # otherwise a truncation is committed after the close

    def _write(self, path, flags, parts, mode=0o644):
        with self._open(path, flags, mode) as file:
            file.writelines(parts)

    def overwrite(self, root, path):
        self._write(root / path, os.O_TRUNC, [self._data()])

    def rewrite_in_parts(self, root, path):
        for parts in [[self._line(), self._line()] for _ in range(self._random.randint(1, 8))]:
            self._write(root / path, os.O_TRUNC, parts)

    def append(self, root, path):
        part = self._random.choice([self._line, self._line, lambda: self._data(3000), lambda: self._data(5000)])
        self._write(root / path, os.O_APPEND, [part() for _ in range(self._random.randint(1, 6))])

    def patch(self, root, path):
        parts = [(self._line(), self._random.random()) for _ in range(self._random.randint(1, 3))]
        with self._open(root / path) as file:
            for data, position in parts:
                os.pwrite(file.fileno(), data, int(position * os.fstat(file.fileno()).st_size))

    def truncate(self, root, path):
        os.truncate(root / path, self._size())

    def chmod(self, root, path):
        mode = self._random.choice(FILE_MODES)
        with self._open(root / path) as file:
            os.fchmod(file.fileno(), mode)

    def chown(self, root, path):
        os.lchown(root / path, self._random.randint(1000, 1009), self._random.randint(1000, 1009))

    def replace(self, root, path):
        new = (root / path).with_name("new")
        self._write(new, os.O_TRUNC, [self._data()], self._random.choice(FILE_MODES))
        os.rename(new, root / path)

    def link(self, root, path):
        new = (root / path).with_name("link")
        os.symlink(self._line(), new)
        os.rename(new, root / path)

    def unlink(self, root, path):
        os.unlink(root / path)

    def rename(self, root, path):
        os.rename(root / path, root / self._random.choice(FILES))

    def exchange(self, root, path):
        renameat2(root / path, root / self._random.choice(FILES), RENAME_EXCHANGE)

    def chmod_directory(self, root, _):
        os.chmod(root / self._random.choice(DIRECTORIES), self._random.choice(DIRECTORY_MODES))

    def _two_directories(self, root):
        pair = self._random.choice([("a", "b"), ("a/s", "b/s"), ("a/s", "b")])
        return [root / path for path in self._random.sample(pair, 2)]

    def rename_directory(self, root, _):
        old, new = self._two_directories(root)
        shutil.rmtree(new, ignore_errors=True)
        os.rename(old, new)

    def switch_directory(self, root, _):
        """Acts as `mv app old; mv new app`."""
        app, new = self._two_directories(root)
        os.rename(app, root / f"old{next(self._serials)}")
        os.rename(new, app)

    def exchange_directories(self, root, _):
        renameat2(*self._two_directories(root), RENAME_EXCHANGE)

    def remove_directory(self, root, _):
        shutil.rmtree(root / self._random.choice(PARENTS))

    # ---- the requests of etcdctl put and del ----

    def put(self, _, path):
        self._cluster[0].call(kv.PUT, kv.put_message(PREFIX + path, self._data()))

    def put_long(self, _, path):
        """A listing brings only the size of this value."""
        self._cluster[0].call(kv.PUT, kv.put_message(PREFIX + path, self._data(max(LIMITS_BYTES) + 1)))

    def put_twice(self, _, path):
        """Shrinks and extends the file without a pause."""
        parts = [(self._line(), self._data(self._random.choice([50, 5000]))) for _ in range(5)]
        with self._cluster[0].channel() as channel:
            for start, rest in parts:
                kv.put(channel, PREFIX + path, start)
                kv.put(channel, PREFIX + path, start + rest)

    def delete(self, _, path):
        self._cluster[0].call(kv.DELETE, h2c.field(1, PREFIX + path))

    def delete_prefix(self, *_):
        prefix = f"{PREFIX}{self._random.choice([*PARENTS, CROWD])}/".encode()
        self._cluster[0].call(kv.DELETE, h2c.field(1, prefix) + h2c.field(2, kv.prefix_end(prefix)))

    # ---- raftctl publish ----

    def _publish(self, directory, files):
        shutil.rmtree(self._source, ignore_errors=True)
        for name, data in files.items():
            self._write(self._source / name, 0, [data], self._random.choice(FILE_MODES))
        command = raftctl.command(self._cluster, "publish", self._source, PREFIX + directory, "--max-delete=100%")
        done = subprocess.run(command, capture_output=True, check=False)
        if b"would open" in done.stderr:
            done = subprocess.run([*command, "--chmod=o+rX"], capture_output=True, check=False)
        done.check_returncode()

    def publish(self, _, path):
        directory = os.path.dirname(path) or "b"
        names = NAMES if "/" in directory else NAMES + [f"s/{name}" for name in NAMES]
        self._publish(directory, {name: self._data() for name in self._random.sample(names, len(names) - self._random.randrange(2))})

    def publish_crowd(self, *_):
        count, size = self._random.choice(CROWDS)
        self._publish(CROWD, {str(n): self._data(size + self._random.randrange(50)) for n in range(count)})
