# SPDX-License-Identifier: Apache-2.0
"""Ways to mount: with mount(8) and /etc/fstab, through a Unix socket, and with an endpoint list whose first entry does not respond."""

import contextlib
import os
import pathlib
import re
import shutil
import socket
import subprocess

import clocks
import kv
import pages
import preload
import pytest
import servers
from conftest import PATIENT, WAIT_SECONDS, read, sh, wait_until, write

HERE = pathlib.Path(__file__).resolve().parent
SBIN = "/usr/sbin"  # where mount(8) looks for its helpers


@pytest.fixture
def by_mount(raftfs, tmp_path):
    """by_mount(script) runs in a mount namespace where raftfs is installed. Its working directory contains the empty directory mnt."""
    (tmp_path / "helpers").mkdir()
    helper = tmp_path / "helpers" / "mount.raftfs"
    helper.write_text((HERE.parents[2] / "etc/mount.raftfs.in").read_text().replace("@bindir@", os.path.dirname(raftfs)))
    helper.chmod(0o755)
    (tmp_path / "mnt").mkdir()
    install = f"mount -t overlay none -o lowerdir={tmp_path}/helpers:{SBIN} {SBIN}"
    if os.geteuid() != 0 or subprocess.run(["unshare", "--mount", "sh", "-c", install], capture_output=True, check=False).returncode:
        pytest.skip("another mount helper needs root, unshare and overlayfs")

    def run(script):
        (tmp_path / "script").write_text(f"set -e\n{install}\n{script}\n")
        return sh("unshare --mount sh script", cwd=tmp_path)

    return run


def test_mount_and_fstab_mount_it(by_mount, raftd, tmp_path):
    with servers.Node(raftd, tmp_path) as node:
        node.stop()
        node.flags = ["--listen-client-urls", f"{node.client_url},unix://{node.socket_path}"]
        node.start()
        by_mount(f"mount -t raftfs {node.client_url} mnt -o prefix=/app,noatime,{PATIENT}\necho one > mnt/f\numount mnt")
        (tmp_path / "fstab").write_text(f"unix://{node.socket_path} {tmp_path}/mnt raftfs prefix=/app,nofail,_netdev,{PATIENT} 0 0\n")
        done = by_mount("mount --fstab fstab mnt\ncat mnt/f\necho two > mnt/f\numount mnt\nls mnt")
        assert done.stdout == "one\n", "and nothing is mounted afterwards"
        with node.channel() as channel:
            assert kv.get(channel, b"/app/f") == b"two\n"


@pytest.mark.parametrize("fstab", ["fstab", "empty"])
def test_a_remount_changes_flags_and_keeps_open_files(by_mount, raftd, raftfs, tmp_path, fstab):
    """Without an entry, mount(8) takes the options from the kernel, and runs raftfs through mount.fuse."""
    with servers.Node(raftd, tmp_path) as node:
        (tmp_path / "empty").touch()
        (tmp_path / "fstab").write_text(f"{node.client_url} {tmp_path}/mnt raftfs ro,allow_other,prefix=/app,nofail,{PATIENT} 0 0\n")
        (tmp_path / "helpers/raftfs").symlink_to(raftfs)
        done = by_mount(f"""remount() {{ mount --fstab {fstab} -o remount,$1 mnt && findmnt -no VFS-OPTIONS mnt || echo refused; }}
            mount --fstab fstab mnt
            remount rw
            mkdir mnt/.leases/held && : <mnt/.leases/held/hold
            while [ -d mnt/.leases/held ] && [ "$(cat mnt/.leases/held/remaining || echo 60)" -gt 30 ]; do sleep 0.1; done
            test ! -d mnt/.leases/held  # only a writable mount holds a lease, and revokes it at close
            echo kept >mnt/f
            remount ro 4>>mnt/f
            exec 3<mnt/f
            remount ro,noexec,noatime
            remount rw,prefix=/other
            remount rw,inotify
            touch mnt/g || cat <&3
            umount -l mnt""")
    assert done.stdout.split() == ["rw,nosuid,nodev,relatime", "refused", "ro,nosuid,nodev,noexec,noatime", "refused", "refused", "kept"]
    assert "open for writing" in done.stderr and "cannot set -o prefix=/other" in done.stderr


def test_a_remount_needs_no_store_and_never_lifts_ro_with_inotify(alone, mount_on, raftfs):
    if os.geteuid() != 0:
        pytest.skip("a remount needs root")
    mount = mount_on(alone, "ro", "inotify", "allow_other")
    alone.stop()
    assert "cannot set -o rw" in sh(f"{raftfs} -o remount,rw {mount.path}", check=False).stderr
    assert sh(f"{raftfs} -o remount,ro,noexec {mount.path} && grep {mount.path} /proc/mounts").stdout.count("rw,nosuid,nodev,noexec") == 1


def test_the_environment_adds_options(store, mount_on):
    assert ".status" in os.listdir(mount_on(store.leader(), environment={"RAFTFS_EXTRA_OPTIONS": "ro,views"}).path)
    with pytest.raises(servers.ServerError, match="RAFTFS_EXTRA_OPTIONS: unknown option -o inotfy"):
        mount_on(store.leader(), environment={"RAFTFS_EXTRA_OPTIONS": "inotfy"})


@pytest.mark.parametrize("sender", ["raftd", "raftfs"])
def test_readiness_reaches_a_service_manager_whose_queue_was_full(raftd, mount_on, tmp_path, sender):
    name = f"raftfs-busy-{os.getpid()}"
    environments = {sender: {"NOTIFY_SOCKET": f"@{name}"}}
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as manager:
        manager.bind(f"\0{name}")
        with contextlib.suppress(BlockingIOError):
            while True:
                with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as other:
                    other.sendto(b"WATCHDOG=1", socket.MSG_DONTWAIT, f"\0{name}")
        node = servers.Node(raftd, tmp_path)
        node.environment = environments.get("raftd", {})
        with node:
            write(mount_on(node, environment=environments.get("raftfs")).at("f"), b"both are ready")
            manager.settimeout(WAIT_SECONDS)
            wait_until("the notification", lambda: manager.recv(100) == b"READY=1")


@pytest.mark.full
def test_autofs_mounts_the_map_of_the_guide_again_after_expiry(by_mount, raftd, tmp_path):
    if not shutil.which("automount") or not os.path.exists("/dev/autofs"):
        pytest.skip("no automount (Debian: autofs), or no /dev/autofs")
    entry = re.search(r"^config -fstype.*\n", (pages.GUIDE / "mount.md").read_text(), re.MULTILINE)[0]
    with servers.Node(raftd, tmp_path) as node:
        entry = entry.replace(r"http\://127.0.0.1\:2379", node.client_url.replace(":", r"\:"))
        (tmp_path / "map").write_text(entry.replace("raftfs,", f"raftfs,{PATIENT},"))
        (tmp_path / "master").write_text(f"{tmp_path}/mnt file:{tmp_path}/map\n")
        done = by_mount("""mount -t tmpfs none /run
            setsid automount --foreground --dont-check-daemon $PWD/master >automount.log 2>&1 &
            trap "kill $!" EXIT
            until grep -q "$PWD/mnt autofs" /proc/mounts; do sleep 0.1; done
            echo value >mnt/config/f
            while grep -q $PWD/mnt/config /proc/mounts; do kill -USR1 $! && sleep 0.5; done
            cat mnt/config/f""")
    assert done.stdout == "value\n"


def test_the_flags_of_busybox_mount_take_effect(by_mount, raftd, tmp_path):
    if not shutil.which("busybox"):
        pytest.skip("no busybox (Debian: busybox-static)")
    show = "findmnt -no VFS-OPTIONS mnt\nLC_ALL=C touch mnt/f 2>&1 || true\numount mnt"
    refused = "touch: cannot touch 'mnt/f': Read-only file system\n"
    with servers.Node(raftd, tmp_path) as node:
        said = by_mount(f"busybox mount -t raftfs -o ro,noexec,{PATIENT},noatime {node.client_url} mnt\n{show}").stdout
        assert said == "ro,nosuid,nodev,noexec,noatime\n" + refused
        (tmp_path / "fstab").write_text(f"{node.client_url} {tmp_path}/mnt raftfs ro,nofail,{PATIENT} 0 0\n")
        assert by_mount(f"busybox mount -a -T fstab\n{show}").stdout == "ro,nosuid,nodev,relatime\n" + refused
        assert by_mount(f"busybox mount -w -T fstab {tmp_path}/mnt\n{show}").stdout == "rw,nosuid,nodev,relatime\n"


def test_selinux_contexts_reach_the_kernel(by_mount, raftfs, raftd, tmp_path):
    plain, categories = "system_u:object_r:etc_t:s0", "system_u:object_r:container_file_t:s0:c1,c2.c5,c7"
    given = f'context="{categories}",noexec,fscontext={plain},defcontext="{plain}",rootcontext="{categories}",{PATIENT}'
    expected = f'context="{categories}",fscontext="{plain}",defcontext="{plain}",rootcontext="{categories}",'
    variables = preload.add(preload.build(HERE / "selinux_preload.c", tmp_path), os.environ)
    env = f"env LD_PRELOAD='{variables['LD_PRELOAD']}' ASAN_OPTIONS='{variables['ASAN_OPTIONS']}' MOUNT_DATA_FILE={tmp_path}/data"
    helper = tmp_path / "helpers/mount.raftfs"
    helper.write_text(helper.read_text().replace("\nexec ", f"\nexec {env} "))  # mount(8) removes LD_PRELOAD
    with servers.Node(raftd, tmp_path) as node:
        (tmp_path / "fstab").write_text(f"{node.client_url} {tmp_path}/mnt raftfs {given} 0 0\n")
        direct = f"""{raftfs} -o 'prefix="a,{given}' {node.client_url} mnt"""  # a quote in another value is an ordinary character
        for command in direct, f"mount -t raftfs -o '{given}' {node.client_url} mnt", "mount --fstab fstab mnt":
            assert by_mount(f"{env} {command}\nls mnt\numount mnt\ncat data\nrm data").stdout.startswith(expected), command
        assert "a context needs root, SELinux enabled" in by_mount(f"! {raftfs} -o context=a:b:c,{PATIENT} {node.client_url} mnt").stderr


def test_a_malformed_context_is_refused(raftfs, tmp_path):
    for options, message in {
        "context": "-o context needs a value",
        "context=": "expected a context",
        'context="a:b:c:s0:c1,c2': "expected a context",
        'context="a"b,ro': "expected a context",
        "context=a:b:c:s0:c1,c2": "quote a context that has commas",
        "context=" + "a" * 3000: "write categories as ranges",
    }.items():
        assert message in sh(f"{raftfs} -o '{options}' http://127.0.0.1:1 {tmp_path}", check=False).stderr


def test_a_missing_fuse_module_is_loaded(by_mount, raftfs, raftd, tmp_path):
    modprobe = tmp_path / "helpers/modprobe"
    modprobe.write_text('#!/bin/sh\n[ "$*" = fuse ] && mknod /dev/fuse c 10 229\n')
    modprobe.chmod(0o755)
    without_fuse = "mount -t tmpfs none /media\nmknod /media/null c 1 3\nmkdir /media/shm\nmount --rbind /dev/shm /media/shm"
    with servers.Node(raftd, tmp_path) as node:
        by_mount(f"{without_fuse}\nmount --rbind /media /dev\n{raftfs} -o {PATIENT} {node.client_url} mnt\necho one >mnt/f\numount mnt")


def test_a_mount_point_can_be_unprotected(by_mount, raftfs, disk_path):
    assert "unmount it first" in by_mount(f"mount -t tmpfs none mnt\n! {raftfs} --unprotect mnt").stderr
    if sh(f"mkdir {disk_path}/point && chattr +i {disk_path}/point", check=False).returncode:
        pytest.skip("this file system has no immutable directories")
    sh(f"{raftfs} --unprotect {disk_path}/point && rmdir {disk_path}/point")


def test_the_first_endpoint_that_answers_is_used(store, mount_on, prefix):
    with socket.socket() as closed_port:
        closed_port.bind(("127.0.0.1", 0))  # not listening, so connections are refused
        mount = mount_on(None, source=f"http://127.0.0.1:{closed_port.getsockname()[1]},{store.leader().client_url}")
        write(mount.at("f"), b"value")
        assert read(mount.linearizable("f")) == b"value"


def test_the_wait_option_logs_the_wait_and_limits_it(raftfs, tmp_path, virtual_clock):
    with socket.socket() as closed_port:
        closed_port.bind(("127.0.0.1", 0))
        url = f"http://127.0.0.1:{closed_port.getsockname()[1]}"
        begun = virtual_clock.now()
        command = [raftfs, "-o", "wait=3000ms,timeout=30", url, tmp_path]
        done = subprocess.run(command, env=clocks.environment(virtual_clock, os.environ), capture_output=True, text=True, check=False)
    assert done.returncode == 1 and 3 <= virtual_clock.now() - begun < 30
    assert re.search(f"waiting for the store .*{url} event=mount.waiting_for_store\n.*cannot connect to the store: {url}: ", done.stderr), done.stderr
