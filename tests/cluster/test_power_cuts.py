# SPDX-License-Identifier: Apache-2.0
"""The power goes while a snapshot is received and installed, and while memory becomes a segment: what stood on the disk is enough, and nobody else's
help is needed. And the order of the calls that make it so, which is there whether or not a cut would have told."""

import contextlib
import os
import random
import re
import subprocess
import time

import disks
import kv
import members
import pytest
import raftctl
import servers
import tiers
import transfers
from conftest import rounds
from traced import Traced, whole_calls, why_not
from writers import Writers

FLAGS = ["--snapshot-count=100", "--snapshot-catchup-entries=50", "--memtable-bytes=1048576"]
PAST_THE_LOG = tiers.size(300, 1000)  # writes
VALUE_BYTES = 4096
DISK_MIB = 1000  # a file with holes: what is not written takes no space
SECONDS = servers.PATIENCE_SECONDS
SYNCING = ("fsync", "fdatasync", "rename", "renameat", "renameat2", "unlink", "unlinkat", "rmdir")

each_file_system = pytest.mark.parametrize("file_system", tiers.variants(disks.KINDS, ["ext4"]))


def wait_for(condition, what, node):
    """Polls more often than waiting.wait_until, to aim a power cut at steps that take a few milliseconds."""
    deadline = time.monotonic() + SECONDS
    while not condition():
        assert time.monotonic() < deadline, f"{what} did not happen within {SECONDS} s{node.log_tail()}"
        time.sleep(0.001)


def count_in_log(node, text):
    return node.log_path.read_text(errors="replace").count(text)


def cluster_with(raftd, tmp_path, kind):
    """Three members, the last one of another kind."""
    cluster = servers.Cluster(raftd, 3, tmp_path, FLAGS)
    plain = cluster.nodes[2]
    cluster.nodes[2] = kind(raftd, tmp_path, plain.name, FLAGS, peer_port=plain.peer_port)
    cluster.nodes[2].initial_cluster = plain.initial_cluster
    return cluster


def helped(node):
    """Damage heals by itself among three: then a cut would go unnoticed."""
    return node.files("**/*damaged*")


# ---- the order ----


def calls(trace):
    """(name, arguments, line of the begin, line of the end), in order of the ends; those that failed are none."""
    found = []
    for _, text, begin, end in whole_calls(trace):
        if done := re.match(r"(\w+)\((.*)\)\s+= 0$", text):
            found.append((done[1], done[2], begin, end))
    return found


def only(found, what):
    found = list(found)
    assert found, f"{what}: not seen"
    return found


def synced(found, path):
    """Where the syncs of this file end, and where they begin."""
    return [(end, begin) for name, args, begin, end in found if name in ("fsync", "fdatasync") and f"<{path}>" in args]


def renames(found, directory, suffix):
    """(old path, new path, begin, end) of what gets such a name in there."""
    for name, args, begin, end in found:
        if not name.startswith("rename"):
            continue
        names = re.findall(r'(?:<([^>]*)>, )?"([^"]*)"', args)
        old, new = (os.path.join(place, word) for place, word in names)
        if os.path.dirname(new) == str(directory) and new.endswith(suffix):
            yield old, new, begin, end


def check_segments(found, directory, before):
    """All of them have their bytes, then their names, and then whatever relies on them: begins at line `before`."""
    for old, new, begin, end in only(renames(found, directory, ".tdb"), f"segments in {directory}"):
        assert any(done < begin for done, _ in synced(found, old)), f"{new} got its name before it was synced"
        assert any(end < begun and done < before for done, begun in synced(found, directory)), f"the name of {new} was not synced"


@pytest.fixture
def traceable():
    if reason := why_not():
        pytest.skip(reason)


def test_all_is_synced_before_what_relies_on_it(raftd, tmp_path, traceable):
    with cluster_with(raftd, tmp_path, Traced) as cluster:
        behind, member = cluster[2], cluster[2].data_dir / "member"
        behind.kill9()
        with Writers(cluster.nodes[:2], b"k/", value_bytes=VALUE_BYTES, is_paced=True) as writers:
            writers.wait_for_more(PAST_THE_LOG)
        behind.watched = SYNCING
        behind.start()
        wait_for(lambda: count_in_log(behind, "snapshot installed") == 1, "a snapshot", behind)
        # The clients wait for this member, so it cannot fall behind and need a second snapshot. Each round fills a memtable.
        for i in range(3):
            with Writers([behind], b"l/%d/" % i, count=1, value_bytes=64 << 10) as writers:
                writers.wait_for_more(20)
            behind.wait_idle()
        writers.check(cluster)
        behind.stop()
        found = calls(behind.trace())
    ((old, _, begin, end),) = list(renames(found, member, "current"))
    assert any(done < begin for done, _ in synced(found, old)), "current got its name before it was synced"
    whole = max(done for _, _, _, done in renames(found, member / "store.1", ".tdb") if done < begin)
    assert any(whole < begun and done < begin for done, begun in synced(found, member)), "current names a store before its own name is synced"
    check_segments([c for c in found if c[3] < begin], member / "store.1", begin)
    name_synced = min((done for done, begun in synced(found, member) if begun > end), default=None)
    assert name_synced, "the name of current was not synced"
    gone = only((c for c in found if c[0] in ("unlink", "unlinkat", "rmdir") and re.search(rf"{member}/store[>/\"]", c[1])), "the old store's end")
    assert all(begun > name_synced for _, _, begun, _ in gone), "the old store went before its successor was durable"
    # What the log was cut behind.
    assert sum(begun > end for _, _, begun, _ in renames(found, member / "store.1", ".tdb")) >= 2, "nothing was sealed"
    check_segments([c for c in found if c[2] > end], member / "store.1", len(behind.trace().splitlines()))


# ---- the cuts ----


def cut_power(disk, node):
    """The process ends first, as in a real power cut: it must not act on what a disk that was shut down returns."""
    node.process.kill()
    disk.cut_power()
    node.kill9()
    disk.unmount()
    disk.mount()


def cut_while_receiving(disk, node, way):
    """At a random moment of a transfer, when the new store becomes current, or when it has."""
    installed = count_in_log(node, "snapshot installed")
    current = node.data_dir / "member" / "current"
    before = current.read_bytes() if current.exists() else b""
    if way == 0:
        node.hold_after(random.randrange(PAST_THE_LOG * VALUE_BYTES))
    node.start(wait=False)
    if way == 0:
        node.wait_held()
    elif way == 1:
        wait_for(lambda: current.exists() and current.read_bytes() != before, "the swap", node)
    else:
        wait_for(lambda: count_in_log(node, "snapshot installed") > installed, "the end of a transfer", node)
        time.sleep(random.uniform(0, 0.02))
    cut_power(disk, node)
    node.release()


def test_a_disk_comes_back_whole_though_somebody_still_has_it(tmp_path):
    """What all others here rely on: another test's mount namespace keeps a file system that was unmounted alive, shut down."""
    try:
        disk = disks.Disk(tmp_path, tmp_path / "data", DISK_MIB)
    except disks.NoDisk as why:
        pytest.skip(str(why))
    with disk, subprocess.Popen(["unshare", "--mount", "sh", "-c", "echo; exec sleep 0.5"], stdout=subprocess.PIPE) as other:
        other.stdout.read(1)
        disk.cut_power()
        disk.unmount()
        disk.mount()
        (disk.where / "file").write_text("written")


@each_file_system
def test_the_power_of_a_receiver_is_cut(raftd, tmp_path, file_system):
    cluster = servers.Cluster(raftd, 3, tmp_path, FLAGS, kind=transfers.last_is_receiver)
    behind, others = cluster[2], cluster.nodes[:2]
    try:
        disk = disks.Disk(tmp_path, behind.data_dir, DISK_MIB, file_system)
    except disks.NoDisk as why:
        pytest.skip(str(why))
    with disk, contextlib.closing(cluster):
        for node in others:
            node.start(wait=False)
        cluster.wait_ready(others)
        behind.start()  # to follow: its end keeps no write waiting
        # Unpaced, the writer would enlarge the store for as long as the receiver is slow, and each transfer would be slower than the last.
        with Writers(others, b"k/", count=1, value_bytes=VALUE_BYTES, is_paced=True) as writers:
            for i in range(rounds(3)):
                behind.kill9()
                writers.wait_for_more(PAST_THE_LOG)
                cut_while_receiving(disk, behind, i % 3)
                behind.start()
                assert not helped(behind), f"{helped(behind)}{behind.log_tail()}"
                assert len(kv.hashes([behind, *others], SECONDS)) == 1
        writers.check(cluster)
        assert len(kv.hashes(list(cluster), SECONDS)) == 1


@each_file_system
def test_the_power_is_cut_while_memory_becomes_a_segment(raftd, tmp_path, file_system):
    """Of a member that has nobody to ask. What the log gave up is in the segment."""
    node = servers.Node(raftd, tmp_path, flags=["--memtable-bytes=65536", "--snapshot-count=1", "--snapshot-catchup-entries=1"])
    try:
        disk = disks.Disk(tmp_path, node.data_dir, DISK_MIB, file_system)
    except disks.NoDisk as why:
        pytest.skip(str(why))
    with disk, node:
        with Writers([node], b"k/", value_bytes=VALUE_BYTES) as writers:
            for _ in range(rounds(5)):
                store = node.data_dir / "member" / "store"
                writers.wait_for_more(20)
                seen = len(os.listdir(store))
                wait_for(lambda store=store, seen=seen: len(os.listdir(store)) > seen, "a seal", node)
                time.sleep(random.uniform(0, 0.01))
                cut_power(disk, node)
                node.start()
        writers.check([node])


@each_file_system
def test_the_last_voter_has_a_quorum_after_a_removal_and_a_power_cut(raftd, tmp_path, file_system):
    """The leader remains, because a follower would sync the commit of the removal with its next election."""
    cluster = servers.Cluster(raftd, 2, tmp_path)
    with contextlib.ExitStack() as stack:
        drives = {node: stack.enter_context(disks.disk_or_skip(tmp_path, node.data_dir, file_system, DISK_MIB)) for node in cluster}
        stack.enter_context(cluster)
        servers.wait_version_raised(cluster.nodes)  # no later entry may sync the log
        last = cluster.leader()
        (removed,) = (node for node in cluster if node is not last)
        members.insist(members.remove, last, members.id_of(removed))
        members.wait_ended(removed)
        last.wait_idle()
        cut_power(drives[last], last)
        last.start()
        with last.channel() as channel:
            kv.put(channel, b"after", b"the power cut")
        assert len(members.members(last)) == 1


@each_file_system
@pytest.mark.parametrize("role", tiers.variants(["follower", "leader"], ["follower"]))
def test_a_forced_new_cluster_has_the_last_write_that_its_member_served(raftd, tmp_path, file_system, role):
    """Only the next entry would sync the commit index."""
    cluster = servers.Cluster(raftd, 3, tmp_path)
    with contextlib.ExitStack() as stack:
        drives = {node: stack.enter_context(disks.disk_or_skip(tmp_path, node.data_dir, file_system, DISK_MIB)) for node in cluster}
        stack.enter_context(cluster)
        servers.wait_version_raised(cluster.nodes)
        survivor = cluster.leader() if role == "leader" else cluster.followers()[0]
        kv.put(cluster.leader(), b"key", b"served")
        assert [kv.get(node, b"key") for node in cluster] == [b"served"] * 3
        survivor.wait_idle()
        cut_power(drives[survivor], survivor)
        for node in cluster:
            node.kill9()
        survivor.flags.append("--force-new-cluster")
        survivor.start()
        assert kv.get(survivor, b"key") == b"served" and len(members.members(survivor)) == 1


@pytest.mark.full
@each_file_system
def test_the_power_of_all_members_is_cut_at_once(raftd, tmp_path, file_system):
    cluster = servers.Cluster(raftd, 3, tmp_path, FLAGS)
    with contextlib.ExitStack() as stack:
        drives = [stack.enter_context(disks.disk_or_skip(tmp_path, node.data_dir, file_system, DISK_MIB)) for node in cluster]
        stack.enter_context(cluster)
        with Writers(cluster.nodes, b"k/", value_bytes=VALUE_BYTES, is_paced=True) as writers:
            for _ in range(rounds(3)):
                writers.wait_for_more(200)
                for node in cluster:
                    node.process.kill()
                for node, drive in zip(cluster, drives, strict=True):
                    cut_power(drive, node)
                    node.start(wait=False)
                cluster.wait_ready(cluster.nodes)
        writers.check(cluster)
        assert not any(map(helped, cluster))


@pytest.mark.full
@each_file_system
def test_a_saved_backup_and_a_restored_member_survive_a_power_cut(raftd, tmp_path, file_system):
    with disks.disk_or_skip(tmp_path, tmp_path / "disk", file_system) as disk:
        backup, exported = disk.where / "backup", disk.where / "exported"
        with servers.Node(raftd, tmp_path) as old:
            with Writers([old], b"k/") as writers:
                writers.wait_for_more(20)
            subprocess.run([raftctl.find(), "snapshot", "save", backup, f"--endpoints={old.client_url}", f"--command-timeout={SECONDS}s"], check=True)
        disk.power_cycle()
        subprocess.run([raftctl.find(), "snapshot", "export", backup, exported], check=True)
        disk.power_cycle()
        for source in backup, exported:
            node = servers.Node(raftd, disk.where, f"from-{source.name}")
            member = [f"--name={node.name}", f"--initial-cluster={node.initial_cluster}", f"--initial-advertise-peer-urls={node.peer_url}"]
            subprocess.run([raftctl.find(), "snapshot", "restore", source, f"--data-dir={node.data_dir}", *member], check=True)
            disk.power_cycle()
            with node:
                writers.check([node])
