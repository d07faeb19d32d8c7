# SPDX-License-Identifier: Apache-2.0
"""The guide's flag and cron job, and examples/certbot, work with Debian's systemd, nginx and certbot. Pebble is the certificate authority.

The machine b already serves a site with a certificate, has the cron job, and polls the flag. Each recipe goes through a bad edit, an
outage and a stopped mount. test_service_list.py runs the recipe for HAProxy.
"""

import contextlib
import json
import os
import re
import shutil

import containers
import pages
import pytest
from walkthrough import repeat

pytestmark = pytest.mark.full

SITE = "shop.example.com"
GET = f"curl -fsS --connect-to ::127.0.0.1: http://{SITE}/"
CERTIFICATE = f"/mnt/raftfs/.linearizable/letsencrypt/live/{SITE}/cert.pem"
PEBBLE = {"listenAddress": ":14000", "certificate": "ca.pem", "privateKey": "ca.key", "httpPort": 80, "tlsPort": 443}
START_PEBBLE = """cat >pebble.json
openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=pebble -keyout ca.key -out ca.pem
systemd-run --same-dir -E PEBBLE_VA_NOSLEEP=1 -E PEBBLE_WFE_NONCEREJECT=0 pebble -config pebble.json"""
LOCAL_SITE = "local.example.com"
SERVE_LOCAL_SITE = """rm -f /etc/nginx/sites-enabled/default
echo 'server { listen 80; root /var/www/html; }' >/etc/nginx/sites-enabled/local
mkdir -p /var/www/html
echo local >/var/www/html/index.html
systemctl enable --now nginx"""
LOCAL_JOBS = """mkdir -p /etc/cron.daily
for job in report rotate; do printf '#!/bin/sh\necho local %s\n' $job | install /dev/stdin /etc/cron.daily/$job; done"""
NGINX_PID = "systemctl show --property MainPID --value nginx"
RENEW = "certbot renew --config-dir /mnt/raftfs/letsencrypt --force-renewal --no-random-sleep-on-renew"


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
            machine.run(f"systemctl daemon-reload\n{SERVE_LOCAL_SITE}")
            machine.run(f"printf '\nserver = https://{a.address}:14000/dir\nno-verify-ssl = true\n' >>/etc/letsencrypt/cli.ini")
        a.run(f"echo {b.address} {SITE} {LOCAL_SITE} >>/etc/hosts\n{START_PEBBLE}", stdin=json.dumps({"pebble": PEBBLE}))
        a.wait_for("curl -fk https://localhost:14000/dir")
        b.run(f"certbot certonly -n --agree-tos -m admin@example.com --webroot -w /var/www/html -d {LOCAL_SITE}")
        yield a, b


def page(name):
    return pages.Page(pages.find(name))


def wait_answer(machines, text):
    for machine in machines:
        machine.wait_for(f"{GET} | grep -x {text}")


def wait_current_certificate(machines):
    """Returns the serial number of the stored certificate, once all machines serve it."""
    serial = machines[0].run(f"openssl x509 -noout -serial -in {CERTIFICATE}").strip()
    for machine in machines:
        machine.wait_for(f"openssl s_client -connect 127.0.0.1:443 | openssl x509 -noout -serial | grep -x {serial}")
    return serial


def load_renewed(*machines):
    """Runs the unit as the timer would, but without a forced renewal."""
    for machine in machines:
        machine.wait_for(f"cmp {CERTIFICATE} {CERTIFICATE.replace('/.linearizable', '')}")
        machine.run("cp /etc/letsencrypt/cli.ini .\nsed -i /force-renewal/d /etc/letsencrypt/cli.ini")
        machine.run("systemctl start certbot-shared\ncp cli.ini /etc/letsencrypt/")


def check_renewal(a, b):
    first = wait_current_certificate((a, b))
    renewal = b.start(f"{RENEW} --pre-hook 'touch /run/locked; until [ -e /run/go ]; do sleep 0.1; done'")
    b.wait_for("test -e /run/locked")
    assert "Another instance of Certbot is already running" in a.attempt(RENEW).stderr
    b.run("touch /run/go")
    output = renewal.communicate(timeout=containers.COMMAND_SECONDS)
    assert renewal.returncode == 0, output
    load_renewed(a, b)
    assert wait_current_certificate((a, b)) != first
    assert "Permission denied" in b.attempt(f"runuser -u www-data cat {os.path.dirname(CERTIFICATE)}/privkey.pem").stderr


def run_certbots_timer(b):
    """Checks that the local certificate is renewed, and returns whether the unit of the shared ones has succeeded."""
    show = f"cat /etc/letsencrypt/live/{LOCAL_SITE}/cert.pem"
    before = b.run(show)
    b.run("systemctl start certbot")
    b.wait_for("! systemctl list-jobs | grep certbot")
    assert b.run(show) != before
    return b.attempt("systemctl is-failed certbot-shared").returncode != 0


def check_timer(a, b):
    first = wait_current_certificate((a, b))
    b.run("echo force-renewal = true >>/etc/letsencrypt/cli.ini\necho broken >/mnt/raftfs/letsencrypt/renewal/broken.conf")
    assert not run_certbots_timer(b)
    assert wait_current_certificate([b]) != first
    b.run("rm /mnt/raftfs/letsencrypt/renewal/broken.conf")
    a.wait_for("test ! -e /mnt/raftfs/letsencrypt/renewal/broken.conf")
    load_renewed(a)


def recipe(text):
    (code,) = [block.code for block in page("leases-and-locks.md").remaining if text in block.code]
    return code


def check_interruption(a, b, machine, unit):
    """Stops the unit on that machine. Meanwhile b keeps its sites, and starts no work."""
    a.run("echo of >/mnt/raftfs/flags/freeze\necho edited >/mnt/raftfs/jobs/report")
    b.wait_for("grep -x of /mnt/raftfs/flags/freeze")
    answer, poller = b.run(GET), b.start(recipe("until ["))
    machine.run(f"systemctl stop {unit}")
    job = b.start("/etc/cron.daily/report")
    impatient = "cp -a /etc/cron.daily .\nsed -i s/3600/1/ cron.daily/report\nrun-parts --regex '^(report|rotate)$' cron.daily"
    assert b.attempt(impatient).stdout == "local rotate\n"
    assert not run_certbots_timer(b)
    assert b.run(GET) == answer
    assert poller.poll() is None

    machine.run(f"systemctl start {unit}")
    for each in a, b:
        each.wait_for("grep -x ok /mnt/raftfs/.status/health")
    a.run("echo off >/mnt/raftfs/flags/freeze")
    poller.communicate(timeout=containers.COMMAND_SECONDS)
    days = (job.communicate(timeout=containers.COMMAND_SECONDS)[0] + a.run("/etc/cron.daily/report")).splitlines()
    assert days and len(days) == len(set(days))


def check_fstab_line(a):
    """Nothing reaches the disk below the stopped mount of mount.md, or of the example in raftfs(8)."""
    line = re.search("^none .*", (pages.SOURCE / "doc/raftfs.8").read_text(), re.M)[0].replace("config", "private")
    a.run(f"echo {line} >>/etc/fstab\nsystemctl daemon-reload\nsystemctl start mnt-private.mount\nsystemctl stop mnt-private.mount")
    assert "Operation not permitted" in a.attempt("echo 1 >/mnt/private/limit").stderr
    a.run("sed -i /private/d /etc/fstab\nraftfs --unprotect /mnt/private\nrmdir /mnt/private")
    a.run("systemctl stop mnt-config.mount")
    assert "Operation not permitted" in a.attempt("echo 1 >/mnt/config/limit").stderr
    a.run("systemctl start mnt-config.mount")


def check_cron_job(a, b):
    assert a.attempt("/etc/cron.daily/report >/dev/full").returncode != 0
    jobs = [machine.start("run-parts --regex '^report$' /etc/cron.daily") for machine in (a, b, a, b)]
    days = "".join(job.communicate(timeout=containers.COMMAND_SECONDS)[0] for job in jobs).splitlines()
    assert [job.returncode for job in jobs] == [0] * 4
    assert days and len(days) == len(set(days))  # midnight may pass
    assert "local report" not in days


def check_extra_options(b):
    """Checks what raftfs(8) says about /etc/default/mnt-raftfs and a remount."""

    def flags_after(command):
        return set(b.run(f"{command}\nfindmnt -no OPTIONS /mnt/raftfs").split(",")) & {"ro", "noexec", "noatime"}

    for start, flags in ("export ", set()), (r"\xef\xbb\xbf", set()), ("", {"noexec", "noatime"}):
        b.run(f"printf '{start}RAFTFS_EXTRA_OPTIONS=noexec,noatime\n' >/etc/default/mnt-raftfs\nsystemctl reset-failed")
        assert flags_after("systemctl restart mnt-raftfs.mount") == flags
    assert flags_after("raftfs -o remount,ro /mnt/raftfs") == {"ro"}
    assert flags_after("raftfs -o remount,noexec /mnt/raftfs") == {"noexec"}


def test_the_recipes(machines):
    a, b = machines
    with contextlib.closing(a.open_shell()) as on_a, contextlib.closing(b.open_shell()) as on_b:
        shells = {"a": on_a, "b": on_b}
        page("leases-and-locks.md").run(on_a, until="Register a service while it runs")
        for name in "mount.md", "concepts.md":
            page(name).run(on_a)
        for shell in shells.values():
            repeat("nginx-servers.md", "Reload nginx and check the result", shell)
        check_fstab_line(a)
        check_extra_options(b)
        b.run(f"{LOCAL_JOBS}\necho on >/mnt/raftfs/flags/freeze")
        nginx, poller = b.run(NGINX_PID), b.start(recipe("until ["))
        assert poller.poll() is None
        on_a.run(recipe("echo off"))
        on_b.run(recipe("until ["))
        on_b.run(recipe("cron.daily"))
        pages.Page(pages.SOURCE / "examples/certbot/README.md").run(shells)
        wait_answer(machines, "open")
        assert poller.wait(containers.COMMAND_SECONDS) == 0
        check_timer(a, b)
        check_renewal(a, b)
        check_cron_job(a, b)
        check_interruption(a, b, a, "raftd")
    check_interruption(a, b, b, "mnt-raftfs.mount")
    assert run_certbots_timer(b)
    assert (b.run(NGINX_PID), b.run("curl -fsS http://127.0.0.1/")) == (nginx, "local\n")

    b.run(re.search(r"```console\n(echo RAFTFS_EXTRA_OPTIONS=keep.*?)```", pages.find("mount.md").read_text(), re.DOTALL)[1])
    b.run("/usr/local/sbin/reload-nginx")  # brings the certificate into the offline cache
    b.wait_for("! grep . /mnt/raftfs/.status/pending")
    a.power_off()
    b.shut_down()
    wait_answer([b.boot()], "open")
    a.boot().wait_for("systemctl is-active raftd && systemctl is-active nginx")
    wait_current_certificate(machines)
