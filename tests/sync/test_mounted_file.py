# SPDX-License-Identifier: Apache-2.0
"""A file that is a mount point, as /etc/hosts is in a container."""

from conftest import mounted, needs_mounts, once, refusal
from syncing import fill


@needs_mounts
def test_the_advice_for_a_mounted_file_works(node, publish, tmp_path, mounts):
    hosts, outside = fill(tmp_path / "etc", {"hosts": ""}) / "hosts", fill(tmp_path / "outside", {"hosts": "runtime"}) / "hosts"
    mounts.enter_context(mounted("--bind", outside, hosts))
    publish({"hosts": "1"})
    assert "or sync to another file and copy that in --reload" in refusal(node, hosts, "--force", path="/app/hosts")
    assert hosts.read_text() == "runtime"
    for text in "12":
        publish({"hosts": text})
        once(node, hosts.with_name("hosts.synced"), f'--reload=cp "$RAFTFS_FILE" {hosts}', path="/app/hosts")
        assert hosts.read_text() == outside.read_text() == text
