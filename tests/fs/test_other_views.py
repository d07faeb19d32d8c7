# SPDX-License-Identifier: Apache-2.0
"""What was done through a view is done on the whole mount: who looks at the plain path after it sees nothing of before."""

import concurrent.futures
import os
import pathlib
import shutil
import signal

import preload
import pytest
import tiers
from conftest import read, rounds, sh, wait_until, write

ROUNDS = tiers.size(15, 50)
HELD_UP_SECONDS = 0.3  # longer than a call waits for the kernel

# A call waits only 0.2 s for the kernel to be notified, which a slow machine would exceed.
pytestmark = pytest.mark.usefixtures("virtual_clock")


@pytest.fixture
def directory(mount):
    """Its plain path, and that below .linearizable/."""
    os.mkdir(mount.at("d"))
    write(mount.at("d", "stays"), b"")
    return mount.at("d"), mount.linearizable("d")


def test_names_that_come_and_go_below_linearizable(directory):
    plain, aside = directory
    calls = (
        ("f", lambda path: write(path, b"x"), os.unlink),
        ("d", os.mkdir, os.rmdir),
        ("l", lambda path: os.symlink("f", path), os.unlink),
        ("m", lambda path: os.rename(f"{aside}/stays", path), lambda path: os.rename(path, f"{aside}/stays")),
    )
    for _ in range(rounds(ROUNDS)):
        for name, make, remove in calls:
            path = os.path.join(plain, name)
            assert not os.path.lexists(path) and name not in os.listdir(plain)
            make(os.path.join(aside, name))
            assert os.path.lexists(path), f"{name} was made"
            assert name in os.listdir(plain), f"{name} was made"
            remove(os.path.join(aside, name))
            assert name not in os.listdir(plain), f"{name} was removed"
            assert not os.path.lexists(path), f"{name} was removed"


def test_what_becomes_of_a_file_below_linearizable(directory):
    plain, aside = (os.path.join(path, "f") for path in directory)
    write(plain, b"")
    for i in range(1, rounds(ROUNDS)):
        write(aside, b"x" * i)
        assert os.stat(plain).st_size == i == len(read(plain))
        os.chmod(aside, 0o600 + i % 64)
        assert os.stat(plain).st_mode & 0o777 == 0o600 + i % 64
        os.truncate(aside, i // 2)
        assert os.stat(plain).st_size == i // 2


def test_files_that_expire_come_at_once(mount):
    os.mkdir(mount.at(".leases", "here"))
    for _ in range(rounds(ROUNDS)):
        assert os.listdir(mount.path) == []
        write(mount.at(".leases", "here", "keys", "f"), b"x")
        assert os.listdir(mount.path) == ["f"]
        os.unlink(mount.at(".leases", "here", "keys", "f"))
        assert os.listdir(mount.path) == []


def test_the_files_of_a_removed_lease_go_at_once(mount):
    names = [f"f{i}" for i in range(10)]
    for _ in range(rounds(ROUNDS)):
        os.mkdir(mount.at(".leases", "removed"))
        for name in names:
            write(mount.at(".leases", "removed", "keys", name), b"x")
        assert [read(mount.at(name)) for name in sorted(os.listdir(mount.path))] == [b"x"] * len(names)
        os.rmdir(mount.at(".leases", "removed"))
        assert not os.path.exists(mount.at(names[-1]))
        assert os.listdir(mount.path) == []


def test_scripts_that_cross_come_to_an_end(mount):
    """mv(1) holds the lock of one directory and waits for the other one's, whose holder waits until the kernel has forgotten what is in the first."""
    os.mkdir(mount.at("d"))
    crossing = """
        here() { for i in $(seq %d); do echo x > d/a; mv d/a .linearizable/d/b; rm -f d/b .linearizable/d/a; done; }
        there() { for i in $(seq %d); do echo x > .linearizable/d/a; mv .linearizable/d/a d/b; rm -f .linearizable/d/b d/a; done; }
        here & there & wait
    """
    count = rounds(tiers.size(8, 20))
    sh(crossing % (count, count), cwd=mount.path)
    shutil.rmtree(mount.linearizable("d"))
    assert os.listdir(mount.path) == []


@pytest.mark.parametrize("store", ["raftd"], indirect=True)
def test_a_mount_that_was_held_up_still_waits_for_the_kernel(store, mount_on, tmp_path):
    """As in a container that has used up its share of the processor."""
    source, order = pathlib.Path(__file__).resolve().parent / "stop_at_notice.c", tmp_path / "stop"
    mount = mount_on(store.leader(), environment={**preload.environment(source, tmp_path), "STOP_AT_NOTICE": str(order)})
    status = pathlib.Path(f"/proc/{mount.process.pid}/status")

    def let_it_go_on():
        try:
            wait_until("it has stopped", lambda: "(stopped)" in status.read_text())
            mount.clock.advance(HELD_UP_SECONDS)
        finally:
            mount.process.send_signal(signal.SIGCONT)

    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        for name in "abc":
            assert not os.path.lexists(mount.at(name))
            order.touch()
            gone_on = pool.submit(let_it_go_on)
            os.mkdir(mount.linearizable(name))
            assert os.path.lexists(mount.at(name))
            gone_on.result()
