# SPDX-License-Identifier: Apache-2.0
"""raftctl sync processes, and the trees that they copy."""

import json
import os
import shutil
import stat
import subprocess

import h2c
import kv
import raftctl
import servers
from waiting import wait_until

LONG_TTL = f"--ttl={4 * servers.PATIENCE_SECONDS}s"


def fill(directory, files):
    """Makes a directory that has exactly these {path: text}."""
    shutil.rmtree(directory, ignore_errors=True)
    directory.mkdir()
    directory.chmod(0o755)
    for name, text in files.items():
        (directory / name).parent.mkdir(parents=True, exist_ok=True)
        (directory / name).write_text(text)
    return directory


def texts(directory):
    return {str(path.relative_to(directory)): path.read_text() for path in directory.rglob("*") if path.is_file()}


def describe(directory):
    """Returns {path: (mode, contents or link target)} of everything in a directory, without following links."""
    found = {".": (directory.lstat().st_mode, None)}
    for parent, directories, files in os.walk(directory):
        for path in (directory / parent / name for name in directories + files):
            mode = path.lstat().st_mode
            content = os.readlink(path) if stat.S_ISLNK(mode) else path.read_bytes() if stat.S_ISREG(mode) else None
            found[str(path.relative_to(directory))] = (mode, content)
    return found


def hosts(store, *options):
    """Returns {name: row} of raftctl rollout /app."""
    return {row["host"]: row for row in json.loads(raftctl.run(store, "rollout", "/app", "--json", *options))}


def states(store, *options):
    return {name: row["state"] for name, row in hosts(store, *options).items()}


def end_lease(channel, directory, name):
    """Does what the --ttl of a host at or below the directory would."""
    for found in map(h2c.parse, list(kv.pages(channel, f"rollout:{directory}/".encode()))):
        if found[1][0].endswith(f"/{name}/alive".encode()):
            channel.call("/etcdserverpb.Lease/LeaseRevoke", h2c.field(1, found[6][0]))


class Sync:
    """A process that runs in HOME/NAME, and by default syncs /app to app there. Its lease outlasts a test unless --ttl says so."""

    def __init__(self, store, home, name, *options, path="/app", target=None, clock=None, program=None, settle=("--settle=0s",)):
        self.home = home / name
        self.home.mkdir(exist_ok=True)
        self.dir = target or self.home / "app"
        self.state = self.home / ".app.sync"
        self.command = raftctl.command(store, "sync", path, self.dir, f"--name={name}", *settle, LONG_TTL, *options)
        self.command[0] = program or self.command[0]
        self.environment = clock.add_to(dict(os.environ)) if clock else None
        self.process = None
        self.start()

    def start(self):
        with (self.home / "log").open("ab") as log:
            self.process = subprocess.Popen(self.command, cwd=self.home, env=self.environment, stdin=subprocess.DEVNULL, stdout=log, stderr=log)

    def kill9(self):
        self.process.kill()
        self.process.wait()

    def close(self):
        self.process.terminate()
        self.process.wait()
        assert "Sanitizer" not in self.log() and "runtime error" not in self.log(), self.log()

    def log(self):
        return (self.home / "log").read_text(errors="replace")

    def wait_logged(self, text, count=1):
        wait_until(lambda: f"{text} is in the log: {self.log()}", lambda: self.log().count(text) >= count)

    def wait_for(self, files):
        wait_until(lambda: f"{self.dir} has {files}: {self.log()}", lambda: self.dir.exists() and texts(self.dir) == files)
