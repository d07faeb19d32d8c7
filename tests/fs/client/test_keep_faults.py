# SPDX-License-Identifier: Apache-2.0
"""The offline cache is one whole revision, and is as new as it says, after a full disk or a power cut."""

import concurrent.futures
import fcntl
import os
import pathlib

import disks
import gateway
import h2c
import kv
import pytest
import servers
import tiers
from access.store_users import etcdctl, with_users
from conftest import read, sh, wait_until, write

NAMES = [f"f{n}" for n in range(20)]
VALUE_BYTES = 3000
HOUR = 3600
UNAVAILABLE = 14  # a gRPC code

each_file_system = pytest.mark.parametrize("disk", tiers.variants(disks.KINDS, ["ext4"]), indirect=True)


@pytest.fixture
def disk(request, tmp_path):
    kind = getattr(request, "param", "ext4")
    with disks.disk_or_skip(tmp_path, tmp_path / "disk", kind, 16 if kind == "ext4" else 400) as made:
        yield made


@pytest.fixture
def publish(alone, prefix):
    """publish(mount, version) changes all files in one revision, and waits for the mount."""

    def put_all(mount, version):
        puts = [h2c.field(2, kv.put_message((prefix + name).encode(), version * VALUE_BYTES)) for name in NAMES]
        with alone.channel() as channel:
            channel.call(kv.TXN, b"".join(h2c.field(2, put) for put in puts))
        mount.wait_idle()

    return put_all


def versions(mount):
    return {read(mount.at(name))[:1] for name in NAMES}


def crash(mount, store):
    mount.kill9()
    mount.close()
    store.stop()


def test_a_full_disk_leaves_the_last_whole_revision(alone, disk, mount_on, publish):
    mount = mount_on(alone, keep := f"keep={disk.where}/kept")
    publish(mount, b"1")
    disk.fill(leave=len(NAMES) * VALUE_BYTES // 2)
    publish(mount, b"2")
    crash(mount, alone)
    assert versions(mount_on(alone, keep)) == {b"1"}


def test_a_full_disk_is_reported_until_the_cache_is_saved_again(alone, disk, mount_on, publish, virtual_clock):
    mount = mount_on(alone, keep := f"keep={disk.where}/kept")
    publish(mount, b"1")
    disk.fill(leave=len(NAMES) * VALUE_BYTES // 2)
    publish(mount, b"2")
    virtual_clock.sleep(6)  # a retry fails too
    mount.wait_idle()
    assert b"offline_cache: this mount cannot save its offline cache: No space left" in read(mount.at(".status/warnings"))
    assert mount.log().count("mount.offline_cache_write_failed") == 1
    disk.empty()
    wait_until("the mount retries", lambda: "mount.offline_cache_recovered" in mount.log())
    assert b"offline_cache" not in read(mount.at(".status/warnings"))
    publish(mount, b"3")
    crash(mount, alone)
    assert versions(mount_on(alone, keep)) == {b"3"}


@pytest.mark.full
@each_file_system
def test_a_power_cut_leaves_one_whole_revision(alone, disk, mount_on, publish):
    """The longer rounds make the mount rewrite its file."""
    keep, letters = f"keep={disk.where}/kept", (bytes([n]) for n in range(256))
    publish(mount := mount_on(alone, keep), seen := next(letters))
    mount.close()
    for count in 0, 1, 2, 25, 40:
        mount, possible = mount_on(alone, keep), [{seen}]
        for _ in range(count):
            publish(mount, latest := next(letters))
            possible.append({latest})
        crash(mount, alone)
        if count % 2:
            disk.commit_journal()
        disk.power_cycle()
        assert versions(mount := mount_on(alone, keep)) in possible
        mount.close()
        alone.start()
        publish(mount := mount_on(alone, keep), seen := next(letters))
        mount.close()


@pytest.mark.full
@each_file_system
def test_a_cache_that_was_deleted_stays_deleted_after_a_power_cut(alone, disk, mount_on, prefix, tmp_path):
    user, root = with_users(alone, tmp_path), f"{etcdctl(alone)} --user root:secret"
    sh(f"{root} user add alice:secret && {root} role add all && {root} user grant-role alice all")
    sh(f"{root} role grant-permission all readwrite --prefix {prefix}")
    mount = mount_on(alone, f"keep={disk.where}/kept", *user("alice"))
    wait_until("the cache is saved", (disk.where / "kept/tree").exists)
    disk.sync()
    sh(f"{root} role revoke-permission all --prefix {prefix}")
    wait_until("the cache is deleted", lambda: not os.path.exists(mount.at("f")) and not os.listdir(disk.where / "kept"))
    mount.close()
    disk.power_cycle()
    assert not os.listdir(disk.where / "kept")


@each_file_system
def test_the_age_is_true_after_a_power_cut(alone, disk, mount_on, publish, virtual_clock):
    mount = mount_on(alone, keep := f"keep={disk.where}/kept")
    publish(mount, b"1")
    mount.close()
    mount = mount_on(alone, keep)
    mount.wait_idle()
    publish(mount, b"2")
    virtual_clock.advance_wall(HOUR)
    virtual_clock.sleep(6)  # the mount confirms that it is current
    publish(mount, b"3")
    with open(disk.where / "other", "wb") as other:
        os.fsync(other.fileno())  # commits the journal, with the cache's mtime but not its data
    disk.cut_power()
    crash(mount, alone)
    disk.unmount()
    disk.mount()
    virtual_clock.advance_wall(HOUR)
    mount = mount_on(alone, keep)
    assert versions(mount) == {b"3"}
    excess = HOUR if disk.kind == "btrfs" else 0  # there, the other file's sync has not saved the last mtime
    assert HOUR <= int(read(mount.at(".status/age"))) < 2 * HOUR + excess


def test_a_cut_file_separates_no_key_from_its_attributes(alone, mount_on, tmp_path):
    """A link is two keys, which arrive through two watches."""
    mount, tree = mount_on(alone, keep := f"keep={tmp_path}/kept"), tmp_path / "kept/tree"
    write(mount.at("f"), b"x")
    mount.wait_idle()
    before = tree.stat().st_size
    os.symlink("f", mount.at("link"))
    mount.wait_idle()
    crash(mount, alone)
    content, seen = tree.read_bytes(), set()
    for size in [*range(before, len(content), 40), len(content)]:
        tree.write_bytes(content[:size])
        mount = mount_on(alone, keep)
        seen.add((os.path.exists(mount.at("link")), os.path.islink(mount.at("link"))))
        mount.close()
    assert seen == {(False, False), (True, True)}


class SilentAfterSecret(gateway.Gateway):
    """Once armed, drops all responses after the first one that contains the secret."""

    is_armed = False

    def _frames(self, sock):
        is_silent = False
        for head, payload in super()._frames(sock):
            if is_silent:
                continue
            message = payload[: 5 + int.from_bytes(payload[1:5], "big")]
            is_silent = self.is_armed and b"secret" in message
            yield (len(message).to_bytes(3, "big") + head[3:], message) if is_silent else (head, payload)


def test_an_unmount_separates_no_key_from_its_attributes(alone, mount_on, tmp_path):
    other = mount_on(alone)
    sh("echo public >f; umask 77; echo secret >new", cwd=other.path)
    with SilentAfterSecret(alone.client_port) as proxy:
        mount = mount_on(None, keep := f"keep={tmp_path}/kept", source=proxy.url)
        mount.wait_idle()
        proxy.is_armed = True
        with open(mount.at(".watch/f"), "rb") as events:
            os.rename(other.at("new"), other.at("f"))
            events.readline()
        mount.close()
    alone.stop()
    assert sh("stat -c %a f; cat f", cwd=mount_on(alone, keep).path).stdout.split() in (["644", "public"], ["600", "secret"])


class CutAfterSecret(gateway.Gateway):
    """Once armed, closes the connection after the first message that names the file secret, but not the file public."""

    is_armed = False

    def _frames(self, sock):
        for head, payload in super()._frames(sock):
            if not (self.is_armed and head[3] == h2c.DATA and b"secret" in payload):
                yield head, payload
                continue
            while payload:
                size = 5 + int.from_bytes(payload[1:5], "big")
                message, payload = payload[:size], payload[size:]
                yield len(message).to_bytes(3, "big") + head[3:], message
                if b"secret" in message and b"public" not in message:
                    self.is_armed = False
                    return


def test_a_second_break_loses_no_change_of_attributes(alone, mount_on, tmp_path):
    """The attributes of the root and those of its files arrive through different watches."""
    other = mount_on(alone)
    sh("touch public secret", cwd=other.path)
    with CutAfterSecret(alone.client_port) as proxy:
        mount = mount_on(None, keep := f"keep={tmp_path}/kept", source=proxy.url)
        mount.wait_idle()
        with proxy.refusing("Watch/Watch", UNAVAILABLE, "not yet"):
            proxy.cut()
            sh("echo x >public; chmod 640 secret; chmod 750 .; chmod 600 secret", cwd=other.path)
            other.wait_idle()
            proxy.is_armed = True
        wait_until("the connection is cut again", lambda: not proxy.is_armed)
        mount.wait_idle()
        mount.close()
    alone.stop()
    assert sh("stat -c %a . secret", cwd=mount_on(alone, keep).path).stdout.split() == ["750", "600"]


def test_an_unmount_saves_the_last_change(alone, mount_on, tmp_path, virtual_clock):
    mount = mount_on(alone, keep := f"keep={tmp_path}/kept")
    mount.wait_idle()
    os.symlink("f", mount.at("link"))
    mount.close()
    alone.stop()
    assert os.readlink(mount_on(alone, keep).at("link")) == "f"


def test_the_last_change_before_a_broken_connection_is_saved(raftd, mount_on, tmp_path, clock):
    """No write follows, so the resumed watch starts in the future."""
    with servers.Node(raftd, tmp_path) as node:
        mount, other = mount_on(node, keep := f"keep={tmp_path}/kept", clock=clock), mount_on(node)
        write(other.at("f"), b"old")
        mount.wait_idle()
        assert read(mount.at("f")) == b"old"
        with clock.slowed():  # the mount does not request progress yet
            write(other.at("f"), b"new")
            wait_until("the event has arrived", lambda: read(mount.at("f")) == b"new")
            node.kill9()
        node.start()
        mount.wait_idle()
        mount.close()
    assert read(mount_on(node, keep).at("f")) == b"new"


def test_an_unsaved_change_causes_no_download(raftd, mount_on, tmp_path, clock):
    """A download would replace the file. The link's attributes arrive through the second watch."""
    with servers.Node(raftd, tmp_path) as node:
        mount, other = mount_on(node, f"keep={tmp_path}/kept", clock=clock), mount_on(node)
        mount.wait_idle()
        with open(tmp_path / "kept/tree", "rb") as saved, open(mount.at(".watch/link"), "rb") as events:
            with clock.slowed():  # the mount does not request progress yet
                os.symlink("f", other.at("link"))
                events.readline()
                node.kill9()
            node.start()
            mount.wait_idle()
            assert os.path.samestat(os.fstat(saved.fileno()), os.stat(saved.name))


def is_waiting_for(directory):
    """Returns whether a raftfs with this offline cache is pausing between two attempts."""
    for process in pathlib.Path("/proc").glob("[0-9]*"):
        try:
            if bytes(directory) in read(process / "cmdline") and b"(raftfs) S" in read(process / "stat"):
                return True
        except (FileNotFoundError, ProcessLookupError):
            continue
    return False


def test_a_mount_waits_for_the_previous_one_to_close_the_cache(alone, mount_on, tmp_path):
    (kept := tmp_path / "kept").mkdir()
    previous = os.open(kept, os.O_RDONLY)
    fcntl.flock(previous, fcntl.LOCK_EX)
    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        starting = pool.submit(mount_on, alone, f"keep={kept}")
        wait_until("the mount waits or fails", lambda: starting.done() or is_waiting_for(kept))
        os.close(previous)
        assert read(starting.result().at(".status/health")) == b"ok\n"
        starting.result().close()
