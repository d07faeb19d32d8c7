# SPDX-License-Identifier: Apache-2.0
"""A service's entry, by the guide's script and by a held lease. tests/packages/test_service_list.py adds systemd and HAProxy."""

import contextlib
import os
import pathlib
import re
import signal
import subprocess

import pages
import programs
import pytest
from conftest import read, sh, wait_until, write
from timers import expire, paused, raftd_cluster  # noqa: F401

ADDRESS = b"10.0.0.5:80\n"
HOLD = """set -e
lease=$(mktemp -d "$1/.leases/web.XXXXXX")
exec 9<"$lease/hold"
echo up >"$lease/keys/web"
echo "${lease##*/}"
exec sleep 1000"""


@pytest.fixture
def nodes(store, mount_on):
    return [mount_on(node) for node in list(store)[:2]]


@contextlib.contextmanager
def running(script, *words, **options):
    with subprocess.Popen(["sh", "-c", script, "sh", *words], start_new_session=True, **options) as process:
        try:
            yield process
        finally:  # else the mount stays busy
            os.killpg(process.pid, signal.SIGKILL)


def register(path, **options):
    """Runs the guide's script, with a shorter pause. It prints a line after each round."""
    script = re.search(r"^cat > /usr/local/sbin/register .*?\n(.*?)^END", pages.find("leases-and-locks.md").read_text(), re.M | re.S)[1]
    script = script.replace("/mnt/raftfs", str(path)).replace("sleep 5", "echo; sleep 0.1")
    return running(script, "web", "b", ADDRESS.strip(), stdout=subprocess.PIPE, **options)


def wait_listed(mount):
    wait_until("the entry is there", lambda: sh("cat .linearizable/services/web/b", cwd=mount.path, check=False).stdout == ADDRESS.decode())


def lease_id(mount, name):
    return int(read(mount.at(".leases", name, "id")), 16)


@pytest.mark.parametrize("tools", ["gnu", "busybox"])
def test_an_entry_returns_after_a_deletion_an_edit_or_a_revocation(nodes, tmp_path, tools):
    own, other = nodes
    path = os.environ["PATH"] if tools == "gnu" else f"{programs.busybox_programs(tmp_path / 'busybox')}:{os.environ['PATH']}"
    with register(own.path, env=os.environ | {"PATH": path}):
        wait_listed(other)
        for command in "rm b", "echo wrong >b", "cp b c && mv c b && echo more >>b", f"rmdir {other.at('.leases/web.b')}", "rm -r ../web":
            other.wait_idle()
            sh(command, cwd=other.at("services/web"))
            wait_listed(other)
    os.rmdir(other.at(".leases/web.b"))
    assert not os.listdir(other.at("services/web")), "the entry has its lease"


def test_an_entry_outlasts_a_restart_of_its_mount_and_returns_after_its_expiry(store, nodes):
    own, other = nodes
    with register(own.path) as script:
        wait_listed(other)
        written = os.stat(other.linearizable("services/web/b")).st_mtime_ns
        own.kill9()
        own.start()
        script.stdout.read1(1 << 20)  # skips the earlier rounds
        for _ in range(3):
            assert script.stdout.readline()
        assert os.stat(other.linearizable("services/web/b")).st_mtime_ns == written
        with paused(own):
            write(other.at(".leases/web.b/ttl"), b"2\n")
            expire(store, lease_id(other, "web.b"))
            wait_until("the entry is gone", lambda: not os.listdir(other.at("services/web")))
        wait_listed(other)
    os.rmdir(other.at(".leases/web.b"))


def test_nothing_is_written_without_the_mount(tmp_path):
    with register(tmp_path) as script:
        assert script.stdout.readline() and script.stdout.readline()
    assert not os.listdir(tmp_path)


def test_a_held_entry_goes_with_its_process(nodes):
    own, other = nodes
    with running(HOLD, own.path, stdout=subprocess.PIPE) as service:
        assert service.stdout.readline() and read(other.linearizable("web")) == b"up\n"
    wait_until("it is gone", lambda: not os.path.exists(other.linearizable("web")))


def test_the_log_names_a_held_lease_that_has_expired(store, nodes):
    own, other = nodes
    with running(HOLD, own.path, stdout=subprocess.PIPE) as service:
        name = service.stdout.readline().decode().strip()
        other.wait_idle()
        write(other.at(".leases", name, "ttl"), b"2\n")
        with paused(own):
            expire(store, lease_id(other, name))
        text = f"ended while it was held, and its files were deleted; create them again name={name}"
        wait_until("the log names it", lambda: text in pathlib.Path(own.log_path).read_text())
