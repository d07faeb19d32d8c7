# SPDX-License-Identifier: Apache-2.0
"""Whose authority a rollback has, what a user can leave behind, and earlier raftctl and raftfs under the rules for reserved keys."""

import fcntl
import json
import os
import subprocess

import h2c
import heavy
import kv
import pytest
import raftctl
import releases
import servers
from families import APP, FAMILIES, FLAGS, LEASE, OTHER, Store, claim, failure_of, put_op
from h2c import field
from publish import publishing
from publish.publishing import CONFIRM, CONFIRM_SECONDS, PENDING, values
from syncing import fill
from waiting import wait_until

pass_deadline = publishing.pass_deadline  # a fixture

OLD = {"limit": "1", "secret": "s", "gone/x": "x", **{f"many/{i}": "old" * 100 for i in range(60)}}
NEW = {"limit": "2", "secret": "s", "new/y": "y", **{f"many/{i}": "new" * 100 for i in range(60)}}
OWNER, ROOT = "--user=owner:owner", "--user=root:root"
COUNTED = [family for family in FAMILIES if family.user_keys_max]
each_size = pytest.mark.parametrize("store", [[], ["--max-request-bytes=10000"]], ids=["transaction", "staged"], indirect=True)


@pytest.fixture
def store(raftd, tmp_path, clock, request):
    with servers.Node(raftd, tmp_path, flags=FLAGS + getattr(request, "param", []), clock=clock) as node, Store(node) as store:
        yield store


def admin(store, *words):
    return subprocess.run([raftctl.find(), *words, f"--endpoints={store.node.client_url}", ROOT], capture_output=True, text=True)


def wait_none_pending(store):
    wait_until("no rollback is pending", lambda: not kv.scan(store["root"], PENDING))


# ---- rollbacks ----


@each_size
def test_a_rollback_runs_after_its_author_was_removed_and_names_it(store, tmp_path, pass_deadline):
    old = fill(tmp_path / "old", OLD)
    (old / "secret").chmod(0o600)
    (old / "link").symlink_to("limit")
    raftctl.run(store.node, "publish", old, "/app", OWNER)
    raftctl.run(store.node, "publish", CONFIRM, fill(tmp_path / "new", NEW), "/app", OWNER, "--chmod=o+rX")
    assert admin(store, "user", "remove", "owner").returncode == 0
    pass_deadline()
    wait_none_pending(store)
    assert "nothing to change" in raftctl.run(store.node, "publish", old, "/app", ROOT)
    assert "  taken back for user owner  " in raftctl.run(store.node, "log", "/app", "--limit=1", ROOT)


@pytest.mark.parametrize("store", [["--auto-compaction-mode=revision", "--auto-compaction-retention=1"]], indirect=True)
def test_the_retention_keeps_the_history_for_the_rollback_of_a_removed_user(store, clock):
    def wait_compacted(rev):
        request = kv.get_message(b"/app/x") + field(4, rev)
        wait_until(
            "it is compacted", lambda: "compacted" in str(failure_of(lambda: store["root"].call(kv.RANGE, request))) or clock.advance(300)
        )

    day = 24 * 3600
    too_long = kv.put(store["other"], PENDING + OTHER + b"\0%d" % (32 * day), b"")
    old = kv.put(store["owner"], b"/app/x", b"old")
    store["owner"].call(kv.TXN, put_op(b"/app/x", b"new") + put_op(PENDING + b"/app/\0%d" % day, put_op(b"/app/x", b"old")))
    for _ in range(3):
        kv.put(store["other"], OTHER + b"x", b"")
    assert admin(store, "user", "remove", "owner").returncode == 0
    wait_compacted(too_long)
    clock.set_wall_ahead(2 * day)
    wait_until("the rollback has ended", lambda: not kv.scan(store["root"], PENDING + APP) or clock.advance(1))
    assert kv.scan(store["root"], APP)[b"/app/x"][0] == b"old"
    wait_compacted(old)


def staged(store, key, value):
    lease = store.grant("owner")
    chunk = field(1, field(2, kv.put_message(key, value)))
    store["owner"].call(kv.PUT, kv.put_message(b"\0stage:/app/\0%016x%08x" % (lease, 0), chunk) + field(3, lease))
    return field(1000, field(1, lease) + field(3, 1))


def test_a_removed_user_cannot_leave_a_change_behind(store, pass_deadline):
    kv.put(store["root"], b"/app/x", b"root's")
    before = kv.scan(store["root"], APP)
    rollbacks = [
        put_op(b"/app/x", b"planted"),
        put_op(b"/app/new", b""),
        put_op(b"\0attr:/app/\0x", field(2, 0o104777)),
        field(2, field(3, field(1, b"/app/x"))),
        field(2, field(3, field(1, b"/app/") + field(2, b"/app0"))),
        staged(store, b"/app/x", b"planted"),
    ]
    for i, rollback in enumerate(rollbacks):
        kv.put(store["owner"], PENDING + b"/app/\0%d" % (CONFIRM_SECONDS - i), rollback)
    admin(store, "user", "remove", "owner")
    pass_deadline()
    wait_none_pending(store)
    assert kv.scan(store["root"], APP) == before and not kv.scan(store["root"], b"\0")
    assert "has lost write permission" in store.node.log_path.read_text()


@pytest.mark.parametrize("trick", ["lock", "later chunk"])
def test_a_staged_rollback_does_only_what_its_author_stored_and_could_do(store, pass_deadline, trick):
    key = store.add("root", next(family for family in FAMILIES if family.name == "locks")) if trick == "lock" else b"/app/x"
    before = kv.get(store["root"], key)
    kv.put(store["owner"], PENDING + b"/app/\0%d" % CONFIRM_SECONDS, staged(store, key, b"planted"))
    if trick == "later chunk":
        ((chunk, (value, _)),) = kv.scan(store["root"], b"\0stage:").items()
        store["root"].call(kv.PUT, kv.put_message(chunk, value) + field(3, store.last_lease))
    pass_deadline()
    wait_none_pending(store)
    assert kv.get(store["root"], key) == before and not kv.scan(store["root"], b"\0stage:")


def test_the_rollbacks_of_one_user_do_not_delay_those_of_another(store, pass_deadline):
    store["owner"].call(kv.TXN, b"".join(put_op(PENDING + b"/app/%d/\0%d" % (i, CONFIRM_SECONDS - 60)) for i in range(640)))
    last = kv.put(store["other"], PENDING + OTHER + b"\0%d" % (CONFIRM_SECONDS - 30), put_op(OTHER + b"x", b"old"))
    pass_deadline()
    found = wait_until("the other user's rollback has run", lambda: kv.scan(store["root"], OTHER))
    assert found[OTHER + b"x"][1] <= last + 2


# ---- leftovers ----


def test_du_shows_the_families_and_clean_deletes_what_one_user_has_left(store):
    def families(path, user=ROOT):
        rows = json.loads(raftctl.run(store.node, "du", path, "--json", user))
        assert rows[-1]["family"] is None
        return {row["family"]: row["keys"] for row in rows if row["family"] and row["keys"]}

    left = [store.add("owner", family, directory) for family in COUNTED for directory in (APP, APP + b"sub/")]
    store.grant("owner")
    first_other_lease = store.last_lease + 1
    kept = [store.add("root" if family.access == "admin" else "other", family, OTHER) for family in FAMILIES]
    assert families("/") == {family.name: 3 if family in COUNTED else 1 for family in FAMILIES}
    assert families("/app") == families("/app", OWNER) == {family.name: 2 for family in COUNTED if family.access != "claim"}
    assert "api.permission_denied" not in store.node.log_path.read_text()
    assert "--force" in admin(store, "user", "clean", "owner").stderr and all(map(store.has, left))
    admin(store, "user", "remove", "owner")
    store.restart()
    assert "pending rollbacks: 2 deleted" in admin(store, "user", "clean", "owner").stdout
    assert not any(map(store.has, left)) and all(map(store.has, kept))
    leases = {h2c.parse(lease)[1][0] for lease in h2c.parse(store["root"].call(LEASE + "LeaseLeases", b""))[2]}
    assert leases == set(range(first_other_lease, store.last_lease + 1))
    assert admin(store, "user", "clean", "owner").stdout == "user owner has no leftovers now\n"


def test_a_user_without_roles_can_store_no_key(store):
    for family in FAMILIES:
        assert "permission denied" in failure_of(lambda: store.add("no-role", family))  # noqa: B023


# ---- limits ----


def first_failure(attempt, count):
    """Returns the number and the error of the first attempt that fails."""
    return next((i, text) for i in range(count) if (text := failure_of(lambda i=i: attempt(i))))


@pytest.mark.parametrize("store", [["--quota-backend-bytes=1048576"]], indirect=True)
def test_what_a_reader_can_store_is_a_part_of_the_quota(store):
    for family in COUNTED:
        if family.name not in ("lease names", "locks", "rollout reports"):
            continue
        name = "owner" if family.name == "locks" else "reader"  # the example is not a shared lock
        lease = store.lease_for(family, name)
        keys = [family.key(APP + b"%03d/" % i, lease) for i in range(300)]
        count, text = first_failure(lambda i: store[name].call(kv.TXN, claim(keys[i], b"", lease)), len(keys))  # noqa: B023
        assert count == 65536 // (len(keys[0]) + 256) and "1/16 of the quota" in text
        store.add("other", family, OTHER)
    count, text = first_failure(lambda _: store.grant("no-role"), 2000)
    assert count == 65536 // 64 and "1/16 of the quota" in text
    kv.put(store["other"], OTHER + b"x", bytes(100_000))


@pytest.mark.parametrize("granter, limit_mib", [("other", 16), pytest.param("owner", 128, marks=pytest.mark.full)])
def test_one_user_cannot_use_up_the_lease_table(store, granter, limit_mib):
    lease, long = store.grant(granter), b"x" * ((1 << 20) - 100)

    def attach(i):
        store["owner"].call(kv.TXN, put_op(APP + b"dir/%03d" % i + long, lease=lease))

    count, text = first_failure(attach, limit_mib + 1)
    assert count == limit_mib and f"{limit_mib} MiB" in text
    attach(0)  # replacing a key adds nothing
    store.restart()
    assert failure_of(lambda: attach(count)) == text
    assert "limit of leases" in failure_of(lambda: store["owner"].call(*heavy.exchange(APP + b"dir/", APP + b"d" * 200 + b"/")))
    kv.delete(store["owner"], APP + b"dir/000" + long)
    attach(count)
    store["other"].call(kv.TXN, put_op(OTHER + long, lease=store.grant("other")))


@pytest.mark.parametrize("store", [[f"--memory-bytes={64 << 20}"]], indirect=True)
def test_the_watches_of_one_user_do_not_cancel_that_of_another(store):
    """Each format needs 4 MB for the revision, and all share 11 MiB. The modest user's watch is neither the first nor the last."""
    keys = 8000
    heavy.fill(store["owner"], APP + b"x" * 500, keys)
    watches = []
    for i, name in enumerate(["reader"] * 8 + ["owner"] + ["reader"] * 8):
        watch = store.enter_context(store.node.channel(servers.PATIENCE_SECONDS))
        watch.metadata = store[name].metadata
        watch.open(kv.WATCH, field(1, heavy.span(APP) + b"".join(field(f, i >> bit & 1) for bit, f in enumerate([1000, 1003, 1004]))))
        assert watch.message()[3]
        watches.append(watch)
    store["owner"].call(*heavy.range_delete(APP))
    events = [len(watch.message().get(11, [])) for watch in watches]
    assert events[8] == keys and set(events) == {0, keys}


# ---- earlier releases ----


@pytest.mark.full
def test_members_with_different_quotas_decide_alike(raftd, tmp_path):
    family = next(family for family in FAMILIES if family.name == "lease names")
    written = set()

    def use(node):
        store.close()
        store.channels.clear()
        store.node = node

    def restart(node, quota_mib):
        node.flags = [*FLAGS, f"--quota-backend-bytes={quota_mib << 20}"]
        use(node)
        store.restart()

    def add(_):
        written.add(store.add("reader", family, APP + b"%04d/" % len(written)))

    def check_members():
        for node in cluster:
            use(node)
            assert set(kv.scan(store["root"], family.prefix)) == written

    with servers.Cluster(raftd, 3, tmp_path, FLAGS) as cluster, Store(cluster[0]) as store:
        for node, quota_mib in zip(cluster, (1, 1024, 2), strict=True):
            restart(node, quota_mib)
        assert "1/16 of the quota" in first_failure(add, 600)[1]
        assert len(written) == (2 << 20) // 16 // (len(min(written)) + 256)
        use(cluster[1])
        add(0)
        check_members()
        cluster[0].kill9()
        restart(cluster[0], 1024)  # the replay must not use the new quota
        check_members()


@pytest.mark.parametrize(
    "release, store",
    [
        *(pytest.param(release, [], marks=pytest.mark.full) for release in ("7d33b9f", "d41f0b5")),
        pytest.param("d41f0b5", ["--max-request-bytes=10000"], marks=pytest.mark.full),
        (releases.PREVIOUS, []),
        (releases.PREVIOUS, ["--max-request-bytes=10000"]),
    ],
    indirect=["store"],
)
def test_an_earlier_raftctl_publishes_and_recognizes_a_rollback(store, tmp_path, pass_deadline, release):
    def run(name, *words, user=OWNER, status=0):
        command = [releases.program("raftctl", release), name, f"--endpoints={store.node.client_url}", user, *words]
        done = subprocess.run(command, capture_output=True, text=True)
        assert done.returncode == status, done
        return done.stdout + done.stderr

    old, new = fill(tmp_path / "old", OLD), fill(tmp_path / "new", NEW)
    run("publish", old, "/app")
    run("publish", "--dry-run", CONFIRM, new, "/app")
    run("publish", CONFIRM, new, "/app")
    pass_deadline()
    wait_none_pending(store)
    assert values(store["root"]) == OLD
    newest = run("log", "/app", "--limit=1")
    assert "  taken back " in newest and "--force" in run("revert", newest.split()[0], "/app", status=1)
    run("publish", CONFIRM, new, "/app")
    run("confirm", "/app")
    records = [b"\0stage:/app/\0%024x" % 6] * (release == releases.PREVIOUS)
    assert values(store["root"]) == NEW and list(kv.scan(store["root"], b"\0stage:")) == records
    if release != "7d33b9f":
        words = ["sync", "/app", tmp_path / "copy", "--name=web1", "--user=reader:reader", f"--endpoints={store.node.client_url}"]
        with subprocess.Popen([releases.program("raftctl", release), *words]) as sync:
            try:
                wait_until("the host has reported", lambda: store.has(b"rollout:/app//web1/alive"))
                assert "applied" in run("rollout", "/app")
            finally:
                sync.kill()


@pytest.mark.parametrize("release", releases.by_tier(["7d33b9f", "d41f0b5", releases.PREVIOUS]))
def test_an_earlier_raftfs_keeps_attributes_locks_and_lease_names(store, tmp_path, release):
    releases.todays_raftfs()  # skips the test if mounting is impossible
    (tmp_path / "password").write_text("owner")
    (tmp_path / "password").chmod(0o600)
    options = ["user=owner", f"credentials={tmp_path / 'password'}", "prefix=/app/"]
    with releases.patient_mount(releases.program("raftfs", release), store.node.client_url, *options) as mount:
        os.mkdir(mount.at("dir"), 0o750)
        with open(mount.at("dir", "file"), "w") as file:
            os.fchmod(file.fileno(), 0o600)
            fcntl.flock(file, fcntl.LOCK_EX)
            fcntl.lockf(file, fcntl.LOCK_EX, 10)
            assert len(kv.scan(store["root"], b"\0lock:")) == 2
        os.rename(mount.at("dir"), mount.at("moved"))
        assert os.stat(mount.at("moved", "file")).st_mode & 0o777 == 0o600
        os.mkdir(mount.at(".leases", "job"))
        assert store.has(b"\0lease:job")
        os.rmdir(mount.at(".leases", "job"))
