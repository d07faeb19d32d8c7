# SPDX-License-Identifier: Apache-2.0
"""Small requests that cause much work are charged to their client, and other clients do not wait behind a queue of them."""

import http.client
import re
import struct

import h2c
import heavy
import kv
import pytest
import servers
from api.rate_limits import OTHER, PATIENT, TOO_MANY, Greedy, accepted, ended_responses, limited_node
from conftest import SteppedCluster
from h2c import field
from h2raw import RST_STREAM, RawConnection, frame, request_headers
from rpcs import AUTH
from waiting import wait_until

KEYS = 4200  # more than HEAVY_WRITE_KEYS
BIG = b"/big/"
CANCEL = 8  # an error code of HTTP/2
DEADLINE_EXCEEDED = 4  # of gRPC


def proposals_pending(node):
    connection = http.client.HTTPConnection("127.0.0.1", node.client_port, timeout=servers.CALL_SECONDS)
    connection.request("GET", "/metrics")
    text = connection.getresponse().read().decode()
    connection.close()
    return int(re.search(r"^etcd_server_proposals_pending (\d+)", text, re.MULTILINE)[1])


def send(raw, request):
    path, message = request
    return raw.open(path, h2c.grpc_frame(message))


def test_a_write_waits_for_only_one_heavy_write_of_another_client(raftd, tmp_path):
    """Each kind comes from a client of its own, ten times, while nothing can commit."""
    with SteppedCluster(raftd, 2, tmp_path) as cluster, cluster.leader().channel() as channel:
        leader, (follower,) = cluster.leader(), cluster.followers()
        lease = heavy.grant(channel)
        heavy.fill(channel, BIG, KEYS, lease)
        kv.put(channel, b"/value", bytes(100_000))
        kinds = [
            heavy.failing_commit(channel, BIG, 1),
            heavy.exchange(BIG, b"/other/"),
            heavy.range_compare(BIG),
            heavy.value_compare(b"/value"),
            heavy.range_delete(BIG),
            heavy.revocation(lease),
        ]
        cluster.wait_idle()
        follower.pause()
        raws = [RawConnection(leader.client_port, source=f"127.0.0.{i + 2}") for i in range(len(kinds))]
        for raw, request in zip(raws, kinds, strict=True):
            for _ in range(10):
                send(raw, request)
            assert raw.ping()
        channel.send(kv.PUT, kv.put_message(b"/modest", b""))
        wait_until("all clients have proposed", lambda: proposals_pending(leader) > len(kinds))
        assert proposals_pending(leader) == len(kinds) + 1
        follower.resume()
        channel.receive()
        for raw in raws:
            with raw:
                assert raw.answer(1).ended


def test_a_client_has_one_commit_in_the_log_whichever_members_it_uses(raftd, tmp_path):
    """Nothing is applied while two of four members are paused. The put follows the second commit on its way to the leader."""
    with SteppedCluster(raftd, 4, tmp_path) as cluster:
        leader, (follower, *others) = cluster.leader(), cluster.followers()
        with leader.channel() as channel:
            leases = heavy.grant(channel), heavy.grant(channel)
            for lease in leases:
                channel.call(kv.PUT, kv.put_message(heavy.chunk_key(BIG, lease), b"") + field(3, lease))
            before = kv.revision(channel)
        cluster.wait_idle()
        for node in others:
            node.pause()
        with (
            RawConnection(leader.client_port, source=OTHER) as first,
            RawConnection(follower.client_port, source=OTHER) as second,
            follower.channel() as modest,
        ):
            for raw, node, lease in zip((first, second), (leader, follower), leases, strict=True):
                send(raw, (heavy.COMMIT, field(1, BIG) + field(2, field(1, lease) + field(3, 1))))
                wait_until("the commit is proposed", lambda node=node: proposals_pending(node) >= 1)
            modest.send(kv.PUT, kv.put_message(b"/modest", b""))
            wait_until("the put is proposed", lambda: proposals_pending(follower) >= 2)
            cluster.settle()
            cluster.settle()  # the leader has read what the follower sent in the first round
            for node in others:
                node.resume()
            assert kv.revision_of(h2c.parse(modest.receive())) == before + 2
            cluster.tick_until("the second commit is applied", lambda: kv.revision(modest) == before + 3)
            assert first.answer(1).code == second.answer(1).code == 0


@pytest.mark.parametrize("ending", ["reset", "deadline", "shutdown"])
def test_a_heavy_write_counts_until_it_is_applied_even_if_its_call_has_ended(raftd, tmp_path, ending):
    with SteppedCluster(raftd, 2, tmp_path) as cluster, cluster.leader().channel() as channel:
        leader, (follower,) = cluster.leader(), cluster.followers()
        heavy.fill(channel, BIG, KEYS)
        path, message = heavy.range_compare(BIG)
        cluster.wait_idle()
        follower.pause()
        with RawConnection(leader.client_port, source=OTHER) as raw:
            timeout = [("grpc-timeout", "2S")] if ending == "deadline" else []
            first = raw.open(path, h2c.grpc_frame(message), headers=request_headers(path, extra=timeout))
            wait_until("the write is proposed", lambda: proposals_pending(leader) == 1)
            if timeout:
                cluster.advance(2)
                assert raw.answer(first).code == DEADLINE_EXCEEDED
            else:
                raw.send(frame(RST_STREAM, 0, first, struct.pack(">I", CANCEL)))
            second = send(raw, heavy.range_delete(BIG))
            assert raw.ping() and raw.ping()
            if ending == "shutdown":
                raw.sock.close()
                with cluster.ticking():
                    assert leader.stop() == 0
                return
            channel.send(kv.PUT, kv.put_message(BIG + b"between", b""))
            wait_until("the put is proposed", lambda: proposals_pending(leader) >= 2)
            follower.resume()
            channel.receive()
            cluster.advance(3)  # the pause
            assert raw.answer(second).code == 0
            assert not kv.scan(channel, BIG), "the delete came last"


@pytest.mark.parametrize("kind", ["commit", "scan", "transaction"])
def test_the_rate_limit_charges_the_work_of_a_request(raftd, tmp_path, clock, kind):
    """The commit scans the directory 10 times in one request, the range is requested 10 times, and the transaction twice."""
    with limited_node(raftd, tmp_path, clock, ["--max-client-requests-per-second=1", "--max-client-requests-burst=400"]) as node:
        with node.channel() as channel:
            heavy.fill(channel, BIG, KEYS)
            deletes = (kv.TXN, field(2, field(3, field(1, b"missing"))) * heavy.TXN_OPS)
            requests = {"commit": [heavy.failing_commit(channel, BIG, 10)], "scan": [heavy.scan(BIG)] * 10, "transaction": [deletes] * 2}[kind]
        with RawConnection(node.client_port, source=OTHER) as raw:
            assert raw.call(*requests[0]).text != TOO_MANY
            for request in requests[1:]:
                raw.call(*request)
        assert accepted(node, 450, OTHER) <= 400 - 15
        assert 'limit="requests or bytes per second"' in node.log_path.read_text()


def enable_auth(node, *names):
    """Returns the token of each user. All have the root role."""
    for name in names:
        node.call(AUTH + "UserAdd", field(1, name) + field(2, "password"))
        node.call(AUTH + "UserGrantRole", field(1, name) + field(2, "root"))
    node.call(AUTH + "AuthEnable")
    return [h2c.parse(node.call(AUTH + "Authenticate", field(1, name) + field(2, "password")))[2][0] for name in names]


def test_requests_without_a_login_do_not_use_up_the_limit_of_a_user(raftd, tmp_path, clock):
    flags = ["--bcrypt-cost=4", "--max-client-requests-per-second=1", "--max-client-requests-burst=20"]
    with limited_node(raftd, tmp_path, clock, flags) as node:
        (token,) = enable_auth(node, "root")
        with RawConnection(node.client_port) as raw:
            assert TOO_MANY in [raw.call(kv.RANGE, kv.get_message(b"key")).text for _ in range(40)]
        assert 20 <= accepted(node, 100, token=token) <= 30


@pytest.mark.parametrize("in_transaction", [False, True])
def test_users_take_turns_with_their_long_reads(raftd, tmp_path, in_transaction):
    """Both users share a connection, which shows the order of the responses. The greedy user sends more than LONG_TXNS_MAX."""
    count = 24
    with servers.Node(raftd, tmp_path, flags=["--bcrypt-cost=4", *PATIENT]) as node, RawConnection(node.client_port) as raw:
        with node.channel() as channel:
            heavy.fill(channel, BIG, KEYS)
        greedy, modest = enable_auth(node, "root", "alice")
        path, scan = heavy.scan(BIG)
        if in_transaction:
            path, scan = kv.TXN, field(2, field(1, scan))
        assert raw.ping()
        node.pause()
        for token in [greedy] * count + [modest]:
            stream = raw.open(path, h2c.grpc_frame(scan), headers=request_headers(path, extra=[("token", token)]))
        node.resume()
        assert raw.answer(stream).code == 0
        assert list(raw.answers).index(stream) < count // 2


def test_one_address_cannot_fill_the_node_with_logins(raftd, tmp_path):
    """Without a leader, logins wait for their read index."""
    node = servers.without_quorum(raftd, tmp_path, PATIENT)
    login = (AUTH + "Authenticate", field(1, "root") + field(2, "password"))
    try:
        node.start(wait=False)
        wait_until(node.log_tail, node.can_connect)
        with RawConnection(node.client_port, source=OTHER) as greedy, RawConnection(node.client_port) as modest:
            for raw, count, rejected in (greedy, 1024 + 5, 5), (modest, 1, 0):
                for _ in range(count):
                    send(raw, login)
                assert raw.ping() and raw.ping()
                assert [answer.text for answer in ended_responses(raw)] == [TOO_MANY] * rejected
    finally:
        node.close()


def test_lock_requests_wait_for_their_turn(raftd, tmp_path):
    count = 4096 + 500  # more than NODE_BUSY_REQUESTS
    with SteppedCluster(raftd, 2, tmp_path) as cluster:
        leader, (follower,) = cluster.leader(), cluster.followers()
        cluster.wait_idle()
        follower.pause()
        greedy = Greedy(leader, [field(1, b"lock/1")] * count, "/v3lockpb.Lock/Unlock")
        greedy.wait_sent()
        wait_until("the node is busy", lambda: proposals_pending(leader) >= 4096)
        assert proposals_pending(leader) <= 4096 + 2  # its own proposals for the cluster version do not wait
        follower.resume()
        greedy.wait_all_succeed(count)
