# SPDX-License-Identifier: Apache-2.0
"""Members that run as kubeadm's static pod manifest describes, without a kubelet or a container."""

import contextlib
import http.client
import json
import os
import re
import urllib.parse

import moves
import programs
import pytest
import servers
from waiting import PATIENCE_SECONDS, wait_until

VERSION = "1.34.3"
NAME = "control-plane"
ADDRESS = "192.0.2.1"  # kubeadm rejects a loopback address; Member replaces this one
PKI = "/etc/kubernetes/pki/etcd"
PROBES = ("startupProbe", "livenessProbe", "readinessProbe")
CONFIG = [
    {
        "kind": "InitConfiguration",
        "localAPIEndpoint": {"advertiseAddress": ADDRESS},
        "nodeRegistration": {"name": NAME, "criSocket": "unix:///unused.sock"},
    },
    {"kind": "ClusterConfiguration", "kubernetesVersion": f"v{VERSION}"},  # without a version, kubeadm looks up the latest one online
]


def etcd_container(root):
    """Runs kubeadm with a new directory as its root, and returns the container in the manifest that it writes."""
    yaml = pytest.importorskip("yaml", reason="no python3-yaml (scripts/install-deps --full-tests)")
    program = programs.peer(f"kubeadm-{VERSION}")
    if os.geteuid():
        pytest.skip("kubeadm --rootfs needs root")
    root.mkdir()
    (root / "config.yaml").write_text("\n---\n".join(json.dumps({"apiVersion": "kubeadm.k8s.io/v1beta4"} | part) for part in CONFIG))
    moves.run(program, "init", "phase", "etcd", "local", f"--rootfs={root}", "--config=/config.yaml")
    (container,) = yaml.safe_load((root / "etc/kubernetes/manifests/etcd.yaml").read_text())["spec"]["containers"]
    return container


class Member(servers.Node):
    """A member with the container's flags. Only names, addresses and paths are replaced."""

    def __init__(self, container, *arguments, **options):
        super().__init__(*arguments, **options)
        self._container = container
        self._metrics_port = servers.free_port()
        self._pair = self.ca.issue(self.name)

    def _localize(self, text):
        replacements = {
            f"{NAME}=https://{ADDRESS}:2380": self.initial_cluster,
            NAME: self.name,
            f"{ADDRESS}:2379": f"127.0.0.1:{self.client_port}",
            f"{ADDRESS}:2380": f"127.0.0.1:{self.peer_port}",
            "127.0.0.1:2379": f"127.0.0.2:{self.client_port}",  # the manifest has two client addresses
            "127.0.0.1:2381": f"127.0.0.1:{self._metrics_port}",
            "/var/lib/etcd": self.data_dir,
            f"{PKI}/ca.crt": self.ca.cert,
            **{f"{PKI}/{use}.crt": self._pair.cert for use in ("server", "peer")},
            **{f"{PKI}/{use}.key": self._pair.key for use in ("server", "peer")},
        }
        known = re.compile("|".join(map(re.escape, replacements)))
        assert not re.search(r"=/|\d\.\d+:\d", known.sub("", text)), f"unknown path or address in kubeadm's manifest: {text}"
        return known.sub(lambda match: str(replacements[match[0]]), text)

    def command(self):
        return [self.program, *map(self._localize, self._container["command"][1:])]

    def probe(self, name):
        """Sends one of PROBES as the kubelet does, and returns the HTTP status."""
        get = self._container[name]["httpGet"]
        assert get["scheme"] == "HTTP"
        ports = {port["name"]: port["containerPort"] for port in self._container["ports"]}
        address = urllib.parse.urlsplit(self._localize(f"//{get['host']}:{ports[get['port']]}"))
        with contextlib.closing(http.client.HTTPConnection(address.hostname, address.port, timeout=PATIENCE_SECONDS)) as connection:
            connection.request("GET", get["path"], headers={"User-Agent": f"kube-probe/{VERSION}", "Accept": "*/*", "Connection": "close"})
            return connection.getresponse().status

    def wait_for_probes(self):
        for name in PROBES:
            wait_until(f"{self.name} passes its {name}", lambda name=name: self.probe(name) == 200)
