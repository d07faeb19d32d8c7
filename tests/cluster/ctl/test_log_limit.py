# SPDX-License-Identifier: Apache-2.0
"""raftctl log --limit prints the start of the whole log, and does not read the older history."""

import subprocess

import bulk
import h2c
import kv
import programs
import pytest
import raftctl
import servers
import traffic
from syncing import fill

WINDOW = 130  # more revisions than a limit of 10 reads at once
FULL = pytest.mark.full


@pytest.fixture(params=[None, pytest.param("raftd-e79a464", marks=FULL), pytest.param("etcd-3.7.1", marks=FULL)])
def store(request, raftd, tmp_path):
    with servers.Node(programs.peer(request.param) if request.param else raftd, tmp_path) as node:
        yield node


def put_often(node, key, count):
    with node.channel() as channel:
        return [kv.put(channel, key, b"") for _ in range(count)][-1]


def log(node, *words):
    done = subprocess.run(raftctl.command(node, "log", *words), capture_output=True, text=True, check=True)
    return done.stdout.splitlines(), done.stderr


def count_bytes(node, *words):
    with traffic.Meter(node.client_port) as meter:
        log(meter, *words)
    return meter.bytes


def check_limits(node, limits, *words):
    lines, notes = log(node, *words)
    for limit in limits:
        assert log(node, *words, f"--limit={limit}") == (lines[:limit], notes), limit


def test_the_older_history_is_not_read(store):
    put_often(store, b"/old/file", 8 * WINDOW)
    put_often(store, b"/busy/file", 8 * WINDOW)
    kv.delete(store, b"/busy/file")
    whole = count_bytes(store, "/old")
    for path in "/old", "/old/file", "/busy", "/busy/file":
        assert count_bytes(store, path, "--limit=10") < whole / 3, path


@pytest.mark.parametrize("files", [300, pytest.param(6000, marks=FULL)])
def test_the_newest_files_of_a_large_directory_are_found(store, files):
    bulk.load(store, ((b"/app/%d" % i, b"") for i in range(files)))
    oldest = put_often(store, b"/app/last", 12 * WINDOW)
    put_often(store, b"/app/last", 5)
    put_often(store, b"/other", WINDOW)
    assert count_bytes(store, "/app", "--limit=10") < count_bytes(store, "/app") / 3
    check_limits(store, (10,), "/app")
    store.call(kv.COMPACT, h2c.field(1, oldest))
    check_limits(store, (3, 10), "/app")


def test_a_limit_only_cuts_the_log(store, tmp_path):
    """Each group of changes is in a window of its own. /app is a file, then a directory, and then both."""
    put_often(store, b"/app", 2)
    kv.delete(store, b"/app")
    raftctl.run(store, "publish", fill(tmp_path / "source", {"a": "", "b": "", "sub/c": ""}), "/app", "--message=First")
    put_often(store, b"/app/a", WINDOW)
    oldest = put_often(store, b"/other", WINDOW)
    raftctl.run(store, "put", "/app/sub/c", "secret", "--mode=0600")
    kv.delete(store, b"/app/b")
    put_often(store, b"/other", WINDOW)
    put_often(store, b"/app/a", 2)
    check_limits(store, (1, 3, 10, WINDOW + 5, 2**63 - 1), "/app")
    put_often(store, b"/other", 3 * WINDOW)
    check_limits(store, (WINDOW + 5, WINDOW + 20), "/app")
    check_limits(store, (2,), "/app/b")
    put_often(store, b"/app", 1)
    check_limits(store, (1, 4), "/app")
    store.call(kv.COMPACT, h2c.field(1, oldest))
    check_limits(store, (10,), "/app/")
    check_limits(store, (1, 10), "/app", "--since=2")
