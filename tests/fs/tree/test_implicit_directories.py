# SPDX-License-Identifier: Apache-2.0
"""Directories that etcd clients or raftctl have made, which have neither a marker nor a stamp, while a shell is inside."""

import contextlib
import os

import gateway
import pytest
import raftctl
from conftest import Keys, sh, wait_until, write
from tree.descriptors import waiting_shell

UNAVAILABLE = 14  # a gRPC code
VIEWS = ["", ".linearizable"]
CHANGES = {
    "mv": "mv app/old app/new",
    "rsync": "rsync -r --delete {source}/ app/",
    "publish": "{raftctl} publish {source} {prefix}app --max-delete=1 --chmod=D700",
    "publish twice": "{raftctl} publish {source} {prefix}app --max-delete=1 --chmod=D700; echo 2 >{source}/new; {raftctl} publish {source} {prefix}app --message=why",
}


@pytest.mark.parametrize("view", VIEWS)
@pytest.mark.parametrize("change", CHANGES)
def test_the_first_change_does_not_replace_it(store, two, keys, prefix, tmp_path, view, change):
    here, there = two
    write(tmp_path / "new", b"1")
    keys.put(b"app/old", b"1")
    wait_until("both mounts have it", lambda: all(os.path.exists(mount.at("app/old")) for mount in two))
    script = CHANGES[change].format(source=tmp_path, raftctl=f"ETCDCTL_ENDPOINTS={store.leader().client_url} {raftctl.find()}", prefix=prefix)
    with waiting_shell('ls >/dev/null; pause; [ "$(ls)" = new ]; cat new; echo 1 >mine', here.at(view, "app")) as shell:
        sh(f"set -e; {script}", cwd=there.path)
        wait_until("the change arrives", lambda: os.listdir(here.at("app")) == ["new"])
    assert shell.returncode == 0 and keys.get(b"app/mine") == b"1\n", shell.errors


@pytest.mark.parametrize("replace", ["mv app app.old; mkdir app", "mv app app.old; mv app.new app"], ids=["mkdir", "mv"])
def test_a_mount_without_a_watch_notices_its_replacement_after_further_changes(store, mount_on, keys, replace):
    keys.put_all([b"app/old", b"app.new/new"])
    with gateway.Gateway(store.leader().client_port) as proxy, proxy.refusing("Watch/Watch", UNAVAILABLE, "no watch"):
        here, there = mount_on(store.leader(), source=proxy.url), mount_on(store.leader())
        with waiting_shell("pause; echo 1 >mine", here.at("app")) as shell:
            sh(f"set -e; {replace}; touch app/a app/b; rm app/a", cwd=there.path)
        here.close()
    assert "Stale file handle" in shell.errors and keys.get(b"app/mine") is None


def test_a_shell_inside_sees_the_keys_that_replace_all_others(mount, keys):
    keys.put_all([b"app/a", b"app/b"])
    wait_until("the mount has it", lambda: os.path.exists(mount.at("app/a")))
    inside = os.open(mount.at("app"), os.O_RDONLY | os.O_DIRECTORY)

    def names():
        return sh("ls", cwd=f"/proc/{os.getpid()}/fd/{inside}").stdout.split()

    try:
        for new in "cd":
            assert names()
            keys.delete_below(b"app/")
            wait_until("the directory is gone", lambda: not os.path.exists(mount.at("app")))
            assert not names()
            keys.put(b"app/" + new.encode(), b"x")
            wait_until("the new key is listed", lambda new=new: names() == [new])
            assert os.listdir(mount.at("app")) == [new]
    finally:
        os.close(inside)


def test_a_long_listing_on_etcd_fits_its_transactions(etcd_cluster, mount_on, prefix):
    with contextlib.closing(Keys(etcd_cluster.leader(), prefix.encode())) as keys:
        keys.put_all([b"app/%03d" % n for n in range(400)])
    mount = mount_on(etcd_cluster.leader())
    assert len(sh("ls -l app", cwd=mount.path).stdout.splitlines()) == 401
    assert "too many operations" not in mount.log()
