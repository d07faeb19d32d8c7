# SPDX-License-Identifier: Apache-2.0
"""The web page in headless Chromium, against real members."""

import fcntl
import json
import os
import subprocess
import urllib.parse

import bulk
import certificates
import kv
import mounts
import pytest
import raftctl
import scraping
import servers
import web
from conftest import MARKUP, grant, page, put, raftctl_ui
from waiting import wait_until
from web import b64

pytestmark = pytest.mark.full
NAMES = "#pane tbody .entry"
DOWN, RIGHT = "\ue015", "\ue014"  # WebDriver's codes for the arrow keys


def key_link(key):
    return "#/keys?key=" + urllib.parse.quote(key)


def test_log_in_browse_and_compare(browser, cluster):
    node = cluster[0]
    root, alice = web.enable_auth(node)
    first = put(node, "/alice/db/pool", "min 1\nmax 10\n", alice)
    put(node, "/alice/db/pool", "min 1\nmax 15\n", root)
    last = put(node, "/alice/db/pool", "min 1\nmax 20\n", root)
    browser.open(page(node))
    browser.log_in("root", "wrong")
    browser.wait_text(".login", "password is wrong")
    browser.log_in("root")
    browser.wait_text("#health", "Healthy")
    browser.wait_text(".tiles", "3 of 3", "survives 1 failure")
    browser.wait_text(".plots", "peak")

    browser.click("#tabs a", "Keys")
    for name in "alice/", "db/", "pool":
        browser.click(NAMES, name)
    browser.wait_texts(".code .line", ["min 1", "max 20"])
    browser.wait_texts("#history .author", ["root", "root", "alice"])
    browser.type("[name=from]", str(first))
    browser.type("[name=to]", f"{last}\n")
    browser.wait_texts(".removed .line, .added .line", ["max 10", "max 20"])

    browser.open(page(cluster[1], browser.run("return location.hash")))
    browser.log_in("alice")
    browser.wait_texts(".removed .line, .added .line", ["max 10", "max 20"])
    browser.click("#logout")
    browser.wait_text(".login", "logged out")
    assert "max" not in browser.text() and browser.run("return sessionStorage.length") == 0


def test_changes_appear_live(browser, cluster):
    put(cluster[0], "/app/limit", "10")
    browser.open(page(cluster[0], "#/activity"))
    browser.wait_texts(".change", ["created /app/limit"])
    put(cluster[1], "/app/limit", "20")
    browser.wait_texts(".change", ["changed /app/limit", "created /app/limit"])
    browser.go(key_link("/app/limit"))
    browser.wait_texts(".code .line", ["20"])
    put(cluster[2], "/app/limit", "30")
    browser.wait_texts(".code .line", ["30"])
    browser.go("#/keys?dir=/app/")
    browser.wait_texts(NAMES, ["limit"])
    put(cluster[2], "/app/mode", "fast")
    browser.wait_texts(NAMES, ["limit", "mode"])


def test_the_activity_agrees_with_raftctl_log(browser, raftd, tmp_path):
    source = tmp_path / "source"
    source.mkdir()
    with servers.Node(raftd, tmp_path, flags=["--bcrypt-cost=4"]) as node:
        servers.wait_version_raised([node])
        (source / "conf").write_text("1")
        (source / "conf").chmod(0o644)  # so the rollback only deletes the attribute key
        raftctl.run(node, "publish", source, "/alice", "--message", MARKUP + "\x1b")
        (source / "conf").chmod(0o640)
        raftctl.run(node, "publish", source, "/alice", "--confirm=1s")
        wait_until("the rollback", lambda: "taken back" in raftctl.run(node, "log", "/alice"))
        with node.channel() as channel:
            for i in range(1100):  # the values exceed what the page would transfer
                kv.put(channel, b"/other", bytes(1 << 20 if i < 40 else 0))
        web.enable_auth(node)

        def check():
            browser.wait_texts(".change", ["mode /alice/conf", "mode /alice/conf", "created /alice/conf"])
            browser.wait_text("#changes tbody tr:nth-child(2)", "rolled back")
            browser.wait_texts(".message", [MARKUP + r"\x1b"])
            assert browser.run("return window.ran") is None

        browser.open(page(node, "#/activity"))
        browser.log_in("alice")
        check()
        assert "api.permission_denied" not in node.log_path.read_text()
        browser.click("#logout")
        browser.log_in("root")
        for rows in 100, 400:
            browser.wait("the list is full", lambda rows=rows: browser.run("return document.querySelectorAll('.change').length") == rows)
            browser.click("#changes button", "Show older changes")
        browser.wait_text("#changes .message", "<script>")
        assert "too large" not in browser.text("#changes")
        browser.go("#/activity?prefix=/alice/co")
        check()


def test_a_killed_leader_and_a_lost_quorum_are_reported(browser, cluster):
    leader, (survivor, other) = cluster.leader(), cluster.followers()
    root, _ = web.enable_auth(survivor)
    put(survivor, "/app/limit", "10", root)
    browser.open(page(survivor))
    browser.log_in("root")
    browser.wait_text("#health", "Healthy")
    leader.kill9()
    browser.wait_text("#problems .warning", leader.name)
    browser.wait_text(".tiles", "2 of 3", "survives 0 failures")
    browser.click("#problems a[href$=member_down]")
    browser.wait_text(".guide .target", "member_down")

    other.kill9()
    browser.wait_text("#problems .critical", "quorum")
    browser.open(page(survivor, key_link("/app/limit")))
    browser.wait_texts(".code .line", ["10"])
    browser.click("#logout")
    browser.log_in("root")
    browser.wait_text("main", "Waiting for a quorum", leader.name)
    other.start(wait=False)
    browser.wait_texts(".code .line", ["10"])

    survivor.kill9()
    browser.wait_text("#problems", "does not respond", other.client_url)
    browser.click("#problems a")
    browser.wait_text(".guide .target", "unreachable")


def test_a_user_sees_only_its_keys(browser, cluster):
    node = cluster[0]
    root, alice = web.enable_auth(node)
    web.call(node, "auth/role/revoke", root, role="alice", key=b64("/alice/"), range_end=b64("/alice0"))
    grant(node, root, "/app/", "/app0")
    lease = web.call(node, "lease/grant", root, TTL=3600)["ID"]
    for key in "/app/limit", "/app-hidden", "/hidden/a", "hidden", "rollout:/hidden//a", f"\0lock:/hidden/a\0f{'0' * 48}", "\0lease:hidden":
        put(node, key, "1", root, lease=lease)
    browser.open(page(node, "#/keys"))
    browser.log_in("alice")
    browser.wait_texts(NAMES, ["limit"])
    browser.wait_texts(".tree a", ["/", "app/", "limit"])
    for fragment, names in ("#/keys?dir=/", ["app/"]), ("#/keys?q=i", ["/app/limit"]), ("#/keys?dir=", ["/"]), ("#/keys?q=/", ["/app/limit"]):
        browser.go(fragment)
        browser.wait_texts(NAMES, names)
    browser.go("#/activity")
    browser.wait_text("#view", "/app/limit", "No locks", "No leases")
    put(node, f"\0lock:/app/job\0f{'0' * 48}", "1", root, lease=lease)
    browser.wait_text("#locks", "/app/job", "held")
    assert "hidden" not in browser.text() and "api.permission_denied" not in node.log_path.read_text()
    browser.go(key_link("/hidden/a"))
    browser.wait_text("#value", "Permission denied")
    web.call(node, "auth/user/changepw", root, name="alice", password="other")
    browser.wait_text(".login", "session has ended")


def test_the_guide_links_to_its_main_pages(browser, node):
    browser.open(page(node, "#/help"))
    browser.wait_text(".guide h1", "The web page")
    for link in browser.run("return [...document.querySelectorAll('.guide nav a')].map((a) => a.hash)"):
        assert web.http1(node, "GET", f"/ui/{link.split('=')[1]}.md").status == 200
    browser.click(".guide nav a", "Rollouts")
    browser.wait_text(".guide h1", "Distributing configuration")
    browser.click(".guide nav a", "Contents")
    browser.wait_text(".guide h1", "The raftfs manual")
    browser.click(".guide td a", "Log events")  # a link into another folder
    browser.wait_text(".guide h1", "Log events")


def test_markup_and_odd_bytes_stay_text(browser, cluster):
    node = cluster[0]
    odd, shown = b"\x1b[31m\xff\xe2\x80\xae\0", r"\x1b[31m\xff\u{202e}\x00"
    root, _ = web.enable_auth(node)
    web.call(node, "auth/user/add", root, name=MARKUP, password="secret")
    web.call(node, "auth/user/grant", root, user=MARKUP, role="root")
    token = web.call(node, "auth/authenticate", name=MARKUP, password="secret")["token"]
    name = MARKUP.replace("/", "").encode() + odd
    put(node, b"/" + name, "old", token)
    put(node, b"/" + name, MARKUP.encode() + odd, token)
    put(node, b"rollout:/app//" + name, json.dumps({"error": MARKUP, "seen": 1, "revision": MARKUP}), token)

    def check(selector, *parts):
        browser.wait_text(selector, *parts)
        assert browser.run("return [window.ran, document.querySelectorAll('img, script').length]") == [None, 2]

    browser.open(page(node, "#/keys"))
    browser.log_in(MARKUP)
    check("#pane", "<script>", shown, MARKUP)
    check(".tree", "<script>", shown)
    assert browser.text("#user") == MARKUP
    browser.click(NAMES)
    check(".code", MARKUP + shown)
    browser.click("#history a", "Diff")
    check(".added", MARKUP + shown)
    browser.click(".segmented a", "Hex")
    check(".added", "3c 69 6d 67")
    browser.go("#/activity")
    check("#changes", shown, MARKUP)
    browser.go("#/service?dir=/app/")
    check("#hosts", "<script>", r"\033[31m\377", MARKUP)
    assert browser.run("try { document.body.innerHTML = '<b></b>' } catch (error) { return error.name }") == "TypeError"
    assert all("TrustedHTML" in error for error in browser.errors())


def test_paging_and_search(browser, node):
    bulk.load(node, ((f"/many/{i:05}".encode(), b"") for i in range(6000)))
    browser.open(page(node, "#/keys?dir=/many/"))
    browser.wait_text("#pane h2", "6,000 keys")
    browser.click(".pager a", "Next page")
    browser.wait_texts(NAMES, [f"{i:05}" for i in range(100, 200)])
    browser.press("/")
    browser.press("/many/0599\n")
    browser.wait_texts(NAMES, [f"/many/{i:05}" for i in range(5990, 6000)])
    browser.type("#search", "999\n")
    browser.wait_texts(NAMES, [f"/many/{i:05}" for i in range(6000) if "999" in str(i)])
    browser.click(NAMES, "05999")
    browser.wait_texts(".tree [aria-current]", ["05999"])


def test_history_across_deletions_and_compactions(browser, node):
    revisions = [put(node, "/a", "first")]
    web.call(node, "kv/deleterange", key=b64("/a"))
    browser.open(page(node, key_link("/a")))
    browser.wait_texts("#history .badge", ["deleted", "created"])
    browser.wait_text("#value", "does not exist")
    revisions += [put(node, "/a", str(i)) for i in range(20)]
    browser.open(page(node, key_link("/a")))
    browser.click("footer button", "Show older versions")
    browser.click("footer button", "Look for earlier keys")
    browser.wait_texts("#history .badge", ["changed"] * 19 + ["created", "deleted", "created"])

    web.call(node, "kv/compaction", revision=revisions[-2])
    browser.open(page(node, f"{key_link('/a')}&rev={revisions[0]}"))
    browser.wait_text("#pane", "This revision was compacted", "Older versions were compacted")
    browser.go("#/activity")
    browser.wait_text("#changes", "/a")


def test_the_history_of_a_busy_deleted_key_is_read_from_its_end(browser, node):
    with node.channel() as channel:
        last = [kv.put(channel, b"/a", b"value") for _ in range(3000)][-1]
        kv.delete(channel, b"/a")
        for _ in range(10):
            kv.put(channel, b"/other", b"")
    browser.open(page(node, key_link("/a")))
    browser.wait_text("#history", "deleted", str(last), str(last - 15), "5 B")
    browser.click("footer button", "Show older versions")
    browser.wait_text("#history", str(last - 30))
    assert sum(scraping.scrape(node.client_port).all("etcd_debugging_mvcc_events_total")) < 100


def test_large_values_and_lease_ids(browser, node):
    web.call(node, "lease/grant", ID=str(0x7FFFFFFFFFFFFFF1), TTL=3600)
    put(node, "/large", b"line\n" * 200_000, lease=str(0x7FFFFFFFFFFFFFF1))
    browser.open(page(node, key_link("/large")))
    browser.wait_text("#value .facts, #value .note", "only the beginning", "7ffffffffffffff1", "left of")


def test_the_keyboard_the_themes_and_a_narrow_screen(browser, node):
    put(node, "/app/" + "long" * 50, "long" * 200)
    browser.open(page(node, "#/keys"))
    browser.wait_texts(".tree a", ["/", "app/"])
    browser.run("document.querySelector('.tree a').focus()")
    browser.press(DOWN)
    browser.press(RIGHT)
    browser.wait_text(".tree", "long")
    browser.press(DOWN)
    browser.press("\n")
    browser.wait_text(".code", "long")

    background = "return getComputedStyle(document.body).backgroundColor"
    before = browser.run(background)
    browser.click("#theme")
    browser.resize(360, 700)
    for fragment in browser.run("return location.hash"), "#/keys?dir=/app/", "#/cluster", "#/activity", "#/help":
        browser.open(page(node, fragment))
        browser.wait("the view is complete", lambda: browser.texts("h1") and not browser.texts(".loading"))
        assert browser.run("return document.documentElement.scrollWidth") <= 360 and browser.run(background) != before


def test_locks_leases_attributes_and_unconfirmed_publishes(browser, cluster, tmp_path):
    if reason := mounts.why_not():
        pytest.skip(reason)
    (tmp_path / "tree").mkdir()
    (tmp_path / "tree/conf").write_text("1")
    raftctl.run(cluster, "publish", tmp_path / "tree", "/app", "--confirm=1h")
    browser.open(page(cluster[0], "#/activity"))
    browser.wait_text("#leases", "No leases")  # that of the records is left out
    with mounts.Mount(mounts.find_raftfs(), cluster.endpoints()) as mount, open(mount.at("job"), "w") as file:
        os.fsync(file.fileno())  # commits the new file
        os.chmod(mount.at("job"), 0o640)
        os.setxattr(mount.at("job"), "user.team", b"payments")
        fcntl.flock(file, fcntl.LOCK_EX)
        with subprocess.Popen(["flock", "--shared", mount.at("job"), "true"]):
            try:
                browser.wait_texts("#locks .badge", ["held", "waiting"])
                browser.wait_text("#locks", "/job", "exclusive", "shared", f"PID {os.getpid()}")
                browser.wait_text("#leases", "lock session")
                browser.wait_text("#pending", "/app/", " min")
            finally:
                fcntl.flock(file, fcntl.LOCK_UN)
        browser.wait_text("#locks", "No locks")
        file.close()
        mount.wait_idle()
        browser.go(key_link("/job"))
        browser.wait_text(".facts", "0640", "user.team payments")


def test_the_keys_and_leases_of_raftfs_itself_are_left_out(browser, node):
    owned = [key for i in range(22) for key in (f"rollout:/app//h{i}/alive", f"\0stage:/d{i}/\0{5:024}", f"\0lock:/job\0f{i:048}")]
    for lease, key in enumerate([*owned, "/services/api"], 1):
        web.call(node, "lease/grant", ID=lease, TTL=3600)
        put(node, key, "", lease=lease)
    for key, value in ("/app/", ""), ("/app/conf", "1"), ("/odd/", "value"), ("rollout:flag", "1"):
        put(node, key, value)
    browser.open(page(node, "#/activity"))
    browser.wait_text("#leases tbody tr:first-child", "/services/api")
    browser.wait_text("#leases .note", "the 3 other leases")
    browser.wait_texts(".change a", ["rollout:flag", "/odd/", "/app/conf", "/app/", "/services/api"])
    browser.click(".change a[href$='dir=/app/']")
    browser.wait_texts(f"#pane h2, {NAMES}", ["1 key", "conf"])
    browser.wait_texts(".tree > ul > li > div a", ["/", "rollout:flag"])
    lists = {"dir=/odd/": ["%empty"], "dir=": ["/", "rollout:flag"], "dir=rollout:/": ["app/"], "q=app": ["/app/", "/app/conf"]}
    for query, names in lists.items():
        browser.go(f"#/keys?{query}")
        browser.wait_texts(NAMES, names)
    assert browser.texts(f"{NAMES}:has(.directory)") == ["/app/"]


def test_both_kinds_of_rollback_are_marked_in_the_changes_and_in_a_history(browser, node, tmp_path):
    servers.wait_version_raised([node])
    (tmp_path / "source/web").mkdir(parents=True)

    def publish(text, *options):
        (tmp_path / "source/web/conf").write_text(text)
        subprocess.run(raftctl.command(node, "publish", tmp_path / "source", "/alice", *options), check=False)

    def last_two_revisions():
        last = int(web.call(node, "kv/range", key=b64("/alice/web/conf"))["kvs"][0]["mod_revision"])
        return web.call(node, "kv/range", key=b64("/alice/web/conf"), revision=last - 1)["kvs"][0]["mod_revision"], last

    publish("good")
    publish("good, but not confirmed", "--confirm=1s")
    wait_until("the rollback", lambda: kv.get(node, b"/alice/web/conf") == b"good")
    unconfirmed, automatic = last_two_revisions()
    browser.open(page(node, "#/services"))
    with subprocess.Popen(raftctl.command(node, "sync", "/alice/web", tmp_path / "a", "--name=a", "--check=grep -q good conf")) as host:
        try:
            browser.wait_texts("#services .counts .badge", ["1 applied"])
            publish("bad", "--wait")
        finally:
            host.terminate()
    rejected, rollback = last_two_revisions()
    put(node, "/alice/web/conf", "good again")
    web.enable_auth(node)

    def check(selector):
        expected = [None, f"rollback of revision {rejected}", f"rolled back by revision {rollback}"]
        expected += [f"automatic rollback of revision {unconfirmed}", f"rolled back by revision {automatic}", None]
        script = "return [...document.querySelectorAll(arguments[0])].map(cell => cell.querySelector('.rollback')?.textContent)"
        browser.wait("the rollbacks are marked", lambda: browser.run(script, f"{selector} td[data-label=Author]") == expected)

    browser.open(page(node, "#/activity?prefix=/alice/web/conf"))
    browser.log_in("alice")
    check("#changes")
    browser.go(key_link("/alice/web/conf"))
    check("#history")
    assert "api.permission_denied" not in node.log_path.read_text()


def test_raftctl_holds_the_certificate_and_follows_a_failover(browser, raftd, tmp_path):
    ca = certificates.Authority(tmp_path / "ca")
    pair = ca.issue("viewer")
    with servers.Cluster(raftd, 3, tmp_path, ca=ca) as cluster:
        leader, followers = cluster.leader(), cluster.followers()
        endpoints = ",".join(node.client_url for node in [leader, *followers])
        with raftctl_ui(endpoints, f"--cacert={ca.cert}", f"--cert={pair.cert}", f"--key={pair.key}") as proxy:
            with leader.channel() as channel:
                kv.put(channel, b"/before", b"1")
            browser.open(f"{proxy.url}#/activity")
            browser.wait_texts(".change", ["created /before"])
            leader.kill9()
            cluster.wait_ready(followers)
            with followers[0].channel() as channel:
                kv.put(channel, b"/after", b"1")
            browser.wait_texts(".change", ["created /after", "created /before"])
            browser.wait_text("#problems .warning", leader.name)
