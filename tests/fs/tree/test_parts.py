# SPDX-License-Identifier: Apache-2.0
"""A partial change to a large file is sent, logged and stored as a delta. Readers still see the whole value."""

import contextlib
import os
import sqlite3

import h2c
import kv
import programs
import pytest
import servers
import tiers
from conftest import ETCD, WAIT_SECONDS, read, sh, wait_until, write
from file_calls import BLOCK, LONG, write_apart

# Allows for a few whole values: below cluster version 4, some changes are stored and sent whole, and a mount that has lost its connection
# reads the file again.
SOME_WHOLE = 10 * LONG


def changes(path):
    """Makes a series of changes, one revision each. Returns the final content."""
    value = bytearray(os.urandom(LONG))
    write(path, value)
    write_apart(path, value, 0, 100 * BLOCK, 244 * BLOCK)  # the last one makes it longer
    for i in range(10):
        sh(f"echo line {i} >> {path}")
        value += b"line %d\n" % i
    with open(path, "r+b", buffering=0) as file:
        file.seek(1234)
        file.write(b"in the middle")
        value[1234:1247] = b"in the middle"
        file.seek(len(value) + 5)
        file.write(b"behind a hole")
        value += bytes(5) + b"behind a hole"
    os.truncate(path, LONG // 2)
    del value[LONG // 2 :]
    os.truncate(path, LONG // 2 + 1)
    return bytes(value) + b"\0"


def test_partial_writes_produce_the_right_content(two, keys):
    here, there = two
    before = keys.revision()
    value = changes(here.at("f"))
    assert keys.get(b"f") == value == read(here.at("f"))
    wait_until("the other mount has it", lambda: read(there.at("f")) == value)
    puts = [put for _, name, put in keys.events(before) if name == b"f"]
    assert len(puts) >= 15 and puts[-1] == value
    assert puts == keys.history(b"f"), "to other clients each is a put of the whole"



@pytest.fixture
def cluster(raftd_cluster):
    servers.wait_version_raised(raftd_cluster)
    return raftd_cluster


@contextlib.contextmanager
def costs_less_than(bytes_max, mounts=(), logged_by=None):
    """Limits what each mount receives from the store in the block, and what the member logged_by writes to its log."""

    def count():
        for mount in mounts:
            mount.wait_idle(ignore=["delayed-invalidations"])
        counts = [mount.counters()["store_received_bytes"] for mount in mounts]
        if logged_by:
            logged_by.wait_ready()  # a linearizable read: the member has applied all that is committed
            counts.append(logged_by.counters()["wal_written_bytes"])
        return counts

    with contextlib.ExitStack() as stack:
        for mount in mounts:
            stack.enter_context(mount.clock.slowed(20))  # a mount drops a silent connection, and then reads files again
        before = count()
        yield
        moved = [now - was for now, was in zip(count(), before, strict=True)]
    print("moved", moved)
    assert max(moved) < bytes_max


def test_an_appended_line_costs_a_line(cluster, mount_on, clock):
    leader, (served, idle) = cluster.leader(), cluster.followers()
    here, there = mount_on(served), mount_on(leader, clock=clock)
    write(here.at("f"), bytes(LONG))
    sh(f"echo first >> {here.at('f')}")
    wait_until("the other mount has it", lambda: len(read(there.at("f"))) == LONG + 6)
    with open(there.at("f"), "rb") as follower, costs_less_than(LONG, [there], logged_by=idle):
        follower.seek(LONG)
        sh(f"for i in $(seq 50); do echo line $i >> {here.at('f')}; done")
        lines = b"first\n" + b"".join(b"line %d\n" % i for i in range(1, 51))
        seen = bytearray()
        wait_until("all is heard", lambda: seen.extend(follower.read()) or len(seen) >= len(lines))
        assert seen == lines


def test_appends_stay_cheap_in_long_chains_and_across_flushes(raftd, tmp_path, mount_on, clock):
    """The files exceed one memtable, and the first file gets more deltas than the store reads one by one."""
    names = [f"f{i}" for i in range(6)]
    with servers.Cluster(raftd, 1, tmp_path, ["--memtable-bytes", str(4 * LONG)]) as cluster:
        node = cluster.leader()
        servers.wait_version_raised(cluster)
        here, there = mount_on(node), mount_on(node, clock=clock)
        for name in names:
            write(here.at(name), bytes(LONG))
            wait_until("the other mount has it", lambda name=name: read(there.at(name)) == bytes(LONG))
        with costs_less_than(LONG, [there]):
            sh(f"cd {here.at('')}; for i in $(seq 5); do for f in f?; do echo line >> $f; done; done")
            sh(f"for i in $(seq 600); do echo line >> {here.at('f0')}; done")
        assert [read(there.at(name)) for name in names] == [bytes(LONG) + b"line\n" * (605 if name == "f0" else 5) for name in names]


@pytest.fixture(params=["raftd", pytest.param("etcd", marks=pytest.mark.full)])
def single(request, raftd, tmp_path):
    """A private single member, for data that would be costly to replicate and to keep."""
    with servers.Node(raftd if request.param == "raftd" else programs.peer(ETCD), tmp_path) as node:
        yield node


def test_a_reader_sees_appends_after_cache_eviction(single, mount_on, prefix):
    """A mount caches 64 MiB of content. The content of an open file stays available beyond that limit."""
    here, there = mount_on(single), mount_on(single)
    write(here.at("f"), bytes(LONG))
    with single.channel() as channel:
        for i in range(70):
            kv.put(channel, prefix.encode() + b"other%d" % i, bytes(LONG))
    wait_until("all are there", lambda: os.path.exists(there.at("other69")) and len(read(there.at("f"))) == LONG)
    with open(there.at("f"), "rb") as follower:
        assert len(follower.read()) == LONG
        for i in range(70):
            read(there.at(f"other{i}"))
        sh(f"echo line >> {here.at('f')}")
        seen = bytearray()
        wait_until("it is heard", lambda: seen.extend(follower.read()) or seen)
        assert seen == b"line\n"
    for i in range(70):
        read(there.at(f"other{i}"))
    sh(f"echo more >> {here.at('f')}")
    wait_until("it is read anew", lambda: read(there.at("f")) == bytes(LONG) + b"line\nmore\n")


@pytest.fixture
def pair(cluster, mount_on, clock):
    """Two mounts of raftd that both have read the long file f."""
    here, there = (mount_on(node, clock=clock) for node in cluster.followers())
    write(here.at("f"), os.urandom(LONG))
    wait_until("the other mount has it", lambda: read(there.at("f")) == read(here.at("f")))
    return here, there


def test_the_loser_of_an_append_race_receives_only_the_winning_line(pair):
    count = tiers.size(50, 100)
    with costs_less_than(SOME_WHOLE, pair):
        sh("".join(f"for i in $(seq {count}); do echo {n} $i >> {mount.at('f')}; done & " for n, mount in enumerate(pair)) + "wait")
    lines = read(pair[0].at(".linearizable/f"))[LONG:].splitlines()
    assert sorted(lines, key=lambda line: line[0]) == [b"%d %d" % (n, i) for n in range(2) for i in range(1, count + 1)]


def test_a_line_appended_linearizably_costs_a_line(pair):
    here, _ = pair
    with costs_less_than(SOME_WHOLE, [here]):
        sh(f"for i in $(seq 25); do echo $i >> {here.at('.linearizable/f')}; stat {here.at('.linearizable/f')}; done")
    assert read(here.at(".linearizable/f"))[LONG:] == b"".join(b"%d\n" % i for i in range(1, 26))


def test_a_linearizable_read_of_a_large_file_ignores_stale_cached_content(mount, keys):
    """The values have equal sizes, so only the revision distinguishes them. No watch updates a file that is read only in this view."""
    for i in range(10):
        value = bytes([i]) * LONG
        keys.put(b"f", value)
        assert read(mount.at(".linearizable/f")) == value == read(mount.at(".linearizable/f"))


def test_writes_at_distant_offsets_cost_only_the_changed_blocks(cluster, mount_on, tmp_path, clock):
    """This covers the bytes logged, received, and written to the offline cache."""
    leader, (served, idle) = cluster.leader(), cluster.followers()
    here, there = mount_on(served), mount_on(leader, f"keep={tmp_path}/kept", clock=clock)
    value = bytearray(os.urandom(LONG))
    write(here.at("f"), value)
    wait_until("the other mount has it", lambda: read(there.at("f")) == value)
    there.wait_idle(ignore=["delayed-invalidations"])
    cache = tmp_path / "kept" / "tree"
    before = cache.stat()
    with costs_less_than(SOME_WHOLE, [there], logged_by=idle):
        for i in range(30):
            write_apart(here.at("f"), value, 0, (200 + i) * BLOCK)
    assert read(there.at("f")) == value
    assert os.path.samestat(cache.stat(), before), "the offline cache was rewritten"
    assert cache.stat().st_size - before.st_size < LONG


def test_an_update_of_a_database_costs_its_pages(cluster, mount_on):
    """Each commit of sqlite changes the first page, too."""
    here, idle = mount_on(cluster.leader()), cluster.followers()[0]
    updates = tiers.size(15, 30)
    with contextlib.closing(sqlite3.connect(here.at("db"))) as db:
        db.execute("create table t (n, filling)")
        db.executemany("insert into t values (0, ?)", [(os.urandom(1000),) for _ in range(900)])
        db.commit()
        with costs_less_than(SOME_WHOLE, logged_by=idle):
            for row in range(900 - updates, 900):
                db.execute("update t set n = n + 2 where rowid = ?", (row,))
                db.commit()
    with contextlib.closing(sqlite3.connect(mount_on(idle).at("db"))) as db:
        assert db.execute("select sum(n) from t").fetchone() == (2 * updates,)


def test_a_watcher_without_extent_support_gets_the_whole_value(cluster, mount_on, prefix, clock):
    """Watches as a mount of cluster version 2 does: with deltas (field 1004), but without multiple extents (field 1006)."""
    leader = cluster.leader()
    mount, value = mount_on(leader, clock=clock), bytearray(LONG)
    write(mount.at("f"), value)
    with leader.channel(WAIT_SECONDS) as channel:
        first = kv.revision(channel) + 1
        with clock.slowed():  # both blocks are held until the close
            write_apart(mount.at("f"), value, 0, 200 * BLOCK)
        channel.open(kv.WATCH, h2c.field(1, h2c.field(1, prefix.encode() + b"f") + h2c.field(3, first) + h2c.field(1004, 1)))
        while not (events := channel.message().get(11)):
            pass
    received = h2c.parse(h2c.parse(events[0])[2][0])
    assert received[5] == [value] and 1006 not in received
