# SPDX-License-Identifier: Apache-2.0
"""A member with a full index stays within its memory while it installs a snapshot, or prepares one in etcd's format."""

import concurrent.futures
import contextlib
import threading

import h2c
import heavy
import kv
import members
import pytest
import servers
from api.rate_limits import PATIENT
from h2c import field
from memory_use import INDEX, MIB, SMALL, gauge, index_full, sample_peak, watch
from waiting import wait_until

pytestmark = pytest.mark.full

MEMORY_MIB = 128
MEMORY = f"--memory-bytes={MEMORY_MIB}MiB"
SHORT_LOG = ["--snapshot-count=10", "--snapshot-catchup-entries=10", "--election-timeout=2000"]
SNAPSHOT = "/etcdserverpb.Maintenance/Snapshot"
NAME = b"n" * 200
BATCH = 1024
PAST_THE_LOG_MIB = 40
PROGRAM_MIB = 16  # what the kernel needs besides anonymous memory: the code, socket buffers and page tables


def fill(channel, prefix, lease=0):
    with index_full():
        for number in range(10_000):
            heavy.fill(channel, prefix + b"%d-" % number + NAME, BATCH, lease)


def fill_index_and_reserve(channel, lease=0):
    fill(channel, b"/full/", lease)
    fill(channel, b"\0attr:/full/\0")


def hold_watches(node, stack, count):
    """Each takes about 1 MB."""
    for number in range(count):
        assert stack.enter_context(watch(node, field(1, b"%d" % number + b"w" * 1_000_000))).message()[3]


def peak_mib(node, action):
    stop = threading.Event()
    with concurrent.futures.ThreadPoolExecutor(1) as threads:
        peak = threads.submit(sample_peak, [node], stop)
        try:
            action()
        finally:
            stop.set()
    print(f"peak of {node.name}: {peak.result() / MIB:.0f} MiB")
    return peak.result() / MIB


def install_snapshot(leader, member, meanwhile=lambda: None):
    """Pauses the member until the leader's log has moved on. Returns its peak from then until it has caught up."""

    def installed():
        return member.log_path.read_text().count("event=snapshot.installed")

    def catch_up():
        member.resume()
        wait_until("the snapshot is installed", lambda: installed() > before)
        with member.channel() as local:
            assert kv.get(local, b"probe") == b"last"

    before = installed()
    member.pause()
    meanwhile()
    with leader.channel() as channel:
        for _ in range(PAST_THE_LOG_MIB):
            kv.put(channel, b"large", bytes(MIB))
        kv.put(channel, b"probe", b"last")
    return peak_mib(member, catch_up)


@pytest.mark.parametrize("has_lease", [False, True], ids=["keys", "leased"])
def test_a_voter_with_a_full_index_installs_a_snapshot_and_keeps_its_watches(raftd, tmp_path, memory, has_lease):
    with servers.Cluster(raftd, 3, tmp_path, [MEMORY, *SHORT_LOG]) as cluster, contextlib.ExitStack() as stack:
        servers.wait_version_raised(cluster)
        leader, member = cluster.leader(), cluster.followers()[0]
        with leader.channel() as channel:
            kv.put(channel, b"probe", b"")
            kv.put(channel, b"large", b"")
            fill_index_and_reserve(channel, heavy.grant(channel) if has_lease else 0)
        cluster.wait_idle()
        hold_watches(member, stack, 10)
        probe = stack.enter_context(watch(member, field(1, "probe")))
        assert probe.message()[3]
        memory.at_most("MiB", install_snapshot(leader, member), MEMORY_MIB - PROGRAM_MIB)
        assert probe.message()[11]
        assert len(kv.hashes(list(cluster), servers.PATIENCE_SECONDS)) == 1


@pytest.mark.parametrize(("own_mib", "watches"), [(56, 10), (1, 60)], ids=["large index", "large clients"])
def test_a_small_replica_installs_a_snapshot(raftd, tmp_path, memory, own_mib, watches):
    def fill_to(mib):
        while gauge(cluster[0], INDEX) < mib * MIB:
            heavy.fill(channel, b"/%d/" % kv.revision(channel) + NAME, BATCH)

    flags = ["--memory-bytes=256MiB", *SHORT_LOG]
    with servers.Cluster(raftd, 1, tmp_path, flags) as cluster, cluster[0].channel() as channel, contextlib.ExitStack() as stack:
        servers.wait_version_raised(cluster)
        replica = stack.enter_context(contextlib.closing(members.joiner(cluster, "small")))
        replica.flags = [MEMORY, *SHORT_LOG]
        fill_to(own_mib)
        members.start_replica(cluster, replica)
        replica.wait_ready()
        hold_watches(replica, stack, watches)
        memory.at_most("MiB", install_snapshot(cluster[0], replica, lambda: fill_to(56)), MEMORY_MIB - PROGRAM_MIB)


def save(node):
    with node.channel() as channel:
        channel.send(SNAPSHOT)
        while channel.message().get(2):
            pass


def test_a_snapshot_in_etcds_format_fits_beside_an_index_of_leases(raftd, tmp_path, memory):
    with servers.Node(raftd, tmp_path, flags=[MEMORY, "--snapshot-format=etcd"]) as node, node.channel() as channel:
        servers.wait_version_raised([node])
        fill(channel, b"/full/", heavy.grant(channel))
        memory.at_most("MiB", peak_mib(node, lambda: save(node)), MEMORY_MIB - PROGRAM_MIB)


def test_a_snapshot_in_etcds_format_is_rejected_if_its_deltas_need_too_much_memory(raftd, disk_path):
    """A response may take 24 MiB, which is enough for 393,216 deltas. With a full index, the history would be compacted."""
    keys, size = [b"%d" % i for i in range(40)], 36 << 10
    patches = (field(1, kv.put_message(key, b"x")) + field(3, 1) + field(4, size) for key in keys)
    request = b"".join(field(2, field(1000, patch)) for patch in patches)
    with servers.Node(raftd, disk_path, flags=[SMALL, "--snapshot-format=etcd", *PATIENT]) as node, node.channel() as channel:
        servers.wait_version_raised([node])
        for key in keys:
            kv.put(channel, key, bytes(size))
        for _ in range(13000):
            channel.call(kv.TXN, request)
        with pytest.raises(h2c.CallFailed, match="too little memory to prepare a snapshot"):
            save(node)
