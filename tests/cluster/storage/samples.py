# SPDX-License-Identifier: Apache-2.0
"""Unpacks the recorded data directories of tests/released, and describes their contents."""

import contextlib
import json
import tarfile

import h2c
import kv
import releases
import servers
from h2c import field

VERSIONS = (0, 4, 5, 6, 7, 8, 9, 10)
AUTH, LEASE = "/etcdserverpb.Auth/", "/etcdserverpb.Lease/"


def unpack(archive, raftd, directory):
    """Returns the archive's members with their original configuration, not yet started."""
    with tarfile.open(archive) as tar:
        tar.extraction_filter = lambda member, _: member  # preserves the mode, because raftd rejects a directory that others can access
        tar.extractall(directory)
    names = sorted(path.name for path in directory.glob("n[0-9]"))
    nodes = []
    for i, name in enumerate(names):
        nodes.append(servers.Node(raftd, directory, name, token=releases.TOKEN, peer_port=servers.take_port(releases.FIRST_PEER_PORT + i)))
        (directory / name).rename(nodes[-1].data_dir)
    for node in nodes:
        node.initial_cluster = ",".join(f"{other.name}={other.peer_url}" for other in nodes)
    return nodes


def version_archive(version):
    return releases.DIRECTORY / "versions" / f"{version}.tar.xz"


def killed_at(version, raftd, directory):
    """Returns the member that was killed at that cluster version, not yet started. Its backup is `directory`/backup."""
    (node,) = unpack(version_archive(version), raftd, directory)
    node.flags = ["--heartbeat-interval=10", "--election-timeout=100"]  # starts sooner, and a lone member cannot lose its leadership
    return node


def describe(node):
    """Returns the keys, leases and users as JSON data. The hash covers the history, with the times, leases and authors of all versions."""
    content = releases.Content.of(node)
    leases = sorted(h2c.parse(each)[1][0] for each in h2c.parse(node.call(LEASE + "LeaseLeases")).get(2, []))
    attached = [h2c.parse(node.call(LEASE + "LeaseTimeToLive", field(1, lease) + field(2, 1))).get(5, []) for lease in leases]
    return {
        "revision": content.revision,
        "hash": kv.hash_of(node)[0],
        "keys": {key.decode(): list(row) for key, row in content.keys.items()},
        "leases": {str(lease): sorted(key.decode() for key in keys) for lease, keys in zip(leases, attached, strict=True)},
        "users": [name.decode() for name in h2c.parse(node.call(AUTH + "UserList")).get(2, [])],
    }


def expected(node):
    """Returns what describe gave just before that member was killed."""
    return json.loads((node.directory / "expected.json").read_text())


def segment_formats(node):
    """Returns the formats of the member's segments. The meta record follows its key, and has the format after a checksum."""
    formats = set()
    for path in node.files("member/store*/*.tdb"):
        with contextlib.suppress(FileNotFoundError):  # a rewrite has replaced it
            data = path.read_bytes()
            formats.add(data[data.index(b"meta\0") + 9])
    return formats
