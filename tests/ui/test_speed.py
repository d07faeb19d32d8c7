# SPDX-License-Identifier: Apache-2.0
"""Benchmarks of the web page: the first view of a large store, and the cost of an open page.

RAFTFS_KEYS and RAFTFS_SECONDS set the size of the store and the length of each CPU measurement.
"""

import os
import statistics
import time

import bulk
import pytest
import servers
from conftest import put

pytestmark = pytest.mark.benchmark
KEYS = int(os.environ.get("RAFTFS_KEYS", "1000000"))
SECONDS = int(os.environ.get("RAFTFS_SECONDS", "30"))
LOADS = 5
# Records when the first row has been painted, in milliseconds since the navigation began.
OBSERVER = """new MutationObserver((_, observer) => {
    if (!document.querySelector("#view tbody tr")) return;
    observer.disconnect();
    requestAnimationFrame(() => setTimeout(() => window.onShown(performance.now())));
}).observe(document, {childList: true, subtree: true});
window.shown = new Promise(resolve => (window.onShown = resolve));"""


@pytest.fixture(scope="module")
def large(raftd, tmp_path_factory):
    """Three members, with all keys in one directory."""
    with servers.Cluster(raftd, 3, tmp_path_factory.mktemp("large")) as cluster:
        bulk.load(cluster.leader(), ((f"/many/{i:07}".encode(), b"x" * 100) for i in range(KEYS)))
        for i in range(1000):  # the Activity view replays this many revisions
            put(cluster.leader(), "/app/limit", str(i))
        cluster.wait_idle()
        yield cluster


@pytest.mark.parametrize("view", ["cluster", "keys", "keys?dir=/many/"])
def test_the_first_view_appears_within_a_second(browser, large, speed, view):
    script = browser.driver.execute_cdp_cmd("Page.addScriptToEvaluateOnNewDocument", {"source": OBSERVER})
    times = []
    for _ in range(LOADS):
        browser.open(f"{large[0].client_url}/ui/#/{view}")
        times.append(browser.run("return window.shown"))
    browser.driver.execute_cdp_cmd("Page.removeScriptToEvaluateOnNewDocument", script)
    speed.at_most(f"{view} with {KEYS} keys, median ms (slowest: {max(times):.0f})", statistics.median(times), 1000)


def percent_of_a_core(node):
    before = node.cpu_seconds()
    time.sleep(SECONDS)
    return 100 * (node.cpu_seconds() - before) / SECONDS


@pytest.mark.parametrize("view", ["cluster", "keys?dir=/many/", "activity"])
def test_an_open_page_costs_under_one_percent_of_a_core(browser, large, speed, view):
    node = large.leader()
    idle = percent_of_a_core(node)
    browser.open(f"{node.client_url}/ui/#/{view}")
    browser.wait("the view is complete", lambda: browser.texts("#view tbody tr") and not browser.texts(".loading"))
    speed.at_most(f"{view}, percent of a core above the idle {idle:.2f}", percent_of_a_core(node) - idle, 1)
