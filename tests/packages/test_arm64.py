# SPDX-License-Identifier: Apache-2.0
"""The arm64 archive and the unit tests on Debian's arm64 kernel, in an emulated machine. qemu-user could not enforce seccomp."""

import contextlib
import re
import shutil
import socket
import subprocess
import time

import certificates
import h2c
import kv
import pytest
import roots
import servers
from waiting import PATIENCE_SECONDS, wait_until

pytestmark = pytest.mark.full

HOST_ADDRESS, GUEST_ADDRESS = "10.84.0.1", "10.84.0.2"
SHELL_PORT = 23
EMULATED_SECONDS = 15 * PATIENCE_SECONDS
# The tests of codecs, checksums and the WAL, where the architecture matters. Emulated, all unit tests would take 45 minutes.
UNIT_TESTS = ("test_codecs", "test_common", "test_packed", "test_peer_frame", "test_snapshot_frame", "test_wal_damage", "test_wal_log")
MODULES = ("virtio", "virtio_ring", "virtio_mmio", "failover", "net_failover", "virtio_net", "fuse")  # in the order of loading
INIT = f"""#!/bin/busybox sh
/bin/busybox --install -s /bin
export PATH={roots.PATH} HOME=/root
mkdir -p /dev /etc /mnt /proc /root /run /sys /usr/share
mount -t proc none /proc
mount -t sysfs none /sys
mount -t devtmpfs none /dev
ln -s /proc/self/fd /dev/fd
chmod 1777 /tmp
echo root:x:0:0::/root:/bin/sh >/etc/passwd
echo 127.0.0.1 localhost >/etc/hosts
hostname arm
for module in {" ".join(MODULES)}; do insmod /modules/$module.ko; done
ip link set lo up
ip addr add {GUEST_ADDRESS}/24 dev eth0
ip link set eth0 up
nc -ll -p {SHELL_PORT} -e /bin/sh &
wait
"""


class Guest(roots.Shell):
    name, address = "arm", GUEST_ADDRESS

    def attempt(self, script):
        with socket.create_connection((self.address, SHELL_PORT), EMULATED_SECONDS) as connection:
            connection.sendall(f"(set -e\n{script}\n) </dev/null 2>&1; printf '\\n%s' $?; exit\n".encode())
            output, _, status = connection.makefile(errors="replace").read().rpartition("\n")
        return int(status), output


def unit_tests():
    """scripts/stages archives builds them from the objects of the archive's programs."""
    return [roots.release_file("work/arm64/build") / name for name in UNIT_TESTS]


def make_initramfs(kernel, directory):
    tree = directory / "tree"
    for name in ("bin", "lib", "modules", "tests", "tmp"):
        (tree / name).mkdir(parents=True)
    shutil.copy(kernel / "bin/busybox", tree / "bin")
    for module in MODULES:
        shutil.copy(next(kernel.glob(f"lib/modules/*/kernel/**/{module}.ko")), tree / "modules")
    for library in roots.release_file("work/arm64/sysroot").glob("**/aarch64-linux-gnu/*.so.*"):  # cmocka is only a shared library
        shutil.copy(library, tree / "lib", follow_symlinks=False)
    for program in unit_tests():
        shutil.copy(program, tree / "tests")
    shutil.copy(roots.release_file("raftfs-*-linux-arm64.tar.gz"), tree / "tmp/raftfs.tar.gz")
    (tree / "init").write_text(INIT)
    (tree / "init").chmod(0o755)
    subprocess.run("find . | cpio --quiet -o -H newc >../initramfs", shell=True, cwd=tree, check=True)
    shutil.rmtree(tree)
    return directory / "initramfs"


@pytest.fixture(scope="module")
def guest(tmp_path_factory):
    """The tap device is in the network namespace of tests/isolate."""
    roots.release_file("work")
    roots.require("qemu-system-aarch64", "cpio")
    kernel, directory = roots.peer_root("linux-arm64"), tmp_path_factory.mktemp("guest")
    commands = f"tuntap add guest mode tap\naddr add {HOST_ADDRESS}/24 dev guest\nlink set guest up\n"
    subprocess.run(["ip", "-batch", "-"], input=commands, text=True, check=True)
    console = directory / "console.log"
    command = [
        *("qemu-system-aarch64", "-machine", "virt", "-cpu", "max,pauth-impdef=on,sve=off", "-m", "3G", "-nodefaults", "-display", "none"),
        *("-kernel", next(kernel.glob("boot/vmlinuz-*")), "-initrd", make_initramfs(kernel, directory), "-no-reboot"),
        *("-append", "console=ttyAMA0 quiet panic=-1 cryptomgr.notests", "-serial", f"file:{console}"),
        *("-netdev", "tap,id=net,ifname=guest,script=no,downscript=no", "-device", "virtio-net-device,netdev=net"),
    ]
    with subprocess.Popen(command, stdin=subprocess.DEVNULL, preexec_fn=servers.die_with_parent) as qemu:
        machine = Guest()

        def has_booted():
            assert qemu.poll() is None, console.read_text()
            return machine.run(f"date -s @{time.time():.0f}")

        try:
            wait_until(console.read_text, has_booted, EMULATED_SECONDS)
            yield machine
        finally:
            qemu.kill()


def hash_of(address, files, revision):
    """Returns a member's hash of its store at that revision."""
    settings = files / "etc/raftfs"
    tls = certificates.client_context(pair=certificates.Pair(settings / "root.pem", settings / "root.key"))
    with h2c.Channel(address, 2379, PATIENCE_SECONDS, tls=tls) as channel:
        return kv.hash_of(channel, revision)


def test_an_amd64_and_an_arm64_member_form_one_cluster(guest, tmp_path):
    assert re.search(r"^Features.* crc32 ", guest.run("cat /proc/cpuinfo"), re.MULTILINE)
    with contextlib.closing(roots.Root("amd", tmp_path)) as native:
        for machine in native, guest:
            machine.install()
            machine.start_services()
        native.run(f"raftctl init amd {HOST_ADDRESS}\nhead -c 300000 /dev/urandom >/tmp/bytes\ncp /tmp/bytes /mnt/raftfs/from-amd")
        guest.join(native)
        guest.run("cd /mnt/raftfs; mkdir dir; cp .linearizable/from-amd dir/copy; echo é >>dir/copy; mv dir from-arm; ln -s from-arm link")
        native.run("echo é >>/tmp/bytes; cmp /tmp/bytes /mnt/raftfs/.linearizable/link/copy")
        revision = int(guest.run("basename $(readlink /mnt/raftfs/.revisions/current)"))
        assert hash_of(GUEST_ADDRESS, native.files, revision) == hash_of(HOST_ADDRESS, native.files, revision)

        assert "event=sandbox." not in guest.run("cat /tmp/run.log")
        assert re.search(r"NoNewPrivs:\s+1\nSeccomp:\s+2", guest.run("for pid in $(pidof raftd); do cat /proc/$pid/status; done"))
        guest.run("raftctl snapshot save /tmp/backup; raftctl snapshot status /tmp/backup")
        guest.run("raftctl service stop raftd; raftctl check /var/lib/raftd")
    guest.run("kill $(pidof raftctl)")


def test_raftd_supports_the_64_kib_pages_of_red_hat(guest):
    """jemalloc aborts if the kernel's pages are larger than those that it was built for."""
    guest.install()
    assert "Page size: 65536\n" in guest.run("MALLOC_CONF=stats_print:true raftd --version")


def test_the_unit_tests_pass(guest):
    results = {program.name: guest.attempt(f"cd /tmp; /tests/{program.name}") for program in unit_tests()}
    assert {name: output[-2000:] for name, (status, output) in results.items() if status} == {}
