# SPDX-License-Identifier: Apache-2.0
"""A mount that starts with an offline cache downloads only the values whose digests differ, and ends up with the store's contents."""

import contextlib
import os

import gateway
import h2c
import kv
import programs
import pytest
import servers
from conftest import ETCD, read

FILES = 1100  # more than one page
FILE_BYTES = 1000
LISTED_BYTES_MAX = 150  # of a key with its digest
DIGESTS = "/raftfs.Tree/Digests"
SOON = ["delayed-invalidations"]


def random_files(numbers, size=FILE_BYTES):
    return {f"{n:04}": os.urandom(size) for n in numbers}


class Site:
    """A store, the files that it should have, and the offline cache that successive mounts use."""

    def __init__(self, node, prefix, mount_on, directory):
        self.node, self.prefix, self.files = node, prefix.encode(), {}
        self._mount_on, self._keep = mount_on, f"keep={directory}/kept"

    def put(self, files):
        self.files |= files
        puts = [h2c.field(2, h2c.field(2, kv.put_message(self.prefix + name.encode(), value))) for name, value in files.items()]
        for at in range(0, len(puts), 100):
            self.node.call(kv.TXN, b"".join(puts[at : at + 100]))

    def start_mount(self, source=None):
        """Returns the bytes that a mount receives until its cache is saved."""
        mount = self._mount_on(self.node, self._keep, source=source)
        mount.wait_idle(ignore=SOON)
        received = mount.counters()["store_received_bytes"]
        mount.close()
        return received

    def assert_cached(self):
        self.node.kill9()
        mount = self._mount_on(self.node, self._keep, "timeout=2")
        assert {name: read(mount.at(name)) for name in os.listdir(mount.path) if not name.startswith(".")} == self.files


@pytest.fixture
def site_on(prefix, mount_on, tmp_path):
    with contextlib.ExitStack() as stack:

        def start(program, name="store", flags=()):
            (tmp_path / name).mkdir()
            return Site(stack.enter_context(servers.Node(program, tmp_path / name, flags=flags)), prefix, mount_on, tmp_path)

        yield start


@pytest.mark.parametrize("release", [pytest.param(None, id="current"), pytest.param("raftd-e79a464", marks=pytest.mark.full)])
def test_a_restart_downloads_only_changed_values(raftd, site_on, release):
    site = site_on(programs.peer(release) if release else raftd)
    site.put(random_files(range(FILES)) | {f"size{size}": os.urandom(size) for size in (0, 31, 32, 33)})
    assert site.start_mount() > FILES * FILE_BYTES
    assert site.start_mount() < FILES * LISTED_BYTES_MAX
    site.put(random_files([0, 500, 501, FILES - 1, FILES]) | random_files([7], 2 * FILE_BYTES) | random_files([8], 32))
    site.put({name: site.files[name] for name in random_files(range(10, 400))})  # new revisions with the same content
    kv.delete(site.node, site.prefix + b"0009")
    del site.files["0009"]
    assert site.start_mount() < FILES * LISTED_BYTES_MAX
    scattered = random_files(range(0, FILES, 3))  # more runs than a transaction has ranges
    site.put(scattered)
    assert site.start_mount() < FILES * LISTED_BYTES_MAX + len(scattered) * (FILE_BYTES + LISTED_BYTES_MAX)
    site.assert_cached()


def test_a_wrong_value_with_the_right_revision_is_replaced(raftd, site_on):
    """The two stores have the same cluster ID and the same history, except for one old value."""
    first, second = site_on(raftd, "first"), site_on(raftd, "second")
    files = random_files(range(200))
    first.put(files)
    second.put(files | random_files([5]))
    for site in first, second:
        site.put({"newest": b"same"})
        site.start_mount()
    second.assert_cached()


@pytest.mark.parametrize("code", [12, 7], ids=["unimplemented", "denied"])
def test_a_store_that_refuses_digests_sends_all_values(raftd, site_on, code):
    site = site_on(raftd)
    site.put(random_files(range(200)))
    site.start_mount()
    site.put(random_files([5]))
    with gateway.Gateway(site.node.client_port) as proxy, proxy.refusing(DIGESTS, code, "no"):
        assert site.start_mount(proxy.url) > 200 * FILE_BYTES
    site.assert_cached()


def test_a_store_that_refuses_the_transaction_sends_all_values(raftd, site_on):
    site = site_on(raftd, flags=["--max-txn-ops=100"])
    site.put(random_files(range(300)))
    site.start_mount()
    site.put(random_files(range(0, 300, 2)))
    assert site.start_mount() > 300 * FILE_BYTES
    site.assert_cached()


@pytest.mark.parametrize("server, count", [("raftd", 10), pytest.param("etcd", 200, marks=pytest.mark.full)])
def test_a_small_tree_and_etcd_cost_no_request_for_digests(raftd, site_on, server, count):
    site = site_on(raftd if server == "raftd" else programs.peer(ETCD))
    with gateway.Gateway(site.node.client_port) as proxy:
        for _ in range(2):
            site.put(random_files(range(count)))
            site.start_mount(proxy.url)
        assert DIGESTS not in proxy.calls
    site.assert_cached()
