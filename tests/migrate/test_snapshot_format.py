# SPDX-License-Identifier: Apache-2.0
"""Backup jobs: raftd --snapshot-format=etcd, and saving to standard output."""

import concurrent.futures
import contextlib
import json
import os
import pathlib
import subprocess
import threading

import contents
import disks
import kv
import moves
import programs
import pytest
import raftctl
import servers
from contents import write_deltas
from waiting import wait_until

FLAGS = [*moves.FLAGS, "--snapshot-format=etcd"]
SNAPSHOT = "/etcdserverpb.Maintenance/Snapshot"
LARGE = os.urandom(1 << 20)


@pytest.fixture
def member(tmp_path):
    with servers.Node(programs.raftd_or_skip(), tmp_path, flags=FLAGS) as node:
        yield node


def temporary_files(node):
    """Counts those that are open. The member must run without its sandbox, which hides them."""
    count = 0
    for link in pathlib.Path(f"/proc/{node.process.pid}/fd").iterdir():
        with contextlib.suppress(FileNotFoundError):
            count += "snapshot.tmp" in os.readlink(link)
    return count


def inflate(node, megabytes):
    """Writes deltas, each of which takes 1 MiB in etcd's format."""
    servers.wait_version_raised([node])
    kv.put(node, b"/large", LARGE)
    for offset in range(megabytes):
        kv.patch(node, b"/large", len(LARGE), offset, 1, b"x")


def test_raftd_starts_from_its_snapshot_in_etcds_format(member, tmp_path):
    write_deltas(member)
    contents.fill(member, changes=20)
    expected = contents.describe(member)
    path = moves.save(member, tmp_path / "saved.db")
    assert b"storageVersion3.7.0" in path.read_bytes()
    with moves.raftd_from(path) as restored:
        assert contents.describe(restored) == expected


def test_a_dash_is_standard_output(member, tmp_path):
    def save(output):
        command = [raftctl.find(), "snapshot", "save", "-", *moves.client_options(member)]
        return subprocess.run(command, stdout=output, stderr=subprocess.PIPE, cwd=tmp_path, timeout=servers.PATIENCE_SECONDS, check=False)

    inflate(member, 2)
    done = save(subprocess.PIPE)
    assert (done.returncode, done.stdout) == (0, moves.save(member, tmp_path / "saved.db").read_bytes())
    with open("/dev/full", "wb") as full:
        done = save(full)
    assert done.returncode and b"standard output: cannot write the file: No space" in done.stderr
    with contextlib.ExitStack() as stack:
        _, terminal = (stack.enter_context(open(fd, "wb")) for fd in os.openpty())
        assert b"to a terminal" in save(terminal).stderr
    assert not (tmp_path / "-").exists()


@pytest.mark.parametrize("end", ["cancel", pytest.param("stop", marks=pytest.mark.full), pytest.param("kill9", marks=pytest.mark.full)])
def test_an_interrupted_snapshot_leaves_nothing_behind(tmp_path, end):
    with servers.Node(programs.raftd_or_skip(), tmp_path, flags=[*FLAGS, "--sandbox=false"]) as node:
        inflate(node, 30)
        with node.channel() as channel:
            channel.send(SNAPSHOT)
            wait_until("the snapshot has begun", lambda: temporary_files(node))
            if end == "stop":
                assert node.stop() == 0
            elif end == "kill9":
                node.kill9()
                (node.data_dir / "member/snapshot.tmp").touch()  # as after a kill between creating and unlinking it
        moves.start(node)
        wait_until("the files are closed", lambda: not temporary_files(node))
        moves.snapshot("status", moves.save(node, tmp_path / "saved.db"))
        assert not node.files("member/*.tmp")


@pytest.mark.full
def test_a_snapshot_that_does_not_fit_costs_no_history_and_no_write(tmp_path):
    try:
        disk = disks.Disk(tmp_path, tmp_path / "disk", 120)
    except disks.NoDisk as error:
        pytest.skip(str(error))
    with disk, servers.Node(programs.raftd_or_skip(), disk.where, flags=FLAGS) as node:
        first = kv.put(node, b"/first", b"1")
        inflate(node, 130)
        assert "too full to prepare" in moves.snapshot("save", tmp_path / "saved.db", *moves.client_options(node), status=moves.REFUSED)
        kv.put(node, b"/first", b"2")
        assert kv.get(node, b"/first", revision=first) == b"1"


@pytest.mark.full
def test_etcdutl_verifies_and_restores_a_snapshot_taken_under_load(member, tmp_path):
    path, stop = tmp_path / "saved.db", threading.Event()

    def write(name):
        with member.channel() as channel:
            while not stop.is_set():
                revision = kv.put(channel, name, os.urandom(100))
                kv.put(channel, b"/load/%d" % (revision % 500), name)
                kv.delete(channel, b"/load/%d" % (revision * 7 % 500))

    for number in range(10):
        kv.put(member, b"/filler/%d" % number, LARGE)
    inflate(member, 10)
    with concurrent.futures.ThreadPoolExecutor() as pool:
        writers = [pool.submit(write, name) for name in (b"/a", b"/b")]
        try:
            wait_until("the load runs", lambda: kv.revision(member) > 500)
            before = kv.revision(member)
            moves.run(programs.peer("etcdctl-3.7.1"), "snapshot", "save", path, *moves.client_options(member))
        finally:
            stop.set()
    assert [writer.exception() for writer in writers] == [None, None]
    status = json.loads(moves.run(programs.peer("etcdutl-3.7.1"), "snapshot", "status", "-w", "json", path))
    expected = contents.keys_at(member, status["revision"])
    assert status["revision"] >= before and (status["version"], status["totalKey"]) == ("3.7.0", len(expected))
    for restored in moves.etcd_from("3.7", path), moves.raftd_from(path):
        with restored as node:
            assert (kv.revision(node), contents.keys_at(node)) == (status["revision"], expected)
            assert contents.keys_at(node, before) == contents.keys_at(member, before)
