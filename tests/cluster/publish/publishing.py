# SPDX-License-Identifier: Apache-2.0
"""A member to publish to, its users, and what a publication leaves in its store."""

import contextlib
import itertools
import subprocess
import threading

import h2c
import kv
import pytest
import raftctl
import servers
from h2c import field
from rpcs import AUTH
from waiting import wait_until

APP = b"/app/"
CONFIRM_SECONDS = 600  # no test waits that long: pass_deadline moves the clock
CONFIRM = f"--confirm={CONFIRM_SECONDS}s"
PENDING = b"\0pending:"

_paths = (f"/app{number}" for number in itertools.count())


@pytest.fixture
def node(raftd, tmp_path, clock):
    with servers.Node(raftd, tmp_path, flags=["--bcrypt-cost=4"], clock=clock) as node:
        servers.wait_version_raised([node])
        yield node


@pytest.fixture(scope="module")
def shared_node(raftd, tmp_path_factory):
    with servers.Node(raftd, tmp_path_factory.mktemp("node")) as node:
        servers.wait_version_raised([node])
        yield node


@pytest.fixture
def app():
    """A path of the shared node that no other test uses."""
    return next(_paths)


@pytest.fixture
def pass_deadline(clock):
    """A function that makes every unconfirmed publication on a single member due."""
    ahead = 0

    def move_clock():
        nonlocal ahead
        ahead += CONFIRM_SECONDS
        clock.set_wall_ahead(ahead)
        clock.advance(CONFIRM_SECONDS)

    return move_clock


def fill(directory, files):
    directory.mkdir(exist_ok=True)
    for name, value in files.items():
        path = directory / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(value)
    directory.chmod(0o755)
    return directory


def attempt(node, *words, **options):
    options = {"stdin": subprocess.DEVNULL, "stdout": subprocess.PIPE, "stderr": subprocess.PIPE} | options
    return subprocess.run(raftctl.command(node, *words), text=True, timeout=2 * servers.PATIENCE_SECONDS, check=False, **options)


def stored(node, app):
    with node.channel() as channel:
        return {key.decode().removeprefix(app + "/"): value.decode() for key, (value, _) in kv.scan(channel, app.encode() + b"/").items()}


def values(channel, revision=0):
    found = map(h2c.parse, kv.pages(channel, APP, revision))
    return {pair[1][0].removeprefix(APP).decode(): pair.get(5, [b""])[0].decode() for pair in found}


@contextlib.contextmanager
def disturbance(node, changes):
    """Deletes, changes and adds published keys. The changes are limited, so that a publication gets through on a slow machine."""
    stop = threading.Event()

    def disturb():
        with node.channel(servers.PATIENCE_SECONDS) as channel:
            for i in changes:
                key = APP + b"%03d" % (i * 7 % 120)
                if i % 3:
                    kv.delete(channel, key)
                else:
                    kv.put(channel, key, b"%d" % i)
                if stop.wait(i % 10 / 500):
                    return

    thread = threading.Thread(target=disturb)
    thread.start()
    try:
        yield
    finally:
        stop.set()
        thread.join()


def is_waiting(channel):
    return bool(kv.scan(channel, PENDING))


def wait_rolled_back(node):
    with node.channel(servers.PATIENCE_SECONDS) as channel:
        wait_until("the publication is taken back", lambda: not is_waiting(channel))
        return values(channel)


def everything(channel):
    """Returns all keys and values, including those that mounts hide, but without the notes and the records of directories."""
    found = (item for first in (b"\0", b"/") for item in kv.scan(channel, first).items() if not item[0].endswith(kv.RECORDS_END))
    return {key: b"" if key.startswith(b"\0attr:") and key.endswith(b"\1") else value for key, (value, _) in found}


def let_in(node, **users):
    """Enables authentication with root and these users. Each may read and write one key or one directory. Passwords equal the names."""
    for name, key in {"root": b"", **users}.items():
        user = name.encode()
        node.call(AUTH + "UserAdd", field(1, user) + field(2, user))
        if key:
            end = kv.prefix_end(key) if key.endswith(b"/") else b""
            node.call(AUTH + "RoleAdd", field(1, user))
            node.call(AUTH + "RoleGrantPermission", field(1, user) + field(2, field(1, 2) + field(2, key) + field(3, end)))
        node.call(AUTH + "UserGrantRole", field(1, user) + field(2, user))
    node.call(AUTH + "AuthEnable")


def log_in(node, name):
    channel = node.channel(servers.PATIENCE_SECONDS)
    channel.metadata = {"token": h2c.parse(node.call(AUTH + "Authenticate", field(1, name) + field(2, name)))[2][0].decode()}
    return channel
