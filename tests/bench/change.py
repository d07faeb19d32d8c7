#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Measures the bytes and the CPU time that one changed file costs raftctl sync, raftctl publish and rsync -a.

    tests/bench/change.py build

doc/benchmarks.md describes the method.
"""

import argparse
import contextlib
import ctypes
import os
import pathlib
import re
import subprocess
import sys
import tempfile
import time

import bench  # noqa: F401 (adds tests/peers to sys.path)
import raftctl
import servers
import traffic
from reload import bytes_received, make_key, wait_idle, wait_reloads
from report import machine, median, table

FILE_BYTES = 200
FILES_PER_DIRECTORY = 100
MODES = {
    "default": [],
    "state-dir": ["--state-dir={home}/state"],
    "in-place": ["--in-place"],
    "allowed-signers": ["--allowed-signers={home}/signers"],
    "check": ["--check=true"],
}
HEADS = ["files", "option of sync", "sync, kB", "CPU ms", "publish, kB", "CPU ms", "rsync, kB", "CPU ms"]


def arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("build", metavar="BUILD-DIRECTORY")
    parser.add_argument("--files", type=int, nargs="+", default=[1000, 10_000, 100_000], help="tree sizes (default: 1000 10000 100000)")
    parser.add_argument("--modes", nargs="+", choices=MODES, default=list(MODES)[:-1], help="options of sync (default: all but check)")
    parser.add_argument("--rounds", type=int, default=5, help="changes after the first one (default: 5)")
    parser.add_argument("--suffix", default=".conf", help="of the file names; sync hides only names with a dot (default: .conf)")
    parser.add_argument("--raftctl", help="measure this program instead of the build's")
    parser.add_argument("--dir", default="/dev/shm", help="where all files and the store are (default: /dev/shm)")
    return parser.parse_args()


def write_file(source: pathlib.Path, number: int, suffix: str) -> str:
    name = f"dir{number // FILES_PER_DIRECTORY:04}/file{number:06}{suffix}"
    if number % FILES_PER_DIRECTORY == 0:
        (source / name).parent.mkdir(parents=True, exist_ok=True)
    (source / name).write_bytes(os.urandom(FILE_BYTES))
    return name


def run(*command: object) -> tuple[float, str]:
    """Returns the CPU milliseconds of the command and its children, and its output."""
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True, env=os.environ | {"LC_ALL": "C"}) as process:
        output = process.stdout.read()
        _, status, usage = os.wait4(process.pid, 0)
    if status:
        sys.exit(f"{command[0]} failed: {output}")
    return 1000 * (usage.ru_utime + usage.ru_stime), output


def rsync(source: pathlib.Path) -> tuple[float, float]:
    """Returns the kB of both directions, and the CPU milliseconds of both sides. Times are compared in nanoseconds, as rounds are short."""
    ms, output = run("rsync", "-a", "--modify-window=-1", "--stats", "--no-human-readable", f"{source}/", source.with_name("copy"))
    return sum(map(int, re.findall(r"Total bytes \w+: (\d+)", output))) / 1000, ms


def cpu_ms(host: subprocess.Popen) -> float:
    """Includes all threads, but no child process."""
    clock = ctypes.c_int()
    if ctypes.CDLL(None).clock_getcpuclockid(host.pid, ctypes.byref(clock)):
        sys.exit("sync has ended")
    return 1000 * time.clock_gettime(clock.value)


def children_ms(host: subprocess.Popen) -> float:
    """The kernel reports this in clock ticks, which are too coarse for one round."""
    user, system = pathlib.Path(f"/proc/{host.pid}/stat").read_text().rpartition(")")[2].split()[13:15]
    return 1000 * (int(user) + int(system)) / os.sysconf("SC_CLK_TCK")


def measure(options: argparse.Namespace, source: pathlib.Path, files: int, mode: str) -> list[float]:
    """Returns the figures of one row. The bytes of publish are counted in a round of their own, because the relay takes time."""
    with contextlib.ExitStack() as stack:
        home = pathlib.Path(stack.enter_context(tempfile.TemporaryDirectory(dir=options.dir)))
        node = stack.enter_context(servers.Node(servers.find_raftd(), home))
        program, endpoints = options.raftctl or raftctl.find(), f"--endpoints={node.client_url}"
        os.mkfifo(home / "reloads")
        pipe = os.open(home / "reloads", os.O_RDWR)
        stack.callback(os.close, pipe)
        publish = [program, "publish", source, "/app", *([f"--sign={make_key(home)}"] if mode == "allowed-signers" else [])]
        run(*publish, endpoints)
        sync = [program, "sync", endpoints, f"--reload=echo > {home}/reloads", *(word.format(home=home) for word in MODES[mode])]
        host = stack.enter_context(subprocess.Popen([*sync, "/app", home / "host"], stderr=subprocess.DEVNULL))
        stack.callback(host.terminate)
        wait_reloads(pipe, 1)
        wait_idle([host])

        def change(number: int, url: str) -> tuple[float, ...]:
            name = write_file(source, number * files // (options.rounds + 1), options.suffix)
            received, used_ms = bytes_received(node), cpu_ms(host)
            publish_ms = run(*publish, f"--endpoints={url}")[0]
            wait_reloads(pipe, 1)
            wait_idle([host])
            figures = (bytes_received(node) - received) / 1000, cpu_ms(host) - used_ms, publish_ms, *rsync(source)
            assert len({(top / name).read_bytes() for top in (source, home / "host", source.with_name("copy"))}) == 1
            return figures

        with traffic.Meter(node.client_port) as meter:
            change(0, meter.url)
        earlier_ms = children_ms(host)
        rounds = [change(1 + number, node.client_url) for number in range(options.rounds)]
        sync_kb, sync_ms, *others = map(median, zip(*rounds, strict=True))
        return [sync_kb, sync_ms + (children_ms(host) - earlier_ms) / options.rounds, meter.bytes / 1000, *others]


def main() -> None:
    options = arguments()
    os.environ["top_builddir"] = options.build  # noqa: SIM112
    rows = []
    for files in options.files:
        with tempfile.TemporaryDirectory(dir=options.dir) as top:
            source = pathlib.Path(top, "source")
            for number in range(files):
                write_file(source, number, options.suffix)
            for mode in options.modes:
                rows.append([f"{files:,}", f"`--{mode}`" if MODES[mode] else "none", *measure(options, source, files, mode)])
    print(f"{machine()}\n\n{table(HEADS, rows)}", end="")


if __name__ == "__main__":
    main()
