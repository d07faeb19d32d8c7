# SPDX-License-Identifier: Apache-2.0
"""The processes of one trial: a member, the two mounts that act, and a third mount through which the test reads the store."""

import contextlib
import os
import signal

import kv
import mounts
import raftctl
import servers
from conftest import PATIENT, write
from h2c import field, parse

KINDS = PLAIN, PREFIX, RESTRICTED, OFFLINE_CACHE, INOTIFY = "plain", "prefix", "restricted", "offline-cache", "inotify"
VIEWS = TREE, LINEARIZABLE, LEASES = "tree", "linearizable", "leases"
TOP, OUTSIDE = "top", "outside"  # a prefix mount and a restricted mount can use only TOP
AUTH = "/etcdserverpb.Auth/"
READWRITE = 2
PASSWORD = "password"
LEASE_SECONDS = 100_000


class Machine:
    def __init__(self, name, kind, mount):
        self.name, self.kind, self.mount = name, kind, mount
        self.is_behind = False  # its caches may lack a change
        self._is_paused = False

    def __repr__(self):
        return self.name

    def can_reach(self, path):
        return path.startswith(TOP) or self.kind not in (PREFIX, RESTRICTED)

    def lease(self, user):
        return self.mount.at(".leases", f"{self.name}{user}")

    def grant_lease(self, user):
        os.mkdir(self.lease(user))
        write(f"{self.lease(user)}/ttl", b"%d" % LEASE_SECONDS)

    def at(self, path, view=TREE, user=0):
        start = {TREE: self.mount.path, LINEARIZABLE: self.mount.linearizable(), LEASES: f"{self.lease(user)}/keys"}[view]
        return f"{start}/{path.removeprefix(TOP) if self.kind == PREFIX else path}"

    def pause(self):
        self.mount.process.send_signal(signal.SIGSTOP)
        self._is_paused = True

    def resume(self):
        if self._is_paused:
            self.mount.process.send_signal(signal.SIGCONT)
        self._is_paused = False

    def wait_idle(self):
        self.resume()
        self.mount.wait_idle(ignore=["delayed-invalidations"])
        self.is_behind = False


class Site(contextlib.ExitStack):
    """All mounts use `clock`. The store has authentication only if one of the kinds needs it."""

    def __init__(self, server, raftfs, kinds, directory, clock):
        super().__init__()
        self.clock = clock
        self._raftfs, self._directory = raftfs, directory
        self._has_users = RESTRICTED in kinds
        self.is_etcd = "etcd" in os.path.basename(server)
        self._channel = None
        try:
            self._start(server, kinds)
        except BaseException:
            self.close()
            raise

    def _start(self, server, kinds):
        flags = ["--bcrypt-cost=4", *(["--heartbeat-interval=10", "--election-timeout=100"] if self.is_etcd else [])]
        self.node = self.enter_context(servers.Node(server, self._directory, flags=flags))
        self.callback(lambda: self._channel and self._channel.close())
        if not self.is_etcd:
            servers.wait_version_raised([self.node])
        if self._has_users:
            self._add_users()
        self._connect()
        self.observer = self._mount("observer", PLAIN)
        for name in (TOP, OUTSIDE):
            os.mkdir(self.observer.at(name), 0o777)
        self.machines = [self._mount(name, kind) for name, kind in zip("AB", kinds, strict=True)]
        self.callback(self.resume)

    def _add_users(self):
        for name in ("root", RESTRICTED):
            self.node.call(AUTH + "UserAdd", field(1, name) + field(2, PASSWORD))
            self.node.call(AUTH + "RoleAdd", field(1, name))
            self.node.call(AUTH + "UserGrantRole", field(1, name) + field(2, name))
        for start, end in [(f"/{TOP}/", f"/{TOP}0"), *([("\0", "/")] if self.is_etcd else [])]:
            permission = field(1, READWRITE) + field(2, start) + field(3, end)
            self.node.call(AUTH + "RoleGrantPermission", field(1, RESTRICTED) + field(2, permission))
        self.node.call(AUTH + "AuthEnable")
        (self._directory / "password").touch(0o600)
        (self._directory / "password").write_text(PASSWORD)

    def _connect(self):
        self._channel = self.node.channel()
        if self._has_users:
            response = self._channel.call(AUTH + "Authenticate", field(1, "root") + field(2, PASSWORD))
            self._channel.metadata["token"] = parse(response)[2][0].decode()

    def _mount(self, name, kind):
        options = [PATIENT, "allow_other"]
        options += {PREFIX: [f"prefix=/{TOP}/"], OFFLINE_CACHE: [f"keep={self._directory}/{name}"], INOTIFY: ["inotify"]}.get(kind, [])
        if self._has_users:
            options += [f"user={RESTRICTED if kind == RESTRICTED else 'root'}", f"credentials={self._directory}/password"]
        return Machine(name, kind, self.enter_context(mounts.Mount(self._raftfs, self.node.client_url, options, clock=self.clock)))

    def resume(self):
        """Call it before starting a process, which closes the descriptors that it inherits, and so waits for their mounts."""
        for machine in self.machines:
            machine.resume()

    def restart(self, absent):
        """Restarts the member. The machine `absent` is paused before it reconnects, so its watch misses what happens next."""
        self.resume()
        self._channel.close()
        with self.clock.slowed():
            self.node.kill9()
            self.node.start(wait=False)
            servers.wait_until("the member accepts connections", self.node.can_connect)
            if absent:
                absent.pause()
        servers.wait_until("the member serves requests", self._serves)

    def _serves(self):
        try:
            self._connect()
            return self.revision()
        except servers.h2c.CallFailed:
            self._channel.close()
            return False

    def revision(self):
        return kv.revision(self._channel)

    def compact(self):
        revision = kv.put(self._channel, b"unmounted", b"")
        self._channel.call(kv.COMPACT, field(1, revision) + field(2, 1))

    def put(self, path, data):
        kv.put(self._channel, key_of(path), data)

    def delete(self, path):
        kv.delete(self._channel, key_of(path))

    def publish(self, source, path, *options):
        self.resume()
        login = ["--user=root"] if self._has_users else []
        environment = {"ETCDCTL_PASSWORD": PASSWORD} if login else None
        raftctl.run(self.node, "publish", *login, source, f"/{path}", *options, environment=environment)


def key_of(path):
    return f"/{path}".replace("%00", "\0").encode()
