# SPDX-License-Identifier: Apache-2.0
"""nginx-servers.md works with Debian's systemd and stock nginx. Every step is judged by what the three servers serve."""

import contextlib
import re
import shutil

import containers
import pages
import pytest
from waiting import wait_until
from walkthrough import repeat

pytestmark = pytest.mark.full

# What Debian's maintainer scripts do, and a site of the administrator.
SERVE_SITES = """ln -sf /etc/nginx/sites-available/default /etc/nginx/sites-enabled/
mkdir -p /var/www/html
echo stock >/var/www/html/index.html
echo 'server { listen 80; server_name shop; return 200 open; }' >/etc/nginx/sites-available/shop
ln -s /etc/nginx/sites-available/shop /etc/nginx/sites-enabled/
systemctl daemon-reload
systemctl enable --now nginx"""
SERVE_OWN_SITE = "echo 'server { listen 80; server_name own; return 200 own; }' >/etc/nginx/sites-enabled/own\nsystemctl restart nginx"
PUBLISH = "raftctl publish ~/web /web --waves 1,100% --soak 1s"
GET_BLOG = "curl -fsS -H Host:blog.example.com http://127.0.0.1/"
NGINX_PID = "systemctl show --property MainPID --value nginx"


@pytest.fixture
def servers(build, tmp_path):
    if not shutil.which("nginx", path=containers.PATH):
        pytest.skip("no nginx: run scripts/install-deps --full-tests")
    with containers.with_build("abc", build, tmp_path) as made:
        made[0].run("raftctl init")
        for machine in made[1:]:
            machine.run("raftctl join", stdin=made[0].run(f"raftctl invite {machine.name} {machine.address}"))
        for machine in made:
            machine.copy_packages("nginx", "procps", "curl")
            machine.run(SERVE_SITES)
        made[2].run(SERVE_OWN_SITE)
        yield made


def page(name):
    return pages.Page(pages.find(name))


def served(machine):
    """Returns the release in the header of the default site, and the text of the shop. Returns None if the default site is broken."""
    response = machine.run("curl -sSi http://127.0.0.1/")
    if not response.startswith("HTTP/1.1 200") or not response.endswith("stock\n"):
        return None
    return "".join(re.findall(r"X-Release: (\w+)", response)), machine.run("curl -fsS -H Host:shop http://127.0.0.1/")


def wait_served(machines, release, shop="open"):
    """An old worker can take one more request after a reload."""
    for machine in machines:
        wait_until(f"{machine.name} serves {release} and {shop}", lambda at=machine: served(at) == (release, shop))


def check_failures(servers, shell):
    """The port is taken only on the last server, so the first one has to return."""
    servers[2].run("systemd-run -u taken --socket-property ListenStream=0.0.0.0:81 true")
    output = shell.run(f"sed -i 's/listen 80;/& listen 81;/; s/open/moved/' sites-available/shop\n{PUBLISH} --canary a  # fails")
    assert "host c " in output and "in use" in output
    wait_served(servers, "1")
    shell.run("sed -i 's/ listen 81;//; s/moved/open/' sites-available/shop")
    output = shell.run(f"sed -i 's/add_header X-Release ./return 500/' sites-available/default\n{PUBLISH}  # fails")
    assert "error: 500" in output
    wait_served(servers, "1")
    shell.run("sed -i 's/return 500/add_header X-Release 3/' sites-available/default")


def test_the_page(servers):
    a, b, c = servers
    guide, masters = page("nginx-servers.md"), [machine.run(NGINX_PID) for machine in servers]
    with contextlib.ExitStack() as stack:
        shells = {machine.name: stack.enter_context(contextlib.closing(machine.open_shell())) for machine in servers}
        assert "warning" not in guide.run(shells, until="Roll out an edit")
        wait_served(servers, "")
        assert "server_name _" in c.run("cat /etc/.nginx.sync-*/original/sites-available/default")
        assert "applied on 3 hosts" in guide.run(shells, until="Undo a change")
        wait_served(servers, "1")
        assert [machine.run(GET_BLOG) for machine in servers] == ["blog"] * 3

        shells["a"].run("sed -i 's/add_header X-Release 1/add_heder X-Release 2/' sites-available/default")
        assert 'unknown directive "add_heder"' in shells["a"].run(f"{PUBLISH}  # fails")
        assert [machine.run(NGINX_PID) for machine in servers] == masters
        for machine in servers:
            machine.run("systemctl restart nginx")
        wait_served(servers, "1")
        shells["a"].run(f"sed -i s/add_heder/add_header/ sites-available/default\n{PUBLISH}")
        wait_served(servers, "2")
        assert "X-Release 2" in guide.run(shells, until="Replace a server")
        wait_served(servers, "1")

        check_failures(servers, shells["a"])
        shells["a"].run(f"sed -i s/open/closed/ sites-available/shop\n{PUBLISH}")
        wait_served(servers, "3", "closed")
        guide.run(shells)
        assert shells["b"].run("raftctl diff ~/web /web") == ""

    b.power_off()
    a.power_off()
    c.shut_down()
    c.boot().wait_for("systemctl is-active nginx")
    assert c.attempt("raftctl status").returncode != 0
    assert (served(c), c.run("curl -fsS -H Host:own http://127.0.0.1/")) == (("3", "closed"), "own")
    for machine in a, b:
        machine.boot()
    a.wait_for("raftctl rollout /web --wait")
    a.run(f"sed -i s/closed/back/ web/sites-available/shop\n{PUBLISH}")
    wait_served(servers, "3", "back")


@pytest.fixture
def shells(servers):
    """The shells of the servers, after the first rollout."""
    with contextlib.ExitStack() as stack:
        opened = {machine.name: stack.enter_context(contextlib.closing(machine.open_shell())) for machine in servers}
        page("nginx-servers.md").run(opened, until="Add a site")
        yield opened


def on_terminal(machine, command):
    return machine.run(f"script -qec '{command}' /dev/null")


def check_return(servers, reason, undo):
    """Every server comes back by itself, also from a retry, and stays rejected until the undo."""
    a = servers[0]
    a.wait_for(f"raftctl rollout /web | grep -c ' rejected .*reload failed.*{reason}' | grep -x 3")
    wait_served(servers, "1")
    count = "journalctl -u raftfs-sync@web | grep -c sync.rejected"
    before = a.run(count).strip()
    a.run("systemctl reload raftfs-sync@web")
    a.wait_for(f"test $({count}) -gt {before}")
    wait_served(servers, "1")
    a.run(f"{undo} --wait")
    assert [served(machine) for machine in servers] == [("1", "open")] * 3


def test_the_servers_come_back_from_a_change_without_waves(servers, shells):
    a, b, c = servers
    a.run("cp -a web good\nsed -i 's/add_header X-Release ./return 500/' web/sites-available/default")
    said = on_terminal(a, "raftctl publish ~/web /web")
    assert "has not waited for the 3 hosts" in said
    check_return(servers, "error: 500", re.search(r"undo with (raftctl undo \S+)", said)[1])

    c.run("rm /etc/nginx/sites-enabled/own\n/usr/local/sbin/reload-nginx")  # that site would answer in place of the default one
    a.run("raftctl publish good/sites-available /web")  # the wrong directory
    check_return(servers, "curl", "raftctl undo /web")
    b.run("sed -i 's/add_header X-Release ./return 403/' /mnt/raftfs/web/sites-available/default")
    check_return(servers, "error: 403", "raftctl undo /web --edits")

    b.run("systemctl stop nginx\n/usr/local/sbin/reload-nginx\nsystemctl start nginx")
    for machine in servers:
        machine.run("chmod 0 /var/www/html")  # the site fails already, which must not keep a good change out
    a.run("sed -i s/open/closed/ good/sites-available/shop\nraftctl publish good /web")
    a.wait_for("raftctl rollout /web | grep -c ' applied  *failing ' | grep -x 3")
    assert c.run("curl -fsS -H Host:shop http://127.0.0.1/") == "closed"


def test_a_hotfix_on_a_server_is_named_before_it_is_overwritten(servers, shells):
    a, b, c = servers

    def apply_hotfix():
        b.run("sed -i s/open/hotfix/ /etc/nginx/sites-available/shop\n/usr/local/sbin/reload-nginx")
        a.wait_for("raftctl rollout /web | grep '^b  *modified '")

    def assert_names_it(said):
        assert re.findall(r"overwrites the local changes on (.*\S)", said) == ["host b in /etc/nginx: sites-available/shop"]

    apply_hotfix()
    a.run("sed -i 's/X-Release 1/X-Release 2/' web/sites-available/default")
    for option in "--dry-run", "--check-only":
        assert_names_it(a.run(f"raftctl publish ~/web /web {option} 2>&1"))
        assert served(b) == ("1", "hotfix")
    assert_names_it(a.run(f"{PUBLISH} 2>&1"))
    wait_served(servers, "2")
    assert "hotfix" in b.run("cat /etc/.nginx.sync*/displaced/*")

    for release, run in ("3", lambda command: a.run(f"{command} --wait 2>&1")), ("4", lambda command: on_terminal(a, command)):
        apply_hotfix()
        a.run(f"sed -i 's/X-Release ./X-Release {release}/' web/sites-available/default")
        assert_names_it(run("raftctl publish ~/web /web"))
        wait_served(servers, release)


def test_the_server_with_the_source_is_replaced(servers, shells):
    a, b, c = servers
    shells["a"].close()
    a.replace().run(containers.INSTALL_BUILD)
    repeat("nginx-servers.md", "Replace a server", shells["b"])
    a.run("raftctl join", stdin=b.run(f"raftctl member replace a {a.address}"))
    a.copy_packages("nginx", "procps", "curl")
    a.run(SERVE_SITES.replace("open", "stale"))
    b.wait_for("raftctl rollout /web | grep '^a  *missing '")
    shells["b"].run(f"sed -i s/open/closed/ sites-available/shop\n{PUBLISH}")
    assert served(a) == ("", "stale")
    with contextlib.closing(a.open_shell()) as shell:
        for heading in "Reload nginx and check the result", "Start the syncs":
            repeat("nginx-servers.md", heading, shell)
    wait_served(servers, "1", "closed")
    assert b.run("raftctl rollout /web").count(" applied ") == 3
