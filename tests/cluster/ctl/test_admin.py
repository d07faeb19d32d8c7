# SPDX-License-Identifier: Apache-2.0
"""raftctl member and raftctl user."""

import subprocess

import h2c
import kv
import members
import programs
import pytest
import raftctl
import relays
import servers
from admin import Admin
from h2c import field
from waiting import wait_until

ENABLE = "/etcdserverpb.Auth/AuthEnable"


@pytest.fixture(params=["raftd", "etcd"])
def program(request, raftd):
    return raftd if request.param == "raftd" else programs.peer("etcd-3.7.1")


@pytest.fixture
def root(raftd, tmp_path):
    """The administrator of a store with authentication."""
    with servers.Node(raftd, tmp_path, flags=["--bcrypt-cost=4"]) as node:
        done = Admin(node).attempt("user", "add", "root", "--admin", stdin=b"root\n")
        assert done.returncode == 0 and b"authentication is disabled" in done.stderr
        node.call(ENABLE)
        yield Admin(node).as_user("root")


@pytest.mark.full
def test_members_are_named_by_name_or_id(program, tmp_path):
    with servers.Cluster(program, 3, tmp_path, flags=["--bcrypt-cost=4", "--strict-reconfig-check=false"]) as cluster:
        leader, (connected, heir) = cluster.leader(), cluster.followers()
        leader_id = f"{members.id_of(leader):x}"
        ctl = Admin(connected)
        ctl("user", "add", "root", "--admin", stdin=b"root")
        leader.call(ENABLE)
        ctl = ctl.as_user("root")
        assert ctl.columns("name role peer_urls", "member", "list") == [
            (node.name, "leader" if node is leader else "voter", node.peer_url) for node in cluster
        ]
        assert "no member has the name or ID" in ctl.refusal("member", "remove", "typo")
        ctl("member", "transfer", heir.name)
        wait_until("the heir leads", lambda: (heir.name, "leader") in ctl.columns("name role", "member", "list"))
        assert f"{leader.name} ({leader_id}) was removed" in ctl("member", "remove", leader_id).decode()
        assert {name for (name,) in ctl.columns("name", "member", "list")} == {connected.name, heir.name}


@pytest.mark.full
def test_removal_never_costs_the_quorum_and_the_list_needs_none(raftd, tmp_path):
    with servers.Cluster(raftd, 3, tmp_path) as cluster:
        leader, (running, failed) = cluster.leader(), cluster.followers()
        ctl = Admin(leader)
        failed.kill9()
        assert "did not take over" in ctl.refusal("member", "transfer", failed.name)
        assert "too few voters" in ctl.refusal("member", "remove", running.name)
        running.kill9()
        assert len(ctl.rows("member", "list")) == 3


def test_the_last_voter_stays_and_a_learner_does_not_lead(node):
    ctl = Admin(node)
    learner = f"{members.insist(members.add, node, f'http://127.0.0.1:{servers.free_port()}', True):x}"
    assert ctl.columns("name role", "member", "list") == [(None, "learner"), (node.name, "leader")]
    assert "only voter" in ctl.refusal("member", "remove", node.name)
    assert "cannot lead" in ctl.refusal("member", "transfer", learner)
    assert "no member" in ctl.refusal("member", "remove", "")
    ctl("member", "remove", learner)


def test_a_user_gets_its_prefix_and_nothing_else(root):
    root("user", "add", "web", "/app", stdin=b"web\n")
    web = root.as_user("web")
    web("put", "/app/dir/limit", "10")
    assert web("get", "/app/dir/limit") == b"10"
    assert web.columns("name", "ls", "/app") == [("dir",)] and web.columns("keys", "du", "/app", "--depth=0") == [(1,)]
    for words in ("put", "/apple", "x"), ("get", "/other/x"), ("ls",), ("du",), ("user", "list"):
        assert "permission denied" in web.refusal(*words)
    web("rm", "-r", "/app")

    assert b"keeps its password" in root("user", "add", "web", "/app/", "--read-only")
    assert "needs readwrite permission" in web.refusal("put", "/app/limit", "0")
    assert root.columns("user access keys", "user", "list") == [
        ("root", "admin", "*"),
        ("web", "read", "/app/*"),
        ("web", "readwrite", "rollout:/app/*"),
    ]


@pytest.mark.full
def test_a_new_user_does_not_inherit_the_rights_of_a_deleted_one(node):
    ctl = Admin(node)
    ctl("user", "add", "web", "/secret", "--no-password")
    node.call("/etcdserverpb.Auth/UserDelete", b"\x0a\x03web")
    ctl("user", "add", "web", "/app", "--no-password")
    assert not [keys for (keys,) in ctl.columns("keys", "user", "list") if "secret" in keys]


def test_a_name_that_is_too_long_leaves_no_user(node):
    ctl = Admin(node)
    assert "1022 bytes, and the maximum for a user with rights on a PATH is 1019" in ctl.refusal("user", "add", 1022 * "x", "/app")
    assert "the maximum is 1024" in ctl.refusal("user", "add", 1025 * "x", "--admin")
    assert "at most 255 bytes" in ctl.refusal("user", "add", "web", "/" + 2000 * "x", status=2)
    assert not ctl.rows("user", "list")
    ctl("user", "add", 1019 * "x", "/app", "--no-password")
    ctl("user", "add", 1024 * "x", "--admin", "--no-password")
    assert "is 1019" in ctl.refusal("user", "grant", 1024 * "x", "/app")


def test_a_group_with_too_many_prefixes_is_refused_at_once():
    prefixes = [f"--prefix=/services/{i}" for i in range(100)]
    assert "the maximum for this machine group is 1012" in Admin(None).refusal("invite", "web", "--mount-only", "--uses=2", *prefixes)


def test_rights_beyond_the_limit_leave_nothing_behind(node):
    """A path takes four times its length. The store has space for the right on the files, but not for that on the reports."""
    ctl, path = Admin(node), 1200 * ("/" + 99 * "x")
    for i in range(4):
        ctl("user", "add", f"large{i}", path, "--no-password")
    ctl("user", "add", "web", "/app", "--no-password")
    ctl("user", "add", "root", "--admin", "--no-password")
    node.call("/etcdserverpb.Auth/RoleAdd", field(1, b"group:web:r:/app/"))

    def read_state():
        roles = h2c.parse(node.call("/etcdserverpb.Auth/RoleList"))[2]
        rights = {role: h2c.parse(node.call("/etcdserverpb.Auth/RoleGet", field(1, role))).get(2) for role in roles}
        return ctl.columns("user role", "user", "list"), rights

    before = read_state()
    for words in "add new --no-password", "add web", "grant web", "grant root", "grant --group web":
        assert "can take 2 MiB together" in ctl.refusal("user", *words.split(), path[:60_000])
        assert read_state() == before, words


def test_passwords_come_from_a_file_or_standard_input(root, tmp_path):
    (tmp_path / "password").write_text("\ufefffirst one \r\n", encoding="utf-16-le")
    root("user", "add", "web", "/app", f"--password-file={tmp_path}/password")
    root.as_user("web", "first one")("put", "/app/f", "")
    root("user", "passwd", "web", stdin=b"\xef\xbb\xbfsecond\r\n")
    root.as_user("web", "second")("get", "/app/f")
    assert "authentication failed" in root.as_user("web", "first one").refusal("get", "/app/f")
    assert "is empty" in root.refusal("user", "passwd", "web", stdin=b"\n")
    for words in ("db:hunter2", "/db"), ("db", "hunter2"), ("db",):
        assert "hunter2" not in root.refusal("user", "add", *words, status=2)

    root("user", "remove", "web")
    assert "there is no user" in root.refusal("user", "remove", "web")
    assert "cannot remove itself" in root.refusal("user", "remove", "root")
    assert root.columns("user", "user", "list") == [("root",)]


@pytest.mark.full
def test_a_password_that_cannot_work_is_not_reported_as_set(root):
    root("user", "add", "mount", "/", "--no-password")
    done = root.attempt("user", "passwd", "mount", stdin=b"mount")
    assert b"was added without a password" in done.stderr and done.returncode == 1


@pytest.mark.parametrize("is_granted", [True, False])
def test_a_removal_judges_an_invitation_again_if_it_changes_meanwhile(raftd, tmp_path, is_granted):
    """A relay lets the signer's write in between the command's read of the invitation and its next request about it."""
    key, mentions = b"\0cert:invitation/web", 0
    changed = field(6, "key ID") + field(7, int(is_granted))

    def change_at_second_mention(data, is_response):
        nonlocal mentions
        if not is_response and key in data:
            mentions += 1
            if mentions == 2:
                node.call(kv.PUT, kv.put_message(key, changed))

    with servers.Node(raftd, tmp_path) as node, relays.SteppedRelay(node.client_port) as relay:
        node.call(kv.PUT, kv.put_message(key, field(3, "/app")))
        command = raftctl.command(relay, "user", "remove", "mount-web")
        with (notes := tmp_path / "notes").open("w") as stderr, subprocess.Popen(command, stderr=stderr):
            relay.copy(change_at_second_mention)
        assert ("revoked the invitation" in notes.read_text()) != is_granted
        assert kv.value_in(node.call(kv.RANGE, kv.get_message(key))) == (changed if is_granted else None)
