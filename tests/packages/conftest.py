# SPDX-License-Identifier: Apache-2.0
import os
import pathlib

import pytest


@pytest.fixture(scope="session")
def build():
    return pathlib.Path(os.environ["top_builddir"]).resolve()


@pytest.fixture(scope="session")
def raftd(build):
    return str(build / "raftd/raftd")
