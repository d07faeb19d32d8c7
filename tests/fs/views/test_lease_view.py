# SPDX-License-Identifier: Apache-2.0
"""The .leases view: files that expire with a lease, and leases that end with a process."""

import contextlib
import errno
import os
import signal
import subprocess
import time

import h2c
import kv
import pytest
import tiers
import timers
from conftest import WAIT_SECONDS, read, sh, wait_until, write
from gateway import Gateway
from rust_tools import is_rust_tool
from timers import catch_up, elapse, raftd_cluster  # noqa: F401

LATE_SECONDS = 2
TTL = 5


def refused(call):
    with pytest.raises(OSError) as caught:
        call()
    return errno.errorcode[caught.value.errno]


def number(path):
    return int(read(path))


def outlive_ttl(store, mount, name):
    """Lets more than TTL seconds pass in steps, and waits after each step until the holder has renewed the lease."""
    for _ in range(TTL // 2 + 1):
        elapse(store, 2)
        wait_until("it is renewed", lambda: number(mount.at(".leases", name, "remaining")) >= TTL - 1)


@pytest.fixture(autouse=True)
def no_leases_stay(store):
    yield
    for lease in h2c.parse(store.leader().call(timers.LEASE + "Leases")).get(2, []):
        with contextlib.suppress(h2c.CallFailed):  # it has expired
            timers.revoke(store, h2c.parse(lease)[1][0])


def test_a_file_expires_with_its_lease_on_every_node(store, two, keys):
    one, other = two
    sh("mkdir -p app .leases/me; echo 200 > .leases/me/ttl; echo here > .leases/me/keys/app/node; echo stays > app/other", cwd=one.path)
    assert read(one.at("app", "node")) == b"here\n"
    wait_until("the other node has it", lambda: os.path.exists(other.at("app", "node")))
    assert "me" in os.listdir(other.at(".leases"))  # leases of other clients are listed too
    assert (number(other.at(".leases/me/ttl")), len(read(other.at(".leases/me/id")))) == (200, 17)
    assert sh("find .leases/me/keys", cwd=other.path).stdout.split() == [f".leases/me/keys{p}" for p in ("", "/app", "/app/node")]
    write(other.at("app", "node"), b"written\n")  # the file keeps its lease
    write(one.at(".leases/me/ttl"), b"1\n")
    elapse(store, 2)  # the shortest TTL
    wait_until("it is gone", lambda: not os.path.exists(one.at("app", "node")))
    wait_until("there, too", lambda: os.listdir(other.at("app")) == ["other"])
    assert not os.path.exists(one.at(".leases", "me"))
    assert keys.get(b"app/other") == b"stays\n"


def test_an_expired_file_disappears_on_time_for_all_readers(store, two, speed):
    """It disappears about a second after the lease ends and not earlier, for lookups, listings and directories that were already open."""
    sh("mkdir -p app .leases/me; echo here > .leases/me/keys/app/node; echo > app/other", cwd=two[0].path)
    for mount in two:
        wait_until("it is there", lambda mount=mount: read(mount.at("app", "node")) == b"here\n")
    directories = [os.open(mount.at("app"), os.O_RDONLY) for mount in two]
    write(two[0].at(".leases/me/ttl"), b"3\n")
    asked = timers.store_time(store)
    write(two[0].at(".leases/me/keepalive"), b"\n")
    looks = [look for mount in two for look in (lambda m=mount: os.path.exists(m.at("app", "node")), lambda m=mount: "node" in os.listdir(m.at("app")))]
    looks += [lambda fd=fd: "node" in os.listdir(fd) for fd in directories]
    try:
        elapse(store, 2)
        for mount in two:
            catch_up(mount)
        assert all(look() for look in looks) or timers.store_time(store) >= asked + 3
        elapse(store, 1)
        ended = time.monotonic()
        for look in looks:
            wait_until("it is gone", lambda look=look: not look())
        speed.at_most("seconds from the end of a lease until its file is gone", time.monotonic() - ended, LATE_SECONDS)
    finally:
        for fd in directories:
            os.close(fd)


@pytest.mark.parametrize("store", ["raftd"], indirect=True)
def test_attributes_expire_with_their_file(store, mount_on, prefix):
    """Only raftd does this. In etcd, the attribute key remains as an orphan."""
    mount = mount_on(store.leader())
    sh("mkdir .leases/me; umask 077; echo v > .leases/me/keys/f; stat -c %a f", cwd=mount.path)
    with store.leader().channel(WAIT_SECONDS) as channel:
        attributes = f"\0attr:{prefix}\0f".encode()
        assert kv.version(channel, attributes)
        os.rmdir(mount.at(".leases", "me"))
        wait_until("it is gone", lambda: not os.path.exists(mount.at("f")))
        assert not kv.version(channel, attributes)


def test_a_leased_file_is_never_visible_without_its_value(mount, keys):
    os.mkdir(mount.at(".leases", "me"))
    write(mount.at(".leases/me/keys/f"), b"here")
    assert keys.history(b"f") == [b"here"]


@pytest.mark.parametrize("opens", [">>", ">"])
def test_a_late_write_does_not_recreate_an_expired_file(mount, opens):
    script = f"mkdir .leases/o; echo v > .leases/o/keys/f; exec 6{opens} f; rmdir .leases/o; echo late >&6"
    assert "Stale file handle" in sh(script, cwd=mount.path, check=False).stderr
    assert not os.path.exists(mount.linearizable("f"))


@pytest.mark.parametrize("renewal", ["echo >", ": >", "touch", "truncate -s 0"])
def test_renewals_keep_a_lease_alive(store, mount, renewal):
    os.mkdir(mount.at(".leases", "me"))
    write(mount.at(".leases/me/ttl"), b"%d\n" % TTL)
    write(mount.at(".leases/me/keys/f"), b"v")
    for _ in range(TTL + 2):
        elapse(store, 1)
        sh(f"{renewal} .leases/me/keepalive", cwd=mount.path)
        assert 0 <= number(mount.at(".leases/me/remaining")) <= TTL
    assert read(mount.at("f")) == b"v"
    assert refused(lambda: os.chmod(mount.at(".leases/me/keepalive"), 0o666)) == "EPERM"
    os.rmdir(mount.at(".leases", "me"))
    wait_until("it is gone", lambda: not os.path.exists(mount.at("f")))
    assert refused(lambda: os.rmdir(mount.at(".leases", "me"))) == "ENOENT"


def test_the_ttl_of_a_lease_with_many_files_can_be_changed(store, mount, request):
    if "etcd" in request.node.callspec.id:
        pytest.skip("an etcd changes no lease, and a transaction does not hold as many keys")
    os.mkdir(mount.at(".leases", "me"))
    given = read(mount.at(".leases/me/id"))
    count = tiers.size(130, 300)  # more than the 128 operations of a transaction
    sh(f"for i in $(seq {count}); do echo > .leases/me/keys/f$i; done; echo 1000 > .leases/me/ttl", cwd=mount.path)
    assert (number(mount.at(".leases/me/ttl")), read(mount.at(".leases/me/id"))) == (1000, given)
    assert number(mount.at(".leases/me/remaining")) > 900
    write(mount.at(".leases", given.decode().strip(), "ttl"), b"2\n")
    elapse(store, 2)
    wait_until("all are gone", lambda: not [name for name in os.listdir(mount.path) if name.startswith("f")])


def test_a_registration_ends_with_its_script(store, two):
    script = f"mkdir .leases/job && exec 9< .leases/job/hold && echo {TTL} > .leases/job/ttl && echo $$ > .leases/job/keys/job && echo ready && sleep 1000"
    with subprocess.Popen(["bash", "-c", script], cwd=two[0].path, stdout=subprocess.PIPE, start_new_session=True) as job:
        try:
            assert job.stdout.readline() == b"ready\n"
            outlive_ttl(store, two[0], "job")
            wait_until("the other node has it", lambda: read(two[1].at("job")) == b"%d\n" % job.pid)
        finally:
            os.killpg(job.pid, signal.SIGKILL)
    wait_until("it is gone", lambda: not os.path.exists(two[1].at("job")))


@pytest.mark.parametrize("store", ["raftd"], indirect=True)
def test_a_revocation_survives_a_member_failure(store, mount_on, clock):
    member, other = store.followers()[:2]
    one, path = mount_on(member, clock=clock), mount_on(other).at("f")
    os.mkdir(one.at(".leases", "me"))
    with open(one.at(".leases/me/hold"), "rb"):
        write(one.at(".leases/me/keys/f"), b"v")
        wait_until("the other node has it", lambda: os.path.exists(path))
        member.kill9()
    timers.outlast_timeout(one, clock)
    timers.restart(store, member)
    wait_until("it is gone", lambda: not os.path.exists(path))


def test_a_mount_stops_cleanly_while_a_lease_is_held(store, two):
    one, other = two
    os.mkdir(one.at(".leases", "me"))
    hold = os.open(one.at(".leases/me/hold"), os.O_RDONLY)
    try:
        write(one.at(".leases/me/keys/f"), b"v")
        one.process.terminate()
        assert one.process.wait(WAIT_SECONDS) == 0
    finally:
        with contextlib.suppress(OSError):  # the flush finds no mount
            os.close(hold)
    assert read(other.linearizable("f")) == b"v", "the holder still runs, so its file stays until the lease expires"


def test_a_held_lease_survives_a_shorter_ttl_set_on_another_node(store, two):
    one, other = two
    os.mkdir(one.at(".leases", "me"))
    write(one.at(".leases/me/keys/f"), b"v")
    with open(one.at(".leases/me/hold"), "rb"):
        write(other.at(".leases/me/ttl"), b"%d\n" % TTL)
        outlive_ttl(store, other, "me")
        assert number(other.at(".leases/me/ttl")) == TTL
        assert read(other.at("f")) == b"v"
    wait_until("it is gone", lambda: not os.path.exists(other.at("f")))


def test_reading_the_view_ends_no_lease(two, store, mount_on, tmp_path):
    one, other = two
    sh("mkdir .leases/free .leases/held; echo v > .leases/held/keys/f", cwd=one.path)
    with open(one.at(".leases/held/hold"), "rb"):
        for looks in ("tail -n1 .leases/held/hold", "grep -r x .leases", "tail -n1 .leases/free/hold", f"rsync -a .leases {tmp_path}"):
            sh(looks, cwd=other.path, check=False)
        reader = mount_on(store.leader(), "ro")
        sh("exec 9< .leases/held/hold", cwd=reader.path)
        for mount in (other, reader):
            catch_up(mount)  # a revocation would run in the background
        assert {"free", "held"} <= set(os.listdir(other.at(".leases")))
    wait_until("its holder ends it", lambda: "held" not in os.listdir(other.at(".leases")))


def test_modes_show_which_files_are_writable(mount):
    os.mkdir(mount.at(".leases", "me"))
    modes = {name: oct(os.stat(mount.at(".leases/me", name)).st_mode)[-3:] for name in ("id", "remaining", "ttl", "keepalive", "hold")}
    assert modes == {"id": "444", "remaining": "444", "ttl": "644", "keepalive": "644", "hold": "600"}


def test_lease_names_are_unique(two):
    os.mkdir(two[0].at(".leases", "me"))
    assert refused(lambda: os.mkdir(two[1].at(".leases", "me"))) == "EEXIST"
    given = "00000000000000ff"
    os.mkdir(two[0].at(".leases", given))
    assert refused(lambda: os.mkdir(two[1].at(".leases", given))) == "EEXIST"
    assert read(two[1].at(".leases", given, "id")) == given.encode() + b"\n"
    assert refused(lambda: os.mkdir(two[0].at(".leases", given.upper()))) == "EEXIST"
    assert read(two[0].at(".leases", given.upper(), "id")) == given.encode() + b"\n"
    os.mkdir(two[0].at(".leases", "F" * 16))
    wait_until("the other node has it", lambda: read(two[1].at(".leases", "f" * 16, "id")) == b"f" * 16 + b"\n")
    wait_until("all are listed there", lambda: {given, "f" * 16, "me"} <= set(os.listdir(two[1].at(".leases"))))


def test_registering_again_moves_the_file_to_the_new_lease(mount, keys):
    for name, value in (("old", b"1"), ("new", b"2")):
        os.mkdir(mount.at(".leases", name))
        write(mount.at(".leases", name, "keys", "f"), value)
    os.rmdir(mount.at(".leases", "old"))
    assert keys.get(b"f") == b"2" == read(mount.at("f"))
    os.unlink(mount.at(".leases/new/keys/f"))
    assert keys.get(b"f") is None


@pytest.mark.parametrize(
    ("line", "text"),
    [
        ("echo 3 > .leases/me/id", "Permission denied"),
        ("echo soon > .leases/me/ttl", "Invalid argument"),
        ("mkdir .leases/me/more", "Operation not permitted"),
        ("mkdir .leases/0000000000000000", "Invalid argument"),
        # The Rust ln prints "Permission denied" for EPERM too.
        ("""python3 -c 'import os; os.symlink("x", ".leases/me/keys/l")'""", "Operation not permitted"),
        ("cat .leases/nobody/ttl", "No such file"),
        ("rmdir .leases/nobody", "No such file"),
        ("mkdir .leases/$(printf %300s | tr ' ' x)", "File name too long"),
    ],
)
def test_invalid_operations_fail_with_the_right_error(mount, line, text):
    os.mkdir(mount.at(".leases", "me"))
    assert text in sh(line, cwd=mount.path, check=False).stderr


@pytest.mark.parametrize("command", ["touch", "echo >", ": >"])
def test_a_renewal_waits_for_few_rounds(store, mount_on, command):
    """With a slow disk on the leader, each request before the keep-alive takes a part of the TTL."""
    rounds_max = 6 if command == "touch" and is_rust_tool("touch") else 5  # that touch walks the path once more
    with Gateway(store.leader().client_port) as gateway:
        mount = mount_on(None, source=gateway.url)
        os.mkdir(mount.at(".leases/me"))
        mount.wait_idle()
        first = len(gateway.calls)
        sh(f"{command} .leases/me/keepalive", cwd=mount.path)
        methods = [call.rpartition("/")[2] for call in gateway.calls[first:]]
    assert methods.index("LeaseKeepAlive") <= rounds_max and "LeaseTimeToLive" not in methods, methods
