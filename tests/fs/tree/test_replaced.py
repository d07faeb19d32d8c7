# SPDX-License-Identifier: Apache-2.0
"""Descriptors and working directories that stay idle while another machine replaces, creates or writes their file."""

import errno
import os

import pytest
import raftctl
from access import store_users
from access.store_users import PASSWORD, secret
from conftest import read, refusal, sh, write
from file_calls import exchange
from tree import descriptors
from tree.descriptors import IDLE_SECONDS, REPLACE, opened, waiting_shell

pair = descriptors.pair  # a fixture
users = store_users.users  # a fixture

OTHER_USER = 4001

needs_root = pytest.mark.skipif(os.geteuid() != 0, reason="needs root to act as another local user")


def assert_replacement_is_safe(path, stored, replace):
    with opened(path, REPLACE) as fd:
        os.write(fd, b"aaaa\n")
        replace()
        assert refusal(lambda: os.write(fd, b"bbbb\n")) == errno.ESTALE
        assert refusal(lambda: os.ftruncate(fd, 1)) == errno.ESTALE
    assert read(stored) == b"limit=100 port=80"


def test_an_exchange_makes_a_descriptor_stale(pair):
    here, there = pair
    write(there.at("new"), b"limit=100 port=80")
    assert_replacement_is_safe(here.at("f"), there.linearizable("f"), lambda: exchange(there, ".linearizable/new", ".linearizable/f"))
    assert read(there.linearizable("new")) == b"aaaa\n"


def test_a_file_from_outside_the_prefix_makes_a_descriptor_stale(store, mount_on, prefix):
    there = mount_on(store.followers()[1])
    os.mkdir(there.at("app"))
    write(there.at("new"), b"limit=100 port=80")
    here, target = mount_on(store.followers()[0], f"prefix={prefix}app/"), there.linearizable("app", "f")
    assert_replacement_is_safe(here.at("f"), target, lambda: os.rename(there.linearizable("new"), target))


def test_a_restricted_mount_notices_a_replacement(users, mount_on, tmp_path):
    here, there = (mount_on(users.node, "prefix=/", "user=alice", f"credentials={secret(tmp_path, PASSWORD)}") for _ in range(2))
    write(there.at("app", "new"), b"limit=100 port=80")
    target = there.linearizable("app", "f")
    assert_replacement_is_safe(here.at("app", "f"), target, lambda: os.rename(there.linearizable("app", "new"), target))


def test_a_restricted_mount_does_not_cache_a_directory_that_it_wrote_to(users, mount_on, tmp_path):
    here, there = (mount_on(users.node, "prefix=/", "user=alice", f"credentials={secret(tmp_path, PASSWORD)}") for _ in range(2))
    sh("mkdir -p app/v/now app/v/next; echo > app/v/next/new", cwd=there.path)
    sh("ls app/v/now; echo > .linearizable/app/v/now/old; ls -l app/v", cwd=here.path)
    sh("mv now before; mv next now", cwd=there.at("app", "v"))
    assert os.listdir(here.at("app", "v", "now")) == ["new"]


def test_a_file_is_truncated_by_name_while_it_is_read(pair, keys):
    """The reader keeps the inode, so the name gets a new one for the same file."""
    keys.put(b"f", b"content")
    pair[0].wait_idle()
    with opened(pair[0].at("f"), os.O_RDONLY):
        os.truncate(pair[0].at("f"), 3)
    assert keys.get(b"f") == b"con"


@pytest.mark.parametrize("flags", [os.O_RDONLY, os.O_RDWR])
def test_fchmod_fails_unless_the_file_was_removed_on_its_own_mount(pair, flags):
    here, there = pair
    sh("echo > moved; echo > removed; echo > replaced; echo > new", cwd=here.path)
    with opened(here.at("moved"), flags) as moved, opened(here.at("removed"), flags) as removed, opened(here.at("replaced"), flags) as old:
        os.rename(there.linearizable("moved"), there.linearizable("elsewhere"))
        sh("rm removed; mv new replaced", cwd=here.path)
        here.wait_idle(ignore=["delayed-invalidations"])
        assert refusal(lambda: os.fchmod(moved, 0o600)) == errno.ESTALE
        for fd in (removed, old):
            os.fchmod(fd, 0o600)
            assert os.fstat(fd).st_mode & 0o777 == 0o600


def test_a_put_overwrites_the_open_file(pair, keys):
    with opened(pair[0].at("f"), REPLACE | os.O_APPEND) as fd:
        os.write(fd, b"first\n")
        keys.put(b"f", b"second\n")
        os.write(fd, b"third\n")
    assert keys.get(b"f") == b"second\nthird\n"


@pytest.mark.parametrize("view,creator", [("", "mkdir"), ("", "put"), (".linearizable", "put")])
@pytest.mark.parametrize("command", ["rm ./conf", "echo x > ./conf", "echo x > ./other", "mkdir ./sub", "mv ./conf ./moved", "chmod 700 ."])
def test_a_working_directory_does_not_lead_into_its_successor(pair, keys, view, creator, command):
    here, there = pair
    if creator == "mkdir":
        sh("mkdir app app.new", cwd=there.path)
    keys.put(b"app/conf", b"old")
    keys.put(b"app.new/conf", b"new")
    here.wait_idle()
    with waiting_shell(f"cat conf >/dev/null; pause; {command}", here.at(view, "app")) as shell:
        sh("mv app app.old; mv app.new app", cwd=there.linearizable())
    assert shell.returncode != 0, shell.errors
    assert {name: value for name, value in keys.all().items() if value} == {b"app/conf": b"new", b"app.old/conf": b"old"}
    assert sh("stat -c %a app; ls app", cwd=there.linearizable()).stdout == "755\nconf\n"


@pytest.mark.parametrize("view", ["", ".linearizable"])
def test_an_implicit_working_directory_survives_a_new_file(pair, keys, view):
    here, there = pair
    keys.put(b"app/z", b"old")
    here.wait_idle()
    with waiting_shell("pause; ls $PWD; echo b > b", here.at(view, "app")) as shell:
        write(there.linearizable("app", "a"), b"a")
        here.wait_idle()
    assert shell.returncode == 0, shell.errors
    assert keys.get(b"app/b") == b"b\n"


def test_a_working_directory_that_an_etcd_client_deleted_is_not_the_next_one_of_its_name(pair, keys):
    here, there = pair
    os.mkdir(here.at("app"))
    with waiting_shell("cd app; pause; echo old > f", here.linearizable()) as shell:
        keys.delete(b"app/")
        os.mkdir(there.linearizable("app"))
    assert shell.returncode and os.listdir(there.linearizable("app")) == []


def test_a_directory_that_is_replaced_after_its_open_is_listed_as_it_was(pair):
    here, there = pair
    sh("mkdir app app.new; echo > app/old; echo > app.new/new", cwd=there.path)
    with opened(here.linearizable("app"), os.O_RDONLY | os.O_DIRECTORY) as fd:
        sh("mv app app.old; mv app.new app", cwd=there.linearizable())
        assert os.listdir(fd) == ["old"]
    assert os.listdir(here.linearizable("app")) == ["new"]


@pytest.mark.parametrize("existed", [True, False], ids=["truncation", "creation"])
def test_an_idle_redirection_erases_no_later_write(pair, keys, clock, existed):
    here, there = pair
    if existed:
        write(here.at("log"), b"old\n")
    with opened(here.at("log"), REPLACE):
        clock.advance(IDLE_SECONDS)
        sh("echo later >> log", cwd=there.linearizable())
    here.wait_idle(ignore=["delayed-invalidations"])
    assert keys.get(b"log").endswith(b"later\n")


@pytest.mark.parametrize(("move", "key"), [("mv d/log d/log.1", b"d/log.1"), ("mv d e", b"e/log")])
@pytest.mark.parametrize("later", [b"later\n", b""], ids=["overtaken", "alone"])
def test_a_local_move_does_not_change_the_outcome_of_an_idle_redirection(pair, keys, clock, move, key, later):
    here, there = pair
    sh("mkdir d; echo old > d/log", cwd=here.path)
    with opened(here.at("d", "log"), REPLACE):
        clock.advance(IDLE_SECONDS)
        if later:
            write(there.linearizable("d", "log"), later)
        sh(move, cwd=here.path)
    here.wait_idle(ignore=["delayed-invalidations"])
    assert keys.get(key) == later


def test_a_wider_mode_does_not_expose_what_its_descriptor_has_truncated(pair):
    here, there = pair
    sh("umask 077; echo secret > f", cwd=here.path)
    with opened(here.at("f"), REPLACE) as fd:
        os.fchmod(fd, 0o644)
        assert sh("stat -c %a f; cat f", cwd=there.linearizable()).stdout == "644\n"


def test_a_descriptor_does_not_write_into_the_link_that_replaced_its_file(pair, store, prefix):
    here, there = pair
    with opened(here.at("f"), REPLACE | os.O_APPEND, 0o600) as fd:
        os.write(fd, b"first")
        raftctl.run(store.leader(), "put", "--link", prefix + "f", "target")
        assert refusal(lambda: os.write(fd, b"secret")) == errno.ESTALE
    assert os.readlink(there.linearizable("f")) == "target"


def test_reopening_a_descriptor_does_not_reach_the_next_file_of_its_name(pair, keys):
    here, there = pair
    sh("echo old > f; echo new > new", cwd=here.path)
    with waiting_shell("exec 3< f; echo more >> f; pause; echo mine > /dev/fd/3", here.path) as shell:
        sh("mv new f", cwd=there.linearizable())
        here.wait_idle(ignore=["delayed-invalidations"])
    assert "Stale file handle" in shell.errors
    assert keys.get(b"f") == b"new\n"


@needs_root
def test_a_deferred_creation_does_not_enter_a_directory_of_its_name(pair):
    here, there = pair
    sh("mkdir -m 1777 drop", cwd=here.path)
    with waiting_shell("exec 3> drop/f; pause; echo mine >&3", here.path, OTHER_USER) as shell:
        sh("mkdir -m 700 drop/f", cwd=there.linearizable())
    assert "Stale file handle" in shell.errors
    assert os.listdir(there.linearizable("drop", "f")) == []


@needs_root
def test_a_fresh_truncation_erases_nothing_that_was_written_after_its_user_lost_the_right(pair, keys, clock):
    here, there = pair
    sh("echo old > f; chmod 666 f", cwd=here.path)
    with clock.slowed(), waiting_shell("exec 3> f; pause; echo mine >&3", here.path, OTHER_USER) as shell:
        sh("chmod 644 f; echo protected > f", cwd=there.linearizable())
    assert "Stale file handle" in shell.errors
    assert keys.get(b"f") == b"protected\n"


def test_an_uncommitted_file_can_be_attached_to_a_lease(mount, keys):
    sh("mkdir .leases/mine; exec 3> f; echo x > .leases/mine/keys/f; exec 3>&-; rmdir .leases/mine", cwd=mount.path)
    assert keys.get(b"f") is None


@needs_root
@pytest.mark.parametrize("call", ["os.chmod('f', 0o666)", "os.utime('f', (1, 1))"])
def test_a_former_owner_has_no_rights_although_the_kernel_has_cached_its_ownership(pair, call):
    here, there = pair
    sh(f"echo > f; chown {OTHER_USER} f", cwd=here.path)
    with waiting_shell(f'stat f > /dev/null; pause; /usr/bin/python3 -c "import os; {call}"', here.path, OTHER_USER) as shell:
        sh("chown 0 f; chmod 600 f", cwd=there.linearizable())
    assert "not permitted" in shell.errors
    assert sh("stat -c '%a %u' f", cwd=there.linearizable()).stdout == "600 0\n"


@needs_root
def test_capabilities_give_a_user_the_rights_of_the_owner(pair):
    here, _ = pair
    setpriv = f"setpriv --reuid={OTHER_USER} --regid={OTHER_USER} --clear-groups --inh-caps=+fowner,+chown --ambient-caps=+fowner,+chown"
    sh(f"mkdir -m 1777 drop; cd drop; touch f g; {setpriv} sh -ec 'chmod 600 f; chown 7 f; rm -f g'", cwd=here.path)
    assert sh("stat -c '%n %a %u' *", cwd=here.linearizable("drop")).stdout == "f 600 7\n"


@pytest.mark.parametrize("seconds", [0, IDLE_SECONDS])
def test_a_private_creation_does_not_write_a_public_file(pair, keys, clock, seconds):
    here, there = pair
    with clock.slowed(), opened(here.at("token"), REPLACE, 0o600) as fd:
        clock.advance(seconds)
        write(there.at("token"), b"public")
        assert refusal(lambda: os.write(fd, b"secret")) == errno.ESTALE
    here.wait_idle(ignore=["delayed-invalidations"])
    assert keys.get(b"token") == b"public"


def test_a_deferred_creation_does_not_take_the_marker_of_a_new_directory(pair, keys, clock):
    here, there = pair
    os.mkdir(here.at("app"))
    with clock.slowed(), opened(here.at("app", "%empty"), REPLACE, 0o600) as fd:
        sh("mv app app.old; mkdir app", cwd=there.linearizable())
        here.wait_idle(ignore=["delayed-invalidations"])
        assert refusal(lambda: os.write(fd, b"secret")) == errno.ESTALE
    assert keys.get(b"app/") == b""


@needs_root
def test_a_deferred_creation_does_not_overwrite_the_file_of_another_user(pair, keys, clock):
    here, there = pair
    sh("mkdir -m 1777 drop", cwd=here.path)
    with clock.slowed(), waiting_shell("exec 3> drop/f; pause; echo mine >&3", here.path, OTHER_USER) as shell:
        with opened(there.linearizable("drop", "f"), REPLACE | os.O_EXCL, 0o600) as fd:
            os.write(fd, b"root's")
    assert "Stale file handle" in shell.errors
    here.wait_idle(ignore=["delayed-invalidations"])
    assert keys.get(b"drop/f") == b"root's"


@pytest.mark.parametrize(
    "command", ["echo x > .leases/mine/keys/drop/%empty", "echo x > .leases/mine/keys/drop/f; mv -T drop/f drop/%empty"]
)
def test_a_lease_cannot_take_the_mode_of_a_directory(mount, command):
    sh("mkdir -m 1733 drop; mkdir .leases/mine", cwd=mount.path)
    assert "not permitted" in sh(command, cwd=mount.path, check=False).stderr
    os.rmdir(mount.at(".leases", "mine"))
    assert sh("stat -c %a .linearizable/drop", cwd=mount.path).stdout == "1733\n"
