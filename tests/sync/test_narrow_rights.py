# SPDX-License-Identifier: Apache-2.0
"""A team may write only /teams/red. Its publications keep every check, or name the one that they lose."""

import contextlib
import signal
import subprocess

import h2c
import kv
import pytest
import raftctl
import servers
from admin import Admin
from conftest import put
from h2c import field
from syncing import fill, texts
from waiting import wait_until

AUTH = "/etcdserverpb.Auth/"
ROOT, RED = "--user=root:secret", "--user=red:secret"
REPORTS = b"rollout:/teams//"
GRANT = "etcdctl role grant-permission ROLE --prefix read rollout:/teams//"
LOCK = b"\0stage:/teams/\0%024x" % 5
KEYS_ONLY, COUNT_ONLY = field(8, 1), field(9, 1)


@pytest.fixture
def node(raftd, tmp_path):
    """The users have their rights, but authentication is still off."""
    with servers.Node(raftd, tmp_path, flags=["--bcrypt-cost=4"]) as node:
        for name, *rights in ("root", "--admin"), ("red", "/teams/red"), ("reader", "/teams/red", "--read-only"), ("other", "/teams2/x"):
            Admin(node)("user", "add", name, *rights, stdin=b"secret")
        put(node, b"/teams/red/limit", b"1")
        yield node


@pytest.fixture
def host(node, start):
    """host(PATH) turns authentication on, and starts a host."""

    def run(path):
        node.call(AUTH + "AuthEnable")
        sync = start(node, "web", ROOT, "--check=! grep -r broken .", path=path)
        wait_until("it has applied it", lambda: "applied" in raftctl.run(node, "rollout", path, ROOT))
        return sync

    return run


@pytest.fixture
def begin(node, tmp_path):
    with contextlib.ExitStack() as stack:

        def run(text, *options, path="/teams/red", user=RED):
            source = fill(tmp_path / f"source-{text}", {"limit" if user == RED else "red/limit": text})
            command = raftctl.command(node, "publish", source, path, user, *options)
            process = stack.enter_context(subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True))
            stack.callback(process.kill)
            return process

        yield run


def end(process):
    error = process.communicate()[1]
    return process.returncode, error


def test_it_names_the_hosts_of_a_parent_and_the_grant(node, host, begin, start):
    web = host("/teams")
    for option, says in ("--wait", GRANT), ("--waves=1", GRANT), ("--check-only", "parent directory /teams"):
        status, error = end(begin("2", option))
        assert status == 1 and says in error and "omit" not in error, error
    assert texts(web.dir) == {"red/limit": "1"}
    start(node, "own", RED, path="/teams/red")
    wait_until("it has applied it", lambda: "applied" in raftctl.run(node, "rollout", "/teams/red", RED))
    status, error = end(begin("2", "--wait"))
    assert status == 0 and "not covered: the hosts of the parent directory /teams," in error and "web" not in error


def test_with_the_grant_it_judges_them_without_reading_their_files(node, host, begin):
    node.call(AUTH + "RoleGrantPermission", field(1, b"user:red") + field(2, field(2, REPORTS) + field(3, kv.prefix_end(REPORTS))))
    web = host("/teams")
    status, error = end(begin("2", "--wait"))
    assert status == 0 and "not covered" not in error and texts(web.dir) == {"red/limit": "2"}, error
    raftctl.run(node, "put", "/elsewhere", "1", ROOT)
    assert "applied on 1 host" in raftctl.run(node, "rollout", "/teams/red", "--wait", RED)
    status, error = end(begin("broken", "--wait"))
    assert status == 1 and "host web (/teams) rejected" in error and "the hosts are back" in error
    assert "they join only its waves" in end(begin("3", "--waves=1"))[1]
    assert "api.permission_denied" not in node.log_path.read_text()


def test_a_host_that_does_not_report_returns_from_the_publication_of_a_parent(node, start, begin, clock):
    node.call(AUTH + "AuthEnable")
    web = start(node, "web", "--user=reader:secret", "--report=false", "--command-timeout=1d", path="/teams/red", clock=clock)
    web.wait_for({"limit": "1"})
    assert end(begin("2", "--confirm=1h", "--message=why", path="/teams", user=ROOT))[0] == 0
    assert "why" in raftctl.run(node, "log", "/teams/red", ROOT) and "why" not in raftctl.run(node, "log", "/teams/red", RED)
    web.wait_for({"limit": "2"})
    assert (web.state / "trial").exists()
    node.kill9()
    clock.advance(3604)
    web.wait_for({"limit": "1"})


@pytest.mark.parametrize("text", ["3", "broken"])
def test_a_host_that_cannot_see_a_confirmation_treats_the_next_publication_like_any_other(node, start, begin, tmp_path, text):
    """The reload fails on 3, and the check on the other text."""
    node.call(AUTH + "AuthEnable")
    web = start(node, "web", "--user=reader:secret", "--check=! grep broken limit", "--reload=! grep 3 app/limit", path="/teams/red")
    wait_until("it has applied it", lambda: "applied" in raftctl.run(node, "rollout", "/teams/red", ROOT))
    assert end(begin("2", "--confirm=1h", "--wait", path="/teams", user=ROOT))[0] == 0
    raftctl.run(node, "confirm", "/teams", ROOT)
    assert end(begin(text, path="/teams", user=ROOT))[0] == 0
    wait_until("it has rejected it", lambda: "rejected" in raftctl.run(node, "rollout", "/teams/red", ROOT))
    assert texts(web.dir) == {"limit": "2"}


def test_it_waits_for_the_rollout_of_a_parent(host, begin):
    web = host("/teams/red")
    web.process.send_signal(signal.SIGSTOP)
    try:
        parent = begin("2", "--wait", "--message=confidential", path="/teams", user=ROOT)
        parent.stdout.readline()
        team = begin("3", "--wait")
        assert team.stderr.readline() == "waiting for its turn, because another user is rolling out a change to /teams/\n"
    finally:
        web.process.send_signal(signal.SIGCONT)
    assert (end(parent)[0], end(team)[0], texts(web.dir)) == (0, 0, {"limit": "3"})


def test_its_rollback_leaves_out_what_was_reverted(node, host, begin):
    web = host("/teams/red")
    good = raftctl.revision(raftctl.run(node, "publish", fill(web.home / "good", {"limit": "broken"}), "/teams/red", RED))
    raftctl.run(node, "put", "/teams/red/limit", "2", RED)
    web.process.send_signal(signal.SIGSTOP)
    try:
        team = begin("broken", "--wait")
        team.stdout.readline()
        raftctl.run(node, "revert", "--to", good, "/teams/red/limit", RED)
    finally:
        web.process.send_signal(signal.SIGCONT)
    assert "replaced already" in end(team)[1] and raftctl.run(node, "get", "/teams/red/limit", RED) == "broken"


def test_it_warns_of_a_parent_only_while_that_matters(node, begin):
    node.call(AUTH + "AuthEnable")
    assert end(begin("2")) == (0, "")
    assert end(begin("3", "--confirm=1h", path="/teams", user=ROOT))[0] == 0
    assert "a publication of /teams/ is waiting for confirmation" in end(begin("4"))[1]
    raftctl.run(node, "confirm", "/teams", ROOT)
    raftctl.run(node, "put", "/teams/.raftfs-signature", "", ROOT)
    (line,) = end(begin("5"))[1].splitlines()
    assert "/teams/ is signed" in line


def test_only_a_writer_below_a_parent_learns_about_it_and_never_a_value(node):
    def permitted(user, request, method=kv.RANGE):
        with node.channel() as channel:
            channel.metadata["token"] = h2c.parse(node.call(AUTH + "Authenticate", field(1, user) + field(2, "secret")))[2][0].decode()
            try:
                channel.call(method, request)
            except h2c.CallFailed as error:
                assert "permission denied" in str(error)
                return False
        return True

    def prefix(key):
        return field(1, key) + field(2, kv.prefix_end(key))

    node.call(AUTH + "AuthEnable")
    counted = prefix(REPORTS), prefix(b"\0pending:/teams/\0"), field(1, b"/teams/.raftfs-signature")
    for request in *(span + COUNT_ONLY for span in counted), field(1, LOCK) + KEYS_ONLY:
        assert [permitted(user, request) for user in (b"red", b"reader", b"other")] == [True, False, False]
        assert not permitted(b"red", request, "/raftfs.Tree/Digests") and not permitted(b"red", field(2, field(1, request)), kv.TXN)
        assert not permitted(b"red", request + field(1003, 1))
    others = prefix(b"rollout:/teams/"), prefix(b"rollout:/teams/blue//"), prefix(REPORTS + b"w"), field(1, b"/teams/file")
    for request in *(span + KEYS_ONLY for span in counted), *(span + COUNT_ONLY for span in others), field(1, LOCK):
        assert not permitted(b"red", request)
