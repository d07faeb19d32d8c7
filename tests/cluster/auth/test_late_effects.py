# SPDX-License-Identifier: Apache-2.0
"""What a call does after its admission has no more authority than its client.

A member that lags behind admits any call, because it does not know yet that authentication is on.
"""

import contextlib

import h2c
import kv
import members
import pytest
import servers
from auth.logins import FLAGS, OTHER_PASSWORD, enable_auth, log_in
from families import Store, failure_of
from h2c import field
from rpcs import AUTH, LEASE, MAINTENANCE
from waiting import wait_until

LEASE_ID = 7
LOCK, CAMPAIGN = "/v3lockpb.Lock/Lock", "/v3electionpb.Election/Campaign"
SECRET = b"only for a valid login"
REQUESTS = {
    kv.PUT: kv.put_message(b"/secret", b"2"),
    "/etcdserverpb.KV/Range": field(1, b"/secret"),
    "/etcdserverpb.KV/Txn": field(2, field(1, field(1, b"/secret"))),
    "/etcdserverpb.KV/Compact": field(1, 2),
    "/raftfs.Tree/Move": field(1, b"/secret") + field(2, b"/moved"),
    "/raftfs.Tree/Digests": field(1, b"/secret"),
    LEASE + "LeaseGrant": field(1, 600),
    LEASE + "LeaseTimeToLive": field(1, LEASE_ID) + field(2, 1),
    LEASE + "LeaseRevoke": field(1, LEASE_ID),
    LOCK: field(1, b"/lock") + field(2, LEASE_ID),
    "/v3electionpb.Election/Leader": field(1, b"/secret"),
    members.SERVICE + "MemberList": field(1, 1),
    MAINTENANCE + "Alarm": field(1, 1) + field(2, 1) + field(3, 1),
    MAINTENANCE + "Downgrade": field(1, 2),
    AUTH + "UserList": b"",
    AUTH + "UserGet": field(1, "root"),
    AUTH + "RoleAdd": field(1, "r"),
    AUTH + "UserChangePassword": field(1, "root") + field(2, "other"),
    AUTH + "AuthDisable": b"",
}


def is_served(channel):
    with contextlib.suppress(h2c.CallFailed):
        return channel.receive() is not None
    return False


def test_requests_that_wait_for_a_new_member_are_authorized(raftd, tmp_path):
    with servers.Cluster(raftd, 3, tmp_path, flags=[*FLAGS, "--strict-reconfig-check=false"]) as cluster, contextlib.ExitStack() as stack:
        servers.wait_version_raised(cluster)
        root = cluster[0]
        root.call(LEASE + "LeaseGrant", field(1, 600) + field(2, LEASE_ID))
        root.call(kv.PUT, kv.put_message(b"/secret", b"1") + field(3, LEASE_ID))
        enable_auth(root)
        root.metadata = {"token": log_in(root)}
        new = members.joiner(cluster, "new")
        stack.callback(new.close)
        listening_url = f"http://127.0.0.1:{servers.free_port()}"  # not the one that the leader dials, so no entry arrives
        new.flags.append(f"--listen-peer-urls={listening_url}")
        new_id = members.let_in(root, new)
        wait_until("the new member listens", new.can_connect)
        channels = {path: stack.enter_context(new.channel()) for path in REQUESTS}
        for path, message in REQUESTS.items():
            channels[path].send(path, message)
        assert new.counters()["applied_index"] == 0

        members.insist(members.update, root, new_id, listening_url)

        assert [path for path, channel in channels.items() if is_served(channel)] == []
        assert h2c.parse(root.call(AUTH + "AuthStatus"))[2] == [1]
        assert h2c.parse(h2c.parse(root.call("/etcdserverpb.KV/Range", field(1, b"/secret")))[2][0])[5] == [b"1"]


@pytest.fixture
def store(raftd, tmp_path):
    with servers.Node(raftd, tmp_path, flags=FLAGS) as node, Store(node) as store:
        yield store


@pytest.mark.parametrize("path", [LOCK, CAMPAIGN])
def test_a_denied_waiter_does_not_delete_the_key_that_it_names(store, path):
    kv.put(store["root"], b"/app/db", b"1")
    assert "permission denied" in failure_of(lambda: store["reader"].call(path, field(1, b"/app") + field(2, 0xDB)))
    store.node.wait_idle()
    assert store.has(b"/app/db")


def test_a_waiter_that_disconnects_leaves_the_queue_as_its_user(store):
    store["root"].call(LOCK, field(1, b"/app/lock") + field(2, store.grant()))
    lease = store.grant("owner")
    store["owner"].send(LOCK, field(1, b"/app/lock") + field(2, lease))
    wait_until("the waiter has its key", lambda: store.has(b"/app/lock/%x" % lease))
    store["root"].call(AUTH + "RoleAdd", field(1, "unrelated"))
    store["owner"].close()
    wait_until("its key is deleted", lambda: not store.has(b"/app/lock/%x" % lease))


def read_stream(channel):
    """Returns the bytes in all messages of a stream, however it ends."""
    received = b""
    with contextlib.suppress(h2c.CallFailed):
        while True:
            received += b"".join(value for values in channel.message().values() for value in values if isinstance(value, bytes))
    return received


def enable_and_write_secret(node):
    enable_auth(node)
    node.metadata = {"token": log_in(node)}
    node.call(kv.PUT, kv.put_message(b"/secret", SECRET))


@pytest.mark.parametrize("has_login", [False, True])
def test_a_stalled_backup_without_valid_credentials_gets_no_later_data(raftd, tmp_path, has_login):
    with servers.Node(raftd, tmp_path, flags=FLAGS) as node:
        servers.wait_version_raised([node])
        for number in range(8):
            node.call(kv.PUT, kv.put_message(b"/%d" % number, bytes(1 << 20)))
        with h2c.Channel("127.0.0.1", node.client_port, window_bytes=h2c.WINDOW_BYTES) as stalled:
            if has_login:
                enable_auth(node)
                node.metadata = stalled.metadata = {"token": log_in(node)}
            stalled.send(MAINTENANCE + "Snapshot")
            stalled.message()
            if has_login:
                node.call(AUTH + "UserChangePassword", field(1, "root") + field(2, OTHER_PASSWORD))
                node.metadata = {"token": log_in(node, OTHER_PASSWORD)}
                node.call(kv.PUT, kv.put_message(b"/secret", SECRET))
            else:
                enable_and_write_secret(node)
            assert read_stream(stalled).count(SECRET) == 0


@pytest.mark.parametrize("has_login", [False, True])
def test_queued_range_streams_without_permission_get_no_later_data(raftd, tmp_path, clock, has_login):
    with servers.Cluster(raftd, 3, tmp_path, flags=FLAGS, clock=clock) as cluster, contextlib.ExitStack() as stack:
        servers.wait_version_raised(cluster)
        clock.set_slowdown(10)  # the leader stays while a member is paused
        leader, late = cluster.leader(), cluster.followers()[0]
        leader.call(kv.PUT, kv.put_message(b"/large", bytes(1 << 18)))
        if has_login:
            leader.call(AUTH + "UserAdd", field(1, "former") + field(2, OTHER_PASSWORD))
            leader.call(AUTH + "UserGrantRole", field(1, "former") + field(2, "root"))
            enable_auth(leader)
            leader.metadata = {"token": log_in(leader)}
            late.metadata = {"token": log_in(late, OTHER_PASSWORD, "former")}
        channels = [stack.enter_context(late.channel()) for _ in range(100)]
        for channel in channels:
            kv.get(channel, b"/secret")
        late.pause()
        if has_login:
            leader.call(AUTH + "UserRevokeRole", field(1, "former") + field(2, "root"))
            leader.call(kv.PUT, kv.put_message(b"/secret", SECRET))
        else:
            enable_and_write_secret(leader)
        for channel in channels:
            channel.send("/etcdserverpb.KV/RangeStream", kv.get_message(b"/", serializable=True) + field(2, b"0"))
        late.resume()
        assert sum(SECRET in read_stream(channel) for channel in channels) == 0
