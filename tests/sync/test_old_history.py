# SPDX-License-Identifier: Apache-2.0
"""Commands that read a directory's history, in a store that has written much else since."""

import subprocess

import h2c
import kv
import programs
import pytest
import raftctl
import servers
from conftest import put
from gateway import Gateway
from signatures import attempt
from syncing import fill

OTHER_WRITES = 1000
PROGRESS_REQUEST = h2c.grpc_frame(b"\x1a\0")
PROBE_FILTERS = h2c.field(5, b"\0\1")


def write_other_keys(node, count=OTHER_WRITES):
    with node.channel() as channel:
        for i in range(count):
            kv.put(channel, b"/other/%d" % (i % 100), b"")


def test_only_the_changes_of_the_directory_are_read(node, publish, tmp_path):
    """The oracle is the previous release, on the same data."""
    first = publish({"limit": "1", "sub/conf": "1", "gone": "1"})
    second = publish({"limit": "2", "sub/conf": "1", "gone": "1"}, "--message=Second")
    for edit in "put /app/limit 3", "rm /app/gone", "put /app/sub/conf 1 --mode=0600", "put /app/tmp 1", "rm /app/tmp":
        raftctl.run(node, *edit.split())
        write_other_keys(node, OTHER_WRITES // 5)
    source = fill(tmp_path / "next", {"limit": "4"})
    changes = "undo", "undo --edits", f"revert --to={first}", f"revert --force {second}", f"publish {source}"
    commands = [*(f"{change} /app --dry-run" for change in changes), "rollout /app --history --json", "log /app", "log /app/gone"]

    def run(program, command):
        before = node.counters()["record_reads"]
        done = subprocess.run([program, *raftctl.command(node, *command.split())[1:]], capture_output=True, check=True)
        return (done.stdout, done.stderr), node.counters()["record_reads"] - before

    results = {command: run(raftctl.find(), command) for command in commands}
    node.stop()
    node.program = programs.peer("raftd-e79a464")
    node.start()
    for command, (output, reads) in results.items():
        assert output == run(programs.peer("raftctl-e79a464"), command)[0]
        assert reads < OTHER_WRITES / 2, command


class Scanning(Gateway):
    """Like a member that scans its history, it ignores progress requests. The scan ends after a number of probes."""

    def __init__(self, port, probes):
        self.probes = probes
        super().__init__(port)

    def _frames(self, sock):
        for head, payload in super()._frames(sock):
            if self.probes and head[3] == h2c.DATA:
                self.probes -= PROBE_FILTERS in payload
                payload = payload.replace(PROGRESS_REQUEST, b"")
            yield len(payload).to_bytes(3, "big") + head[3:], payload


@pytest.mark.full
@pytest.mark.parametrize("peer", [None, "etcd-3.7.1"])
def test_log_outlasts_its_timeout_while_the_member_scans(raftd, tmp_path, peer):
    with servers.Node(programs.peer(peer) if peer else raftd, tmp_path) as node, Scanning(node.client_port, probes=6) as gateway:
        put(node, b"/app/limit", b"1")
        write_other_keys(node, 3 * OTHER_WRITES)
        assert raftctl.run(gateway.url, "log", "/app", "--command-timeout=4s") == raftctl.run(node, "log", "/app")
        assert not gateway.probes


@pytest.mark.full
def test_a_scan_that_never_ends_times_out(node):
    put(node, b"/app/limit", b"1")
    with Scanning(node.client_port, probes=1 << 30) as gateway:
        assert attempt(gateway.url, "log", "/app", "--command-timeout=1s").returncode == 1
