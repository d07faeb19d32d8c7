# SPDX-License-Identifier: Apache-2.0
"""Builds a C file that replaces functions of the C library in a process of a test."""

import os
import subprocess


def build(source, directory):
    """Returns the path of the shared library."""
    library = directory / f"{source.stem}.so"
    subprocess.run([*os.environ.get("CC", "cc").split(), "-O1", "-shared", "-fPIC", "-o", library, source], check=True)
    return library


def add(library, variables):
    """Returns the environment variables with those that load the library, after any other preloaded one."""
    libraries = f"{variables.get('LD_PRELOAD', '')} {library}".strip()
    # ASan otherwise insists on being the first library.
    options = f"{variables.get('ASAN_OPTIONS', os.environ.get('ASAN_OPTIONS', ''))}:verify_asan_link_order=0".lstrip(":")
    return {**variables, "LD_PRELOAD": libraries, "ASAN_OPTIONS": options}


def environment(source, directory):
    """Builds the library in that directory, and returns the variables that load it."""
    return add(build(source, directory), {})
