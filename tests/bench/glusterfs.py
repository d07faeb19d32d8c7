# SPDX-License-Identifier: Apache-2.0
"""A GlusterFS volume with three copies and the default settings. Run it as root under tests/isolate, whose end stops the bricks."""

import contextlib
import os
import pathlib
import shutil
import subprocess
import types

from waiting import wait_until

PACKAGES = "glusterfs-server and glusterfs-client"
HOST = "192.0.2.2"  # added to the loopback interface, because GlusterFS rejects a brick in 127.0.0.0/8
VOLUME = "bench"
COPIES = 3
STATE_DIRECTORIES = ("/var/lib/glusterd", "/var/log/glusterfs", "/run")


def gluster(*words, check=True) -> bool:
    done = subprocess.run(["gluster", "--mode=script", *map(str, words)], capture_output=True, text=True, check=False)
    if check and done.returncode:
        raise SystemExit(f"{' '.join(done.args)}: {done.stdout}{done.stderr}")
    return done.returncode == 0


@contextlib.contextmanager
def mounted(path: pathlib.Path):
    subprocess.run(["mount", "-t", "glusterfs", f"{HOST}:/{VOLUME}", path], check=True)
    try:
        yield types.SimpleNamespace(path=str(path))
    finally:
        subprocess.run(["umount", path], check=True)


@contextlib.contextmanager
def serving(directory: pathlib.Path):
    """Yields a function that returns a new mount, as a context manager."""
    if not shutil.which("glusterd"):
        raise SystemExit(f"glusterd is not in PATH; install {PACKAGES}")
    if not os.environ.get("RAFTFS_PID_NAMESPACE"):
        raise SystemExit("GlusterFS needs namespaces of its own; run the benchmark as root under tests/isolate")
    subprocess.run(["ip", "address", "add", f"{HOST}/32", "dev", "lo"], check=True)
    for path in STATE_DIRECTORIES:  # hides the machine's own volumes and sockets
        subprocess.run(["mount", "-t", "tmpfs", "gluster-state", path], check=True)
    (directory / "mount").mkdir(parents=True)
    with subprocess.Popen(["glusterd", "--no-daemon"]) as daemon:
        try:
            wait_until("glusterd responds", lambda: gluster("pool", "list", check=False))
            gluster("volume", "create", VOLUME, "replica", COPIES, *(f"{HOST}:{directory}/brick-{i}" for i in range(COPIES)), "force")
            gluster("volume", "start", VOLUME)
            yield lambda: mounted(directory / "mount")
        finally:
            gluster("volume", "stop", VOLUME, check=False)
            daemon.terminate()
