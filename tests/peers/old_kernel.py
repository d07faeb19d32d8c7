# SPDX-License-Identifier: Apache-2.0
"""Makes this kernel look like Linux 4.18. `python3 tests/peers/old_kernel.py COMMAND...` runs a command so, such as tests/run-pytest."""

import os
import pathlib
import subprocess
import sys
import tempfile

import preload

HERE = pathlib.Path(__file__).parent


def build(directory):
    """Returns the path of the launcher of old_kernel.c. It is static, so it runs in any root."""
    program = directory / "old_kernel"
    compiler = os.environ.get("CC", "cc").split()
    subprocess.run([*compiler, *preload.WARNINGS, "-O1", "-static", "-o", program, HERE / "old_kernel.c"], check=True)
    return program


def run(command):
    """Runs a command under the launcher and with old_fuse_preload.c. Returns its exit status."""
    with tempfile.TemporaryDirectory() as name:
        directory = pathlib.Path(name)
        directory.chmod(0o755)
        variables = preload.add(preload.build(HERE / "old_fuse_preload.c", directory), os.environ)
        return subprocess.run([build(directory), *command], env=variables, check=False).returncode


if __name__ == "__main__":
    sys.exit(run(sys.argv[1:]))
