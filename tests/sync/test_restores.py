# SPDX-License-Identifier: Apache-2.0
"""Hosts and publishers across a restore. tests/guide/test_backup.py runs init --from itself."""

import contextlib
import os
import pathlib
import re
import signal
import subprocess

import kv
import programs
import pytest
import raftctl
import servers
import syncing
import tiers
from admin import Admin
from conftest import CHECK, put, restore, wait_states
from h2c import CallFailed, field, parse
from syncing import fill
from waiting import wait_until

RECORD = '--reload=cat "$RAFTFS_DIR/limit" >> loaded'
RENDER = '--render=cp limit "$RAFTFS_OUTPUT"'
ROOT, READER = "--user=root:secret", "--user=reader:secret"
ONE, TWO, THREE = ({"limit": text} for text in "123")


def loaded(host):
    return (host.home / "loaded").read_text()


def log_in(node, user):
    """Returns the cluster's ID, or None after a failure."""
    with contextlib.suppress(CallFailed):
        answer = parse(node.call("/etcdserverpb.Auth/Authenticate", field(1, user) + field(2, b"secret")))
        node.metadata = {"token": answer[2][0].decode()}
        return parse(answer[1][0])[1][0]


@pytest.fixture
def node(raftd, tmp_path):
    with servers.Node(raftd, tmp_path, flags=["--bcrypt-cost=4"]) as node:
        yield node


@pytest.fixture
def save(node, tmp_path):
    return lambda *options: raftctl.run(node, "snapshot", "save", tmp_path / "backup", *options)


@pytest.fixture
def restored(node, tmp_path):
    """Restores the store. The processes see it only after the block."""

    @contextlib.contextmanager
    def run(*processes):
        for process in processes:
            process.send_signal(signal.SIGSTOP)
        try:
            node.kill9()
            restore(node, tmp_path / "backup", wait=False)
            wait_until("the store is up", lambda: node.is_ready() or log_in(node, b"root"))
            yield
        finally:
            for process in processes:
                process.send_signal(signal.SIGCONT)

    return run


@pytest.fixture
def publisher(node, tmp_path):
    """Starts publish, and returns the process once it has printed a line with this text."""
    with contextlib.ExitStack() as stack:

        def run(files, text, *options):
            command = raftctl.command(node, "publish", fill(tmp_path / "next", files), "/app", *options)
            process = stack.enter_context(subprocess.Popen(command, stderr=subprocess.PIPE, text=True))
            stack.callback(process.kill)
            assert any(text in line for line in process.stderr)
            return process

        yield run


# ---- the lost history ----


@pytest.mark.parametrize("is_same_id", [False, True])
def test_a_waiting_publisher_neither_succeeds_nor_rolls_back(node, publish, start, save, restored, publisher, is_same_id):
    publish(ONE)
    host = start(node, "a", "--reload=test ! -e gate || cat gate")
    wait_states(node, {"a": "applied"})
    save()
    if is_same_id:  # a second restore of one backup
        with restored(host.process):
            pass
        wait_states(node, {"a": "applied"})
    for _ in range(10):  # the host's reports alone do not bring the restored store this far
        put(node, b"/other", b"")
    os.mkfifo(host.home / "gate")
    waiting = publisher(TWO, "waiting: applied on 0", "--wait")
    with (host.home / "gate").open("w"):
        (host.home / "gate").unlink()
        waiting.send_signal(signal.SIGSTOP)
    with restored(waiting):
        for _ in range(0 if is_same_id else 30):
            put(node, b"/other", b"")
        if not is_same_id:
            wait_states(node, {"a": "applied"})
    assert "the store was restored" in waiting.stderr.read() and waiting.wait() == 1
    assert raftctl.run(node, "get", "/app/limit") == "1"
    host.wait_for(ONE)


def test_a_restore_ends_the_waves_that_are_in_the_backup(node, publish, start, save, restored, publisher):
    publish(ONE)
    host = start(node, "a", RECORD)
    wait_states(node, {"a": "applied"})
    soaking = publisher(TWO, "soaking, ", "--waves=1,100%", "--soak=1d", "--hold=1h")
    save()
    with restored(host.process, soaking):
        pass
    wait_states(node, {"a": "applied"})
    assert "the store was restored" in soaking.stderr.read() and soaking.wait() == 1
    assert loaded(host) == "121" and syncing.hosts(node)["a"]["wave"] is None


def test_a_host_claims_no_revision_of_the_lost_history(node, publish, start, save, restored):
    publish({"limit": "broken"})
    save()
    publish(TWO)
    host = start(node, "a", CHECK)
    wait_states(node, {"a": "applied"})
    publish(THREE, "--confirm=1h", "--wait")
    with restored(host.process):
        for _ in range(20):
            put(node, b"/other", b"")
    wait_states(node, {"a": "rejected"})
    assert (syncing.texts(host.dir), syncing.hosts(node)["a"]["revision"]) == (TWO, None)
    assert not (host.state / "trial").exists()


# ---- hosts that keep their files ----


@pytest.fixture
def users(node, publish, save):
    """Makes a backup with the version ONE, a reader and authentication, and then publishes TWO."""
    for name, *rights in ("root", "--admin"), ("reader", "/app", "--read-only"):
        Admin(node)("user", "add", name, *rights, stdin=b"secret")
    publish(ONE)
    node.call("/etcdserverpb.Auth/AuthEnable")
    save(ROOT)
    publish(TWO, ROOT)


def create_keep_lease(node, user=b"root"):
    lease = log_in(node, user) >> 1
    node.call("/etcdserverpb.Lease/LeaseGrant", field(1, 3600) + field(2, lease))
    key = b"\0lease:keep-host-files"
    is_absent = field(2, 1) + field(3, key) + b"\x28\0"  # create_revision = 0
    node.call(kv.TXN, field(1, is_absent) + field(2, field(2, kv.put_message(key, b"") + field(3, lease))))


@pytest.mark.usefixtures("users")
@pytest.mark.parametrize("mode", tiers.variants(["--repair", "--in-place", RENDER], ["--repair"]))
def test_hosts_keep_their_files_until_the_next_publication(node, publish, start, restored, tmp_path, mode):
    running, stopped = (start(node, name, READER, RECORD, CHECK, "--health=! grep sick app/limit", mode) for name in ("running", "stopped"))
    wait_states(node, {"running": "applied", "stopped": "applied"}, ROOT)
    stopped.kill9()
    with restored(running.process):
        create_keep_lease(node)
    assert "keeps its files" in raftctl.run(node, "sync", "/app", stopped.dir, "--once", READER, *[mode] * (mode != "--repair"))
    stopped.start()
    new = start(node, "new", READER, RECORD, mode)
    states = {"running": "rejected", "stopped": "rejected", "new": "applied"}
    wait_states(node, states, ROOT)
    assert "keeps its files" in syncing.hosts(node, ROOT)["running"]["error"]

    words = "publish", fill(tmp_path / "next", {"limit": "sick"}), "/app", "--waves=1,100%", "--soak=0s", "--canary=running", ROOT
    done = subprocess.run(raftctl.command(node, *words), capture_output=True, text=True, check=False)
    assert "back on the proven version" in done.stderr
    wait_states(node, states, ROOT)
    publish(THREE, "--wait", ROOT)
    assert [loaded(host) for host in (running, stopped, new)] == ["2sick23", "23", "13"]


@pytest.mark.usefixtures("users")
def test_an_open_editor_does_not_load_the_backup(node, start, restored):
    host = start(node, "a", READER, RECORD)
    wait_states(node, {"a": "applied"}, ROOT)
    with restored(host.process):
        create_keep_lease(node)
    for words in ("put", "/app/.limit.swp", "open"), ("rm", "/app/.limit.swp"):
        raftctl.run(node, *words, ROOT)
        wait_states(node, {"a": "rejected"}, ROOT)
    raftctl.run(node, "put", "/app/limit", "3", ROOT)
    wait_states(node, {"a": "applied"}, ROOT)
    assert loaded(host) == "23"


@pytest.mark.usefixtures("users")
def test_the_lease_leaves_equal_files_alone_and_its_end_loads_the_backup(node, publish, start, restored):
    equal, newer = (start(node, name, READER, RECORD) for name in ("equal", "newer"))
    wait_states(node, {"equal": "applied", "newer": "applied"}, ROOT)
    newer.kill9()
    publish(ONE, ROOT)
    equal.wait_for(ONE)
    with restored(equal.process):
        create_keep_lease(node)
    newer.start()
    wait_states(node, {"equal": "applied", "newer": "rejected"}, ROOT)
    Admin(node, ROOT)("leases", "revoke", "keep-host-files")
    wait_states(node, {"equal": "applied", "newer": "applied"}, ROOT)
    assert (loaded(equal), loaded(newer)) == ("21", "21")


@pytest.mark.usefixtures("users")
def test_a_host_keeps_its_one_file_until_that_is_published(node, publish, start, restored):
    host = start(node, "a", READER, path="/app/limit")
    wait_states(node, {"a": "applied"}, ROOT)
    with restored(host.process):
        create_keep_lease(node)
    wait_states(node, {"a": "rejected"}, ROOT)
    revision = raftctl.revision(raftctl.run(node, "put", "/app/sibling", "", ROOT))
    host.wait_logged(f"revision={revision} ")
    assert host.dir.read_text() == "2"
    publish(ONE, "--wait", ROOT)
    assert host.dir.read_text() == "1"


BACKUP = {"limit": "1", "db/limit": "1", "web/limit": "1"}
WRITES = {"publication": "", "confirmed": "--confirm=1h", "edit": None}


@pytest.fixture
def kept_host(node, publish, start, save, restored):
    """kept_host(files) returns a host that keeps these files after a restore of BACKUP."""

    def run(files, *options):
        Admin(node)("user", "add", "root", "--admin", stdin=b"secret")
        publish(BACKUP)
        node.call("/etcdserverpb.Auth/AuthEnable")
        save(ROOT)
        publish(files, ROOT)
        host = start(node, "a", ROOT, *options)
        wait_states(node, {"a": "applied"}, ROOT)
        with restored(host.process):
            create_keep_lease(node)
        wait_states(node, {"a": "rejected"}, ROOT)
        return host

    return run


def write_db(node, tmp_path, how):
    words = ["publish", fill(tmp_path / "db", {"limit": "3"}), "/app/db", *how.split()] if how is not None else ["put", "/app/db/limit", "3"]
    return subprocess.run(raftctl.command(node, *words, ROOT), capture_output=True, text=True, check=False)


@pytest.mark.parametrize(
    ("write", "files"),
    [
        *((write, BACKUP | {"web/limit": "2"}) for write in WRITES),
        ("publication", BACKUP | {"new/limit": "2"}),
        ("publication", {"limit": "1", "db/limit": "1"}),
    ],
)
def test_a_write_to_one_part_loads_no_other_file_of_the_backup(node, publish, kept_host, tmp_path, write, files):
    host = kept_host(files)
    assert write_db(node, tmp_path, WRITES[write]).returncode == 0
    host.kill9()
    assert "keeps its files until /app/ is published" in raftctl.run(node, "sync", "/app", host.dir, "--once", ROOT)
    assert syncing.texts(host.dir) == files
    if write == "confirmed":
        raftctl.run(node, "confirm", "/app/db", ROOT)
    host.start()
    publish(BACKUP, ROOT)
    host.wait_for(BACKUP)


def test_very_deep_keys_do_not_stall_a_host_that_keeps_its_files(node, kept_host):
    """A lookup of each of their directories takes quadratic time."""
    host = kept_host(BACKUP | {"web/limit": "2"})
    host.kill9()
    for number in range(10):
        node.call(kv.PUT, kv.put_message(b"/app/%d" % number + b"/" * 1_000_000 + b"f", b"1"))
    command = raftctl.command(node, "sync", "/app", host.dir, "--once", ROOT)
    done = subprocess.run(command, capture_output=True, text=True, timeout=servers.PATIENCE_SECONDS, check=False)
    assert done.returncode == 0, done.stderr
    assert "keeps its files" in done.stdout
    assert syncing.texts(host.dir) == BACKUP | {"web/limit": "2"}


@pytest.mark.parametrize("write", tiers.variants(WRITES, ["publication"]))
def test_a_write_to_the_only_part_that_differs_reaches_the_host(node, kept_host, tmp_path, write):
    host = kept_host(BACKUP | {"db/limit": "2"} | ({} if write == "edit" else {"db/new": "2"}), "--reload=cat app/db/limit >> loaded")
    done = write_db(node, tmp_path, WRITES[write])
    assert done.returncode == 0, done.stderr
    wait_states(node, {"a": "applied"}, ROOT)
    if write == "confirmed":
        raftctl.run(node, "confirm", "/app/db", ROOT)
    raftctl.run(node, "put", "/app/limit", "4", ROOT)
    host.wait_for(BACKUP | {"db/limit": "3", "limit": "4"})
    assert loaded(host) in ("23", "233")


@pytest.mark.parametrize("mode", tiers.variants(["--repair", "--in-place", '--render=cp -R . "$RAFTFS_OUTPUT"'], ["--repair", "--in-place"]))
def test_a_host_that_loads_the_backup_keeps_copies_of_its_files(node, publish, start, save, restored, mode):
    publish(BACKUP)
    save()
    host = start(node, "a", mode)
    wait_states(node, {"a": "applied"})
    (host.dir / "db/limit").write_text("hotfix")
    publish(BACKUP | {"db/limit": "newer", "added": "added"}, "--wait")
    with restored(host.process):
        pass
    host.wait_for(BACKUP)
    wait_states(node, {"a": "applied"})
    for text in "22", "333":
        publish(BACKUP | {"limit": text}, "--wait")
    assert sorted(pathlib.Path(copy).read_text() for copy in re.findall(r'copy="(.*)"', host.log())) == ["added", "hotfix", "newer"]


GOOD, MISTAKE = ({"limit": text, "db/limit": text} for text in "12")


@pytest.fixture
def mistake(node, publish, save):
    """Makes a backup with GOOD in /app and /other, and then publishes MISTAKE there. The user ci may write only /app."""
    for name, *rights in ("root", "--admin"), ("ci", "/app"):
        Admin(node)("user", "add", name, *rights, stdin=b"secret")
    for path in "/app", "/other":
        publish(GOOD, path=path)
    node.call("/etcdserverpb.Auth/AuthEnable")
    save(ROOT)
    for path in "/app", "/other":
        publish(MISTAKE, ROOT, path=path)


@pytest.mark.usefixtures("mistake")
@pytest.mark.parametrize("how", tiers.variants(["", "--wait", "--confirm=1h", "--waves=1,100% --soak=0s"], ["", "--waves=1,100% --soak=0s"]))
@pytest.mark.parametrize("release", [None, pytest.param("raftctl-e79a464", marks=pytest.mark.full)])
def test_a_publication_of_the_backups_files_reaches_the_hosts_of_its_directory(node, publish, start, restored, tmp_path, how, release):
    paths = {"app": "/app", "db": "/app/db", "file": "/app/limit", "other": "/other"}
    hosts = {name: start(node, name, ROOT, path=path, program=release and programs.peer(release)) for name, path in paths.items()}
    for host in hosts.values():
        host.wait_logged("event=sync.applied")
    with restored(*(host.process for host in hosts.values())):
        create_keep_lease(node)
    equal = start(node, "equal", ROOT, RECORD)
    for host in hosts.values():
        host.wait_logged("keeps its files")
    wait_states(node, {"app": "rejected", "file": "rejected", "equal": "applied"}, ROOT)

    words = "publish", fill(tmp_path / "good", GOOD), "/app", "--user=ci:secret"
    assert raftctl.run(node, *words, "--dry-run") == ""
    assert ": 0 changes" in raftctl.run(node, *words, *how.split())
    wait_states(node, dict.fromkeys(["app", "file", "equal"], "applied"), ROOT)
    hosts["db"].wait_for(ONE)
    assert (syncing.texts(hosts["app"].dir), hosts["file"].dir.read_text(), loaded(equal)) == (GOOD, "1", "1")
    if "--confirm" in how:
        raftctl.run(node, "confirm", "/app", ROOT)
    assert raftctl.run(node, *words).endswith(": nothing to change\n")
    hosts["other"].kill9()
    assert "keeps its files" in raftctl.run(node, "sync", "/other", hosts["other"].dir, "--once", ROOT)
    assert syncing.texts(hosts["other"].dir) == MISTAKE


@pytest.mark.usefixtures("mistake")
def test_failed_waves_of_the_backups_files_leave_the_kept_ones(node, start, restored, tmp_path):
    host = start(node, "a", ROOT, RECORD, "--health=grep 2 app/limit")
    wait_states(node, {"a": "applied"}, ROOT)
    with restored(host.process):
        create_keep_lease(node)
    wait_states(node, {"a": "rejected"}, ROOT)
    words = raftctl.command(node, "publish", fill(tmp_path / "good", GOOD), "/app", "--waves=1,100%", "--soak=0s", ROOT)
    assert "back on the proven version" in subprocess.run(words, capture_output=True, text=True, check=False).stderr
    assert loaded(host) == "212"


@pytest.mark.usefixtures("mistake")
def test_a_rejected_publication_of_the_backups_files_is_rolled_back(node, start, restored, tmp_path):
    host = start(node, "a", ROOT, "--check=grep 2 limit")
    wait_states(node, {"a": "applied"}, ROOT)
    with restored(host.process):
        create_keep_lease(node)
    wait_states(node, {"a": "rejected"}, ROOT)
    source = fill(tmp_path / "good", GOOD)
    done = subprocess.run(raftctl.command(node, "publish", source, "/app", "--wait", ROOT), capture_output=True, text=True, check=False)
    assert done.returncode == 1 and "rolled back" in done.stderr, done.stderr
    assert (syncing.texts(host.dir), raftctl.run(node, "diff", source, "/app", ROOT)) == (MISTAKE, "")


@pytest.mark.usefixtures("mistake")
def test_a_change_of_one_file_reaches_the_hosts_of_the_others_and_keeps_modes_and_links(node, start, restored, save, tmp_path):
    source = fill(tmp_path / "good", GOOD)
    (source / "db/link").symlink_to("limit")
    (source / "db/empty").mkdir()
    (source / "db/limit").chmod(0o600)
    raftctl.run(node, "publish", source, "/app", ROOT)
    (tmp_path / "backup").unlink()
    save(ROOT)
    raftctl.run(node, "put", "/app/db/limit", "2", ROOT)
    host = start(node, "db", ROOT, path="/app/db")
    host.wait_logged("event=sync.applied")
    with restored(host.process):
        create_keep_lease(node)
    host.wait_logged("keeps its files")
    assert "--edits" not in host.log()
    (source / "limit").write_text("3")
    assert ": 1 change" in raftctl.run(node, "publish", source, "/app", "--wait", ROOT)
    assert syncing.describe(host.dir) == syncing.describe(source / "db")
    assert raftctl.run(node, "diff", source, "/app", ROOT) == ""


@pytest.mark.usefixtures("users")
@pytest.mark.parametrize("is_in_backup", [True, False])
def test_a_host_keeps_an_unconfirmed_version_only_if_the_backup_has_it(node, publish, start, save, restored, is_in_backup):
    host = start(node, "a", READER, RECORD)
    wait_states(node, {"a": "applied"}, ROOT)
    publish(THREE, "--confirm=1h", "--wait", ROOT)
    if is_in_backup:
        save(ROOT)
    with restored(host.process):
        if is_in_backup:
            raftctl.run(node, "confirm", "/app", ROOT)  # as init does
        create_keep_lease(node)
    wait_states(node, {"a": "applied" if is_in_backup else "rejected"}, ROOT)
    assert loaded(host) == ("23" if is_in_backup else "232") and not (host.state / "trial").exists()


@pytest.mark.usefixtures("users")
def test_only_root_can_make_hosts_keep_their_files(node, start, restored):
    host = start(node, "a", READER)
    host.wait_for(TWO)
    with restored(host.process):
        create_keep_lease(node, b"reader")
    host.wait_for(ONE)


@pytest.mark.full
@pytest.mark.usefixtures("users")
def test_a_state_directory_of_release_0_5_0_keeps_the_files(node, start, restored, tmp_path):
    def released(name):
        (tmp_path / name).mkdir(exist_ok=True)
        words = raftctl.command(node, "sync", "/app", tmp_path / name / "app", "--once", READER)[1:]
        subprocess.run([programs.peer("raftctl-f649e04"), *words], check=True)
        return syncing.texts(tmp_path / name / "app")

    assert released("upgraded") == TWO
    with restored():
        create_keep_lease(node)
    host = start(node, "upgraded", READER)
    wait_states(node, {"upgraded": "rejected"}, ROOT)
    assert syncing.texts(host.dir) == TWO
