# SPDX-License-Identifier: Apache-2.0
"""raftctl publish copies a directory into the store in one revision or not at all, even with concurrent writers."""

import datetime
import os
import pathlib
import pty
import re
import shutil
import subprocess
import time

import certificates
import clocks
import h2c
import kv
import members
import programs
import pytest
import raftctl
import relays
import servers
import terminals
import tiers
from h2c import field
from publish import publishing
from publish.publishing import (
    APP,
    CONFIRM,
    CONFIRM_SECONDS,
    PENDING,
    disturbance,
    everything,
    fill,
    is_waiting,
    let_in,
    values,
    wait_rolled_back,
)
from rpcs import AUTH
from waiting import wait_until

node = publishing.node  # a fixture
pass_deadline = publishing.pass_deadline  # a fixture


def test_a_publication_is_one_revision_and_touches_nothing_else(node, tmp_path):
    files = {"limit": "10", "db/host": "a", "db/port": "1", "old/x/y": "z", "old/x/z": "z", **{f"many/{i}": "1" for i in range(300)}}
    made = fill(tmp_path / "made", files)
    with node.channel() as channel:
        kv.put(channel, b"/app", b"not in it")
        kv.put(channel, b"/app0", b"neither")
        first = raftctl.revision(raftctl.run(node, "publish", made, "/app"))
        assert values(channel, first) == files and not values(channel, first - 1)
        shutil.rmtree(made / "old")
        fill(made, {"limit": "11", "new": "n"})
        dry = raftctl.run(node, "publish", "--dry-run", made, "/app/")
        assert dry.splitlines() == ["change  /app/limit", "add     /app/new", "remove  /app/old/x/y", "remove  /app/old/x/z"]
        assert kv.revision(channel) == first
        second = raftctl.revision(raftctl.run(node, "publish", made, "/app"))
        assert second == first + 1
        revisions = {key: revision for key, (_, revision) in kv.scan(channel, APP).items()}
        assert {key for key, revision in revisions.items() if revision == second} == {b"/app/limit", b"/app/new"}
        assert raftctl.run(node, "publish", made, "/app") == f"revision {second}: nothing to change\n"
        assert kv.get(channel, b"/app") == b"not in it" and kv.get(channel, b"/app0") == b"neither"


def member_at_version_0(directory, *flags):
    """It has neither staged commits nor rollbacks."""
    return servers.Node(programs.peer("raftd-e79a464"), directory, flags=["--hold-cluster-version", *flags])


@pytest.mark.parametrize("is_held", [False, True], ids=["new", "held"])
def test_a_file_replaces_a_directory_and_vice_versa(raftd, tmp_path, is_held):
    """Also under the transaction rules of an older cluster version, and if the directory's own key has a value."""
    first, second = {"db/host": "h", "db/port": "p", **{f"x{i}": "x" for i in range(100)}}, {"db": "all"}
    sources = [(fill(tmp_path / "a", first), first), (fill(tmp_path / "b", second), second)]
    with member_at_version_0(tmp_path) if is_held else servers.Node(raftd, tmp_path) as node, node.channel() as channel:
        for source, files in sources * 2:
            kv.put(channel, APP, b"its own")
            kv.put(channel, APP + b"a", b"behind it")
            raftctl.run(node, "publish", source, "/app", "--max-delete=100%")
            assert values(channel) == {"": "", **files}  # the marker stays, because the directory's attributes are bound to it


def test_concurrent_writes_are_never_mixed_into_a_publication(cluster, tmp_path):
    """The reported revision has exactly the published files."""
    files = {f"{i:03}": "same" for i in range(100)}
    made = fill(tmp_path / "made", files)
    leader = cluster.leader()
    with leader.channel(servers.PATIENCE_SECONDS) as channel:
        for i in range(tiers.size(8, 20)):
            fill(made, {"000": str(i)})
            with disturbance(leader, range(20 * i, 20 * i + 20)):
                output = raftctl.run(cluster, "publish", made, "/app")
            assert values(channel, raftctl.revision(output)) == {**files, "000": str(i)}


def test_a_failed_publication_is_reported_with_advice(tmp_path):
    made, other = fill(tmp_path / "made", {f"{i}": "1" for i in range(50)}), fill(tmp_path / "other", {"file": "1"})
    with member_at_version_0(tmp_path, "--max-txn-ops=8", "--max-request-bytes=10000") as node:
        assert re.search("--max-txn-ops.*latest cluster version", raftctl.refusal(node, "publish", made, "/app"))
        fill(other, {"file": "1" * 20000})
        assert re.match("/app/file: .*--max-request-bytes", raftctl.refusal(node, "publish", other, "/app"))
        os.mkfifo(other / "pipe")
        assert f"{other}/pipe: " in raftctl.refusal(node, "publish", other, "/app")
        assert "not a valid PATH" in raftctl.refusal(node, "publish", made, "app", status=2)
        with node.channel() as channel:
            assert kv.revision(channel) == 1
    on_test_clock = clocks.environment(None, {})  # a stall does not use up the timeout before the first attempt
    assert "refused" in raftctl.refusal(node, "publish", made, "/app", "--command-timeout=500ms", environment=on_test_clock)


def test_a_user_with_a_password_can_publish_only_where_permitted(raftd, tmp_path):
    """The connection uses TLS. The password is hidden from the process list."""
    ca = certificates.Authority(tmp_path / "ca")
    pair = ca.issue("nobody")
    tls = {"ETCDCTL_CACERT": str(ca.cert), "ETCDCTL_CERT": str(pair.cert), "ETCDCTL_KEY": str(pair.key)}
    made = fill(tmp_path / "made", {"limit": "1", "empty/below": "1"})
    with servers.Node(raftd, tmp_path, flags=["--bcrypt-cost=4"], ca=ca) as node:
        for name in (b"root", b"alice"):
            node.call(AUTH + "UserAdd", field(1, name) + field(2, b"secret"))
        node.call(AUTH + "RoleAdd", field(1, b"app"))
        node.call(AUTH + "RoleGrantPermission", field(1, b"app") + field(2, field(1, 2) + field(2, APP) + field(3, kv.prefix_end(APP))))
        node.call(AUTH + "UserGrantRole", field(1, b"alice") + field(2, b"app"))
        node.call(AUTH + "UserGrantRole", field(1, b"root") + field(2, b"root"))
        node.call(AUTH + "AuthEnable")
        made.chmod(0o700)
        published = raftctl.revision(raftctl.run(node, "publish", made, "/app", environment={**tls, "ETCDCTL_USER": "alice:secret"}))
        alice = ["--user", "alice", "--password=secret"]
        assert raftctl.revision(raftctl.run(node, "revert", published, "/app/", *alice, environment=tls)) == published + 1
        assert "permission denied" in raftctl.refusal(node, "publish", made, "/other", *alice, environment=tls)
        told = raftctl.refusal(node, "publish", made, "/app", "--user=alice:wrong", environment=tls)
        assert "authentication failed" in told and "wrong" not in told
        node.pause()
        words = raftctl.command(node, "publish", made, "/app", *alice)
        with subprocess.Popen(words, env={**os.environ, **tls}, stderr=subprocess.DEVNULL) as asking:
            shown = pathlib.Path(f"/proc/{asking.pid}/cmdline")
            members.wait_until(lambda: b"--password=xxxxxx" in shown.read_bytes(), "the password is gone from ps")
            assert b"secret" not in shown.read_bytes()
            asking.kill()
        node.resume()


def test_the_password_may_follow_the_user_name(node, tmp_path):
    """The credentials are ignored while authentication is disabled."""
    made = fill(tmp_path / "made", {"limit": "1"})
    assert raftctl.revision(raftctl.run(node, "publish", made, "/app", "--user=alice:secret"))


def changes(output):
    """Parses each line of raftctl log into (revision, author, action, path)."""
    lines = [line.split("  ") for line in output.splitlines()]
    return [(int(revision), who, what, path) for revision, _, who, what, path in (filter(None, map(str.strip, line)) for line in lines)]


def test_log_shows_the_authors_of_changes_below_a_path(node, tmp_path):
    made = fill(tmp_path / "made", {"limit": "1", "db/host": "a"})
    first = raftctl.revision(raftctl.run(node, "publish", made, "/app"))
    with node.channel() as channel:
        channel.metadata = {"raftfs-acts-for": "bob"}  # as a mount does
        second = kv.put(channel, b"/app/limit", b"2")
        kv.put(channel, b"/application", b"2")
        kv.delete(channel, b"/app/db/host")
        (made / "limit").chmod(0o600)
    last = raftctl.revision(raftctl.run(node, "publish", made, "/app"))
    me, bob = "address 127.0.0.1", "address 127.0.0.1 for bob"
    told = [
        (last, me, "add", "/app/db/host"),
        (last, me, "change", "/app/limit"),
        (second + 2, bob, "remove", "/app/db/host"),
        (second, bob, "change", "/app/limit"),
        (first, me, "add", "/app/db/host"),
        (first, me, "add", "/app/limit"),
    ]
    assert changes(raftctl.run(node, "log", "/app")) == told
    assert changes(raftctl.run(node, "log", "/app", "--limit=2")) == told[:2]
    assert changes(raftctl.run(node, "log", "/app/limit")) == [entry for entry in told if entry[3] == "/app/limit"]
    node.call("/etcdserverpb.KV/Compact", field(1, second))
    assert changes(raftctl.run(node, "log", "/app"))[:3] == told[:3]
    assert first not in [entry[0] for entry in changes(raftctl.run(node, "log", "/app"))]


def test_a_long_history_shows_progress_on_a_terminal(node, tmp_path):
    """raftctl's clock advances when half of the history has been relayed to it. Events have no values, so the keys are long."""
    count = tiers.size(20, 100)
    with node.channel(servers.PATIENCE_SECONDS) as channel:
        for i in range(count):
            kv.put(channel, APP + b"%02d" % i * 500_000, b"")
    clock = clocks.Clock()
    screen, terminal = pty.openpty()
    with relays.SteppedRelay(node.client_port, tmp_path / "relay") as relay, open(screen, "rb", 0) as shown:
        command = raftctl.command(relay, "log", "/app")
        with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=terminal, env=clocks.environment(clock, os.environ)) as process:
            os.close(terminal)
            assert relay.copy(until=lambda *_: relay.response_bytes >= count // 2 * 1_000_000)
            clock.advance(2.2)
            relay.copy()
            assert len(process.stdout.read().splitlines()) == count
        text = terminals.read_to_end(shown).decode()
    assert re.match(r"\rhistory: \d+ %", text) and text.endswith(" \r"), text


def test_revert_undoes_a_change_unless_there_is_a_newer_one(node, tmp_path):
    made = fill(tmp_path / "made", {"limit": "1", "db/host": "a", "gone/x": "x"})
    raftctl.run(node, "publish", made, "/app")
    with node.channel() as channel:
        before = values(channel)
        shutil.rmtree(made / "gone")
        changed = raftctl.revision(raftctl.run(node, "publish", fill(made, {"limit": "2", "new": "n"}), "/app"))
        assert raftctl.run(node, "revert", "--dry-run", changed).splitlines() == [
            "add     /app/gone/x",
            "change  /app/limit",
            "remove  /app/new",
        ]
        undone = raftctl.revision(raftctl.run(node, "revert", changed))
        assert undone == changed + 1 and values(channel) == before
        assert raftctl.revision(raftctl.run(node, "revert", undone)) and values(channel) == {"limit": "2", "db/host": "a", "new": "n"}

        newest = kv.put(channel, b"/app/limit", b"3")
        told = raftctl.refusal(node, "revert", changed, "/app/limit")
        assert told.startswith(f"/app/limit was changed again by revision {newest}: ")
        assert f"by revision {newest}, and 1 more: " in raftctl.refusal(node, "revert", changed)
        raftctl.run(node, "revert", changed, "/app/limit", "--force")
        assert values(channel) == {"limit": "1", "db/host": "a", "new": "n"}

        assert "changed nothing at that path" in raftctl.refusal(node, "revert", changed, "/other")
        assert "the current revision is" in raftctl.refusal(node, "revert", 1000)
        assert "not a revision" in raftctl.refusal(node, "revert", "x", status=2)
        node.call("/etcdserverpb.KV/Compact", field(1, kv.revision(channel)))
        assert "compacted" in raftctl.refusal(node, "revert", changed)


def seconds_between(output, first, last):
    """Returns the time between two revisions in the output of raftctl log."""
    times = {int(line.split()[0]): datetime.datetime.fromisoformat(line.split()[1]) for line in output.splitlines()}
    return (times[last] - times[first]).total_seconds()


@pytest.fixture
def cluster(raftd, tmp_path, clock):
    with servers.Cluster(raftd, 3, tmp_path, clock=clock) as cluster:
        yield cluster


def test_an_unconfirmed_publication_is_rolled_back_after_a_failover(cluster, tmp_path, clock):
    """The leader, which also received the request, is killed. The new leader must know the deadline."""
    servers.wait_version_raised(cluster)
    before = {"limit": "1", "db/host": "a", "gone": "g", "kept": "k"}
    made = fill(tmp_path / "made", before)
    raftctl.run(cluster, "publish", made, "/app")
    (made / "gone").unlink()
    (made / "db" / "host").chmod(0o600)
    after = {"limit": "2", "db/host": "a", "kept": "2", "new": "n"}
    leader = cluster.leader()
    published = raftctl.revision(raftctl.run(leader, "publish", CONFIRM, fill(made, after), "/app"))
    leader.kill9()
    with cluster.leader().channel(servers.PATIENCE_SECONDS) as channel:
        assert values(channel, published) == after
        kv.put(channel, b"/app/kept", b"3")  # a later change by another client, which the rollback keeps
    clock.set_wall_ahead(CONFIRM_SECONDS)
    assert wait_rolled_back(cluster.leader()) == {**before, "kept": "3"}
    with cluster.leader().channel(servers.PATIENCE_SECONDS) as channel:
        told = raftctl.run(cluster.leader(), "log", "/app")
        assert seconds_between(told, published, kv.revision(channel)) >= CONFIRM_SECONDS
    leader.start()
    assert len(set(kv.hashes(list(cluster), servers.PATIENCE_SECONDS))) == 1
    fill(made, {**before, "kept": "3"})
    (made / "new").unlink()
    (made / "db" / "host").chmod(0o644)
    assert not raftctl.run(cluster, "publish", "--dry-run", made, "/app")  # modes, too
    assert "no publication at that path awaits confirmation" in raftctl.refusal(cluster, "confirm", "/app")


@pytest.mark.parametrize("path", ["/app", "/", "/app/db/deep"])
def test_reverting_a_rollback_needs_force(node, tmp_path, pass_deadline, path):
    """Reverting it would restore the unconfirmed publication."""
    made = fill(tmp_path / "made", {"limit": "1", "db/deep/host": "a"})
    raftctl.run(node, "publish", made, "/app")
    published = raftctl.revision(raftctl.run(node, "publish", CONFIRM, fill(made, {"limit": "2", "db/deep/host": "b"}), "/app"))
    pass_deadline()
    before = wait_rolled_back(node)
    newest, *others = changes(raftctl.run(node, "log", path))
    assert newest[0] > published and newest[1].startswith("taken back for ")
    assert {who for revision, who, _, _ in others if revision < newest[0]} == {"address 127.0.0.1"}
    assert "--force to restore the publication" in raftctl.refusal(node, "revert", newest[0], path)
    with node.channel() as channel:
        assert values(channel) == before
        raftctl.run(node, "revert", "--force", newest[0], path)
        assert values(channel)["db/deep/host"] == "b"
        raftctl.run(node, "publish", CONFIRM, made, "/other")
        raftctl.run(node, "confirm")
    assert "taken back" not in raftctl.run(node, "log", "/other")


def test_the_rollback_is_on_time_after_client_and_members_are_killed(raftd, tmp_path, clock, speed):
    """Kills the shell that would have confirmed, the member that received the request, and the leader."""
    made = fill(tmp_path / "made", {"limit": "1"})
    with servers.Cluster(raftd, 5, tmp_path, clock=clock) as cluster:
        servers.wait_version_raised(cluster)
        asked, leader = cluster.followers()[0], cluster.leader()
        publish = raftctl.command(asked, "publish", CONFIRM, made, "/app")
        words = ["bash", "-c", '"$@" && read -r && "$1" confirm /app', "bash", *publish]
        begin = time.time()
        with subprocess.Popen(words, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as shell:
            published = raftctl.revision(shell.stdout.readline())
            shell.kill()
        asked.kill9()
        leader.kill9()
        # If the new leader counted from its election, half of the time would remain, which is longer than the test waits.
        clock.set_wall_ahead(CONFIRM_SECONDS / 2)
        assert is_waiting(cluster.leader())
        clock.set_wall_ahead(begin + CONFIRM_SECONDS - 2 - time.time())  # the leader checks once more before the deadline
        assert not wait_rolled_back(cluster.leader())
        with cluster.leader().channel(servers.PATIENCE_SECONDS) as channel:
            seconds = seconds_between(raftctl.run(cluster.leader(), "log", "/app"), published, kv.revision(channel))
        assert seconds >= CONFIRM_SECONDS
        speed.at_most("seconds from the deadline to the rollback", seconds - CONFIRM_SECONDS, 9)


def test_a_confirmed_publication_stays(node, tmp_path, pass_deadline):
    made, other = fill(tmp_path / "made", {"limit": "1"}), fill(tmp_path / "other", {"x": "1"})
    published = raftctl.revision(raftctl.run(node, "publish", "--confirm", f"{CONFIRM_SECONDS}s", made, "/app"))
    for path in ("/app", "/", "/app/db", "/app/db/of/x"):
        error = raftctl.refusal(node, "publish", other, path, "--max-delete=100%")
        assert error.startswith(f"/app/: revision {published} is waiting for confirmation, ")
    assert "is waiting for confirmation" in raftctl.refusal(node, "publish", made, "/app"), "though it is there already"
    raftctl.run(node, "publish", other, "/apple/app")
    assert is_waiting(node) and " is confirmed and stays\n" in raftctl.run(node, "confirm")
    raftctl.run(node, "publish", CONFIRM, other, "/other")
    pass_deadline()
    assert wait_rolled_back(node) == {"limit": "1"}


@pytest.mark.parametrize(("mode", "files"), [(0o700, {"limit": "1"}), (0o755, {})], ids=["private", "empty"])
def test_a_rollback_removes_a_new_directory(node, tmp_path, pass_deadline, mode, files):
    """This includes the key that records the directory's existence or mode. Its parent is untouched, because others may write there."""
    made = fill(tmp_path / "made", files)
    made.chmod(mode)
    raftctl.run(node, "publish", CONFIRM, made, "/app")
    pass_deadline()
    assert not wait_rolled_back(node)
    assert "event=rollback.failed" not in node.log_path.read_text()


def test_rollback_and_revert_leave_no_keys_behind(node, tmp_path, pass_deadline):
    """The timestamps of new directories are removed too. A directory that another client has written to stays, with its timestamp."""
    made = fill(tmp_path / "made", {"limit": "1", "new/a/b": "2", "old/x": "1"})
    (made / "empty").mkdir()
    with node.channel() as channel:
        for then in ({}, {"more/x/y": "1", "old/more/x": "1", "limit": "2"}):
            before = everything(channel)
            fill(made, then)
            raftctl.run(node, "publish", CONFIRM, made, "/app")
            pass_deadline()
            wait_rolled_back(node)
            assert everything(channel) == before
            published = raftctl.revision(raftctl.run(node, "publish", made, "/app"))
            raftctl.run(node, "revert", published)
            assert everything(channel) == before
            raftctl.run(node, "publish", made, "/app")
        before = everything(channel)
        raftctl.run(node, "publish", CONFIRM, fill(made, {"one/two/x": "1"}), "/app")
        kv.put(channel, b"/app/one/two/y", b"by somebody else")
        pass_deadline()
        wait_rolled_back(node)
        left = {key for key in everything(channel) if key not in before}
        assert left == {b"/app/one/two/y", b"\0attr:/app/\0one/\1", b"\0attr:/app/one/\0two/\1"}


def test_a_large_publication_is_rolled_back(node, tmp_path, pass_deadline):
    """The first rollback just fits into a transaction, and the second one is staged."""
    made = fill(tmp_path / "made", {f"{i}/x": "1" for i in range(1300)})
    raftctl.run(node, "publish", CONFIRM, made, "/app")
    pass_deadline()
    assert not wait_rolled_back(node)
    assert "event=rollback.failed" not in node.log_path.read_text()
    fill(made, {f"{i}/x": "1" for i in range(1300, 1500)})
    raftctl.run(node, "publish", CONFIRM, made, "/app")
    pass_deadline()
    assert not wait_rolled_back(node)
    assert "event=rollback.failed" not in node.log_path.read_text()


def test_confirm_needs_a_raised_cluster_version(tmp_path):
    made = fill(tmp_path / "made", {"limit": "1"})
    with member_at_version_0(tmp_path) as node:
        assert "upgrade all members" in raftctl.refusal(node, "publish", "--confirm=5m", made, "/app")
        assert raftctl.revision(raftctl.run(node, "publish", made, "/app"))


def test_permission_on_one_key_suffices_to_revert_its_changes(raftd, tmp_path):
    with servers.Node(raftd, tmp_path, flags=["--bcrypt-cost=4"]) as node:
        let_in(node, alice=APP, bob=b"/app/limit")
        root, alice, bob = (["--user", f"{name}:{name}"] for name in ("root", "alice", "bob"))
        made = fill(tmp_path / "made", {"limit": "1", "x": "1"})
        first = raftctl.revision(raftctl.run(node, "publish", made, "/app", *root))
        changed = raftctl.revision(raftctl.run(node, "publish", fill(made, {"limit": "2"}), "/app", *root))
        (made / "limit").unlink()
        removed = raftctl.revision(raftctl.run(node, "publish", made, "/app", *root))
        assert [line[0] for line in changes(raftctl.run(node, "log", "/app/limit", *bob))] == [removed, changed, first]

        def limit():
            dry = raftctl.run(node, "publish", "--dry-run", made, "/app", *root)
            assert dry in ("", "remove  /app/limit\n")
            return bool(dry)

        back = raftctl.revision(raftctl.run(node, "revert", removed, "/app/limit", *bob))
        assert limit()
        raftctl.run(node, "revert", back, "/app/limit", *bob)
        assert not limit()
        raftctl.run(node, "revert", removed, "/app", *alice)
        assert limit()
        raftctl.run(node, "revert", changed, "/app/limit", "--force", *bob)
        assert "permission denied" in raftctl.refusal(node, "revert", first, *bob)
        assert "permission denied" in raftctl.refusal(node, "revert", first, "/app/x", *bob)


def test_a_pending_publication_does_not_block_a_user_who_cannot_read_it(node, tmp_path, pass_deadline):
    """bob's publication in a subdirectory stays when the rest is rolled back."""
    let_in(node, alice=APP, bob=b"/app/db/")
    made, other = fill(tmp_path / "made", {"limit": "1", "db/host": "a"}), fill(tmp_path / "other", {"host": "b"})
    raftctl.run(node, "publish", CONFIRM, made, "/app", "--user=alice:alice")
    raftctl.run(node, "publish", other, "/app/db", "--user=bob:bob")
    pass_deadline()

    def newest():
        return [(what, path) for _, _, what, path in changes(raftctl.run(node, "log", "/app", "--user=alice:alice"))][:2]

    wait_until("the publication is taken back", lambda: newest()[0][0] == "remove")
    assert newest() == [("remove", "/app/limit"), ("change", "/app/db/host")]
    assert "event=rollback.started" in node.log_path.read_text()


def test_a_user_who_can_read_a_directory_sees_its_rollbacks(node, tmp_path, pass_deadline):
    let_in(node, alice=APP)
    alice = ["--user", "alice:alice"]
    raftctl.run(node, "publish", CONFIRM, fill(tmp_path / "made", {"limit": "1"}), "/app", *alice)
    pass_deadline()

    def newest():
        return changes(raftctl.run(node, "log", "/app", *alice))[0]

    wait_until("the publication is taken back", lambda: newest()[2] == "remove")
    assert newest()[1] == "taken back for user alice"
    assert "--force" in raftctl.refusal(node, "revert", newest()[0], "/app", *alice)


def test_a_rollback_is_limited_to_the_permissions_of_its_author(raftd, tmp_path):
    """Write permission on a directory allows scheduling a rollback in that directory only."""
    put_elsewhere = field(2, field(2, kv.put_message(b"/other/x", b"stolen")))
    put_there = field(2, field(2, kv.put_message(b"/app/x", b"his own")))
    with servers.Node(raftd, tmp_path, flags=["--bcrypt-cost=4"]) as node:
        servers.wait_version_raised([node])
        let_in(node, alice=APP, bob=b"/app/x")
        channels = {}
        for name in (b"root", b"alice", b"bob"):
            token = h2c.parse(node.call(AUTH + "Authenticate", field(1, name) + field(2, name)))[2][0].decode()
            channels[name] = node.channel(servers.PATIENCE_SECONDS)
            channels[name].metadata = {"token": token}
        for name, key in ((b"bob", PENDING + b"/app/\x001"), (b"alice", PENDING + b"/\x001"), (b"alice", PENDING + b"/other/\x001")):
            with pytest.raises(h2c.CallFailed):
                kv.put(channels[name], key, put_there)
        assert not is_waiting(channels[b"root"])
        with pytest.raises(h2c.CallFailed, match="the key is reserved"):
            kv.put(channels[b"alice"], PENDING + b"/app/\x001", put_elsewhere)
        kv.put(channels[b"alice"], PENDING + b"/app/\x001", put_there)
        members.wait_until(lambda: not is_waiting(channels[b"root"]), "the time is over")
        assert kv.get(channels[b"root"], b"/other/x") is None
        assert kv.get(channels[b"root"], b"/app/x") == b"his own"
        for channel in channels.values():
            channel.close()
