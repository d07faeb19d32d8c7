# SPDX-License-Identifier: Apache-2.0
"""Descriptors whose writes come late: after the wait for a lock, after a change by another machine, or after an outage."""

import errno
import os
import subprocess

import pytest
import servers
from conftest import WAIT_SECONDS, meanwhile, read, refusal, rounds, sh, wait_until, write
from tree import descriptors
from tree.descriptors import IDLE_SECONDS, REPLACE, opened

pair = descriptors.pair  # a fixture

BLOCK = 4096
TIMEOUT = 1.5


@pytest.fixture(params=["truncation", "creation"])
def overtaken(request, pair, clock):
    """A descriptor as of `exec 3> out`, which another machine has overtaken."""
    here, there = pair
    if request.param == "truncation":
        write(here.at("out"), b"old")
    with opened(here.at("out"), REPLACE) as fd:
        clock.advance(IDLE_SECONDS)
        write(there.linearizable("out"), b"of the other machine;")
        here.wait_idle(ignore=["delayed-invalidations"])
        yield fd


@pytest.mark.parametrize("first", [b"mine;", b"m" * BLOCK], ids=["line", "block"])
def test_the_first_write_replaces_the_content(overtaken, pair, keys, clock, first):
    os.write(overtaken, first)
    clock.advance(IDLE_SECONDS)
    wait_until("it is committed", lambda: keys.get(b"out") == first)
    os.write(overtaken, b"more;")
    assert keys.get(b"out") == read(pair[0].at("out")) == first + b"more;"
    assert not pair[0].last_error()


def test_other_calls_before_the_first_write_erase_nothing(overtaken, pair, keys):
    os.fsync(overtaken)
    os.utime(overtaken)
    sh("printf 'appended;' >> out", cwd=pair[0].path)
    assert keys.get(b"out") == b"of the other machine;appended;"
    os.write(overtaken, b"mine;")
    assert keys.get(b"out") == b"mine;"


def test_a_child_reaches_the_file_through_dev_stdout(overtaken, pair, keys):
    script = "printf 'one;' > /dev/stdout; printf 'first;'; mv out moved; printf 'second;' >> /dev/stdout"
    script += "; stat -Lc %s /dev/fd/3 3>&1 >&2"
    child = subprocess.run(["sh", "-ec", script], cwd=pair[0].path, stdout=overtaken, stderr=subprocess.PIPE, timeout=WAIT_SECONDS)
    assert (keys.get(b"out"), keys.get(b"moved"), child.stderr) == (None, b"first;second;", b"13\n")


def test_a_close_without_a_write_is_no_error(overtaken, pair, keys):
    os.dup2(null := os.open(os.devnull, os.O_RDONLY), overtaken)
    os.close(null)
    pair[0].wait_idle(ignore=["delayed-invalidations"])
    assert keys.get(b"out") == b"of the other machine;" and not pair[0].last_error()


@pytest.mark.parametrize("change, left", [("rm out", None), ("echo new > new; mv new out", b"new\n")], ids=["removed", "replaced"])
def test_the_first_write_does_not_undo_what_this_mount_did_to_the_name(overtaken, pair, keys, change, left):
    sh(change, cwd=pair[0].path)
    os.write(overtaken, b"mine;")
    assert os.fstat(overtaken).st_size == len(b"mine;")
    assert keys.get(b"out") == left


def test_a_close_without_a_write_does_not_bring_a_removed_file_back(overtaken, pair, keys):
    os.unlink(pair[1].linearizable("out"))
    os.dup2(null := os.open(os.devnull, os.O_RDONLY), overtaken)
    os.close(null)
    pair[0].wait_idle(ignore=["delayed-invalidations"])
    assert keys.get(b"out") is None


@pytest.mark.parametrize("knows", [True, False])
def test_setting_the_times_of_a_replaced_file_succeeds_and_spares_the_new_one(pair, knows):
    here, there = pair
    sh("echo old > f; echo new > new; touch -d @5 new", cwd=here.path)
    with opened(here.at("f") if knows else here.linearizable("f"), os.O_WRONLY) as fd:
        os.rename(there.linearizable("new"), there.linearizable("f"))
        if knows:
            here.wait_idle(ignore=["delayed-invalidations"])
        os.utime(fd)
    assert os.stat(there.linearizable("f")).st_mtime == 5


def test_touch_and_chmod_succeed_while_another_machine_replaces_the_file(two):
    here, there = two
    write(here.at("f"), b"0")

    def replace():
        write(there.at("new"), b"1")
        os.rename(there.at("new"), there.at("f"))

    with meanwhile(replace):
        sh(f"set -e; for i in $(seq {rounds(40)}); do touch f; chmod 640 f; chmod 644 f; done", cwd=here.path)


CAUSES = {
    "moved": ("echo old > d/f", "mv d/f d/g", "removed, moved or replaced the file or"),
    "wider": (":", "umask 0; echo other > d/f", "a wider mode"),
    "directory": (":", "mv d e; mkdir d", "the file's directory"),
}


@pytest.mark.parametrize("change", CAUSES)
def test_last_error_names_the_cause_of_estale(pair, clock, change):
    here, there = pair
    before, other, cause = CAUSES[change]
    sh(f"mkdir d; {before}", cwd=here.path)
    with opened(here.at("d", "f"), REPLACE) as fd:
        clock.advance(IDLE_SECONDS)
        sh(other, cwd=there.linearizable())
        assert refusal(lambda: os.write(fd, b"mine")) == errno.ESTALE
        assert cause in here.last_error()["cause"]


# ---- outages ----


@pytest.fixture
def cluster(raftd, tmp_path, virtual_clock):
    with servers.Cluster(raftd, 3, tmp_path, clock=virtual_clock) as cluster:
        yield cluster


@pytest.mark.parametrize("stopped", [2, 3], ids=["no quorum", "no member"])
def test_a_descriptor_works_again_after_an_outage(cluster, mount_on, virtual_clock, stopped):
    mount = mount_on(cluster[0], f"timeout={TIMEOUT}")
    blocks = [bytes([letter]) * BLOCK for letter in b"abcd"]
    with opened(mount.at("log"), REPLACE) as fd:
        os.write(fd, blocks[0])
        os.fsync(fd)
        for node in cluster.nodes[-stopped:]:
            node.kill9()
        for block in blocks[1:3]:
            os.write(fd, block)
            virtual_clock.sleep(2 * TIMEOUT)
        for call in lambda: os.close(os.dup(fd)), lambda: os.fsync(fd), lambda: os.write(fd, b"refused"):
            assert refusal(call) in (errno.ETIMEDOUT, errno.EHOSTUNREACH)
        for node in cluster.nodes[-stopped:]:
            node.start(wait=False)
        wait_until("the blocks are committed", lambda: mount.pending() <= {"delayed-invalidations"} and not refusal(lambda: os.fsync(fd)))
        os.write(fd, blocks[3])
    wait_until("the log is whole", lambda: read(mount.linearizable("log"))[: 4 * BLOCK] == b"".join(blocks))


def test_writes_whose_close_has_failed_do_not_come_later(cluster, mount_on):
    mount = mount_on(cluster[0], f"timeout={TIMEOUT}")
    write(mount.at("f"), b"old")
    fd = os.open(mount.at("f"), REPLACE)
    for node in cluster.nodes:
        node.kill9()
    wait_until("the mount has noticed", lambda: b"unreachable" in read(mount.at(".status", "health")))
    os.pwrite(fd, b"x" * BLOCK, BLOCK)  # a first write at offset 0 would not be buffered
    assert refusal(lambda: os.close(fd)) == errno.EHOSTUNREACH
    cluster.start()
    mount.wait_idle()
    assert read(mount.linearizable("f")) == b"old"


def test_the_failed_close_of_one_descriptor_spares_the_writes_of_another(cluster, mount_on):
    mount = mount_on(cluster[0], f"timeout={TIMEOUT},commit=close")
    write(mount.at("f"), b"old")
    with opened(mount.at("f"), os.O_WRONLY) as stays:
        leaves = os.open(mount.at("f"), os.O_WRONLY)
        for node in cluster.nodes:
            node.kill9()
        wait_until("the mount has noticed", lambda: b"unreachable" in read(mount.at(".status", "health")))
        os.write(stays, b"kept")
        os.pwrite(leaves, b"more", len(b"kept"))
        assert refusal(lambda: os.close(leaves)) == errno.EHOSTUNREACH
        assert refusal(lambda: os.fsync(stays)) in (errno.ETIMEDOUT, errno.EHOSTUNREACH)  # its turn comes after the release
        cluster.start()
        wait_until("the descriptor works again", lambda: not refusal(lambda: os.fsync(stays)))
        assert read(mount.linearizable("f")).startswith(b"kept")


def test_a_copy_whose_times_were_lost_in_an_outage_reports_that(cluster, mount_on):
    mount = mount_on(cluster[0], f"timeout={TIMEOUT},commit=close")
    with opened(mount.at("f"), os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600) as fd:
        os.write(fd, b"copy")
        for node in cluster.nodes:
            node.kill9()
        wait_until("the mount has noticed", lambda: b"unreachable" in read(mount.at(".status", "health")))
        os.utime(fd, (5, 5))
        refusal(lambda: os.close(os.open(mount.at("f"), os.O_WRONLY)))  # a second descriptor starts the commit
        cluster.start()
        mount.wait_idle()
        assert refusal(lambda: os.write(fd, b"more")) in (errno.ETIMEDOUT, errno.EHOSTUNREACH)
