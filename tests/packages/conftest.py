# SPDX-License-Identifier: Apache-2.0
import contextlib
import os
import pathlib

import pages
import podman
import pytest


@pytest.fixture(scope="session")
def build():
    return pathlib.Path(os.environ["top_builddir"]).resolve()


@pytest.fixture(scope="session")
def images(tmp_path_factory):
    with podman.engine():
        podman.build_images(tmp_path_factory.mktemp("images"))
        yield


@pytest.fixture
def host(images, tmp_path):
    """A shell at the top of the source tree, on a machine with podman and no containers."""
    podman.podman("tag", "raftfs:current", "raftfs")
    with contextlib.closing(podman.open_shell(tmp_path, pages.SOURCE)) as shell:
        yield shell
        (tmp_path / "containers.log").write_text(podman.logs())
    podman.remove_containers()
