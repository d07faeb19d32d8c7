# SPDX-License-Identifier: Apache-2.0
"""What a mount says when the cluster cannot answer: in time, with the reason, and never something stale as if it were new."""

import concurrent.futures
import contextlib
import errno
import os
import shutil
import signal
import subprocess
import threading
import time

import gateway
import h2c
import kv
import network
import pytest
import servers
import tiers
from conftest import PATIENT, SHELL_SECONDS, WAIT_SECONDS, read, refusal, rounds, sh, wait_until, write
from stalls import LATE_SECONDS, TIMEOUT, prefix_of


@pytest.fixture
def cluster(raftd, tmp_path, virtual_clock):
    """One of this test's own, to break."""
    with servers.Cluster(raftd, 3, tmp_path, clock=virtual_clock) as cluster:
        yield cluster


@pytest.fixture
def lonely(cluster, mount_on):
    """A mount on a member that has lost both others, with the file f that was read before."""
    mount = mount_on(cluster[0], f"timeout={TIMEOUT}")
    write(mount.at("f"), b"value")
    os.makedirs(mount.at("d"), exist_ok=True)
    wait_until("it reads what it wrote", lambda: read(mount.at("f")) == b"value")
    wait_until("it is applied here", lambda: read(mount.linearizable("f")) == b"value")
    cluster[1].kill9()
    cluster[2].kill9()
    return mount


def times_out(mount, call, name=""):
    begin = mount.clock.now()
    with pytest.raises(OSError) as caught:
        call()
    took = mount.clock.now() - begin
    got = errno.errorcode[caught.value.errno]
    assert got == "ETIMEDOUT", f"{name}: {got} after {took:.1f} s"
    assert TIMEOUT * 0.9 < took < LATE_SECONDS, f"{name}: after {took:.1f} s"


def write_only(path, data):
    """The error must come from write(2), not from close(2), which shells ignore."""
    fd = os.open(path, os.O_WRONLY)
    try:
        os.write(fd, data)
    finally:
        try:
            os.close(fd)
        except OSError:
            pass


def test_without_a_quorum(lonely):
    lonely.clock.step_seconds = 0.25
    assert read(lonely.at("f")) == b"value"
    assert sorted(os.listdir(lonely.path)) == ["d", "f"]
    times_out(lonely, lambda: write_only(lonely.at("f"), b"new"), "write")
    times_out(lonely, lambda: os.close(os.open(lonely.at("g"), os.O_WRONLY | os.O_CREAT | os.O_EXCL)), "O_EXCL")
    times_out(lonely, lambda: os.mkdir(lonely.at("e")), "mkdir")
    times_out(lonely, lambda: os.rmdir(lonely.at("d")), "rmdir")
    times_out(lonely, lambda: os.unlink(lonely.at("f")), "unlink")
    times_out(lonely, lambda: os.rename(lonely.at("f"), lonely.at("h")), "rename")
    times_out(lonely, lambda: os.truncate(lonely.at("f"), 1), "truncate")
    times_out(lonely, lambda: read(lonely.linearizable("f")), "linearizable open")
    times_out(lonely, lambda: os.stat(lonely.linearizable("f")), "linearizable stat")
    for name in ("f", "none", "none"):
        times_out(lonely, lambda name=name: os.stat(lonely.linearizable(name)), f"linearizable stat of {name}, again")
    times_out(lonely, lambda: os.listdir(lonely.linearizable()), "linearizable readdir")
    assert read(lonely.at("f")) == b"value", "what never went through is not to be seen"


@pytest.mark.parametrize("shell", ["bash", "dash"])
def test_a_shell_hears_of_it(lonely, shell):
    for command in ("echo new > f", "echo new >> f"):
        done = sh(command, shell, cwd=lonely.path, check=False)
        assert done.returncode != 0, command
        assert os.strerror(errno.ETIMEDOUT) in done.stderr or "I/O error" in done.stderr, done


def test_plain_reads_are_no_older_than_allowed(cluster, mount_on):
    mount, patient = mount_on(cluster[0], "max_staleness=1.5"), mount_on(cluster[0])
    os.mkdir(mount.at("d"))
    write(mount.at("d", "f"), b"v")
    wait_until("both have it", lambda: read(patient.at("d", "f")) == b"v")
    mount.clock.sleep(2)
    wait_until("nothing happens, and that is heard", lambda: read(mount.at("d", "f")) == b"v")
    with open(mount.at("d", "f"), "rb") as file:
        for node in cluster[1:]:
            node.kill9()
        for call in (lambda: os.stat(mount.at("d", "f")), lambda: read(mount.at("d", "f")), lambda: os.listdir(mount.path)):
            wait_until("it is refused", lambda call=call: refusal(call) == errno.ESTALE)
        assert os.stat(mount.path) and file.read() == b"v"
        assert read(patient.at("d", "f")) == b"v"
    for node in cluster[1:]:
        node.start(wait=False)
    wait_until("it is back", lambda: os.listdir(mount.path) == ["d"] and read(mount.at("d", "f")) == b"v")


def test_it_goes_on_when_the_quorum_is_back(cluster, lonely):
    times_out(lonely, lambda: write_only(lonely.at("f"), b"lost or not"))
    cluster[1].start(wait=False)
    cluster.wait_ready(cluster.running())
    write(lonely.at("f"), b"back")
    assert read(lonely.at("f")) == b"back" == read(lonely.linearizable("f"))


def test_a_dead_store(cluster, mount_on):
    mount = mount_on(cluster[0], f"timeout={TIMEOUT}")
    write(mount.at("f"), b"value")
    assert read(mount.at("f")) == b"value"
    cluster[0].kill9()
    with pytest.raises(OSError) as caught:
        write_only(mount.at("f"), b"new")
    assert caught.value.errno in (errno.EHOSTUNREACH, errno.ETIMEDOUT)
    with pytest.raises(OSError) as caught:
        read(mount.linearizable("f"))
    assert caught.value.errno in (errno.EHOSTUNREACH, errno.ETIMEDOUT)
    cluster[0].start()
    wait_until("it is used again", lambda: read(mount.linearizable("f")) == b"value")
    write(mount.at("f"), b"after")
    assert read(mount.at("f")) == b"after"


def test_the_next_endpoint_is_used(cluster, mount_on):
    mount = mount_on(cluster[0], source=",".join(node.client_url for node in cluster))
    write(mount.at("f"), b"one")
    cluster[0].kill9()
    cluster.wait_ready(cluster.running())
    wait_until("another endpoint", lambda: read(mount.linearizable("f")) == b"one")
    write(mount.at("f"), b"two")
    assert read(mount.at("f")) == b"two"


def test_any_address_of_a_name_will_do(raftfs, raftd_cluster, tmp_path):
    """Most names that have an address of IPv6 lead there first; the store listens at the other one."""
    if os.geteuid() != 0 or subprocess.run(["unshare", "--mount", "true"], capture_output=True, check=False).returncode:
        pytest.skip("a hosts file of one's own needs root and unshare")
    (tmp_path / "hosts").write_text("".join(f"{address} store.example\n" for address in ("::1", "127.0.0.2", "127.0.0.1")))
    (tmp_path / "mnt").mkdir()
    url = f"http://store.example:{raftd_cluster[0].client_port}"
    script = f"mount --bind hosts /etc/hosts && {raftfs} -o prefix=/named,{PATIENT} {url} mnt && echo value > mnt/f && umount mnt"
    sh(f"unshare --mount sh -c '{script}'", cwd=tmp_path)
    with raftd_cluster[0].channel() as channel:
        assert kv.get(channel, b"/named/f") == b"value\n"


@pytest.mark.parametrize("answer", [{"grpc_code": 12}, {"http_status": 404}, {"grpc_code": 5}, {"grpc_code": 1}], ids=str)
def test_one_strange_answer_is_one_error(alone, mount_on, answer):
    """ENOSYS from an open or a flush would be the last one that the kernel asks for; EINTR is tried again, ENOENT is no lack of an answer."""
    with gateway.Gateway(alone.client_port) as proxy:
        mount = mount_on(None, "commit=close", source=proxy.url)
        write(mount.at("f"), b"value")
        proxy.refuse("KV/Txn", **answer, after=1)  # the look-up comes before the open
        with pytest.raises(OSError) as caught:
            read(mount.linearizable("f"))
        assert caught.value.errno in (errno.EIO, errno.ETIMEDOUT)
        assert read(mount.linearizable("f")) == b"value"
        for end in (os.fsync, os.close):
            fd = os.open(mount.at("f"), os.O_WRONLY | os.O_TRUNC)
            os.write(fd, b"lost")
            proxy.refuse("KV/Txn", **answer)
            with pytest.raises(OSError) as caught:
                end(fd)
            assert caught.value.errno in (errno.EIO, errno.ETIMEDOUT)
            if end is os.fsync:
                os.close(fd)
        write(mount.at("f"), b"after")
        with alone.channel() as channel:
            assert kv.get(channel, prefix_of(mount) + b"f") == b"after", "what a close reports is in the store"


@pytest.mark.parametrize("quiet", [0, 0.5])
@pytest.mark.parametrize("redirect, after", [(">", [b"two\n", b"three\n"]), (">>", [b"one\ntwo\n", b"one\ntwo\nthree\n"])])
def test_a_member_that_stands_still_costs_no_write(cluster, mount_on, quiet, redirect, after):
    """quiet: a write to a member that was silent before is not sent there; one that was sent is sent again where that is safe."""
    first, second = cluster.followers()
    mount = mount_on(None, f"timeout={LATE_SECONDS}", source=f"{first.client_url},{second.client_url}")
    write(mount.at("f"), b"one\n")
    mount.clock.paused.add(first.pid)
    first.pause()
    mount.clock.sleep(quiet)
    sh(f"echo two {redirect} f", cwd=mount.path)
    if quiet:
        os.mkdir(mount.at("d"))
        sh("echo new > d/f", cwd=mount.path)
    assert read(mount.linearizable("f")) == after[0]
    sh(f"echo three {redirect} f", cwd=mount.path)
    first.resume()
    cluster.wait_ready()
    assert read(mount.linearizable("f")) == after[1], "what it had not read yet changes nothing"


def test_a_write_that_cannot_be_resent_waits_for_a_busy_member_until_a_read_waits_too(alone, mount_on, clock):
    """The clock is slowed, because the mount's periodic check of its watch is such a read."""
    with gateway.Gateway(alone.client_port) as proxy, contextlib.ExitStack() as stack, clock.slowed(1000):
        mount = mount_on(None, PATIENT, source=f"{proxy.url},{alone.client_url}", clock=clock)
        write(mount.at("f"), b"value")
        fd = os.open(mount.at("new"), os.O_WRONLY | os.O_CREAT | os.O_TRUNC)
        stack.callback(refusal, lambda: os.close(fd))
        pool = stack.enter_context(concurrent.futures.ThreadPoolExecutor())
        with proxy.holding("KV/Txn"):
            before = len(proxy.calls)
            written = pool.submit(os.write, fd, b"written")
            wait_until("it is sent", lambda: any(call.endswith("KV/Txn") for call in proxy.calls[before:]))
            with proxy.holding("KV/Range"):
                before = len(proxy.calls)
                clock.advance(1.1)
                wait_until("the probe is sent", lambda: any(call.endswith("KV/Range") for call in proxy.calls[before:]))
                clock.advance(1.1)  # the probe is overdue
                mount.counters()  # the mount's loop has run since
                assert "connection_lost" not in mount.log() and not written.done(), mount.log()
                clock.set_slowdown(1)
                assert read(mount.linearizable("f")) == b"value"


@pytest.mark.parametrize("command", ["echo new > f", "echo new >> f", "mkdir d", "mv f g", "rm f", "cat .linearizable/f"])
def test_while_raftfs_stood_still_no_time_passed(alone, mount_on, command):
    """The answer came in time, but what is to be asked next, and who waits for his turn, would be late."""
    with gateway.Gateway(alone.client_port) as proxy:
        mount = mount_on(None, f"timeout={2 * TIMEOUT}", source=proxy.url)
        write(mount.at("f"), b"old")
        mount.clock.sleep(0.3)  # after a silence, a write waits for a probe, which must pass
        with proxy.holding("KV/Txn"):
            before = len(proxy.calls)
            callers = [subprocess.Popen(["bash", "-c", command], cwd=mount.path) for _ in range(1 if command[0] in "mr" else 8)]
            wait_until("it is sent", lambda: any(call.endswith("KV/Txn") for call in proxy.calls[before:]))
            mount.clock.sleep(0.3)  # the others have come, too
            mount.clock.paused.add(mount.process.pid)
            mount.process.send_signal(signal.SIGSTOP)
            wait_until("it has stopped", lambda: b"(stopped)" in read(f"/proc/{mount.process.pid}/status"))
            responses = proxy.responses
        wait_until("a response has arrived", lambda: proxy.responses > responses)
        mount.clock.sleep(0.3)  # the others arrive
        mount.clock.advance(2 * TIMEOUT + 1)
        mount.process.send_signal(signal.SIGCONT)
        assert [caller.wait(WAIT_SECONDS) for caller in callers] == [0] * len(callers), mount.log()


@pytest.mark.parametrize("name", ["old", "new"])
def test_a_value_that_is_there_was_written(alone, mount_on, name):
    """The connection breaks before the answer comes."""
    with gateway.Gateway(alone.client_port) as proxy:
        mount = mount_on(None, source=proxy.url)
        write(mount.at("old"), b"old")
        fd = os.open(mount.at(name), os.O_WRONLY | os.O_CREAT | os.O_TRUNC)
        proxy.lose_answer("KV/Txn")
        os.write(fd, b"written")
        os.close(fd)
        assert read(mount.at(name)) == b"written" == read(mount.linearizable(name))


@pytest.mark.parametrize("flags", [os.O_TRUNC, os.O_APPEND], ids=["over", "append"])
def test_what_may_have_been_done_was_not_refused(alone, mount_on, flags):
    """The answer is lost, and nobody is there any more to ask."""
    with gateway.Gateway(alone.client_port) as proxy, alone.channel() as channel:
        mount = mount_on(None, f"timeout={TIMEOUT}", source=proxy.url)
        write(mount.at("f"), b"old")
        fd = os.open(mount.at("f"), os.O_WRONLY | flags)
        proxy.lose_answer("KV/Txn", for_good=True)
        with pytest.raises(TimeoutError):
            os.write(fd, b"new")
        os.close(fd)
        assert kv.get(channel, prefix_of(mount) + b"f").endswith(b"new"), "it was done"


def test_an_idle_mount_keeps_its_connection_and_its_caches(program, tmp_path, mount_on, virtual_clock):
    node = servers.Node(program, tmp_path, clock=virtual_clock)
    with node, gateway.Gateway(node.client_port) as proxy, node.channel() as channel:
        mount = mount_on(None, source=proxy.url)
        write(mount.at("f"), b"value")
        assert read(mount.at("f")) == b"value"
        newest = [kv.put(channel, b"/elsewhere", b"%d" % i) for i in range(100)][-1]
        virtual_clock.step_seconds = 0.25
        virtual_clock.sleep(20)  # etcd ends a connection at the third ping within 5 s of another
        assert proxy.connections == 1
        if "etcd" in os.path.basename(program):  # raftd keeps all revisions
            channel.call("/etcdserverpb.KV/Compact", h2c.field(1, newest))
        proxy.cut()
        kv.put(channel, prefix_of(mount) + b"f", b"later")
        wait_until("it watches again", lambda: read(mount.at("f")) == b"later")
        assert "dropping" not in mount.log()


def test_files_that_were_removed_come_back_with_the_backup(program, tmp_path, mount_on):
    """Nothing else was done since, and the revision has passed the old one when the mount looks."""
    with servers.Node(program, tmp_path) as node, gateway.Gateway(node.client_port) as proxy:
        mount = mount_on(None, source=proxy.url)
        os.mkdir(mount.at("d"))
        write(mount.at("d/f"), b"value")
        node.stop()
        shutil.copytree(node.data_dir, tmp_path / "backup")
        before = len(proxy.calls)
        node.start()
        wait_until("it watches again", lambda: any("Watch" in call for call in proxy.calls[before:]))
        wait_until("the mount is back", lambda: read(mount.linearizable("d/f")) == b"value")
        sh("rm -r d", cwd=mount.path)
        mount.wait_idle(ignore=["delayed-invalidations"])  # the watch has told of it, and what is not there is cached from now on
        assert not os.path.exists(mount.at("d"))
        mount.process.send_signal(signal.SIGSTOP)
        node.stop()
        node.wipe()
        shutil.copytree(tmp_path / "backup", node.data_dir)
        node.start()
        with node.channel() as channel:
            for i in range(20):
                kv.put(channel, b"/elsewhere", b"%d" % i)
        mount.process.send_signal(signal.SIGCONT)
        wait_until("the files are back", lambda: read(mount.at("d/f")) == b"value")


@pytest.mark.parametrize("unseen", [False, True], ids=["seen", "unseen"])
def test_a_store_that_was_put_back(program, tmp_path, mount_on, unseen):
    """unseen: until its revision has passed the old one nobody looks."""
    with servers.Node(program, tmp_path) as node:
        mount = mount_on(node)
        key = prefix_of(mount) + b"f"
        write(mount.at("f"), b"backup")
        node.stop()
        shutil.copytree(node.data_dir, tmp_path / "backup")
        node.start()
        wait_until("the mount is back", lambda: read(mount.linearizable("f")) == b"backup")
        for i in range(5):
            write(mount.at("f"), b"lost %d" % i)
        write(mount.at("lost"), b"lost")
        assert (read(mount.at("f")), read(mount.at("lost"))) == (b"lost 4", b"lost")
        if unseen:
            mount.process.send_signal(signal.SIGSTOP)
        node.stop()
        node.wipe()
        shutil.copytree(tmp_path / "backup", node.data_dir)
        node.start()
        expected = b"backup"
        if unseen:
            expected = b"new"
            with node.channel() as channel:
                kv.put(channel, key, expected)
                for i in range(20):
                    kv.put(channel, b"/elsewhere", b"%d" % i)
            mount.process.send_signal(signal.SIGCONT)
        wait_until("the file of the backup", lambda: read(mount.at("f")) == expected)
        wait_until("the lost one is gone", lambda: not os.path.exists(mount.at("lost")) and "lost" not in os.listdir(mount.path))
        with node.channel() as channel:
            kv.put(channel, key, b"after")
        wait_until("what is written now", lambda: read(mount.at("f")) == b"after")
        write(mount.at("f"), b"by the mount")
        assert read(mount.linearizable("f")) == b"by the mount"


def test_on_a_member_that_is_cut_off(raftd, tmp_path, mount_on, virtual_clock):
    reason = network.why_not()
    if reason:
        pytest.skip(reason)
    with network.Network(3) as net, servers.Cluster(raftd, 3, tmp_path, hosts=net.hosts, clock=virtual_clock) as cluster:
        victim = cluster.followers()[0]
        here = mount_on(victim, f"timeout={TIMEOUT}")
        there = mount_on(cluster.leader())
        write(there.at("k"), b"old")
        assert read(here.linearizable("k")) == b"old"
        victim.host.cut()
        write(there.at("k"), b"new")
        assert sh("cat k", cwd=here.path).stdout == "old"
        done = sh("cat .linearizable/k", cwd=here.path, check=False)
        assert done.returncode != 0 and os.strerror(errno.ETIMEDOUT) in done.stderr, done
        times_out(here, lambda: read(here.linearizable("k")))
        times_out(here, lambda: write_only(here.at("k"), b"x"))
        victim.host.heal()
        wait_until("it has rejoined", lambda: read(here.linearizable("k")) == b"new")
        wait_until("and heard what it missed", lambda: read(here.at("k")) == b"new")
        here.close()
        there.close()


@pytest.fixture
def busy_cluster(raftd, tmp_path):
    """For a test that never waits, so that the virtual clock would stand still."""
    with servers.Cluster(raftd, 3, tmp_path) as cluster:
        yield cluster


def test_linearizable_while_leaders_die(busy_cluster, mount_on):
    """Never stale: what the other mount wrote last, or an error. A write of unknown outcome moves on to a fresh key."""
    cluster, count = busy_cluster, rounds(tiers.size(100, 400))
    leaders = max(2, min(count // 200, 40))
    endpoints = [",".join(cluster[(i + k) % 3].client_url for k in range(3)) for i in range(2)]
    two = [mount_on(cluster[i], f"timeout={TIMEOUT}", source=endpoints[i]) for i in range(2)]
    stop, killed = threading.Event(), []

    def chaos():
        while not stop.is_set() and len(killed) < leaders:
            if stop.wait(0.5):
                return
            leader = cluster.leader()
            leader.kill9()
            killed.append(leader.name)
            stop.wait(1.0)
            leader.start(wait=False)
            cluster.wait_ready()
        stop.wait()  # the servers it started die with this thread

    thread = threading.Thread(target=chaos)
    thread.start()
    checked = refused = generation = i = 0
    deadline = time.monotonic() + 120 + count
    try:
        while checked < count or (len(killed) < leaders and thread.is_alive()):
            assert time.monotonic() < deadline, f"{checked} of {count} after {len(killed)} leaders"
            here, there = two[i % 2], two[(i + 1) % 2]
            i += 1
            time.sleep(tiers.size(0.005, 0))  # spreads the rounds over the kills
            name, value = f"k{generation}", b"%d" % i
            try:
                write(here.at(name), value)
            except OSError as error:
                assert error.errno in (errno.ETIMEDOUT, errno.EHOSTUNREACH), error
                refused, generation = refused + 1, generation + 1
                continue
            try:
                assert read(there.linearizable(name)) == value
                checked += 1
            except OSError as error:
                assert error.errno in (errno.ETIMEDOUT, errno.EHOSTUNREACH), error
                refused += 1
    finally:
        stop.set()
        thread.join(SHELL_SECONDS)
    print(f"{checked} reads after writes on the other mount, {refused} refused, leaders killed: {len(killed)}")
    assert len(killed) == leaders
