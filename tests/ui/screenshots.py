#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Takes screenshots of the web page on a three-member cluster with example data.

    top_builddir=build tests/isolate tests/ui/screenshots.py doc/images    # web-ui.png, for the README
    top_builddir=build tests/isolate tests/ui/screenshots.py --all DIR     # also every view: light, dark and narrow

The page uses the font Inter if it is installed (Debian: fonts-inter).
"""

import argparse
import pathlib
import random
import sys
import tempfile

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "peers"))
import chromium  # noqa: E402
import h2c  # noqa: E402
import kv  # noqa: E402
import raftctl  # noqa: E402
import servers  # noqa: E402
import web  # noqa: E402
from conftest import FLAGS, page, put  # noqa: E402
from deployment import Deployment  # noqa: E402

CONF = "/app/nginx/site.conf"
SITE = """upstream app {{
    server 10.0.1.11:8080;
    server 10.0.1.12:8080;{extra}
}}
server {{
    listen 443 ssl;
    proxy_read_timeout {timeout};
}}
"""
FILES = {
    "/app/db/host": "db1.example.com",
    "/app/db/pool": "min 2\nmax 20\n",
    "/app/features.json": '{"new_checkout": true}\n',
    "/app/limit": "10",
    "/app/nginx/mime.types": "types { text/html html; }\n",
    "/app/nginx/ticket.key": random.Random(1).randbytes(80),
    "/dns/resolv.conf": "nameserver 10.0.0.53\n",
    "/jobs/backup": "",
}
UPSTREAM_CHECK = "--check=! grep -q app3 site.conf || { echo 'host not found in upstream \"app3:8080\" in site.conf:4'; exit 1; }"
HEALTH_CHECK = "--health=test ! -e $RAFTFS_DIR.ill || { echo 'port 6432: connection refused'; exit 1; }"


def put_as(node, token, process, key, value, lease):
    """Writes a key as a mount does, which names the calling process."""
    with node.channel() as channel:
        channel.metadata |= {"token": token, "raftfs-acts-for": process}
        channel.call(kv.PUT, kv.put_message(key.encode(), value.encode()) + h2c.field(3, lease))


def fill(node, directory):
    """Returns the revisions of CONF."""
    root, _ = web.enable_auth(node)
    tokens = {}
    for user in "deploy", "oncall":
        web.call(node, "auth/user/add", root, name=user, password="secret")
        web.call(node, "auth/user/grant", root, user=user, role="root")
        tokens[user] = web.call(node, "auth/authenticate", name=user, password="secret")["token"]
    for key, value in FILES.items():
        put(node, key, value, tokens["deploy"])
    (directory / "tree").mkdir()
    (directory / "tree/rules.nft").write_text("tcp dport 22 accept\n")
    raftctl.run(node, "publish", directory / "tree", "/firewall", "--confirm=15m", "--user=deploy:secret")
    edits = ("deploy", "", "30s"), ("deploy", "", "60s"), ("oncall", "\n    server 10.0.1.13:8080 backup;", "5s")
    revisions = [put(node, CONF, SITE.format(extra=extra, timeout=timeout), tokens[user]) for user, extra, timeout in edits]
    for number, process in enumerate(["backup@db1:2214:pg_dump", "backup@db2:981:flock"]):
        lease = int(web.call(node, "lease/grant", root, TTL=3600)["ID"])
        put_as(node, tokens["deploy"], process, f"\0lock:/jobs/backup\0f{lease:016x}{number:016x}{0:016x}", "x0-9223372036854775807", lease)
    named = int(web.call(node, "lease/grant", root, TTL=600)["ID"])
    for key in "\0lease:api-web1", "/services/api/web1":
        put_as(node, tokens["deploy"], "api@web1:4410:register", key, "", named)
    return revisions


def save(browser, path, scheme, width):
    browser.prefer(scheme)
    browser.resize(width, 400)
    browser.resize(width, min(browser.run("return document.documentElement.scrollHeight"), 2400))
    browser.driver.save_screenshot(str(path))


def shoot(browser, directory, name):
    browser.wait("the view is complete", lambda: not browser.texts(".loading") and "Loading" not in browser.text())
    for variant, scheme, width in ("light", "light", 1280), ("dark", "dark", 1280), ("narrow", "light", 390), ("narrow-dark", "dark", 390):
        save(browser, directory / f"{name}-{variant}.png", scheme, width)


def deploy(deployment):
    deployment.publish("/resolver", {"resolv.conf": "nameserver 10.0.0.53\n"}, "--message=Use the new resolver")
    deployment.simulate_hosts("/resolver", [f"node{i:02}" for i in range(22)])
    for path, hosts, option, files, message in (
        ("/nginx", "web1 web2 web3", UPSTREAM_CHECK, {"site.conf": SITE.format(extra="", timeout="60s")}, "Raise the read timeout"),
        ("/checkout", "shop1 shop2 shop3 shop4", HEALTH_CHECK, {"app.ini": "cards = on\nwallets = off\n"}, "Accept cards"),
        ("/pgbouncer", "db1 db2 db3", HEALTH_CHECK, {"pool.ini": "size = 40\n"}, "Double the pool size"),
    ):
        deployment.publish(path, dict.fromkeys(files, ""), "--message=First version")
        for host in hosts.split():
            deployment.host(path, host, option, *["--health-interval=1s"] * (option == HEALTH_CHECK))
        deployment.publish(path, files, f"--message={message}", "--wait")


def service_scenes(browser, deployment):
    """Yields the name of each scene while the browser shows it."""

    def visit(name, text, link, detail):
        browser.wait_text("#services", text, link)
        yield name
        browser.click("#services a", link)
        browser.wait_text("#view", detail)
        yield f"{name}-detail"
        browser.click("#tabs a", "Services")

    deploy(deployment)
    browser.open(page(deployment.node))
    yield from visit("healthy", "22 applied", "Accept cards", "raftctl undo")
    deployment.start("/checkout", {"app.ini": "cards = on\nwallets = on\n"}, "--waves=1,50%,100%", "--soak=10m", "--message=Accept wallets")
    yield from visit("running", "soaking", "Accept wallets", "added")
    files = {"site.conf": SITE.format(extra="\n    server app3:8080;", timeout="30s"), "ticket.key": FILES["/app/nginx/ticket.key"]}
    deployment.publish("/nginx", files, "--wait", "--message=Add a third backend", status=1)
    yield from visit("failed", "rolled back", "Add a third backend", "added")
    (deployment.directory / "db2.ill").touch()
    yield from visit("failing-hosts", "1 unhealthy", "/pgbouncer/", "First version")


def shoot_all(browser, cluster, node, revisions, directory):
    views = {
        "directory": ("#/keys?dir=/app/", "features.json"),
        "key": (f"#/keys?key={CONF}", "Value"),
        "hex": ("#/keys?key=/app/nginx/ticket.key", "000040"),
        "search": ("#/keys?q=conf", "results"),
        "empty": ("#/keys?dir=/none/", "No keys"),
        "error": (f"#/keys?key={CONF}&rev=999", "does not exist yet"),
        "activity": ("#/activity", "Recent changes"),
        "guide": ("#/help", "The web page"),
        "cluster": ("#/cluster", "peak"),
    }
    browser.resize(1280, 900)
    browser.open(page(node, f"#/keys?key={CONF}&base={revisions[1]}&rev={revisions[2]}"))
    browser.log_in("oncall")
    browser.wait_text("body", "added", "created here", "mime.types")
    shoot(browser, directory, "diff")
    for name, (fragment, text) in views.items():
        browser.go(fragment)
        browser.wait_text("#view", text)
        shoot(browser, directory, name)
    for name, text, other in zip(("degraded", "no-quorum"), ("WARNING", "CRITICAL"), [n for n in cluster if n is not node], strict=True):
        other.kill9()
        browser.wait_text("#problems", text)
        shoot(browser, directory, name)
    browser.click("#logout")
    shoot(browser, directory, "login")


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--all", action="store_true", help="every view, in both themes and on a narrow screen")
    parser.add_argument("directory", type=pathlib.Path)
    options = parser.parse_args()
    with tempfile.TemporaryDirectory() as data, servers.Cluster(servers.find_raftd(), 3, data, FLAGS) as cluster, chromium.Browser() as browser:
        servers.wait_version_raised(cluster.nodes)
        node = cluster.leader()
        with Deployment(node, pathlib.Path(data)) as deployment:
            for name in service_scenes(browser, deployment):
                if name == "failing-hosts":
                    browser.wait_text("#services", "soaking", "rolled back")
                    save(browser, options.directory / "web-ui.png", "light", 1200)
                if options.all:
                    shoot(browser, options.directory, name)
        if options.all:
            shoot_all(browser, cluster, node, fill(node, pathlib.Path(data)), options.directory)


if __name__ == "__main__":
    main()
