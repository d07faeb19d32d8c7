# SPDX-License-Identifier: Apache-2.0
"""Follows the links between the operator's pages, which all continue the cluster of production.md."""

import pages
from waiting import wait_until


def repeat(name, heading, where):
    """Runs the blocks directly below a heading, where another page refers to them. With a Shell, they all run there."""
    page = pages.Page(pages.GUIDE / name)
    page.remaining = [block for block in page.remaining if block.headings[-1] == heading]
    assert page.remaining, f'{name} has no commands below "{heading}"'
    return page.run(where)


def install_certificate(machine):
    repeat("security.md", "Install a member's certificate", machine)


def set_up(production, security, machines):
    """Starts three members with TLS and users."""
    production.run(machines, until="Create certificates")
    security.run(machines, until="Users and roles")
    production.run(machines, until="Finish")
    security.run(machines, until="Mounts")


def succeeds(machine, command):
    return machine.run(f"if {{ {command}; }} >/dev/null 2>&1; then echo yes; fi") == "yes\n"


def wait_for(machine, command):
    wait_until(command, lambda: succeeds(machine, command))


def voters(machines):
    """Returns the names of the voting members, as the member a lists them after a linearizable read."""
    lines = machines["admin"].run("(export ETCDCTL_ENDPOINTS=https://10.0.0.1:2379; etcdctl get / && etcdctl member list)").splitlines()
    return sorted(line.split(", ")[2] for line in lines if line.endswith(", false"))


def stored(machines, key):
    return machines["admin"].run(f"etcdctl get --print-value-only {key} 2>/dev/null").strip()
