# SPDX-License-Identifier: Apache-2.0
"""A descriptor that was opened before its lock reads the current content, even if the mount has missed changes."""

import concurrent.futures
import contextlib
import fcntl
import os
import subprocess

import kv
import pytest
from access.half_watch import HalfWatch
from conftest import WAIT_SECONDS, Keys, read, sh, wait_until
from tree.containers import in_container

UNKNOWN, UNAVAILABLE = 2, 14  # gRPC codes
LONG = 100_000  # bytes; a listing brings only the size of such a file

needs_root = pytest.mark.skipif(os.geteuid() != 0, reason="needs root")
each_lock = pytest.mark.parametrize("lock", [fcntl.flock, fcntl.lockf], ids=["flock", "fcntl"])


@pytest.fixture
def proxy(alone):
    with HalfWatch(alone.client_port) as made:
        yield made


@pytest.fixture
def keys(alone, prefix):
    with contextlib.closing(Keys(alone, prefix.encode())) as made:
        made.put(b"counter", b"1")
        yield made


@pytest.fixture
def mount(alone, proxy, keys, mount_on):
    made = mount_on(alone, source=proxy.url)
    made.wait_idle()
    return made


@contextlib.contextmanager
def without_watch(proxy, mount):
    with proxy.refusing("Watch/Watch", UNAVAILABLE, "no watch"):
        proxy.cut()
        wait_until("the watch is down", lambda: "watch" in mount.pending())
        yield


def compact(keys):
    keys.put(b"other", b"")
    keys.compact(keys.put(b"other", b""))


def increment(file, lock):
    lock(file, fcntl.LOCK_EX)
    os.pwrite(file.fileno(), b"%d" % (int(os.pread(file.fileno(), 10, 0)) + 1), 0)


@contextlib.contextmanager
def missing_changes(proxy, mount, keys):
    """The mount never gets the events of this block, and reads nothing meanwhile."""
    with without_watch(proxy, mount):
        yield
        compact(keys)
    mount.wait_idle()
    assert "mount.events_missed" in mount.log()


@each_lock
def test_no_update_is_lost_while_the_watch_lags(proxy, mount, keys, lock):
    with open(mount.at("counter"), "r+b") as file, concurrent.futures.ThreadPoolExecutor(1) as pool:
        proxy.passes = "nothing"
        keys.put(b"counter", b"5")
        update = pool.submit(increment, file, lock)
        wait_until("the mount waits for its watch", lambda: update.done() or proxy.dropped_progress)
        proxy.passes = None
        proxy.cut()
        update.result(WAIT_SECONDS)
    assert keys.get(b"counter") == b"6"


@each_lock
def test_no_update_is_lost_after_a_compaction(proxy, mount, keys, lock):
    with open(mount.at("counter"), "r+b") as file:
        with missing_changes(proxy, mount, keys):
            keys.put(b"counter", b"5")
        increment(file, lock)
    assert keys.get(b"counter") == b"6"


@each_lock
@pytest.mark.parametrize("content", [b"5", b"123"], ids=["overwritten", "appended"])
@pytest.mark.parametrize("has_writer", [False, True], ids=["alone", "beside a writer"])
def test_a_reader_gets_the_current_content_after_a_compaction(proxy, mount, keys, lock, content, has_writer):
    """The reader uses the page cache. A later writer gives the name another inode."""
    with open(mount.at("counter"), "rb") as file, open(mount.at("counter"), "r+b" if has_writer else "rb"):
        assert os.pread(file.fileno(), 10, 0) == b"1"
        with missing_changes(proxy, mount, keys):
            keys.put(b"counter", content)
        lock(file, fcntl.LOCK_SH)
        assert os.pread(file.fileno(), 10, 0) == content


@each_lock
def test_a_waiter_loses_no_update_after_a_compaction(alone, proxy, mount, keys, mount_on, lock):
    other = mount_on(alone)
    with open(mount.at("counter"), "r+b") as file, concurrent.futures.ThreadPoolExecutor(1) as pool:
        with proxy.refusing("Watch/Watch", UNAVAILABLE, "no watch"), open(other.at("counter"), "r+b") as held:
            increment(held, lock)
            mount.wait_idle()
            proxy.cut()
            wait_until("the watch is down", lambda: "watch" in mount.pending())
            before = kv.revision(alone)
            waiter = pool.submit(increment, file, lock)
            wait_until("the waiter is in the queue", lambda: kv.revision(alone) > before)
            increment(held, lock)
            compact(keys)
        waiter.result(WAIT_SECONDS)
    assert keys.get(b"counter") == b"4"


@each_lock
def test_no_update_is_lost_after_max_staleness(alone, proxy, keys, mount_on, lock):
    mount = mount_on(alone, "max_staleness=2", source=proxy.url)
    mount.wait_idle()
    with open(mount.at("counter"), "r+b") as file:
        with missing_changes(proxy, mount, keys):
            keys.put(b"counter", b"5")
            wait_until("the mount drops its caches", lambda: "mount.staleness_exceeded" in mount.log())
        increment(file, lock)
    assert keys.get(b"counter") == b"6"


@each_lock
@pytest.mark.parametrize("view", ["", ".linearizable"])
def test_no_update_is_lost_after_a_reader_of_the_same_inode_has_left(proxy, mount, keys, lock, view):
    """A response that overtakes the watch gives the name a new inode, and leaves the old one to both descriptors."""
    with open(path := mount.at(view, "counter"), "r+b") as file:
        with open(path, "rb"), without_watch(proxy, mount):
            keys.put(b"counter", b"5")
            assert read(mount.linearizable("counter")) == b"5"
        mount.wait_idle()
        increment(file, lock)
    assert keys.get(b"counter") == b"6"


@each_lock
def test_a_file_that_was_removed_unnoticed_can_be_locked(proxy, mount, keys, lock):
    """The mount knows the size of a newer revision, and can never read its content."""
    with open(mount.at("counter"), "r+b") as file:
        with missing_changes(proxy, mount, keys):
            keys.put(b"counter", b"5" * LONG)
            assert os.listdir(mount.path) == ["counter"]
            keys.delete(b"counter")
        with concurrent.futures.ThreadPoolExecutor(1) as pool:
            locking = pool.submit(lock, file, fcntl.LOCK_EX | fcntl.LOCK_NB)
            try:
                locking.result(WAIT_SECONDS)
            finally:
                links = os.fstat(file.fileno()).st_nlink  # which also ends a request that still reads the file
        assert links == 0


@pytest.mark.parametrize("content", [b"55", b"123", b"5" * LONG], ids=["overwritten", "appended", "long"])
@pytest.mark.parametrize("mode", ["rb", "r+b"])
def test_a_holder_lists_the_new_size_of_a_file_that_is_open(proxy, mount, keys, content, mode):
    keys.put(b"lock", b"")
    with open(mount.at("counter"), mode):
        with missing_changes(proxy, mount, keys):
            keys.put(b"counter", content)
        listing = sh("flock lock sh -c 'ls >/dev/null; stat -c %s counter'", cwd=mount.path)
    assert int(listing.stdout) == len(content)


@pytest.fixture
def keeping(request, alone, proxy, keys, mount_on, tmp_path):
    keys.put(b"lock", b"")
    made = mount_on(alone, f"keep={tmp_path}/kept", source=proxy.url)
    if getattr(request, "param", None) == "container":
        made.stop()
        made.program = in_container(made.program, tmp_path)
        made.start()
    made.wait_idle()
    return made


@contextlib.contextmanager
def outage(proxy):
    proxy.is_refusing = True
    try:
        proxy.cut()
        wait_until("the mount tries to reconnect", lambda: proxy.refusals)
        yield
    finally:
        proxy.is_refusing = False


@contextlib.contextmanager
def outdated_offline_cache(proxy, mount, keys):
    """The counter becomes 5, and the download of that value fails during the block."""
    with contextlib.ExitStack() as stack:
        with without_watch(proxy, mount):
            keys.put(b"counter", b"5")
            compact(keys)
            stack.enter_context(proxy.refusing("KV/Range", UNKNOWN, "no download"))
        wait_until("the download fails", lambda: "mount.offline_cache_copy_failed" in mount.log())
        yield


@each_lock
@pytest.mark.parametrize("keeping", ["host", pytest.param("container", marks=needs_root)], indirect=True)
def test_a_holder_reads_no_offline_cache_from_before_its_lock(proxy, keeping, keys, lock):
    """Its write after the outage would undo the last holder's update."""
    with open(keeping.at("lock"), "r+b") as file, concurrent.futures.ThreadPoolExecutor(1) as pool:
        with outdated_offline_cache(proxy, keeping, keys):
            lock(file, fcntl.LOCK_EX)
            with outage(proxy):
                counter = pool.submit(read, keeping.at("counter"))
                wait_until("the read waits", lambda: counter.done() or "requests" in keeping.pending())
        assert counter.result(WAIT_SECONDS) == b"5"


def test_another_program_reads_the_older_offline_cache_but_not_for_the_holder(proxy, keeping, keys):
    command = ["flock", "lock", "sh", "-c", "echo locked; read -r _; cat counter"]
    with outdated_offline_cache(proxy, keeping, keys):
        holder = subprocess.Popen(command, cwd=keeping.path, stdin=subprocess.PIPE, stdout=subprocess.PIPE, bufsize=0)
        holder.stdout.readline()
        with outage(proxy):
            assert read(keeping.at("counter")) == b"1"
            holder.stdin.write(b"\n")
            wait_until("the read waits", lambda: holder.poll() is not None or "requests" in keeping.pending())
    assert holder.communicate(timeout=WAIT_SECONDS)[0] == b"5"


@each_lock
def test_a_holder_reads_an_offline_cache_that_has_reached_its_lock(proxy, keeping, keys, lock):
    with open(keeping.at("lock"), "r+b") as file:
        with missing_changes(proxy, keeping, keys):
            keys.put(b"counter", b"5")
        lock(file, fcntl.LOCK_EX)
        with outage(proxy):
            assert read(keeping.at("counter")) == b"5"


def test_no_update_is_lost_after_a_listing_that_has_outlasted_an_outage(proxy, keeping, keys):
    """The listing is from the older offline cache. The counter's name comes after the kernel's first request."""
    keys.put_all([b"a%d" % n for n in range(500)])
    assert read(keeping.linearizable("a499")) and read(keeping.at("counter")) == b"1"
    keeping.wait_idle()
    with os.scandir(keeping.path) as entries:
        with outdated_offline_cache(proxy, keeping, keys), outage(proxy):
            next(entries)
        keeping.wait_idle()
        assert "counter" in [entry.name for entry in entries]
    with open(keeping.at("counter"), "r+b") as file:
        increment(file, fcntl.flock)
    assert keys.get(b"counter") == b"6"


def test_a_holder_reads_an_offline_cache_that_has_passed_its_lock_without_progress(alone, proxy, keys, mount_on, tmp_path):
    """In a busy tree, a later event shows that the watch has reached the lock."""
    keys.put(b"lock", b"")
    keys.put(b"app/limit", b"10")
    mount = mount_on(alone, f"keep={tmp_path}/kept", source=proxy.url)
    mount.wait_idle()
    with open(mount.at("lock"), "rb") as file, concurrent.futures.ThreadPoolExecutor(1) as pool:
        proxy.passes = "content"
        locking = pool.submit(fcntl.flock, file, fcntl.LOCK_SH)
        wait_until("the lock is granted", lambda: keys.put(b"counter", b"2") and locking.done())
        with outage(proxy):
            proxy.passes = None
            assert read(mount.at("app/limit")) == b"10"


@each_lock
@pytest.mark.parametrize("is_renamed", [False, True], ids=["in place", "in a renamed directory"])
def test_a_holder_finds_a_name_that_was_created_unnoticed(proxy, mount, keys, lock, is_renamed):
    """The kernel remembers an absent name for 5 seconds."""
    os.mkdir(mount.at("old" if is_renamed else "app"))
    mount.wait_idle()
    with open(mount.at("counter"), "r+b") as file:
        assert not os.path.exists(mount.at("old/done" if is_renamed else "app/done"))
        if is_renamed:
            os.rename(mount.at("old"), mount.at("app"))
            os.mkdir(mount.at("old"))
            assert not os.path.exists(mount.at("old/done"))  # the same key, in another directory
        with missing_changes(proxy, mount, keys):
            keys.put(b"app/done", b"")
        lock(file, fcntl.LOCK_EX)
        assert os.path.exists(mount.at("app/done"))


@contextlib.contextmanager
def script(mount, claim, command):
    """Yields a shell that has run `claim` in its own process group, and runs `command` after a line of input."""
    words = ["sh", "-c", f"{claim} && echo won && read -r _ && {command}"]
    with subprocess.Popen(words, cwd=mount.path, stdin=subprocess.PIPE, stdout=subprocess.PIPE, bufsize=0, start_new_session=True) as shell:
        assert shell.stdout.readline() == b"won\n"
        yield shell


@pytest.mark.parametrize("claim", ["mkdir claim", "ln -sT me claim", "(set -C; echo me >claim)"], ids=["mkdir", "symlink", "O_EXCL"])
def test_the_winner_of_a_name_reads_no_offline_cache_from_before_it(proxy, keeping, keys, claim):
    """The process that has won has exited. Other programs still read the cache."""
    with outdated_offline_cache(proxy, keeping, keys), script(keeping, claim, "cat counter") as shell:
        with outage(proxy):
            assert read(keeping.at("counter")) == b"1"
            shell.stdin.write(b"\n")
            wait_until("the read waits", lambda: shell.poll() is not None or "requests" in keeping.pending())
        assert shell.communicate(timeout=WAIT_SECONDS)[0] == b"5"


@pytest.mark.parametrize(
    "claim, command, expected",
    [("mkdir claim && rmdir claim", "cat counter", b"1"), ("mkdir own && echo 2 >own/f", "cat own/f && ls own", b"2\nf\n")],
    ids=["after the name is gone", "its own writes"],
)
def test_what_a_winner_still_reads_from_an_older_offline_cache(proxy, keeping, keys, claim, command, expected):
    with outdated_offline_cache(proxy, keeping, keys), script(keeping, claim, command) as shell, outage(proxy):
        assert shell.communicate(b"\n", timeout=WAIT_SECONDS)[0] == expected


def test_a_winner_reads_an_offline_cache_that_lacks_only_the_events_of_its_own_writes(proxy, keeping):
    proxy.passes = "content"
    with script(keeping, "mkdir one two", "cat counter && ls") as shell, outage(proxy):
        assert shell.communicate(b"\n", timeout=WAIT_SECONDS)[0].split() == [b"1counter", b"lock", b"one", b"two"]
