# SPDX-License-Identifier: Apache-2.0
"""The fixtures that the tests of the guide and of the setup commands share."""

import machines as machines_module
import pytest


@pytest.fixture
def installed(tmp_path):
    """The paths of raftd, raftfs, raftctl and etcdctl, as links in one directory."""
    return machines_module.link_programs(tmp_path)


@pytest.fixture
def machines(request, installed, tmp_path):
    """The machines a, b, c, d (10.0.0.1 to 10.0.0.4) and admin, on which raftfs is installed and nothing runs.

    An indirect parameter gives other names and addresses.
    """
    machines_module.require()
    made = machines_module.Machines(tmp_path, installed, getattr(request, "param", machines_module.ADDRESSES))
    yield made
    made.close()
