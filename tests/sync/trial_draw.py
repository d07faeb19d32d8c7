# SPDX-License-Identifier: Apache-2.0
"""Draws the fleet and the changes of one seed of the rollout trial (trial.py).

Paths are relative to the seed's root, and APP is the directory that is published. Each file holds one line: a flaw or GOOD, and a label.
"""

import dataclasses
import random

APP = "app"
CONFIGS = "app/main", "app/web/site", "app/db/tables"
EXTRAS = "app/notes", "app/web/résumé"  # a change adds or deletes them, and no render command reads them
FOREIGN, RIVAL = "app/web/foreign", "app/rival/file"  # of other writers
FILES = "base", *CONFIGS, *EXTRAS, FOREIGN, RIVAL

CURRENT, PREVIOUS = "current", "previous"
WAVES, WAIT, CHECK_ONLY = "--waves", "--wait", "--check-only"
REVERT, REVERT_TO = REVERTS = "revert", "revert --to"  # the flaw is published without --wait, and then reverted with it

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
CUT, NUDGE = "cut a host off from the store", "send SIGHUP to a sync"
KILL = "SIGKILL"  # for the publisher
INTERRUPT, TERMINATE, HANGUP = SIGNALS = "SIGINT", "SIGTERM", "SIGHUP"  # those that the publisher can catch
COMPACT, WRITE, OVERWRITE, SECOND_PUBLISHER = "compact", "write another file", "overwrite a changed file", "start a second publisher"
ABORT = "rollout --abort"
WAIT_FAULTS = CRASH, CRASH, LOSE, FREEZE, KILL, INTERRUPT, TERMINATE, COMPACT, WRITE, OVERWRITE, SECOND_PUBLISHER
FAULTS = {CHECK_ONLY: (CRASH, COMPACT), WAIT: WAIT_FAULTS, WAVES: (*WAIT_FAULTS, KILL, ABORT)}
WRITERS = WRITE, OVERWRITE, SECOND_PUBLISHER

FILE_MODE, DIRECTORY_MODE, LINK, EMPTY = SHAPES = "file mode", "directory mode", "link", "empty directory"  # beside a changed file
APPEND, DELETE, CHMOD, BACKUP = EDITS = "append to a file", "delete a file", "chmod a file", "leave an editor's backup"  # on a host
KEY, CERTIFICATE = "key", "certificate"
EXPIRE, WITHDRAW = "the certificate expires", "the key is withdrawn"  # the one that signed the last version
CONFIRMED, UNCONFIRMED = "confirmed", "unconfirmed"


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
    has_package: bool = False  # its directory has files before sync starts
    is_forced: bool = False
    verifies: bool = False
    readable: str | None = None  # the directory of its user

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
    counts_checks: bool = True  # for fault_at
    shapes: list = dataclasses.field(default_factory=list)
    edits: dict = dataclasses.field(default_factory=dict)  # by the host's name; they precede the change
    are_edits_noticed: bool = False
    key_event: str | None = None  # it precedes the change
    tries_expired: bool = False  # the publisher first signs with the certificate that has expired
    confirm: str | None = None  # how a publication with --confirm ends
    locks_out: bool = False  # a host loses the store before that end


@dataclasses.dataclass
class Scenario:
    seed: int
    hosts: list
    sick_files: list  # in the first version
    changes: list
    is_first: bool = False  # APP does not exist before the first change
    shapes: list = dataclasses.field(default_factory=list)  # of the first version
    signing: str | None = None
    writable: str | None = None  # the directory of the publisher's user; None without authentication
    sees_parent: bool = True  # that user may read the reports of the root's hosts
    is_mixed: bool = False  # draw_releases may give hosts the previous release

    def __str__(self):
        settings = {name: value for name, value in vars(self).items() if name not in ("hosts", "changes")}
        return "\n".join(map(str, [settings, *self.hosts, *self.changes]))


def draw_host(rng, path):
    host = HostPlan("", path, has_check=rng.random() < 0.8, has_health=rng.random() < 0.9, can_restart=rng.random() < 0.5)
    if not host.is_file:
        host.is_in_place = rng.random() < 0.15
        if rng.random() < 0.25:
            host.renders = rng.choice([name for name in CONFIGS if is_below(name, path)])
    return host


def draw_hosts(rng, config):
    """The first host is an ordinary one that uses `config`, so that every change has a host that can prove it."""
    near = [APP, APP, config.rpartition("/")[0], config]
    anywhere = [*near, "", "app/web", "app/db", *CONFIGS]
    hosts = [HostPlan("", rng.choice(near), can_restart=rng.random() < 0.5)]
    paths = [hosts[0].path] * rng.randint(1, 2)
    for _ in range(rng.randint(1, 2)):
        paths += [rng.choice(anywhere)] * rng.randint(1, 2)
    hosts += [draw_host(rng, path) for path in paths]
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


def draw_releases(scenario):
    """Lets some hosts run the previous release. It has its own random numbers, so the rest of a seed is the same without it."""
    rng = random.Random(f"releases {scenario.seed}")
    for host in scenario.hosts if scenario.is_mixed else []:
        host.release = PREVIOUS if rng.random() < 0.35 else CURRENT
    return scenario


def draw(seed, first_mode):
    """Returns the Scenario of a seed. Its first change is published with first_mode, or only checked before that."""
    rng = random.Random(f"{first_mode} {seed}")
    config = rng.choice(CONFIGS)
    is_mixed = rng.randrange(4) >= 2
    hosts = draw_hosts(rng, config)
    sick_files = [config] * (rng.random() < 0.1)
    modes = [CHECK_ONLY] * (rng.random() < 0.15) + [first_mode] + [rng.choice([WAVES, WAIT])] * (rng.random() < 0.4)
    changes = [draw_change(rng, mode, config, hosts, bool(sick_files)) for mode in modes]
    return Scenario(seed, hosts, sick_files, changes, is_mixed=is_mixed)


# ---- the way back ----


def draw_first_version(scenario):
    scenario.is_first, scenario.sick_files = True, []
    for host in scenario.hosts:
        host.condition = None if host.condition == ILL else host.condition
        if host.is_file:  # without a key, only the local file tells sync that its path is no directory
            host.has_package = host.is_forced = True
    for change in scenario.changes:
        change.configs = list(CONFIGS)
        change.flaw = SICK if change.flaw == HARM else change.flaw  # the neighbours run no service yet
        change.fault = None if change.fault in (OVERWRITE, SECOND_PUBLISHER) else change.fault


def draw_signatures(rng, scenario):
    scenario.signing = rng.choice([KEY, CERTIFICATE])
    for host in scenario.hosts:
        host.verifies = is_below(host.path, APP) and rng.random() < 0.8
    for change in scenario.changes:
        change.fault = None if change.fault in WRITERS else change.fault  # they have no key
        if not scenario.is_first and rng.random() < 0.6:
            change.key_event = rng.choice([EXPIRE, EXPIRE, WITHDRAW] if scenario.signing == CERTIFICATE else [None, WITHDRAW])
            change.tries_expired = rng.random() < 0.3


def draw_users(rng, scenario):
    scenario.writable = rng.choice([APP, APP, ""])
    has_only_parents = scenario.writable == APP and rng.random() < 0.25
    needs_hosts = has_only_parents and any(change.mode in REVERTS for change in scenario.changes)  # or the outage would not end
    scenario.sees_parent = scenario.writable != APP or needs_hosts or rng.random() < 0.4
    for host in scenario.hosts:
        if has_only_parents:
            host.path, host.verifies = "", False
        least = APP if host.verifies else host.directory
        host.readable = rng.choice([least, least, least, ""])


def draw_ending(rng, scenario, change):
    """Makes the change a revert, gives it --confirm, or gives it one of the faults that cut the way back."""
    kind = rng.random()
    if kind < 0.2 and not scenario.sick_files and not scenario.is_first:
        change.mode, change.flaw, change.max_failed = rng.choice(REVERTS), rng.choice([SICK, SICK, FATAL]), 0
        change.fault = rng.choice([None, None, None, None, CRASH, LOSE, NUDGE, *SIGNALS])
        change.fault_at = rng.randint(1, 4)
        change.edits |= {rng.choice(scenario.hosts).name: BACKUP} if rng.random() < 0.5 else {}
    elif kind < 0.45:
        change.confirm, change.locks_out = rng.choice([CONFIRMED, UNCONFIRMED]), rng.random() < 0.7
        change.flaw = rng.choice([GOOD, GOOD, GOOD, GOOD if scenario.sick_files else SICK])
        change.fault = rng.choice([None, None, None, CRASH, CUT])
    elif kind < 0.7:
        change.fault = rng.choice([CUT, CUT, HANGUP, NUDGE])
    if change.fault == CUT and rng.random() < 0.8:  # the change itself cuts the host off
        change.counts_checks, change.fault_at, change.victim = False, rng.choice([1, 1, 2]), 0
        if change.mode == WAVES and not scenario.sick_files and rng.random() < 0.5:
            change.flaw, change.max_failed = LATE, 0
    if change.fault == CUT and change.flaw in (HANG, STALL):  # the end of a hanging command would pass the host's deadline too
        change.flaw = SICK


def draw_way_back(scenario):
    """Adds what can stand in the way of a return. It has its own random numbers, so the rest of a seed is the same without it."""
    rng = random.Random(f"way back {scenario.changes[-1].mode} {scenario.seed}")
    if rng.random() < 0.2:
        draw_first_version(scenario)
    else:
        scenario.shapes = [shape for shape in SHAPES if rng.random() < 0.4]
    for host in scenario.hosts:
        if not host.has_package and rng.random() < 0.4:
            host.is_in_place = not host.is_file and rng.random() < 0.6
            host.is_forced = not host.is_in_place or rng.random() < 0.8
            host.has_package = True
    can_edit = not scenario.is_first and rng.random() < 0.4
    for change in scenario.changes:
        change.shapes = [shape for shape in SHAPES if rng.random() < 0.4]
        directory = change.configs[-1].rpartition("/")[0]
        if any(host.renders and host.path == directory and host.renders not in change.configs for host in scenario.hosts):
            change.shapes = [shape for shape in change.shapes if shape != DIRECTORY_MODE]  # the host's output would get it
        change.edits = {host.name: rng.choice(EDITS) for host in scenario.hosts if can_edit and rng.random() < 0.4}
        change.are_edits_noticed = rng.random() < 0.5
        if change.mode != CHECK_ONLY:
            draw_ending(rng, scenario, change)
    if rng.random() < 0.35:
        draw_signatures(rng, scenario)
    if rng.random() < 0.4:
        draw_users(rng, scenario)
    return scenario
