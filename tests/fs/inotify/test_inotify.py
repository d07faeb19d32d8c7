# SPDX-License-Identifier: Apache-2.0
"""-o inotify: a directory watcher gets each change from another node once, and can then read it. Local changes are not reported twice."""

import contextlib
import errno
import os
import shutil
import subprocess
import threading

import pytest
import tiers
from conftest import WAIT_SECONDS, meanwhile, read, rounds, sh, wait_until, write
from gateway import Gateway
from inotify.inotify_events import ATTRIB, END, WITH_ATTRIB, WRITTEN, watching


def events_so_far(watcher, mount, directory="d"):
    """Returns the events for all changes so far, on any node."""
    os.mkdir(mount.at(directory, END))
    return watcher.until(("create", f"{END}/"))[:-1]


def prepare(here, there):
    """Creates the test directory, and waits until its events have been delivered."""
    os.mkdir(there.at("d"))
    wait_until("the directory", lambda: os.path.isdir(here.at("d")))
    with watching(here.at("d")) as watcher:
        sh("mkdir sub; echo 1 > old; echo 1 > other", cwd=there.at("d"))
        watcher.until(("close", "other"))


ACTIONS = {
    "echo x > new": [(what, "new") for what in ["create", *WRITTEN]],
    "echo x > old": [(what, "old") for what in WRITTEN],
    "echo x >> old": [(what, "old") for what in WRITTEN],
    "mkdir new": [("create", "new/")],
    "rm old": [("delete", "old")],
    "rmdir sub": [("delete", "sub/")],
    "mv old new": [("from", "old"), ("to", "new")],
    "mv old other": [("from", "old"), ("to", "other")],
    "mv sub new": [("from", "sub/"), ("to", "new/")],
    "mv old sub/new": [("from", "old")],
}


def test_remote_changes_are_reported_once(here, there):
    """The events match those on the mount that made the change."""
    for act, expected in ACTIONS.items():
        prepare(here, there)
        with watching(here.at("d")) as watcher, watching(there.at("d")) as native:
            sh(act, cwd=there.at("d"))
            assert events_so_far(watcher, there) == expected, act
            assert native.until(("create", f"{END}/"))[:-1] == expected, act
        shutil.rmtree(there.at("d"))
        wait_until("it is gone", lambda: not os.path.exists(here.at("d")))


def test_local_changes_are_not_reported_twice(here, there):
    for act, expected in ACTIONS.items():
        prepare(here, there)
        with watching(here.at("d")) as watcher:
            sh(act, cwd=here.at("d"))
            assert events_so_far(watcher, there) == expected, act
        shutil.rmtree(there.at("d"))
        wait_until("it is gone", lambda: not os.path.exists(here.at("d")))


def events_of(command, watcher, writer, here):
    """Attributes have their own watch, so the end is marked only after the mount has caught up."""
    sh(command, cwd=writer.at("d"))
    here.wait_idle(ignore=["delayed-invalidations"])
    found = events_so_far(watcher, writer)
    os.rmdir(writer.at("d", END))
    watcher.until(("delete", f"{END}/"))
    return found


def test_each_attribute_change_is_reported_once(keys, here, there):
    keys.put(b"d/implicit/f", b"1")
    there.wait_idle(ignore=["delayed-invalidations"])
    sh("mkdir sub; echo 1 > f; ln -s f link", cwd=there.at("d"))
    here.wait_idle(ignore=["delayed-invalidations"])
    changes = {
        "touch -c f": "f",
        "touch -c -d 2001-01-01 f": "f",
        "chmod 600 f": "f",
        "setfattr -n user.a -v 1 f": "f",
        "setfattr -x user.a f": "f",
        "touch -h link": "link",
        "chmod 700 sub": "sub/",
        "chmod 700 implicit": "implicit/",
    }
    if os.geteuid() == 0:
        changes["chown 1:1 f"] = "f"
    with watching(here.at("d"), names=WITH_ATTRIB) as watcher:
        for command, name in changes.items():
            assert events_of(command, watcher, there, here) == [("attrib", name)], command
        assert events_of("chmod 640 f", watcher, here, here) == [("attrib", "f")]
        keys.delete_attributes(b"d/", b"f")  # as publish does for a file that gets the default mode
        assert watcher.some() == [("attrib", "f")] and os.stat(here.at("d", "f")).st_mode == 0o100644
    for path in "d/f", "d/sub", ".":
        with watching(here.at(path), names={ATTRIB: "attrib"}) as watcher:
            os.chmod(there.at(path), 0o751)
            assert watcher.some()[0][0] == "attrib" and os.stat(here.at(path)).st_mode & 0o777 == 0o751


def test_attributes_that_come_or_go_with_their_file_are_not_reported(here, there):
    prepare(here, there)
    commands = ["umask 77; echo 1 > a", "mv a b", "mv b old", "rm old", "ln -s a link", "mkdir -m 700 e", "mv e f", "rmdir f"]
    with watching(here.at("d"), names=WITH_ATTRIB) as watcher:
        for command in commands:
            found = events_of(command, watcher, there, here)
            assert found and "attrib" not in dict(found), command


def test_a_recreated_directory(here, there):
    """The new directory is usable, although the old one is still the working directory of a process."""
    prepare(here, there)
    with watching(here.path) as watcher, subprocess.Popen(["sleep", "infinity"], cwd=here.at("d")) as process:
        sh("rm -r d; mkdir d; echo 1 > d/f", cwd=there.path)
        watcher.until(("create", "d/"))
        wait_until("its file, too", lambda: os.path.exists(here.at("d", "f")))
        assert sh("cat d/f; echo 2 > d/g; ls d", cwd=here.path).stdout == "1\nf\ng\n"
        process.kill()


def test_both_write_at_the_same_time(here, there):
    """Each change is reported exactly once, whichever mount made it."""
    os.mkdir(there.at("d"))
    wait_until("the directory", lambda: os.path.isdir(here.at("d")))
    count = rounds(tiers.size(20, 100))

    def work(mount, name):
        for i in range(count):
            write(mount.at("d", name), b"%d" % i)
            os.rename(mount.at("d", name), mount.at("d", f"{name}2"))
            os.unlink(mount.at("d", f"{name}2"))

    with watching(here.at("d")) as watcher:
        workers = [threading.Thread(target=work, args=pair) for pair in ((here, "mine"), (there, "theirs"))]
        for worker in workers:
            worker.start()
        for worker in workers:
            worker.join()
        found = events_so_far(watcher, there)
    once = [("create", ""), ("modify", ""), ("close", ""), ("from", ""), ("to", "2"), ("delete", "2")]
    for name in ("mine", "theirs"):
        assert [event for event in found if event[1].startswith(name)] == [(what, name + more) for what, more in once] * count


def test_changes_through_views_are_reported_in_the_tree(here, there):
    """For a local change below a view, the kernel generates events only in that view, so raftfs must report it in the tree."""
    os.mkdir(there.at("d"))
    wait_until("the directory", lambda: os.path.isdir(here.at("d")))
    with watching(here.at("d")) as watcher:
        sh(
            "echo x > .linearizable/d/f; rm .linearizable/d/f; mkdir .leases/$$; echo x > .leases/$$/keys/d/g; rmdir .leases/$$",
            cwd=here.path,
        )
        found = events_so_far(watcher, there)
    assert [what for what in found if what[1] == "f"] == [(what, "f") for what in ["create", *WRITTEN, "delete"]]
    assert [what for what in found if what[1] == "g" and what[0] != "modify"] == [(what, "g") for what in ["create", "close", "delete"]]


def test_changes_of_an_attached_file_are_reported_in_the_tree(here, there):
    prepare(here, there)
    os.mkdir(lease := here.at(".leases", os.path.basename(here.path)))
    write(f"{lease}/keys/d/f", b"x")
    here.wait_idle(ignore=["delayed-invalidations"])
    written = [(what, "f") for what in WRITTEN]
    changes = {"echo y > {}": written, "echo y >> {}": written, ": > {}": written, "chmod g+w {}; chmod g-w {}": [("attrib", "f")] * 2}
    with watching(here.at("d"), names=WITH_ATTRIB) as watcher:
        for command, expected in changes.items():
            for path in f"{lease}/keys/d/f", "f":
                assert set(events_of(command.format(path, path), watcher, here, here)) == set(expected), (command, path)
        assert ("attrib", "f") in events_of(f"touch {lease}/keys/d/f", watcher, here, here)
        assert ("modify", "f") in events_of(f"truncate -s 1 {lease}/keys/d/f", watcher, here, here)
        assert events_of("echo z > f", watcher, here, here) == written
    os.rmdir(lease)


@pytest.mark.parametrize("writer", ["another mount", "the tree", "the view"])
def test_changes_are_reported_once_below_linearizable(here, there, writer):
    directory = {"another mount": there.at("d"), "the tree": here.at("d"), "the view": here.linearizable("d")}[writer]
    for act, expected in ACTIONS.items():
        prepare(here, there)
        with watching(here.linearizable("d")) as watcher:
            here.wait_idle(ignore=["delayed-invalidations"])
            events_so_far(watcher, there)
            sh(act, cwd=directory)
            os.rmdir(there.at("d", END))
            assert watcher.until(("delete", f"{END}/"))[:-1] == expected, act
        shutil.rmtree(there.at("d"))
        here.wait_idle(ignore=["delayed-invalidations"])


def test_a_file_below_linearizable_can_be_watched(here, there):
    prepare(here, there)
    with watching(here.linearizable("d", "old")) as watcher:
        for value in b"first", b"second":
            with open(here.linearizable("d", "old"), "rb"):
                write(there.at("d", "old"), value)
                watcher.until(("close", ""))
        os.unlink(there.at("d", "old"))
        watcher.until(("gone", ""))


def test_raftfs_is_killed_while_it_replays(here, there):
    """No process hangs, and the restarted mount works."""
    for _ in range(rounds(3)):
        with watching(here.at()) as watcher, meanwhile(lambda: write(there.at("f"), b"x")):
            watcher.until(("close", "f"))
            here.kill9()
        here.start()


def test_a_reported_change_is_readable(keys, here, there):
    """Other threads look up the same names while both nodes write. The store must end up with the test's writes and nothing else."""
    os.mkdir(there.at("d"))
    wait_until("the directory", lambda: os.path.isdir(here.at("d")))
    count, since = rounds(tiers.size(20, 100)), keys.revision()

    def look():
        for name in os.listdir(here.at("d")):
            with contextlib.suppress(FileNotFoundError):
                os.stat(here.at("d", name))
        os.path.exists(here.at("d", "f"))

    with watching(here.at("d")) as watcher, meanwhile(look):
        for i in range(count):
            write(there.at("d", "f"), b"%d" % i)
            assert ("close", "f") in watcher.until(("close", "f"))
            assert read(here.at("d", "f")) == b"%d" % i
            write(here.at("d", "mine"), b"%d" % i)
            watcher.until(("close", "mine"))
            os.unlink(there.at("d", "f"))
            watcher.until(("delete", "f"))
            assert not os.path.exists(here.at("d", "f"))
    assert len(keys.events(since)) == 3 * count


def test_a_watch_on_a_single_file(here, there):
    """The events also arrive while the file is open for reading."""
    prepare(here, there)
    with watching(here.at("d", "old"), here.at("d", "other")) as watcher, open(here.at("d", "old"), "rb") as reader:
        reader.read()
        for i in range(3):
            write(there.at("d", "old"), b"%d" % i)
            assert watcher.until(("close", "")) == [("modify", ""), ("close", "")]
            assert read(here.at("d", "old")) == b"%d" % i
        reader.close()
        os.unlink(there.at("d", "old"))
        assert watcher.until(("gone", "")) == [("gone", "")]
        sh("echo x > tmp; mv tmp other", cwd=there.at("d"))
        assert watcher.until(("gone", "")) == [("gone", "")]


def test_readers_of_different_revisions_can_each_start_over(here, there):
    """A daemon keeps its descriptor, and reads it again after each event."""
    write(there.at("f"), b"first")
    here.wait_idle()
    with watching(here.at("f")) as watcher, contextlib.ExitStack() as stack:
        readers = []
        for content in b"the second", b"third", b"third, and more":
            readers.append(stack.enter_context(open(here.at("f"), "rb")))
            readers[-1].read()
            write(there.at("f"), content)
            assert watcher.until(("close", "")) == [("modify", ""), ("close", "")]
        for reader in readers:
            assert os.pread(reader.fileno(), os.fstat(reader.fileno()).st_size, 0) == content


def test_a_slow_store_does_not_fail_an_open_beside_a_reader_of_an_old_revision(store, mount_on, there, clock):
    class SlowCalls(list):
        def append(self, path):
            if path.endswith("KV/Txn"):
                clock.advance(1.1)

    write(there.at("f"), b"old")
    with Gateway(store.leader().client_port) as gateway:
        here = mount_on(None, "inotify", source=gateway.url, clock=clock)
        with open(here.linearizable("f"), "rb"):
            write(there.at("f"), b"newer")
            gateway.calls = SlowCalls()
            assert read(here.linearizable("f")) == b"newer"


def test_a_reader_gets_the_content_that_matches_its_fstat_size(here, there):
    """This holds even if another process has seen the newer file since."""
    for _ in range(rounds(tiers.size(4, 10))):
        write(there.at("f"), b"first")
        wait_until("it is there", lambda: read(here.at("f")) == b"first" and os.stat(here.at("f")).st_size == 5)  # the kernel caches it
        with open(here.at("f"), "rb", buffering=0) as reader:
            assert os.fstat(reader.fileno()).st_size == 5
            write(there.at("f"), b"the second")
            wait_until("others see it", lambda: sh("stat -c %s f", cwd=here.path).stdout == "10\n")
            assert reader.read(100) == b"first"


def test_other_clients_of_the_store(keys, here):
    """This includes many changes in one revision."""
    names = [b"d/%03d" % i for i in range(100)]
    keys.put(b"d/", b"")
    wait_until("the directory", lambda: os.path.isdir(here.at("d")))
    with watching(here.at("d")) as watcher:
        keys.put_all(names)
        keys.delete_below(b"d/0")
        keys.put(f"d/{END}/".encode(), b"")
        found = watcher.until(("create", f"{END}/"))[:-1]
    assert sorted(name for what, name in found if what == "create") == [name.decode()[2:] for name in names]
    assert sorted(name for what, name in found if what == "delete") == [name.decode()[2:] for name in names]


def test_implicit_directories_are_reported_with_their_files(keys, here):
    """No client creates or removes these directories explicitly. One that already existed produces no event."""
    with watching(here.path) as top:
        keys.put(b"old/f", b"1")
        assert top.until(("create", "old/")) == [("create", "old/")]
        keys.put(b"old/g", b"1")
        keys.put(b"a/b/f", b"1")
        assert top.until(("create", "a/")) == [("create", "a/")]
        with watching(here.at("a")) as outer, watching(here.at("a/b")) as inner, watching(here.at("a/b/f")) as file:
            keys.delete(b"a/b/f")
            assert top.until(("delete", "a/")) == [("delete", "a/")]
            assert outer.until(("gone", "")) == [("delete", "b/"), ("gone", "")]
            assert inner.until(("gone", "")) == [("delete", "f"), ("gone", "")]
            assert file.until(("gone", ""))
        keys.put(b"a/b/f", b"2")
        assert top.until(("create", "a/")) == [("create", "a/")]
        assert read(here.at("a/b/f")) == b"2"


def test_inotifywait(here, there):
    """Acts like a daemon that reloads when its configuration changes."""
    if not shutil.which("inotifywait"):
        pytest.skip("inotifywait is missing: scripts/install-deps --tests")
    write(there.at("f"), b"1")
    wait_until("it is there", lambda: os.path.exists(here.at("f")))
    process = subprocess.Popen(
        ["inotifywait", "-e", "close_write", here.at("f")], stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True
    )
    try:
        while "established" not in process.stderr.readline():
            pass
        write(there.at("f"), b"2")
        assert process.communicate(timeout=WAIT_SECONDS)[0].split()[1] == "CLOSE_WRITE,CLOSE"
    finally:
        process.kill()
        process.wait()


def test_a_lazily_unmounted_mount_does_not_touch_its_mount_point(here, there):
    """After umount -l, the files below the mount point belong to another file system."""
    write(there.at("f"), b"1")
    wait_until("it is there", lambda: os.path.exists(here.at("f")))
    stay = os.open(here.at("f"), os.O_RDONLY)
    try:
        subprocess.run(["fusermount3", "-u", "-z", here.path], check=True)
        write(os.path.join(here.path, "f"), b"not ours")
        os.unlink(there.at("f"))
        write(there.at("g"), b"1")
        wait_until("the mount has heard of it", lambda: os.fstat(stay).st_nlink == 0)
        assert os.listdir(here.path) == ["f"] and read(os.path.join(here.path, "f")) == b"not ours"
    finally:
        os.close(stay)
        os.unlink(os.path.join(here.path, "f"))


@pytest.mark.skipif(os.geteuid() != 0, reason="mounting a tmpfs needs root")
def test_another_mount_inside_is_not_touched(here, there):
    prepare(here, there)
    sh("mkdir sub/deep", cwd=there.at("d"))
    with watching(here.at("d")) as watcher:
        events_so_far(watcher, there)
        sh("mount -t tmpfs none sub && mkdir sub/deep", cwd=here.at("d"))
        try:
            sh("touch sub/new sub/deep/new; mkdir last", cwd=there.at("d"))
            watcher.until(("create", "last/"))
            assert os.listdir(here.at("d", "sub")) == ["deep"] and not os.listdir(here.at("d", "sub", "deep"))
        finally:
            sh("umount sub", cwd=here.at("d"))


def test_it_can_be_unmounted_while_others_write(here, there):
    stop = threading.Event()

    def work():
        while not stop.is_set():
            write(there.at("f"), b"x")

    worker = threading.Thread(target=work)
    worker.start()
    try:
        wait_until("it is there", lambda: os.path.exists(here.at("f")))
        wait_until(
            "nobody is in it", lambda: subprocess.run(["fusermount3", "-u", here.path], capture_output=True, check=False).returncode == 0
        )
        assert here.process.wait(WAIT_SECONDS) == 0
    finally:
        stop.set()
        worker.join()


def test_a_read_only_mount_reports_remote_changes(store, mount_on, there):
    here = mount_on(store.leader(), "ro", "inotify")
    prepare(here, there)
    acts = "echo x > new", "echo x > old", "mv old other", "rmdir sub"
    with watching(here.at("d")) as watcher:
        for act in acts:
            sh(act, cwd=there.at("d"))
            assert watcher.until(ACTIONS[act][-1]) == ACTIONS[act]
    assert sh("flock -s other cat other", cwd=here.at("d")).stdout == "x\n"


CHANGES = {
    "append": lambda d: os.open(f"{d}/f", os.O_WRONLY | os.O_APPEND),
    "update": lambda d: os.open(f"{d}/f", os.O_RDWR),
    "truncate at open": lambda d: os.open(f"{d}/f", os.O_RDONLY | os.O_TRUNC),
    "create": lambda d: os.open(f"{d}/new", os.O_RDONLY | os.O_CREAT),
    "truncate": lambda d: os.truncate(f"{d}/f", 0),
    "chmod": lambda d: os.chmod(f"{d}/f", 0o600),
    "touch": lambda d: os.utime(f"{d}/f"),
    "mknod": lambda d: os.mknod(f"{d}/new"),
    "mkdir": lambda d: os.mkdir(f"{d}/new"),
    "symlink": lambda d: os.symlink("f", f"{d}/new"),
    "link": lambda d: os.link(f"{d}/f", f"{d}/new"),
    "rename": lambda d: os.rename(f"{d}/f", f"{d}/new"),
    "unlink": lambda d: os.unlink(f"{d}/f"),
    "rmdir": lambda d: os.rmdir(os.path.dirname(d)),
    "setxattr": lambda d: os.setxattr(f"{d}/f", "user.a", b"1"),
    "removexattr": lambda d: os.removexattr(f"{d}/f", "user.a"),
}


@pytest.mark.parametrize("options", ["ro", "ro,inotify"])
def test_a_read_only_mount_refuses_what_the_kernel_would(store, mount_on, there, options):
    sh("mkdir -p a/b .leases/held && echo 1 > a/b/f && echo 1 > .leases/held/keys/f", cwd=there.path)
    here = mount_on(store.leader(), options)
    here.wait_idle()
    for directory in "a/b", ".linearizable/a/b", ".leases/held/keys":
        for name, change in CHANGES.items():
            with pytest.raises(OSError) as caught:
                change(here.at(directory))
            assert caught.value.errno == errno.EROFS, (directory, name)
        assert read(here.at(directory, "f")) == b"1\n"
    os.rmdir(there.at(".leases/held"))


def test_a_private_write_is_reported_again_when_others_can_read_it(store, mount_on, there, tmp_path):
    """dnsmasq reads a file at IN_CLOSE_WRITE, without privileges, and ignores IN_ATTRIB."""
    sh("mkdir d; umask 077; echo 1 > d/early", cwd=there.path)
    write(tmp_path / "source", b"1")
    here = mount_on(store.leader(), "inotify")
    here.wait_idle(ignore=["delayed-invalidations"])
    steps = [
        ("umask 077; echo 1 > f", ["create", *WRITTEN]),
        ("chmod 700 f", []),
        ("chmod 640 f", WRITTEN),
        ("chmod 644 f", []),
        ("chmod 600 f; chmod 644 f", []),
        ("echo 2 > early", WRITTEN),
        ("chmod 644 early", WRITTEN),
    ]
    if os.geteuid() == 0:
        steps += [("chmod 600 f; echo 2 > f", WRITTEN), ("chown 1 f", WRITTEN)]
    with watching(here.at("d")) as watcher:
        for command, expected in steps:
            assert [kind for kind, _ in events_of(command, watcher, there, here)] == expected, command
    with watching(here.at("d"), names=WITH_ATTRIB) as watcher:
        assert events_of(f"cp -a {tmp_path}/source copy", watcher, there, here)[-1] == ("close", "copy")
