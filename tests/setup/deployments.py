# SPDX-License-Identifier: Apache-2.0
"""Sets up a cluster on machines, with or without systemd, and follows the renewal of its certificates."""

import re
import shlex

import clocks
import pytest
from waiting import wait_until
from walkthrough import install, wait_for

DAY = 86400
MOUNT_ONLY = "--mount-only --prefix /app"
WAKE = "touch /etc/raftfs/mount.pem"  # ends the agent's pause after a failure
POWER_OFF = "umount /mnt/raftfs\nfor unit in raftfs-renew raftfs-signer raftd; do systemctl stop $unit; done"
AS_USER = "setpriv --reuid={0} --regid={0} --clear-groups".format


class Calendar:
    """The wall clock of the services. Shells and mounts keep the real one, so skip less than the year by which certificates are backdated."""

    def __init__(self, clock):
        self._clock, self._ahead = clock, 0
        self.raftctl = shlex.join(["env", *(f"{name}={value}" for name, value in clock.add_to({}).items()), "raftctl"])

    def skip(self, seconds, *awake):
        self._ahead += seconds
        self._clock.set_wall_ahead(self._ahead)
        for machine in awake:
            machine.run(WAKE)


@pytest.fixture
def calendar(clock, monkeypatch):
    monkeypatch.setattr(clocks, "default", clock)
    return Calendar(clock)


def set_up(machines, raftctl="raftctl", **invited):
    """Creates a cluster on a with the key /app/limit, and joins each named machine with these arguments. Returns all their shells."""
    install(machines, ["a", *invited])
    machines["a"].run(f"{raftctl} init\nmkdir /mnt/raftfs/app\necho 10 >/mnt/raftfs/app/limit")
    for name, arguments in invited.items():
        machines[name].run(f"ssh a {raftctl} invite {name} {arguments} | {raftctl} join")
    return [machines[name] for name in ("a", *invited)]


def read(machine, path):
    return (machine.directory / "upper" / path.lstrip("/")).read_text()


def certificate(machine):
    return read(machine, "/etc/raftfs/mount.pem")


def renew_all(shells, trigger):
    before = [certificate(machine) for machine in shells]
    trigger()
    wait_until("every machine has a new certificate", lambda: all(certificate(machine) not in before for machine in shells))


def check_one_new_ca(shells, old):
    (bundle,) = {read(machine, "/etc/raftfs/ca.pem") for machine in shells}
    assert bundle.count("BEGIN") == 1
    assert bundle != old
    for machine in shells:
        machine.run("test ! -e /etc/raftd/ca-next.key\nopenssl verify -no_check_time -CAfile /etc/raftfs/ca.pem /etc/raft*/*.pem")
        machine.run("test ! -e /etc/raftd/ca.pem || grep -v '^# raftfs removed key' /etc/raftfs/ca.pem | cmp /etc/raftd/ca.pem")


def host_name(machine):
    return re.search(r"mount-(web-[0-9a-f]{8})$", machine.run("openssl x509 -in /etc/raftfs/mount.pem -noout -subject"))[1]


def remove_systemd(machines, names):
    install(machines, names)
    for name in names:
        machines[name].run("mount --bind /dev/null /usr/local/bin/systemctl")


def start(machine, prefix=""):
    """Starts raftctl run, with its process ID in $run. The log's name makes the fixture look for the sanitizers' reports."""
    log = shlex.quote(str(machine.directory / "raftctl-run.log"))
    machine.run(f"log={log}\n{prefix} env $GUIDE_SERVICE_ENVIRONMENT raftctl run >>$log 2>&1 &\nrun=$!")
    wait_for(machine, "raftctl service")
