# SPDX-License-Identifier: Apache-2.0
"""The pages of the guide, and the places where their commands run. pages.py describes the conventions."""

import os
import pathlib

import machines as machines_module
import pages
import preload
import pytest
import servers

KILLED = "137"


@pytest.fixture
def page(request):
    """page("NAME.md") opens a page. The test must run all blocks of the page that its file is named after."""
    opened = []

    def open_page(name):
        opened.append(pages.Page(pages.GUIDE / name))
        return opened[-1]

    yield open_page
    own = request.path.stem.removeprefix("test_").replace("_", "-") + ".md"
    for found in opened:
        if found.name == own and not request.node.has_failed:
            assert not found.remaining, f"{own}:{found.remaining[0].line}: the test did not run this block"


@pytest.fixture
def installed(tmp_path):
    """The paths of raftd, raftfs, raftctl and etcdctl, as links in one directory."""
    return machines_module.link_programs(tmp_path)


@pytest.fixture
def shell(installed, tmp_path):
    """A shell in an empty directory, with the programs in its PATH. It needs no root, and shares the test's files and network."""
    (tmp_path / "home").mkdir()
    variables = machines_module.environment(f"{installed[0].parent}:{os.environ['PATH']}") | {"HOME": str(tmp_path / "home")}
    made = pages.Shell(tmp_path / "shell", tmp_path / "home", variables, before_exec=servers.die_with_parent)
    yield made
    made.close()


@pytest.fixture
def machines(installed, tmp_path):
    """The machines a, b, c, d (10.0.0.1 to 10.0.0.4) and admin, on which raftfs is installed and nothing runs."""
    machines_module.require()
    made = machines_module.Machines(tmp_path, installed)
    yield made
    made.close()


@pytest.fixture
def mounted(machines):
    """The shell of a machine that runs a cluster of one at 127.0.0.1:2379, and mounts it on /mnt/raftfs."""
    machines["a"].run("systemd-sysusers raftd.conf\nsystemctl start raftd\nsystemctl start mnt-raftfs.mount")
    return machines["a"]


@pytest.fixture
def killed_at(tmp_path):
    """killed_at(machine, step, arguments) runs raftctl, and kills it before that step. Returns False if raftctl succeeded before."""
    library = preload.build(pathlib.Path(__file__).with_name("kill_preload.c"), tmp_path)

    def run(machine, step, arguments):
        variables = f"KILL_AT_STEP={step} LD_PRELOAD={library} ASAN_OPTIONS=$ASAN_OPTIONS:verify_asan_link_order=0"
        output, _, status = machine.run(f"{variables} raftctl {arguments} >log 2>&1 && s=0 || s=$?\ncat log\necho =$s").rpartition("=")
        assert status.strip() in ("0", KILLED), output
        return status.strip() == KILLED

    return run
