# SPDX-License-Identifier: Apache-2.0
"""The commands of mount.md watch a directory, mount it by hand and from fstab, and read it without the cluster."""

from walkthrough import stored, wait_for


def test_the_page(page, machines):
    mount, a = page("mount.md"), machines["a"]
    a.run("systemd-sysusers raftd.conf\nraftctl init")
    mount.run(a, until="React to changes")
    assert mount.run(a, until="Mount a directory of the store") == "put app/limit\n"
    mount.run(a, until="Mount at boot")
    a.run("unset access\nrmdir /mnt/config")  # the reader may paste only the next block
    mount.run(a)
    assert "allow_other" in a.run("findmnt -no OPTIONS /mnt/config")
    a.run("echo 30 >/mnt/raftfs/app/limit")
    wait_for(a, "! grep . /mnt/config/.status/pending")
    assert a.run("umount /mnt/config\nsystemctl stop raftd\nmount /mnt/config\ncat /mnt/config/limit") == "30\n"
    a.run("systemctl start raftd\necho 40 >/mnt/config/limit")
    assert stored(a, "/app/limit") == "40"
