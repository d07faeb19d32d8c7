# SPDX-License-Identifier: Apache-2.0
"""etcdctl move-leader against three raftd and three etcd 3.7.1: the same words and exit codes, and leadership is where it was sent."""

import subprocess

import programs
import pytest
from conftest import etcdctl_environment, patient_cluster, raftd_or_skip, reference_or_skip

from normalise import normalise

# (arguments, which members are named as endpoints, who leads then); {target} and {other} stand for followers, {leader} for itself.
SCRIPT = [
    ("{target}", "all", "target"),
    ("{target}", "leader", "target"),
    ("{target}", "followers", "leader"),
    ("{target}", "target", "leader"),
    ("{leader}", "all", "leader"),
    ("1234", "all", "leader"),
    ("0", "all", "leader"),
    ("", "all", "leader"),
    ("xyz", "all", "leader"),
    ("{target} {other}", "all", "leader"),
]


def run(etcdctl, cluster, step):
    """(exit code, stdout, stderr), with each member called by its part in the step."""
    arguments, endpoints, then = step
    cluster.wait_ready()  # every member knows the leader
    leader = cluster.leader()
    target, other = (node for node in cluster if node is not leader)
    parts = {"leader": leader, "target": target, "other": other}
    ids = {name: node.ids()[0] for name, node in parts.items()}
    named = {"all": list(cluster), "followers": [target, other]}.get(endpoints) or [parts[endpoints]]
    argv = [etcdctl, "move-leader", *arguments.format(**{name: f"{number:x}" for name, number in ids.items()}).split()]
    environment = etcdctl_environment()
    environment |= {"ETCDCTL_ENDPOINTS": ",".join(f"127.0.0.1:{node.client_port}" for node in sorted(named, key=lambda n: list(parts.values()).index(n)))}
    done = subprocess.run(argv, capture_output=True, env=environment, check=False)
    cluster.wait_ready()
    assert cluster.leader() is parts[then], step
    ports = {node.client_port: name.upper() for name, node in parts.items()}
    names = {number: name.upper() for name, number in ids.items()}
    return done.returncode, *(normalise(text.decode(), "move-leader", ports, names) for text in (done.stdout, done.stderr))


@pytest.fixture(scope="module")
def ours(tmp_path_factory):
    with patient_cluster(raftd_or_skip(), tmp_path_factory.mktemp("raftd")) as cluster:
        yield cluster


@pytest.fixture(scope="module")
def etcdctl():
    return programs.peer("etcdctl-3.7.1")


@pytest.fixture(scope="module")
def reference(tmp_path_factory):
    with patient_cluster(reference_or_skip(), tmp_path_factory.mktemp("etcd")) as cluster:
        yield cluster


@pytest.mark.parametrize("step", SCRIPT, ids=[f"{arguments} by {endpoints}" for arguments, endpoints, _ in SCRIPT])
def test_step(etcdctl, reference, ours, step):
    expected, got = (run(etcdctl, cluster, step) for cluster in (reference, ours))
    assert got == expected


def test_leadership_moves_with_any_etcdctl(tmp_path):
    etcdctl = programs.any_etcdctl()
    with patient_cluster(raftd_or_skip(), tmp_path) as cluster:
        for step, succeeds in ((("{target}", "all", "target"), True), (("1234", "all", "leader"), False)):
            code, _, error = run(etcdctl, cluster, step)
            assert (code == 0) == succeeds, error
