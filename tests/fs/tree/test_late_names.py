# SPDX-License-Identifier: Apache-2.0
# ruff: noqa: F811
"""Names and listings become right although responses overtake the events, or a compaction removes the events."""

import concurrent.futures
import contextlib
import os

import gateway
import pytest
import servers
from call_counts import CountingProxy
from conftest import Keys, read, sh, wait_until, write
from file_calls import exchange
from late_events import OneLateResponse, compact, keys, opened, other, proxy  # noqa: F401


def test_a_file_whose_deletion_was_compacted_is_gone(proxy, mount_on, keys):
    keys.put(b"f", b"1")
    mount = mount_on(proxy)
    mount.wait_idle()
    os.stat(mount.at("f"))
    with proxy.without_watch():
        keys.delete(b"f")
        assert not os.path.exists(mount.linearizable("f"))
        compact(keys)
    mount.wait_idle()
    assert not os.path.exists(mount.at("f"))


@pytest.mark.parametrize("look", ["ls a/s", "ls a/s/f"])
def test_a_directory_without_a_marker_replaces_another(proxy, mount_on, other, keys, look):
    """The file exists at every revision."""
    keys.put(b"b/s/f", b"")
    sh("mkdir -p a/s; touch a/s/f", cwd=other.path)
    mount = mount_on(proxy)
    mount.wait_idle()
    os.stat(mount.at("a/s"))
    with proxy.without_watch():
        exchange(other, "a", "b")
        assert sh(look, cwd=mount.path).stdout.endswith("f\n")


def test_a_linearizable_read_leaves_no_link_where_a_file_is(proxy, mount_on, other, keys):
    os.symlink("nowhere", other.at("f"))
    mount = mount_on(proxy)
    mount.wait_idle()
    assert os.path.islink(mount.at("f"))
    with proxy.without_watch():
        keys.put(b"f", b"content")
        assert read(mount.linearizable("f")) == b"content"
    mount.wait_idle()
    assert not os.path.islink(mount.at("f")) and read(mount.at("f")) == b"content"


def test_a_path_through_a_replaced_directory_works_before_its_event(proxy, mount_on, other):
    sh("mkdir -p a/s b/s; echo 1 >a/s/f; echo 2 >b/s/f", cwd=other.path)
    mount = mount_on(proxy)
    mount.wait_idle()
    sh("ls -l . a", cwd=mount.path)
    with proxy.without_watch():
        exchange(other, "a", "b")
        assert read(mount.at("a/s/f")) == b"2\n"


@pytest.fixture
def lagging(raftd, mount_on, prefix, tmp_path, clock):
    """Yields a mount with an empty directory d, another mount, the keys, and a context manager that holds the events back."""
    with servers.Node(raftd, tmp_path) as node, CountingProxy(node.client_port, clock) as proxy:
        mount, other = mount_on(None, source=proxy.url, clock=clock), mount_on(node)
        sh("mkdir d slow; printf 'a long upload' >slow/f", cwd=other.path)
        mount.wait_idle()

        @contextlib.contextmanager
        def without_events():
            """The events wait for the response to a rename."""
            with concurrent.futures.ThreadPoolExecutor(1) as pool, clock.slowed(), proxy.holding(containing=b"a long upload") as wait_held:
                pool.submit(os.rename, mount.at("slow/f"), mount.at("slow/g"))
                wait_held()
                yield
            mount.wait_idle()

        with contextlib.closing(Keys(node, prefix.encode())) as keys:
            yield mount, other, keys, without_events


def test_a_listing_gets_a_directory_whose_lookup_has_overtaken_its_event(lagging):
    mount, other, _, without_events = lagging
    assert os.listdir(mount.at("d")) == []
    with without_events():
        os.mkdir(other.at("d/new"))
        assert os.path.isdir(mount.at("d/new"))
    assert os.listdir(mount.at("d")) == ["new"]


@pytest.mark.parametrize("path", ["d/new/f", "d/new/below/f"])
def test_a_listing_gets_the_directory_of_a_file_that_was_read_before_its_event(lagging, path):
    mount, _, keys, without_events = lagging
    assert os.listdir(mount.at("d")) == []
    with without_events():
        keys.put(path.encode(), b"1")
        assert read(mount.at(path)) == b"1"
    assert os.listdir(mount.at("d")) == ["new"]


@pytest.mark.full
def test_an_open_directory_whose_listing_was_evicted_gets_a_name_that_was_seen_before_its_event(lagging):
    mount, _, keys, without_events = lagging
    keys.put_all([b"large/%0250d" % number for number in range(280_000)])  # its listing exceeds LISTING_CACHE_BYTES_MAX
    mount.wait_idle()
    with opened(mount.at("d")) as directory:
        assert os.listdir(directory) == []
        with os.scandir(mount.at("large")) as entries:
            next(entries)
        with without_events():
            keys.put(b"d/new/f", b"1")
            assert read(mount.at("d/new/f")) == b"1"
        assert os.listdir(directory) == ["new"]


def test_a_listing_gets_a_local_directory_whose_marker_has_returned(lagging):
    mount, _, keys, without_events = lagging
    os.mkdir(mount.at("d/new"))
    with opened(mount.at("d/new")):
        keys.delete(b"d/new/")
        mount.wait_idle()
        assert os.listdir(mount.at("d")) == []
        with without_events():
            keys.put(b"d/new/", b"")
            assert os.path.isdir(mount.at("d/new"))
    assert os.listdir(mount.at("d")) == ["new"]


def test_a_listing_gets_a_marker_with_a_value_that_was_read_before_its_event(lagging):
    mount, _, keys, without_events = lagging
    keys.put(b"e/f", b"")
    mount.wait_idle()
    assert os.listdir(mount.at("e")) == ["f"]
    with without_events():
        keys.put(b"e/", b"1")
        assert read(mount.at("e/%empty")) == b"1"
    assert sorted(os.listdir(mount.at("e"))) == ["%empty", "f"]


def test_a_listing_gets_the_value_of_its_directory_that_was_seen_before_its_event(lagging):
    """After a deletion, the mount does not know whether a directory without a marker still exists."""
    mount, _, keys, without_events = lagging
    for key in b"e/f", b"e/g":
        keys.put(key, b"")
    mount.wait_idle()
    with opened(mount.at("e")) as directory:
        keys.delete(b"e/g")
        mount.wait_idle()
        assert os.listdir(directory) == ["f"]
        with without_events():
            keys.put(b"e", b"1")
            os.stat("%value", dir_fd=directory)
        assert sorted(os.listdir(mount.at("e"))) == ["%value", "f"]


def test_a_cached_listing_brings_no_deleted_file_back(proxy, mount_on, keys):
    keys.put(b"f", b"1")
    mount = mount_on(proxy)
    mount.wait_idle()
    os.listdir(mount.path)
    with proxy.without_watch():
        keys.delete(b"f")
        assert not os.path.exists(mount.linearizable("f"))
        with pytest.raises(FileNotFoundError):
            os.chmod(mount.at("f"), 0o600)


def test_a_new_file_that_is_deleted_before_the_response_to_its_creation_is_not_listed(alone, mount_on, keys):
    with OneLateResponse(alone.client_port) as link, concurrent.futures.ThreadPoolExecutor(1) as pool:
        mount = mount_on(link)
        mount.wait_idle()
        with open(mount.at(".watch/f"), "rb") as events:
            writing = pool.submit(write, mount.at("f"), b"late")
            events.readline()
            keys.delete(b"f")
            events.readline()
        wait_until("the kernel has the invalidation", lambda: not mount.pending() & {"watch", "invalidations"})
        assert os.listdir(mount.path) == ["f"]  # its creation has not ended
        link.is_released.set()
        wait_until("the write has ended", lambda: mount.pending() is not None and writing.done())  # a response releases the held one
        writing.result()
        mount.wait_idle()
        assert os.listdir(mount.path) == []


class LatePut(gateway.Gateway):
    """Holds the event that contains "late" until a response follows `is_released`, and drops the later events."""

    is_released, has_passed = False, False

    def _frames(self, sock):
        is_response, held = sock.getpeername()[1] == self.server_port, None
        for head, payload in super()._frames(sock):
            if is_response and not held and b"late content" in payload:
                held = head, payload
            elif not held or head[5:] != held[0][5:]:
                if held and self.is_released and not self.has_passed:
                    yield held
                    self.has_passed = True
                yield head, payload


def test_a_late_event_of_a_removed_file_leaves_a_new_one_alone(alone, mount_on, keys):
    with LatePut(alone.client_port) as link:
        mount = mount_on(link)
        mount.wait_idle()
        keys.put(b"f", b"late content")
        keys.delete(b"f")
        with open(mount.at("f"), "wb"):
            link.is_released = True
            assert not os.path.exists(mount.linearizable("other"))
            assert link.has_passed
            assert read(mount.at("f")) == b""
