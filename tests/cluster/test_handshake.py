# SPDX-License-Identifier: Apache-2.0
"""What a member says to whoever dials its peer port; frames as raftd/peer/frame.h draws them."""

import contextlib
import os
import random
import select
import socket
import struct

import kv
import pytest
import servers
import tiers
from conftest import SteppedCluster
from peer_frames import CLUSTER, DISMISSAL, GREETING, MAGIC, MESSAGE, OLD_VERSION, QUESTION, REFUSAL, VERSION, Dialler, Ids, frame, greeting
from waiting import wait_until

MEMBERS_MAX = 158  # of a cluster; who knows none of them must hear all
APPEND, HEARTBEAT, READ_INDEX_RESPONSE = 3, 8, 16  # enum raft_message_type


def message(sender, to, kind, term=0, index=0, flags=0, entries=b"", count=0):
    head = struct.pack("<BBBBQQQQQQQQQI", MESSAGE, kind, flags, 0, sender, to, term, 0, index, 0, 0, 0, 0, count)
    return frame(head + entries)


@pytest.fixture
def cluster(stepped_cluster):
    servers.wait_version_raised(stepped_cluster, servers.LEVEL)  # the limit on unknown peers depends on it
    return stepped_cluster


@pytest.fixture
def ids(cluster):
    return Ids(cluster)


@pytest.fixture
def stranger_url():
    """A peer URL at which nothing listens."""
    return f"http://127.0.0.1:{servers.free_port()}"


def wait_sent_away(cluster, dialler):
    """raftd closes a connection without an accepted greeting one election timeout after it was made."""
    cluster.settle()
    cluster.advance(cluster.ELECTION_SECONDS)
    begin = cluster.clock.now()
    dialler.wait_closed()
    assert cluster.clock.now() - begin < cluster.ELECTION_SECONDS


def test_the_right_greeting_is_answered(cluster, ids):
    cluster[1].pause()  # else the real one takes its place back
    with Dialler(cluster[0]) as dialler:
        dialler.send(ids.greeting(1, 0))
        assert dialler.answer() == ids.greeting(0, 1, urls=[ids.urls[0]])[8:]


@pytest.mark.parametrize(
    "words, change",
    [
        (b"unsupported peer protocol version", lambda ids: greeting(ids.cluster, ids.members[1], ids.members[0], version=VERSION + 1)),
        (b"cluster ID mismatch", lambda ids: greeting(ids.cluster ^ 1, ids.members[1], ids.members[0])),
        (b"another member", lambda ids: greeting(ids.cluster, ids.members[1], ids.members[2])),
        (b"the same member ID", lambda ids: greeting(ids.cluster, ids.members[0], ids.members[0])),
    ],
    ids=["version", "cluster", "to", "from"],
)
def test_a_wrong_greeting_is_refused_with_words(cluster, ids, words, change):
    with Dialler(cluster[0]) as dialler:
        dialler.send(change(ids))
        answer = dialler.answer()
        assert answer[0] == REFUSAL and words in answer, answer
        wait_sent_away(cluster, dialler)
    assert words.decode() in cluster[0].log_path.read_text()


def test_who_is_refused_again_and_again_fills_no_log(cluster, ids):
    for sender in (71, 72) * 3:
        with Dialler(cluster[0]) as dialler:
            dialler.send(greeting(ids.cluster ^ 1, sender, ids.members[0]))
            assert dialler.answer()[0] == REFUSAL
    log = cluster[0].log_path.read_text()
    assert [log.count(f"handshake peer={sender:x} ") for sender in (71, 72)] == [1, 1]


def test_a_crowd_that_greets_at_once_is_no_larger(cluster, ids, stranger_url):
    """They are judged when they greet, and again when it is written down that they were met: all of them in one go."""
    diallers = []
    try:
        for i in range(MEMBERS_MAX - 30):
            diallers.append(Dialler(cluster[0]))
            diallers[i].send(greeting(ids.cluster, 6000 + i, ids.members[0]))
            assert diallers[i].answer()[0] == GREETING
        crowd = [Dialler(cluster[0]) for _ in range(60)]
        diallers += crowd
        for i, dialler in enumerate(crowd):
            dialler.send(greeting(ids.cluster, 5000 + i, ids.members[0], urls=[stranger_url]))
        answers = [dialler.answer() for dialler in crowd]
        kinds = [answer[0] for answer in answers if answer]
        assert kinds.count(GREETING) == 30 and kinds.count(REFUSAL) >= 20, kinds
    finally:
        for dialler in diallers:
            dialler.socket.close()
    assert cluster[0].is_running()
    cluster.wait_ready()


def test_another_data_directory_is_dismissed(cluster, ids):
    """Whoever comes under a known id with another incarnation has forgotten what it promised."""
    with Dialler(cluster[0]) as dialler:
        dialler.send(ids.greeting(1, 0, incarnation=ids.incarnations[1] ^ 2))
        answer = dialler.answer()
        assert answer[:2] == bytes([DISMISSAL, 2]) and b"lost or changed its data directory" in answer, answer
        wait_sent_away(cluster, dialler)
    cluster.wait_ready()


def test_strangers_are_heard_but_not_in_crowds(cluster, ids, stranger_url):
    """Our own table may be the older one: whoever is of this cluster may be a member already."""
    diallers, answers = [], []
    try:
        for i in range(MEMBERS_MAX + 4):
            diallers.append(Dialler(cluster[0]))  # who says nothing for long is sent away
            diallers[i].send(greeting(ids.cluster, 4711 + i, ids.members[0], urls=[stranger_url]))
            answers.append(diallers[i].answer())
        assert [answer[0] for answer in answers] == [GREETING] * MEMBERS_MAX + [REFUSAL] * 4
        assert b"too many connections from unknown members" in answers[-1]
    finally:
        for dialler in diallers:
            dialler.socket.close()
    cluster.wait_ready()

    def is_admitted():
        with Dialler(cluster[0]) as dialler:
            dialler.send(greeting(ids.cluster, 4800, ids.members[0]))
            return dialler.answer()[0] == GREETING

    wait_until("their places are free again", is_admitted)


def test_anybody_may_ask_which_cluster_this_is(cluster, ids):
    with Dialler(cluster[0]) as dialler:
        dialler.send(frame(struct.pack("<IIIB", QUESTION, MAGIC, VERSION, servers.LEVEL)))
        kind, version, cluster_id = struct.unpack_from("<IIQ", dialler.answer())
        assert (kind, version, cluster_id) == (CLUSTER, OLD_VERSION, ids.cluster)
        wait_sent_away(cluster, dialler)


def test_a_peer_below_cluster_version_10_is_told_to_upgrade(cluster, ids):
    greetings = ids.greeting(1, 0, version=OLD_VERSION), ids.greeting(1, 0, level=9)
    questions = struct.pack("<III", QUESTION, MAGIC, OLD_VERSION), struct.pack("<IIIB", QUESTION, MAGIC, VERSION, 9)
    for said in (*greetings, *map(frame, questions)):
        with Dialler(cluster[0]) as dialler:
            dialler.send(said)
            answer = dialler.answer()
            assert answer[0] == REFUSAL and b"this raftd is too old for the cluster; upgrade the member" in answer, answer
            wait_sent_away(cluster, dialler)
    cluster.wait_ready()


def test_a_member_of_another_cluster_is_refused(cluster, raftd, tmp_path):
    """A stray with a wrong token: both sides say so, and neither is disturbed."""
    stray = servers.Node(raftd, tmp_path / "stray", name="n0", token="another", peer_port=servers.free_port())
    (tmp_path / "stray").mkdir()
    stray.initial_cluster = f"n0={stray.peer_url},n1={cluster[1].peer_url},n2={cluster[2].peer_url}"
    term = kv.Status(cluster[0].channel()).term
    stray.start(wait=False)
    try:
        wait_until(stray.log_tail, lambda: "cluster ID mismatch" in stray.log_path.read_text())
        wait_until(cluster[1].log_tail, lambda: "handshake peer=" in cluster[1].log_path.read_text())
        cluster.wait_ready()
        assert kv.Status(cluster[0].channel()).term == term
    finally:
        stray.close()


def test_a_member_speaks_on_one_connection(cluster, ids):
    """A newer one replaces it: what a broken network left behind does not pile up."""
    cluster[1].pause()  # else the real one takes its place back
    try:
        with Dialler(cluster[0]) as first, Dialler(cluster[0]) as second:
            for dialler in (first, second):
                dialler.send(ids.greeting(1, 0))
                assert dialler.answer()[0] == GREETING
            first.wait_closed()
    finally:
        cluster[1].resume()
    cluster.wait_ready()


def test_a_greeting_may_take_as_long_as_an_election(raftd, tmp_path, clock):
    """Members that are far apart have a longer timeout, and TLS costs them several round trips."""
    with servers.Node(raftd, tmp_path, flags=["--election-timeout=50000"], clock=clock) as node, Dialler(node) as dialler:
        node.wait_idle()  # it has accepted the connection
        clock.advance(10)
        with node.channel() as channel:
            kv.put(channel, b"k", b"v")  # overdue timers fire before a write is acknowledged
        assert not select.select([dialler.socket], [], [], 0)[0]


def test_who_joins_waits_as_long_for_an_answer(raftd, tmp_path):
    node = servers.Node(raftd, tmp_path, flags=["--election-timeout=50000"])
    with socket.create_server(("127.0.0.1", 0)) as far, contextlib.closing(node):
        node.initial_cluster += f",far=http://127.0.0.1:{far.getsockname()[1]}"
        node.state = "existing"
        node.start(wait=False)
        far.settimeout(servers.PATIENCE_SECONDS)
        with far.accept()[0] as asking:
            assert asking.recv(65536)
            assert not select.select([asking], [], [], 2)[0]


def dials_to(port):
    """The addresses from which TCP is trying to connect to that port."""
    with open("/proc/net/tcp") as table:
        rows = [line.split() for line in table]
    return {row[1] for row in rows if row[2] == f"0100007F:{port:04X}" and row[3] == "02"}


def test_a_dial_that_hangs_is_begun_anew_when_the_other_side_calls(raftd, tmp_path):
    """The kernel repeats a lost SYN ever more seldom. A listener whose queue is full loses them."""
    with SteppedCluster(raftd, 2, tmp_path) as cluster:
        ids, port = Ids(cluster), cluster[1].peer_port
        cluster[0].pause()
        cluster[1].kill9()
        with socket.create_server(("127.0.0.1", port), backlog=0), socket.create_connection(("127.0.0.1", port)):
            cluster[0].resume()
            begin = cluster.clock.now()
            hanging = wait_until("a dial", lambda: dials_to(port))
            cluster.settle()
            cluster.advance(1.1)
            with Dialler(cluster[0]) as dialler:
                dialler.send(ids.greeting(1, 0))
                wait_until("another dial", lambda: dials_to(port) - hanging)
            assert cluster.clock.now() - begin < 0.9 * cluster.ELECTION_SECONDS, "the first dial timed out"


def test_whoever_says_nothing_is_sent_away(cluster):
    with Dialler(cluster[0]) as dialler:
        wait_sent_away(cluster, dialler)


@pytest.fixture
def open_cluster(raftd, tmp_path):
    with SteppedCluster(raftd, 3, tmp_path, flags=servers.LOOKED_INTO) as cluster:
        yield cluster


def test_a_crowd_at_the_peer_port(open_cluster):
    """More than a cluster can have are sent away at once; members get in again when they have gone."""
    cluster = open_cluster
    before = len(os.listdir(f"/proc/{cluster[0].pid}/fd"))
    crowd = [Dialler(cluster[0]) for _ in range(400)]
    try:
        assert len(os.listdir(f"/proc/{cluster[0].pid}/fd")) - before < 200
        cluster.wait_ready()
    finally:
        for dialler in crowd:
            dialler.socket.close()
    cluster[1].stop()
    cluster[1].start(wait=False)
    cluster.wait_ready()


@pytest.mark.parametrize(
    "data",
    [
        b"GET / HTTP/1.1\r\nHost: x\r\n\r\n",
        struct.pack("<II", 1 << 31, 0),
        struct.pack("<II", 15 << 20, 0) + b"x" * 100000,
        frame(b""),
        frame(b"\1"),
        frame(bytes([REFUSAL])),
        greeting(1, 2, 3, magic=0),
        greeting(1, 2, 3)[:-1] + b"\xff",
    ],
    ids=["http", "huge", "large", "empty", "short", "refusal", "magic", "checksum"],
)
def test_what_is_no_greeting_ends_the_connection(node, data):
    with Dialler(node) as dialler:
        with contextlib.suppress(ConnectionError):  # raftd need not read all of it
            dialler.send(data)
        dialler.wait_closed()
    node.wait_ready()


def random_message(chance, sender, to):
    """Returns a well-formed message with random fields."""
    beyond_log = [1 << 32, (1 << 63) - 1, (1 << 64) - 1]
    kind = chance.randrange(32)
    log_term, index, commit, *others = (chance.choice([0, 1, 2, 5, 100, *beyond_log]) for _ in range(6))
    # A member stops by design on a proof that it, or its leader, has lost committed entries (raft/advance.c, raft/ahead.c).
    if kind == HEARTBEAT:
        commit = chance.choice([0, 1, 2])
    if kind in (APPEND, READ_INDEX_RESPONSE):
        index = chance.choice([0, *beyond_log])
    term = chance.choice([0, 1, 2])  # Raft must believe a higher one
    return frame(struct.pack("<BBBB9QI", MESSAGE, kind, chance.randrange(4), 0, sender, to, term, log_term, index, commit, *others, 0))


def test_a_member_that_raves(cluster, ids):
    """Frames of every kind with random fields, as from a member with broken memory: nobody ends, nothing is lost."""
    with cluster[0].channel() as channel:
        kv.put(channel, b"k", b"v")
    chance, sender, to = random.Random(tiers.seed()), ids.members[1], ids.members[0]
    cluster[1].pause()  # else the real one takes its place back
    for _ in range(30):
        frames = [random_message(chance, sender, to) for _ in range(40)]
        # This one lacks its entries, and ends the connection. The member has then read all the others.
        frames.append(message(sender, to, chance.randrange(32), count=chance.choice([1, 0xFFFFFFFF])))
        with Dialler(cluster[0]) as dialler:
            dialler.send(ids.greeting(1, 0))
            assert dialler.answer()[0] == GREETING
            dialler.send(b"".join(frames))
            dialler.wait_closed()
    cluster[1].resume()
    cluster.wait_ready()
    assert [node.is_running() for node in cluster] == [True] * 3, cluster[0].log_tail()
    with cluster[2].channel() as channel:
        assert kv.get(channel, b"k") == b"v"
