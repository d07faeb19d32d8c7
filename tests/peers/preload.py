# SPDX-License-Identifier: Apache-2.0
"""A file of C that takes the place of some functions of the C library, in a process of a test."""

import os
import shutil
import subprocess

import pytest
import servers


def environment(source, directory):
    """Builds it in that directory, and returns the variables with which a process loads it. Skips the test without a compiler."""
    compiler = os.environ.get("CC", "cc").split()
    if not shutil.which(compiler[0]):
        pytest.skip(f"no compiler ({compiler[0]}) for {source.name}")
    library = directory / f"{source.stem}.so"
    subprocess.run([*compiler, "-shared", "-fPIC", "-o", library, source], check=True, timeout=servers.PATIENCE_SECONDS)
    sanitizer = os.environ.get("ASAN_OPTIONS", "")  # it wants to be the first library
    return {"LD_PRELOAD": str(library), "ASAN_OPTIONS": f"{sanitizer}:verify_asan_link_order=0".lstrip(":")}
