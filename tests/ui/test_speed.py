# SPDX-License-Identifier: Apache-2.0
"""Benchmarks of the web page: the first view of a large store, and the cost of an open page.

RAFTFS_KEYS and RAFTFS_SECONDS set the size of the store and the length of each CPU measurement, and RAFTFS_HOSTS the number of hosts.
"""

import os
import statistics
import time

import bulk
import pytest
import servers
from conftest import page, put
from deployment import Deployment

pytestmark = pytest.mark.benchmark
KEYS = int(os.environ.get("RAFTFS_KEYS", "1000000"))
SECONDS = int(os.environ.get("RAFTFS_SECONDS", "30"))
HOSTS = int(os.environ.get("RAFTFS_HOSTS", "1000"))
DIRECTORIES = 50
LOADS = 5
# Records when an element has been painted, in milliseconds since the navigation began.
OBSERVER = """new MutationObserver((_, observer) => {
    if (!document.querySelector("SELECTOR")) return;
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


def load_times(browser, url, selector):
    times = []
    with browser.preloading(OBSERVER.replace("SELECTOR", selector)):
        for _ in range(LOADS):
            browser.open(url)
            times.append(browser.run("return window.shown"))
    return times


def test_the_services_of_a_fleet_appear_within_a_second(browser, cluster, speed, tmp_path):
    node = cluster.leader()
    with Deployment(node, tmp_path) as deployment:
        for number in range(DIRECTORIES):
            for version in range(3):
                deployment.publish(f"/service{number}", {f"{i}.conf": str(version) for i in range(20)}, f"--message=Version {version}")
            deployment.simulate_hosts(f"/service{number}", [f"host{i}" for i in range(number, HOSTS, DIRECTORIES)])
    cluster.wait_idle()
    for what, selector in ("health", "#services .counts"), ("all versions", "#services:not(:has(.state)) a[href*=publication]"):
        times = load_times(browser, page(node), selector)
        speed.at_most(f"{what} with {HOSTS} hosts, median ms (slowest: {max(times):.0f})", statistics.median(times), 1000)
    assert browser.text("#services").count("Version 2") == DIRECTORIES and f"{HOSTS:,} hosts" in browser.text(".heading")


@pytest.mark.parametrize("view", ["cluster", "keys", "keys?dir=/many/"])
def test_the_first_view_appears_within_a_second(browser, large, speed, view):
    times = load_times(browser, page(large[0], f"#/{view}"), "#view tbody tr")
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
