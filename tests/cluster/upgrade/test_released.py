# SPDX-License-Identifier: Apache-2.0
"""Data written by released versions (tests/released) opens with every key, value and revision intact, and accepts new writes."""

import base64
import contextlib
import json
import pathlib
import re
import subprocess

import h2c
import kv
import pytest
import releases
import servers
from h2c import field
from storage.samples import unpack
from waiting import wait_until

ARCHIVES = [
    pytest.param(releases.DIRECTORY / release / name, marks=pytest.mark.full if "three" in name and release != releases.PREVIOUS else ())
    for release in releases.ALL
    for name in ("single.tar.xz", "three.tar.xz")
]
AUTH, LEASE = "/etcdserverpb.Auth/", "/etcdserverpb.Lease/"
FULL_LEASE_SECONDS = 2_000_000_000

each_full = pytest.mark.parametrize("release", releases.with_file("full.tar.xz"))
some_full = pytest.mark.parametrize("release", releases.oldest_and_newest("full.tar.xz"))


def run(*words):
    done = subprocess.run(words, capture_output=True, text=True, timeout=servers.PATIENCE_SECONDS, check=False)
    assert done.returncode == 0, done
    return done.stdout


def descriptions_of(archive):
    """Returns the folder with the archive's expected keys. Releases that got the same writes share them."""
    return archive.parent if (archive.parent / "single.expected").exists() else releases.DIRECTORY


def check_past(archive, nodes):
    """Checks old revisions against the archive's description, and that all members have the same hash for each."""
    last = releases.Content.of(nodes[0]).revision
    for path in descriptions_of(archive).glob(archive.name.replace(".tar.xz", ".rev*.json")):
        revision = int(re.search(r"rev(\d+)", path.name)[1])
        for row in json.loads(path.read_text())["kvs"]:
            request = kv.get_message(base64.b64decode(row["key"]), revision=revision)
            for node in nodes:
                found = h2c.parse(h2c.parse(node.call(kv.RANGE, request))[2][0])
                assert found[5][0] == base64.b64decode(row["value"])
                assert [found[2][0], found[3][0], found[4][0]] == [row["create_revision"], row["mod_revision"], row["version"]]
    for revision in {2, last // 3, last // 2, last}:
        hashes = set()
        for node in nodes:
            with node.channel() as channel:
                hashes.add(kv.hash_of(channel, revision))
        assert len(hashes) == 1, f"revision {revision}: {hashes}"


def write(content, nodes, value):
    """Creates a key, extends another and deletes a third, each through a different member."""
    old = next(key for key in content.keys if key.startswith(b"/conf/"))
    for i, key in enumerate([b"/new/" + value, b"/new", old]):
        with nodes[i % len(nodes)].channel() as channel:
            kv.put(channel, key, value)
        content.put(key, value)
    with nodes[-1].channel() as channel:
        kv.delete(channel, old)
    content.delete(old)


@pytest.mark.parametrize("archive", ARCHIVES, ids=lambda path: f"{path.parent.name}-{path.name.removesuffix('.tar.xz')}")
def test_released_data_opens_and_accepts_writes(raftd, raftctl, tmp_path, archive):
    content = releases.Content.read(descriptions_of(archive) / archive.name.replace(".tar.xz", ".expected"))
    nodes = unpack(archive, raftd, tmp_path)
    with contextlib.ExitStack() as running:
        for node in nodes:
            run(raftctl, "check", node.data_dir)
            running.callback(node.close)
        for end in (servers.Node.stop, servers.Node.kill9, servers.Node.close):
            for node in nodes:
                node.start(wait=False)
            for node in nodes:
                node.wait_ready()
            content.check(nodes)
            check_past(archive, nodes)
            write(content, nodes, end.__name__.encode())
            content.check(nodes)
            for node in nodes:
                end(node)


@pytest.mark.parametrize("release", releases.oldest_and_newest("three.tar.xz"))
def test_one_released_member_of_three_recovers_alone(raftd, tmp_path, release):
    """The other members are permanently lost."""
    archive = releases.DIRECTORY / release / "three.tar.xz"
    content = releases.Content.read(descriptions_of(archive) / "three.expected")
    node = unpack(archive, raftd, tmp_path)[2]
    node.flags = ["--force-new-cluster"]
    with node:
        content.check([node])
        write(content, [node], b"alone")
    node.flags = []
    with node:
        content.check([node])


def test_a_cluster_that_release_0_5_has_stopped_recovers_by_upgrading(raftd, tmp_path):
    """That release aborts on the move of /app/x to a name with a leading NUL, which all three logs contain."""
    nodes = unpack(releases.DIRECTORY / "f649e04" / "stopped.tar.xz", raftd, tmp_path)
    with contextlib.ExitStack() as running:
        for node in nodes:
            running.callback(node.close)
        for value in b"11", b"12":
            for node in nodes:
                node.start(wait=False)
            for node in nodes:
                node.wait_ready()
            servers.wait_version_raised(nodes, servers.LEVEL)
            content = releases.Content.of(nodes[0])
            (file,) = content.keys.keys() & {b"/app/x/file", b"/app/\0x/file"}
            assert (int(kv.get(nodes[1], b"/app/limit")), int(kv.get(nodes[1], file))) == (int(value) - 1, 1)
            kv.put(nodes[2], b"/app/limit", value)
            content.put(b"/app/limit", value)
            content.check(nodes)
            for node in nodes:
                node.kill9()


def log_in(node, user, password=None):
    """Returns the metadata for calls as that user."""
    response = node.call(AUTH + "Authenticate", field(1, user) + field(2, password or f"{user}-password"))
    return {"token": h2c.parse(response)[2][0].decode()}


def start_as_root(node):
    """Node.wait_ready cannot be used: its read is refused without a token."""

    def is_serving():
        assert node.is_running(), node.log_tail()
        with contextlib.suppress(h2c.CallFailed):
            return node.call(AUTH + "AuthStatus")

    node.metadata = {}
    node.start(wait=False)
    wait_until(f"{node.name} serves", is_serving)
    node.metadata = log_in(node, "root")


def full_expected(release):
    return (releases.DIRECTORY / release / "full.expected").read_text().splitlines()


@pytest.fixture(params=["data directory", "backup"])
def full(request, raftd, raftctl, tmp_path, release):
    """A running member with the contents of full.tar.xz. Its calls are root's."""
    (node,) = unpack(releases.DIRECTORY / release / "full.tar.xz", raftd, tmp_path)
    if request.param == "backup":
        node.wipe()
        run(raftctl, "snapshot", "status", tmp_path / "backup")
        run(raftctl, "snapshot", "restore", tmp_path / "backup", *node.command()[1:])
    run(raftctl, "check", node.data_dir)
    with contextlib.closing(node):
        start_as_root(node)
        yield node


@each_full
def test_released_values_lease_compaction_and_users_are_preserved(full, release):
    *lines, lease = full_expected(release)
    checksums = {name.encode(): digest for digest, name in re.findall(r"^(\w{64})  \.(.*)", "\n".join(lines), re.M)}
    found = releases.Content.of(full).keys
    assert len(checksums) > 100 and {key: found[key][0] for key in checksums} == checksums
    told = h2c.parse(full.call(LEASE + "LeaseTimeToLive", field(1, int(lease, 16)) + field(2, 1)))
    assert told[4] == [FULL_LEASE_SECONDS] and sorted(told[5]) == [b"\0lease:long", b"/registered"]
    with pytest.raises(h2c.CallFailed, match="compacted"):
        kv.get(full, b"/log", revision=2)
    full.metadata = log_in(full, "reader")
    assert kv.get(full, b"/published/a") == b"one\n"
    with pytest.raises(h2c.CallFailed, match="permission denied"):
        kv.get(full, b"/log")
    with pytest.raises(h2c.CallFailed, match="permission denied"):
        kv.put(full, b"/published/a", b"changed")
    full.metadata = {}
    with pytest.raises(h2c.CallFailed, match="user name is empty"):
        kv.get(full, b"/published/a")
    with pytest.raises(h2c.CallFailed, match="authentication failed"):
        log_in(full, "root", "wrong")


@some_full
def test_released_files_are_shown_and_take_new_deltas(full, release, tmp_path):
    password = tmp_path / "password"
    password.write_text("root-password\n")
    password.chmod(0o600)
    before = kv.get(full, b"/log")
    with releases.patient_mount(releases.todays_raftfs(), full.client_url, "user=root", f"credentials={password}") as mount:
        assert releases.describe(mount) == full_expected(release)
        with open(mount.at("log"), "ab") as file:
            file.write(b"one more line\n")
    full.kill9()
    start_as_root(full)
    assert kv.get(full, b"/log") == before + b"one more line\n"


@each_full
def test_a_released_offline_cache_is_shown_until_its_store_is_back(raftd, tmp_path, release):
    raftfs = releases.todays_raftfs()
    (node,) = unpack(releases.DIRECTORY / release / "full.tar.xz", raftd, tmp_path)
    node.client_port = servers.take_port(releases.FIRST_CLIENT_PORT)
    with contextlib.closing(node):
        start_as_root(node)
        node.call(AUTH + "AuthDisable")  # the cache was written without a user
        node.metadata = {}
        kv.put(node, b"/newer", b"than the cache")
        node.stop()
        with releases.patient_mount(raftfs, node.client_url, f"keep={tmp_path}/kept") as mount:
            assert releases.describe(mount) == full_expected(release)
            node.start()
            assert wait_until("the mount follows the store", pathlib.Path(mount.at("newer")).read_bytes) == b"than the cache"
            assert [line for line in releases.describe(mount) if "newer" not in line] == full_expected(release)
