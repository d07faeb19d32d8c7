# SPDX-License-Identifier: Apache-2.0
"""Runs the blocks of a page as the users alice and bob. Their first line is "# On MACHINE: as USER"."""

import dataclasses
import re
import shlex

import clocks
from walkthrough import init_cluster

USERS = {"alice": 2001, "bob": 2002}


def as_user(name, code):
    """Returns a command for root's shell. The user's programs run on the members' clock."""
    variables = shlex.join(f"{key}={value}" for key, value in clocks.environment(None, {}).items())
    login = f"setpriv --reuid={name} --regid={name} --init-groups env HOME=/srv/{name} USER={name} {variables}"
    return f"{login} bash -e <<'END_OF_BLOCK'\ncd\n. ~/.profile\n{code}\nEND_OF_BLOCK"


def with_users(page):
    for index, block in enumerate(page.remaining):
        first_line = block.code.partition("\n")[0]
        if found := re.fullmatch(r"# On \w+: as (\w+)", first_line):
            page.remaining[index] = dataclasses.replace(block, code=f"{first_line}\n{as_user(found[1], block.code)}")
    return page


def init_team(machines, several_people):
    init_cluster(machines)
    add_team(machines, several_people)


def add_team(machines, several_people):
    """Adds the users, and runs the page. Both users then have the page's settings on the machine a."""
    for machine in "abc":
        for name, uid in USERS.items():
            machines[machine].run(f"useradd --no-log-init --uid {uid} --user-group --home-dir /srv/{name} {name}")
            machines[machine].run(f"install -d -o {name} /srv/{name}\ninstall -o {name} -m 644 /dev/null /srv/{name}/.profile")
    with_users(several_people).run(machines)
    machines["a"].run("echo umask 002 >>/srv/alice/.profile\ncp /srv/alice/.profile /srv/bob/.profile")
