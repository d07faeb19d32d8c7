# SPDX-License-Identifier: Apache-2.0
"""Draws the fleet and the changes of one seed of the rollout trial (trial.py).

Paths are relative to the seed's root, and APP is the directory that is published. Each file holds one line: a flaw or GOOD, and a label.
"""

import dataclasses
import random

APP = "app"
CONFIGS = "app/main", "app/web/site", "app/db/tables"
EXTRAS = "app/notes", "app/web/notes"  # a change adds or deletes them, and no render command reads them
FOREIGN, RIVAL = "app/web/foreign", "app/rival/file"  # of other writers
FILES = "base", *CONFIGS, *EXTRAS, FOREIGN, RIVAL

CURRENT, RELEASE_4, RELEASE_3 = "current", "0.4.0", "0.3.0"
WAVES, WAIT, CHECK_ONLY = "--waves", "--wait", "--check-only"

GOOD = "good"
INVALID = "invalid"  # the check rejects it; the reload fails, and the service keeps what it has
FATAL = "fatal"  # the service dies when it loads it
HANG = "hang"  # the reload hangs
SICK = "sick"  # the health command fails
STALL = "stall"  # the health command hangs
LATE = "late"  # the health command succeeds once, and then fails
HARM = "harm"  # the first service that loads it stays healthy, and makes all others unhealthy

MISSING = "missing"  # the host's lease has expired before the first change
ILL = "ill"  # the service is unhealthy with every version
PICKY = "picky"  # the check rejects every change

CRASH, LOSE, FREEZE = "crash a sync", "lose a host", "freeze a sync"
KILL, INTERRUPT, TERMINATE = "SIGKILL", "SIGINT", "SIGTERM"  # for the publisher
COMPACT, WRITE, OVERWRITE, SECOND_PUBLISHER = "compact", "write another file", "overwrite a changed file", "start a second publisher"
ABORT = "rollout --abort"
WAIT_FAULTS = CRASH, CRASH, LOSE, FREEZE, KILL, INTERRUPT, TERMINATE, COMPACT, WRITE, OVERWRITE, SECOND_PUBLISHER
FAULTS = {CHECK_ONLY: (CRASH, COMPACT), WAIT: WAIT_FAULTS, WAVES: (*WAIT_FAULTS, KILL, ABORT)}


def is_below(name, path):
    return not path or name == path or name.startswith(f"{path}/")


@dataclasses.dataclass
class HostPlan:
    name: str
    path: str
    release: str = CURRENT
    renders: str | None = None  # the one file from which its output is made
    is_in_place: bool = False
    has_check: bool = True
    has_health: bool = True
    can_restart: bool = True  # its reload command starts a dead service
    condition: str | None = None

    @property
    def is_file(self):
        return self.path in CONFIGS

    @property
    def directory(self):
        return self.path.rpartition("/")[0] if self.is_file else self.path

    def uses(self, name):
        return name == self.renders if self.renders else is_below(name, self.path)


@dataclasses.dataclass
class Change:
    mode: str
    flaw: str
    configs: list  # the files that get the flaw
    extra: str | None
    waves: str
    max_failed: int
    fault: str | None
    fault_at: int  # it strikes during this check or reload, counted over all hosts that use a changed file
    victim: int  # 0 is the host that runs that command


@dataclasses.dataclass
class Scenario:
    seed: int
    hosts: list
    sick_files: list  # in the first version
    changes: list

    def __str__(self):
        return "\n".join(map(str, [f"seed {self.seed}, sick at first: {self.sick_files}", *self.hosts, *self.changes]))


def draw_host(rng, path, releases):
    host = HostPlan("", path, has_check=rng.random() < 0.8, has_health=rng.random() < 0.9, can_restart=rng.random() < 0.5)
    if releases and rng.random() < 0.35:
        host.release = rng.choice(releases)
    if host.release == RELEASE_3 and host.is_file:
        host.release = RELEASE_4
    if host.release == RELEASE_3:
        host.has_health = False
    elif not host.is_file:
        host.is_in_place = rng.random() < 0.15
        if rng.random() < 0.25:
            host.renders = rng.choice([name for name in CONFIGS if is_below(name, path)])
    return host


def draw_hosts(rng, config, releases):
    """The first host is an ordinary one that uses `config`, so that every change has a host that can prove it."""
    near = [APP, APP, config.rpartition("/")[0], config]
    anywhere = [*near, "", "app/web", "app/db", *CONFIGS]
    hosts = [HostPlan("", rng.choice(near), can_restart=rng.random() < 0.5)]
    paths = [hosts[0].path] * rng.randint(1, 2)
    for _ in range(rng.randint(1, 2)):
        paths += [rng.choice(anywhere)] * rng.randint(1, 2)
    hosts += [draw_host(rng, path, releases) for path in paths]
    if rng.random() < 0.5:  # a host of APP that would pass as a canary, because `config` does not concern it
        other = rng.choice([name for name in CONFIGS if name != config])
        hosts.append(HostPlan("", other) if other == "app/main" and rng.random() < 0.5 else HostPlan("", APP, renders=other))
    if rng.random() < 0.25:
        host = rng.choice(hosts[1:])
        host.condition = rng.choice([MISSING, PICKY, ILL] if host.has_health else [MISSING, PICKY])
        host.has_check |= host.condition == PICKY
    rng.shuffle(hosts)
    for number, host in enumerate(hosts):
        host.name = f"h{number}"
    return hosts


def draw_change(rng, mode, config, hosts, must_be_good):
    # Only the soak of a wave can find a late failure.
    flaws = [GOOD, GOOD, GOOD, INVALID, FATAL, FATAL, HANG, SICK, STALL, HARM] + [LATE] * (mode == WAVES)
    flaw = GOOD if must_be_good else rng.choice([GOOD, INVALID] if mode == CHECK_ONLY else flaws)
    is_tolerant = mode == WAVES and flaw == GOOD and any(host.condition == PICKY for host in hosts) and rng.random() < 0.7
    return Change(
        mode=mode,
        flaw=flaw,
        configs=[name for name in CONFIGS if name == config or rng.random() < 0.25],
        extra=rng.choice([None, None, *EXTRAS]),
        waves=rng.choice(["1,100%", "1,100%", "1,50%,100%", "2,100%", "30%,100%", "1"]),
        max_failed=int(is_tolerant),
        fault=rng.choice(FAULTS[mode]) if rng.random() < 0.5 else None,
        fault_at=rng.randint(1, 8 if mode == WAVES else 4),
        victim=rng.choice([0, 0, rng.randrange(len(hosts))]),
    )


def draw(seed, first_mode, has_releases):
    """Returns the Scenario of a seed. Its first change is published with first_mode, or only checked before that."""
    rng = random.Random(f"{first_mode} {seed}")
    config = rng.choice(CONFIGS)
    releases = rng.choice([[], [], [RELEASE_4], [RELEASE_4, RELEASE_3]])
    hosts = draw_hosts(rng, config, releases if has_releases else [])
    sick_files = [config] * (rng.random() < 0.1)
    modes = [CHECK_ONLY] * (rng.random() < 0.15) + [first_mode] + [rng.choice([WAVES, WAIT])] * (rng.random() < 0.4)
    return Scenario(seed, hosts, sick_files, [draw_change(rng, mode, config, hosts, bool(sick_files)) for mode in modes])
