#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Takes screenshots of the web page on a three-member cluster with example data.

    top_builddir=build tests/isolate tests/ui/screenshots.py doc/images    # web-ui.png, for the README
    top_builddir=build tests/isolate tests/ui/screenshots.py --all DIR     # also every view: light, dark and narrow

The page uses the font Inter if it is installed (Debian: fonts-inter).
"""

import argparse
import json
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
from conftest import FLAGS, put  # noqa: E402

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


def put_as(node, token, process, key, value, lease):
    """Writes a key as a mount does, which names the calling process."""
    with node.channel() as channel:
        channel.metadata |= {"token": token, "raftfs-acts-for": process}
        channel.call(kv.PUT, kv.put_message(key.encode(), value.encode()) + h2c.field(3, lease))


def fill(node, directory):
    """Returns root's token, and the revisions of CONF."""
    root, _ = web.enable_auth(node)
    tokens = {}
    for user in "deploy", "oncall":
        web.call(node, "auth/user/add", root, name=user, password="secret")
        web.call(node, "auth/user/grant", root, user=user, role="root")
        tokens[user] = web.call(node, "auth/authenticate", name=user, password="secret")["token"]
    lease = int(web.call(node, "lease/grant", root, TTL=3600)["ID"])
    for key, value in FILES.items():
        put(node, key, value, tokens["deploy"])
    (directory / "tree").mkdir()
    (directory / "tree/rules.nft").write_text("tcp dport 22 accept\n")
    raftctl.run(node, "publish", directory / "tree", "/firewall", "--confirm=15m", "--user=deploy:secret")
    edits = ("deploy", "", "30s"), ("deploy", "", "60s"), ("oncall", "\n    server 10.0.1.13:8080 backup;", "5s")
    revisions = [put(node, CONF, SITE.format(extra=extra, timeout=timeout), tokens[user]) for user, extra, timeout in edits]
    for number, host in enumerate(["web1", "web2", "web3"]):
        failure = {"revision": revisions[1], "error": "check failed with exit status 1: host not found in upstream"} if number == 2 else {}
        put(node, f"rollout:/app/nginx//{host}", json.dumps({"revision": revisions[2], "seen": revisions[2]} | failure), root)
        put(node, f"rollout:/app/nginx//{host}/alive", "", root, lease=lease)
    for number, process in enumerate(["backup@db1:2214:pg_dump", "backup@db2:981:flock"]):
        lease = int(web.call(node, "lease/grant", root, TTL=3600)["ID"])
        put_as(node, tokens["deploy"], process, f"\0lock:/jobs/backup\0f{lease:016x}{number:016x}{0:016x}", "x0-9223372036854775807", lease)
    named = int(web.call(node, "lease/grant", root, TTL=600)["ID"])
    for key in "\0lease:api-web1", "/services/api/web1":
        put_as(node, tokens["deploy"], "api@web1:4410:register", key, "", named)
    return root, revisions


def shoot(browser, directory, name):
    browser.wait("the view is complete", lambda: not browser.texts(".loading") and "Loading" not in browser.text())
    for variant, scheme, width in ("light", "light", 1280), ("dark", "dark", 1280), ("narrow", "light", 390):
        browser.prefer(scheme)
        browser.resize(width, 600)
        browser.resize(width, min(browser.run("return document.documentElement.scrollHeight"), 2400))
        browser.driver.save_screenshot(str(directory / f"{name}-{variant}.png"))


def shoot_all(browser, cluster, node, directory):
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
    shoot(browser, directory, "diff")
    for name, (fragment, text) in views.items():
        browser.go(fragment)
        browser.wait_text("#view", text)
        shoot(browser, directory, name)
    for name, text, other in zip(("degraded", "no-quorum"), ("Degraded", "Critical"), [n for n in cluster if n is not node], strict=True):
        other.kill9()
        browser.wait_text("#health", text)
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
        root, revisions = fill(node, pathlib.Path(data))
        browser.prefer("light")
        browser.resize(1200, 850)
        browser.open(f"{node.client_url}/ui/#/keys?key={CONF}&base={revisions[1]}&rev={revisions[2]}")
        browser.log_in("oncall")
        browser.wait_text("body", "Healthy", "added", "created here", "mime.types")
        browser.driver.save_screenshot(str(options.directory / "web-ui.png"))
        if options.all:
            shoot_all(browser, cluster, node, options.directory)


if __name__ == "__main__":
    main()
