# SPDX-License-Identifier: Apache-2.0
"""Debian's Prometheus scrapes three members, and a mount through the node exporter. It evaluates our alert rules and dashboard queries."""

import contextlib
import json
import re
import shutil
import subprocess
import urllib.parse

import certificates
import kv
import mounts
import pytest
import scraping
import servers
from waiting import wait_until

pytestmark = pytest.mark.full

# These depend on the machine's speed and free memory.
OF_THE_MACHINE = {"RaftdSlowRequests", "RaftdSlowDisk", "RaftdFrequentLeaderChanges", "RaftdRequestsFailing", "RaftdLowSpace"}


def installed(name):
    return shutil.which(name) or pytest.skip(f"no {name} (scripts/install-deps --full-tests)")


@contextlib.contextmanager
def running(command, log_path):
    with open(log_path, "wb") as log, subprocess.Popen(command, stdout=log, stderr=log, preexec_fn=servers.die_with_parent) as process:
        try:
            yield
        finally:
            process.kill()


class Prometheus:
    """It uses our rules unchanged, but for `for:`, which is 1 s."""

    def __init__(self, directory, jobs):
        self.port = servers.free_port()
        (directory / "rules.yml").write_text(re.sub(r"for: \w+", "for: 1s", scraping.RULES.read_text()))
        config = {
            "global": {"scrape_interval": "1s", "evaluation_interval": "1s"},
            "rule_files": ["rules.yml"],
            "scrape_configs": [{"job_name": job, "static_configs": [{"targets": targets}]} for job, targets in jobs.items()],
        }
        (directory / "prometheus.yml").write_text(json.dumps(config))
        self.command = [installed("prometheus"), f"--config.file={directory}/prometheus.yml", f"--storage.tsdb.path={directory}/tsdb"]
        self.command.append(f"--web.listen-address=127.0.0.1:{self.port}")

    def _api(self, path):
        status, body, _ = scraping.get(self.port, f"/api/v1/{path}")
        if status == 503:
            raise OSError("Prometheus is starting")
        assert status == 200, f"{path}: {body}"
        return json.loads(body)["data"]

    def query(self, expression):
        return self._api("query?" + urllib.parse.urlencode({"query": expression}))["result"]

    def rules(self):
        return [rule for group in self._api("rules")["groups"] for rule in group["rules"]]

    def wait_for_alerts(self, expected):
        """Waits until every rule has been evaluated, and exactly these (name, instance or code) are active, and all of them fire."""
        active = {}

        def are_as_expected():
            rules = self.rules()
            alerts = [alert for rule in rules for alert in rule["alerts"] if rule["name"] not in OF_THE_MACHINE]
            alerts = [alert for alert in alerts if alert["labels"].get("code") != "low_space"]
            active.clear()
            for alert in alerts:
                labels = alert["labels"]
                active[labels["alertname"], labels.get("instance", labels.get("code"))] = alert["state"]
            assert not any("error expanding" in alert["annotations"]["summary"] for alert in alerts)
            return all(rule["health"] == "ok" for rule in rules) and active == dict.fromkeys(expected, "firing")

        wait_until(lambda: f"the alerts are {expected}, not {active}", are_as_expected)


def assert_every_query_has_data(prometheus):
    """A query with a wrong name or label would stay empty for ever. The alarms exist only while one is active."""
    panels = json.loads(scraping.DASHBOARD.read_text())["panels"]
    queries = [target["expr"] for panel in panels for target in panel.get("targets", [])]
    queries = [query.replace("$job", "raftd").replace("$__rate_interval", "1m") for query in queries]
    queries += [rule["query"] for rule in prometheus.rules() if rule["name"] != "RaftdAlarm"]
    for query in queries:
        without_threshold = re.sub(r" (>|<|==) [\d.e+]+$", "", query)
        wait_until(f"{without_threshold} has data", lambda query=without_threshold: prometheus.query(query))


def test_the_alerts_fire_when_members_are_killed_and_are_silent_otherwise(raftd, tmp_path):
    if reason := mounts.why_not():
        pytest.skip(reason)
    ca = certificates.Authority(tmp_path / "ca")
    pair = ca.issue("server")
    cluster = servers.Cluster(raftd, 3, tmp_path, [f"--cert-file={pair.cert}", f"--key-file={pair.key}", "--backup-interval=1m"])
    targets = [f"127.0.0.1:{servers.free_port()}" for _ in cluster]
    for node, target in zip(cluster, targets, strict=True):
        node.flags += [f"--listen-metrics-urls=http://{target},https://127.0.0.1:{servers.free_port()}"]
        node.flags += [f"--backup-dir={tmp_path}/{node.name}.backups"]
    exporter = f"127.0.0.1:{servers.free_port()}"
    prometheus = Prometheus(tmp_path, {"raftd": targets, "node": [exporter]})
    (tmp_path / "textfiles").mkdir()
    exporter_command = [installed("prometheus-node-exporter"), f"--web.listen-address={exporter}", "--collector.disable-defaults"]
    exporter_command += ["--collector.textfile", f"--collector.textfile.directory={tmp_path}/textfiles"]

    with contextlib.ExitStack() as stack:
        stack.enter_context(running(prometheus.command, tmp_path / "prometheus.log"))
        stack.enter_context(cluster)
        mount = stack.enter_context(mounts.Mount(mounts.find_raftfs(), cluster[0].client_url))
        (tmp_path / "textfiles/raftfs.prom").symlink_to(mount.at(".status/metrics.prom"))
        stack.enter_context(running(exporter_command, tmp_path / "exporter.log"))
        with cluster[0].channel() as channel:
            kv.put(channel, b"key", b"value")
        assert_every_query_has_data(prometheus)
        prometheus.wait_for_alerts(set())

        cluster[2].kill9()
        down = {("RaftdProblem", "member_down"), ("RaftdMemberDown", targets[2])}
        prometheus.wait_for_alerts({*down, *(("RaftdPeerUnreachable", target) for target in targets[:2])})
        cluster[1].kill9()
        down |= {("RaftdCriticalProblem", "no_quorum"), ("RaftdMemberDown", targets[1])}
        prometheus.wait_for_alerts({*down, ("RaftdPeerUnreachable", targets[0]), ("RaftdNoLeader", targets[0])})

        cluster[1].start()
        cluster[2].start()
        prometheus.wait_for_alerts(set())
