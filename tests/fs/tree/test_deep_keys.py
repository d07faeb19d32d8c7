# SPDX-License-Identifier: Apache-2.0
"""
A key costs a mount or raftctl time and memory linear in its size. The keys here are so large that quadratic work would take hours or
terabytes, so each test only has to end.
"""

import contextlib
import errno
import os
import subprocess

import h2c
import kv
import pytest
import raftctl
import servers
import tiers
from conftest import WAIT_SECONDS, Keys, read, refusal, wait_until, write
from scraping import scrape

SIZE = 1_000_000
SHAPES = {
    "slashes": b"/" * SIZE + b"f",
    "names": b"a/" * (SIZE // 2) + b"f",
    "long name": b"n" * SIZE,
    "long name and slashes": b"n" * (SIZE // 2) + b"/" * (SIZE // 2),
}
WEIGHT_MAX = 4096 * 4096
NOBODY = 65534


@pytest.fixture(scope="module")
def node(raftd, tmp_path_factory):
    with servers.Node(raftd, tmp_path_factory.mktemp("raftd")) as made:
        yield made


@pytest.fixture
def keys(node, prefix):
    made = Keys(node, prefix.encode())
    yield made
    made.close()


@pytest.fixture(params=tiers.variants(list(SHAPES), ["names"]))
def name(request):
    return SHAPES[request.param]


def attribute_key(key):
    directory, _, last = key[:-1].rpartition(b"/")
    return b"\0attr:" + directory + b"/\0" + last + key[-1:]


def put_lock(node, key):
    lease = h2c.parse(node.call("/etcdserverpb.Lease/LeaseGrant", h2c.field(1, 3600)))[2][0]
    entry = b"\0lock:" + key + b"\0f%016x" % lease + b"0" * 32
    node.call(kv.PUT, kv.put_message(entry, b"x0-0") + h2c.field(3, lease))


def put_reserved_keys(node, key):
    """Writes the attributes of a file and a lock on it, and the stamp, a pending rollback and a host's report of its directory."""
    directory = key[: key.rindex(b"/") + 1]
    put_lock(node, key)
    for reserved, value in (
        (attribute_key(key), h2c.field(2, 0o100644)),
        (attribute_key(directory) + b"\1", b""),
        (b"\0pending:" + directory + b"\0" + b"3600", b""),
        (b"rollout:" + directory + b"/host", b'{"signed_parents": 1000000}'),
    ):
        node.call(kv.PUT, kv.put_message(reserved, value))


def test_a_mount_follows_the_key(node, keys, mount_on, name, tmp_path):
    keys.put(b"old/" + name, b"listed at the start")
    mount = mount_on(node, "inotify", f"keep={tmp_path}/kept")
    with open(mount.at(".watch", "%events"), "rb") as events:
        assert os.listdir(mount.path) == ["old"] and len(os.listdir(mount.at("old"))) == 1
        assert not os.path.exists(mount.at("new"))
        keys.put(b"new/" + name, b"1")
        wait_until("its directory appears", lambda: os.path.exists(mount.at("new")))
        put_reserved_keys(node, keys.prefix + b"new/" + name)
        keys.delete(b"old/" + name)
        wait_until("its directory vanishes", lambda: os.listdir(mount.path) == ["new"])
        keys.put(b"end", b"1")
        assert b" put new/" in events.readline()
        assert any(line.endswith(b" put end\n") for line in events)
    assert read(mount.at("end")) == b"1"
    mount.wait_idle(ignore=["delayed-invalidations", "offline-cache"])


def test_a_walk_ends_at_the_weight_limit(node, keys, mount_on):
    """The long name makes the limit come after few levels."""
    top = keys.prefix + b"n" * 100_000 + b"/"
    keys.put(top[len(keys.prefix) :] + b"a/" * 100_000, b"")
    fd, levels = os.open(mount_on(node).path, os.O_PATH), 0
    try:
        while not (error := refusal(lambda fd=fd: os.close(os.open(".", os.O_RDONLY, dir_fd=fd)))) and levels < 1000:
            (entry,) = os.listdir(f"/proc/self/fd/{fd}")
            parent, fd, levels = fd, os.open(entry, os.O_PATH, dir_fd=fd), levels + 1
            os.close(parent)
        assert error == refusal(lambda: os.stat("a", dir_fd=fd)) == errno.ENAMETOOLONG
    finally:
        os.close(fd)
    last = top + b"a/" * (levels - 1)
    assert last[:-2].count(b"/") * len(last[:-2]) <= WEIGHT_MAX < last.count(b"/") * len(last)


@pytest.mark.skipif(os.geteuid() != 0, reason="needs root")
def test_the_events_of_other_users_omit_what_is_too_deep(node, keys, mount_on):
    mount = mount_on(node, "allow_other")
    script = 'exec < .watch/%events; echo ready; read -r rev what path; echo "$path"'
    with subprocess.Popen(["sh", "-c", script], cwd=mount.path, user=NOBODY, stdout=subprocess.PIPE) as reader:
        assert reader.stdout.readline() == b"ready\n"
        keys.put(SHAPES["names"], b"1")
        keys.put(b"end", b"1")
        assert reader.stdout.readline() == b"end\n"


def run(node, *words):
    """Returns the result of a raftctl command, which may fail with an error message."""
    done = subprocess.run(raftctl.command(node, *words), capture_output=True, timeout=WAIT_SECONDS, check=False)
    assert done.returncode in (0, 1), done.stderr[:1000]
    return done


def test_raftctl_reads_and_removes_the_key(node, keys, prefix, name, tmp_path):
    before = keys.put(b"file", b"1")
    created = keys.put(b"d/" + name, b"1\n")
    put_reserved_keys(node, keys.prefix + b"d/" + name)
    for words in (("ls", f"{prefix}d"), ("du", prefix), ("log", prefix), ("locks", prefix)):
        assert run(node, *words).returncode == 0, words
    assert run(node, "diff", before, prefix, "--exclude", "*.md").stdout.endswith(b"\n+1\n")
    assert not run(node, "diff", before, prefix, "--exclude", "d").stdout
    for words in (("revert", created, prefix, "--dry-run"), ("rollout", prefix), ("sync", prefix, tmp_path / "copy", "--once"), ("status",)):
        run(node, *words)
    assert run(node, "rm", "--recursive", f"{prefix}d").returncode == 0
    assert keys.all() == {b"file": b"1"}


def test_raftctl_publishes_over_the_key(node, keys, prefix, name, tmp_path):
    write(tmp_path / "file", b"1")
    keys.put(b"d/" + name, b"1")
    run(node, "publish", tmp_path, prefix, "--confirm", "1m", "--dry-run")
    assert run(node, "publish", tmp_path, prefix, "--max-delete=100%", "--chmod=D700").returncode == 0
    assert keys.get(b"file") == b"1" and not keys.get(b"d/" + name)


@pytest.mark.parametrize("is_new", [True, False])
def test_raftctl_reverts_a_change_of_the_key(node, keys, prefix, is_new):
    """The key is shorter, because the revert names it several times."""
    name = b"/" * 200_000 + b"f"
    if not is_new:
        keys.put(name, b"old")
    assert run(node, "revert", keys.put(name, b"new"), prefix).returncode == 0
    assert keys.all() == ({} if is_new else {name: b"old"})


def test_raftctl_rejects_a_link_with_a_long_target(node, prefix):
    key = f"{prefix}link".encode()
    puts = kv.put_message(key, SHAPES["names"]), kv.put_message(attribute_key(key), h2c.field(2, 0o120777))
    node.call(kv.TXN, b"".join(h2c.field(2, h2c.field(2, put)) for put in puts))
    assert "the target of a symbolic link" in raftctl.refusal(node, "get", f"{prefix}link")


def test_a_long_cell_does_not_pad_the_other_rows(node, keys, prefix):
    for name in (b"short", b"a/" * 1000 + b"f"):
        put_lock(node, keys.prefix + name)
    assert sorted(len(line) > 1000 for line in raftctl.run(node, "locks", prefix).splitlines()) == [False, False, True]


def received_bytes(node):
    return scrape(node.client_port)("etcd_network_client_grpc_received_bytes_total")


@pytest.mark.parametrize("command", ["publish", "revert"])
def test_raftctl_removes_many_keys_of_medium_depth(node, keys, prefix, tmp_path, command):
    """The prefixes of the directories add up to 500 times the size of the keys. The member counts the bytes that raftctl sends."""
    names = [b"%d" % i + b"/" * 1000 + b"f" for i in range(100)]
    before = keys.put(b"file", b"1")
    keys.put_all(names)
    write(tmp_path / "file", b"1")
    received = received_bytes(node)
    assert run(node, command, *(("--max-delete=100%", "--chmod=D700", tmp_path) if command == "publish" else ("--to", before)), prefix).returncode == 0
    assert received_bytes(node) - received < 150 * sum(map(len, names))
    assert not any(key.endswith(b"/f") for key in keys.all())


def test_raftctl_publishes_over_many_deep_repositories(node, keys, prefix, tmp_path):
    """Matching each directory of each key against the pattern would take minutes."""
    keys.put_all([b"%d" % i + b"/" * 1000 + b".git/HEAD" for i in range(3000)])
    write(tmp_path / "file", b"1")
    assert run(node, "publish", tmp_path, prefix, "--max-delete=100%", "--chmod=D700", "--exclude=.git").returncode == 0
    assert not any(key.endswith(b"/HEAD") for key in keys.all())


def test_publish_finds_a_moved_secret_among_many_deep_keys(raftd, tmp_path):
    """A lookup of each directory of each key would take minutes at the full size. The keys then fill 200 MB, so they get their own store."""
    source = tmp_path / "source"
    (source / "private").mkdir(0o700, parents=True)
    write(source / "private/secret", b"secret")
    with servers.Node(raftd, tmp_path) as node, contextlib.closing(Keys(node, b"/app/")) as keys:
        raftctl.run(node, "publish", source, "/app")
        keys.put_all([b"/" * 4000 + b"%d" % i for i in range(tiers.size(100, 50_000))])
        (source / "private/secret").rename(source / "moved")
        assert b"would open /app/moved" in run(node, "publish", source, "/app", "--max-delete=100%").stderr
