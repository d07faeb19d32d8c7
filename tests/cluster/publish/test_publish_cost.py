# SPDX-License-Identifier: Apache-2.0
"""Comparing trees and listing history transfer digests and metadata, and stay exact. etcd sends the values instead."""

import hashlib
import random

import h2c
import kv
import programs
import pytest
import raftctl
import servers
import tiers
import traffic
from h2c import field
from publish import publishing
from publish.publishing import APP, CONFIRM, fill, let_in, log_in, values, wait_rolled_back

pass_deadline = publishing.pass_deadline  # a fixture

DIGESTS = "/raftfs.Tree/Digests"
FILES = 200
BATCH_KEYS = 1024


@pytest.fixture
def node(raftd, tmp_path, clock):
    with servers.Node(raftd, tmp_path, flags=["--bcrypt-cost=4"], clock=clock) as node:
        servers.wait_version_raised([node])
        yield node


def pages(channel, prefix, revision=0):
    """Returns the responses for a prefix, each as {key: (size, value or digest)}."""
    result, key = [], prefix
    while key:
        response = h2c.parse(channel.call(DIGESTS, field(1, key) + field(2, kv.prefix_end(prefix)) + field(4, revision)))
        found = map(h2c.parse, response.get(2, []))
        result.append({pair[1][0]: (pair.get(1000, [0])[0], pair.get(5, [b""])[0]) for pair in found})
        key = response.get(1001, [b""])[0]
        assert bool(key) == (3 in response)
    return result


def test_the_commands_transfer_at_most_three_percent_of_the_tree(raftd, disk_path):
    file_bytes = tiers.size(25_000, 500_000)
    made, generator = fill(disk_path / "made", {}), random.Random(tiers.seed())
    for i in range(FILES):
        (made / f"{i:03}").write_bytes(generator.randbytes(file_bytes))
    with servers.Node(raftd, disk_path) as node:
        servers.wait_version_raised([node])

        def run(*words):
            with traffic.Meter(node.client_port) as meter:
                output = raftctl.run(meter.url, *words)
            assert 0 < meter.bytes <= 0.03 * FILES * file_bytes, words
            return output

        first = raftctl.revision(raftctl.run(node, "publish", made, "/app"))
        assert run("publish", made, "/app").endswith(": nothing to change\n")
        (made / "007").write_bytes(generator.randbytes(file_bytes))
        assert run("diff", "--brief", made, "/app") == "change  /app/007\n"
        assert run("diff", made, "/app").startswith("change  /app/007\n")
        published = run("publish", made, "/app")
        assert published.endswith(": 1 change\n")
        assert run("diff", "--brief", first, "/app") == "change  /app/007\n"
        assert len(run("log", "/app").splitlines()) == FILES + 1
        assert run("revert", raftctl.revision(published), "/app").endswith(": 1 change undone\n")
        assert ": 1 change, " in run("publish", CONFIRM, made, "/app")


@pytest.mark.parametrize("store", ["raftd", pytest.param("etcd-3.7.1", marks=pytest.mark.full)])
def test_the_writes_of_other_clients_are_found(raftd, tmp_path, store):
    """They keep the size, or write the file's own digest. 32 bytes is the longest value that is sent as it is."""
    files = {"32": "a" * 32, "33": "a" * 33, "digest": "d" * 100, "empty": "", "same": "s" * 100}
    made = fill(tmp_path / "made", files)
    with servers.Node(raftd if store == "raftd" else programs.peer(store), tmp_path) as node, node.channel() as channel:
        first = raftctl.revision(raftctl.run(node, "publish", made, "/app"))
        for name, value in {"32": b"b" * 32, "33": b"b" * 33, "digest": hashlib.sha256(b"d" * 100).digest(), "same": b"s" * 100}.items():
            kv.put(channel, APP + name.encode(), value)
        expected = "change  /app/32\nchange  /app/33\nchange  /app/digest\n"
        for words in (["diff", "--brief", made], ["diff", "--brief", first], ["publish", "--dry-run", made]):
            assert raftctl.run(node, *words, "/app") == expected
        lines = raftctl.run(node, "diff", first, "/app/33").splitlines()
        assert "-" + "a" * 33 in lines and "+" + "b" * 33 in lines
        assert raftctl.run(node, "publish", made, "/app").endswith(": 3 changes\n") and values(channel) == files
        assert len(raftctl.run(node, "log", "/app").splitlines()) == 12


def test_a_rollback_restores_values_and_not_digests(node, tmp_path, pass_deadline):
    old = {"changed": "c" * 100, "removed": "r" * 100, "kept": "k" * 100}
    raftctl.run(node, "publish", fill(tmp_path / "old", old), "/app")
    raftctl.run(node, "publish", CONFIRM, fill(tmp_path / "new", {"changed": "n" * 100, "kept": old["kept"]}), "/app")
    pass_deadline()
    assert wait_rolled_back(node) == old


def test_a_call_reads_one_batch(node, tmp_path):
    """At an old revision, the keys of later ones count too, so a page can be empty."""
    count = 2 * BATCH_KEYS + 1
    one, z = fill(tmp_path / "one", {"z": "z" * 100}), {b"/app/z": (100, hashlib.sha256(b"z" * 100).digest())}
    before = raftctl.revision(raftctl.run(node, "publish", one, "/app"))
    many = raftctl.revision(raftctl.run(node, "publish", fill(tmp_path / "many", {f"{i}": "1" for i in range(count)}), "/app"))
    raftctl.run(node, "publish", one, "/app")
    assert not raftctl.run(node, "diff", one, "/app") and not raftctl.run(node, "diff", before, "/app")
    with node.channel() as channel:
        assert [len(page) for page in pages(channel, APP, many)] == [BATCH_KEYS, BATCH_KEYS, 1]
        assert pages(channel, APP, before) == [{}, {}, z] and pages(channel, APP) == [z]
        for i in range(4):
            kv.put(channel, b"/large/%d" % i, bytes(1 << 20))
        assert max(map(len, pages(channel, b"/large/"))) == 1
        for request, error in ((b"", "key is not provided"), (field(1, APP) + field(4, 1000), "future revision")):
            with pytest.raises(h2c.CallFailed, match=error):
                channel.call(DIGESTS, request)


def test_digests_need_the_permission_of_a_range(node):
    with node.channel() as channel:
        kv.put(channel, b"/app/db/password", b"1")
    let_in(node, bob=b"/app/db/")
    with log_in(node, b"bob") as bob, node.channel() as anonymous:
        assert pages(bob, b"/app/db/") == [{b"/app/db/password": (1, b"1")}]
        with pytest.raises(h2c.CallFailed, match="permission denied"):
            pages(bob, APP)
        with pytest.raises(h2c.CallFailed, match="user name is empty"):
            pages(anonymous, b"/app/db/")
