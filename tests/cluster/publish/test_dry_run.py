# SPDX-License-Identifier: Apache-2.0
"""A dry run is rejected whenever the real command is, and the advice about an unconfirmed publication can be followed."""

import bisect
import os
import re
import shlex
import subprocess

import h2c
import kv
import programs
import pytest
import raftctl
import servers
from h2c import field
from publish.publishing import APP, CONFIRM, attempt, everything, fill, is_waiting, let_in, values
from rpcs import AUTH

LIMITS = ["--max-txn-ops=8", "--max-request-bytes=10000"]
QUOTA = 1 << 20


@pytest.fixture
def node(raftd, tmp_path):
    with servers.Node(raftd, tmp_path, flags=["--bcrypt-cost=4"]) as node:
        servers.wait_version_raised([node])
        yield node


def rejection(node, *words):
    """Returns the error, which must be the same with and without --dry-run, except for the size of the request."""
    dry, real = (re.sub(r"\d+ bytes", "N bytes", raftctl.refusal(node, *words, *more)) for more in (["--dry-run"], []))
    assert dry == real
    return real


def grant_read(node, role, prefix):
    node.call(AUTH + "RoleAdd", field(1, role))
    node.call(AUTH + "RoleGrantPermission", field(1, role) + field(2, field(2, prefix) + field(3, kv.prefix_end(prefix))))


@pytest.mark.parametrize("store", ["raftd-e79a464", pytest.param("etcd-3.7.1", marks=pytest.mark.full)])
def test_a_dry_run_checks_the_limits_and_changes_nothing(tmp_path, store):
    held = ["--hold-cluster-version"] if store.startswith("raftd") else []  # no staged commits
    with servers.Node(programs.peer(store), tmp_path, flags=LIMITS + held) as node, node.channel() as channel:
        assert "--max-txn-ops" in rejection(node, "publish", fill(tmp_path / "many", {f"{i}": "1" for i in range(50)}), "/app")
        assert "--max-request-bytes" in rejection(node, "publish", fill(tmp_path / "large", {"file": "1" * 20000}), "/app")
        small = fill(tmp_path / "small", {"file": "1"})
        assert raftctl.run(node, "publish", "--dry-run", small, "/app") == "add     /app/file\n"
        assert kv.revision(channel) == 1

        for i in range(50):
            kv.put(channel, APP + b"%d" % i, b"1")
        published = raftctl.revision(raftctl.run(node, "publish", small, "/app", "--max-delete=100%"))
        assert "--max-txn-ops" in rejection(node, "revert", published)
        assert raftctl.run(node, "revert", "--dry-run", published, "/app/file") == "remove  /app/file\n"
        assert kv.revision(channel) == published


def test_a_dry_run_checks_permissions(node, tmp_path):
    published = raftctl.revision(raftctl.run(node, "publish", fill(tmp_path / "a", {"limit": "1"}), "/app"))
    grant_read(node, b"reader", APP)
    node.call(AUTH + "UserAdd", field(1, b"reader") + field(2, b"reader"))
    node.call(AUTH + "UserGrantRole", field(1, b"reader") + field(2, b"reader"))
    let_in(node, bob=b"/app/limit")
    error = rejection(node, "publish", fill(tmp_path / "b", {"limit": "2"}), "/app", "--user=reader:reader")
    assert 'permission denied: user "reader" needs readwrite permission on key /app/limit;' in error
    assert "permission denied" in rejection(node, "revert", published, "/app", "--user=reader:reader")
    assert raftctl.run(node, "revert", "--dry-run", published, "/app/limit", "--user=bob:bob") == "remove  /app/limit\n"


def test_a_dry_run_checks_the_quota(raftd, tmp_path):
    with servers.Node(raftd, tmp_path, flags=[f"--quota-backend-bytes={QUOTA}"]) as node, node.channel() as channel:
        with pytest.raises(h2c.CallFailed, match="space exceeded"):
            for i in range(100):
                kv.put(channel, b"/fill/%d" % i, os.urandom(QUOTA + 1))
        source = fill(tmp_path / "source", {})
        (source / "file").write_bytes(os.urandom(QUOTA + 1))
        assert "space exceeded" in rejection(node, "publish", source, "/app")


def test_a_dry_run_accepts_the_largest_publication(raftd, tmp_path):
    with servers.Node(raftd, tmp_path, flags=LIMITS) as node:

        def source(size):
            return fill(tmp_path / f"size{size}", {"file": "1" * size})

        def is_too_large(size):
            command = raftctl.command(node, "publish", "--dry-run", source(size), "/app")
            return subprocess.run(command, capture_output=True, timeout=2 * servers.PATIENCE_SECONDS, check=False).returncode != 0

        least = bisect.bisect_left(range(10000), True, key=is_too_large)
        assert "--max-request-bytes" in raftctl.refusal(node, "publish", tmp_path / f"size{least}", "/app")
        raftctl.run(node, "publish", tmp_path / f"size{least - 1}", "/app")


@pytest.mark.parametrize("store", ["raftd", "etcd"])
def test_a_dry_run_raises_no_alarm(raftd, tmp_path, store):
    program = raftd if store == "raftd" else programs.peer("etcd-3.7.1")
    with servers.Node(program, tmp_path, flags=[f"--quota-backend-bytes={QUOTA}"]) as node, node.channel() as channel:
        source = fill(tmp_path / "source", {})
        (source / "file").write_bytes(os.urandom(QUOTA + 1))
        if store == "etcd":
            assert "space exceeded" in raftctl.refusal(node, "publish", "--dry-run", source, "/app")
        else:  # raftd accepts the write that crosses its quota
            raftctl.run(node, "publish", "--dry-run", source, "/app")
        assert 2 not in h2c.parse(node.call("/etcdserverpb.Maintenance/Alarm"))
        kv.put(channel, b"/other", b"1")


def test_a_dry_run_checks_that_a_rollback_is_possible(tmp_path):
    with servers.Node(programs.peer("raftd-e79a464"), tmp_path, flags=["--hold-cluster-version"]) as node:
        assert "upgrade all members" in rejection(node, "publish", CONFIRM, fill(tmp_path / "a", {"limit": "1"}), "/app")


def test_a_dry_run_checks_for_unconfirmed_publications(node, tmp_path):
    source = fill(tmp_path / "a", {"limit": "1"})
    raftctl.run(node, "publish", CONFIRM, "--dry-run", source, "/app")
    assert not is_waiting(node)
    raftctl.run(node, "publish", CONFIRM, source, "/app")
    for path in ("/app", "/", "/app/db"):
        assert "is waiting for confirmation" in rejection(node, "publish", source, path, "--max-delete=100%")


@pytest.mark.parametrize("path", ["/app", "/", "/app/db"])
def test_a_reverted_publication_does_not_block_the_next_one(node, tmp_path, path):
    raftctl.run(node, "publish", fill(tmp_path / "old", {"limit": "1", "gone": "1"}), "/app")
    source = fill(tmp_path / "new", {"limit": "2", "added/file": "2"})
    raftctl.run(node, "publish", CONFIRM, source, "/app")
    advice = re.search(r"run raftctl (revert .*) ;", raftctl.refusal(node, "publish", source, path, "--max-delete=100%"))[1]
    raftctl.run(node, *shlex.split(advice))
    with node.channel() as channel:
        assert values(channel) == {"limit": "1", "gone": "1"}
        before = everything(channel)
        assert raftctl.run(node, "publish", "--dry-run", source, path) and everything(channel) == before
        raftctl.run(node, "publish", source, path, "--max-delete=100%")
        assert not is_waiting(channel), "the old rollback would restore the removed file"


def test_the_advice_after_a_revert_is_never_to_revert_again(node, tmp_path):
    source = fill(tmp_path / "a", {"limit": "1", "host": "1"})
    published = raftctl.revision(raftctl.run(node, "publish", CONFIRM, source, "/app"))
    raftctl.run(node, "revert", published, "/app/limit")
    error = raftctl.refusal(node, "publish", source, "/app")
    assert "revert" not in error and error.endswith("raftctl confirm /app/")
    raftctl.run(node, "revert", published, "/app/host")

    grant_read(node, b"reader", APP)
    let_in(node, bob=b"/app/db/")
    token = h2c.parse(node.call(AUTH + "Authenticate", field(1, b"root") + field(2, b"root")))[2][0].decode()
    node.metadata = {"token": token}
    node.call(AUTH + "UserGrantRole", field(1, b"bob") + field(2, b"reader"))
    assert "no longer in effect" in rejection(node, "publish", source, "/app/db", "--user=bob:bob")
    assert "already reverted" in raftctl.run(node, "confirm", "/app", "--user=root:root")
    raftctl.run(node, "publish", source, "/app/db", "--user=bob:bob")


def test_previews_show_modes_and_types(node, tmp_path):
    """A directory from mktemp -d has the mode 0700. The three previews agree."""
    old, new = fill(tmp_path / "old", {"both": "1", "to-link": "x", "same": "1"}), fill(tmp_path / "new", {"same": "1"})
    (old / "to-file").symlink_to("x")
    (new / "to-link").symlink_to("x")
    fill(new, {"both": "2", "to-file": "y", "private/key": "1"})
    for name, mode in {"": 0o700, "both": 0o755, "private": 0o700, "private/key": 0o600}.items():
        (new / name).chmod(mode)
    forward = [
        "mode    /app/  0700",
        "change  /app/both",
        "mode    /app/both  0755",
        "add     /app/private/",
        "mode    /app/private/  0700",
        "add     /app/private/key",
        "mode    /app/private/key  0600",
        "change  /app/to-file",
        "type    /app/to-file  file",
        "mode    /app/to-file  0644",
        "mode    /app/to-link  0777",
        "type    /app/to-link  link",
    ]
    for preview in (["publish", "--dry-run"], ["diff", "--brief"]):
        assert raftctl.run(node, *preview, new, "/app").startswith("add     /app/\nmode    /app/  0700\n")
    raftctl.run(node, "publish", old, "/app")
    assert attempt(node, "publish", "--dry-run", new, "/app").stdout.splitlines() == forward
    assert raftctl.run(node, "diff", "--brief", new, "/app").splitlines() == [
        forward[0],
        "change  /app/both  0755",
        *forward[3:7],
        "change  /app/to-file  0644",
        "type    /app/to-file  file",
        *forward[10:],
    ]
    published = raftctl.revision(raftctl.run(node, "publish", new, "/app", "--chmod=Dgo-rx"))
    assert raftctl.run(node, "revert", "--dry-run", published).splitlines() == [
        "mode    /app/  0755",
        "change  /app/both",
        "mode    /app/both  0644",
        "remove  /app/private/",
        "remove  /app/private/key",
        "change  /app/to-file",
        "type    /app/to-file  link",
        "mode    /app/to-link  0644",
        "type    /app/to-link  file",
    ]
    undone = raftctl.revision(raftctl.run(node, "revert", published))
    assert not raftctl.run(node, "diff", old, "/app")
    assert raftctl.run(node, "revert", "--dry-run", undone).splitlines() == forward


@pytest.mark.full
def test_previews_keep_the_lines_of_the_previous_release(node, tmp_path):
    old, new = fill(tmp_path / "old", {"both": "1", "mode": "1", "link": "1"}), fill(tmp_path / "new", {"both": "2", "mode": "1", "new": "1"})
    (new / "link").symlink_to("both")
    for name in "both", "mode", "new":
        (new / name).chmod(0o700)
    raftctl.run(node, "publish", old, "/app")
    for preview in (["publish", "--dry-run"], ["diff", "--brief"]):
        program, *words = raftctl.command(node, *preview, new, "/app")
        released, today = (subprocess.check_output([p, *words], text=True) for p in (programs.peer("raftctl-e79a464"), program))
        assert len(released.splitlines()) >= 4 and set(released.splitlines()) <= set(today.splitlines())
