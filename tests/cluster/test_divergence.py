# SPDX-License-Identifier: Apache-2.0
"""Members that hold different data find it out by themselves: one of them gets another value, with a checksum that is right."""

import subprocess

import disks
import h2c
import kv
import members
import programs
import pytest
import servers
import tiers
from damage import log_text
from divergence import CORRUPT, KEY, REFUSED, VALUE, WORDS, alarms, alter, refusal, write
from h2raw import RawConnection
from pacing import paced
from rpcs import ALARM

WATCH = "/etcdserverpb.Watch/Watch"
ELSEWHERE = (14, "the data of this member is damaged: ask another one")  # UNAVAILABLE: clients resume a watch after that
FLAGS = ["--memtable-bytes=65536", "--corrupt-check-time=1s", "--strict-reconfig-check=false"]
KEYS = tiers.size(300, 600)


def disarm(node, member_id):
    node.call(ALARM, h2c.field(1, 2) + h2c.field(2, member_id) + h2c.field(3, CORRUPT))


@pytest.fixture(autouse=True)
def _small_logs(tmp_path):
    with disks.small_logs(tmp_path):
        yield


@pytest.fixture
def trio(raftd, tmp_path):
    """Three members with checkpoints, who compare what they hold each second."""
    with paced(servers.Cluster(raftd, 3, tmp_path, flags=FLAGS)) as cluster:
        write(cluster.leader(), 0, KEYS)
        cluster.wait_idle()
        yield cluster


def kv_in(node):
    with node.channel() as channel:
        return kv.get(channel, KEY, serializable=True)


def compared(node):
    return log_text(node).count("corruption check passed")


def test_equal_members_raise_no_alarm_whatever_happens(trio):
    """Also while one is away, catches up, and is sent a snapshot or the log."""
    members.wait_until(lambda: sum(compared(node) for node in trio) >= 3, "comparisons")
    away = trio.followers()[0]
    away.kill9()
    write(trio.leader(), 600, 300)
    away.start()
    before = sum(compared(node) for node in trio)
    write(trio.leader(), 900, 300)
    members.wait_until(lambda: sum(compared(node) for node in trio) >= before + 3, "more comparisons")
    assert alarms(trio[0]) == []
    assert not any("found different" in log_text(node) for node in trio)


def test_a_diverged_member_is_shown_by_status_and_makes_no_backup(trio, raftctl, tmp_path):
    other = trio.followers()[0]
    other.stop()
    alter(other)
    other.start(wait=False)
    members.wait_until(lambda: other.can_connect() and alarms(other), "the alarm, at the member itself")
    command = [raftctl, "--endpoints", trio.leader().client_url, "status"]
    status = subprocess.run(command, capture_output=True, text=True, timeout=servers.PATIENCE_SECONDS, check=False)
    assert status.returncode and f"data differs on {other.name}" in status.stdout
    other.stop()
    other.flags = [*FLAGS, f"--backup-dir={tmp_path}/backups", "--backup-interval=1s"]
    other.start(wait=False)
    members.wait_until(lambda: "event=backup." in log_text(other), "a backup ends")
    assert "data may be wrong" in log_text(other) and not list(tmp_path.glob("backups/*.backup"))


@pytest.mark.parametrize("role", ["follower", "leader"])
def test_one_that_differs_is_named_and_nothing_is_written(trio, role):
    other = trio.leader() if role == "leader" else trio.followers()[0]
    member_id = other.ids()[0]
    other.stop()
    alter(other)
    other.start(wait=False)
    rest = [node for node in trio if node is not other]
    assert members.wait_until(lambda: alarms(rest[0]), "an alarm") == [(member_id, CORRUPT)]
    for node in rest:
        members.wait_until(lambda node=node: alarms(node), "the alarm, at each member")
        assert kv_in(node) == VALUE  # who is right goes on to be read
        assert refusal(node, kv.PUT, kv.put_message(b"k", b"v")) == REFUSED
        assert refusal(node, kv.DELETE, h2c.field(1, KEY)) == REFUSED
    members.wait_until(lambda: alarms(other), "the alarm, at the member itself")
    for serializable in (True, False):
        assert refusal(other, kv.RANGE, kv.get_message(KEY, serializable)) == REFUSED
    members.wait_until(lambda: any("found different hash values" in log_text(node) for node in trio), "the difference in a log")
    # A restart forgets nothing of it. Were it one of the others, those who are left would differ, and nobody would know who is right.
    other.kill9()
    other.start(wait=False)
    assert members.wait_until(lambda: alarms(other), "the alarm, after a restart") == [(member_id, CORRUPT)]
    # An operator ends the alarm, and as nothing was mended it comes again.
    disarm(rest[0], member_id)
    members.wait_until(lambda: alarms(rest[0]) == [(member_id, CORRUPT)], "the alarm again")
    # Without the member, and the alarm, all is well.
    members.remove(rest[0], member_id)
    members.wait_until(lambda: alarms(rest[0]) == [], "the end of the alarm, with its member")
    write(rest[0], 5000, 1)


def test_of_two_nobody_knows_who_is_right(raftd, tmp_path):
    """So neither tells what it holds, also to those who began to listen before."""
    with paced(servers.Cluster(raftd, 2, tmp_path, flags=FLAGS)) as pair:
        write(pair[0], 0, KEYS)
        other = pair[1]
        pair.wait_idle()
        other.stop()
        alter(other)
        with RawConnection(pair[0].client_port, timeout_seconds=servers.CALL_SECONDS) as raw:
            watch = raw.open(WATCH, h2c.grpc_frame(h2c.field(1, h2c.field(1, b"k"))), end=False)
            raw.read_until(lambda: watch in raw.answers and raw.answers[watch].body)
            other.start(wait=False)
            assert members.wait_until(lambda: alarms(pair[0]), "an alarm") == [(0, CORRUPT)]
            answer = raw.answer(watch)
            assert (answer.code, answer.text) == ELSEWHERE
        for node in pair:
            members.wait_until(lambda node=node: alarms(node) == [(0, CORRUPT)], "the alarm")
            assert refusal(node, kv.PUT, kv.put_message(b"k", b"v")) == REFUSED
            for serializable in (True, False):
                assert refusal(node, kv.RANGE, kv.get_message(KEY, serializable)) == REFUSED
        # Whoever knows it better ends the alarm, and it comes again.
        disarm(pair[0], 0)
        members.wait_until(lambda: alarms(pair[0]) == [(0, CORRUPT)], "the alarm again")


def etcdctl_of(etcdctl, node, *words):
    command = [etcdctl, "--endpoints", node.client_url, f"--command-timeout={servers.CALL_SECONDS}s", *words]
    return subprocess.run(command, capture_output=True, text=True, timeout=servers.PATIENCE_SECONDS, check=False)


def test_one_that_differs_neither_leads_nor_hands_its_data_on(raftd, tmp_path):
    """It is the leader that brings a new member up to date."""
    etcdctl = programs.any_etcdctl()
    flags = [*FLAGS, "--snapshot-count=100", "--snapshot-catchup-entries=50"]
    with paced(servers.Cluster(raftd, 3, tmp_path, flags=flags)) as cluster:
        write(cluster.leader(), 0, KEYS)
        cluster.wait_idle()
        other = cluster.leader()
        member_id = other.ids()[0]
        rest = [node for node in cluster if node is not other]
        other.stop()
        alter(other)
        other.start(wait=False)
        members.wait_until(lambda: alarms(rest[0]) == [(member_id, CORRUPT)], "an alarm")
        leader = members.wait_until(lambda: next((node for node in rest if node.is_leader()), None), "another leader")
        refused = etcdctl_of(etcdctl, leader, "move-leader", f"{member_id:x}")
        assert refused.returncode != 0 and "bad leader transferee" in refused.stderr
        # Whoever is elected now, it is not that one.
        leader.kill9()
        left = next(node for node in rest if node is not leader)
        members.wait_until(left.is_leader, "the only one that may lead")
        leader.start()
        new = members.joiner(cluster, "n3")
        cluster.pacer.add(new)
        try:
            new_id = members.let_in(left, new, learner=True)
            members.insist(members.promote, left, new_id)
            new.wait_ready()
            members.wait_until(lambda: kv_in(new) == VALUE, "the right value")
            members.wait_until(lambda: "snapshot" in log_text(new), "the snapshot in its log")
            assert alarms(left) == [(member_id, CORRUPT)]
        finally:
            new.close()


def test_the_alarm_does_not_wait_for_one_that_is_down(trio):
    """Nobody knows who is right before that one is there, and says it."""
    leader = trio.leader()
    other, down = trio.followers()
    member_id = other.ids()[0]
    down.stop()
    before = compared(leader)
    members.wait_until(lambda: compared(leader) >= before + 2, "a comparison that knows nothing of that one")
    other.stop()
    alter(other)
    other.start(wait=False)
    members.wait_until(lambda: alarms(leader) == [(0, CORRUPT)], "the alarm of nobody")
    down.start(wait=False)
    members.wait_until(lambda: (member_id, CORRUPT) in (alarms(leader) or []), "the alarm of that one")
    disarm(leader, 0)
    assert alarms(leader) == [(member_id, CORRUPT)]
    assert kv_in(leader) == VALUE


def test_etcdctl_lists_and_disarms(trio):
    etcdctl = programs.any_etcdctl()
    other = trio.followers()[0]
    member_id = other.ids()[0]
    other.stop()
    alter(other)
    other.start(wait=False)
    node = next(node for node in trio if node is not other)
    members.wait_until(lambda: alarms(node), "an alarm")

    assert etcdctl_of(etcdctl, node, "alarm", "list").stdout.strip() == f"memberID:{member_id} alarm:CORRUPT"
    assert f"memberID:{member_id} alarm:CORRUPT" in etcdctl_of(etcdctl, node, "endpoint", "status", "-w", "json").stdout
    refused = etcdctl_of(etcdctl, node, "put", "a", "b")
    assert refused.returncode != 0 and WORDS in refused.stderr
    assert etcdctl_of(etcdctl, node, "alarm", "disarm").stdout.strip() == f"memberID:{member_id} alarm:CORRUPT"


def test_a_member_that_differs_is_not_started(trio, speed):
    """--initial-corrupt-check: before a client is served."""
    trio.pacer.stop()  # it would wait for the members that do not serve yet
    other = trio.followers()[0]
    member_id = other.ids()[0]
    other.stop()
    for node in trio:
        node.flags = [FLAGS[0], "--initial-corrupt-check"]
    other.start()  # nothing differs
    other.stop()
    assert log_text(other).count("corruption check passed") >= 1
    alter(other)
    other.flags = [FLAGS[0], "--feature-gates=InitialCorruptCheck=true"]
    other.start(wait=False)
    assert members.wait_ended(other) == 1
    assert f"checkInitialHashKV failed: {member_id:x} found data inconsistency with peers" in log_text(other)
    assert log_text(other).count("listening for clients") == 2
    # Nobody else is kept from starting by that one, nor by there being nobody yet.
    for node in trio:
        node.stop()
    rest = [node for node in trio if node is not other]
    began = trio.pacer.clock.now()
    for node in rest:
        node.start(wait=False)
    trio.wait_ready(rest)
    speed.at_most("seconds until two members serve", trio.pacer.clock.now() - began, 15)
    # One that reaches nobody cannot know; it goes on asking.
    for node in rest:
        node.stop()
    waited = log_text(rest[0]).count("event=corruption.check_waiting")
    served = log_text(rest[0]).count("listening for clients")
    rest[0].start(wait=False)

    def has_warned():
        trio.pacer.clock.advance(0.5)
        return log_text(rest[0]).count("event=corruption.check_waiting") > waited

    members.wait_until(has_warned, "a warning")
    assert rest[0].is_running() and log_text(rest[0]).count("listening for clients") == served and not rest[0].can_connect()
    rest[1].start(wait=False)
    trio.wait_ready(rest)
