# SPDX-License-Identifier: Apache-2.0
"""Commands that need a request for each of many items send them together."""

import concurrent.futures

import kv
import raftctl
from admin import Admin
from gateway import Gateway
from h2c import field
from syncing import fill
from waiting import wait_until

AUTH = "/etcdserverpb.Auth/"
COUNT = 70  # more than one batch
UNAVAILABLE = 14


def run_holding(node, method, count, *words):
    """The command must send `count` calls of the method before it has the response to any of them. Returns all its calls."""
    with Gateway(node.client_port) as gateway, concurrent.futures.ThreadPoolExecutor() as pool:
        with gateway.holding(method):
            rows = pool.submit(Admin(gateway).rows, *words)
            wait_until(f"{count} calls wait", lambda: sum(call.endswith(method) for call in gateway.calls) >= count)
        return rows.result(), gateway.calls


def test_leases_and_their_holders_are_read_together(node):
    with node.channel() as channel:
        for lease in range(1, COUNT + 1):
            channel.call("/etcdserverpb.Lease/LeaseGrant", field(1, 600) + field(2, lease))
            channel.call(kv.PUT, kv.put_message(b"/app/%d" % lease, b"") + field(3, lease))
    rows, calls = run_holding(node, "LeaseTimeToLive", COUNT // 2, "leases")
    assert [row["path"] for row in rows] == [f"/app/{lease}" for lease in range(1, COUNT + 1)]
    assert len(calls) < COUNT + 10


def test_users_are_read_together_and_their_role_once(node):
    names = [f"user{i:02}" for i in range(COUNT)]
    with node.channel() as channel:
        channel.call(AUTH + "RoleAdd", field(1, "shared"))
        for name in names:
            channel.call(AUTH + "UserAdd", field(1, name) + field(3, field(1, 1)))
            channel.call(AUTH + "UserGrantRole", field(1, name) + field(2, "shared"))
    rows, calls = run_holding(node, "UserGet", COUNT // 2, "user", "list")
    assert [(row["user"], row["role"]) for row in rows] == [(name, "shared") for name in names]
    assert calls.count(AUTH + "RoleGet") == 1
    with Gateway(node.client_port) as gateway:
        gateway.refuse("UserGet", UNAVAILABLE, after=5)
        assert Admin(gateway).rows("user", "list") == rows
        with gateway.refusing("UserGet", UNAVAILABLE, "out of order"):
            assert "out of order" in Admin(gateway).refusal("user", "list")


def test_the_log_of_a_deep_file_has_the_message_of_a_directory_far_above(node, tmp_path):
    path = "/".join(70 * "d") + "/file"
    raftctl.run(node, "publish", fill(tmp_path / "source", {path: ""}), "/app", "--message=First")
    assert [row["message"] for row in Admin(node).rows("log", f"/app/{path}")] == ["First"]
