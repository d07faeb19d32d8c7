# SPDX-License-Identifier: Apache-2.0
"""raftctl sync keeps a directory equal to a tree of the store, and raftctl rollout shows how far each host is."""

import contextlib
import os
import pathlib
import re
import shutil
import signal
import stat
import subprocess
import tempfile

import bulk
import kv
import programs
import pytest
import raftctl
import servers
import syncing
import tiers
from admin import Admin
from conftest import restore, CHECK, COUNT_RELOADS, once, put, refusal, wait_states
from h2c import CallFailed, field, parse
from syncing import describe, fill, states, texts
from waiting import wait_until

AUTH = "/etcdserverpb.Auth/"


# ---- one run ----


def test_files_modes_and_links_arrive_and_one_change_fetches_one_file(node, tmp_path):
    source, copy = fill(tmp_path / "source", {"limit": "1", "db/host": "a", "db-2": "", ".watch": "w", "bin/run": "x"}), tmp_path / "copy"
    (source / "bin/run").chmod(0o755)
    (source / "db").chmod(0o700)
    (source / "empty").mkdir()
    (source / "link").symlink_to("db/host")
    revision = raftctl.revision(raftctl.run(node, "publish", source, "/app"))
    assert once(node, copy) == f"revision {revision}: applied, 6 files fetched\n"
    assert describe(copy) == describe(source)
    assert once(node, f"{copy}/") == f"revision {revision}: nothing to change\n"

    mtime = (copy / "db/host").stat().st_mtime_ns
    (source / "limit").write_text("2")
    shutil.rmtree(source / "bin")
    raftctl.run(node, "publish", source, "/app")
    assert once(node, copy).endswith(" 1 file fetched\n")
    assert describe(copy) == describe(source) and (copy / "db/host").stat().st_mtime_ns == mtime

    (copy / "limit").write_text("edited")
    (copy / "link").unlink()
    assert once(node, copy).endswith(" 2 files fetched\n")
    assert describe(copy) == describe(source)
    assert not syncing.hosts(node)


def test_no_name_or_link_leads_outside_the_directory_or_runs_a_command(node, tmp_path):
    home, outside = fill(tmp_path / "home", {}), fill(tmp_path / "outside", {"kept": "1"})
    source = fill(tmp_path / "source", {"grep": f"#!/bin/sh\ntouch {outside}/ran\n"})
    (source / "grep").chmod(0o755)
    for name in ("link", "later"):
        (source / name).symlink_to(outside)
    raftctl.run(node, "publish", source, "/app")
    once(node, home / "app")
    names = {b"../up": "%2E%2E/up", b"./here": "%2E/here", b"/root": "%empty/root", b"nul\0": "nul%00", b"link/kept": "link/kept"}
    names |= {name.encode(): name for name in ("$(touch ran)", "-rf", "new\nline", "later/kept")}
    with node.channel() as channel:
        kv.delete(channel, b"/app/later")
        for name in [*names, b"n" * 300, b"marker/"]:
            kv.put(channel, b"/app/" + name, b"2")
    path = {"PATH": f".::{os.environ['PATH']}"}
    raftctl.run(node, "sync", "/app", home / "app", "--once", "--check=grep -q 2 link/kept", environment=path)
    found = describe(home / "app")
    assert all(found[name][1] == b"2" for name in [*names.values(), "marker/%empty"])
    assert found["link/%value"][1] == str(outside) and any(name.startswith("%long-") for name in found)
    assert texts(outside) == {"kept": "1"} and sorted(os.listdir(home)) == [".app.sync", "app"]

    put(node, b"/app/" + b"d/" * 200 + b"x", b"")
    assert "more than 128 levels" in refusal(node, home / "app")
    assert describe(home / "app") == found


def test_foreign_content_is_replaced_only_with_force(node, publish, tmp_path):
    publish({"limit": "1"})
    copy = fill(tmp_path / "copy", {"mine": "precious"})
    assert f"{copy}/mine was not created by raftctl sync" in refusal(node, copy)
    assert "--force" in raftctl.refusal(node, "sync", "/app", copy)
    assert texts(copy) == {"mine": "precious"} and not (tmp_path / ".copy.sync").exists()
    once(node, copy, "--force")
    assert texts(copy) == {"limit": "1"} and texts(tmp_path / ".copy.sync/original") == {"mine": "precious"}

    (copy / "notes").write_text("later")
    publish({"limit": "2"})
    assert "notes was not created" in refusal(node, copy)
    (copy / "notes").unlink()
    once(node, copy)
    (tmp_path / ".copy.sync/manifest").write_bytes(b"\xff corrupt")
    assert "limit was not created" in refusal(node, copy)
    once(node, copy, "--force")
    assert texts(tmp_path / ".copy.sync/original.2") == {"limit": "2"}
    once(node, fill(tmp_path / "empty", {}))


def test_bad_arguments_are_explained(node, tmp_path):
    (tmp_path / "link").symlink_to(fill(tmp_path / "real", {}))
    assert "is not a directory in the store" in refusal(node, tmp_path / "copy")
    assert "is a file or a symbolic link" in refusal(node, tmp_path / "link")
    assert "the parent of DIR" in refusal(node, tmp_path / "no/copy")
    assert "give its name" in refusal(node, tmp_path / "real/..", status=2)
    assert "without a slash" in refusal(node, tmp_path / "copy", "--name=a/b", status=2)
    for words in (["/app"], ["/app", ""], ["", tmp_path / "copy"]):
        assert "for example: raftctl sync /app /etc/app" in raftctl.refusal(node, "sync", *words, status=2)
    for words in (["rollout"], ["publish", tmp_path / "real"]):
        assert "needs --wait" in raftctl.refusal(node, *words, "/app", "--wait-timeout=5m", status=2)
    assert "--endpoints" in raftctl.refusal("ftp://127.0.0.1:1", "sync", "/app", tmp_path / "copy", status=2)
    assert not (tmp_path / "copy").exists()


def test_a_failed_check_or_reload_keeps_the_old_version(node, publish, tmp_path):
    copy, reloads = tmp_path / "copy", tmp_path / "reloads"
    publish({"limit": "1"})
    once(node, copy, "--check=test $PWD = $RAFTFS_DIR && touch litter")
    publish({"limit": "broken \x1b[0m"})
    assert refusal(node, copy, CHECK).endswith("was not applied: check failed with exit status 1: broken \\033[0m")
    assert "did not finish within --exec-timeout" in refusal(node, copy, "--check=sleep 1000", "--exec-timeout=1ms")
    assert "the check changed or removed limit" in refusal(node, copy, "--check=echo >> limit")
    told = refusal(node, copy, "--check=env | grep ETCDCTL_PASS; exit 7", "--user=u", environment={"ETCDCTL_PASSWORD": "secret"})
    assert told.endswith("exit status 7")
    assert "reload failed" in refusal(node, copy, f"--reload=cut -c1 $RAFTFS_DIR/limit >> {reloads}; ! grep -q broken $RAFTFS_DIR/limit")
    assert texts(copy) == {"limit": "1"} and reloads.read_text() == "b\n1\n"


def test_a_crash_before_the_reload_is_made_up_for(node, publish, tmp_path):
    copy, reloads = tmp_path / "copy", tmp_path / "reloads"
    publish({"old": "1"})
    once(node, copy)
    publish({"new": "2"})
    killed = subprocess.run(raftctl.command(node, "sync", "/app", copy, "--once", "--reload=kill -9 $PPID"), check=False)
    assert killed.returncode == -signal.SIGKILL
    for _ in range(2):
        assert "nothing to change" in once(node, copy, f"--reload=echo >> {reloads}")
        assert reloads.read_text() == "\n"


@pytest.mark.skipif(os.geteuid() != 0, reason="needs root")
def test_an_unprivileged_user_syncs_a_read_only_tree(node, tmp_path):
    source = fill(tmp_path / "source", {"locked/key": "1"})
    with tempfile.TemporaryDirectory() as name:
        home = pathlib.Path(name)
        os.chown(home, 65534, 65534)
        command = [programs.copy_for_all(raftctl.find(), home), *raftctl.command(node, "sync", "/app", home / "app", "--once")[1:]]
        for text in "123":
            (source / "locked/key").write_text(text)
            (source / "locked/key").chmod(0o400)
            (source / "locked").chmod(0o500)
            raftctl.run(node, "publish", source, "/app")
            subprocess.run(command, user=65534, group=65534, extra_groups=[], check=True)
        assert describe(home / "app")["locked/key"] == (stat.S_IFREG | 0o400, b"3")
        assert "belongs to another user" in refusal(node, home / "app")


def test_a_tree_of_many_files(node, tmp_path):
    count = tiers.size(4200, 100_000)  # more than one page of the listing
    bulk.load(node, ((b"/app/%d/%d" % (i % 100, i), b"%d" % i) for i in range(count)))
    assert once(node, tmp_path / "copy").endswith(f" {count} files fetched\n")
    put(node, b"/app/7/7", b"changed")
    assert once(node, tmp_path / "copy").endswith(" 1 file fetched\n")
    assert sum(len(files) for _, _, files in os.walk(tmp_path / "copy")) == count
    assert (tmp_path / "copy/7/7").read_text() == "changed" and (tmp_path / "copy/7/107").read_text() == "107"


@pytest.mark.full
def test_a_gibibyte_in_files_of_the_largest_size(raftd, disk_path, tmp_path):
    value = os.urandom((15 << 20) - 4096)
    with servers.Node(raftd, disk_path, flags=[f"--max-request-bytes={15 << 20}"]) as node:
        for i in range(69):
            (fill(tmp_path / "source", {}) / "file").write_bytes(b"%d" % i + value)
            raftctl.run(node, "publish", tmp_path / "source", f"/app/{i}")
        assert once(node, disk_path / "copy").endswith(" 69 files fetched\n")
    assert all((disk_path / f"copy/{i}/file").read_bytes() == b"%d" % i + value for i in range(69))


# ---- following ----


def failed_wait(store, *options):
    """Returns the messages of a rollout --wait that must fail, without its progress."""
    done = subprocess.run(raftctl.command(store, "rollout", "/app", "--wait", *options), capture_output=True, text=True, check=False)
    assert done.returncode == 1 and not done.stdout, done
    return re.sub(r"(?m)^waiting: .*\n", "", done.stderr)


@pytest.mark.parametrize(
    ("option", "way"),
    [("--wait", "or omit --wait"), ("--waves=1", "without --waves"), ("--check-only", "or start raftctl sync /apq DIR")],
)
def test_the_advice_for_a_mistyped_path_fits_the_option(node, tmp_path, option, way):
    message = raftctl.refusal(node, "publish", fill(tmp_path / "source", {"limit": "1"}), "/apq", option)
    assert message.startswith("no running host syncs /apq") and "check PATH" in message and message.endswith(way), message


def test_hosts_report_what_they_apply_and_reject(node, publish, start):
    assert "no running host syncs /app" in raftctl.refusal(node, "rollout", "/app", "--wait")
    strict, lax = start(node, "strict", CHECK, COUNT_RELOADS), start(node, "lax")
    wait_states(node, {"strict": "rejected", "lax": "rejected"})  # /app does not exist yet
    good = publish({"limit": "1", "extra": "1"})
    assert raftctl.run(node, "rollout", "/app", "--wait").endswith(": applied on 2 hosts\n")
    assert texts(strict.dir) == texts(lax.dir) == {"limit": "1", "extra": "1"}
    assert "another raftctl sync is running" in refusal(node, lax.dir)

    bad = publish({"limit": "broken", "extra": "1"})
    assert re.fullmatch(r"raftctl: host strict rejected revision \d+: check failed with exit status 1: broken; the .*\n", failed_wait(node))
    wait_states(node, {"strict": "rejected", "lax": "applied"})
    assert {name: row["revision"] for name, row in syncing.hosts(node).items()} == {"strict": good, "lax": bad}
    assert re.search(rf"^strict +rejected +{good} .* {strict.dir} +check failed", raftctl.run(node, "rollout", "/app"), re.M)

    raftctl.run(node, "revert", bad, "/app")
    raftctl.run(node, "rollout", "/app", "--wait")
    assert (strict.home / "reloads").read_text() == f"{good}\n"  # its files did not change

    lax.process.send_signal(signal.SIGSTOP)
    with node.channel() as channel:
        kv.delete(channel, b"/app/extra")  # raises no mod revision
    wait_states(node, {"strict": "applied", "lax": "pending"})
    late = failed_wait(node, "--wait-timeout=1ms")
    assert "did not answer within --wait-timeout" in late and "stays published" in late
    lax.process.send_signal(signal.SIGCONT)
    lax.wait_for({"limit": "1"})


def test_a_change_of_a_mode_alone_is_followed(node, publish, start, tmp_path):
    publish({"limit": "1"})
    host = start(node, "host")
    for path, mode in (("limit", 0o600), ("limit", 0o640), (".", 0o700), (".", 0o750)):
        (tmp_path / "source" / path).chmod(mode)
        raftctl.run(node, "publish", tmp_path / "source", "/app", *["--chmod=Dgo-rx"] * (mode == 0o700))
        wait_until("the mode arrives", lambda: describe(host.dir) == describe(tmp_path / "source"))


def test_a_tree_is_not_synced_before_it_has_settled(node, publish, start):
    publish({"limit": "1"})
    waiting, eager = start(node, "waiting", "--settle=1h"), start(node, "eager")
    short = start(node, "short", "--settle=10ms")
    for text in "23":
        publish({"limit": text})
        eager.wait_for({"limit": text})
        short.wait_for({"limit": text})
    assert texts(waiting.dir) in ({}, {"limit": "1"})


def test_a_host_that_disappears_stays_listed_until_it_is_forgotten(raftd, start, tmp_path, clock):
    with servers.Node(raftd, tmp_path, clock=clock) as node:
        put(node, b"/app/limit", b"1")
        gone = [start(node, "gone"), start(node, "gone-too"), start(node, "pod", "--ephemeral")]
        start(node, "silent", "--report=false").wait_for({"limit": "1"})
        wait_states(node, dict.fromkeys(["gone", "gone-too", "pod"], "applied"))
        for host in gone:
            host.close()
            assert host.process.returncode == 0
        wait_until("the leases expire", lambda: clock.advance(100) or states(node) == {"gone": "missing", "gone-too": "missing"})
        start(node, "here")
        wait_until("it has reported", lambda: "here" in states(node))
        incomplete = failed_wait(node)
        assert incomplete.startswith("not covered: host gone is missing") and "only 1 of 3 hosts" in incomplete
        assert "no host named" in raftctl.refusal(node, "rollout", "/app", "--forget=typo")
        assert raftctl.run(node, "rollout", "/app", "--forget=gone") == "gone: forgotten\n"
        assert raftctl.run(node, "rollout", "/app", "--forget-missing") == "gone-too: forgotten\n"
        assert raftctl.run(node, "rollout", "/app", "--wait").endswith(": applied on 1 host\n")


def lease_of_host(node):
    with node.channel() as channel:
        return next((parse(pair)[6][0] for pair in kv.pages(channel, b"rollout:/app//host/alive")), None)


def test_a_host_whose_lease_has_ended_reports_again(node, publish, start):
    publish({"limit": "1"})
    start(node, "host", "--ttl=1s")
    first = wait_until("it has a lease", lambda: lease_of_host(node))
    with contextlib.suppress(CallFailed):  # on a slow machine, it has expired
        node.call("/etcdserverpb.Lease/LeaseRevoke", field(1, first))
    wait_until("it has another lease", lambda: lease_of_host(node) not in (None, first))


@pytest.mark.real_clock
def test_the_lease_outlasts_a_long_check(node, publish, start):
    publish({"seconds": "0"})
    start(node, "host", "--ttl=3s", "--check=sleep $(cat seconds)")
    first = wait_until("it has a lease", lambda: lease_of_host(node))
    publish({"seconds": "7"})
    raftctl.run(node, "rollout", "/app", "--wait")
    assert lease_of_host(node) == first


@pytest.mark.full
def test_a_host_leaves_a_member_that_has_no_quorum(split_cluster, start):
    lonely, other, _ = split_cluster.nodes
    put(other, b"/app/limit", b"1")
    host = start(f"{lonely.client_url},{other.client_url}", "host")
    host.wait_for({"limit": "1"})
    lonely.host.cut()
    host.wait_logged("event=sync.store_failed")
    other.wait_ready()
    put(other, b"/app/limit", b"2")
    host.wait_for({"limit": "2"})


def test_reports_are_untrusted_and_a_shared_name_is_noticed(node, publish, start, tmp_path):
    publish({"limit": "1"})
    twins = [start(node, "one"), start(node, "two", "--name=one")]
    for text in "23":
        publish({"limit": text})
        for twin in twins:
            twin.wait_for({"limit": text})
    wait_until("one of them warns", lambda: any("event=sync.name_shared" in twin.log() for twin in twins))
    put(node, b"rollout:/app//junk", b"[")
    put(node, b"rollout:/app//\x1b[2J", b'{"seen": 999999, "time": 99999999999999999999, "dir": 1, "error": "\\u001b[2J"}')
    assert states(node)["junk"] == "missing"
    assert "\x1b" not in raftctl.run(node, "rollout", "/app") + failed_wait(node)


def test_users_of_one_prefix_publish_and_sync_many_files_with_modes(raftd, tmp_path):
    source = fill(tmp_path / "source", {f"script{i}": "" for i in range(40)})  # their attributes fill several pages of a listing
    for path in source.iterdir():
        path.chmod(0o750)
    with servers.Node(raftd, tmp_path, flags=["--bcrypt-cost=4"]) as node:
        for name, *rights in ("root", "--admin"), ("writer", "/app"), ("reader", "/app", "--read-only"):
            Admin(node)("user", "add", name, *rights, stdin=b"secret")
        node.call(AUTH + "AuthEnable")
        raftctl.run(node, "publish", source, "/app", "--user=writer:secret")
        assert "nothing to change" in raftctl.run(node, "publish", source, "/app", "--user=writer:secret")
        once(node, tmp_path / "copy", "--user=reader:secret")
        assert describe(tmp_path / "copy") == describe(source)


def test_a_read_only_user_syncs_and_reports_once_it_may(raftd, start, tmp_path):
    def grant(kind, prefix):
        node.call(AUTH + "RoleGrantPermission", field(1, b"web") + field(2, field(1, kind) + field(2, prefix) + field(3, kv.prefix_end(prefix))))

    with servers.Node(raftd, tmp_path, flags=["--bcrypt-cost=4"]) as node:
        root, web = "--user=root:root", "--user=web:web"
        node.call(AUTH + "RoleAdd", field(1, b"web"))
        for name in (b"root", b"web"):
            node.call(AUTH + "UserAdd", field(1, name) + field(2, name))
            node.call(AUTH + "UserGrantRole", field(1, name) + field(2, name))
        grant(0, b"/app/")
        put(node, b"/app/limit", b"1")
        node.call(AUTH + "AuthEnable")
        host = start(node, "host", web)
        host.wait_for({"limit": "1"})
        host.wait_logged("etcdctl role grant-permission ROLE --prefix readwrite rollout:/app/")
        assert "grant-permission" in raftctl.refusal(node, "rollout", "/app", web)
        assert "authentication failed" in raftctl.refusal(node, "sync", "/app", tmp_path / "copy", "--user=web:wrong")
        assert "permission denied" in raftctl.refusal(node, "sync", "/other", tmp_path / "copy", "--once", web)

        node.metadata = {"token": parse(node.call(AUTH + "Authenticate", field(1, b"root") + field(2, b"root")))[2][0].decode()}
        grant(2, b"rollout:/app/")
        raftctl.run(node, "publish", fill(tmp_path / "source", {"limit": "2"}), "/app", root)
        wait_states(node, {"host": "applied"}, web)


@pytest.mark.full
def test_a_report_from_a_backup_is_no_success(node, publish, start, tmp_path):
    publish({"limit": "1"})
    host = start(node, "host")
    wait_states(node, {"host": "applied"})
    raftctl.run(node, "snapshot", "save", tmp_path / "backup")
    publish({"limit": "2"})
    host.wait_for({"limit": "2"})
    host.kill9()
    node.kill9()
    restore(node, tmp_path / "backup")
    assert states(node) == {"host": "pending"}
    host.start()
    raftctl.run(node, "rollout", "/app", "--wait")
    assert texts(host.dir) == {"limit": "1"}


def test_it_resumes_after_an_outage_a_compaction_and_a_restore(node, publish, start, tmp_path):
    """The restored store reaches the same revision with another value before the host sees it."""
    publish({"limit": "1", "same": "1"})
    raftctl.run(node, "snapshot", "save", tmp_path / "backup")
    revision = put(node, b"/app/limit", b"2")
    host = start(node, "host", "--report=false")
    host.wait_for({"limit": "2", "same": "1"})
    node.kill9()
    host.wait_logged("event=sync.store_failed")
    assert texts(host.dir) == {"limit": "2", "same": "1"}

    host.process.send_signal(signal.SIGSTOP)
    restore(node, tmp_path / "backup")
    assert put(node, b"/app/limit", b"3") == revision
    node.call("/etcdserverpb.KV/Compact", field(1, put(node, b"/other", b"")))
    host.process.send_signal(signal.SIGCONT)
    host.wait_for({"limit": "3", "same": "1"})
    put(node, b"/app/limit", b"4")
    host.wait_for({"limit": "4", "same": "1"})


@pytest.mark.full
def test_it_works_with_etcd(start, tmp_path):
    with servers.Node(programs.peer("etcd-3.7.1"), tmp_path) as etcd:
        put(etcd, b"/app/dir/", b"")
        put(etcd, b"/app/marker/", b"value")
        host = start(etcd, "host", "--ttl=2s")
        host.wait_for({"marker/%empty": "value"})
        source = fill(tmp_path / "source", {"limit": "1"})
        (source / "link").symlink_to("limit")
        raftctl.run(etcd, "publish", source, "/app", "--max-delete=100%")
        wait_states(etcd, {"host": "applied"})
        assert describe(host.dir) == describe(source)
