# SPDX-License-Identifier: Apache-2.0
"""The recipes of sync.md work, and keep their files after a bad edit and in an outage."""

import re
import shutil

import machines as machines_module
import pages
import pytest
from walkthrough import install, refusal, succeeds, wait_for

SYNC = re.compile(r"^.*raftctl sync .*--once", re.MULTILINE)
SECRET = "Give a secret to one service"
ADDRESSES = machines_module.ADDRESSES | {"web1": "10.0.0.21", "web2": "10.0.0.22"}


def read_as(user, path):
    return f"setpriv --reuid={user} --regid=$(id -g {user}) --clear-groups cat {path}"


@pytest.mark.parametrize("machines", [ADDRESSES], indirect=True, ids=["hosts"])
def test_only_the_service_reads_its_secret(machines):
    a, web1, guide = machines["a"], machines["web1"], pages.Page(pages.find("sync.md"))
    install(machines, "a")
    a.run("raftctl init")
    for name in "web1", "web2":
        machines[name].run(f"ssh a raftctl invite {name} --mount-only --prefix /app | raftctl join")
    for block in guide.remaining:  # a unit cannot call the stand-in for systemctl
        block.code = block.code.replace("systemctl try-reload-or-restart shop", "true")
    guide.run(machines, until="Choose a mode")
    assert web1.run(read_as("www-data", "/etc/shop-secrets/password")) == "correct horse\n"
    assert "denied" in refusal(web1, read_as("daemon", "/etc/shop-secrets/password"))
    assert "denied" in refusal(a, read_as("www-data", "/mnt/raftfs/.linearizable/shop-secrets/password"))
    assert "denied" in refusal(machines["web2"], "raftctl get /shop-secrets/password")
    a.run("echo staple >shop-secrets/password\nraftctl publish shop-secrets /shop-secrets --chmod D700,F600")
    wait_for(web1, read_as("www-data", "/etc/shop-secrets/password | grep -x staple"))


def test_the_settings_of_the_man_page_are_valid(shell):
    settings = "".join(re.findall(r"^SYNC_\w+=.*\n", (pages.SOURCE / "doc/raftctl-sync.8").read_text(), re.MULTILINE))
    (shell.directory / "app.env").write_text(settings.replace("\\-", "-").replace("\\(aq", "'"))
    assert "--check=" in shell.run(f"raftctl sync-unit {shell.directory}/app.env --dry-run")


def decryption():
    """The page's sync of the encrypted secrets, without its unit. tests/packages/test_sync_unit.py runs it with the unit."""
    command = re.search(r"^raftctl sync /secrets .*?done'", pages.find("sync.md").read_text(), re.DOTALL | re.MULTILINE)[0]
    return f"{command} --once"


def test_the_page(page, machines):
    if not shutil.which("age"):
        pytest.skip("no age: run scripts/install-deps --quick-tests")
    host, sync = machines["a"], page("sync.md")
    sync.remaining = [block for block in sync.remaining if block.headings[-1] != SECRET]
    commands = [*(block.code[found.start() :] for block in sync.remaining if (found := SYNC.search(block.code))), decryption()]
    host.run("systemd-sysusers raftd.conf\nsystemctl start raftd\nmkdir -p /etc/raftfs")
    assert sync.run(host, until="Sync one file").endswith("default.conf\nshop.conf\n")
    assert sync.run(host, until="Encrypt secrets").endswith("\n50\n")
    assert host.run("cat etc/shop.conf") == "port 8080\n"
    assert sync.run(host).endswith("\nport 8080\nport 9090\n")
    assert host.run(f"{decryption()}\ncat /run/app-secrets/password").endswith("\ncorrect horse\n")
    assert host.run("stat -c '%a %U:%G' /run/app-secrets/password") == "640 root:daemon\n"

    files = "grep -r . etc/conf.d/* etc/shop.conf etc/overlay /run/app-secrets"
    before = host.run(files)
    host.run("raftctl put /sites/shop.conf bad\nraftctl rm -r /app/common\nraftctl put /secrets/password.age bad")
    for command in commands:
        assert not succeeds(host, command), command
    host.run("systemctl stop raftd\nETCDCTL_COMMAND_TIMEOUT=100ms ETCDCTL_DIAL_TIMEOUT=100ms")
    for command in commands:
        assert not succeeds(host, command), command
    assert host.run(files) == before
