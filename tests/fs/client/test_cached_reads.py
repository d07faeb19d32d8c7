# SPDX-License-Identifier: Apache-2.0
"""What a mount has cached stays readable while the store is away, whatever else programs try. Kernels differ in what they drop."""

import errno
import os

import kv
import pytest
from conftest import read, refusal, sh, wait_until

FILES = {"app/limit": b"10\n", "app/db/host": b"a\n"}
ATTEMPTS = [
    "mkdir -p app/db",
    "mkdir app/new",
    "mkdir app/limit",
    "ln -s x app/limit",
    "echo 20 > app/limit",
    "echo 20 >> app/limit",
    "exec 3< app/limit; echo 20 > app/limit",
    "touch app/limit",
    "chmod 700 app app/limit",
    "rm app/limit",
    "rmdir app/db",
    "mv app/db/host app/limit",
    "mv app/db app/moved",
    "ls -l app",
    "cat .linearizable/app/limit",
    "flock -n app/limit true",
]


def contents(mount):
    return {name: refusal(lambda name=name: read(mount.at(name))) or read(mount.at(name)) for name in FILES}


@pytest.fixture
def cached(alone, mount_on, prefix):
    """cached(*options) returns a mount that has read FILES. Their directories have no marker."""

    def start(*options):
        with alone.channel() as channel:
            for name, value in (FILES | {"app/other": b""}).items():
                kv.put(channel, (prefix + name).encode(), value)
        mount = mount_on(alone, "timeout=0.3", *options)
        mount.wait_idle()
        assert contents(mount) == FILES
        return mount

    return start


@pytest.mark.parametrize("outage", ["stopped", pytest.param("silent", marks=pytest.mark.full)])
@pytest.mark.parametrize("options", [[], pytest.param(["default_permissions", "inotify"], marks=pytest.mark.full)], ids=",".join)
def test_failed_calls_leave_the_cache_readable(alone, cached, virtual_clock, outage, options):
    mount = cached(*options)
    if outage == "stopped":
        alone.stop()
    else:
        virtual_clock.paused.add(alone.process.pid)
        alone.pause()
    for attempt in ATTEMPTS:
        sh(attempt, cwd=mount.path, check=False)
        assert contents(mount) == FILES, attempt
    assert refusal(lambda: os.stat(mount.linearizable("app/limit"))) in (errno.EHOSTUNREACH, errno.ETIMEDOUT)


@pytest.mark.parametrize("deleted", ["app/other", "app/db/host"])
def test_a_deletion_before_the_outage_affects_only_its_own_names(alone, cached, prefix, deleted):
    mount = cached()
    with alone.channel() as channel:
        kv.delete(channel, (prefix + deleted).encode())
    mount.wait_idle()
    alone.stop()
    assert read(mount.at("app/limit")) == b"10\n"
    assert not os.path.exists(mount.at(deleted)) and os.path.exists(mount.at("app/db")) == (deleted == "app/other")


def test_nothing_is_served_beyond_max_staleness(alone, cached, virtual_clock):
    mount = cached("max_staleness=60")
    alone.stop()
    sh("mkdir -p app", cwd=mount.path)
    assert contents(mount) == FILES
    virtual_clock.advance(60)
    wait_until("the reads fail", lambda: contents(mount) == dict.fromkeys(FILES, errno.ESTALE))
