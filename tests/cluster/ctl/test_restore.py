# SPDX-License-Identifier: Apache-2.0
"""Failures of raftctl snapshot: each error states the cause and the remedy, and no data is lost."""

import hashlib
import itertools
import os
import pty
import re
import resource
import select
import shutil
import signal
import struct
import subprocess
import time

import kv
import pytest
import servers
import terminals
import traced
from conftest import refused
from storage import samples

DONE, REFUSED, USAGE_ERROR, DAMAGED = range(4)
KEYS = {b"key/%d" % i: b"%04d" % i * 25 for i in range(1000)}
PATIENT = f"--command-timeout={servers.PATIENCE_SECONDS}s"


def run(*command, **how):
    """Returns the exit status and the output."""
    done = subprocess.run(command, capture_output=True, timeout=servers.PATIENCE_SECONDS, check=False, **how)
    return done.returncode, (done.stdout + done.stderr).decode()


def expect(status, words, *command, **how):
    found, said = run(*command, **how)
    assert found == status and words in said, (command, found, said)
    return said


def files_in(directory):
    return {path: path.is_file() and path.read_bytes() for path in directory.rglob("*")}


def save(raftctl, node):
    with node.channel() as channel:
        for key, value in KEYS.items():
            kv.put(channel, key, value)
    expect(DONE, "saved", raftctl, "snapshot", "save", node.directory / "backup", PATIENT, "--endpoints", node.client_url)
    return node.directory / "backup"


@pytest.fixture(scope="module")
def backup(raftd, raftctl, tmp_path_factory):
    with servers.Node(raftd, tmp_path_factory.mktemp("old")) as node:
        servers.wait_version_raised([node])
        return save(raftctl, node)


@pytest.fixture
def heir(raftd, tmp_path):
    """The member to restore into. It has never been started."""
    node = servers.Node(raftd, tmp_path)
    yield node
    node.close()


@pytest.fixture
def restore(raftctl, backup, heir):
    """The command line that restores the backup into that member."""
    return [raftctl, "snapshot", "restore", backup, *heir.command()[1:]]


def assert_serves_all(node):
    node.start()
    with node.channel() as channel:
        assert all(kv.get(channel, key) == value for key, value in list(KEYS.items())[::111])
    node.stop()


def assert_half_restored(raftctl, node):
    assert "run raftctl snapshot restore again" in refused(node.command(), node.directory)
    expect(REFUSED, "run raftctl snapshot restore again", raftctl, "check", node.data_dir)


def test_a_restore_can_be_retried_after_running_out_of_space(raftctl, restore, heir):
    def allow_small_files():
        signal.signal(signal.SIGXFSZ, signal.SIG_IGN)
        resource.setrlimit(resource.RLIMIT_FSIZE, (50000, 50000))

    expect(REFUSED, "run the same command again", *restore, preexec_fn=allow_small_files)
    assert [path.name for path in heir.files("member/*")] == ["restoring"], "its space is given back"
    assert_half_restored(raftctl, heir)
    (heir.data_dir / "member" / "store.notes").write_text("mine")
    expect(DONE, "restored", *restore)
    assert (heir.data_dir / "member" / "store.notes").read_text() == "mine"
    assert_serves_all(heir)


def test_a_restore_can_be_retried_after_a_kill(raftctl, restore, heir):
    """Kills the restore at each fsync in turn."""
    if reason := traced.why_not():
        pytest.skip(reason)
    halves = 0
    for sync in itertools.count(1):
        heir.wipe()
        kill = ["-e", "trace=fsync", "-e", f"inject=fsync:signal=KILL:when={sync}"]
        status, said = run("strace", "-o", os.devnull, "-E", "ASAN_OPTIONS=detect_leaks=0", *kill, *restore)
        if status == DONE:
            break
        assert status == -signal.SIGKILL, said
        if not heir.files("member/identity"):
            if heir.files("member/*"):
                assert_half_restored(raftctl, heir)
                halves += 1
            expect(DONE, "restored", *restore)
        assert_serves_all(heir)
    assert halves > 3


@pytest.mark.parametrize("lost", [["identity"], ["identity", "wal"], ["identity", "wal", "begun", "restoring"]], ids="+".join)
def test_restore_does_not_overwrite_the_remains_of_a_member(restore, heir, lost):
    """This also holds if an earlier restore was killed before it removed its marker file."""
    expect(DONE, "restored", *restore)
    (heir.data_dir / "member" / "restoring").touch()
    assert_serves_all(heir)
    for path in (heir.data_dir / "member" / name for name in lost):
        (shutil.rmtree if path.is_dir() else os.remove)(path)
    before = files_in(heir.data_dir)
    expect(REFUSED, "contains part of a member's data; move it away or choose another --data-dir", *restore)
    assert files_in(heir.data_dir) == before


def test_restore_rejects_a_directory_inside_another_member(raftctl, backup, restore, heir, tmp_path):
    expect(DONE, "restored", *restore)
    (tmp_path / "link").symlink_to(heir.data_dir / "member")
    before = files_in(heir.data_dir)
    for place in (heir.data_dir / "member", heir.data_dir / "member" / "store.1" / "new", tmp_path / "link" / "new"):
        expect(REFUSED, "is inside the data directory", raftctl, "snapshot", "restore", backup, f"--data-dir={place}")
    assert files_in(heir.data_dir) == before
    expect(DONE, "restored", raftctl, "snapshot", "restore", backup, f"--data-dir={tmp_path}/member")


def test_a_restored_store_is_packed_and_closed_to_releases_that_cannot_read_it(raftd, raftctl, tmp_path):
    """Release 0.1.0, which can read this backup, knows only the formats 1 and 2 of the identity file."""
    node = samples.killed_at(0, raftd, tmp_path)
    node.wipe()
    expect(DONE, "restored", raftctl, "snapshot", "restore", tmp_path / "backup", f"--data-dir={node.data_dir}")
    assert samples.segment_formats(node) == {4}
    assert (node.data_dir / "member" / "identity").read_bytes()[8] == 3


def crc32c(data):
    crc = 0xFFFFFFFF
    for byte in data:
        crc ^= byte
        for _ in range(8):
            crc = crc >> 1 ^ (crc & 1) * 0x82F63B78
    return crc ^ 0xFFFFFFFF


def frame(kind, payload):
    head = struct.pack("<II", kind, len(payload))
    return head + struct.pack("<I", crc32c(head + payload)) + payload


def split(data):
    """Returns the frames before the end frame, and the payload of the end frame."""
    at = 8
    while True:
        kind, length = struct.unpack_from("<II", data, at)
        if kind == 3:
            return data[8:at], data[at + 12 : at + 12 + length]
        at += 12 + length


def finish_backup(frames, end):
    data = b"RFTBACK1" + frames + frame(3, end)
    data += bytes(-len(data) % 512)
    return data + hashlib.sha256(data).digest()


def test_status_refuses_what_restore_refuses(raftctl, backup, tmp_path):
    data = backup.read_bytes()
    frames, end = split(data)
    assert finish_backup(frames, end) == data
    path = tmp_path / "bad"
    for bad, status, words in (
        (b"", DAMAGED, "the file is empty"),
        (data[:5], DAMAGED, "the backup is corrupt or truncated"),
        (data[:-1] + bytes([data[-1] ^ 1]), DAMAGED, "the backup is corrupt or truncated"),
        (data + data, DAMAGED, "the backup is corrupt or truncated"),
        (b"hello", REFUSED, "the file is neither a raftd backup nor an etcd snapshot"),
        (bytes(16) + struct.pack("<II", 0xED0CDAED, 2), DAMAGED, "the etcd snapshot is corrupt: the file is truncated"),
        (finish_backup(frames + frame(9, b"new"), end), REFUSED, "the backup contains an unknown frame type (9)"),
        (finish_backup(frames, struct.pack("<q", 5000) + end[8:]), DAMAGED, "the records end at revision 1001 instead of 5000"),
        (finish_backup(frames + frames, end), DAMAGED, "invalid record after revision 1001.0"),
    ):
        path.write_bytes(bad)
        for command in (["status"], ["restore", f"--data-dir={tmp_path}/new", "--bump-revision=9", "--mark-compacted"]):
            said = expect(status, f"raftctl: {path}: {words}", raftctl, "snapshot", command[0], path, *command[1:])
            assert ("etcd" in said) == ("etcd" in words)
        assert files_in(tmp_path) == {path: bad}
    expect(REFUSED, "is a directory", raftctl, "snapshot", "status", tmp_path)


def test_a_backup_in_a_pipe(raftctl, backup, tmp_path):
    data = backup.read_bytes()
    expect(DONE, f"bytes      {len(data)}\nrevision   1001\n", raftctl, "snapshot", "status", "/dev/stdin", input=data)
    expect(REFUSED, "copy the backup to a regular file first", raftctl, "snapshot", "restore", "/dev/stdin", f"--data-dir={tmp_path}/new", input=data)
    assert not files_in(tmp_path)


def test_progress_on_a_terminal_is_replaced_by_the_result(raftctl, backup):
    """The test extends the backup through a pipe until progress is shown."""
    frames, end = split(backup.read_bytes())
    screen, terminal = pty.openpty()
    command = [raftctl, "snapshot", "status", "/dev/stdin"]
    with open(screen, "rb", 0) as shown, subprocess.Popen(command, stdin=subprocess.PIPE, stdout=terminal, stderr=terminal) as status:
        os.close(terminal)
        status.stdin.write(b"RFTBACK1" + frames)
        deadline = time.monotonic() + servers.PATIENCE_SECONDS
        while not select.select([shown], [], [], 0.1)[0]:
            assert time.monotonic() < deadline, "nothing is shown"
            frames += (more := frame(2, b"leases"))
            status.stdin.write(more)
            status.stdin.flush()
        status.communicate(finish_backup(frames, end)[8 + len(frames) :], servers.PATIENCE_SECONDS)
        text = terminals.read_to_end(shown)
    assert status.returncode == DONE and re.match(rb"(\rchecking: 0 MiB)+\r +\rfile  ", text), text


def test_options_are_accepted_before_and_after_the_file(raftctl, backup, tmp_path):
    options = [["--bump-revision", "5"], ["--mark-compacted"], ["--name", "a"], ["--sandbox"]]
    for i in range(len(options) + 1):
        words = itertools.chain(*options[:i], [backup], *options[i:])
        (tmp_path / str(i)).mkdir()
        expect(DONE, "a.etcd: restored", raftctl, "snapshot", "restore", *words, cwd=tmp_path / str(i))
        expect(DONE, "revision 1006,", raftctl, "check", tmp_path / str(i) / "a.etcd")


@pytest.mark.parametrize("command", ["check", "snapshot save", "snapshot status", "snapshot restore", "snapshot export", "publish", "log", "revert"])
def test_each_command_has_help_and_reports_usage_errors(raftctl, command):
    expect(DONE, f"raftctl {command} ", raftctl, *command.split(), "--help")
    expect(USAGE_ERROR, "did you mean --help?", raftctl, *command.split(), "--hepl")
    expect(USAGE_ERROR, f"raftctl {command} ", raftctl, *command.split())


def test_usage_errors_of_restore(raftctl, backup, tmp_path):
    for words, said in (
        (["--bump-revision=many", "--mark-compacted"], "is not a whole number"),
        (["--bump-revision=5"], "needs --mark-compacted"),
        (["--bump-revison=5"], "did you mean --bump-revision?"),
        (["--data-dri=x"], "did you mean --data-dir?"),
        (["--initial-cluster=other=http://127.0.0.1:1"], "there is no member named default"),
        (["--version"], "not an option for a restored member"),
        (["another"], "too many arguments"),
    ):
        expect(USAGE_ERROR, said, raftctl, "snapshot", "restore", backup, *words, cwd=tmp_path)
    assert not files_in(tmp_path)


def test_save_replaces_only_regular_files(raftctl, node, tmp_path):
    place = tmp_path / "backups"
    (place / "old.part").mkdir(parents=True)
    os.mkfifo(place / "pipe")
    (place / "link").symlink_to("pipe")
    before = files_in(place)
    for path, words in (
        (place, ": this is a directory"),
        (place / "pipe", ": refusing to replace"),
        (place / "link", ": refusing to replace"),
        (place / "none" / "saved", ": cannot write the file"),
        (place / "old", ".part: cannot write the file"),
    ):
        expect(REFUSED, f"{path}{words}", raftctl, "snapshot", "save", path, "--endpoints", node.client_url)
    assert files_in(place) == before
