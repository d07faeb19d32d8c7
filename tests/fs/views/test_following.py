# SPDX-License-Identifier: Apache-2.0
"""
.watch/DIR/%events reports every change below DIR, and .watch/%since/N/... reports the changes after revision N. A reader that was slow
or down misses nothing.
"""

import contextlib
import errno
import os
import shutil
import subprocess

import h2c
import programs
import pytest
import raftctl
import servers
import tiers
from conftest import ETCD, Keys, read, sh, wait_until, write
from views.watch_files import is_quiet, opened, read_lines

EVENTS = "%events"
on_raftd = pytest.mark.parametrize("store", ["raftd"], indirect=True)


def line(revision, name, value):
    """Returns the line that a directory's watch reader gets for a key. A directory marker is reported as its directory."""
    path = name.decode()
    if path.endswith("/") and value:
        path += "%empty"
    return f"{revision} {'delete' if value is None else 'put'} {path}"


def expected_lines(keys, since, directory=b""):
    return [line(*event) for event in keys.events(since) if event[1].startswith(directory)]


def test_every_change_below_a_directory_is_one_line(keys, two):
    here, there = two
    os.mkdir(here.at("app"))
    wait_until("the directory", lambda: os.path.isdir(there.at("app")))
    since = keys.revision()
    with opened(there, f"app/{EVENTS}") as app, opened(here, EVENTS) as everything:
        sh("mkdir app/sub; echo 1 > app/sub/f; echo 2 > app/a; echo 3 > other; mv app/a app/sub/b; mv app/sub app/moved", cwd=here.path)
        keys.put(b"app/%events", b"x")
        keys.put(b"app/both/", b"x")
        keys.put(b"application", b"x")
        sh("rm -r app", cwd=here.path)
        expected = expected_lines(keys, since, b"app/")
        assert any(found.endswith(" put app/sub/") for found in expected) and expected[-1].endswith(" delete app/")
        assert read_lines(app, len(expected)) == expected and is_quiet(app)
        assert read_lines(everything, len(expected_lines(keys, since)))[: len(expected)] == expected_lines(keys, since)[: len(expected)]


def test_files_with_reserved_names_are_escaped(keys, mount):
    """Files that are named like the special files have an escaped name below .watch."""
    for name in (b"d/%events", b"d/%25events", b"%since"):
        keys.put(name, b"x")
    wait_until("they are there", lambda: len(os.listdir(mount.at("d"))) == 2)
    assert sorted(os.listdir(mount.at("d"))) == ["%25events", "%events"]
    assert sorted(os.listdir(mount.at(".watch", "d"))) == ["%2525events", "%25events"]
    with opened(mount, "d/%25events") as fd, opened(mount, "%25since") as other:
        keys.put(b"d/%events", b"y")
        keys.put(b"%since", b"y")
        assert [found.split()[1:] for found in read_lines(fd, 1) + read_lines(other, 1)] == [["put", "d/%events"], ["put", "%since"]]
    for name in ("%since/x", "%since/07", "%since/1/%since", "d/%since"):
        assert not os.path.exists(mount.at(".watch", name)), name
    with pytest.raises(PermissionError):
        os.listdir(mount.at(".watch", "%since"))
    assert os.listdir(mount.at(".watch", "%since", "1", "d")) == os.listdir(mount.at(".watch", "d"))


def test_a_slow_directory_reader_misses_nothing(keys, mount):
    """Thousands of files are deleted in one revision. Events that did not fit in the buffer are fetched from the store again."""
    names = [b"d/%05d" % i for i in range(tiers.size(1200, 3000))]  # one revision exceeds a reader's buffer of 16 KiB
    since = keys.revision()
    with opened(mount, EVENTS) as slow:
        for _ in range(2):
            keys.put_all(names)
            keys.delete_below(b"d/")
        expected = expected_lines(keys, since)
        assert len(expected) == 4 * len(names)
        assert read_lines(slow, len(expected)) == expected
        assert read_lines(slow, 1)[0].endswith("the end of events") and is_quiet(slow)


def test_a_reader_resumes_after_a_revision(keys, mount):
    keys.put(b"app/f", b"0")
    since, count = keys.revision(), tiers.size(60, 300)
    for i in range(count):
        keys.put(b"app/f", b"%d" % i)
        keys.put(b"app/g", b"%d" % i)
    keys.delete_below(b"app/")
    expected = expected_lines(keys, since)[: 2 * count + 2]
    at = int(expected[99].split()[0])
    wait_until("the mount has heard of it", lambda: os.path.exists(mount.at("the end of events")) and not os.path.exists(mount.at("app")))
    for name, first in (("app/f", 0), (f"app/{EVENTS}", 0), (f"app/{EVENTS}", 100)):  # the directory existed, but is gone now
        wanted = [found for found in expected[first:] if name.endswith(EVENTS) or found.endswith("/f")]
        with opened(mount, f"%since/{at if first else since}/{name}") as fd:
            assert read_lines(fd, len(wanted)) == wanted, name
            expected.append(f"{keys.put(b'app/f', b'new')} put app/f")
            assert read_lines(fd, 1) == expected[-1:], name


def test_a_compacted_or_future_revision_is_refused(keys, mount):
    first = keys.put(b"f", b"1")
    last = keys.put(b"f", b"2")
    keys.delete(b"f")
    keys.compact(last + 1)
    assert not os.path.exists(mount.linearizable("f"))  # ensures that the mount's member has applied all of this
    for revision in (first, last, last + 1000000):
        for name in ("f", EVENTS):
            with pytest.raises(OSError) as caught:
                os.open(mount.at(".watch", "%since", str(revision), name), os.O_RDONLY)
            assert caught.value.errno == errno.ESTALE, (revision, name)
    with opened(mount, f"%since/{last + 1}/f") as fd:
        assert is_quiet(fd)
        keys.put(b"f", b"3")
        assert len(read_lines(fd, 1)) == 1


def change_attributes(mount):
    """Makes one change at a time, and yields the lines that it must produce."""
    file, directory = mount.at("app/f"), mount.at("app/sub")
    write(file, b"1")
    yield ["put app/f"]
    os.chmod(file, 0o600)
    yield ["put app/f"]
    os.chmod(file, 0o600)
    yield []
    os.utime(file, (1, 1))
    yield ["put app/f"]
    os.setxattr(file, "user.note", b"x")
    yield ["put app/f"]
    os.removexattr(file, "user.note")
    yield ["put app/f"]
    sh("umask 077; echo 1 > app/private; mkdir app/sub", cwd=mount.path)
    yield ["put app/private", "put app/sub/"]
    os.chmod(directory, 0o755)
    yield ["put app/sub/"]
    os.rename(file, mount.at("app/sub/f"))
    yield ["delete app/f", "put app/sub/f"]
    os.unlink(mount.at("app/private"))
    yield ["delete app/private"]


@on_raftd
def test_changes_of_modes_owners_times_and_extended_attributes_are_reported(store, keys, two, tmp_path):
    """A file gets one line per revision, even if its content changes too. A stat after the line shows the new attributes."""
    here, there = two
    os.mkdir(here.at("app"))
    wait_until("the directory", lambda: os.path.isdir(there.at("app")))
    since, expected = keys.revision(), []
    with opened(here, f"app/{EVENTS}") as app, opened(there, f"app/{EVENTS}") as other, opened(there, "app/f") as file:
        for lines in change_attributes(here):
            found = read_lines(app, len(lines)) if lines else []
            assert sorted(found_line.split(" ", 1)[1] for found_line in found) == sorted(lines)
            expected += found
        assert read_lines(other, len(expected)) == expected and is_quiet(app) and is_quiet(other)
        of_file = [found for found in expected if found.endswith(" app/f")]
        assert read_lines(file, len(of_file)) == of_file and is_quiet(file)
        made = tmp_path / "made"
        shutil.copytree(there.at("app"), made)
        for name in ("both", "mode", "value"):
            (made / name).write_text("1")
        raftctl.run(store, "publish", made, f"{keys.prefix.decode()}app")
        read_lines(app, 3)
        (made / "both").write_text("2")
        (made / "value").write_text("2")
        (made / "both").chmod(0o600)
        (made / "mode").chmod(0o600)
        revision = raftctl.revision(raftctl.run(store, "publish", made, f"{keys.prefix.decode()}app"))
        expected = read_lines(app, 3)
        assert sorted(expected) == [f"{revision} put app/{name}" for name in ("both", "mode", "value")] and is_quiet(app)
        assert read_lines(other, 6)[3:] == expected
        assert oct(os.stat(there.at("app/mode")).st_mode) == oct(0o100600)
    with opened(there, f"%since/{since}/app/{EVENTS}") as again:
        everything = read_lines(again, len(of_file) + 4)
        assert len(set(everything)) == len(everything) and everything[-3:] == expected and is_quiet(again)


@on_raftd
def test_a_stat_after_the_line_shows_the_new_mode(store, two):
    here, there = two
    write(here.at("f"), b"1")
    wait_until("it is there", lambda: os.path.exists(there.at("f")))
    with opened(there, "f") as fd:
        for i in range(tiers.size(64, 300)):
            mode = 0o600 + i % 64
            before = os.stat(there.at("f")).st_mode & 0o777
            os.chmod(here.at("f"), mode)
            if mode != before:
                read_lines(fd, 1)
            assert os.stat(there.at("f")).st_mode & 0o777 == mode


@on_raftd
def test_attribute_changes_are_ordered_with_other_changes(store, two):
    """The order also holds for a slow reader, whose events are fetched from the store again."""
    here, there = two
    name, count = "x" * 200, tiers.size(40, 150)  # the lines exceed a reader's buffer of 16 KiB
    write(here.at(name), b"1")
    wait_until("it is there", lambda: os.path.exists(there.at(name)))
    since = int(os.getxattr(here.at(name), "raftfs.mod_revision"))
    with opened(there, name) as slow, opened(there, EVENTS) as slow_too, opened(here, name) as quick:
        expected = []
        for i in range(count):
            os.chmod(here.at(name), 0o600 + i % 2)
            write(here.at(name), b"%d" % i)
            os.setxattr(here.at(name), "user.number", b"%d" % i)
            expected += read_lines(quick, 3)
        revisions = [int(found.split()[0]) for found in expected]
        assert revisions == sorted(set(revisions)) and len(revisions) == 3 * count
        assert read_lines(slow, 3 * count) == expected == read_lines(slow_too, 3 * count)
        assert is_quiet(slow) and is_quiet(slow_too) and is_quiet(quick)
    with opened(there, f"%since/{since}/{name}") as again:
        assert read_lines(again, 3 * count) == expected and is_quiet(again)


@pytest.fixture
def node(raftfs, raftd, tmp_path, prefix):
    """A private store that the test may stop. keys_of() accesses its keys while it runs."""
    with servers.Node(raftd, tmp_path) as node:
        yield node


@contextlib.contextmanager
def keys_of(node, prefix):
    keys = Keys(node, prefix.encode())
    yield keys
    keys.close()


def cached_revision(kept):
    """Returns the revision up to which this offline cache file is complete. A record whose event has no key stores that revision."""
    data, at, place = kept.read_bytes() if kept.exists() else b"", 8, 0
    at += 8 + int.from_bytes(data[at : at + 4], "little")
    while at < len(data):
        end = at + 8 + int.from_bytes(data[at : at + 4], "little")
        found = h2c.parse(h2c.parse(data[at + 8 : end])[2][0]) if end <= len(data) else {1: b"cut"}
        place = place if 1 in found else found[3][0]
        at = end
    return place


def test_a_reader_opened_offline_gets_the_missed_changes(node, mount_on, prefix, tmp_path):
    """A machine boots without its store and serves the offline cache. Events start after the cached revision."""
    keep = f"keep={tmp_path}/kept"
    mount = mount_on(node, keep)
    os.mkdir(mount.at("app"))
    write(mount.at("app/f"), b"kept")
    with keys_of(node, prefix) as keys:
        keys.put(b"app/gone", b"x")
        keys.delete(b"app/gone")
        since = keys.revision()
        wait_until("it is kept", lambda: cached_revision(tmp_path / "kept/tree") >= since)
        mount.close()
        keys.put_all([b"app/new%d" % i for i in range(1000)])  # more lines than a reader's buffer of 16 KiB holds
        count = tiers.size(20, 700)
        for i in range(count):
            keys.put(b"app/f", b"%d" % i)
            keys.put(b"app/new", b"%d" % i)
    node.stop()
    mount = mount_on(node, keep)
    with opened(mount, f"app/{EVENTS}") as app, opened(mount, "app/f") as file, opened(mount, "app/none") as none:
        assert read(mount.at("app/f")) == b"kept" and is_quiet(app) and is_quiet(file)
        node.start()
        with keys_of(node, prefix) as keys:
            keys.delete_below(b"app/new")
            expected = expected_lines(keys, since)
            assert len(expected) == 2 * 1000 + 2 * count + 1
            assert read_lines(app, len(expected)) == expected
            assert read_lines(file, count) == [found for found in expected if found.endswith("/f")]
            expected = [f"{keys.put(b'app/none', b'x')} put app/none"]
            assert read_lines(app, 1) == expected == read_lines(none, 1)
            assert is_quiet(app) and is_quiet(file) and is_quiet(none)


def test_a_reader_can_open_during_a_brief_outage(node, mount_on, prefix, tmp_path):
    mount = mount_on(node, f"keep={tmp_path}/kept")
    for i in range(tiers.size(2, 5)):
        write(mount.at("f"), b"%d" % i)
        with keys_of(node, prefix) as keys:
            since = keys.revision()
        wait_until("it is kept", lambda since=since: cached_revision(tmp_path / "kept/tree") >= since)
        node.stop()
        with opened(mount, "f") as fd:
            assert is_quiet(fd)
            node.start()
            with keys_of(node, prefix) as keys:
                keys.put(b"f", b"new")
                assert read_lines(fd, 1) == expected_lines(keys, since) and is_quiet(fd)


def test_a_reader_opened_offline_gets_estale_after_a_compaction(node, mount_on, prefix, tmp_path):
    keep = f"keep={tmp_path}/kept"
    mount = mount_on(node, keep)
    write(mount.at("f"), b"kept")
    with keys_of(node, prefix) as keys:
        wait_until("it is kept", lambda since=keys.revision(): cached_revision(tmp_path / "kept/tree") >= since)
        mount.close()
        keys.put(b"f", b"missed")
        keys.compact(keys.put(b"f", b"new"))
    node.stop()
    mount = mount_on(node, keep)
    with opened(mount, "f") as fd:
        node.start()
        with pytest.raises(OSError) as caught:
            read_lines(fd, 1)
        assert caught.value.errno == errno.ESTALE


def test_a_reader_opened_offline_gets_estale_after_a_restore(node, mount_on, prefix, tmp_path):
    keep = f"keep={tmp_path}/kept"
    mount = mount_on(node, keep)
    for i in range(30):
        write(mount.at("f"), b"%d" % i)
    with keys_of(node, prefix) as keys:
        wait_until("it is kept", lambda since=keys.revision(): cached_revision(tmp_path / "kept/tree") >= since)
    mount.close()
    node.stop()
    mount = mount_on(node, keep)
    with opened(mount, "f") as fd:
        shutil.rmtree(node.data_dir)
        node.start()
        with keys_of(node, prefix) as keys:
            keys.put(b"f", b"of another life")
        with pytest.raises(OSError) as caught:
            read_lines(fd, 1)
        assert caught.value.errno == errno.ESTALE


PROGRESS_SECONDS = 5  # a mount requests watch progress at this interval, and trusts a response once the next one has arrived


def pass_progress_interval(mount, clock):
    received = mount.counters()["store_received_bytes"]
    clock.advance(PROGRESS_SECONDS)
    wait_until("the store has responded", lambda: mount.counters()["store_received_bytes"] > received)
    assert not os.path.exists(mount.linearizable("none"))  # a later request on the same connection


@pytest.mark.parametrize("is_last_write_elsewhere", [False, True])
def test_a_reader_that_has_missed_nothing_outlasts_a_compaction_and_a_restart(raftd, tmp_path, mount_on, prefix, is_last_write_elsewhere):
    """The mount has had no time to request progress."""
    with servers.Node(raftd, tmp_path) as node:
        check_compaction_and_restart(node, mount_on(node), prefix, is_last_write_elsewhere)


def test_a_reader_outlasts_a_compaction_that_ends_the_watch_on_attributes(tmp_path, mount_on, prefix):
    with servers.Node(programs.peer(ETCD), tmp_path) as node:  # it reports no progress at a compaction
        check_compaction_and_restart(node, mount_on(node), prefix, is_last_write_elsewhere=False)


def check_compaction_and_restart(node, mount, prefix, is_last_write_elsewhere):
    with opened(mount, "f") as fd:
        with keys_of(node, prefix) as keys, keys_of(node, "/elsewhere/") as others:
            for each in [keys] * 3 + [others] * 3 * is_last_write_elsewhere:
                last = each.put(b"f", b"x")
            assert len(read_lines(fd, 3)) == 3
            keys.compact(last)
        node.stop()
        node.start()
        with keys_of(node, prefix) as keys:
            expected = [f"{keys.put(b'f', b'new')} put f"]
            assert read_lines(fd, 1) == expected
    mount.close()


def test_compacting_changes_to_other_prefixes_ends_no_reader(node, mount_on, prefix, clock):
    """The mount has received all events for its own prefix, and resumes after the revision of its last progress report."""
    mount = mount_on(node, clock=clock)
    with opened(mount, "f") as fd:
        with keys_of(node, "/elsewhere/") as others:
            for _ in range(30):
                last = others.put(b"f", b"x")
            with clock.slowed():
                for _ in range(3):
                    pass_progress_interval(mount, clock)
            others.compact(last)
        node.stop()
        node.start()
        with keys_of(node, prefix) as keys:
            expected = [f"{keys.put(b'f', b'new')} put f"]
            assert read_lines(fd, 1) == expected


# As in raftfs-recipes(7).
HOOK = r"""
visit() {
    case $(LC_ALL=C stat -L -c %F "$1" 2>&1) in
    regular*) handle "$1" ;;
    *'No such file or directory' | *'Not a directory') forget "$1" ;;
    directory) ;;
    *) false ;;
    esac < /dev/null
}
follow() {
    while read -r rev what path; do
        echo $((rev - 1)) > "$note" && path=$(printf %b "$path") || exit
        visit "$path" || visit "$path" || exit
    done
    return 1
}
scan() {
    files=$(find app ! -type d) && printf '%s\n' "$files" | while IFS= read -r path; do
        [ -z "$path" ] || visit "$path" || visit "$path" || exit
    done
}
follow < ".watch/%since/$(cat "$note")/app/%events"
{ scan && follow; } < .watch/app/%events
"""


@pytest.mark.parametrize("shell", ["bash", "dash", "busybox sh"])
def test_the_recipe_in_the_manual_misses_nothing(keys, mount, tmp_path, shell):
    """The script is killed repeatedly. Once, the store compacts the missed revisions while the script is down."""
    log, note = tmp_path / "log", tmp_path / "note"
    script = f'note={note}; handle() {{ echo "$1 $(cat "$1")" >> {log}; }}\n{HOOK}'

    def start():
        return subprocess.Popen([*shell.split(), "-c", script], cwd=mount.path, stderr=subprocess.DEVNULL)

    def has(name, value):
        return log.exists() and f"app/{name} {value}" in log.read_text().splitlines()

    keys.put(b"app/first", b"0")
    wait_until("it is there", lambda: os.path.exists(mount.at("app", "first")))
    for i in range(6):
        process = start()
        try:
            wait_until("what was there, or came while it was down", lambda i=i: has("down" if i else "first", i))
            keys.put(b"app/up", b"%d" % i)
            wait_until("what came while it ran", lambda i=i: has("up", i))
        finally:
            process.kill()
            process.wait()
        keys.put(b"app/down", b"%d" % (i + 1))
        if i == 3:
            keys.compact(keys.put(b"app/other", b"x"))


@pytest.mark.parametrize("shell", ["bash", "dash", "busybox sh"])
def test_the_recipe_fails_when_its_watch_does(node, mount_on, prefix, tmp_path, shell):
    mount = mount_on(node)
    os.mkdir(mount.at("app"))
    write(mount.at("app", "f"), b"x")
    script = f'note={tmp_path}/note; handle() {{ echo "$1"; }}\n{HOOK}'
    with subprocess.Popen([*shell.split(), "-c", script], cwd=mount.path, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL) as process:
        assert process.stdout.readline() == b"app/f\n"
        node.stop()
        node.wipe()
        node.start()
        assert process.wait(servers.PATIENCE_SECONDS) == 1


def test_the_recipe_outlasts_an_outage_and_fails_without_its_mount(node, mount_on, tmp_path):
    mount = mount_on(node)
    os.mkdir(mount.at("app"))
    write(mount.at("app", "f"), b"x")
    script = f'note={tmp_path}/note; handle() {{ echo "$1"; }}\n{HOOK}'
    with subprocess.Popen(["bash", "-c", script], cwd=mount.path, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL) as process:
        try:
            assert process.stdout.readline() == b"app/f\n"
            node.stop()
            node.start()
            write(mount.at("app", "g"), b"x")
            assert b"app/g\n" in process.stdout
        finally:
            mount.kill9()
        assert process.wait(servers.PATIENCE_SECONDS) == 1


def test_the_recipe_stops_at_a_change_that_it_cannot_handle(keys, mount, tmp_path):
    before = keys.put(b"app/first", b"0")
    keys.put(b"app/bad", b"0")
    keys.put(b"app/later", b"0")
    wait_until("they are there", lambda: os.path.exists(mount.at("app", "later")))
    (tmp_path / "note").write_text(f"{before}\n")
    done = sh(f'note={tmp_path}/note; handle() {{ echo "$1"; false; }}\n{HOOK}', cwd=mount.path, check=False)
    assert (done.returncode, done.stdout) == (1, "app/bad\n" * 2)
    assert int((tmp_path / "note").read_text()) < keys.revision() - 1


@pytest.mark.parametrize("shell", ["bash", "dash", "busybox sh"])
def test_the_recipe_scans_subdirectories_and_outlasts_temporary_files(mount, tmp_path, shell):
    """The functions keep a copy, so handle fails for a file that is gone. The script is down during the edits."""
    copy = tmp_path / "copy"
    functions = f'handle() {{ mkdir -p "{copy}/${{1%/*}}" && cp "$1" "{copy}/$1"; }}; forget() {{ rm -rf "{copy}/$1"; }}'

    def run_until(expected):
        def files():
            return {str(path.relative_to(copy / "app")): path.read_text() for path in copy.rglob("*") if path.is_file()}

        with subprocess.Popen([*shell.split(), "-c", f"note={tmp_path}/note; {functions}\n{HOOK}"], cwd=mount.path) as process:
            try:
                wait_until(str(expected), lambda: files() == expected)
            finally:
                process.kill()

    sh("mkdir -p app/sub; echo 1 >app/sub/f; echo 1 >app/.hidden; echo 1 >app/gone", cwd=mount.path)
    run_until({"sub/f": "1\n", ".hidden": "1\n", "gone": "1\n"})
    sh(f"readlink .revisions/current >{tmp_path}/note", cwd=mount.path)
    sh("cd app; sed -i s/1/2/ sub/f; rm gone; mkdir new; echo 3 >'new/a\\b '", cwd=mount.path)
    run_until({"sub/f": "2\n", ".hidden": "1\n", "new/a\\b ": "3\n"})
