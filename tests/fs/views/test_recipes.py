# SPDX-License-Identifier: Apache-2.0
"""Runs the recipes in doc/raftfs-recipes.7 as written, except for substituted directories and stub programs.

It also runs some commands of the guide in harder cases than tests/guide/ does.
"""

import configparser
import contextlib
import os
import pathlib
import re
import shlex
import signal
import subprocess

import kv
import programs
import pytest
import raftctl
import servers
from conftest import SHELL_SECONDS, wait_until

DOC = pathlib.Path(__file__).resolve().parents[3] / "doc"
STUBS = {"systemctl": 'echo "$@" >> "$TOP/reloaded"', "app": '! grep -q broken "$2/limit"'}


def blocks(page, title):
    """Returns the code blocks below this heading of a manual page."""
    section = re.search(rf'^\.S[SH] "?{re.escape(title)}"?\n(.*?)(?=^\.S[SH] )', (DOC / page).read_text(), re.M | re.S)[1]
    found = re.findall(r"^\.nf\n(.*?)^\.fi", section, re.M | re.S)
    return [block.replace("\\-", "-").replace("\\(aq", "'").replace("\\e", "\\") for block in found]


def recipe(title):
    return blocks("raftfs-recipes.7", title)


def guide_block(page, heading):
    """Returns the first sh block below this heading of a page of the guide."""
    return re.search(rf"^## {re.escape(heading)}\n.*?^```sh\n(.*?)^```", (DOC / "guide" / page).read_text(), re.M | re.S)[1]


class Shell:
    """Runs scripts with /mnt/raftfs mapped to a mount, and other paths mapped to a private directory."""

    def __init__(self, mount, top, node, program):
        self.mount = mount
        self.top = top
        self.node = node
        self.environment = {
            **os.environ,
            "TOP": str(top),
            "ETCDCTL_ENDPOINTS": node.client_url,
            "PATH": f"{top}/bin:{program.parent}:{os.environ['PATH']}",
        }
        for name, code in STUBS.items():
            self.stub(name, code)

    def stub(self, name, code):
        self.write(f"bin/{name}", f"#!/bin/bash\n{code}\n")
        (self.top / "bin" / name).chmod(0o755)

    def put(self, key, text):
        with self.node.channel() as channel:
            kv.put(channel, key.encode(), text.encode())

    @contextlib.contextmanager
    def outage(self):
        """Stops the store during the block, and the mount for good."""
        self.mount.stop()
        self.node.kill9()
        yield
        self.node.start()

    def _script(self, code):
        return code.replace("/mnt/raftfs", self.mount.path).replace("/etc/", f"{self.top}/etc/").replace(
            '"$host:', f'"{self.top}/$host:'
        )

    def run(self, code):
        done = subprocess.run(
            ["bash", "-c", self._script(code)],
            cwd=self.top,
            env=self.environment,
            capture_output=True,
            text=True,
            timeout=SHELL_SECONDS,
            check=False,
        )
        assert not done.stderr, done
        return done.stdout

    def begin(self, code):
        return subprocess.Popen(["bash", "-c", self._script(code)], cwd=self.top, env=self.environment, start_new_session=True)

    def write(self, path, text):
        path = pathlib.Path(path.replace("/mnt/raftfs", self.mount.path)) if path.startswith("/mnt") else self.top / path.lstrip("/")
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text)

    def read(self, path):
        path = pathlib.Path(path.replace("/mnt/raftfs", self.mount.path)) if path.startswith("/mnt") else self.top / path.lstrip("/")
        return path.read_text() if path.exists() else None


@pytest.fixture(params=["gnu", "busybox"])
def shell(request, raftd, mount_on, tmp_path, clock, monkeypatch):
    program = raftctl.find()
    if request.param == "busybox":
        monkeypatch.setenv("PATH", f"{programs.busybox_programs(tmp_path / 'busybox')}:{os.environ['PATH']}")
    with servers.Cluster(raftd, 1, tmp_path) as cluster:
        yield Shell(mount_on(cluster[0], "prefix=/", clock=clock), tmp_path, cluster[0], program)


@pytest.fixture
def running(shell):
    """running(code) starts a script that runs until the test ends."""
    begun = []
    yield lambda code: begun.append(shell.begin(code))
    for process in begun:  # else the mount stays busy
        os.killpg(process.pid, signal.SIGKILL)
        process.wait()


def unit_command(settings):
    """Returns a script that saves these settings, and runs what systemd runs for raftfs-sync@app."""
    unit = configparser.ConfigParser(interpolation=None)
    unit.read(DOC.parent / "etc/raftfs-sync.service.in")
    assert unit["Service"]["Restart"] == "always"
    command = unit["Service"]["ExecStart"].removeprefix("@bindir@/").replace("/etc/raftfs/sync/%i", "app")
    return f"printf %s {shlex.quote(settings)} > app.env; SYNC_OPTIONS=--settle=0s {command}"


def test_reload_a_service(shell, running):
    """The unit starts while the store is down, on a machine whose service already has files."""
    (settings,) = recipe("Reload a service when its configuration changes")
    shell.write("/mnt/raftfs/app/limit", "1")
    shell.write("/etc/app/limit", "local")
    with shell.outage():
        running(unit_command(f"{settings}SYNC_OPTIONS='--force --settle=0s'\n"))
        wait_until("it has started", (shell.top / "etc/.app.sync").exists)
        assert shell.read("/etc/app/limit") == "local"
    wait_until("it has what was there", lambda: shell.read("/etc/app/limit") == "1")
    shell.put("/app/limit", "broken")
    wait_until("it rejects that", lambda: "check failed" in shell.run("raftctl rollout /app 2>&1"))
    assert shell.read("/etc/app/limit") == "1"
    shell.put("/app/limit", "3")
    wait_until("it goes on", lambda: shell.read("/etc/app/limit") == "3")
    assert shell.read("reloaded").startswith("try-reload-or-restart app\n")


def test_the_unit_needs_only_a_path_and_a_directory(shell, running):
    shell.write("/mnt/raftfs/app/limit", "1")
    running(unit_command("SYNC_PATH=/app\nSYNC_DIR='my app'"))
    wait_until("it follows", lambda: shell.read("my app/limit") == "1")


def test_configure_a_container(shell, running):
    (code,) = recipe("Configure a container")
    shell.write("/mnt/raftfs/app/limit", "1")
    shell.stub("app", 'trap "cp $1/limit $TOP/loaded" HUP; cp "$1/limit" "$TOP/loaded"; while :; do sleep 1000 & wait; done')
    shell.write("config/app/limit", "local")
    entry_point = code.replace("/config", f"{shell.top}/config")
    assert "--force" in shell.run(f"({entry_point}) 2>&1")
    assert (shell.read("config/app/limit"), shell.read("loaded")) == ("local", None)
    running(entry_point.replace("--once", "--once --force"))
    wait_until("the service has started", lambda: shell.read("loaded") == "1")
    shell.write("/mnt/raftfs/app/limit", "2")
    wait_until("the service has reloaded", lambda: shell.read("loaded") == "2")
    with shell.outage():
        second = code.replace("/config/app", "second")
        assert shell.run(f"(export ETCDCTL_{{COMMAND,DIAL}}_TIMEOUT=100ms; {second}) 2>/dev/null || echo exited") == "exited\n"
    shell.put("/app/limit", "broken")
    wait_until("the unchecked edit has arrived", lambda: shell.read("loaded") == "broken")


def test_distribute_to_machines_that_cannot_reach_the_store(shell, running):
    (code,) = recipe("Distribute to machines that cannot reach the store")
    shell.write("/etc/app.hosts", "one\ntwo\n")
    shell.write(f"one{shell.top}/etc/app/d/limit", "local")
    shell.write("/mnt/raftfs/app/d/limit", "1")
    shell.stub("rsync", 'to=${4/:/}; [ ! -e "${4%%:*}.down" ] && mkdir -p "$to" && rm -r "$to" && cp -a "$3" "$to"')
    running(code.replace("/srv/app", "copy --settle=0s"))

    def limits():
        return [shell.read(f"{host}{shell.top}/etc/app/d/limit") for host in ("one", "two")]

    wait_until("both have what was there", lambda: limits() == ["1", "1"])
    shell.write("one.down", "")
    shell.put("/app/d/limit", "2")
    wait_until("it rejects that", lambda: "reload failed" in shell.run("raftctl rollout /app 2>&1"))
    assert limits() == ["1", "1"]
    with shell.outage():
        assert limits() == ["1", "1"]
    (shell.top / "one.down").unlink()
    shell.put("/app/d/limit", "3")
    wait_until("both have the next version", lambda: limits() == ["3", "3"])


def test_the_resuming_script_is_the_one_that_test_following_runs():
    (code,) = recipe("Process every change, also after downtime")
    assert f'HOOK = r"""\n{code}"""' in pathlib.Path(__file__).with_name("test_following.py").read_text()


def test_compare_and_back_up(shell):
    compare = guide_block("distributing.md", "See what changed, and undo it")
    save, restore = recipe("Back up a directory, and restore it")[0].splitlines()
    shell.write("/mnt/raftfs/app/limit", "1\n")
    before = shell.run("readlink /mnt/raftfs/.revisions/current").strip()
    shell.write("/mnt/raftfs/app/limit", "2\n")
    assert "-1\n+2\n" in shell.run(f"good={before}\n{compare}")
    shell.run(save)
    shell.run("rm -r /mnt/raftfs/app")
    shell.run(restore)
    shell.mount.wait_idle(ignore=["delayed-invalidations"])
    assert shell.read("/mnt/raftfs/app/limit") == "2\n"

    shell.write("/mnt/raftfs/app/limit", "3\n")
    before = shell.run("readlink /mnt/raftfs/.revisions/current").strip()
    shell.run(restore)
    assert shell.run(f"cd /mnt/raftfs/.revisions; for n in $(seq {before} $(readlink current)); do cat $n/app/limit; done | uniq") == "3\n2\n"
    with shell.outage():
        for command in save, restore:
            assert shell.run(f"({command}) 2>/dev/null || echo failed") == "failed\n"
        assert shell.run("tar -xOf app.tar app/limit; ls -A /mnt/raftfs") == "2\n"


def test_go_back_to_a_revision(shell):
    """Since that revision, files were added and removed, and one became a directory."""
    code = guide_block("distributing.md", "Return to an earlier revision")
    for name in ("limit", "gone", "d/x"):
        shell.write(f"/mnt/raftfs/app/{name}", "1\n")
    good = shell.run("readlink /mnt/raftfs/.revisions/current").strip()
    shell.run("cd /mnt/raftfs/app; echo 2 > limit; echo 2 > new; rm gone; mkdir gone; echo 2 > gone/x; rm -r d")
    assert "/app/new" in shell.run(f"good={good}\n" + guide_block("distributing.md", "See what changed, and undo it"))
    shell.run(f"good={good}\n{code}")
    assert shell.run("cd /mnt/raftfs/.linearizable/app; grep -r . * | sort") == "d/x:1\ngone:1\nlimit:1\n"


@pytest.mark.parametrize("failing", ["flock", "cat"])
def test_the_counter_is_not_written_after_a_failed_step(shell, failing):
    page = (DOC / "guide" / "leases-and-locks.md").read_text()
    counter = re.search(r"^\(\n +flock 9.*?(?=^```)", page, re.M | re.S)[0]
    shell.write("/mnt/raftfs/jobs/runs", "7\n")
    assert shell.run(f"{failing}() {{ false; }}\n{counter}echo $?") == "1\n"
    assert shell.read("/mnt/raftfs/jobs/runs") == "7\n"
