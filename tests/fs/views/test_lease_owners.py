# SPDX-License-Identifier: Apache-2.0
"""A lease belongs to the local user and the store user that created it, and no tool ends it by accident."""

import contextlib
import fcntl
import os
import shutil
import subprocess

import h2c
import kv
import mounts
import programs
import pytest
import servers
import timers
from access.store_users import PASSWORD, ROOT_PASSWORD, Users, secret
from conftest import ETCD, PATIENT, WAIT_SECONDS, read, sh, wait_until, write
from timers import catch_up, raftd_cluster  # noqa: F401

pytestmark = pytest.mark.skipif(os.geteuid() != 0, reason="needs root to act as other local users")

ROOT, SERVICE, OTHER = 0, 4001, 4002
CHANGES = [
    ": < {}/hold",
    "cat {}/hold",
    "echo 500 > {}/ttl",
    "echo > {}/keepalive",
    "touch {}/keepalive",
    "chmod 666 {}/keepalive",
    "chown 4002 {}",
    ": > {}/keys/app/intruder",
    "rm -f {}/keys/app/registered",
    "mv {} .leases/stolen",
    "rmdir {}",
]


def run(uid, mount, command, groups=()):
    return subprocess.run(
        ["bash", "-ec", command],
        user=uid,
        group=uid,
        extra_groups=groups,
        cwd=mount.path,
        capture_output=True,
        text=True,
        timeout=WAIT_SECONDS,
        check=False,
    )


def succeeds(uid, mount, command, groups=()):
    done = run(uid, mount, command, groups)
    assert done.returncode == 0, done
    return done.stdout


def is_denied(uid, mount, command):
    done = run(uid, mount, command)
    return done.returncode != 0 and ("Permission denied" in done.stderr or "Operation not permitted" in done.stderr)


def allowed_changes(uid, mount, lease):
    return [change for change in CHANGES if not is_denied(uid, mount, change.format(f".leases/{lease}"))]


def id_of(mount, name):
    return read(mount.at(".leases", name, "id")).decode().strip()


def exists(mount, lease):
    catch_up(mount)  # a revocation runs in the background
    return os.path.exists(mount.at(".leases", lease))


@contextlib.contextmanager
def flocked(path):
    with open(path, "w") as file:
        fcntl.flock(file, fcntl.LOCK_EX)
        yield


@pytest.fixture
def shared(store, mount_on):
    """Two allow_other mounts with a directory app that every user may write. No lease outlives the test."""
    both = [mount_on(node, "allow_other") for node in store.followers()[:2]]
    sh("mkdir -m 777 app", cwd=both[0].path)
    catch_up(both[1])
    yield both
    for lease in h2c.parse(store.leader().call(timers.LEASE + "Leases")).get(2, []):
        with contextlib.suppress(h2c.CallFailed):  # it has expired
            timers.revoke(store, h2c.parse(lease)[1][0])


# ---- local users ----


def test_a_service_user_registers_for_as_long_as_it_runs(shared):
    one, other = shared
    script = "l=$(mktemp -d .leases/web.XXXXXX); exec 9< $l/hold; echo 30 > $l/ttl; touch $l/keepalive; echo v > $l/keys/app/f; cat app/f"
    assert succeeds(SERVICE, one, script) == "v\n"
    wait_until("the lease ends with the script", lambda: not os.listdir(other.at(".leases")))
    assert not os.listdir(other.linearizable("app"))


@pytest.mark.parametrize("name", ["web", "00000000000000aa"])
def test_only_the_creator_and_root_control_a_lease(shared, store, mount_on, name):
    one, other = shared
    succeeds(SERVICE, one, f"mkdir .leases/{name}; echo v > .leases/{name}/keys/app/registered")
    squashed = mount_on(store.leader(), "allow_other", f"uid={OTHER}")
    for mount, lease in (one, name), (other, id_of(one, name)), (squashed, name):
        assert allowed_changes(OTHER, mount, lease) == []
        assert succeeds(OTHER, mount, f"cd .leases/{lease}; ls > /dev/null; cat id remaining > /dev/null; cat ttl") == "60\n"
        assert os.stat(mount.at(".leases", lease)).st_uid == SERVICE
        succeeds(SERVICE, mount, f"echo > .leases/{lease}/keepalive")
    assert os.listdir(one.linearizable("app")) == ["registered"]
    succeeds(ROOT, other, f"echo > .leases/{name}/keepalive")
    succeeds(SERVICE, other, f"rmdir .leases/{name}")


def test_a_lease_without_a_recorded_owner_belongs_to_root(shared, store, prefix):
    one = shared[0]
    store.leader().call(timers.LEASE + "Grant", h2c.field(1, 300) + h2c.field(2, 0xBB))
    store.leader().call(kv.PUT, kv.put_message(f"{prefix}app/registered", b"v") + h2c.field(3, 0xBB))
    assert allowed_changes(OTHER, one, f"{0xBB:016x}") == []
    succeeds(ROOT, one, f"rmdir .leases/{0xBB:016x}")


def test_an_open_ttl_file_does_not_change_the_next_lease_of_that_name(shared):
    one = shared[0]
    script = "mkdir .leases/x; exec 8> .leases/x/ttl; rmdir .leases/x; echo ready; read _; echo 2 >&8"
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "stderr": subprocess.PIPE}
    with subprocess.Popen(["bash", "-ec", script], user=OTHER, cwd=one.path, **pipes) as earlier:
        assert earlier.stdout.readline() == b"ready\n"
        os.mkdir(one.at(".leases", "x"))
        assert b"Permission denied" in earlier.communicate(b"\n", WAIT_SECONDS)[1]
    assert read(one.at(".leases/x/ttl")) == b"60\n"


# ---- accidents ----


@pytest.mark.parametrize("uid", [OTHER, ROOT])
def test_opening_every_hold_file_ends_no_lock(shared, store, prefix, uid):
    one = shared[0]
    with flocked(one.at("lock")):
        session = f"{timers.session_of_holder(store, prefix, 'lock'):016x}"
        run(uid, one, "for l in .leases/*; do : < $l/hold; done")
        assert exists(one, session)
        assert sh("flock -n lock true", cwd=shared[1].path, check=False).returncode == 1


@pytest.fixture
def slow_mounts(shared, store, mount_on, clock):
    """Two mounts on a slowed clock, so that every open counts as brief, however slow the machine is."""
    both = [mount_on(node, clock=clock) for node in store.followers()[:2]]
    with clock.slowed():
        yield both


def test_tools_end_no_lease(slow_mounts):
    one, other = slow_mounts
    sh("mkdir .leases/idle .leases/held", cwd=one.path)
    tools = ["grep -r x .leases", "find .leases -type f -exec head -c1 {} +", "tar cf /dev/null .leases"]
    tools += ["lsattr -R .leases"] if shutil.which("lsattr") else []
    for tool in tools:
        sh(tool, cwd=one.path, check=False)
        assert exists(one, "idle"), tool
    with open(one.at(".leases/held/hold"), "rb"):
        for mount, lease in (other, "held"), (one, "held"), (one, id_of(one, "held")):
            sh(f": < .leases/{lease}/hold", cwd=mount.path)
            assert exists(mount, "held")
    assert not exists(one, "held")


def test_a_holder_that_did_not_create_the_lease_ends_it_but_no_lock_session(shared, store, mount_on, prefix, clock):
    one = shared[0]
    holder = mount_on(store.leader(), clock=clock)
    sh("mkdir .leases/long .leases/used", cwd=one.path)
    sh("exec 9< .leases/used/hold; echo v > .leases/used/keys/f", cwd=holder.path)
    assert not exists(holder, "used")
    with flocked(one.at("lock")):
        session = f"{timers.session_of_holder(store, prefix, 'lock'):016x}"
        with open(holder.at(".leases/long/hold"), "rb"), open(holder.at(".leases", session, "hold"), "rb"):
            clock.advance(2)
            holder.pending()  # it waits for the store, so a new loop iteration, with the new time, serves the closes
        assert not exists(holder, "long")
        assert exists(holder, session)


def test_an_invalid_name_key_does_not_break_the_listing(shared, store):
    store.leader().call(timers.LEASE + "Grant", h2c.field(1, 300) + h2c.field(2, 0xCC))
    store.leader().call(kv.PUT, kv.put_message(b"\0lease:a/b", b"\xff") + h2c.field(3, 0xCC))
    wait_until("it is listed by its id", lambda: os.listdir(shared[0].at(".leases")) == [f"{0xCC:016x}"])
    os.rmdir(shared[0].at(".leases", f"{0xCC:016x}"))


# ---- modes below keys/ ----


def test_keys_obeys_the_modes_of_directories(shared):
    one = shared[0]
    sh("mkdir -m 700 private; mkdir -m 777 private/open; mkdir etc .leases/roots; echo v > .leases/roots/keys/private/f", cwd=one.path)
    succeeds(SERVICE, one, "mkdir .leases/mine")
    for command in ("ls roots/keys/private", "cat roots/keys/private/f", ": > mine/keys/private/open/f", ": > mine/keys/etc/f", ": > mine/keys/f"):
        assert is_denied(SERVICE, one, f"cd .leases; {command}"), command
    succeeds(SERVICE, one, "mkdir app/own")
    assert is_denied(SERVICE, one, "top=$PWD; cd .leases/mine/keys/app/own; echo v > f; chmod 500 $top/app/own; echo v > g")
    assert os.listdir(one.at("app/own")) == ["f"]


def test_attaching_a_file_needs_permission_to_write_and_delete_it(shared):
    one = shared[0]
    script = "mkdir -m 1777 tmp; for m in 600 622 660 666; do echo v > app/$m; chmod $m app/$m; done; chgrp 77 app/660; cp -p app/666 tmp"
    sh(script, cwd=one.path)
    succeeds(SERVICE, one, "mkdir .leases/mine")
    with open(one.at("app/pending"), "w"):
        for redirection in ("> app/600", "<> app/622", ">> app/660", "> tmp/666", "> app/pending"):
            assert is_denied(SERVICE, one, f"cd .leases/mine/keys; : {redirection}"), redirection
    succeeds(SERVICE, one, "cd .leases/mine/keys; : >> app/666; : >> app/660", groups=[77])
    os.rmdir(one.at(".leases", "mine"))
    assert read(one.linearizable("app/600")) == read(one.linearizable("tmp/666")) == b"v\n"
    assert not {"660", "666"} & set(os.listdir(one.linearizable("app")))


# ---- store users ----


@contextlib.contextmanager
def store_with_users(program, directory, is_etcd=False):
    """alice and bob may write /app/, and reader may read everything."""
    with servers.Cluster(program, 1, directory, ["--bcrypt-cost=4"]) as cluster:
        if not is_etcd:
            servers.wait_version_raised(cluster)
        found = Users(cluster[0], programs.any_etcdctl())
        found.is_etcd = is_etcd
        found.begin(is_etcd)
        found.ctl("role", "add", "reader")
        found.ctl("role", "grant-permission", "reader", "read", "", "--from-key")
        for user, role in ("bob", "app"), ("reader", "reader"):
            found.ctl("user", "add", f"{user}:{PASSWORD}")
            found.ctl("user", "grant-role", user, role)
        yield found


@pytest.fixture(scope="module", params=["raftd", pytest.param("etcd", marks=pytest.mark.full)])
def users(request, tmp_path_factory):
    is_etcd = request.param == "etcd"
    program = programs.peer(ETCD) if is_etcd else request.getfixturevalue("raftd")
    with store_with_users(program, tmp_path_factory.mktemp("users"), is_etcd) as found:
        yield found


def password_of(user):
    return ROOT_PASSWORD if user == "root" else PASSWORD


@pytest.fixture
def mount_as(raftfs, tmp_path):
    with contextlib.ExitStack() as stack:

        def mount(users, user):
            directory = tmp_path / user
            directory.mkdir(exist_ok=True)
            options = [PATIENT, "allow_other", f"user={user}", f"credentials={secret(directory, password_of(user))}"]
            return stack.enter_context(mounts.Mount(raftfs, users.node.client_url, options))

        yield mount


def accepts(users, user, path, message):
    """Sends one request as a store user. Returns False if permission is denied."""
    with users.node.channel(WAIT_SECONDS) as channel:
        response = channel.call("/etcdserverpb.Auth/Authenticate", h2c.field(1, user) + h2c.field(2, password_of(user)))
        channel.metadata["token"] = h2c.parse(response)[2][0].decode()
        try:
            channel.call(path, message)
        except h2c.CallFailed as error:
            assert "permission denied" in str(error)
            return False
    return True


def accepted_requests(users, user, lease):
    requests = {
        "keep-alive": (timers.LEASE + "KeepAlive", h2c.field(1, lease)),
        "change": (timers.LEASE + "Grant", h2c.field(1, 500) + h2c.field(2, lease) + h2c.field(1000, 1)),
        "attach": (kv.PUT, kv.put_message(b"/app/attached", b"v") + h2c.field(3, lease)),
        "revoke": (timers.LEASE + "Revoke", h2c.field(1, lease)),
    }
    return [name for name, request in requests.items() if accepts(users, user, *request)]


def test_a_user_with_one_prefix_registers_without_the_prefix_option(users, mount_as):
    alice = mount_as(users, "alice")
    sh("mkdir .leases/x; echo v > .leases/x/keys/app/db/me", cwd=alice.path)
    assert sh("find .leases/x/keys -type f; cat .leases/x/keys/app/db/me", cwd=alice.path).stdout == ".leases/x/keys/app/db/me\nv\n"
    assert read(alice.at(".leases/x/keys/etc/../app/db/me")) == b"v\n"
    assert is_denied(ROOT, alice, "echo v > .leases/x/keys/other") and is_denied(ROOT, alice, "echo v > .leases/x/keys/etc/motd")
    os.rmdir(alice.at(".leases", "x"))


def test_keys_lists_what_the_store_user_may_read(users, mount_as):
    alice, root = mount_as(users, "alice"), mount_as(users, "root")
    sh("mkdir .leases/x; echo 600 > .leases/x/ttl; cd .leases/x/keys; for f in app/z etc/hidden hidden shared; do echo v > $f; done", cwd=root.path)
    for page in range(3):  # more keys than one response of the scan holds
        puts = (h2c.field(2, h2c.field(2, kv.put_message(f"/app/many/{page}.{n}", b"v"))) for n in range(100))
        assert accepts(users, "root", kv.TXN, b"".join(puts))
    assert sorted(sh("cd .leases/x; ls > /dev/null; find keys -type f", cwd=alice.path).stdout.split()) == ["keys/app/z", "keys/shared"]
    os.rmdir(root.at(".leases", "x"))


def test_a_mount_of_another_store_user_does_not_control_a_lease(users, mount_as):
    alice, bob, reader, root = (mount_as(users, user) for user in ("alice", "bob", "reader", "root"))
    os.mkdir(alice.at(".leases", "web"))
    assert is_denied(ROOT, reader, "rmdir .leases/web")
    write(alice.at(".leases/web/keys/app/registered"), b"v")
    for mount, lease in (bob, "web"), (bob, id_of(alice, "web")), (reader, "web"):
        assert allowed_changes(ROOT, mount, lease) == []
    users.ctl("user", "grant-role", "bob", "root")
    try:
        os.rmdir(bob.at(".leases", "web"))
    finally:
        users.ctl("user", "revoke-role", "bob", "root")


def test_raftd_enforces_the_store_user(users, mount_as):
    if users.is_etcd:
        pytest.skip("etcd knows no owners")
    alice, bob, root = (mount_as(users, user) for user in ("alice", "bob", "root"))
    users.ctl("role", "add", "all")
    users.ctl("role", "grant-permission", "all", "readwrite", "", "--from-key")
    users.ctl("user", "add", f"writer:{PASSWORD}")
    users.ctl("user", "grant-role", "writer", "all")
    os.mkdir(alice.at(".leases", "mine"))
    named = int(id_of(alice, "mine"), 16)
    with flocked(alice.at("app/lock")):
        (session,) = set(os.listdir(root.at(".leases"))) - {"mine"}
        for user in ("bob", "reader", "writer"):
            assert accepted_requests(users, user, named) == accepted_requests(users, user, int(session, 16)) == []
        assert allowed_changes(ROOT, bob, session) == ["rm -f {}/keys/app/registered"]  # there is no such file
        assert not accepts(users, "writer", kv.PUT, kv.put_message(b"\0lease:mine", b""))
        for key, end in (b"\0lease:mine", b""), (b"\0lease:", b"\0lease;"), (b"\0lock:/app/", b"\0lock:/app0"), (b"\0", b"\0"):
            assert not accepts(users, "writer", kv.DELETE, h2c.field(1, key) + h2c.field(2, end))
        assert accepts(users, "writer", kv.DELETE, h2c.field(1, b"\0lease:n") + h2c.field(2, b"\0lease;"))
        assert accepts(users, "bob", timers.LEASE + "TimeToLive", h2c.field(1, named))
        assert len(accepted_requests(users, "root", int(session, 16))) == 4
    assert len(accepted_requests(users, "alice", named)) == 4


def test_an_ordinary_lease_has_no_owner(users):
    assert accepts(users, "alice", timers.LEASE + "Grant", h2c.field(1, 300) + h2c.field(2, 0xDD))
    assert accepts(users, "alice", kv.PUT, kv.put_message(b"/app/ordinary", b"v") + h2c.field(3, 0xDD))
    assert not accepts(users, "reader", timers.LEASE + "Revoke", h2c.field(1, 0xDD))
    assert accepts(users, "bob", kv.PUT, kv.put_message(b"/app/ordinary", b"w") + h2c.field(3, 0xDD))
    assert accepts(users, "bob", timers.LEASE + "Revoke", h2c.field(1, 0xDD))
