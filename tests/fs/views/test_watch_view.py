# SPDX-License-Identifier: Apache-2.0
""".watch/PATH reports every change of PATH to each reader: once, in order, one line per change. A waiting reader blocks no other caller."""

import contextlib
import errno
import os
import resource
import select
import shutil
import signal
import subprocess
import sys
import threading

import h2c
import pytest
import servers
import tiers
from conftest import SHELL_SECONDS, WAIT_SECONDS, Keys, read, sh, wait_until, write
from timers import catch_up, wait_blocked
from views.watch_files import is_quiet, opened, read_lines

READERS_MAX = 1024
CHANGES = tiers.size(70, 1000)
COMPACT = "/etcdserverpb.KV/Compact"


class WatchReader:
    """A shell script that reads a file below .watch, and echoes each line."""

    def __init__(self, mount, name, shell="bash"):
        script = 'exec 3< "$0" && echo ready && while read -r rev what path <&3; do printf "%s %s %s\\n" "$rev" "$what" "$path"; done'
        self.process = subprocess.Popen(
            [shell, "-c", script, name], cwd=mount.at(".watch"), stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True
        )
        self._watchdog = threading.Timer(SHELL_SECONDS, self.process.kill)
        self._watchdog.start()
        assert self.process.stdout.readline() == "ready\n"

    def lines(self, count):
        return [self.process.stdout.readline().rstrip("\n") for _ in range(count)]

    def close(self):
        """Kills the script, and returns its remaining output lines."""
        self._watchdog.cancel()
        self.process.kill()
        with self.process:
            return self.process.stdout.read().splitlines()


@contextlib.contextmanager
def following(*where):
    """Yields a WatchReader for each (mount, name, ...). At the end, checks that none has read more lines than the test consumed."""
    followers = []
    try:
        followers += [WatchReader(*place) for place in where]
        yield followers
        mounts = [place[0] for place in where]
        for mount in set(mounts):
            catch_up(mount)
            wait_blocked(mount, mounts.count(mount))  # each script has printed all that it was given
    finally:
        rest = [follower.close() for follower in followers]
    assert rest == [[] for _ in followers]


def expected_lines(keys, since, name):
    """Returns the store's own events for a name after that revision, formatted as lines."""
    return [
        f"{revision} {'delete' if value is None else 'put'} {key.decode()}"
        for revision, key, value in keys.events(since)
        if key == name.encode()
    ]


def change(mount, name, count):
    """Changes the file `count` times. Every seventh change is a removal."""
    for i in range(count):
        if i % 7 == 6:
            os.unlink(mount.at(name))
        else:
            write(mount.at(name), b"%d" % i)


def test_every_change_is_one_line_in_order(keys, two):
    here, there = two
    os.mkdir(here.at("app"))
    wait_until("the directory", lambda: os.path.isdir(there.at("app")))
    since = keys.revision()
    with following((there, "app/limit"), (there, "app/limit", "dash"), (here, "app/limit"), (there, "app/other")) as followers:
        change(here, "app/limit", CHANGES)
        expected = expected_lines(keys, since, "app/limit")
        assert len(expected) == CHANGES
        for follower in followers[:3]:
            assert follower.lines(CHANGES) == expected


def test_a_read_after_a_line_sees_the_reported_change(keys, two):
    """This holds even if the kernel has cached a negative entry or the old content."""
    here, there = two
    since, changes, seen, lines = keys.revision(), tiers.size(70, 300), [], 0
    with opened(there, "f", 0) as fd:
        writer = threading.Thread(target=change, args=(here, "f", changes))
        writer.start()
        while lines < changes:
            text = os.read(fd, 4096)
            lines += text.count(b"\n")
            seen.append((int(text.splitlines()[-1].split()[0]), value_of(there.at("f"))))
        writer.join()
    values = [(revision, value) for revision, name, value in keys.events(since) if name == b"f"]
    for revision, value in seen:
        assert value in [later for at, later in values if at >= revision], revision


def value_of(path):
    """Returns the content, or None if the file does not exist."""
    try:
        return read(path)
    except FileNotFoundError:
        return None


def test_a_shell_loop_reacts(two):
    here, there = two
    script = 'while read -r rev what path; do if [ $what = put ]; then cat "$path"; else echo gone; exit; fi; done < .watch/limit'
    process = subprocess.Popen(["sh", "-c", script], cwd=there.path, stdout=subprocess.PIPE, text=True)
    wait_until("it is open", lambda: os.readlink(f"/proc/{process.pid}/fd/0") == there.at(".watch", "limit"))
    for i in range(tiers.size(5, 20)):
        sh(f"echo {i} > limit", cwd=here.path)
        assert process.stdout.readline() == f"{i}\n"
    os.unlink(here.at("limit"))
    assert process.communicate(timeout=SHELL_SECONDS)[0] == "gone\n"


def test_events_start_after_earlier_writes(mount):
    """A process is not woken by its own write from just before the open."""
    for i in range(tiers.size(10, 30)):
        write(mount.at("f"), b"%d" % i)
        with opened(mount, "f") as fd:
            assert is_quiet(fd)
            os.unlink(mount.at("f"))
            assert [line.split()[1:] for line in read_lines(fd, 1)] == [["delete", "f"]]


def test_a_file_that_shares_its_key_with_a_directory(keys, mount):
    keys.put(b"d/", b"value")
    wait_until("it is there", lambda: os.path.exists(mount.at("d", "%empty")))
    with opened(mount, "d/%empty") as fd:
        os.unlink(mount.at("d", "%empty"))
        keys.put(b"d/", b"new")
        assert [line.split()[1:] for line in read_lines(fd, 2)] == [["delete", "d/%empty"], ["put", "d/%empty"]]


def test_polling(keys, mount):
    with opened(mount, "f") as fd, open(mount.at("other"), "w+b") as other, select.epoll() as epoll:
        epoll.register(fd, select.EPOLLIN)
        assert is_quiet(fd) and select.select([fd], [], [], 0) == ([], [], []) and epoll.poll(0) == []
        assert select.select([other], [other], [], 0) == ([other], [other], []), "any other file is ready"
        for i in range(tiers.size(12, 50)):
            timer = threading.Timer(0.01 * (i % 3), keys.put, (b"f", b"%d" % i))
            timer.start()
            if i % 2:
                assert epoll.poll(WAIT_SECONDS) == [(fd, select.EPOLLIN)]
            else:
                assert select.select([fd], [], [], WAIT_SECONDS) == ([fd], [], [])
            timer.join()
            assert os.read(fd, 4096).endswith(b" put f\n") and is_quiet(fd)


def test_names_that_would_break_a_line(keys, mount):
    names = [
        b"a b",
        b" a ",
        b"new\nline",
        b"new\n7",
        b"tab\t",
        b"back\\slash\\012",
        "größe".encode(),
        b"100%",
        b"nul\0",
        b"both",
        b"both/child",
        b"x" * 300,
        b"a//b",
    ]
    script = 'exec 3< "$0"; echo; read -r rev what path <&3; cat "$(printf "%b" "$path")"'
    for name in names:
        keys.put(name, b"old")
    for name in names:
        path = path_of(mount, keys, name)
        process = subprocess.Popen(["bash", "-c", script, b".watch/" + path], cwd=mount.path, stdout=subprocess.PIPE)
        assert process.stdout.readline() == b"\n"
        keys.put(name, b"new of " + name)
        assert process.communicate(timeout=SHELL_SECONDS)[0] == b"new of " + name, name


def path_of(mount, keys, name):
    """Finds the path of a key by its content. This also ensures that the mount has received the key's last event."""
    keys.put(name, b"which " + name)
    top, found = os.fsencode(mount.path), []

    def look():
        paths = [os.path.join(directory, file) for directory, _, files in os.walk(top) for file in files]
        found.extend(os.path.relpath(path, top) for path in paths if read(path) == b"which " + name)
        return found

    wait_until("it is there", look)
    return found[0]


def test_the_view_mirrors_the_tree(keys, mount):
    keys.put(b"app/limit", b"1")
    keys.put(b"f", b"1")
    wait_until("both are there", lambda: sorted(os.listdir(mount.path)) == ["app", "f"])
    assert sorted(os.listdir(mount.at(".watch"))) == ["app", "f"] and os.listdir(mount.at(".watch", "app")) == ["limit"]
    assert sh("find . -type f; find .watch -type f", cwd=mount.path).stdout.splitlines() == [
        "./app/limit",
        "./f",
        ".watch/app/limit",
        ".watch/f",
    ]
    inodes = {os.stat(mount.at(view, name)).st_ino for view in ("", ".linearizable", ".watch") for name in ("app", "f")}
    assert len(inodes) == 6, "tools take none of them for another"
    with pytest.raises(NotADirectoryError):
        os.stat(mount.at(".watch", "none", "f"))
    assert not os.path.exists(mount.at(".watch", ".watch")) and not os.path.exists(mount.linearizable(".watch"))


def test_the_view_is_read_only(keys, mount):
    keys.put(b"d/f", b"1")
    wait_until("it is there", lambda: os.path.exists(mount.at("d", "f")))
    before = keys.all()
    calls = {
        "open to write": lambda: os.open(mount.at(".watch", "d", "f"), os.O_WRONLY),
        "open to empty": lambda: os.open(mount.at(".watch", "d", "f"), os.O_RDONLY | os.O_TRUNC),
        "create": lambda: os.open(mount.at(".watch", "d", "new"), os.O_WRONLY | os.O_CREAT),
        "truncate": lambda: os.truncate(mount.at(".watch", "d", "f"), 0),
        "touch": lambda: os.utime(mount.at(".watch", "d", "f")),
        "unlink": lambda: os.unlink(mount.at(".watch", "d", "f")),
        "rmdir": lambda: os.rmdir(mount.at(".watch", "d")),
        "rename": lambda: os.rename(mount.at(".watch", "d", "f"), mount.at(".watch", "d", "g")),
        "move out": lambda: os.rename(mount.at(".watch", "d", "f"), mount.at("g")),
        "move in": lambda: os.rename(mount.at("d", "f"), mount.at(".watch", "g")),
    }
    for name, call in calls.items():
        with pytest.raises(OSError) as caught:
            call()
        assert caught.value.errno == errno.EROFS, name
    assert keys.all() == before


LONG = "x" * 200  # so that a few lines overflow a reader's buffer


def test_a_slow_reader_misses_nothing(keys, mount):
    """Events that did not fit in the buffer are fetched from the store again."""
    with opened(mount, LONG) as slow, opened(mount, LONG) as quick:
        since = keys.revision()
        for count in tiers.size((160, 90), (500, 200)):
            for i in range(count):
                keys.put(LONG.encode(), b"%d" % i)
            expected = expected_lines(keys, since, LONG)
            assert read_lines(quick, count) == expected[-count:]
        assert read_lines(slow, len(expected)) == expected and is_quiet(slow) and is_quiet(quick)


def test_a_slow_reader_gets_estale_after_a_compaction(etcd_cluster, mount_on, prefix):
    """The events that did not fit in the buffer have been compacted."""
    keys, mount = Keys(etcd_cluster.leader(), prefix.encode()), mount_on(etcd_cluster.followers()[0])
    with opened(mount, LONG) as fd:
        for i in range(300):
            last = keys.put(LONG.encode(), b"%d" % i)
        wait_until("the mount has heard of it", lambda: read(mount.at(LONG)) == b"299")
        with etcd_cluster.leader().channel() as channel:
            channel.call(COMPACT, h2c.field(1, last) + h2c.field(2, 1))
        assert read(mount.linearizable(LONG)) == b"299"  # ensures that the mount's member has applied the compaction
        with pytest.raises(OSError) as caught:
            read_lines(fd, 300)
        assert caught.value.errno == errno.ESTALE
    with opened(mount, LONG) as fd:
        keys.put(LONG.encode(), b"new")
        assert len(read_lines(fd, 1)) == 1
    keys.close()


WAITER = """
import os, signal, sys
class Signalled(Exception): pass
def handler(*_): raise Signalled()
signal.signal(signal.SIGINT, handler)
fd = os.open(sys.argv[1], os.O_RDONLY)
print('go', flush=True)
try:
    os.read(fd, 1)
except Signalled:
    print('EINTR', flush=True)
"""


@contextlib.contextmanager
def waiter(mount, name="f"):
    """Yields a process that is blocked waiting for an event."""
    others = mount.counters()["blocked_calls"]
    process = subprocess.Popen(
        [sys.executable, "-c", WAITER, mount.at(".watch", name)], stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True
    )
    try:
        assert process.stdout.readline() == "go\n"
        wait_blocked(mount, others + 1)
        yield process
    finally:
        process.kill()
        process.communicate()


def test_a_blocked_reader_can_be_interrupted(mount):
    with waiter(mount) as process:
        process.send_signal(signal.SIGINT)
        assert process.communicate(timeout=WAIT_SECONDS)[0] == "EINTR\n"


def test_a_blocked_reader_can_be_killed(mount):
    with waiter(mount) as killed, waiter(mount) as other:
        killed.kill()
        assert killed.wait(WAIT_SECONDS) == -signal.SIGKILL
        write(mount.at("f"), b"x")
        assert other.wait(WAIT_SECONDS) == 0


def test_the_mount_exits_while_a_reader_is_blocked(mount):
    with waiter(mount) as process:
        assert subprocess.run(["fusermount3", "-u", mount.path], capture_output=True, check=False).returncode != 0, "it is in use"
        mount.process.terminate()
        assert mount.process.wait(WAIT_SECONDS) == 0
        assert os.strerror(errno.ENOTCONN) in process.communicate(timeout=WAIT_SECONDS)[1]


def test_a_lazily_unmounted_mount_still_reports_events(keys, mount):
    """After umount -l, the mount keeps running until the last file is closed."""
    with opened(mount, "f") as fd:
        subprocess.run(["fusermount3", "-u", "-z", mount.path], check=True)
        keys.put(b"f", b"x")
        assert len(read_lines(fd, 1)) == 1
        assert mount.process.poll() is None
    assert mount.process.wait(WAIT_SECONDS) == 0


@contextlib.contextmanager
def many_files(count):
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    if hard != resource.RLIM_INFINITY and hard < count:
        pytest.skip(f"no more than {hard} open files")
    resource.setrlimit(resource.RLIMIT_NOFILE, (max(soft, count), hard))
    try:
        yield
    finally:
        resource.setrlimit(resource.RLIMIT_NOFILE, (soft, hard))


def test_the_number_of_readers_is_limited(keys, mount):
    with many_files(READERS_MAX + 200), contextlib.ExitStack() as stack:
        fds = [stack.enter_context(opened(mount, "f")) for _ in range(READERS_MAX)]
        with pytest.raises(OSError) as caught:
            os.open(mount.at(".watch", "f"), os.O_RDONLY)
        assert caught.value.errno == errno.ENFILE
        keys.put(b"f", b"x")
        assert len({line for fd in fds for line in read_lines(fd, 1)}) == 1
    wait_until("there is room again", lambda: sh("exec 3< .watch/f", cwd=mount.path, check=False).returncode == 0)


CROWD = """
import os, sys, threading
threading.stack_size(256 * 1024)
fd, count = os.open(sys.argv[1], os.O_RDONLY), int(sys.argv[2])
def wait():
    try:
        os.read(fd, 1)
    except OSError as error:
        print(error.errno, flush=True)
for _ in range(count):
    threading.Thread(target=wait).start()
"""


def test_more_reads_than_readers_can_block(mount):
    """One process makes all the blocked calls, and killing it releases them. locks/test_long_queues.py tests their limit."""
    crowd = subprocess.Popen([sys.executable, "-c", CROWD, mount.at(".watch", "f"), str(READERS_MAX + 1)])
    try:
        wait_blocked(mount, READERS_MAX + 1)
    finally:
        crowd.kill()
    assert crowd.wait(WAIT_SECONDS) == -signal.SIGKILL
    with waiter(mount):
        pass


def test_a_reader_resumes_on_another_member(raftd, tmp_path, mount_on, prefix):
    """The mount's member is killed partway through, and then the member that the mount failed over to."""
    with servers.Cluster(raftd, 3, tmp_path) as cluster:
        follower_mount = mount_on(cluster[0], source=",".join(node.client_url for node in cluster))
        writer_mount = mount_on(cluster[2])
        keys = Keys(cluster[2], prefix.encode())
        since, count = keys.revision(), tiers.size(20, 200)
        with following((follower_mount, "f"), (follower_mount, "f")) as followers:
            for killed in (None, cluster[0], cluster[1]):
                if killed:
                    killed.kill9()
                change(writer_mount, "f", count)
                catch_up(follower_mount)  # it has moved to a member that runs
                if killed:
                    killed.start()
            expected = expected_lines(keys, since, "f")
            assert len(expected) == 3 * count
            for follower in followers:
                assert follower.lines(3 * count) == expected
        keys.close()


def test_a_reader_can_open_without_a_quorum(raftd, tmp_path, mount_on):
    with servers.Cluster(raftd, 3, tmp_path) as cluster:
        mount = mount_on(cluster[0])
        write(mount.at("f"), b"before")
        catch_up(mount)
        cluster[1].kill9()
        cluster[2].kill9()
        with opened(mount, "f") as fd:
            assert is_quiet(fd)
            cluster[1].start()
            write(mount.at("f"), b"after")
            assert len(read_lines(fd, 1)) == 1 and is_quiet(fd)


def test_a_restore_ends_open_readers_with_estale(raftd, tmp_path, mount_on):
    with servers.Node(raftd, tmp_path) as node:
        mount = mount_on(node)
        write(mount.at("f"), b"backup")
        node.stop()
        shutil.copytree(node.data_dir, tmp_path / "backup")
        node.start()
        wait_until("the mount is back", lambda: read(mount.linearizable("f")) == b"backup")
        with opened(mount, "f") as fd:
            write(mount.at("f"), b"lost")
            assert len(read_lines(fd, 1)) == 1
            node.stop()
            node.wipe()
            shutil.copytree(tmp_path / "backup", node.data_dir)
            node.start()
            with pytest.raises(OSError) as caught:
                read_lines(fd, 1)
            assert caught.value.errno == errno.ESTALE
