# SPDX-License-Identifier: Apache-2.0
"""Follows the links between the operator's pages, which continue the cluster of production.md or that of manual-setup.md."""

import pages
from waiting import wait_until

ETCDCTL_ENVIRONMENT = "set -a; . /etc/raftfs/raftctl.env; set +a"


def repeat(name, heading, where):
    """Runs the blocks directly below a heading, where another page refers to them. With a Shell, they all run there."""
    page = pages.Page(pages.find(name))
    page.remaining = [block for block in page.remaining if block.headings[-1] == heading]
    assert page.remaining, f'{name} has no commands below "{heading}"'
    return page.run(where)


def install(machines, names):
    """Leaves the machines as the package raftd does, and reachable with ssh."""
    machines.serve_ssh(*names)
    for name in names:
        machines[name].run("systemd-sysusers raftd.conf")


def init_cluster(machines, production=None):
    """Sets up a, b and c as production.md does, with the key /app/limit. In the shell of a, etcdctl needs no options."""
    install(machines, "abc")
    return (production or pages.Page(pages.GUIDE / "production.md")).run(machines, until="Monitoring")


def succeeds(machine, command):
    return machine.run(f"if {{ {command}; }} >/dev/null 2>&1; then echo yes; fi") == "yes\n"


def refusal(machine, command, status=1):
    """Runs a command that must fail with this status, and returns its output."""
    output, _, found = machine.run(f"{command} || echo status=$?").rpartition("status=")
    assert found == f"{status}\n", output + found
    return output


def wait_for(machine, command):
    wait_until(command, lambda: succeeds(machine, command))


def on_first_member(machine, commands):
    """Runs etcdctl commands on the first endpoint of the machine's raftctl.env or, without that file, of its shell."""
    variables = f"[ ! -e /etc/raftfs/raftctl.env ] || {{ {ETCDCTL_ENVIRONMENT}; }}; ETCDCTL_ENDPOINTS=${{ETCDCTL_ENDPOINTS%%,*}}"
    return machine.run(f"({variables}; {commands} 2>/dev/null)")


def voters(machine):
    """Returns the names of the voting members, as one member lists them after a linearizable read."""
    lines = on_first_member(machine, "etcdctl get / && etcdctl member list").splitlines()
    return sorted(line.split(", ")[2] for line in lines if line.endswith(", false"))


def stored(machine, key):
    return on_first_member(machine, f"etcdctl get --print-value-only {key}").strip()
