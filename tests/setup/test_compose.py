# SPDX-License-Identifier: Apache-2.0
"""The commands at the top of compose.yaml form a secure cluster. Namespaces with the file's restrictions stand in for Docker."""

import re
import shlex

import pages
import pytest
from waiting import wait_until
from walkthrough import install, refusal, wait_for

pytestmark = pytest.mark.full

FILE = pages.SOURCE / "examples/container/compose.yaml"
CONTAINER = """set -e
mkdir -p {directories}
{mounts}
for path in / /etc /mnt /srv /var/lib; do mount -o remount,bind,ro $path; done
mount -t tmpfs -o mode=755 none /dev
mknod -m 666 /dev/null c 1 3
exec {confine} env $GUIDE_SERVICE_ENVIRONMENT {command}
"""
EXEC = """#!/bin/sh
exec nsenter --target $(cat /run/container.pid) --mount --pid {confine} "$@"
"""


def start(machine, service):
    """Starts the container, and creates the program `inside`, which runs a command there."""
    assert (service["user"], service["cap_drop"], service["read_only"]) == ("root", ["ALL"], True)
    confine = "setpriv --no-new-privs --bounding-set=-all" + "".join(f",+{name.lower()}" for name in service["cap_add"])
    volumes, temporary = dict(item.split(":") for item in service["volumes"]), dict(item.split(":") for item in service["tmpfs"])
    mounts = [f"mount --bind {name} {path}" for name, path in volumes.items()]
    mounts += [f"mount -t tmpfs -o {options} none {path}" for path, options in temporary.items()]
    directories = " ".join([*volumes, *volumes.values(), *temporary])
    script = CONTAINER.format(directories=directories, mounts="\n".join(mounts), confine=confine, command=shlex.join(service["command"]))
    machine.run(f"install -d -o raftd -g raftd -m 700 {next(name for name, path in volumes.items() if path == '/var/lib/raftd')}")
    machine.run(f"printf %s {shlex.quote(EXEC.format(confine=confine))} >/usr/local/bin/inside\nchmod +x /usr/local/bin/inside")
    machine.run(f"unshare --mount --pid --fork --mount-proc sh -c {shlex.quote(script)} >>../raftctl-run.log 2>&1 &\ncontainer=$!")
    wait_for(machine, f"pgrep -P $container >/run/container.pid && inside {shlex.join(service['healthcheck']['test'][1:])}")


def test_the_commands_form_a_cluster_that_survives_new_containers(machines):
    yaml = pytest.importorskip("yaml", reason="no python3-yaml (scripts/install-deps --full-tests)")
    services, a = yaml.safe_load(FILE.read_text())["services"], machines["a"]
    install(machines, services)
    for name, service in services.items():
        machines[name].run("printf '10.0.0.1 a\\n10.0.0.2 b\\n10.0.0.3 c\\n127.0.0.1 localhost\\n' >hosts\nmount --bind hosts /etc/hosts")
        start(machines[name], service)
    commands = "\n".join(re.findall(r"^# +(docker compose exec .*)", FILE.read_text(), re.M))
    output = a.run(re.sub(r"docker compose exec (?:-T )?(\w)", r"ssh \1 inside", commands))
    assert "c is one of 3 voting members" in output and "is not mounted: " in output
    a.run("inside raftctl put /limit 10")
    # raftctl reconnects until its timeout, which is long on these machines.
    stranger = "ETCDCTL_COMMAND_TIMEOUT=200ms raftctl get /limit --endpoints https://a:2379 --cacert a-client/ca.pem"
    wait_until("the member requires a certificate", lambda: "--cert FILE" in refusal(a, stranger))

    a.run("inside sh -c 'sleep infinity &'")
    wait_for(a, "orphan=$(pgrep -x sleep) && kill $orphan")
    wait_for(a, "[ ! -e /proc/$orphan ]")

    for name in services:
        machines[name].run("kill $(cat /run/container.pid)\nwait $container")
    for name, service in services.items():
        start(machines[name], service)
    wait_for(machines["c"], "inside raftctl get /limit | grep -x 10 && inside raftctl status")
