#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""Measures every figure of doc/benchmarks.md, rewrites its tables, and draws the README's chart.

    tests/bench/figures.py

Run it as root on an idle machine. It needs Go, and Debian's glusterfs-server, glusterfs-client and python3-matplotlib. It builds with
the default flags in build-bench, and keeps the whole output of each benchmark in build-bench/figures. After the build, it takes
10 to 17 minutes on two cores.
"""

import argparse
import datetime
import os
import pathlib
import re
import shutil
import subprocess
from collections.abc import Callable

import chart
from report import machine, table

SOURCE = pathlib.Path(__file__).resolve().parents[2]
PAGE = SOURCE / "doc/benchmarks.md"
CHART = SOURCE / "doc/images/benchmarks.png"
BUILD = "build-bench"
OUTPUTS = SOURCE / BUILD / "figures"
PEERS = os.environ.get("PEERS") or os.path.expanduser(os.environ.get("XDG_CACHE_HOME", "~/.cache") + "/raftfs-peers")
RAFTD = f"{BUILD}/raftd/raftd"
ETCDS = ("etcd-3.5.21", "etcd-3.7.1")

# The scripts of this folder. None of the arguments has a space.
COMMANDS = {
    "calls": f"calls.py --rounds 9 --glusterfs raftfs={BUILD}",
    "locks": f"calls.py --rounds 9 --only overwrite|flock raftfs={BUILD}",
    "mount_memory": f"mount_memory.py {BUILD}",
    "trees": f"trees.py --rounds 3 --glusterfs {RAFTD} raftfs={BUILD}/fsd/raftfs",
    "mount": f"run --only mount --quick {BUILD}",
    "keys": f"keys.py --like-init --cells 1x1,8x32 --rounds 5 --seconds 1 {BUILD}/tests/bench/key_load raftd={RAFTD} "
    + " ".join(f"{name}+split=$PEERS/{name}" for name in ETCDS),
    "change": f"change.py {BUILD} --files 1000 10000 --rounds 5",
    "rollout": f"rollout.py {BUILD} --hosts 100 1000 --rounds 3 --waves 1,10%,100%",
}

Table = list[list[str]]  # the first row has the headings


def build() -> None:
    subprocess.run(["tests/peers/build", PEERS, *ETCDS], check=True)
    subprocess.run(["scripts/build", BUILD, "CFLAGS=-O2 -g"], check=True)
    subprocess.run(["make", "--quiet", "-C", BUILD, "tests/bench/key_load"], check=True)


def measure() -> None:
    shutil.rmtree(OUTPUTS, ignore_errors=True)  # the page must not mix two runs
    OUTPUTS.mkdir()
    for name, command in COMMANDS.items():
        print(f"running {command}", flush=True)
        words = [word.replace("$PEERS", PEERS) for word in f"tests/bench/{command}".split()]
        # Progress lines would split a table, so they get a file of their own.
        with open(OUTPUTS / name, "w", encoding="utf-8") as output, open(OUTPUTS / f"{name}.log", "w", encoding="utf-8") as log:
            if subprocess.run(["tests/isolate", "env", "TMPDIR=/var/tmp", *words], stdout=output, stderr=log, check=False).returncode:
                raise SystemExit(f"{command} failed, so the page is unchanged; see {output.name} and {log.name}")
    version = subprocess.run([f"{BUILD}/fsd/raftfs", "--version"], capture_output=True, text=True, check=True).stdout.splitlines()[0]
    (OUTPUTS / "machine").write_text(f"The run measured {version} on {datetime.date.today()}, on {machine()}.\n")


def tables_of(name: str) -> list[Table]:
    texts = re.findall(r"(?:^\|.*\n)+", (OUTPUTS / name).read_text().replace("+split", "").replace("etcd-", "etcd "), re.M)
    return [[[cell.strip() for cell in line.split("|")[1:-1]] for line in text.splitlines() if "---" not in line] for text in texts]


def pivot(rows: Table, column: str, title: str) -> Table:
    """Turns rows that start with a task and a system into one row for each task, with that column's figure for each system."""
    figures = {(row[0], row[1]): row[rows[0].index(column)] for row in rows[1:]}
    tasks, systems = (list(dict.fromkeys(names)) for names in zip(*figures, strict=True))
    return [[title, *systems], *([task, *(figures[task, system] for system in systems)] for task in tasks)]


def calls() -> Table:
    return [row[:3] for row in tables_of("calls")[0] if "flock" not in row[0]]


def trees() -> Table:
    heads, *rows = tables_of("trees")[0]
    return pivot([["", *heads], *([*row[0].rsplit(", ", 1), *row[1:]] for row in rows)], "seconds", "median, seconds")


def requests(column: str, title: str) -> Table:
    return pivot(tables_of("keys")[1], column, title)


def resources() -> Table:
    loaded, _, used, *_ = tables_of("keys")
    heads = ["", "loading, keys per second", "memory after loading, MiB", "the store on disk, MiB", "the store and the WAL, MiB"]
    heads += ["restart until the first linearizable read, seconds", "memory after all workloads, MiB"]
    servers = [row + later[1:] for row, later in zip(loaded[1:], used[1:], strict=True)]
    return [list(row) for row in zip(heads, *servers, strict=True)]


TABLES: dict[str, Callable[[], Table]] = {
    "calls": calls,
    "locks": lambda: tables_of("locks")[0],
    "mount_memory": lambda: tables_of("mount_memory")[0],
    "trees": trees,
    "mount": lambda: pivot(tables_of("mount")[0], "median us", "median, µs"),
    "throughput": lambda: requests("req/s", "requests per second"),
    "median": lambda: requests("p50 us", "median latency, µs"),
    "p99": lambda: requests("p99 us", "99th percentile, µs"),
    "resources": resources,
    "anonymous": lambda: [[row[0], *row[2:]] for row in tables_of("keys")[4] if "etcd" not in row[1]],
    "change": lambda: tables_of("change")[0],
    "rollout": lambda: tables_of("rollout")[0],
}


def render(name: str) -> str:
    if name == "machine":
        return (OUTPUTS / name).read_text()
    heads, *rows = TABLES[name]()
    if not rows:
        raise SystemExit(f"the table {name} has no rows, so the page is unchanged; see the benchmark's output in {OUTPUTS}")
    return table(heads, [[f"{int(cell):,}" if cell.isdigit() else cell for cell in row] for row in rows])


def panel(rows: Table, task: str, title: str) -> chart.Panel:
    (row,) = (row for row in rows if row[0] == task)
    return chart.Panel(title, dict(zip(rows[0][1:], map(float, row[1:]), strict=True)))


def write() -> None:
    """Replaces the paragraph after each comment <!-- figures: NAME --> of the page."""
    PAGE.write_text(re.sub(r"(<!-- figures: (\w+) -->\n\n)(?:.+\n)+", lambda found: found[1] + render(found[2]), PAGE.read_text()))
    mount = [
        panel(calls(), "open, read, close", "Read a cached file, µs"),
        panel(calls(), "overwrite", "Overwrite a file, µs"),
        panel(trees(), "cp -a", "Copy a tree of small files, seconds"),
    ]
    store = [
        panel(TABLES["throughput"](), "get 8x32", "Gets, 256 at a time"),
        panel(TABLES["throughput"](), "put 8x32", "Puts, 256 at a time"),
        panel(TABLES["throughput"](), "put 1x1", "Puts, one at a time"),
    ]
    chart.draw({"The mount: time (shorter is better)": mount, "The etcd API: requests per second (longer is better)": store}, CHART)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--redraw", action="store_true", help="use the output of the last run")
    options = parser.parse_args()
    os.chdir(SOURCE)
    if not options.redraw:
        build()
        measure()
    if not (OUTPUTS / "machine").exists():
        raise SystemExit(f"{OUTPUTS} has no complete run; leave out --redraw")
    write()
    print(f"wrote {PAGE} and {CHART}")


if __name__ == "__main__":
    main()
