# SPDX-License-Identifier: Apache-2.0
"""With -o keep, -o max_staleness counts from when the offline cache was last current, also after a boot without the store."""

import errno

import gateway
import mounts
import programs
import pytest
from conftest import PATIENT, read, refusal, wait_until, write

HOUR, DAY = 3600, 86400
LIMIT = f"max_staleness={DAY}"
SOON = ["delayed-invalidations"]
UNAVAILABLE = 14  # a gRPC code


@pytest.fixture
def keep(request, alone, raftfs, prefix, tmp_path, virtual_clock):
    """The option for an offline cache that has the file "f" and is current now. The store is stopped."""
    release = getattr(request, "param", None)
    program = programs.copy_for_all(programs.peer(f"raftfs-{release}"), tmp_path / "raftfs") if release else raftfs
    option = f"keep={tmp_path}/kept"
    with mounts.Mount(program, alone.client_url, [f"prefix={prefix}", option, PATIENT], clock=virtual_clock) as mount:
        write(mount.at("f"), b"kept")
        mount.wait_idle(ignore=SOON)
    alone.stop()
    return option


def error_of(mount):
    return refusal(lambda: read(mount.at("f")))


@pytest.mark.parametrize("keep", [None, pytest.param("8b91541", marks=pytest.mark.full)], indirect=True)
def test_a_cache_that_is_too_old_is_not_served(alone, keep, mount_on, virtual_clock):
    virtual_clock.set_wall_ahead(30 * DAY)
    for _ in range(2):  # a start without the store does not make the cache younger
        mount = mount_on(alone, keep, LIMIT)
        assert error_of(mount) == errno.ESTALE and "offline cache is older than" in mount.log()
        mount.close()
    mount = mount_on(alone, keep, LIMIT)
    alone.start()
    wait_until("the store confirms the data", lambda: not error_of(mount))


def test_an_old_cache_does_not_delay_a_start_with_the_store(alone, keep, mount_on, virtual_clock):
    virtual_clock.set_wall_ahead(30 * DAY)
    alone.start()
    mount = mount_on(alone, keep, LIMIT)
    assert read(mount.at("f")) == b"kept" and "staleness" not in mount.log()


def test_a_cache_is_served_for_the_rest_of_the_limit(alone, keep, mount_on, virtual_clock):
    virtual_clock.set_wall_ahead(DAY - HOUR)
    mount = mount_on(alone, keep, LIMIT)
    assert read(mount.at("f")) == b"kept"
    virtual_clock.set_wall_ahead(0)  # setting the clock back gains no time
    virtual_clock.advance(HOUR)
    wait_until("the cache is too old", lambda: error_of(mount) == errno.ESTALE)


def test_the_age_follows_a_clock_that_is_corrected_after_the_boot(alone, keep, mount_on, virtual_clock):
    virtual_clock.set_wall_ahead(-365 * DAY)
    mount = mount_on(alone, keep, LIMIT)
    assert error_of(mount) == errno.ESTALE and "clock went back" in mount.log()
    for ahead, error in (HOUR, None), (2 * DAY, errno.ESTALE):
        virtual_clock.set_wall_ahead(ahead)
        virtual_clock.advance(5)
        wait_until("the mount notices the correction", lambda error=error: error_of(mount) == error)


def test_a_watch_without_a_new_copy_does_not_confirm_the_old_one(alone, keep, mount_on, virtual_clock):
    virtual_clock.set_wall_ahead(30 * DAY)
    alone.start()
    with gateway.Gateway(alone.client_port) as proxy, proxy.refusing("KV/Range", UNAVAILABLE, "no copy"):
        mount = mount_on(alone, keep, LIMIT, "timeout=0.5", source=proxy.url)
        wait_until("the copy has begun", lambda: "offline_cache_copy_failed" in mount.log())
    alone.stop()
    assert error_of(mount)
