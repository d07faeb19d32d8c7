# SPDX-License-Identifier: Apache-2.0
"""The list of services and the page of one service, with real hosts."""

import json
import os
import subprocess

import pytest
import raftctl
import servers
import web
from conftest import grant, page, put
from deployment import Deployment
from waiting import wait_until

pytestmark = pytest.mark.full
COUNTS = "#hosts .counts .badge"
ROWS = "#services :is(td:nth-child(-n+2), .counts)"
HEALTH = "--health=test ! -e $RAFTFS_DIR.ill", "--health-interval=100ms"
WRONG_CLOCK = "{ const now = Date.now; Date.now = () => now() + 86_400_000; }"


def test_the_page_opens_on_the_worst_service_if_there_are_hosts(browser, node, deployment, tmp_path):
    for path in "/alice", "/bare", "/web":
        deployment.publish(path, {"conf": "1"}, f"--message=Start {path} {'long' * 50}")
    browser.open(page(node))
    browser.wait_texts("h1", ["Cluster"])
    hosts = [deployment.host("/alice", "a"), deployment.host("/web", "w", *HEALTH)]
    alice, bare = ["/alice/", "Healthy", "1 applied"], ["/bare/", "–"]
    browser.click("#tabs a", "Services")
    browser.wait_texts(ROWS, [*alice, "/web/", "Healthy", "1 applied", *bare])
    (tmp_path / "w.ill").touch()
    edit = put(node, "/alice/conf", "2")
    browser.open(page(node))
    browser.wait_texts(ROWS, ["/web/", "Critical", "1 unhealthy", *alice, *bare])
    browser.wait_text("#services", "Start /web", f"changed in revision {edit}")
    browser.wait_text("#health", "Critical")

    browser.resize(360, 700)
    for selector, text in ("#services a", "What to do"), ("#publications a", "created conf"), ("#health", "Start /bare"):
        browser.click(selector)
        browser.wait_text("#view", text, "Start /web", "health check failed")
        assert browser.run("return document.documentElement.scrollWidth") <= 360

    for host in hosts:
        host.kill()
    root, _ = web.enable_auth(node)
    grant(node, root, "rollout:/alice/", "rollout:/alice0")
    browser.log_in("alice")
    browser.wait_text("#services", "Start /alice")
    assert browser.texts("#services td:first-child") == ["/alice/"] and "Critical" not in browser.text("#health")
    assert "api.permission_denied" not in node.log_path.read_text()


def test_a_service_shows_each_host(browser, node, deployment, tmp_path):
    put(node, "/app/conf", "good")
    put(node, "rollout:/app//gone", json.dumps({"revision": 1, "seen": 1}))
    browser.open(page(node, "#/service?dir=/app/"))
    deployment.host("/app", "lax")
    deployment.host("/app", "strict", "--check=grep -q good conf")
    browser.wait_texts(COUNTS, ["1 missing", "2 applied"])
    put(node, "/app/conf", "bad")
    browser.wait_texts("#hosts td:nth-child(-n+2)", ["strict", "rejected", "gone", "missing", "lax", "applied"])
    browser.wait_text("#hosts", "check failed")
    (tmp_path / "lax/conf").write_text("edited")
    browser.wait_texts(COUNTS, ["1 rejected", "1 modified", "1 missing"])
    browser.wait_text("#hosts", "modified on the host: conf")


def test_waves_count_down_by_the_clock_of_the_cluster(browser, node, deployment, tmp_path):
    put(node, "/app/conf", "old")
    for host in "ab":
        deployment.host("/app", host, *HEALTH)
    deployment.start("/app", {"conf": "new"}, "--waves=1,100%", "--soak=50m", "--message=<b>new</b>")
    with browser.preloading(WRONG_CLOCK):
        browser.open(page(node, "#/services"))
    browser.wait_text(".waves", "wave 1 of 2", "1 of 2 hosts, soaking", "<b>new</b>")
    put(node, "/app/.conf.swp", "an open editor ends no waves")
    for _ in range(3):
        left = browser.text(".countdown")
        browser.wait("the countdown runs", lambda left=left: "40:00" < browser.text(".countdown") < left < "51:00")
    browser.click("#services a")
    browser.wait_texts("#hosts td:nth-child(-n+3)", ["a", "candidate", "ok", "b", "applied", "ok"])
    browser.wait_text(".waves", "wave 1 of 2")
    (tmp_path / "a.ill").touch()
    browser.wait_texts("#hosts td:nth-child(-n+3)", ["a", "unhealthy", "failing", "b", "applied", "ok"])
    browser.wait_texts(".waves", [])


def test_a_check_of_a_parents_candidate_changes_no_state(browser, node, deployment, tmp_path):
    deployment.publish("/app", {"web/conf": "good"}, "--message=Start")
    browser.open(page(node, "#/service?dir=/app/web/"))
    os.mkfifo(tmp_path / "gate")
    deployment.host("/app/web", "a", r"--check=grep -q good conf || { printf 'a\\b\033'; exit 1; }")
    deployment.host("/app/web", "b", f"--check=grep -q good conf || cat {tmp_path}/gate")
    browser.wait_text(".facts", "Start", "part of /app/")
    publisher = deployment.start("/app", {"web/conf": "bad"}, "--check-only")
    browser.wait_text(".waves", "checking the candidate", "is only checking")
    browser.wait_text("#hosts", "would reject the candidate: ")
    browser.wait_texts(COUNTS, ["2 applied"])
    answer = deployment.report("/app/web", "a")["answer_error"]
    assert "\\" in answer and answer in browser.text("#hosts"), "the host has escaped it already"
    (tmp_path / "gate").write_text("")
    assert publisher.wait(servers.PATIENCE_SECONDS) == 1
    browser.wait_texts(".waves", [])
    assert "would reject" not in browser.text("#hosts")


def test_an_edit_is_shown_with_its_author_and_its_diff_until_it_is_reversed(browser, node, deployment):
    deployment.publish("/app", {"conf": "port 80\nworkers 4\n", "gone": "bye\n"}, "--message=Start")
    deployment.host("/app", "web", f"--check=grep -q workers conf || {{ echo {'a long preamble, ' * 12} the cause; false; }}")
    raftctl.run(node, "put", "/app/conf", "port 80\nwrokers 4\n")
    raftctl.run(node, "rm", "/app/gone")
    browser.open(page(node, "#/services"))
    browser.wait_text("#services", "edited", "the cause")
    assert browser.run("return [...document.querySelectorAll('#services small')].every(each => each.scrollHeight <= each.clientHeight)")
    browser.click("#services a", "edited")
    browser.wait_texts("#edits :is(.removed, .added) .line", ["workers 4", "wrokers 4", "bye"])
    assert browser.texts("#edits .author bdi") == ["127.0.0.1"] * 2 and browser.text("#edits .command") == "raftctl undo /app --edits"
    browser.click("#publications a")
    browser.wait_text("#undo", "raftctl undo /app --edits")
    browser.go("#/service?dir=/app/")
    put(node, "/app/conf", "port 80\nworkers 4\n")
    browser.wait_texts("#edits .file .badge", ["deleted"])
    put(node, "/app/gone", "bye\n")
    browser.wait_texts("#edits .card", [])


def test_a_missing_host_that_lacks_the_live_version_is_a_warning(browser, node, deployment):
    deployment.publish("/app", {"conf": "1"})
    deployment.host("/app", "running")
    put(node, "rollout:/app//dead", json.dumps(deployment.report("/app", "running")))
    browser.open(page(node, "#/services"))
    browser.wait_texts(ROWS, ["/app/", "Healthy", "1 missing 1 applied"])
    deployment.publish("/app", {"conf": "2"})
    browser.wait_texts(ROWS, ["/app/", "Degraded", "1 missing 1 applied"])
    browser.click("#tabs a", "Cluster")
    check_verdict(browser, node, "OK", ["Healthy"], "hosts_outdated")


def check_verdict(browser, store, verdict, badges, code):
    """The header has the verdict of raftctl status, and the Cluster view has its problems and their remedies."""

    def status(*words):
        return subprocess.run(raftctl.command(store, "status", *words), capture_output=True, text=True, check=False).stdout

    wait_until(f"status says {verdict}", lambda: (text := status()).startswith(f"{verdict}:") and code in text)
    browser.wait_texts("#health .badge", badges)

    def has_the_problems():
        problems = json.loads(status("--json"))["problems"]
        return sorted(browser.texts(".problem > div")) == sorted(f"{each['message']} {each['remedy']}" for each in problems)

    browser.wait("the page has the problems of status", has_the_problems)


def test_the_cluster_view_gives_the_verdict_of_status_with_its_cause(browser, cluster, tmp_path):
    node = cluster.leader()
    with Deployment(node, tmp_path) as deployment:
        deployment.publish("/web", {"conf": "1"})
        for name in "ab":
            deployment.host("/web", name, *HEALTH)
        browser.open(page(node, "#/cluster"))
        (tmp_path / "a.ill").touch()
        check_verdict(browser, node, "WARNING on hosts; cluster OK", ["Degraded on hosts", "Cluster healthy"], "hosts_unhealthy")
        (tmp_path / "b.ill").touch()
        check_verdict(browser, node, "CRITICAL on hosts; cluster OK", ["Critical on hosts", "Cluster healthy"], "hosts_unhealthy")
        cluster.followers()[0].kill9()
        check_verdict(browser, node, "CRITICAL on hosts; cluster WARNING", ["Critical on hosts", "Cluster degraded"], "member_down")
        (tmp_path / "b.ill").unlink()
        check_verdict(browser, node, "WARNING", ["Degraded"], "hosts_unhealthy")
