# SPDX-License-Identifier: Apache-2.0
"""Access to released versions: their fixtures in tests/released, and their programs if tests/peers/build has built them."""

import base64
import hashlib
import json
import os
import pathlib
import re
import stat

import h2c
import kv
import mounts
import programs
import pytest
import servers
import tiers
from rpcs import DOWNGRADE

DIRECTORY = pathlib.Path(__file__).resolve().parent.parent / "released"
FIRST = "748e9a9"
SECOND = "7d33b9f"
PREVIOUS = "e79a464"
ALL = sorted(path.parent.name for path in DIRECTORY.glob("*/single.tar.xz"))
# The cluster token and the ports of the members in those fixtures.
TOKEN = "released"
FIRST_CLIENT_PORT = 24400
FIRST_PEER_PORT = 24410
ALL_KEYS = h2c.field(1, b"\0") + h2c.field(2, b"\0")
VALIDATE, ENABLE, CANCEL = 0, 1, 2


def with_file(name):
    """Returns the releases whose folder has that file."""
    return [release for release in ALL if (DIRECTORY / release / name).exists()]


def by_tier(names):
    """Returns the releases as parameters of a test that runs their programs. The quick tier runs only PREVIOUS."""
    return [pytest.param(name, marks=[] if name == PREVIOUS else [pytest.mark.full]) for name in names]


def oldest_and_newest(name):
    """Returns the releases with that file as parameters of a costly test. The quick tier runs the first that has it, and PREVIOUS."""
    names = with_file(name)
    return tiers.variants(names, [FIRST if FIRST in names else SECOND, PREVIOUS])


def options_in(text):
    """Returns {option name: default value} from the output of --help, which omits "false"."""
    options = {}
    for name, value, description in re.findall(r"^  --(\S+)(.*)\n((?: {6}.*\n)+)", text, re.M):
        default = re.search(r"Default: (\S+)\.$", " ".join(description.split()))
        unset = "" if value else "false"
        options[name] = default[1] if default and default[1] != "none" else unset
    return options


def program(name, release=FIRST):
    """Returns raftd, raftfs or raftctl of a release, or skips the test."""
    return programs.peer(f"{name}-{release}")


def todays_raftfs():
    """Returns the raftfs under test, or skips the test if mounting is impossible."""
    found = mounts.find_raftfs()
    if reason := mounts.why_not() or (None if found else "no raftfs: set RAFTFS, or build it first"):
        pytest.skip(reason)
    return found


def patient_mount(raftfs, source, *options, **more):
    """Returns a Mount whose calls do not time out while the store stalls."""
    return mounts.Mount(raftfs, source, [f"timeout={servers.PATIENCE_SECONDS}", *options], **more)


def _describe_entry(name, path):
    info = path.lstat()
    kind = {stat.S_IFREG: "f", stat.S_IFDIR: "d", stat.S_IFLNK: "l"}[stat.S_IFMT(info.st_mode)]
    # An entry without an owner in the store belongs to the user who mounted it.
    owner = "0 0" if (info.st_uid, info.st_gid) == (os.getuid(), os.getgid()) else f"{info.st_uid} {info.st_gid}"
    seconds, ns = divmod(info.st_mtime_ns, 10**9)
    details = {"f": f" {info.st_size} {seconds}.{ns:09}0", "d": " "}.get(kind) or f"{os.readlink(path)} "
    return f"{name} {kind} {stat.S_IMODE(info.st_mode):o} {owner} {details}"


def describe(mount):
    """Returns the lines of full.expected for a mount: entries, checksums, extended attributes, and the lease of one file."""
    root = pathlib.Path(mount.path)
    entries = {str(path.relative_to(root)): path for path in root.rglob("*")}
    files = {name: path for name, path in sorted(entries.items()) if stat.S_ISREG(path.lstat().st_mode)}
    lines = sorted(_describe_entry(name, path) for name, path in entries.items())
    lines += [f"{hashlib.sha256(path.read_bytes()).hexdigest()}  ./{name}" for name, path in files.items()]
    for name, path in files.items():
        if attributes := sorted(each for each in os.listxattr(path) if each.startswith("user.")):
            lines += [f"# file: {name}", *(f'{each}="{os.getxattr(path, each).decode()}"' for each in attributes)]
    return [*lines, os.getxattr(root / "registered", "raftfs.lease").decode()]


class Content:
    """All keys at the newest revision: {key: (SHA-256 of the value, create revision, mod revision, version)}."""

    def __init__(self, keys, revision):
        self.keys = keys
        self.revision = revision

    @classmethod
    def read(cls, path):
        *rows, last = [json.loads(line) for line in path.read_text().splitlines()]
        assert len(rows) == last["count"]
        return cls({base64.b64decode(key): tuple(rest) for key, *rest in rows}, last["revision"])

    @classmethod
    def of(cls, node):
        answer = h2c.parse(node.call(kv.RANGE, ALL_KEYS))
        found = {}
        for row in map(h2c.parse, answer[2]):
            found[row[1][0]] = hashlib.sha256(row.get(5, [b""])[0]).hexdigest(), row[2][0], row[3][0], row[4][0]
        return cls(found, kv.revision_of(answer))

    def write(self, path):
        rows = [json.dumps([base64.b64encode(key).decode(), *row]) for key, row in sorted(self.keys.items())]
        path.write_text("\n".join([*rows, json.dumps({"revision": self.revision, "count": len(rows)}), ""]))

    def put(self, key, value):
        """Applies a put to the expected content."""
        self.revision += 1
        _, create, _, version = self.keys.get(key, ("", self.revision, 0, 0))
        self.keys[key] = hashlib.sha256(value).hexdigest(), create, self.revision, version + 1

    def delete(self, key):
        self.revision += 1
        del self.keys[key]

    def check(self, nodes):
        for node in nodes:
            found = self.of(node)
            assert found.revision == self.revision, node.name
            wrong = {key for key in found.keys.keys() | self.keys.keys() if found.keys.get(key) != self.keys.get(key)}
            assert not wrong, f"{node.name}: {len(wrong)} keys differ: {sorted(wrong)[:5]}"


def ask(node, action, version="3.6"):
    """Returns the cluster version in the response."""
    return h2c.parse(node.call(DOWNGRADE, h2c.field(1, action) + h2c.field(2, version)))[2][0]


def cluster_version(node):
    """Returns the storage version, as etcdctl endpoint status shows it."""
    return h2c.parse(node.call(kv.STATUS))[11][0]
