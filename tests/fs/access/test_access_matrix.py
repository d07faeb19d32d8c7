# SPDX-License-Identifier: Apache-2.0
"""Every combination of local user, store user, view and operation gives the result that access_model.py predicts."""

import concurrent.futures
import contextlib
import errno
import fcntl
import functools
import itertools
import multiprocessing
import os
import pathlib
import subprocess

import access_model as model
import clocks
import mounts
import programs
import pytest
import servers
from conftest import PATIENT, WAIT_SECONDS, read, write

pytestmark = pytest.mark.skipif(os.geteuid() != 0, reason="needs root, to act as other users")

PASSWORD = "password"
LEASE = "all-files"
LEASE_SECONDS = b"86400"
LAST_EVENT = "app/last"
DENIED = (errno.EACCES, errno.EPERM, errno.EROFS, errno.ENOENT, errno.ENOTDIR)

each_store_user = pytest.mark.parametrize("store_user", model.STORE_USERS, ids=lambda user: user.name)


def become(user):
    os.setgroups(user.groups)
    os.setgid(user.uid)
    os.setuid(user.uid)


@pytest.fixture(scope="module")
def run_as():
    """run_as(local user, function, *arguments) calls the function in a process of that user."""
    with contextlib.ExitStack() as stack:
        fork = multiprocessing.get_context("fork")
        pools = {user: stack.enter_context(concurrent.futures.ProcessPoolExecutor(1, fork, become, (user,))) for user in model.LOCAL_USERS}
        yield lambda user, *call: pools[user].submit(*call).result()


def enable_users(node):
    def etcdctl(*words):
        options = [f"--command-timeout={WAIT_SECONDS}s", "--endpoints", node.client_url]
        subprocess.run([programs.any_etcdctl(), *options, *words], check=True, capture_output=True)

    for user in model.STORE_USERS:
        etcdctl("user", "add", f"{user.name}:{PASSWORD}")
        if user.name != "root":
            etcdctl("role", "add", user.name)
            etcdctl("role", "grant-permission", user.name, user.permission, "--prefix", user.prefix)
        etcdctl("user", "grant-role", user.name, user.name)
    etcdctl("auth", "enable")


@pytest.fixture(scope="module")
def mount_clock():
    with contextlib.closing(clocks.Clock()) as clock:
        yield clock


@pytest.fixture(scope="module")
def mount_of(raftd, raftfs, tmp_path_factory, mount_clock):
    """One mount with allow_other for each store user."""
    directory = tmp_path_factory.mktemp("matrix")
    credentials = directory / "credentials"
    credentials.touch(0o600)
    credentials.write_text(PASSWORD)
    with contextlib.ExitStack() as stack:
        node = stack.enter_context(servers.Node(raftd, directory, flags=["--bcrypt-cost=4"]))
        servers.wait_version_raised([node])
        enable_users(node)
        options = [PATIENT, "allow_other", f"credentials={credentials}"]
        life_seconds = 5 * mounts.LIFE_SECONDS  # the watchdog's default is meant for one test, and these mounts serve the whole file
        mount = functools.partial(mounts.Mount, raftfs, node.client_url, life_seconds=life_seconds, clock=mount_clock)
        yield {user: stack.enter_context(mount([*options, f"user={user.name}"])) for user in model.STORE_USERS}


def set_modes(mount, case, modes):
    for path, mode in zip((case.directory, case.path), modes, strict=True):
        os.chown(mount.at(path), model.OWNER_UID, model.GROUP_GID)
        os.chmod(mount.at(path), mode)


@pytest.fixture(scope="module")
def old_revision(mount_of, mount_clock):
    """Creates the files of all cases, changes and removes them, and lets a minute pass. Returns the revision in between."""
    mount = mount_of[model.STORE_USERS[0]]
    os.mkdir(mount.at(".leases", LEASE))
    write(mount.at(".leases", LEASE, "ttl"), LEASE_SECONDS)
    for case in model.CASES:
        os.makedirs(mount.at(case.directory))
        write(mount.at(".leases", LEASE, "keys", case.path), b"secret")
        os.setxattr(mount.at(case.path), "user.note", b"secret")
        set_modes(mount, case, case.before)
    revision = os.readlink(mount.at(".revisions", "current"))
    for case in model.CASES:
        set_modes(mount, case, case.after)
        if case.removed:
            os.unlink(mount.at(case.path))
        if case.removed == "directory":
            os.rmdir(mount.at(case.directory))
    write(mount.at(LAST_EVENT), b"last")
    for each in mount_of.values():
        each.wait_idle()
        read(each.linearizable(LAST_EVENT))  # a mount without a watch sees the removals only now
    mount_clock.advance(61)
    for each in mount_of.values():
        each.wait_idle()
    return revision


def attempt(function, *arguments):
    """Returns False if the call is denied, else its result or True."""
    try:
        result = function(*arguments)
    except OSError as error:
        if error.errno not in DENIED:
            raise
        return False
    return result is None or result


def take_shared_lock(path):
    with open(path, "rb") as file:
        fcntl.flock(file, fcntl.LOCK_SH)


OPERATIONS = {
    "list": lambda path: os.path.basename(path) in os.listdir(os.path.dirname(path)),
    "stat": lambda path: bool(os.stat(path)),
    "read": lambda path: read(path) == b"secret",
    "getxattr": lambda path: os.getxattr(path, "user.note") == b"secret",
    "shared lock": take_shared_lock,
    "open for writing": lambda path: os.close(os.open(path, os.O_WRONLY)),
}


def attempt_all(root, operations):
    return {(name, case): attempt(OPERATIONS[name], f"{root}/{case.path}") for name in operations for case in model.CASES}


@each_store_user
@pytest.mark.parametrize("view", model.VIEWS)
def test_files_in_each_view(run_as, mount_of, old_revision, store_user, view):
    roots = {
        "tree": ".",
        "linearizable": ".linearizable",
        "current revision": ".revisions/current",
        "old revision": f".revisions/{old_revision}",
        "lease keys": f".leases/{LEASE}/keys",
        "watch": ".watch",
    }
    mismatches = []
    for local_user in model.LOCAL_USERS:  # root first, so that the other users run with warm kernel caches
        results = run_as(local_user, attempt_all, mount_of[store_user].at(roots[view]), model.VIEWS[view])
        for (operation, case), is_allowed in results.items():
            if is_allowed != model.is_allowed(local_user, store_user, view, operation, case):
                mismatches.append(f"{local_user.name}: {operation} {case.path} is {'allowed' if is_allowed else 'denied'}")
    assert not mismatches, f"{len(mismatches)} mismatches:\n" + "\n".join(mismatches)


def paths_of_events(path):
    with open(path, encoding="ascii") as file:
        return set(itertools.takewhile(lambda name: name != LAST_EVENT, (line.split()[2] for line in file)))


@each_store_user
def test_events_since_the_old_revision(run_as, mount_of, old_revision, store_user):
    events = mount_of[store_user].at(".watch", "%since", old_revision, store_user.prefix.strip("/"), "%events")
    changed = [case for case in model.CASES if case.removed or case.before.file != case.after.file]
    for local_user in model.LOCAL_USERS:
        seen = run_as(local_user, paths_of_events, events)
        hidden = {case.path for case in model.CASES if not model.may_see_events(local_user, store_user, case)}
        assert not seen & hidden, local_user
        assert {case.path for case in changed} - hidden <= seen, local_user


def hold(lease):
    os.close(os.open(f"{lease}/hold", os.O_RDONLY))


LEASE_OPERATIONS = {
    "renew": lambda lease: write(f"{lease}/keepalive", b"x"),
    "renew by touch": lambda lease: os.utime(f"{lease}/keepalive"),
    "change ttl": lambda lease: write(f"{lease}/ttl", b"86401"),
    "attach": lambda lease: write(f"{lease}/keys/app/public/{os.path.basename(lease)}", b"x"),
    "hold": hold,
    "end": os.rmdir,
}


def create_lease(lease):
    os.mkdir(lease)
    write(f"{lease}/ttl", LEASE_SECONDS)


def use_lease(lease, operation):
    return attempt(LEASE_OPERATIONS[operation], lease)


@pytest.mark.parametrize(
    "store_user", [pytest.param(user, id=user.name, marks=() if user.name == "app" else pytest.mark.full) for user in model.STORE_USERS]
)
@pytest.mark.parametrize("operation", LEASE_OPERATIONS)
def test_only_the_creator_and_root_use_a_lease(run_as, mount_of, store_user, operation):
    public = pathlib.Path(mount_of[model.STORE_USERS[0]].at("app", "public"))
    public.mkdir(parents=True, exist_ok=True)
    public.chmod(0o777)
    for mount in mount_of.values():
        mount.wait_idle()
    mismatches = []
    for creator, local_user, acting_store_user in itertools.product(model.LOCAL_USERS[:2], model.LOCAL_USERS[:3], model.STORE_USERS):
        name = "-".join((operation, creator.name, store_user.name, local_user.name, acting_store_user.name))
        created, seen = (mount_of[user].at(".leases", name) for user in (store_user, acting_store_user))
        run_as(creator, create_lease, created)
        expected = model.may_use_lease(local_user, acting_store_user, creator, store_user)
        if operation == "attach":
            expected = expected and acting_store_user.has(model.WRITE, "app/public")
        assert int(run_as(local_user, read, f"{seen}/ttl")) == int(LEASE_SECONDS)
        if run_as(local_user, use_lease, seen, operation) != expected:
            mismatches.append(f"{name} is {'denied' if expected else 'allowed'}")
        elif not expected and int(read(f"{created}/ttl")) != int(LEASE_SECONDS):
            mismatches.append(f"{name} was denied, but changed the lease")
    assert not mismatches, f"{len(mismatches)} mismatches:\n" + "\n".join(mismatches)
