# SPDX-License-Identifier: Apache-2.0
"""Waves with real nginx, and with etcd as the store."""

import collections
import contextlib
import subprocess

import programs
import pytest
import raftctl
import servers
from conftest import CHECK, wait_states
from observer import observing
from real_services import find, request, service
from syncing import fill, texts
from waiting import wait_until

pytestmark = pytest.mark.full
RECORD = "--reload=cat app/limit >> loaded; echo >> loaded"


def test_of_ten_nginx_hosts_one_ever_serves_a_bad_configuration(node, publish, start, tmp_path_factory):
    nginx, curl = find("nginx"), find("curl")
    homes = {f"web{i}": tmp_path_factory.mktemp("nginx") for i in range(10)}
    served = collections.defaultdict(set)

    def look():
        for name, home in homes.items():
            served[request(home / "socket")].add(name)

    def wait_all(answer):
        wait_until(f"all answer {answer}", lambda: all(request(home / "socket") == answer for home in homes.values()))

    publish({"site.conf": "return 200 one;"})
    with contextlib.ExitStack() as stack:
        for name, home in homes.items():
            temporary = "".join(f"{kind}_temp_path {home}/temp; " for kind in ("client_body", "fastcgi", "proxy", "scgi", "uwsgi"))
            server = f"server {{ listen unix:{home}/socket; include {home}/conf/site.conf; }}"
            (home / "nginx.conf").write_text(f"pid {home}/pid; events {{}} http {{ access_log off; {temporary} {server} }}")
            raftctl.run(node, "sync", "/app", home / "conf", "--once")
            command = [nginx, "-e", "stderr", "-c", f"{home}/nginx.conf"]
            process = stack.enter_context(service(*command, "-g", "daemon off;"))
            wait_until("nginx answers", lambda home=home: request(home / "socket"))
            # The reload returns once the old worker has gone, so that no result depends on the soak time.
            workers = f"/proc/{process.pid}/task/{process.pid}/children"
            reload = f"old=$(cat {workers}); kill -HUP {process.pid}; while kill -0 $old 2> /dev/null; do sleep 0.02; done"
            health = f"--health={curl} -fsS --unix-socket {home}/socket http://localhost/"
            start(node, name, f"--check={' '.join(command)} -t -q", f"--reload=echo >> {home}/reloads; {reload}", health, target=home / "conf")
        wait_states(node, dict.fromkeys(homes, "applied"))
        waves = "--waves=1,30%,100%", "--soak=1s"
        with observing(look):
            publish({"site.conf": "return 200 two;"}, *waves)
            wait_all((200, "two"))
            assert [(home / "reloads").read_text() for home in homes.values()] == ["\n"] * 10
            with pytest.raises(AssertionError, match="stopped in wave 1 of 3: host web0 .*unhealthy.*500"):
                publish({"site.conf": "return 500 bad;"}, *waves)
            wait_all((200, "two"))
    assert served[500, "bad"] <= {"web0"}
    assert [(home / "reloads").read_text() for home in homes.values()] == ["\n" * 3] + ["\n"] * 9


def test_waves_work_with_etcd(start, tmp_path):
    with servers.Node(programs.peer("etcd-3.7.1"), tmp_path) as etcd:
        raftctl.run(etcd, "publish", fill(tmp_path / "source", {"limit": "1", "gone": ""}), "/app")
        hosts = [start(etcd, name, CHECK, RECORD) for name in "ab"]
        wait_states(etcd, dict.fromkeys("ab", "applied"))
        raftctl.run(etcd, "publish", fill(tmp_path / "source", {"limit": "2"}), "/app", "--waves=1,2", "--soak=0s")
        assert [(texts(host.dir), (host.home / "loaded").read_text()) for host in hosts] == [({"limit": "2"}, "1\n2\n")] * 2
        too_large = fill(tmp_path / "source", {"limit": "3", "a": "x" * 1_000_000, "b": "x" * 1_000_000})
        command = raftctl.command(etcd, "publish", too_large, "/app", "--waves=1", "--soak=0s", "--hold=1h")
        assert subprocess.run(command, check=False).returncode == 1
        hosts[0].wait_for({"limit": "2"})
