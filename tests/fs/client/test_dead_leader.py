# SPDX-License-Identifier: Apache-2.0
"""When the leader is killed, clients that write through other members see only a short delay. Set RAFTFS_ROUNDS=100 for a full-size run."""

import os
import re
import stat
import threading
import time

import kv
import pytest
import servers
import tiers
from conftest import WAIT_SECONDS, rounds, wait_until, write

KILLS = tiers.size(3, 10)
PAUSE_SECONDS = 0.002
# The virtual clock stands still while any writer works. So a writer that is this far ahead rests, and the timers of the others can fire.
WRITES_AHEAD_MAX = 50
ELECTION_SECONDS = 1  # raftd's default, which failover must beat. A split vote delays some writes, so the median is checked.


class Writer(threading.Thread):
    """Writes 1, 2, 3, ... to its own key, each after the previous write is acknowledged, until stop() is called."""

    def __init__(self, key, put, clock):
        super().__init__(daemon=True)
        self.key, self.times, self.failure = key, [], None
        self._put, self._wakeup, self._clock = put, threading.Event(), clock
        self._target, self._is_stopped = 0, False

    def run(self):
        try:
            while not self._is_stopped:
                if len(self.times) >= self._target + WRITES_AHEAD_MAX:
                    self._wakeup.wait()
                    self._wakeup.clear()
                    continue
                begin = self._clock.now()
                self._put(b"%d" % (len(self.times) + 1))
                self.times.append((begin, self._clock.now()))
                time.sleep(PAUSE_SECONDS)
        except Exception as error:  # the test must report any kind of failure
            self.failure = f"write {len(self.times) + 1} of {self.key} after {self._clock.now() - begin:.2f} s: {error!r}"

    def wait_for_more(self, more=3):
        self._target = len(self.times) + more
        self._wakeup.set()
        wait_until(f"{more} writes more of {self.key}", lambda: self.failure or len(self.times) >= self._target)
        assert not self.failure, self.failure

    def longest_since(self, moment):
        """Returns the longest wait for a response after that moment."""
        return max(end - max(begin, moment) for begin, end in self.times if end > moment)

    def stop(self):
        self._is_stopped = True
        self._wakeup.set()

    def end(self):
        self.stop()
        self.join(WAIT_SECONDS)
        assert not self.is_alive(), f"{self.key} hangs"


@pytest.fixture
def cluster(raftd, tmp_path, virtual_clock):
    """A private cluster that the test may break."""
    with servers.Cluster(raftd, 3, tmp_path, clock=virtual_clock) as cluster:
        virtual_clock.step_seconds = 0.025  # larger steps would make the members' election timers fire together
        yield cluster


def writers_on(node, mount, prefix, number, channels):
    """Yields two gRPC writers, each with its own connection, and two writers that use the mount."""
    for i in range(2):
        key, channel = prefix + b"grpc-%d-%d" % (number, i), node.channel(WAIT_SECONDS)
        channels.append(channel)
        yield Writer(key, lambda value, channel=channel, key=key: kv.put(channel, key, value), node.clock)
    for i in range(2):
        name = b"mount-%d-%d" % (number, i)
        kv.put(channels[-1], prefix + name, b"0")
        yield Writer(prefix + name, lambda value, path=mount.at(name.decode()): write(path, value), node.clock)


def wait_for_next_leader(others, old):
    """Waits until both remaining members know the new leader."""
    wait_until("another leader", lambda: all(node.ids()[1] not in (0, old) for node in others))


def leaders_elected(cluster):
    logs = (node.log_path.read_text(errors="replace") for node in cluster)
    return len({term for log in logs for term in re.findall(r"role changed role=leader term=(\d+)", log)})


@pytest.mark.usefixtures("speed")  # the benchmark run checks the same limit in real time
def test_all_writes_in_flight_succeed_exactly_once(cluster, mount_on, prefix, virtual_clock):
    mounts, late = {node: mount_on(node) for node in cluster}, []
    servers.wait_version_raised(cluster)
    before = leaders_elected(cluster)
    for number in range(rounds(KILLS)):
        leader = cluster.leader()
        others, channels = [node for node in cluster if node is not leader], []
        for node in others:
            wait_until("the mount is back", lambda mount=mounts[node]: write(mount.at("back"), b"") is None)
        writers = [w for i, node in enumerate(others) for w in writers_on(node, mounts[node], prefix.encode(), 2 * number + i, channels)]
        for writer in writers:
            writer.start()
        for writer in writers:
            writer.wait_for_more()
        killed = virtual_clock.now()
        leader.kill9()
        for writer in writers:
            writer.wait_for_more()
        for writer in writers:
            writer.stop()
        for writer in writers:
            writer.end()
            assert not writer.failure, writer.failure
            late.append(writer.longest_since(killed))
            expected = [b"%d" % (i + 1) for i in range(len(writer.times))]
            found = kv.history(channels[0], writer.key)
            assert [value for value in found if value != b"0"] == expected, f"{writer.key}: {found}"
        for channel in channels:
            channel.close()
        leader.start(wait=False)
        cluster.wait_ready()
    late.sort()
    print(
        f"{len(late)} writes were under way: answered {late[len(late) // 2]:.3f} s after the kill at the median, "
        f"{late[len(late) * 99 // 100]:.3f} s at p99, {late[-1]:.3f} s at most; "
        f"{rounds(KILLS)} leaders killed, {leaders_elected(cluster) - before} elected"
    )
    assert late[len(late) // 2] < ELECTION_SECONDS


def test_attributes_are_set_while_leaders_die(cluster, mount_on):
    mounts = {node: mount_on(node) for node in cluster}
    for number in range(rounds(tiers.size(2, 3))):
        leader = cluster.leader()
        others, old = [node for node in cluster if node is not leader], leader.ids()[0]
        writers = []
        for i, node in enumerate(others):
            path = mounts[node].at(f"f{number}-{i}")
            wait_until("the mount is back", lambda path=path: write(path, b"v") is None)
            writers.append(Writer(path, lambda value, path=path: os.setxattr(path, "user.n", value), node.clock))
            writers.append(Writer(path, lambda value, path=path: os.chmod(path, 0o600 | int(value) % 8), node.clock))
        for writer in writers:
            writer.start()
        for writer in writers:
            writer.wait_for_more()
        leader.kill9()
        wait_for_next_leader(others, old)
        for writer in writers:
            writer.wait_for_more()
        for writer in writers:
            writer.end()
            assert not writer.failure, writer.failure
        for values, modes in zip(writers[::2], writers[1::2], strict=True):
            assert os.getxattr(values.key, "user.n") == b"%d" % len(values.times)
            assert stat.S_IMODE(os.stat(modes.key).st_mode) == 0o600 | len(modes.times) % 8
        leader.start(wait=False)
        cluster.wait_ready()
