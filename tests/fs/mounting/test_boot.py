# SPDX-License-Identifier: Apache-2.0
"""Boot and shutdown with the installed units, under a real systemd that runs as PID 1 in its own namespaces."""

import contextlib
import os
import pathlib
import shutil
import subprocess
import tempfile

import kv
import pytest
import servers
from conftest import PATIENT, SHELL_SECONDS, wait_until

ETC = pathlib.Path(__file__).resolve().parents[3] / "etc"
SYSTEMD = "/lib/systemd/systemd"
CGROUPS = pathlib.Path("/sys/fs/cgroup")
TARGETS = "sysinit basic network-online network remote-fs-pre local-fs shutdown umount".split()
UNITS = {
    "remote-fs.target": "[Unit]\nDefaultDependencies=no\nWants=mnt-raftfs.mount\nAfter=remote-fs-pre.target",
    "machine.target": "[Unit]\nWants=raftd.service remote-fs.target app.service",
    "end.target": "[Unit]\nDefaultDependencies=no\nRequires=shutdown.target umount.target\nAfter=shutdown.target umount.target",
    # Writes to the mount during shutdown.
    "app.service": "[Unit]\nRequiresMountsFor=/mnt/raftfs\n[Service]\nType=oneshot\nRemainAfterExit=yes\nExecStart=cat /mnt/raftfs/app/f\n"
    "ExecStop=sh -c 'sleep 0.5; echo bye > /mnt/raftfs/app/f'",
}
PATH_UNITS = {
    "paths.target": "[Unit]\nDefaultDependencies=no\nWants=app.path",
    "basic.target": "[Unit]\nDefaultDependencies=no\nWants=paths.target\nAfter=paths.target",
    "machine.target": UNITS["machine.target"] + " basic.target",
    "app.path": "[Path]\nPathChanged=/mnt/raftfs/app/f",
}
# The machine shares the rest of the host's system, and cannot change it. It sees only its own control groups.
BOOT = """set -e
mount -t tmpfs none /run
mkdir -p /run/systemd/system /run/sbin
sed 's|@bindir@|{bin}|' {etc}/mount.raftfs.in > /run/sbin/mount.raftfs
chmod 755 /run/sbin/mount.raftfs
mount -t overlay none -o lowerdir=/run/sbin:/usr/sbin /usr/sbin
mount -t tmpfs none /mnt
mkdir /mnt/raftfs
umount -R /sys/fs/cgroup
{cgroups}
export container=test SYSTEMD_UNIT_PATH={units} SYSTEMD_GENERATOR_PATH=/none SYSTEMD_ENVIRONMENT_GENERATOR_PATH=/none
exec {systemd} --system --unit=machine.target --log-target=console --show-status=no
"""
CGROUPS_V1 = """mount -t tmpfs none /sys/fs/cgroup
mkdir /sys/fs/cgroup/systemd
mount -t cgroup -o none,name=systemd none /sys/fs/cgroup/systemd
head -n 1 /proc/cgroups > /run/cgroups
mount --bind /run/cgroups /proc/cgroups
export SYSTEMD_PROC_CMDLINE='systemd.unified_cgroup_hierarchy=0 systemd.legacy_systemd_cgroup_controller=1'"""
CGROUPS_V2 = "mount -t cgroup2 none /sys/fs/cgroup"


class Machine:
    """A systemd instance that shares the test's network namespace."""

    def __init__(self, script, log_path):
        parent = CGROUPS / "systemd" if (CGROUPS / "systemd").is_dir() else CGROUPS
        self._cgroup = pathlib.Path(tempfile.mkdtemp(prefix="raftfs-test-", dir=parent))  # pids repeat across namespaces
        self._log_path = log_path
        words = ["unshare", "--fork", "--kill-child", "--pid", "--mount", "--mount-proc", "--cgroup", "sh", "-c", script]
        try:
            with open(log_path, "wb") as log:
                self._process = subprocess.Popen(words, stdout=log, stderr=log, preexec_fn=self._enter)
        except subprocess.SubprocessError as error:
            self._cgroup.rmdir()
            raise OSError(f"no control group: {error}") from error

    def _enter(self):
        servers.die_with_parent()
        (self._cgroup / "cgroup.procs").write_text(str(os.getpid()))

    def pid(self):
        """Returns the pid of systemd, or None if systemd is not running yet."""
        children = pathlib.Path(f"/proc/{self._process.pid}/task/{self._process.pid}/children").read_text().split()
        return children[0] if children and os.path.basename(os.readlink(f"/proc/{children[0]}/exe")) == "systemd" else None

    def has_exited(self):
        return self._process.poll() is not None

    def log(self):
        return self._log_path.read_text(errors="replace")

    def at(self, path):
        return f"/proc/{self.pid()}/root{path}"

    def run(self, *words):
        command = ["nsenter", "-t", self.pid(), "--pid", "--mount", *words]
        return subprocess.run(command, capture_output=True, text=True, timeout=SHELL_SECONDS, check=False).stdout

    def close(self):
        self._process.kill()
        self._process.wait()
        for directory, _, _ in os.walk(self._cgroup, topdown=False):
            wait_until("its processes are gone", lambda at=directory: os.rmdir(at) or True)


def install(units, raftd, node):
    """Installs the project's units, without the settings that only harden raftd, which some containers do not support."""
    units.mkdir()
    for name in TARGETS:
        (units / f"{name}.target").write_text("[Unit]\nDefaultDependencies=no\n")
    for name, text in UNITS.items():
        (units / name).write_text(text + "\n")
    service = (ETC / "raftd.service.in").read_text().split("\n# raftd gives up")[0].replace("@bindir@/raftd", " ".join(node.command()))
    ours = [line for line in service.splitlines() if not line.startswith(("User=", "StateDirectory", "Environment"))]
    (units / "raftd.service").write_text("\n".join(ours))
    shutil.copy(ETC / "raftd-ready.target", units)
    mount = (ETC / "mnt-raftfs.mount").read_text().replace("\nOptions=", f"\nOptions={PATIENT},")
    (units / "mnt-raftfs.mount").write_text(mount.replace("http://127.0.0.1:2379", node.client_url))


@pytest.fixture
def boot(raftfs, raftd, tmp_path):
    machines = []
    if os.geteuid() != 0 or not os.access(SYSTEMD, os.X_OK):
        pytest.skip("no machine can begin here: that needs root and systemd")
    if "RAFTFS_PID_NAMESPACE" not in os.environ:
        pytest.skip("needs the namespaces of tests/isolate")

    def boot(node, units=None):
        install(tmp_path / "units", raftd, node)
        for name, text in (units or {}).items():
            (tmp_path / "units" / name).write_text(text + "\n")
        script = BOOT.format(
            bin=os.path.dirname(raftfs),
            etc=ETC,
            cgroups=CGROUPS_V1 if (CGROUPS / "systemd").is_dir() else CGROUPS_V2,
            units=tmp_path / "units",
            systemd=SYSTEMD,
        )
        try:
            machines.append(Machine(script, tmp_path / "machine.log"))
        except OSError as error:
            pytest.skip(f"no machine can begin here: {error}")
        wait_until("it begins", lambda: machines[0].has_exited() or machines[0].pid() and machines[0].run("systemctl", "is-system-running"))
        assert not machines[0].has_exited(), f"the machine exited while it booted:\n{machines[0].log()}"
        return machines[0]

    yield boot
    for machine in machines:
        machine.close()


@pytest.mark.parametrize("units", [{}, PATH_UNITS], ids=["service", "path-unit"])
def test_the_mount_starts_without_a_quorum_and_works_during_shutdown(boot, raftd, tmp_path, units):
    """raftd.service becomes ready only with a quorum. At shutdown, the member keeps running until the mount has stopped."""
    with servers.Cluster(raftd, 2, tmp_path) as cluster:
        with cluster[0].channel() as channel:
            kv.put(channel, b"/app/f", b"value")
        cluster[1].wait_ready()
        cluster.stop()
        machine = boot(cluster[0], units)
        wait_until("the mount is there", lambda: pathlib.Path(machine.at("/mnt/raftfs/app/f")).read_bytes() == b"value")
        assert "raftd.service" in machine.run("systemctl", "list-jobs"), "it waits for the other member"
        wait_until("the boot ends", lambda: "active" in machine.run("systemctl", "is-active", "machine.target").split())
        cluster[1].start()
        wait_until("there is a quorum", lambda: "active" in machine.run("systemctl", "is-active", "raftd-ready.target").split())
        wait_until("the application runs", lambda: "active" in machine.run("systemctl", "is-active", "app.service").split())
        machine.run("systemctl", "start", "end.target")
        machine.close()
        cluster[0].start()
        with cluster[1].channel() as channel:
            assert kv.get(channel, b"/app/f") == b"bye\n"


@pytest.mark.full
def test_a_killed_mount_returns_and_a_busy_one_stops(boot, raftd, tmp_path):
    with servers.Cluster(raftd, 1, tmp_path) as cluster:
        with cluster[0].channel() as channel:
            kv.put(channel, b"/app/f", b"value")
        cluster.stop()
        machine = boot(cluster[0])
        file = pathlib.Path(machine.at("/mnt/raftfs/app/f"))

        def running():
            return "active" in machine.run("systemctl", "is-active", "app.service").split() and machine.run("pgrep", "-x", "raftfs").split()

        (pid,) = wait_until("the application runs", running)
        with contextlib.suppress(OSError), file.open("rb"):  # close fails on a dead mount
            machine.run("sh", "-c", f"kill -KILL {pid}")
            wait_until(machine.log, lambda: running() not in (False, [], [pid]) and file.read_bytes())
        assert running() != [pid]
        with contextlib.suppress(OSError), file.open("rb"):
            machine.run("systemctl", "stop", "mnt-raftfs.mount")
            wait_until("raftfs exits", lambda: not machine.run("pgrep", "-x", "raftfs"))
        assert not file.exists()


def automount_units(source, directory):
    """Returns the units of a machine that mounts only on demand, as systemd generates them from fstab."""
    options = f"_netdev,nofail,allow_other,inotify,{PATIENT},x-systemd.automount,x-systemd.after=raftd-ready.target"
    directory.mkdir()
    (directory / "fstab").write_text(f"{source} /mnt/raftfs raftfs {options} 0 0\n")
    environment = {"SYSTEMD_FSTAB": directory / "fstab", "SYSTEMD_PROC_CMDLINE": "", "SYSTEMD_LOG_TARGET": "console"}
    subprocess.run(["/lib/systemd/system-generators/systemd-fstab-generator", *[directory] * 3], env=environment, check=True)
    units = {file.name: file.read_text() for file in directory.glob("mnt-raftfs.*")}
    return units | {"machine.target": "[Unit]\nWants=raftd.service mnt-raftfs.automount"}


@pytest.mark.full
@pytest.mark.parametrize("has_quorum", [True, False], ids=["quorum", "no-quorum"])
def test_an_automount_serves_the_first_access_and_stops_at_shutdown(boot, raftd, tmp_path, has_quorum):
    if not os.path.exists("/dev/autofs"):
        pytest.skip("no /dev/autofs")
    with servers.Cluster(raftd, 1 if has_quorum else 2, tmp_path) as cluster:
        with cluster[0].channel() as channel:
            kv.put(channel, b"/app/f", b"value")
        cluster.stop()
        machine = boot(cluster[0], automount_units(cluster[0].client_url, tmp_path / "generated"))
        wait_until(machine.log, lambda: machine.run("systemctl", "is-active", "mnt-raftfs.automount") == "active\n")
        assert not machine.run("pgrep", "-x", "raftfs")
        assert machine.run("cat", "/mnt/raftfs/app/f") == "value", machine.log()
        machine.run("systemctl", "stop", "mnt-raftfs.mount")
        wait_until("raftfs exits", lambda: not machine.run("pgrep", "-x", "raftfs"))
        assert machine.run("cat", "/mnt/raftfs/app/f") == "value", machine.log()
        (pid,) = machine.run("pgrep", "-x", "raftfs").split()
        machine.run("kill", "-KILL", pid)
        wait_until(machine.log, lambda: machine.run("pgrep", "-x", "raftfs").split() not in ([], [pid]))
        wait_until(machine.log, lambda: machine.run("cat", "/mnt/raftfs/app/f") == "value")
        machine.run("systemctl", "start", "end.target")
        wait_until(machine.log, lambda: not machine.run("pgrep", "-x", "raftd|raftfs"))
        assert "/mnt/raftfs" not in machine.run("cat", "/proc/mounts")
