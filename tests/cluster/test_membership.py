# SPDX-License-Identifier: Apache-2.0
"""Who is in the cluster changes while clients write: nothing acknowledged is lost, and whoever may not come back does not."""

import contextlib
import re

import h2c
import kv
import members
import pytest
import servers
from conftest import SteppedCluster
from waiting import wait_until
from writers import IS_PACED, Writers

REMOVED = "the member has been permanently removed from the cluster"
FLAGS = ["--snapshot-count", "100", "--snapshot-catchup-entries", "50"]
JOIN_SECONDS = 5  # how long a new member keeps asking to be admitted


@pytest.fixture
def cluster(raftd, tmp_path):
    with SteppedCluster(raftd, 3, tmp_path, FLAGS) as cluster:
        yield cluster


@contextlib.contextmanager
def joiner(cluster, name, peer_port=None):
    node = members.joiner(cluster, name, peer_port)
    cluster.joiners.append(node)
    try:
        yield node
    finally:
        node.close()


def change(cluster, call, *arguments):
    """Ticks while raftd refuses the change: the members must have been connected for 5 s, and a learner must have caught up."""
    return members.insist(call, *arguments, pause=cluster.tick)


def let_in(cluster, asked, node, learner=False):
    return members.let_in(asked, node, learner, pause=cluster.tick)


def start(cluster, node):
    node.start(wait=False)
    cluster.wait_ready([node])


def wait_removed(cluster, node):
    """Waits until the removed member has ended and the others have a leader. Returns its exit status."""
    cluster.tick_until(lambda: f"{node.name} ends{node.log_tail()}", lambda: not node.is_running())
    cluster.wait_ready(cluster.running())
    return node.process.returncode


def start_in_vain(cluster, node):
    """Starts a member that is not admitted, skips the time for which it keeps asking, and returns its exit status."""
    mark = len(node.log_path.read_text()) if node.log_path.exists() else 0
    node.flags.append("--log-level=debug")
    node.start(wait=False)
    node.flags.pop()
    wait_until("it is refused", lambda: not node.is_running() or "event=cluster.join_retry" in node.log_path.read_text()[mark:])
    cluster.advance(JOIN_SECONDS)
    return members.wait_ended(node)


def errors_of(node):
    """Returns its log without the debug lines, which have texts similar to the errors."""
    return "\n".join(line for line in node.log_path.read_text().splitlines() if " raftd debug " not in line)


@pytest.mark.parametrize("asked", ["leader", "follower"])
def test_a_learner_comes_learns_votes_moves_and_goes(cluster, asked):
    """The whole life of a member, under a stream of writes; the requests go to the leader, or all to a follower."""
    server = cluster.leader() if asked == "leader" else cluster.followers()[0]
    with joiner(cluster, "n3") as new, Writers(list(cluster), b"life/", is_paced=IS_PACED) as writers:
        writers.wait_for_more(300)  # more than the log keeps: it gets a snapshot, or not, as it comes
        new_id = let_in(cluster, server, new, learner=True)
        assert members.members(server)[new_id].is_learner
        change(cluster, members.promote, server, new_id)
        cluster.wait_ready([new])
        cluster.tick_until("it has published itself", lambda: members.members(server)[new_id].name == "n3")
        listed = members.members(server)
        assert not listed[new_id].is_learner
        assert set(members.members(new)) == set(listed)
        writers.wait_for_more(100)
        # It votes: with one of the others gone, three of four are left.
        gone = next(node for node in cluster if node is not server and not node.is_leader())  # the new one may lead
        gone.kill9()
        writers.wait_for_more(100)
        start(cluster, gone)
        # It moves.
        new.stop()
        new.peer_port = servers.free_port()  # --initial-cluster still has the old one: it counts no more
        change(cluster, members.update, server, new_id, new.peer_url)
        start(cluster, new)
        assert members.members(new)[new_id].peer_urls == [new.peer_url]
        writers.wait_for_more(100)
        change(cluster, members.remove, server, new_id)
        assert wait_removed(cluster, new) == 0  # as etcd's
        assert REMOVED in new.log_path.read_text() and "data-dir used by this member must be removed" in new.log_path.read_text()
        writers.wait_for_more(100)
    cluster.wait_idle()
    writers.check(cluster)
    for node in cluster:
        assert new_id not in members.members(node)


def test_a_removed_member_stays_out(cluster):
    """It ends whenever it is started, whoever tells it, and the others notice nothing of it."""
    leader, victim = cluster.leader(), cluster.followers()[0]
    victim_id = members.id_of(victim)
    victim.kill9()  # it does not hear of its removal
    change(cluster, members.remove, leader, victim_id)

    term = kv.Status(leader.channel()).term
    for is_wiped in (False, False, True):
        if is_wiped:
            victim.wipe()  # an empty directory makes no new member of it
        mark = len(victim.log_path.read_text())
        victim.start(wait=False)
        assert wait_removed(cluster, victim) == 0
        assert REMOVED in victim.log_path.read_text()[mark:]
        assert kv.Status(leader.channel()).term == term
    with pytest.raises(h2c.CallFailed):
        members.remove(leader, victim_id)


def test_the_leader_is_removed(cluster):
    leader = cluster.leader()
    others = cluster.followers()
    with Writers(others, b"leader/", is_paced=IS_PACED) as writers:
        writers.wait_for_more(50)
        change(cluster, members.remove, leader, members.id_of(leader))
        assert wait_removed(cluster, leader) == 0
        writers.wait_for_more(50)
    cluster.wait_idle()
    writers.check(others)
    assert len(members.members(others[0])) == 2


def test_a_dead_member_is_replaced_at_its_address(cluster):
    dead = cluster.followers()[0]
    alive = [node for node in cluster if node is not dead]
    with Writers(alive, b"dead/", is_paced=IS_PACED) as writers:
        writers.wait_for_more(200)
        dead_id = members.id_of(dead)
        dead.kill9()
        change(cluster, members.remove, alive[0], dead_id)
        with joiner(cluster, dead.name, dead.peer_port) as new:
            new.client_port = dead.client_port
            dead.wipe()
            new_id = let_in(cluster, alive[1], new)
            assert new_id != dead_id
            cluster.wait_ready([new])
            writers.wait_for_more(100)
            # All three are needed for this one: one of the old ones goes, too.
            alive[0].kill9()
            cluster.wait_ready([alive[1], new])
            writers.wait_for_more(100)
            start(cluster, alive[0])
            # And what it is does not depend on how it was started first.
            new.stop()
            new.state = "new"
            start(cluster, new)
            assert members.id_of(new) == new_id
            writers.__exit__()
            cluster.wait_idle()
            writers.check([*alive, new])


def test_members_come_and_go_while_clients_write(cluster):
    """One after the other all of the first members are replaced; the last ones know nothing of the first but their data."""
    members_now, joined = list(cluster), []
    with contextlib.ExitStack() as stack, Writers(members_now, b"all/", is_paced=IS_PACED) as writers:
        for i in range(3):
            new = stack.enter_context(joiner(cluster, f"new{i}"))
            new_id = let_in(cluster, members_now[-1], new, learner=bool(i % 2))
            if i % 2:
                change(cluster, members.promote, members_now[-1], new_id)
            cluster.wait_ready([new])
            old = members_now.pop(0)
            members_now.append(new)
            joined.append(new)
            change(cluster, members.remove, new, members.id_of(old))
            assert wait_removed(cluster, old) == 0
            writers.wait_for_more(50)
        writers.__exit__()
        names = {"new0", "new1", "new2"}
        cluster.tick_until("all publish themselves", lambda: {member.name for member in members.members(joined[0]).values()} == names)
        cluster.wait_idle()
        writers.check(joined)


@pytest.mark.parametrize("state", ["new", "existing"])
def test_a_wiped_member_is_refused(cluster, state):
    """It may have voted, and stored what was counted: it does not come back under its old id, whatever it is told to be."""
    victim = cluster.followers()[0]
    with cluster.leader().channel() as channel:
        kv.put(channel, b"k", b"v")
    victim_id = members.id_of(victim)
    victim.kill9()
    victim.wipe()
    victim.state = state
    assert start_in_vain(cluster, victim) == 1
    assert re.search("data directory.*(remove the member and add it again|member remove and member add)", errors_of(victim))
    cluster.wait_ready([node for node in cluster if node is not victim])
    # The way that it says.
    change(cluster, members.remove, cluster.leader(), victim_id)
    victim.wipe()
    with joiner(cluster, victim.name) as new:
        assert let_in(cluster, cluster.leader(), new) != victim_id
        cluster.wait_ready([new])


def test_a_member_that_was_met_is_remembered(raftd, tmp_path):
    """Wiped before it could publish itself: those that heard it know it all the same, over their restarts too."""
    cluster = SteppedCluster(raftd, 3, tmp_path, FLAGS)
    one, other, _ = cluster
    try:
        one.start(wait=False)
        other.start(wait=False)
        met = other.data_dir / "member/met"
        cluster.tick_until("the one has met the other", lambda: met.exists() and met.stat().st_size > 16)
        one.kill9()
        other.kill9()
        one.wipe()
        other.start(wait=False)
        one.start(wait=False)
        assert members.wait_ended(one) == 1
        assert "lost or changed its data directory" in one.log_path.read_text()
    finally:
        cluster.close()


def test_what_joins_must_have_been_added(cluster):
    with joiner(cluster, "n3") as new:
        new.initial_cluster = ",".join([*(f"{node.name}={node.peer_url}" for node in cluster), f"n3={new.peer_url}"])
        assert start_in_vain(cluster, new) == 1
        assert "member count is unequal" in errors_of(new)
        change(cluster, members.add, cluster[0], f"http://127.0.0.1:{servers.free_port()}", True)
        assert start_in_vain(cluster, new) == 1
        assert "no match found for existing member" in errors_of(new)
        assert not (new.data_dir / "member/identity").exists()


def test_a_joiner_asks_until_somebody_answers(cluster):
    """Nobody there: it says so and ends."""
    with joiner(cluster, "n3") as new:
        for node in cluster:
            node.kill9()
        new.initial_cluster = ",".join([*(f"{node.name}={node.peer_url}" for node in cluster), f"n3={new.peer_url}"])
        assert start_in_vain(cluster, new) == 1
        assert "no response" in errors_of(new)


def test_a_member_that_slept_through_it_is_found_by_new_ones(raftd, tmp_path):
    """While it is down all whom it knows are replaced: it is dialled by members that it never heard of."""
    with SteppedCluster(raftd, 3, tmp_path, [*FLAGS, "--strict-reconfig-check=false"]) as cluster:
        sleep_through(cluster)


def sleep_through(cluster):
    sleeper = cluster.followers()[0]
    others = [node for node in cluster if node is not sleeper]
    with contextlib.ExitStack() as stack:
        sleeper_id = members.id_of(sleeper)
        sleeper.kill9()
        new = []
        for i in range(2):
            node = stack.enter_context(joiner(cluster, f"new{i}"))
            new_id = let_in(cluster, (new or others)[0], node, learner=True)
            new.append(node)
            change(cluster, members.promote, others[0] if i == 0 else new[0], new_id)
            cluster.wait_ready([node])
            old = others.pop(0)
            change(cluster, members.remove, node, members.id_of(old))
            wait_removed(cluster, old)
        with new[0].channel() as channel:
            kv.put(channel, b"k", b"later")
        start(cluster, sleeper)
        with sleeper.channel() as channel:
            assert kv.get(channel, b"k") == b"later"
        assert set(members.members(sleeper)) == {sleeper_id, *map(members.id_of, new)}


def test_a_learner_serves_little(cluster):
    with joiner(cluster, "n3") as new, cluster[0].channel() as channel:
        kv.put(channel, b"k", b"v")
        new_id = let_in(cluster, cluster[0], new, learner=True)

        def reads():
            try:
                with new.channel() as own:
                    return kv.get(own, b"k", serializable=True) == b"v" and kv.Status(own).leader
            except h2c.CallFailed:
                return False

        cluster.tick_until("the learner has the data", lambda: reads() and new_id in members.members(cluster[0]))
        cluster.tick_until("the learner has published itself", lambda: members.members(cluster[0])[new_id].name == "n3")
        with new.channel() as own:
            for call in (lambda: kv.get(own, b"k"), lambda: kv.put(own, b"k", b"w"), lambda: members.members(new)):
                with pytest.raises(h2c.CallFailed):
                    call()


def test_what_is_left_goes_on_alone(cluster):
    """Two of three are lost for good: with --force-new-cluster the third one is a cluster, with its data, and grows again."""
    with Writers(list(cluster), b"force/", is_paced=IS_PACED) as writers:
        writers.wait_for_more(200)
    left = cluster.followers()[0]
    ids = {node: members.id_of(node) for node in cluster}
    # Only what the member's log marks as committed survives, and the commit index is synced only with a later entry.
    with left.channel() as channel:
        kv.put(channel, b"later", b"")
    cluster.wait_idle()
    with left.channel() as channel:
        status = kv.Status(channel)
    for node in cluster:
        node.kill9()
    left.flags.append("--force-new-cluster")
    start(cluster, left)
    left.flags.remove("--force-new-cluster")
    writers.check([left])
    assert list(members.members(left)) == [status.member_id] == [ids[left]]
    with left.channel() as channel:
        kv.put(channel, b"k", b"v")
    # It stays so, and the others are out.
    left.kill9()
    start(cluster, left)
    for node in cluster:
        if node is not left:
            node.start(wait=False)
            assert members.wait_ended(node) == 0
            assert REMOVED in node.log_path.read_text()
    with joiner(cluster, "n3") as new:
        new.flags = [flag for flag in left.flags]
        let_in(cluster, left, new)
        cluster.wait_ready([new])
        writers.check([left, new])
        with new.channel() as channel:
            assert kv.get(channel, b"k") == b"v"
