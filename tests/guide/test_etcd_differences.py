# SPDX-License-Identifier: Apache-2.0
"""The commands of etcd-differences.md leave keys that other etcd clients can parse."""

KEYS = "etcdctl get --prefix --keys-only"


def test_the_page(page, mounted):
    assert page("etcd-differences.md").run(mounted).split()[:4:2] == ["4", "5"]
    assert mounted.run(f"{KEYS} /settings").split() == ["/settings/", "/settings/exact", "/settings/with-newline"]
    assert mounted.run(f"{KEYS} /skydns").split() == ["/skydns/com/example/www"]
    assert mounted.run("ls /mnt/raftfs/.linearizable/skydns/com/example") == "www\n"


def test_publish_creates_markers_only_for_empty_directories(mounted):
    mounted.run("umask 022\nmkdir -p zone/full zone/empty\necho {} > zone/full/www\nraftctl publish zone /zone")
    assert mounted.run(f"{KEYS} /zone").split() == ["/zone/empty/", "/zone/full/www"]
