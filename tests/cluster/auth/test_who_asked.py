# SPDX-License-Identifier: Apache-2.0
"""Every member logs the client of an admin request: its address, or its uid on a Unix socket. Each revision records its author."""

import os
import re

import h2c
import kv
import members
import servers
from h2c import field

ALARM, DISARM, NO_SPACE = "/etcdserverpb.Maintenance/Alarm", 2, 1
USER = f"unix uid={os.getuid()}"


class TcpAndUnixNode(servers.Node):
    """A member that listens on TCP and on a Unix socket."""

    @property
    def client_url(self):
        return f"http://127.0.0.1:{self.client_port},unix://{self.socket_path}"


def disarm(node):
    with h2c.Channel(node.socket_path, None, servers.CALL_SECONDS) as channel:
        channel.call(ALARM)  # listing alarms is not logged
        channel.call(ALARM, field(1, DISARM) + field(3, NO_SPACE))


def logged_requests(node):
    return re.findall(r"method=(\w+) client=(.+) event=api.admin_request", node.log_path.read_text())


def logged_actions(node):
    """Returns (action, target member, receiving member, index, client) for each applied admin request in the log."""
    line = r'action="(.+)" member=(\w+) via=(\w+) index=(\d+) client=(.+) event=cluster.admin_applied'
    return re.findall(line, node.log_path.read_text())


def test_every_member_logs_the_client_of_an_admin_request(raftd, tmp_path, clock):
    with servers.Cluster(raftd, 3, tmp_path, kind=TcpAndUnixNode, clock=clock) as cluster:
        servers.wait_version_raised(cluster)
        clock.set_slowdown(10)  # no election interrupts the change
        asked = cluster.followers()[0]
        member = members.id_of(asked)
        members.update(asked, member, asked.peer_url)
        disarm(asked)
        for node in cluster:
            members.wait_until(lambda node=node: len(logged_actions(node)) == 2, f"{node.name} tells of both")
        assert len({str(logged_actions(node)) for node in cluster}) == 1
        update, alarm = logged_actions(asked)
        assert update[:3] == ("member update", f"{member:x}", f"{member:x}")
        assert alarm[:3] == ("alarm disarm NOSPACE", "0", f"{member:x}")
        assert int(update[3]) < int(alarm[3])
        assert re.fullmatch(r"127\.0\.0\.1:\d+", update[4]) and alarm[4] == USER
        assert logged_requests(asked)[-2:] == [("MemberUpdate", update[4]), ("Alarm", USER)]
        assert not any(logged_requests(node) for node in cluster if node is not asked)


AUTHORS, KV_AUTHOR = 1003, 1005  # field numbers in RangeRequest and in KeyValue
UID, ADDRESS, ACTS_FOR = 3, 4, 5


def author_of(node, key):
    """Returns the key's author from a serializable read on this member."""
    with node.channel() as channel:
        answer = h2c.parse(channel.call(servers.RANGE, kv.get_message(key, serializable=True) + field(AUTHORS, 1)))
    found = h2c.parse(answer[2][0]).get(KV_AUTHOR) if 2 in answer else None
    return h2c.parse(found[0]) if found else None


def test_the_author_of_a_revision_is_stored_on_every_member(raftd, tmp_path):
    """The author is recovered from the log, from a segment and from a snapshot."""
    flags = ["--memtable-bytes", "65536", "--snapshot-count", "50", "--snapshot-catchup-entries", "20"]
    with servers.Cluster(raftd, 3, tmp_path, flags=flags, kind=TcpAndUnixNode) as cluster:
        servers.wait_version_raised(cluster)
        late = cluster.followers()[0]
        late.kill9()
        asked = cluster.leader()
        with h2c.Channel(asked.socket_path, None, servers.CALL_SECONDS) as channel:
            kv.put(channel, b"by socket", b"")
            channel.metadata["raftfs-acts-for"] = "bob"  # as a mount does
            kv.put(channel, b"for bob", b"")
        with servers.truncating_log([asked]), asked.channel() as channel:
            kv.put(channel, b"by address", b"")
            for i in range(200):
                kv.put(channel, b"many", b"%d" % i * 1000)
        cluster.wait_idle()  # the segments are written
        late.start()
        assert "snapshot installed" in late.log_path.read_text()
        for node in cluster:
            members.wait_until(lambda node=node: author_of(node, b"many"), f"{node.name} holds it")
            assert author_of(node, b"by socket") == {UID: [os.getuid()]}
            assert author_of(node, b"for bob") == {UID: [os.getuid()], ACTS_FOR: [b"bob"]}
            assert author_of(node, b"by address") == {ADDRESS: [bytes([127, 0, 0, 1])]}
        assert len(set(kv.hashes(list(cluster), servers.PATIENCE_SECONDS))) == 1
        late.kill9()
        late.start()
        assert author_of(late, b"by socket") == {UID: [os.getuid()]}
