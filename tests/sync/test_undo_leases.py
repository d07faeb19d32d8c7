# SPDX-License-Identifier: Apache-2.0
"""revert, undo and the rollbacks bring an expiring file back only with its lease."""

import contextlib

import h2c
import kv
import programs
import pytest
import raftctl
import relays
import servers
from admin import Admin
from conftest import CHECK, paused, put, wait_soaking, wait_states
from h2c import field
from signatures import Key, attempt, needs_ssh_keygen
from syncing import fill
from waiting import wait_until

LEASE, AUTH = "/etcdserverpb.Lease/", "/etcdserverpb.Auth/"
ROOT, TEAM = "--user=root:secret", "--user=team:secret"
PREVIOUS_RELEASE = "raftd-e79a464"
LIVE, ENDED, OTHER = 7, 8, 9  # lease IDs
SMALL_REQUESTS = "--max-request-bytes=65536"
BULK = {f"bulk{i}": "x" * 30_000 for i in range(4)}  # needs a staged commit with that limit

on_both_stores = pytest.mark.parametrize("node", [None, "etcd-3.7.1"], indirect=True)
in_both_sizes = pytest.mark.parametrize("bulk", [{}, BULK], ids=["transaction", "staged"])


@pytest.fixture
def node(raftd, tmp_path, request):
    peer = getattr(request, "param", None)
    with servers.Node(programs.peer(peer) if peer else raftd, tmp_path, flags=["--bcrypt-cost=4", SMALL_REQUESTS]) as node:
        yield node


def register(node, name, lease, value="up"):
    """Writes a file with a lease, which it grants if necessary. Returns the revision."""
    with contextlib.suppress(h2c.CallFailed):
        node.call(LEASE + "LeaseGrant", field(1, 3600) + field(2, lease))
    key = name if name.startswith("/") else f"/app/{name}"
    with node.channel() as channel:
        return kv.revision_of(h2c.parse(channel.call(kv.PUT, kv.put_message(key.encode(), value.encode()) + field(3, lease))))


def end(node, lease):
    node.call(LEASE + "LeaseRevoke", field(1, lease))


def files(node):
    """Returns {name: (text, lease)} for /app, without BULK."""
    with node.channel() as channel:
        found = [h2c.parse(pair) for pair in kv.pages(channel, b"/app/")]
    pairs = {f[1][0].decode().removeprefix("/app/"): (f.get(5, [b""])[0].decode(), f.get(6, [0])[0]) for f in found}
    return {name: pair for name, pair in pairs.items() if name not in BULK}


def succeed(node, *words):
    done = attempt(node, *words)
    assert done.returncode == 0, done
    return done


def register_four(node):
    """The next publication deletes two of the files, and overwrites the others. One of each pair has a lease that ends."""
    register(node, "deleted", LIVE)
    register(node, "overwritten", LIVE)
    register(node, "deleted-ended", ENDED)
    return register(node, "overwritten-ended", ENDED)


BAD = {"limit": "broken", "overwritten": "bad", "overwritten-ended": "bad"}
RESTORED = {"limit": ("1", 0), "deleted": ("up", LIVE), "overwritten": ("up", LIVE)}
NOTES = [
    "note: /app/deleted-ended is not restored, because its lease has ended",
    "note: /app/overwritten-ended is removed instead of restored, because its lease has ended",
]


@on_both_stores
@pytest.mark.parametrize("form", ["revert", "revert --to", "undo"])
def test_a_file_returns_with_its_lease_or_stays_away(node, publish, form):
    publish({"limit": "1"})
    good = register_four(node)
    bad = publish(BAD, "--max-delete=100%")
    end(node, ENDED)
    words = {"revert": ["revert", bad], "revert --to": ["revert", "--to", good, "/app"], "undo": ["undo", "/app"]}[form]
    before, planned = files(node), succeed(node, *words, "--dry-run")
    assert planned.stderr.splitlines()[:2] == NOTES and files(node) == before
    changes = {line.split()[-1]: line.split()[0] for line in planned.stdout.splitlines() if ":" not in line}
    assert "/app/deleted-ended" not in changes and changes["/app/overwritten-ended"] == "remove"
    assert succeed(node, *words).stderr.splitlines()[:2] == NOTES and files(node) == RESTORED
    end(node, LIVE)
    assert files(node) == {"limit": ("1", 0)}


def test_a_staged_revert(node, publish):
    publish({"limit": "1", **BULK})
    register_four(node)
    bad = publish(BAD, "--max-delete=100%")
    end(node, ENDED)
    assert succeed(node, "revert", bad).stderr.splitlines() == NOTES and files(node) == RESTORED
    assert raftctl.run(node, "get", "/app/bulk0") == BULK["bulk0"]


def test_an_expired_flag_does_not_return(node):
    put(node, b"/app/limit", b"1")
    flagged = register(node, "maintenance", ENDED)
    end(node, ENDED)
    for words in ["revert", flagged + 1], ["revert", "--to", flagged, "/app"], ["revert", "--to", flagged, "/app/maintenance"]:
        done = succeed(node, *words)
        assert "nothing to change" in done.stdout and "/app/maintenance is not restored" in done.stderr
    assert files(node) == {"limit": ("1", 0)}


def test_a_file_that_has_expired_does_not_block_the_revert_of_its_revision(node):
    register(node, "web", LIVE)
    good = put(node, b"/app/limit", b"1")
    Admin(node)("rm", "-r", "/app")
    restored = raftctl.revision(raftctl.run(node, "revert", "--to", good, "/app"))
    end(node, LIVE)
    raftctl.run(node, "revert", restored)
    assert files(node) == {}


def test_a_lease_is_known_by_its_id(node):
    good = register(node, "web", LIVE)
    end(node, LIVE)
    register(node, "/elsewhere", LIVE)
    raftctl.run(node, "revert", "--to", good, "/app")
    assert files(node) == {"web": ("up", LIVE)}


@on_both_stores
@pytest.mark.parametrize("form", ["revert --to", "undo --edits"])
def test_services_that_have_registered_again_stay(node, publish, form):
    publish({"limit": "1"})
    register(node, "same", ENDED)
    good = register(node, "moved", ENDED, "old address")
    end(node, ENDED)
    for name in "same", "moved", "new":
        register(node, name, LIVE)
    put(node, b"/app/limit", b"2")
    done = succeed(node, *(["revert", "--to", good, "/app"] if form == "revert --to" else ["undo", "/app", "--edits"]))
    assert "/app/moved stays as it is" in done.stderr and "/app/new stays as it is" in done.stderr
    assert "/app/new" not in done.stdout
    assert files(node) == {"limit": ("1", 0), **dict.fromkeys(["same", "moved", "new"], ("up", LIVE))}


def test_a_private_directory_stays_with_its_expiring_file(node, tmp_path):
    good = put(node, b"/app/limit", b"1")
    (source := fill(tmp_path / "source", {"plain": "1"})).chmod(0o700)
    raftctl.run(node, "publish", source, "/app/private")
    register(node, "private/token", LIVE)
    raftctl.run(node, "revert", "--to", good, "/app")
    assert raftctl.run(node, "publish", source, "/app/private", "--dry-run").split() == (
        "add /app/private/plain remove /app/private/token".split()
    )


def test_the_revert_of_a_registration_removes_it(node):
    put(node, b"/app/limit", b"1")
    raftctl.run(node, "revert", register(node, "web", LIVE))
    assert files(node) == {"limit": ("1", 0)}


def test_a_file_that_has_lost_its_lease_gets_it_back(node):
    good = register(node, "web", LIVE)
    put(node, b"/app/web", b"up")
    raftctl.run(node, "revert", "--to", good, "/app")
    assert files(node) == {"web": ("up", LIVE)}


@needs_ssh_keygen
@pytest.mark.parametrize("path", ["/app", "/app/sub", "/"])
def test_a_signed_directory_returns_as_a_whole(node, publish, tmp_path, path):
    key = Key(tmp_path, "key")
    good = publish({"sub/limit": "1"}, key.sign)
    register(node, "sub/intruder", LIVE)
    raftctl.run(node, "revert", "--to", good, path)
    raftctl.run(node, "verify", "/app", key.verify)


@needs_ssh_keygen
@pytest.mark.parametrize("form", ["revert --to", "undo"])
def test_a_signed_file_returns_with_its_lease(node, publish, tmp_path, form):
    key = Key(tmp_path, "key")
    publish({"limit": "1", "web": "up"}, key.sign)
    good = register(node, "web", LIVE)
    publish({"limit": "2"}, key.sign, "--max-delete=100%")
    register(node, "web", OTHER, "intruder")
    succeed(node, *(["revert", "--to", good, "/app"] if form == "revert --to" else ["undo", "/app"]))
    assert files(node)["web"] == ("up", LIVE)
    raftctl.run(node, "verify", "/app", key.verify)


class Saboteur(relays.Relay):
    """Ends a lease just before the request with the marker passes."""

    def __init__(self, node, marker):
        self.node, self.marker = node, marker
        super().__init__(node.client_port)

    def _observe(self, data, is_response):
        if not is_response and self.marker and self.marker in data:
            self.marker = None
            end(self.node, ENDED)


@pytest.mark.parametrize(("node", "bulk"), [(None, {}), (None, BULK), ("etcd-3.7.1", {})], indirect=["node"])
def test_a_lease_ends_just_before_the_commit(node, publish, bulk):
    publish({"limit": "marker", **bulk})
    register_four(node)
    bad = publish(BAD, "--max-delete=100%")
    with Saboteur(node, b"marker") as relay:
        error = succeed(relay, "revert", bad).stderr
    assert "/app/deleted-ended" in error and "/app/overwritten-ended" in error
    assert files(node) == {**RESTORED, "limit": ("marker", 0)}


def disable_authentication(node):
    token = h2c.parse(node.call(AUTH + "Authenticate", field(1, b"root") + field(2, b"secret")))[2][0]
    node.metadata = {"token": token.decode()}
    node.call(AUTH + "AuthDisable")
    node.metadata = {}


def add_team(node):
    """The team may write /app, but the lease OTHER also has a key elsewhere."""
    for name, right in ("root", "--admin"), ("team", "/app"):
        Admin(node)("user", "add", name, right, stdin=b"secret")
    register(node, "/elsewhere", OTHER)
    register(node, "own", LIVE)
    register(node, "foreign", OTHER)


@on_both_stores
def test_a_forbidden_lease_does_not_fail_the_rest(node):
    add_team(node)
    register(node, "edited", OTHER)
    good = put(node, b"/app/limit", b"1")
    register(node, "edited", OTHER, "bad")
    for name in "own", "foreign", "limit":
        Admin(node)("rm", f"/app/{name}")
    role = h2c.parse(node.call(AUTH + "UserGet", field(1, b"team")))[2][0]
    node.call(AUTH + "RoleGrantPermission", field(1, role) + field(2, field(1, 2) + field(2, b"\0") + field(3, b"/")))  # etcd needs it
    node.call(AUTH + "AuthEnable")
    done = succeed(node, "revert", "--to", good, "/app/", TEAM)
    disable_authentication(node)
    assert "/app/foreign is not restored, because this user may not use its lease" in done.stderr
    assert files(node) == {"limit": ("1", 0), "own": ("up", LIVE), "edited": ("up", OTHER)}


def test_a_user_who_may_not_write_the_file_is_denied(node):
    add_team(node)
    Admin(node)("user", "add", "reader", "/app", "--read-only", stdin=b"secret")
    good = put(node, b"/app/limit", b"1")
    Admin(node)("rm", "/app/own")
    node.call(AUTH + "AuthEnable")
    assert "permission denied" in raftctl.refusal(node, "revert", "--to", good, "/app", "--user=reader:secret")


@pytest.mark.parametrize(("node", "bulk"), [(None, {}), (None, BULK), ("etcd-3.7.1", {})], indirect=["node"])
def test_the_rollback_of_wait(node, publish, start, begin, tmp_path, bulk):
    publish({"limit": "1", **bulk})
    register_four(node)
    hold = tmp_path / "hold"
    start(node, "a", f"{CHECK} || {{ touch {hold}; while test -e {hold}; do sleep 0.02; done; false; }}")
    wait_states(node, {"a": "applied"})
    publisher = begin("publish", fill(tmp_path / "bad", BAD), "/app", "--wait", "--max-delete=100%")
    wait_until("the host checks the publication", hold.exists)
    end(node, ENDED)
    wait_until("the publisher has ended", lambda: hold.unlink(missing_ok=True) or publisher.poll() is not None)
    error = publisher.stderr.read()
    assert all(note in error for note in NOTES) and "the hosts are back on the proven version" in error
    assert files(node) == RESTORED


def test_the_rollback_of_waves(node, publish, start, begin, tmp_path):
    publish({"limit": "1"})
    register_four(node)
    start(node, "a")
    wait_states(node, {"a": "applied"})
    publisher = begin("publish", fill(tmp_path / "bad", BAD), "/app", "--waves=1", "--soak=1d", "--max-delete=100%")
    wait_soaking(publisher)
    end(node, ENDED)
    publisher.terminate()
    assert publisher.wait() != 0 and files(node) == RESTORED


def test_a_rollback_whose_only_file_has_expired(node, publish, start, begin, tmp_path):
    publish({"limit": "1"})
    register(node, "web", ENDED)
    host = start(node, "a")
    wait_states(node, {"a": "applied"})
    with paused(host):
        publisher = begin("publish", fill(tmp_path / "bad", {"limit": "1"}), "/app", "--wait", "--max-delete=100%")
        publisher.stdout.readline()
        end(node, ENDED)
        publisher.terminate()
        assert any("/app/web is not restored" in line for line in publisher.stderr)
    assert "the hosts are back" in publisher.stderr.read() and files(node) == {"limit": ("1", 0)}


# ---- the rollback of --confirm ----


@pytest.fixture
def timed(raftd, tmp_path, clock):
    with servers.Node(raftd, tmp_path, flags=["--bcrypt-cost=4", SMALL_REQUESTS], clock=clock) as node:
        yield node


def publish_to(store, directory, texts, *options):
    return succeed(store, "publish", fill(directory / "source", texts), "/app", "--max-delete=100%", *options)


def pass_deadline(node, clock, *options):
    clock.set_wall_ahead(120)
    clock.advance(120)
    wait_until("it is rolled back", lambda: raftctl.run(node, "get", "/app/limit", *options) == "1")


@in_both_sizes
def test_the_rollback_of_confirm(timed, clock, tmp_path, bulk):
    publish_to(timed, tmp_path, {"limit": "1", **bulk})
    register_four(timed)
    register(timed, "again", ENDED)
    publish_to(timed, tmp_path, BAD, "--confirm=1m")
    end(timed, ENDED)
    register(timed, "again", OTHER, "new address")
    pass_deadline(timed, clock)
    assert files(timed) == {**RESTORED, "again": ("new address", OTHER)}
    wait_until(
        "the log names the files", lambda: all(f"file=/app/{n}-ended" in timed.log_path.read_text() for n in ("deleted", "overwritten"))
    )


@in_both_sizes
@pytest.mark.parametrize("is_removed", [False, True], ids=["forbidden", "removed publisher"])
def test_confirm_with_a_forbidden_lease(timed, clock, tmp_path, bulk, is_removed):
    publish_to(timed, tmp_path, {"limit": "1", **bulk})
    add_team(timed)
    register(timed, "overwritten", OTHER)
    timed.call(AUTH + "AuthEnable")
    publish_to(timed, tmp_path, {"limit": "2", "overwritten": "bad"}, "--confirm=1m", TEAM)
    if is_removed:
        Admin(timed, ROOT)("user", "remove", "team")
    pass_deadline(timed, clock, ROOT)
    disable_authentication(timed)
    assert files(timed) == {"limit": ("1", 0), **({"overwritten": ("bad", 0)} if is_removed else {"own": ("up", LIVE)})}


def test_a_staged_rollback_names_the_files_that_it_cannot_hold(raftd, tmp_path, clock):
    with servers.Node(raftd, tmp_path, clock=clock) as node:
        publish_to(node, tmp_path, {"limit": "1", "bulk0": "x" * 1_300_000})
        register(node, "large", LIVE, "x" * 300_000)
        register(node, "small", LIVE)
        assert "/app/large would not return" in publish_to(node, tmp_path, {"limit": "2", "large": "2"}, "--confirm=1m").stderr
        pass_deadline(node, clock)
        assert files(node) == {"limit": ("1", 0), "small": ("up", LIVE)}


def test_expiring_files_beyond_a_low_request_limit_do_not_fail_the_publication(timed, clock, tmp_path):
    publish_to(timed, tmp_path, {"limit": "1"})
    for name in BULK:
        register(timed, name, LIVE, BULK[name])
    register(timed, "small", LIVE)
    assert "/app/bulk3 would not return" in publish_to(timed, tmp_path, {"limit": "2"}, "--confirm=1m").stderr
    pass_deadline(timed, clock)
    assert files(timed) == {"limit": ("1", 0), "small": ("up", LIVE)}


def test_a_file_that_a_staged_rollback_cannot_hold_does_not_fail_the_rest(raftd, tmp_path, clock):
    with servers.Node(raftd, tmp_path, flags=["--bcrypt-cost=4"], clock=clock) as node:
        publish_to(node, tmp_path, {"limit": "1", "bulk0": "x" * 1_300_000})
        add_team(node)
        register(node, "large", LIVE, "x" * 300_000)
        node.call(AUTH + "AuthEnable")
        publish_to(node, tmp_path, {"limit": "2", "large": "2"}, "--confirm=1m", TEAM)
        Admin(node, ROOT)("user", "remove", "team")
        pass_deadline(node, clock, ROOT)
        wait_until("the log names the file", lambda: "file=/app/own" in node.log_path.read_text())


@pytest.mark.parametrize("texts", [{}, {"private/plain": "2"}], ids=["removed", "opened"])
def test_a_staged_rollback_never_shows_a_file_of_a_private_directory(timed, clock, tmp_path, texts):
    source = fill(tmp_path / "first", {"limit": "1", "private/plain": "1", **BULK})
    (source / "private").chmod(0o700)
    succeed(timed, "publish", source, "/app")
    good = register(timed, "private/token", LIVE)
    publish_to(timed, tmp_path, {"limit": "2", **texts}, "--confirm=1m", "--chmod=o+rX")
    pass_deadline(timed, clock)
    assert files(timed)["private/token"] == ("up", LIVE)
    with timed.channel() as channel:
        (token,) = kv.pages(channel, b"/app/private/token")
    assert "mode" not in succeed(timed, "diff", good, h2c.parse(token)[3][0], "/app/private").stdout


def store_rollback(node, user, puts):
    """Stores a rollback for /app that raftctl has not written. It asks for each (key, lease), in the form of proto/pending.h."""
    steps = b""
    for key, lease in puts:
        file = field(1, field(2, 4) + field(3, key) + field(8, lease)) + field(2, field(2, kv.put_message(key, b"up")))
        steps += field(2, field(4, field(2, field(4, file))))
    steps += field(2, field(2, kv.put_message(b"/app/limit", b"1")))
    token = h2c.parse(node.call(AUTH + "Authenticate", field(1, user) + field(2, b"secret")))[2][0]
    node.metadata = {"token": token.decode()}
    node.call(kv.PUT, kv.put_message(b"\0pending:/app/\x0060", steps))
    node.metadata = {}


def test_a_stored_rollback_cannot_use_a_forbidden_lease(timed, clock):
    add_team(timed)
    put(timed, b"/app/limit", b"2")
    timed.call(AUTH + "AuthEnable")
    store_rollback(timed, b"team", [(b"/app/allowed", LIVE), (b"/app/forbidden", OTHER)])
    pass_deadline(timed, clock, ROOT)
    disable_authentication(timed)
    assert files(timed)["allowed"] == ("up", LIVE) and "forbidden" not in files(timed)


def test_a_stored_rollback_keeps_the_limit_of_a_lease(timed, clock):
    add_team(timed)
    put(timed, b"/app/limit", b"2")
    for i in range(560):  # other users can add keys to a lease up to 16 MiB
        register(timed, f"{i:030000}", LIVE)
    timed.call(AUTH + "AuthEnable")
    store_rollback(timed, b"team", [(b"/app/excess", LIVE)])
    pass_deadline(timed, clock, ROOT)
    assert raftctl.refusal(timed, "get", "/app/excess", ROOT)


@in_both_sizes
@pytest.mark.parametrize("is_leader_old", [False, True], ids=["new leader", "old leader"])
def test_members_of_the_previous_release_agree(raftd, tmp_path, clock, bulk, is_leader_old):
    cluster = servers.Cluster(raftd, 2, tmp_path, flags=[SMALL_REQUESTS], clock=clock)
    cluster.nodes[1].program = programs.peer(PREVIOUS_RELEASE)
    with cluster:
        leader = cluster.nodes[is_leader_old]
        servers.wait_version_raised(cluster.nodes)
        if cluster.leader() is not leader:
            with leader.channel() as channel:
                cluster.leader().call("/etcdserverpb.Maintenance/MoveLeader", field(1, kv.Status(channel).member_id))
        publish_to(leader, tmp_path, {"limit": "1", **bulk})
        register(leader, "deleted", LIVE)
        publish_to(leader, tmp_path, {"limit": "2"}, "--confirm=1m")
        pass_deadline(leader, clock)
        returned = {} if cluster.leader() is cluster.nodes[1] else {"deleted": ("up", LIVE)}
        assert files(leader) == {"limit": ("1", 0), **returned}
        assert len(set(kv.hashes(cluster.nodes, servers.PATIENCE_SECONDS))) == 1
