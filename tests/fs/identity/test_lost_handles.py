# SPDX-License-Identifier: Apache-2.0
"""Short cases in which a handle could reach another file than its own. The trial of test_identity.py covers them only by chance."""

import fcntl
import os

import identity_tree as calls
import pytest
from identity_draw import APPEND, REPLACE
from identity_site import LEASES, LINEARIZABLE, PLAIN, RESTRICTED, TOP, TREE, Site
from identity_tree import At, attempt

pytestmark = pytest.mark.skipif(os.geteuid() != 0, reason="needs root, to act as other users")


class Mounts:
    """`here` has the handles, and `there` changes their files. Both return a path below TOP."""

    def __init__(self, site):
        self.site = site
        self.machine, self._other = site.machines
        self._fds = []

    def here(self, path, *view):
        return At(self.machine.at(f"{TOP}/{path}", *view))

    def there(self, path):
        return At(self._other.mount.linearizable(TOP, path))

    def create(self, *paths):
        """Each file holds its own path."""
        for path in paths:
            os.makedirs(os.path.dirname(self.there(path).path), exist_ok=True)
            calls.echo(self.there(path), REPLACE, 0o644, path.encode())
        self.machine.wait_idle()

    def replace_directory(self, source, target):
        """An exchange would not do on etcd, where it keeps the keys that identify a directory."""
        calls.rename(self.there(target), self.there("old"))
        calls.rename(self.there(source), self.there(target))

    def open(self, at, flags):
        self._fds.append(calls.open_at(at, flags, 0o644))
        return self._fds[-1]

    def close(self):
        for fd in self._fds:
            attempt(0, os.close, fd)


@pytest.fixture(params=[PLAIN, RESTRICTED])
def m(request, program, raftfs, tmp_path, clock):
    """A restricted mount has no watch, so only the store can tell it of a change."""
    with Site(program, raftfs, (request.param, PLAIN), tmp_path, clock) as site:
        mounts = Mounts(site)
        yield mounts
        mounts.close()


def test_a_new_marker_file_can_be_written_long_after_its_open(m):
    m.create("d/a")
    fd = m.open(m.here("d/%empty"), REPLACE)
    m.site.clock.advance(2)
    os.write(fd, b"late")
    assert calls.cat(m.there("d/%empty")) == b"late"


@pytest.mark.parametrize("flags", [REPLACE, APPEND], ids=["deferred", "immediate"])
def test_a_marker_file_is_not_the_next_one_of_its_directory(m, flags):
    m.create("d/%empty")
    fd = m.open(m.here("d/%empty"), os.O_WRONLY)
    calls.unlink(m.there("d/%empty"))
    calls.echo(m.there("d/%empty"), flags, 0o644, b"next")
    assert attempt(0, os.write, fd, b"old") == "ESTALE"
    assert calls.cat(m.there("d/%empty")) == b"next"


@pytest.mark.parametrize("name", ["d/%empty", "d/b"])
def test_closing_a_creation_that_lost_its_name_leaves_the_winner_writable(m, name):
    m.create("d/a")
    loser = calls.open_at(m.here(name), REPLACE, 0o644)
    m.site.clock.advance(2)
    m.create(name)
    fd = m.open(m.here(name, LINEARIZABLE), os.O_RDWR)
    attempt(0, os.close, loser)
    m.machine.wait_idle()
    os.ftruncate(fd, 2)
    assert calls.cat(m.there(name)) == b"d/"


@pytest.mark.parametrize("view", [TREE, LINEARIZABLE])
def test_the_owner_can_change_the_mode_of_an_open_file_whose_directory_has_moved(m, view):
    m.create("d/a")
    os.chown(m.there("d/a").path, 2001, 2001)
    m.machine.wait_idle()
    fd = m.open(m.here("d/a", view), os.O_RDWR)
    calls.rename(m.here("d", view), m.here("e", view))
    assert attempt(2001, os.fchmod, fd, 0o600) is None
    assert os.stat(m.there("e/a").path).st_mode & 0o777 == 0o600


def test_a_name_below_a_lease_does_not_follow_a_moved_file(m):
    m.create("d/a")
    m.machine.grant_lease(0)
    calls.echo(m.here("d/b", LEASES), APPEND, 0o644, b"first")
    calls.rename(m.here("d/b"), m.here("d/c"))
    calls.echo(m.here("d/b", LEASES), APPEND, 0o644, b"second")
    assert (calls.cat(m.there("d/c")), attempt(0, calls.cat, m.there("d/b"))) == (b"first", b"second")


@pytest.mark.parametrize("closes", [True, False], ids=["closed", "open"])
def test_a_creation_that_lost_its_name_attaches_no_later_write_to_its_lease(m, closes):
    m.create("d/a")
    m.machine.grant_lease(0)
    fd = calls.open_at(m.here("d/b", LEASES), REPLACE, 0o644)
    calls.echo(m.there("d/b"), REPLACE, 0o644, b"permanent")
    m.machine.wait_idle()
    m.site.clock.advance(2)
    if closes:
        attempt(0, os.close, fd)
    calls.echo(m.here("d/b"), REPLACE, 0o644, b"still permanent")
    if not closes:
        attempt(0, os.close, fd)
    os.rmdir(m.machine.lease(0))
    assert attempt(0, calls.cat, m.there("d/b")) == b"still permanent"


def test_a_directory_below_a_lease_is_not_the_next_one_of_its_name(m):
    m.create("d/a", "e/a")
    m.machine.grant_lease(0)
    fd = m.open(m.here("d", LEASES), os.O_DIRECTORY)
    m.replace_directory("e", "d")
    assert attempt(0, calls.echo, At("a", fd), REPLACE, 0o644, b"old") == "ESTALE"
    calls.echo(m.here("d/b", LEASES), REPLACE, 0o644, b"new")
    assert attempt(0, calls.echo, At("c", fd), APPEND, 0o644, b"old") == "ESTALE"
    assert sorted(os.listdir(m.there("d").path)) == ["a", "b"] and calls.cat(m.there("d/a")) == b"e/a"


@pytest.mark.parametrize("name", ["a", "%value"])
def test_a_fresh_descriptor_stays_in_its_directory(m, name):
    m.create(f"d/{name}", f"e/{name}")
    with m.site.clock.slowed():
        directory = m.open(m.here("d"), os.O_DIRECTORY)
        fd = m.open(At(name, directory), APPEND)
        m.replace_directory("e", "d")
        assert attempt(0, os.write, fd, b"old") == "ESTALE"
        m.machine.wait_idle()
        assert calls.cat(m.here(f"d/{name}")) == f"e/{name}".encode()
        assert attempt(0, calls.echo, At(name, directory), REPLACE, 0o644, b"old") == "ESTALE"
    assert calls.cat(m.there(f"d/{name}")) == f"e/{name}".encode()


def test_a_restart_after_an_exchange_of_directories_is_no_restore(m):
    m.create("d/a", "e/a", "b")
    fd = m.open(m.here("b"), os.O_WRONLY)
    calls.rename(m.there("e"), m.there("d"), calls.RENAME_EXCHANGE)
    m.machine.wait_idle()
    m.site.restart(None)
    m.site.clock.advance(2)
    m.machine.wait_idle()
    os.write(fd, b"B")
    assert "mount.store_replaced" not in m.machine.mount.log()


def open_and_move_away(m):
    """Returns a descriptor of the file a, which was moved to b while the descriptor was fresh."""
    m.create("a", "c")
    with m.site.clock.slowed():
        fd = m.open(m.here("a"), APPEND)
        calls.rename(m.there("a"), m.there("b"))
        m.machine.wait_idle()
        assert not os.path.exists(m.here("a").path)
    m.site.clock.advance(2)
    return fd


def test_an_earlier_file_does_not_block_the_truncation_of_the_next_one(m):
    open_and_move_away(m)
    m.create("a")
    calls.truncate(m.here("a"), 0)
    assert calls.cat(m.there("a")) == b""


@pytest.mark.parametrize("change", ["unlink", "rename", "create"])
def test_a_local_change_of_its_old_name_does_not_revive_a_descriptor(m, change):
    fd = open_and_move_away(m)
    if change == "unlink":
        m.create("a")
        calls.unlink(m.here("a"))
    elif change == "rename":
        calls.rename(m.here("c"), m.here("a"))
    else:
        m.open(m.here("a"), REPLACE)
    assert attempt(0, os.write, fd, b"old") == "ESTALE"


def test_a_local_move_of_a_tree_does_not_revive_its_lost_handles(m):
    kept = [f"d/k{number}" for number in range(45)]  # more than one request checks
    m.create(*kept, "d/a", "d/b", "d/s/a", "new/a", "new/b", "new/s/a")
    kept_fds = [m.open(m.here(path), os.O_WRONLY) for path in kept]
    writer, reader = m.open(m.here("d/a"), os.O_WRONLY), m.open(m.here("d/b"), os.O_RDONLY)
    directory = m.open(m.here("d/s"), os.O_DIRECTORY)
    m.replace_directory("new/s", "d/s")
    for name in "ab":
        calls.rename(m.there(f"new/{name}"), m.there(f"d/{name}"), calls.RENAME_EXCHANGE)
    calls.rename(m.here("d"), m.here("e"))
    before = calls.snapshot(lambda path: m.there(path).path, "e")
    assert attempt(0, os.write, writer, b"old") == "ESTALE"
    attempt(0, os.fchmod, reader, 0o666)
    assert attempt(0, calls.unlink, At("a", directory)) in ("ESTALE", "ENOENT")
    assert calls.snapshot(lambda path: m.there(path).path, "e") == before
    for fd in kept_fds:
        os.write(fd, b"e")


def test_an_exchange_through_another_view_does_not_carry_a_directory_over(m):
    if m.site.is_etcd:
        pytest.skip("on etcd, an exchange keeps the keys that identify a directory")
    m.create("d/a", "e/a")
    fd = m.open(m.here("d"), os.O_DIRECTORY)
    calls.rename(m.here("e", LINEARIZABLE), m.here("d", LINEARIZABLE), calls.RENAME_EXCHANGE)
    assert attempt(0, calls.mkdir, At("new", fd), 0o755) == "ESTALE"


def test_an_uncommitted_value_file_does_not_hide_its_directory(m):
    m.create("d/a")
    m.open(m.here("d/%value", LINEARIZABLE), REPLACE)
    assert calls.cat(m.here("d/a")) == b"d/a"


def test_a_failed_creation_does_not_appear_in_the_next_directory(m):
    m.create("d/a", "e/a")
    fd = m.open(m.here("d/new"), REPLACE)
    m.replace_directory("e", "d")
    assert attempt(0, os.fsync, fd) == "ESTALE"
    m.machine.wait_idle()
    assert os.listdir(m.here("d").path) == ["a"]


def test_a_descriptor_that_went_on_to_a_newer_file_can_write_again(m):
    m.create("a", "b")
    with m.site.clock.slowed():
        fd = m.open(m.here("a", LINEARIZABLE), APPEND)
        calls.rename(m.there("b"), m.there("a"))
        os.write(fd, b"1")
    os.write(fd, b"2")
    assert calls.cat(m.there("a")) == b"b12"


def test_a_local_move_onto_its_old_directory_does_not_revive_a_descriptor(m):
    m.create("d/a", "e/b")
    with m.site.clock.slowed():
        fd = m.open(m.here("d/a", LINEARIZABLE), APPEND)
        calls.rename(m.there("d"), m.there("moved"))
        m.machine.wait_idle()
        calls.rename(m.here("e"), m.here("d"))
    m.site.clock.advance(2)
    assert attempt(0, os.write, fd, b"lost") == "ESTALE"


def test_a_value_file_that_was_replaced_during_an_outage_shows_its_new_mode(m):
    m.create("d/a", "d/%value")
    calls.chmod(m.there("d/a"), 0o600)
    m.open(m.here("d/%value"), os.O_RDWR)
    m.site.clock.advance(2)
    m.site.restart(m.machine)
    m.site.clock.advance(2)
    calls.rename(m.there("d/a"), m.there("d/%value"))
    m.site.compact()
    m.machine.wait_idle()
    assert os.stat(m.here("d/%value").path).st_mode & 0o777 == 0o600


def test_a_listed_value_file_that_appeared_during_an_outage_can_be_read(m):
    m.create("d/a")
    assert not os.path.exists(m.here("d/%value").path)
    m.site.restart(m.machine)
    calls.echo(m.there("d/%value"), REPLACE, 0o644, b"new")
    calls.echo(m.there("d/a"), REPLACE, 0o644, b"newer")
    m.site.compact()
    m.machine.wait_idle()
    assert {name: calls.cat(m.here(f"d/{name}")) for name in os.listdir(m.here("d").path)} == {"%value": b"new", "a": b"newer"}


def test_a_listing_shows_the_mode_of_a_file_that_was_recreated_during_an_outage(m):
    m.create("d/a")
    calls.chmod(m.there("d/a"), 0o600)
    m.machine.wait_idle()
    reader = m.open(m.here("d/a"), os.O_RDONLY)
    m.site.restart(m.machine)
    os.unlink(m.there("d/a").path)
    calls.echo(m.there("d/a"), REPLACE, 0o640, b"new")
    m.site.compact()
    m.machine.wait_idle()
    assert [entry.stat().st_mode & 0o777 for entry in os.scandir(m.here("d").path)] == [0o640]
    assert os.fstat(reader).st_mode & 0o777 == 0o600


@pytest.mark.parametrize(("old", "new"), [("d", "e"), ("d/a", "e/a")])
def test_a_reader_follows_its_file_through_a_local_exchange(m, old, new):
    m.create("d/a", "e/a")
    for path in ("d/a", "e/a"):
        calls.chmod(m.here(path), 0o600)
    fd = m.open(m.here("d/a"), os.O_RDONLY)
    calls.echo(m.here("d/a"), APPEND, 0, b"+")  # the reader keeps the kernel's inode, and the name gets another
    calls.rename(m.here(old), m.here(new), calls.RENAME_EXCHANGE)
    assert calls.cat(m.here("e/a")) == b"d/a+"
    os.fchmod(fd, 0o644)
    assert [os.stat(m.there(path).path).st_mode & 0o777 for path in ("d/a", "e/a")] == [0o600, 0o644]


@pytest.mark.parametrize("view", [TREE, LINEARIZABLE])
@pytest.mark.parametrize("flags", [os.O_RDONLY, os.O_RDWR], ids=["reader", "writer"])
def test_a_lock_shows_a_descriptor_the_writes_before_it(m, view, flags):
    m.create("n")
    fd = m.open(m.here("n", view), flags)
    assert calls.read(fd) == b"n"
    calls.echo(m.there("n"), REPLACE, 0, b"newer")
    fcntl.flock(fd, fcntl.LOCK_EX)
    assert calls.read(fd) == b"newer"


def test_a_mount_catches_up_after_a_restart_if_only_attributes_had_changed(m):
    m.create("a")
    calls.chmod(m.there("a"), 0o600)
    m.machine.wait_idle()
    m.site.restart(None)
    m.site.clock.advance(2)
    m.machine.wait_idle()
    assert os.stat(m.here("a").path).st_mode & 0o777 == 0o600


def test_a_truncation_does_not_go_on_to_the_next_file_with_a_fresh_descriptor(m):
    m.create("a", "b")
    old = m.open(m.here("a", LINEARIZABLE), os.O_WRONLY)
    with m.site.clock.slowed():
        m.open(m.here("a", LINEARIZABLE), APPEND)
        calls.rename(m.there("b"), m.there("a"))
        assert attempt(0, os.ftruncate, old, 0) == "ESTALE"
    assert calls.cat(m.there("a")) == b"b"


@pytest.mark.parametrize("directory", ["d", "moved"])
def test_removing_a_file_does_not_take_its_descriptors_back_to_older_content(m, directory):
    m.create("d/a")
    m.open(m.here("d/a", LINEARIZABLE), os.O_WRONLY)
    calls.echo(m.there("d/a"), REPLACE, 0, b"newer")
    fd = m.open(m.here("d/a", LINEARIZABLE), os.O_RDWR)
    calls.rename(m.here("d", LINEARIZABLE), m.here(directory, LINEARIZABLE))
    calls.unlink(m.here(f"{directory}/a", LINEARIZABLE))
    assert calls.read(fd) == b"newer"


def test_a_new_file_is_writable_in_a_view_that_has_the_removed_one_open(m):
    m.create("a")
    old = m.open(m.here("a", LINEARIZABLE), os.O_WRONLY)
    calls.unlink(m.there("a"))
    m.machine.wait_idle()
    calls.echo(m.here("a"), APPEND, 0o644, b"new;")
    calls.echo(m.here("a", LINEARIZABLE), APPEND, 0o644, b"more;")
    assert attempt(0, os.write, old, b"old") == "ESTALE"
    assert calls.cat(m.there("a")) == b"new;more;"


@pytest.mark.parametrize(("name", "flags"), [("d/a", REPLACE), ("d/%empty", APPEND | os.O_EXCL)], ids=["deferred", "marker"])
def test_a_descriptor_of_a_removed_file_cannot_change_the_mode_of_a_new_one_in_another_view(m, name, flags):
    m.create("d/b", name)
    old = m.open(m.here(name, LINEARIZABLE), os.O_WRONLY)
    calls.unlink(m.there(name))
    m.machine.wait_idle()
    with calls.opened(m.here(name), flags, 0o600) as new:
        assert attempt(0, os.fchmod, old, 0o666) == "ESTALE"
        os.write(new, b"secret;")
    calls.echo(m.here(name, LINEARIZABLE), APPEND, 0, b"more;")
    assert (os.stat(m.there(name).path).st_mode & 0o777, calls.cat(m.there(name))) == (0o600, b"secret;more;")


def test_a_descriptor_in_a_replaced_directory_does_not_fail_the_creation_of_its_name(m):
    m.create("d/a", "e/b")
    with m.site.clock.slowed():
        m.open(m.here("d/a"), APPEND)
        m.replace_directory("e", "d")
        m.machine.wait_idle()
        assert not os.path.exists(m.here("d/a").path)
    m.site.clock.advance(2)
    fd = m.open(m.here("d/a"), REPLACE)
    os.utime(fd, (1, 1))  # commits the creation, and the kernel names no handle
    os.write(fd, b"new")
    assert calls.cat(m.there("d/a")) == b"new"


@pytest.mark.parametrize("mode", [0o600, 0o755], ids=oct)
def test_a_new_marker_file_keeps_its_mode_if_another_one_came_and_went(m, mode):
    m.create("d/a")
    with m.site.clock.slowed(), calls.opened(m.here("d/%empty"), REPLACE, mode) as fd:
        m.site.put(f"{TOP}/d/", b"other")
        calls.unlink(m.there("d/%empty"))
        m.machine.wait_idle()
        os.write(fd, b"1")
        os.write(fd, b"2")
    assert (os.stat(m.there("d/%empty").path).st_mode & 0o777, calls.cat(m.there("d/%empty"))) == (mode, b"12")
