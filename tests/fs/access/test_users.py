# SPDX-License-Identifier: Apache-2.0
"""Authenticated mounts: passwords and tokens, the key permissions of the user, and keeping the credentials secret."""

import errno
import fcntl
import mmap
import os
import re
import signal
import stat
import subprocess

import certificates
import mounts
import programs
import pytest
import relays
import servers
from access import store_users
from access.store_users import PASSWORD, ROOT_PASSWORD, Users, secret
from conftest import PATIENT, WAIT_SECONDS, read, sh, wait_until, write
from file_calls import mapped
from h2c import field

users = store_users.users  # a fixture

AUTH = "/etcdserverpb.Auth/"


@pytest.fixture
def mount_as(raftfs, users, tmp_path, virtual_clock):
    """mount_as(user, password, *options)"""
    made = []

    def mount(user, password, *options, source=users.node.client_url):
        options = [PATIENT, f"user={user}", f"credentials={secret(tmp_path, password)}", *options]
        m = mounts.Mount(raftfs, source, options, clock=virtual_clock)
        made.append(m)
        m.start()
        return m

    yield mount
    for m in made:
        m.close()


def refusal(raftfs, users, *options):
    """Returns the error output of a mount that must fail."""
    directory = mounts.tempfile.mkdtemp(prefix="raftfs-mnt.")
    done = subprocess.run(
        [raftfs, "-o", ",".join([PATIENT, *options]), users.node.client_url, directory],
        capture_output=True,
        text=True,
        timeout=WAIT_SECONDS,
        check=False,
    )
    os.rmdir(directory)
    assert done.returncode == 1
    return done.stderr


def refused(call, *args):
    with pytest.raises(PermissionError) as raised:
        call(*args)
    return raised.value.errno == errno.EACCES


def test_a_user_of_one_directory_can_map_its_files(mount_as):
    assert mapped(mount_as("alice", PASSWORD).at("app/db/host"), mmap.MAP_SHARED) == b"first"


def test_a_mount_needs_valid_credentials(raftfs, users, tmp_path):
    said = refusal(raftfs, users)
    assert "the store requires authentication" in said and "-o user=NAME,credentials=FILE" in said
    wrong = secret(tmp_path, "guess")
    said = refusal(raftfs, users, "user=alice", f"credentials={wrong}")
    assert "authentication failed" in said and "guess" not in said
    assert "chmod 600" in refusal(raftfs, users, "user=alice", f"credentials={secret(tmp_path, PASSWORD, 0o640)}")


def test_a_denial_names_the_user_the_key_and_the_permission(mount_as):
    m = mount_as("alice", PASSWORD)
    assert refused(write, m.at("etc/motd"), b"new")
    cause = 'permission denied: user "alice" needs readwrite permission on key /etc/motd'
    assert m.last_error()["cause"] == cause and "etcdctl role grant-permission ROLE readwrite /etc/motd" in m.last_error()["remedy"]
    assert re.search(f"{cause}.* event=mount.permission_denied", m.log())
    assert refused(read, m.at("etc/secret"))
    assert m.last_error()["cause"] == 'permission denied: user "alice" needs read permission on key /etc/secret'


def test_a_login_without_a_quorum_names_the_missing_endpoint(raftd, tmp_path, mount_on, virtual_clock):
    with servers.Cluster(raftd, 2, tmp_path, ["--bcrypt-cost=4"], clock=virtual_clock) as cluster:
        cluster[0].call(AUTH + "UserAdd", field(1, "root") + field(2, PASSWORD))
        cluster[0].call(AUTH + "UserGrantRole", field(1, "root") + field(2, "root"))
        cluster[0].call(AUTH + "AuthEnable")
        cluster[1].kill9()
        wait_until("the member has no leader", lambda: "event=cluster.no_quorum" in cluster[0].log_path.read_text())
        options = ["timeout=1", "user=root", f"credentials={secret(tmp_path, PASSWORD)}"]
        with pytest.raises(servers.ServerError, match=f"raftfs: no quorum: .* unreachable from this client: {cluster[1].client_url}: "):
            mount_on(None, *options, source=f"{cluster[0].client_url},{cluster[1].client_url}")


class Tap(relays.Relay):
    """Records everything that the member sends."""

    recorded = b""

    def _observe(self, data, is_response):
        if is_response:
            self.recorded += data


@pytest.fixture
def tap(users):
    with Tap(users.node.client_port) as relay:
        yield relay


def test_no_password_is_shown(users, tap, mount_as):
    """Neither the password nor the tokens that replace it appear in ps, mount or the log."""
    m = mount_as("alice", PASSWORD, "prefix=/app/", source=tap.url)
    with pytest.raises(OSError):
        read(m.at("no/such"))
    users.expire_tokens()
    assert read(m.linearizable("limit"))
    tokens = set(re.findall(rb"[A-Za-z]{16,24}\.[0-9]+", tap.recorded))
    shown = read("/proc/mounts") + read(f"/proc/{m.process.pid}/cmdline") + read(f"/proc/{m.process.pid}/environ") + read(m.log_path)
    assert tokens and not [secret for secret in (PASSWORD.encode(), *tokens) if secret in shown]


def test_a_user_works_in_the_permitted_prefix(users, mount_as):
    """All features of a mount work, even after the token has expired."""
    m = mount_as("alice", PASSWORD, "prefix=/app/")
    write(m.at("f"), b"1")
    os.chmod(m.at("f"), 0o640)
    os.mkdir(m.at("d"))
    os.rename(m.at("f"), m.at("d/f"))
    users.expire_tokens()
    assert read(m.linearizable("d/f")) == b"1" and stat.S_IMODE(os.stat(m.at("d/f")).st_mode) == 0o640
    with open(m.at("lock"), "wb") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        fcntl.lockf(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
    users.ctl("put", "/app/limit", "second")
    wait_until("the mount hears of others", lambda: read(m.at("limit")) == b"second")
    sh("rm -r d lock", cwd=m.path)


def is_read_only(path):
    return not os.stat(path).st_mode & stat.S_IWUSR


@pytest.mark.skipif(os.geteuid() != 0, reason="needs root")
@pytest.mark.parametrize("keeps", [False, True])
def test_a_user_keeps_working_in_the_directory_that_stays_permitted(users, mount_as, tmp_path, keeps):
    """Requests used to read keys of its parents: to guard against their replacement, and for the modes in the offline cache."""
    m = mount_as("alice", PASSWORD, "prefix=/app/", *["allow_other", f"keep={tmp_path}/kept"] * keeps)
    sh("mkdir -p db/own; echo 1 >db/own/f", cwd=m.path)
    users.ctl("role", "grant-permission", "app", "readwrite", "--prefix", "/app/db/own/")
    users.ctl("role", "revoke-permission", "app", "--prefix", "/app/")
    try:
        wait_until("the mount knows its permissions", lambda: m.clock.advance(1) or refused(read, m.at("limit")) and is_read_only(m.path))
        sh("echo 2 >db/own/f; mv db/own/f db/own/g", cwd=m.path)
        assert read(m.at("db/own/g")) == b"2\n" and os.listdir(m.at("db")) == ["own"]
    finally:
        users.ctl("role", "grant-permission", "app", "readwrite", "--prefix", "/app/")
        users.ctl("role", "revoke-permission", "app", "--prefix", "/app/db/own/")
        users.ctl("del", "--prefix", "/app/db/own/")


def test_a_prefix_mount_recovers(users, mount_as):
    """After a member restart, and after a permission is revoked and granted again, the mount does not keep showing stale data."""
    m = mount_as("alice", PASSWORD, "prefix=/app/")
    users.ctl("put", "/app/back", "0")
    wait_until("the mount hears of others", lambda: read(m.at("back")) == b"0")
    users.node.kill9()
    users.node.start(wait=False)  # the readiness check would need credentials
    wait_until("the member is back", lambda: users.tries("put", "/app/back", "1"))
    wait_until("the mount hears of others after a restart", lambda: read(m.at("back")) == b"1")
    users.ctl("role", "revoke-permission", "app", "--prefix", "/app/")
    users.ctl("put", "/app/back", "2")
    m.clock.sleep(1)  # so that the store rejects the mount's requests meanwhile
    users.ctl("role", "grant-permission", "app", "readwrite", "--prefix", "/app/")
    users.ctl("put", "/app/back", "3")

    def is_new():
        try:
            return read(m.at("back")) == b"3"
        except OSError:
            return False

    wait_until("the mount hears of others when it may again", is_new)
    users.ctl("del", "/app/back")


def test_a_permission_revoked_while_the_mount_was_disconnected(users, mount_as):
    """Data in the kernel's cache is no longer served, although reading it sends no request to the store."""
    m = mount_as("alice", PASSWORD, "prefix=/app/")
    assert can_read(m.at("limit"))
    m.clock.paused.add(m.process.pid)
    m.process.send_signal(signal.SIGSTOP)
    try:
        users.node.kill9()
        users.node.start(wait=False)
        wait_until("the member is back", lambda: users.tries("role", "revoke-permission", "app", "--prefix", "/app/"))
    finally:
        m.process.send_signal(signal.SIGCONT)
    wait_until("it is refused", lambda: not can_read(m.at("limit")))
    users.ctl("role", "grant-permission", "app", "readwrite", "--prefix", "/app/")
    wait_until("it is permitted", lambda: can_read(m.at("limit")))


def test_only_permitted_keys_are_visible(users, mount_as):
    """Their parent directories are visible too."""
    m = mount_as("alice", PASSWORD)
    assert sorted(os.listdir(m.path)) == ["app", "etc", "shared"]
    assert sorted(os.listdir(m.at("app"))) == ["db", "limit"] and os.listdir(m.at("etc")) == ["motd"]
    assert b"readdir failed" not in read(m.log_path)
    assert read(m.at("etc/motd")) == read(m.at("app/db/host")) == read(m.linearizable("shared")) == b"first"
    for name in ("etc/secret", "other", "etc/none"):
        assert refused(read, m.at(name)) and refused(os.stat, m.at(name)), name
    assert refused(write, m.at("etc/motd"), b"no") and refused(write, m.at("etc/new"), b"no") and refused(os.mkdir, m.at("new"))
    write(m.at("app/new"), b"yes")
    write(m.at("shared"), b"second")
    assert read(m.at("shared")) == b"second" and "new" in os.listdir(m.at("app"))
    os.unlink(m.at("app/new"))
    write(m.at("shared"), b"first")


def test_statvfs_works_for_a_limited_user(users, mount_as):
    """This user is not allowed to count the files."""
    m = mount_as("alice", PASSWORD)
    space = os.statvfs(m.path)
    assert space.f_bavail > 0 and space.f_favail > 0
    sh("df app", cwd=m.path)


def test_a_user_registers_a_service(mount_as):
    """An entry with a lease needs permissions only on the service's directory. The named leases of other users are protected."""
    m, of_root = mount_as("alice", PASSWORD, "prefix=/app/"), mount_as("root", ROOT_PASSWORD)
    os.mkdir(of_root.at(".leases", "taken"))
    write(of_root.at(".leases/taken/keys/secret"), b"1")
    script = "mkdir -p services/web .leases/web; exec 9<.leases/web/hold; echo 10.0.0.1:80 >.leases/web/keys/services/web/a; sleep 1000"
    with subprocess.Popen(["sh", "-ec", script], cwd=m.path, start_new_session=True) as program:
        try:
            wait_until("it is there", lambda: sh("cat services/web/*", cwd=m.path, check=False).stdout == "10.0.0.1:80\n")
            assert {"taken", "web"} <= set(os.listdir(m.at(".leases")))
            with pytest.raises(FileExistsError):
                os.mkdir(m.at(".leases", "taken"))
            assert refused(os.rmdir, m.at(".leases", "taken")) and refused(write, m.at(".leases/taken/keys/limit"), b"no")
        finally:
            os.killpg(program.pid, signal.SIGKILL)
    wait_until("it is gone", lambda: not os.listdir(m.at("services/web")))
    os.rmdir(of_root.at(".leases", "taken"))
    sh("rm -r services", cwd=m.path)


def test_mode_bits_reflect_key_permissions(users, mount_as):
    m = mount_as("alice", PASSWORD)
    modes = {name: stat.S_IMODE(os.stat(m.at(name)).st_mode) for name in ("", "app", "app/db", "app/limit", "etc", "etc/motd", "shared")}
    assert modes == {"": 0o555, "app": 0o755, "app/db": 0o755, "app/limit": 0o644, "etc": 0o555, "etc/motd": 0o444, "shared": 0o644}


def test_a_forbidden_truncation_fails_at_open(users, mount_as):
    """A truncation is committed after close(2), when no error can be returned, so open(2) must check the permission."""
    m = mount_as("alice", PASSWORD)
    for name in ("etc/motd", "etc/new"):
        assert "Permission denied" in sh(f": > {name}", cwd=m.path, check=False).stderr
    with open(m.at("etc/motd"), "rb") as file:
        assert file.read() == b"first"
    users.ctl("role", "grant-permission", "app", "readwrite", "/etc/motd")
    sh(": > etc/motd", cwd=m.path)  # the new permission applies at once
    wait_until("it is committed", lambda: read(m.linearizable("etc/motd")) == b"")
    users.ctl("role", "grant-permission", "app", "read", "/etc/motd")
    users.ctl("put", "/etc/motd", "first")


def can_read(path):
    try:
        return read(path)
    except OSError:
        return False


def can_follow(mount, name):
    try:
        os.close(os.open(mount.at(".watch", name), os.O_RDONLY | os.O_NONBLOCK))
    except PermissionError:
        return False
    return True


def test_a_mount_recovers_when_authentication_is_disabled(users, mount_as):
    """The mount restores its watch without intervention."""
    m = mount_as("alice", PASSWORD)
    assert refused(read, m.at("other"))
    users.ctl("auth", "disable")
    try:
        wait_until("all is there", lambda: "other" in os.listdir(m.path))
        wait_until("it has a watch", lambda: can_follow(m, "other"))
    finally:
        users.ctl("auth", "enable")
    wait_until("it is forbidden again", lambda: "other" not in os.listdir(m.path))


def test_a_mount_recovers_after_exceeding_max_staleness(users, mount_as):
    m = mount_as("alice", PASSWORD, "prefix=/app/", "max_staleness=1")
    wait_until("it is new enough", lambda: can_read(m.at("limit")))
    users.ctl("role", "revoke-permission", "app", "--prefix", "/app/")
    wait_until("it is refused", lambda: not can_read(m.linearizable("limit")))
    m.clock.sleep(1.5)  # longer than max_staleness
    users.ctl("role", "grant-permission", "app", "readwrite", "--prefix", "/app/")
    wait_until("it is permitted", lambda: can_read(m.at("limit")))


def test_a_permission_change_applies_at_once(users, mount_as):
    """This covers both granting and revoking."""
    m = mount_as("alice", PASSWORD)
    assert refused(read, m.at("other"))
    users.expire_tokens()
    users.ctl("role", "grant-permission", "app", "read", "/other")
    granted = m.clock.now()
    wait_until("it is permitted", lambda: read(m.at("other")) == b"first")
    assert m.clock.now() - granted < 20
    users.ctl("role", "revoke-permission", "app", "/other")
    assert refused(read, m.at("other"))


def test_a_certificate_is_enough(raftfs, raftd, tmp_path):
    """The certificate's common name is the user name."""
    ca = certificates.Authority(tmp_path / "ca")
    with servers.Cluster(raftd, 1, tmp_path, ["--client-cert-auth"], ca=ca) as cluster:
        node = cluster[0]
        pair = ca.issue("alice")
        root = ca.issue("root")
        users = Users(node, programs.any_etcdctl(), ["--cacert", ca.cert, "--cert", root.cert, "--key", root.key])
        users.begin(False)
        m = mounts.Mount(raftfs, node.client_url, [PATIENT, f"cacert={ca.cert}", f"cert={pair.cert}", f"key={pair.key}"])
        try:
            m.start()
            wait_until("it knows what it may do", lambda: sorted(os.listdir(m.path)) == ["app", "etc", "shared"])
            assert read(m.at("app/limit")) == b"first" and refused(read, m.at("other"))
        finally:
            m.close()


def test_a_password_can_be_changed_under_a_mount(users, mount_as, tmp_path):
    m = mount_as("root", ROOT_PASSWORD)
    users.ctl("user", "add", "bob:one")
    users.ctl("user", "grant-role", "bob", "root")
    m = mount_as("bob", "one")
    assert read(m.at("other")) == b"first"
    users.ctl("user", "passwd", "--interactive=false", "bob", input="two\n")
    secret(tmp_path, "two")
    wait_until("it is known again", lambda: read(m.linearizable("other")) == b"first")
    users.ctl("put", "/other", "second")
    wait_until("it hears of others", lambda: read(m.at("other")) == b"second")
    users.ctl("put", "/other", "first")
    users.ctl("user", "delete", "bob")
