# SPDX-License-Identifier: Apache-2.0
"""Normal use by the user of one directory logs no denied permission. Requests that really lack one are still logged."""

import os
import subprocess

import h2c
import heavy
import kv
import mounts
import programs
import pytest
import raftctl
import servers
import syncing
from admin import Admin
from h2c import field

AUTH = "/etcdserverpb.Auth/"
APP = "/team/app"
RELEASES = [pytest.param(None, id="current"), pytest.param("e79a464", id="0.11.0", marks=pytest.mark.full)]


def log_in(channel, name):
    channel.metadata = {"token": h2c.parse(channel.call(AUTH + "Authenticate", field(1, name) + field(2, name)))[2][0].decode()}


@pytest.fixture
def member(tmp_path):
    """writer and reader use /team/app. editor may write only the file /team/app/a. root has a named lease with a key elsewhere."""
    raftd = servers.find_raftd() or pytest.skip("no raftd")
    with servers.Node(raftd, tmp_path, flags=["--bcrypt-cost=4"]) as node, node.channel() as channel:
        lease = heavy.grant(channel)
        for key in b"\0lease:theirs", b"/other/key":
            channel.call(kv.PUT, kv.put_message(key, b"") + field(3, lease))
        for name in "root", "editor":
            channel.call(AUTH + "UserAdd", field(1, name) + field(2, name))
            channel.call(AUTH + "RoleAdd", field(1, name))
            channel.call(AUTH + "UserGrantRole", field(1, name) + field(2, name))
        channel.call(AUTH + "RoleGrantPermission", field(1, "editor") + field(2, field(1, 2) + field(2, APP + "/a")))
        channel.call(AUTH + "AuthEnable")
        for name, options in ("writer", []), ("reader", ["--read-only"]):
            Admin(node).as_user("root")("user", "add", name, APP, *options, stdin=name.encode())
        yield node


def denials(log):
    return [line for line in log.splitlines() if "permission_denied" in line]


@pytest.mark.parametrize("release", RELEASES)
def test_successful_commands_log_no_denial(member, tmp_path, release):
    program = programs.peer(f"raftctl-{release}") if release else raftctl.find()

    def run(user, *words):
        environment = {**os.environ, "ETCDCTL_ENDPOINTS": member.client_url, "ETCDCTL_USER": f"{user}:{user}"}
        command = [program, *map(str, words), f"--command-timeout={servers.PATIENCE_SECONDS}s"]
        done = subprocess.run(command, env=environment, capture_output=True, text=True, timeout=2 * servers.PATIENCE_SECONDS, check=False)
        logged = denials(member.log_path.read_text())
        assert done.returncode == 0 and not logged, done
        return done.stdout

    run("writer", "put", APP + "/first", "1")
    run("writer", "rm", "-r", APP)
    source = syncing.fill(tmp_path / "source", {"a": "1", "sub/b": "2"})
    run("writer", "publish", source, APP)
    syncing.fill(source, {"a": "1"} | {f"many/{i}": "" for i in range(200)})  # too many for one transaction
    revision = raftctl.revision(run("writer", "publish", source, APP, "--confirm=1h"))
    run("writer", "confirm", APP)
    for user in "writer", "reader":
        for command in "ls", "log", "du", "locks", "rollout":
            run(user, command, APP)
        run(user, "get", APP + "/a")
        run(user, "diff", source, APP)
        run(user, "sync", APP, tmp_path / user, "--once")
        run(user, "status")
    run("writer", "revert", revision, APP)
    revision = raftctl.revision(run("editor", "put", APP + "/a", "edited"))
    run("editor", "get", APP + "/a")
    run("editor", "revert", revision, APP + "/a")


@pytest.mark.parametrize("release", RELEASES)
@pytest.mark.parametrize("prefix", ["/", APP])
def test_successful_calls_on_a_mount_log_no_denial(member, tmp_path, release, prefix):
    if mounts.why_not():
        pytest.skip(mounts.why_not())
    program = programs.peer(f"raftfs-{release}") if release else mounts.find_raftfs()
    Admin(member).as_user("root")("put", APP + "/a", "0")
    reads = "ls -l $M && ls -lR . && cat a $M/.status/* && flock -s a true && df . && ls -l $M/.leases"
    writes = "echo 1 >a && mkdir d && cp a d/b && mv d e && chmod 600 e/b && flock a true && rm -r e"
    for user, script in ("writer", f"cd $D && {writes} && {reads}"), ("reader", f"cd $D && {reads}"):
        (credentials := tmp_path / user).write_text(user)
        credentials.chmod(0o600)
        with mounts.Mount(program, member.client_url, [f"user={user}", f"credentials={credentials}", f"prefix={prefix}"]) as m:
            environment = {**os.environ, "M": m.path, "D": m.path + APP.removeprefix(prefix.rstrip("/"))}
            subprocess.run(script, shell=True, env=environment, stdout=subprocess.DEVNULL, timeout=servers.PATIENCE_SECONDS, check=True)
            assert not denials(member.log_path.read_text())
            assert release or not denials(m.log())


def test_real_denials_next_to_the_probes_are_logged(member):
    denied = [
        (kv.RANGE, heavy.span(b"/team/")),
        (kv.RANGE, heavy.span(b"/other/") + field(3, 1)),
        (kv.RANGE, kv.get_message(b"/team/ap")),
        (kv.RANGE, field(1, b"\0pending:/other/\0") + field(2, b"\0pending:/other/\1")),
        (kv.PUT, kv.put_message(b"/team", b"")),
        (kv.TXN, field(2, field(1, kv.get_message(b"/secret", serializable=True)))),
    ]
    with member.channel() as channel:
        log_in(channel, "writer")
        for count, (path, message) in enumerate(denied, 1):
            with pytest.raises(h2c.CallFailed, match="permission denied$"):
                channel.call(path, message)
            assert len(denials(member.log_path.read_text())) == count
