# SPDX-License-Identifier: Apache-2.0
"""Users and permissions in a cluster: the same on each member, whatever became of it, and at once."""

import certificates
import h2c
import kv
import members
import pytest
import servers
from h2c import field
from h2raw import RawConnection

AUTH = "/etcdserverpb.Auth/"
WATCH = "/etcdserverpb.Watch/Watch"
READ_WRITE = 2
COUNT = 20
FLAGS = ["--bcrypt-cost=4", f"--snapshot-count={COUNT}", f"--snapshot-catchup-entries={COUNT}"]


def as_user(node, name):
    """A connection on which alice or root asks; name is the password, too."""
    token = h2c.parse(node.call(AUTH + "Authenticate", field(1, name) + field(2, name)))[2][0].decode()
    channel = node.channel()
    channel.metadata = {"token": token}
    return channel


def permission(key, range_end=b""):
    return field(1, READ_WRITE) + field(2, key) + field(3, range_end)


def grant(root, key, range_end=b""):
    root.call(AUTH + "RoleGrantPermission", field(1, "role") + field(2, permission(key, range_end)))


def revoke(root, key, range_end=b""):
    root.call(AUTH + "RoleRevokePermission", field(1, "role") + field(2, key) + field(3, range_end))


def is_refused(channel, key, serializable=False):
    try:
        kv.get(channel, key, serializable)
        return False
    except h2c.CallFailed:
        return True


def start_again(node):
    """Until it answers what everybody may ask: it is as new as the others then."""

    def answers():
        try:
            return node.call(AUTH + "AuthStatus", timeout_seconds=servers.POLL_SECONDS)
        except h2c.CallFailed:
            return False

    node.start(wait=False)
    members.wait_until(answers, f"{node.name} answers")


@pytest.fixture
def cluster(raftd, tmp_path, clock):
    """(leader, two others); alice may read and write a. Who leads is not told to nobody in particular later."""
    with servers.Cluster(raftd, 3, tmp_path, FLAGS, clock=clock) as cluster:
        servers.wait_version_raised(cluster)
        clock.set_slowdown(10)  # the leader stays, also while a member is paused
        with cluster[0].channel() as anybody:
            for name in ("root", "alice"):
                anybody.call(AUTH + "UserAdd", field(1, name) + field(2, name))
            anybody.call(AUTH + "RoleAdd", field(1, "role"))
            anybody.call(AUTH + "UserGrantRole", field(1, "root") + field(2, "root"))
            anybody.call(AUTH + "UserGrantRole", field(1, "alice") + field(2, "role"))
            grant(anybody, b"a")
            kv.put(anybody, b"a", b"1")
            kv.put(anybody, b"b", b"1")
            order = cluster.leader(), *cluster.followers()
            anybody.call(AUTH + "AuthEnable")
        yield order


def test_a_right_counts_at_once_at_each_member(cluster):
    """One that is behind refuses nobody by what it does not know yet."""
    leader, late, _ = cluster
    with as_user(leader, "root") as root, as_user(late, "alice") as alice:
        for key in (b"c%d" % i for i in range(5)):
            late.pause()
            grant(root, key)
            alice.send(kv.PUT, kv.put_message(key, b"1"))
            late.resume()
            alice.receive()
            revoke(root, key)
            assert is_refused(alice, key)


def test_a_watch_ends_with_its_right(cluster):
    with as_user(cluster[0], "root") as root, as_user(cluster[1], "alice") as stream, as_user(cluster[1], "alice") as other:
        grant(root, b"b")
        kv.get(other, b"b")  # this member knows of the right, too
        stream.open(WATCH, field(1, field(1, b"b")))
        other.open(WATCH, field(1, field(1, b"a")))
        assert stream.message()[3] == other.message()[3] == [1]  # created
        revoke(root, b"b")
        kv.put(root, b"b", b"2")
        kv.put(root, b"a", b"2")
        end = stream.message()
        assert end[4] == [1] and b"permission denied" in end[6][0] and 11 not in end  # canceled, and no event before
        assert 11 in other.message()


def test_what_goes_on_ends_with_the_password(cluster):
    """Who knows only the old one hears of nothing new, and nobody else is disturbed."""
    place = b"a/%x" % 1  # the first who wants to lead there
    with as_user(cluster[0], "root") as root, as_user(cluster[1], "alice") as watcher, as_user(cluster[1], "alice") as observer:
        grant(root, b"a/", b"a0")
        kv.put(root, place, b"1")
        kv.get(observer, place)  # this member knows of the right, too
        watcher.open(WATCH, field(1, field(1, b"a")))
        observer.send("/v3electionpb.Election/Observe", field(1, b"a"))
        assert watcher.message()[3] == [1] and observer.message()[2]
        with as_user(cluster[1], "root") as other:
            other.open(WATCH, field(1, field(1, b"a")))
            assert other.message()[3] == [1]
            root.call(AUTH + "UserChangePassword", field(1, "alice") + field(2, "another"))
            kv.put(root, b"a", b"2")
            kv.put(root, place, b"2")
            assert 11 in other.message()
        end = watcher.message()
        assert end[4] == [1] and b"permission denied" in end[6][0] and 11 not in end
        with pytest.raises(h2c.CallFailed, match="ended"):
            observer.message()


def test_a_certificate_makes_no_user(raftd, tmp_path):
    """Of another name than a user's: only the alarms are told, without which `etcdctl endpoint health` calls a member ill."""
    ca = certificates.Authority(tmp_path / "ca")
    lease = field(1, 1000) + field(2, 5)
    refused = {
        **{"Cluster/MemberList": b"", "Maintenance/Status": b"", "KV/Txn": b"", "KV/Range": field(1, b"a"), "Lease/LeaseGrant": lease},
        **{f"Lease/Lease{what}": field(1, 5) for what in ("Revoke", "KeepAlive", "TimeToLive")},
    }

    def refusal(raw, method):
        answer = raw.answer(raw.open(f"/etcdserverpb.{method}", h2c.grpc_frame(refused.get(method, b""))))
        return answer.text if answer.code else None

    def proves_to_be(name):
        return certificates.client_context(ca, ca.issue(name))

    with (
        servers.Node(raftd, tmp_path, flags=FLAGS, ca=ca) as node,
        h2c.Channel("127.0.0.1", node.client_port, servers.CALL_SECONDS, tls=proves_to_be("root")) as root,
    ):
        root.call(AUTH + "UserAdd", field(1, "root") + field(2, "root"))
        root.call(AUTH + "UserGrantRole", field(1, "root") + field(2, "root"))
        root.call("/etcdserverpb.Lease/LeaseGrant", lease)
        root.call(AUTH + "AuthEnable")
        with RawConnection(node.client_port, timeout_seconds=servers.CALL_SECONDS, tls=proves_to_be("stranger")) as stranger:
            assert {method: refusal(stranger, method) for method in refused} == dict.fromkeys(refused, "etcdserver: permission denied")
            assert refusal(stranger, "Maintenance/Alarm") is None
            root.call(AUTH + "UserAdd", field(1, "stranger") + field(2, "x"))
            assert refusal(stranger, "Cluster/MemberList") is None


def test_who_was_away_or_gets_a_snapshot_knows_all_users(cluster, clock):
    leader, away, _ = cluster
    away.stop()
    with as_user(leader, "root") as root:
        revoke(root, b"a")
        grant(root, b"b")
        for i in range(4 * COUNT):  # the log goes no further back
            kv.put(root, b"c", b"%d" % i)
    clock.set_slowdown(1)  # the others dial it on a timer
    start_again(away)
    assert "snapshot installed" in away.log_path.read_text()
    for _ in range(2):
        with away.channel() as nobody, as_user(away, "alice") as alice:
            assert all(is_refused(nobody, key, serializable=True) for key in (b"a", b"b", b"c"))
            assert [is_refused(alice, key, serializable=True) for key in (b"a", b"b", b"c")] == [True, False, True]
        away.kill9()
        start_again(away)
