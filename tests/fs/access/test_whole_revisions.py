# SPDX-License-Identifier: Apache-2.0
"""A revision that changes a file's content and its mode is never seen in part, on raftd or etcd, although it arrives as two events."""

import concurrent.futures
import contextlib
import os
import pathlib
import stat
import subprocess
import tempfile

import h2c
import kv
import pytest
import raftctl
from access.half_watch import HalfWatch
from access.local_users import USER, run_as_user
from bind_mounts import bind_mount
from call_counts import CountingProxy
from conftest import read, sh, wait_until
from file_calls import exchange
from gateway import Gateway
from stalls import blocked_invalidation

PUBLIC, SECRET = (b"for everybody", 0o664), (b"secret", 0o600)
APPENDED = (PUBLIC[0] + SECRET[0], SECRET[1])
SLOWDOWN = 100_000
UNKNOWN = 2  # a gRPC code

pytestmark = pytest.mark.skipif(os.geteuid() != 0, reason="needs root")


@pytest.fixture(params=["in place", pytest.param("raftctl", marks=pytest.mark.full)])
def publish(request, store, prefix, tmp_path):
    """raftctl replaces a file that becomes private. Up to 0.11.0, it wrote that file in place too."""

    def run(content, mode):
        (tmp_path / "f").write_bytes(content)
        (tmp_path / "f").chmod(mode)
        raftctl.run(store, "publish", tmp_path, f"{prefix}app", f"--chmod=F{mode:o}")

    def write_in_place(content, mode):
        key = f"{prefix}app/f"
        found = h2c.parse(store.leader().call(kv.RANGE, kv.get_message(key))).get(2)
        if not found:
            return run(content, mode)
        old = h2c.parse(found[0])
        puts = [(key, content)] * (old.get(5, [b""])[0] != content)
        if mode != modes[-1]:
            puts.append((f"\0attr:{prefix}app/\0f", h2c.field(1, old[2][0]) + h2c.field(2, stat.S_IFREG | mode)))
        return store.leader().call(kv.TXN, b"".join(h2c.field(2, h2c.field(2, kv.put_message(*put))) for put in puts))

    def change(content, mode):
        (write_in_place if request.param == "in place" else run)(content, mode)
        modes.append(mode)

    modes = []
    tmp_path.chmod(0o755)
    return change


only_in_place = pytest.mark.parametrize("publish", ["in place"], indirect=True)


def check_whole(mount):
    assert "secret" not in run_as_user(mount, "cat app/f")
    with contextlib.suppress(OSError):
        found = os.stat(mount.at("app/f"))
        assert (found.st_size, found.st_mode & 0o777) in [(len(content), mode) for content, mode in (PUBLIC, SECRET)]


@pytest.mark.parametrize("fails_reads", [True, False])
@pytest.mark.parametrize(("half", "old", "new"), [("content", PUBLIC, SECRET), ("attributes", SECRET, PUBLIC)])
def test_half_a_revision_shows_no_secret(store, mount_on, publish, half, old, new, fails_reads):
    publish(*old)
    with HalfWatch(store.leader().client_port) as proxy:
        mount = mount_on(None, "allow_other", source=proxy.url)
        mount.wait_idle()
        assert read(mount.at("app/f")) == old[0]
        proxy.passes = half
        publish(*new)
        wait_until("one event has passed", lambda: proxy.passed_events)
        mount.pending()  # its response follows the event
        mount.wait_idle(ignore=["watch", "delayed-invalidations"])
        with proxy.refusing("KV/Txn", UNKNOWN, "no") if fails_reads else contextlib.nullcontext():
            check_whole(mount)


@pytest.mark.parametrize("delay_seconds", [0, 6])
@pytest.mark.parametrize(("half", "old", "new"), [("content", PUBLIC, SECRET), ("attributes", SECRET, PUBLIC)])
def test_half_a_revision_shows_no_secret_offline(store, mount_on, publish, tmp_path_factory, clock, half, old, new, delay_seconds):
    """The longer delay exceeds the time after which the offline cache assumes that a proxy ignores progress requests."""
    publish(*old)
    with HalfWatch(store.leader().client_port) as proxy:
        mount = mount_on(None, "allow_other", f"keep={tmp_path_factory.mktemp('cache')}", source=proxy.url, clock=clock)
        mount.wait_idle()
        assert read(mount.at("app/f")) == old[0]
        proxy.passes = half
        publish(*new)
        wait_until("one event has passed", lambda: proxy.passed_events)
        for _ in range(delay_seconds + 1):
            assert not os.path.exists(mount.linearizable("absent"))  # the store still responds
            clock.advance(1)
        proxy.is_refusing = True
        proxy.cut()
        wait_until("the mount tries to reconnect", lambda: proxy.refusals)
        assert os.listdir(mount.at("app")) == ["f"]
        with concurrent.futures.ThreadPoolExecutor(1) as pool:
            checking = pool.submit(check_whole, mount)
            wait_until("the calls return or time out", lambda: checking.done() or clock.advance(10))
            checking.result()


@contextlib.contextmanager
def bound_public_file(mount):
    with tempfile.NamedTemporaryFile() as covered, bind_mount(mount.at("app/f"), covered.name) as target:
        assert run_as_user(mount, f"cat {target}") == PUBLIC[0].decode()
        yield target


@pytest.fixture(params=["remove", "rb overwrite", "rb r+b", "rb r+b overwrite", "rb r+b remove", "rb r+b read remove"])
def unnamed(request, store, mount_on, publish, keys):
    """Yields the mount, its proxy, and a bind mount of a file. A secret was appended to the file, and the event of its mode is missing.

    The inode has lost its name: by a removal, by an overwrite beside a reader (rb), or because a writer (r+b) has joined that reader.
    """
    steps = request.param.split()
    publish(*PUBLIC)
    with HalfWatch(store.leader().client_port) as proxy, contextlib.ExitStack() as stack:
        mount = mount_on(None, "allow_other", source=proxy.url)
        mount.wait_idle()
        target = stack.enter_context(bound_public_file(mount))
        for mode in "rb", "r+b":
            if mode in steps:
                stack.enter_context(open(mount.at("app/f"), mode))
        proxy.passes = "content"
        publish(*APPENDED)
        wait_until("one event has passed", lambda: proxy.passed_events)
        if "read" in steps:
            wait_until("the mount has the secret", lambda: read(mount.at("app/f")) == APPENDED[0])
        if "remove" in steps:
            keys.delete(b"app/f")
        if "overwrite" in steps:
            keys.put(b"app/f", b"other")
        if "remove" in steps or "overwrite" in steps:
            wait_until("the second event has passed", lambda: proxy.passed_events >= 2)
        mount.pending()  # its response follows the events
        mount.wait_idle(ignore=["watch", "delayed-invalidations"])
        yield mount, proxy, target


def test_half_a_revision_shows_no_secret_in_a_bind_mount(unnamed):
    mount, proxy, target = unnamed
    with proxy.refusing("KV/Txn", UNKNOWN, "no"):
        assert "secret" not in run_as_user(mount, f"cat {target}; cat {target}")


def test_a_bind_mount_has_the_size_and_the_mode_of_one_revision(unnamed):
    _, _, target = unnamed
    found = os.stat(target)
    assert (found.st_size, found.st_mode & 0o777) in [(len(content), mode) for content, mode in (PUBLIC, APPENDED)]


def test_a_local_removal_shows_no_secret_that_a_writer_has_merged(store, mount_on, publish):
    publish(*PUBLIC)
    with HalfWatch(store.leader().client_port) as proxy:
        mount = mount_on(None, "allow_other", source=proxy.url)
        mount.wait_idle()
        with bound_public_file(mount) as target, open(mount.at("app/f"), "ab", buffering=0) as writer:
            proxy.passes = "content"
            publish(*APPENDED)
            wait_until("one event has passed", lambda: proxy.passed_events)
            writer.write(b"more")
            os.unlink(mount.at("app/f"))
            assert "secret" not in run_as_user(mount, f"cat {target}; cat {target}")


@pytest.mark.parametrize("closes_reader", [False, True])
@pytest.mark.parametrize("has_bound_writer", [False, True])
@pytest.mark.parametrize("new", [SECRET, APPENDED], ids=["overwritten", "appended"])
def test_a_local_removal_shows_no_secret_on_a_retired_inode(store, mount_on, publish, new, has_bound_writer, closes_reader):
    """The first writer retires the reader's inode, which the bind mount keeps. No event is late."""
    publish(*PUBLIC)
    mount = mount_on(store.leader(), "allow_other")
    mount.wait_idle()
    with bound_public_file(mount) as target, contextlib.ExitStack() as stack:
        reader = stack.enter_context(open(mount.at("app/f"), "rb"))
        stack.enter_context(open(mount.at("app/f"), "r+b"))
        if has_bound_writer:
            stack.enter_context(open(target, "r+b"))
        publish(*new)
        mount.wait_idle(ignore=["delayed-invalidations"])
        stack.enter_context(open(mount.at("app/f"), "r+b"))
        if closes_reader:
            reader.close()
            mount.wait_idle(ignore=["delayed-invalidations"])
        os.unlink(mount.at("app/f"))
        assert "secret" not in run_as_user(mount, f"cat {target}; cat {target}")


def test_an_fchmod_of_a_removed_file_applies_in_the_other_view(store, mount_on, publish):
    publish(*PUBLIC)
    mount = mount_on(store.leader(), "allow_other")
    mount.wait_idle()
    with bound_public_file(mount) as target, open(mount.at("app/f"), "r+b"), open(mount.linearizable("app/f"), "r+b", buffering=0) as writer:
        os.unlink(mount.at("app/f"))
        os.fchmod(writer.fileno(), SECRET[1])
        writer.write(SECRET[0])
        assert "secret" not in run_as_user(mount, f"cat {target}")


@pytest.mark.parametrize("owner", [0, USER])
@pytest.mark.parametrize("removal", ["rm f", "echo other >g; mv g f"])
def test_a_user_reopens_a_removed_file_that_it_has_read_and_written(store, mount_on, removal, owner):
    mount = mount_on(store.leader(), "allow_other")
    sh(f"mkdir -m 777 d; echo one >d/f; chmod 666 d/f; chown {owner} d/f", cwd=mount.path)
    script = f"cd d; exec 3<f; read line <&3; exec 4>>/dev/fd/3; {removal}; echo two >&4; echo three >>/dev/fd/3; cat /dev/fd/3"
    assert run_as_user(mount, script) == "one\ntwo\nthree\n"


@pytest.mark.parametrize("command", ["cat app/f", "ls -l app", "ls -l app; cat app/f"])
def test_a_linearizable_read_shows_no_secret_in_the_plain_tree(store, mount_on, publish, command):
    publish(*PUBLIC)
    with HalfWatch(store.leader().client_port) as proxy:
        mount = mount_on(None, "allow_other", source=proxy.url)
        mount.wait_idle()
        assert read(mount.at("app/f")) == PUBLIC[0]
        proxy.passes = "nothing"
        publish(*SECRET)
        sh(command, cwd=mount.linearizable(""))
        mount.wait_idle(ignore=["watch", "delayed-invalidations"])
        check_whole(mount)
        assert read(mount.linearizable("app/f")) == SECRET[0]


def test_a_linearizable_listing_shows_no_link_as_a_file_in_the_plain_tree(store, mount_on, there):
    sh("mkdir d; printf old > d/f; ln -s target link", cwd=there.path)
    with HalfWatch(store.leader().client_port) as proxy:
        mount = mount_on(None, source=proxy.url)
        mount.wait_idle()
        assert read(mount.at("d/f")) == b"old"
        proxy.passes = "nothing"
        exchange(there, "link", "d/f")
        sh("ls d", cwd=mount.linearizable(""))
        mount.wait_idle(ignore=["watch", "delayed-invalidations"])
        assert sh("cat d/f", cwd=mount.path, check=False).stdout in ("old", "")  # the link leads nowhere


def test_a_plain_read_is_not_older_than_an_earlier_linearizable_one(store, mount_on, keys):
    keys.put(b"f", b"old")
    with HalfWatch(store.leader().client_port) as proxy:
        mount = mount_on(None, source=proxy.url)
        mount.wait_idle()
        assert read(mount.at("f")) == b"old"
        proxy.passes = "nothing"
        keys.put(b"f", b"new")
        assert read(mount.linearizable("f")) == b"new"
        mount.wait_idle(ignore=["watch", "delayed-invalidations"])
        assert read(mount.at("f")) == b"new"


def test_a_secret_is_refused_while_the_kernel_has_the_old_mode(store, mount_on, publish, keys, clock):
    publish(*PUBLIC)
    with CountingProxy(store.leader().client_port, clock) as proxy:
        mount = mount_on(None, "allow_other", source=proxy.url, clock=clock)
        mount.wait_idle()
        os.stat(mount.at("app/f"))
        with clock.slowed(), blocked_invalidation(mount, proxy, keys):
            publish(*SECRET)
            wait_until("both events have arrived", lambda: "watch" not in mount.pending())
            assert "Permission denied" in run_as_user(mount, "cat app/f")


def test_an_exchange_brings_its_mode_although_a_later_write_has_overtaken_it(store, mount_on, there):
    """After a broken connection, each of the mount's watches catches up by itself."""
    sh("echo public >f; umask 77; echo secret >g", cwd=there.path)
    with HalfWatch(store.leader().client_port) as proxy:
        mount = mount_on(None, "allow_other", source=proxy.url)
        mount.wait_idle()
        assert read(mount.at("f")) == b"public\n"
        proxy.passes = "content"
        exchange(there, "f", "g")
        sh("echo more >>f", cwd=there.path)
        wait_until("the events of the content have passed", lambda: proxy.passed_events >= 3)
        mount.pending()  # its response follows the events
        proxy.passes = None
        proxy.cut()
        sh("flock lock true", cwd=mount.path)  # it waits for a progress notification, after which no inode is torn
        mount.wait_idle()
        assert "secret" not in run_as_user(mount, "cat f")
        assert sh("stat -c %a f; cat f", cwd=mount.path).stdout.split() == ["600", "secret", "more"]
        mount.close()


def is_left_waiting(process, mount):
    """Returns whether the process sleeps on while the mount replies to a later request."""
    status = pathlib.Path(f"/proc/{process.pid}/status")
    before = status.read_text()
    mount.counters()
    return "State:\tS" in before and status.read_text() == before


def test_an_open_that_waits_for_a_writer_gets_no_secret_that_arrives_meanwhile(store, mount_on, publish, clock):
    publish(*PUBLIC)
    mount = mount_on(store.leader(), "allow_other", clock=clock)
    mount.wait_idle()
    with clock.slowed(SLOWDOWN), open(mount.at("app/f"), "wb"):
        with subprocess.Popen(["cat", "app/f"], cwd=mount.path, user=USER, group=USER, stdout=subprocess.PIPE) as cat:
            wait_until("the open waits", lambda: cat.poll() is not None or is_left_waiting(cat, mount))
            publish(*SECRET)
            wait_until("the mount has the change", lambda: os.stat(mount.at("app/f")).st_mode & 0o777 == SECRET[1])
            clock.advance(1)
            assert b"secret" not in cat.stdout.read()


def test_a_local_chmod_shows_no_earlier_secret(store, mount_on, publish, keys):
    publish(*SECRET)
    with HalfWatch(store.leader().client_port) as proxy:
        mount = mount_on(None, "allow_other", source=proxy.url)
        mount.wait_idle()
        assert read(mount.at("app/f")) == SECRET[0]
        proxy.passes = "nothing"
        keys.put(b"app/f", PUBLIC[0])
        os.chmod(mount.at("app/f"), PUBLIC[1])
        check_whole(mount)


@only_in_place
def test_a_whole_revision_is_read_without_the_store(store, mount_on, publish):
    publish(*PUBLIC)
    with Gateway(store.leader().client_port) as proxy:
        mount = mount_on(None, "allow_other", source=proxy.url)
        mount.wait_idle()
        assert read(mount.at("app/f")) == PUBLIC[0]
        for content, mode in SECRET, (b"another secret", 0o600), (b"another secret", 0o640):
            publish(content, mode)
            mount.wait_idle(ignore=["delayed-invalidations"])
            with proxy.refusing("KV/Txn", UNKNOWN, "no"):
                assert read(mount.at("app/f")) == content


def test_a_watched_file_that_was_read_after_its_change_is_read_without_the_store(store, mount_on, there):
    """A file that has just changed gives its reader a private inode, and the kernel forgets the other one."""
    sh("echo one >f", cwd=there.path)
    with Gateway(store.leader().client_port) as proxy:
        mount = mount_on(None, "inotify", source=proxy.url)
        mount.wait_idle()
        read(mount.at("f"))
        sh("head -c 5000 /dev/zero >>f", cwd=there.path)
        mount.wait_idle(ignore=["delayed-invalidations"])
        content = read(mount.at("f"))
        mount.wait_idle(ignore=["delayed-invalidations"])
        proxy.is_refusing = True
        proxy.cut()
        wait_until("the mount tries to reconnect", lambda: proxy.refusals)
        assert read(mount.at("f")) == content


def test_an_open_file_is_read_without_the_store_after_a_chmod(store, mount_on, publish, there):
    publish(*PUBLIC)
    with Gateway(store.leader().client_port) as proxy:
        mount = mount_on(None, "allow_other", source=proxy.url)
        mount.wait_idle()
        with open(mount.at("app/f"), "rb"):
            os.chmod(there.linearizable("app/f"), 0o640)
            mount.wait_idle(ignore=["delayed-invalidations"])
            with proxy.refusing("KV/Txn", UNKNOWN, "no"):
                assert read(mount.at("app/f")) == PUBLIC[0]


@only_in_place
def test_an_open_file_is_read_without_the_store_after_a_publication_with_a_new_mode(store, mount_on, publish, keys):
    """The event of the attributes arrives first."""
    publish(*PUBLIC)
    with HalfWatch(store.leader().client_port) as proxy:
        mount = mount_on(None, "allow_other", source=proxy.url)
        mount.wait_idle()
        with open(mount.at("app/f"), "rb") as old:
            proxy.passes = "attributes"
            publish(*SECRET)
            wait_until("one event has passed", lambda: proxy.passed_events)
            mount.pending()  # its response follows the event
            proxy.passes = None
            proxy.cut()
            keys.put(b"other", b"")  # a resumed watch gets no progress notification before the next write
            mount.wait_idle(ignore=["delayed-invalidations"])
            proxy.is_refusing = True
            proxy.cut()
            wait_until("the mount tries to reconnect", lambda: proxy.refusals)
            assert read(mount.at("app/f")) == SECRET[0]
            assert "Permission denied" in run_as_user(mount, "cat app/f")
            assert old.read() == PUBLIC[0]


@pytest.mark.parametrize("follows_other_chmod", [False, True])
def test_a_local_chmod_leaves_the_cache_consistent(mount, publish, there, follows_other_chmod):
    publish(*PUBLIC)
    mount.wait_idle()
    read(mount.at("app/f"))
    if follows_other_chmod:
        os.chmod(there.linearizable("app/f"), 0o640)
        mount.wait_idle(ignore=["delayed-invalidations"])
    os.chmod(mount.at("app/f"), 0o600)
    mount.pending()  # checks the invariants
    assert "mount.cache_inconsistent" not in mount.log()
