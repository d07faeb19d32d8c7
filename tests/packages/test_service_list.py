# SPDX-License-Identifier: Apache-2.0
"""A service's registration (leases-and-locks.md) leads to HAProxy's list (examples/haproxy), with Debian's systemd and HAProxy."""

import contextlib
import shutil

import containers
import pages
import pytest
from walkthrough import repeat

pytestmark = pytest.mark.full

ENTRIES = "/mnt/raftfs/.linearizable/services/web"
# A second HAProxy stands in for the service. It runs as an ordinary user, and responds with its machine's name.
START_SERVICE = """cat >/srv/web.cfg <<END
frontend web
    mode http
    bind :8080
    timeout client 1m
    http-request return status 200 content-type text/plain string $(uname -n)
END
cat >/etc/systemd/system/web.service <<END
[Service]
User=www-data
ExecStart=haproxy -f /srv/web.cfg
Restart=on-failure
[Install]
WantedBy=multi-user.target
END
systemctl enable --now web"""
START_HAPROXY = """useradd --system haproxy
systemd-tmpfiles --create haproxy.conf
systemctl enable --now haproxy"""
REQUESTS = "for n in 1 2 3 4; do curl -fsS 127.0.0.1:8000 || echo failed; echo; done | sort -u | xargs"


@pytest.fixture
def machines(build, tmp_path):
    """The member a, which also runs HAProxy, and the machine b, which only mounts. The service runs on both."""
    if not shutil.which("haproxy", path=containers.PATH):
        pytest.skip("no haproxy: run scripts/install-deps --full-tests")
    with containers.with_build("ab", build, tmp_path) as (a, b):
        a.run("raftctl init")
        b.run("raftctl join", stdin=a.run("raftctl invite b --mount-only --read-write"))
        for machine in a, b:
            machine.copy_packages("haproxy", "curl")
            machine.run(START_SERVICE)
        a.run(f"echo {b.address} b >>/etc/hosts\n{START_HAPROXY}")
        with contextlib.closing(a.open_shell()) as on_a, contextlib.closing(b.open_shell()) as on_b:
            for shell in on_a, on_b:
                repeat("leases-and-locks.md", "Register a service while it runs", shell)
            a.wait_for(f"cat {ENTRIES}/*")
            pages.Page(pages.SOURCE / "examples/haproxy/README.md").run({"a": on_a})
        yield a, b


def wait_listed(a, names):
    """Waits until exactly these machines have an entry, are in HAProxy's file, and get its requests."""
    addresses = " ".join(f"{name}:8080" for name in names.split())
    a.wait_for(f'test "$(cat {ENTRIES}/* | xargs)" = "{addresses}"')
    a.wait_for(f"""test "$(awk '$1 == "server" {{ print $3 }}' /etc/haproxy/web/web.cfg | xargs)" = '{addresses}'""")
    a.wait_for(f'test "$({REQUESTS})" = "{names}"')


def check_the_service_stops_and_crashes(a, b):
    lease = "cat /mnt/raftfs/.leases/web.b/id"
    b.run(f"systemctl stop web\ntest ! -e {ENTRIES}/b")
    wait_listed(a, "a")
    b.run("systemctl start web")
    wait_listed(a, "a b")
    before = b.run(lease).strip()
    b.run("systemctl kill --signal=KILL web")
    b.wait_for(f"{lease} | grep -v {before}")
    wait_listed(a, "a b")
    b.run("systemctl stop web-register\nsystemctl is-active web")
    wait_listed(a, "a")
    b.run("systemctl restart web")
    wait_listed(a, "a b")


def check_restarted_mounts(a, b):
    changes = "raftctl log /services"
    before = a.run(changes)
    for machine in a, b:
        machine.run("systemctl restart mnt-raftfs.mount")
    assert a.run(REQUESTS) == "a b\n" and a.run(changes) == before


def check_deletions_and_edits(a):
    for command in f"rm {ENTRIES}/b", f"sed -i s/8080/1/ {ENTRIES}/b", "raftctl leases revoke web.b", "rm -r /mnt/raftfs/services || true":
        a.run(command)
        wait_listed(a, "a b")
    a.run(f"echo 'not an address' >{ENTRIES}/junk\ncp {ENTRIES}/a {ENTRIES}/a~\nraftctl rollout /services/web --wait")
    assert a.run("grep -c '^ *server' /etc/haproxy/web/web.cfg") == "2\n"
    a.run(f"rm {ENTRIES}/junk {ENTRIES}/a~")


def check_expired_entries(a, b):
    """Without the mounts, the leases expire. The last list keeps working."""
    for machine in b, a:
        machine.run("systemctl stop mnt-raftfs.mount")
    a.wait_for("raftctl status | grep '/services/web is rejected'")
    a.wait_for("journalctl --unit 'raftfs-sync@*' | grep 'no instance is registered'")
    assert a.run(REQUESTS) in ("a\n", "b\n", "a b\n")
    for machine in a, b:
        machine.run("systemctl start mnt-raftfs.mount")
    wait_listed(a, "a b")
    a.run("raftctl rollout /services/web --wait")  # that may have been the last list, with one of a single entry still to come
    a.wait_for("raftctl status | grep ^OK")


def check_an_outage(a, b):
    a.run("systemctl stop raftd\nsystemctl restart haproxy")
    assert a.run(REQUESTS) == "a b\n"
    b.run("systemctl stop web")
    a.wait_for(f'test "$({REQUESTS})" = a')
    b.shut_down()
    b.boot().wait_for("systemctl is-active web")
    a.wait_for(f'test "$({REQUESTS})" = "a b"')
    b.run("systemctl restart web")
    a.run("systemctl start raftd")
    a.wait_for(f"rm {ENTRIES}/b")  # the next one is from b's new boot
    wait_listed(a, "a b")


def test_the_list_follows_the_services_and_repairs_itself(machines):
    a, b = machines
    wait_listed(a, "a b")
    check_the_service_stops_and_crashes(a, b)
    check_restarted_mounts(a, b)
    check_deletions_and_edits(a)
    check_expired_entries(a, b)
    check_an_outage(a, b)
