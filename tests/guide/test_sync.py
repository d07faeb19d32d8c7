# SPDX-License-Identifier: Apache-2.0
"""The recipes of sync.md work, and keep their files after a bad edit and in an outage. Its settings files are valid."""

import re
import shutil

import pages
import pytest
from walkthrough import succeeds

SYNC = re.compile(r"^.*raftctl sync ", re.MULTILINE)


def test_the_page(page, machines):
    if not shutil.which("age") or not shutil.which("envsubst"):
        pytest.skip("no age or envsubst: run scripts/install-deps --quick-tests")
    host, sync = machines["a"], page("sync.md")
    host.run("systemd-sysusers raftd.conf\nsystemctl start raftd")
    assert sync.run(host, until="Sync one file").endswith("default.conf\nshop.conf\n")
    output = sync.run(host, until="Distribute secrets")
    assert "\n50\n" in output and output.endswith("\nzone = east\n")
    assert host.run("cat etc/shop.conf") == "port 8080\n"
    assert sync.run(host, until="Notice local changes").endswith("\ncorrect horse\n")
    assert sync.run(host).endswith("\nport 8080\nport 9090\n")
    assert host.run("stat -c '%a %U:%G' /run/app-secrets/password") == "640 root:daemon\n"
    for settings in re.findall(r"```text\n(.*?)```", (pages.GUIDE / "sync.md").read_text(), re.DOTALL):
        assert "--check=" in host.run(f"cat > app.env <<'END'\n{settings}END\nraftctl sync-unit app.env --dry-run")

    files = "grep -r . etc/conf.d/* etc/shop.conf etc/private etc/overlay etc/filled /run/app-secrets"
    before = host.run(files)
    commands = [block.code[found.start() :] for block in pages.read_blocks(pages.find("sync.md")) if (found := SYNC.search(block.code))]
    host.run("raftctl put /sites/shop.conf bad\nraftctl rm -r /app/common\nraftctl put /secrets/password.age bad")
    for command in commands:
        if re.search("--check|--render", command):
            assert not succeeds(host, command), command
    host.run("systemctl stop raftd\nETCDCTL_COMMAND_TIMEOUT=100ms ETCDCTL_DIAL_TIMEOUT=100ms")
    for command in commands:
        assert not succeeds(host, command), command
    assert host.run(files) == before
