# SPDX-License-Identifier: Apache-2.0
"""Modes, owners, times, symbolic links and extended attributes persist, are identical on all mounts, and follow their file."""

import concurrent.futures
import errno
import os
import re
import socket
import stat
import subprocess

import h2c
import kv
import pytest
import tiers
from conftest import TXN_PUTS, WAIT_SECONDS, read, rounds, sh, wait_until, write
from random_calls import RENAME_EXCHANGE, renameat2
from timers import catch_up

NOBODY = 65534
LONG_AGO = "2001-02-03 04:05:06.123456789"

needs_root = pytest.mark.skipif(os.geteuid() != 0, reason="other users and owners need root")


def mode(path):
    return stat.S_IMODE(os.lstat(path).st_mode)


def attributes(path):
    """Returns everything that a copy must preserve of a file, directory or symbolic link."""
    st = os.lstat(path)
    content = os.readlink(path) if os.path.islink(path) else sorted(os.listdir(path)) if os.path.isdir(path) else read(path)
    extended = {} if os.path.islink(path) else {name: os.getxattr(path, name) for name in os.listxattr(path) if name.startswith("user.")}
    return oct(st.st_mode), st.st_uid, st.st_gid, st.st_mtime_ns, content, extended


def tree(top):
    """Returns {relative path: attributes} for everything below top."""
    paths = [os.path.join(directory, name) for directory, below, files in os.walk(top) for name in below + files]
    return {os.path.relpath(path, top): attributes(path) for path in paths}


@pytest.fixture
def original(xattr_path):
    """A tree on the local disk with the cases that are hard for copying tools."""
    top = xattr_path / "original"
    sh(
        f"""set -e
        mkdir -p {top}/open {top}/closed/below; cd {top}
        echo run me > run; chmod 755 run
        echo secret > closed/secret; chmod 600 closed/secret
        echo fixed > fixed; chmod 444 fixed
        : > empty
        ln -s ../run open/link; ln -s /nowhere/at/all dangling
        setfattr -n user.origin -v 'a disk' run; setfattr -n user.empty closed
        head -c 300000 /dev/urandom > large
        chmod 700 closed; chmod 1777 open
        touch -h -d '{LONG_AGO}' run fixed empty large dangling closed/secret open/link closed/below open closed"""
    )
    if os.geteuid() == 0:
        os.chown(top / "run", 7, 8)
        os.chown(top / "dangling", 9, 10, follow_symlinks=False)
        os.chown(top / "closed", 11, 12)
    return top


@pytest.mark.parametrize(
    "copy",
    ["cp -a {source}/. {target}", "rsync -aX {source}/ {target}", "tar -C {source} --xattrs -cf - . | tar -C {target} --xattrs -xpf -"],
    ids=["cp", "rsync", "tar"],
)
def test_copies_match_the_original(original, store, two, mount_on, copy, xattr_path):
    want = tree(original)
    os.mkdir(two[0].at("copy"))
    sh(copy.format(source=original, target=two[0].at("copy")))
    assert tree(two[0].at("copy")) == want
    wait_until("the other mount shows the same", lambda: tree(two[1].at("copy")) == want)
    assert tree(two[0].at(".linearizable", "copy")) == want
    later = mount_on(store.leader())
    later.wait_idle()
    assert tree(later.at("copy")) == want
    back = xattr_path / "back"
    back.mkdir()
    sh(copy.format(source=later.at("copy"), target=back))
    assert tree(back) == want


def test_a_second_rsync_copies_nothing(original, mount):
    sh(f"rsync -aX {original}/ {mount.at('copy')}")
    assert sh(f"rsync -aXi {original}/ {mount.at('copy')}").stdout == ""


def test_modes_of_everyday_tools_are_kept(two):
    one, other = two
    sh("echo 'echo it runs' > run; chmod +x run; mkdir -m 700 mine; install -m 640 run kept; (umask 027; mkdir u; : > u/f)", cwd=one.path)
    assert sh("./run", cwd=one.path).stdout == "it runs\n"
    want = {"run": 0o755, "mine": 0o700, "kept": 0o640, "u": 0o750, "u/f": 0o640}
    for name, bits in want.items():
        assert mode(one.at(name)) == bits
        wait_until("the other mount shows it", lambda name=name, bits=bits: mode(other.at(name)) == bits)
    sh("sed -i 's/runs/still runs/' run", cwd=other.path)
    assert sh("./run", cwd=other.path).stdout == "it still runs\n"


def test_git_works(two):
    one, other = two
    sh(
        """set -e; export HOME=$PWD
        git init -q repo; cd repo
        git config user.email test@example.org; git config user.name Test
        echo one > f; echo 'echo hello' > run; chmod +x run; ln -s f link
        git add .; git commit -q -m first
        echo two >> f; git commit -q -a -m second""",
        cwd=one.path,
    )
    assert sh("HOME=$PWD git -C repo status --porcelain", cwd=one.path).stdout == ""
    assert sh("HOME=$PWD git -C repo ls-files -s | cut -c1-6", cwd=one.path).stdout.split() == ["100644", "120000", "100755"]
    other.wait_idle()  # a lagging member can have both commits, and still the index.lock of git status
    assert sh("export HOME=$PWD; git -C repo log --format=%s && git -C repo status --porcelain", cwd=other.path).stdout == "second\nfirst\n"
    sh("export HOME=$PWD; git -C repo checkout -q HEAD~1 && git -C repo fsck", cwd=other.path)
    assert read(other.at("repo", "f")) == b"one\n"


# ---- which file the attributes belong to ----


def test_a_file_recreated_by_another_client_has_default_attributes(keys, two):
    write(two[0].at("f"), b"old")
    sh("chmod 600 f; setfattr -n user.a -v 1 f; touch -d '2001-01-01' f; ln -s f l; mkdir -m 700 d", cwd=two[0].path)
    for name in (b"f", b"l", b"d/"):
        keys.delete(name)
        keys.put(name, b"" if name == b"d/" else b"new")
    for mount in two:
        wait_until("the new file is there", lambda mount=mount: read(mount.at("f")) == read(mount.at("l")) == b"new")
        wait_until("its mode is the default", lambda mount=mount: mode(mount.at("f")) == 0o644)
        wait_until("that of the directory, too", lambda mount=mount: mode(mount.at("d")) == 0o755)
        assert os.listxattr(mount.at("f")) == []
        assert os.lstat(mount.at("f")).st_mtime > 1.6e9
        wait_until("what was a link is none", lambda mount=mount: not os.path.islink(mount.at("l")))


def test_a_private_file_removed_under_its_writer_stays_private(store, keys, mount_on, clock):
    mount = mount_on(store.followers()[0], clock=clock)
    write(mount.at("f"), b"old")
    os.chmod(mount.at("f"), 0o600)
    with clock.slowed():
        fd = os.open(mount.at("f"), os.O_WRONLY | os.O_TRUNC)
        keys.delete(b"f")
        os.write(fd, b"secret")  # right after open(2), a write goes to whichever file has the name now
    os.close(fd)
    assert read(mount.at("f")) == b"secret"
    assert mode(mount.at("f")) == 0o600


def test_attributes_move_with_their_file(two):
    sh(
        """set -e; mkdir -m 700 from; mkdir to from/below; echo a > from/a; echo b > b
        chmod 600 from/a; chmod 750 from/below; ln -s a from/l; touch -d '2001-01-01' from/a; setfattr -n user.a -v 1 from/a
        mv from to/there; mv to/there/a b""",
        cwd=two[0].path,
    )
    for mount in two:
        catch_up(mount)
        assert read(mount.at("b")) == b"a\n"
        assert mode(mount.at("b")) == 0o600
        assert os.lstat(mount.at("b")).st_mtime < 1e9
        assert os.getxattr(mount.at("b"), "user.a") == b"1"
        assert (mode(mount.at("to", "there")), mode(mount.at("to", "there", "below"))) == (0o700, 0o750)
        assert os.readlink(mount.at("to", "there", "l")) == "a"


def test_an_implicit_directory_can_have_a_mode(keys, two):
    keys.put(b"d/e/f", b"")
    wait_until("it is there", lambda: os.path.isdir(two[0].at("d", "e")))
    os.chmod(two[0].at("d", "e"), 0o700)
    wait_until("the other mount shows it", lambda: mode(two[1].at("d", "e")) == 0o700)
    keys.delete(b"d/e/f")
    assert mode(two[1].at("d", "e")) == 0o700


def test_a_listing_shows_the_mode_of_a_directory_first_seen_in_a_listing(mount):
    """A listing does not report which directory marker the attributes belong to."""
    for name in ("plain", "asked"):
        os.mkdir(mount.linearizable(name))
    os.listdir(mount.path)
    os.chmod(mount.at("plain"), 0o700)
    os.chmod(mount.linearizable("asked"), 0o700)
    write(mount.at("later"), b"")  # so that the names are listed again
    with os.scandir(mount.path) as entries:
        assert {stat.S_IMODE(entry.stat().st_mode) for entry in entries if entry.is_dir()} == {0o700}


def test_the_mode_of_the_mount_root_persists(store, mount_on, mount):
    os.chmod(mount.path, 0o1777)
    assert mode(mount.path) == 0o1777
    assert mode(mount_on(store.leader()).path) == 0o1777


def test_a_long_listing_reports_all_modes(store, mount_on, prefix):
    modes = {f"f{i}": (0o600, 0o640)[i % 2] for i in range(1100)}  # more than fit in one response

    def put_all(values):
        puts = [h2c.field(2, h2c.field(2, kv.put_message(key.encode(), value))) for key, value in values.items()]
        return kv.revision_of(h2c.parse(store.leader().call(kv.TXN, b"".join(puts))))

    for at in range(0, len(modes), TXN_PUTS):
        names = list(modes)[at : at + TXN_PUTS]
        created = h2c.field(1, put_all({prefix + name: b"" for name in names}))  # proto/attributes.proto
        put_all({f"\0attr:{prefix}\0{name}": created + h2c.field(2, stat.S_IFREG | modes[name]) for name in names})
    assert {entry.name: stat.S_IMODE(entry.stat().st_mode) for entry in os.scandir(mount_on(store.leader()).path)} == modes


def test_a_mount_of_a_directory_has_its_mode(store, mount, mount_on, prefix):
    os.mkdir(mount.at("d"), 0o700)
    write(mount.at("d", "f"), b"v")
    os.chmod(mount.at("d", "f"), 0o600)
    deeper = mount_on(store.leader(), f"prefix={prefix}d/")
    assert (mode(deeper.path), mode(deeper.at("f"))) == (0o700, 0o600)
    os.chmod(deeper.path, 0o750)
    wait_until("the mount above shows it", lambda: mode(mount.at("d")) == 0o750)
    os.chmod(mount.at("d"), 0o710)
    wait_until("the mount of the directory shows it", lambda: mode(deeper.path) == 0o710)


# ---- stat results ----


@pytest.mark.parametrize("store", ["raftd"], indirect=True)
def test_all_mounts_report_the_same_stat(store, two, mount_on):
    def stats_of(mount, *view):
        found = [os.lstat(mount.at(*view, name)) for name in ("f", "l", "d")]
        return [(st.st_mode, st.st_uid, st.st_gid, st.st_size, st.st_nlink, st.st_mtime_ns, st.st_ctime_ns, st.st_atime_ns) for st in found]

    def numbers(mount):
        return [os.lstat(mount.at(name)).st_ino for name in ("f", "l", "d")]

    sh("echo v > f; ln -s f l; mkdir d; chmod 600 f; echo more >> f", cwd=two[0].path)
    want, inodes = stats_of(two[0]), numbers(two[0])
    wait_until("the other mount does", lambda: stats_of(two[1]) == want)
    later = mount_on(store.leader())
    assert stats_of(later) == stats_of(two[0], ".linearizable") == want
    assert numbers(two[1]) == numbers(later) == inodes
    sh("rm f; echo v > f; mv d e; mv e d", cwd=two[0].path)
    assert numbers(two[0])[0] != inodes[0]
    assert numbers(two[0]) == numbers(mount_on(store.leader()))


@pytest.mark.parametrize("store", ["raftd"], indirect=True)
def test_each_commit_advances_the_mtime(two):
    write(two[0].at("f"), b"first")  # an empty file would be committed, and get its mtime, only after close(2)
    last = os.stat(two[0].at("f")).st_mtime_ns
    for i in range(rounds(20)):
        mount = two[i % 2]
        wait_until("it has the last one", lambda mount=mount, last=last: os.stat(mount.at("f")).st_mtime_ns == last)
        write(mount.at("f"), b"%d" % i)
        assert os.stat(mount.at("f")).st_mtime_ns > last
        last = os.stat(mount.at("f")).st_mtime_ns


def test_df_reports_the_quota_and_usage_of_the_store(store, mount):
    def status():
        with store.followers()[0].channel(WAIT_SECONDS) as channel:
            found = h2c.parse(channel.call(kv.STATUS))
        return found[12][0], found[9][0]

    def agrees():
        (quota, before), room, (_, after) = status(), os.statvfs(mount.path), status()
        used, block = (room.f_blocks - room.f_bfree) * room.f_frsize, room.f_frsize
        return room.f_blocks == quota // block and min(before, after) - block <= used <= max(before, after) + block

    write(mount.at("f"), b"v" * 100000)
    wait_until("df tells what the store does", agrees)  # raftd's quota follows the free disk space, which other processes change


def test_a_socket_is_refused(mount):
    with socket.socket(socket.AF_UNIX) as s, pytest.raises(PermissionError):
        s.bind(mount.at("s"))
    assert os.listdir(mount.path) == []


# ---- times ----


def test_an_explicit_mtime_holds_until_the_next_write(two):
    one, other = two
    sh(f"echo v > f; touch -d '{LONG_AGO}' f", cwd=one.path)
    want = os.stat(one.at("f")).st_mtime_ns
    assert want % 10**9 == 123456789 and want < 10**18
    wait_until("the other mount shows it", lambda: os.stat(other.at("f")).st_mtime_ns == want)
    sh("echo more >> f", cwd=other.path)
    assert os.stat(other.at("f")).st_mtime_ns > 10**18
    wait_until("the first mount shows it", lambda: os.stat(one.at("f")).st_mtime_ns > 10**18)


def test_a_touched_file_is_newer(mount):
    for name in ("old", "new"):
        write(mount.at(name), b"v")
    assert sh("test new -nt old", cwd=mount.path, check=False).returncode == 0
    sh("touch old", cwd=mount.path)
    assert sh("test old -nt new", cwd=mount.path, check=False).returncode == 0


def test_times_set_while_data_is_buffered_survive_the_close(mount):
    with open(mount.at("f"), "wb", buffering=0) as file:
        file.write(b"x" * 4096)  # stays buffered, because more of the stream may follow
        os.utime(file.fileno(), ns=(10**18, 10**18))
    assert os.stat(mount.at("f")).st_mtime_ns == 10**18
    assert read(mount.at("f")) == b"x" * 4096


# ---- permissions ----

READER = """
import os, sys
print("begun", flush=True)
while not os.path.exists(sys.argv[1] + "/end"):
    for name in os.listdir(sys.argv[1]):
        try:
            print(open(os.path.join(sys.argv[1], name)).read())
        except PermissionError:
            pass
        except FileNotFoundError:
            pass
"""


@needs_root
def test_a_private_file_is_never_readable_by_other_users(store, mount_on, two):
    shared = mount_on(store.leader(), "allow_other")
    os.mkdir(two[0].at("d"))
    wait_until("it is there", lambda: os.path.isdir(shared.at("d")))
    reader = subprocess.Popen(["/usr/bin/python3", "-c", READER, shared.at("d")], user=NOBODY, stdout=subprocess.PIPE, text=True)
    assert reader.stdout.readline() == "begun\n"
    count = rounds(tiers.size(30, 100))
    sh(f"umask 077; for i in $(seq {count}); do echo secret > d/$i; [ $((i % 3)) = 0 ] && rm d/$i; done; :", cwd=two[0].path)
    os.mkdir(two[0].at("d", "end"))
    assert "secret" not in reader.communicate(timeout=WAIT_SECONDS)[0]
    assert os.listdir(shared.at("d"))


def as_nobody(command, cwd):
    done = subprocess.run(["bash", "-c", command], user=NOBODY, group=NOBODY, extra_groups=[], cwd=cwd, capture_output=True, text=True, check=False)
    return done.returncode == 0


@needs_root
def test_other_users_have_the_same_permissions_as_on_a_disk(store, mount_on):
    shared = mount_on(store.leader(), "allow_other")
    sh("mkdir -m 1777 tmp; echo v > f; echo v > tmp/roots; echo v > secret; chmod 600 secret", cwd=shared.path)
    assert as_nobody("cat f && ! cat secret && ! chmod 666 f && ! chown nobody f && ! touch -d 2001-01-01 f && ! echo v > f", shared.path)
    assert as_nobody("echo v > tmp/mine && chmod 600 tmp/mine && setfattr -n user.a -v 1 tmp/mine && ! chown root tmp/mine", shared.path)
    assert as_nobody("! rm -f tmp/roots && ln -s mine tmp/link && mkdir tmp/dir && cat tmp/link", shared.path)
    for name in ("mine", "link", "dir"):
        assert (os.lstat(shared.at("tmp", name)).st_uid, os.lstat(shared.at("tmp", name)).st_gid) == (NOBODY, NOBODY)


@pytest.mark.parametrize("change", ["chmod u+s f", "chmod g+s f", "chmod 6755 d"])
def test_the_setuid_bit_and_the_setgid_bit_of_a_file_are_refused(mount, change):
    sh("echo v > f; mkdir d", cwd=mount.path)
    assert "Operation not permitted" in sh(change, cwd=mount.path, check=False).stderr
    assert (mode(mount.at("f")), mode(mount.at("d"))) == (0o644, 0o755)


@needs_root
def test_repeated_umasks_add_up_and_the_last_owner_wins_with_a_warning(store, mount_on, mount):
    sh("echo v > f; chmod 666 f", cwd=mount.path)
    strict = mount_on(store.leader(), "uid=4,umask=007,uid=5,umask=020")
    st = os.stat(strict.linearizable("f"))
    assert (st.st_uid, stat.S_IMODE(st.st_mode)) == (5, 0o640)
    assert read(strict.log_path).decode().count("is given more than once") == 1


def test_uid_gid_and_umask_options_override_stored_attributes(store, mount_on, mount):
    sh("echo v > f; chmod 666 f; chown 7:8 f", cwd=mount.path)
    strict = mount_on(store.leader(), "uid=5,gid=6,umask=027")
    st = os.stat(strict.at("f"))
    assert (st.st_uid, st.st_gid, stat.S_IMODE(st.st_mode)) == (5, 6, 0o640)
    for change in (lambda: os.chown(strict.at("f"), 7, 8), lambda: os.chmod(strict.at("f"), 0o644)):
        with pytest.raises(OSError) as refused:
            change()
        assert refused.value.errno == errno.EPERM
    os.chmod(strict.at("f"), 0o600)
    wait_until("the mode is that of the file", lambda: mode(mount.at("f")) == 0o600)


# ---- symbolic links and extended attributes ----


def test_only_one_concurrent_symlink_call_succeeds(two):
    def make(n):
        try:
            os.symlink(f"maker {n}", two[n % 2].at("lock"))
        except FileExistsError:
            return 0
        return 1

    for _ in range(rounds(tiers.size(5, 10))):
        with concurrent.futures.ThreadPoolExecutor(8) as pool:
            assert sum(pool.map(make, range(8))) == 1
        wait_until("both see the same", lambda: os.readlink(two[0].at("lock")) == os.readlink(two[1].at("lock")))
        os.unlink(two[0].at("lock"))
        wait_until("it is gone", lambda: not os.path.lexists(two[1].at("lock")))


def test_times_can_be_set_on_a_link_that_was_just_moved(mount):
    for i in range(20):
        link, other, at = mount.at(f"link{i}"), mount.at(f"other{i}"), (1, 1 + i)
        os.symlink("target", link)
        write(other, b"")
        os.rename(link, other)
        os.utime(other, at, follow_symlinks=False)
        assert os.lstat(other).st_mtime == at[1]


def test_a_file_exchanged_for_a_link_on_another_mount_becomes_a_link(two):
    """The mount may change the entry's times before it has learned that the entry is now a link."""
    here, there = two
    for i in range(5):
        write(here.at(f"f{i}"), b"file")
        os.symlink("target", here.at(f"l{i}"))
        wait_until("both have both", lambda i=i: os.path.lexists(there.at(f"l{i}")) and read(there.at(f"f{i}")) == b"file")
        renameat2(there.at(f"l{i}"), there.at(f"f{i}"), RENAME_EXCHANGE)
        os.utime(here.linearizable(f"f{i}"), (1, 1), follow_symlinks=False)
        wait_until("it is seen", lambda i=i: os.readlink(here.at(f"f{i}")) == "target")
        assert os.lstat(here.at(f"f{i}")).st_mtime == 1


def test_a_listing_reports_the_current_entry_types(two):
    here, there = two
    write(here.at("a"), b"file")
    os.symlink("target", here.at("b"))

    def links():
        with os.scandir(here.path) as entries:
            return {entry.name for entry in entries if entry.is_symlink()}

    for link in "bab":
        wait_until("the listing says so", lambda link=link: links() == {link})
        wait_until("the other mount has both", lambda link=link: os.path.islink(there.at(link)))
        renameat2(there.at("a"), there.at("b"), RENAME_EXCHANGE)


def test_links_resolve_to_their_targets(two):
    sh("mkdir d; echo v > d/f; ln -s d e; ln -sfn d e; ln -s e/f l", cwd=two[0].path)
    wait_until("the other mount follows", lambda: read(two[1].at("l")) == b"v\n")
    assert sh("find . -type l | sort", cwd=two[1].path).stdout.split() == ["./e", "./l"]
    assert read(two[1].at(".linearizable", "l")) == b"v\n"
    sh("echo w > l", cwd=two[1].path)
    assert read(two[1].at("d", "f")) == b"w\n"


@needs_root
def test_a_link_whose_key_is_written_is_a_plain_file(two, keys):
    """The write may come from another client, or may have been in flight when the link replaced the file."""
    for mount in two:
        os.symlink("nowhere", two[0].at("l"))
        wait_until("it is a link", lambda mount=mount: os.path.islink(mount.at("l")))
        keys.put(b"l", b"v" * 5000)
        for path in (mount.at("l"), mount.linearizable("l")):
            wait_until("it is a file", lambda path=path: not os.path.islink(path))
            assert read(path) == b"v" * 5000
            os.chown(path, 7, 8)
            assert not os.path.islink(path)
        os.unlink(mount.at("l"))
        wait_until("it is gone", lambda: not os.path.lexists(two[0].at("l")))
        two[1].wait_idle(ignore=["delayed-invalidations"])  # it must not take this link for the next one


def test_a_link_and_a_file_replace_each_other(two):
    """The key keeps its create revision, but the kernel must never see an inode change its type."""
    one, other = two
    write(one.at("target"), b"target")
    write(one.at("f"), b"0")
    wait_until("the other mount has it", lambda: os.path.exists(other.at("f")))
    with open(other.at("f"), "rb", buffering=0) as reader:
        assert reader.read(1) == b"0"
        for i in range(rounds(tiers.size(5, 20))):
            sh("ln -s target new; mv -T new f", cwd=one.path)
            wait_until("it is a link there", lambda: os.readlink(other.at("f")) == "target")
            assert read(other.at("f")) == b"target"
            sh(f"echo {i} > new; mv -T new f", cwd=one.path)
            wait_until("it is a file there", lambda: stat.S_ISREG(os.lstat(other.at("f")).st_mode))
            assert read(other.at("f")) == b"%d\n" % i
        assert os.pread(reader.fileno(), 9, 0) == b"0"
    assert read(one.at("target")) == b"target"


def test_no_change_of_attributes_is_lost(two):
    count = rounds(tiers.size(10, 20))
    write(two[0].at("f"), b"")
    wait_until("both have it", lambda: os.path.exists(two[1].at("f")))

    def work(n):
        for i in range(count):
            os.setxattr(two[n % 2].at("f"), f"user.{n}.{i}", b"%d" % i)

    with concurrent.futures.ThreadPoolExecutor(4) as pool:
        list(pool.map(work, range(4)))
    want = {f"user.{n}.{i}" for n in range(4) for i in range(count)}
    for mount in two:
        wait_until("all are there", lambda mount=mount: set(os.listxattr(mount.at("f"))) == want)


def test_extended_attributes_expose_key_metadata(keys, mount, prefix):
    revision = keys.put(b"f", b"v")
    wait_until("it is there", lambda: os.path.exists(mount.at("f")))
    told = {name: os.getxattr(mount.at("f"), f"raftfs.{name}").decode() for name in ("key", "create_revision", "mod_revision", "version")}
    assert told == {"key": prefix + "f", "create_revision": str(revision), "mod_revision": str(revision), "version": "1"}
    assert os.listxattr(mount.at("f")) == []
    trusted = errno.ENODATA if os.geteuid() else errno.ENOTSUP  # the kernel hides that namespace from other users
    for name, want in (("raftfs.lease", errno.ENODATA), ("trusted.a", trusted), ("user.a", errno.ENODATA)):
        with pytest.raises(OSError) as refused:
            os.getxattr(mount.at("f"), name)
        assert refused.value.errno == want


def test_the_author_attribute_names_the_writer(store, keys, mount):
    """This works for any client, but not on etcd, which records no authors. The attribute is not cached, so it is never stale."""
    for write_it in (lambda: keys.put(b"f", b"v"), lambda: write(mount.at("f"), b"w")):
        write_it()
        wait_until("it is there", lambda: os.path.exists(mount.at("f")))
        if "etcd" in os.path.basename(store.leader().program):
            with pytest.raises(OSError) as refused:
                os.getxattr(mount.at("f"), "raftfs.author")
            assert refused.value.errno == errno.ENODATA
        else:
            assert re.fullmatch(rb"address 127\.0\.0\.1( for \S+)?", os.getxattr(mount.at("f"), "raftfs.author"))


def test_the_lease_attribute_names_the_lease(store, keys, mount, prefix):
    with store.leader().channel(WAIT_SECONDS) as channel:
        lease = h2c.parse(channel.call("/etcdserverpb.Lease/LeaseGrant", h2c.field(1, 600)))[2][0]
        channel.call(kv.PUT, kv.put_message(f"{prefix}f".encode(), b"v") + h2c.field(3, lease))
        wait_until("it is there", lambda: os.path.exists(mount.at("f")))
        assert os.getxattr(mount.at("f"), "raftfs.lease") == b"%x" % lease
        channel.call("/etcdserverpb.Lease/LeaseRevoke", h2c.field(1, lease))
    wait_until("it goes with its lease", lambda: not os.path.exists(mount.at("f")))


def test_extended_attributes_have_a_size_limit(mount):
    write(mount.at("f"), b"v")
    with pytest.raises(OSError) as refused:
        os.setxattr(mount.at("f"), "user.a", b"x" * 20000)
    assert refused.value.errno == errno.ENOSPC
    os.setxattr(mount.at("f"), "user.a", b"x" * 16000)
    assert os.getxattr(mount.at("f"), "user.a") == b"x" * 16000


# ---- storage cost ----


def test_default_attributes_need_no_key(keys, store, mount_on, prefix, clock):
    mount = mount_on(store.followers()[0], clock=clock)
    before = keys.revision()
    with clock.slowed():  # touch(1) costs no revision of its own only within 100 ms of its open(2)
        sh("echo v > f; mkdir d; cp f g; chmod 644 g; chmod 755 d; touch h", cwd=mount.path)
    catch_up(mount)
    assert keys.revision() - before == 5, "cp(1) takes two: it makes its file before it writes"
    with store.leader().channel(WAIT_SECONDS) as channel:
        kept = kv.scan(channel, f"\0attr:{prefix}\0".encode())
    assert list(kept) == [f"\0attr:{prefix}\0d/\1".encode()], "when something last came or went in d"
