# SPDX-License-Identifier: Apache-2.0
"""Machines on which the guide's commands run unchanged. Needs root.

A machine is a root shell in its own network, mount, PID and UTS namespaces, with raftfs installed in /usr/local. Its /etc and /sbin are
overlays, and the directories in PRIVATE start empty, so its commands change nothing outside the test. bin/ has stand-ins for systemctl,
ssh and scp.
"""

import os
import pathlib
import select
import shlex
import shutil

import clocks
import mounts
import network
import pages
import programs
import pytest
import raftctl
import servers

ADDRESSES = {"a": "10.0.0.1", "b": "10.0.0.2", "c": "10.0.0.3", "d": "10.0.0.4", "admin": "10.0.0.10"}
PRIVATE = ("/usr/local", "/var/lib", "/var/backups", "/mnt", "/srv", "/run")
UNSHARE = ("unshare", "--mount", "--propagation=private", "--uts", "--pid", "--fork", "--kill-child", "--mount-proc")
SETUP = """
echo {name} >/proc/sys/kernel/hostname
ip address flush dev eth0
ip address add {address}/24 dev eth0
cd {directory}
[ -d upper ] && is_new= || is_new=yes
sbin=$(realpath /sbin) etc={source}/etc
mkdir -p usr/local/bin usr/local/lib/systemd/system usr/local/lib/sysusers.d {{upper,work}}{{/etc,"$sbin"}} $(printf '.%s ' {private})
for program in {programs}; do
    [ ! "$is_new" ] || : >"usr/local/bin/${{program##*/}}"
    mount --bind -o ro "$program" "usr/local/bin/${{program##*/}}"
done
for lower in /etc "$sbin"; do
    mount -t overlay -o "lowerdir=$lower,upperdir=upper$lower,workdir=work$lower" overlay "$lower"
done
if [ "$is_new" ]; then
    for unit in raftd raftfs-members raftfs-renew raftfs-signer; do
        sed 's|@bindir@|/usr/local/bin|' "$etc/$unit.service.in" >usr/local/lib/systemd/system/$unit.service
    done
    sed 's|@bindir@|/usr/local/bin|' "$etc/raftfs-sync.service.in" >usr/local/lib/systemd/system/raftfs-sync@.service
    cp "$etc/mnt-raftfs.mount" usr/local/lib/systemd/system/
    cp "$etc/sysusers.d/raftd.conf" usr/local/lib/sysusers.d/
    sed 's|@bindir@|/usr/local/bin|' "$etc/mount.raftfs.in" >/sbin/mount.raftfs
    chmod 755 /sbin/mount.raftfs
    rm -rf /etc/raftd /etc/raftfs /etc/default/raftd /etc/default/raftd.limits /etc/systemd/system/{{raftd,mnt-raftfs}}.*
fi
for private in {private}; do
    mount -n --rbind ".$private" "$private"
done
cd
"""


def environment(path):
    """Returns the variables of a shell. The clients' timeouts are long, because a busy machine is no failure."""
    timeout = f"{servers.PATIENCE_SECONDS}s"
    kept = {name: value for name, value in os.environ.items() if not name.startswith(("ETCD_", "ETCDCTL_", "XDG_"))}
    direct = {name: value for name, value in kept.items() if not name.lower().endswith("_proxy")}
    return direct | {"PATH": path, "LC_ALL": "C.UTF-8", "ETCDCTL_COMMAND_TIMEOUT": timeout, "ETCDCTL_DIAL_TIMEOUT": timeout}


def require():
    """Skips the test if machines cannot run here."""
    if reason := network.why_not() or mounts.why_not():
        pytest.skip(reason)
    if "overlay" not in pathlib.Path("/proc/filesystems").read_text():
        pytest.skip("the guide's machines need overlayfs")


def link_programs(directory):
    """Returns the paths of raftd, raftfs, raftctl and etcdctl, as links in one directory."""
    found = {"raftd": servers.find_raftd(), "raftfs": mounts.find_raftfs(), "raftctl": raftctl.find(), "etcdctl": programs.any_etcdctl()}
    (directory / "bin").mkdir()
    for name, path in found.items():
        (directory / "bin" / name).symlink_to(path or pytest.skip(f"no {name}: build it first"))
    return [directory / "bin" / name for name in found]


class Machines(dict):
    """Maps the names in `addresses` to shells. A machine starts when it is first used. `installed` are the paths to install.

    `addresses` and `service_environment` apply to the machines that start later.
    """

    def __init__(self, directory, installed, addresses=ADDRESSES):
        self.addresses = dict(addresses)
        self.service_environment = clocks.environment(None, {})
        self._directory = directory
        self._programs = [*installed, *(pages.SOURCE / "tests/peers/bin").iterdir()]
        self._network = network.Network(len(addresses))
        self.hosts = dict(zip(addresses, self._network.hosts, strict=True))
        for name in addresses:
            (directory / name / "home").mkdir(parents=True)

    def __missing__(self, name):
        directory = self._directory / name
        variables = environment("/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin") | {
            "HOME": str(directory / "home"),
            "GUIDE_MACHINES": str(self._directory),
            "GUIDE_SERVICE_ENVIRONMENT": "\n".join(f"{key}={value}" for key, value in self.service_environment.items()),
        }

        def before_exec():
            servers.die_with_parent()
            self.hosts[name].enter()

        self[name] = shell = pages.Shell(directory, directory, variables, UNSHARE, before_exec)
        paths = {"directory": [directory], "source": [pages.SOURCE], "programs": self._programs, "private": PRIVATE}
        words = {key: shlex.join(map(str, value)) for key, value in paths.items()}
        shell.run(SETUP.format(name=name, address=self.addresses[name], **words))
        return shell

    def power_off(self, name):
        """Kills the machine's processes, and waits until they are gone. Its next use starts it with its files, and without services."""
        shell = self.pop(name)
        first = os.pidfd_open(int(pathlib.Path(f"/proc/{shell.pid}/task/{shell.pid}/children").read_text()))
        shell.close()
        select.select([first], [], [])  # the first process of a PID namespace ends last
        os.close(first)
        shutil.rmtree(shell.directory / "run")

    def serve_ssh(self, *names):
        """Starts the machines, and lets the others run commands on them with ssh."""
        for name in names:
            self[name].run("ssh --serve")

    def close(self):
        for shell in self.values():
            shell.close()
        self._network.close()
        for log in self._directory.glob("*/raft*.log"):
            found = servers.FINDING.search(log.read_text(errors="replace"))
            assert not found, f"{log}: {found[0]}"
