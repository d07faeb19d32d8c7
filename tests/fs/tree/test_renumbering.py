# SPDX-License-Identifier: Apache-2.0
"""A file gets a new inode number when an overwrite leaves a reader behind, because programs reopen a file only then."""

import contextlib
import errno
import fcntl
import os
import sqlite3
import subprocess
import threading

import pytest
from call_counts import CountingProxy
from conftest import read, refusal, sh, wait_until, write
from late_events import opened
from stalls import one_thread
from timers import catch_up

READER_SECONDS = 1


@pytest.fixture
def mount(store, mount_on, clock):
    with clock.slowed(30):
        yield mount_on(store.followers()[0], "allow_other", clock=clock)


def number(path):
    return os.stat(path).st_ino


def overwrite(mount, there, content, name="f"):
    write(there.at(name), content)
    catch_up(mount)


def age_readers(mount):
    mount.clock.advance(2 * READER_SECONDS)
    mount.counters()


@contextlib.contextmanager
def following(path, output):
    """Yields a function that waits for a line in the output of tail -F."""
    with open(output, "wb") as sink, subprocess.Popen(["tail", "-F", "-s", "0.02", path], stdout=sink, stderr=subprocess.DEVNULL) as tail:
        try:
            yield lambda line: wait_until(f"tail prints {line}", lambda: line in read(output).splitlines())
        finally:
            tail.kill()


@pytest.mark.parametrize("writer", ["this mount", "another mount"])
def test_tail_follows_a_truncated_log(mount, there, tmp_path, writer):
    where = mount.path if writer == "this mount" else there.path
    sh("echo the first line >log", cwd=where)
    catch_up(mount)
    with following(mount.at("log"), tmp_path / "output") as wait_for:
        wait_for(b"the first line")
        for line in ("second", "third"):
            sh(f"truncate -s 0 log; echo {line} >>log", cwd=where)
            wait_until("the reader is old enough", lambda line=line: age_readers(mount) or line.encode() in read(tmp_path / "output"))
        sh("echo fourth >>log", cwd=where)
        wait_until("it follows appends", lambda: age_readers(mount) or b"fourth" in read(tmp_path / "output"))
    assert read(tmp_path / "output") == b"the first line\nsecond\nthird\nfourth\n"


def test_tail_that_began_beside_a_writer_follows_its_truncated_log(mount, tmp_path):
    with open(mount.at("log"), "ab", buffering=0) as log:
        log.write(b"the first line\n")
        with following(mount.at("log"), tmp_path / "output") as wait_for:
            wait_for(b"the first line")
            age_readers(mount)
            os.truncate(mount.at("log"), 0)
            for line in (b"second", b"third"):
                log.write(line + b"\n")
                wait_for(line)
    assert read(tmp_path / "output") == b"the first line\nsecond\nthird\n"


@pytest.mark.parametrize(("content", "printed"), [("new", "new\n"), ("equal", ""), ("first, and more", " and more\n")])
def test_tail_that_began_beside_a_writer_follows_an_overwrite_as_on_a_disk(mount, there, tmp_path, content, printed):
    with contextlib.ExitStack() as stack:
        with open(mount.at("log"), "ab", buffering=0) as log:
            log.write(b"first\n")
            wait_for = stack.enter_context(following(mount.at("log"), tmp_path / "output"))
            wait_for(b"first")
        overwrite(mount, there, f"{content}\n".encode(), "log")
        if printed:
            wait_for(printed[:-1].encode())
        for line in ("second", "third"):
            sh(f"echo {line} >>log", cwd=there.path)
            wait_for(line.encode())
    assert (tmp_path / "output").read_text() == f"first\n{printed}second\nthird\n"


def test_a_reader_that_asks_for_the_size_before_its_end_keeps_its_revision(mount, there):
    with open(mount.at("f"), "ab", buffering=0) as writer:
        writer.write(b"old")
        with opened(mount.at("f")) as fd:
            assert os.read(fd, 1) == b"o"
            overwrite(mount, there, b"new and longer")
            os.fstat(fd)
            assert [os.read(fd, 99) for _ in range(3)] == [b"ld", b"", b""]


def test_the_first_check_of_a_reader_left_behind_finds_the_new_number(mount, there):
    """nginx checks a cached descriptor once a minute. With the old number, it serves the old content at the new length until then."""
    overwrite(mount, there, b"old")
    with opened(mount.at("f")) as fd:
        age_readers(mount)
        before = os.fstat(fd).st_ino
        with mount.clock.slowed(5):
            write(mount.at("f"), b"longer")
            assert number(mount.at("f")) != before


def test_only_a_file_with_a_reader_left_behind_gets_a_new_number(mount, there):
    for name in ("f", "appended", "closed"):
        overwrite(mount, there, b"old", name)
    with opened(mount.at("f")) as fd, opened(mount.at("appended")):
        listed = {entry.name: entry.inode() for entry in os.scandir(mount.path)}
        sh("echo new >f; echo new >>appended; echo new >closed", cwd=there.path)
        catch_up(mount)
        age_readers(mount)
        assert [name for name in listed if number(mount.at(name)) != number(there.at(name))] == ["f"]
        assert (os.fstat(fd).st_ino, os.pread(fd, 9, 0)) == (listed["f"], b"old")
        renumbered = number(mount.at("f"))
        overwrite(mount, there, b"newer")
        with opened(mount.at("f")) as new:
            assert os.fstat(new).st_ino == number(mount.at("f")) == renumbered
        catch_up(mount)
        assert {entry.name: entry.inode() for entry in os.scandir(mount.path)} == listed | {"f": renumbered}


def test_a_passing_reader_changes_no_number(mount, there):
    overwrite(mount, there, b"old")
    with mount.clock.slowed(1000), opened(mount.at("f")) as fd:
        write(mount.at("f"), b"new")
        assert number(mount.at("f")) == os.fstat(fd).st_ino


def test_the_number_does_not_change_during_a_copy(mount, there):
    """cp rejects a file whose number changes between its stat(2) and its fstat(2)."""

    def begin_copy():
        return number(mount.at("f"))

    def end_copy():
        with opened(mount.at("f")) as fd:
            return os.fstat(fd).st_ino

    overwrite(mount, there, b"old")
    with opened(mount.at("f")), one_thread() as cp, one_thread() as ls:
        age_readers(mount)
        first = cp.submit(begin_copy).result()
        with mount.clock.slowed(10_000):
            write(mount.at("f"), b"new")
            assert cp.submit(end_copy).result() == first
            mount.clock.advance(0.06)
            assert cp.submit(begin_copy).result() == first
            mount.clock.advance(0.06)
            assert ls.submit(end_copy).result() == cp.submit(end_copy).result() == first
            assert number(mount.at("f")) != first


def test_the_number_does_not_change_while_a_copy_waits_for_the_store(store, mount_on, clock):
    """cp looks up its target between its stat(2) and its open(2) of the source."""
    with contextlib.closing(CountingProxy(store.leader().client_port, clock)) as proxy:
        mount = mount_on(None, "allow_other", source=proxy.url, clock=clock)
        write(mount.at("f"), b"old")
        catch_up(mount)
        with opened(mount.at("f")), one_thread() as cp:
            age_readers(mount)
            with clock.slowed(10_000):
                write(mount.at("f"), b"new")
                with proxy.holding(containing=b"the-target") as wait_held:
                    copy = cp.submit(sh, "cp --no-target-directory f the-target", cwd=mount.path)
                    wait_held()
                    clock.advance(0.3)
                    mount.counters()
                copy.result()
        assert read(mount.at("the-target")) == b"new"


@pytest.mark.parametrize("keeper", ["writer", "flock", "fcntl"])
def test_the_number_stays_for_a_writer_or_a_lock(mount, there, keeper):
    overwrite(mount, there, b"old")
    with opened(mount.at("f")) as reader:
        before = os.fstat(reader).st_ino
        with open(mount.at("f"), "r+b" if keeper == "writer" else "rb") as file:
            if keeper != "writer":
                (fcntl.flock if keeper == "flock" else fcntl.lockf)(file, fcntl.LOCK_SH)
            overwrite(mount, there, b"new")
            age_readers(mount)
            assert number(mount.at("f")) == os.fstat(file.fileno()).st_ino == before
        wait_until("the number changes after the close", lambda: number(mount.at("f")) != before)


def test_locks_through_two_numbers_have_two_owners(mount, there):
    overwrite(mount, there, b"old")
    with opened(mount.at("f")) as old:
        overwrite(mount, there, b"new")
        age_readers(mount)
        with open(mount.at("f"), "r+b") as new, open(there.at("f"), "r+b") as remote:
            assert os.fstat(new.fileno()).st_ino != os.fstat(old).st_ino
            fcntl.lockf(new, fcntl.LOCK_EX)
            assert refusal(lambda: fcntl.lockf(old, fcntl.LOCK_SH | fcntl.LOCK_NB)) == errno.EAGAIN
            os.close(os.dup(old))
            assert refusal(lambda: fcntl.lockf(remote, fcntl.LOCK_SH | fcntl.LOCK_NB)) == errno.EAGAIN


@pytest.mark.parametrize("first", ["idle reader", "reader", "writer"])
def test_sqlite_keeps_every_row_with_several_connections_in_one_process(mount, there, first):
    """A connection takes a lock only at its first statement."""

    def connect(where, mode="rw"):
        address = f"file:{where.at('db')}?mode={mode}"
        return stack.enter_context(contextlib.closing(sqlite3.connect(address, timeout=0, uri=True, isolation_level=None)))

    with contextlib.ExitStack() as stack:
        remote = connect(there, "rwc")
        remote.execute("create table t(a)")
        catch_up(mount)
        old = connect(mount, "rw" if first == "writer" else "ro")
        if first != "idle reader":
            old.execute("select * from t").fetchall()
        remote.execute("insert into t values (1)")
        catch_up(mount)
        age_readers(mount)
        new = connect(mount)
        new.execute("begin immediate")
        new.execute("insert into t values (2)")
        assert old.execute("select * from t").fetchall() == [(1,)]
        with pytest.raises(sqlite3.OperationalError, match="locked"):
            remote.execute("insert into t values (0)")
        new.execute("commit")
        (old if first == "writer" else new).execute("insert into t values (3)")
        assert remote.execute("select * from t").fetchall() == old.execute("select * from t").fetchall() == [(1,), (2,), (3,)]


def test_sqlite_sees_new_rows_under_the_lock_of_a_connection_whose_thread_has_ended(mount, there):
    def connect(where):
        return stack.enter_context(contextlib.closing(sqlite3.connect(where.at("db"), isolation_level=None, check_same_thread=False)))

    with contextlib.ExitStack() as stack:
        remote = connect(there)
        remote.execute("create table t(a)")
        catch_up(mount)
        with one_thread() as thread:
            locker, thread_id = thread.submit(connect, mount).result(), thread.submit(threading.get_native_id).result()
        wait_until("the thread has ended", lambda: not os.path.exists(f"/proc/{thread_id}"))
        reader = stack.enter_context(contextlib.closing(sqlite3.connect(f"file:{mount.at('db')}?mode=ro", uri=True)))
        assert reader.execute("select * from t").fetchall() == []
        remote.execute("insert into t values (1)")
        locker.execute("begin immediate")
        assert reader.execute("select * from t").fetchall() == [(1,)]
