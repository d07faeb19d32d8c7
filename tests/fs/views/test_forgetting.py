# SPDX-License-Identifier: Apache-2.0
"""The kernel and raftfs forget what no longer exists, with raftd and with etcd, and keep every other name."""

import contextlib
import os
import re
import subprocess

import pytest
import servers
from bind_mounts import bind_mount
from conftest import Keys, read, sh, wait_until, write

KERNEL = tuple(map(int, re.findall(r"\d+", os.uname().release)[:2]))
SOON = ["delayed-invalidations"]


class Site:
    """A store of its own, to compact it. The test moves the clock of the mount `here`."""

    def __init__(self, here, there, keys, clock):
        self.here, self.there, self.keys, self.clock = here, there, keys, clock

    def inodes(self):
        self.here.wait_idle(ignore=SOON)
        return int(re.search(rb"^raftfs_inodes\S* (\d+)", read(self.here.at(".status/metrics.prom")), re.M)[1])

    def compact(self):
        self.keys.put(b"tick", b"")
        revision = self.keys.put(b"tick", b"")
        self.here.wait_idle(ignore=SOON)
        self.keys.compact(revision)

    def wait_for_inodes(self, count):
        def has_forgotten():
            self.clock.advance(30)
            return self.inodes() <= count

        wait_until(lambda: f"{self.inodes()} inodes become {count}", has_forgotten)


@pytest.fixture
def options():
    return ()


@pytest.fixture
def site(options, program, tmp_path, mount_on, prefix, clock):
    with servers.Node(program, tmp_path) as node, contextlib.closing(Keys(node, prefix.encode())) as keys:
        there = mount_on(node)
        sh("mkdir d .leases/lasting; echo 3600 > .leases/lasting/ttl; echo 1 > d/stays; echo > tick", cwd=there.path)
        yield Site(mount_on(node, "timeout=3600", *options, clock=clock), there, keys, clock)


@pytest.mark.parametrize("options", [(), pytest.param(("inotify",), marks=pytest.mark.full)], ids=["plain", "inotify"])
def test_what_is_gone_is_forgotten(site):
    sh("stat {.,.linearizable}/tick {.,.linearizable,.watch,.leases/lasting/keys}/d .watch/%since .revisions/current", cwd=site.here.path)
    before = site.inodes()
    leases = ".leases/{named,00000000000000ab}"
    sh(f"mkdir d/sub {leases}; for f in d/f d/sub/f d/%events .leases/lasting/keys/d/leased; do echo 1 > $f; done", cwd=site.there.path)
    revision = site.keys.put(b"d/implicit/deep/f", b"1")
    site.here.wait_idle(ignore=SOON)
    sh(f"stat {{.,.linearizable,.watch,.watch/%since/{revision}}}/d/{{f,sub/f,implicit/deep/f}} .watch/d/%25events", cwd=site.here.path)
    sh(f"stat {leases}/ttl .leases/lasting/keys/d/{{leased,sub}}; tar -C .revisions/current -c . | wc -c", cwd=site.here.path)
    sh(f"rmdir {leases}; rm -r d/{{f,sub,%events,leased}}", cwd=site.there.path)
    site.keys.delete_below(b"d/implicit/")
    site.compact()
    assert site.inodes() > before + 20
    site.wait_for_inodes(before)


@pytest.mark.skipif(os.geteuid() != 0, reason="needs root, for a bind mount")
def test_names_that_exist_keep_their_processes_and_mounts(site, tmp_path):
    here = site.here
    site.keys.put_all([b"implicit/a", b"implicit/b"])
    site.compact()
    revision = site.keys.revision()
    write(tmp_path / "cover", b"cover")
    places = ["implicit", ".linearizable/d", ".watch/d", ".leases/lasting/keys/d", f".revisions/{revision}/d", f".watch/%since/{revision}"]
    with contextlib.ExitStack() as stack:
        inside = {place: stack.enter_context(subprocess.Popen(["cat"], stdin=subprocess.PIPE, cwd=here.at(place))) for place in places}
        stack.enter_context(bind_mount(tmp_path / "cover", here.at("d/stays")))
        site.keys.delete(b"implicit/a")
        if KERNEL >= (6, 2):  # an older kernel may be unable to expire a name, so the event itself detaches the mount
            sh("rm d/stays; echo 2 > d/stays", cwd=site.there.path)
        for _ in range(2):  # the second sweep begins after these changes
            before = site.inodes()
            os.stat(here.at(".watch/absent"))
            site.wait_for_inodes(before)
        for place, process in inside.items():
            assert os.readlink(f"/proc/{process.pid}/cwd") == here.at(place)
        assert f" {here.at('d/stays')} ".encode() in read("/proc/self/mountinfo")


def test_a_process_in_a_forgotten_directory_sees_its_new_keys(site):
    site.keys.put(b"spool/a", b"1")
    site.here.wait_idle(ignore=SOON)
    with subprocess.Popen(["sh"], stdin=subprocess.PIPE, stdout=subprocess.PIPE, cwd=site.here.at("spool")) as shell:
        before = site.inodes()
        assert os.listdir(site.here.at("spool")) == ["a"]
        site.keys.delete(b"spool/a")
        site.wait_for_inodes(before)
        site.keys.put(b"spool/b", b"2")
        site.here.wait_idle(ignore=SOON)
        assert shell.communicate(b"ls; cat b")[0] == b"b\n2"
