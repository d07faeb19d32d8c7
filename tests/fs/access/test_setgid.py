# SPDX-License-Identifier: Apache-2.0
"""A directory with the setgid bit passes on its group as on a local disk, on raftd and on etcd."""

import os
import shutil
import subprocess
import tempfile

import pytest
from access.local_users import GROUP, UNIT_OPTIONS, USER
from call_counts import counting
from conftest import WAIT_SECONDS, sh, write

pytestmark = pytest.mark.skipif(os.geteuid() != 0, reason="needs root, to act as other users")

COLLEAGUE, OUTSIDER = USER + 1, USER + 2
TEAM = f"mkdir team plain; chgrp {GROUP} team; chmod 2775 team; chmod 777 plain"
GIT = "git -c safe.directory='*'"

SCRIPTS = {
    "shell": [
        (USER, "cd team; echo 1 >file; touch empty; mkdir -p a/b; mkdir -m 700 private; ln -s file link; echo 1 >../plain/moved"),
        (COLLEAGUE, "cd team; echo 2 >>file; sed -i s/2/3/ file; echo 1 >a/b/new; mv ../plain/moved .; mv a c; mkdir c/d"),
        (USER, "cd team; chmod o-rx c; chmod 770 c/b; chmod g-s c; mkdir c/own; touch c/file c/b/file; chmod 00700 private"),
    ],
    "outsider": [(0, "chmod o+w team"), (OUTSIDER, "cd team; mkdir a b; touch a/file; chmod o-r b; touch b/file")],
    "copies": [
        (USER, "mkdir -p team/src/sub; echo 1 >team/src/sub/f; cp -a team/src team/cp"),
        (USER, "mkdir team/src/bare; chmod g-s team/src/bare; echo 1 >team/src/bare/f; cp -a team/src plain/cp"),
        (COLLEAGUE, "for d in team plain; do cp -r team/src $d/cp-r; rsync -a team/src/ $d/rsync; done"),
        (USER, "for d in team plain; do mkdir $d/tar; tar -cC team src | tar -xpC $d/tar; done"),
        (0, "cp -a team/src plain/cp-root; rsync -a team/src/ plain/rsync-root"),
    ],
    "git": [
        (USER, f"cd team; git init -q --shared repo; cd repo; echo 1 >f; {GIT} add f"),
        (COLLEAGUE, f"cd team/repo; echo 2 >>f; {GIT} add f; {GIT} write-tree >/dev/null"),
    ],
}


def run_as(user, directory, script):
    groups = [GROUP] if user in (USER, COLLEAGUE) else []
    options = {"user": user, "group": user, "extra_groups": groups, "umask": 0o002, "env": {"PATH": os.environ["PATH"]}}
    subprocess.run(["sh", "-ec", script], cwd=directory, check=True, timeout=WAIT_SECONDS, **options)


def describe(directory):
    return sorted(sh("find team plain -printf '%p %y %m %U %G\\n'", cwd=directory).stdout.splitlines())


def group_and_bit(path):
    found = os.stat(path)
    return found.st_gid, bool(found.st_mode & 0o2000)


@pytest.mark.parametrize("name", SCRIPTS)
def test_users_on_two_mounts_get_the_groups_and_modes_of_a_disk(store, mount_on, name):
    if name == "git" and not shutil.which("git"):
        pytest.skip("no git")
    mounts = [mount_on(member, *UNIT_OPTIONS) for member in (store.leader(), store.followers()[0])]
    with tempfile.TemporaryDirectory() as disk:
        os.chmod(disk, 0o755)
        for number, (user, script) in enumerate([(0, TEAM), *SCRIPTS[name]]):
            mount = mounts[number % 2]
            mount.wait_idle()
            run_as(user, disk, script)
            run_as(user, mount.path, script)
        assert describe(mounts[0].linearizable()) == describe(disk)


def test_every_way_to_create_a_file_inherits_the_group(store, mount_on, mount, prefix):
    sh(TEAM, cwd=mount.path)
    sh("touch .linearizable/team/linearizable; mkdir .leases/job; echo 600 >.leases/job/ttl; echo 1 >.leases/job/keys/team/leased", cwd=mount.path)
    for options in "gid=7", "commit=close":
        sh(f"echo 1 >team/{options}", cwd=mount_on(store.leader(), options).path)
    below = mount_on(store.leader(), f"prefix={prefix}team/")
    os.mkdir(below.at("below"))
    found = {name: group_and_bit(mount.linearizable("team", name)) for name in os.listdir(mount.linearizable("team"))}
    assert found == dict.fromkeys(["linearizable", "leased", "gid=7", "commit=close"], (GROUP, False)) | {"below": (GROUP, True)}


def test_a_working_directory_follows_a_change_by_another_mount(mount, there):
    changes = {f"chgrp {GROUP} team; chmod g+s team": (GROUP, True), "chmod g-s team": (0, False)}
    sh("mkdir team", cwd=mount.path)
    directory = os.open(mount.at("team"), os.O_RDONLY)
    try:
        for number, (change, expected) in enumerate(changes.items()):
            there.wait_idle()
            sh(change, cwd=there.path)
            mount.wait_idle()
            os.mkdir(str(number), dir_fd=directory)
            assert group_and_bit(mount.at("team", str(number))) == expected
    finally:
        os.close(directory)


def test_inheritance_takes_no_request(store, mount_on, clock):
    mount = mount_on(store.leader(), clock=clock)
    sh(f"{TEAM}; touch team/first plain/first", cwd=mount.path)
    requests = set()
    for name in "team", "plain":
        with counting(mount) as cost:
            write(mount.at(name, "file"), b"1")
        requests.add(cost["store_requests"])
    assert len(requests) == 1
