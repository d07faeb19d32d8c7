# SPDX-License-Identifier: Apache-2.0
"""The number of revisions that a new file costs, and the guarantees that hold while its first commit is delayed."""

import contextlib
import errno
import os
import stat
import subprocess

import gateway
import pytest
from conftest import read, refusal, sh, wait_until, write

PRIVATE_CREATE = os.O_WRONLY | os.O_CREAT | os.O_EXCL
TIME_NS = 1_000_000_000_123_456_789
# The values of the parameter `commit`: a commit mode, and further mount options.
AUTO_BATCHED, CLOSE_BATCHED = "auto,batch_copies", "close,batch_copies"
staging_modes = pytest.mark.parametrize("commit", ["auto", AUTO_BATCHED, "close", CLOSE_BATCHED])


@pytest.fixture(autouse=True)
def _usual_umask():
    before = os.umask(0o022)
    yield
    os.umask(before)


@pytest.fixture
def local(store, mount_on, clock, commit):
    """A mount whose one-second timer fires only when the test advances the clock."""
    mount = mount_on(store.followers()[0], f"commit={commit}", clock=clock)
    with clock.slowed(1000):
        yield mount


@contextlib.contextmanager
def created(path, data=b"data"):
    """Yields a descriptor like that of cp -a. An error of close(2) is raised."""
    fd = os.open(path, PRIVATE_CREATE, 0o600)
    try:
        if data:
            os.write(fd, data)
        yield fd
    finally:
        os.close(fd)


def summary(path):
    info = os.stat(path)
    return stat.S_IMODE(info.st_mode), info.st_uid, info.st_gid, info.st_size, info.st_mtime_ns


@staging_modes
def test_revisions_per_file_of_cp_a(keys, local, there, commit, tmp_path):
    sources = []
    for size, mode in ((0, 0o644), (100, 0o644), (4096, 0o755), (300_001, 0o600), (100, 0o444)):
        sources.append(tmp_path / f"{size}-{mode:o}")
        sources[-1].write_bytes(os.urandom(size))
        sources[-1].chmod(mode)
        os.utime(sources[-1], ns=(TIME_NS, TIME_NS))
    if os.geteuid() == 0:
        os.chown(sources[1], 1234, 5678)
    for source in sources:
        before = keys.revision()
        sh(f"cp -a {source} {local.path}")
        commits_write = commit == "auto" and source.stat().st_size % 4096 != 0
        assert keys.revision() - before == (1 if commit == CLOSE_BATCHED else 2 + commits_write), source
        for path in (local.at(source.name), there.linearizable(source.name)):
            assert summary(path) == summary(source) and read(path) == source.read_bytes()


@pytest.mark.parametrize("commit", ["auto", "write", "close", AUTO_BATCHED])
def test_open_decides_an_exclusive_create(local, there):
    """Programs use such a file as a lock."""
    with created(local.at("lock"), b""):
        assert refusal(lambda: os.open(there.at("lock"), PRIVATE_CREATE, 0o600)) == errno.EEXIST


@pytest.mark.parametrize("commit", ["write"])
def test_with_commit_write_each_call_commits_before_it_returns(keys, local, there):
    with created(local.at("f")) as fd:
        assert keys.get(b"f") == b"data"
        os.utime(fd, ns=(TIME_NS, TIME_NS))
        os.fchmod(fd, 0o644)
        assert summary(there.linearizable("f")) == (0o644, os.geteuid(), os.getegid(), 4, TIME_NS)


@pytest.mark.parametrize("commit", ["auto"])
def test_by_default_only_the_attributes_wait_for_close(keys, local, there):
    with created(local.at("f")) as fd:
        assert keys.get(b"f") == b"data"
        os.utime(fd, ns=(TIME_NS, TIME_NS))
        os.fchmod(fd, 0o644)
        assert summary(there.linearizable("f"))[0] == 0o600
    for path in (local.at("f"), there.linearizable("f")):
        assert summary(path) == (0o644, os.geteuid(), os.getegid(), 4, TIME_NS)
        assert os.getxattr(path, "raftfs.version") == b"2"  # the commit at close(2) has not written the value again


@pytest.mark.parametrize("commit", ["auto"])
def test_what_the_default_mode_does_not_delay(keys, local, there):
    with created(local.at("write")) as fd:
        os.utime(fd, ns=(TIME_NS, TIME_NS))
        os.write(fd, b"!")
        assert keys.get(b"write") == b"data!"
        os.utime(fd, ns=(TIME_NS, TIME_NS))  # only the first one can be delayed
        assert summary(there.linearizable("write"))[4] == TIME_NS
    with created(local.at("chmod")) as fd:
        os.fchmod(fd, 0o644)
        assert summary(there.linearizable("chmod"))[0] == 0o644
    with created(local.at("narrower")) as fd:
        os.utime(fd, ns=(TIME_NS, TIME_NS))
        os.fchmod(fd, 0o400)
        assert summary(there.linearizable("narrower")) == (0o400, os.geteuid(), os.getegid(), 4, TIME_NS)
    with created(local.at("other")):
        sh(f"touch -c -h -d @1 {local.at('other')}")
        assert summary(there.linearizable("other"))[4] == 10**9


@pytest.mark.parametrize("commit", ["auto"])
def test_delayed_attributes_survive_a_timer_a_rename_and_another_writer(keys, local, there, clock):
    with created(local.at("a")) as fd:
        os.utime(fd, ns=(TIME_NS, TIME_NS))
        clock.advance(1.5)
        wait_until("the timer commits it", lambda: summary(there.linearizable("a"))[4] == TIME_NS)
    with created(local.at("b")) as fd:
        os.utime(fd, ns=(TIME_NS, TIME_NS))
        os.rename(local.at("b"), local.at("c"))
        assert summary(there.linearizable("c"))[4] == TIME_NS
    with created(local.at("d")) as fd:
        os.utime(fd, ns=(TIME_NS, TIME_NS))
        os.fchmod(fd, 0o644)
        keys.put(b"d", b"theirs")
    assert keys.get(b"d") == b"theirs" and summary(there.linearizable("d"))[0] == 0o644
    assert summary(there.linearizable("d"))[4] != TIME_NS  # the later write has set the time


def test_the_creator_of_a_private_directory_finds_free_names_without_the_store(keys, mount):
    os.mkdir(mount.at("d"), 0o700)
    keys.put(b"d/theirs", b"1")
    keys.put(b"d/sub/theirs", b"2")
    mount.wait_idle(ignore=["delayed-invalidations"])
    before = mount.counters()["store_requests"]
    names = 100
    assert not any(os.path.exists(mount.at("d", str(n))) for n in range(names))
    assert mount.counters()["store_requests"] - before < names // 10  # a hash collision or a liveness probe costs one
    assert (read(mount.at("d", "theirs")), read(mount.at("d", "sub", "theirs"))) == (b"1", b"2")
    keys.put(b"d/0", b"3")
    mount.wait_idle(ignore=["delayed-invalidations"])
    assert read(mount.at("d", "0")) == b"3"


def test_a_new_private_directory_shows_what_the_mount_has_written_or_read(keys, mount):
    for name in "ab":
        os.mkdir(mount.at(name), 0o700)
    write(mount.linearizable("a", "written"), b"1")
    assert read(mount.at("a", "written")) == b"1"
    keys.put(b"a/read", b"2")
    assert read(mount.linearizable("a", "read")) == read(mount.at("a", "read")) == b"2"
    os.rename(mount.linearizable("a"), mount.linearizable("b"))
    assert (read(mount.at("b", "written")), read(mount.at("b", "read"))) == (b"1", b"2")


@pytest.mark.parametrize("store", ["raftd"], indirect=True)
def test_the_watch_event_of_an_own_create_leaves_the_name_cached(store, mount_on):
    """raftd sends the event and the response together."""
    mount = mount_on(store.leader())
    os.mkdir(mount.at("d"))
    links = 40
    for n in range(links):
        os.symlink("target", mount.at("d", str(n)))
    mount.wait_idle(ignore=["delayed-invalidations"])
    before = mount.counters()["store_requests"]
    for n in range(links):
        os.lstat(mount.at("d", str(n)))
    assert mount.counters()["store_requests"] - before < links // 2


def test_a_call_that_changes_nothing_takes_no_revision(keys, mount):
    write(mount.at("f"), b"data")
    os.mkdir(mount.at("d"))
    os.symlink("f", mount.at("l"))

    def set_all():
        for name in "fdl":
            os.chown(mount.at(name), os.geteuid(), os.getegid(), follow_symlinks=False)
            os.utime(mount.at(name), ns=(TIME_NS, TIME_NS), follow_symlinks=False)
        for name in "fd":
            os.chmod(mount.at(name), 0o750)
            os.setxattr(mount.at(name), "user.a", b"1")

    set_all()
    mount.wait_idle(ignore=["delayed-invalidations"])
    before = keys.revision()
    set_all()
    assert refusal(lambda: os.setxattr(mount.at("f"), "user.a", b"1", os.XATTR_CREATE)) == errno.EEXIST
    assert keys.revision() == before
    write(mount.at("f"), b"more")
    write(mount.at("d", "entry"), b"1")
    set_all()
    assert [os.stat(mount.linearizable(name)).st_mtime_ns for name in "fd"] == [TIME_NS] * 2


@staging_modes
def test_the_creator_sees_its_changes_and_a_later_write_sets_the_time(local, there):
    with created(local.at("f")) as fd:
        os.utime(fd, ns=(TIME_NS, TIME_NS))
        os.fchmod(fd, 0o664)
        assert summary(fd) == (0o664, os.geteuid(), os.getegid(), 4, TIME_NS)
        os.setxattr(fd, "user.a", b"1")
        os.write(fd, b"!")
        assert os.fstat(fd).st_mtime_ns != TIME_NS
    info = os.stat(there.linearizable("f"))
    assert (stat.S_IMODE(info.st_mode), info.st_atime_ns) == (0o664, TIME_NS) and info.st_mtime_ns != TIME_NS
    assert read(there.linearizable("f")) == b"data!" and os.getxattr(there.linearizable("f"), "user.a") == b"1"


@pytest.mark.parametrize("commit", [AUTO_BATCHED, "close"])
def test_narrower_access_and_changes_by_other_processes_commit_at_once(local, there):
    with created(local.at("a")) as fd:
        os.fchmod(fd, 0o400)
        assert summary(there.linearizable("a"))[0] == 0o400
    with created(local.at("b")):
        sh(f"chmod 644 {local.at('b')}")
        assert summary(there.linearizable("b"))[0] == 0o644


@pytest.mark.parametrize("commit", [AUTO_BATCHED])
def test_a_delayed_chmod_keeps_what_another_node_has_set(local, there):
    with created(local.at("f")) as fd:
        os.fchmod(fd, 0o666)
        os.chmod(there.linearizable("f"), 0o640)
        os.setxattr(there.linearizable("f"), "user.a", b"1")
    assert summary(there.linearizable("f"))[0] == 0o640 and os.getxattr(there.linearizable("f"), "user.a") == b"1"
    assert read(there.linearizable("f")) == b"data"


@pytest.mark.parametrize("commit", [AUTO_BATCHED])
def test_a_reader_or_one_second_ends_the_delay(keys, local, clock):
    with created(local.at("a")):
        assert keys.get(b"a") == b""
        assert read(local.at("a")) == b"data"
    with created(local.at("b")):
        clock.advance(1.5)
        wait_until("the timer commits it", lambda: keys.get(b"b") == b"data")


@staging_modes
def test_a_rename_or_a_second_writer_finds_the_whole_file(keys, local, clock):
    os.mkdir(local.at("d"))
    with created(local.at("a")):
        os.rename(local.at("a"), local.at("b"))
        assert keys.get(b"b") == b"data"
    with created(local.at("d", "a")), clock.slowed(1):  # the rename waits for the commit with a timer
        os.rename(local.at("d"), local.at("e"))
        assert keys.get(b"e/a") == b"data"
    with created(local.at("c")), open(local.at("c"), "ab", buffering=0) as other:
        other.write(b"!")
        assert keys.get(b"c") == b"data!"
    with created(local.at("gone")) as fd:
        os.fchmod(fd, 0o644)
        os.unlink(local.at("gone"))
        os.fchmod(fd, 0o640)
        assert summary(fd)[0] == 0o640
    assert keys.get(b"gone") is None


@pytest.mark.parametrize("commit", [CLOSE_BATCHED])
@pytest.mark.parametrize("data", [b"", b"data"])
@pytest.mark.parametrize("rival", [b"f", b"f/entry"])
def test_the_loser_of_an_exclusive_create_fails_at_close(keys, local, data, rival):
    with pytest.raises(FileExistsError), created(local.at("f"), data) as fd:
        keys.put(rival, b"theirs")
        if data:
            local.wait_idle(ignore=["delayed-invalidations"])  # the watch reports the rival before the commit
            os.fchmod(fd, 0o666)
    assert keys.all() == {rival: b"theirs"}
    wait_until("the mount shows the rival", lambda: refusal(lambda: read(local.at(rival.decode()))) is None)
    assert read(local.at(rival.decode())) == b"theirs" and summary(local.at(rival.decode()))[0] == 0o644
    assert refusal(lambda: os.open(local.at("f"), PRIVATE_CREATE, 0o600)) == errno.EEXIST


@pytest.mark.parametrize("commit", [CLOSE_BATCHED])
@pytest.mark.parametrize("umask", [0o022, 0o077])
def test_the_exclusive_create_of_a_shell_is_never_delayed(keys, local, umask):
    os.umask(umask)
    fd = os.open(local.at("claim"), PRIVATE_CREATE, 0o666)
    try:
        assert keys.get(b"claim") == b""
    finally:
        os.close(fd)


@staging_modes
def test_close_reports_a_failed_commit(store, mount_on, clock, keys, commit):
    with gateway.Gateway(store.leader().client_port) as proxy:
        mount = mount_on(None, f"commit={commit}", source=proxy.url, clock=clock)
        with clock.slowed(1000), pytest.raises(OSError) as caught, created(mount.at("f"), b"") as fd:
            os.utime(fd, ns=(TIME_NS, TIME_NS))
            os.fchmod(fd, 0o644)
            proxy.refuse("KV/Txn", grpc_code=8, text="etcdserver: mvcc: database space exceeded")
        assert caught.value.errno == errno.ENOSPC
        mount.wait_idle(ignore=["delayed-invalidations"])
        if commit == CLOSE_BATCHED:
            assert keys.all() == {} and not os.path.exists(mount.at("f"))
        else:
            assert summary(mount.at("f"))[0] == 0o600


@pytest.mark.parametrize("commit", ["close,batch_copies"])
def test_tar_extracts_a_link_with_an_absolute_target(local, tmp_path):
    """tar creates an empty file first, and replaces it with the link only if its inode number is still the same."""
    (tmp_path / "link").symlink_to("/etc/target")
    subprocess.run(["tar", "cf", "archive.tar", "link"], cwd=tmp_path, check=True)
    subprocess.run(["tar", "xf", "archive.tar", "-C", local.at()], cwd=tmp_path, check=True)
    assert os.readlink(local.at("link")) == "/etc/target"


@pytest.mark.parametrize("commit", [CLOSE_BATCHED])
def test_a_descriptor_of_a_removed_file_cannot_change_the_mode_of_a_delayed_one(local, there):
    write(there.at("f"), b"old")
    with open(local.linearizable("f"), "rb") as old:
        os.unlink(there.at("f"))
        local.wait_idle(ignore=["delayed-invalidations"])
        with created(local.at("f")), pytest.raises(OSError, match=os.strerror(errno.ESTALE)):
            os.fchmod(old.fileno(), 0o666)
    assert summary(there.linearizable("f"))[0] == 0o600
