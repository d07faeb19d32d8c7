# SPDX-License-Identifier: Apache-2.0
"""Rollouts to real nginx servers: a fleet of four, and examples/nginx."""

import contextlib
import http.client
import os
import pathlib
import shutil
import signal
import socket
import subprocess

import pytest
import raftctl
import servers
from conftest import needs_mounts, wait_states
from observer import observing
from real_services import find, request
from syncing import fill, texts
from waiting import PATIENCE_SECONDS, wait_until

pytestmark = pytest.mark.full
EXAMPLE = pathlib.Path(__file__).resolve().parents[2] / "examples" / "nginx"
FILE_BYTES_MAX = 1 << 20  # as with LimitFSIZE= in the unit

# It stands in for systemd, and runs in the host's directory. Like a unit, the service ends as a whole when its main process dies.
SYSTEMCTL = """
is_alive() {{ grep -qs '^State:.[^Z]' "/proc/$1/status"; }}
echo "$1" >> calls
master=$(cat pid 2> /dev/null)
if is_alive "$master"; then
    workers=$(cat "/proc/$master/task/$master/children")
    kill -HUP "$master"
    for worker in $workers; do while is_alive "$worker"; do sleep 0.02; done; done
elif [ "$1" = reload-or-restart ]; then
    rm -f socket
    setsid sh -c 'echo $$ > group; prlimit --core=0 --fsize={limit} {nginx} -g "daemon off;"; kill -KILL 0' >> nginx.log 2>&1 &
    until {curl} > /dev/null; do sleep 0.02; done
else
    echo "app.service is not active, cannot reload." >&2
    exit 1
fi
"""


def site(text):
    return {"main.conf": "", "site.conf": f"return 200 {text};"}


# nginx -t accepts it. The running master process dies of SIGXFSZ when it writes its first line to this log.
FATAL = site("fatal") | {"main.conf": "error_log full.log notice;"}


@pytest.fixture
def fleet(node, publish, start, tmp_path_factory):
    """fleet(verb) starts four hosts whose reload is `systemctl VERB app`. Returns their directories."""
    nginx, curl = f"{find('nginx')} -p . -e stderr -c nginx.conf", f"{find('curl')} -fsS --unix-socket socket http://localhost/"
    homes = [tmp_path_factory.mktemp("nginx") for _ in range(4)]

    def run(verb):
        publish(site("one"))
        for number, home in enumerate(homes):
            temporary = "".join(f"{kind}_temp_path temp; " for kind in ("client_body", "fastcgi", "proxy", "scgi", "uwsgi"))
            server = f"server {{ listen unix:{home}/socket; include {home}/app/site.conf; }}"
            main = f"include {home}/app/main.conf; pid pid; events {{}}"
            (home / "nginx.conf").write_text(f"{main} http {{ access_log off; {temporary} {server} }}")
            (home / "systemctl").write_text(SYSTEMCTL.format(limit=FILE_BYTES_MAX, nginx=nginx, curl=curl))
            (home / "full.log").write_bytes(bytes(FILE_BYTES_MAX))
            raftctl.run(node, "sync", "/app", home / "app", "--once")
            restart(home)
            commands = {"check": f"{nginx} -t -q", "reload": f"sh systemctl {verb} app", "health": curl}
            start(node, f"web{number}", *(f"--{name}=cd {home} && {text}" for name, text in commands.items()), target=home / "app")
        wait_states(node, {f"web{number}": "applied" for number in range(len(homes))})
        return homes

    yield run
    for home in homes:
        with contextlib.suppress(FileNotFoundError, ProcessLookupError):
            os.killpg(int((home / "group").read_text()), signal.SIGKILL)


def restart(home):
    subprocess.run(["sh", "systemctl", "reload-or-restart", "app"], cwd=home, check=True, timeout=PATIENCE_SECONDS)
    (home / "calls").write_text("")


def answers(homes):
    return [request(home / "socket") for home in homes]


def roll(node, source, files):
    command = raftctl.command(node, "publish", fill(source, files), "/app", "--waves=1,10%,100%", "--soak=1s")
    return subprocess.run(command, capture_output=True, text=True, check=False)


def assert_stopped_at_the_canary(done, homes):
    error = done.stderr.splitlines()[-1]
    assert done.returncode == 1 and "host web0 " in error and "nothing was published" in error, done
    assert "File size limit exceeded" in (homes[0] / "nginx.log").read_text()
    assert [texts(home / "app") for home in homes] == [site("one")] * 4
    assert [(home / "calls").read_text() for home in homes[1:]] == [""] * 3


@needs_mounts
def test_a_change_that_kills_nginx_reaches_one_host_whose_reload_restarts_it(node, fleet, tmp_path):
    homes = fleet("reload-or-restart")
    done = roll(node, tmp_path / "next", FATAL)
    assert_stopped_at_the_canary(done, homes)
    assert "the hosts are back on the proven version" in done.stderr and answers(homes) == [(200, "one")] * 4
    done = roll(node, tmp_path / "next", site("two"))
    assert done.returncode == 0 and answers(homes) == [(200, "two")] * 4, done


@needs_mounts
def test_a_dead_nginx_that_the_reload_cannot_start_has_the_proven_files(node, fleet, tmp_path):
    homes = fleet("reload")
    assert_stopped_at_the_canary(roll(node, tmp_path / "next", FATAL), homes)
    assert answers(homes) == [None] + [(200, "one")] * 3
    assert "cannot reload" in raftctl.run(node, "rollout", "/app")
    restart(homes[0])
    assert answers(homes) == [(200, "one")] * 4


@pytest.fixture
def example(raftd, tmp_path):
    """Starts examples/nginx. Yields a function that runs one of its scripts, and the ports of the web servers."""
    if not shutil.which("nginx", path=f"{os.environ['PATH']}:/usr/sbin"):
        pytest.skip("no nginx (Debian: nginx-light)")
    base = 24100
    for offset in (1, 2, 3, 11, 12, 13, 21, 22, 23):
        servers.take_port(base + offset)
    variables = {"DEMO_DIR": tmp_path / "demo dir", "DEMO_PORT": base, "RAFTD": raftd, "RAFTCTL": raftctl.find()}
    environment = os.environ | {name: str(value) for name, value in variables.items()}
    environment["ETCDCTL_COMMAND_TIMEOUT"] = f"{PATIENCE_SECONDS}s"

    def run(script, *words, status=0):
        done = subprocess.run([EXAMPLE / script, *words], env=environment, capture_output=True, text=True, check=False)
        assert done.returncode == status, done
        return done.stdout + done.stderr

    try:
        run("start")
        yield run, [base + 21, base + 22, base + 23]
    finally:
        run("stop", "--clean")
    assert not (tmp_path / "demo dir").exists()


def get(port):
    with contextlib.closing(http.client.HTTPConnection("127.0.0.1", port, timeout=PATIENCE_SECONDS)) as connection:
        connection.request("GET", "/")
        response = connection.getresponse()
        assert response.status == 200
        return response.read().decode()


def test_nginx_gets_good_configurations_and_never_a_broken_one(example, tmp_path):
    run, ports = example
    original = (EXAMPLE / "site/hello.conf").read_text()
    with observing(lambda: [get(port) for port in ports]):
        for number in range(2, 6):
            good = original.replace("version 1", f"version {number}")
            assert "applied on 3 hosts" in run("ctl", "publish", fill(tmp_path / "site", {"hello.conf": good}), "/nginx", "--wait")
            assert [get(port) for port in ports] == [f"version {number}\n"] * 3

            told = run("ctl", "publish", fill(tmp_path / "site", {"hello.conf": good + "retrun 200;\n"}), "/nginx", "--wait", status=1)
            assert 'unknown directive "retrun"' in told and "rolled back" in told
            assert "nothing to change" in run("ctl", "publish", fill(tmp_path / "site", {"hello.conf": good}), "/nginx", "--wait")
            assert [get(port) for port in ports] == [f"version {number}\n"] * 3
    sick = fill(tmp_path / "site", {"hello.conf": good.replace("return 200", "return 500")})
    told = run("ctl", "publish", sick, "/nginx", "--waves=1,100%", "--soak=1s", status=1)
    assert "host a " in told and "nothing was published" in told
    assert [get(port) for port in ports] == ["version 5\n"] * 3

    pid_file = tmp_path / "demo dir/web/b/nginx.pid"
    master = int(pid_file.read_text())
    os.kill(master, signal.SIGTERM)
    wait_until("nginx b has exited", lambda: not pathlib.Path(f"/proc/{master}/fd/0").exists())
    run("ctl", "publish", fill(tmp_path / "site", {"hello.conf": original}), "/nginx", "--wait")
    assert [get(port) for port in ports] == ["version 1\n"] * 3
    assert run("stop") == "a stopped\nb stopped\nc stopped\n"
    run("start")
    assert [get(port) for port in ports] == ["version 1\n"] * 3


def test_the_example_survives_bad_edits_and_an_outage(example, tmp_path):
    run, ports = example
    original = (EXAMPLE / "site/hello.conf").read_text()
    good = original.replace("version 1", "version 2")
    run("ctl", "publish", fill(tmp_path / "site", {"hello.conf": good}), "/nginx", "--wait")

    def check_answers():
        assert [get(port) for port in ports] == ["version 2\n"] * 3

    run("start")  # everything is already running
    check_answers()
    with socket.create_server(("127.0.0.1", 0)) as other:
        taken = fill(tmp_path / "site", {"hello.conf": f"{original}listen 127.0.0.1:{other.getsockname()[1]};"})
        assert "rolled back" in run("ctl", "publish", taken, "/nginx", "--wait", status=1)
    run("ctl", "put", "/nginx/hello.conf", "retrun 200;")
    wait_until("all hosts reject the edit", lambda: run("ctl", "rollout", "/nginx").count("retrun") >= 3)
    run("../three-node/stop")
    check_answers()
    run("start")
    run("ctl", "undo", "/nginx", "--edits", "--wait")
    check_answers()
    run("ctl", "publish", EXAMPLE / "site", "/nginx", "--wait")
    assert [get(port) for port in ports] == ["version 1\n"] * 3
