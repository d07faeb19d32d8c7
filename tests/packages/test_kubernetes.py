# SPDX-License-Identifier: Apache-2.0
"""The commands of kubernetes.md, with the pods under podman kube play. stand_ins.py does the work of Kubernetes."""

import shlex
import subprocess

import pages
import programs
import pytest
from podman import EXAMPLES, RELEASED, inspect, logs, podman, succeeds, wait_for

pytestmark = pytest.mark.full

ARBITRARY_ID = 1000670000  # as OpenShift assigns them
ROLLOUT = "kubectl rollout status statefulset/raftd"
MEMBERS = [f"raftd-{number}-raftd" for number in range(3)]
SERVED_SERIAL = "openssl s_client -connect 127.0.0.1:2379 -cert root.pem -key root.key </dev/null 2>/dev/null | openssl x509 -noout -serial"


def page(name):
    return pages.Page(pages.find(name))


def fetch():
    address = inspect("web-nginx")["NetworkSettings"]["Networks"]["kubernetes"]["IPAddress"]
    return subprocess.run(["curl", "--silent", "--noproxy", "*", f"http://{address}:8080/"], capture_output=True, text=True, check=False).stdout


def apply_as(host, path, user):
    host.run(f"sed s/10001/{user}/ {shlex.quote(str(path))} | kubectl apply -f -")


def test_the_page(host, tmp_path):
    name = podman("create", "raftfs").strip()
    podman("cp", f"{name}:/usr/bin/raftctl", tmp_path / "bin")
    podman("rm", name)
    (tmp_path / "bin/etcdctl").symlink_to(programs.any_etcdctl())
    guide = page("kubernetes.md")

    guide.run(host, until="Publish a change")
    wait_for("the cluster is healthy", lambda: succeeds("exec", MEMBERS[0], "raftctl", "status"))
    wait_for("nginx serves the first version", lambda: fetch() == "hello\n")
    wait_for("the sidecar reports", lambda: "applied" in host.run("raftctl rollout /web || true"))
    guide.run(host, until="Renew the certificates")
    wait_for("nginx serves the second version", lambda: fetch() == "goodbye\n")
    assert "permission denied" in host.run("podman exec web-sync raftctl put /web/nginx.conf broken  # fails").lower()
    host.run("curl --silent --fail --cacert ca.pem https://127.0.0.1:2379/kv/web/nginx.conf  # fails")

    guide.run(host)
    serial = host.run("openssl x509 -in member.pem -noout -serial")
    wait_for("raftd has the new certificate", lambda: host.run(SERVED_SERIAL) == serial)
    assert " warning " not in logs("web-sync")

    for user in 10001, ARBITRARY_ID:
        apply_as(host, EXAMPLES / "statefulset.yaml", user)
        host.run(ROLLOUT)
        apply_as(host, EXAMPLES / "sidecar.yaml", user)
        wait_for("a new pod has the current version", lambda: fetch() == "goodbye\n")
        assert podman("exec", MEMBERS[0], "id", "-u") == f"{user}\n"
        assert "data_dir_exposed" not in logs(*MEMBERS)


def test_the_manifest_and_the_volumes_of_the_last_release(host):
    podman("tag", "raftfs:released", "raftfs")
    apply_as(host, RELEASED / "statefulset.yaml", 10001)
    host.run(f"{ROLLOUT}\nkubectl exec raftd-0 -- raftctl put /limit 10")
    for image, replaced in ("previous", "0.5.0"), ("current", "0.11.0"):  # a rolling upgrade from 0.5.0 needs that step
        podman("tag", f"raftfs:{image}", "raftfs")
        apply_as(host, RELEASED / "statefulset.yaml", 10001)
        assert host.run(f"{ROLLOUT}\nkubectl exec raftd-2 -- raftctl get /limit") == "10"
        assert replaced not in host.run("kubectl exec raftd-2 -- raftd --version")
