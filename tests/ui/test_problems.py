# SPDX-License-Identifier: Apache-2.0
"""For every row of proto/problems.c, raftctl status, the page's data, a mount and the alert rules agree.

print_problems.c has raftd's code judge a cluster with that problem, and a gateway serves the resulting report to the real clients.
"""

import json
import os
import pathlib
import shutil
import subprocess
import time
import types

import certificates
import mounts
import programs
import pytest
import raftctl
import scraping
import servers
import web
from conftest import raftctl_ui
from gateway import Gateway

EXIT_STATUS = {"ok": 0, "warning": 1, "critical": 2}
ALERTS = {"critical": "RaftdCriticalProblem", "warning": "RaftdProblem"}
SIDE_EFFECTS = {"no_quorum": {("member_down", "warning")}, "hosts_outdated": {("hosts_missing", "notice")}}
ONLY_MISSING = {"hosts_missing", "hosts_outdated"}
# With these problems of the third member, the first is needed for the quorum.
COST_A_VOTER = """no_quorum no_leader alarm_corrupt alarm_nospace member_down member_unchecked member_unstarted member_without_leader
peer_link_down disk_stalled member_recovering slow_link member_lagging replica_corrupt learner_not_promoted member_ahead"""
PERMISSION_DENIED = 7


@pytest.fixture(scope="module")
def table():
    program = pathlib.Path(os.environ.get("top_builddir", "."), "tests", "ui", "print_problems")
    return [line.split() for line in subprocess.check_output([program], text=True).splitlines()]


@pytest.fixture(scope="module")
def cases(table):
    return [
        types.SimpleNamespace(
            code=code,
            health="ok" if severity == "notice" else severity,
            problems={(code, severity), *SIDE_EFFECTS.get(code, ())},
            report=bytes.fromhex(verdict[0]),
            metrics=bytes.fromhex(verdict[1]).decode(),
        )
        for code, severity, *verdict in table
        if verdict
    ]


def status(store, *words):
    return subprocess.run(raftctl.command(store, "status", *words), capture_output=True, text=True, check=False)


def problems_of(*owners):
    return {(problem["code"], problem["severity"]) for owner in owners for problem in owner.get("problems", [])}


def test_status_and_the_page_agree(node, cases):
    with Gateway(node.client_port) as gateway, raftctl_ui(gateway.url) as proxy:
        for case in cases:
            with gateway.answering("Cluster/Report", case.report):
                as_json, screen = status(gateway.url, "--json"), status(gateway.url, "--fail-on-hosts")
                page = web.http1(proxy, "POST", f"{proxy.path}api/report", "{}").json
            printed = json.loads(as_json.stdout)
            assert problems_of(printed) == problems_of(page, *page["directories"]) == case.problems, case.code
            assert printed["overall_health"] == page["overall_health"] == case.health, case.code
            assert screen.stdout.startswith(case.health.upper()) and screen.returncode == EXIT_STATUS[case.health], case.code
            assert as_json.returncode == (0 if case.code.startswith("hosts_") else screen.returncode), case.code
            is_spare = case.code not in COST_A_VOTER.split()
            for report in printed, page:
                assert report["failures_tolerated"] == report["members"][0].get("is_spare", False) == is_spare, case.code


def test_a_mount_agrees_and_names_no_host(node, cases):
    if reason := mounts.why_not():
        pytest.skip(reason)
    with Gateway(node.client_port) as gateway, mounts.Mount(mounts.find_raftfs(), gateway.url) as mount:
        for case in cases:
            with gateway.answering("Cluster/Report", case.report):
                text = pathlib.Path(mount.at(".status/warnings")).read_text()
            expected = {f"{severity} {code}" for code, severity in case.problems if severity != "notice" or code == "limited"}
            assert {line.partition(":")[0] for line in text.splitlines()} == (set() if case.code in ONLY_MISSING else expected)
            assert "/app" not in text and "web1" not in text


def test_the_metrics_agree(cases):
    for case in cases:
        samples = scraping.Metrics(case.metrics).samples
        assert {(labels["code"], labels["severity"]) for _, labels, value in samples if value} == case.problems
        assert len(samples) == len(cases)


def test_the_alert_rules_agree(cases, tmp_path):
    """Each case is a job of its own."""
    promtool = shutil.which("promtool") or pytest.skip(programs.MISSING_PEER + "promtool (scripts/install-deps --tests)")
    series, firing = [], []
    for number, case in enumerate(cases):
        job = f'job="raftd-{number}"'
        samples = [line.split() for line in case.metrics.splitlines() if not line.startswith("#")]
        series += [{"series": name.replace("{", f'{{{job},instance="a",'), "values": f"{value}+0x11"} for name, value in samples]
        firing += [
            {"labels": f'ALERTS{{{job},alertname="{ALERTS[level]}",alertstate="firing",code="{code}",severity="{level}"}}', "value": 1}
            for code, level in case.problems
            if level in ALERTS
        ]
    check = {"expr": "ALERTS", "eval_time": "11m", "exp_samples": firing}
    tests = {"rule_files": [str(scraping.RULES)], "tests": [{"interval": "1m", "input_series": series, "promql_expr_test": [check]}]}
    (tmp_path / "tests.yml").write_text(json.dumps(tests))
    done = subprocess.run([promtool, "test", "rules", tmp_path / "tests.yml"], capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout + done.stderr


def test_status_adds_the_problems_that_no_member_can_see(raftd, node, table, tmp_path):
    with Gateway(node.client_port) as gateway, gateway.refusing("Cluster/Report", PERMISSION_DENIED, "etcdserver: permission denied"):
        results = [status(gateway.url, "--json")]
    node.stop()
    results.append(status(node, "--json", "--command-timeout=300ms"))
    ca = certificates.Authority(tmp_path / "ca")
    client = ca.issue("client", end=time.strftime("%Y%m%d%H%M%SZ", time.gmtime(time.time() + 86400)))
    (tmp_path / "tls").mkdir()
    with servers.Node(raftd, tmp_path / "tls", ca=ca) as secure:
        results.append(status(secure, "--json", f"--cacert={ca.cert}", f"--cert={client.cert}", f"--key={client.key}"))
    assert problems_of(*(json.loads(done.stdout) for done in results)) >= {tuple(row) for row in table if not row[2:]}
