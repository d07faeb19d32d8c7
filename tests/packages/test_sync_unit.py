# SPDX-License-Identifier: Apache-2.0
"""raftfs-sync@ under a real systemd: a daemon of the reload command outlives the unit, and a service boots with its secret."""

import re
import shutil

import containers
import pages
import programs
import pytest

pytestmark = pytest.mark.full

HAPROXY = """defaults
  mode http
frontend site
  bind 127.0.0.1:81
  http-request return status 200 content-type text/plain string {}
""".format
RELOAD = "haproxy -D -f /srv/haproxy.cfg -p /run/haproxy.pid -sf $(cat /run/haproxy.pid)"
HEALTH = "test ! -e /run/hang || timeout 1d sleep 1d"
INSTALL = f"raftctl sync /proxy/haproxy.cfg /srv/haproxy.cfg --reload '{RELOAD}' --health '{HEALTH}' --health-interval 100ms --install proxy"
UNIT = "/usr/local/lib/systemd/system/raftfs-sync@.service"
APP = "[Service]\nUser=daemon\nExecStartPre=cat /run/app-secrets/password\nExecStart=sleep infinity\n[Install]\nWantedBy=multi-user.target\n"


@pytest.fixture
def machine(build, tmp_path):
    if not all(shutil.which(name, path=containers.PATH) for name in ("haproxy", "age")):
        pytest.skip("no haproxy or age: run scripts/install-deps --full-tests")
    with containers.with_build("a", build, tmp_path) as (made,):
        made.copy_packages("haproxy", "curl", "age")
        made.run("raftctl init")
        yield made


def publish(machine, text, *options):
    machine.run(f"mkdir -p proxy\ncat >proxy/haproxy.cfg\nraftctl publish proxy /proxy {' '.join(options)}", stdin=HAPROXY(text))


def test_haproxy_outlives_the_unit_but_a_health_command_does_not(machine):
    publish(machine, "one")
    for command in INSTALL, "systemctl restart raftfs-sync@proxy", INSTALL, f"{INSTALL} --repair":
        assert machine.run(f"{command} >&2\ncurl -fsS 127.0.0.1:81") == "one"
    publish(machine, "two", "--wait")
    machine.run("touch /run/hang")
    machine.wait_for("pgrep -x sleep")
    machine.run("systemctl stop raftfs-sync@proxy")
    assert machine.attempt("pgrep -x 'sleep|timeout'").stdout == ""
    machine.wait_for("curl -fsS 127.0.0.1:81 | grep -x two")


def test_haproxy_outlives_the_upgrade_from_0_10_0(machine, tmp_path):
    """The unit of that release had no KillMode=. The hook is that of the archive and the RPM."""
    shutil.copy(programs.peer("raftctl-fa9a11e"), tmp_path / "shared/old-raftctl")
    shutil.copy(pages.SOURCE / "packaging/hooks", tmp_path / "shared/hooks")
    machine.run(f"cp -a {UNIT} /usr/local/bin/raftctl .\nsed -i /^KillMode/d {UNIT}\nsystemctl daemon-reload")
    machine.run(f"install {containers.SHARED}/old-raftctl /usr/local/bin/raftctl")
    publish(machine, "one")
    machine.run(f"{INSTALL}\ninstall raftctl /usr/local/bin/\ncp raftfs-sync@.service {UNIT}")
    sync = "systemctl show --property MainPID --value raftfs-sync@proxy"
    old_sync = machine.run(sync)
    machine.run(f"install -D {containers.SHARED}/hooks /usr/local/share/raftfs/package-hooks")
    machine.run("/usr/local/share/raftfs/package-hooks after-install upgrade")
    assert machine.run(sync) != old_sync and machine.run("curl -fsS 127.0.0.1:81") == "one"


def test_a_service_boots_with_the_secret_of_the_guide(machine):
    (recipe,) = (code for code in re.findall(r"```console\n(.*?)```", (pages.GUIDE / "sync.md").read_text(), re.DOTALL) if "secrets" in code)
    machine.run("cat >/etc/systemd/system/app.service\nsystemctl enable app", stdin=APP)
    machine.run("age-keygen -o /etc/raftfs/host.key\nmkdir secrets")
    machine.run("echo secret | age -r $(age-keygen -y /etc/raftfs/host.key) >secrets/password.age\nraftctl publish secrets /secrets")
    machine.run(f"{recipe}systemctl is-active app")
    machine.run("systemctl disable raftd mnt-raftfs.mount")  # the cluster comes late
    machine.shut_down()
    machine.boot().wait_for("journalctl -b -u app | grep -i condition")
    machine.run("systemctl start raftd")
    machine.wait_for("systemctl is-active app")
    assert "Failed" not in machine.run("journalctl -b -u app")
