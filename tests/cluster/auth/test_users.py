# SPDX-License-Identifier: Apache-2.0
"""Changes to users and permissions take effect at once on every member, including one that lags, restarts or installs a snapshot."""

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
    """Returns a channel that is logged in as the user. The password equals the name."""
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
    """Starts the member and waits until it answers AuthStatus, which needs no user. The member has caught up by then."""

    def answers():
        try:
            return node.call(AUTH + "AuthStatus", timeout_seconds=servers.POLL_SECONDS)
        except h2c.CallFailed:
            return False

    node.start(wait=False)
    members.wait_until(answers, f"{node.name} answers")


@pytest.fixture
def cluster(raftd, tmp_path, clock):
    """The leader and the two followers, found before enabling authentication because Status then needs a user. alice may use key a."""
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


def test_a_permission_takes_effect_at_once_on_every_member(cluster):
    """A lagging member does not deny a request because of its outdated permissions."""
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


def test_a_watch_ends_when_its_permission_is_revoked(cluster):
    with as_user(cluster[0], "root") as root, as_user(cluster[1], "alice") as stream, as_user(cluster[1], "alice") as other:
        grant(root, b"b")
        kv.get(other, b"b")  # waits until this member has applied the grant
        stream.open(WATCH, field(1, field(1, b"b")))
        other.open(WATCH, field(1, field(1, b"a")))
        assert stream.message()[3] == other.message()[3] == [1]  # created
        revoke(root, b"b")
        kv.put(root, b"b", b"2")
        kv.put(root, b"a", b"2")
        end = stream.message()
        assert end[4] == [1] and b"permission denied" in end[6][0] and 11 not in end  # canceled, and no event before
        assert 11 in other.message()


def test_a_password_change_ends_the_streams_of_the_user(cluster):
    """Streams opened with the old password receive no further event. Other users are unaffected."""
    place = b"a/%x" % 1  # the key of the first candidate in election a
    with as_user(cluster[0], "root") as root, as_user(cluster[1], "alice") as watcher, as_user(cluster[1], "alice") as observer:
        grant(root, b"a/", b"a0")
        kv.put(root, place, b"1")
        kv.get(observer, place)  # waits until this member has applied the grant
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


def test_a_certificate_without_a_matching_user_is_denied(raftd, tmp_path):
    """Such a client may only list alarms, which `etcdctl endpoint health` needs in order to report a member as healthy."""
    ca = certificates.Authority(tmp_path / "ca")
    lease = field(1, 1000) + field(2, 5)
    refused = {
        **{"Cluster/MemberList": b"", "Maintenance/Status": b"", "KV/Txn": b"", "KV/Range": field(1, b"a"), "Lease/LeaseGrant": lease},
        **{f"Lease/Lease{what}": field(1, 5) for what in ("Revoke", "KeepAlive", "TimeToLive")},
    }

    def refusal(raw, method):
        answer = raw.answer(raw.open(f"/etcdserverpb.{method}", h2c.grpc_frame(refused.get(method, b""))))
        return answer.text if answer.code else None

    def context_of(name):
        return certificates.client_context(ca, ca.issue(name))

    with (
        servers.Node(raftd, tmp_path, flags=FLAGS, ca=ca) as node,
        h2c.Channel("127.0.0.1", node.client_port, servers.CALL_SECONDS, tls=context_of("root")) as root,
    ):
        root.call(AUTH + "UserAdd", field(1, "root") + field(2, "root"))
        root.call(AUTH + "UserGrantRole", field(1, "root") + field(2, "root"))
        root.call("/etcdserverpb.Lease/LeaseGrant", lease)
        root.call(AUTH + "AuthEnable")
        with RawConnection(node.client_port, timeout_seconds=servers.CALL_SECONDS, tls=context_of("stranger")) as stranger:
            assert {method: refusal(stranger, method) for method in refused} == dict.fromkeys(refused, "etcdserver: permission denied")
            assert refusal(stranger, "Maintenance/Alarm") is None
            root.call(AUTH + "UserAdd", field(1, "stranger") + field(2, "x"))
            assert refusal(stranger, "Cluster/MemberList") is None


def test_users_survive_a_snapshot_transfer_and_a_restart(cluster, clock):
    leader, away, _ = cluster
    away.stop()
    with servers.truncating_log([leader]), as_user(leader, "root") as root:
        revoke(root, b"a")
        grant(root, b"b")
        for i in range(4 * COUNT):  # enough to truncate the log, which forces a snapshot
            kv.put(root, b"c", b"%d" % i)
        clock.set_slowdown(1)  # timers truncate the log and dial the member
    start_again(away)
    assert "snapshot installed" in away.log_path.read_text()
    for _ in range(2):
        with away.channel() as nobody, as_user(away, "alice") as alice:
            assert all(is_refused(nobody, key, serializable=True) for key in (b"a", b"b", b"c"))
            assert [is_refused(alice, key, serializable=True) for key in (b"a", b"b", b"c")] == [True, False, True]
        away.kill9()
        start_again(away)
