# SPDX-License-Identifier: Apache-2.0
"""A slow call, for which the kernel holds the lock of a directory, does not keep the mount stale."""

import concurrent.futures
import errno
import os
import select

import mounts
from call_counts import CountingProxy
from conftest import read, refusal, wait_until
from stalls import blocked_invalidation


def test_other_directories_stay_current(store, mount_on, keys, clock):
    keys.put_all([b"d/removed", b"d/changed"])
    with CountingProxy(store.leader().client_port, clock) as proxy:
        mount = mount_on(None, "timeout=3600", source=proxy.url, clock=clock)
        mount.wait_idle()
        assert read(mount.at("d/removed")) == read(mount.at("d/changed"))
        with open(mount.at(".watch/d/changed"), "rb", buffering=0) as lines, blocked_invalidation(mount, proxy, keys):
            keys.delete(b"slow/old")
            keys.delete(b"d/removed")
            keys.put(b"d/changed", b"longer")
            wait_until("the removal is seen", lambda: not os.path.exists(mount.at("d/removed")))
            wait_until("the change is seen", lambda: os.stat(mount.at("d/changed")).st_size == len(b"longer"))
            wait_until("health reports it", lambda: clock.advance(0.5) or read(mount.at(".status/health")) == b"behind\n")
            wait_until("the change is reported", lambda: select.select([lines], [], [], 0)[0])
        mount.wait_idle()
        assert not os.path.exists(mount.at("slow/old"))
        wait_until("the mount is healthy", lambda: read(mount.at(".status/health")) == b"ok\n")


def test_a_rename_that_loses_every_race_releases_its_directory(raftfs, store, keys, prefix, clock):
    """Each attempt takes a second on the mount's clock."""

    class OvertakingProxy(CountingProxy):
        def _pass_frame(self, server, frame, kind, stream):
            if b"a line" in frame:
                keys.put(b"log", b"a line")
                clock.advance(1)
            super()._pass_frame(server, frame, kind, stream)

    keys.put(b"log", b"a line")
    with (
        OvertakingProxy(store.leader().client_port, clock) as proxy,
        mounts.Mount(raftfs, proxy.url, [f"prefix={prefix}"], clock=clock) as mount,
    ):
        assert refusal(lambda: os.rename(mount.at("log"), mount.at("log.1"))) == errno.EAGAIN
    assert keys.version(b"log") <= 12 and list(keys.all()) == [b"log"]


def test_a_slow_rename_holds_back_no_other_change(store, mount_on, keys, clock):
    keys.put(b"slow/f", b"a long upload")
    keys.put_all([b"d/removed", b"d/other"])
    with CountingProxy(store.leader().client_port, clock) as proxy, concurrent.futures.ThreadPoolExecutor(1) as pool:
        mount = mount_on(None, "timeout=3600", source=proxy.url, clock=clock)
        mount.wait_idle()
        os.stat(mount.at("d/removed"))
        with proxy.holding(containing=b"a long upload") as wait_held:
            call = pool.submit(os.rename, mount.at("slow/f"), mount.at("slow/g"))
            wait_held()
            keys.delete(b"d/removed")
            wait_until("the removal is seen", lambda: clock.advance(0.5) or not os.path.exists(mount.at("d/removed")))
        call.result()
        assert read(mount.at("slow/g")) == b"a long upload"
