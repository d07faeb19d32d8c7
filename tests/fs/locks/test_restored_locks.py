# SPDX-License-Identifier: Apache-2.0
"""After a restore, a lock or a lease is held exactly if its holder and the restored store agree on that."""

import concurrent.futures
import contextlib
import errno
import fcntl
import os

import pytest
from conftest import read, refusal, wait_until, write
from restoring import BACKUP, BUMPED, COPY, lossy, methods  # noqa: F401

TRY = fcntl.LOCK_EX | fcntl.LOCK_NB


@pytest.fixture
def two(lossy, mount_on):  # noqa: F811
    """Two mounts with the files a, b and data. This process is a separate lock owner on each."""
    made = [mount_on(lossy.node) for _ in range(2)]
    for name in "a", "b", "data":
        write(made[0].at(name), b"x")
    made[1].wait_idle(ignore=["delayed-invalidations"])
    return made


@pytest.fixture
def opened():
    with contextlib.ExitStack() as files:
        yield lambda mount, name: files.enter_context(open(mount.at(name), "r+b", buffering=0))


def restore(store, *mounts):
    """Restores the store beyond its last revision, and waits until the mounts have verified their locks."""
    last = store.revision()
    store.lose()
    with store.restoring():
        store.advance_to(last + 1)
    for mount in mounts:
        wait_until("the mount works", lambda mount=mount: not refusal(lambda: read(mount.linearizable("data"))))


@pytest.mark.parametrize("how", methods(BUMPED, COPY))
def test_a_lock_that_was_released_after_the_backup_is_free_and_one_that_is_still_held_stays(lossy, two, opened):  # noqa: F811
    kept, released = opened(two[0], "a"), opened(two[0], "b")
    fcntl.flock(kept, fcntl.LOCK_EX)
    fcntl.flock(released, fcntl.LOCK_EX)
    lossy.save()
    fcntl.flock(released, fcntl.LOCK_UN)
    restore(lossy, *two)
    wait_until("the released lock is gone", lambda: len(lossy.lock_values()) == 1)
    assert refusal(lambda: fcntl.flock(opened(two[1], "a"), TRY)) == errno.EWOULDBLOCK
    fcntl.flock(opened(two[1], "b"), TRY)
    write(two[0].at("data"), b"under the lock")
    assert "mount.lock_lost" not in two[0].log()


@pytest.mark.parametrize("how", methods())
def test_a_lock_that_was_taken_after_the_backup_is_lost(lossy, two, opened):  # noqa: F811
    """The session is in the backup, so its renewals go on."""
    fcntl.flock(opened(two[0], "a"), fcntl.LOCK_EX)
    lossy.save()
    fcntl.flock(opened(two[0], "b"), fcntl.LOCK_EX)
    restore(lossy, *two)
    assert two[0].log().count("mount.lock_lost") == 1
    assert refusal(lambda: write(two[0].at("data"), b"fenced")) == errno.ENOLCK
    fcntl.flock(opened(two[1], "b"), TRY)


@pytest.mark.parametrize("how", methods(BACKUP))
def test_a_lock_that_was_still_waiting_in_the_backup_is_lost(lossy, two, opened):  # noqa: F811
    """The first holder has unmounted, so its entry stays in the restored store until its lease ends."""
    first, second = opened(two[0], "a"), opened(two[1], "a")
    fcntl.flock(first, fcntl.LOCK_EX)
    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        waiting = pool.submit(fcntl.flock, second, fcntl.LOCK_EX)
        wait_until("it waits", lambda: len(lossy.lock_values()) == 2)
        lossy.save()
        first.close()
        waiting.result()
    two[0].close()
    restore(lossy, two[1])
    assert refusal(lambda: write(two[1].at("data"), b"fenced")) == errno.ENOLCK
    assert read(two[1].linearizable("data")) == b"x"


@pytest.mark.parametrize("how", methods())
def test_a_waiter_gets_its_lock_after_the_restore(lossy, two, opened):  # noqa: F811
    first, second = opened(two[0], "a"), opened(two[1], "a")
    fcntl.flock(first, fcntl.LOCK_EX)
    lossy.save()
    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        waiting = pool.submit(fcntl.flock, second, fcntl.LOCK_EX)
        wait_until("it waits", lambda: len(lossy.lock_values()) == 2)
        restore(lossy, *two)
        wait_until("it waits again", lambda: len(lossy.lock_values()) == 2)
        assert not waiting.done()
        first.close()
        waiting.result()


@pytest.mark.parametrize("how", methods(COPY))
def test_byte_ranges_that_changed_after_the_backup(lossy, two, opened):  # noqa: F811
    """A range that was unlocked is free again, and a lock that has grown is lost."""
    shrunk, grown = opened(two[0], "a"), opened(two[1], "b")
    fcntl.lockf(shrunk, fcntl.LOCK_EX, 10, 0)
    fcntl.lockf(grown, fcntl.LOCK_EX, 1, 0)
    lossy.save()
    fcntl.lockf(shrunk, fcntl.LOCK_UN, 5, 5)
    fcntl.lockf(grown, fcntl.LOCK_EX, 1, 1)
    restore(lossy, *two)
    wait_until(lambda: f"one lock is left: {lossy.lock_values()}", lambda: lossy.lock_values() == [b"held x0-4"])
    fcntl.lockf(shrunk, fcntl.LOCK_EX, 1, 20)
    write(two[0].at("data"), b"under the lock")
    assert refusal(lambda: write(two[1].at("data"), b"fenced")) == errno.ENOLCK


@pytest.mark.parametrize("how", [pytest.param(BACKUP, marks=pytest.mark.full)])
def test_the_holder_of_a_lost_lease_does_not_take_another_of_its_name(lossy, mount_on, opened):  # noqa: F811
    """The new name has the create revision of the lost one."""
    mount = mount_on(lossy.node)
    lossy.save()
    os.mkdir(mount.at(".leases", "job"))
    hold = opened(mount, ".leases/job/hold")
    lossy.lose()
    with lossy.restoring(), contextlib.closing(mount_on(lossy.node)) as other:
        os.mkdir(other.at(".leases", "job"))
        write(other.at(".leases", "job", "ttl"), b"1000\n")
    wait_until("the holder has lost it", lambda: "mount.lease_lost" in mount.log())
    hold.close()
    mount.wait_idle()
    assert read(mount.at(".leases", "job", "ttl")) == b"1000\n"
