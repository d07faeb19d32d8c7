# SPDX-License-Identifier: Apache-2.0
"""A member's memory: what happens when the index or the clients' pool is full, a replica is too small, or the memory runs out."""

import contextlib

import h2c
import heavy
import kv
import members
import pytest
import raftctl
import servers
from h2c import field
from h2raw import RawConnection
from memory_use import CLIENTS, INDEX, MIB, SMALL, enable_auth, gauge, index_full, watch
from waiting import wait_until

LIMIT = 16 * MIB  # of the index, with SMALL


@pytest.fixture
def node(raftd, tmp_path):
    with servers.Node(raftd, tmp_path, flags=[SMALL, "--bcrypt-cost=4"]) as node:
        servers.wait_version_raised([node])
        yield node


def stage(channel, directory, names):
    """Uploads one chunk for each name, and returns the request that commits them."""
    lease = heavy.grant(channel)
    for number, name in enumerate(names):
        chunk = field(1, field(2, field(1, directory + name)))
        channel.call(kv.PUT, kv.put_message(heavy.chunk_key(directory, lease, number), chunk) + field(3, lease))
    return heavy.COMMIT, field(1, directory) + field(2, field(1, lease) + field(3, len(names)))


def test_a_member_uses_no_transparent_huge_pages(node):
    with open(f"/proc/{node.pid}/status") as status:
        assert "THP_enabled:\t1" not in status.read()


# ---- the index ----


@pytest.mark.parametrize("count", [2, 300], ids=["transaction", "staged"])
def test_repairs_work_with_a_full_index(node, tmp_path, count):
    def tree(name, text, files=count):
        (tmp_path / name / "dir").mkdir(parents=True)
        for i in range(files):
            (tmp_path / name / "dir" / str(i)).write_text(text)
        return tmp_path / name

    old, new = tree("old", "1"), tree("new", "2")
    raftctl.run(node, "publish", old, "/app")
    with node.channel() as channel:
        heavy.fill_index(channel)
    raftctl.run(node, "publish", new, "/app")
    deletion = raftctl.revision(raftctl.run(node, "publish", tree("few", "2", 1), "/app"))
    raftctl.run(node, "revert", str(deletion), "/app")
    assert not raftctl.run(node, "diff", "--brief", new, "/app")
    raftctl.run(node, "publish", tree("risky", "3", 1), "/app", "--confirm=1s")
    with node.channel() as channel:
        wait_until("the publication is rolled back", lambda: kv.get(channel, b"/app/dir/1") == b"2")
    assert "the index of keys" in raftctl.refusal(node, "publish", tree("more", "2", 2 * count), "/app")


def test_one_user_cannot_use_up_the_index_or_its_reserve(node):
    tokens = enable_auth(node, "greedy", "modest")
    with node.channel() as greedy, node.channel() as modest, node.channel() as root:
        greedy.metadata["token"], modest.metadata["token"], root.metadata["token"] = tokens["greedy"], tokens["modest"], tokens["root"]
        kv.put(greedy, b"/greedy/own", b"1")
        heavy.fill_index(greedy, b"/greedy/")
        kv.put(greedy, b"/greedy/own", b"2")
        heavy.fill_index(greedy, b"\0attr:/greedy/\0")
        with index_full():
            for _ in range(100):
                heavy.grant(greedy)
        assert gauge(node, INDEX) < 1.25 * LIMIT
        heavy.fill(modest, b"/modest/", 1000, heavy.grant(modest))
        kv.put(root, b"/new", b"1")
        heavy.compact(root, kv.revision(root), physical=False)
        kv.put(greedy, b"/greedy/own", b"3")
        with index_full():
            kv.put(greedy, b"/greedy/" + b"more" * 100, b"1")


@pytest.mark.full
def test_staged_commits_on_several_members_share_what_is_left(raftd, tmp_path):
    """Each commit adds 6 MB, and would fit alone. The paused leader gets them all before it applies the first."""
    with servers.Cluster(raftd, 3, tmp_path, [SMALL, "--election-timeout=5000"]) as cluster, contextlib.ExitStack() as stack:
        servers.wait_version_raised(cluster)
        leader, channels = cluster.leader(), [stack.enter_context(node.channel()) for node in cluster.followers()]
        for i in range(8):
            kv.put(channels[0], b"/%d" % i + b"n" * 1000000, b"")
        commits = [stage(channel, b"/c%d/" % i, [b"%d" % k + b"n" * 1000000 for k in range(6)]) for i, channel in enumerate(channels)]
        cluster.wait_idle()
        leader.pause()
        for channel, commit in zip(channels, commits, strict=True):
            channel.send(*commit)
        leader.resume()
        with index_full():
            for channel in channels:
                channel.receive()
        cluster.wait_idle()
        assert 13 * MIB < gauge(leader, INDEX) < LIMIT
        assert len(kv.hashes(list(cluster), servers.PATIENCE_SECONDS)) == 1


def test_a_rollback_works_after_its_publisher_has_used_up_its_part(node):
    tokens = enable_auth(node, "app")
    with node.channel() as channel:
        channel.metadata["token"] = tokens["app"]
        rollback = field(2, field(2, kv.put_message(b"/app/restored", b"1")))
        kv.put(channel, b"\0pending:/app/\0" + b"2", rollback)
        heavy.fill_index(channel, b"/app/full/")
        heavy.fill_index(channel, b"\0attr:/app/\0")
        wait_until("the rollback has run", lambda: kv.get(channel, b"/app/restored"))


def test_existing_keys_cannot_overfill_the_index_through_leases(node):
    keys = [b"%d" % i + b"n" * 1000000 for i in range(12)]
    with node.channel() as channel:
        lease = heavy.grant(channel)
        for key in keys:
            kv.put(channel, key, b"")
        with index_full():
            for key in keys[:2]:
                channel.call(kv.PUT, field(1, key) + field(3, lease))


# ---- replicas ----


@pytest.mark.parametrize("joins_late", [False, pytest.param(True, marks=pytest.mark.full)], ids=["log", "snapshot"])
def test_a_small_replica_falls_behind_alone(raftd, tmp_path, joins_late):
    flags = ["--snapshot-count=1", "--snapshot-catchup-entries=1", "--memtable-bytes=4MiB"] if joins_late else []
    with servers.Cluster(raftd, 1, tmp_path, flags) as cluster, cluster[0].channel() as channel:
        servers.wait_version_raised(cluster)
        with contextlib.closing(members.joiner(cluster, "small")) as replica:
            replica.flags = [SMALL]
            if not joins_late:
                members.start_replica(cluster, replica)
                replica.wait_ready()
            lease = heavy.grant(channel)
            channel.call(*stage(channel, b"/app/", [b"%d" % i + b"n" * 1000000 for i in range(36)]))
            if joins_late:
                cluster.wait_idle()
                members.start_replica(cluster, replica)
            wait_until("the replica reports it", lambda: "storage.memory_too_small" in replica.log_path.read_text())
            kv.put(channel, b"later", b"1")
            if not joins_late:
                with replica.channel() as local, pytest.raises(h2c.CallFailed, match="code 14: this member has too little memory"):
                    kv.get(local, b"later")
                for error in ["too little memory"] * 5 + ["too many requests"]:  # it cannot delete their keys, which get 2.25 MiB
                    with pytest.raises(h2c.CallFailed, match=error):
                        replica.call("/v3lockpb.Lock/Lock", field(1, b"l" * 450000) + field(2, lease))
            replica.stop()
            replica.flags = []
            replica.start()
            with replica.channel() as local:
                assert kv.get(local, b"later") == b"1"


# ---- clients ----


def test_watches_of_long_keys_stay_within_the_pool(node):
    """When the connections together exceed its 36 MiB, the server closes the largest."""
    with contextlib.ExitStack() as stack:
        modest = stack.enter_context(watch(node, field(1, "key")))
        assert modest.message()[3]
        for _ in range(40):
            with contextlib.suppress(h2c.CallFailed, OSError):
                stack.enter_context(watch(node, field(1, b"k" * 1400000))).message()
        assert 30 * MIB < gauge(node, CLIENTS) < 37 * MIB
        assert "the memory for clients is used up" in node.log_path.read_text()
        node.call(kv.PUT, kv.put_message(b"key", b"1"))
        assert modest.message()[11]


@pytest.mark.parametrize("fragment", [0, 1])
def test_a_large_revision_reaches_more_watches_than_it_has_space_for(node, fragment):
    """The watches get 90 MB in all, one response after the other."""
    value = b"v" * 100000
    with node.channel() as channel, watch(node, heavy.span(b"/a/") + field(8, fragment)) as stream:
        for _ in range(59):
            stream.send_more(field(1, heavy.span(b"/a/") + field(8, fragment)))
        assert all(stream.message()[3] for _ in range(60))
        channel.call(kv.TXN, b"".join(field(2, field(2, kv.put_message(b"/a/%d" % i, value))) for i in range(15)))
        events, complete = 0, 0
        while complete < 60:
            response = stream.message()
            events, complete = events + len(response[11]), complete + (7 not in response)
        assert events == 60 * 15


def test_the_unsent_events_of_one_client_do_not_cost_another_its_watch(raftd, tmp_path, clock):
    """The first watch fills the stream. Each further one stops in the middle of a revision, until they hold half of the pool."""
    value, directories = bytes(1400000), [b"/%d/" % i for i in range(15)]
    with servers.Node(raftd, tmp_path, flags=[SMALL], clock=clock) as node, watch(node, field(1, "key")) as modest:
        assert modest.message()[3]
        for directory in directories:
            puts = kv.put_message(directory + b"a", value), kv.put_message(directory + b"b", b"")
            node.call(kv.TXN, b"".join(field(2, field(2, put)) for put in puts))
        with clock.slowed(), RawConnection(node.client_port, source="127.0.0.2") as greedy:
            creates = (field(1, heavy.span(directory) + field(3, 1) + field(8, 1)) for directory in directories)
            greedy.open(kv.WATCH, b"".join(map(h2c.grpc_frame, creates)), end=False)
            wait_until("the events are held or dropped", lambda: gauge(node, CLIENTS) > 20 * MIB or not greedy.ping())
            kv.put(node, b"key", value)
            assert modest.message()[11]


def test_a_connection_can_be_closed_for_its_memory_while_its_range_streams_wait(node):
    kv.put(node, b"large", bytes(MIB))
    for _ in range(10):
        with RawConnection(node.client_port) as raw:
            assert raw.ping()
            node.pause()  # one read index then completes all of them
            for _ in range(200):
                raw.open("/etcdserverpb.KV/RangeStream", h2c.grpc_frame(kv.get_message(b"large")))
            node.resume()
            raw.read_until_closed()
    assert len(kv.get(node, b"large")) == MIB


def test_a_member_whose_keys_exceed_its_memory_sheds_only_large_clients(raftd, tmp_path):
    """The pool allows 12 MiB, but the guard only 8 MiB. Each of the ten large watches takes 1 MB."""
    if servers.is_sanitized(raftd):
        pytest.skip("a sanitizer replaces the allocator that measures the memory")
    with servers.Node(raftd, tmp_path, flags=["--memory-bytes=1GiB"]) as node, contextlib.ExitStack() as stack:
        kv.put(node, b"last", b"")
        for i in range(60):
            kv.put(node, b"/full/%d" % i + b"n" * MIB, b"")
        node.stop()
        node.flags = [SMALL]
        node.start()
        modest = stack.enter_context(watch(node, field(1, "key")))
        assert modest.message()[3]
        for i in range(10):
            with contextlib.suppress(h2c.CallFailed, OSError):
                stack.enter_context(watch(node, field(1, b"%d" % i + b"k" * 500000))).message()
        wait_until("connections are shed", lambda: gauge(node, "raftd_memory_shed_connections_total") >= 2)
        assert gauge(node, "raftd_memory_used_bytes") > gauge(node, "raftd_memory_limit_bytes") / 8 * 7
        log = node.log_path.read_text()
        assert "server.memory_pressure" in log and "the memory for clients is used up" not in log
        with node.channel() as operator:
            operator.call(*heavy.range_delete(b"/full/"))
            operator.call(kv.DELETE, field(1, "last"))  # a compaction keeps the changes of its own revision
            heavy.compact(operator, kv.revision(operator))
        wait_until("the index is small again", lambda: gauge(node, INDEX) < LIMIT)
        kv.put(node, b"key", b"1")
        assert modest.message()[11]


def test_a_flood_of_unknown_fields_is_not_decoded(node):
    flood = b"\x78\x00" * 40000
    for method, request in [
        (kv.RANGE, field(1, "k") + flood),
        (kv.WATCH, field(1, field(1, "k") + flood)),
        (kv.WATCH, field(1, b"\xff") + flood),  # the decoder lists all fields before it finds the malformed one
        (kv.TXN, field(2, field(2, field(1, "k") + b"\x18\x00" * 40000))),  # a known field, repeated
        ("/v3electionpb.Election/Proclaim", field(1, flood)),
        ("/v3electionpb.Election/Resign", field(1, flood)),
        ("/etcdserverpb.Auth/UserAdd", field(1, "user") + field(3, flood)),
        ("/etcdserverpb.Auth/RoleGrantPermission", field(1, "role") + field(2, flood)),
    ]:
        with pytest.raises(h2c.CallFailed, match="too many operations"):
            node.call(method, request)
