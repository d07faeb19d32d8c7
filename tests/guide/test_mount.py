# SPDX-License-Identifier: Apache-2.0
"""The commands of mount.md mount a prefix by hand and from fstab, watch it, and read it without the cluster."""


def test_the_page(page, mounted):
    mount = page("mount.md")
    mount.run(mounted, until="React to changes")
    assert "allow_other" in mounted.run("findmnt -no OPTIONS /mnt/config")
    assert mount.run(mounted, until="Keep reading while the cluster is down") == "put limit\n"
    mount.run(mounted)
    assert mounted.run("etcdctl get --print-value-only /app/limit").split() == ["40"]
