# SPDX-License-Identifier: Apache-2.0
"""An emptied password locks the user, also if a released version stored it."""

import h2c
import programs
import pytest
import servers
from h2c import field
from waiting import wait_until

AUTH = "/etcdserverpb.Auth/"
CHEAP = ["--bcrypt-cost=4"]


def log_in(node, name, password):
    return h2c.parse(node.call(AUTH + "Authenticate", field(1, name) + field(2, password)))[2][0].decode()


def set_password(node, password):
    with node.channel() as channel:
        channel.metadata["token"] = log_in(node, "root", "secret")
        channel.call(AUTH + "UserChangePassword", field(1, "alice") + field(2, password))


def assert_locked(node):
    for password in "", "\0", "wonderland", "(locked)":
        with pytest.raises(h2c.CallFailed, match="authentication failed, invalid user ID or password"):
            log_in(node, "alice", password)


@pytest.mark.parametrize("writer", [None, pytest.param("raftd-7d33b9f", marks=pytest.mark.full)], ids=["today", "0.2.0"])
def test_an_emptied_password_rejects_logins_until_a_new_one_is_set(raftd, tmp_path, writer):
    with servers.Node(programs.peer(writer) if writer else raftd, tmp_path, flags=CHEAP) as node:
        node.call(AUTH + "UserAdd", field(1, "root") + field(2, "secret"))
        node.call(AUTH + "UserAdd", field(1, "alice") + field(2, "wonderland"))
        node.call(AUTH + "UserGrantRole", field(1, "root") + field(2, "root"))
        node.call(AUTH + "AuthEnable")
        set_password(node, "")
        node.stop()
        node.program = raftd
        node.start(wait=False)  # the harness waits with a read, which needs a user now
        wait_until("the member listens", node.can_connect)
        assert_locked(node)
        set_password(node, "again")
        assert log_in(node, "alice", "again")
