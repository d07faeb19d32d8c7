# SPDX-License-Identifier: Apache-2.0
"""The views show a local user nothing that the tree would deny, and a store user with one prefix can use them."""

import contextlib
import errno
import os
import stat
import subprocess

import mounts
import programs
import pytest
import servers
from access.local_users import GROUP, USER, follow, run_as_user
from conftest import PATIENT, WAIT_SECONDS, read, refusal, sh, wait_until, write

pytestmark = pytest.mark.skipif(os.geteuid() != 0, reason="needs root, to act as other users")

PASSWORD = "password"
DENIED = "Permission denied"


def current(mount):
    return os.readlink(mount.at(".revisions", "current"))


@pytest.fixture
def shared(store, mount_on):
    return mount_on(store.leader(), "allow_other")


# ---- .revisions ----

CLOSING = [
    "chmod 600 d/k",
    "chmod 600 d/k; rm d/k",
    "chmod 600 d/k; mv d/k d/other",
    "chmod 600 d/k; rm d/k; echo public > d/k",
    "chmod 600 d/k; echo public > t; mv t d/k",
    "for i in $(seq 50); do echo $i > d/k; done; chmod 600 d/k; echo public > t; mv t d/k; for i in $(seq 50); do echo $i > d/k; done",
    "echo new > t; chmod 600 t; mv t d/k",
    "chmod 700 d",
    "chmod 700 d; rm -r d",
    "chmod 700 d; mv d e; mkdir d",
    "rm d/k; chmod 700 d; rmdir d",
]
KEEPING_OPEN = [
    ":",
    "rm -r d",
    "mv d e",
    "echo new > t; mv t d/k",
    "chmod 600 d/k; chmod 644 d/k; rm d/k",
    "rm d/k; (umask 077; echo new > d/k)",
    "rm -r d; mkdir -m 700 d",
]


@pytest.mark.parametrize("has_marker", [True, False], ids=["mkdir", "implicit directory"])
def test_the_last_modes_decide_who_reads_the_history(shared, keys, has_marker):
    for number, change in enumerate(CLOSING + KEEPING_OPEN):
        if has_marker:
            os.makedirs(shared.at(str(number), "d"))
        keys.put(f"{number}/d/k".encode(), b"secret")
        shared.wait_idle(ignore=["delayed-invalidations"])
        old = f".revisions/{current(shared)}/{number}/d/k"
        assert read(shared.at(old)) == b"secret"  # fills the kernel's caches
        assert number % 2 or run_as_user(shared, f"cat {old}") == "secret"
        sh(change, cwd=shared.at(str(number)))
        assert (DENIED if change in CLOSING else "secret") in run_as_user(shared, f"cat {old}"), change
        assert read(shared.at(old)) == b"secret"


def test_a_file_that_another_client_deletes_stays_closed(shared, keys):
    write(shared.at("k"), b"secret")
    old = f".revisions/{current(shared)}/k"
    os.chmod(shared.at("k"), 0o600)
    keys.delete(b"k")
    keys.put(b"k", b"public")
    shared.wait_idle(ignore=["delayed-invalidations"])
    assert DENIED in run_as_user(shared, f"cat {old}")


def test_listings_links_attributes_and_programs_follow_the_current_modes(shared):
    sh("mkdir d; echo v > d/k; ln -s target d/link; echo v > f; setfattr -n user.a -v secret f; cp /bin/sh run", cwd=shared.path)
    old = f".revisions/{current(shared)}"
    commands = [f"ls {old}/d", f"readlink -v {old}/d/link", f"stat {old}/d/k", f"stat {old}/d/none", f"getfattr -n user.a {old}/f"]
    for command in commands:
        assert DENIED not in run_as_user(shared, command), command
    sh("chmod 700 d; chmod 600 f; chmod 711 run", cwd=shared.path)
    for command in [*commands, f"cat {old}/run"]:
        assert DENIED in run_as_user(shared, command), command
    assert run_as_user(shared, f"{old}/run -c : && ls -l {old} > /dev/null && echo ok") == "ok\n"
    os.chmod(shared.at("d"), 0o711)
    assert DENIED in run_as_user(shared, f"ls {old}/d") and run_as_user(shared, f"cat {old}/d/k") == "v\n"


def test_owners_and_groups_count_and_see_the_historical_modes(shared):
    sh("echo v > mine; echo v > ours", cwd=shared.path)
    old = f".revisions/{current(shared)}"
    sh(f"chown {USER} mine; chmod 600 mine; chgrp {GROUP} ours; chmod 640 ours", cwd=shared.path)
    assert run_as_user(shared, f"cat {old}/mine; stat -c %a {old}/mine") == "v\n644\n"
    assert run_as_user(shared, f"cat {old}/ours", groups=[*range(100, 200), GROUP]) == "v\n"
    assert DENIED in run_as_user(shared, f"cat {old}/ours")
    assert stat.S_IMODE(os.stat(shared.at(old, "ours")).st_mode) == 0o644


def test_root_needs_one_request_for_a_path_that_it_has_read(shared):
    sh("mkdir -p a/b/c; echo v > a/b/c/k", cwd=shared.path)
    old = shared.at(".revisions", current(shared), "a/b/c/k")
    read(old)
    before = shared.counters()["store_requests"]
    for _ in range(20):
        read(old)
    assert shared.counters()["store_requests"] - before < 2 * 20


def test_the_offline_cache_keeps_the_modes(alone, mount_on, tmp_path):
    mount = mount_on(alone, "allow_other", f"keep={tmp_path}/kept")
    sh("echo v > open; mkdir -m 700 d; echo secret > d/k", cwd=mount.path)
    mount.wait_idle()
    alone.kill9()
    assert run_as_user(mount, "cat open .revisions/current/open") == "v\nv\n"
    for command in ("cat d/k", "cat .revisions/current/d/k", "ls .watch/d"):
        assert DENIED in run_as_user(mount, command), command
    assert all(path.stat().st_mode & 0o077 == 0 for path in [tmp_path / "kept", *(tmp_path / "kept").iterdir()])


# ---- .watch ----


def test_watch_has_only_the_names_that_the_tree_shows(shared):
    sh("mkdir -p closed/sub blind/sub; touch closed/k blind/k blind/sub/k; chmod 700 closed; chmod 711 blind", cwd=shared.path)
    for top in (".watch", f".watch/%since/{current(shared)}"):
        sh(f"ls -R {top}/", cwd=shared.path)
        for command in ("ls closed", "stat closed/k", "ls closed/sub", "true < closed/%events", "ls blind", "true < blind/%events"):
            assert DENIED in run_as_user(shared, f"cd {top} && {command}"), command
        assert run_as_user(shared, f"cd {top} && true < blind/k && true < blind/sub/%events && ls blind/sub") == "k\n"


def test_events_leave_out_the_names_in_closed_directories(shared):
    sh("mkdir -p open closed/sub blind/sub; chmod 700 closed; chmod 711 blind", cwd=shared.path)
    with follow(shared.at(".watch/%events")) as all_until, follow(shared.at(".watch/blind/sub/%events")) as sub_until:
        sh("for d in open closed closed/sub blind blind/sub; do echo v > $d/k; done; mv closed moved; rm -r moved", cwd=shared.path)
        sh("echo v > blind/sub/end; echo v > end", cwd=shared.path)
        assert set(all_until("end")) == {"open/k", "closed/", "moved/"}
        assert sub_until("blind/sub/end") == ["blind/sub/k"]


def test_a_chmod_takes_effect_on_open_readers(shared):
    os.mkdir(shared.at("d"))
    with contextlib.ExitStack() as stack:
        readers = [stack.enter_context(follow(shared.at(".watch/%events"))) for _ in range(10)]
        file_until = stack.enter_context(follow(shared.at(".watch/d/k")))
        sh("echo v > d/a; chmod 700 d; echo v > d/b; echo v > d/k; rm d/k; chmod 755 d; echo v > d/k; echo v > end", cwd=shared.path)
        for until in readers:
            assert [path for path in until("end") if path != "d/"] == ["d/a", "d/k"]
        assert file_until("d/k") == []


def test_past_events_follow_the_last_modes(shared):
    since = current(shared)
    sh("mkdir open gone closed removed; for d in *; do echo v > $d/k; done; chmod 700 closed removed; rm -r gone removed", cwd=shared.path)
    sh("mkdir -m 700 opened; echo v > opened/secret; rm opened/secret; chmod 755 opened", cwd=shared.path)
    write(shared.at("end"), b"v")
    with follow(shared.at(".watch/%since", since, "%events")) as until:
        assert {path for path in until("end") if not path.endswith("/")} == {"open/k", "gone/k"}


def test_a_slow_reader_gets_every_line_that_it_may_see(shared, keys):
    os.mkdir(shared.at("closed"), 0o700)
    names = [f"{directory}/{number:040}" for number in range(1500) for directory in ("closed", "open")]
    with follow(shared.at(".watch/%events")) as until:
        keys.put_all([name.encode() for name in names])
        keys.put(b"end", b"v")
        shared.wait_idle(ignore=["delayed-invalidations"])
        assert until("end") == names[1::2]


# ---- other views ----


def test_linearizable_follows_the_modes_of_the_tree(shared):
    sh("mkdir d; echo secret | tee d/k > k; cat .linearizable/d/k .linearizable/k; chmod 700 d; chmod 600 k", cwd=shared.path)
    for command in ("cat .linearizable/k", "cat .linearizable/d/k", "ls .linearizable/d"):
        assert DENIED in run_as_user(shared, command), command


def test_private_views_are_for_the_user_who_mounted(store, mount_on):
    mount = mount_on(store.leader(), "allow_other", "private_views", f"uid={USER}")
    write(mount.at("k"), b"v")
    commands = ["cat .revisions/current/k", f"cat .revisions/{current(mount)}/k", "true < .watch/k", "cat .status/health", "ls .leases"]
    for command in [*commands, "ls .revisions", "ls .watch", "ls .status"]:
        sh(command, cwd=mount.path)
        assert DENIED in run_as_user(mount, command), command
    assert DENIED in run_as_user(mount, "mkdir .leases/mine")
    assert run_as_user(mount, "cat k .linearizable/k") == "vv"


# ---- a store user with rights on /app/ only ----


@pytest.fixture
def node(raftd, tmp_path):
    with servers.Node(raftd, tmp_path, flags=["--bcrypt-cost=4"]) as member:
        for user in ("root", "app"):
            etcdctl(member, f"user add {user}:{PASSWORD}", as_root=False)
        for command in (
            "role add app",
            "role grant-permission app readwrite --prefix /app/",
            "user grant-role root root",
            "user grant-role app app",
            "put /app/k first",
            "put /etc/k secret",
            "auth enable",
        ):
            etcdctl(member, command, as_root=False)
        yield member


def etcdctl(node, command, as_root=True):
    options = [f"--command-timeout={WAIT_SECONDS}s", f"--endpoints={node.client_url}", *([f"--user=root:{PASSWORD}"] if as_root else [])]
    subprocess.run([programs.any_etcdctl(), *options, *command.split()], check=True, capture_output=True)


@pytest.fixture
def limited(raftfs, node, tmp_path):
    credentials = tmp_path / "credentials"
    credentials.touch(0o600)
    credentials.write_text(PASSWORD)
    with mounts.Mount(raftfs, node.client_url, [PATIENT, "allow_other", "user=app", f"credentials={credentials}"]) as mount:
        yield mount


def test_a_user_with_one_prefix_reads_its_history(limited):
    before = current(limited)
    write(limited.at("app/k"), b"second")
    assert read(limited.at(".revisions/current/app/k")) == read(limited.linearizable("app/k")) == b"second"
    assert run_as_user(limited, f"cat .revisions/{before}/app/k") == "first"
    for top in (".revisions/current", f".revisions/{before}", ".linearizable", ".watch"):
        assert os.listdir(limited.at(top)) == ["app"] and os.listdir(limited.at(top, "app")) == ["k"]
        assert refusal(lambda top=top: os.stat(limited.at(top, "etc/k"))) == errno.EACCES
    assert os.readlink(limited.at(".revisions/oldest")) == "1"
    assert not os.path.exists(limited.at(".revisions/1000000"))


def test_a_mount_without_a_watch_lets_a_read_of_one_revision_finish(node, limited):
    before = current(limited)
    etcdctl(node, "del /app/k")
    assert run_as_user(limited, f"cat .revisions/{before}/app/k") == "first"


def test_a_user_with_one_prefix_follows_it(node, limited):
    assert refusal(lambda: read(limited.at(".watch/%events"))) == errno.EACCES
    since = limited.at(".watch/%since", current(limited), "app/%events")
    with follow(limited.at(".watch/app/%events")) as until, follow(limited.at(".watch/app/k"), uid=0) as file_until:
        sh("mkdir -m 700 app/closed; echo v > app/closed/k", cwd=limited.path)
        etcdctl(node, "put /app/k second")
        assert until("app/k") == ["app/closed/"] and file_until("app/k") == []
        with follow(since, uid=0) as past_until:
            assert past_until("app/k") == ["app/closed/", "app/closed/k"]
        node.kill9()
        node.start(wait=False)
        wait_until("the member serves again", lambda: refusal(lambda: read(limited.linearizable("app/k"))) is None)
        etcdctl(node, "put /app/restarted v")
        assert until("app/restarted") == []
        etcdctl(node, "role revoke-permission app --prefix /app/")
        assert refusal(lambda: until("app/never")) == errno.EACCES


def test_a_reader_continues_when_the_permissions_of_the_mount_change(node, limited):
    with follow(limited.at(".watch/app/%events")) as until:
        etcdctl(node, "role grant-permission app read --prefix /")
        etcdctl(node, "put /app/a v")
        wait_until("the mount has its own watch", lambda: "etc" in os.listdir(limited.path))
        limited.wait_idle(ignore=["delayed-invalidations"])
        etcdctl(node, "put /app/b v")
        assert until("app/b") == ["app/a"]
        etcdctl(node, "role revoke-permission app --prefix /")
        etcdctl(node, "put /app/c v")
        assert until("app/c") == []
