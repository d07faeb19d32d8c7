# SPDX-License-Identifier: Apache-2.0
"""A member that has yet to apply the log does not know that authentication is on. Its clients gain nothing from that."""

import contextlib

import h2c
import kv
import members
import servers
from auth.test_tokens import AUTH, FLAGS, LEASE, MAINTENANCE, enable_auth, log_in
from h2c import field
from waiting import wait_until

LEASE_ID = 7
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
    "/v3lockpb.Lock/Lock": field(1, b"/lock") + field(2, LEASE_ID),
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
