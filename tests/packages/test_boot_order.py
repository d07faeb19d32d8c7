# SPDX-License-Identifier: Apache-2.0
"""Whole Debian machines boot and shut down with units that depend on the mount of init and join, with and without a quorum."""

import re

import containers
import pages
import pytest

pytestmark = pytest.mark.full

UNITS = "/etc/systemd/system"
PLAIN_PATH_UNIT = "[Path]\nPathChanged=/mnt/raftfs/app/limit\n[Install]\nWantedBy=multi-user.target\n"
RELOAD_SERVICE = "[Unit]\nStartLimitIntervalSec=0\n[Service]\nType=oneshot\nExecStart=cp /mnt/raftfs/app/limit /run/limit\n"
APP_SERVICE = """[Unit]
RequiresMountsFor=/mnt/raftfs
[Service]
ExecStart=sh -c 'exec sleep infinity </mnt/raftfs/app/limit'
[Install]
WantedBy=multi-user.target
"""
ALLOWS_LOGINS = "systemctl is-active getty.target && systemctl is-active systemd-user-sessions"


@pytest.fixture
def machines(build, tmp_path):
    """The members a and b with a plain path unit, and the read-only host c with the one of the guide."""
    guide = (pages.GUIDE / "mount.md").read_text()
    shown = re.search(r"```ini\n(.*?)```", guide, re.DOTALL)[1]
    add_inotify = re.search(r"```console\n(echo RAFTFS_EXTRA_OPTIONS=inotify.*?)```", guide, re.DOTALL)[1]
    with containers.with_build("abc", build, tmp_path) as (a, b, c):
        a.run("raftctl init\nraftctl put /app/limit 1")
        b.run("raftctl join", stdin=a.run(f"raftctl invite b {b.address}"))
        assert "read-only" in c.run("raftctl join", stdin=a.run("raftctl invite c --mount-only"))
        for machine in a, b, c:
            machine.run(add_inotify)
            machine.run(f"cat >{UNITS}/app-reload.path", stdin=shown if machine is c else PLAIN_PATH_UNIT)
            machine.run(f"cat >{UNITS}/app-reload.service", stdin=RELOAD_SERVICE)
            machine.run(f"cat >{UNITS}/app.service", stdin=APP_SERVICE)
            machine.run("systemctl enable --now app-reload.path app.service")
        yield a, b, c


def assert_all_react(machines, limit):
    for machine in machines:
        machine.wait_for("systemctl is-active app-reload.path && systemctl is-active app && cat /mnt/raftfs/.linearizable/app/limit")
    machines[0].run(f"raftctl put /app/limit {limit}")
    for machine in machines:
        machine.wait_for(f"grep -x {limit} /run/limit")


def test_units_on_the_mount_hang_neither_a_boot_nor_a_shutdown(machines):
    a, b, c = machines
    assert_all_react(machines, 2)
    assert "Read-only file system" in c.attempt("touch /mnt/raftfs/new").stderr
    for limit, verb in enumerate(("reload", "restart"), 3):
        c.run(f"systemctl {verb} mnt-raftfs.mount")
        assert_all_react(machines, limit)
    pid = c.run("pgrep -x raftfs").strip()
    c.run(f"kill -KILL {pid}")
    c.wait_for(f"pgrep -x raftfs | grep -vx {pid}")
    assert_all_react(machines, 5)

    a.power_off()
    b.power_off()
    for _ in range(2):  # the first shutdown stops a mount that has lost its cluster, and the second one a mount that still waits
        c.shut_down()
        c.boot().wait_for(ALLOWS_LOGINS)
    a.boot().wait_for("systemctl is-active app")
    a.shut_down()
    a.boot().wait_for("systemctl is-active multi-user.target")
    assert a.attempt("systemctl is-active raftd").stdout == "activating\n"

    b.boot()
    assert_all_react(machines, 6)
    for machine in c, b:
        machine.shut_down()
        machine.boot()
    assert_all_react(machines, 7)
    for machine in machines:
        assert not re.findall(r".*(?:ordering cycle|timed out).*", machine.run("journalctl _PID=1"))
