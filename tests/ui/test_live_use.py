# SPDX-License-Identifier: Apache-2.0
"""The page in use: the network fails, lists change under the keyboard's focus, and pasted text has blanks."""

import json
import urllib.parse

import kv
import pytest
import relays
import web
from conftest import page, put
from waiting import wait_until
from web import b64

pytestmark = pytest.mark.full
NAMES = "#pane tbody .entry"
# Fails the requests whose body matches the pattern `window.cut`, as a cut that begins and ends between the others does.
CUT = """{{
    const send = fetch;
    window.cut = {};
    fetch = (url, options) => window.cut && RegExp(window.cut).test(options?.body) ? Promise.reject() : send(url, options);
}}""".format


def focus(browser, selector, text=""):
    script = """const element = [...document.querySelectorAll(arguments[0])].find(each => each.innerText.includes(arguments[1]));
                element?.focus();
                return element && element === document.activeElement;"""
    browser.wait(f"{selector} with {text!r} has the focus", lambda: browser.run(script, selector, text))


def focused(browser):
    """Returns the focused element's tag and text, and the text of the first cell in its row."""
    script = "const e = document.activeElement; return [e.tagName, e.innerText.trim(), e.closest('tr')?.cells[0].innerText.trim()]"
    return browser.run(script)


def keeps_focus(browser, selector, text, change, *shown):
    """`shown` are a selector and the texts that it has after the change."""
    focus(browser, selector, text)
    before = focused(browser)
    change()
    browser.wait_text(*shown)
    assert focused(browser) == before


def test_the_search_the_tree_and_the_guide_recover_from_a_cut(browser, node):
    put(node, "/app/db/limit", "1")
    with relays.Relay(node.client_port) as relay:

        def recovers(action, selector, error, *expected):
            relay.is_refusing = True
            relay.cut()
            action()
            browser.wait_text(selector, error)
            relay.is_refusing = False
            browser.wait_text(selector, *expected)
            browser.wait("no error is left", lambda: not browser.texts(".failure, .problem") and "Cannot be read" not in browser.text())

        browser.open(page(relay, "#/keys"))
        browser.wait_texts(".tree a", ["/", "app/"])
        recovers(lambda: browser.click(".tree [aria-expanded=false]"), ".tree", "Cannot be read", "db/")
        for query in "limit", "/app/d":
            recovers(lambda query=query: browser.type("#search", f"{query}\n"), "#pane", "No connection", "/app/db/limit")
        recovers(lambda: browser.go("#/help?page=backup"), "#view", "does not respond", "Lost quorum")
    browser.open(page(node, "#/help?page=none"))
    browser.wait_text("#view", "not available")


@pytest.mark.parametrize("part", ["attributes", "versions", "rollbacks", "diff", "edits"])
def test_a_view_recovers_if_the_cut_hits_only_a_later_request(browser, node, deployment, part):
    _, second = (deployment.publish("/app", {"conf": text}, "--chmod=F600")["revision"] for text in ("one", "two"))
    deployment.publish("/app", {"conf": "unconfirmed"}, "--chmod=F600", "--confirm=1s")
    wait_until("the rollback", lambda: kv.get(node, b"/app/conf") == b"two")
    put(node, "/app/conf", "a hotfix")
    key, old_value = "keys?key=/app/conf", f'"key":"{b64("/app/conf")}","revision":"[0-9]+","keys_only":false'
    fragment, pattern, selector, expected = {  # in base64, each reserved key starts with A
        "attributes": (key, '"key":"A[^"]*","keys_only"', "#value", "0600"),
        "versions": (key, f'"revision":"{second - 1}","keys_only":true', "#history", "created"),
        "rollbacks": (key, '"key":"A[^"]*","revision"', "#history", "rollback of revision"),
        "diff": (f"publication?dir=/app/&id={second}", old_value, "#diff", "two"),
        "edits": ("service?dir=/app/", old_value, "#edits", "a hotfix"),
    }[part]
    with browser.preloading(CUT(json.dumps(pattern))):
        browser.open(page(node, f"#/{fragment}"))
    browser.wait_text(selector, "does not respond")
    browser.run("window.cut = null")
    browser.wait_text(selector, expected)
    browser.wait_texts(".failure", [])


def test_activity_is_live_again_after_a_cut_that_spares_its_watch(browser, node):
    for _ in range(1100):  # more than the first watch reaches back
        put(node, "/other", "")
    cut_after_the_watch = """{
        const send = fetch;
        fetch = (url, options) => {
            if (url === "api/watch") window.cut ??= true;
            return window.cut && url === "api/viewer" ? Promise.reject() : send(url, options);
        };
    }"""
    with browser.preloading(cut_after_the_watch):
        browser.open(page(node, "#/activity?prefix=/quiet"))
    browser.wait_text("h2 [role=status]", "reconnecting")
    browser.run("window.cut = false")
    browser.wait_text("h2 [role=status]", "live")


def test_the_focus_stays_on_its_row_in_activity(browser, node):
    def hold(name, lease):
        web.call(node, "lease/grant", ID=lease, TTL=3600)
        put(node, f"\0lock:/{name}\0f{lease:048}", "x0-9223372036854775807", lease=lease)
        put(node, f"\0lease:{name}", "", lease=lease)
        put(node, f"/{name}", "", lease=lease)

    hold("job-z", 9)
    browser.open(page(node, "#/activity"))
    for number, card in enumerate(["#changes", "#locks", "#leases"], 1):
        name = f"job-{number}"
        keeps_focus(browser, f"{card} a", "/job-z", lambda name=name, number=number: hold(name, number), card, f"/{name}")
    browser.press("\n")
    browser.wait_text("h1", "job-z")


def test_the_focus_stays_in_a_directory_the_tree_a_history_and_a_value(browser, node):
    for key in "/app/m", "/app/z":
        put(node, key, "first")
    browser.open(page(node, "#/keys?dir=/app/"))
    keeps_focus(browser, NAMES, "z", lambda: put(node, "/app/added", ""), "#pane", "added")
    focus(browser, ".tree a", "z")
    browser.press("\n")  # reads the directory again
    browser.wait_text(".tree", "added")
    assert focused(browser)[:2] == ["A", "z"]
    keeps_focus(browser, "#history a", "Diff", lambda: put(node, "/app/z", "second"), "#pane", "changed", "second")
    for selector, text in ("#value a", "Hex"), ("#value button", "Download"):
        keeps_focus(browser, selector, text, lambda text=text: put(node, "/app/z", f"after {text}"), ".code", f"after {text}")


def test_the_focus_stays_in_the_services_the_publications_and_the_edits(browser, node, deployment):
    for path in "/m", "/z":
        deployment.publish(path, {"a": "1", "conf": "1"}, "--message=Start")
    browser.open(page(node, "#/services"))
    keeps_focus(browser, "#services a", "/z/", lambda: deployment.publish("/a", {"conf": "1"}), "#services", "/a/")
    keeps_focus(browser, "#services a", "/z/", lambda: deployment.host("/z", "web"), "#services tbody tr:first-child", "/z/")
    browser.press("\n")
    keeps_focus(browser, "#publications a", "Start", lambda: deployment.publish("/z", {"conf": "2"}, "--message=V2"), "#publications", "V2")
    put(node, "/z/conf", "edit")
    keeps_focus(browser, "#edits a", "conf", lambda: put(node, "/z/a", "added"), "#edits", "added", "edit", "conf")


def test_an_update_gives_the_new_content_and_keeps_each_focus(browser, node):
    """Lists of random keys, with duplicates, text and nodes without a key."""
    script = """return import("./dom.js").then(({ h, update }) => {
        let seed = 1;
        const random = (limit) => (seed = (seed * 48271) % 2147483647) % limit;
        const item = (key) => key < 8 ? h("p", { "data-key": key }, h("button", {}, key)) : key < 10 ? h("p", {}, key) : `text ${key}`;
        const list = document.body.appendChild(h("div"));
        for (let round = 0; round < 2000; round++) {
            const keys = Array.from({ length: random(10) }, () => random(12));
            const button = list.querySelector(`[data-key="${random(8)}"] button`);
            button?.focus();
            update(list, keys.map(item));
            if (!list.isEqualNode(h("div", {}, keys.map(item)))) return `round ${round}: wrong content`;
            if (button && keys.includes(Number(button.textContent)) !== (document.activeElement === button)) return `round ${round}: focus`;
        }
    })"""
    browser.open(page(node, "#/help"))
    assert browser.run(script) is None


@pytest.mark.parametrize("typed", [" limit", "limit ", " /app/l\u00a0", "app/l"])
def test_a_search_ignores_blanks_at_its_ends(browser, node, typed):
    put(node, "/app/limit", "1")
    browser.open(page(node, "#/keys?dir=/none/"))
    browser.type("#search", f"{typed}\n")
    browser.wait_texts(NAMES, ["/app/limit"])


def test_the_filter_the_comparison_and_the_login_take_what_people_type(browser, node):
    first, second = (put(node, "/alice/limit", text) for text in "12")
    for key in "alice-etcd", "/other/alice", "/blank /a", "/blank/b":
        put(node, key, "")
    web.enable_auth(node)
    files = ["/alice/limit"] * 2
    for user, without_slash in ("alice ", files), (" root", ["alice-etcd", *files]):
        browser.open(page(node, "#/activity?prefix=/none"))
        browser.log_in(user)
        for typed, expected in ("alice", without_slash), (" /alice/ ", files), (" alice/l ", files):
            browser.go("#/activity?prefix=/none")
            browser.wait_texts(".change", [])
            browser.type("#search", f"{typed}\n")
            browser.wait_texts(".change a", expected)
        browser.click("#logout")
    assert "api.permission_denied" not in node.log_path.read_text()
    browser.log_in("root")
    browser.go(f"#/activity?prefix={urllib.parse.quote('/blank ')}")  # a link is exact
    browser.wait_texts(".change a", ["/blank /a"])
    browser.go("#/keys?key=/alice/limit")
    browser.type("[name=from]", f" {first}")
    browser.type("[name=to]", f"{second} \n")
    browser.wait_texts(".removed .line, .added .line", ["1", "2"])
