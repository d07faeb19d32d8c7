# SPDX-License-Identifier: Apache-2.0
"""Builds a C file that replaces functions of the C library in a process of a test."""

import os
import pathlib
import shutil
import subprocess
import sys
import tempfile
import zlib

WARNINGS = ["-Wall", "-Wextra", "-Wshadow", "-Wformat=2", *["-Werror"] * bool(os.environ.get("CI"))]


def build(source, directory, *more_sources):
    """Puts the shared library into that directory, and returns its path. The compiler's result is cached beside the bytecode."""
    sources, compiler = (source, *more_sources), os.environ.get("CC", "cc")
    checksum = zlib.crc32(b"".join(path.read_bytes() for path in sources) + compiler.encode())
    cached = pathlib.Path(sys.pycache_prefix or directory, f"{source.stem}.{checksum:08x}")
    if not cached.exists():
        with tempfile.TemporaryDirectory(dir=cached.parent) as scratch:  # other tests may be compiling it too
            subprocess.run([*compiler.split(), *WARNINGS, "-O1", "-shared", "-fPIC", "-o", f"{scratch}/library", *sources], check=True)
            os.rename(f"{scratch}/library", cached)
    return shutil.copy(cached, directory / f"{source.stem}.so")


def add(library, variables):
    """Returns the environment variables with those that load the library, after any other preloaded one."""
    libraries = f"{variables.get('LD_PRELOAD', '')} {library}".strip()
    # ASan otherwise insists on being the first library.
    options = f"{variables.get('ASAN_OPTIONS', os.environ.get('ASAN_OPTIONS', ''))}:verify_asan_link_order=0".lstrip(":")
    return {**variables, "LD_PRELOAD": libraries, "ASAN_OPTIONS": options}


def environment(source, directory):
    """Builds the library in that directory, and returns the variables that load it."""
    return add(build(source, directory), {})
