# SPDX-License-Identifier: Apache-2.0
# ruff: noqa: F811
"""Linux 6.19 to 7.1 ignore the invalidation of an absent name, so raftfs caches such names there. The stage kernels runs this on 7.0."""

import contextlib
import errno
import fcntl
import os
import pathlib

import kv
import preload
import pytest
from access.half_watch import HalfWatch
from call_counts import counting
from conftest import Keys, read, refusal, sh, wait_until, write
from late_events import LateWatch, Proxy, compact, keys, opened, other, proxy  # noqa: F401
from timers import catch_up

ABSENT_SECONDS = 5
LOOKUPS = 20


@pytest.fixture
def mount_as(mount_on, tmp_path):
    """Returns a function that mounts as on that release of Linux."""
    variables = preload.environment(pathlib.Path(__file__).with_name("release_preload.c"), tmp_path)
    return lambda release, *arguments, **more: mount_on(*arguments, environment=variables | {"RAFTFS_TEST_RELEASE": release}, **more)


@pytest.fixture
def mount(mount_as, alone, proxy, clock):
    made = mount_as("7.0.13", alone, source=proxy.url, clock=clock)
    made.wait_idle()
    return made


def count_lookups(mount):
    """Tests for one absent name repeatedly. Returns the number of LOOKUP requests that the kernel has sent meanwhile."""
    before = mount.log().count("FUSE_LOOKUP")
    assert not any(os.path.exists(mount.at("absent")) for _ in range(LOOKUPS))
    return mount.log().count("FUSE_LOOKUP") - before


@pytest.mark.parametrize("release", [None, "7.0.13"])
def test_no_update_under_a_lock_is_lost_after_a_test_for_the_file(alone, mount_on, mount_as, other, release):
    def count(mount, name):
        with open(mount.at("lock"), "a") as lock:
            fcntl.flock(lock, fcntl.LOCK_EX)
            write(mount.at(name), b"%d" % (int(read(mount.at(name))) + 1 if os.path.exists(mount.at(name)) else 1))

    mount = mount_as(release, alone) if release else mount_on(alone)
    write(other.at("lock"), b"")
    for name in "abc":
        assert not os.path.exists(mount.at(name))
        count(other, name)
        count(mount, name)
        assert read(other.linearizable(name)) == b"2"


@pytest.mark.parametrize("release", ["6.19.0-rc1", "7.0.13+deb13-amd64", "7.1.3"])
def test_raftfs_answers_repeated_lookups(alone, mount_as, clock, release):
    mount = mount_as(release, alone, clock=clock)
    with counting(mount) as cost:
        assert count_lookups(mount) >= LOOKUPS
    assert cost["store_requests"] == 1


@pytest.mark.parametrize("release", ["6.2.0", "6.18.44", "7.2.0", "7.10.1", "10.0.0"])
def test_other_kernels_answer_repeated_lookups_themselves(alone, mount_as, release):
    mount = mount_as(release, alone)
    catch_up(mount)
    assert 0 < count_lookups(mount) < LOOKUPS


@pytest.mark.parametrize(("release", "lookups"), [("7.0.13", 2), ("7.2.0", 1)])
@pytest.mark.parametrize("key", [b"name", b"name/f"], ids=["file", "directory"])
def test_the_first_reply_for_a_name_is_cached_by_raftfs(alone, mount_as, keys, clock, release, lookups, key):
    """Those kernels would also lose an invalidation that overtakes it (locks/test_overtaken_replies.py)."""
    keys.put(key, b"x")
    mount = mount_as(release, alone, clock=clock)
    with counting(mount) as cost:
        mount.counters()
        before = mount.log().count("FUSE_LOOKUP")
        assert all(os.path.exists(mount.at("name")) for _ in range(LOOKUPS))
        assert mount.log().count("FUSE_LOOKUP") - before == lookups
    assert cost["store_requests"] == 1


def test_a_name_that_raftfs_caches_follows_the_store(mount, keys):
    keys.put_all([b"removed", b"hidden"])
    assert os.path.isfile(mount.at("removed")) and os.path.isfile(mount.at("hidden"))
    keys.delete(b"removed")
    keys.put(b"hidden/f", b"")
    catch_up(mount)
    assert not os.path.exists(mount.at("removed")) and os.path.isdir(mount.at("hidden"))


def test_writes_outside_the_mount_do_not_end_the_caching(alone, mount):
    names = [mount.at(f"absent{n}") for n in range(3)]
    with counting(mount) as cost:
        for name in names * 3:
            kv.put(alone, b"/outside", b"")
            assert not os.path.exists(name)
    assert cost["store_requests"] == len(names)


def test_a_name_is_cached_for_five_seconds_only(mount, clock):
    assert not os.path.exists(mount.at("absent"))
    before = mount.counters()["store_requests"]
    clock.advance(ABSENT_SECONDS + 1)
    wait_until("it is looked up again", lambda: not os.path.exists(mount.at("absent")) and mount.counters()["store_requests"] > before)


CREATIONS = ["echo x >name", "mkdir name", "ln -s . name", "echo x >tmp; mv tmp name", "mkdir -p tmp/d; mv tmp name"]


@pytest.mark.parametrize("where", ["other", "linearizable", "own"])
def test_a_new_name_is_found(mount, other, where):
    for n, command in enumerate(CREATIONS):
        assert not os.path.exists(mount.at(f"name{n}"))
        sh(command.replace("name", f"name{n}"), cwd={"other": other.path, "linearizable": mount.linearizable(), "own": mount.path}[where])
        if where == "other":
            catch_up(mount)
        assert os.path.exists(mount.at(f"name{n}")), command


def test_the_directories_of_a_new_key_are_found(mount, keys):
    keys.put(b"d/old", b"")
    mount.wait_idle()
    assert not os.path.exists(mount.at("d/e"))
    keys.put(b"d/e/f/g", b"x")
    catch_up(mount)
    assert read(mount.at("d/e/f/g")) == b"x"


def test_a_directory_that_is_moved_into_place_shows_its_names(mount):
    sh("mkdir app new; echo x >new/f; test ! -e app/f; mv app old; mv new app; test -e app/f; test ! -e old/f", cwd=mount.path)


def test_a_directory_that_returns_to_its_name_shows_its_new_files(alone, mount_as, keys, clock):
    with HalfWatch(alone.client_port) as link:
        mount = mount_as("7.0.13", alone, source=link.url, clock=clock)
        mount.wait_idle()
        with clock.slowed(10):
            sh("mkdir app; test ! -e app/f; mv app old", cwd=mount.path)
            keys.put(b"old/f", b"x")
            catch_up(mount)
            link.passes = "nothing"
            sh("mv old app; test -e app/f", cwd=mount.path)


def test_a_gap_in_the_watch_ends_the_caching(mount, proxy, keys):
    assert not os.path.exists(mount.at("f"))
    with proxy.without_watch():
        keys.put(b"f", b"x")
        compact(keys)
    catch_up(mount)
    assert "mount.events_missed" in mount.log() and read(mount.at("f")) == b"x"


def test_a_name_that_mkdir_finds_taken_is_found_before_its_event(mount, proxy, keys):
    """mkdir -p looks at the name after EEXIST."""
    assert not os.path.exists(mount.at("d"))
    with proxy.without_watch():
        keys.put(b"d/f", b"x")
        assert refusal(lambda: os.mkdir(mount.at("d"))) == errno.EEXIST
        assert os.path.isdir(mount.at("d"))


def test_a_name_stays_absent_when_an_outage_begins(mount, proxy, clock):
    with clock.slowed():
        assert not os.path.exists(mount.at("f"))
        proxy.is_refusing = True
        proxy.cut()
        assert refusal(lambda: os.stat(mount.at("f"))) == errno.ENOENT
    proxy.is_refusing = False


def test_a_directory_that_a_listing_has_shown_is_found_before_its_event(store, mount_as, prefix):
    """etcd lists a directory without a marker by its first key."""
    with Proxy(store.leader().client_port) as link, contextlib.closing(Keys(store.leader(), prefix.encode())) as stored:
        mount = mount_as("7.0.13", None, source=link.url)
        mount.wait_idle()
        assert not os.path.exists(mount.at("d"))
        with link.without_watch():
            stored.put(b"d/f", b"x")
            assert os.listdir(mount.linearizable()) == ["d"] and os.path.isdir(mount.at("d"))


def test_a_holder_finds_a_new_file_that_was_read_ahead_of_its_event(alone, mount_on, keys):
    """The first part of the listing does not show the file to the kernel, and the event then reports what raftfs knows already."""
    names = [f"f{number:03}" for number in range(1000)]
    keys.put_all([name.encode() for name in names])
    with LateWatch(alone.client_port) as link:
        mount = mount_on(alone, source=link.url)
        mount.wait_idle()
        assert not os.path.exists(mount.at("new"))
        link.hold()
        keys.put(b"new", b"x")
        with os.scandir(mount.path) as listing:
            next(listing)
        for name in names[-4:]:
            read(mount.at(name))
        link.is_released.set()
        keys.put(b"other", b"x")
        with open(mount.at(names[0]), "rb") as lock:
            fcntl.flock(lock, fcntl.LOCK_EX)
            assert read(mount.at("new")) == b"x"
        mount.wait_idle()  # the unlock needs the link


def test_a_holder_finds_a_directory_that_has_returned_to_a_process_inside(alone, mount_on, keys):
    """The lookup inside shows raftfs that the directory exists again, but the kernel still has its name as absent."""
    keys.put_all([b"lock", b"d/old"])
    with LateWatch(alone.client_port) as link:
        mount = mount_on(alone, source=link.url)
        with opened(mount.at("d")) as inside, opened(mount.at("lock")) as lock:
            keys.delete(b"d/old")
            catch_up(mount)
            mount.wait_idle()
            assert not os.path.exists(mount.at("d"))
            link.hold()
            keys.put(b"d/f", b"x")
            assert os.access("f", os.F_OK, dir_fd=inside)
            link.is_released.set()
            keys.put(b"other", b"x")
            fcntl.flock(lock, fcntl.LOCK_EX)
            is_found = os.path.exists(mount.at("d/f"))
        mount.wait_idle()  # the unlock needs the link
        assert is_found
