# SPDX-License-Identifier: Apache-2.0
"""A member that crashes on a log entry names it, and raftctl snapshot salvage saves every write before that entry."""

import contextlib
import os
import pathlib
import re
import resource
import shlex
import shutil
import signal
import subprocess
import tarfile
import tempfile

import bulk
import h2c
import kv
import members
import preload
import pytest
import releases
import servers
from ctl.data_commands import contents
from damage import flip
from h2c import field
from storage.store_space import compact
from waiting import wait_until

AUTH, LEASE, MOVE = "/etcdserverpb.Auth/", "/etcdserverpb.Lease/", "/raftfs.Tree/Move"
REFUSED, USAGE_ERROR, DAMAGED = 1, 2, 3
NOBODY = 65534
MOVED_KEYS = 3000  # a move of this many keys takes several steps
STOPPED_ENTRY = ["--index=22", "--term=1"]  # the move in stopped.tar.xz


def run(*words, status=0, **more):
    done = subprocess.run(words, capture_output=True, text=True, timeout=servers.PATIENCE_SECONDS, check=False, **more)
    assert done.returncode == status, done
    return done.stdout + done.stderr


def salvage(raftctl, directory, path, *entry, status=0, **more):
    """Returns the output, after asserting that the directory is unchanged, and that a failure leaves no file."""
    before = contents(directory)
    output = run(raftctl, "snapshot", "salvage", *entry, directory, path, status=status, **more)
    assert contents(directory) == before
    assert [each.name for each in path.parent.glob(path.name + "*")] == ([] if status else [path.name])
    return output


@contextlib.contextmanager
def restored(raftd, raftctl, backup, directory):
    directory.mkdir()
    node = servers.Node(raftd, directory)
    run(raftctl, "snapshot", "restore", backup, *node.command()[1:])
    with node:
        yield node


@pytest.fixture(scope="module")
def crashing(tmp_path_factory):
    """The environment of a member that crashes on certain role names."""
    return preload.environment(pathlib.Path(__file__).with_name("crash_preload.c"), tmp_path_factory.mktemp("preload"))


def crash(node, role):
    """Sends the fatal request. Returns the member's last log line."""
    with contextlib.suppress(h2c.CallFailed):
        node.call(AUTH + "RoleAdd", field(1, role))
    wait_until(f"{node.name} has crashed", lambda: not node.is_running())
    return node.log_path.read_text().splitlines()[-1]


def entry_in(line):
    return [f"--{name}={value}" for name, value in re.findall(r" (index|term)=(\d+)", line)]


@pytest.mark.parametrize(("role", "number"), [("crash-by-abort", signal.SIGABRT), ("crash-by-overflow", signal.SIGSEGV)])
def test_the_last_log_line_names_the_entry_and_the_command_to_run(raftd, raftctl, tmp_path, crashing, role, number):
    if number != signal.SIGABRT and servers.is_sanitized(raftd):
        pytest.skip("the sanitizer handles this signal")
    node = servers.Node(raftd, tmp_path)
    node.environment = crashing
    with node:
        kv.put(node, b"/limit", b"10")
        line = crash(node, role)
        assert node.process.returncode == -number
    assert f'command="role add" signal={number.name};' in line and line.endswith(" event=server.apply_crashed")
    words = shlex.split(re.search(r'run "raftctl (.*?)"', line)[1])
    assert "FILE: saved at revision 2," in run(raftctl, *words, cwd=tmp_path)
    with restored(raftd, raftctl, tmp_path / "FILE", tmp_path / "new") as new:
        assert kv.get(new, b"/limit") == b"10" and 2 not in h2c.parse(new.call(AUTH + "RoleList"))


def test_a_crash_outside_an_entry_names_none(raftd, tmp_path):
    with servers.Node(raftd, tmp_path) as node:
        kv.put(node, b"/limit", b"10")
        servers.wait_version_raised([node], servers.LEVEL)
        node.wait_idle()
        node.process.send_signal(signal.SIGABRT)
        assert node.process.wait(servers.PATIENCE_SECONDS) == -signal.SIGABRT
    assert "apply_crashed" not in node.log_path.read_text()


def last_index(raftctl, node):
    return int(re.search(r"whole: entries \d+ to (\d+)", run(raftctl, "check", node.data_dir))[1])


def test_an_index_after_the_fatal_entry_leaves_no_file_and_names_that_entry(raftd, raftctl, tmp_path, crashing):
    with servers.Node(raftd, tmp_path) as node:
        kv.put(node, b"/limit", b"10")
        node.call(AUTH + "RoleAdd", field(1, "crash-in-raftctl"))
        kv.put(node, b"/limit", b"11")
        kv.put(node, b"/limit", b"12")
        node.kill9()
    backup, environment = tmp_path / "backup", {**os.environ, **crashing}
    output = salvage(raftctl, node.data_dir, backup, f"--index={last_index(raftctl, node)}", "--term=1", status=REFUSED, env=environment)
    advice = output.partition("run the command again with")[2].split()
    assert "saved at revision 2," in salvage(raftctl, node.data_dir, backup, *advice, env=environment)


def write_all_kinds(cluster, node):
    """Writes keys, a delta, a lease, a role, a change of the members, a compaction and a move of several steps."""
    bulk.load(node, ((b"/app/%d" % i, b"%d" % i) for i in range(MOVED_KEYS)))
    kv.put(node, b"/long", b"x" * 10_000)
    kv.patch(node, b"/long", 10_000, 5, 1, b"patched")
    lease = h2c.parse(node.call(LEASE + "LeaseGrant", field(1, 3600)))[2][0]
    node.call(kv.PUT, kv.put_message(b"/leased", b"1") + field(3, lease))
    node.call(AUTH + "RoleAdd", field(1, "app"))
    members.insist(members.update, node, members.id_of(cluster[0]), cluster[0].peer_url)
    compact(node, kv.revision(node))
    node.call(MOVE, field(1, b"/app") + field(2, b"/moved-app"))
    return lease


@pytest.mark.parametrize("memtable_bytes", [64 << 20, 64 << 10], ids=["no checkpoint", "checkpoints"])
def test_the_backup_has_every_acknowledged_write_and_the_new_cluster_works(raftd, raftctl, tmp_path, crashing, memtable_bytes):
    cluster = servers.Cluster(raftd, 3, tmp_path, flags=[f"--memtable-bytes={memtable_bytes}"])
    for node in cluster:
        node.environment = crashing
    with cluster:
        servers.wait_version_raised(cluster, servers.LEVEL)
        node = cluster.leader()
        lease = write_all_kinds(cluster, node)
        cluster.wait_idle()
        kv.put(node, b"/last", b"acknowledged")
        content, expected_hash = releases.Content.of(node), kv.hash_of(node)
        line = crash(node, "crash-by-abort")
    assert b"/moved-app/0" in content.keys
    index, term = entry_in(line)
    holders = [each for each in cluster if last_index(raftctl, each) >= int(index.partition("=")[2])]
    assert len(holders) >= 2
    salvage(raftctl, holders[0].data_dir, tmp_path / "backup", index, term)
    assert all(each.name in run(raftctl, "snapshot", "status", tmp_path / "backup") for each in cluster)
    with restored(raftd, raftctl, tmp_path / "backup", tmp_path / "new") as new:
        content.check([new])
        assert kv.hash_of(new) == expected_hash and h2c.parse(new.call(AUTH + "RoleList"))[2] == [b"app"]
        kv.put(new, b"/next", b"1")
        content.put(b"/next", b"1")
        new.call(LEASE + "LeaseRevoke", field(1, lease))
        content.delete(b"/leased")
        new.kill9()
        new.start()
        content.check([new])


@pytest.fixture
def stopped(tmp_path):
    """The directories of the cluster that release 0.5.0 has stopped. The log of n2 ends with the fatal entry, and the others have one more."""
    with tarfile.open(releases.DIRECTORY / "f649e04" / "stopped.tar.xz") as tar:
        tar.extraction_filter = lambda member, _: member.replace(uid=os.getuid(), gid=os.getgid(), uname=None, gname=None)
        tar.extractall(tmp_path)
    return [tmp_path / f"n{i}" for i in range(3)]


def test_a_cluster_that_a_release_has_stopped_is_salvaged(raftd, raftctl, tmp_path, stopped):
    for directory in stopped[1:]:
        backup = tmp_path / f"{directory.name}.backup"
        assert "with all writes before entry 22" in salvage(raftctl, directory, backup, *STOPPED_ENTRY)
        with restored(raftd, raftctl, backup, tmp_path / f"new-{directory.name}") as new:
            assert [kv.get(new, key).strip() for key in (b"/app/limit", b"/app/x/file")] == [b"10", b"1"]
            kv.put(new, b"/app/limit", b"11")


def test_a_log_that_may_lack_or_add_writes_is_refused(raftctl, tmp_path, stopped):
    backup = tmp_path / "backup"
    assert "the log ends at entry 22" in salvage(raftctl, stopped[2], backup, "--index=23", "--term=2", status=REFUSED)
    assert "entry 22 has term 1 in this log" in salvage(raftctl, stopped[0], backup, "--index=22", "--term=2", status=REFUSED)
    assert "give --index and --term" in salvage(raftctl, stopped[0], backup, "--index=23", status=USAGE_ERROR)
    assert "not a raftd data directory" in salvage(raftctl, stopped[0] / "member", backup, *STOPPED_ENTRY, status=REFUSED)
    flip(min((stopped[0] / "member" / "wal").glob("*.wal")), 300)
    assert "use the directory of another member" in salvage(raftctl, stopped[0], backup, *STOPPED_ENTRY, status=DAMAGED)


def test_a_running_member_and_a_checkpoint_after_the_entry_are_refused(raftd, raftctl, tmp_path):
    entry = ["--index=2", "--term=2"]
    with servers.Node(raftd, tmp_path, flags=["--memtable-bytes=65536"]) as node:
        kv.put(node, b"/large", b"x" * 100_000)
        node.wait_idle()
        output = run(raftctl, "snapshot", "salvage", *entry, node.data_dir, tmp_path / "backup", status=REFUSED)
        assert "in use by another process" in output
    assert "has applied entry 2" in salvage(raftctl, node.data_dir, tmp_path / "backup", *entry, status=REFUSED)


def test_a_failed_write_leaves_no_file(raftctl, tmp_path, stopped):
    def limit_file_size():
        signal.signal(signal.SIGXFSZ, signal.SIG_IGN)
        resource.setrlimit(resource.RLIMIT_FSIZE, (600, 600))

    output = salvage(raftctl, stopped[0], tmp_path / "backup", *STOPPED_ENTRY, status=REFUSED, preexec_fn=limit_file_size)
    assert "backup: cannot write the file" in output


@pytest.mark.skipif(os.geteuid() != 0, reason="needs root")
def test_root_reads_the_directory_of_another_user_and_owns_the_backup(raftctl, tmp_path, stopped):
    """The owner of the directory cannot write into tmp_path."""
    with tempfile.TemporaryDirectory(dir="/dev/shm") as name:
        directory = pathlib.Path(shutil.copytree(stopped[0], name, dirs_exist_ok=True))
        for path in [directory, *directory.rglob("*")]:
            os.chown(path, NOBODY, NOBODY)
        salvage(raftctl, directory, tmp_path / "backup", *STOPPED_ENTRY)
    status = (tmp_path / "backup").stat()
    assert (status.st_uid, status.st_gid, status.st_mode & 0o777) == (0, os.getegid(), 0o600)
