# SPDX-License-Identifier: Apache-2.0
"""Runs the recipes in doc/raftfs-recipes.7 as written, except for substituted directories and stub programs.

It also runs some commands of the guide in harder cases than tests/guide/ does.
"""

import configparser
import os
import pathlib
import re
import shutil
import signal
import subprocess

import pytest
import raftctl
import servers
import tiers
from conftest import SHELL_SECONDS, WAIT_SECONDS, wait_until

DOC = pathlib.Path(__file__).resolve().parents[2] / "doc"
STUBS = """
systemctl() { echo "$@" >> "$TOP/reloaded"; }
app() { ! grep -q broken "$2/limit"; }
rsync() { [ ! -e "$TOP/$host.down" ] && mkdir -p "$(dirname "${4/:/}")" && rm -rf "${4/:/}" && cp -a "$3" "${4/:/}"; }
readlink() { while [ -e "$TOP/hold" ]; do command sleep 0.05; done; command readlink "$@"; }
sleep() { echo >> "$TOP/waited" && command sleep 0.1; }
"""


def blocks(page, title):
    """Returns the code blocks below this heading of a manual page."""
    section = re.search(rf'^\.S[SH] "?{re.escape(title)}"?\n(.*?)(?=^\.S[SH] )', (DOC / page).read_text(), re.M | re.S)[1]
    return [block.replace("\\-", "-").replace("\\(aq", "'") for block in re.findall(r"^\.nf\n(.*?)^\.fi", section, re.M | re.S)]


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
            "PATH": f"{program.parent}:{os.environ['PATH']}",
        }

    def _script(self, code):
        return STUBS + code.replace("/mnt/raftfs", self.mount.path).replace("/etc/", f"{self.top}/etc/").replace(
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

    def time_out(self):
        """Makes the calls that wait for the store time out, until the script sleeps before it tries again."""

        def has_slept():
            self.mount.clock.advance(WAIT_SECONDS)
            return self.read("waited")

        wait_until("the script has given up once", has_slept)


@pytest.fixture
def shell(raftd, mount_on, tmp_path, clock):
    program = raftctl.find()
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


def test_reload_a_service(shell, running):
    code, _ = recipe("Reload a service when its configuration changes")
    shell.write("/mnt/raftfs/app/limit", "1")
    shell.write("/etc/app/limit", "0")
    running(code)
    wait_until("it has what was there", lambda: shell.read("/etc/app/limit") == "1")
    shell.write("/mnt/raftfs/app/limit", "broken")
    wait_until("that was looked at", lambda: shell.read("/etc/app.new/limit") == "broken")
    assert shell.read("/etc/app/limit") == "1" and shell.read("/etc/app.old/limit") == "0"
    shell.write("/mnt/raftfs/app/limit", "3")
    wait_until("it goes on", lambda: shell.read("/etc/app/limit") == "3")
    assert shell.read("reloaded").startswith("reload app\n")


def test_a_change_is_applied_if_the_store_fails_right_after_the_event(shell, running):
    code, _ = recipe("Reload a service when its configuration changes")
    shell.write("/mnt/raftfs/app/limit", "1")
    shell.write("/etc/app/limit", "0")
    running(code)
    wait_until("it follows", lambda: shell.read("/etc/app/limit") == "1")
    shell.write("hold", "")  # the script does not read the change before the store is gone
    with open(shell.mount.at(".watch/app/%events"), "rb", buffering=0) as events:
        shell.write("/mnt/raftfs/app/limit", "2")
        assert events.read(100)
    shell.node.kill9()
    (shell.top / "hold").unlink()
    shell.time_out()
    shell.node.start()
    wait_until("it is followed", lambda: shell.read("/etc/app/limit") == "2")


def test_the_unit_starts_following_when_the_store_comes_up(shell, running):
    """Runs the unit from the manual as systemd would."""
    code, text = recipe("Reload a service when its configuration changes")
    unit = configparser.ConfigParser()
    unit.optionxform = str
    unit.read_string(text)
    assert unit["Service"]["Restart"] == "always"
    shell.write("/mnt/raftfs/app/limit", "1")
    shell.write("/etc/app/limit", "0")
    shell.node.kill9()
    running(f"while :; do\n{code}\nsleep {unit['Service']['RestartSec']}; done")
    shell.time_out()
    shell.node.start()
    wait_until("it follows", lambda: shell.read("/etc/app/limit") == "1")


def test_distribute_without_a_mount(shell, running):
    (code,) = recipe("Distribute to machines without a mount")
    shell.write("/mnt/raftfs/hosts", "one\ntwo\n")
    shell.write("/mnt/raftfs/app/d/limit", "1")
    shell.write("one.down", "")
    running(code)

    def has(host, limit):
        return shell.read(f"{host}{shell.top}/etc/app/d/limit") == limit

    wait_until("it has what was there", lambda: has("two", "1"))
    shell.write("/mnt/raftfs/app/d/limit", "2")
    wait_until("who is down holds up nobody", lambda: has("two", "2"))
    (shell.top / "one.down").unlink()
    wait_until("it is back, and has it", lambda: has("one", "2"))


def test_the_resuming_script_is_the_one_that_test_following_runs():
    (code,) = recipe("Process every change, also after downtime")
    assert f'HOOK = r"""\n{code}"""' in pathlib.Path(__file__).with_name("test_following.py").read_text()


def test_compare_and_back_up(shell):
    compare = guide_block("distributing.md", "See what changed, and undo it")
    save, restore = recipe("Back up a directory, and restore it")[0].splitlines()
    shell.write("/mnt/raftfs/app/limit", "1\n")
    before = shell.run("readlink /mnt/raftfs/.revisions/current").strip()
    shell.write("/mnt/raftfs/app/limit", "2\n")
    assert "< 1\n---\n> 2\n" in shell.run(f"good={before}\n{compare}")
    shell.run(save)
    shell.run("rm -r /mnt/raftfs/app")
    shell.run(restore)
    assert shell.read("/mnt/raftfs/app/limit") == "2\n"


def test_go_back_to_a_revision(shell):
    """Since that revision, files were added and removed, and one became a directory."""
    if not shutil.which("rsync"):
        pytest.skip("no rsync")
    code = guide_block("distributing.md", "Return to an earlier revision")
    for name in ("limit", "gone", "d/x"):
        shell.write(f"/mnt/raftfs/app/{name}", "1\n")
    good = shell.run("readlink /mnt/raftfs/.revisions/current").strip()
    shell.run("cd /mnt/raftfs/app; echo 2 > limit; echo 2 > new; rm gone; mkdir gone; echo 2 > gone/x; rm -r d")
    assert "Only in" in shell.run(f"good={good}\n" + guide_block("distributing.md", "See what changed, and undo it"))
    shell.run(f"unset -f rsync; good={good}\n{code}")
    assert shell.run("cd /mnt/raftfs/app; grep -r . | sort") == "d/x:1\ngone:1\nlimit:1\n"


def test_a_service_is_listed_each_time_it_is_started(shell):
    """Each start comes right after the previous process was killed, whose lease may still exist."""
    register = guide_block("leases-and-locks.md", "Register a service while it runs")
    code = register.replace("/mnt/raftfs", shell.mount.path) + "echo listed; exec sleep 1000"
    for _ in range(tiers.size(8, 20)):
        with subprocess.Popen(["bash", "-c", code], stdout=subprocess.PIPE) as service:
            try:
                assert service.stdout.readline() == b"listed\n"
            finally:
                service.kill()
    wait_until("they are gone", lambda: not os.listdir(shell.mount.at("services")))
