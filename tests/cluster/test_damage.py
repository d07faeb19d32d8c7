# SPDX-License-Identifier: Apache-2.0
"""Damage on disk: a member with others sets it aside and gets it back from them; nothing acknowledged is lost, and nothing is voted meanwhile."""

import contextlib
import random
import re
import shutil
import time

import disks
import h2c
import h2raw
import kv
import members
import packed
import pytest
import servers
import tiers
import traced
from conftest import refused
from damage import FLAGS, REPEATS, damage_record, flip, holds, log_text, read_damaged, segment_with, store_of, write, write_to
from pacing import paced

AT_ONCE = ["--strict-reconfig-check=false"]  # members can be added and removed before they have been connected for 5 s
KEYS = tiers.size(400, 1000)  # at least two segments
FEWER_KEYS = tiers.size(400, 500)
SLOW_SECONDS = tiers.size(0.5, 2)  # of a sync


def member(node):
    return node.data_dir / "member"


def log_files(node):
    return node.files("member/wal/????????????????-????????????????.wal")


def used_bytes(path):
    return len(path.read_bytes().rstrip(b"\0"))


def values_are_right(node):
    with node.channel() as channel:
        for key, (value, _) in kv.scan(channel, b"key/", serializable=True).items():
            assert value == b"value of %s " % key[4:] * REPEATS


@pytest.fixture(autouse=True)
def _small_logs(tmp_path):
    with disks.small_logs(tmp_path):
        yield


@pytest.fixture
def trio(raftd, tmp_path):
    """Three idle members with checkpoints, and KEYS keys."""
    with paced(servers.Cluster(raftd, 3, tmp_path, flags=FLAGS + AT_ONCE)) as cluster:
        write(cluster, 0, KEYS - 20)
        write_to_every_log(cluster, KEYS - 20)
        yield cluster


def write_to_every_log(cluster, first):
    """Writes 20 keys that no member gets by a snapshot. The last 5 are in later batches of each log than the others."""
    cluster.wait_idle()
    write(cluster, first, 15)
    cluster.wait_idle()
    write(cluster, first + 15, 5)
    cluster.wait_idle()


def first_byte(node):
    return log_files(node)[0], 0


def somewhere(node):
    """A byte of an entry that others stand behind, whichever file they are in: what it healed from left a short log."""
    places = [(path, match.start()) for path in log_files(node) for match in re.finditer(rb"value of \d{6} ", path.read_bytes())]
    return random.Random(tiers.seed()).choice(places[: -5 * REPEATS])


def forget_log(node):
    for path in log_files(node):
        path.unlink()


def cut_log(node):
    """The end of the log, as if it had never been written, with the vote in it."""
    path = log_files(node)[-1]
    with open(path, "r+b") as file:
        file.seek(128)
        file.write(bytes(used_bytes(path)))


def damage_log(place):
    def damage(node):
        flip(*place(node))

    return damage


def segment_header(node):
    flip(sorted(store_of(node).glob("*.tdb"))[0], 40)


def forget_segment(node):
    sorted(store_of(node).glob("*.tdb"))[0].unlink()


def forget_store(node):
    shutil.rmtree(store_of(node))


def damage_current(node):
    current = member(node) / "current"
    if current.exists():
        flip(current, 20)
    else:
        current.write_bytes(b"nonsense")


def damage_head(node):
    """What a write needs to know of the record that it replaces."""
    path = segment_with(node, b"value of 000003 ")
    flip(path, packed.find(path.read_bytes(), b"key/000003").seal_at + 4)


DAMAGES = {
    "the first byte of the log": damage_log(first_byte),
    "a byte of the log": damage_log(somewhere),
    "no log": forget_log,
    "a log without its end": cut_log,
    "the header of a segment": segment_header,
    "a segment is missing": forget_segment,
    "the store is missing": forget_store,
    "which store it is": damage_current,
}


@pytest.mark.parametrize("name", tiers.variants(DAMAGES, ["a byte of the log", "no log", "a segment is missing"]))
def test_it_comes_back_from_the_others(trio, name):
    victim = trio.followers()[0]
    victim.kill9()
    write(trio, KEYS, 100)
    DAMAGES[name](victim)
    victim.start()
    members.wait_until(lambda: holds(victim, KEYS + 100), "healing")
    values_are_right(victim)
    assert "event=storage.quarantined" in log_text(victim)
    write(trio, KEYS + 100, 100)
    members.wait_until(lambda: holds(victim, KEYS + 200), "replication")
    # It counts again: with it and one other the cluster goes on.
    other = next(node for node in trio if node is not victim and node is not trio.leader())
    other.kill9()
    write(trio, KEYS + 200, 50)
    victim.kill9()
    victim.start(wait=False)
    other.start()
    write(trio, KEYS + 250, 50)
    for node in trio:
        members.wait_until(lambda node=node: holds(node, KEYS + 300), "the end")
        values_are_right(node)


@pytest.mark.parametrize("how", ["damaged", "gone"])
def test_who_does_not_know_what_it_promised_does_not_start(trio, tmp_path, how):
    victim = trio.followers()[0]
    victim.kill9()
    promise = member(victim) / "wal" / "promise"
    before = promise.read_bytes()
    if how == "gone":
        promise.rename(tmp_path / "promise")
    else:
        promise.write_bytes(bytes(len(before)))
    line = refused(victim.command(), tmp_path)
    assert "wal/promise" in line, line
    write(trio, KEYS, 100)
    if how == "gone":
        (tmp_path / "promise").rename(promise)
    promise.write_bytes(before)
    victim.start()
    members.wait_until(lambda: holds(victim, KEYS + 100), "replication")
    assert "event=storage.quarantined" not in log_text(victim)


@pytest.mark.parametrize("name, is_put_back", [("identity", True), ("met", True), ("met", False), ("voters", False)])
def test_a_small_file_that_nobody_else_has_is_refused_and_mended_by_hand(trio, tmp_path, name, is_put_back):
    """As raftd(8) says: identity is put back, met as well or removed, voters removed."""
    victim = trio.followers()[0]
    if name == "voters":
        members.remove(trio.leader(), members.add(trio.leader(), "http://127.0.0.1:1"))
        members.wait_until((member(victim) / name).exists, "the number of voters is stored")
        trio.wait_idle()
    victim.kill9()
    path = member(victim) / name
    before = path.read_bytes()
    flip(path, len(before) - 1)
    line = refused(victim.command(), tmp_path)
    assert f"member/{name}: corrupt" in line, line
    write(trio, KEYS, 100)
    if is_put_back:
        path.write_bytes(before)
    else:
        path.unlink()
    victim.start()
    members.wait_until(lambda: holds(victim, KEYS + 100), "replication")
    assert "event=storage.quarantined" not in log_text(victim)


def test_damaged_files_are_kept_but_not_for_ever(trio):
    victim = trio.followers()[0]
    for i in range(5):
        victim.kill9()
        flip(*somewhere(victim))
        segment_header(victim)
        victim.start()
        members.wait_until(lambda i=i: holds(victim, KEYS + 20 * i), "healing")
        write_to_every_log(trio, KEYS + 20 * i)
        assert holds(victim, KEYS + 20 + 20 * i) and victim.files("member/store*/*.tdb")
    assert 1 <= len({path.name[:24] for path in victim.files("member/wal/damaged-*")}) <= 3
    assert 1 <= len(victim.files("member/damaged-store.*")) <= 3


def test_a_leader_that_finds_its_store_damaged_begins_anew(trio):
    """Where it is read, not at a start."""
    leader = trio.leader()
    pid = leader.pid
    damage_record(leader)
    read_damaged(leader)
    members.wait_until(lambda: "event=storage.repair_restart" in log_text(leader), "finding it")
    members.wait_until(lambda: holds(leader, KEYS), "healing")
    values_are_right(leader)
    assert leader.is_running() and leader.pid == pid
    write(trio, KEYS, 50)
    members.wait_until(lambda: holds(leader, KEYS + 50), "replication")


@pytest.mark.full
def test_the_restart_for_a_repair_finds_the_files_outside_the_data_directory(raftd, tmp_path):
    """The new process starts inside the sandbox of the old one."""
    cluster = servers.Cluster(raftd, 3, tmp_path, flags=FLAGS)
    for name in ("etc/raftd", "logs"):
        (tmp_path / name).mkdir(parents=True)
    for node in cluster:
        node.flags += ["--wal-dir", f"{tmp_path}/{node.name}.wal", "--log-outputs", f"stderr,{tmp_path}/logs/{node.name}"]
        words, path = node.command()[1:], tmp_path / "etc/raftd" / node.name
        path.write_text("".join(f"{flag[2:]}: {value}\n" for flag, value in zip(words[::2], words[1::2], strict=True)))
        node.command = lambda path=path: [raftd, "--config-file", path]
    with paced(cluster):
        write(cluster, 0, KEYS - 20)
        write_to_every_log(cluster, KEYS - 20)
        leader = cluster.leader()
        damage_record(leader)
        read_damaged(leader)
        members.wait_until(lambda: "event=storage.quarantined" in (tmp_path / "logs" / leader.name).read_text(), "the restart")
        members.wait_until(lambda: holds(leader, KEYS), "the repair")
        assert list((tmp_path / f"{leader.name}.wal").glob("damaged-*"))


@pytest.mark.parametrize("leads", [True, False])
def test_a_record_is_not_worth_the_quorum(trio, leads):
    """Who begins anew votes for nobody: while another member is away nobody could be elected."""
    leader = trio.leader()
    away, other = (node for node in trio if node is not leader)
    victim = leader if leads else other
    away.kill9()
    trio.pacer.wait(0.3)  # for the victim to notice the closed connection
    damage_record(victim)
    read_damaged(victim)
    trio.pacer.wait(1)  # ten ticks, in each of which it looks
    assert "event=storage.repair_restart" not in log_text(victim)
    write_to(leader, KEYS, 50)
    away.start()
    members.wait_until(lambda: "event=storage.repair_restart" in log_text(victim), "finding it")
    for node in trio:
        members.wait_until(lambda node=node: holds(node, KEYS + 50), "healing")
        values_are_right(node)
    write(trio, KEYS + 50, 50)
    members.wait_until(lambda: holds(victim, KEYS + 100), "replication")


@pytest.mark.parametrize("leads", [True, False])
def test_an_entry_that_depends_on_a_record_is_not_worth_the_quorum(trio, leads):
    """A put keeps the creation time of what it replaces. Who cannot read that applies nothing, stores and votes, and does not lead."""
    leader = trio.leader()
    away, other = (node for node in trio if node is not leader)
    victim, asked = (leader, other) if leads else (other, leader)
    away.kill9()
    damage_head(victim)
    write_to(asked, 3, 1)
    members.wait_until(lambda: "event=storage.apply_blocked" in log_text(victim), "finding it")
    members.wait_until(asked.is_leader, "another leader")
    write_to(asked, KEYS, 50)
    assert victim.is_running() and "event=storage.repair_restart" not in log_text(victim)
    away.start()
    members.wait_until(lambda: "event=storage.repair_restart" in log_text(victim), "healing")
    for node in trio:
        members.wait_until(lambda node=node: holds(node, KEYS + 50), "healing")
        values_are_right(node)


@pytest.fixture
def alone(raftd, tmp_path):
    with paced(servers.Node(raftd, tmp_path, flags=FLAGS)) as node:
        write_to(node, 0, FEWER_KEYS)
        node.wait_idle()
        yield node


def test_alone_a_damaged_value_costs_no_more_than_that(alone):
    damage_record(alone)
    for i in range(2):
        read_damaged(alone)
        with alone.channel() as channel:
            kv.put(channel, b"key/000004", b"new")
            assert kv.version(channel, b"key/000004") == 2 + i
        alone.kill9()
        alone.start()
    with alone.channel() as channel:
        kv.put(channel, b"key/000003", b"new")
        assert kv.version(channel, b"key/000003") == 2


def test_alone_what_depends_on_a_record_is_refused_and_all_else_goes_on(alone):
    damage_head(alone)
    for i in range(2):
        with alone.channel() as channel:
            with pytest.raises(h2c.CallFailed):
                kv.put(channel, b"key/000003", b"new")
            kv.put(channel, b"key/000004", b"new")
            assert kv.version(channel, b"key/000004") == 2 + i
        alone.kill9()
        alone.start()


@pytest.mark.parametrize("shows_more", [False, True], ids=["an event", "what was there before"])
def test_a_watch_that_meets_damage_is_sent_elsewhere(alone, shows_more):
    """Clients resume a watch after UNAVAILABLE, on any member; after DATA_LOSS they give it up."""
    damage_record(alone)
    with h2raw.RawConnection(alone.client_port, timeout_seconds=servers.CALL_SECONDS) as raw:
        create = h2c.field(1, b"key/000003") + (h2c.field(6, 1) if shows_more else h2c.field(3, 2))
        stream = raw.open("/etcdserverpb.Watch/Watch", h2c.grpc_frame(h2c.field(1, create)), end=False)
        raw.read_until(lambda: stream in raw.answers and raw.answers[stream].body)
        if shows_more:
            raw.call("/etcdserverpb.KV/DeleteRange", h2c.field(1, b"key/000003"))
        answer = raw.answer(stream)
    assert (answer.code, answer.text) == (14, "the data of this member is damaged: ask another one")


def test_damage_that_nobody_reads_is_found(raftd, tmp_path):
    with paced(servers.Cluster(raftd, 3, tmp_path, flags=[*FLAGS, "--scrub-time=2s"])) as cluster:
        write(cluster, 0, KEYS)
        victim = cluster.followers()[0]
        cluster.wait_idle()
        pid = victim.pid
        damage_record(victim)
        members.wait_until(lambda: "event=storage.repair_restart" in log_text(victim), "finding it")
        members.wait_until(lambda: holds(victim, KEYS), "healing")
        values_are_right(victim)
        assert victim.is_running() and victim.pid == pid
        assert not any("event=storage.repair_restart" in log_text(node) for node in cluster if node is not victim)


def test_a_majority_that_lost_its_log_loses_nothing_in_silence(trio):
    """What two of three held is not to be had from the third for sure: no leader, until they are given their logs back."""
    nodes = list(trio)
    backup = {}
    for node in nodes:
        node.stop()
    for node in nodes[:2]:
        backup[node] = node.directory / f"{node.name}.backup"
        shutil.copytree(node.data_dir, backup[node])
        flip(*first_byte(node))
    for node in nodes:
        node.start(wait=False)
    members.wait_until(lambda: all("does not vote" in log_text(node) for node in nodes[:2]), "their saying so")
    trio.pacer.wait(3)
    assert not any(node.is_leader() for node in nodes)
    for node in nodes[:2]:
        node.kill9()
        shutil.rmtree(node.data_dir)
        shutil.move(backup[node], node.data_dir)
        node.start(wait=False)
    trio.wait_ready()
    for node in nodes:
        members.wait_until(lambda node=node: holds(node, KEYS), "the end")


@pytest.mark.parametrize("name", ["a record", "a byte of the log", "the store is missing"])
def test_a_founder_that_was_alone_heals_once_it_has_others(raftd, tmp_path, name):
    """Who votes now counts, not who founded the cluster."""
    with paced(servers.Cluster(raftd, 1, tmp_path, flags=FLAGS + AT_ONCE)) as cluster, contextlib.ExitStack() as stack:
        founder = cluster[0]
        write_to(founder, 0, FEWER_KEYS)
        for joining in ("n1", "n2"):
            new = members.joiner(cluster, joining)
            stack.callback(new.close)
            cluster.pacer.add(new)
            members.let_in(founder, new)
            members.wait_until(lambda new=new: holds(new, FEWER_KEYS), "joining")
        servers.wait_idle(cluster.pacer.nodes)
        if name == "a record":
            damage_record(founder)
            read_damaged(founder)
            members.wait_until(lambda: "event=storage.repair_restart" in log_text(founder), "finding it")
        else:
            founder.kill9()
            DAMAGES[name](founder)
            founder.start()
        members.wait_until(lambda: holds(founder, FEWER_KEYS), "healing")
        values_are_right(founder)
        assert "event=storage.quarantined" in log_text(founder)
        members.wait_until(lambda: members.insist(members.members, founder), "its being a member")
        write_to(founder, FEWER_KEYS, 50)
        members.wait_until(lambda: holds(new, FEWER_KEYS + 50) and holds(founder, FEWER_KEYS + 50), "replication")


@pytest.mark.parametrize("name", ["a byte of the log", "the store is missing"])
def test_the_last_one_of_three_refuses(trio, tmp_path, name):
    """Nobody is left who has what it holds."""
    last, *others = [trio.leader(), *trio.followers()]
    for node in others:
        members.remove(last, members.id_of(node))
        assert members.wait_ended(node) == 0
    write_to(last, KEYS, 1)
    last.kill9()
    DAMAGES[name](last)
    line = refused(last.command(), tmp_path)
    assert any(word in line for word in ("corrupt", "missing", "starts")), line
    assert "event=storage.quarantined" not in log_text(last)


def test_on_a_slow_disk_the_last_one_refuses_as_well(raftd, tmp_path):
    """That it is alone is on its disk before it acts alone, however long that takes; or it would wait for others, who are none any more."""
    reason = traced.why_not()
    if reason:
        pytest.skip(reason)
    with paced(servers.Cluster(raftd, 3, tmp_path, flags=servers.LOOKED_INTO + AT_ONCE)) as cluster:
        cluster.wait_idle()
        last, *others = [cluster.leader(), *cluster.followers()]
        ids = [members.id_of(node) for node in others]
        with cluster.pacer.held(), traced.delayed(last, "fsync", SLOW_SECONDS):  # not the log's, which are others
            for left, gone in reversed(list(enumerate(ids, 1))):
                began = time.monotonic()
                members.remove(last, gone)
                assert time.monotonic() > began + SLOW_SECONDS, "nothing was slow: this shows nothing"
                assert (member(last) / "voters").read_bytes()[24:] == left.to_bytes(8, "little")
            write_to(last, 0, 200)
            last.kill9()
        log = log_files(last)[-1]
        flip(log, log.read_bytes().find(b"key/000100"))
        line = refused(last.command(), tmp_path)
        assert "corrupt" in line and log.name in line, line
        assert "event=storage.quarantined" not in log_text(last)


def test_who_is_left_alone_keeps_its_store_until_there_are_others(trio):
    """A record of it is bad. It gives up the rest when somebody is there who has it, too."""
    left, *others = sorted(trio, key=lambda node: node is trio.leader())
    for node in others:
        node.kill9()
    members.wait_until(lambda: kv.Status(left.channel()).leader == 0, "an election that nobody wins")
    damage_record(left)
    read_damaged(left)
    read_damaged(left)
    trio.pacer.wait(1)  # ten ticks, in each of which it looks
    assert left.is_running() and "event=storage.repair_restart" not in log_text(left)
    assert not left.files("member/damaged*")
    for node in others:
        node.start()
    members.wait_until(lambda: "event=storage.repair_restart" in log_text(left), "healing")
    members.wait_until(lambda: holds(left, KEYS), "the records of the others")
    values_are_right(left)


def test_a_survivor_with_a_bad_record_can_be_forced_to_go_on_alone(trio):
    """It lost nothing but that record, whether the damage was noticed before or not."""
    left = trio.followers()[0]
    write(trio, KEYS, 1)  # with this entry, each log stores that the one before is committed
    trio.wait_idle()
    for node in trio:
        node.kill9()
    damage_record(left)
    (member(left) / "damaged").write_text("revision 5, change 0, in a segment")
    left.flags.append("--force-new-cluster")
    left.start()
    left.flags.remove("--force-new-cluster")
    assert "revision 5, change 0" in log_text(left)
    for _ in range(2):  # also when it is started as always
        read_damaged(left)
        with left.channel() as channel:
            assert kv.get(channel, b"key/%06d" % (KEYS - 1))
            kv.put(channel, b"k", b"v")
        left.stop()
        left.start()
    assert "event=storage.quarantined" not in log_text(left)


@pytest.mark.parametrize("name", DAMAGES)
def test_alone_it_refuses(alone, tmp_path, name):
    alone.stop()
    DAMAGES[name](alone)
    before = {path: path.read_bytes() for path in member(alone).rglob("*") if path.is_file() and path.name != "spare.tmp"}
    line = refused(alone.command(), tmp_path)
    assert any(word in line for word in ("corrupt", "missing", "starts")), line
    assert {path: path.read_bytes() for path in before} == before, "it changed something"
