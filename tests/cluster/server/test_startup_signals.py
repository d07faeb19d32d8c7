# SPDX-License-Identifier: Apache-2.0
"""A signal has its effect in every phase of the startup. A preloaded library raises it at a chosen log line."""

import contextlib
import pathlib
import signal

import damage
import kv
import members
import preload
import pytest
import servers
from waiting import wait_until

OPENING = "--hold-cluster-version"  # the option is logged before the store and the log are read
REPLAYING = "started node="  # logged before the log is applied
STOP_SIGNALS = pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGINT], ids=lambda number: number.name)


@pytest.fixture(scope="module")
def signal_at(tmp_path_factory):
    """Returns a function that gives the environment for a signal at a log line."""
    variables = preload.environment(pathlib.Path(__file__).with_name("signal_at_log_line.c"), tmp_path_factory.mktemp("preload"))
    return lambda text, number: variables | {"SIGNAL_AT": text, "SIGNAL_NUMBER": str(int(number))}


@STOP_SIGNALS
@pytest.mark.parametrize("line", [REPLAYING, OPENING], ids=["replaying", "opening"])
def test_a_stop_signal_ends_a_restart_and_keeps_the_data(node, signal_at, line, number):
    with node.channel() as channel:
        kv.put(channel, b"key", b"value")
    node.kill9()
    node.flags.append(OPENING)
    node.environment = signal_at(line, number)
    node.start(wait=False)
    assert members.wait_ended(node) == 0
    node.environment = {}
    node.start()
    with node.channel() as channel:
        assert kv.get(channel, b"key") == b"value"


def test_a_stop_signal_ends_the_initial_corruption_check(raftd, tmp_path, signal_at):
    with contextlib.closing(servers.Cluster(raftd, 3, tmp_path, flags=["--initial-corrupt-check"])) as cluster:
        cluster[0].environment = signal_at(REPLAYING, signal.SIGTERM)
        cluster[0].start(wait=False)
        assert members.wait_ended(cluster[0]) == 0


@STOP_SIGNALS
def test_a_stop_signal_ends_joining(raftd, tmp_path, signal_at, number):
    with contextlib.closing(servers.Cluster(raftd, 2, tmp_path, flags=["--log-level=debug"])) as cluster:
        cluster[0].state = "existing"
        cluster[0].environment = signal_at("event=cluster.join_retry", number)
        cluster[0].start(wait=False)
        assert members.wait_ended(cluster[0]) == 0


def test_a_reload_during_startup_is_done_afterwards(raftd, tmp_path, signal_at):
    node = servers.Node(raftd, tmp_path, flags=[f"--client-limits-file={tmp_path}/limits", OPENING])
    node.environment = signal_at(OPENING, signal.SIGHUP)
    with node:
        wait_until("the limits are read twice", lambda: node.log_path.read_text().count("requests_per_second=") == 2)


def test_a_stop_signal_is_not_lost_when_raftd_executes_itself(raftd, tmp_path, signal_at):
    cluster = servers.Cluster(raftd, 3, tmp_path, flags=damage.FLAGS)
    victim = cluster[0]
    victim.environment = signal_at("event=storage.repair_restart", signal.SIGTERM)
    with cluster:
        damage.write(cluster, 0, 300)
        wait_until("a checkpoint", lambda: damage.holds(victim, 300) and victim.files("member/store*/*.tdb"))
        cluster.wait_idle()
        damage.damage_record(victim)
        damage.read_damaged(victim)
        assert members.wait_ended(victim) == 0
        victim.environment = {}
        victim.start()
        wait_until("the member is repaired", lambda: damage.holds(victim, 300))
