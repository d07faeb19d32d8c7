# SPDX-License-Identifier: Apache-2.0
"""The rollout trial (trial.py) can fail: it finds that release 0.4.0 breaks each of its four promises, and 0.5.0 each of the way back."""

import re

import programs
import pytest
import raftctl
import servers
import trial
import trial_draw as draw
import trial_undo

pytestmark = pytest.mark.full
SEEDS = range(1, 2000)


def is_fair(scenario, flaw):
    """Leaves out the scenarios in which release 0.4.0 would fail only for lack of a newer option or output line."""
    change = scenario.changes[0]
    has_plain_hosts = all(host.path and host.has_health and not host.condition for host in scenario.hosts)
    return has_plain_hosts and change.mode != draw.CHECK_ONLY and change.flaw == flaw and not change.fault


@pytest.mark.full
@pytest.mark.parametrize(
    ("mode", "flaw", "finding"),
    [
        (draw.WAVES, draw.SICK, "Reach: .* loaded the change, but the first wave admits"),
        (draw.WAIT, draw.SICK, "Success: exit status 0, but .* have become unhealthy"),
        (draw.WAVES, draw.FATAL, "Return: .* still has"),
        (draw.WAVES, draw.FATAL, "Truth: .* still has .*, but publish says that the hosts are back"),
    ],
    ids=["reach", "success", "return", "truth"],
)
def test_release_0_4_0_breaks_the_promise(raftd, tmp_path, clock, mode, flaw, finding):
    old = {draw.CURRENT: programs.peer("raftctl-cd66bab")}
    scenarios = (draw.draw(seed, mode) for seed in SEEDS)
    with servers.Node(raftd, tmp_path, clock=clock) as node:
        for scenario in (scenario for scenario in scenarios if is_fair(scenario, flaw)):
            run = trial.Trial(node, tmp_path / f"seed{scenario.seed}", scenario, old)
            try:
                with run.running() as stored:
                    run.publish(scenario.changes[0], stored)
            except trial.Broken as broken:
                if re.search(finding, str(broken)):
                    print(f"seed {scenario.seed}: {broken}")
                    return
    pytest.fail(f"no seed shows {finding}")


FIXED_SEEDS = {
    "Disk": (draw.WAIT, 2952),
    "Way back": (draw.WAIT, 5812),
    "Revert": (draw.WAIT, 5513),
    "Offline": (draw.WAVES, 11501),
    "Rights": (draw.WAIT, 3179),
}
BROKEN_AFTER_SECONDS = 10  # for a promise that the release never fulfils


def run_fixed_seed(promise, raftd, program, directory, clock, **options):
    mode, seed = FIXED_SEEDS[promise]
    scenario = draw.draw_way_back(draw.draw(seed, mode))
    with trial.start_node(raftd, directory, clock) as node:
        trial.Trial(node, directory / f"seed{seed}", scenario, {draw.CURRENT: program}, **options).run()


@pytest.mark.full
@pytest.mark.parametrize("promise", trial_undo.PROMISES)
def test_release_0_5_0_breaks_the_promise(tmp_path, clock, promise):
    old = programs.peer("raftd-f649e04"), programs.peer("raftctl-f649e04")
    with pytest.raises(AssertionError, match=rf"(?m)(^| s: ){promise}: "):
        run_fixed_seed(promise, *old, tmp_path, clock, patience=BROKEN_AFTER_SECONDS)


@pytest.mark.parametrize("promise", trial_undo.PROMISES)
def test_this_release_keeps_the_promise_with_the_same_seed(raftd, tmp_path, clock, promise):
    run_fixed_seed(promise, raftd, raftctl.find(), tmp_path, clock)


def test_release_0_9_0_returns_files_with_their_old_times(raftd, tmp_path, clock, monkeypatch):
    old = programs.peer("raftctl-0abef74")
    monkeypatch.setattr(raftctl, "find", lambda: old)  # only the hosts of that program get a Loader
    with pytest.raises(AssertionError, match="^Time: "):
        run_fixed_seed("Offline", raftd, old, tmp_path, clock)
