# SPDX-License-Identifier: Apache-2.0
"""Signals end blocked calls, and raftfs itself, whatever the state of the store."""

import contextlib
import os
import pathlib
import signal
import socket
import subprocess

import gateway
import kv
import pytest
import servers
from conftest import SHELL_SECONDS, WAIT_SECONDS, read, wait_until, write
from stalls import LATE_SECONDS, TIMEOUT, has_stuck_thread, prefix_of


@pytest.fixture
def cluster(raftd, tmp_path, virtual_clock):
    """A private cluster that the test may break."""
    with servers.Cluster(raftd, 3, tmp_path, clock=virtual_clock) as cluster:
        yield cluster


CALLS = {
    "write": "import os; os.write(os.open('f', os.O_WRONLY), b'x')",
    "mkdir": "import os; os.mkdir('new')",
    "unlink": "import os; os.unlink('f')",
    "linearizable": "import os; open('.linearizable/f').read()",
}


@pytest.mark.parametrize("what", CALLS)
def test_interrupts(cluster, mount_on, what):
    mount = mount_on(cluster[0], "timeout=600")
    write(mount.at("f"), b"value")
    cluster[1].kill9()
    cluster[2].kill9()
    # Avoid KeyboardInterrupt: the system call must return EINTR. Python retries a call if the handler returns, so this handler raises.
    program = "import signal\nclass E(Exception): pass\ndef h(*_): raise E()\nsignal.signal(signal.SIGINT, h)\n"
    program += f"try:\n    print('go', flush=True)\n    {CALLS[what]}\nexcept E:\n    print('EINTR', flush=True)\n"
    process = subprocess.Popen(["python3", "-c", program], cwd=mount.path, stdout=subprocess.PIPE, text=True)
    try:
        assert process.stdout.readline() == "go\n"
        mount.clock.sleep(0.5)
        assert process.poll() is None, "it should be waiting"
        process.send_signal(signal.SIGINT)
        assert process.communicate(timeout=SHELL_SECONDS)[0] == "EINTR\n"
    finally:
        process.kill()
        process.wait()
    assert read(mount.at("f")) == b"value", "the mount serves on"


WRITE_BESIDE_A_CHILD = "cat <&0 & echo done > f"  # the child ends with the shell's input


def end_child_during_write(process, clock):
    clock.sleep(0.3)
    process.stdin.close()
    clock.sleep(0.7)
    assert process.poll() is None, "it should be waiting"


def test_sigchld_interrupts_no_write(cluster, mount_on):
    """A shell gets SIGCHLD for each job that ends, even while it waits for a write."""
    mount = mount_on(cluster[0], "timeout=600")
    write(mount.at("f"), b"value")
    cluster[1].kill9()
    cluster[2].kill9()
    process = subprocess.Popen(["bash", "-c", WRITE_BESIDE_A_CHILD], cwd=mount.path, stdin=subprocess.PIPE, stderr=subprocess.PIPE)
    end_child_during_write(process, mount.clock)
    cluster[1].start()
    assert (process.wait(SHELL_SECONDS), process.stderr.read()) == (0, b"")
    assert read(mount.at("f")) == b"done\n"


def test_a_signal_after_sigchld_still_interrupts(cluster, mount_on):
    mount = mount_on(cluster[0], "timeout=600")
    write(mount.at("f"), b"value")
    cluster[1].kill9()
    cluster[2].kill9()
    script = f"trap 'echo heard; exit' USR1; {WRITE_BESIDE_A_CHILD}"
    process = subprocess.Popen(["bash", "-c", script], cwd=mount.path, stdin=subprocess.PIPE, stdout=subprocess.PIPE)
    end_child_during_write(process, mount.clock)
    process.send_signal(signal.SIGUSR1)
    process.wait(SHELL_SECONDS)
    assert process.stdout.read() == b"heard\n"


def test_a_killed_client_does_not_hang(cluster, mount_on):
    mount = mount_on(cluster[0], "timeout=600")
    write(mount.at("f"), b"value")
    cluster[1].kill9()
    cluster[2].kill9()
    process = subprocess.Popen(["bash", "-c", "echo x > f"], cwd=mount.path)
    mount.clock.sleep(0.5)
    process.kill()
    process.wait(SHELL_SECONDS)


def children_of(pid):
    return [int(child) for child in pathlib.Path(f"/proc/{pid}/task/{pid}/children").read_text().split()]


def guarded(mount):
    """Returns the mount, or skips the test if raftfs cannot abort its FUSE connection."""
    if "event=mount.guard_failed" in mount.log():
        pytest.skip("aborting a mount needs root, or fusectl on /sys/fs/fuse/connections")
    return mount


class Caller:
    """A process that runs a command in a directory after go(). Create it before opening files: it would close its copies of them."""

    def __init__(self, directory, command="exec stat x"):
        words = ["sh", "-c", f"read go; {command}"]
        self.process = subprocess.Popen(words, cwd=directory, stdin=subprocess.PIPE, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)

    def go(self):
        self.process.stdin.write(b"\n")
        self.process.stdin.close()

    def is_refused(self):
        return self.process.wait(WAIT_SECONDS) != 0


@pytest.fixture
def stuck(raftd_cluster, mount_on, tmp_path):
    """A mount with a blocked invalidation. It waits for a directory lock, whose holder waits for a response that never arrives."""
    with gateway.Gateway(raftd_cluster[0].client_port) as proxy, raftd_cluster[0].channel() as channel:
        mount = guarded(mount_on(None, "timeout=600", source=proxy.url))
        os.mkdir(mount.at("d"))
        caller = Caller(mount.at("d"))
        mount.wait_idle()
        os.stat(mount.at("d"))  # with its attributes cached, the caller's first request is the lookup
        with proxy.holding("KV/Txn"):
            before = len(proxy.calls)
            caller.go()
            wait_until("it is asked for", lambda: kv.TXN in proxy.calls[before:])
            kv.put(channel, prefix_of(mount) + b"d/y", b"")
            wait_until("the notice waits", lambda: has_stuck_thread(mount.process.pid))
            yield mount, caller
            if caller.process.poll() is None:
                # Otherwise these processes could never be ended.
                subprocess.run(["umount", "-f", mount.path], check=False, timeout=SHELL_SECONDS)


@pytest.mark.parametrize("number", [signal.SIGKILL, signal.SIGTERM, signal.SIGSEGV], ids=["KILL", "TERM", "SEGV"])
def test_no_fatal_signal_leaves_a_caller_blocked(stuck, number):
    mount, caller = stuck
    mount.process.send_signal(number)
    mount.process.wait(WAIT_SECONDS)
    assert caller.is_refused()
    if number == signal.SIGSEGV and servers.is_sanitized(mount.program):
        os.truncate(mount.log_path, 0)  # the sanitizer reports this signal as a fault


def write_held(mount, count):
    """Creates files with buffered, uncommitted data. Returns their descriptors."""
    fds = [os.open(mount.at(f"new{i}"), os.O_WRONLY | os.O_CREAT) for i in range(count)]
    for fd in fds:
        os.write(fd, bytes(4096))
    return fds


def close_all(fds):
    for fd in fds:
        with contextlib.suppress(OSError):
            os.close(fd)


def test_raftfs_exits_while_files_are_created_and_the_store_is_down(alone, mount_on):
    """
    At exit, raftfs drops the buffered files and invalidates them. But a caller holds the directory lock, and raftfs no longer reads its
    requests.
    """
    mount = guarded(mount_on(alone, f"timeout={TIMEOUT}"))
    maker = Caller(mount.path, "while :; do i=$((i+1)); echo x > other$i; done")
    fds = write_held(mount, 200)
    alone.kill9()
    maker.go()
    mount.clock.sleep(0.3)
    begin = mount.clock.now()
    mount.process.terminate()
    try:
        mount.process.wait(WAIT_SECONDS)
        assert mount.clock.now() - begin < LATE_SECONDS
    finally:
        if mount.process.poll() is None:
            subprocess.run(["umount", "-f", mount.path], check=False, timeout=SHELL_SECONDS)
        maker.process.kill()
        maker.process.wait()
        close_all(fds)


STATES = {
    "well": lambda cluster: None,
    "dead": lambda cluster: cluster[0].kill9(),
    "stopped": lambda cluster: cluster[0].pause(),
    "without a quorum": lambda cluster: [cluster[1].kill9(), cluster[2].kill9()],
}


@pytest.mark.parametrize("state", STATES)
def test_raftfs_exits_on_unmount_and_on_sigterm(cluster, mount_on, state):
    """One mount is unmounted while idle. The other gets a signal while it has buffered data and a caller is reading."""
    quiet, busy = (guarded(mount_on(cluster[0], f"timeout={TIMEOUT}")) for _ in range(2))
    write(busy.at("f"), b"value")
    wait_until("both have it", lambda: read(quiet.at("f")) == b"value")
    caller = Caller(busy.path, "while cat .linearizable/f; do :; done")
    fds = write_held(busy, 20)
    busy.clock.paused.add(cluster[0].pid)
    requests = busy.counters()["store_requests"]
    STATES[state](cluster)
    caller.go()
    if state == "well":
        wait_until("the caller reads", lambda: busy.counters()["store_requests"] > requests)
    else:
        busy.clock.sleep(0.2)
    begin = busy.clock.now()
    busy.process.terminate()
    subprocess.run(["umount", quiet.path], check=True, timeout=WAIT_SECONDS)
    assert quiet.process.wait(WAIT_SECONDS) == 0
    assert busy.process.wait(WAIT_SECONDS) == 0
    caller.process.wait(WAIT_SECONDS)
    assert busy.clock.now() - begin < LATE_SECONDS
    close_all(fds)
    assert not os.path.ismount(quiet.path) and not os.path.ismount(busy.path)
    if state == "well":
        with cluster[0].channel() as channel:
            assert kv.get(channel, prefix_of(busy) + b"new19") == bytes(4096)


@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGTERM, signal.SIGHUP], ids=["INT", "TERM", "HUP"])
@pytest.mark.parametrize("background", [False, True])
def test_raftfs_exits_on_a_signal_before_the_store_responds(raftfs, tmp_path, number, background):
    """After the user has aborted the command, a background process must not complete the mount."""
    with socket.create_server(("127.0.0.1", 0)) as silent:
        url = f"http://127.0.0.1:{silent.getsockname()[1]}"
        command = [raftfs, *([] if background else ["-f"]), "-o", "timeout=600", url, str(tmp_path)]
        # Under nohup(1), all child processes would ignore SIGHUP.
        process = subprocess.Popen(command, stderr=subprocess.PIPE, text=True, preexec_fn=lambda: signal.signal(number, signal.SIG_DFL))
        silent.accept()[0].close()
        process.send_signal(number)
        assert "interrupted by a signal" in process.communicate(timeout=WAIT_SECONDS)[1], "whoever has the pipe has ended"
        assert process.returncode == (-number if background else 1)


def test_the_guard_process_holds_no_resources(raftd_cluster, mount_on):
    mount = guarded(mount_on(raftd_cluster[0]))
    (guard,) = children_of(mount.process.pid)
    wait_until("it is alone", lambda: len(os.listdir(f"/proc/{guard}/fd")) == 1)
    wait_until("it has left the directory", lambda: os.readlink(f"/proc/{guard}/cwd") == "/")
    assert os.getsid(guard) == guard
    assert "raftfs" not in pathlib.Path(f"/proc/{guard}/comm").read_text()
    os.kill(guard, signal.SIGTERM)
    os.kill(guard, signal.SIGUSR1)
    write(mount.at("f"), b"value")
    assert read(mount.at("f")) == b"value"
    assert mount.stop() == 0
    assert not os.path.exists(f"/proc/{guard}")
