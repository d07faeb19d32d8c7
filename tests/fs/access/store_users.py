# SPDX-License-Identifier: Apache-2.0
"""Members with authentication, and the credentials that mounts need for them."""

import base64
import json
import pathlib
import subprocess
import time

import programs
import pytest
import servers
from conftest import ETCD, SHELL_SECONDS, WAIT_SECONDS, sh

TOKEN_SECONDS = 60
ETCD_TOKEN_SECONDS = 2  # etcd ignores the test clock
ETCDCTL_TIMEOUTS = [f"--{name}-timeout={WAIT_SECONDS}s" for name in ("command", "keepalive")]
PASSWORD = "wonderland"
ROOT_PASSWORD = "the queen"


class Users:
    """A member with authentication. root may do everything. alice may read and write /app/ and /shared, and may read /etc/motd."""

    def __init__(self, node, etcdctl, how=()):
        self.node = node
        self._etcdctl = etcdctl
        self._as = how

    def ctl(self, *words, input=None):
        done = subprocess.run(
            [self._etcdctl, *ETCDCTL_TIMEOUTS, "--endpoints", self.node.client_url, *self._as, *words],
            input=input,
            capture_output=True,
            text=True,
            timeout=2 * WAIT_SECONDS,
            check=False,
        )
        assert done.returncode == 0, (words, done.stderr)
        return done.stdout

    def tries(self, *words):
        """Returns whether the command succeeds. Use it when the member may not be ready yet."""
        try:
            self.ctl(*words)
        except AssertionError:
            return False
        return True

    def expire_tokens(self):
        if self.node.clock:
            self.node.clock.advance(TOKEN_SECONDS)
            self.node.clock.sleep(1)
        else:
            time.sleep(2 * ETCD_TOKEN_SECONDS)

    def begin(self, is_etcd):
        self.ctl("user", "add", f"root:{ROOT_PASSWORD}")
        self.ctl("user", "grant-role", "root", "root")
        self.ctl("role", "add", "app")
        self.ctl("role", "grant-permission", "app", "readwrite", "--prefix", "/app/")
        self.ctl("role", "grant-permission", "app", "readwrite", "/shared")
        self.ctl("role", "grant-permission", "app", "read", "/etc/motd")
        self.ctl("user", "add", f"alice:{PASSWORD}")
        self.ctl("user", "grant-role", "alice", "app")
        for key in ("/app/db/host", "/app/limit", "/etc/motd", "/etc/secret", "/other", "/shared"):
            self.ctl("put", key, "first")
        if is_etcd:  # attribute and lock keys start with NUL, which no command line can hold; raftd derives their permissions
            permission = {"permType": "READWRITE", "key": base64.b64encode(b"\0").decode(), "range_end": base64.b64encode(b"/").decode()}
            message = json.dumps({"name": "app", "perm": permission})
            sh(f"curl -sf {self.node.client_url}/v3/auth/role/grant -d '{message}'")
        self.ctl("auth", "enable")
        self._as = ("--user", f"root:{ROOT_PASSWORD}")


@pytest.fixture(scope="module", params=["raftd", pytest.param("etcd", marks=pytest.mark.full)])
def users(request, tmp_path_factory, shared_virtual_clock):
    etcdctl = programs.any_etcdctl()
    if request.param == "raftd":
        program, ttl, clock = request.getfixturevalue("raftd"), TOKEN_SECONDS, shared_virtual_clock
    else:
        program, ttl, clock = programs.peer(ETCD), ETCD_TOKEN_SECONDS, None
    flags = [f"--auth-token-ttl={ttl}", "--bcrypt-cost=4"]
    with servers.Cluster(program, 1, tmp_path_factory.mktemp("users"), flags, clock=clock) as cluster:
        found = Users(cluster[0], etcdctl)
        found.begin(request.param == "etcd")
        yield found


def secret(directory, text, mode=0o600):
    path = pathlib.Path(directory) / "credentials"
    path.write_text(text + "\n")
    path.chmod(mode)
    return path


def etcdctl(node):
    return f"{programs.any_etcdctl()} --endpoints={node.client_url} --command-timeout={SHELL_SECONDS}s"


def with_users(node, tmp_path):
    """Enables authentication. Returns a function that gives the mount options for a user name; all users have root's password."""
    users = etcdctl(node)
    sh(f"{users} user add root:secret && {users} user grant-role root root && {users} auth enable")
    (tmp_path / "password").write_text("secret\n")
    (tmp_path / "password").chmod(0o600)
    return lambda name: [f"user={name}", f"credentials={tmp_path}/password"]
