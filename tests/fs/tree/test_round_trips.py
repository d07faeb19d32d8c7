# SPDX-License-Identifier: Apache-2.0
"""The number of requests that commands on a tree take, and the guarantees that hold although listings serve their lookups."""

import concurrent.futures
import contextlib
import os
import subprocess

import pytest
from call_counts import CountingProxy, counting
from conftest import read, refusal, sh

DIRECTORIES, FILES, LINKS = 3, 15, 10
NAMES = [b"d/%03d" % n for n in range(40)]
on_raftd = pytest.mark.parametrize("store", ["raftd"], indirect=True)


@pytest.fixture
def new_mount(store, mount_on, clock):
    return lambda **more: mount_on(store.leader(), clock=clock, **more)


def requests(mount, command):
    with counting(mount) as cost:
        assert sh(command, cwd=mount.path).stdout == ""
    return cost["store_requests"]


@on_raftd
def test_idle_rsync_costs_by_directory_and_rm_by_entry(new_mount, keys, tmp_path):
    for directory in (tmp_path / str(n) for n in range(DIRECTORIES)):
        directory.mkdir()
        for n in range(FILES):
            (directory / f"file{n}").write_text("x" * n)
        for n in range(LINKS):
            (directory / f"link{n}").symlink_to(f"file{n}")
    sh(f"cp -a {tmp_path} tree", cwd=new_mount().path)
    assert requests(new_mount(), f"rsync -a --itemize-changes {tmp_path}/ tree") <= 3 * (DIRECTORIES + 2)
    assert requests(new_mount(), "rm -r tree") <= 1.2 * DIRECTORIES * (FILES + LINKS + 1)
    assert keys.all() == {}


@on_raftd
def test_reading_small_files_does_not_prefetch_large_ones_elsewhere(new_mount, keys):
    keys.put_all(NAMES)
    for n in range(20):
        keys.put(b"large/%02d" % n, b"x" * 16_000)
    mount = new_mount()
    with counting(mount) as cost:
        sh("cat d/* large/*00", cwd=mount.path)
    assert cost["store_received_bytes"] < 3 * 16_000


def test_rm_in_a_directory_without_a_marker(new_mount, keys):
    keys.put_all(NAMES)
    assert requests(new_mount(), "cd d && rm *") <= 1.3 * len(NAMES)
    assert keys.all() == {b"d/": b""}


def test_a_directory_stays_although_another_client_has_removed_its_other_files(new_mount, keys):
    keys.put_all([b"d/a", b"d/b"])
    mount = new_mount()
    assert os.listdir(mount.at("d")) == ["a", "b"]
    keys.delete(b"d/b")
    os.unlink(mount.at("d", "a"))
    assert keys.all() == {b"d/": b""}


@on_raftd
def test_a_large_directory_is_listed_only_for_a_long_run_of_lookups(new_mount, keys):
    keys.put_all([b"d/%d" % n for n in range(3000)])
    mount = new_mount()
    with counting(mount) as few:
        assert all(os.stat(mount.at("d", str(n))).st_size == 1 for n in range(10))
    with counting(mount) as many:
        assert all(os.stat(mount.at("d", str(n))).st_size == 1 for n in range(10, 200))
    assert few["store_received_bytes"] < many["store_received_bytes"] / 4
    assert many["store_requests"] < 20


def prefetch(mount):
    mount.wait_idle(ignore=["delayed-invalidations"])
    for name in ("000", "001"):
        os.stat(mount.at("d", name))


def test_a_prefetched_listing_follows_changes(new_mount, keys, there):
    keys.put_all(NAMES)
    mount = new_mount()
    prefetch(mount)
    keys.put(b"d/002", b"longer")
    os.chmod(there.linearizable("d", "003"), 0o600)
    mount.wait_idle(ignore=["delayed-invalidations"])
    assert os.stat(mount.at("d", "002")).st_size == 6
    assert os.stat(mount.at("d", "003")).st_mode & 0o777 == 0o600
    keys.delete(b"d/004")
    mount.wait_idle(ignore=["delayed-invalidations"])
    assert not os.path.exists(mount.at("d", "004"))


@contextlib.contextmanager
def events_delayed(mount, proxy):
    """A mount applies no watch events while it removes an open file."""
    os.mkdir(mount.at("other"))
    directory = os.open(mount.at("other"), os.O_PATH)  # a lookup of the directory would read its stamp
    with open(mount.at("other", "open"), "xb"), concurrent.futures.ThreadPoolExecutor(1) as pool:
        with proxy.holding(containing=b"other/\1") as wait_for_call:  # the directory's stamp, which the removal writes
            removal = pool.submit(os.unlink, "open", dir_fd=directory)
            wait_for_call()
            yield
        removal.result()
    os.close(directory)


def test_a_listing_does_not_hide_what_was_read_ahead_of_the_watch(store, new_mount, keys, there, clock):
    keys.put_all(NAMES)
    with CountingProxy(store.leader().client_port, clock) as proxy:
        mount = new_mount(source=proxy.url)
        prefetch(mount)
        with events_delayed(mount, proxy):
            keys.put(b"d/002", b"longer")
            os.chmod(there.linearizable("d", "003"), 0o600)
            for path in (mount.linearizable, mount.at):
                assert os.stat(path("d", "002")).st_size == 6
                assert os.stat(path("d", "003")).st_mode & 0o777 == 0o600
            keys.put(b"d/new", b"1")
            assert read(mount.at("d", "new")) == b"1"
        mount.wait_idle(ignore=["delayed-invalidations"])
        assert "new" in os.listdir(mount.at("d"))


@on_raftd
@pytest.mark.parametrize(
    ("command", "count"),
    [("echo x >new$i", 2), ("echo x >tmp$i; mv tmp$i f", 3), ("sed -i s/x/x/ f", 5), ("mkdir $i; rmdir $i", 3)],
)
def test_requests_of_everyday_changes(new_mount, command, count):
    mount = new_mount()
    sh("mkdir d; echo x >d/f", cwd=mount.path)
    assert requests(mount, f"cd d; for i in {{1..20}}; do {command}; done") < 20 * (count + 0.5)


@contextlib.contextmanager
def saved_files_with_events_delayed(store, new_mount, clock):
    """Yields a directory in which a mount has written tmp and f. The mount learns nothing more from its watch."""
    with CountingProxy(store.leader().client_port, clock) as proxy:
        mount = new_mount(source=proxy.url)
        sh("mkdir d; echo new >d/tmp; echo old >d/f", cwd=mount.path)
        mount.wait_idle(ignore=["delayed-invalidations"])
        with events_delayed(mount, proxy):
            yield mount.at("d")


@pytest.mark.parametrize(
    "change", ["echo other >tmp", "chmod 600 tmp", "rm tmp", "rm f", "rm f; mkdir f", "echo other >x; mv x tmp", "rm f; echo other >f"]
)
def test_a_rename_from_an_outdated_cache_acts_as_on_a_disk(store, new_mount, there, clock, tmp_path, change):
    def outcome(directory, elsewhere):
        # The shell starts first: on Linux 6.1, a new process cannot close its copy of a file whose removal is in progress.
        shell = subprocess.Popen(["sh", "-e"], stdin=subprocess.PIPE, text=True)
        with shell, directory as here:
            shell.communicate(f"cd {elsewhere}; {change}")
            assert shell.returncode == 0
            error = refusal(lambda: os.rename(f"{here}/tmp", f"{here}/f"))
        return error, sh("stat -c '%n %A' *; grep -r . | sort", cwd=elsewhere).stdout

    sh("echo new >tmp; echo old >f", cwd=tmp_path)
    on_disk = outcome(contextlib.nullcontext(tmp_path), tmp_path)
    assert outcome(saved_files_with_events_delayed(store, new_mount, clock), there.linearizable("d")) == on_disk


def test_a_directory_hides_a_file_that_the_mount_has_saved(new_mount, keys):
    mount = new_mount()
    sh("echo x >tmp; echo x >f; mv tmp f", cwd=mount.path)
    keys.put(b"f/below", b"")
    mount.wait_idle(ignore=["delayed-invalidations"])
    assert os.path.isdir(mount.at("f"))
