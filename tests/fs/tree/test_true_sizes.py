# SPDX-License-Identifier: Apache-2.0
"""The size that stat(2) reports, and the one at which the kernel ends reads and mappings, are those of a revision."""

import os

import pytest
from conftest import read, write

LOG, LINE = b"an old line..\n" * 1000, b"new line\n"


def append(path, data):
    with open(path, "ab", buffering=0) as file:
        file.write(data)


def overwrite(path, data):
    with open(path, "r+b", buffering=0) as file:
        file.write(data)


@pytest.mark.parametrize("change", [append, overwrite])
def test_a_delta_gives_a_file_that_was_only_listed_its_whole_size(mount, there, change):
    write(there.at("log"), LOG)
    mount.wait_idle()
    assert os.listdir(mount.path) == ["log"]
    change(there.at("log"), LINE)
    mount.wait_idle()
    assert os.lstat(mount.at("log")).st_size == len(read(there.at("log")))
