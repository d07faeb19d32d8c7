# SPDX-License-Identifier: Apache-2.0
"""MooseFS with its default settings: one master and one chunkserver. Run it as root under tests/isolate, which has its own loopback."""

import contextlib
import os
import pathlib
import shutil
import socket
import subprocess
import types

from waiting import wait_until

PACKAGES = "moosefs-master, moosefs-chunkserver and moosefs-client"
HOST = "192.0.2.1"  # added to the loopback interface, because a chunkserver rejects a master in 127.0.0.0/8
CLIENT_PORT = 9421


@contextlib.contextmanager
def running(directory: pathlib.Path, program: str, *words):
    if not shutil.which(program):
        raise SystemExit(f"{program} is not in PATH; install {PACKAGES}")
    with open(directory / f"{program}.log", "ab") as log, subprocess.Popen([program, "-f", *words], stdout=log, stderr=log) as process:
        try:
            yield process
        finally:
            process.terminate()


def daemon(directory: pathlib.Path, program: str, **settings):
    settings |= {"WORKING_USER": "root", "WORKING_GROUP": "root", "DATA_PATH": directory}
    path = directory / f"{program}.cfg"
    path.write_text("".join(f"{name} = {value}\n" for name, value in settings.items()))
    return running(directory, program, "-c", path)


def master_listens() -> bool:
    with socket.socket() as probe:
        return probe.connect_ex((HOST, CLIENT_PORT)) == 0


@contextlib.contextmanager
def mounted(directory: pathlib.Path):
    path = directory / "mount"
    with running(directory, "mfsmount", "-H", HOST, path) as process:
        wait_until("MooseFS is mounted and has a chunkserver", lambda: path.is_mount() and os.statvfs(path).f_bavail)
        try:
            yield types.SimpleNamespace(path=str(path))
        finally:
            subprocess.run(["umount", path], check=True)
            process.wait()


@contextlib.contextmanager
def serving(directory: pathlib.Path):
    """Yields a function that returns a new mount, as a context manager."""
    if subprocess.check_output(["ip", "-o", "address", "show", "scope", "global"]):
        raise SystemExit("MooseFS needs a network namespace of its own; run the benchmark as root under tests/isolate")
    subprocess.run(["ip", "address", "add", f"{HOST}/32", "dev", "lo"], check=True)
    for name in ("chunks", "mount"):
        (directory / name).mkdir(parents=True)
    (directory / "metadata.mfs").write_text("MFSM NEW")
    (directory / "exports").write_text(f"{HOST} / rw,alldirs,admin,maproot=0:0\n")
    (directory / "disks").write_text(f"{directory / 'chunks'}\n")
    with daemon(directory, "mfsmaster", EXPORTS_FILENAME=directory / "exports"):
        wait_until("the MooseFS master listens", master_listens)
        with daemon(directory, "mfschunkserver", MASTER_HOST=HOST, HDD_CONF_FILENAME=directory / "disks"):
            yield lambda: mounted(directory)
