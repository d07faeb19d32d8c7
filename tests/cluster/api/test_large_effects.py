# SPDX-License-Identifier: Apache-2.0
"""A command whose effect is much larger than its request is applied in bounded memory, or refused by all members alike."""

import concurrent.futures
import contextlib
import hashlib
import itertools
import os
import subprocess

import cgroups
import disks
import h2c
import heavy
import kv
import programs
import pytest
import raftctl
import servers
from h2c import field
from memory_use import MIB, SMALL, gauge
from rate_limits import PATIENT
from waiting import wait_until

VALUE = os.urandom(MIB)
MOVE = "/raftfs.Tree/Move"
ALL_DIFFER = field(1, field(1, 3) + field(2, 3) + field(3, "/a/") + field(7, "x") + field(64, "/a0"))  # reads every value below /a/


def fill(channel, count, value=VALUE):
    keys = [b"/a/%d" % i for i in range(count)]
    for key in keys:
        kv.put(channel, key, value)
    return keys


def touch(keys):
    """Returns a nested transaction that writes each key again with its old value."""
    puts = [field(2, field(2, field(1, key) + field(5, 1))) for key in keys]
    return b"".join(field(2, field(4, b"".join(puts[i : i + 32]))) for i in range(0, len(puts), 32))


def refusal(channel, path, request):
    before = kv.revision(channel)
    with pytest.raises(h2c.CallFailed) as failure:
        channel.call(path, request)
    assert kv.put(channel, b"next", b"1") == before + 1
    return str(failure.value)


def assert_equal(nodes):
    assert len(kv.hashes(list(nodes), servers.PATIENCE_SECONDS)) == 1


def write_tree(top, files):
    top.mkdir()
    for i in range(files):
        (top / str(i)).write_bytes(b"%d" % i + VALUE[:1000000])
    return top


def assert_published(node, tree):
    with node.channel() as channel:
        found = [h2c.parse(row) for row in kv.pages(channel, b"/app/", page=8)]
    files = {row[1][0]: hashlib.sha256(row[5][0]).digest() for row in found if 5 in row}
    assert files == {b"/app/" + path.name.encode(): hashlib.sha256(path.read_bytes()).digest() for path in tree.iterdir()}
    assert len({row[3][0] for row in found}) == 1


def test_the_smallest_member_limits_the_commands_of_all(raftd, tmp_path):
    with contextlib.closing(servers.Cluster(raftd, 3, tmp_path)) as cluster:
        large, _, small = cluster
        small.flags.append(SMALL)
        cluster.start()
        servers.wait_version_raised(cluster)
        with large.channel() as channel:
            keys = fill(channel, 20)
            assert "smallest member's memory (--memory-bytes)" in refusal(channel, kv.TXN, touch(keys))
            assert "moved in one revision" in refusal(channel, MOVE, field(1, "/a") + field(2, "/" + "n" * MIB))
            channel.call(kv.TXN, touch(keys[:10]))
            small.kill9()
            channel.call(MOVE, field(1, "/a") + field(2, "/b"))
            assert "(--memory-bytes)" in refusal(channel, kv.TXN, touch([key.replace(b"a", b"b") for key in keys]))
        small.start()
        assert_equal(cluster)
        with small.channel() as channel:
            assert kv.get(channel, b"/b/19") == VALUE


def test_the_transaction_of_a_move_is_charged_for_the_moved_values(raftd, tmp_path):
    with servers.Node(raftd, tmp_path, flags=[SMALL]) as node, node.channel() as channel:
        servers.wait_version_raised([node])
        targets = [key.replace(b"a", b"b") for key in fill(channel, 20)]
        for key in targets:
            kv.put(channel, key, b"small")
        request = field(1, "/a") + field(2, "/b")
        assert "moved in one revision" in refusal(channel, MOVE, request + field(4, touch(targets)))
        channel.call(MOVE, request + field(4, touch(targets[:10])))
        assert kv.get(channel, targets[0]) == VALUE


def test_a_publication_with_too_many_keys_is_refused_before_the_upload(raftd, tmp_path):
    deep = tmp_path.joinpath("tree", *["d" * 250] * 14)
    deep.mkdir(parents=True)
    for i in range(2400):
        (deep / str(i)).touch()
    with servers.Node(raftd, tmp_path, flags=[SMALL]) as node, node.channel() as channel:
        servers.wait_version_raised([node])
        assert "one change may take 16 MiB" in raftctl.refusal(node, "publish", tmp_path / "tree", "/app")
        assert kv.revision(channel) == 1


def test_a_transaction_cannot_read_without_end(raftd, tmp_path):
    with servers.Cluster(raftd, 3, tmp_path) as cluster, cluster[0].channel() as channel:
        fill(channel, 17)
        put = field(2, field(2, kv.put_message(b"k", b"v")))
        assert "TXN_SCAN_BYTES_MAX" in refusal(channel, kv.TXN, ALL_DIFFER * 128 + put)
        channel.call(kv.TXN, ALL_DIFFER * 2 + put)
        assert kv.get(channel, b"k") == b"v"


def test_a_rollback_that_would_read_without_end_is_given_up(raftd, tmp_path):
    pending = b"\0pending:/a/\0" + b"1"
    with servers.Node(raftd, tmp_path) as node, node.channel() as channel:
        servers.wait_version_raised([node])
        fill(channel, 17)
        kv.put(channel, pending, field(2, field(4, ALL_DIFFER * 64)) * 2)
        wait_until("the pending key is deleted", lambda: not kv.scan(channel, pending))
        assert "TXN_SCAN_BYTES_MAX" in node.log_path.read_text()


def test_a_response_follows_the_memory(raftd, tmp_path):
    with servers.Node(raftd, tmp_path, flags=[SMALL]) as node, node.channel() as channel:
        fill(channel, 1)
        assert "larger than a message can be" in refusal(channel, kv.TXN, field(2, field(1, field(1, "/a/0"))) * 30)


def test_ranges_between_two_writes_cannot_read_without_end(raftd, tmp_path):
    """No revision shows what these ranges see, so they run during the apply. Their filter drops every key."""
    first, last = (field(2, field(2, kv.put_message(key, b"v"))) for key in (b"/a/first", b"/a/last"))
    scan = field(2, field(1, heavy.scan(b"/a/")[1]))
    with servers.Node(raftd, tmp_path) as node, node.channel() as channel:
        fill(channel, 17)
        with pytest.raises(h2c.CallFailed, match="larger than a message can be"):
            channel.call(kv.TXN, first + scan * 126 + last)
        assert kv.get(channel, b"/a/last") == b"v"
        channel.call(kv.TXN, first + scan * 2 + last)


def test_a_full_index_takes_no_new_keys_until_a_compaction(raftd, tmp_path):
    with servers.Node(raftd, tmp_path, flags=[SMALL, *PATIENT]) as node, node.channel() as channel:  # writes wait for compactions
        servers.wait_version_raised([node])
        for key in b"next", b"/dir/only":
            kv.put(channel, key, b"0")
        heavy.fill_index(channel, b"/a/")
        long = b"/" + b"n" * 1000
        for method, request in (MOVE, field(1, "/dir") + field(2, long)), (kv.PUT, kv.put_message(long, b"1")):
            assert "the index of keys and leases" in refusal(channel, method, request)
        assert b"index_full" in channel.call("/raftfs.Cluster/Report")
        channel.call(*heavy.range_delete(b"/a/"))
        raftctl.run(node, "rm", "/dir/only")

        def takes_key():
            try:
                kv.put(channel, long, b"1")
            except h2c.CallFailed as error:
                if "the index of keys and leases" not in str(error):
                    raise
                return False
            return True

        wait_until("the member has compacted by itself", takes_key)


def test_moves_that_build_on_each_other_stay_within_the_index(raftd, tmp_path):
    """Each move would leave 4 MB of old names in the index. All are sent before the first is applied."""
    names = [b"/a", *(b"/%02d" % i + b"n" * 1000 for i in range(16))]
    with servers.Node(raftd, tmp_path, flags=[SMALL]) as node, node.channel() as channel:
        servers.wait_version_raised([node])
        heavy.fill(channel, b"/a/", 4000)
        for old, new in itertools.pairwise(names):
            channel.send(MOVE, field(1, old) + field(2, new))
        with contextlib.suppress(h2c.CallFailed):
            channel.receive()
        node.wait_idle()
        assert not kv.scan(channel, b"/a/")
        assert gauge(node, "raftd_store_index_bytes") < 16 * MIB


def test_a_flood_of_empty_messages_is_not_decoded(raftd, tmp_path):
    with servers.Node(raftd, tmp_path) as node, node.channel() as channel:
        servers.wait_version_raised([node])
        lease, flood = heavy.grant(channel), b"\x0a\x00" * 200001
        channel.call(kv.PUT, kv.put_message(heavy.chunk_key(b"/a/", lease), flood) + field(3, lease))
        assert "too many operations" in refusal(channel, heavy.COMMIT, field(1, "/a/") + field(2, field(1, lease) + field(3, 1)))
        assert "too many operations" in refusal(channel, kv.TXN, flood)
        refusal(channel, kv.PUT, kv.put_message(b"\0pending:/a/\0" + b"3600", b"\x12\x00" * 200001))
        refusal(channel, kv.PUT, kv.put_message(b"k", b"v") + b"\x78\x00" * 200001)


def test_leases_count_against_the_index(raftd, tmp_path):
    with servers.Node(raftd, tmp_path, flags=[SMALL]) as node, node.channel() as channel:
        servers.wait_version_raised([node])
        kv.put(channel, b"next", b"0")
        lease = heavy.grant(channel)
        for i in range(2):
            assert b"low_memory" not in channel.call("/raftfs.Cluster/Report")
            channel.call(kv.PUT, kv.put_message(b"%d" % i * 1450000, b"") + field(3, lease))
        assert b"low_memory" in channel.call("/raftfs.Cluster/Report")
        put = kv.put_message(b"n" * 1000000, b"") + field(3, lease)
        assert "the index of keys and leases" in refusal(channel, kv.PUT, put)
        channel.call(*heavy.revocation(lease))
        channel.call(kv.PUT, kv.put_message(b"n" * 1000000, b"") + field(3, heavy.grant(channel)))


@pytest.fixture
def on_disk(raftd, tmp_path):
    """A stopped member and its disk, with 16 MiB below /a/ in segments."""
    node = servers.Node(raftd, tmp_path, flags=["--memtable-bytes=1MiB"])
    try:
        disk = disks.Disk(tmp_path, node.data_dir, 1100)
    except disks.NoDisk as why:
        pytest.skip(str(why))
    with disk, node:
        servers.wait_version_raised([node])
        with node.channel() as channel:
            fill(channel, 16)
        node.wait_idle()
        node.stop()
        yield node, disk


def test_a_move_that_could_never_be_flushed_is_refused(on_disk):
    """The move writes 40 MiB. It spills 36 MiB, and its segment grows to 63 MiB."""
    node, disk = on_disk
    with node, node.channel() as channel:
        fill(channel, 40)
        node.wait_idle()
        node.stop()
        disk.fill(leave=72 * MIB)  # the start frees another 16 MiB of the log
    node.flags.append(SMALL)
    with node, node.channel() as channel:
        assert "database space exceeded" in refusal(channel, MOVE, field(1, "/a") + field(2, "/b"))


def touch_one_by_one(channel):
    for i in range(32):
        channel.call(kv.PUT, field(1, f"/a/{i % 16}") + field(5, 1))


def move(channel):
    channel.call(MOVE, field(1, "/a") + field(2, "/b"))


@pytest.mark.parametrize("write", [touch_one_by_one, move])
def test_the_replay_on_a_full_disk_waits_for_space(on_disk, write):
    node, disk = on_disk
    node.flags = []
    with node, node.channel() as channel:
        write(channel)
        last = kv.put(channel, b"last", b"1")
    disk.fill(leave=0)
    node.flags = [SMALL]
    node.start(wait=False)
    wait_until("the member listens", node.can_connect)
    with node.channel() as channel:
        assert kv.revision_of(h2c.parse(channel.call(kv.RANGE, kv.get_message(b"last", serializable=True)))) < last - 1
        assert kv.get(channel, b"/a/15", serializable=True) == VALUE
    assert ("storage.spill_failed" in node.log_path.read_text()) == (write is move)
    disk.empty()
    node.wait_ready()
    with node.channel() as channel:
        assert kv.revision(channel) == last and kv.get(channel, b"/b/15" if write is move else b"/a/15") == VALUE


@pytest.mark.real_clock  # a disk that other tests keep busy stalls the members beyond the timeouts of raftctl
def test_members_publish_more_than_their_memory(raftd, tmp_path, disk_path):
    tree = write_tree(tmp_path / "tree", 600)
    with cgroups.limited_cluster(raftd, 3, disk_path, 512 * MIB) as cluster:
        raftctl.run(cluster, "publish", tree, "/app")
        assert all(node.is_running() for node in cluster)
        for node in cluster:
            node.kill9()
        cluster.start()
        for node in cluster:
            with node.channel() as channel:
                assert all(kv.get(channel, b"/app/%d" % i) == (tree / str(i)).read_bytes() for i in (0, 299, 599))


@pytest.mark.full
@pytest.mark.parametrize("method", [kv.RANGE, "/etcdserverpb.KV/RangeStream"])
def test_ranges_that_sort_share_the_memory(raftd, disk_path, method):
    by_value_without_values = heavy.span(b"/a/") + field(6, 4) + field(8, 1)

    def count_keys(node):
        with node.channel() as channel:
            return channel.call(method, by_value_without_values).count(b"/a/")

    with cgroups.limited_cluster(raftd, 1, disk_path, 512 * MIB, PATIENT) as (node,), concurrent.futures.ThreadPoolExecutor(12) as clients:
        with node.channel() as channel:
            fill(channel, 100)
        assert list(clients.map(count_keys, [node] * 12)) == [100] * 12


@pytest.mark.full
def test_a_client_that_does_not_read_gives_way_to_large_reads(raftd, tmp_path):
    with servers.Node(raftd, tmp_path, flags=[SMALL]) as node, node.channel() as channel:
        fill(channel, 20)
        with h2c.Channel("127.0.0.1", node.client_port, window_bytes=65535) as stalled:
            stalled.send(kv.RANGE, heavy.span(b"/a/"))
            wait_until("the response is built", lambda: gauge(node, "raftd_client_unsent_bytes") > 16 * MIB)
            kv.put(channel, b"small", b"1")
            assert kv.get(channel, b"small") == b"1"
            assert len(channel.call(kv.RANGE, heavy.span(b"/a/"))) > 20 * MIB
            assert "gets its responses too slowly" in node.log_path.read_text()


@pytest.mark.full
@pytest.mark.parametrize("name", [b"", os.urandom(2000).hex().encode()], ids=["short", "long"])
def test_a_member_with_a_full_index_can_delete_all_keys(raftd, disk_path, name):
    with cgroups.limited_cluster(raftd, 1, disk_path, 128 * MIB, PATIENT) as (node,):
        with node.channel() as channel:
            with pytest.raises(h2c.CallFailed, match="the index of keys and leases"):
                for i in itertools.count(step=128):
                    channel.call(kv.TXN, b"".join(field(2, field(2, field(1, b"/a/%d" % k + name))) for k in range(i, i + 128)))
            channel.call(*heavy.range_delete(b"/a/"))
            heavy.compact(channel, kv.put(channel, b"/a/0" + name, b""))
        node.wait_idle()
        node.kill9()
        node.start()
        with node.channel() as channel:
            assert len(kv.scan(channel, b"/a/")) == 1


@pytest.mark.full
def test_a_member_that_release_0_3_left_without_memory_starts(raftd, tmp_path, disk_path):
    tree = write_tree(tmp_path / "tree", 600)
    with cgroups.limited_cluster(programs.peer("raftd-d41f0b5"), 1, disk_path, 512 * MIB) as (node,):
        words = raftctl.command(node, "publish", tree, "/app", "--command-timeout=20s")[1:]
        done = subprocess.run([programs.peer("raftctl-e79a464"), *words], capture_output=True, text=True, check=False)
        assert "outcome is unknown" in done.stderr
        wait_until("the kernel has killed the member", lambda: not node.is_running())
        node.program = raftd
        node.start()
        assert_published(node, tree)
