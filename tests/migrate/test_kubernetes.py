# SPDX-License-Identifier: Apache-2.0
"""kube-apiserver on three members with the flags and probes of kubeadm's manifest. Its data moves from etcd to raftd and back."""

import contextlib
import functools
import http.client
import json
import subprocess

import certificates
import kubeadm
import moves
import programs
import pytest
import raftctl
import servers
from waiting import PATIENCE_SECONDS, wait_until

pytestmark = pytest.mark.full

TOKEN = "admin-token"
HEADERS = {"Content-Type": "application/json", "Authorization": f"Bearer {TOKEN}"}
MAPS = "/api/v1/namespaces/default/configmaps"
CUSTOM = "/apis/example.test/v1/widgets"
DEFINITIONS = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions"
WIDGETS = {
    "metadata": {"name": "widgets.example.test"},
    "spec": {
        "group": "example.test",
        "scope": "Cluster",
        "names": {"plural": "widgets", "kind": "Widget"},
        "versions": [{"name": "v1", "served": True, "storage": True, "schema": {"openAPIV3Schema": {"type": "object"}}}],
    },
}
COLLECTIONS = [
    *(f"/api/v1/{name}" for name in ("namespaces", "secrets", "services")),
    "/api/v1/events?fieldSelector=metadata.name=leased",  # kube-apiserver adds events of its own
    "/apis/rbac.authorization.k8s.io/v1/clusterroles",
    "/apis/rbac.authorization.k8s.io/v1/clusterrolebindings",
    MAPS,
    DEFINITIONS,
    CUSTOM,
]


class ApiServer:
    """A kube-apiserver process, and a client with full rights."""

    def __init__(self, cluster, ca, port, *options):
        tls = certificates.client_context(ca, protocols=["http/1.1"])
        self._link = http.client.HTTPSConnection("127.0.0.1", port, timeout=PATIENCE_SECONDS, context=tls)
        self._log = cluster[0].directory / "kube-apiserver.log"
        pair, tokens = ca.issue("kube-apiserver"), cluster[0].directory / "tokens.csv"
        tokens.write_text(f"{TOKEN},admin,1,system:masters\n")
        flags = {
            "etcd-servers": cluster.endpoints(),
            "etcd-cafile": ca.cert,
            "etcd-certfile": pair.cert,
            "etcd-keyfile": pair.key,
            "tls-cert-file": pair.cert,
            "tls-private-key-file": pair.key,
            "token-auth-file": tokens,
            "service-account-key-file": pair.cert,
            "service-account-signing-key-file": pair.key,
            "service-account-issuer": f"https://127.0.0.1:{port}",
            "service-cluster-ip-range": "10.96.0.0/24",
            "authorization-mode": "RBAC",
            "bind-address": "127.0.0.1",
            "advertise-address": "127.0.0.1",
            "endpoint-reconciler-type": "none",
            "secure-port": port,
        }
        command = [programs.peer("kube-apiserver-1.34.3"), *(f"--{name}={value}" for name, value in flags.items()), *options]
        with self._log.open("ab") as log:
            self._process = subprocess.Popen(command, stdout=log, stderr=log, preexec_fn=servers.die_with_parent)

    def close(self):
        self._link.close()
        self._process.kill()
        self._process.wait()

    def _request(self, method, path, body=None):
        assert self._process.poll() is None, self._log.read_text()[-2000:]
        try:
            self._link.request(method, path, body and json.dumps(body), HEADERS)
            return self._link.getresponse()
        except OSError:
            self._link.close()  # the next request connects again
            raise

    def status(self, method, path, body=None):
        response = self._request(method, path, body)
        response.read()
        return response.status

    def is_found(self, path):
        status = self.status("GET", path)
        assert status not in (401, 403)
        return status == 200

    def wait_for(self, *paths):
        for path in paths:
            wait_until(f"kube-apiserver serves {path}", lambda path=path: self.is_found(path))

    def call(self, method, path, body=None):
        response = self._request(method, path, body)
        assert response.status in (200, 201), response.read()
        return json.load(response)

    def objects(self):
        """Returns whole objects, which include their resourceVersion."""
        self.wait_for("/readyz", *COLLECTIONS)
        return {path: self.call("GET", path)["items"] for path in COLLECTIONS}

    def watch(self, path, version, count):
        with contextlib.closing(self._link), self._request("GET", f"{path}?watch=true&resourceVersion={version}") as response:
            return [json.loads(response.readline())["object"] for _ in range(count)]


@contextlib.contextmanager
def started(program, directory, ca, restore=None):
    """Yields a cluster that passes its probes. `restore` is the tool and the file that its members are restored from."""
    directory.mkdir()
    member = functools.partial(kubeadm.Member, kubeadm.etcd_container(directory / "root"))
    with contextlib.closing(servers.Cluster(program, 3, directory, kind=member, ca=ca)) as cluster:
        for node in cluster if restore else ():
            flags = [flag for flag in node.command() if flag.split("=")[0] in moves.RESTORE_FLAGS]
            moves.run(restore[0], "snapshot", "restore", restore[1], *flags)
        cluster.start()
        for node in cluster:
            node.wait_for_probes()
        yield cluster


def save(cluster, ca, path):
    pair = ca.issue("backup")
    moves.snapshot("save", path, *moves.client_options(cluster[0]), f"--cacert={ca.cert}", f"--cert={pair.cert}", f"--key={pair.key}")
    return path


def create_objects(api):
    api.wait_for("/api/v1/namespaces/default/services/kubernetes", "/readyz")
    api.call("POST", DEFINITIONS, WIDGETS)
    api.wait_for(CUSTOM)
    api.call("POST", CUSTOM, {"apiVersion": "example.test/v1", "kind": "Widget", "metadata": {"name": "first"}})
    api.call("POST", "/api/v1/namespaces/default/secrets", {"metadata": {"name": "key"}, "stringData": {"key": "x" * 500_000}})
    api.call("POST", "/api/v1/namespaces/default/events", {"metadata": {"name": "leased"}, "involvedObject": {"namespace": "default"}})
    return api.call("POST", MAPS, {"metadata": {"name": "settings"}, "data": {"store": "none"}})


def update(api, old, store):
    """The first update succeeds only if the old resourceVersion is still current. The second one is a conflict."""
    new = api.call("PUT", f"{MAPS}/settings", old | {"data": {"store": store}})
    assert api.status("PUT", f"{MAPS}/settings", old | {"data": {"store": "stale"}}) == 409
    return new


def test_every_object_keeps_its_resource_version(tmp_path):
    etcd, etcdutl = moves.find_etcd("3.6"), moves.find_etcdutl("3.6")
    ca = certificates.Authority(tmp_path / "ca")
    port = servers.free_port()  # with another port, kube-apiserver would update the service "kubernetes"
    with started(etcd, tmp_path / "etcd", ca) as cluster:
        with contextlib.closing(ApiServer(cluster, ca, port)) as api:
            versions = [create_objects(api)]
            versions.append(update(api, versions[-1], "etcd"))
            expected = api.objects()
        path = save(cluster, ca, tmp_path / "etcd.db")
    assert all(expected.values())

    with started(programs.raftd_or_skip(), tmp_path / "raftd", ca, (raftctl.find(), path)) as cluster:
        with contextlib.closing(ApiServer(cluster, ca, port)) as api:
            assert api.objects() == expected
            version = api.call("GET", MAPS)["metadata"]["resourceVersion"]
            versions.append(update(api, versions[-1], "raftd"))
            assert api.watch(MAPS, version, 1) == versions[-1:]
            expected = api.objects()
        moves.snapshot("export", save(cluster, ca, tmp_path / "raftd.backup"), tmp_path / "exported.db")

    # Without its cache, kube-apiserver passes a watch on to etcd, which replays the changes from before both moves.
    with started(etcd, tmp_path / "etcd-again", ca, (etcdutl, tmp_path / "exported.db")) as cluster:
        with contextlib.closing(ApiServer(cluster, ca, port, "--watch-cache=false")) as api:
            assert api.objects() == expected
            versions.append(update(api, versions[-1], "etcd again"))
            assert api.watch(MAPS, versions[0]["metadata"]["resourceVersion"], 3) == versions[1:]


def test_a_member_without_a_quorum_is_alive_but_not_ready(tmp_path):
    """The kubelet restarts a member that fails its liveness probe, which would not bring the quorum back."""
    with started(programs.raftd_or_skip(), tmp_path / "raftd", certificates.Authority(tmp_path / "ca")) as cluster:
        survivor, *others = cluster
        for node in others:
            node.kill9()
        assert (survivor.probe("readinessProbe"), survivor.probe("livenessProbe")) == (503, 200)
        others[0].start()
        survivor.wait_for_probes()
