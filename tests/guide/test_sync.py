# SPDX-License-Identifier: Apache-2.0
"""The recipes of sync.md work, and its settings files are valid."""

import re
import shutil

import pages
import pytest


def test_the_page(page, machines):
    if not shutil.which("age") or not shutil.which("envsubst"):
        pytest.skip("no age or envsubst: run scripts/install-deps --quick-tests")
    host, sync = machines["a"], page("sync.md")
    host.run("systemd-sysusers raftd.conf\nsystemctl start raftd")
    assert sync.run(host, until="Sync one file").endswith("default.conf\nshop.conf\n")
    output = sync.run(host, until="Distribute secrets")
    assert "\n50\n" in output and output.endswith("\nzone = east\n")
    assert host.run("cat etc/shop.conf") == "port 8080\n"
    assert sync.run(host).endswith("\ncorrect horse\n")
    assert host.run("stat -c '%a %U:%G' /run/app-secrets/password") == "640 root:daemon\n"
    for settings in re.findall(r"```text\n(.*?)```", (pages.GUIDE / "sync.md").read_text(), re.DOTALL):
        assert "--check=" in host.run(f"cat > app.env <<'END'\n{settings}END\nraftctl sync-unit app.env --dry-run")
