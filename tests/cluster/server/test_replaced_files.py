# SPDX-License-Identifier: Apache-2.0
"""The sandbox lets a member use the files that its options name, however they are replaced and whenever they appear."""

import os
import pathlib
import shutil
import signal

import certificates
import damage
import h2c
import kv
import pytest
import servers
from traced import Traced, why_not
from waiting import wait_until

BACKUP_SECONDS = 100


def fill(directory, files):
    directory.mkdir(parents=True)
    for name, content in files.items():
        (directory / name).write_bytes(content)


def point(link, target):
    """Creates or swaps the link atomically."""
    link.parent.mkdir(parents=True, exist_ok=True)
    link.with_name("next").symlink_to(target)
    link.with_name("next").rename(link)


# Each layout installs a version of the files below root, and returns the directory that the options name.


def kubernetes(root, version, files):
    """A secret volume whose items are in a directory."""
    fill(root / f"..{version}" / "client", files)
    point(root / "..data", f"..{version}")
    point(root / "client", "..data/client")
    shutil.rmtree(root / f"..{version - 1}", ignore_errors=True)
    return root / "client"


def certbot(root, version, files):
    fill(root / "archive" / f"host-{version}", files)
    for name in files:
        point(root / "live" / "host" / name, f"../../archive/host-{version}/{name}")
    return root / "live" / "host"


def releases_elsewhere(root, version, files):
    fill(root / "store" / "releases" / str(version) / "etc" / "tls", files)
    point(root / "app" / "current", root / "store" / "releases" / str(version))
    return root / "app" / "current" / "etc" / "tls"


def replaced_tree(root, version, files):
    shutil.rmtree(root, ignore_errors=True)
    fill(root / "etc" / "tls" / "client", files)
    return root / "etc" / "tls" / "client"


def link_to_another_tree(root, version, files):
    fill(root / f"tree{version}" / "etc" / "tls", files)
    point(root / "app" / "etc" / "tls", root / f"tree{version}" / "etc" / "tls")
    return root / "app" / "etc" / "tls"


LAYOUTS = pytest.mark.parametrize("install", [kubernetes, certbot, releases_elsewhere, replaced_tree, link_to_another_tree])


@pytest.fixture(scope="module")
def pki(tmp_path_factory):
    """Returns the CA, a client, and two versions of a member's files. The second has a new certificate and revokes the client."""
    # One level down, because the sandbox allows the parent of this directory for the peer certificates.
    ca = certificates.Authority(tmp_path_factory.mktemp("pki") / "ca")
    client, versions = ca.issue("alice"), []
    for name in "first", "second":
        pair = ca.issue(name)
        paths = {"tls.crt": pair.cert, "tls.key": pair.key, "ca.crt": ca.cert, "ca.crl": ca.crl}
        versions.append({file: path.read_bytes() for file, path in paths.items()})
        if name == "first":
            ca.revoke(client)
    return ca, client, versions


def is_served(node, ca, pair):
    try:
        with h2c.Channel("127.0.0.1", node.client_port, tls=certificates.client_context(ca, pair)) as channel:
            return bool(kv.revision(channel))
    except (h2c.CallFailed, OSError):
        return False


@LAYOUTS
def test_a_revocation_in_replaced_files_takes_effect(raftd, tmp_path, pki, install):
    ca, client, (first, second) = pki
    directory = install(tmp_path / "volume", 1, first)
    node = servers.Node(raftd, tmp_path, ca=ca)
    names = {"cert-file": "tls.crt", "key-file": "tls.key", "trusted-ca-file": "ca.crt", "client-crl-file": "ca.crl"}
    node.flags = [flag for flag in node.flags if flag.startswith("--peer")] + [f"--{flag}={directory / name}" for flag, name in names.items()]
    with node:
        assert is_served(node, ca, client)
        install(tmp_path / "volume", 2, second)
        wait_until(lambda: f"the client is refused{node.log_tail()}", lambda: not is_served(node, ca, client))
        assert node.is_ready()
        assert "Permission denied" not in node.log_path.read_text()


def assert_limits_are_reloaded(node):
    node.process.send_signal(signal.SIGHUP)
    wait_until("the file is read", lambda: any(text in node.log_path.read_text() for text in ("second=4321", "event=config.limits_reload_failed")))
    assert "second=4321" in node.log_path.read_text(), node.log_tail()


LIMITS = {"limits": b"ETCD_MAX_CLIENT_REQUESTS_PER_SECOND=4321\n"}


def test_a_limits_file_appears_in_directories_that_did_not_exist(raftd, tmp_path):
    with servers.Node(raftd, tmp_path, flags=[f"--client-limits-file={tmp_path}/later/etc/raftd/limits"]) as node:
        fill(tmp_path / "later" / "etc" / "raftd", LIMITS)
        assert_limits_are_reloaded(node)


@LAYOUTS
def test_a_replaced_limits_file_is_reloaded(raftd, tmp_path, install):
    directory = install(tmp_path / "volume", 1, {"limits": b""})
    with servers.Node(raftd, tmp_path, flags=[f"--client-limits-file={directory}/limits"]) as node:
        install(tmp_path / "volume", 2, LIMITS)
        assert_limits_are_reloaded(node)


@pytest.mark.parametrize("exists_at_start", [True, False])
def test_backups_go_to_a_directory_that_is_created_later(raftd, tmp_path, clock, exists_at_start):
    directory = tmp_path / "disk" / "backups"
    flags = [f"--backup-dir={directory}", f"--backup-interval={BACKUP_SECONDS}s", "--backup-count=1"]
    if exists_at_start:
        directory.parent.mkdir()

    def completed():
        return node.log_path.read_text().count("event=backup.completed")

    with servers.Node(raftd, tmp_path, flags=flags, clock=clock) as node:
        if exists_at_start:
            wait_until("the first backup", completed)
            directory.parent.rename(tmp_path / "old disk")
        directory.mkdir(parents=True)
        for number in 1, 2:
            before = completed()
            clock.set_wall_ahead(number * 2 * BACKUP_SECONDS)
            clock.advance(BACKUP_SECONDS / 10)
            wait_until(lambda: f"another backup{node.log_tail()}", lambda before=before: completed() > before)
        assert node.stop() == 0
    assert len(list(directory.glob("*.backup"))) == 1


def test_a_replaced_token_key_is_read_when_raftd_executes_itself(raftd, tmp_path):
    key = {"key": b"s" * 64}
    directory = replaced_tree(tmp_path / "volume", 1, key)
    with servers.Cluster(raftd, 3, tmp_path, flags=[*damage.FLAGS, f"--auth-token=jwt,sign-method=HS256,priv-key={directory}/key"]) as cluster:
        victim = cluster[0]
        damage.write(cluster, 0, 300)
        wait_until("a checkpoint", lambda: damage.holds(victim, 300) and victim.files("member/store*/*.tdb"))
        cluster.wait_idle()
        replaced_tree(tmp_path / "volume", 2, key)
        damage.damage_record(victim)
        damage.read_damaged(victim)
        wait_until("the member is repaired or ends", lambda: not victim.is_running() or damage.holds(victim, 300))
        assert victim.is_running(), victim.log_tail()


@pytest.mark.parametrize("has_close_range", [True, False])
def test_the_broker_holds_nothing_of_raftd_and_ends_with_it(raftd, tmp_path, has_close_range):
    if servers.is_sanitized(raftd) or os.geteuid() != 0:
        pytest.skip("only root can inspect the broker, and a sanitized raftd has none")
    if not has_close_range and (reason := why_not()):
        pytest.skip(reason)
    node = Traced(raftd, tmp_path, flags=[f"--client-limits-file={tmp_path}/limits"])
    node.inject = None if has_close_range else "close_range:error=ENOSYS"  # before Linux 5.9, and in older container runtimes
    with node:
        parent = f"PPid:\t{node.pid}\n"
        (broker,) = (process for process in pathlib.Path("/proc").glob("[0-9]*") if parent in status_of(process))
        wait_until("the broker has its filter", lambda: "Seccomp:\t2" in status_of(broker))
        assert "CapPrm:\t0000000000000000" in status_of(broker)
        assert sorted(os.listdir(broker / "fd")) == ["0", "1", "2"]
        node.kill9()
        wait_until("the broker ends", lambda: not status_of(broker) or "zombie" in status_of(broker))


def status_of(process):
    try:
        return (process / "status").read_text()
    except (FileNotFoundError, ProcessLookupError):
        return ""
