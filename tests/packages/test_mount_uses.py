# SPDX-License-Identifier: Apache-2.0
"""The recipes of mount-uses.md work with Debian's systemd, nginx and certbot. Pebble is the certificate authority."""

import contextlib
import json
import os
import shutil

import containers
import pages
import pytest

pytestmark = pytest.mark.full

SITE = "shop.example.com"
GET = f"curl -fsS --connect-to ::127.0.0.1: http://{SITE}/"
CERTIFICATE = f"/mnt/raftfs/.linearizable/letsencrypt/live/{SITE}/cert.pem"
PEBBLE = {"listenAddress": ":14000", "certificate": "ca.pem", "privateKey": "ca.key", "httpPort": 80, "tlsPort": 443}
START_PEBBLE = """cat >pebble.json
openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=pebble -keyout ca.key -out ca.pem
systemd-run --same-dir -E PEBBLE_VA_NOSLEEP=1 -E PEBBLE_WFE_NONCEREJECT=0 pebble -config pebble.json"""
RENEW = "certbot renew --force-renewal --no-random-sleep-on-renew"


@pytest.fixture
def machines(build, tmp_path):
    """The member a, which also runs Pebble, and the machine b, which only mounts. Pebble fetches its challenges from b."""
    if not all(shutil.which(name, path=containers.PATH) for name in ("nginx", "certbot", "pebble")):
        pytest.skip("no nginx, certbot or pebble: run scripts/install-deps --full-tests")
    with containers.with_build("ab", build, tmp_path) as (a, b):
        a.run("raftctl init")
        b.run("raftctl join", stdin=a.run("raftctl invite b --mount-only --read-write"))
        for machine in a, b:
            machine.copy_packages("nginx", "certbot", "pebble", "curl", "python3-cffi-backend")  # the last provides a virtual package
            machine.run("systemctl daemon-reload\nsystemctl enable nginx")
            machine.run(f"printf '\nserver = https://{a.address}:14000/dir\nno-verify-ssl = true\n' >>/etc/letsencrypt/cli.ini")
        a.run(f"echo {b.address} {SITE} >>/etc/hosts\n{START_PEBBLE}", stdin=json.dumps({"pebble": PEBBLE}))
        a.wait_for("curl -fk https://localhost:14000/dir")
        yield a, b


def page(name):
    return pages.Page(pages.find(name))


def wait_answer(machines, text):
    for machine in machines:
        machine.wait_for(f"{GET} | grep -x {text}")


def check_edits(a, b):
    wait_answer((a, b), "closed")
    a.run("echo broken >/mnt/raftfs/nginx/broken.conf")
    b.wait_for("journalctl -u nginx-reload | grep 'emerg.*broken.conf'")
    assert b.run(GET) == "closed\n"
    a.run("cd /mnt/raftfs/nginx\nrm broken.conf\nfor n in $(seq 20); do sed -i -E s/closed[0-9]*/closed$n/ shop.conf; done")
    wait_answer((a, b), "closed20")


def wait_current_certificate(machines):
    """Returns the serial number of the stored certificate, once all machines serve it."""
    serial = machines[0].run(f"openssl x509 -noout -serial -in {CERTIFICATE}").strip()
    for machine in machines:
        machine.wait_for(f"openssl s_client -connect 127.0.0.1:443 | openssl x509 -noout -serial | grep -x {serial}")
    return serial


def check_renewal(a, b):
    first = wait_current_certificate((a, b))
    renewal = b.start(f"{RENEW} --pre-hook 'touch /run/locked; until [ -e /run/go ]; do sleep 0.1; done'")
    b.wait_for("test -e /run/locked")
    assert "Another instance of Certbot is already running" in a.attempt(RENEW).stderr
    b.run("touch /run/go")
    output = renewal.communicate(timeout=containers.COMMAND_SECONDS)
    assert renewal.returncode == 0, output
    assert wait_current_certificate((a, b)) != first
    assert "Permission denied" in b.attempt(f"runuser -u www-data cat {os.path.dirname(CERTIFICATE)}/privkey.pem").stderr


def check_cron_job(a, b):
    assert a.attempt("/etc/cron.daily/report >/dev/full").returncode != 0
    jobs = [machine.start("run-parts --regex '^report$' /etc/cron.daily") for machine in (a, b, a, b)]
    days = "".join(job.communicate(timeout=containers.COMMAND_SECONDS)[0] for job in jobs).splitlines()
    assert [job.returncode for job in jobs] == [0] * 4
    assert days and len(days) == len(set(days))  # midnight may pass


def test_the_page(machines):
    a, b = machines
    uses = page("mount-uses.md")
    with contextlib.closing(a.open_shell()) as on_a, contextlib.closing(b.open_shell()) as on_b:
        shells = {"a": on_a, "b": on_b}
        uses.run(shells, until="Share certbot's certificates")
        check_edits(a, b)
        uses.run(shells)
        check_renewal(a, b)
        check_cron_job(a, b)
        assert a.run("sort /mnt/raftfs/.linearizable/services/*") == "a:80\nb:80\n"
        on_b.run("exec 9<&-")
        a.wait_for('test "$(cat /mnt/raftfs/services/*)" = a:80')

    b.run("echo RAFTFS_EXTRA_OPTIONS=keep=/var/lib/raftfs.kept >/etc/default/mnt-raftfs\nsystemctl restart mnt-raftfs.mount")
    a.run("sed -i s/closed20/remounted/ /mnt/raftfs/nginx/shop.conf")
    wait_answer(machines, "remounted")
    b.wait_for("! grep . /mnt/raftfs/.status/pending")
    a.power_off()
    b.shut_down()
    wait_answer([b.boot()], "remounted")
    a.boot().wait_for("systemctl is-active raftd && systemctl is-active nginx")
    a.run("sed -i s/remounted/rebooted/ /mnt/raftfs/nginx/shop.conf")
    wait_answer(machines, "rebooted")
