# SPDX-License-Identifier: Apache-2.0
"""The servers under comparison: a fresh raftd and the reference, etcd 3.7.1. What is missing is a skip with its reason.

etcd runs on the real clock. Both kinds of server therefore get the longest election timeout, from which they derive their request timeout
(105 s) and their shortest lease (75 s). None of these expires when a process stalls.
"""

import contextlib
import json
import os
import pathlib
import sys
import urllib.request

import pytest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "peers"))

import h2c  # noqa: E402
import members  # noqa: E402
import programs  # noqa: E402
import servers  # noqa: E402
from programs import raftd_or_skip  # noqa: E402, F401
from waiting import PATIENCE_SECONDS, wait_until  # noqa: E402

PATIENT = "--election-timeout=50000"
# For the member that wins the first election. The others would wait for a minute.
HASTY = "--election-timeout=500"
MOVE_LEADER = "/etcdserverpb.Maintenance/MoveLeader"


def reference_or_skip():
    return programs.peer("etcd-3.7.1")


def is_etcd(program):
    return program == servers.find_peer("etcd-3.7.1")


def etcdctl_environment():
    """Returns an environment in which etcdctl waits for a slow server, and starts with little work."""
    environment = {k: v for k, v in os.environ.items() if not k.startswith("ETCD")} | {"GOMAXPROCS": "1", "GOGC": "off"}
    return environment | {f"ETCDCTL_{name}_TIMEOUT": f"{PATIENCE_SECONDS}s" for name in ("DIAL", "COMMAND", "KEEPALIVE")}


def hand_over(founder, node):
    """Waits until the node leads. With its short election timeout the founder can lose and regain leadership meanwhile."""

    def has_taken_over():
        with contextlib.suppress(h2c.CallFailed):
            founder.call(MOVE_LEADER, h2c.field(1, members.id_of(node)), servers.POLL_SECONDS)
        return node.is_leader()

    wait_until(f"{node.name} leads", has_taken_over)


def start_patient(node):
    """Starts a single member with the long election timeout."""
    node.flags.insert(0, PATIENT)
    if not is_etcd(node.program):
        node.start()
        return
    # Even a lone etcd waits for its election timeout. A second member is elected instead, hands leadership over and is removed.
    node.flags.insert(0, "--strict-reconfig-check=false")
    founder = servers.Node(node.program, node.directory, f"{node.name}-founder", [HASTY], node.token, ca=node.ca)
    node.initial_cluster = founder.initial_cluster = f"{node.initial_cluster},{founder.initial_cluster}"
    with contextlib.closing(founder):
        founder.start(wait=False)
        node.start()
        hand_over(founder, node)
        members.remove(node, members.id_of(founder))
    founder.wipe()


def wait_for_versions(node):
    """etcd decides on its cluster version and its storage version in the background, after it has begun to serve."""

    def are_decided():
        with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(f"{node.client_url}/version") as response:
            return all(version.startswith("3.7.") for version in json.load(response).values())

    wait_until("the versions are decided", are_decided)


@contextlib.contextmanager
def patient_cluster(program, directory, **options):
    """Three running members with the long election timeout: the leader changes only on request."""
    flags = ["--raft-read-timeout=10m", "--raft-write-timeout=10m"]  # etcd would drop the connections of a stalled peer
    with contextlib.closing(servers.Cluster(program, 3, directory, flags, **options)) as cluster:
        for node in cluster:
            node.flags.append(HASTY if node is cluster[0] else PATIENT)
        cluster.start()
        hand_over(cluster[0], cluster[1])
        cluster[0].stop()
        cluster[0].flags[-1] = PATIENT
        cluster[0].start()
        yield cluster


@pytest.fixture(scope="module")
def start_node(tmp_path_factory):
    """start_node(program, name, **options of Node): a ready single member of its own directory, ended with the module."""
    nodes = []

    def start(program, name, is_patient=True, **options):
        node = servers.Node(program, tmp_path_factory.mktemp(name), **options)
        nodes.append(node)
        if is_patient:
            start_patient(node)
        else:
            node.start()
        return node

    yield start
    for node in nodes:
        node.close()
