# SPDX-License-Identifier: Apache-2.0
"""A member that was away for longer than the log reaches back gets a snapshot, while writes go on, whatever is killed meanwhile."""

import contextlib
import os
import random
import threading
import time

import h2c
import h2raw
import kv
import members
import network
import pytest
import scraping
import servers
import tiers
import transfers
from conftest import rounds
from waiting import wait_until
from writers import IS_PACED, Writers

COUNT, CATCHUP, MEMTABLE = 100, 50, 1 << 20
FLAGS = [f"--snapshot-count={COUNT}", f"--snapshot-catchup-entries={CATCHUP}", f"--memtable-bytes={MEMTABLE}"]
PAST_THE_LOG = tiers.size(2, 4) * (COUNT + CATCHUP)  # entries
TRANSFER_MIB = tiers.size(3, 24)
WAL_SEGMENT = 16 << 20
DEADLINE = servers.PATIENCE_SECONDS
PUT = "/etcdserverpb.KV/Put"
WATCH = "/etcdserverpb.Watch/Watch"
MOVE_LEADER = "/etcdserverpb.Maintenance/MoveLeader"
GRANT = "/etcdserverpb.Lease/LeaseGrant"
REVOKE = "/etcdserverpb.Lease/LeaseRevoke"
CAMPAIGN = "/v3electionpb.Election/Campaign"
OBSERVE = "/v3electionpb.Election/Observe"


@pytest.fixture
def cluster(raftd, tmp_path):
    with servers.Cluster(raftd, 3, tmp_path, FLAGS, kind=transfers.last_is_receiver) as cluster:
        yield cluster


@pytest.fixture
def split_cluster(raftd, tmp_path):
    """On hosts whose cables can be pulled."""
    reason = network.why_not()
    if reason:
        pytest.skip(reason)
    with network.Network(3) as net, servers.Cluster(raftd, 3, tmp_path, FLAGS, hosts=net.hosts, kind=transfers.last_is_receiver) as cluster:
        yield cluster


def wait_for(condition, what, cluster):
    wait_until(lambda: what + "".join(node.log_tail() for node in cluster), condition)


def count_in_log(node, text):
    return node.log_path.read_text(errors="replace").count(text)


def fill(node, megabytes, value_bytes=64 << 10):
    """Values that do not compress into anything, one key each."""
    with node.channel(DEADLINE) as channel:
        for i in range(megabytes * (1 << 20) // value_bytes):
            channel.call(PUT, kv.put_message(b"fill/%06d" % i, random.randbytes(value_bytes)))


def history(node, prefix, revisions):
    """What all keys of the prefix were at each of the revisions, once the node is up to date."""
    with node.channel(DEADLINE) as channel:
        channel.call(servers.RANGE, h2c.field(1, b"x"))
        return [list(map(bytes, kv.pages(channel, prefix, revision, True))) for revision in revisions]


def check_equal(cluster, prefix):
    """All members answer the same, byte for byte, at revisions from the first to the last."""
    with cluster[0].channel(DEADLINE) as channel:
        last = kv.revision_of(h2c.parse(channel.call(servers.RANGE, h2c.field(1, b"x"))))
    revisions = sorted({2, last} | {random.randrange(2, last + 1) for _ in range(tiers.size(3, 8))})
    first, *others = [history(node, prefix, revisions) for node in cluster]
    assert any(first), "nothing was compared"
    for node, found in zip(list(cluster)[1:], others, strict=True):
        assert found == first, f"{node.name} differs"
    assert len(kv.hashes(list(cluster), DEADLINE)) == 1, "members differ"


def fall_behind(cluster, writers):
    """Kills the last member, and lets the others write until their log does not reach back to it."""
    cluster[2].kill9()
    with servers.truncating_log(cluster.nodes[:2]):
        writers.wait_for_more(PAST_THE_LOG, DEADLINE)


def start_held(receiver):
    """Starts a member that needs a snapshot, and holds the transfer at a random point."""
    receiver.hold_after(random.randrange(TRANSFER_MIB << 20))
    receiver.start(wait=False)
    receiver.wait_held()


def lead_with(cluster, node):
    def leads():
        with contextlib.suppress(h2c.CallFailed):  # a handover to a member that is slow to respond is abandoned
            cluster.leader().call(MOVE_LEADER, h2c.field(1, members.id_of(node)))
        return node.is_leader()

    wait_for(leads, f"{node.name} leads", cluster)


def test_a_member_that_was_away_catches_up_while_writes_go_on_and_can_lead(cluster):
    behind = cluster[2]
    with Writers(cluster.nodes[:2], b"away/", is_paced=IS_PACED) as writers:
        fall_behind(cluster, writers)
        installed = count_in_log(behind, "snapshot installed")
        behind.hold_after(0)
        behind.start(wait=False)
        behind.wait_held()
        sending = "etcd_network_snapshot_send_inflights_total"
        wait_for(lambda: any(1 in scraping.scrape(node.client_port).all(sending) for node in cluster.nodes[:2]), sending, cluster)
        writers.wait_for_more(PAST_THE_LOG, DEADLINE)  # the log moves on during the transfer
        behind.release()
        wait_for(lambda: count_in_log(behind, "snapshot installed") > installed, "an installation", cluster)
        behind.wait_ready(DEADLINE)
    metrics = scraping.scrape(behind.client_port)
    successes = metrics.all("etcd_network_snapshot_receive_success")
    assert sum(successes) >= 1 and metrics.all("etcd_network_snapshot_receive_total_duration_seconds_count") == successes
    # These clients wait for the member itself, so they cannot outrun it.
    with Writers([behind], b"away/later/") as later:
        later.wait_for_more(PAST_THE_LOG, DEADLINE)
    later.check(cluster)
    writers.check(cluster)
    check_equal(cluster, b"away/")
    # It kept up with the log from there on: one snapshot was enough, or the log had gone on too far before it was in place.
    assert count_in_log(behind, "snapshot installed") - installed <= 2, behind.log_tail(50)
    lead_with(cluster, behind)
    with Writers(list(cluster), b"after/") as more:
        more.wait_for_more(50, DEADLINE)
    writers.check(cluster)
    more.check(cluster)
    # And what was installed is what it starts from.
    behind.stop()
    behind.start(wait=False)
    cluster.wait_ready()
    writers.check(cluster)


@pytest.mark.parametrize("victim", ["receiver", "sender"])
def test_kill_in_the_middle_of_a_transfer(cluster, victim):
    fill(cluster.leader(), TRANSFER_MIB)
    behind = cluster[2]
    for i in range(rounds(tiers.size(1, 3))):
        with Writers(cluster.nodes[:2], b"kill/%d/" % i, is_paced=IS_PACED) as writers:
            fall_behind(cluster, writers)
            start_held(behind)
            killed = behind if victim == "receiver" else cluster.leader()
            killed.kill9()
            time.sleep(random.random() * 0.5)
            behind.release()
            killed.start(wait=False)
            cluster.wait_ready(seconds=DEADLINE)
            writers.wait_for_more(20, DEADLINE)
        cluster.wait_ready(seconds=DEADLINE)
        writers.check(cluster)
    for node in cluster:
        stores = [name for name in os.listdir(node.data_dir / "member") if name.startswith("store")]
        wait_for(lambda n=node: len([s for s in os.listdir(n.data_dir / "member") if s.startswith("store")]) == 1,
                 f"removal of all stores but one of {stores}", cluster)
    check_equal(cluster, b"kill/")
    check_equal(cluster, tiers.size(b"fill/00000", b"fill/0000"))


@pytest.mark.parametrize("victim", ["receiver", "sender"])
def test_cut_off_in_the_middle_of_a_transfer(split_cluster, victim):
    """Nothing is refused or closed: what was sent is just not answered any more."""
    cluster = split_cluster
    fill(cluster.leader(), TRANSFER_MIB)
    behind = cluster[2]
    for i in range(rounds(tiers.size(1, 2))):
        with Writers(cluster.nodes[:2], b"cut/%d/" % i, is_paced=IS_PACED) as writers:
            fall_behind(cluster, writers)
            start_held(behind)
            cut = behind if victim == "receiver" else cluster.leader()
            cut.host.cut()
            behind.release()
            time.sleep(tiers.size(3, random.random() * 4))  # from a hiccup to longer than anybody waits
            cut.host.heal()
            cluster.wait_ready(seconds=DEADLINE)
            writers.wait_for_more(20, DEADLINE)
        writers.check(cluster)
    check_equal(cluster, b"cut/")
    check_equal(cluster, tiers.size(b"fill/000023", b"fill/000123"))


@pytest.mark.parametrize("how", [pytest.param("killed", marks=pytest.mark.full), "stopped"])
def test_memory_and_log_are_bounded_while_a_member_is_away(raftd, tmp_path, memory, how):
    """A member that was stopped holds its connections: what is under way to it counts until the others give it up."""
    with servers.Cluster(raftd, 3, tmp_path, FLAGS) as cluster:
        check_bounds_while_away(cluster, memory, how)


def check_bounds_while_away(cluster, memory, how):
    leader = cluster.leader()
    away = next(node for node in cluster if node is not leader)
    lost = count_in_log(leader, "event=peer.unreachable")
    if how == "killed":
        away.kill9()
    else:
        away.pause()
    value, window = 64 << 10, (COUNT + CATCHUP) * (64 << 10)
    fill(leader, tiers.size(16, 40), value)
    wait_for(lambda: count_in_log(leader, "event=peer.unreachable") > lost or not leader.is_leader(), "a lost connection", cluster)
    before = {node: node.own_bytes() for node in cluster.running()}
    fill(cluster.leader(), tiers.size(72, 160), value)  # together more than the limit of 80 MiB of log
    # In segments: the window and what is not sealed yet, twice each for what comes while one is written; the one that is written
    # to, the next, and one that is being let go.
    segments = 2 * (window + 2 * MEMTABLE) // WAL_SEGMENT + 1 + 3
    for node in cluster.running():
        wait_for(lambda node=node: len(node.files("member/wal/*")) <= segments, f"a bounded log on {node.name}", cluster)
        memory.at_most(f"growth of {node.name} in MiB", (node.own_bytes() - before[node]) >> 20, 80)
    if how == "killed":
        away.start(wait=False)
    else:
        away.resume()
    cluster.wait_ready(seconds=DEADLINE)
    check_equal(cluster, tiers.size(b"fill/00000", b"fill/0000"))


class Watcher(h2c.Channel, threading.Thread):
    """Every event under a prefix, from revision 2 on: (mod revision, key), in the order they came."""

    def __init__(self, node, prefix):
        threading.Thread.__init__(self, daemon=True)
        h2c.Channel.__init__(self, "127.0.0.1", node.client_port, DEADLINE)
        create = h2c.field(1, h2c.field(1, prefix) + h2c.field(2, kv.prefix_end(prefix)) + h2c.field(3, 2))
        self.events, self.failure = [], None
        self.open(WATCH, create)
        self.start()

    def run(self):
        try:
            while True:
                for event in self.message().get(11, []):
                    one = h2c.parse(h2c.parse(event)[2][0])
                    self.events.append((one[3][0], one[1][0]))
        except (h2c.CallFailed, OSError) as failure:
            self.failure = failure


def test_a_watch_on_the_member_misses_nothing_and_never_goes_back(cluster):
    """The member is stopped, not killed: its clients stay connected while its store is replaced."""
    behind = cluster[2]
    with Writers(cluster.nodes[:2], b"watched/", is_paced=IS_PACED) as writers:
        watcher = Watcher(behind, b"watched/")
        writers.wait_for_more(50, DEADLINE)
        wait_for(lambda: watcher.failure or watcher.events, "the first event", cluster)
        behind.pause()
        behind.disconnect()  # the leader keeps its log for a member that is connected
        with servers.truncating_log(cluster.nodes[:2]):
            writers.wait_for_more(PAST_THE_LOG, DEADLINE)
        behind.resume()
        wait_for(lambda: count_in_log(behind, "snapshot installed"), "an installation", cluster)
        writers.wait_for_more(50, DEADLINE)
    last = max(revision for _, revision in writers.acknowledged.values())
    wait_for(lambda: watcher.failure or watcher.events[-1][0] >= last, "the last event", cluster)
    assert watcher.failure is None
    seen = list(watcher.events)
    assert seen == sorted(seen) and len(set(seen)) == len(seen), "events out of order or twice"
    assert {(revision, key) for key, (_, revision) in writers.acknowledged.items()} <= set(seen)
    watcher.close()
    writers.check(cluster)


def test_an_election_continues_on_a_member_whose_snapshot_lacks_the_history(cluster):
    def campaign(lease):
        return h2c.field(1, b"election") + h2c.field(2, lease) + h2c.field(3, b"candidate %d" % lease)

    def is_observed(lease):
        connection.read_until(lambda: observed.ended or b"candidate %d" % lease in observed.body)
        return not observed.ended and not connection.closed

    other, _, behind = cluster
    lead_with(cluster, other)
    with other.channel(DEADLINE) as channel, h2raw.RawConnection(behind.client_port) as connection:
        for lease in (1, 2, 3):
            channel.call(GRANT, h2c.field(1, 100000) + h2c.field(2, lease))
        channel.call(CAMPAIGN, campaign(1))
        waiters = []
        for lease in (2, 3):
            waiters.append(connection.open(CAMPAIGN, h2c.grpc_frame(campaign(lease))))
            wait_for(lambda lease=lease: kv.get(channel, b"election/%x" % lease), "the candidate's key", cluster)
        assert connection.call(kv.RANGE, kv.get_message(b"key")).code == 0  # the member has applied the keys
        observed = connection.answers.setdefault(connection.open(OBSERVE, h2c.grpc_frame(h2c.field(1, b"election"))), h2raw.Answer())
        assert is_observed(1)

        behind.pause()
        behind.disconnect()
        installed = count_in_log(behind, "snapshot installed")
        with servers.truncating_log(cluster.nodes[:2]):
            for i in range(2 * PAST_THE_LOG):
                revision = kv.put(channel, b"key", b"%d" % i)
                if i == PAST_THE_LOG:
                    channel.call(REVOKE, h2c.field(1, 1))
        channel.call(kv.COMPACT, h2c.field(1, revision) + h2c.field(2, 1))
        behind.resume()
        wait_for(lambda: count_in_log(behind, "snapshot installed") > installed, "an installation", cluster)
        assert connection.answer(waiters[0]).code == 0 and is_observed(2)

        channel.call(REVOKE, h2c.field(1, 2))
        assert connection.answer(waiters[1]).code == 0 and is_observed(3)
