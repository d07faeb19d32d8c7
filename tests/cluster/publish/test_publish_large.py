# SPDX-License-Identifier: Apache-2.0
"""A publication that does not fit into a transaction is staged, and is still one revision. Low limits make small trees count as large."""

import bisect
import contextlib
import json
import os
import re
import shutil
import subprocess

import gateway
import h2c
import kv
import pytest
import raftctl
import relays
import servers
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
    log_in,
    values,
    wait_rolled_back,
)
from scraping import scrape
from waiting import wait_until

pass_deadline = publishing.pass_deadline  # a fixture

LIMITS = ["--max-txn-ops=8", "--max-request-bytes=10000", "--bcrypt-cost=4"]
PATIENT = ["--election-timeout=10000"]  # three members write to one disk, and a change of leader leaves a commit's outcome unknown
STAGE = b"\0stage:"
COMMIT = "/raftfs.Tree/Commit"
LEASE = "/etcdserverpb.Lease/"
STAGING_SECONDS = 60
UNAVAILABLE = 14  # a gRPC code
OLD = {f"d{i % 5}/{i}": f"old {i}" * 40 for i in range(100)}
NEW = {**{name: value.replace("old", "new") for name, value in OLD.items() if name[1] in "01"}, "more/x/y": "1"}
NEW |= {name: value for name, value in OLD.items() if name[1] == "2"}


@pytest.fixture
def node(raftd, tmp_path, clock):
    with servers.Node(raftd, tmp_path, flags=LIMITS, clock=clock) as node:
        servers.wait_version_raised([node])
        yield node


def publish(node, tmp_path, files, *options):
    shutil.rmtree(tmp_path / "made", ignore_errors=True)
    return raftctl.revision(raftctl.run(node, "publish", fill(tmp_path / "made", files), "/app", *options))


def chunks(channel):
    return [key for key in kv.scan(channel, STAGE) if not key.endswith(kv.RECORDS_END)]


def has_garbage(channel):
    """Returns the chunks or, without any, the TimeToLive response of each lease, so that a failure shows what is left."""
    keys = chunks(channel)
    leases = h2c.parse(channel.call(LEASE + "LeaseLeases", b"")).get(2, [])
    return keys or [{**h2c.parse(channel.call(LEASE + "LeaseTimeToLive", lease)), 1: None} for lease in leases]


def test_it_is_one_revision_and_can_be_reverted(node, tmp_path):
    with node.channel() as channel:
        first = publish(node, tmp_path, OLD)
        assert values(channel, first) == OLD and not values(channel, first - 1)
        before = everything(channel)
        assert len(raftctl.run(node, "publish", "--dry-run", fill(tmp_path / "dry", NEW), "/app").splitlines()) == 81
        assert kv.revision(channel) == first + 1, "only its record follows"
        second = publish(node, tmp_path, NEW)
        assert values(channel, second) == NEW and values(channel, second - 1) == OLD
        assert {revision for _, revision in kv.scan(channel, APP + b"d2/").values()} == {first}
        assert kv.version(channel, APP + b"d0/0") == 2
        assert len(raftctl.run(node, "revert", "--dry-run", second, "/app").splitlines()) == 81
        undone = raftctl.revision(raftctl.run(node, "revert", second))
        assert values(channel, undone - 1) == NEW and everything(channel) == before
        assert not has_garbage(channel)


def test_only_the_changes_are_sent(node, tmp_path):
    first = publish(node, tmp_path, OLD)
    assert publish(node, tmp_path, {**OLD, "d0/0": "new"}) == first + 3, "the first record, one chunk and the commit"
    with node.channel() as channel:
        _, chunk = kv.pages(channel, STAGE, first + 2)
        assert len(chunk) < 150


def test_a_file_above_the_limit_is_named_before_any_upload(node, tmp_path):
    made = fill(tmp_path / "made", {**OLD, "d1/huge": "1" * 20000})
    for options in ([], ["--dry-run"]):
        error = raftctl.refusal(node, "publish", made, "/app", *options)
        assert error.startswith("/app/d1/huge: the file has 20000 bytes") and "--max-request-bytes" in error
    with node.channel() as channel:
        assert kv.revision(channel) == 1 and not has_garbage(channel)


@pytest.mark.parametrize("size", [200_000, 1_000_000], ids=["within the extra bytes of a chunk", "beyond them"])
def test_the_upload_enforces_a_lowered_limit(raftd, tmp_path, size):
    with servers.Node(raftd, tmp_path, flags=["--max-request-bytes=200000"]) as node, node.channel() as channel:
        servers.wait_version_raised([node])
        made = fill(tmp_path / "made", {"a": "1", "huge": "1" * size, "z": "1"})
        for options in ([], ["--dry-run"]):
            assert raftctl.refusal(node, "publish", made, "/app", *options).startswith(f"/app/huge: the file has {size} bytes")
        assert kv.get(channel, APP + b"a") is None and not has_garbage(channel)


def test_the_largest_file_can_be_restored(raftd, tmp_path, clock, pass_deadline):
    """One file is the largest that can be published, and the other the largest that any client can write."""
    name, limit = "long/" * 100 + "file", 1572864
    with servers.Node(raftd, tmp_path, clock=clock) as node, node.channel(servers.PATIENCE_SECONDS) as channel:
        servers.wait_version_raised([node])

        def is_too_large(size):
            command = raftctl.command(node, "publish", "--dry-run", fill(tmp_path / "made", {name: "1" * size}), "/app")
            return subprocess.run(command, capture_output=True, timeout=2 * servers.PATIENCE_SECONDS, check=False).returncode != 0

        least = bisect.bisect_left(range(limit), True, limit - 1024, key=is_too_large)
        assert limit - 1024 < least < limit
        files = {name: "1" * (least - 1), "other": "2" * (limit - len(kv.put_message(APP + b"other", b"2" * 100_000)) + 100_000)}
        publish(node, tmp_path, {name: files[name]})
        kv.put(channel, APP + b"other", files["other"].encode())
        removed = publish(node, tmp_path, {name: "small"})
        raftctl.run(node, "revert", "--dry-run", removed)
        raftctl.run(node, "revert", removed)
        assert values(channel) == files
        publish(node, tmp_path, {name: "small"}, CONFIRM)
        with pytest.raises(h2c.CallFailed, match="too large"):
            kv.put(channel, APP + b"other", files["other"].encode() + b"2")
        pass_deadline()
        assert wait_rolled_back(node) == files


def test_the_rollback_needs_no_history_and_skips_later_changes(node, tmp_path, pass_deadline):
    publish(node, tmp_path, OLD)
    with node.channel() as channel:
        before = everything(channel)
        published = publish(node, tmp_path, NEW, CONFIRM)
        assert f"revision {published} is waiting for confirmation" in raftctl.refusal(node, "publish", tmp_path / "made", "/app")
        node.call("/etcdserverpb.KV/Compact", field(1, kv.put(channel, APP + b"d0/0", b"later")))
    node.kill9()
    node.start()
    pass_deadline()
    wait_rolled_back(node)
    with node.channel() as channel:
        assert everything(channel) == {**before, APP + b"d0/0": b"later"} and not has_garbage(channel)
    assert "  taken back for " in raftctl.run(node, "log", "/app", "--limit=1")


def test_a_cancelled_rollback_is_deleted(node, tmp_path):
    publish(node, tmp_path, OLD, CONFIRM)
    assert "is confirmed and stays" in raftctl.run(node, "confirm", "/app")
    with node.channel() as channel:
        assert not has_garbage(channel)
        raftctl.run(node, "revert", publish(node, tmp_path, NEW, CONFIRM), "/app")
        publish(node, tmp_path, NEW)
        assert not is_waiting(channel) and not has_garbage(channel)


@pytest.mark.parametrize("is_committed", [False, True])
@pytest.mark.parametrize(
    ("verb", "method"), [("publish", "LeaseGrant"), ("publish", "Txn"), ("confirm", "Commit")], ids=["lease", "record", "discard"]
)
def test_a_failed_write_after_the_commit_is_repeated(node, tmp_path, verb, method, is_committed):
    """The fault hits the last call of the method. A rehearsal in another directory counts the calls."""
    commands = {"publish": [fill(tmp_path / "made", OLD), CONFIRM], "confirm": []}
    with gateway.Gateway(node.client_port) as proxy:
        for name, words in commands.items():
            proxy.calls.clear()
            raftctl.run(proxy.url, name, *words, "/try")
            earlier = sum(path.endswith(method) for path in proxy.calls) - 1
            if name == verb and is_committed:
                proxy.lose_answer(method, after=earlier)
            elif name == verb:
                for after in (earlier, 0):
                    proxy.refuse(method, UNAVAILABLE, text="etcdserver: request timed out", after=after)
            command = raftctl.command(proxy.url, name, *words, "/app")
            assert not subprocess.run(command, capture_output=True, timeout=2 * servers.PATIENCE_SECONDS, check=True).stderr
    with node.channel() as channel:
        assert values(channel) == OLD and not has_garbage(channel)
    (record,) = json.loads(raftctl.run(node, "rollout", "/app", "--history", "--json"))
    assert record["live"] and "@" in record["by"]


def test_a_rollback_without_its_chunks_is_dropped(node, tmp_path, pass_deadline):
    publish(node, tmp_path, OLD, CONFIRM)
    with node.channel() as channel:
        kv.delete(channel, max(kv.scan(channel, STAGE)))
    pass_deadline()
    assert wait_rolled_back(node) == OLD
    assert "event=rollback.failed" in node.log_path.read_text()


def test_an_interrupted_publication_changes_nothing_and_expires(node, tmp_path, clock):
    """The relay stops in the middle of the upload."""
    made = fill(tmp_path / "made", OLD)
    with relays.SteppedRelay(node.client_port, tmp_path / "relay") as relay, node.channel() as channel:
        with subprocess.Popen(raftctl.command(relay, "publish", made, "/app", CONFIRM)) as process:
            while not kv.scan(channel, STAGE):
                assert relay.copy(until=lambda _, is_response: is_response)
            process.kill()
        relay.close()
        wait_until("the chunks expire", lambda: clock.advance(STAGING_SECONDS) or not has_garbage(channel))
        assert not everything(channel)


def test_the_permission_on_the_directory_suffices(node, tmp_path, pass_deadline):
    let_in(node, alice=APP, bob=b"/app/d0/")
    publish(node, tmp_path, OLD, "--user=alice:alice")
    raftctl.run(node, "revert", publish(node, tmp_path, NEW, "--user=alice:alice"), "/app", "--user=alice:alice")
    publish(node, tmp_path, NEW, CONFIRM, "--user=alice:alice")
    with log_in(node, b"root") as root, log_in(node, b"bob") as bob:
        chunk = min(chunks(root))
        for attempt in (kv.get, kv.delete, lambda channel, key: kv.put(channel, key, b"")):
            with pytest.raises(h2c.CallFailed):
                attempt(bob, chunk)
        with pytest.raises(h2c.CallFailed, match="permission denied"):
            bob.call(COMMIT, field(1, APP) + field(2, field(1, 1) + field(3, 1)))
    pass_deadline()
    wait_until("the rollback starts", lambda: "event=rollback.started" in node.log_path.read_text())
    with log_in(node, b"root") as root:  # the first token has expired
        wait_until("the rollback ends", lambda: not kv.scan(root, PENDING))
        assert values(root) == OLD and not has_garbage(root)


def test_the_quota_is_checked_before_the_upload(raftd, tmp_path):
    made = fill(tmp_path / "made", {f"{i}": "1" * 500_000 for i in range(6)})
    with servers.Node(raftd, tmp_path, flags=["--quota-backend-bytes=4000000"]) as node, node.channel() as channel:
        servers.wait_version_raised([node])
        for options in ([], ["--dry-run"]):
            assert "--quota-backend-bytes" in raftctl.refusal(node, "publish", made, "/app", *options)
        assert kv.revision(channel) == 1


@pytest.mark.full
def test_concurrent_writes_are_never_mixed_in(node, tmp_path):
    files = {f"{i:03}": "same" for i in range(100)}
    with node.channel(servers.PATIENCE_SECONDS) as channel:
        for i in range(20):
            with disturbance(node, range(20 * i, 20 * i + 20)):
                published = publish(node, tmp_path, {**files, "000": str(i)})
            assert values(channel, published) == {**files, "000": str(i)}
        assert not has_garbage(channel)


@pytest.mark.full
def test_members_agree_after_a_restart_and_a_failover(raftd, tmp_path, clock):
    old, new = (
        {f"{i % 100}/{i}": f"{word} {i}" * 20 for i in numbers} for word, numbers in (("a", range(20000)), ("b", range(5000, 25000)))
    )
    with servers.Cluster(raftd, 3, tmp_path, ["--memtable-bytes=1048576"], clock=clock) as cluster:
        servers.wait_version_raised(cluster)
        leader, follower = cluster.leader(), cluster.followers()[0]
        publish(follower, tmp_path, old)
        follower.kill9()
        publish(leader, tmp_path, new, CONFIRM)
        follower.start()
        leader.kill9()
        clock.set_wall_ahead(2 * CONFIRM_SECONDS)
        assert wait_rolled_back(cluster.leader()) == old
        leader.start()
        assert len(set(kv.hashes(list(cluster), servers.PATIENCE_SECONDS))) == 1


@pytest.mark.full
def test_a_watch_without_fragments_is_cancelled_by_a_huge_revision(raftd, tmp_path):
    """The client is told that the revision is compacted, so it reads the keys again."""
    made = fill(tmp_path / "made", {})
    (made / "0").write_bytes(os.urandom(1 << 20))
    for i in range(1, 280):
        os.link(made / "0", made / f"{i}")
    with contextlib.ExitStack() as stack:
        node = stack.enter_context(servers.Node(raftd, tmp_path))
        servers.wait_version_raised([node])
        watch = stack.enter_context(node.channel(servers.PATIENCE_SECONDS))
        watch.open(kv.WATCH, field(1, field(1, APP) + field(2, kv.prefix_end(APP))))
        assert watch.message()[3]
        published = raftctl.revision(raftctl.run(node, "publish", made, "/app"))
        response = watch.message()
        assert response[4] and response[5] == [published + 1] and 11 not in response


def report(channel, host=b"web1", **fields):
    """Writes the report of a host that has seen the current revision."""
    seen = kv.revision(channel) + 1  # includes the report itself
    kv.put(channel, b"rollout:/app//" + host, json.dumps({"format": 3, "revision": seen, "seen": seen, **fields}).encode())


def wait_polled(node):
    """Waits until publish --wait has read the reports several times."""

    def reads():
        return sum(scrape(node.client_port).all("grpc_server_handled_total", grpc_service="etcdserverpb.KV"))

    goal = reads() + 3
    wait_until("raftctl has read the reports again", lambda: reads() >= goal)


def without_slow_hosts(stream):
    """Yields the lines of a fast machine. On a slow one, publish also names a host that has not answered."""
    last = None
    for line in stream:
        text, names_host, _ = line.rstrip("\n").partition(", no answer from ")
        if not names_host or text != last:
            yield text
        last = text


def test_wait_logs_one_line_for_each_change_of_the_counts(node, tmp_path):
    with node.channel() as channel:
        for host in (b"web1", b"web2", b"web3"):
            kv.put(channel, b"rollout:/app//" + host + b"/alive", b"")
            report(channel, host)
        command = raftctl.command(node, "publish", fill(tmp_path / "new", NEW), "/app", "--wait")
        with subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.PIPE, text=True) as process:
            try:
                lines = without_slow_hosts(process.stderr)
                assert next(lines).startswith("note: without a health command")
                assert next(lines) == "waiting: applied on 0 of 3 hosts"
                wait_polled(node)
                report(channel, b"web1")
                assert next(lines) == "waiting: applied on 1 of 3 hosts"
                report(channel, b"web2", modified=kv.revision(channel), error="modified on the host: limit")
                assert next(lines).startswith("not covered: host web2")
                assert next(lines) == "waiting: applied on 1 of 3 hosts, 1 modified"
            finally:
                process.kill()


@pytest.mark.parametrize("options", [[], [CONFIRM]], ids=["plain", "confirm"])
def test_wait_rolls_back_what_a_host_rejects(node, tmp_path, options):
    """The test writes the reports of the host. Both streams go to one pipe, as in a CI log."""
    publish(node, tmp_path, OLD)
    made = fill(tmp_path / "new", NEW)
    assert "no running host" in raftctl.refusal(node, "publish", made, "/app", "--wait")
    with node.channel() as channel:
        kv.put(channel, b"rollout:/app//web1/alive", b"")
        report(channel)
        assert raftctl.run(node, "publish", tmp_path / "made", "/app", "--wait").endswith(": applied on 1 host\n")
        command = raftctl.command(node, "publish", made, "/app", "--wait", *options)
        with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True) as process:
            lines = (line for line in process.stdout if not line.startswith(("waiting", "note: ")))
            report(channel, rejected=raftctl.revision(next(lines)), error="bad syntax")
            undone = raftctl.revision(next(lines))
            report(channel)
            (error,) = lines
        assert process.returncode == 1 and re.search(f"web1.*bad syntax.*; rolled back in revision {undone}, and the hosts are back", error), error
        assert values(channel) == OLD and not is_waiting(channel) and not has_garbage(channel)


@pytest.mark.full
@pytest.mark.parametrize(("files", "file_bytes"), [(100_000, 100), (1024, 1 << 20)], ids=["100000 files", "1 GiB"])
def test_the_promised_sizes_are_published_and_reverted(raftd, disk_path, files, file_bytes):
    made = fill(disk_path / "made", {})
    for i in range(files):
        if i < 10:
            (made / f"{i}").write_bytes(os.urandom(file_bytes))
        else:
            os.link(made / f"{i % 10}", made / f"{i}")
    with servers.Cluster(raftd, 3, disk_path, PATIENT) as cluster:
        servers.wait_version_raised(cluster)
        output = raftctl.run(cluster, "publish", made, "/app", CONFIRM)
        assert f": {files} changes" in output
        assert not raftctl.run(cluster, "diff", "--brief", made, "/app")
        raftctl.run(cluster, "revert", raftctl.revision(output), "/app")
        raftctl.run(cluster, "confirm", "/app")
        with cluster.leader().channel(servers.PATIENCE_SECONDS) as channel:
            assert not everything(channel) and not has_garbage(channel)
