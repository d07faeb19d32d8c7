# SPDX-License-Identifier: Apache-2.0
"""The offline cache can lack revisions that the mount has seen. Its responses must neither mix with those nor undo them."""

import concurrent.futures
import contextlib
import errno
import os
import select
import subprocess
import sys

import h2c
import kv
import programs
import pytest
import raftctl
import servers
from access.half_watch import EVENTS, HalfWatch
from access.local_users import USER, run_as_user
from conftest import ETCD, read, refusal, sh, wait_until, write
from file_calls import exchange
from gateway import Gateway

pytestmark = pytest.mark.skipif(os.geteuid() != 0, reason="needs root")

# Of the mount's clock. After 0.5 s without a response, a mount reads its offline cache and opens a new watch, which HalfWatch lets pass.
SLOWDOWN = 30  # on a busy machine, the offline cache would respond in place of the store
UNAVAILABLE = 14  # a gRPC code
CREATED = 3  # a field of WatchResponse
CONTENT = b"content " * 10
RENAME = f"{sys.executable} -c 'import os, sys; os.rename(*sys.argv[1:])'"  # mv wins a free name, and then waits for the watch


@pytest.fixture
def there(store, mount_on):
    """It uses the same member as `link`, because another one can acknowledge a write before that member has applied it."""
    return mount_on(store.leader())


@pytest.fixture
def link(store):
    with HalfWatch(store.leader().client_port) as proxy:
        yield proxy


@pytest.fixture
def lagging_after(link, there, mount_on, tmp_path, clock):
    """lagging_after(setup, listed): mounts what that command has made, with an offline cache. The watch delivers nothing until an outage."""

    def start(setup, listed=None):
        sh(setup, cwd=there.path)
        mount = mount_on(None, "allow_other", f"keep={tmp_path}", source=link.url, clock=clock)
        mount.wait_idle()
        if listed:
            sh(f"ls -l {listed}", cwd=mount.path)
        link.passes = "nothing"
        return mount

    return start


@pytest.fixture
def lagging(lagging_after):
    return lagging_after("echo secret >private; chmod 600 private; echo hello >public; chmod 644 public; mkdir d")


def break_link(link):
    link.refusals, link.is_refusing = 0, True
    link.cut()
    wait_until("the mount tries to reconnect", lambda: link.refusals)


def heal(link, mount, clock):
    link.passes, link.is_refusing = None, False
    wait_until("the mount is back", lambda: "watch" not in mount.pending() or clock.advance(1))
    mount.wait_idle()


def during_outage(link, mount, clock, call, heals=True):
    break_link(link)
    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        calling = pool.submit(call)
        wait_until("the calls return or time out", lambda: calling.done() or clock.advance(10))
    if heals:
        heal(link, mount, clock)
    return calling.result()


@contextlib.contextmanager
def unfinished_download(link, mount, keys, clock):
    """The mount misses events. It downloads its offline cache again during the block, and the link breaks before that has ended."""
    break_link(link)
    keys.compact(keys.put(b"missed", b""))
    with link.holding("KV/Range"):
        link.passes, link.is_refusing = None, False
        wait_until("the mount has noticed the gap", lambda: "mount.events_missed" in mount.log() or clock.advance(0.1))
        wait_until("the download has begun", lambda: link.calls[-1].endswith("KV/Range") or clock.advance(0.1))
        yield
        break_link(link)


def test_a_local_chmod_shows_no_earlier_secret(link, lagging, there, clock):
    assert read(lagging.at("private")) == b"secret\n"
    write(there.at("private"), b"hello")
    os.chmod(lagging.at("private"), 0o644)
    assert "secret" not in during_outage(link, lagging, clock, lambda: run_as_user(lagging, "cat private"))


@pytest.mark.parametrize("is_local", [True, False], ids=["local", "remote"])
def test_a_chmod_shows_no_earlier_secret_after_a_gap(link, lagging, there, keys, clock, is_local):
    """The new watch is past the missed event, but the offline cache still has the old content."""
    assert read(lagging.at("private")) == b"secret\n"
    with clock.slowed(SLOWDOWN):
        write(there.at("private"), b"hello")
        if is_local:
            os.chmod(lagging.at("private"), 0o644)
    with unfinished_download(link, lagging, keys, clock):
        if not is_local:
            assert read(lagging.at("public")) == b"hello\n"
            sh("chmod 644 private; echo later >public", cwd=there.path)
            wait_until("the events have arrived", lambda: read(lagging.at("public")) == b"later\n")
    assert "secret" not in during_outage(link, lagging, clock, lambda: run_as_user(lagging, "cat private"))


def test_a_secret_does_not_get_the_mode_from_before_a_gap(link, lagging, there, keys, clock):
    """raftd's event says that the write has kept the mode, but the mount has missed the chmod."""
    with clock.slowed(SLOWDOWN):
        keys.put(b"earlier", b"")  # so the mount reads the mode at a revision that its offline cache lacks
        assert read(lagging.at("public")) == b"hello\n"
        os.chmod(there.at("public"), 0o600)
    with unfinished_download(link, lagging, keys, clock):
        assert not os.path.exists(lagging.at("d/later"))
        sh("echo secret >public; touch d/later", cwd=there.path)
        wait_until("the events have arrived", lambda: os.path.exists(lagging.at("d/later")))
    assert "secret" not in during_outage(link, lagging, clock, lambda: run_as_user(lagging, "cat public"), heals=False)


def test_a_local_write_gets_no_earlier_mode(link, lagging, there, clock):
    os.chmod(there.at("public"), 0o600)
    write(lagging.linearizable("public"), b"secret")
    assert "secret" not in during_outage(link, lagging, clock, lambda: run_as_user(lagging, "cat public"))


@pytest.mark.parametrize(
    ("theirs", "ours"),
    [
        ("chmod 700 d", "echo secret >.linearizable/d/e/f"),
        ("chmod 700 d", "echo secret >d/e/f"),
        ("chmod 700 d/e; touch d/e/f", "mv vault/f d/e"),
        ("chmod 700 .", "echo secret >d/e/f"),
        ("rmdir d/e; mkdir -m 700 d/e", "echo secret >.linearizable/d/e/f"),
        ("chmod 700 d; echo secret >d/e/f", "cat .linearizable/d/e/f d/e/f"),
    ],
    ids=["linearizable", "plain", "renamed", "top", "new directory", "read"],
)
def test_a_new_file_gets_no_earlier_mode_of_its_directory(link, there, lagging_after, clock, theirs, ours):
    mount = lagging_after("mkdir -p d/e; mkdir -m 700 vault; echo secret >vault/f", listed="d")
    sh(theirs, cwd=there.path)
    with clock.slowed(SLOWDOWN):
        sh(ours, cwd=mount.path)
    command = "cat d/e/f .revisions/current/d/e/f"
    assert "secret" not in during_outage(link, mount, clock, lambda: run_as_user(mount, command), heals=False)
    assert read(mount.at("d/e/f")) == b"secret\n"


@pytest.mark.parametrize(
    ("name", "change"),
    [("private", lambda m: os.chmod(m.at("d/private"), 0o644)), ("public", lambda m: exchange(m, "d/public", "vault/f"))],
    ids=["chmod", "exchange"],
)
def test_a_changed_file_gets_no_earlier_mode_of_its_directory(link, there, lagging_after, clock, name, change):
    setup = "mkdir d; mkdir -m 700 vault; echo secret | tee vault/f >d/private; chmod 600 d/private; touch d/public"
    mount = lagging_after(setup, listed="d vault")
    sh("chmod 700 d", cwd=there.path)
    with clock.slowed(SLOWDOWN):
        change(mount)
    assert "secret" not in during_outage(link, mount, clock, lambda: run_as_user(mount, f"cat d/{name}"), heals=False)
    assert read(mount.at("d", name)) == b"secret\n"


@pytest.mark.parametrize("store", ["etcd"], indirect=True)
def test_a_moved_directory_gets_no_earlier_mode_of_its_new_parent(link, there, lagging_after, clock):
    """On etcd, the offline cache takes the move at once."""
    mount = lagging_after("mkdir d; mkdir -m 700 vault; mkdir vault/sub; echo secret >vault/sub/f", listed="d vault")
    sh("chmod 700 d", cwd=there.path)
    with clock.slowed(SLOWDOWN):
        os.rename(mount.at("vault/sub"), mount.at("d/sub"))
    assert "secret" not in during_outage(link, mount, clock, lambda: run_as_user(mount, "cat d/sub/f"), heals=False)
    assert read(mount.at("d/sub/f")) == b"secret\n"


@pytest.mark.parametrize("change", ["chmod 711 d", "touch -d 2001-01-01 d"])
def test_a_new_file_stays_readable_if_its_directory_still_admits_the_user(link, lagging, there, clock, change):
    sh(change, cwd=there.path)
    with clock.slowed(SLOWDOWN):
        write(lagging.linearizable("d/f"), b"hello")
    assert during_outage(link, lagging, clock, lambda: run_as_user(lagging, "cat d/f")) == "hello"


def test_a_new_file_stays_readable_for_a_process_inside_a_private_directory(link, there, lagging_after, clock):
    mount = lagging_after("mkdir -p d/e; chmod 750 d")
    sh("chmod 700 d", cwd=there.path)
    with clock.slowed(SLOWDOWN):
        write(mount.at("d/e/f"), b"hello")
    command = f"cd d/e; setpriv --reuid {USER} --regid {USER} --clear-groups cat f"
    assert during_outage(link, mount, clock, lambda: sh(command, cwd=mount.path).stdout) == "hello"


@pytest.mark.parametrize("name", ["new", "public"])
def test_a_reader_keeps_following_a_newer_file(link, lagging, there, clock, name):
    sh(f"echo one >tmp; mv tmp {name}", cwd=there.path)
    with contextlib.ExitStack() as stack:
        with clock.slowed(SLOWDOWN):
            file = stack.enter_context(open(lagging.at(name), "rb", buffering=0))
            assert file.read() == b"one\n"
        during_outage(link, lagging, clock, lambda: sh(f"mkdir {name}; stat {name}; true", cwd=lagging.path))
        sh(f"echo two >>{name}", cwd=there.path)
        lagging.wait_idle()
        assert (os.fstat(file.fileno()).st_nlink, file.read()) == (1, b"two\n")


@pytest.mark.parametrize("store", ["raftd"], indirect=True)
def test_an_open_of_a_newer_listed_file_does_not_freeze_the_mount(link, lagging, there, clock):
    """A listing brings only the size of a long file, and the offline cache has only an older revision."""
    write(there.at("public"), content := b"x" * 100_000)
    with clock.slowed(SLOWDOWN):
        os.listdir(lagging.path)
        assert os.stat(lagging.at("public")).st_size == len(content)
    assert during_outage(link, lagging, clock, lambda: os.stat(lagging.at("public")), heals=False).st_size == len(content)
    error = during_outage(link, lagging, clock, lambda: refusal(lambda: read(lagging.at("public"))))
    assert error in (errno.ETIMEDOUT, errno.EHOSTUNREACH)
    assert read(lagging.at("public")) == content


def test_an_acknowledged_move_of_a_directory_shows_in_an_outage(link, there, mount_on, tmp_path, clock):
    """The link breaks after the response to the second move, and before its events."""
    sh("mkdir app new; echo 1 >app/f; echo 2 >new/f", cwd=there.path)
    mount = mount_on(None, f"keep={tmp_path}", source=link.url, clock=clock)
    mount.wait_idle()
    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        with clock.slowed(SLOWDOWN):  # a rename waits for its events for only 5 s
            assert read(mount.at("new/f")) == b"2\n"
            os.rename(mount.at("app"), mount.at("old"))
            link.passes = "nothing"
            moving = pool.submit(refusal, lambda: os.rename(mount.at("new"), mount.at("app")))
            wait_until("the store has moved it", lambda: not os.path.exists(there.linearizable("new")))
        error = during_outage(link, mount, clock, moving.result, heals=False)
    assert error in (None, errno.ETIMEDOUT)
    wait_until("the kernel has dropped the old names", lambda: read(mount.at("new/f" if error else "app/f")) == b"2\n")
    assert read(mount.at("old/f")) == b"1\n"
    heal(link, mount, clock)
    assert (sorted(os.listdir(mount.path)), read(mount.at("app/f"))) == (["app", "old"], b"2\n")


class StalledDownload(Gateway):
    """Once `left_bytes` is set, it drops the rest of the stream that has CONTENT after that much."""

    left_bytes = watch = None

    def _frames(self, sock):
        for head, payload in super()._frames(sock):
            if self.left_bytes is not None and head[3] == h2c.DATA and (head[5:] == self.watch or CONTENT in payload):
                self.watch = head[5:]
                if self.left_bytes < 0:
                    continue
                self.left_bytes -= len(payload)
            yield head, payload


@pytest.mark.parametrize("store", ["raftd"], indirect=True)
def test_the_move_of_a_large_directory_does_not_wait_for_its_content(store, there, mount_on, tmp_path, clock):
    os.mkdir(there.at("app"))
    write(there.at("app/large"), CONTENT * 10_000)
    with StalledDownload(store.leader().client_port) as link, concurrent.futures.ThreadPoolExecutor(1) as pool:
        mount = mount_on(None, f"keep={tmp_path}", source=link.url, clock=clock)
        mount.wait_idle()
        link.left_bytes = 200_000
        with clock.slowed():  # a wait of 5 s would outlast the test's patience
            moving = pool.submit(os.rename, mount.at("app"), mount.at("old"))
            wait_until("the download has stalled", lambda: link.left_bytes < 0)
            until = clock.now() + 1
            wait_until("the rename returns", lambda: moving.done() or (clock.now() < until and clock.advance(0.02)))
        moving.result()
        assert os.path.isdir(there.linearizable("old"))


class OnlyFirstWatch(Gateway):
    """Once `is_partial` is set, a watch stream gets only its first request, which creates the watch of the files."""

    is_partial, stream, progress = False, None, 0

    def _frames(self, sock):
        is_response = sock.getpeername()[1] == self.server_port
        for head, payload in super()._frames(sock):
            if not self.is_partial or head[3] != h2c.DATA:
                yield head, payload
            elif is_response:
                yield head, payload
                self.progress += head[5:] == self.stream and not {CREATED, EVENTS} & h2c.parse(payload[5 : message_end(payload)]).keys()
            elif not self.stream and self.calls[-1].endswith("Watch/Watch"):
                self.stream = head[5:]
                yield message_end(payload).to_bytes(3, "big") + head[3:], payload[: message_end(payload)]
            elif head[5:] != self.stream:
                yield head, payload


def message_end(payload):
    return 5 + int.from_bytes(payload[1:5], "big")


@pytest.mark.parametrize("store", ["raftd"], indirect=True)
def test_a_compaction_during_the_start_of_the_watch_loses_no_chmod(store, there, keys, mount_on, tmp_path, clock):
    """raftd reports its progress at a compaction, which says nothing about the watches that it has yet to create."""
    sh("echo hello >f; chmod 644 f", cwd=there.path)
    with OnlyFirstWatch(store.leader().client_port) as link:
        mount = mount_on(None, "allow_other", f"keep={tmp_path}", source=link.url, clock=clock)
        mount.wait_idle()
        break_link(link)
        sh("chmod 600 f; echo secret >f", cwd=there.path)
        link.is_partial, link.is_refusing = True, False
        wait_until("the watch begins", lambda: link.stream or clock.advance(0.1))
        wait_until("raftd reports its progress", lambda: link.progress or keys.compact(keys.put(b"other", b"")) and False)
        mount.counters()  # its reply follows that report
        break_link(link)
        link.is_partial = False
        heal(link, mount, clock)
        assert "secret" not in during_outage(link, mount, clock, lambda: run_as_user(mount, "cat f"))


def test_a_write_during_a_download_of_the_cache_shows_in_an_outage(link, keys, mount_on, tmp_path, clock):
    mount = mount_on(None, f"keep={tmp_path}", source=link.url, clock=clock)
    mount.wait_idle()
    break_link(link)
    keys.put(b"missed", b"")
    keys.compact(keys.put(b"missed", b""))
    with link.holding("KV/Range"):
        link.is_refusing = False
        wait_until("the mount has noticed the gap", lambda: "mount.events_missed" in mount.log() or clock.advance(0.1))
        wait_until("the download has begun", lambda: link.calls[-1].endswith("KV/Range") or clock.advance(0.1))
        write(mount.at("own"), b"1")
        break_link(link)
    assert "own" in os.listdir(mount.path) and read(mount.at("own")) == b"1"


@pytest.fixture
def torn(mount_on, tmp_path, clock):
    """(link, mount, overwrite). The file f has been overwritten, on etcd, whose events do not say that its mode has stayed."""
    with servers.Node(programs.peer(ETCD), tmp_path) as node, HalfWatch(node.client_port) as link:
        other = mount_on(node, "commit=close")  # each overwrite is one revision
        sh("echo hello >f; chmod 640 f; touch lock; printf old >other", cwd=other.path)
        mount = mount_on(None, f"keep={tmp_path}/kept", source=link.url, clock=clock)
        mount.wait_idle()

        def overwrite(content, name="f"):
            before = link.passed_events
            write(other.at(name), content)
            wait_until("the event has arrived", lambda: link.passed_events > before)

        with clock.slowed(SLOWDOWN):
            assert read(mount.at("f")) == b"hello\n"
            link.passes = "content"
            overwrite(b"new")
        yield link, mount, overwrite


@pytest.mark.parametrize("call, previous", [(read, b"hello\n"), (os.path.getsize, 6)], ids=["cat", "stat"])
def test_a_file_that_nobody_has_read_since_its_change_stays_readable(torn, clock, call, previous):
    link, mount, _ = torn
    break_link(link)
    assert call(mount.at("f")) == previous
    heal(link, mount, clock)
    assert read(mount.at("f")) == b"new"


@pytest.mark.parametrize("is_open", [False, True], ids=["closed", "open"])
@pytest.mark.parametrize("content", [b"hello\n", b"secret"], ids=["chmod", "publication"])
def test_a_file_stays_readable_if_only_its_new_mode_has_arrived(store, prefix, link, lagging_after, clock, tmp_path_factory, content, is_open):
    mount, source = lagging_after("mkdir d; echo hello >d/f; chmod 644 d/f"), tmp_path_factory.mktemp("source")
    source.chmod(0o755)
    write(source / "f", content)
    (source / "f").chmod(0o600)

    def show():
        return read(mount.at("d/f")), os.stat(mount.at("d/f")).st_mode & 0o777

    with contextlib.ExitStack() as files:
        with clock.slowed(SLOWDOWN):
            assert read(mount.at("d/f")) == b"hello\n"
            if is_open:
                files.enter_context(open(mount.at("d/f"), "rb"))
            link.passes = "attributes"
            raftctl.run(store, "publish", source, f"{prefix}d")
            wait_until("one event has passed", lambda: link.passed_events)
            mount.pending()  # its response follows the event
        assert during_outage(link, mount, clock, show) in ((b"hello\n", 0o644), (content, 0o600))
        assert "Permission denied" in run_as_user(mount, "cat d/f")
        assert show() == (content, 0o600)


@pytest.mark.parametrize("command", ["ls d", "mkdir d/f"], ids=["listing", "lookup"])
def test_a_torn_file_stays_readable_after_its_name_was_shown(link, there, lagging_after, clock, command):
    mount = lagging_after("mkdir d; echo hello >d/f; chmod 644 d/f")
    with clock.slowed(SLOWDOWN):
        assert read(mount.at("d/f")) == b"hello\n"
        link.passes = "attributes"
        os.chmod(there.at("d/f"), 0o600)
        wait_until("the event has passed", lambda: link.passed_events)
        mount.pending()  # its response follows the event
    found = during_outage(link, mount, clock, lambda: sh(f"{command} >&2; cat d/f; true", cwd=mount.path))
    assert found.stdout == "hello\n", found.stderr
    assert "Permission denied" in run_as_user(mount, "cat d/f")


def test_a_file_that_is_overwritten_under_a_reader_stays_readable(torn, clock):
    """The name gets a new inode, so the next open begins with a lookup."""
    link, mount, overwrite = torn
    with contextlib.ExitStack() as files:
        with clock.slowed(SLOWDOWN):
            files.enter_context(open(mount.at("other"), "rb"))
            overwrite(b"new", "other")
        assert during_outage(link, mount, clock, lambda: read(mount.at("other"))) in (b"old", b"new")


def test_a_stat_after_an_outage_has_the_new_size_of_a_file_that_is_still_open(torn, clock):
    link, mount, _ = torn
    break_link(link)
    with open(mount.at("f"), "rb") as file:
        assert file.read() == b"hello\n"
        heal(link, mount, clock)
        assert sh("flock lock stat -c %s f", cwd=mount.path).stdout == "3\n"


@pytest.mark.parametrize("lock", ["flock lock", "mkdir claim &&"], ids=["flock", "mkdir"])
def test_another_program_takes_no_revision_back_from_the_holder_of_a_lock(torn, clock, lock):
    link, mount, overwrite = torn
    command = f"cd {mount.path}; {lock} sh -c 'echo held; read -r _; stat -c %s f'"
    holder = subprocess.Popen(command, shell=True, stdin=subprocess.PIPE, stdout=subprocess.PIPE, bufsize=0, start_new_session=True)
    with contextlib.ExitStack() as files:
        files.callback(holder.kill)
        with clock.slowed(SLOWDOWN):  # without progress notifications, only a later event lets the mount grant the lock
            wait_until("the lock is held", lambda: select.select([holder.stdout], [], [], 0)[0] or overwrite(b"", "other"))

        def keep_open():
            with contextlib.suppress(OSError):
                files.enter_context(open(mount.at("f"), "rb"))

        during_outage(link, mount, clock, keep_open, heals=False)
        with link.refusing("Watch/Watch", UNAVAILABLE, "no watch"):
            link.passes, link.is_refusing = None, False
            assert holder.communicate(b"\n")[0] == b"held\n3\n"


@pytest.mark.parametrize("view", ["", ".linearizable"])
def test_an_outage_takes_back_no_revision_that_was_read(torn, clock, view):
    link, mount, overwrite = torn
    with clock.slowed(SLOWDOWN):
        wait_until("the mount shows the change", lambda: read(mount.at(view, "f")) == b"new")
        if not view:
            overwrite(b"newer")
    assert "hello" not in during_outage(link, mount, clock, lambda: sh("cat f; true", cwd=mount.path).stdout)


def test_a_second_outage_gives_newer_content_no_cached_mode(link, lagging, there, clock):
    """The offline cache responds with the newest revision that the mount has seen, although its mode is older."""
    sh("chmod 600 public; echo secret >public", cwd=there.path)
    with link.refusing("Watch/Watch", UNAVAILABLE, "no watch"):
        os.stat(lagging.linearizable("d"))
        break_link(link)
        assert read(lagging.at("public")) in (b"hello\n", b"secret\n")
        link.passes, link.is_refusing = None, False
        assert read(lagging.linearizable("public")) == b"secret\n"
        found = during_outage(link, lagging, clock, lambda: sh("stat -c '%s %a' public; true", cwd=lagging.path).stdout, heals=False)
    assert found != "7 644\n"


@pytest.mark.parametrize("is_listed", [False, True], ids=["looked up", "listed"])
def test_an_outage_takes_back_no_name_that_was_shown(link, lagging, there, clock, is_listed):
    """The parent and the other names stay readable."""
    sh("rm private; echo 1 >new; mkdir e", cwd=there.path)
    with clock.slowed(SLOWDOWN):
        if is_listed:
            assert sorted(os.listdir(lagging.linearizable(""))) == ["d", "e", "new", "public"]
        else:
            assert [os.path.exists(lagging.linearizable(name)) for name in ["private", "new", "e"]] == [False, True, True]
    found = during_outage(link, lagging, clock, lambda: sh("ls; cat public private new; true", cwd=lagging.path))
    assert found.stdout.split() in (["d", "e", "new", "public", "hello"], ["d", "e", "new", "public", "hello", "1"])
    assert "new: No such file" not in found.stderr


@pytest.mark.parametrize("command", ["echo secret >public", f"echo secret >tmp; {RENAME} tmp public"], ids=["created", "renamed"])
def test_a_private_file_stays_private_if_the_cache_has_an_earlier_one_of_its_name(link, lagging, there, clock, command):
    os.unlink(there.at("public"))
    with clock.slowed(SLOWDOWN):
        sh(f"umask 77; {command}", cwd=lagging.linearizable(""))
    assert "secret" not in during_outage(link, lagging, clock, lambda: run_as_user(lagging, "cat public"))


def test_an_outage_between_two_pages_ends_a_listing_with_the_offline_cache(link, keys, mount_on, tmp_path, clock):
    keys.put_all(names := [b"d/%03d" % n for n in range(100)])
    mount = mount_on(None, f"keep={tmp_path}", source=link.url, clock=clock)
    mount.wait_idle()
    link.passes = "nothing"
    keys.put(b"other", b"")
    with concurrent.futures.ThreadPoolExecutor(1) as pool, os.scandir(mount.at("d")) as entries:
        with clock.slowed(SLOWDOWN):
            link.calls.clear()
            link.drop("KV/Txn", after=1)
            listing = pool.submit(list, entries)
            wait_until("the second page is requested", lambda: sum(call.endswith("KV/Txn") for call in link.calls) == 2)
        assert len(during_outage(link, mount, clock, listing.result)) == len(names)


@pytest.mark.parametrize("store", ["etcd"], indirect=True)
def test_an_outage_lists_no_directory_that_an_exchange_has_moved_away(link, there, mount_on, tmp_path, clock):
    """On etcd, an exchange deletes the old keys one by one."""
    sh("mkdir -p app/sub new; echo 1 >app/sub/f; echo 2 >new/g", cwd=there.path)
    mount = mount_on(None, f"keep={tmp_path}", source=link.url, clock=clock)
    mount.wait_idle()
    with link.refusing("Watch/Watch", UNAVAILABLE, "no watch"), concurrent.futures.ThreadPoolExecutor(1) as pool:
        link.cut()
        wait_until("the watch is down", lambda: "watch" in mount.pending() and os.listdir(mount.linearizable("app")))
        moving = pool.submit(exchange, mount, "app", "new")
        wait_until("the store has exchanged them", lambda: os.path.exists(there.linearizable("app/g")))
        wait_until("the rename stops waiting for its events", lambda: moving.done() or clock.advance(0.1))
        moving.result()
        assert during_outage(link, mount, clock, lambda: os.listdir(mount.at("app")), heals=False) == ["g"]


def test_an_outage_shows_the_revision_that_was_current_after_a_write_outside_the_mount(link, store, keys, mount_on, tmp_path, clock):
    """No event brings the offline cache to that revision."""
    keys.put(b"f", b"hello")
    mount = mount_on(None, f"keep={tmp_path}", source=link.url, clock=clock)
    mount.wait_idle()
    with clock.slowed(SLOWDOWN):
        kv.put(store.leader(), b"/outside", b"")
        saved_bytes = os.path.getsize(tmp_path / "tree")
        revision = os.readlink(mount.at(".revisions/current"))
        wait_until("the cache has saved its new revision", lambda: os.path.getsize(tmp_path / "tree") > saved_bytes)
    assert during_outage(link, mount, clock, lambda: read(mount.at(".revisions", revision, "f"))) == b"hello"


def test_an_outage_shows_no_later_write_in_an_earlier_revision(link, lagging, clock):
    """The mount would cache it for ever."""
    with clock.slowed(SLOWDOWN):
        before = os.readlink(lagging.at(".revisions/current"))
        write(lagging.at("public"), b"new")
    found = during_outage(link, lagging, clock, lambda: sh(f"cat .revisions/{{current,{before}}}/public; true", cwd=lagging.path))
    assert found.stdout in ("new", "newhello\n")
    assert read(lagging.at(".revisions", before, "public")) == b"hello\n"
