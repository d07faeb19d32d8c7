# SPDX-License-Identifier: Apache-2.0
# ruff: noqa: F811
"""A directory is renamed while local programs write in it. After EXDEV, mv(1) would copy the files and lose the later writes."""

import contextlib
import errno
import os
import threading

import mounts
import pytest
from call_counts import CountingProxy
from conftest import WAIT_SECONDS, meanwhile, read, refusal, sh, wait_until
from file_calls import exchange
from late_events import keys, opened  # noqa: F401
from stalls import one_thread, start

WRITERS = 8


def append(fd, name, line):
    with open(os.open(name, os.O_WRONLY | os.O_APPEND, dir_fd=fd), "wb", buffering=0) as file:
        assert file.write(line) == len(line)


def empty(fd, name):
    os.close(os.open(name, os.O_WRONLY | os.O_CREAT | os.O_TRUNC, dir_fd=fd))


def test_mv_keeps_every_acknowledged_line(mount):
    sh(f"mkdir job; cd job; touch $(seq -f log%g 0 {WRITERS - 1})", cwd=mount.path)
    with contextlib.ExitStack() as files:
        job = files.enter_context(opened(mount.at("job")))
        logs = [files.enter_context(open(mount.at(f"job/log{n}"), "ab", buffering=0)) for n in range(WRITERS)]
        with meanwhile(*[lambda log=log: log.write(b"line\n") for log in logs], lambda: empty(job, "alive")) as written:
            wait_until("all programs write", lambda: all(written))
            sh("mv job done", cwd=mount.path)
            before = [len(sizes) for sizes in written]
            wait_until("all programs go on", lambda: all(len(sizes) > count for sizes, count in zip(written, before, strict=True)))
    assert [len(read(mount.linearizable(f"done/log{n}"))) for n in range(WRITERS)] == [sum(sizes) for sizes in written[:WRITERS]]
    assert os.listdir(mount.linearizable()) == ["done"]


def rename_job(mount):
    os.rename(mount.at("job"), mount.at("done"))


def exchange_job(mount):
    os.mkdir(mount.at("done"))
    exchange(mount, "done", "job")


@pytest.mark.parametrize("move", [rename_job, exchange_job], ids=["rename", "exchange"])
def test_new_writes_and_opens_wait_for_the_rename(store, mount_on, clock, move):
    has_read_names = threading.Event()

    class Proxy(CountingProxy):
        def _pass_frame(self, server, frame, kind, stream):
            super()._pass_frame(server, frame, kind, stream)
            if b"/job/" in frame and b"/done/" in frame:
                has_read_names.set()

    with contextlib.ExitStack() as stack:
        proxy = stack.enter_context(contextlib.closing(Proxy(store.leader().client_port, clock)))
        mount = mount_on(None, source=proxy.url, clock=clock)
        sh("mkdir job; touch job/slow job/log; echo old >job/alive", cwd=mount.path)
        mount.counters()  # the first lookup of .status would wait for the rename
        job, log = stack.enter_context(opened(mount.at("job"))), stack.enter_context(open(mount.at("job/log"), "ab", buffering=0))
        appender, mover, writer, opener = (stack.enter_context(one_thread()) for _ in range(4))
        with proxy.holding(containing=b"a slow line") as wait_held:
            calls = [appender.submit(append, job, "slow", b"a slow line")]
            wait_held()
            calls.append(mover.submit(move, mount))
            assert has_read_names.wait(WAIT_SECONDS)
            mount.pending()  # its response follows that of the rename's read
            calls += [start(writer, mount, log.write, b"later"), start(opener, mount, empty, job, "alive")]
            assert read(f"/proc/self/fd/{job}/alive") == b"old\n"
            mount.pending()
            assert not any(call.done() for call in calls)
        for call in calls:
            call.result(WAIT_SECONDS)
    assert [read(mount.linearizable("done", name)) for name in ("slow", "log", "alive")] == [b"a slow line", b"later", b""]


def test_a_rename_that_runs_out_of_time_is_busy_and_fails_no_write(raftfs, alone, keys, prefix, virtual_clock):
    """One append keeps losing races with another client, which the default timeout allows for minutes."""
    has_lost, may_win = threading.Event(), threading.Event()

    class OvertakingProxy(CountingProxy):
        def _pass_frame(self, server, frame, kind, stream):
            if b"a slow line" in frame and not may_win.is_set():
                keys.put(b"job/slow", b"")
                has_lost.set()
            super()._pass_frame(server, frame, kind, stream)

    with (
        OvertakingProxy(alone.client_port, virtual_clock) as proxy,
        mounts.Mount(raftfs, proxy.url, [f"prefix={prefix}"], clock=virtual_clock) as mount,
        one_thread() as appender,
    ):
        sh("mkdir job; touch job/slow job/log", cwd=mount.path)
        with opened(mount.at("job")) as job, meanwhile(lambda: append(job, "log", b"x") or virtual_clock.sleep(0.1)) as (written,):
            slow = appender.submit(append, job, "slow", b"a slow line")
            assert has_lost.wait(WAIT_SECONDS)
            error = refusal(lambda: rename_job(mount))
            may_win.set()
            slow.result(WAIT_SECONDS)
        assert error == errno.EBUSY
        assert "repeat the rename" in mount.last_error()["remedy"]
    assert keys.all() == {b"job/": b"", b"job/slow": b"a slow line", b"job/log": b"x" * len(written)}
